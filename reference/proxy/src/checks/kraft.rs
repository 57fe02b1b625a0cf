//! The checks of KRaft's elections and fetches.

use std::collections::{BTreeMap, BTreeSet};

use highwater_wire::{ApiKey, ErrorCode};

use super::{Epochs, Findings, Passing, Seen, Shown};
use crate::message::{Field, Fields, Side};

/// The errors with which a response still carries its sender's epoch and leader.
const WITH_EPOCH: [ErrorCode; 4] = [
    ErrorCode::NONE,
    ErrorCode::FENCED_LEADER_EPOCH,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
];

/// The last epoch and the end offset of a log.
type Position = (i64, i64);

fn position(request: &Fields) -> Option<Position> {
    request.number(Field::LastEpoch).zip(request.number(Field::Offset))
}

#[derive(Debug, Default)]
pub(super) struct Link {
    /// The epoch of the last request.
    epoch: Option<Shown>,
    /// The epoch and the high watermark of the last fetch response.
    high_watermark: Option<(i64, Shown)>,
}

#[derive(Debug, Default)]
struct Epoch {
    /// Each voter's candidate.
    votes: BTreeMap<i32, Shown<i32>>,
    /// The candidate and the voter of each granted vote. Unlike `votes`, this outlasts the voter's disk.
    grants: BTreeSet<(i32, i32)>,
    /// Where each candidate's log ended.
    log_ends: BTreeMap<i32, Shown>,
    leader: Option<Shown<i32>>,
    /// The highest offset that each node has fetched from.
    fetched: BTreeMap<i32, i64>,
}

/// What a node has shown of its disk.
#[derive(Debug, Default)]
struct Disk {
    epoch: Option<Shown>,
    /// A leader's epoch, and a position of this node's log that matched that leader's.
    log: Option<Shown<(i64, Position)>>,
    /// The latest epoch whose leader has told it to truncate, or to fetch a snapshot.
    diverged: Option<i64>,
}

/// The latest epoch that a node's log may have records of. It only grows, so the order of connections does not matter.
type LastEpoch = Shown;

#[derive(Debug, Default)]
pub(super) struct Quorum {
    /// Those that have sent or received a vote request. There may be more.
    voters: BTreeSet<i32>,
    epochs: Epochs<Epoch>,
    disks: BTreeMap<i32, Disk>,
    last_epochs: BTreeMap<i32, LastEpoch>,
}

impl Quorum {
    pub(super) fn wiped(&mut self, node: i32) {
        self.disks.remove(&node);
        self.epochs.known.values_mut().for_each(|epoch| drop(epoch.votes.remove(&node)));
        self.epochs.wiped();
    }

    /// Returns whether the message is one of KRaft's.
    pub(super) fn observe(
        &mut self,
        findings: &mut Findings,
        link: &mut Link,
        passing: &Passing<'_>,
    ) -> bool {
        let message = passing.message;
        let is_election =
            [ApiKey::Vote, ApiKey::BeginQuorumEpoch, ApiKey::EndQuorumEpoch].map(|api| passing.is(api));
        let part = match message.parts.as_slice() {
            [part] if is_election.contains(&true) || passing.is(ApiKey::Fetch) && part.is_metadata() => part,
            _ => return false,
        };
        let (epoch, seen) = (part.number(Field::Epoch), passing.seen(Some(part)));
        let is_pre_vote = message.request.as_ref().is_some_and(|request| request.common.is(Field::PreVote));
        // A snapshot counts as diverging.
        if part.is(Field::Records) || part.is(Field::Diverging) || part.is(Field::Granted) && !is_pre_vote {
            self.raise_last_epoch(passing.dialler, (epoch.unwrap_or(i64::MAX), seen.clone()));
        }
        let Some(epoch) = epoch else { return true };
        if message.side == Some(Side::Request) {
            self.request(findings, link, passing, part, (epoch, seen));
        } else if WITH_EPOCH.iter().any(|error| part.has_error(*error)) {
            self.response(findings, link, passing, part, (epoch, seen));
        }
        true
    }

    fn disk(&mut self, findings: &Findings, passing: &Passing<'_>, node: i32) -> Option<&mut Disk> {
        findings.has_same_disk(node, passing.opened).then(|| self.disks.entry(node).or_default())
    }

