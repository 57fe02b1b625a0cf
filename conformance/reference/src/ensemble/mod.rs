//! The reference's ensemble in virtual time: the shipped coordination servers on simulated disks and a simulated network, with clients that speak ZooKeeper's
//! protocol.
//!
//! ```text
//! suite ── traits ──► stage ──► replicas, each over a disk
//!                       ├─────► network: ways on which packets can be held back
//!                       ├─────► clients: sessions, requests
//!                       └─────► monitor: what must hold after each step of a server
//! ```
//! Servers exchange ZooKeeper's own packets. The streams are split into packets so that a scenario can name each: PROPOSAL, NEWLEADER, … Inspecting a server takes no time
//! and makes no transaction.
//!
//! # Not covered
//! Election candidates, which use the library `highwater-election` and need a real network; faults between clients and servers.

mod clients;
mod monitor;
mod network;
mod stage;

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_core::coordination::{Client as Reader, Database};
use highwater_ensemble::{Config, Mode, ServerId, Zxid};
use highwater_jute::request::ReadRequest;
use highwater_jute::{Acl, ErrorCode, Id, OpCode, Request, Response};
use highwater_log::disk::Loss;

use self::stage::{Rules, Stage};
use super::trial::Trials;
use highwater_conformance_suite::scenario::{Change, Client, Member, MessageSelector, Role};
use highwater_conformance_suite::targets::cluster::{Clock, HeldMessages, Links, Pauses};
use highwater_conformance_suite::targets::ensemble::{
    Notice, ServerView, Servers, Sessions, Transition, ZabView, Znode,
};
use highwater_conformance_suite::targets::{Builder, Capability, Fault, Lifecycle, Setup, System};

/// How long the ensemble may take to start serving.
const SERVING: Duration = Duration::from_secs(30);

/// How long it takes a leader to ping every learner.
const HEARD: Duration = Duration::from_secs(1);

/// Builds ensembles of the reference.
#[derive(Debug, Clone, Default)]
pub struct ReferenceEnsemble {
    rules: Rules,
}

impl ReferenceEnsemble {
    /// The reference with a flaw in its Zab or coordination core.
    ///
    /// # Errors
    /// If it has no flaw with this id.
    #[cfg(feature = "flaws")]
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        let mut rules = Rules::default();
        let of_zab = highwater_core::zab::FLAWS.iter().find(|flaw| flaw.id == id);
        let of_tree = highwater_core::coordination::FLAWS.iter().find(|flaw| flaw.id == id);
        if of_zab.is_none() && of_tree.is_none() {
            return Err(format!("the reference's ensembles have no flaw {id}"));
        }
        of_zab.into_iter().for_each(|flaw| (flaw.change)(&mut rules.zab));
        of_tree.into_iter().for_each(|flaw| (flaw.change)(&mut rules.tree));
        Ok(Self { rules })
    }
}

impl Builder for ReferenceEnsemble {
    fn name(&self) -> String {
        "reference".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [
            C::Processes,
            C::LostTails,
            C::LostDisks,
            C::GracefulStop,
            C::Ensemble,
            C::Links,
            C::Pauses,
            C::LateMessages,
            C::Flushes,
            C::Epochs,
            C::Forgeries,
            C::Observers,
        ]
        .into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let configs = configs(setup)?;
        let mut stage = Stage::new(configs, self.rules, setup.seed)?;
        let last = setup.ensemble.iter().filter(|member| !setup.observers.contains(member)).max().copied();
        if !stage.run(SERVING, |stage| stage.leader().is_some())? {
            return Err(Fault::Violated(format!("no leader {} s after the start", SERVING.as_secs())));
        }
        // Among servers with the same history, the highest id wins.
        if stage.leader() != last {
            return Err(Fault::Violated(
                "the leader is not the last server, although all servers are blank".to_owned(),
            ));
        }
        // Waits for the first ping. Before it, learners still use the longer `initLimit`.
        stage.run_for(HEARD)?;
        Ok(Box::new(Ensemble { stage, copy: None, trials: Trials::default() }))
    }
}

