//! Detects a quorum's [`Design`] from a few short runs with no significant faults.
//!
//! Nothing is judged here. A probe that goes wrong detects nothing, and the cases are left to report the
//! cause.

use super::{End, Player, caught, uses_pre_vote};
use crate::checks::kraft::{DURABILITY, ELECTION_SAFETY};
use crate::scenario::{Kind, Member, NodeRef, Role, Scenario, Step};
use crate::targets::design::{Design, Quirk};
use crate::targets::{Builder, Capability, Envelope, Fault, Setup};

const ONE: Member = Member(1);
const TWO: Member = Member(2);
const THREE: Member = Member(3);
/// Three idle nodes that send more messages than this are assumed never to stop.
const CHATTER: usize = 150;
/// More beats than the usual number of ticks in an election timeout.
const BEATS: usize = 25;

type Probe = fn(&mut Player) -> Result<(), End>;

/// Adds the target's observed behaviour to `design`.
///
/// # Errors
/// If an adapter violates its protocol, since the violation may not recur.
pub(crate) fn calibrate(builder: &mut dyn Builder, design: &mut Design, seed: u64) -> Result<(), Fault> {
    let mut run = |voters: u8, probe: Probe, design: &mut Design| {
        let head = Scenario { quorum: (1..=voters).map(Member).collect(), ..Scenario::default() };
        let pre_vote = uses_pre_vote(&head, &builder.capabilities());
        let setup = Setup { quorum: head.quorum.clone(), pre_vote, seed, ..Setup::default() };
        let ended = caught(|| {
            let mut player = Player::new(builder.build(&setup)?, &head, builder);
            (player.design, player.judge.blind, player.records) = (design.clone(), true, false);
            let ended = player.look().and_then(|()| probe(&mut player));
            *design = player.design;
            ended
        });
        match ended.flatten() {
            Err(End::Fault(fault @ Fault::Misbehaved { .. })) => Err(fault),
            Err(End::Broken(broken)) => Ok(Some(broken.invariant)),
            _ => Ok(None),
        }
    };
    let probes: [Probe; 7] = [timeout, opening, replication, stickiness, restart, quorum_check, beats];
    for probe in probes {
        run(3, probe, design)?;
    }
    // A voter that votes twice regardless of order is simply wrong.
    let two_leaders = Some(ELECTION_SAFETY);
    if run(3, |player| rivals(player, [ONE, TWO]), design)? == two_leaders
        && run(3, |player| rivals(player, [TWO, ONE]), design)?.is_none()
    {
        design.quirks.insert(Quirk::RankedVotes);
    }
    // Miscounting a majority would let one of two commit as well.
    if run(4, half, design)? == Some(DURABILITY) && run(2, half, design)?.is_none() {
        design.quirks.insert(Quirk::FlexibleQuorums);
    }
    Ok(())
}

impl Player {
    fn shows(&mut self, quirk: Quirk, is_so: bool) {
        if is_so {
            self.design.quirks.insert(quirk);
        }
    }

    /// Records a capability that is declared but not observed, or observed but not declared.
    fn compare(&mut self, capability: Capability, is_shown: bool, seen: &str) {
        let advice = match (self.judge.can(capability), is_shown) {
            (false, true) => format!("add \"{capability}\" to"),
            (true, false) => format!("remove \"{capability}\" from"),
            _ => return,
        };
        self.design.lacks_capability |= !is_shown;
        self.design.advice.push(format!("{seen}: {advice} the capabilities in the response to hello"));
    }

    fn count(&mut self, kind: Kind) -> Result<usize, End> {
        Ok(self.under_way()?.iter().filter(|envelope| envelope.kind == kind).count())
    }

    /// Makes n1 the leader, with all others following.
    fn lead(&mut self) -> Result<(), End> {
        self.silence_starters()?;
        self.perform(&Step::Campaign { node: ONE, loses: false })?;
        self.perform(&Step::Settle)
    }

    fn give(&mut self, value: &str) -> Result<(), End> {
        self.perform_and_look(&Step::Append { node: ONE, value: value.to_owned(), refused: false })
    }

    fn isolate(&mut self, node: Member) -> Result<(), End> {
        self.perform(&Step::Isolate { node: NodeRef::Node(node) })
    }

    /// Delivers up to [`CHATTER`] messages that match `wanted`. Returns whether none are left.
    fn drain(&mut self, wanted: impl Fn(&Envelope) -> bool) -> Result<bool, End> {
        for _ in 0..CHATTER {
            let Some(envelope) = self.under_way()?.into_iter().find(&wanted) else { return Ok(true) };
            let (to, end) = (envelope.to, self.up(envelope.to)?.log_end());
            self.deliver(envelope)?;
            let after = self.up(to)?;
            self.shows(Quirk::Batches, after.role != Role::Leader && after.log_end() > end + 1);
        }
        Ok(false)
    }
}

fn timeout(player: &mut Player) -> Result<(), End> {
    for node in [ONE, TWO, THREE] {
        let view = player.up(node)?;
        player.shows(Quirk::Bootstrap, view.epoch > 0 || view.log_end() > 0);
        player.shows(Quirk::CampaignsAtStart, matches!(view.role, Role::Candidate | Role::Leader));
        player.design.first_epoch = player.design.first_epoch.max(view.epoch);
    }
    player.silence_starters()?;
    let before = player.up(TWO)?;
    if before.role == Role::Leader {
        return Ok(());
    }
    player.expire(TWO)?;
    if player.pending()?.iter().any(|envelope| envelope.kind == Kind::Flush) {
        player.compare(Capability::Flushes, true, "flushes are messages");
    }
    let (requested, after) = (player.count(Kind::Vote)?, player.up(TWO)?);
    let pre_votes = requested > 0 && after.epoch == before.epoch;
    player.shows(Quirk::PreVoteAlways, pre_votes);
    player.shows(
        Quirk::UnevenEpochs,
        requested == 0 || after.epoch > before.epoch + 1 || after.role != Role::Candidate,
    );
    if pre_votes {
        player.compare(Capability::PreVote, true, "candidates ask for pre-votes");
        player.compare(Capability::NoPreVote, false, "pre-vote cannot be switched off");
    }
    player.beat(TWO)?;
    let again = player.count(Kind::Vote)? > requested;
    player.shows(Quirk::RepeatsVotes, again);
    Ok(())
}

