//! Checks that each server keeps taking snapshots. One that stops serves as before, until its log fills the disk.

use std::collections::BTreeSet;

use highwater_conformance_history::zookeeper::Op;

use super::ZooKeeper;
use super::scripts::CURRENT;
use crate::workload::files::zookeeper_snapshots;
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop};

const TAKES_SNAPSHOTS: Requirement =
    ("coordination/snapshot/3", "that a server takes a snapshot after about snapCount transactions");

/// More transactions would take too long.
const SNAP_COUNT_MAX: usize = 400;

/// The first may have begun earlier, and a server begins the second only when it has finished the first.
const NEW_SNAPSHOTS: usize = 2;

const WRITES_AT_ONCE: usize = 25;

impl ZooKeeper {
    pub(super) async fn await_snapshots(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        let count = self.context.settings.get("snapCount").and_then(|it| it.parse().ok());
        if count.is_none_or(|count: usize| count > SNAP_COUNT_MAX) || self.requests.layout.release < CURRENT {
            return Ok(Err(Reason::needs("an ensemble of 3.9 or later with a small snapCount")));
        }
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
            let writes = (0..WRITES_AT_ONCE).map(|_| self.requests.blind_write()).collect();
            self.session.call_on(servers[0].0, writes).await?;
            written += WRITES_AT_ONCE;
            for (_, files, old, new) in &mut servers {
                new.extend(&zookeeper_snapshots(&**files).unwrap_or_default() - old);
            }
            match servers.iter().find(|(.., new)| new.len() < NEW_SNAPSHOTS) {
                Some((node, .., new)) => Err(format!("n{node} has {} after {written} writes", new.len())),
                None => Ok(()),
            }
        };
        nemesis
            .require(TAKES_SNAPSHOTS, &format!("{NEW_SNAPSHOTS} new snapshots"), have_snapshots)
            .await
            .map(Ok)
    }
}
