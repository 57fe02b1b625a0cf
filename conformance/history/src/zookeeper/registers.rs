//! Checks each znode as a register: its existence, data and version. This needs no zxids.
//!
//! A read may be stale, but not older than its session's last write or `sync`. So it counts as beginning when that did.

use rustc_hash::{FxHashMap, FxHashSet};

use super::Op;
use super::index::{Code, Index, Part, Status, TextId, Turn};
use super::paths::PathId;
use super::search::{self, ABSENT, Exhausted, Operation, State, Step, Verdict};
use super::zxids::Zxids;
use crate::Anomaly;
use crate::anomaly::Checked;
use crate::operation::NEVER;

/// The steps that the search may take for each operation, and besides for the whole history.
const WORK_PER_OPERATION: u64 = 60;
const WORK: u64 = 20_000_000;

/// How many reads of a znode are checked after each write or `sync`. All of them are pending at once.
const READS_MAX: u8 = 3;

/// How many operations an anomaly shows.
const SHOWN_MAX: usize = 6;

/// Stands for all data that no read returned.
const UNREAD: TextId = TextId::MAX;

const PRESENT: State = State { exists: Some(true), data: None, version: None };

/// A line, and for a read the write or `sync` that it follows.
type Source = (usize, Option<usize>);

#[derive(Debug, Default)]
pub(super) struct Registers {
    anomaly: Option<Anomaly>,
    pub(super) unverified: Vec<String>,
}

impl Registers {
    pub(super) fn of(index: &Index<'_>, zxids: &Zxids) -> Self {
        Self::within(index, zxids, WORK)
    }

