//! Consumers without a group: one that follows each node's replicas, and one that seeks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use highwater_conformance_history::kafka::{Fetch, Op};
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic, ForgottenTopic};
use highwater_wire::messages::fetch::response::PartitionData;
use highwater_wire::messages::{FetchRequest, FetchResponse};

use super::client::{Client, Failure, TIMEOUT, check, record};
use super::topics::{Partition, Policy};
use super::{batches, lookups};
use crate::wire::FETCH_BY_NAME;
use crate::workload::recorder::{Pending, lock};

/// The first version of Fetch with which a consumer may read from a follower (KIP-392), and the first with leader epochs.
pub(super) const FROM_FOLLOWERS: i16 = 11;
const WITH_EPOCHS: i16 = 9;

/// The values of `max.partition.fetch.bytes` and `fetch.max.bytes`. A broker returns the first batch even if it is larger.
const SIZES: [i32; 5] = [1, 600, 4096, 65_536, 1 << 20];

/// About what a record takes in a history.
const RECORD_BYTES: usize = 200;

/// Where to read a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    /// The node must be in this leader epoch.
    pub(super) epoch: Option<i32>,
    pub(super) bytes: i32,
}

/// What a fetch says about the next one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    pub(super) next: i64,
    pub(super) high_watermark: i64,
}

fn topic(partition: &Partition, position: Position) -> FetchTopic {
    let one = FetchPartition {
        partition: partition.index,
        current_leader_epoch: position.epoch.unwrap_or(-1),
        fetch_offset: position.offset,
        partition_max_bytes: position.bytes,
        ..Default::default()
    };
    FetchTopic { topic: partition.name.clone(), topic_id: partition.id, partitions: vec![one] }
}

fn request(client: &mut Client, topics: Vec<FetchTopic>) -> FetchRequest {
    // With a rack, a leader could redirect the consumer. Some brokers return nothing unless they may wait.
    FetchRequest {
        max_wait_ms: 100,
        min_bytes: 1,
        isolation_level: client.rng.i8(0..=1),
        topics,
        ..Default::default()
    }
}

fn begin(
    client: &Client,
    node: Node,
    partition: &Partition,
    position: Position,
    version: i16,
) -> Pending<Op> {
    let (topic, leader_epoch) = (partition.topic.clone(), position.epoch.filter(|_| version >= WITH_EPOCHS));
    client.begin(
        node,
        Op::Fetch(Fetch {
            topic,
            partition: partition.index,
            offset: position.offset,
            leader_epoch,
            ..Fetch::default()
        }),
    )
}

fn data_of<'a>(response: &'a FetchResponse, partition: &Partition) -> Option<&'a PartitionData> {
    let mut all =
        response.responses.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)));
    all.find(|(topic, one)| partition.is(&topic.topic, topic.topic_id, one.partition_index))
        .map(|(_, one)| one)
}

/// Records a partition's part of a response, unless it shows nothing.
fn received(
    client: &Client,
    pending: Pending<Op>,
    partition: &Partition,
    offset: i64,
    data: &PartitionData,
) -> Result<Progress, Failure> {
    if let Err(failure) = check(data.error_code) {
        let result = Err::<Progress, _>(failure);
        if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE.0 {
            record(pending, &result, |_, _| {})
        } else {
            pending.discard()
        }
        return result;
    }
    let known = |offset: i64| (offset >= 0).then_some(offset);
    let decoded = batches::decode(data.records.as_deref().unwrap_or_default(), offset);
    let result = match &decoded {
        Ok((_, next)) => {
            Ok(Progress { next: next.unwrap_or(offset).max(offset), high_watermark: data.high_watermark })
        }
        Err(why) => Err(Failure::NoResponse(format!("the records cannot be decoded: {why}"))),
    };
    partition.range.start.fetch_max(data.log_start_offset.min(partition.end()), Relaxed);
    if result.as_ref().is_ok_and(|progress| progress.next == offset && offset == data.high_watermark) {
        pending.discard();
        return result;
    }
    client
        .shared
        .context
        .recorder
        .count(decoded.as_ref().map_or(0, |(records, _)| records.len() * RECORD_BYTES));
    pending.ok(|op| {
        let Op::Fetch(fetch) = op else { return };
        (fetch.high_watermark, fetch.log_start_offset) =
            (known(data.high_watermark), known(data.log_start_offset));
        match decoded {
            Ok(decoded) => (fetch.records, fetch.next_offset) = decoded,
            Err(why) => fetch.undecodable = Some(why),
        }
    });
    result
}

