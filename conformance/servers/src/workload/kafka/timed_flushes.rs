//! A topic with `flush.ms` must be flushed without further writes, so that a power loss takes only its latest records.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use tokio::time::sleep;

use super::Kafka;
use super::client::Client;
use super::flushed_topics::{LARGE_BATCH, create, is_own_log, require_records};
use super::producers::write_to_leader;
use super::scripts::NO_ROLL_BY_AGE;
use super::settings::TASK_DELAY;
use super::topics::Partition;
use crate::workload::deadline::POLL;
use crate::workload::disk::Held;
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop, Workload};

pub(super) const NAME: &str = "timed-flush";

/// Without it Kafka never looks at `flush.ms`. It is also that setting's default, so the other clients must not meet it.
pub(super) const SCHEDULER: (&str, &str) = ("log.flush.scheduler.interval.ms", "500");

const FLUSHES: Requirement =
    ("clients/recovery/9", "that a power loss of all nodes keeps the records that are older than flush.ms");

/// The topic is never rolled, since that flushes too.
const CONFIG: [(&str, &str); 2] = [("flush.ms", "100"), NO_ROLL_BY_AGE];

/// Until then, a flush may belong to the topic's creation.
const CREATING: Duration = Duration::from_millis(300);

/// How often the disks are looked at after each write, and how long the nodes get for a flush in all.
const LOOKS: usize = 30;
const LIMIT: Duration = Duration::from_secs(6);

/// Another process's `syncfs` can save the records by chance, so a power loss that takes none is repeated.
const POWER_LOSSES: usize = 3;

/// A node may have other ways than a flush. So if none is seen, the nodes lose power, and fail only if they then lack records.
pub(super) async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    if !kafka.shared.context.settings.contains_key(TASK_DELAY) {
        return Ok(Err(format!("the launch file does not pass {TASK_DELAY} on").into()));
    }
    if !nemesis.can(Capability::LostTails) {
        return Ok(Err(Reason::needs("a node that can lose power")));
    }
    if let Err(why) = nemesis.disk(nemesis.all()[0]) {
        return Ok(Err(why));
    }
    let mut client = kafka.client("setup");
    let partition = match create(&mut client, "-by-time", &CONFIG).await {
        Ok(partition) => partition,
        Err(failure) => return Ok(Err(format!("a topic with flush.ms: {failure}").into())),
    };
    let what = format!("a write to {partition}");
    let mut acknowledged =
        nemesis.until(&what, async || write_to_leader(&mut client, &partition, 1).await).await?;
    for _ in 0..POWER_LOSSES {
        nemesis.sleep(CREATING).await?;
        if let Some(completed) = await_flushes(&mut client, nemesis, &partition, &mut acknowledged).await? {
            return Ok(completed);
        }
        nemesis.crash(&nemesis.all())?;
        nemesis.repair()?;
        kafka.await_health(nemesis).await?;
        require_records(&mut client, nemesis, FLUSHES, &partition, acknowledged).await?;
    }
    Ok(Err(format!("no flush was seen, and {POWER_LOSSES} power losses took no record").into()))
}

/// Writes until each node has flushed the partition. `None` if one has not in time.
async fn await_flushes(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    partition: &Partition,
    acknowledged: &mut i64,
) -> Result<Option<Completed>, Stop> {
    let all = nemesis.all();
    let disks = match all.iter().map(|node| nemesis.disk(*node)).collect::<Result<Vec<_>, _>>() {
        Ok(disks) => disks,
        Err(why) => return Ok(Some(Err(why))),
    };
    let mut unflushed: BTreeSet<Node> = all.iter().copied().collect();
    let have_flushed = async || {
        let stalls = disks.iter().map(|disk| Some((disk.node, disk.stall(Held::Chosen(is_own_log))?)));
        let Some(mut stalls) = stalls.collect::<Option<Vec<_>>>() else {
            return Ok(Err("the disks could not be stalled".into()));
        };
        let watch = async {
            for _ in 0..LOOKS {
                stalls
                    .extract_if(.., |(_, it)| it.held() > 0)
                    .for_each(|(node, _)| _ = unflushed.remove(&node));
                if unflushed.is_empty() {
                    break;
                }
                sleep(POLL).await;
            }
            // The write may wait for its flush.
            drop(stalls);
        };
        *acknowledged += tokio::join!(write_to_leader(client, partition, LARGE_BATCH), watch).0?;
        unflushed.first().map_or(Ok(Ok(())), |node| Err(format!("n{node} has not flushed")))
    };
    Ok(nemesis.try_within(all[0], LIMIT, have_flushed).await?.unwrap_or_else(|too_slow| Some(Err(too_slow))))
}
