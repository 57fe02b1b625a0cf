//! An ensemble as a system under test: its clients, and the servers that the suite started, if any.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::{Change, Client as Name, ClientMessage, Member, Role};
use highwater_conformance_suite::targets::cluster::{Clock, HeldMessages, Links, Pauses};
use highwater_conformance_suite::targets::ensemble::{
    CandidateStatus, Candidates, LeadershipInterval, Lines, ServerView, Servers, Sessions, Znode,
};
use highwater_conformance_suite::targets::{Fault, Lifecycle, System};
use highwater_election::Rules;
use highwater_election::zookeeper_client::{Acls, Client as Session, CreateMode, Error as Cause};
use tokio::runtime::Runtime;

use super::client::{Client, Shared};
use super::server::{Server, expire};
use super::version::ProtocolVersion;
use crate::faults::{Injection, impl_faults};
use crate::held_messages::Holds;
use crate::nodes::Nodes;
use crate::settings::ClientSettings;

/// Servers left over from one scenario for the next.
pub(crate) type ReusableNodes = Rc<RefCell<Option<Nodes>>>;

/// The timeout for forcibly ending a client's session.
const EXPIRING: Duration = Duration::from_secs(20);
/// How long a server that responds is given to join a leader, while a step waits for one of its messages.
const JOINING: Duration = Duration::from_secs(2);
/// The timeout for creating a scenario's root.
const PLANTING: Duration = Duration::from_secs(30);
/// The timeout for cleaning up after a scenario.
const SWEEPING: Duration = Duration::from_secs(5);

/// An ensemble of real processes.
pub(crate) struct Ensemble {
    /// Sorted by name.
    servers: BTreeMap<Member, Server>,
    clients: BTreeMap<Name, Client>,
    shared: Shared,
    runtime: Runtime,
    holds: Option<Holds>,
    nodes: Option<Nodes>,
    /// Whether the servers can be reused for another scenario.
    is_clean: bool,
    kept: ReusableNodes,
    settings: ClientSettings,
}

impl Ensemble {
    /// Creates an ensemble from the `HOST:PORT` addresses of servers that are already serving.
    pub(crate) fn new(
        runtime: Runtime,
        addresses: BTreeMap<Member, String>,
        nodes: Option<Nodes>,
        kept: ReusableNodes,
        rules: Rules,
        settings: ClientSettings,
    ) -> Result<Self, Fault> {
        let servers = addresses.into_iter().map(|(node, address)| (node, Server::new(address))).collect();
        let (clients, shared) = (BTreeMap::new(), Shared::new(rules));
        let holds = Holds::on(nodes.as_ref(), true);
        let mut ensemble =
            Self { servers, clients, shared, runtime, holds, nodes, is_clean: true, kept, settings };
        ensemble.plant()?;
        Ok(ensemble)
    }

    fn addresses(&self) -> Vec<String> {
        self.servers.values().map(|server| server.address.clone()).collect()
    }

    /// The connection string for all servers.
    fn all(&self) -> String {
        self.addresses().join(",")
    }

    /// The connection string for the suite's own sessions.
    fn proxies(&mut self) -> Result<String, Fault> {
        let proxies = self.servers.values_mut().map(|server| self.runtime.block_on(server.proxy()));
        Ok(proxies.collect::<Result<Vec<_>, _>>()?.join(","))
    }

