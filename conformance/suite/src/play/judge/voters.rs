//! The history of voter sets, and the observations of voter changes.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::{Membership, NodeState, StepJudge, Transition, Trigger};
use crate::checks::kraft::voters::{NodeRole, ReportedRecord, VoterChange, VotersInUse};
use crate::checks::{Observation, Violation};
use crate::scenario::{Member, Role, Scenario};
use crate::targets::NodeView;
use crate::targets::voters::{Voter, VoterView, VotersRecord};

/// Every voter set observed at any node.
#[derive(Debug)]
pub(crate) struct Ledger {
    initial: Vec<Voter>,
    /// By offset and epoch.
    written: BTreeMap<(u64, u64), Vec<Voter>>,
    /// By offset.
    committed: BTreeMap<u64, Vec<Voter>>,
    /// The epochs of the committed records, by offset.
    epochs: BTreeMap<u64, u64>,
}

/// The voter sets in a node's log.
fn records(state: &NodeState) -> impl Iterator<Item = &VotersRecord> {
    state.membership.iter().flat_map(|own| &own.reported.records)
}

impl Ledger {
    pub(in crate::play) fn new(scenario: &Scenario) -> Self {
        let voters = scenario.quorum.iter().filter(|node| !scenario.observers.contains(node));
        let mut initial: Vec<Voter> = voters.map(|node| Voter { node: *node, disk: 0 }).collect();
        initial.sort_unstable();
        Self { initial, written: BTreeMap::new(), committed: BTreeMap::new(), epochs: BTreeMap::new() }
    }

    /// The last committed set below an offset.
    fn committed_below(&self, end: u64) -> &[Voter] {
        self.committed.range(..end).next_back().map_or(&self.initial, |(_, voters)| voters)
    }

    pub(super) fn membership(
        &self,
        node: Member,
        disk: u8,
        view: &NodeView,
        reported: &Rc<VoterView>,
    ) -> Membership {
        Membership {
            me: Voter { node, disk },
            reported: Rc::clone(reported),
            base: self.committed_below(view.log_start).to_vec(),
            base_epoch: self.epoch_before(view.log_start),
            committed: view.committed,
        }
    }

    fn epoch_before(&self, end: u64) -> Option<u64> {
        self.epochs.get(&end.checked_sub(1)?).copied()
    }

    pub(super) fn ever_lists(&self, voter: Voter) -> bool {
        self.written.values().any(|voters| voters.contains(&voter))
    }

    pub(super) fn note(&mut self, state: &NodeState) {
        let known = self.epochs.last_key_value().map_or(0, |(offset, _)| offset + 1);
        self.epochs
            .extend((known..state.committed).filter_map(|offset| Some((offset, state.entry(offset)?.epoch))));
        for VotersRecord { offset, voters } in records(state) {
            let Some(entry) = state.entry(*offset) else { continue };
            self.written.entry((*offset, entry.epoch)).or_insert_with(|| voters.clone());
            if *offset < state.committed {
                self.committed.entry(*offset).or_insert_with(|| voters.clone());
            }
        }
    }
}

/// The nodes that must be able to commit once the faults have ended (`kraft/voters/9`).
impl StepJudge {
    /// Returns the committed voters that still have their disks, the total number of voters, and whether any
    /// log has a later set.
    pub(in crate::play) fn survivors(&self) -> Option<(Vec<Member>, usize, bool)> {
        let ledger = self.ledger.as_ref()?;
        let voters = ledger.committed_below(u64::MAX);
        let intact = voters
            .iter()
            .filter(|voter| self.nodes.get(&voter.node).is_some_and(|node| node.disk == voter.disk));
        let is_uncommitted = |state: &NodeState, record: &VotersRecord| {
            state.entry(record.offset).map(|entry| &entry.epoch) != ledger.epochs.get(&record.offset)
        };
        let mut states = self.nodes.values().filter_map(|node| node.states.last());
        let is_pending = states.any(|state| records(state).any(|record| is_uncommitted(state, record)));
        Some((intact.map(|voter| voter.node).collect(), voters.len(), is_pending))
    }
}

impl StepJudge {
    pub(super) fn voter_sets(&self, step: &Transition) -> Result<(), Violation> {
        let Transition { node, ref trigger, ref before, ref after, .. } = *step;
        let Some((ledger, own)) = self.ledger.as_ref().zip(after.membership.as_ref()) else { return Ok(()) };
        for record in &own.reported.records {
            let entry = after.entry(record.offset);
            let first_seen = entry.and_then(|entry| ledger.written.get(&(record.offset, entry.epoch)));
            ReportedRecord { node, state: after, record, first_seen: first_seen.map(Vec::as_slice) }
                .check()?;
            if first_seen.is_none() {
                self.change(step, own, record)?;
            }
        }
        let has_installed = after.log_start > before.log_start && !matches!(trigger, Trigger::Restart);
        VotersInUse { node, membership: own, log_start: after.log_start, has_installed }.check()?;
        let (role, epoch, voters) = (after.role.word(), after.epoch, self.voters(after));
        NodeRole {
            state: &format_args!("{node} {role} in epoch {epoch}, with the voters {voters}"),
            campaigns: after.role == Role::Candidate && (before.role, before.epoch) != (after.role, epoch),
            leads: after.role == Role::Leader,
            is_voter: own.is_voter(),
            is_leaving: own.is_leaving(),
        }
        .check()
    }

    /// Observes a voter set when it first appears.
    fn change(&self, step: &Transition, own: &Membership, record: &VotersRecord) -> Result<(), Violation> {
        let Transition { node, ref before, ref after, .. } = *step;
        let (old_offset, old) = own.before(record.offset);
        let has_caught_up = |voter: &Voter| {
            self.has_heard(node, voter.node, |state| {
                state.membership.as_ref().is_some_and(|theirs| theirs.me == *voter)
                    && state.tail().is_some_and(|(epoch, _)| epoch == before.epoch)
            })
        };
        let caught_up: Vec<Voter> = record.voters.iter().copied().filter(has_caught_up).collect();
        let change = VoterChange {
            node,
            epoch: after.epoch,
            led: (before.role == Role::Leader).then_some(before.epoch),
            committed: before.committed,
            committed_in: self.ledger.as_ref().and_then(|ledger| ledger.epoch_before(before.committed)),
            old,
            old_offset,
            new: &record.voters,
            caught_up: self.is_kraft().then_some(&caught_up),
        };
        // The first leader copies the initial voters into the log.
        if change.size() == 0 { Ok(()) } else { change.check() }
    }
}
