//! What the zxids of a history show: which are taken, which were seen when, who led, and when the servers were committing.

use std::collections::BTreeMap;

use super::index::{Index, Status};
use super::{Leader, Op};
use crate::operation::{Action, NEVER, Node, Time};

/// A write counts as progress if it took at most this long, and stands for at most half of this time.
const PROMPT: Time = 500_000;

pub(super) fn epoch(zxid: i64) -> i64 {
    zxid >> 32
}

/// The greatest zxid that clients had seen at each time, and the line that showed it.
#[derive(Debug, Default)]
struct Seen(Vec<(Time, i64, usize)>);

impl Seen {
    fn add(&mut self, seen: (Time, i64, usize)) {
        if self.0.last().is_none_or(|last| last.1 < seen.1) {
            self.0.push(seen);
        }
    }

    fn before(&self, time: Time) -> Option<(i64, usize)> {
        self.0[..self.0.partition_point(|seen| seen.0 < time)].last().map(|&(_, zxid, at)| (zxid, at))
    }
}

/// Writes that were answered promptly, by their start. They measure time in which the servers ran, so a slow machine does not add to it.
#[derive(Debug, Default)]
pub(super) struct Progress(Vec<Write>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Write {
    pub(super) at: usize,
    pub(super) start: Time,
    pub(super) zxid: i64,
    /// The progress until its start.
    total: Time,
}

impl Progress {
    fn add(&mut self, at: usize, start: Time, zxid: i64) {
        let total = self.0.last().map_or(0, |last| last.total + (start - last.start).min(PROMPT / 2));
        self.0.push(Write { at, start, zxid, total });
    }

    /// The writes that surely began and ended within this time.
    pub(super) fn within(&self, from: Time, until: Time) -> &[Write] {
        let later = &self.0[self.0.partition_point(|write| write.start <= from)..];
        &later[..later.partition_point(|write| write.start.saturating_add(PROMPT) < until)]
    }

    /// The last write that began before `from`, and the first that began after `until`.
    pub(super) fn around(&self, from: Time, until: Time) -> Option<(Write, Write)> {
        let before = self.within(0, from).last()?;
        Some((*before, *self.within(until, NEVER).first()?))
    }
}

/// The first of these writes that together show this much progress.
pub(super) fn lasting(writes: &[Write], time: Time) -> Option<&[Write]> {
    let first = writes.first()?.total;
    writes.get(..=writes.partition_point(|write| write.total - first < time))
}

#[derive(Debug, Default)]
pub(super) struct Zxids {
    /// The zxids of the writes that were answered, sorted. Any other may be that of a transaction that no client saw.
    taken: Vec<i64>,
    seen: Seen,
    seen_by_epoch: BTreeMap<i64, Seen>,
    pub(super) leaders: BTreeMap<i64, (Node, usize)>,
    pub(super) progress: Progress,
    pub(super) progress_by_node: BTreeMap<Node, Progress>,
    /// When rules for single messages were in effect.
    rules: Vec<(Time, Time)>,
}

impl Zxids {
    pub(super) fn of(index: &Index<'_>) -> Self {
        let (mut zxids, mut seen, mut prompt) = (Self::default(), Vec::new(), Vec::new());
        for (at, (entry, line)) in index.entries.iter().zip(index.lines).enumerate() {
            seen.extend(shown(index, at).map(|zxid| (line.ended(), zxid, at)));
            if let Some(zxid) = entry.transaction.filter(|_| entry.is_answered()) {
                zxids.taken.push(zxid);
                prompt.extend((line.ended() - line.start <= PROMPT).then_some((line.start, at, zxid)));
            }
        }
        zxids.taken.sort_unstable();
        zxids.taken.dedup();
        seen.sort_unstable();
        for one in seen {
            zxids.seen.add(one);
            zxids.seen_by_epoch.entry(epoch(one.1)).or_default().add(one);
        }
        prompt.sort_unstable();
        for (start, at, zxid) in prompt {
            zxids.progress.add(at, start, zxid);
            if let Some(node) = index.lines[at].node {
                zxids.progress_by_node.entry(node).or_default().add(at, start, zxid);
            }
        }
        for &at in &index.leaders {
            if let Op::Leader(Leader { leader: Some(node), epoch: Some(epoch) }) = index.lines[at].op {
                zxids.leaders.entry(epoch.into()).or_insert((node, at));
            }
        }
        for line in index.faults.iter().map(|at| &index.lines[*at]) {
            let Op::Fault(fault) = &line.op else { continue };
            match (fault.action, zxids.rules.last_mut().filter(|(_, until)| *until == NEVER)) {
                (Action::Rule, None) => zxids.rules.push((line.start, NEVER)),
                (Action::Release, Some(open)) => open.1 = line.end.unwrap_or(line.start),
                _ => {}
            }
        }
        zxids
    }

    /// Whether a transaction that no client saw may lie after `after`, up to `through`.
    pub(super) fn has_gap(&self, after: i64, through: i64) -> bool {
        let up_to = |zxid: i64| self.taken.partition_point(|taken| *taken <= zxid) as i64;
        after < through && up_to(through) - up_to(after) < through.saturating_sub(after)
    }

    pub(super) fn is_taken(&self, zxid: i64) -> bool {
        self.taken.binary_search(&zxid).is_ok()
    }

    /// The greatest zxid that any client saw before this time, and where.
    pub(super) fn seen_before(&self, time: Time) -> Option<(i64, usize)> {
        self.seen.before(time)
    }

    pub(super) fn seen_in_epoch_before(&self, epoch: i64, time: Time) -> Option<(i64, usize)> {
        self.seen_by_epoch.get(&epoch)?.before(time)
    }

    /// When a client first saw this epoch.
    pub(super) fn first_seen(&self, epoch: i64) -> Option<Time> {
        Some(self.seen_by_epoch.get(&epoch)?.0.first()?.0)
    }

    /// Whether a proxy may have held or dropped a message within this time.
    pub(super) fn has_rule(&self, from: Time, until: Time) -> bool {
        self.rules[..self.rules.partition_point(|rule| rule.0 <= until)]
            .last()
            .is_some_and(|rule| rule.1 >= from)
    }

    /// Whether a leader may have answered this `sync` itself. It does so at once, although it may have yet to apply a write that a
    /// follower has acknowledged.
    pub(super) fn may_be_at_leader(&self, index: &Index<'_>, sync: usize) -> bool {
        let leader = index.entries[sync].zxid.and_then(|zxid| self.leaders.get(&epoch(zxid)));
        match (leader, index.lines[sync].node) {
            _ if index.leaders.is_empty() => false,
            (Some((leader, _)), Some(node)) => *leader == node,
            _ => true,
        }
    }

    /// Whether reads after this `sync` must show every write that had ended before it. A deposed leader, and its followers, answer
    /// without the writes of later epochs.
    pub(super) fn is_barrier(&self, index: &Index<'_>, sync: usize) -> bool {
        let line = &index.lines[sync];
        let is_latest =
            |zxid| self.seen_before(line.start).is_none_or(|(seen, _)| epoch(seen) <= epoch(zxid));
        let is_calm = index.last_fault(line.ended()).is_none() && index.leaders.is_empty();
        line.is_ok()
            && !self.may_be_at_leader(index, sync)
            && (is_calm || index.entries[sync].zxid.is_some_and(is_latest))
    }
}

/// The greatest zxid that a response shows to be committed.
pub(super) fn shown(index: &Index<'_>, at: usize) -> Option<i64> {
    let entry = &index.entries[at];
    let stats = index.parts_of(at).iter().filter(|part| part.status == Status::Done);
    let in_stats = stats.filter_map(|part| part.call.stat.as_ref()).filter_map(|it| it.mzxid.max(it.pzxid));
    entry.zxid.or_else(|| in_stats.max()).filter(|_| entry.is_answered())
}
