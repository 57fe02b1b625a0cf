//! Sends a follower whole snapshots (KIP-630). Then elects it, and fetches one that it has written itself.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_core::batch::{ControlRecord, Voter};
use highwater_core::controller::{BeginTransactionRecord, MetadataRecord};
use highwater_core::quorum::SnapshotId;
use highwater_log::disk::join;
use highwater_log::files::snapshot;
use tokio::time::{Instant, sleep};

use super::contents::{Contents, ids};
use super::followers::observer;
use super::image::{batch_at, normalized, without_directories};
use super::leaders::{FETCHES_SNAPSHOTS, Fetch, REPLICATES};
use super::listeners::Body;
use super::messages::LogEnd;
use super::others::{Attempt, Miss, Others, PROMPTLY, require};
use super::transactions::{NOT_SET, set};
use super::{FAR, Halt};
use crate::workload::{Nemesis, Reason, Requirement, files};

const IS_COMMITTED: Requirement = ("kraft/snapshot/2", "that a snapshot holds only what is committed");
const KEEPS_EPOCH: Requirement =
    ("kraft/snapshot/4", "that a log with nothing after its snapshot has that snapshot's epoch and end");
pub(super) const REPLACES: Requirement =
    ("kraft/snapshot/5", "that an installed snapshot replaces a follower's log, metadata and voters");
const KEEPS_VOTERS: Requirement =
    ("kraft/voters/7", "that a snapshot holds the last voter set below its end");
const KEEPS_METADATA: Requirement =
    ("controller/log/2", "that the records of a controller's snapshot reproduce its metadata");

/// Values for [`set`].
const IN_SNAPSHOT: &str = "900000000011";
const IN_LOG: &str = "900000000012";
const DISCARDED: &str = "900000000013";

/// The end of the first snapshot. The log soon needs more than 32 bits for its offsets, and so do broker epochs.
const LARGE_OFFSET: i64 = (1 << 32) - 20;

/// The parts of a snapshot end within its batches. No drawn limit is smaller.
pub(super) const PART: usize = 701;

/// So many records make a snapshot due, if the drawn threshold is small.
pub(super) const PADDING: usize = 150;

/// Time to write such a snapshot.
pub(super) const WRITING: Duration = Duration::from_millis(300);

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    others.step(nemesis, REPLACES, "replace its metadata with a snapshot", Others::replace_metadata).await?;
    others.step(nemesis, KEEPS_EPOCH, "vote and campaign with only a snapshot", Others::compare_logs).await?;
    others.step(nemesis, FETCHES_SNAPSHOTS, "compare logs with its own", Others::place_logs).await?;
    let mut id =
        others.step(nemesis, REPLACES, "replace a longer log with a snapshot", Others::replace_log).await?;
    // The clusters share the two moments of a crash out.
    let folder = nemesis.files(others.cluster.node).and_then(|it| files::metadata_folder(&*it));
    if let Some(folder) = folder.filter(|_| !others.cluster.voters.is_empty()) {
        id = interrupt_installation(others, nemesis, &folder).await?;
    }
    others.restart(nemesis)?;
    let has_kept = async |others: &mut Others| {
        let fetch = others.lead(0).await?;
        others.require_log(REPLACES, fetch.log, id, "a snapshot and a crash")?;
        others.append(fetch, &[], id.1).await?;
        others.await_value(&[IN_SNAPSHOT]).await
    };
    others.step(nemesis, REPLACES, "load an installed snapshot after a crash", has_kept).await?;
    let is_own = others.step(nemesis, FETCHES_SNAPSHOTS, "serve its snapshot", Others::read_back).await?;
    let lack = (!is_own).then(|| Reason::needs("a controller that takes frequent snapshots"));
    others.client.shared.context.statuses.record_sequence("snapshot-of-played-metadata", lack);
    Ok(())
}

/// The node is killed with a whole snapshot that has not replaced its log yet. Returns the snapshot's id.
async fn interrupt_installation(
    others: &mut Others,
    nemesis: &mut Nemesis<'_, Op>,
    folder: &str,
) -> Result<LogEnd, Halt> {
    let prepare = async |others: &mut Others| {
        others.install(&[]).await?;
        others.outdate_tail().await.map(|(_, end)| end)
    };
    let end = others.step(nemesis, REPLICATES, "append records", prepare).await?;
    let (cluster, epoch) = (&others.cluster, others.epoch - 1);
    let path = join(folder, &snapshot::name(SnapshotId { end, epoch }));
    let bytes = cluster.snapshot(epoch, &cluster.voters, &[set(IN_SNAPSHOT)]);
    let what = "have a snapshot that is not installed yet";
    nemesis.kill_during(&[cluster.node], what, |it| it.create(&path, &bytes).map(|()| 1))?;
    Ok((epoch, end))
}