    pub(super) fn within(index: &Index<'_>, zxids: &Zxids, mut work: u64) -> Self {
        let mut by_path: Vec<Vec<(&Part<'_>, Option<usize>)>> = vec![Vec::new(); index.paths.all.len()];
        for part in index.parts.iter().filter(|part| part.op.is_write()) {
            by_path[part.path].push((part, None));
        }
        for (part, barrier) in reads(index, zxids) {
            by_path[part.path].push((part, Some(barrier)));
        }
        let (mut registers, mut exhausted) = (Self::default(), Vec::new());
        for (path, parts) in by_path.iter().enumerate().filter(|(_, parts)| parts.len() > 1) {
            let (operations, sources) = operations(index, path, parts);
            work += WORK_PER_OPERATION * operations.len() as u64;
            match search::check(&operations, index.paths[path].unplaced.expiry != NEVER, &mut work) {
                Ok(Verdict::Linearizable) => {}
                Ok(Verdict::Violated(kept)) => {
                    let kept: Vec<Source> = kept.into_iter().filter_map(|at| sources[at]).collect();
                    registers.anomaly = Some(anomaly(index, path, &kept));
                    break;
                }
                Err(Exhausted) => exhausted.push(path),
            }
        }
        registers.unverified.extend(exhausted.first().map(|path| {
            format!(
                "the search for a linearization gave up on {} znodes, such as {}; record each `stat`, write unique data, or send fewer writes at once",
                exhausted.len(),
                index.paths[*path].name
            )
        }));
        registers
    }

    pub(super) fn checked(&self) -> Checked {
        self.anomaly.clone().map_or(Ok(()), |anomaly| Err(Box::new(anomaly)))
    }
}

/// The reads that are checked, each with the last write or `sync` of its session.
fn reads<'i, 'a>(index: &'i Index<'a>, zxids: &Zxids) -> Vec<(&'i Part<'a>, usize)> {
    let (mut reads, mut counts) = (Vec::new(), FxHashMap::<(usize, PathId), u8>::default());
    for client in &index.clients {
        let mut barrier: Option<usize> = None;
        for turn in index.turns(client) {
            match (turn, barrier) {
                (Turn::Begin(at), Some(barrier)) if !index.lines[at].op.is_write() => {
                    for part in index.parts_of(at).iter().filter(|_| index.entries[at].is_answered()) {
                        let count = counts.entry((barrier, part.path)).or_default();
                        reads.extend((*count < READS_MAX).then_some((part, barrier)));
                        *count = count.saturating_add(1);
                    }
                }
                (Turn::Begin(_), _) => {}
                (Turn::End(at), _) => {
                    let is_barrier = match &index.lines[at].op {
                        Op::Sync(_) => zxids.is_barrier(index, at),
                        op => op.is_write() && index.entries[at].is_answered(),
                    };
                    if is_barrier
                        && barrier.is_none_or(|last| index.lines[last].start <= index.lines[at].start)
                    {
                        barrier = Some(at);
                    }
                }
            }
        }
    }
    reads
}

/// The operations on one path, by their start.
fn operations(
    index: &Index<'_>,
    path: PathId,
    parts: &[(&Part<'_>, Option<usize>)],
) -> (Vec<Operation>, Vec<Option<Source>>) {
    let read: FxHashSet<TextId> = parts.iter().filter_map(|(part, barrier)| barrier.and(part.data)).collect();
    let has_versions = parts.iter().any(|(part, _)| part.version().is_some() || version(part).is_some());
    let mut all: Vec<(Operation, Option<Source>)> = Vec::new();
    for same in parts.chunk_by(|one, other| one.0.at == other.0.at).filter(|same| same[0].0.is_named) {
        let (at, barrier) = (same[0].0.at, same[0].1);
        let mut steps = Vec::new();
        for (part, _) in same {
            let data = part.data.map(|data| if read.contains(&data) { data } else { UNREAD });
            add_steps(part, data, has_versions, &mut steps);
        }
        let is_write = steps.iter().any(|step| matches!(step, Step::Becomes(_) | Step::Set(_)));
        let end = Some(index.ended(at)).filter(|end| *end != NEVER);
        let start = index.lines[barrier.unwrap_or(at)].start.min(index.lines[at].start);
        let zxid = index.entries[at].transaction.filter(|_| is_write);
        if is_write || end.is_some() && !steps.is_empty() {
            all.push((Operation { start, end, steps, zxid }, Some((at, barrier))));
        }
    }
    // A sequential create without a response may have made this znode.
    let sequence = index.paths.sequence_of(path).map(|sequence| index.paths[sequence].unplaced.create);
    if let Some(start) = sequence.filter(|start| *start != NEVER) {
        let steps = vec![Step::Is(ABSENT), Step::Becomes(PRESENT)];
        all.push((Operation { start, end: None, steps, zxid: None }, None));
    }
    all.sort_by_key(|(operation, _)| operation.start);
    all.into_iter().unzip()
}

fn version(part: &Part<'_>) -> Option<i64> {
    part.call.stat.as_ref()?.version.map(i64::from)
}

fn add_steps(part: &Part<'_>, data: Option<TextId>, has_versions: bool, steps: &mut Vec<Step>) {
    let (present, is_create) = (Step::Is(PRESENT), matches!(part.op, Op::Create(_)));
    let expected = part.version().filter(|_| !matches!(part.op, Op::SetAcl(_)));
    match (part.status, part.op) {
        (Status::Failed, _) => {}
        (_, Op::GetEphemerals(_) | Op::AddWatch(_) | Op::CheckWatches(_) | Op::RemoveWatches(_)) => {}
        (Status::Rejected(Code::NoNode), _) => steps.push(Step::Is(ABSENT)),
        (Status::Rejected(Code::BadVersion), _) => {
            steps.extend([present].into_iter().chain(expected.map(Step::IsNot)))
        }
        (Status::Rejected(Code::NodeExists | Code::NotEmpty), _) => steps.push(present),
        (Status::Rejected(_), _) => {}
        (status, op) if op.is_write() => {
            steps.push(Step::Is(if is_create { ABSENT } else { State { version: expected, ..PRESENT } }));
            steps.extend(match op {
                _ if status == Status::Undone => None,
                Op::Create(_) => {
                    Some(Step::Becomes(State { data, version: has_versions.then_some(0), ..PRESENT }))
                }
                Op::Delete(_) => Some(Step::Becomes(ABSENT)),
                Op::SetData(_) => Some(Step::Set(data)),
                _ => None,
            });
            steps.extend(version(part).map(|version| Step::Is(State { version: Some(version), ..PRESENT })));
        }
        _ => steps.push(Step::Is(State { data, version: version(part), ..PRESENT })),
    }
}

fn anomaly(index: &Index<'_>, path: PathId, kept: &[Source]) -> Anomaly {
    let lines = |&(at, barrier): &Source| index.evidence(at).into_iter().chain(barrier);
    let answered: Vec<Source> = kept.iter().copied().filter(|(at, _)| index.ended(*at) != NEVER).collect();
    let (last, barrier) = kept.last().copied().unwrap_or_default();
    let line = &index.lines[last];
    let result = line.error.clone().unwrap_or_else(|| super::words::response(&line.op));
    let after =
        barrier.map(|barrier| format!(" after its {}", super::words::request(&index.lines[barrier].op)));
    Anomaly {
        found: format!(
            "{} answered {}{} with {result}, which fits no order of the operations on {}",
            line.place(),
            index.named(last),
            after.unwrap_or_default(),
            index.paths[path].name
        ),
        expected: "that writes are linearizable, and so are reads after a write or a sync of their session"
            .to_owned(),
        operations: answered[answered.len().saturating_sub(SHOWN_MAX)..].iter().flat_map(lines).collect(),
        context: kept.iter().flat_map(lines).collect(),
        ..Anomaly::default()
    }
}
