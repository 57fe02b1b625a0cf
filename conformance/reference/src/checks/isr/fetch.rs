//! A replica's responses to Fetch, ListOffsets and OffsetForLeaderEpoch.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::partition::{PartitionError, PartitionFetch, PartitionFetched, Role};
use highwater_core::{EpochEnd, NO_EPOCH, NodeId, Offset};
use highwater_node::message::{EpochQuery, ListedOffset, OffsetAt, OffsetQuery};

use super::replica::{Located, ReplicaState};
use super::words::Words;

/// The sender of a fetch.
#[derive(Clone, Copy)]
pub(crate) enum Fetcher {
    Consumer,
    /// A consumer that may only read from the leader.
    ConsumerOfLeader,
    Debug,
    Follower {
        id: NodeId,
        broker_epoch: i64,
        /// Its newest broker epoch that the replica knows from metadata or from fetches, or -1.
        newest_broker_epoch: i64,
    },
}

/// A replica responds to a fetch.
#[derive(Clone, Copy)]
pub(crate) struct FetchResponse<'a> {
    pub(crate) replica: ReplicaState<'a>,
    pub(crate) fetcher: Fetcher,
    pub(crate) request: &'a PartitionFetch,
    pub(crate) response: &'a PartitionFetched,
}

/// The offset up to which a replica serves a reader.
pub(super) fn read_limit(replica: &ReplicaState<'_>, is_consumer: bool) -> Offset {
    if is_consumer { replica.high_watermark } else { replica.log.end() }
}

impl FetchResponse<'_> {
    fn is_follower(&self, id: NodeId) -> bool {
        id != self.replica.node && self.replica.state.replicas.contains(&id)
    }

    /// Whether the replica serves this fetcher in no epoch.
    fn is_barred(&self) -> bool {
        let leads = self.replica.role == Role::Leader;
        match self.fetcher {
            _ if self.replica.role == Role::Unassigned => true,
            Fetcher::Consumer | Fetcher::Debug => false,
            Fetcher::ConsumerOfLeader => !leads,
            Fetcher::Follower { id, broker_epoch, newest_broker_epoch } => {
                !leads || !self.is_follower(id) || broker_epoch != -1 && broker_epoch < newest_broker_epoch
            }
        }
    }

    /// Where the fetch is in the log, unless it must be rejected whatever its position.
    pub(crate) fn located(&self) -> Option<Located> {
        let is_fenced = self.is_barred() || self.replica.fence(self.request.leader_epoch).is_some();
        let state = self.replica.state;
        let is_trusted = match self.fetcher {
            Fetcher::Follower { id, .. } => state.isr.contains(&id) || state.elr.contains(&id),
            _ => true,
        };
        (!is_fenced).then(|| self.replica.locate_if(is_trusted, self.request))
    }

    fn limit(&self) -> Offset {
        read_limit(&self.replica, matches!(self.fetcher, Fetcher::Consumer | Fetcher::ConsumerOfLeader))
    }
}

fn fetch_is_fenced(fetch: &FetchResponse<'_>) -> Outcome {
    let (replica, error) = (fetch.replica, fetch.response.error);
    let fenced = replica.fence(fetch.request.leader_epoch);
    ensure!(
        if fetch.is_barred() { error.is_some() } else { fenced.is_none() || error == fenced },
        "an error for a wrong epoch, role or incarnation",
        "{}, {} in epoch {}, responding to {} with {}",
        replica.node,
        replica.role.words(),
        replica.state.leader_epoch,
        fetch.request.words(),
        error.map_or("no error".to_owned(), |error| error.words())
    );
    Ok(())
}

fn position_is_compared(fetch: &FetchResponse<'_>) -> Outcome {
    let (Some(expected), response) = (fetch.located(), fetch.response) else { return Ok(()) };
    let found = response.error.map(Located::Refused).or(response.diverging.map(Located::Diverging));
    let found = found.unwrap_or(Located::Within);
    ensure!(
        found == expected,
        "the position to be checked against its log",
        "{} responding to {} with {} instead of {}",
        fetch.replica.node,
        fetch.request.words(),
        found.words(),
        expected.words()
    );
    Ok(())
}

fn sends_next_records(fetch: &FetchResponse<'_>) -> Outcome {
    let Some(located) = fetch.located() else { return Ok(()) };
    let (records, offset, limit) = (&fetch.response.records, fetch.request.offset, fetch.limit());
    let readable = located == Located::Within && offset < limit;
    let sent = records.first().zip(records.last()).map(|(first, last)| first.base..last.end);
    ensure!(
        sent.as_ref().map_or(!readable, |sent| readable && sent.start == offset && sent.end <= limit),
        "the next records that the reader may see",
        "{} responding to {} with {}, where the limit is {limit}",
        fetch.replica.node,
        fetch.request.words(),
        sent.map_or("no records".to_owned(), |sent| format!("offsets {} to {}", sent.start, sent.end - 1))
    );
    Ok(())
}

/// A response straight from the core, which sets no limit on its size and fills in every field.
pub(crate) struct CoreFetchResponse<'a> {
    pub(crate) fetch: FetchResponse<'a>,
    /// The replica's high watermark after the fetch.
    pub(crate) high_watermark: Offset,
}