    fn plant(&mut self) -> Result<(), Fault> {
        let (proxies, root) = (self.proxies()?, self.shared.root.clone());
        let create = async |edition: ProtocolVersion| {
            let session = edition.connector().connect(&proxies).await?;
            session.create(&root, &[], &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
            Ok(edition)
        };
        let plant = async {
            match create(ProtocolVersion::Current).await {
                Err(Cause::Unimplemented) => create(ProtocolVersion::Old).await,
                planted => planted,
            }
        };
        let planted = self.runtime.block_on(async { tokio::time::timeout(PLANTING, plant).await });
        self.servers.values().try_for_each(Server::check)?;
        let cause = match planted {
            Ok(Ok(edition)) => {
                self.shared.edition = edition;
                return Ok(());
            }
            Ok(Err(Cause::Timeout)) => "no server opened a session in time".to_owned(),
            Ok(Err(cause)) => cause.to_string(),
            Err(_) => format!("no response within {} s", PLANTING.as_secs()),
        };
        Err(Fault::Broken(format!("{}: {root} cannot be created: {cause}", self.all())))
    }

    /// Deletes the scenario's znodes, as long as the service still responds.
    fn sweep(&mut self) {
        let (Ok(proxies), root) = (self.proxies(), self.shared.root.clone()) else { return };
        let swept = async {
            let session = Session::connect(&proxies).await?;
            let mut open = vec![root];
            while let Some(path) = open.last().cloned() {
                let children = match session.list_children(&path).await {
                    Err(Cause::NoNode) => Vec::new(),
                    listed => listed?,
                };
                if children.is_empty() {
                    match session.delete(&path, None).await {
                        Ok(()) | Err(Cause::NoNode) => open.pop(),
                        Err(cause) => return Err(cause),
                    };
                }
                open.extend(children.into_iter().map(|child| format!("{path}/{child}")));
            }
            Ok(())
        };
        // Leftovers do no harm, since each scenario has its own tree.
        let _ = self.runtime.block_on(async { tokio::time::timeout(SWEEPING, swept).await });
    }

    /// # Errors
    /// If a server exited unexpectedly, or has sent a message that it must not.
    fn check(&mut self) -> Result<(), Fault> {
        let checked = self.nodes.as_mut().map_or(Ok(()), Nodes::check);
        let checked = checked.and_then(|()| self.holds.iter().try_for_each(Holds::check));
        let checked = checked.and_then(|()| self.clients.values().try_for_each(|client| client.line.check()));
        self.is_clean &= checked.is_ok();
        checked
    }

    fn server_of(&mut self, node: Member) -> Result<&mut Server, Fault> {
        self.servers.get_mut(&node).ok_or_else(|| Fault::Broken(format!("there is no server {node}")))
    }

    fn inject(&mut self, node: Member, injection: Injection) -> Result<(), Fault> {
        if matches!(injection, Injection::Kill | Injection::Crash | Injection::Stop | Injection::Wipe) {
            self.server_of(node)?.forget();
        }
        self.check()?;
        let nodes = self.nodes.as_mut().ok_or_else(|| Fault::Unsupported("processes".to_owned()))?;
        let waiting = self.holds.as_ref().map_or(0, |holds| holds.waiting_at(node));
        let done = nodes.inject(node, injection);
        self.is_clean &= !matches!(done, Err(Fault::Broken(_) | Fault::Violated(_)));
        done?;
        match injection {
            Injection::Start | Injection::Wipe if waiting > 0 => self.let_start(node, waiting),
            _ => Ok(()),
        }
    }

    /// Waits until a server that has just been started serves or has a message held, or has had the time to. A step that
    /// expects that message may be in a hurry, and how long a process takes to start is not what it is about.
    fn let_start(&mut self, node: Member, waiting: usize) -> Result<(), Fault> {
        let mut deadline = Instant::now() + self.nodes.as_ref().map_or(JOINING, Nodes::ready_timeout);
        while Instant::now() < deadline
            && self.holds.as_ref().is_some_and(|holds| holds.waiting_at(node) == waiting)
        {
            match self.server(node)?.map(|view| view.role) {
                Some(Role::Leader | Role::Follower) => break,
                Some(_) => deadline = deadline.min(Instant::now() + JOINING),
                None => {}
            }
            std::thread::sleep(super::LOOK);
        }
        Ok(())
    }

    /// Returns a client, creating it on first use.
    fn client(&mut self, name: Name) -> Result<&mut Client, Fault> {
        if !self.clients.contains_key(&name) {
            self.introduce(name, &self.addresses())?;
        }
        self.clients.get_mut(&name).ok_or_else(|| Fault::Broken(format!("there is no client {name}")))
    }

    fn introduce(&mut self, name: Name, addresses: &[String]) -> Result<(), Fault> {
        let client = self.runtime.block_on(Client::new(name, addresses, self.shared.clone()))?;
        self.clients.insert(name, client);
        Ok(())
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        for (_, client) in std::mem::take(&mut self.clients) {
            // Its connections close with it, and its znodes are removed with the tree.
            let _in_runtime = self.runtime.enter();
            drop(client);
        }
        let Some(nodes) = self.nodes.take() else { return self.sweep() };
        if self.is_clean {
            *self.kept.borrow_mut() = Some(nodes);
        }
    }
}

impl System for Ensemble {
    highwater_conformance_suite::accessors! {
        lifecycle: Lifecycle where |it| it.nodes.is_some();
        clock: Clock;
        links: Links where |it| it.nodes.as_ref().is_some_and(Nodes::is_linked);
        pauses: Pauses where |it| it.nodes.is_some();
        servers: Servers;
        sessions: Sessions;
        candidates: Candidates;
        lines: Lines;
    }

    fn letters(&mut self) -> Option<&mut dyn HeldMessages> {
        Some(self.holds.as_mut()?)
    }
}

impl_faults!(Ensemble);

impl Servers for Ensemble {
    fn server(&mut self, node: Member) -> Result<Option<ServerView>, Fault> {
        self.check()?;
        let Some(server) = self.servers.get(&node) else { return Ok(None) };
        self.runtime.block_on(server.view())
    }

