//! Fast leader election. The checks use only what the server itself received, so they also apply to forged
//! notifications.

use std::collections::BTreeMap;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::{Member, State};
use highwater_conformance_suite::targets::ensemble::{Notice, Peer, ZabView};
use highwater_conformance_suite::{checks, ensure};
use highwater_core::zab::Config;
use highwater_core::{Instant, ServerId};

use super::observed::{Voters, bit};

/// Epoch, zxid and server, ordered as in `zab/vote/1`.
pub(crate) type Vote = (u64, u64, u8);

pub(crate) fn vote(notice: &Notice) -> Vote {
    (notice.epoch, notice.zxid, notice.leader.0)
}

/// Whether a notification is from a voter, and for a voter that has a history.
pub(crate) fn counts(voters: Voters, notice: &Notice) -> bool {
    voters.has(notice.from) && voters.has(notice.leader) && notice.zxid >> 63 == 0
}

/// The servers whose latest notification, in the given round or in any, `fits`.
fn senders(heard: &[Notice], round: Option<u64>, fits: impl Fn(&Notice) -> bool) -> u64 {
    let heard = heard.iter().filter(|notice| round.is_none_or(|round| round == notice.round));
    heard.fold(0, |set, notice| if fits(notice) { set | bit(notice.from) } else { set & !bit(notice.from) })
}

fn says_it_leads(heard: &[Notice], leader: Member) -> bool {
    senders(heard, None, |notice| notice.state == State::Leading) & bit(leader) != 0
}

/// A server that had a leader looks for one again.
pub(crate) struct NewElection {
    pub(crate) round_before: u64,
    pub(crate) round: u64,
}

fn round_increases(&NewElection { round_before, round }: &NewElection) -> Outcome {
    ensure!(round > round_before, "a round after {round_before}", "a new election in round {round}");
    Ok(())
}

/// A voter that has a leader notifies another voter.
pub(crate) struct SentLeader<'a> {
    pub(crate) server: &'a Peer,
    pub(crate) notice: &'a Notice,
}

fn reports_its_leader(&SentLeader { server, notice }: &SentLeader<'_>) -> Outcome {
    let Notice { state, leader, epoch, .. } = *notice;
    ensure!(
        server.zab.elected == Some(leader)
            && (state == State::Leading) == (leader == server.node)
            && (!server.serves || epoch == server.zab.current),
        "its own role, leader and epoch",
        "a report that it is {} with leader {leader} in epoch {epoch}",
        state.word()
    );
    Ok(())
}

/// A looking voter notifies another voter.
pub(crate) struct SentVote<'a> {
    pub(crate) server: &'a Peer,
    pub(crate) notice: &'a Notice,
    /// The notifications that count, since it started looking.
    pub(crate) heard: &'a [Notice],
    /// The round and vote that it last sent in this election.
    pub(crate) earlier: Option<(u64, Vote)>,
}

fn own_vote(server: &Peer) -> Vote {
    (server.zab.current, server.zab.logged, server.node.0)
}

fn vote_is_from_its_round(&SentVote { server, notice, heard, .. }: &SentVote<'_>) -> Outcome {
    let (cast, Notice { leader, epoch, zxid, round, .. }) = (vote(notice), *notice);
    ensure!(
        cast == own_vote(server) || heard.iter().any(|heard| heard.round == round && vote(heard) == cast),
        "its own history, or a voter's vote of round {round}",
        "a vote for {leader} (epoch {epoch}, {zxid:#x})"
    );
    Ok(())
}

fn vote_never_decreases(&SentVote { server, notice, earlier, .. }: &SentVote<'_>) -> Outcome {
    let (cast, Notice { leader, epoch, zxid, round, .. }) = (vote(notice), *notice);
    ensure!(
        cast >= own_vote(server) && earlier <= Some((round, cast)),
        "no less than its own history and its earlier vote",
        "a vote for {leader} (epoch {epoch}, {zxid:#x})"
    );
    Ok(())
}

/// A voter has sent nothing in reply to a looking server.
pub(crate) struct NoReply<'a> {
    pub(crate) notice: &'a Notice,
    pub(crate) voters: Voters,
    pub(crate) before: &'a ZabView,
    pub(crate) after: &'a ZabView,
}

fn tells_who_leads(&NoReply { notice, before, after, .. }: &NoReply<'_>) -> Outcome {
    ensure!(
        before.elected.is_none() || after.elected.is_none(),
        "it to tell which server leads",
        "no reply to {}",
        notice.from
    );
    Ok(())
}

fn replies_to_an_earlier_round(&NoReply { notice, voters, before, .. }: &NoReply<'_>) -> Outcome {
    ensure!(
        !counts(voters, notice) || notice.round >= before.round,
        "its own vote",
        "no reply to {}, which is in an earlier round",
        notice.from
    );
    Ok(())
}

/// A looking voter has handled the vote of another.
pub(crate) struct ReceivedVote<'a> {
    pub(crate) notice: &'a Notice,
    pub(crate) round_before: u64,
    pub(crate) round: u64,
    /// The round and vote that it last sent.
    pub(crate) cast: Option<(u64, Vote)>,
}

