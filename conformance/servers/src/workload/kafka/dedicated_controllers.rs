//! Checks for clusters whose controllers are no brokers, so that either kind of node can fail without the other.

use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::kafka::Op;
use highwater_conformance_suite::targets::Capability::{Links, Pauses};
use highwater_wire::messages::describe_quorum::response::PartitionData as Quorum;
use tokio::time::{Instant, sleep};

use super::client::{Client, TIMEOUT};
use super::producers::write_to_leader;
use super::topics::Partition;
use super::view::PartitionView;
use super::{Kafka, voters};
use crate::workload::deadline::POLL;
use crate::workload::recorder::lock;
use crate::workload::{Completed, Nemesis, Requirement, Stop, Workload};

const GOES_ON: Requirement =
    ("clients/recovery/11", "that brokers whose replicas are in sync go on serving without a controller");

/// By then a voter that follows has fetched again.
const NEXT_FETCH: Duration = Duration::from_millis(1500);

/// Longer than the sessions of brokers with short timeouts.
const OUTAGE: Duration = Duration::from_secs(3);

/// Metadata shows nothing of a standby. Each must fetch from now on, since the leader still knows the offset of one that is down.
pub(super) async fn health(mut client: Client) -> Result<(), String> {
    let (limit, mut first) = (NEXT_FETCH * client.shared.context.slowdown, None);
    loop {
        let quorum = match voters::describe(&mut client, TIMEOUT).await {
            Ok((quorum, _)) => quorum,
            Err(failure) if failure.is_unsupported() => {
                client.leave_out("the health of standby controllers", &failure);
                return Ok(());
            }
            Err(failure) => return Err(format!("DescribeQuorum: {failure}")),
        };
        let (began, first) = first.get_or_insert_with(|| (Instant::now(), quorum.clone()));
        match lagging_voter(first, &quorum) {
            None => return Ok(()),
            Some(why) if began.elapsed() >= limit => return Err(why),
            Some(_) => sleep(POLL).await,
        }
    }
}

/// Describes a voter that has not fetched since the first description, or lacks what was committed then.
fn lagging_voter(first: &Quorum, now: &Quorum) -> Option<String> {
    let since = first.current_voters.iter().map(|it| it.last_fetch_timestamp).max()?;
    let committed = first.high_watermark.max(0);
    now.current_voters.iter().filter(|it| it.replica_id != now.leader_id).find_map(|it| {
        let (id, offset) = (it.replica_id, it.log_end_offset);
        match offset < committed {
            true => Some(format!("controller {id} is at offset {offset} of {committed}")),
            false => (it.last_fetch_timestamp < since).then(|| format!("controller {id} does not fetch")),
        }
    })
}

/// The brokers lose all controllers at once. Then one of them may restart, and must wait for the quorum.
pub(super) async fn lose_all(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    kafka.await_health(nemesis).await?;
    let (context, controllers) = (&kafka.shared.context, nemesis.dedicated_controllers());
    let busy = kafka.partitions.iter().filter(|one| !one.is_idle());
    let settled = Vec::from_iter(busy.filter_map(|one| Some((one, settled_state(kafka, one)?))));
    match rng.u8(..3) {
        0 if nemesis.can(Pauses) => nemesis.pause(&controllers)?,
        // They fence all brokers, which do not learn of that.
        1 if nemesis.can(Links) => nemesis.isolate(&controllers)?,
        _ => nemesis.kill(&controllers)?,
    }
    nemesis.sleep(OUTAGE * context.slowdown).await?;
    // Its values must differ from those of an earlier outage.
    let mut client = kafka.client(&format!("outage-{}", context.recorder.now() / 1000));
    let mut has_written = false;
    for (partition, state) in &settled {
        let write = async || {
            if has_changed(kafka, partition, state) {
                return Ok(false);
            }
            write_to_leader(&mut client, partition, 1).await.map(|_| true)
        };
        has_written |= nemesis
            .require(GOES_ON, &format!("a write to {partition} without the controllers"), write)
            .await?;
    }
    if let Some(broker) = rng.choice(context.nodes()).filter(|_| rng.bool()) {
        nemesis.kill(&[broker])?;
        nemesis.start(&[broker])?;
        nemesis.sleep(Duration::from_millis(rng.u64(..1500))).await?;
    }
    Ok(if has_written { Ok(()) } else { Err("every partition was changing".into()) })
}

/// Whether a last decision of the controller has reached any broker. It may not have reached all.
fn has_changed(kafka: &Kafka, partition: &Partition, before: &PartitionView) -> bool {
    let view = lock(&kafka.shared.view);
    let mut all = kafka.shared.context.nodes().into_iter().filter_map(|node| view.at(node, partition));
    all.any(|now| now.epoch > before.epoch || now.leader.is_some() && now != before)
}

/// The state that all brokers know, if it has all replicas in sync. Only a controller can finish a change.
fn settled_state(kafka: &Kafka, partition: &Partition) -> Option<PartitionView> {
    let view = lock(&kafka.shared.view);
    view.newest(&partition.topic, partition.index).cloned().filter(|newest| {
        let agrees = |node| view.at(node, partition) == Some(newest);
        let is_in_sync = newest.replicas.iter().all(|node| newest.isr.contains(node));
        newest.leader.is_some() && is_in_sync && kafka.shared.context.nodes().into_iter().all(agrees)
    })
}

#[cfg(test)]
mod tests {
    use highwater_wire::messages::describe_quorum::response::ReplicaState;

    use super::*;

    /// Controller 1 leads. Each voter has an offset and the time of its last fetch.
    fn quorum(voters: [(i64, i64); 3]) -> Quorum {
        let state = |(replica_id, (log_end_offset, last_fetch_timestamp))| ReplicaState {
            replica_id,
            log_end_offset,
            last_fetch_timestamp,
            ..Default::default()
        };
        let current_voters = (1..).zip(voters).map(state).collect();
        Quorum { leader_id: 1, high_watermark: 7, current_voters, ..Default::default() }
    }

    #[test]
    fn voter_must_fetch_again_and_have_the_committed_records() {
        let first = quorum([(8, 1000), (7, 900), (7, 900)]);
        let lagging = |last| lagging_voter(&first, &quorum([(9, 1200), (8, 1100), last]));
        assert_eq!(lagging((7, 1100)), None);
        assert_eq!(lagging((7, 900)).unwrap(), "controller 3 does not fetch");
        assert_eq!(lagging((0, 1100)).unwrap(), "controller 3 is at offset 0 of 7");
    }

    #[test]
    fn offsets_suffice_where_no_times_are_given() {
        let described = quorum([(8, -1), (7, -1), (7, -1)]);
        assert_eq!(lagging_voter(&described, &described), None);
    }
}
