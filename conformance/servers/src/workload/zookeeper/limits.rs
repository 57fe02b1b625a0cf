//! Crowds of connections and of sessions. They would disturb the scripts, so they come after them, in the ensembles that finish early.

use std::ops::RangeInclusive;
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::{Call, Op};
use highwater_conformance_suite::targets::Capability;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::connection::{Connection, Report};
use super::ending::EXPIRES;
use super::requests::{on, sync};
use super::scripts::{CURRENT, SESSIONS};
use super::session::Session;
use super::{ALL_CONNECTIONS, CONNECTIONS, CONNECTIONS_MAX, Completed, Nemesis, Stop, Workload, ZooKeeper};
use crate::workload::Reason;

/// How many sessions expire together, and how many clients open them.
const CROWD: usize = 1200;
const CLIENTS: usize = 24;

/// Longer than it takes to open them.
const TIMEOUT: Duration = Duration::from_secs(6);

impl ZooKeeper {
    pub(super) async fn try_limits(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let (statuses, nodes) = (self.context.statuses.clone(), nemesis.all());
        let can_play = |sizes: RangeInclusive<usize>, what| match self.requests.layout.release >= CURRENT {
            true if sizes.contains(&nodes.len()) => Ok(()),
            true => Err(Reason::Needs(format!("an ensemble of {what}"))),
            false => Err("the servers do not report 3.9 or later".into()),
        };
        for (name, key, mut played) in [
            ("connection-limit", CONNECTIONS, can_play(1..=1, "one server")),
            ("total-connection-limit", ALL_CONNECTIONS, can_play(2..=2, "two servers")),
        ] {
            if played.is_ok() {
                played = self.fill_connections(nemesis, nodes[0], key).await?;
            }
            statuses.record_sequence(name, played.err());
        }
        let expired = match can_play(1..=2, "one or two servers") {
            Ok(()) => self.expire_crowd(nemesis, nodes[0]).await?,
            lack => lack,
        };
        statuses.record_sequence("mass-expiry", expired.err());
        Ok(())
    }

    /// A server admits connections up to the limit with this key, and again once they have ended.
    async fn fill_connections(
        &self,
        nemesis: &mut Nemesis<'_, Op>,
        node: Node,
        key: &str,
    ) -> Result<Completed, Stop> {
        // By default an address has a lower limit.
        if let Some(key) =
            [CONNECTIONS, key].into_iter().find(|key| !self.context.settings.contains_key(*key))
        {
            return Ok(Err(format!("the launch file does not pass {key} on").into()));
        }
        let address = &self.context.addresses[&node];
        // ZooKeeper counts a connection a moment after it has accepted it, so the limit is not exact.
        for (count, is_served) in [(CONNECTIONS_MAX + 20, false), (CONNECTIONS_MAX - 20, true)] {
            let attempt = async || {
                let mut open = Vec::new();
                for number in 0..count {
                    // One that is refused may end at once.
                    open.push(Connection::open(node, address, Instant::now() + TIMEOUT).await);
                    // Waiting for a response keeps the server's backlog short.
                    if number % 20 == 0 {
                        drop(Report::of(address).await);
                    }
                }
                match Report::of(address).await {
                    Ok(_) if !is_served => Err("it serves one more".to_owned()),
                    Err(why) if is_served => Err(format!("it {why}")),
                    _ => Ok(()),
                }
            };
            let what = format!("n{node} to apply {key}={CONNECTIONS_MAX} with {count} connections open");
            nemesis.require(SESSIONS, &what, attempt).await?;
        }
        Ok(Ok(()))
    }

    /// A new leader restarts all timeouts, so abandoned sessions expire in the same tick.
    async fn expire_crowd(&mut self, nemesis: &mut Nemesis<'_, Op>, node: Node) -> Result<Completed, Stop> {
        if !nemesis.can(Capability::Processes) {
            return Ok(Err("servers cannot be killed".into()));
        }
        let parent = self.requests.path("crowd");
        let create = async || self.session.call_on(node, vec![Op::Create(on(&parent))]).await;
        nemesis.until(&format!("the znode {parent}"), create).await?;
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let (context, parent) = (self.context.clone(), parent.clone());
            clients.spawn(async move {
                let mut created = 0;
                for number in 0..CROWD / CLIENTS {
                    let create =
                        Op::Create(Call { ephemeral: true, ..on(format!("{parent}/{client}-{number}")) });
                    let replies = Session::new(&context, "crowd", TIMEOUT).call_on(node, vec![create]).await;
                    created += replies.iter().flatten().filter(|reply| reply.error.is_none()).count();
                }
                created
            });
        }
        let mut created = 0;
        let are_open = async || {
            while let Some(count) = clients.try_join_next() {
                created += count.unwrap_or_default();
            }
            clients.is_empty()
        };
        nemesis.wait_for(5 * TIMEOUT, are_open).await?;
        clients.abort_all();
        nemesis.kill(&nemesis.all())?;
        nemesis.repair()?;
        self.await_health(nemesis).await?;
        let have_expired = async || {
            self.session.disconnect();
            let replies = self.session.call_on(node, vec![sync(), Op::GetChildren(on(&parent))]).await?;
            match replies.last().and_then(|reply| reply.op.call()?.children.as_ref()).map(Vec::len) {
                Some(0) => Ok(()),
                Some(count) => Err(format!("{count} of their znodes are left")),
                None => Err(format!("{parent} cannot be listed")),
            }
        };
        nemesis.require(EXPIRES, &format!("{created} abandoned sessions to expire"), have_expired).await?;
        Ok((created == CROWD)
            .then_some(())
            .ok_or_else(|| format!("only {created} of {CROWD} sessions got a znode in time").into()))
    }
}
