//! The power losses that Kafka promises to survive, although it acknowledges records without a flush.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_suite::targets::Capability;
use tokio::time::Instant;

use super::client::{Client, TIMEOUT};
use super::flushed_topics::{LARGE_BATCH, TOPIC, create, delete, is_own_log, require_records};
use super::producers::write_to_leader;
use super::{Kafka, admin};
use crate::workload::disk::{Held, during_stall};
use crate::workload::recorder::lock;
use crate::workload::schedule::FAILOVER;
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop, Workload};

const SURVIVES: Requirement = (
    "clients/recovery/9",
    "that a power loss of all nodes keeps the metadata, and the records of a topic with flush.messages=1",
);

/// Only whole blocks are lost. So many records of the metadata log, and batches of a partition, fill more than one.
const PADDING: usize = 100;
const BATCHES: usize = 50;

/// Kafka's sole voter commits just before it flushes.
const FLUSHING: Duration = Duration::from_millis(200);

const LOST_TAIL: &str = "lost-tail";

/// The least time between two power losses of followers.
const INTERVAL: Duration = Duration::from_secs(20);

/// A voter that leads nothing loses the tails of its logs. Nothing else fails until it has caught up.
///
/// Kafka 4.3.1 does not survive this at a leader: it resumes its epochs with the shorter logs (`specs/verdicts/workloads.md`).
pub(super) async fn of_follower(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let is_due = Instant::now() >= *lock(&kafka.next_power_loss);
    if !is_due || !nemesis.can(Capability::LostTails) || !nemesis.may_lose_data() {
        return Ok(());
    }
    let follower =
        |all: &[_]| all.iter().copied().find(|node| !lock(&kafka.shared.view).leads_anything(*node));
    // An observer need not flush its metadata log, so it could return to a time when it led.
    let Some(node) = follower(&nemesis.all()[..nemesis.voters()]) else { return Ok(()) };
    nemesis.sleep(Duration::from_secs(1)).await?;
    if kafka.health().await.is_err() || follower(&[node]).is_none() {
        return Ok(());
    }
    kafka.shared.context.statuses.record_sequence(LOST_TAIL, None);
    nemesis.crash(&[node])?;
    nemesis.start(&[node])?;
    nemesis.sleep(Duration::from_secs(1)).await?;
    nemesis.until("a node that lost power to catch up", async || kafka.health().await).await?;
    *lock(&kafka.next_power_loss) = Instant::now() + INTERVAL;
    Ok(())
}

/// Only the metadata must survive, and the records of a topic that flushes each write. So this comes before any other topic exists.
pub(super) async fn of_all_nodes(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let context = &kafka.shared.context;
    // The report has one line for all power losses.
    if !nemesis.can(Capability::LostTails) {
        return Ok(());
    }
    context.statuses.record_sequence(LOST_TAIL, Some(Reason::NotDrawn));
    // Larger clusters take longest as it is.
    let completed = match context.nodes().len() {
        ..=3 => play(kafka, nemesis).await?,
        _ => Err(Reason::needs("a cluster of at most three brokers")),
    };
    context.statuses.record_sequence("power-outage", completed.err());
    Ok(())
}

async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    let mut client = kafka.client("setup");
    pad_metadata(&mut client).await;
    let partition = match create(&mut client, "", &[("flush.messages", "1")]).await {
        Ok(partition) => partition,
        Err(failure) => return Ok(Err(format!("a topic with flush.messages=1: {failure}").into())),
    };
    let (what, controller) = (format!("a write to {partition}"), || lock(&kafka.shared.view).controller());
    let mut acknowledged = 0;
    for _ in 0..BATCHES {
        acknowledged +=
            nemesis.until(&what, async || write_to_leader(&mut client, &partition, 1).await).await?;
    }
    kafka.await_health(nemesis).await?;
    let disks = Vec::from_iter(nemesis.all().into_iter().filter_map(|node| nemesis.disk(node).ok()));
    let write_stalled = async || {
        let written = async {
            write_to_leader(&mut client, &partition, LARGE_BATCH).await.map(|count| acknowledged += count)
        };
        during_stall(disks.clone(), Held::Logs, written).await
    };
    // If that write has not waited for its flush, the disks stall until the power is lost.
    let mut early = None;
    if !disks.is_empty() {
        early = nemesis.until(&what, write_stalled).await?;
        kafka.await_health(nemesis).await?;
    }
    nemesis.sleep(FLUSHING).await?;
    nemesis.wait_for(TIMEOUT, async || controller().is_some()).await?;
    let former = controller().filter(|_| nemesis.voters() >= 3);
    // One more write meets errors. It counts only if it is acknowledged.
    let disks = Vec::from_iter(nemesis.all().into_iter().filter_map(|node| nemesis.failing_disk(node).ok()));
    if early.is_none() && !disks.is_empty() {
        let written = async {
            acknowledged += write_to_leader(&mut client, &partition, LARGE_BATCH).await?;
            Ok::<_, String>(())
        };
        let error = kafka.shared.context.disk_errors()[0];
        early =
            during_stall(disks.clone(), Held::Failing(error, is_own_log), written).await.unwrap_or_default();
        disks.iter().for_each(|disk| disk.record_errors("power-outage with disk errors"));
    }
    nemesis.crash(&nemesis.all())?;
    drop(early);
    // The quorum's followers must have flushed too, so one of them is to lead.
    if let Some(former) = former {
        nemesis.start(&nemesis.others(former))?;
        let limit = FAILOVER * kafka.shared.context.slowdown;
        nemesis.wait_for(limit, async || controller() != Some(former)).await?;
    }
    nemesis.repair()?;
    kafka.await_health(nemesis).await?;
    require_records(&mut client, nemesis, SURVIVES, &partition, acknowledged).await?;
    delete(&mut client, nemesis, &partition).await.map(Ok)
}

async fn pad_metadata(client: &mut Client) {
    let name = format!("{}{TOPIC}", client.shared.context.prefix);
    let (padding, node) = (admin::metadata_records(&name, PADDING, 0), client.any_node());
    if let Err(failure) = client.ask(node, padding, i16::MAX, TIMEOUT).await {
        client.leave_out("padding the metadata log before a power loss", &failure);
    }
}
