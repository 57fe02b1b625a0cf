//! Leads a voter whose peers are dead. Each of its fetches shows what the last response has done to its log.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_core::NodeId;
use highwater_core::batch::{ControlRecord, control_batch};
use highwater_core::controller::{MetadataRecord, NoOpRecord};
use highwater_core::quorum::ReplicaKey;
use highwater_wire::messages::fetch::response::{EpochEndOffset, SnapshotId};
use highwater_wire::{ErrorCode, Uuid};
use tokio::time::sleep;

use super::Halt;
use super::candidates::ADOPTS_EPOCH;
use super::listeners::{Body, Request};
use super::messages::{LogEnd, Reply};
use super::others::{Attempt, Miss, Others, QUIET, require};
use crate::client::now;
use crate::workload::{Nemesis, Requirement};

pub(super) const REPLICATES: Requirement = (
    "kraft/fetch/3",
    "that a follower appends its leader's batches, and truncates to where their logs diverge",
);
const CORRELATES: Requirement =
    ("kraft/fetch/4", "that a follower accepts only the response to its outstanding fetch");
const DROPS_LATER_EPOCHS: Requirement =
    ("kraft/fetch/6", "that a follower drops the batches of a later epoch than that of its fetch");
const COMMITS_VERIFIED: Requirement =
    ("kraft/commit/5", "that a follower takes a high watermark only as far as its log is verified");
pub(super) const FLUSHES: Requirement =
    ("kraft/flush/1", "that a follower flushes records before it acknowledges them");
pub(super) const FETCHES_SNAPSHOTS: Requirement =
    ("kraft/snapshot/1", "that a follower fetches the snapshot that its leader names, part by part");

/// How far a leader's log is ahead, where the follower never gets to its end.
const AHEAD: i64 = 1000;

/// A fetch that waits for its response.
pub(super) struct Fetch {
    pub(super) request: Request,
    pub(super) log: LogEnd,
    high_watermark: Option<i64>,
}

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.step(nemesis, REPLICATES, "append whole batches", Others::send_batches).await?;
    others.step(nemesis, CORRELATES, "ignore deposed leaders", Others::respond_late).await?;
    others.step(nemesis, ADOPTS_EPOCH, "follow the leader that an error names", Others::redirect).await?;
    others
        .step(nemesis, FETCHES_SNAPSHOTS, "give up snapshots that are gone", Others::abandon_snapshots)
        .await?;
    let log = others.step(nemesis, REPLICATES, "truncate its log in steps", Others::diverge).await?;
    others.restart(nemesis)?;
    let has_kept = async |others: &mut Others| {
        let fetch = others.lead(0).await?;
        others.require_log(FLUSHES, fetch.log, log, "a crash")
    };
    others.step(nemesis, FLUSHES, "fetch after a crash", has_kept).await
}

impl Others {
    /// A response may end within a batch. A leader that is deposed while it sends one may send its successor's batches.
    async fn send_batches(&mut self) -> Attempt {
        let fetch = self.lead(0).await?;
        let epoch = self.epoch;
        let (mut records, log) = self.batches(fetch.log, &[epoch - 1, epoch - 1, epoch]);
        let (next, _) = self.batches(log, &[epoch]);
        records.extend(&next[..next.len() - 1]);
        fetch.request.respond(self.with_records(records));
        let fetch = self.fetch_from(REPLICATES, log, "three batches and a part of another").await?;

        let (records, _) = self.batches(log, &[epoch, epoch + 1, epoch + 1]);
        fetch.request.respond(self.with_records(records));
        self.fetch_from(DROPS_LATER_EPOCHS, (epoch, log.1 + 1), "one batch of its epoch and two of the next")
            .await
            .map(drop)
    }

    /// The successor is another voter, and then the same one.
    async fn respond_late(&mut self) -> Attempt {
        let mut fetch = self.lead_and_append().await?;
        let log = fetch.log;
        for (successor, truncates) in [(1, false), (0, true), (0, false), (0, true)] {
            let (after, late) = match truncates {
                true => ("a deposed leader's diverging epoch", self.diverging((log.0, log.1 - 1))),
                false => {
                    ("a deposed leader's records", self.with_records(self.batches(log, &[self.epoch]).0))
                }
            };
            self.announce(successor).await?;
            fetch.request.respond(late);
            sleep(QUIET).await;
            // No fetch of the new epoch is older than this log.
            self.log_ends.clear();
            self.fetch_from(CORRELATES, log, after).await?.request.respond(self.reply(ErrorCode::NONE));
            fetch = self.fetch_from(CORRELATES, log, after).await?;
        }
        Ok(())
    }

    /// Both announcements are lost. The second leader is elected only after the fetch was refused, so the node must ask for it.
    async fn redirect(&mut self) -> Attempt {
        let fetch = self.lead(0).await?;
        self.enter_epoch(Some(self.cluster.followers[1]));
        self.refuse(fetch.request);
        self.await_adoption("a fenced fetch").await?;
        let fetch = self.fetch().await?;
        self.enter_epoch(None);
        self.refuse(fetch.request);
        self.await_adoption("a fenced fetch").await?;
        let request = self.next("request while it knew no leader", |_| true).await?;
        self.leader = self.cluster.followers.iter().copied().find(|it| it.id != request.to);
        self.refuse(request);
        self.await_adoption("a response that names the leader").await
    }

