//! Follows the notifications that a server receives and sends.

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::scenario::{Member, State};
use highwater_conformance_suite::targets::ensemble::Notice;

use super::{CheckResult, Sent, Server};
use crate::checks::zab::observed::{Voters, bit, number};
use crate::checks::zab::vote::{
    Decision, NewElection, NoReply, ReceivedVote, SentLeader, SentVote, StillLooking, Vote, counts, vote,
};

#[derive(Default)]
pub(super) struct Election {
    /// The input of the step in progress.
    pub(super) arrived: Option<Notice>,
    /// The notifications from voters since the server started looking.
    heard: Vec<Notice>,
    /// The round and vote that it last sent while looking.
    cast: Option<(u64, Vote)>,
}

/// Parses a notification. One from an observer that has a leader is ignored.
pub(super) fn read(from: Member, to: Member, frame: &[u8]) -> Option<Notice> {
    let state = *State::ALL.get(number(frame, 0, 4) as usize)?;
    let (zxid, round, epoch) = (number(frame, 12, 8), number(frame, 20, 8), number(frame, 28, 8));
    let leader = Member(number(frame, 11, 1) as u8);
    (leader.0 == 0 || epoch >> 32 == 0).then_some(Notice { from, to, state, leader, round, epoch, zxid })
}

impl Server {
    pub(super) fn check_election(&mut self, voters: Voters, sent: &[Sent]) -> CheckResult {
        let arrived = self.election.arrived.take();
        let (node, was, is) = (self.is.node, self.was.zab, self.is.zab);
        if was.elected.is_some() {
            if is.elected.is_some() && arrived.is_none() {
                return Ok(());
            }
            self.election.heard.clear();
            if is.elected.is_none() {
                NewElection { round_before: was.round, round: is.round }.check()?;
            }
        }
        let counted = arrived.filter(|notice| counts(voters, notice));
        self.election.heard.extend(counted);
        let mut notified = 0;
        for output in sent {
            if let Sent::Notification(to, frame) = output {
                notified |= bit(*to);
                if voters.has(*to)
                    && !self.is.observes
                    && let Some(notice) = read(node, *to, frame)
                {
                    self.check_notification(&notice)?;
                }
            }
        }
        if let Some(notice @ Notice { state: State::Looking, from, .. }) = &arrived
            && notified & bit(*from) == 0
            && !self.is.observes
        {
            NoReply { notice, voters, before: &was, after: &is }.check()?;
        }
        if was.elected.is_some() {
            return Ok(());
        }
        let Election { heard, cast, .. } = &mut self.election;
        let looking = counted.filter(|notice| notice.state == State::Looking);
        let round = looking.map_or(was.round, |notice| notice.round.max(was.round));
        if let Some(notice) = &looking.filter(|_| !self.is.observes) {
            ReceivedVote { notice, round_before: was.round, round: is.round, cast: *cast }.check()?;
        }
        match (is.elected, &counted) {
            (Some(leader), _) => {
                let voted_for = cast.map_or(node, |(_, vote)| Member(vote.2));
                Decision { node, leader, round, voters, heard, voted_for }.check()?
            }
            // It was elected and gave up in one step.
            _ if is.round > round => heard.clear(),
            (None, Some(notice)) if notice.state != State::Looking => {
                StillLooking { notice, voters, heard }.check()?
            }
            _ => {}
        }
        Ok(())
    }

    fn check_notification(&mut self, notice: &Notice) -> CheckResult {
        if notice.state != State::Looking {
            return SentLeader { server: &self.is, notice }.check();
        }
        let earlier = self.election.cast.replace((notice.round, vote(notice)));
        let earlier = earlier.filter(|_| self.was.zab.elected.is_none());
        SentVote { server: &self.is, notice, heard: &self.election.heard, earlier }.check()
    }
}
