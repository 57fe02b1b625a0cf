//! A watch must fire by itself. Under load, any later request would push out an event that a server has kept back.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::{Call, Op};
use tokio::time::Instant;

use super::requests::{Requests, on, sync};
use super::session::Session;
use super::{Nemesis, Stop, TIMEOUT, ZooKeeper};
use crate::workload::Requirement;

const FIRES: Requirement =
    ("coordination/watch/1", "that a watch fires without a further request to its server");

/// How long the watchers are silent in one attempt. ZooKeeper's clients would ping only after a third of their timeout.
const SILENCE: Duration = Duration::from_secs(3);
const LISTENING: Duration = Duration::from_millis(5);

/// One session on each server.
struct Watchers(Vec<(Node, Session)>);

impl Watchers {
    async fn watch(&mut self, path: &str) -> Result<(), String> {
        for (node, session) in &mut self.0 {
            session.call_on(*node, vec![sync(), Op::Exists(Call { watch: true, ..on(path) })]).await?;
        }
        Ok(())
    }

    /// Sends nothing.
    async fn await_events(&mut self, path: &str, change: &str) -> Result<(), String> {
        let deadline = Instant::now() + SILENCE;
        for (node, session) in &mut self.0 {
            while session.watches.data.contains(path) || session.watches.exist.contains(path) {
                if Instant::now() >= deadline {
                    return Err(format!("n{node} sent no event for {change}"));
                }
                session.listen(LISTENING).await;
            }
        }
        Ok(())
    }

    /// The owner creates and changes an ephemeral znode through this server, and then ends its session.
    async fn follow(&mut self, owner: &mut Session, node: Node, it: &mut Requests) -> Result<(), String> {
        let name = format!("members/owner-{}", it.rng.u32(..));
        let path = it.path(&name);
        self.watch(&path).await?;
        owner.call_on(node, vec![Op::Create(Call { ephemeral: true, ..it.creation(path.clone()) })]).await?;
        self.await_events(&path, &format!("the creation of {path} on n{node}")).await?;
        self.watch(&path).await?;
        owner.call_on(node, vec![Op::SetData(it.write(path.clone()))]).await?;
        self.await_events(&path, &format!("a setData of {path} on n{node}")).await?;
        self.watch(&path).await?;
        owner.close().await;
        self.await_events(&path, &format!("{path}, whose owner closed its session on n{node}")).await
    }
}

impl ZooKeeper {
    /// No other client may send requests.
    pub(super) async fn notify_idle_watchers(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let session = |name: &str| Session::new(&self.context, name, TIMEOUT);
        let watcher = |node| (node, session(&format!("listener{node}")));
        let (mut watchers, mut owner) =
            (Watchers(nemesis.all().into_iter().map(watcher).collect()), session("owner"));
        for node in nemesis.all() {
            let are_notified = async || {
                // An attempt that was cut short may have left responses unread.
                watchers.0.iter_mut().for_each(|(_, session)| session.disconnect());
                owner.disconnect();
                watchers.follow(&mut owner, node, &mut self.requests).await
            };
            nemesis.require(FIRES, "the events for idle watchers", are_notified).await?;
        }
        for (_, mut session) in watchers.0 {
            session.close().await;
        }
        Ok(())
    }
}
