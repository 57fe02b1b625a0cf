//! A topic with `flush.ms` must be flushed without further writes, so that a power loss takes only its latest records.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use tokio::time::sleep;

use super::Kafka;
use super::power_losses::{LARGE_BATCH, create, is_own_log, require_records, write};
use super::settings::TASK_DELAY;
use crate::workload::deadline::POLL;
use crate::workload::disk::Held;
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop, Workload};

pub(super) const NAME: &str = "timed-flush";

/// Without it Kafka never looks at `flush.ms`. It is also that setting's default, so the other clients must not meet it.
pub(super) const SCHEDULER: (&str, &str) = ("log.flush.scheduler.interval.ms", "500");

const FLUSHES: Requirement =
    ("clients/recovery/9", "that a power loss of all nodes keeps the records that are older than flush.ms");

/// The topic is never rolled, since that flushes too.
const CONFIG: [(&str, &str); 2] = [("flush.ms", "100"), ("segment.ms", "604800000")];

/// Until then, a flush may belong to the topic's creation.
const CREATING: Duration = Duration::from_millis(300);

/// How often the disks are looked at after each write, and how long the nodes get for a flush in all.
const LOOKS: usize = 30;
const LIMIT: Duration = Duration::from_secs(6);

/// A node may have other ways than a flush. So if none is seen, the nodes lose power, and fail only if they then lack records.
pub(super) async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    if !kafka.shared.context.settings.contains_key(TASK_DELAY) {
        return Ok(Err(format!("the launch file does not pass {TASK_DELAY} on").into()));
    }
    if !nemesis.can(Capability::LostTails) {
        return Ok(Err(Reason::needs("a node that can lose power")));
    }
    let all = nemesis.all();
    let disks = match all.iter().map(|node| nemesis.disk(*node)).collect::<Result<Vec<_>, _>>() {
        Ok(disks) => disks,
        Err(why) => return Ok(Err(why)),
    };
    let mut client = kafka.client("setup");
    let partition = match create(&mut client, "-by-time", &CONFIG).await {
        Ok(partition) => partition,
        Err(failure) => return Ok(Err(format!("a topic with flush.ms: {failure}").into())),
    };
    let what = format!("a write to {partition}");
    let mut acknowledged = nemesis.until(&what, async || write(&mut client, &partition, 1).await).await?;
    nemesis.sleep(CREATING).await?;

    let mut unflushed: BTreeSet<Node> = all.iter().copied().collect();
    let await_flushes = async || {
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
        acknowledged += tokio::join!(write(&mut client, &partition, LARGE_BATCH), watch).0?;
        unflushed.first().map_or(Ok(Ok(())), |node| Err(format!("n{node} has not flushed")))
    };
    match nemesis.read_unless_refused(all[0], LIMIT, await_flushes).await? {
        Ok(Some(completed)) => Ok(completed),
        Err(too_slow) => Ok(Err(too_slow)),
        Ok(None) => {
            nemesis.crash(&all)?;
            nemesis.repair()?;
            kafka.await_health(nemesis).await?;
            require_records(&mut client, nemesis, FLUSHES, &partition, acknowledged).await.map(Ok)
        }
    }
}
