//! The [abstraction](crate::check::Spec::abstraction) of a state. Each function argues why it loses no violation.

use super::Kraft;
use super::rules::{FetchCorrelation, VoteMemory};
use super::state::{Fields, Message, Node, Progress, State, kind, role};
use crate::voting::{Ballot, NOBODY, median};

impl Kraft {
    pub(super) fn abstract_state(&self, state: &mut State) {
        // Once no fault is left, it makes no difference which ones happened.
        if state.faults() >= self.bounds.faults {
            (state.restarts, state.resignations, state.duplicates) = (self.bounds.faults, 0, 0);
        }
        rename_values(state);
        // The rest assumes that a response is accepted only in the epoch and at the position of its fetch.
        if self.rules.fetch_correlation != FetchCorrelation::Exact {
            return;
        }
        raise_high_watermarks(state);
        forget_acknowledgements(state);
        if self.bounds.nodes == 3
            && self.bounds.wipes == 0
            && self.rules.vote_memory == VoteMemory::WholeEpoch
        {
            self.forget_elections(state);
        }
    }

    /// Forgets the details of elections that are over. With three voters, one vote besides the candidate's own wins.
    fn forget_elections(&self, state: &mut State) {
        let [a, b, c] = [0, 1, 2].map(|node| state.nodes[node].ballot.epoch);
        let (mut least, median) = (a.min(b).min(c), median([a, b, c]));
        // Fetches and campaigns flush, even if they achieve nothing else.
        let is_flushed = |node: &Node| node.flushed == node.log.len();
        let addressed = state.in_flight().fold(0, |nodes, message| nodes | 1 << message.fields().to);
        let (mut is_committed_held, mut is_last_idle) = (true, false);
        for (index, others) in [[1, 2], [0, 2], [0, 1]].into_iter().enumerate() {
            let (others, id) = (others.map(|other| state.nodes[other]), index as u8 + 1);
            let node = &mut state.nodes[index];
            let epoch = node.ballot.epoch;
            if node.leads() || addressed >> index & 1 == 1 {
                let may_lead = node.leads() || node.role == role::CANDIDATE;
                is_committed_held &= !may_lead || node.log.starts_with(state.committed);
                continue;
            }
            if epoch < median && median > 1 && is_flushed(node) {
                // Nobody votes for it or serves it below the others' epochs. All it can do there is time out, which leads here.
                node.ballot = Ballot { epoch: median - 1, voted: id };
                node.become_role(role::CANDIDATE, NOBODY);
                node.progress.set(index, 1);
                (node.asked, node.asked_last, node.asked_end) = (median - 1, 0, 0);
                (least, is_last_idle) = (median - 1, true);
                continue;
            }
            let is_in = |other: &Node, role| other.role == role && other.ballot.epoch == epoch;
            let may_campaign = |other: &Node| other.ballot.epoch < epoch || is_in(other, role::CANDIDATE);
            let may_vote = |other: &Node| {
                other.ballot.epoch < epoch
                    || is_in(other, role::UNATTACHED) && [NOBODY, id].contains(&other.ballot.voted)
            };
            // A voter that neither gives nor gets a useful vote, and has no leader to fetch from, can only wait.
            let waits = match node.role {
                role::FOLLOWER => is_flushed(node) && !others.iter().any(|other| is_in(other, role::LEADER)),
                role::CANDIDATE => epoch == self.bounds.epochs && !others.iter().any(may_vote),
                role::UNATTACHED if node.ballot.voted == NOBODY => {
                    epoch > 0 && !others.iter().any(may_campaign)
                }
                role::UNATTACHED => {
                    !others.iter().any(|other| is_in(other, role::CANDIDATE) && other.ballot == node.ballot)
                }
                _ => true,
            };
            if waits {
                node.ballot.voted = id;
                node.become_role(role::UNATTACHED, NOBODY);
            }
        }
        for index in 0..3 {
            let node = state.nodes[index];
            let campaigns = |at: &Node| at.role == role::CANDIDATE && at.ballot.epoch == node.asked;
            if node.asked == 0 || node.asked > median || campaigns(&node) {
                continue;
            }
            let is_contested = state.nodes.iter().any(campaigns);
            let node = &mut state.nodes[index];
            if node.asked <= least {
                (node.asked, node.asked_last, node.asked_end) = (0, 0, 0);
            } else if !is_contested {
                // An old request only raises the last voter's epoch. Nobody is left to want that voter's vote.
                (node.asked_last, node.asked_end) = (0, 0);
            }
        }
        // The winner of an epoch is only read to follow it, and to detect a second one.
        let is_open =
            |node: &Node| node.ballot.epoch == least && (node.role != role::UNATTACHED || !is_flushed(node));
        if is_last_idle || !state.nodes.iter().any(is_open) {
            state.leaders.forget_below(least + 1);
        }
        // This requires the committed records of leaders of all epochs, which is stricter.
        if is_committed_held {
            state.committed_in = 0;
        }
    }
}