    /// The leader deletes the first snapshot, and is deposed during the second.
    async fn abandon_snapshots(&mut self) -> Attempt {
        let mut fetch = self.lead(0).await?;
        let log = fetch.log;
        for (end_offset, is_deposed) in [(log.1 + AHEAD, false), (log.1 + 2 * AHEAD, true)] {
            let (id, bytes) = ((self.epoch, end_offset), self.cluster.snapshot(self.epoch, &[], &[]));
            let start = &bytes[..100];
            self.send_parts(fetch, id, start.chunks(50), bytes.len(), Duration::ZERO).await?;
            let request = self.fetch_of_snapshot(id, start.len() as i64).await?;
            if is_deposed {
                self.enter_epoch(Some(self.cluster.followers[1]));
                self.refuse(request);
            } else {
                request.respond(self.reply(ErrorCode::SNAPSHOT_NOT_FOUND));
            }
            fetch = self.fetch_from(FETCHES_SNAPSHOTS, log, "a part of a snapshot").await?;
            // The referral has a high watermark, but verifies nothing.
            fetch.require_committed_within(log.1 - 1)?;
        }
        Ok(())
    }

    /// Refers a fetch to a snapshot of this size, and sends these parts of it, each after the delay.
    pub(super) async fn send_parts(
        &mut self,
        fetch: Fetch,
        id: LogEnd,
        parts: impl Iterator<Item = &[u8]>,
        size: usize,
        delay: Duration,
    ) -> Attempt {
        let (mut reply, mut position) = (self.reply(ErrorCode::NONE).committing(id.1), 0);
        reply.fetched.snapshot_id = SnapshotId { end_offset: id.1, epoch: id.0 };
        fetch.request.respond(reply);
        for part in parts {
            let reply = Reply { snapshot_bytes: size as i64, ..self.with_records(part.to_vec()) };
            let request = self.fetch_of_snapshot(id, position).await?;
            sleep(delay).await;
            request.respond(reply);
            position += part.len() as i64;
        }
        Ok(())
    }

    /// The follower gets two batches each of four epochs. Returns the end of the log that it has acknowledged at last.
    async fn diverge(&mut self) -> Attempt<LogEnd> {
        let fetch = self.lead(0).await?;
        let (base, [a, b, c, d]) = (fetch.log.1, [6, 4, 2, 0].map(|back| self.epoch - back));
        self.append(fetch, &[a, a, b, b, c, c, d, d], -1).await?;

        let fetch = self.lead(1).await?;
        fetch.request.respond(self.diverging((c, base + 7)));
        self.fetch_from(REPLICATES, (c, base + 6), "a diverging epoch that is longer at the leader").await?;

        // This leader has one batch of the first epoch, and then a long epoch that the follower has missed.
        let mut fetch = self.lead(0).await?;
        let steps = [
            ((b + 1, base + AHEAD - 1), (b, base + 4), "a diverging epoch that it lacks"),
            ((a, base + 1), (a, base + 1), "a diverging epoch that is shorter at the leader"),
        ];
        for (diverging, log, after) in steps {
            fetch.request.respond(self.diverging(diverging).committing(base + AHEAD));
            fetch = self.fetch_from(REPLICATES, log, after).await?;
            fetch.require_committed_within(base + 1)?;
        }
        // These offsets were flushed before the truncation.
        let fetch = self.append(fetch, &[b + 1, b + 1], base + AHEAD).await?;
        fetch.require_committed_within(fetch.log.1).map(|()| fetch.log)
    }

    /// Leaves the node with a tail that is not committed.
    pub(super) async fn lead_and_append(&mut self) -> Attempt<Fetch> {
        let fetch = self.lead(0).await?;
        self.append(fetch, &[self.epoch; 2], -1).await
    }

    pub(super) async fn announce(&mut self, place: usize) -> Attempt {
        let leader = self.cluster.followers[place];
        self.enter_epoch(Some(leader));
        self.tell(self.cluster.begin(leader, self.epoch)).await.map(drop)
    }

    /// The voter at this place begins an epoch. That must not change the log.
    pub(super) async fn lead(&mut self, place: usize) -> Attempt<Fetch> {
        self.announce(place).await?;
        if let Some(log) = self.log_ends.last() {
            return self.fetch_from(REPLICATES, *log, "an election").await;
        }
        self.fetch().await
    }

    /// A new leader truncates what the node has after `base`, which must be the end of an epoch.
    pub(super) async fn lead_from(&mut self, base: LogEnd) -> Attempt<Fetch> {
        let fetch = self.lead(0).await?;
        if fetch.log == base {
            return Ok(fetch);
        }
        fetch.request.respond(self.diverging(base));
        self.fetch_from(REPLICATES, base, "a diverging epoch").await
    }

