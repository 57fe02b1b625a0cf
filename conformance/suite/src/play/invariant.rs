//! Invariants that must hold after every step on every target, regardless of the scenario.
//!
//! | invariant | meaning | clause |
//! |---|---|---|
//! | election safety | an epoch has at most one leader | `kraft/safety/1` |
//! | leader append-only | a leader never truncates its log while it leads | `kraft/safety/2` |
//! | log matching | logs with the same epoch at an offset are identical up to that offset | `kraft/safety/4` |
//! | leader completeness | the leader of a later epoch has every record committed earlier | `kraft/safety/5` |
//! | state machine safety | the record committed at an offset never changes | `kraft/safety/6` |
//! | follower's high watermark | it is never past the follower's own log end | `kraft/commit/5` |
//! | high watermark | it never decreases while a node is up | `kraft/safety/7` |
//! | committed on a majority | a record that any node knew to be committed stays in the logs of a majority of the voters that committed it | `kraft/safety/8` |
//! | high watermark of leaders | a leader that advances it moves it at least as far as earlier leaders moved theirs | `kraft/safety/9` |
//! | epoch | a node's epoch never decreases, even across restarts | `kraft/epoch/7` |
//! | order of offsets | log start <= snapshot <= applied <= high watermark <= log end | `kraft/snapshot/2` |
//! | leader without snapshots | a leader never installs another node's snapshot, so its log never starts past its previous end | `kraft/snapshot/3` |
//!
//! They are checked on the state observed between steps, so a violation that is undone within one step is
//! missed. The log of a node that is down is not visible either. After a process exit the node is assumed to
//! keep its log. After a machine failure or disk loss its log is unknown, and it counts as possibly having
//! any record. Snapshots and applied offsets are checked only on targets that report them
//! ([`Quorum::progress`](crate::targets::Quorum::progress)).

use std::collections::{BTreeMap, BTreeSet};

use super::Views;
use crate::checks::Observation;
pub use crate::checks::Violation as Broken;
use crate::checks::kraft::commit::HighWatermark;
use crate::checks::kraft::epoch::NodeEpoch;
use crate::checks::kraft::safety::{CommittedRecord, Disks, Leader, LeaderLog, LeaderStep, LogPair, Offsets};
use crate::scenario::{Member, Role};
use crate::targets::design::Design;
use crate::targets::{Entry, NodeView, Progress};

/// The observations so far.
#[derive(Debug, Clone, Default)]
pub struct History {
    leaders: BTreeMap<u64, Member>,
    /// Committed entries by offset, each with the epoch in which a node first knew it was committed.
    committed: BTreeMap<u64, (Entry, u64)>,
    before: BTreeMap<Member, NodeView>,
    /// Each node's latest epoch.
    epochs: BTreeMap<Member, u64>,
    /// Each node's disk contents, where known.
    disks: BTreeMap<Member, NodeView>,
    /// Nodes that have lost a disk and its contents.
    wiped: BTreeSet<Member>,
    /// The latest epoch whose leader advanced its high watermark, and the offset it reached.
    moved: (u64, u64),
    pub(super) design: Design,
    /// Each node's current voter set, when voters can change.
    pub(super) voters: BTreeMap<Member, Vec<Member>>,
    /// The voter set of the node that committed last.
    committed_by: Option<Vec<Member>>,
}