/// One fetch of one partition, without a session.
pub(super) async fn fetch(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    position: Position,
) -> Result<Progress, Failure> {
    // Only an id tells a topic from an earlier one with its name.
    let by_name = partition.topic == *partition.name
        && !partition.name.contains(super::admin::TEMPORARY)
        && client.rng.bool();
    let version = client
        .version::<FetchRequest>(node, if by_name { FETCH_BY_NAME } else { partition.highest(FETCH_BY_NAME) })
        .await?;
    let (request, pending) = (
        request(client, vec![topic(partition, position)]),
        begin(client, node, partition, position, version),
    );
    let response = client.ask(node, request, version, TIMEOUT).await;
    let data = response.as_ref().map_err(Failure::clone).and_then(|response| {
        check(response.error_code)?;
        data_of(response, partition).ok_or_else(|| Failure::missing("partition"))
    });
    match data {
        Ok(data) => received(client, pending, partition, position.offset, data),
        Err(failure) => {
            pending.discard();
            Err(failure)
        }
    }
}

/// Reads from random offsets of random replicas, and looks offsets up by time.
pub(super) async fn seek(mut client: Client, partitions: Arc<[Partition]>) {
    let began = crate::client::now();
    loop {
        client.pause(60).await;
        let Some((partition, view)) =
            client.rng.choice(&*partitions).and_then(|one| Some((one, one.newest(&client)?)))
        else {
            continue;
        };
        let Some(node) =
            client.rng.choice(&view.replicas).copied().filter(|_| client.rng.bool()).or(view.leader)
        else {
            continue;
        };
        let result = if client.rng.u8(..3) == 0 {
            let time = client.rng.i64(began - 1000..=crate::client::now().max(began) + 100);
            lookups::list_offset(&mut client, view.leader.unwrap_or(node), partition, time, view.epoch)
                .await
                .map(drop)
        } else {
            let offset = client.rng.i64(partition.start().min(partition.end())..=partition.end());
            let position = Position {
                offset,
                epoch: view.epoch,
                bytes: client.rng.choice(&SIZES[..3]).copied().unwrap_or(1),
            };
            fetch(&mut client, node, partition, position).await.map(drop)
        };
        client.report(node, &format!("reading {partition}"), &result);
    }
}

/// A fetch session (KIP-227), and the position of each partition, by its place among the workload's.
#[derive(Debug, Default)]
struct Session {
    id: i32,
    epoch: i32,
    /// What the broker has cached.
    cached: BTreeMap<usize, Position>,
}

/// Follows every partition that a node can serve. It succeeds when it has caught up with all of them.
pub(super) async fn follow(mut client: Client, node: Node, partitions: Arc<[Partition]>) {
    let (mut offsets, mut session) = (vec![0; partitions.len()], Session::default());
    let bytes = client.rng.choice(&SIZES[2..]).copied().unwrap_or(1);
    // The end of each partition when the reader last succeeded.
    let mut goals = vec![0; partitions.len()];
    loop {
        client.pause(80).await;
        // A seek, as after a rebalance.
        if client.rng.u8(..20) == 0 {
            let place = client.rng.usize(..partitions.len());
            offsets[place] =
                (offsets[place] - client.rng.i64(1..30)).max(partitions[place].start().min(offsets[place]));
        }
        let result = fetch_all(&mut client, node, &partitions, &mut offsets, &mut session, bytes).await;
        // A broker need not serve consumers as a follower.
        let is_declined = |place: usize| {
            let error = result.as_ref().ok().and_then(|errors| errors.get(&place));
            error.is_some_and(|error| error.is(ErrorCode::NOT_LEADER_OR_FOLLOWER))
                && lock(&client.shared.view)
                    .at(node, &partitions[place])
                    .is_some_and(|view| view.leader != Some(node))
        };
        let behind = session.cached.keys().copied().find(|&place| {
            partitions[place].policy != Policy::Unclean
                && offsets[place] < goals[place]
                && !is_declined(place)
        });
        match (result, behind) {
            (Err(failure), _) => {
                client.report_failure(node, "Fetch", &failure);
                session = Session::default();
            }
            (Ok(error), Some(place)) => {
                let what = format!(
                    "Fetch of {} from offset {}, below the acknowledged {},",
                    partitions[place], offsets[place], goals[place]
                );
                client.report_failure(
                    node,
                    &what,
                    error.get(&place).unwrap_or(&Failure::NoResponse("no records".to_owned())),
                );
            }
            (Ok(_), None) => {
                client.report(node, "Fetch", &Ok(()));
                goals = partitions.iter().map(Partition::end).collect();
            }
        }
    }
}