fn adopts_a_later_round(&ReceivedVote { notice, round_before, round, .. }: &ReceivedVote<'_>) -> Outcome {
    let latest = notice.round.max(round_before);
    ensure!(round >= latest, "round {latest}, of which it has learned", "round {round}");
    Ok(())
}

fn adopts_a_greater_vote(&ReceivedVote { notice, cast, .. }: &ReceivedVote<'_>) -> Outcome {
    ensure!(
        cast >= Some((notice.round, vote(notice))),
        "it to adopt the greater one",
        "a vote below that of {}",
        notice.from
    );
    Ok(())
}

/// A server has ended its election.
pub(crate) struct Decision<'a> {
    pub(crate) node: Member,
    pub(crate) leader: Member,
    pub(crate) round: u64,
    pub(crate) voters: Voters,
    /// The notifications that count, since it started looking.
    pub(crate) heard: &'a [Notice],
    /// The server that it last voted for.
    pub(crate) voted_for: Member,
}

impl Decision<'_> {
    /// The others that have voted for the leader in the round.
    fn supporters(&self) -> u64 {
        senders(self.heard, Some(self.round), |notice| notice.leader == self.leader)
    }

    fn quorum_shares_its_vote(&self) -> bool {
        let own = if self.voted_for == self.leader { bit(self.node) } else { 0 };
        self.voters.is_quorum(self.supporters() | own) && (own != 0 || !self.voters.has(self.node))
    }
}

fn leader_has_a_quorum(decision: &Decision<'_>) -> Outcome {
    let Decision { leader, round, voters, heard, .. } = *decision;
    let follows = |notice: &Notice| notice.state != State::Looking && notice.leader == leader;
    ensure!(
        decision.quorum_shares_its_vote()
            || voters.is_quorum(senders(heard, None, follows))
            || voters.is_quorum(decision.supporters()),
        "a quorum of votes in round {round}",
        "{leader} elected"
    );
    Ok(())
}

fn leader_confirms(decision: &Decision<'_>) -> Outcome {
    let Decision { node, leader, round, heard, .. } = *decision;
    let confirms = |notice: &Notice| notice.from == leader && notice.state == State::Leading;
    let is_confirmed = if leader == node {
        decision.supporters() != 0
    } else {
        says_it_leads(heard, leader) || senders(heard, Some(round), confirms) != 0
    };
    ensure!(
        is_confirmed || decision.quorum_shares_its_vote(),
        "the leader to confirm it",
        "{leader} accepted as leader based only on reports from its followers"
    );
    Ok(())
}

/// A server keeps looking after a notification from one that has a leader.
pub(crate) struct StillLooking<'a> {
    pub(crate) notice: &'a Notice,
    pub(crate) voters: Voters,
    /// The notifications that count, since it started looking.
    pub(crate) heard: &'a [Notice],
}

fn joins_an_existing_leader(&StillLooking { notice, voters, heard }: &StillLooking<'_>) -> Outcome {
    let Notice { leader, epoch, .. } = *notice;
    let agrees =
        |other: &Notice| other.state != State::Looking && (other.leader, other.epoch) == (leader, epoch);
    ensure!(
        !(voters.is_quorum(senders(heard, None, agrees)) && says_it_leads(heard, leader)),
        "it to join {leader}, which a quorum follows",
        "it still looking"
    );
    Ok(())
}

/// A looking server, when time has passed.
pub(crate) struct ElectionTimers<'a> {
    pub(crate) config: &'a Config,
    pub(crate) now: Instant,
    /// When it started looking, and since when a quorum has shared its vote.
    pub(crate) since: Instant,
    pub(crate) shared_since: Option<Instant>,
    /// When it last notified each server.
    pub(crate) notified: &'a BTreeMap<ServerId, Instant>,
}

fn stops_looking(&ElectionTimers { config, now, shared_since, .. }: &ElectionTimers<'_>) -> Outcome {
    ensure!(
        shared_since.is_none_or(|since| now <= since + config.finalize_wait),
        "an end to the election",
        "it still looking, although a quorum has long shared its vote"
    );
    Ok(())
}

fn resends_its_vote(&ElectionTimers { config, now, since, notified, .. }: &ElectionTimers<'_>) -> Outcome {
    for (to, at) in notified.iter().filter(|(to, _)| config.participants.contains(to)) {
        let pause = (at.since(since) + config.notification_min).min(config.notification_max);
        ensure!(now <= *at + pause, "it to be resent", "no notification to {to} for over {pause:?}");
    }
    Ok(())
}

checks! {
    NewElection: ["zab/vote/3" => round_increases];
    SentLeader<'_>: ["zab/vote/8" => reports_its_leader];
    SentVote<'_>: ["zab/vote/5" => vote_is_from_its_round, "zab/vote/1" => vote_never_decreases];
    NoReply<'_>: ["zab/vote/8" => tells_who_leads, "zab/vote/5" => replies_to_an_earlier_round];
    ReceivedVote<'_>: ["zab/vote/4" => adopts_a_later_round, "zab/vote/6" => adopts_a_greater_vote];
    Decision<'_>: ["zab/vote/7" => leader_has_a_quorum, "zab/vote/9" => leader_confirms];
    StillLooking<'_>: ["zab/vote/9" => joins_an_existing_leader];
    ElectionTimers<'_>: ["zab/vote/7" => stops_looking, "zab/vote/10" => resends_its_vote];
}