    fn request(
        &mut self,
        findings: &mut Findings,
        link: &mut Link,
        passing: &Passing<'_>,
        part: &Fields,
        now: Shown,
    ) {
        let (sender, (epoch, seen)) = (passing.dialler, now.clone());
        if passing.is(ApiKey::Vote) {
            self.voters.extend([sender, passing.server]);
        }
        if let Some(position) = position(part) {
            self.check_last_epoch(findings, passing, (position.0, seen.clone()));
            self.check_epoch_start(findings, passing, position, &seen);
        }
        // A pre-vote may name the epoch that its sender would campaign in.
        if passing.message.common.is(Field::PreVote) {
            return;
        }
        let what = || format!("the epoch in n{sender}'s requests to n{}", passing.server);
        findings.check_order("kraft/epoch/7", &mut link.epoch, now.clone(), what);
        self.show_epoch(findings, passing, now);
        if passing.is(ApiKey::Vote) {
            if let (Some(known), Some(end)) = (self.epochs.get(epoch), part.number(Field::Offset)) {
                let lowest = known.log_ends.entry(sender).or_insert_with(|| (end, seen.clone()));
                if end < lowest.0 {
                    *lowest = (end, seen.clone());
                }
            }
            self.vote(findings, passing, epoch, (sender, seen));
        } else if !passing.is(ApiKey::Fetch) {
            self.leader(findings, epoch, (sender, seen));
        } else if let (Some(known), Some(offset)) = (self.epochs.get(epoch), part.number(Field::Offset)) {
            let fetched = known.fetched.entry(sender).or_default();
            *fetched = offset.max(*fetched);
        }
    }

    fn response(
        &mut self,
        findings: &mut Findings,
        link: &mut Link,
        passing: &Passing<'_>,
        part: &Fields,
        now: Shown,
    ) {
        let (sender, (epoch, seen)) = (passing.server, now.clone());
        let Some(request) = seen.request() else { return };
        let shown = self.disk(findings, passing, sender).and_then(|disk| disk.epoch.clone());
        if let Some((before, earlier)) = shown.filter(|(_, earlier)| earlier.at() < request.at()) {
            findings.check("kraft/epoch/7", epoch >= before, || {
                let what = format!("n{sender}'s epoch went back from {before} to {epoch}");
                (what, vec![earlier, request.clone(), seen.clone()])
            });
        }
        self.show_epoch(findings, passing, now);
        if let Some(leader) = findings.node(part.number(Field::Leader)) {
            self.leader(findings, epoch, (leader, seen.clone()));
        }
        if part.is(Field::Granted) {
            self.granted(findings, passing, &request, seen);
        } else if passing.is(ApiKey::Fetch) && part.has_error(ErrorCode::NONE) {
            self.leader(findings, epoch, (sender, seen.clone()));
            self.fetched(findings, passing, part, epoch, &request);
            if let Some(offset) = part.number(Field::HighWatermark).filter(|_| !passing.message.is_pipelined)
            {
                self.high_watermark(findings, link, sender, epoch, (offset, seen));
            }
        }
    }

    fn raise_last_epoch(&mut self, node: i32, now: LastEpoch) {
        if let Some(last) = self.last_epochs.get_mut(&node).filter(|last| last.0 < now.0) {
            *last = now;
        }
    }

    /// A request names the last epoch of its sender's log. The first is believed, since the log may be older than the proxies.
    fn check_last_epoch(&mut self, findings: &mut Findings, passing: &Passing<'_>, now: LastEpoch) {
        let node = passing.dialler;
        let (possible, shown) = self.last_epochs.entry(node).or_insert_with(|| now.clone());
        if passing.is(ApiKey::Vote) {
            findings.check_counted("kraft/vote/8", now.0 <= *possible, || {
                let what = format!(
                    "n{node} asks for a vote with a log that ends in epoch {}, and has neither led nor fetched in an epoch after {possible}",
                    now.0
                );
                (what, vec![shown.clone(), now.1.clone()])
            });
        }
        self.raise_last_epoch(node, now);
    }

    /// A log that ends in an epoch is longer than the one that its leader was elected with. Only that leader may name it without a record.
    fn check_epoch_start(
        &self,
        findings: &mut Findings,
        passing: &Passing<'_>,
        claim: Position,
        seen: &Seen,
    ) {
        let (node, (epoch, end)) = (passing.dialler, claim);
        let known = self.epochs.known.get(&epoch).filter(|_| self.epochs.is_remembered(epoch));
        if let Some(known) = known.filter(|_| passing.is(ApiKey::Vote))
            && let Some((leader, _)) = known.leader.as_ref().filter(|(leader, _)| *leader != node)
            && let Some((start, campaign)) = known.log_ends.get(leader)
        {
            findings.check("kraft/vote/8", end > *start, || {
                let what = format!(
                    "n{node} asks for a vote with a log that ends at offset {end} of epoch {epoch}, which n{leader} began at offset {start}"
                );
                (what, vec![campaign.clone(), seen.clone()])
            });
        }
    }

    fn show_epoch(&mut self, findings: &Findings, passing: &Passing<'_>, now: Shown) {
        if let Some(disk) = self.disk(findings, passing, passing.sender())
            && disk.epoch.as_ref().is_none_or(|(before, _)| *before < now.0)
        {
            disk.epoch = Some(now);
        }
    }