fn response_is_complete(&CoreFetchResponse { fetch, high_watermark }: &CoreFetchResponse<'_>) -> Outcome {
    let FetchResponse { replica, fetcher, request, response } = fetch;
    let (log, leader_epoch) = (replica.log, replica.state.leader_epoch);
    let (mut error, mut diverging, mut records) = (None, None, Vec::new());
    let follower = if let Fetcher::Follower { id, .. } = fetcher { Some(id) } else { None };
    match fetch.located() {
        None if replica.role == Role::Unassigned => error = Some(PartitionError::UnknownTopicOrPartition),
        None => {
            // Metadata that this leader has not seen yet may have made the fetcher a replica.
            let is_unknown = follower.is_some_and(|id| !fetch.is_follower(id));
            let retries = is_unknown && request.leader_epoch >= 0 && replica.role == Role::Leader;
            let barred = if retries {
                PartitionError::UnknownLeaderEpoch
            } else {
                PartitionError::NotLeaderOrFollower
            };
            error = replica.fence(request.leader_epoch).or(Some(barred));
        }
        Some(Located::Diverging(shared)) => diverging = Some(shared),
        Some(Located::Refused(refusal)) => {
            let is_beyond = follower.is_some() && request.offset > log.end();
            error = Some(refusal);
            diverging = is_beyond.then_some(EpochEnd { epoch: log.last_epoch(), end: log.end() });
        }
        Some(Located::Within) => records = log.extents(request.offset, fetch.limit()),
    }
    let expected =
        PartitionFetched { error, leader_epoch, high_watermark, log_start: log.start(), diverging, records };
    ensure!(*response == expected, "{expected:?}", "{response:?}");
    Ok(())
}

/// What a fetch response reports about the replica itself.
pub(crate) struct FetchHeader<'a> {
    pub(crate) replica: ReplicaState<'a>,
    pub(crate) response: &'a PartitionFetched,
}

fn header_is_accurate(&FetchHeader { replica, response }: &FetchHeader<'_>) -> Outcome {
    let own = (replica.state.leader_epoch, replica.log.start(), replica.high_watermark);
    let stated = (response.leader_epoch, response.log_start, response.high_watermark);
    ensure!(
        response.error.is_some() || stated == own,
        "its own epoch, log start and high watermark",
        "{} reporting {stated:?} instead of {own:?}",
        replica.node
    );
    Ok(())
}

/// A replica responds to ListOffsets.
pub(crate) struct ListOffsets<'a> {
    pub(crate) replica: ReplicaState<'a>,
    /// Its log end when its leader epoch began.
    pub(crate) epoch_start: Offset,
    pub(crate) query: &'a OffsetQuery,
    pub(crate) result: Result<Option<ListedOffset>, PartitionError>,
}

fn listed_offset_is_accurate(
    &ListOffsets { replica, epoch_start, query, result }: &ListOffsets<'_>,
) -> Outcome {
    let (log, epoch, start) = (replica.log, replica.state.leader_epoch, replica.log.start());
    let expected = match (replica.fence_as_leader(query.leader_epoch), query.at) {
        (Some(error), _) => Err(error),
        (None, OffsetAt::Latest) if replica.high_watermark < epoch_start => {
            Err(PartitionError::OffsetNotAvailable)
        }
        (None, OffsetAt::Latest) => Ok((replica.high_watermark, epoch)),
        (None, OffsetAt::Earliest) if start == log.end() => Ok((start, epoch)),
        (None, OffsetAt::Earliest) => Ok((start, log.epochs().epoch_at(start).unwrap_or(NO_EPOCH))),
        (None, _) => return Ok(()),
    };
    let found = result.map(|found| found.map_or((-1, NO_EPOCH), |found| (found.offset, found.leader_epoch)));
    ensure!(
        found == expected,
        "an offset and epoch that never decrease, from the leader only",
        "{} responding to ListOffsets of epoch {} with {} instead of {}",
        replica.node,
        query.leader_epoch,
        found.words(),
        expected.words()
    );
    Ok(())
}

/// A replica responds to OffsetForLeaderEpoch.
pub(crate) struct OffsetForLeaderEpoch<'a> {
    pub(crate) replica: ReplicaState<'a>,
    pub(crate) query: &'a EpochQuery,
    pub(crate) result: Result<Option<EpochEnd>, PartitionError>,
}

fn epoch_end_is_exact(
    &OffsetForLeaderEpoch { replica, query, result }: &OffsetForLeaderEpoch<'_>,
) -> Outcome {
    let epoch = query.epoch;
    let known = (0..=replica.state.leader_epoch).contains(&epoch).then(|| replica.end_of(epoch));
    let known = known.map(|end| if end.epoch == NO_EPOCH { EpochEnd { epoch, ..end } } else { end });
    let expected = replica.fence_as_leader(query.current_leader_epoch).map_or(Ok(known), Err);
    ensure!(
        result == expected,
        "the end of that epoch in the leader's log",
        "{} responding to OffsetForLeaderEpoch({epoch}) with {} instead of {}",
        replica.node,
        result.words(),
        expected.words()
    );
    Ok(())
}

checks! {
    FetchResponse<'_>: [
        "isr/fetch/1" => fetch_is_fenced,
        "isr/truncate/2" => position_is_compared,
        "isr/read/1" => sends_next_records,
    ];
    CoreFetchResponse<'_>: ["isr/fetch/1" => response_is_complete];
    FetchHeader<'_>: ["isr/read/2" => header_is_accurate];
    ListOffsets<'_>: ["isr/read/3" => listed_offset_is_accurate];
    OffsetForLeaderEpoch<'_>: ["isr/fetch/5" => epoch_end_is_exact];
}
