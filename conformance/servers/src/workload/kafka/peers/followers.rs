//! Fetches from a leader whose followers are dead, so that the suite decides what it may commit.

use std::time::Duration;

use highwater_wire::messages::FetchRequest;
use highwater_wire::messages::fetch::response::PartitionData as Fetched;
use highwater_wire::{ErrorCode, Uuid};
use tokio::time::Instant;

use super::messages::{QuorumRequest, Replica};
use super::{FAR, Halt, PATIENCE, Peers, is_unencoded, played_uuid};
use crate::probe::OBSERVER;
use crate::workload::deadline::POLL;
use crate::workload::{Reason, Requirement};

pub(super) const COMMITS: Requirement =
    ("kraft/commit/3", "that a leader commits what a majority of the voters has, and no more");
const KEEPS_COMMITS: Requirement = ("kraft/commit/4", "that a leader's high watermark never decreases");
const VALIDATES: Requirement = ("kraft/fetch/1", "that only a valid fetch acknowledges its offset");
pub(super) const FENCES: Requirement = ("kraft/fetch/2", "that only the leader of a fetch's epoch serves it");
const DIVERGES: Requirement = ("kraft/fetch/3", "that a leader tells a follower where their logs diverge");
const REFUSES_INVALID: Requirement = ("kraft/fetch/5", "that an invalid fetch is rejected");
pub(super) const PARKS: Requirement =
    ("kraft/fetch/7", "that a leader parks a fetch when it has nothing to send");
const IGNORES_OBSERVERS: Requirement = ("kraft/observers/1", "that only voters count towards a majority");
const KNOWS_DIRECTORIES: Requirement =
    ("kraft/voters/8", "that only fetches from a voter's own directory count");

/// The id of a broker whose registration is the record to commit.
pub(super) const NEW_BROKER: i32 = 8_999;

const WAIT: Duration = Duration::from_millis(100);

pub(super) fn observer(number: i32) -> Replica {
    Replica { id: OBSERVER - number, directory: Uuid::ZERO }
}

impl Peers<'_, '_> {
    /// Keeps `committed` at the leader's high watermark, also if it resigns before the end.
    pub(super) async fn play_followers(&mut self, committed: &mut Option<i64>) -> Result<(), Halt> {
        let (epoch, followers) = (self.cluster.epoch, self.cluster.followers.clone());
        let majority = &self.cluster.majority();
        // No real follower has anything beyond this.
        let (base, high_watermark) = self.offsets().await?;
        *committed = Some(high_watermark).filter(|offset| *offset > 0);

        let (mut broker, node, request) =
            (self.client.peer(), self.cluster.node, self.cluster.registration(NEW_BROKER));
        let registration = tokio::spawn(async move { broker.ask(node, request, i16::MAX, PATIENCE).await });
        let (end, _) = self.fetch_until(majority, base, "append a record", |(end, _)| end > base).await?;

        self.fetch_in_vain(end).await?;
        self.fetch_all(&majority[1..], end).await?;
        self.wait_at_end().await?;
        self.require_uncommitted(COMMITS, "a minority", end).await?;
        if registration.is_finished() {
            let is_confirmed = matches!(registration.await, Ok(Ok(response)) if response.error_code == 0);
            self.require(COMMITS, !is_confirmed, "confirmed a registration that no other voter has")?;
        }

        let (_, found) =
            self.fetch_until(majority, end, "commit a record", |(_, found)| found >= end).await?;
        let text = format!(
            "has the high watermark {found} in epoch {epoch}, after a majority fetched from offset {end}"
        );
        self.require(COMMITS, found == end, &text)?;
        *committed = Some(end);
        self.fetch_all(&followers, base).await?;
        let (_, found) = self.offsets().await?;
        self.require(KEEPS_COMMITS, found == end, &format!("moved its high watermark from {end} to {found}"))
    }