/// Tells every voter at once which of its records are committed.
///
/// A high watermark decides nothing but other high watermarks, and the properties demand more of a higher one. One that is too
/// high stays as it is. A voter is not told of records that a response in flight will truncate.
fn raise_high_watermarks(state: &mut State) {
    let committed = state.committed;
    if committed.is_empty() {
        return;
    }
    let mut known = state.nodes.map(|node| node.log.first_difference(committed));
    for message in state.in_flight() {
        let fields = message.fields();
        let log = state.nodes[fields.to].log;
        match fields.kind {
            kind::DIVERGING => {
                let kept = log.end_of_epoch(fields.last).offset.min(fields.record);
                known[fields.to] = known[fields.to].min(kept);
            }
            kind::RECORDS if !log.is_full() => {
                let log = log.with(fields.record);
                if fields.high_watermark.min(log.len()) > log.first_difference(committed) {
                    continue;
                }
            }
            _ => continue,
        }
        // The response's own high watermark is no news.
        state.take(message);
        if fields.kind == kind::DIVERGING || fields.record != 0 {
            let high_watermark = if fields.kind == kind::DIVERGING { committed.len() } else { 0 };
            state.send(Message::new(Fields { high_watermark, ..fields }));
        }
    }
    for (node, known) in state.nodes.iter_mut().zip(known) {
        node.high_watermark = node.high_watermark.max(known);
    }
}

/// Forgets acknowledgements that can commit nothing: those up to the leader's high watermark or the start of its epoch.
///
/// A fetch that carries one is dropped if it would bring nothing back. Its follower can send it again when it would.
fn forget_acknowledgements(state: &mut State) {
    for index in 0..state.nodes.len() {
        let leader = state.nodes[index];
        if !leader.leads() {
            continue;
        }
        let settled = leader.high_watermark.max(leader.epoch_start());
        let follows = |node: &Node| node.role == role::FOLLOWER && node.ballot.epoch == leader.ballot.epoch;
        let mut progress = Progress::default();
        for voter in 0..state.nodes.len() {
            if leader.progress.get(voter) > settled {
                progress.set(voter, leader.progress.get(voter));
            }
        }
        state.nodes[index].progress = progress;
        for message in state.in_flight() {
            let fetch = message.fields();
            let sender = &state.nodes[fetch.from];
            if fetch.kind == kind::FETCH
                && fetch.to == index
                && fetch.offset <= settled.min(leader.flushed)
                && (!follows(sender)
                    || sender.log == leader.log
                    || (sender.log.len(), sender.log.last_epoch()) != (fetch.offset, fetch.last))
            {
                state.take(message);
            }
        }
    }
}

/// Numbers the clients' values by the epochs of their records. A value that is lost everywhere may be produced again.
fn rename_values(state: &mut State) {
    if state.produced == 0 {
        return;
    }
    let carried = state.in_flight().map(Message::fields).filter(|fields| fields.kind == kind::RECORDS);
    let logs = state.nodes.iter().map(|node| node.log.0).chain([state.committed.0]);
    let values = crate::values::Values::of(logs.chain(carried.map(|fields| fields.record.into())));
    state.produced = values.len();
    let Some(rename) = values.renaming() else { return };
    for log in state.nodes.iter_mut().map(|node| &mut node.log).chain([&mut state.committed]) {
        log.0 = rename(log.0);
    }
    for message in crate::slots::filled(std::mem::take(&mut state.messages)) {
        let mut fields = message.fields();
        if fields.kind == kind::RECORDS {
            fields.record = rename(fields.record.into()) as u8;
        }
        state.send(Message::new(fields));
    }
}