impl History {
    /// Checks the invariants on a new set of views.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn look(&mut self, views: &Views) -> Result<(), Broken> {
        let up = || views.iter().filter_map(|(node, view)| Some((*node, view.as_ref()?)));
        for (node, view) in up() {
            self.look_at_node(node, view)?;
        }
        for (index, one) in up().enumerate() {
            up().skip(index + 1).try_for_each(|other| LogPair([one, other]).check())?;
        }
        for (node, view) in up() {
            self.commit(node, view)?;
        }
        for (node, view) in up().filter(|(_, view)| view.role == Role::Leader) {
            LeaderLog { node, view, committed: &self.committed }.check()?;
        }
        self.before = up().map(|(node, view)| (node, view.clone())).collect();
        self.disks.extend(up().map(|(node, view)| (node, view.clone())));
        self.look_at_disks(views.len())
    }

    /// Checks the progress that a node reports.
    ///
    /// # Errors
    /// If its offsets are out of order.
    pub fn look_at_progress(node: Member, view: &NodeView, progress: &Progress) -> Result<(), Broken> {
        Offsets { node, view, progress }.check()
    }

    /// Notes that a process stopped. It may have forgotten its high watermark when it restarts.
    pub fn stopped(&mut self, node: Member) {
        self.before.remove(&node);
    }

    /// Notes that a machine failed. Its disk holds at most what was in its log.
    pub fn crashed(&mut self, node: Member) {
        self.stopped(node);
        self.disks.remove(&node);
    }

    /// Notes that a disk was lost. The node comes back with no memory, and the quorum treats it as a
    /// different node.
    pub fn wiped(&mut self, node: Member) {
        self.crashed(node);
        self.epochs.remove(&node);
        self.wiped.insert(node);
    }

    fn look_at_node(&mut self, node: Member, view: &NodeView) -> Result<(), Broken> {
        let (epoch, leads, before) = (view.epoch, view.role == Role::Leader, self.before.get(&node));
        if leads {
            Leader { node, epoch, first: *self.leaders.entry(epoch).or_insert(node) }.check()?;
        }
        HighWatermark {
            node: &node,
            offset: view.committed.into(),
            before: before.map_or(0, |before| before.committed.into()),
            log_end: view.log_end().into(),
        }
        .check()?;
        if let Some(before) =
            before.filter(|before| leads && (before.role, before.epoch) == (view.role, epoch))
        {
            LeaderStep { node, before, after: view, last_commit: self.moved }.check()?;
            if view.committed > before.committed && epoch >= self.moved.0 {
                self.moved = (epoch, view.committed);
            }
        }
        let latest = self.epochs.entry(node).or_default();
        NodeEpoch { node, epoch, latest: *latest }.check()?;
        *latest = epoch;
        Ok(())
    }

    fn look_at_disks(&self, nodes: usize) -> Result<(), Broken> {
        let Some((&offset, (entry, _))) = self.committed.last_key_value() else { return Ok(()) };
        let voters = self.committed_by.as_ref().map_or(nodes, Vec::len);
        let votes = |node: &Member| self.committed_by.as_ref().is_none_or(|voters| voters.contains(node));
        let known = self.disks.iter().filter(|(node, _)| votes(node) && !self.wiped.contains(node));
        let known: Vec<_> = known.map(|(node, view)| (*node, view)).collect();
        Disks { offset, entry, voters, known: &known, design: &self.design }.check()
    }

    fn commit(&mut self, node: Member, view: &NodeView) -> Result<(), Broken> {
        for (offset, entry) in (view.log_start..view.committed).zip(&view.log) {
            let (first, _) = self.committed.entry(offset).or_insert_with(|| {
                self.committed_by = self.voters.get(&node).cloned();
                (entry.clone(), view.epoch)
            });
            CommittedRecord { node, offset, entry, first }.check()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a view whose log starts at 0 and has records with these epochs.
    fn view(role: Role, epoch: u64, log: &[u64], committed: u64) -> NodeView {
        let log = log.iter().map(|epoch| Entry { epoch: *epoch, value: None }).collect();
        NodeView { role, epoch, leader: None, voted: None, log_start: 0, log, committed }
    }

    /// Returns the invariant that these views of n1, n2 and n3 violate, given the history.
    fn look(history: &mut History, nodes: [Option<NodeView>; 3]) -> Option<&'static str> {
        let views = (1..).map(Member).zip(nodes).collect();
        history.look(&views).err().map(|broken| broken.invariant)
    }

    fn follower(epoch: u64, log: &[u64], committed: u64) -> Option<NodeView> {
        Some(view(Role::Follower, epoch, log, committed))
    }

    fn leader(epoch: u64, log: &[u64], committed: u64) -> Option<NodeView> {
        Some(view(Role::Leader, epoch, log, committed))
    }

    #[test]
    fn committed_record_on_one_of_three_is_broken_and_on_two_holds() {
        let one = [leader(1, &[1], 1), follower(1, &[], 0), follower(1, &[], 0)];
        assert_eq!(look(&mut History::default(), one), Some("kraft/safety/8"));
        let two = [leader(1, &[1], 1), follower(1, &[1], 0), follower(1, &[], 0)];
        let mut history = History::default();
        assert_eq!(look(&mut history, two), None);
        let cut_off = [leader(1, &[1], 1), follower(1, &[], 0), follower(1, &[], 0)];
        assert_eq!(look(&mut history, cut_off), Some("kraft/safety/8"), "and stays there");
    }

    #[test]
    fn node_that_is_down_has_what_it_had_and_one_that_crashed_may_have_anything() {
        let nodes = || [leader(1, &[1], 0), follower(1, &[], 0), follower(1, &[], 0)];
        let killed = [leader(1, &[1], 1), None, None];
        let mut history = History::default();
        assert_eq!(look(&mut history, nodes()), None);
        history.stopped(Member(2));
        history.stopped(Member(3));
        assert_eq!(look(&mut history, killed.clone()), Some("kraft/safety/8"));
        let mut history = History::default();
        assert_eq!(look(&mut history, nodes()), None);
        history.crashed(Member(2));
        history.stopped(Member(3));
        assert_eq!(look(&mut history, killed), None);
        assert_eq!(
            look(&mut history, [leader(1, &[1], 1), follower(1, &[], 0), None]),
            Some("kraft/safety/8")
        );
    }

    #[test]
    fn epoch_that_goes_back_over_a_restart_is_broken_but_not_over_a_lost_disk() {
        let in_epoch = |epoch: u64| [follower(epoch, &[], 0), None, None];
        let mut history = History::default();
        assert_eq!(look(&mut history, in_epoch(2)), None);
        history.stopped(Member(1));
        assert_eq!(look(&mut history.clone(), in_epoch(1)), Some("kraft/epoch/7"));
        history.wiped(Member(1));
        assert_eq!(look(&mut history, in_epoch(1)), None);
    }

    #[test]
    fn high_watermark_of_a_later_leader_below_that_of_an_earlier_is_broken() {
        let log = [1, 1, 1];
        let mut history = History::default();
        let first = |committed| [leader(1, &log, committed), follower(1, &log, 0), follower(1, &log, 0)];
        assert_eq!(look(&mut history, first(0)), None);
        assert_eq!(look(&mut history, first(3)), None);
        let second = |committed| [follower(2, &log, 3), leader(2, &log, committed), follower(2, &log, 0)];
        assert_eq!(look(&mut history, second(0)), None, "it starts without one");
        assert_eq!(look(&mut history.clone(), second(2)), Some("kraft/safety/9"));
        assert_eq!(look(&mut history, second(3)), None);
    }

    #[test]
    fn leader_whose_log_begins_behind_its_end_has_taken_a_snapshot() {
        let mut history = History::default();
        let others = [follower(1, &[1, 1], 2), follower(1, &[1, 1], 2)];
        let nodes = |first: NodeView| [Some(first), others[0].clone(), others[1].clone()];
        let before = view(Role::Leader, 1, &[1, 1], 2);
        assert_eq!(look(&mut history, nodes(before.clone())), None);
        let own = NodeView { log_start: 2, log: Vec::new(), ..before.clone() };
        assert_eq!(look(&mut history.clone(), nodes(own)), None);
        let of_another = NodeView { log_start: 3, log: Vec::new(), committed: 3, ..before };
        assert_eq!(look(&mut history, nodes(of_another)), Some("kraft/snapshot/3"));
    }

    #[test]
    fn offsets_out_of_order_are_broken() {
        let view = NodeView { log_start: 1, ..view(Role::Follower, 1, &[1, 1, 1], 3) };
        let broken = |snapshot, applied, committed| {
            let progress = Progress { snapshot, applied, committed };
            History::look_at_progress(Member(1), &view, &progress).err().map(|broken| broken.invariant)
        };
        assert_eq!(broken(2, 3, 4), None);
        for (snapshot, applied, committed) in [(0, 3, 4), (3, 2, 4), (2, 4, 3), (2, 3, 5)] {
            assert_eq!(broken(snapshot, applied, committed), Some("kraft/snapshot/2"));
        }
    }
}
