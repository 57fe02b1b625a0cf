//! Follows a controller from the expiry of its timer to its candidacy.

use std::time::Instant;

use highwater_conformance_suite::scenario::Member;

use super::RECENT;
use super::gate::{Fate, Type};

pub(super) struct Expiring<'a> {
    /// Whose pre-votes it gets. Without any, it stays prospective.
    voters: &'a [Member],
    /// Its epoch at the start, and whether it led then. A leader only resigns.
    epoch: u64,
    led: bool,
    /// When it last asked for a pre-vote.
    asked_at: Option<Instant>,
    asks_for_votes: bool,
}

impl<'a> Expiring<'a> {
    pub(super) fn new(voters: &'a [Member], epoch: u64, led: bool) -> Self {
        Self { voters, epoch, led, asked_at: None, asks_for_votes: false }
    }

    /// Whether the others need not wait for it.
    pub(super) fn is_ready(&self) -> bool {
        self.led || self.asked_at.is_some_and(|at| at.elapsed() < RECENT)
    }

    /// The fate of a message on its link to `server`. Pre-votes pass only when all are ready, so that they campaign in one epoch.
    pub(super) fn decide(&mut self, message: Type, server: Member, are_all_ready: bool) -> Fate {
        if self.led {
            return Fate::usual(message);
        }
        match message {
            Type::PreVote => (self.asked_at, self.asks_for_votes) = (Some(Instant::now()), false),
            Type::Vote => self.asks_for_votes = true,
            _ => {}
        }
        match message {
            _ if self.voters.is_empty() => Fate::Lost,
            _ if !self.voters.contains(&server) => Fate::usual(message),
            Type::PreVote if are_all_ready => Fate::Delivered,
            Type::PreVoteResponse => Fate::Delivered,
            _ => Fate::Lost,
        }
    }

    pub(super) fn is_candidate(&self, epoch: u64, leads: bool) -> bool {
        epoch > self.epoch && (leads || self.asks_for_votes)
    }

    pub(super) fn is_done_without_candidacy(&self, leads: bool, are_all_ready: bool) -> bool {
        if self.led { !leads } else { are_all_ready && self.voters.is_empty() }
    }

    /// What has not happened yet.
    pub(super) fn lack(&self) -> &'static str {
        if self.asked_at.is_some() { "got no majority of pre-votes" } else { "did not time out" }
    }
}
