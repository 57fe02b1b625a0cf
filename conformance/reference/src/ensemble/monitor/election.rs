//! Rules for fast leader election. Each uses only what the server itself received, so they also apply to
//! forged notifications.

use super::disk::number;
use super::{CheckResult, Sent, Server, Voters, bit};
use highwater_conformance_suite::scenario::{Member, State};
use highwater_conformance_suite::targets::ensemble::Notice;

/// Epoch, zxid and server, ordered as in `zab/vote/1`.
type Vote = (u64, u64, u8);

fn vote(notice: &Notice) -> Vote {
    (notice.epoch, notice.zxid, notice.leader.0)
}

#[derive(Default)]
pub(super) struct Ballots {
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

impl Ballots {
    /// The servers whose latest notification, in the given round or in any, `fits`.
    fn senders(&self, round: Option<u64>, fits: impl Fn(&Notice) -> bool) -> u64 {
        let heard = self.heard.iter().filter(|notice| round.is_none_or(|round| round == notice.round));
        heard.fold(
            0,
            |set, notice| if fits(notice) { set | bit(notice.from) } else { set & !bit(notice.from) },
        )
    }

    fn says_it_leads(&self, leader: Member) -> bool {
        self.senders(None, |notice| notice.state == State::Leading) & bit(leader) != 0
    }
}

impl Server {
    pub(super) fn judge_election(&mut self, voters: Voters, sent: &[Sent]) -> CheckResult {
        let arrived = self.ballots.arrived.take();
        let (was, is) = (self.was.zab, self.is.zab);
        if was.elected.is_some() {
            if is.elected.is_some() && arrived.is_none() {
                return Ok(());
            }
            self.ballots.heard.clear();
            require!(
                is.elected.is_some() || is.round > was.round,
                "zab/vote/3",
                "looks for a leader again in round {}",
                is.round
            );
        }
        let counted = arrived
            .filter(|notice| voters.has(notice.from) && voters.has(notice.leader) && notice.zxid >> 63 == 0);
        self.ballots.heard.extend(counted);
        let mut notified = 0;
        for output in sent {
            if let Sent::Notification(to, frame) = output {
                notified |= bit(*to);
                if voters.has(*to)
                    && !self.is.observes
                    && let Some(notice) = read(self.is.node, *to, frame)
                {
                    self.judge_notification(&notice)?;
                }
            }
        }
        if let Some(Notice { state: State::Looking, from, round, .. }) = arrived
            && notified & bit(from) == 0
            && !self.is.observes
        {
            require!(
                was.elected.is_none() || is.elected.is_none(),
                "zab/vote/8",
                "does not tell {from} which server leads"
            );
            require!(
                counted.is_none() || round >= was.round,
                "zab/vote/5",
                "does not reply to {from}, which is in an earlier round"
            );
        }
        if was.elected.is_some() {
            return Ok(());
        }
        let looking = counted.filter(|notice| notice.state == State::Looking);
        let round = looking.map_or(was.round, |notice| notice.round.max(was.round));
        if let Some(notice) = looking.filter(|_| !self.is.observes) {
            let from = notice.from;
            require!(
                is.round >= round,
                "zab/vote/4",
                "stays in round {} after it learned of round {round}",
                is.round
            );
            require!(
                self.ballots.cast >= Some((notice.round, vote(&notice))),
                "zab/vote/6",
                "does not adopt the higher vote of {from}"
            );
        }
        match (is.elected, counted) {
            (Some(leader), _) => self.judge_decision(voters, leader, round)?,
            // It was elected and gave up in one step.
            _ if is.round > round => self.ballots.heard.clear(),
            (None, Some(Notice { state: State::Following | State::Leading, leader, epoch, .. })) => {
                let agrees = |notice: &Notice| {
                    notice.state != State::Looking && (notice.leader, notice.epoch) == (leader, epoch)
                };
                let is_led = voters.is_quorum(self.ballots.senders(None, agrees))
                    && self.ballots.says_it_leads(leader);
                require!(!is_led, "zab/vote/9", "does not join {leader}, which a quorum follows");
            }
            _ => {}
        }
        Ok(())
    }

    fn judge_notification(&mut self, notice: &Notice) -> CheckResult {
        let (me, is, &Notice { leader, epoch, zxid, round, .. }) = (self.is.node, self.is.zab, notice);
        if notice.state != State::Looking {
            let is_true = is.elected == Some(leader) && (notice.state == State::Leading) == (leader == me);
            require!(
                is_true && (!self.is.serves || epoch == is.current),
                "zab/vote/8",
                "says that it is {} with leader {leader} in epoch {epoch}",
                notice.state.word()
            );
            return Ok(());
        }
        let (own, cast) = ((is.current, is.logged, me.0), vote(notice));
        let is_known =
            cast == own || self.ballots.heard.iter().any(|heard| heard.round == round && vote(heard) == cast);
        require!(
            is_known,
            "zab/vote/5",
            "votes for {leader} (epoch {epoch}, {zxid:#x}), which is neither its own history nor a voter's vote of round {round}"
        );
        let earlier = self.ballots.cast.filter(|_| self.was.zab.elected.is_none());
        require!(
            cast >= own && earlier <= Some((round, cast)),
            "zab/vote/1",
            "abandons a higher vote for {leader} (epoch {epoch}, {zxid:#x})"
        );
        self.ballots.cast = Some((round, cast));
        Ok(())
    }

    fn judge_decision(&self, voters: Voters, leader: Member, round: u64) -> CheckResult {
        let (me, ballots) = (self.is.node, &self.ballots);
        let own = if ballots.cast.map_or(me.0, |(_, vote)| vote.2) == leader.0 { bit(me) } else { 0 };
        let voted = ballots.senders(Some(round), |notice| notice.leader == leader);
        if voters.is_quorum(voted | own) && (own != 0 || self.is.observes) {
            return Ok(());
        }
        let settled =
            ballots.senders(None, |notice| notice.state != State::Looking && notice.leader == leader);
        require!(
            voters.is_quorum(settled) || voters.is_quorum(voted),
            "zab/vote/7",
            "elects {leader} without a quorum of votes in round {round}"
        );
        let confirms = |notice: &Notice| notice.from == leader && notice.state == State::Leading;
        let is_confirmed = if leader == me {
            voted != 0
        } else {
            ballots.says_it_leads(leader) || ballots.senders(Some(round), confirms) != 0
        };
        require!(
            is_confirmed,
            "zab/vote/9",
            "accepts {leader} as leader based only on reports from its followers"
        );
        Ok(())
    }
}
