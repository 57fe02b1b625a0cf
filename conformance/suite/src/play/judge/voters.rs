//! Rules for voter changes. The other rules count majorities in the voter sets checked here.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::{Broken, Seen, StepJudge, Transition, Trigger, broken};
use crate::scenario::{Member, Role, Scenario};
use crate::targets::NodeView;
use crate::targets::voters::{Voter, VoterView, VotersRecord, set_text};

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

/// A node's voter sets in one of its states.
#[derive(Debug)]
pub(crate) struct Membership {
    /// The node and its current disk.
    pub(crate) me: Voter,
    reported: Rc<VoterView>,
    /// The set that its snapshot must hold, or the initial voters if it has no snapshot.
    base: Vec<Voter>,
    /// The epoch of the last record in its snapshot.
    pub(super) base_epoch: Option<u64>,
    committed: u64,
}

impl Membership {
    /// The set that it must act on, which is the last one in its log.
    pub(crate) fn voters(&self) -> &[Voter] {
        self.before(u64::MAX).1
    }

    /// Returns the last set below `end`, with its offset if it is in the log.
    fn before(&self, end: u64) -> (Option<u64>, &[Voter]) {
        let last = self.reported.records.iter().rev().find(|record| record.offset < end);
        last.map_or((None, &self.base), |record| (Some(record.offset), &record.voters))
    }

    /// The set before its last change, unless it knows that the change is committed.
    pub(crate) fn outgoing(&self) -> Option<&[Voter]> {
        let offset = self.before(u64::MAX).0.filter(|offset| *offset >= self.committed)?;
        Some(self.before(offset).1).filter(|before| *before != self.voters())
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.voters().contains(&self.me)
    }

    /// Whether it may lead. Voters may, and so may a node whose removal is not known to be committed.
    pub(crate) fn may_lead(&self) -> bool {
        self.is_voter() || self.outgoing().is_some_and(|before| before.contains(&self.me))
    }

    pub(crate) fn lists_node(&self, node: Member) -> bool {
        self.voters().iter().any(|voter| voter.node == node)
    }
}

/// The voter sets in a node's log.
fn records(state: &Seen) -> impl Iterator<Item = &VotersRecord> {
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

    pub(super) fn note(&mut self, state: &Seen) {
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
        let is_uncommitted = |state: &Seen, record: &VotersRecord| {
            state.entry(record.offset).map(|entry| &entry.epoch) != ledger.epochs.get(&record.offset)
        };
        let mut states = self.nodes.values().filter_map(|node| node.states.last());
        let is_pending = states.any(|state| records(state).any(|record| is_uncommitted(state, record)));
        Some((intact.map(|voter| voter.node).collect(), voters.len(), is_pending))
    }
}

impl StepJudge {
    /// Describes a node's voters for messages: their number, or the set itself if it can change.
    pub(super) fn voters_text(&self, state: &Seen) -> String {
        state.membership.as_ref().map_or_else(|| self.nodes.len().to_string(), |own| set_text(own.voters()))
    }

    pub(super) fn voter_sets(&self, step: &Transition) -> Result<(), Broken> {
        let Transition { node, before, after, .. } = step;
        let Some((ledger, own)) = self.ledger.as_ref().zip(after.membership.as_ref()) else { return Ok(()) };
        for record in &own.reported.records {
            let found =
                || format!("{node} with the voters {} at offset {}", set_text(&record.voters), record.offset);
            let Some(entry) = after.entry(record.offset) else {
                return broken("kraft/voters/2", found(), "only voter sets that are in its log");
            };
            match ledger.written.get(&(record.offset, entry.epoch)) {
                None => self.change(step, own, record)?,
                Some(first) if *first == record.voters => {}
                Some(first) => {
                    return broken("kraft/safety/3", found(), format!("{}, as before", set_text(first)));
                }
            }
        }
        Self::acts_on_last_set(step, own)?;
        let campaigns =
            after.role == Role::Candidate && (before.role, before.epoch) != (after.role, after.epoch);
        if (campaigns || after.role == Role::Leader) && !own.may_lead() {
            let (role, voters) = (after.role.word(), set_text(own.voters()));
            let found = format!("{node} {role} in epoch {}, with the voters {voters}", after.epoch);
            return match campaigns {
                true => broken("kraft/observers/1", found, "only voters to campaign"),
                false => broken("kraft/voters/4", found, "a leader to resign once its removal is committed"),
            };
        }
        Ok(())
    }

    fn acts_on_last_set(
        Transition { node, trigger, before, after, .. }: &Transition,
        own: &Membership,
    ) -> Result<(), Broken> {
        // A node that was formatted without voters learns them from the log.
        let is_blank =
            own.reported.voters.is_empty() && own.reported.records.is_empty() && after.log_start == 0;
        if is_blank || own.reported.voters == own.voters() {
            return Ok(());
        }
        let (clause, place) = match own.before(u64::MAX).0 {
            None if after.log_start > before.log_start && !matches!(trigger, Trigger::Restart) => {
                ("kraft/snapshot/5", "those at the end of the snapshot that it has installed")
            }
            None if after.log_start > 0 => ("kraft/voters/7", "those at the end of its snapshot"),
            None => ("kraft/voters/2", "the initial ones, since its log has no others"),
            Some(_) => ("kraft/voters/2", "the last in its log"),
        };
        let found = format!("{node} acting on the voters {}", set_text(&own.reported.voters));
        broken(clause, found, format!("{}, {place}", set_text(own.voters())))
    }

    /// Checks a voter set when it first appears, which is in the log of the leader that wrote it.
    fn change(
        &self,
        Transition { node, before, after, .. }: &Transition,
        own: &Membership,
        record: &VotersRecord,
    ) -> Result<(), Broken> {
        let (offset, old) = own.before(record.offset);
        let added: Vec<&Voter> = record.voters.iter().filter(|voter| !old.contains(voter)).collect();
        let changed = added.len() + old.iter().filter(|voter| !record.voters.contains(voter)).count();
        if changed == 0 {
            return Ok(());
        }
        let (from, to) = (set_text(old), set_text(&record.voters));
        let found = format!("{node} in epoch {}, changing the voters from {from} to {to}", after.epoch);
        if changed > 1 {
            return broken("kraft/voters/1", found, "one voter to be added or removed at a time");
        }
        let committed_in = self.ledger.as_ref().and_then(|ledger| ledger.epoch_before(before.committed));
        if before.role != Role::Leader || committed_in != Some(before.epoch) {
            return broken("kraft/voters/3", found, "a leader to commit a record of its own epoch first");
        }
        if offset.is_some_and(|offset| offset >= before.committed) {
            return broken("kraft/voters/1", found, "the previous change to be committed first");
        }
        let has_caught_up = |voter: &&Voter| {
            self.has_heard(*node, voter.node, |state| {
                state.membership.as_ref().is_some_and(|theirs| theirs.me == **voter)
                    && state.tail().is_some_and(|(epoch, _)| epoch == before.epoch)
            })
        };
        if self.is_kraft() && !added.iter().all(has_caught_up) {
            return broken("kraft/voters/5", found, "only an observer that has caught up to be added");
        }
        Ok(())
    }
}
