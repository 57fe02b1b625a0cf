//! Flips a bit of a znode's data in a server's snapshot, and in its log. The first restart also shows whether it purges.

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::{Call, Op};

use super::requests::{OPEN, on, sync};
use super::session::{Reply, Session};
use super::snapshots::{UNTIL_PURGE, closed_files};
use super::{Nemesis, Stop, TIMEOUT, Workload, ZooKeeper, are_created};
use crate::log_names::zxid;
use crate::workload::Completed;
use crate::workload::corruption::Corruption;

const SEQUENCES: [&str; 3] = ["damaged-snapshot", "purge", "damaged-log"];

/// The names and the data of two znodes. The second is lost if a server takes the damage for the end of its file.
type Znodes = [(&'static str, &'static str); 2];

const IN_SNAPSHOT: Znodes = [("saved", "snapshot-value-40"), ("saved-later", "later-value")];
const IN_LOG: Znodes = [("logged", "log-value-40"), ("logged-later", "later-value")];

impl ZooKeeper {
    pub(super) async fn damage_files(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let played = match nemesis.can_corrupt() {
            Ok(()) => self.damage_each(nemesis).await?,
            lack => SEQUENCES.map(|_| lack.clone()),
        };
        for (name, completed) in SEQUENCES.into_iter().zip(played) {
            self.context.statuses.record_sequence(name, completed.err());
        }
        Ok(())
    }

    async fn damage_each(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<[Completed; 3], Stop> {
        nemesis.show("damaged files");
        // The restarts of a follower need no election.
        let leader = self.leaders().into_values().next().unwrap_or(1);
        let node = nemesis.others(leader).pop().unwrap_or(leader);
        let files =
            nemesis.files(node).ok_or_else(|| Stop::Inconclusive(format!("n{node} has no directory")))?;
        // The snapshots would make an earlier file obsolete.
        let earlier = match self.damages_earlier_log() {
            true => Some(self.damage_log(nemesis, node).await?),
            false => None,
        };
        let old = closed_files(&*files);
        self.create(nemesis, node, IN_SNAPSHOT).await?;
        let [snapshot, purge] = match self.await_snapshots(nemesis, UNTIL_PURGE).await? {
            Ok(()) => [
                self.damage(nemesis, node, ("snapshot", |it| zxid(it, "snapshot.").is_some()), IN_SNAPSHOT)
                    .await?,
                self.await_purge(nemesis, (node, &*files), &old).await?,
            ],
            lack => [lack.clone(), lack],
        };
        let log = match earlier {
            Some(log) => log,
            None => self.damage_log(nemesis, node).await?,
        };
        Ok([snapshot, purge, log])
    }

    /// A leader repairs the end of a follower's log, and no hole in it. A single server shows how the last file is read.
    fn damages_earlier_log(&self) -> bool {
        self.context.nodes().len() == 2
    }

    /// All servers restart after this. Their next log files begin with a new epoch, so the zxids would show no hole before them.
    pub(super) async fn prepare_damage(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        if !self.damages_earlier_log() || nemesis.can_corrupt().is_err() {
            return Ok(());
        }
        let node = nemesis.all()[0];
        self.create(nemesis, node, IN_LOG).await
    }

    async fn damage_log(&mut self, nemesis: &mut Nemesis<'_, Op>, node: Node) -> Result<Completed, Stop> {
        self.create(nemesis, node, IN_LOG).await?;
        self.damage(nemesis, node, ("log", |it| zxid(it, "log.").is_some()), IN_LOG).await
    }

    async fn create(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        node: Node,
        znodes: Znodes,
    ) -> Result<(), Stop> {
        let calls = znodes.map(|(name, data)| Call {
            data: Some(data.to_owned()),
            acl: Some(OPEN.to_owned()),
            ..on(self.requests.path(name))
        });
        let create =
            async || are_created(self.session.call_on(node, calls.clone().map(Op::Create).into()).await?);
        nemesis.until("two znodes", create).await
    }

    async fn damage(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        node: Node,
        file: (&'static str, fn(&str) -> bool),
        znodes: Znodes,
    ) -> Result<Completed, Stop> {
        self.session.close().await;
        let read = async || {
            // A server that has lost transactions would refuse a client that has seen them.
            let mut session = Session::new(&self.context, "verifier", TIMEOUT);
            let reads = znodes.map(|(name, _)| Op::GetData(on(self.requests.path(name))));
            let replies = session.call_on(node, [sync()].into_iter().chain(reads).collect()).await?;
            session.close().await;
            let found = replies.iter().skip(1).map(data).collect::<Result<Vec<_>, _>>()?;
            Ok(found.join(" and "))
        };
        let [(_, value), (_, later)] = znodes;
        let expected = &format!("{value} and {later}");
        let played = Corruption { node, file, value, expected }.play(nemesis, read).await?;
        self.await_health(nemesis).await.map(|()| played)
    }
}

fn data(reply: &Reply) -> Result<String, String> {
    match &reply.error {
        None => Ok(reply.op.call().and_then(|call| call.data.clone()).unwrap_or_default()),
        Some(error) if reply.is_missing() => Ok(error.clone()),
        Some(error) => Err(format!("getData: {error}")),
    }
}
