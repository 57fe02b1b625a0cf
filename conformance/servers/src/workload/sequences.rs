//! The sequences of faults, and the order in which clusters play them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use fastrand::Rng;
use highwater_conformance_suite::targets::Capability;
use highwater_conformance_suite::targets::Capability::{GracefulStop, Links, LostDisks, Processes};

use super::crash_points;
use super::recorder::lock;
use super::scripts::shares::Shares;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sequence {
    /// A node comes back before anyone misses it.
    QuickRestart,
    /// The leader is away until another is elected.
    Failover,
    /// A node of a healthy cluster is away until the others serve its clients.
    LostNode,
    /// The leader is cut off, and its clients are not.
    DeposedLeader,
    /// The quorum's leader is cut off, and returns with its uncommitted records when no quorum is left without it.
    NeededController,
    /// The leader dies with writes that it has not replicated.
    UnreplicatedTail,
    /// Each new leader is lost as soon as it is elected, and the one before it returns.
    RepeatedFailover,
    /// A follower falls behind, and the leader is lost as it returns.
    LaggingFollower,
    /// A follower misses the last writes, and the leader is lost before anyone notices.
    SilentFollower,
    /// A follower runs and does not replicate, until its leaders go on without it.
    UnheardFollower,
    /// The followers go first and the leader last, and they return in the same order.
    LastReplica,
    /// All nodes die at once.
    Outage,
    /// A node, or each of them, dies in the middle of a write to each log.
    TornWrite,
    /// Nodes cannot flush, while they are killed or their leader changes.
    StalledDisk,
    /// Random calls on one node's files are delayed.
    SlowDisk,
    /// Writes or flushes of one node fail.
    DiskErrors,
    /// Reads of one node fail, while it serves and while it recovers.
    ReadErrors,
    /// A node is killed between two calls on its files, several times.
    CrashPoints,
    /// Random links are cut.
    Partition,
    /// The leader is cut off with as many nodes as are no quorum, and one of those may restart.
    Minority,
    /// A node stops cleanly.
    CleanRestart,
    /// A node of a healthy cluster loses its disk.
    LostDisk,
    /// Single messages are held, lost or repeated, and a node may fail at that moment.
    Messages,
    /// Connections are reset at the messages of an election and of a node's return.
    Resets,
    /// See [`Workload::play_own_sequence`](super::Workload::play_own_sequence).
    Own(&'static str),
}

/// Each sequence, its name, the fewest nodes and the capabilities that it needs, and its weight.
pub(super) const SEQUENCES: &[(Sequence, &str, usize, &[Capability], usize)] = &[
    (Sequence::QuickRestart, "quick-restart", 1, &[Processes], 1),
    (Sequence::Failover, "failover", 1, &[], 1),
    (Sequence::LostNode, "lost-node", 3, &[Processes], 2),
    (Sequence::DeposedLeader, "deposed-leader", 2, &[Links], 3),
    (Sequence::NeededController, "needed-controller", 3, &[Processes, Links], 2),
    (Sequence::UnreplicatedTail, "unreplicated-tail", 2, &[Processes], 2),
    (Sequence::RepeatedFailover, "repeated-failover", 3, &[], 2),
    (Sequence::LaggingFollower, "lagging-follower", 2, &[], 2),
    (Sequence::SilentFollower, "silent-follower", 2, &[], 1),
    (Sequence::UnheardFollower, "unheard-follower", 3, &[Links], 2),
    (Sequence::LastReplica, "last-replica", 2, &[Processes], 1),
    (Sequence::Outage, "outage", 1, &[Processes], 1),
    (Sequence::TornWrite, "torn-write", 1, &[Processes], 1),
    (Sequence::StalledDisk, "stalled-disk", 1, &[Processes], 3),
    (Sequence::SlowDisk, "slow-disk", 1, &[Processes], 3),
    (Sequence::DiskErrors, "disk-errors", 1, &[Processes], 3),
    (Sequence::ReadErrors, "read-errors", 1, &[Processes], 2),
    (Sequence::CrashPoints, "crash-points", 1, &[Processes], 4),
    (Sequence::Partition, "partition", 2, &[Links], 2),
    (Sequence::Minority, "minority", 4, &[Links], 1),
    (Sequence::CleanRestart, "clean-restart", 1, &[GracefulStop], 1),
    (Sequence::LostDisk, "lost-disk", 3, &[LostDisks], 1),
    (Sequence::Messages, "messages", 2, &[Links], 7),
    (Sequence::Resets, "resets", 2, &[Links], 4),
];

/// A run has time for each sequence and each rule for messages about once, and independent draws would miss a third of them. So its
/// clusters take turns, unless they are simulated and must depend only on their seeds.
#[derive(Debug)]
pub(super) struct Turns {
    next_rule: AtomicUsize,
    /// How often each has begun on a cluster that can lose a node.
    begun: Mutex<BTreeMap<Sequence, usize>>,
    pub(super) crash_points: crash_points::Played,
    /// If they also share the scripts out.
    pub(super) shares: Option<Shares>,
}

impl Turns {
    pub(super) fn new(seed: u64, shares: Option<Shares>) -> Self {
        Self {
            next_rule: Rng::with_seed(seed).usize(..1000).into(),
            begun: Mutex::default(),
            crash_points: crash_points::Played::default(),
            shares,
        }
    }

    pub(super) fn next_rule<T: Copy>(&self, rules: &[T]) -> Option<T> {
        self.next_rule.fetch_add(1, Relaxed).checked_rem(rules.len()).map(|place| rules[place])
    }
}

/// Draws the sequences of one cluster, without replacement.
pub(super) struct Draws<'a> {
    /// Each is listed as often as its weight says.
    possible: Vec<Sequence>,
    left: Vec<Sequence>,
    undrawn: BTreeSet<Sequence>,
    turns: Option<&'a Turns>,
}

