//! What must hold after every step of a node whose voters change.

use std::collections::BTreeSet;

use highwater_core::quorum::{Effect, ReplicaKey, Request, RoleName, Timer};
use highwater_core::{NodeId, Offset};

use super::{CheckResult, Run};

impl Run<'_> {
    pub(super) fn judge(&mut self) -> CheckResult {
        self.judge_sets()?;
        self.judge_requests()?;
        self.judge_election()?;
        self.judge_commit()
    }

    /// Fires the timers that are due. A node that may lead must campaign if its election timer is among them.
    pub(super) fn elapse(&mut self) -> CheckResult {
        let (now, log) = (self.now, self.core.log());
        let is_due = |timer| self.core.deadline_of(timer).is_some_and(|due| due <= now);
        let stands = (is_due(Timer::Election) || is_due(Timer::Fetch))
            && self.may_lead()
            && self.role != RoleName::Prospective
            && log.flushed() == log.end();
        self.step(format_args!("Time"), |core| core.elapse(now))?;
        let has_stood = matches!(self.role, RoleName::Prospective | RoleName::Candidate | RoleName::Leader);
        rule!(
            has_stood || !stands,
            "kraft/voters/4",
            "a node that may lead, but is {:?} after its timeout",
            self.role
        );
        Ok(())
    }

    fn judge_sets(&self) -> CheckResult {
        let (found, expected) = (self.core.voters().keys(), self.voters());
        rule!(found == expected, "kraft/voters/2", "the voters {found:?} instead of {expected:?}");
        let (found, expected) = (self.core.recorded_voters(), self.membership.history.last());
        rule!(
            found == expected.map(|(offset, set)| (*offset, &set[..])),
            "kraft/voters/2",
            "{found:?} as the last VotersRecord, instead of {expected:?}"
        );
        let is_observer = self.core.role() == RoleName::Observer;
        rule!(
            self.core.is_voter() == self.is_voter() && !(is_observer && self.is_voter()),
            "kraft/voters/8",
            "a node that is wrong about being a voter"
        );
        for end in self.core.snapshot().map_or(0, |snapshot| snapshot.end)..=self.core.log().end() {
            let (found, expected) = (self.core.voters_below(end), self.set_below(end));
            rule!(
                found == expected,
                "kraft/voters/7",
                "{found:?} for a snapshot at {end}, instead of {expected:?}"
            );
        }
        Ok(())
    }

    fn judge_requests(&self) -> CheckResult {
        let (me, voters) = (self.config.me.id, self.voters());
        let mut notified = BTreeSet::new();
        for effect in &self.effects {
            let Effect::Send { to, request } = effect else { continue };
            match request {
                Request::Vote(vote) => {
                    rule!(
                        self.may_lead(),
                        "kraft/voters/4",
                        "a campaign of a node that is no voter of {voters:?}"
                    );
                    rule!(
                        voters.contains(&vote.voter) && vote.voter.id == *to,
                        "kraft/voters/8",
                        "{vote:?} sent to {to}"
                    );
                }
                Request::Fetch(fetch) => rule!(
                    fetch.offset <= self.core.log().flushed() || !self.may_be_counted(),
                    "kraft/voters/6",
                    "a fetch at the unflushed offset {}, which a leader may count",
                    fetch.offset
                ),
                _ => {}
            }
            notified.insert(*to);
        }
        // A node that starts to campaign, lead or resign must notify every other voter.
        let role = self.core.role();
        if role != self.role
            && matches!(
                role,
                RoleName::Prospective | RoleName::Candidate | RoleName::Leader | RoleName::Resigned
            )
        {
            let missed = voters.iter().find(|voter| voter.id != me && !notified.contains(&voter.id));
            let gives_up = self.role == RoleName::Prospective && role == RoleName::Resigned;
            rule!(
                missed.is_none() || gives_up,
                "kraft/voters/2",
                "a node that becomes {role:?} and does not tell {missed:?}"
            );
        }
        Ok(())
    }

    fn judge_election(&mut self) -> CheckResult {
        let (role, voters) = (self.core.role(), self.voters());
        if self.granted.0 != self.core.epoch() {
            self.granted = (self.core.epoch(), BTreeSet::new());
        }
        let has_voted =
            |id: NodeId| if id == self.config.me.id { self.is_voter() } else { self.granted.1.contains(&id) };
        let has_won = 2 * voters.iter().filter(|voter| has_voted(voter.id)).count() > voters.len();
        let granted = &self.granted.1;
        if role == RoleName::Leader && self.role != role {
            rule!(has_won, "kraft/voters/2", "a leader with the votes of {granted:?}, of {voters:?}");
        }
        if self.role == RoleName::Candidate && role == self.role {
            rule!(
                !has_won || self.effects.is_empty() && granted.is_empty(),
                "kraft/voters/9",
                "a candidate with the votes of {granted:?}, of {voters:?}"
            );
        }
        rule!(
            role != RoleName::Leader || self.may_lead(),
            "kraft/voters/4",
            "a leader whose removal is committed"
        );
        Ok(())
    }

    /// Checks that the high watermark is between what the leader must count and what it may count.
    fn judge_commit(&self) -> CheckResult {
        let (found, voters) = (self.core.high_watermark().unwrap_or(0), self.voters());
        if self.role != RoleName::Leader || !matches!(self.core.role(), RoleName::Leader | RoleName::Resigned)
        {
            return Ok(());
        }
        let [least, most] = [&self.leader_state.counted, &self.leader_state.highest].map(|fetched| {
            let offset = |voter: &ReplicaKey| match voter.id == self.config.me.id && self.is_voter() {
                true => self.core.log().flushed(),
                false => fetched.get(voter).copied().unwrap_or(0),
            };
            let mut offsets: Vec<Offset> = voters.iter().map(offset).collect();
            offsets.sort_unstable();
            let reached = offsets[(offsets.len() - 1) / 2];
            if reached > self.leader_state.start { reached.max(self.committed) } else { self.committed }
        });
        rule!(
            (least..=most).contains(&found),
            "kraft/voters/2",
            "the high watermark {found} instead of {least} to {most}, with the voters {voters:?}"
        );
        // Only the commit of its removal, or a lack of fetches, ends its epoch.
        let is_early = self.now < self.leader_state.since + self.config.fetch_timeout;
        let has_resigned = self.core.role() == RoleName::Resigned;
        rule!(
            !(has_resigned && is_early && self.may_lead()),
            "kraft/voters/4",
            "a leader that resigns too early"
        );
        Ok(())
    }
}