    fn znode(&mut self, node: Member, path: &str) -> Result<Option<Znode>, Fault> {
        self.check()?;
        let (Some(server), root) = (self.servers.get_mut(&node), &self.shared.root) else { return Ok(None) };
        self.runtime.block_on(server.znode(root, path))
    }

    fn change(&mut self, client: Name, changes: &[Change], within: Duration) -> Result<u64, Fault> {
        self.shared.edition.offers(changes, &self.settings)?;
        self.client(client)?;
        self.runtime.block_on(self.clients[&client].change(changes, &self.settings, within))
    }
}

impl Sessions for Ensemble {
    fn connect(&mut self, client: Name, to: Option<Member>, within: Duration) -> Result<(), Fault> {
        if self.clients.contains_key(&client) {
            self.close(client)?;
        }
        if self.settings.read_burst > 0 {
            let servers = match to {
                Some(to) => self.server_of(to)?.address.clone(),
                None => self.all(),
            };
            let (servers, count) = (servers + &self.shared.root, self.settings.read_burst);
            self.runtime.block_on(super::burst::read(self.shared.edition, &servers, count))?;
        }
        if let Some(to) = to {
            let address = self.server_of(to)?.address.clone();
            self.introduce(client, &[address])?;
        }
        self.client(client)?;
        self.runtime.block_on(self.clients[&client].session(within)).map(drop)
    }

    fn close(&mut self, client: Name) -> Result<(), Fault> {
        self.clients.remove(&client).map_or(Ok(()), |client| self.runtime.block_on(client.close()))
    }

    fn kill(&mut self, client: Name) -> Result<(), Fault> {
        self.clients.remove(&client).map_or(Ok(()), |client| self.runtime.block_on(client.kill()))
    }

    fn expire(&mut self, client: Name) -> Result<(), Fault> {
        let session = self.client(client)?.line.state.borrow().session.clone();
        let Some((id, password)) = session else {
            return Err(Fault::Refused(format!("{client} has no session")));
        };
        let addresses = self.addresses();
        let expired = async {
            // Use any server that responds.
            for address in addresses.iter().cycle() {
                if expire(address, id, &password).await.is_ok() {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let done = self.runtime.block_on(async { tokio::time::timeout(EXPIRING, expired).await });
        done.map_err(|_| Fault::InDoubt(format!("the session of {client} did not end when it was closed")))
    }
}

impl Candidates for Ensemble {
    fn offer(&mut self, client: Name) -> Result<(), Fault> {
        self.client(client)?;
        let _in_runtime = self.runtime.enter();
        self.clients.entry(client).and_modify(Client::offer);
        Ok(())
    }

    fn resign(&mut self, client: Name, within: Duration) -> Result<(), Fault> {
        let Some(client) = self.clients.get_mut(&client) else { return Ok(()) };
        self.runtime.block_on(client.resign(within))
    }

    fn standing(&mut self, client: Name) -> Result<CandidateStatus, Fault> {
        let Some(client) = self.clients.get(&client) else { return Ok(CandidateStatus::default()) };
        client.line.check().map(|()| client.standing())
    }

    fn beliefs(&mut self) -> Result<Vec<LeadershipInterval>, Fault> {
        Ok(self.shared.beliefs().clone())
    }
}

impl Lines for Ensemble {
    fn isolate(&mut self, client: Name) -> Result<(), Fault> {
        self.client(client)?.line.state.send_modify(|state| state.isolated = true);
        Ok(())
    }

    fn heal(&mut self, client: Name) -> Result<(), Fault> {
        self.client(client)?.line.state.send_modify(|state| state.isolated = false);
        Ok(())
    }

    fn hold(&mut self, message: ClientMessage) -> Result<(), Fault> {
        self.client(message.client)?.line.state.send_modify(|state| state.holding.push(message.kind));
        Ok(())
    }

    fn is_held(&mut self, message: ClientMessage) -> Result<bool, Fault> {
        let client = self.clients.get(&message.client);
        Ok(client.is_some_and(|client| client.line.state.borrow().held.contains(&message.kind)))
    }

    fn deliver(&mut self, message: ClientMessage) -> Result<(), Fault> {
        self.client(message.client)?.line.state.send_modify(|state| state.release(message.kind, false));
        Ok(())
    }

    fn lose(&mut self, message: ClientMessage) -> Result<(), Fault> {
        self.client(message.client)?.line.state.send_modify(|state| state.release(message.kind, true));
        Ok(())
    }
}
