//! Measures what clients notice; see [`recovery_times`](crate::recovery_times).

use super::{Part, Source, World};
use crate::Violation;
use crate::ledger::METADATA;
use crate::scenario::ScriptEntry;

/// The roles once the cluster has formed, by `node.id`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterRoles {
    /// The quorum leader.
    pub(crate) controller: i32,
    /// The other controllers.
    pub(crate) voters: Vec<i32>,
    /// The leader of the first partition.
    pub(crate) leader: i32,
    /// That partition's other replicas.
    pub(crate) followers: Vec<i32>,
}

/// The measurements. Times are in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    /// The longest time in which nothing was acknowledged.
    pub(crate) unacknowledged_us: u64,
    /// The longest time in which no consumer received a record.
    pub(crate) unread_us: u64,
    /// The time from the first fault to the quorum's last election.
    pub(crate) elected_us: Option<u64>,
    /// The numbers of quorum elections and partition elections.
    pub(crate) elections: (u64, u64),
    /// Records acknowledged, and their total latency.
    pub(crate) acknowledged: u64,
    pub(crate) waited_us: u64,
    /// Messages between nodes, plus client requests.
    pub(crate) messages: u64,
}

/// The measurement in progress.
#[derive(Debug)]
pub(super) struct Watch {
    wrong_from_us: u64,
    acknowledged_us: u64,
    read_us: u64,
    seen: Seen,
}

impl Watch {
    /// Counts the acknowledgement of a record sent at `since_us`.
    pub(super) fn acknowledged(&mut self, now_us: u64, since_us: u64) {
        self.seen.acknowledged += 1;
        self.seen.waited_us += now_us - since_us;
        longest(&mut self.seen.unacknowledged_us, &mut self.acknowledged_us, now_us);
    }

    pub(super) fn read(&mut self, now_us: u64) {
        longest(&mut self.seen.unread_us, &mut self.read_us, now_us);
    }

    pub(super) fn elected(&mut self, now_us: u64) {
        self.seen.elected_us = now_us.checked_sub(self.wrong_from_us);
    }
}

/// Updates the longest gap. Nothing is counted before the first fault.
fn longest(longest_us: &mut u64, last_us: &mut u64, now_us: u64) {
    if let Some(past_us) = now_us.checked_sub(*last_us) {
        *longest_us = (*longest_us).max(past_us);
        *last_us = now_us;
    }
}

impl World {
    /// Forms the cluster, then runs the faults chosen from its roles until the fault phase ends. The first fault comes `wrong_us` after
    /// it has formed.
    pub(crate) fn watch(
        &mut self,
        wrong_us: u64,
        happens: impl FnOnce(&ClusterRoles) -> Vec<ScriptEntry>,
    ) -> Result<Seen, Violation> {
        self.form()?;
        let source: Source = Box::new(happens(&self.roles()).into_iter());
        self.source = source.peekable();
        let (wrong_from_us, before) = (self.lab.now.0 + wrong_us, self.counts.clone());
        self.watch = Some(Watch {
            wrong_from_us,
            acknowledged_us: wrong_from_us,
            read_us: wrong_from_us,
            seen: Seen::default(),
        });
        self.run_until(|world| world.part != Part::Faults)?;
        let mut watch = self.watch.take().expect("it was there");
        // A gap that is still open counts too.
        longest(&mut watch.seen.unacknowledged_us, &mut watch.acknowledged_us, self.lab.now.0);
        watch.read(self.lab.now.0);
        let now = self.counts.clone();
        // The cluster must still converge and serve.
        self.run_until(|world| world.part == Part::Over)?;
        Ok(Seen {
            elections: (
                now.quorum_elections - before.quorum_elections,
                now.partition_elections - before.partition_elections,
            ),
            messages: now.deliveries + now.operations - before.deliveries - before.operations,
            ..watch.seen
        })
    }

    fn roles(&self) -> ClusterRoles {
        let id = |node: usize| self.ledger.ids[node].0;
        let controller = self.ledger.presumed_leaders(METADATA).next().map_or(-1, |(node, _)| id(node));
        let state = self.ledger.logs.get(METADATA + 1).and_then(|log| log.state.as_ref());
        let leader = state.and_then(|state| state.leader).map_or(-1, |leader| leader.0);
        let replicas = state.map_or(&[][..], |state| &state.replicas).iter().map(|replica| replica.0);
        let voters = self.scenario.shape.nodes.iter().filter(|node| node.controller).map(|node| node.id);
        ClusterRoles {
            controller,
            voters: voters.filter(|&voter| voter != controller).collect(),
            leader,
            followers: replicas.filter(|&replica| replica != leader).collect(),
        }
    }
}