/// Returns the errors of single partitions.
async fn fetch_all(
    client: &mut Client,
    node: Node,
    partitions: &[Partition],
    offsets: &mut [i64],
    session: &mut Session,
    bytes: i32,
) -> Result<BTreeMap<usize, Failure>, Failure> {
    let version = client
        .version::<FetchRequest>(
            node,
            partitions.iter().map(|one| one.highest(FETCH_BY_NAME)).min().unwrap_or(0),
        )
        .await?;
    let position = |(place, partition): (usize, &Partition)| {
        let view = lock(&client.shared.view).at(node, partition).cloned()?;
        let is_served =
            view.leader == Some(node) || version >= FROM_FOLLOWERS && view.replicas.contains(&node);
        is_served.then_some((place, Position { offset: offsets[place], epoch: view.epoch, bytes }))
    };
    let wanted: BTreeMap<usize, Position> = partitions.iter().enumerate().filter_map(position).collect();
    if session.id == 0 || client.rng.u8(..100) == 0 {
        // Epoch 0 ends the session, if any, and begins a new one.
        *session = Session { id: session.id, ..Session::default() };
    }
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (place, position) in
        wanted.iter().filter(|(place, position)| session.cached.get(place) != Some(position))
    {
        let next = topic(&partitions[*place], *position);
        match topics.last_mut().filter(|last| last.topic == next.topic) {
            Some(last) => last.partitions.extend(next.partitions),
            None => topics.push(next),
        }
    }
    let forgotten =
        session.cached.keys().filter(|place| !wanted.contains_key(place)).map(|place| &partitions[*place]);
    let forgotten_topics_data = forgotten
        .map(|one| ForgottenTopic { topic: one.name.clone(), topic_id: one.id, partitions: vec![one.index] })
        .collect();
    let max_bytes = client.rng.choice(&SIZES[2..]).copied().unwrap_or(1);
    let request = FetchRequest {
        session_id: session.id,
        session_epoch: session.epoch,
        forgotten_topics_data,
        max_bytes,
        ..request(client, topics)
    };
    let pending: Vec<_> = wanted
        .iter()
        .map(|(place, position)| (*place, begin(client, node, &partitions[*place], *position, version)))
        .collect();
    let response = client
        .ask(node, request, version, TIMEOUT)
        .await
        .and_then(|response| check(response.error_code).map(|()| response));

    let (mut errors, mut ahead) = (BTreeMap::new(), Vec::new());
    for (place, pending) in pending {
        let partition = &partitions[place];
        let Some(data) = response.as_ref().ok().and_then(|response| data_of(response, partition)) else {
            pending.discard();
            continue;
        };
        match received(client, pending, partition, offsets[place], data) {
            Ok(progress) => {
                let is_ahead = progress.next > offsets[place].max(progress.high_watermark);
                ahead.extend(is_ahead.then(|| {
                    (partition, Position { offset: progress.high_watermark - 1, bytes: 1, ..wanted[&place] })
                }));
                offsets[place] = progress.next;
            }
            Err(failure) => {
                if failure.is(ErrorCode::OFFSET_OUT_OF_RANGE) {
                    offsets[place] = if partition.policy == Policy::Unclean {
                        (offsets[place] - 50).max(0)
                    } else {
                        offsets[place].max(partition.start())
                    };
                }
                errors.insert(place, failure);
            }
        }
    }
    // Records above the response's high watermark prove nothing, unless they are still above it in the next response.
    for (partition, position) in ahead {
        drop(fetch(client, node, partition, position).await);
    }
    *session = Session { id: response?.session_id, epoch: session.epoch + 1, cached: wanted };
    Ok(errors)
}