    /// Every voter sends each kind of fetch that must not count.
    async fn fetch_in_vain(&mut self, end: i64) -> Result<(), Halt> {
        let (epoch, followers) = (self.cluster.epoch, self.cluster.followers.clone());
        let refused = [
            (FENCES, "an earlier epoch", epoch - 1, (epoch - 1, end), ErrorCode::FENCED_LEADER_EPOCH),
            (FENCES, "a replica that knows no epoch yet", 0, (0, 0), ErrorCode::FENCED_LEADER_EPOCH),
            (FENCES, "a later epoch", epoch + 1, (epoch, end), ErrorCode::UNKNOWN_LEADER_EPOCH),
            (
                REFUSES_INVALID,
                "a log from a later epoch",
                epoch,
                (epoch + 1, end),
                ErrorCode::INVALID_REQUEST,
            ),
            (REFUSES_INVALID, "a negative offset", epoch, (epoch, -1), ErrorCode::INVALID_REQUEST),
            (REFUSES_INVALID, "records without an epoch", epoch, (-1, end), ErrorCode::INVALID_REQUEST),
            (REFUSES_INVALID, "a negative last epoch", epoch, (-2, 0), ErrorCode::INVALID_REQUEST),
            (REFUSES_INVALID, "a negative epoch", -1, (-1, 0), ErrorCode::INVALID_REQUEST),
        ];
        for (requirement, what, epoch, log, code) in refused {
            for follower in &followers {
                self.leader_gives(requirement, what, self.cluster.fetch(*follower, epoch, log), code).await?;
            }
            self.require_uncommitted(VALIDATES, what, end).await?;
        }
        let snapshots = [
            ("an earlier epoch", epoch - 1, ErrorCode::FENCED_LEADER_EPOCH),
            ("a later epoch", epoch + 1, ErrorCode::UNKNOWN_LEADER_EPOCH),
            ("an unknown snapshot", epoch, ErrorCode::SNAPSHOT_NOT_FOUND),
        ];
        for (what, epoch, code) in snapshots {
            self.leader_gives(
                FENCES,
                what,
                self.cluster.fetch_snapshot(followers[0], epoch, (self.cluster.epoch, FAR)),
                code,
            )
            .await?;
        }

        // No record has epoch 0. At the log's start, only the snapshot can show that.
        let start = self.fetch(self.cluster.fetch(observer(0), epoch, (epoch, FAR))).await?.log_start_offset;
        let lack = (start <= 0).then(|| Reason::needs("a controller that has deleted the start of its log"));
        self.client.shared.context.statuses.record_sequence("fetch-at-log-start", lack);
        let at_start = [(0, start), (0, start + 1)].into_iter().filter(|_| start > 0);
        for log in [(epoch - 1, end), (epoch, FAR)].into_iter().chain(at_start) {
            for follower in &followers {
                let found = self.fetch(self.cluster.fetch(*follower, epoch, log)).await?;
                let (last, offset) = (found.diverging_epoch.epoch, found.diverging_epoch.end_offset);
                let diverges =
                    last <= log.0 && (0..log.1).contains(&offset) || found.snapshot_id.end_offset >= 0;
                let text = format!(
                    "lets a log that ends at offset {} of epoch {} diverge at offset {offset} of epoch {last}",
                    log.1, log.0
                );
                self.require(DIVERGES, diverges && found.records.is_none_or(|it| it.is_empty()), &text)?;
            }
            self.require_uncommitted(VALIDATES, "logs that diverge", end).await?;
        }

        self.fetch_all(&[0, 1, 2].map(observer), end).await?;
        self.require_uncommitted(IGNORES_OBSERVERS, "observers", end).await?;
        let with_directories = followers.iter().filter(|it| it.directory != Uuid::ZERO);
        let wiped: Vec<_> =
            with_directories.map(|it| Replica { directory: played_uuid(it.id), ..*it }).collect();
        self.fetch_all(&wiped, end).await?;
        self.require_uncommitted(KNOWS_DIRECTORIES, "voters with new disks", end).await
    }

    /// A slow machine only makes the wait longer.
    async fn wait_at_end(&mut self) -> Result<(), Halt> {
        let (epoch, before, began) = (self.cluster.epoch, self.offsets().await?, Instant::now());
        let request = self.cluster.fetch(observer(0), epoch, (epoch, before.0));
        self.fetch(FetchRequest { max_wait_ms: WAIT.as_millis() as i32, ..request }).await?;
        let has_waited = began.elapsed() >= WAIT / 2 || self.offsets().await? != before;
        self.require(PARKS, has_waited, "responded at once to a fetch from its log's end")
    }

    /// These voters fetch from an offset until the [offsets](Self::offsets) are as wanted.
    async fn fetch_until(
        &mut self,
        voters: &[Replica],
        offset: i64,
        what: &str,
        is_so: impl Fn((i64, i64)) -> bool,
    ) -> Result<(i64, i64), Halt> {
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            self.fetch_all(voters, offset).await?;
            let offsets = self.offsets().await?;
            if is_so(offsets) {
                return Ok(offsets);
            }
            self.nemesis.sleep(POLL).await?;
        }
        Err(Halt::LeftOut(format!("the controller was too slow to {what}")))
    }

    async fn require_uncommitted(
        &mut self,
        requirement: Requirement,
        what: &str,
        end: i64,
    ) -> Result<(), Halt> {
        let (_, found) = self.offsets().await?;
        self.require(
            requirement,
            found < end,
            &format!("moved its high watermark to {found} after fetches of {what}"),
        )
    }

    /// The log's end and the high watermark, which a longer log of the same epoch is told.
    async fn offsets(&mut self) -> Result<(i64, i64), Halt> {
        let epoch = self.cluster.epoch;
        let found = self.fetch(self.cluster.fetch(observer(0), epoch, (epoch, FAR))).await?;
        let end = found.diverging_epoch.end_offset;
        self.require(DIVERGES, end > 0, "does not tell a longer log where its epoch ends")?;
        Ok((end, found.high_watermark))
    }

    async fn fetch_all(&mut self, replicas: &[Replica], offset: i64) -> Result<(), Halt> {
        let epoch = self.cluster.epoch;
        for replica in replicas {
            self.fetch(self.cluster.fetch(*replica, epoch, (epoch, offset))).await?;
        }
        Ok(())
    }

    async fn fetch(&mut self, request: FetchRequest) -> Result<Fetched, Halt> {
        self.leader_gives(FENCES, "its own epoch", request, ErrorCode::NONE).await
    }

    async fn leader_gives<R: QuorumRequest>(
        &mut self,
        requirement: Requirement,
        what: &str,
        request: R,
        code: ErrorCode,
    ) -> Result<Fetched, Halt> {
        let reply = self.ask(request).await?;
        if reply.code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0 || reply.epoch > Some(self.cluster.epoch) {
            return Err(Halt::LeftOut("the controller resigned too soon".to_owned()));
        }
        let found = format!("responded to {:?} for {what} with {reply}, instead of {code}", R::API_KEY);
        self.require(requirement, reply.code == code.0 || is_unencoded::<R>(&reply), &found)
            .map(|()| reply.fetched)
    }
}
