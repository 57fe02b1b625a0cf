//! Probes each node of a KRaft quorum with side-effect-free requests whose correct responses follow from its
//! state.

use super::judge::NodeState;
use super::probe::probes;
use super::{Act, End, Player, ProbeExchange};
use crate::checks::kraft::probe::{FetchProbe, Obstacle, Response, VoteProbe};
use crate::checks::{Observation, Violation};
use crate::scenario::{Member, Role};
use crate::targets::probe::ProbeRequest;

/// The epoch, offset and last epoch of the fetches to send to a node.
fn fetches(state: &NodeState) -> Vec<(u64, u64, u64)> {
    if state.role != Role::Leader {
        return vec![(state.epoch, 0, 0)];
    }
    let mut fetches = vec![(state.epoch + 1, 0, 0), (state.epoch - 1, 0, 0)];
    let first = state.log.get(0).map_or(u64::MAX, |entry| entry.epoch);
    for requested in (first..=state.epoch).rev().take(4) {
        let Some((_, end)) = state.end_of(requested) else { continue };
        fetches.extend([(state.epoch, end, requested), (state.epoch, end + 1, requested)]);
    }
    fetches
}

/// Builds requests from `rival` that something speaks against. `taken` means that the node has voted for another
/// candidate.
fn vote_requests(state: &NodeState, rival: Member, taken: bool) -> Vec<(ProbeRequest, Obstacle)> {
    let now = state.epoch as i64;
    let vote =
        |epoch, last_epoch, end, pre| ProbeRequest::Vote { from: Some(rival), epoch, last_epoch, end, pre };
    let long = state.log_end() as i64 + 1;
    let mut requests = Vec::new();
    if taken {
        requests.push((vote(now, now - 1, long, false), Obstacle::EpochIsTaken));
    }
    if state.role == Role::Leader {
        requests.push((vote(now, now, long, true), Obstacle::NodeLeads));
    }
    if now > 1 {
        requests.push((vote(now - 1, now - 2, long, false), Obstacle::OlderEpoch));
    }
    if let Some((last @ 1.., end)) = state.tail().map(|(last, end)| (last as i64, end as i64)) {
        let worse = [(last - 1, long), (last, end - 1)];
        for (last, end) in worse.into_iter().filter(|(last, end)| *last > 0 && *end > 0) {
            requests.push((vote(now, last, end, true), Obstacle::OlderLog));
            requests.extend((last < now).then(|| (vote(now, last, end, false), Obstacle::OlderLog)));
        }
    }
    requests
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
            let Some(state) = self.judge.state(node).filter(|state| is_asked && state.epoch > 0).cloned()
            else {
                continue;
            };
            let voted = self.judge.vote(node).or(state.voted);
            let is_rival = |other: &&Member| ![Some(node), voted, state.leader].contains(&Some(**other));
            let rival = self.members.iter().find(is_rival).copied();
            // The fetches come from a non-voter, so that they acknowledge nothing.
            for (epoch, offset, last_epoch) in stranger.map_or_else(Vec::new, |_| fetches(&state)) {
                let request = ProbeRequest::QuorumFetch {
                    reader: stranger,
                    epoch: epoch as i64,
                    offset: offset as i64,
                    last_epoch: last_epoch as i64,
                };
                self.audit_response(node, request, |response| {
                    FetchProbe { state: &state, epoch, offset, last_epoch, response }.check()
                })?;
            }
            let taken = voted.is_some() || state.leader.is_some();
            for (request, obstacle) in
                rival.map_or_else(Vec::new, |rival| vote_requests(&state, rival, taken))
            {
                self.audit_response(node, request, |response| VoteProbe { obstacle, response }.check())?;
            }
        }
        self.look()
    }

    /// Sends a request, and records the exchange if the response fails its check.
    fn audit_response(
        &mut self,
        node: Member,
        question: ProbeRequest,
        check: impl FnOnce(Response<'_>) -> Result<(), Violation>,
    ) -> Result<(), End> {
        let answer = probes(self.acting())?.ask(node, &question)?;
        let exchange = ProbeExchange { node, question, answer };
        let checked = check(Response { response: &exchange.answer, finding: &|| exchange.finding() });
        Ok(checked.inspect_err(|_| self.acts.push(Act::Asked(exchange)))?)
    }
}