impl<'a> Draws<'a> {
    pub(super) fn new(weights: impl Iterator<Item = (Sequence, usize)>, turns: Option<&'a Turns>) -> Self {
        let possible = Vec::from_iter(weights.flat_map(|(sequence, weight)| vec![sequence; weight]));
        Self { undrawn: possible.iter().copied().collect(), possible, left: Vec::new(), turns }
    }

    pub(super) fn has_drawn_all(&self) -> bool {
        self.undrawn.is_empty()
    }

    /// With turns, it is the one that the run has begun least often for its weight.
    pub(super) fn next(&mut self, rng: &mut Rng) -> Option<Sequence> {
        self.draw(rng).inspect(|sequence| _ = self.undrawn.remove(sequence))
    }

    fn draw(&mut self, rng: &mut Rng) -> Option<Sequence> {
        if self.left.is_empty() {
            self.left.clone_from(&self.possible);
            rng.shuffle(&mut self.left);
            // Few clusters are large enough for it, so it comes early in each of them.
            if self.possible.contains(&Sequence::Minority) {
                self.left.insert(self.left.len().saturating_sub(2), Sequence::Minority);
            }
        }
        let Some(turns) = self.turns else { return self.left.pop() };
        let mut begun = lock(&turns.begun);
        let share = |sequence: Sequence| {
            let weight = self.possible.iter().filter(|it| **it == sequence).count();
            let is_early = sequence == Sequence::Minority
                && self.left.iter().filter(|it| **it == sequence).count() > weight;
            if is_early { 0 } else { 1000 * begun.get(&sequence).unwrap_or(&0) / weight }
        };
        let place = (0..self.left.len()).rev().min_by_key(|place| share(self.left[*place]))?;
        let sequence = self.left.remove(place);
        *begun.entry(sequence).or_default() += 1;
        Some(sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often clusters of 3, 4, 3 and 5 nodes play each sequence, if they have time for so many in all.
    fn played(seed: u64, count: usize) -> BTreeMap<Sequence, usize> {
        let (turns, mut rng, mut counts) = (Turns::new(seed, None), Rng::with_seed(seed), BTreeMap::new());
        let mut clusters = [3, 4, 3, 5].map(|size| {
            Draws::new(SEQUENCES.iter().filter(|it| it.2 <= size).map(|it| (it.0, it.4)), Some(&turns))
        });
        for turn in 0..count {
            *counts.entry(clusters[turn % 4].next(&mut rng).unwrap()).or_default() += 1;
        }
        counts
    }

    #[test]
    fn short_run_plays_every_sequence_and_a_minority_on_each_large_cluster() {
        for counts in (0..200).map(|seed| played(seed, SEQUENCES.len() + 1)) {
            assert_eq!((counts.len(), counts[&Sequence::Minority]), (SEQUENCES.len(), 2));
        }
    }

    #[test]
    fn lone_cluster_draws_each_sequence_before_any_twice() {
        let (turns, mut rng) = (Turns::new(1, None), Rng::with_seed(1));
        let possible = SEQUENCES.iter().filter(|it| it.2 <= 3).map(|it| (it.0, it.4));
        let mut draws = Draws::new(possible.clone(), Some(&turns));
        for _ in possible {
            assert!(!draws.has_drawn_all());
            draws.next(&mut rng);
        }
        assert!(draws.has_drawn_all());
    }

    #[test]
    fn each_sequence_can_be_the_only_one() {
        for &(sequence, .., weight) in SEQUENCES {
            assert_eq!(
                Draws::new([(sequence, weight)].into_iter(), None).next(&mut Rng::with_seed(1)),
                Some(sequence)
            );
        }
    }

    #[test]
    fn longer_run_follows_the_weights() {
        let twice_over = SEQUENCES.iter().map(|it| 2 * it.4).sum::<usize>().next_multiple_of(4);
        for counts in (0..200).map(|seed| played(seed, twice_over)) {
            for (sequence, name, _, _, weight) in SEQUENCES {
                assert!(counts[sequence].abs_diff(2 * weight) <= 1, "{name}: {counts:?}");
            }
        }
    }
}
