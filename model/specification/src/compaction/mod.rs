//! One key of a compacted partition: how it can return after it was deleted, and what prevents that.
//!
//! Each replica compacts its own log. A follower that is away while a tombstone is written, and until it is
//! removed, copies a gap in its place. It keeps the old value, joins the ISR, and may be elected cleanly.
//!
//! This builds on [`crate::isr`], which shows that the ISR has every committed record. Compaction touches no
//! other records, so here a record reaches the whole ISR in one step. `specs/compaction.md` has the clauses.

pub(crate) mod command;
mod story;

use stateright::{Model, Property};

use crate::check::Specification;
use crate::collections::{List, Set};
use crate::isr::{BrokerId, Offset};
use crate::require;

/// The model. Elections and crashes are unlimited.
#[derive(Debug, Clone)]
pub(crate) struct Compaction {
    nodes: usize,
    records: usize,
    /// The follower's half of `highwater.replica.recopy.enable`.
    recopies: bool,
    /// The leader's half.
    keeps_tombstones: bool,
    /// Checks only when a key returns, not whether.
    cause_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct State {
    replicas: Vec<Replica>,
    /// Every committed record. The high watermark is its length.
    committed: Vec<Record>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Replica {
    role: Role,
    /// `None` is an offset that compaction has removed.
    log: List<Option<Record>>,
    /// The offset of its last fetch in this leader epoch, which the leader remembers.
    fetch_offset: Option<Offset>,
    /// This process has copied its whole log in this leader epoch.
    copied_in_epoch: bool,
    /// For the properties: where it copied a gap in place of a tombstone, while it had a value.
    missed_tombstones: Set<Offset>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Role {
    Leader,
    #[default]
    InSync,
    OutOfSync,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Record {
    Value,
    Tombstone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Commit(Record),
    Clean { replica: BrokerId, offset: Offset },
    Fetch(BrokerId),
    LeaveIsr(BrokerId),
    Crash { replica: BrokerId, keep: Offset },
    Elect(BrokerId),
}

impl Compaction {
    /// isr/commit/1
    fn commit(&self, state: &mut State, record: Record) -> Option<()> {
        require(state.committed.len() < self.records)?;
        state.committed.push(record);
        for replica in state.replicas.iter_mut().filter(|replica| replica.role != Role::OutOfSync) {
            if replica.role == Role::InSync {
                replica.copied_in_epoch |= replica.log.is_empty();
                replica.fetch_offset = Some(state.committed.len());
            }
            replica.log.push(Some(record));
        }
        Some(())
    }

    /// compaction/keep/1: the oldest record goes if it is superseded, or is a tombstone. Those expire at any time.
    fn clean(&self, state: &mut State, id: BrokerId, offset: Offset) -> Option<()> {
        let Replica { role, log, .. } = &state.replicas[id];
        require(log.iter().position(Option::is_some) == Some(offset))?;
        let superseded = log[offset + 1..].iter().any(Option::is_some);
        // compaction/replica/6
        let mut fetch_offsets = state.replicas.iter().filter_map(|follower| follower.fetch_offset);
        let kept = self.keeps_tombstones && *role == Role::Leader && fetch_offsets.any(|at| at < log.len());
        require(superseded || log[offset] == Some(Record::Tombstone) && !kept)?;
        state.replicas[id].log[offset] = None;
        Some(())
    }

    /// compaction/replica/1: a follower copies the next offset, record or gap. At the end it joins the ISR.
    fn fetch(&self, state: &mut State, id: BrokerId) -> Option<()> {
        let offset = state.replicas[id].log.len();
        let fetched = state.leader().log.get(offset).copied();
        let follower = &mut state.replicas[id];
        require(follower.role != Role::Leader)?;
        follower.fetch_offset = Some(offset);
        follower.copied_in_epoch |= offset == 0;
        match fetched {
            None => follower.role = Role::InSync,
            // compaction/replica/6: it cannot tell what was removed.
            Some(None) if self.recopies && !follower.copied_in_epoch => follower.truncate(0),
            Some(record) => {
                if record.is_none()
                    && state.committed[offset] == Record::Tombstone
                    && follower.value().is_some()
                {
                    follower.missed_tombstones.insert(offset);
                }
                follower.log.push(record);
            }
        }
        Some(())
    }

    /// isr/isr/5
    fn leave_isr(state: &mut State, id: BrokerId) -> Option<()> {
        require(state.replicas[id].role != Role::Leader)?;
        state.replicas[id].role = Role::OutOfSync;
        Some(())
    }

    /// isr/broker/1: a broker restarts with any prefix of its log. A leader is replaced first.
    fn crash(state: &mut State, id: BrokerId, keep: Offset) -> Option<()> {
        Self::leave_isr(state, id)?;
        state.replicas[id].truncate(keep);
        state.replicas[id].copied_in_epoch = false;
        Some(())
    }

    /// isr/elect/1, isr/commit/3: a clean election, perhaps of the same leader.
    fn elect(state: &mut State, id: BrokerId) -> Option<()> {
        require(state.replicas[id].role != Role::OutOfSync)?;
        for replica in &mut state.replicas {
            (replica.fetch_offset, replica.copied_in_epoch) = (None, false);
            if replica.role == Role::Leader {
                replica.role = Role::InSync;
            }
        }
        state.replicas[id].role = Role::Leader;
        Some(())
    }
}

/// compaction/replica/6: consumers get the key's latest value, or none if it was deleted.
fn latest_value(_: &Compaction, state: &State) -> bool {
    let latest = (state.committed.last() == Some(&Record::Value)).then(|| state.committed.len() - 1);
    state.leader().value() == latest
}

/// compaction/replica/5: that fails if, and only if, the key's last record is a tombstone that the leader missed.
fn missed_tombstone(model: &Compaction, state: &State) -> bool {
    let missed = state.leader().missed_tombstones.last().is_some_and(|at| at + 1 == state.committed.len());
    latest_value(model, state) != missed
}

impl State {
    fn leader(&self) -> &Replica {
        self.replicas.iter().find(|replica| replica.role == Role::Leader).expect("there is always a leader")
    }
}

impl Replica {
    /// The offset of the key's value, for a consumer that reads this whole log.
    fn value(&self) -> Option<Offset> {
        self.log.iter().rposition(Option::is_some).filter(|&last| self.log[last] == Some(Record::Value))
    }

    fn truncate(&mut self, end: Offset) {
        self.log.truncate(end);
        self.missed_tombstones.retain(|&offset| offset < end);
    }
}

impl Model for Compaction {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut replicas = vec![Replica::default(); self.nodes];
        replicas[0].role = Role::Leader;
        vec![State { replicas, committed: Vec::new() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend([Record::Value, Record::Tombstone].map(Action::Commit));
        for (replica, Replica { log, .. }) in state.replicas.iter().enumerate() {
            actions.extend([Action::Fetch(replica), Action::LeaveIsr(replica), Action::Elect(replica)]);
            actions.extend((0..log.len()).map(|offset| Action::Clean { replica, offset }));
            actions.extend((0..=log.len()).map(|keep| Action::Crash { replica, keep }));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Commit(record) => self.commit(&mut next, record),
            Action::Clean { replica, offset } => self.clean(&mut next, replica, offset),
            Action::Fetch(id) => self.fetch(&mut next, id),
            Action::LeaveIsr(id) => Self::leave_isr(&mut next, id),
            Action::Crash { replica, keep } => Self::crash(&mut next, replica, keep),
            Action::Elect(id) => Self::elect(&mut next, id),
        }?;
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let removed = |_: &Self, state: &State| state.leader().log.last() == Some(&None);
        let mut all = vec![
            Property::always("missed-tombstone", missed_tombstone),
            Property::sometimes("tombstone-removed", removed),
        ];
        all.extend((!self.cause_only).then(|| Property::always("latest-value", latest_value)));
        all
    }
}

impl Specification for Compaction {
    const NAME: &'static str = "compaction";

    fn representative(&self, state: &State) -> State {
        let mut sorted = state.clone();
        sorted.replicas.sort();
        sorted
    }

    fn redraw(
        &self,
        start: &State,
        steps: &[(Action, State)],
        story: &mut highwater_stateright::story::Story,
    ) {
        story::redraw(start, steps, story);
    }
}
