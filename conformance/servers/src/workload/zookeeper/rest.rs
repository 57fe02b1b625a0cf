//! What a server counts for its clients must end with them. A count that leaks grows until it reaches a limit.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;

use super::connection::ask_word;
use super::numbers::metric;
use super::requests::{ping, sync};
use super::scripts::{CURRENT, SESSIONS};
use super::session::Session;
use super::{Nemesis, Stop, TIMEOUT, ZooKeeper};

/// The most that `mntr` may report. The connections are its own, the monitor's and the main session's.
const AT_REST: [(&str, i64); 4] =
    [("outstanding_requests", 0), ("pending_syncs", 0), ("watch_count", 0), ("num_alive_connections", 3)];

impl ZooKeeper {
    /// Connections to each server end with writes, watches, syncs and large responses in flight.
    pub(super) async fn drop_busy_connections(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let mut sessions = Vec::new();
        for node in nemesis.all() {
            let it = &mut self.requests;
            let pipelines = [
                (0..8).flat_map(|_| [it.read(true), it.blind_write()]).collect(),
                (0..8).flat_map(|_| [it.blind_write(), sync()]).collect(),
                it.burst(),
            ];
            for ops in pipelines {
                let mut session = Session::new(&self.context, &format!("quitter{}", sessions.len()), TIMEOUT);
                nemesis.until("a session", async || session.connect(node).await).await?;
                let timeout = std::mem::replace(&mut session.request_timeout, Duration::ZERO);
                session.call(ops).await;
                session.request_timeout = timeout;
                session.disconnect();
                sessions.push((node, session));
            }
        }
        self.await_rest(nemesis, &nemesis.all()).await?;
        // Their expiry would be a write in a later step.
        for (node, mut session) in sessions {
            drop(session.call_on(node, vec![ping()]).await);
            session.close().await;
        }
        Ok(())
    }

    /// No client but the main session may be connected.
    pub(super) async fn await_rest(&self, nemesis: &mut Nemesis<'_, Op>, nodes: &[Node]) -> Result<(), Stop> {
        for node in nodes.iter().filter(|_| self.requests.layout.release >= CURRENT) {
            let is_at_rest = async || {
                // A server that does not answer `mntr` is not judged.
                let answer = ask_word(&self.context.addresses[node], "mntr").await.unwrap_or_default();
                AT_REST.into_iter().try_for_each(|(name, most)| match metric(&answer, name)? {
                    Some(count) if count > most => Err(format!("`mntr` has {name} {count}")),
                    _ => Ok(()),
                })
            };
            let what = format!("n{node} to forget the connections that have ended");
            nemesis.require(SESSIONS, &what, is_at_rest).await?;
        }
        Ok(())
    }
}