/// The same configuration that the suite gives to real server processes.
fn configs(setup: &Setup) -> Result<Vec<Config>, Fault> {
    let ids: Vec<u8> = setup.ensemble.iter().map(|member| member.0).collect();
    let observes = |id: &u8| setup.observers.contains(&Member(*id));
    let (observers, voters): (Vec<u8>, Vec<u8>) = ids.iter().partition(|id| observes(id));
    let role = |id: &u8| if observes(id) { "observer" } else { "participant" };
    let lines = ids.iter().map(|id| format!("server.{id}=n{id}:2888:3888:{};2181\n", role(id)));
    let members = lines.collect::<String>() + "version=0";
    let config = |id: &u8| {
        let mut config = Config::new(*id, voters.iter().copied());
        config.observers = observers.iter().copied().map(ServerId).collect();
        config.members.clone_from(&members);
        (config.tick, config.init_limit, config.sync_limit) = (Duration::from_millis(500), 20, 4);
        config.session_timeout_min = Duration::from_secs(1);
        config.session_timeout_max = Duration::from_secs(60);
        config.snapshots_kept = None;
        // One znode per slice, so that transactions overlap the snapshot of even a small tree.
        config.snapshot_slice = 1;
        config.log_preallocated = 0;
        config.clock_origin_ms = 1_700_000_000_000;
        for (key, value) in &setup.config {
            let wrong = || Fault::Unsupported(format!("{key}={value} of the servers"));
            let number: u32 = value.parse().map_err(|_| wrong())?;
            match key.as_str() {
                "tickTime" => config.tick = Duration::from_millis(number.into()),
                "initLimit" => config.init_limit = number,
                "syncLimit" => config.sync_limit = number,
                "snapCount" => config.snapshot_every = number,
                "autopurge.snapRetainCount" => config.snapshots_kept = Some(number as usize),
                "commitLogCount" => config.recent_max = number as usize,
                _ => return Err(wrong()),
            }
        }
        Ok(config)
    };
    ids.iter().map(config).collect()
}

struct Ensemble {
    stage: Stage,
    trials: Trials,
    /// A copy of the most recently read database, keyed by server, time and zxid.
    copy: Option<((Member, u64, Zxid), Database)>,
}

impl System for Ensemble {
    fn self_check(&mut self) -> Result<(), Fault> {
        let now = self.stage.lab.now;
        for server in &self.stage.servers {
            if let Some(node) = &server.node {
                self.trials.server(node.zab(), node.database(), now).map_err(Fault::Violated)?;
            }
        }
        Ok(())
    }

    highwater_conformance_suite::accessors! {
        lifecycle: Lifecycle;
        clock: Clock;
        links: Links;
        pauses: Pauses;
        letters: HeldMessages;
        servers: Servers;
        sessions: Sessions;
    }
}

impl Lifecycle for Ensemble {
    fn kill(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.end(node, Loss::Nothing)
    }

    /// ZooKeeper has no graceful shutdown, so this kills the server.
    fn stop(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.end(node, Loss::Nothing)
    }

    fn crash(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.end(node, Loss::Everything)
    }

    fn start(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.start(node)
    }

    fn wipe(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.wipe(node)
    }
}

impl Clock for Ensemble {
    fn pass(&mut self, time: Duration) -> Result<(), Fault> {
        self.stage.run_for(time)
    }

    fn elapsed(&mut self) -> Option<Duration> {
        Some(Duration::from_micros(self.stage.lab.now.0))
    }
}

impl Links for Ensemble {
    fn cut(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.stage.lab.cuts.insert((from, to));
        Ok(())
    }

    fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.stage.heal(from, to)
    }
}

impl Pauses for Ensemble {
    fn pause(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.pause(node)
    }

    fn resume(&mut self, node: Member) -> Result<(), Fault> {
        self.stage.resume(node)
    }
}

impl HeldMessages for Ensemble {
    fn hold(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        self.stage.network.hold(selector);
        Ok(())
    }

    fn copy(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("a copy of {selector}: a connection delivers each message once")))
    }

    fn held(&mut self, selector: &MessageSelector) -> Result<usize, Fault> {
        Ok(self.stage.network.held(selector))
    }

    fn deliver(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        if self.stage.deliver_held(selector)? { Ok(()) } else { Err(none(selector)) }
    }

    fn lose(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        if self.stage.lose_held(selector)? { Ok(()) } else { Err(none(selector)) }
    }
}