    pub(super) async fn append(
        &mut self,
        fetch: Fetch,
        epochs: &[i32],
        high_watermark: i64,
    ) -> Attempt<Fetch> {
        let (records, log) = self.batches(fetch.log, epochs);
        fetch.request.respond(self.with_records(records).committing(high_watermark));
        self.fetch_from(REPLICATES, log, &format!("{} batches", epochs.len())).await
    }

    /// Sends one batch of the log's last epoch.
    pub(super) async fn append_records(
        &mut self,
        fetch: Fetch,
        records: &[MetadataRecord],
        high_watermark: i64,
    ) -> Attempt<Fetch> {
        let (epoch, end) = fetch.log;
        fetch
            .request
            .respond(self.with_records(self.cluster.batch_of(fetch.log, records)).committing(high_watermark));
        self.fetch_from(REPLICATES, (epoch, end + records.len() as i64), "a batch").await
    }

    /// The node's next request to its leader, which must be a fetch.
    async fn fetch(&mut self) -> Attempt<Fetch> {
        let mut request = self.next_at_leader().await?;
        let Body::Fetch { log, high_watermark } = request.body else {
            let why = format!("it sent {} to its leader, instead of a fetch", request.body);
            self.refuse(request);
            return Err(Miss::Late(why));
        };
        // If Kafka fetches right after a connection was closed, the fetch may stay unsent until it times out.
        request.fallback = Some(self.reply(ErrorCode::NONE));
        let text = format!("sent {} to the leader of epoch {}", request.body, self.epoch);
        require(DROPS_LATER_EPOCHS, log.0 <= self.epoch, &text)?;
        require(REPLICATES, (0..super::FAR).contains(&log.1), text)?;
        self.log_ends.push(log);
        self.longest_log = self.longest_log.max(log.1);
        Ok(Fetch { request, log, high_watermark: Some(high_watermark).filter(|it| *it < i64::MAX) })
    }

    pub(super) async fn fetch_from(
        &mut self,
        requirement: Requirement,
        log: LogEnd,
        after: &str,
    ) -> Attempt<Fetch> {
        let fetch = self.fetch().await?;
        self.require_log(requirement, fetch.log, log, after).map(|()| fetch)
    }

    async fn fetch_of_snapshot(&mut self, snapshot: LogEnd, position: i64) -> Attempt<Request> {
        let (request, expected) = (self.next_at_leader().await?, Body::FetchSnapshot { snapshot, position });
        match request.body == expected {
            true => Ok(request),
            false => Err(Miss::Late(format!("it sent {}, instead of {expected}", request.body))),
        }
    }

    async fn next_at_leader(&mut self) -> Attempt<Request> {
        let leader = self.leader.map(|it| it.id);
        self.next("request to its leader", |it| Some(it.to) == leader).await
    }

    /// `found` is from the last fetch.
    pub(super) fn require_log(
        &self,
        requirement: Requirement,
        found: LogEnd,
        expected: LogEnd,
        after: &str,
    ) -> Attempt {
        let text = format!(
            "fetched from offset {} of epoch {} after {after}, instead of offset {} of epoch {}",
            found.1, found.0, expected.1, expected.0
        );
        match found != expected && self.log_ends.iter().rev().skip(1).any(|earlier| *earlier == found) {
            true => Err(Miss::Late(format!("it {text}"))),
            false => require(requirement, found == expected, text),
        }
    }

    pub(super) fn with_records(&self, records: Vec<u8>) -> Reply {
        let mut reply = self.reply(ErrorCode::NONE);
        reply.fetched.records = Some(records.into());
        reply
    }

    fn diverging(&self, (epoch, end_offset): LogEnd) -> Reply {
        let mut reply = self.reply(ErrorCode::NONE);
        reply.fetched.diverging_epoch = EpochEndOffset { epoch, end_offset };
        reply
    }

    /// Continues a log with one record for each of these epochs, and returns its new end. No record changes the metadata.
    pub(super) fn batches(&self, mut log: LogEnd, epochs: &[i32]) -> (Vec<u8>, LogEnd) {
        let all = self.cluster.followers.iter().chain([&self.cluster.leader]);
        let voters = Vec::from_iter(all.map(|it| ReplicaKey { id: NodeId(it.id), directory: Uuid::ZERO }));
        let leader = self.leader.map_or(voters[0].id, |it| NodeId(it.id));
        let change = [ControlRecord::LeaderChange { version: 0, leader, granting: voters.clone(), voters }];
        let mut records = Vec::new();
        for &epoch in epochs {
            if epoch == log.0 {
                records.extend(self.cluster.batch_of(log, &[NoOpRecord {}.into()]));
            } else {
                records.extend(control_batch(log.1, epoch, now(), &change));
            }
            log = (epoch, log.1 + 1);
        }
        (records, log)
    }
}

impl Fetch {
    fn require_committed_within(&self, verified: i64) -> Attempt {
        let found = self.high_watermark.unwrap_or(-1);
        let text = format!(
            "has the high watermark {found}, while its log matches its leader's only below offset {verified}"
        );
        require(COMMITS_VERIFIED, found <= verified, text)
    }
}