    /// The sender of a message votes for a candidate.
    fn vote(&mut self, findings: &mut Findings, passing: &Passing<'_>, epoch: i64, now: Shown<i32>) {
        let voter = passing.sender();
        let Some(known) = self.epochs.get(epoch) else { return };
        known.grants.insert((now.0, voter));
        if findings.has_same_disk(voter, passing.opened) {
            let first = known.votes.entry(voter).or_insert_with(|| now.clone());
            findings.check("kraft/vote/1", first.0 == now.0, || {
                let what = format!("n{voter} voted for n{} and for n{} in epoch {epoch}", first.0, now.0);
                let requests = [&first.1, &now.1].into_iter().filter_map(Seen::request);
                (what, requests.chain([first.1.clone(), now.1.clone()]).collect())
            });
        }
    }

    fn granted(&mut self, findings: &mut Findings, passing: &Passing<'_>, request: &Seen, response: Seen) {
        let (voter, candidate) = (passing.server, passing.dialler);
        let [asked] = request.message.parts.as_slice() else { return };
        let (Some(epoch), Some(offered)) = (asked.number(Field::Epoch), position(asked)) else { return };
        let is_pre_vote = request.message.common.is(Field::PreVote);
        if !is_pre_vote {
            self.vote(findings, passing, epoch, (candidate, response.clone()));
        }
        let Some(Disk { log: Some(((leader_epoch, own), shown)), diverged, .. }) =
            self.disk(findings, passing, voter)
        else {
            return;
        };
        // Only a later leader can have shortened its log. And a vote may be granted again after the candidate has won.
        let is_kept = *diverged <= Some(*leader_epoch) && shown.at() < request.at();
        if is_kept && (is_pre_vote || *leader_epoch < epoch) {
            let (clause, vote) =
                if is_pre_vote { ("kraft/prevote/3", "pre-vote") } else { ("kraft/vote/2", "vote") };
            findings.check_counted(clause, offered >= *own, || {
                let end = |(epoch, offset): Position| format!("offset {offset} of epoch {epoch}");
                let (offered, own) = (end(offered), end(*own));
                let what = format!("n{voter} granted a {vote} to n{candidate}, whose log ends at {offered}, after its own reached {own}");
                (what, shown.request().into_iter().chain([shown.clone(), request.clone(), response]).collect())
            });
        }
    }

    fn leader(&mut self, findings: &mut Findings, epoch: i64, now: Shown<i32>) {
        let (is_remembered, voters) = (self.epochs.is_remembered(epoch), self.voters.len());
        let Some(known) = self.epochs.get(epoch) else { return };
        if let Some(first) = known.leader.as_ref().filter(|_| is_remembered) {
            findings.check_leader("kraft/safety/1", first, &now, || format!("epoch {epoch}"));
        }
        // An election that began before the proxies did has no first request here.
        if known.leader.is_none() && known.grants.contains(&(now.0, now.0)) {
            let votes = known.grants.iter().filter(|(candidate, _)| *candidate == now.0).count();
            findings.check_counted("kraft/vote/5", 2 * votes > voters, || {
                let what =
                    format!("n{} leads epoch {epoch} with the votes of {votes} of {voters} voters", now.0);
                (what, known.votes.values().map(|(_, seen)| seen.clone()).chain([now.1.clone()]).collect())
            });
        }
        known.leader.get_or_insert(now);
    }

    /// Notes what a leader's response says of the follower's log.
    fn fetched(
        &mut self,
        findings: &Findings,
        passing: &Passing<'_>,
        part: &Fields,
        epoch: i64,
        request: &Seen,
    ) {
        let Some(disk) = self.disk(findings, passing, passing.dialler) else { return };
        if part.is(Field::Diverging) {
            disk.diverged = disk.diverged.max(Some(epoch));
        } else if let Some(position) = request.message.parts.first().and_then(position)
            && disk.log.as_ref().is_none_or(|(before, _)| *before < (epoch, position))
        {
            disk.log = Some(((epoch, position), passing.seen(Some(part))));
        }
    }

    fn high_watermark(
        &mut self,
        findings: &mut Findings,
        link: &mut Link,
        leader: i32,
        epoch: i64,
        now: Shown,
    ) {
        let mut last =
            link.high_watermark.take().filter(|(before, _)| *before == epoch).map(|(_, last)| last);
        let (offset, needed) = (now.0, self.voters.len() / 2);
        // Its first high watermark may be from an earlier epoch.
        if let Some((_, earlier)) = last.as_ref().filter(|(before, _)| *before < offset)
            && let Some(known) = self.epochs.get(epoch)
        {
            let reached = known.fetched.values().filter(|fetched| **fetched >= offset).count();
            findings.check_counted("kraft/commit/3", reached >= needed, || {
                let what = format!(
                    "n{leader} moved its high watermark to {offset} in epoch {epoch}, when {reached} followers had reached it and {needed} had to"
                );
                (what, now.1.request().into_iter().chain([earlier.clone(), now.1.clone()]).collect())
            });
        }
        findings.check_order("kraft/commit/4", &mut last, now, || {
            format!("n{leader}'s high watermark in epoch {epoch}")
        });
        link.high_watermark = last.map(|last| (epoch, last));
    }
}