fn none(selector: &MessageSelector) -> Fault {
    Fault::Broken(format!("no {selector} is being held"))
}

impl Servers for Ensemble {
    fn server(&mut self, node: Member) -> Result<Option<ServerView>, Fault> {
        Ok(self.stage.node(node).map(|node| {
            let status = node.status();
            let role = match status.mode {
                Mode::Looking => Role::Unattached,
                Mode::Following => Role::Follower,
                Mode::Observing => Role::Observer,
                Mode::Leading | Mode::Standalone => Role::Leader,
            };
            // In ZooKeeper, each epoch begins with its own zxid.
            let epoch_start = node.zab().established().map_or(Zxid::ZERO, |epoch| Zxid { epoch, counter: 0 });
            ServerView { role, zxid: i64::from(status.zxid.max(epoch_start)).cast_unsigned() }
        }))
    }

    fn zab(&mut self, node: Member) -> Result<Option<ZabView>, Fault> {
        Ok(self.stage.node(node).map(monitor::view))
    }

    fn audit(&mut self) {
        self.stage.monitor.transitions = Some(Vec::new());
        self.stage.clients.audits = true;
    }

    fn transitions(&mut self) -> Vec<Transition> {
        self.stage.monitor.transitions.as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn notify(&mut self, notice: &Notice) -> Result<(), Fault> {
        self.stage.tell(notice)
    }

    fn znode(&mut self, node: Member, path: &str) -> Result<Option<Znode>, Fault> {
        let silent = || Fault::InDoubt(format!("{node} is not serving clients"));
        let server =
            self.stage.node(node).filter(|node| node.status().mode != Mode::Looking).ok_or_else(silent)?;
        // A read can set watches, so it runs on a copy.
        let key = (node, self.stage.lab.now.0, server.database().last_zxid());
        self.copy.take_if(|(known, _)| *known != key);
        let (_, database) = self.copy.get_or_insert_with(|| (key, server.database().clone()));
        let reader = Reader { connection: 0, session: 0, identities: &anybody() };
        let mut read = |request: Request, op: OpCode| {
            let mut body = Vec::new();
            match database.read(&reader, &request, &mut body) {
                Ok(()) => {}
                Err(ErrorCode::NoNode) => return Ok(None),
                Err(error) => return Err(Fault::Broken(format!("{path} cannot be read: {error}"))),
            }
            let unread = |error| Fault::Broken(format!("{path}: unreadable response: {error}"));
            Response::read(op, &mut &body[..]).map(Some).map_err(unread)
        };
        let requested = || ReadRequest { path: path.to_owned(), watch: false };
        let data = read(Request::GetData(requested()), OpCode::GetData)?;
        let children = read(Request::GetChildren(requested()), OpCode::GetChildren)?;
        let (Some(Response::GetData(data)), Some(Response::GetChildren(children))) = (data, children) else {
            return Ok(None);
        };
        let mut children = children.children;
        children.sort_unstable();
        Ok(Some(Znode {
            value: String::from_utf8_lossy(&data.data.unwrap_or_default()).into_owned(),
            created: data.stat.czxid.cast_unsigned(),
            modified: data.stat.mzxid.cast_unsigned(),
            ephemeral: data.stat.ephemeral_owner != 0,
            children,
        }))
    }

    fn change(&mut self, client: Client, changes: &[Change], within: Duration) -> Result<u64, Fault> {
        self.stage.change(client, changes, within)
    }
}

fn anybody() -> [Id; 1] {
    [Acl::world(0).id]
}

impl Sessions for Ensemble {
    fn connect(&mut self, client: Client, to: Option<Member>, within: Duration) -> Result<(), Fault> {
        self.stage.connect(client, to, within)
    }

    fn close(&mut self, client: Client) -> Result<(), Fault> {
        self.stage.close(client)
    }

    fn kill(&mut self, client: Client) -> Result<(), Fault> {
        self.stage.kill(client);
        Ok(())
    }

    fn expire(&mut self, client: Client) -> Result<(), Fault> {
        self.stage.expire(client)
    }
}