impl Others {
    /// One snapshot comes in the middle of a metadata transaction. The next lacks a setting that the node has.
    async fn replace_metadata(&mut self) -> Attempt {
        // An earlier attempt may have left a transaction open.
        self.install(&[]).await?;
        self.commit_records(&[BeginTransactionRecord { name: None }.into(), set(DISCARDED)]).await?;
        self.install(&[set(IN_SNAPSHOT)]).await?;
        self.await_value(&[IN_SNAPSHOT]).await?;
        self.commit_records(&[set(IN_LOG)]).await?;
        self.await_value(&[IN_LOG]).await?;
        self.install(&[]).await?;
        self.await_value(&[NOT_SET]).await.map(drop)
    }

    async fn commit_records(&mut self, records: &[MetadataRecord]) -> Attempt {
        let fetch = self.lead_and_append().await?;
        let end = fetch.log.1 + records.len() as i64;
        self.append_records(fetch, records, end).await.map(drop)
    }

    async fn compare_logs(&mut self) -> Attempt {
        let (epoch, end) = self.install(&[]).await?.log;
        let has = format!("a snapshot up to offset {end} of epoch {epoch}");
        for (log, is_granted) in [((epoch, end - 1), false), ((epoch - 1, FAR), false), ((epoch, end), true)]
        {
            self.enter_epoch(None);
            let reply = self.tell(self.cluster.vote(self.cluster.followers[0], self.epoch, log)).await?;
            let asked = Body::Vote { pre_vote: false, log };
            let text = format!("has {has}, and responded to {asked} with {reply}");
            require(KEEPS_EPOCH, reply.is_granted == is_granted, text)?;
        }
        let (expected, requests) = (
            Body::Vote { pre_vote: false, log: (epoch, end) },
            self.candidacy(&self.cluster.majority()).await?,
        );
        let found = &requests[0].body;
        require(KEEPS_EPOCH, *found == expected, format!("has {has}, and sent {found}"))
    }

    /// The snapshot ends in the middle of an uncommitted tail of another epoch. Returns its id.
    async fn replace_log(&mut self) -> Attempt<LogEnd> {
        let ((fetch, end), voters) = (self.outdate_tail().await?, self.cluster.voters.clone());
        Ok(self.send_snapshot(fetch, end, &voters, &[set(IN_SNAPSHOT)]).await?.log)
    }

    /// Returns the first fetch at a new leader, and an offset within the tail that its predecessor has left.
    async fn outdate_tail(&mut self) -> Attempt<(Fetch, i64)> {
        let fetch = self.lead_and_append().await?;
        let end = fetch.log.1;
        self.append_records(fetch, &[set(DISCARDED)], -1).await?;
        Ok((self.lead(1).await?, end))
    }

    /// The leader's log has two records between its snapshot and its own epoch. A replica that differs from
    /// the snapshot must fetch it, and any other must only truncate.
    async fn place_logs(&mut self) -> Attempt {
        let id @ (first, start) = self.install(&[]).await?.log;
        let tail @ (second, end) = self.elect().await?.0;
        for (log, referral, diverging) in [
            ((first, start - 1), Some(id), None),
            ((first - 1, start), Some(id), None),
            ((first - 1, start + 1), Some(id), None),
            ((second, start), Some(id), None),
            (id, None, None),
            ((second, start + 1), None, None),
            ((first, start + 1), None, Some(id)),
            ((first + 1, start + 1), None, Some(id)),
            ((second, end + 1), None, Some(tail)),
            ((second + 1, start + 1), None, Some(tail)),
        ] {
            let it = self.fetch_as(observer(0), log).await?;
            let (named, last) = (it.snapshot_id, it.diverging_epoch);
            let found = [(named.epoch, named.end_offset), (last.epoch, last.end_offset)]
                .map(|it| (it.1 >= 0).then_some(it));
            let expected = [referral, diverging];
            let text = format!(
                "gave a log up to offset {} of epoch {} the snapshot and the diverging epoch {found:?}, \
                 instead of {expected:?}",
                log.1, log.0
            );
            require(FETCHES_SNAPSHOTS, found == expected, text)?;
        }
        Ok(())
    }

