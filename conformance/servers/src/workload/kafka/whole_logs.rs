//! Reads of whole replicas, which show the history what each node has stored.

use std::cell::RefCell;
use std::collections::BTreeSet;

use highwater_conformance_history::kafka::{MAX_TIMESTAMP, Op};
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{FetchRequest, ListOffsetsRequest};

use super::admin;
use super::client::{Client, Failure};
use super::lookups::{WITH_MAX_TIMESTAMP, end_of_epoch, list_offset, range};
use super::readers::{FROM_FOLLOWERS, Position, fetch};
use super::topics::Partition;
use crate::workload::nemesis::RECOVERY;
use crate::workload::scripts::together;
use crate::workload::{Nemesis, Stop};

/// How many of a partition's last leader epochs each leader is asked about.
const EPOCHS_MAX: i32 = 30;

/// How many lookups by time each leader gets for each partition.
const LOOKUPS: usize = 8;

/// Tries once to read these replicas of each partition, all partitions at once. In turn, their thousands of round trips would take most of
/// a minute on a busy machine. Returns those that were read, by the partitions' places. The caller must repeat and judge the others.
pub(super) async fn read_at_once(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    partitions: &[Partition],
    replicas: &BTreeSet<(usize, Node)>,
    read: impl AsyncFn(&mut Client, Node, &Partition) -> Result<(), Failure>,
) -> Result<BTreeSet<(usize, Node)>, Stop> {
    let done = RefCell::new(BTreeSet::new());
    let read_partition = async |place: usize, mut client: Client| {
        for &(_, node) in replicas.iter().filter(|it| it.0 == place) {
            if read(&mut client, node, &partitions[place]).await.is_ok() {
                done.borrow_mut().insert((place, node));
            }
        }
        Ok(())
    };
    let read_each = async || {
        let each = (0..partitions.len()).map(|place| read_partition(place, client.fork()));
        together(each.collect()).await.is_ok()
    };
    nemesis.wait_for(RECOVERY / 2, read_each).await?;
    Ok(done.into_inner())
}

/// Reads a node's replica, from the leader's log start offset to the leader's end offset.
pub(super) async fn read_all(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    epoch: Option<i32>,
) -> Result<(), Failure> {
    let (mut offset, end) = range(client, partition).await?;
    // A DeleteRecords that timed out may have reached only this replica.
    if node != partition.known_leader(client)?.0 {
        offset = offset.max(partition.start());
    }
    while offset < end {
        let bytes = client.rng.choice([8192, 65_536, 1 << 20]).unwrap_or_default();
        let progress = fetch(client, node, partition, Position { offset, epoch, bytes }).await?;
        if progress.next == offset {
            let high_watermark = progress.high_watermark;
            return Err(Failure::NoResponse(format!(
                "Fetch from offset {offset} returns no records and a high watermark of {high_watermark}, but the log ends at {end}"
            )));
        }
        offset = progress.next;
    }
    Ok(())
}

pub(super) async fn read_as_leader(
    client: &mut Client,
    node: Node,
    partition: &Partition,
    epoch: Option<i32>,
) -> Result<(), Failure> {
    read_all(client, node, partition, epoch).await?;
    if partition.topic.contains(admin::TEMPORARY) {
        return Ok(());
    }
    let (now, age_ms) =
        (crate::client::now(), i64::try_from(client.shared.context.recorder.now() / 1000).unwrap_or(0));
    for _ in 0..LOOKUPS {
        let time = now - client.rng.i64(0..=age_ms);
        list_offset(client, node, partition, time, epoch).await?;
    }
    if client.version::<ListOffsetsRequest>(node, i16::MAX).await? >= WITH_MAX_TIMESTAMP {
        list_offset(client, node, partition, MAX_TIMESTAMP, epoch).await?;
    }
    let epoch = epoch.unwrap_or(0);
    for earlier in (epoch - EPOCHS_MAX).max(0)..epoch {
        match end_of_epoch(client, node, partition, earlier).await {
            Err(failure) if failure.is_unsupported() => {
                client.leave_out("OffsetForLeaderEpoch", &failure);
                return Ok(());
            }
            result => _ = result?,
        }
    }
    Ok(())
}

/// A broker need not serve consumers as a follower. Its copy is read when it leads.
pub(super) async fn read_as_follower(
    client: &mut Client,
    node: Node,
    partition: &Partition,
) -> Result<(), Failure> {
    let result = match client.version::<FetchRequest>(node, i16::MAX).await {
        Ok(FROM_FOLLOWERS..) => read_all(client, node, partition, None).await,
        other => other.map(drop),
    };
    result
        .or_else(|failure| if failure.is(ErrorCode::NOT_LEADER_OR_FOLLOWER) { Ok(()) } else { Err(failure) })
}
