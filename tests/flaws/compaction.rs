//! A model of the log cleaner with a consumer, a follower, truncation and crashes. It checks the clauses of
//! `specs/compaction.md`.
//!
//! Keys do not affect each other, so the model has only one. Each record is a segment, and a pass merges all
//! the segments that it covers.

use stateright::{Checker, Model, Property};

const RECORDS: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    /// Breaks `compaction/when/1`.
    CleansAboveHighWatermark,
    /// Breaks `compaction/keep/4`.
    DropsTombstoneEarly,
    /// Breaks `compaction/keep/4`: tombstones after the end of the map get a horizon, and expire.
    ExpiresUnmappedTombstone,
    /// Breaks `compaction/crash/1`.
    SwapsBeforeSync,
    /// Breaks `compaction/crash/2`.
    RecoveryDiscardsSwap,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Slot {
    #[default]
    Empty,
    Value,
    Tombstone,
    /// A tombstone with a delete horizon.
    Stamped,
    /// A tombstone whose horizon has passed.
    Expired,
}

type Log = [Slot; RECORDS];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Stage {
    Cleaned,
    Swap,
    OldRemoved,
}

/// The segment that will replace the offsets below `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Output {
    slots: Log,
    end: usize,
    stage: Stage,
    is_synced: bool,
}

/// A consumer or a follower, with the values that it has read and its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Reader {
    values: [Option<bool>; RECORDS],
    position: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct State {
    /// The log as it would be without compaction.
    written: Log,
    log: Log,
    end: usize,
    high_watermark: usize,
    output: Option<Output>,
    reader: Reader,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Append(Slot),
    Commit,
    Truncate,
    Read,
    /// `delete.retention.ms` passes.
    Wait,
    /// Begins a pass whose map ends here.
    Clean(usize),
    Sync,
    Advance,
    Crash,
}

struct Cleaner {
    flaw: Option<Flaw>,
    /// A follower reads to the log's end and is truncated; a consumer reads to the high watermark.
    reader_follows: bool,
}

/// For each offset: a value, a tombstone or nothing.
fn values(log: &Log) -> [Option<bool>; RECORDS] {
    log.map(|slot| (slot != Slot::Empty).then_some(slot == Slot::Value))
}

/// The offset of the key's value, unless it is deleted.
fn latest(values: &[Option<bool>]) -> Option<usize> {
    values.iter().rposition(Option::is_some).filter(|at| values[*at] == Some(true))
}

impl State {
    fn is_swapping(&self) -> bool {
        self.output.is_some_and(|output| output.stage != Stage::Cleaned)
    }

    fn has_committed_value(&self, found: &[Option<bool>; RECORDS]) -> bool {
        latest(&found[..self.high_watermark]) == latest(&values(&self.written)[..self.high_watermark])
    }

    fn install(&mut self, output: &Output) {
        self.log[..output.end].copy_from_slice(&output.slots[..output.end]);
    }
}

impl Cleaner {
    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    fn pass(&self, state: &State, mapped: usize) -> Output {
        let end = if self.has(Flaw::ExpiresUnmappedTombstone) { state.high_watermark } else { mapped };
        let last = state.log[..mapped].iter().rposition(|slot| *slot != Slot::Empty);
        let slots = std::array::from_fn(|at| match state.log[at] {
            _ if at >= end || Some(at) < last => Slot::Empty,
            Slot::Tombstone if !self.has(Flaw::DropsTombstoneEarly) => Slot::Stamped,
            Slot::Tombstone | Slot::Expired => Slot::Empty,
            slot => slot,
        });
        Output { slots, end, stage: Stage::Cleaned, is_synced: false }
    }
}

impl Model for Cleaner {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.output.is_some() {
            actions.extend([Action::Sync, Action::Advance, Action::Crash]);
        } else {
            let limit =
                if self.has(Flaw::CleansAboveHighWatermark) { state.end } else { state.high_watermark };
            actions.extend((1..=limit).map(Action::Clean));
        }
        // A swap is one step of the node, which only a crash interrupts.
        if !state.is_swapping() {
            actions.extend([Slot::Value, Slot::Tombstone].map(Action::Append));
            actions.extend([Action::Commit, Action::Truncate, Action::Read, Action::Wait]);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        let (committed, position) = (state.high_watermark, state.reader.position);
        match action {
            Action::Append(slot) if state.end < RECORDS => {
                (next.written[state.end], next.log[state.end], next.end) = (slot, slot, state.end + 1);
            }
            Action::Commit if committed < state.end => next.high_watermark += 1,
            Action::Truncate if committed < state.end => {
                next.written[committed..].fill(Slot::Empty);
                next.log[committed..].fill(Slot::Empty);
                next.reader.values[committed..].fill(None);
                (next.end, next.reader.position, next.output) = (committed, position.min(committed), None);
            }
            Action::Read if position < if self.reader_follows { state.end } else { committed } => {
                next.reader.values[position] = values(&state.log)[position];
                next.reader.position += 1;
            }
            // `compaction/replica/1`: a reader that has begun does not fall that far behind.
            Action::Wait if position == 0 || position >= committed => {
                next.log = state.log.map(|slot| if slot == Slot::Stamped { Slot::Expired } else { slot });
            }
            Action::Clean(mapped) => next.output = Some(self.pass(state, mapped)),
            Action::Sync => next.output.as_mut()?.is_synced = true,
            Action::Advance => {
                let mut output = next.output.take()?;
                match output.stage {
                    Stage::Cleaned if !output.is_synced && !self.has(Flaw::SwapsBeforeSync) => return None,
                    Stage::Cleaned => output.stage = Stage::Swap,
                    Stage::Swap => {
                        next.log[..output.end].fill(Slot::Empty);
                        output.stage = Stage::OldRemoved;
                    }
                    Stage::OldRemoved => {
                        next.install(&output);
                        return Some(next);
                    }
                }
                next.output = Some(output);
            }
            Action::Crash => {
                let output = next.output.take()?;
                if state.is_swapping() && !self.has(Flaw::RecoveryDiscardsSwap) {
                    next.install(&Output {
                        slots: if output.is_synced { output.slots } else { Log::default() },
                        ..output
                    });
                }
            }
            _ => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always("log", |_, state| {
                state.is_swapping() || state.has_committed_value(&values(&state.log))
            }),
            Property::<Self>::always("reader", |_, state| {
                state.reader.position < state.high_watermark
                    || state.has_committed_value(&state.reader.values)
            }),
            Property::<Self>::sometimes("all removed", |_, state| {
                state.high_watermark == RECORDS && state.output.is_none() && state.log == Log::default()
            }),
        ]
    }
}

#[test]
fn cleaner_keeps_the_latest_committed_value_for_consumers_and_followers() {
    for reader_follows in [false, true] {
        Cleaner { flaw: None, reader_follows }.checker().spawn_bfs().join().assert_properties();
    }
}

#[test]
fn each_flaw_of_the_cleaner_loses_or_revives_a_value() {
    for (flaw, property) in [
        (Flaw::CleansAboveHighWatermark, "log"),
        (Flaw::DropsTombstoneEarly, "reader"),
        (Flaw::ExpiresUnmappedTombstone, "log"),
        (Flaw::SwapsBeforeSync, "log"),
        (Flaw::RecoveryDiscardsSwap, "log"),
    ] {
        let checker = Cleaner { flaw: Some(flaw), reader_follows: false }.checker().spawn_bfs().join();
        assert!(checker.discovery(property).is_some(), "{flaw:?} does not violate {property}");
    }
}
