//! Reads the payloads of responses: records, and chunks of snapshots.
//!
//! If a read is left to another thread, its response waits. To the follower that is a delayed message.

use bytes::Bytes;
use highwater_core::Token;
use highwater_core::quorum::{FetchResponse, FetchSnapshotResponse, QuorumError, Response};
use highwater_log::disk::{Disk, QueuedRead};
use highwater_log::files::snapshot::SnapshotReader;
use highwater_log::{LogError, LogRead, METADATA, ReadState, records};

use super::{OwnerAction, QuorumLog};
use crate::config::Fatal;

/// A response whose payload is being read.
#[derive(Debug)]
pub(super) enum Unread {
    Records(FetchResponse, LogRead<Bytes>),
    Chunk(QueuedRead<(FetchSnapshotResponse, Bytes)>),
}

impl<D: Disk> QuorumLog<D> {
    /// Outputs a response with its payload, or queues the read of that.
    pub(super) fn reply(&mut self, token: Token, response: Response) -> Result<(), Fatal> {
        let (response, bytes) = match response {
            Response::Fetch(fetch) if !fetch.records.is_empty() => {
                let (from, to) = (fetch.records[0].base, fetch.records[fetch.records.len() - 1].end);
                let bytes_max = self.settings.fetch_bytes_max as usize;
                let Some(bytes) = self.log.try_read(from, to, bytes_max)? else {
                    self.unread
                        .push((token, Unread::Records(fetch, self.log.queue_read(from, to, bytes_max))));
                    return Ok(());
                };
                with_records(fetch, bytes)
            }
            Response::FetchSnapshot(chunk) if chunk.error.is_none() => {
                let bytes_max = self.settings.snapshot_part_bytes as usize;
                let read = move |disk: &D| read_chunk(disk, chunk, bytes_max);
                if self.disk.queues_reads() {
                    self.unread.push((token, Unread::Chunk(QueuedRead::begin(&self.disk, METADATA, read))));
                    return Ok(());
                }
                let (chunk, bytes) = read(&self.disk)?;
                (Response::FetchSnapshot(chunk), bytes)
            }
            response => (response, Bytes::new()),
        };
        self.left.push_back(OwnerAction::Reply(token, response, bytes));
        Ok(())
    }

    /// Outputs the responses whose queued reads have run.
    ///
    /// # Errors
    /// If one of those has failed.
    pub fn resume_replies(&mut self) -> Result<(), Fatal> {
        for (token, unread) in std::mem::take(&mut self.unread) {
            let read = match &unread {
                Unread::Records(fetch, read) => match read.state(&self.log)? {
                    ReadState::Running => None,
                    ReadState::Done(bytes) => Some(with_records(fetch.clone(), bytes.clone())),
                    // The follower fetches again, and learns what became of the records.
                    _ => Some(with_records(fetch.clone(), Bytes::new())),
                },
                Unread::Chunk(read) => {
                    read.result()?.cloned().map(|(chunk, bytes)| (Response::FetchSnapshot(chunk), bytes))
                }
            };
            match read {
                Some((response, bytes)) => self.left.push_back(OwnerAction::Reply(token, response, bytes)),
                None => self.unread.push((token, unread)),
            }
        }
        Ok(())
    }

    /// Cancels the queued read for a request whose sender no longer waits.
    pub fn forget_reply(&mut self, token: Token) {
        self.unread.retain(|(waiting, _)| *waiting != token);
    }
}

/// Adjusts a response to match what was read.
fn with_records(mut fetch: FetchResponse, bytes: Bytes) -> (Response, Bytes) {
    records::cut(&mut fetch.records, records::end(&bytes).unwrap_or(i64::MIN));
    (Response::Fetch(fetch), bytes)
}

fn read_chunk<D: Disk>(
    disk: &D,
    mut chunk: FetchSnapshotResponse,
    bytes_max: usize,
) -> Result<(FetchSnapshotResponse, Bytes), LogError> {
    let Some(reader) = SnapshotReader::open(disk, METADATA, chunk.snapshot)? else {
        chunk.error = Some(QuorumError::SnapshotNotFound);
        return Ok((chunk, Bytes::new()));
    };
    chunk.size = reader.size();
    if chunk.position > chunk.size {
        chunk.error = Some(QuorumError::PositionOutOfRange);
        return Ok((chunk, Bytes::new()));
    }
    let bytes = reader.read_at(chunk.position, bytes_max)?;
    chunk.length = bytes.len() as u64;
    Ok((chunk, bytes.into()))
}