fn opening(player: &mut Player) -> Result<(), End> {
    player.silence_starters()?;
    player.perform(&Step::Campaign { node: ONE, loses: false })?;
    let is_eager = player.give("a").is_ok();
    if !is_eager {
        player.compare(Capability::EagerAppends, false, "a new leader refuses records");
    }
    let rests = player.drain(|_| true)?;
    player.beat(ONE)?;
    player.beat(TWO)?;
    let rests = rests && player.drain(|_| true)?;
    player.shows(Quirk::NeverRests, !rests);
    let view = player.up(ONE)?;
    let own = view.log.iter().filter(|entry| entry.epoch == view.epoch && entry.value.is_none()).count();
    let seen = if own > 0 {
        "a leader begins with a record of its own"
    } else {
        "a leader writes no record of its own"
    };
    player.compare(Capability::OpeningRecord, own > 0, seen);
    player.shows(Quirk::OtherOpening, own != 1 || !is_eager && player.judge.can(Capability::EagerAppends));
    Ok(())
}

/// n3 misses three records.
fn replication(player: &mut Player) -> Result<(), End> {
    player.lead()?;
    player.isolate(THREE)?;
    for value in ["a", "b", "c"] {
        player.give(value)?;
    }
    player.perform(&Step::Settle)?;
    let (leader, follower) = (player.up(ONE)?, player.up(TWO)?);
    player.shows(Quirk::LazyCommit, follower.log == leader.log && follower.committed < leader.committed);
    player.cut.clear();
    for round in 0..BEATS {
        player.beat(ONE)?;
        player.beat(THREE)?;
        player.drain(|_| true)?;
        if player.up(THREE)?.log_end() == leader.log_end() {
            player.shows(Quirk::SlowCatchUp, round > 0);
            break;
        }
    }
    Ok(())
}

/// n2 requests a vote from n3 and then from the leader, with a log as up to date as theirs.
fn stickiness(player: &mut Player) -> Result<(), End> {
    player.lead()?;
    let epoch = player.up(ONE)?.epoch;
    player.expire(TWO)?;
    player.drain(|envelope| envelope.kind.is_of_election() && envelope.from != ONE && envelope.to != ONE)?;
    let has_won = player.up(TWO)?.role == Role::Leader;
    player.drain(|envelope| envelope.kind.is_of_election())?;
    let holds_on = player.up(ONE)?.epoch == epoch;
    player.shows(Quirk::Sticky, !has_won || holds_on);
    Ok(())
}

fn restart(player: &mut Player) -> Result<(), End> {
    if !player.judge.can(Capability::Processes) {
        return Ok(());
    }
    player.lead()?;
    player.restart(ONE)?;
    let role = player.up(ONE)?.role;
    player.shows(Quirk::LeadsOn, role == Role::Leader && !player.judge.can(Capability::ResignedAfterRestart));
    player.shows(Quirk::CampaignsAtStart, role == Role::Candidate);
    if role == Role::Leader {
        player.compare(Capability::ResignedAfterRestart, false, "a leader leads on after a restart");
    }
    Ok(())
}

fn quorum_check(player: &mut Player) -> Result<(), End> {
    if !player.judge.can(Capability::CheckQuorum) {
        return Ok(());
    }
    player.lead()?;
    player.isolate(ONE)?;
    for timeouts in 1..=2 {
        player.expire(ONE)?;
        if player.up(ONE)?.role != Role::Leader {
            player.shows(Quirk::SlowQuorumCheck, timeouts > 1);
            return Ok(());
        }
    }
    player.compare(Capability::CheckQuorum, false, "a leader that hears nobody does not resign");
    Ok(())
}

fn beats(player: &mut Player) -> Result<(), End> {
    player.lead()?;
    for node in [ONE, TWO] {
        player.isolate(node)?;
        let role = player.up(node)?.role;
        for _ in 0..BEATS {
            player.beat(node)?;
            player.under_way()?;
        }
        let has_aged = player.up(node)?.role != role;
        player.shows(Quirk::BeatsAge, has_aged);
    }
    Ok(())
}

/// The leader is left with half of the voters.
fn half(player: &mut Player) -> Result<(), End> {
    player.lead()?;
    for node in player.members.clone().split_off(player.members.len() / 2) {
        player.isolate(node)?;
    }
    player.give("a")?;
    player.perform(&Step::Settle)
}

/// Two candidates in the same term request n3's vote, in the given order.
fn rivals(player: &mut Player, candidates: [Member; 2]) -> Result<(), End> {
    player.silence_starters()?;
    player.cut.extend([(ONE, TWO), (TWO, ONE)]);
    candidates.iter().try_for_each(|node| player.time_out(*node))?;
    // A bootstrap may have put n1 ahead.
    for _ in 0..2 {
        if player.up(TWO)?.epoch < player.up(ONE)?.epoch {
            player.time_out(TWO)?;
        }
    }
    for node in candidates {
        player.drain(|envelope| {
            envelope.kind.is_of_election() && [envelope.from, envelope.to].contains(&node)
        })?;
    }
    Ok(())
}
