//! Checks that each server keeps taking snapshots, and purges old ones. One that stops serves as before, until its log fills the disk.

use std::collections::BTreeSet;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;

use super::requests::Requests;
use super::scripts::CURRENT;
use super::{PURGE_INTERVAL, RETAINED_SNAPSHOTS, SNAP_SIZE_LIMIT, ZooKeeper};
use crate::workload::files::{Files, zookeeper_logs, zookeeper_snapshots};
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop};

const TAKES_SNAPSHOTS: Requirement = (
    "coordination/snapshot/3",
    "that a server takes a snapshot after about snapCount transactions, or snapSizeLimitInKb of log",
);

const PURGES: Requirement = (
    "coordination/snapshot/4",
    "that a server removes old snapshots and their logs, at the latest when it starts",
);

/// More transactions would take too long. A lone ensemble has more time, and no other to leave this to.
const SNAP_COUNT_MAX: usize = 400;
const LONE_SNAP_COUNT_MAX: usize = 1500;

/// The first may have begun earlier, and a server begins the second only when it has finished the first.
pub(super) const NEW_SNAPSHOTS: usize = 2;

/// How often the files are listed during `snapCount` writes.
const STEPS: usize = 6;

/// A server retains three. The first may have begun earlier, and the last may be incomplete.
pub(super) const UNTIL_PURGE: usize = 5;

/// The names of a server's snapshots, and of its log files but the last.
pub(super) fn closed_files(files: &dyn Files) -> BTreeSet<String> {
    let snapshots = zookeeper_snapshots(files).into_iter().flatten().map(|zxid| format!("snapshot.{zxid:x}"));
    snapshots.chain(zookeeper_logs(files).iter().rev().skip(1).map(|zxid| format!("log.{zxid:x}"))).collect()
}

impl ZooKeeper {
    /// The server has taken [`UNTIL_PURGE`] snapshots since it had the `old` files, and has restarted.
    pub(super) async fn await_purge(
        &self,
        nemesis: &mut Nemesis<'_, Op>,
        (node, files): (Node, &dyn Files),
        old: &BTreeSet<String>,
    ) -> Result<Completed, Stop> {
        if ![PURGE_INTERVAL, RETAINED_SNAPSHOTS].iter().all(|key| self.context.settings.contains_key(*key)) {
            return Ok(Err(Reason::needs("an ensemble with the settings for autopurge")));
        }
        let are_gone = async || match closed_files(files).intersection(old).next() {
            Some(name) => {
                Err(format!("it still has {name}, after {UNTIL_PURGE} later snapshots and a restart"))
            }
            None => Ok(()),
        };
        nemesis.require(PURGES, &format!("n{node} to purge its files"), are_gone).await.map(Ok)
    }

    pub(super) async fn await_snapshots(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        wanted: usize,
    ) -> Result<Completed, Stop> {
        let count = self.snap_count();
        let most = if self.context.is_alone { LONE_SNAP_COUNT_MAX } else { SNAP_COUNT_MAX };
        if count.is_none_or(|count| count > most) || self.requests.layout.release < CURRENT {
            return Ok(Err(Reason::needs("an ensemble of 3.9 or later with a small snapCount")));
        }
        let at_once = count.unwrap_or_default() / STEPS;
        self.write_until_snapshots(nemesis, wanted, |it| (0..at_once).map(|_| it.blind_write()).collect())
            .await
    }

    /// Each large write exceeds the drawn limit on the log's size. They are too few for a large `snapCount`.
    pub(super) async fn await_snapshots_by_size(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
    ) -> Result<Completed, Stop> {
        let has_large_count = self.snap_count().is_none_or(|count| count > SNAP_COUNT_MAX);
        if !has_large_count
            || !self.context.settings.contains_key(SNAP_SIZE_LIMIT)
            || self.requests.layout.release < CURRENT
        {
            return Ok(Err(Reason::needs(
                "an ensemble of 3.9 or later with a large snapCount and a small snapSizeLimitInKb",
            )));
        }
        self.write_until_snapshots(nemesis, NEW_SNAPSHOTS, |it| it.large_updates(1).1).await
    }

    fn snap_count(&self) -> Option<usize> {
        self.context.settings.get("snapCount")?.parse().ok()
    }

    async fn write_until_snapshots(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        wanted: usize,
        draw_writes: impl Fn(&mut Requests) -> Vec<Op>,
    ) -> Result<Completed, Stop> {
        let mut servers = Vec::new();
        for node in nemesis.all() {
            let found = nemesis.files(node).and_then(|files| Some((zookeeper_snapshots(&*files)?, files)));
            let Some((old, files)) = found else {
                return Ok(Err("a server has no log with ZooKeeper's name under {{dir}}".into()));
            };
            servers.push((node, files, old, BTreeSet::new()));
        }
        let mut written = 0;
        let have_snapshots = async || {
            let writes = draw_writes(&mut self.requests);
            written += self.session.call_on(servers[0].0, writes).await?.len();
            for (_, files, old, new) in &mut servers {
                new.extend(&zookeeper_snapshots(&**files).unwrap_or_default() - old);
            }
            match servers.iter().find(|(.., new)| new.len() < wanted) {
                Some((node, .., new)) => Err(format!("n{node} has {} after {written} writes", new.len())),
                None => Ok(()),
            }
        };
        nemesis.require(TAKES_SNAPSHOTS, &format!("{wanted} new snapshots"), have_snapshots).await.map(Ok)
    }
}
