//! Epochs, votes and roles.

use super::{Monitor, Step};
use crate::rule::{self, Checked, Rule, require};
use crate::{NodeName, Position, Role};

/// A voter's part in one election.
pub(super) struct Ballot {
    /// Its vote, where the trace shows it.
    vote: Option<NodeName>,
    /// The least up-to-date log with which it could have voted.
    log: Option<Position>,
}

fn is_up_to_date(candidate: Option<Position>, voter: Option<Position>) -> bool {
    candidate.is_none() || candidate >= voter
}

impl Monitor {
    pub(super) fn check_epoch(&mut self, step: &Step<'_>) -> Checked {
        let Step { before, after, .. } = step;
        require(after.epoch >= before.epoch, &rule::EPOCH_KEPT)?;
        require(!after.wiped || after.role == Role::Observer, &rule::ABSTAINS)?;
        if after.epoch > self.latest_epoch {
            let campaigns = matches!(after.role, Role::Candidate | Role::Leader) || step.hides_a_step();
            let begins = campaigns && after.epoch - 1 == self.latest_epoch;
            require(begins || !self.unwatched.is_empty(), &rule::EPOCH_STARTED)?;
            self.latest_epoch = after.epoch;
        }
        Ok(())
    }

    pub(super) fn check_vote(&mut self, step: &Step<'_>) -> Checked {
        let Step { name, before, after, .. } = *step;
        let campaigns = matches!(after.role, Role::Candidate | Role::Leader) && !step.keeps_epoch();
        let vote = step.state.voted.or(campaigns.then_some(name));
        // Raft also calls a node that knows no leader a follower.
        let may_vote = after.role == Role::Unattached || self.push && after.role == Role::Follower;
        if after.role == Role::Observer || vote.is_none() && (self.votes || !may_vote) {
            return Ok(());
        }
        let log = before.log.min(after.log);
        let other = vote.filter(|candidate| *candidate != name && !self.unwatched.contains(candidate));
        let ballots = &mut self.epoch(step).ballots;
        if let Some(earlier) = ballots.get(&name).and_then(|ballot| ballot.vote) {
            return require(vote.is_none_or(|vote| vote == earlier), &rule::ONE_VOTE);
        }
        if let Some(candidate) = other {
            let deserves = |own: &Ballot| own.vote == vote && is_up_to_date(own.log, log);
            require(ballots.get(&candidate).is_some_and(deserves), &rule::DESERVED_VOTE)?;
        }
        let ballot = ballots.entry(name).or_insert(Ballot { vote, log });
        *ballot = Ballot { vote, log: log.min(ballot.log) };
        Ok(())
    }

    /// Returns whether the node led its epoch at some point during the step.
    pub(super) fn check_role(&mut self, step: &Step<'_>) -> Result<bool, &'static Rule> {
        let Step { name, before, after, .. } = *step;
        let stood = before.role == Role::Candidate && step.keeps_epoch();
        let could_win = stood || self.is_majority(1) && !step.keeps_epoch();
        match after.role {
            Role::Leader if step.was_leading() && !step.started => {}
            // Only KRaft requires a resignation. Other designs may keep leading, which is safe if no record
            // was lost.
            Role::Leader if self.push && before.role == Role::Leader && step.keeps_epoch() => {
                let kept = before.log.zip(after.log).is_none_or(|(old, new)| new.end >= old.end);
                require(kept, &rule::APPEND_ONLY)?;
                return Ok(true);
            }
            Role::Leader => {
                require(before.led != Some(after.epoch), &rule::LEADS_ONCE)?;
                require(could_win, &rule::CAMPAIGNED)?;
                self.elect(step)?;
                require(self.push || after.log.is_none_or(|log| log.epoch == after.epoch), &rule::OPENS)?;
                return Ok(true);
            }
            Role::Candidate => require(self.pre_vote || stood || !step.keeps_epoch(), &rule::NEW_EPOCH)?,
            Role::Follower if !self.push => {
                let epoch = self.epoch(step);
                let led = epoch.leader.map_or(epoch.perhaps_won, |leader| leader != name);
                require(led || self.unwatched_may_lead(after.epoch), &rule::FOLLOWS_LEADER)?;
            }
            Role::Unattached | Role::Follower if could_win && step.hides_a_step() => {
                self.epoch(step).perhaps_won = true;
                let opened = before
                    .log
                    .zip(after.log)
                    .is_some_and(|(old, new)| old.epoch < new.epoch && new.epoch == after.epoch);
                // Records of this epoch are its own if it could have won. Otherwise they must be the
                // leader's.
                return Ok(opened && self.elect(step).is_ok());
            }
            _ => {}
        }
        Ok(step.was_leading())
    }

    fn elect(&mut self, step: &Step<'_>) -> Checked {
        let Step { name, before, after, .. } = *step;
        let epoch = self.epoch(step);
        require(epoch.leader.is_none_or(|leader| leader == name), &rule::ONE_LEADER)?;
        let stood = |own: &Ballot| own.vote == Some(name) || !step.keeps_epoch();
        require(epoch.ballots.get(&name).is_some_and(stood), &rule::CAMPAIGNED)?;
        let grants = |ballot: &&Ballot| {
            ballot.vote.is_none_or(|vote| vote == name) && is_up_to_date(before.log, ballot.log)
        };
        let votes = epoch.ballots.values().filter(grants).count();
        require(self.is_majority(votes), &rule::ELECTED)?;
        let complete = before.log.is_none_or(|log| self.logs.starts_with(log, self.committed.log));
        require(complete || after.epoch < self.committed.epoch, &rule::COMPLETE_LEADER)?;
        self.epoch(step).leader = Some(name);
        Ok(())
    }

    /// Whether an unwatched voter could have won this epoch.
    pub(super) fn unwatched_may_lead(&self, epoch: u64) -> bool {
        let grants = |ballot: &&Ballot| ballot.vote.is_none_or(|vote| self.unwatched.contains(&vote));
        !self.unwatched.is_empty()
            && self.epochs.get(&epoch).map_or(self.is_majority(0), |epoch| {
                epoch.leader.is_none() && self.is_majority(epoch.ballots.values().filter(grants).count())
            })
    }
}