    /// A snapshot becomes due while a setting and a voter set are not committed. Returns whether the node has taken it.
    async fn read_back(&mut self) -> Attempt<bool> {
        let fetch = self.install(&[]).await?;
        let installed = fetch.log;
        let (mut fetch, old) = (self.append(fetch, &[self.epoch], -1).await?, self.cluster.old_records());
        for (level, records) in &old {
            let end = (fetch.log.0, fetch.log.1 + records.len() as i64);
            fetch.request.respond(self.with_records(batch_at(*level, fetch.log, records)));
            fetch = self.fetch_from(REPLICATES, end, &format!("records of metadata.version {level}")).await?;
        }
        let [written, kept] = self.cluster.rare_records().map(|all| [all, vec![set(IN_LOG)]].concat());
        let fetch = self.append_records(fetch, &written, -1).await?;
        let with_setting = fetch.log;
        let committed = self.append(fetch, &[self.epoch; PADDING], -1).await?.log;
        let voters = self.cluster.voters.clone();
        let mut fetch = self.lead_and_append().await?;
        if !voters.is_empty() {
            fetch = self.append_voters(fetch, &self.with_other_majority()).await?;
        }
        let fetch = self.append_records(fetch, &[set(DISCARDED)], committed.1 - 1).await?;
        // Some count the appended bytes towards a snapshot, and not the applied ones.
        self.append(fetch, &[self.epoch; PADDING], committed.1).await?;
        self.await_value(&[IN_LOG]).await?;
        sleep(WRITING).await;
        self.lead_from(committed).await?;
        self.elect().await?;

        let (id, found) = self.download().await?;
        let has = format!("serves a snapshot up to offset {} of epoch {}", id.1, id.0);
        let text = format!("{has}, with records from beyond its high watermark {}", committed.1);
        require(IS_COMMITTED, id.1 <= committed.1 && !found.metadata.contains(&set(DISCARDED)), text)?;
        let epoch = if id.1 > installed.1 { committed.0 } else { installed.0 };
        require(KEEPS_EPOCH, id.0 == epoch, format!("{has}, whose last record is of epoch {epoch}"))?;
        let (listed, expected) = (found.voters().unwrap_or_default(), ids(&voters));
        require(
            KEEPS_VOTERS,
            listed == expected,
            format!("{has} with the voters {listed:?}, not {expected:?}"),
        )?;
        let found = Vec::from_iter(found.metadata.into_iter().map(normalized));
        let expected =
            self.cluster.image().into_iter().chain(kept.into_iter().filter(|_| id.1 >= with_setting.1));
        for record in expected.map(normalized) {
            require(KEEPS_METADATA, found.contains(&record), format!("{has} that lacks {record:?}"))?;
        }
        let found = Vec::from_iter(found.into_iter().map(without_directories));
        for (level, records) in old.into_iter().filter(|_| id.1 >= with_setting.1) {
            for record in records.map(normalized).map(without_directories) {
                let text = format!("{has} that lacks a record from metadata.version {level}: {record:?}");
                require(KEEPS_METADATA, found.contains(&record), text)?;
            }
        }
        Ok(id != installed)
    }

    /// Fetches the snapshot that an empty log is referred to.
    async fn download(&mut self) -> Attempt<(LogEnd, Contents)> {
        let named = self.fetch_as(observer(0), (0, 0)).await?.snapshot_id;
        let (id, began, mut bytes) = ((named.epoch, named.end_offset), Instant::now(), Vec::new());
        require(FETCHES_SNAPSHOTS, id.1 > 0, "names no snapshot to a replica from before its log's start")?;
        loop {
            let mut request = self.cluster.fetch_snapshot(observer(0), self.epoch, id);
            (request.max_bytes, request.topics[0].partitions[0].position) = (PART as i32, bytes.len() as i64);
            let reply = self.tell(request).await?;
            bytes.extend(reply.fetched.records.unwrap_or_default());
            if bytes.len() as i64 >= reply.snapshot_bytes {
                break;
            }
            if began.elapsed() > PROMPTLY || bytes.len() > 1000 * PART {
                return Err(Miss::Late(format!("its snapshot has not ended after {} bytes", bytes.len())));
            }
        }
        for position in [-1, bytes.len() as i64 + 1] {
            let mut request = self.cluster.fetch_snapshot(observer(0), self.epoch, id);
            request.topics[0].partitions[0].position = position;
            let is_served = self.ask(request).await.is_ok_and(|reply| reply.code == 0);
            require(
                FETCHES_SNAPSHOTS,
                !is_served,
                format!("serves byte {position} of a snapshot with {}", bytes.len()),
            )?;
        }
        let mut contents = Contents::default();
        contents.read(&bytes, |error| {
            Miss::Wrong(FETCHES_SNAPSHOTS, format!("serves an invalid snapshot: {error}"))
        })?;
        let is_whole = matches!(
            contents.control[..],
            [ControlRecord::SnapshotHeader { .. }, .., ControlRecord::SnapshotFooter]
        );
        require(FETCHES_SNAPSHOTS, is_whole, "serves a snapshot without its header or footer")
            .map(|()| (id, contents))
    }

    /// Gives the node the played metadata with `more`, and its real voters, whatever it had before.
    pub(super) async fn install(&mut self, more: &[MetadataRecord]) -> Attempt<Fetch> {
        self.install_with(&self.cluster.voters.clone(), more).await
    }

    /// The leader is a voter that no sequence removes.
    pub(super) async fn install_with(&mut self, voters: &[Voter], more: &[MetadataRecord]) -> Attempt<Fetch> {
        self.log_ends.clear();
        let fetch = self.lead(1).await?;
        self.send_snapshot(fetch, LARGE_OFFSET.max(self.longest_log + 10), voters, more).await
    }

    /// Its epoch is neither the leader's nor one that the node has.
    async fn send_snapshot(
        &mut self,
        fetch: Fetch,
        end: i64,
        voters: &[Voter],
        more: &[MetadataRecord],
    ) -> Attempt<Fetch> {
        let id = (self.epoch - 1, end);
        let bytes = self.cluster.snapshot(id.0, voters, more);
        self.send_parts(fetch, id, bytes.chunks(PART), bytes.len(), Duration::ZERO).await?;
        self.fetch_from(REPLACES, id, "a whole snapshot").await
    }
}
