//! The controller's roles, and the state that the active controller keeps besides the image.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::image::Undo;
use super::message::ControllerResponse;
use crate::{Epoch, Instant, NodeId, Offset, Token, invariant};

/// A controller's current role.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Role {
    /// Another controller is active, or none is.
    Standby,
    /// Elected, but not yet caught up.
    Claiming(Claim),
    /// Making decisions.
    Active(Active),
}

/// An epoch that this controller leads, beginning at offset `start`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Claim {
    pub(super) epoch: Epoch,
    /// The offset of the epoch's first record, which announces the leader.
    pub(super) start: Offset,
}

/// The state of an active controller.
///
/// - `committed <= appended <= next`, where `committed` is the controller's high watermark.
/// - `decisions` holds those that end above the high watermark, in order. Undoing them restores the image
///   from before the first.
/// - `answers` wait for non-decreasing offsets, all above the high watermark.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Active {
    pub(super) epoch: Epoch,
    /// The end offset of the records appended to the log.
    pub(super) appended: Offset,
    /// The end offset of the records decided so far.
    pub(super) next: Offset,
    pub(super) decisions: VecDeque<Decided>,
    pub(super) answers: VecDeque<DeferredResponse>,
    pub(super) sessions: BTreeMap<NodeId, Session>,
    pub(super) rebalance_at: Option<Instant>,
}

/// A decision that is not known to be committed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Decided {
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) journal: Vec<Undo>,
}

/// A response that depends on all records below `after`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct DeferredResponse {
    pub(super) after: Offset,
    pub(super) token: Token,
    pub(super) response: ControllerResponse,
}

/// The session of a broker that was heard from recently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Session {
    pub(super) broker_epoch: i64,
    pub(super) ends: Instant,
    /// The broker has applied the metadata below this offset.
    pub(super) applied: Offset,
    /// In controlled shutdown, the end offset of the decision that moved its leaderships away.
    pub(super) moved_by: Offset,
}

impl Active {
    pub(super) fn new(claim: Claim, rebalance_at: Option<Instant>) -> Self {
        Self {
            epoch: claim.epoch,
            appended: claim.start + 1,
            next: claim.start + 1,
            decisions: VecDeque::new(),
            answers: VecDeque::new(),
            sessions: BTreeMap::new(),
            rebalance_at,
        }
    }

    /// Drops the undo journals of committed decisions.
    pub(super) fn commit(&mut self, high_watermark: Offset) {
        while self.decisions.front().is_some_and(|decided| decided.end <= high_watermark) {
            self.decisions.pop_front();
        }
    }

    /// Asserts that the image holds exactly the decisions so far, so that the next one builds on them.
    pub(super) fn assert_applied(&self, applied: Offset) {
        let (next, last) = (self.next, self.decisions.back().map(|decided| decided.end));
        invariant!(
            applied == next && last.is_none_or(|end| end == next),
            "controller/log/2",
            "decided up to {next}, applied up to {applied}, and able to undo up to {last:?}"
        );
    }

    /// Asserts that every uncommitted decision can be undone, and that responses wait only for those.
    pub(super) fn assert_uncommitted(&self, high_watermark: Offset) {
        let next = self.next;
        invariant!(
            next <= high_watermark || !self.decisions.is_empty(),
            "controller/log/2",
            "decisions from {high_watermark} to {next} cannot be undone"
        );
        let waits = self.answers.front().map(|answer| answer.after);
        invariant!(
            waits.is_none_or(|after| high_watermark < after && after <= next),
            "controller/log/3",
            "a response waits for {waits:?}, with {high_watermark} of {next} records committed"
        );
    }

    /// Takes the oldest response, if it can be sent now.
    pub(super) fn ready(&mut self, high_watermark: Offset) -> Option<DeferredResponse> {
        let is_ready = self.answers.front().is_some_and(|answer| answer.after <= high_watermark);
        if is_ready { self.answers.pop_front() } else { None }
    }
}
