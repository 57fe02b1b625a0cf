//! Probes each node of a KRaft quorum with side-effect-free requests whose correct responses follow from its
//! state.

use super::invariant::Broken;
use super::judge::Seen;
use super::probe::probes;
use super::{Act, End, Player, ProbeExchange};
use crate::scenario::{Member, Role};
use crate::targets::probe::{ProbeRequest, ProbeResponse};

/// A request, the clause that governs it, and the expected response. `ProbeResponse::Records` matches any records.
type Check = (ProbeRequest, &'static str, ProbeResponse);

fn refused(error: &str) -> ProbeResponse {
    ProbeResponse::Refused { error: error.to_owned() }
}

/// Builds fetches from a non-voter, so that they acknowledge nothing.
fn fetches(state: &Seen, stranger: Member) -> Vec<Check> {
    let fetch = |epoch: u64, offset: u64, last_epoch: u64| ProbeRequest::QuorumFetch {
        reader: Some(stranger),
        epoch: epoch as i64,
        offset: offset as i64,
        last_epoch: last_epoch as i64,
    };
    if state.role != Role::Leader {
        return vec![(fetch(state.epoch, 0, 0), "kraft/fetch/2", refused("NOT_LEADER_OR_FOLLOWER"))];
    }
    let mut checks = vec![
        (fetch(state.epoch + 1, 0, 0), "kraft/fetch/2", refused("UNKNOWN_LEADER_EPOCH")),
        (fetch(state.epoch - 1, 0, 0), "kraft/fetch/2", refused("FENCED_LEADER_EPOCH")),
    ];
    let first = state.log.get(0).map_or(u64::MAX, |entry| entry.epoch);
    for asked in (first..=state.epoch).rev().take(4) {
        let entries = (state.log_start..).zip(state.log.iter());
        let Some((offset, last)) = entries.filter(|(_, entry)| entry.epoch <= asked).last() else { continue };
        let (epoch, end) = (last.epoch, offset + 1);
        let diverging = ProbeResponse::Diverging { epoch: epoch as i64, end: end as i64 };
        let at_end =
            if epoch == asked { ProbeResponse::Records { values: Vec::new() } } else { diverging.clone() };
        checks.push((fetch(state.epoch, end, asked), "kraft/fetch/3", at_end));
        checks.push((fetch(state.epoch, end + 1, asked), "kraft/fetch/3", diverging));
    }
    checks
}

/// Builds requests from `rival` that must be rejected. `taken` means that the node has voted for another
/// candidate.
fn refusals(state: &Seen, rival: Member, taken: bool) -> Vec<Check> {
    let now = state.epoch as i64;
    let vote =
        |epoch, last_epoch, end, pre| ProbeRequest::Vote { from: Some(rival), epoch, last_epoch, end, pre };
    let long = state.log_end() as i64 + 1;
    let mut checks = Vec::new();
    if taken {
        checks.push((vote(now, now - 1, long, false), "kraft/vote/1", ProbeResponse::Denied));
    }
    if state.role == Role::Leader {
        checks.push((vote(now, now, long, true), "kraft/prevote/1", ProbeResponse::Denied));
    }
    if now > 1 {
        checks.push((vote(now - 1, now - 2, long, false), "kraft/vote/4", refused("FENCED_LEADER_EPOCH")));
    }
    if let Some((last @ 1.., end)) = state.tail().map(|(last, end)| (last as i64, end as i64)) {
        let worse = [(last - 1, long), (last, end - 1)];
        for (last, end) in worse.into_iter().filter(|(last, end)| *last > 0 && *end > 0) {
            checks.push((vote(now, last, end, true), "kraft/vote/2", ProbeResponse::Denied));
            checks.extend(
                (last < now).then(|| (vote(now, last, end, false), "kraft/vote/2", ProbeResponse::Denied)),
            );
        }
    }
    checks
}

impl Player {
    /// Audits immediately if a node seems to have forgotten its vote, since it may be in another epoch by the
    /// end of the run.
    pub(super) fn audit_if_suspect(&mut self) -> Result<(), End> {
        if std::mem::take(&mut self.judge.vote_gone) { self.audit() } else { Ok(()) }
    }

    /// Audits every node. Does nothing unless the target is KRaft.
    pub(super) fn audit(&mut self) -> Result<(), End> {
        if !self.judge.is_kraft() || self.judge.blind {
            return Ok(());
        }
        let stranger = (1..=9).rev().map(Member).find(|one| !self.members.contains(one));
        for node in self.members.clone() {
            let is_asked = !self.down.contains(&node) && !self.judge.is_wiped(node);
            let Some(state) = self.judge.state(node).filter(|state| is_asked && state.epoch > 0) else {
                continue;
            };
            let voted = self.judge.vote(node).or(state.voted);
            let is_rival = |other: &&Member| ![Some(node), voted, state.leader].contains(&Some(**other));
            let mut checks = stranger.map_or_else(Vec::new, |stranger| fetches(state, stranger));
            if let Some(rival) = self.members.iter().find(is_rival) {
                checks.extend(refusals(state, *rival, voted.is_some() || state.leader.is_some()));
            }
            for (question, invariant, right) in checks {
                let answer = probes(self.acting())?.ask(node, &question)?;
                let expected = match (&right, &answer) {
                    (ProbeResponse::Records { .. }, ProbeResponse::Records { .. }) => continue,
                    _ if right.is_met_by(&answer) => continue,
                    (ProbeResponse::Records { .. }, _) => "records".to_owned(),
                    _ => right.to_string(),
                };
                let asked = ProbeExchange { node, question, answer };
                let found = asked.finding();
                self.acts.push(Act::Asked(asked));
                return Err(Broken { invariant, found, expected }.into());
            }
        }
        self.look()
    }
}
