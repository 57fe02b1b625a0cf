//! Leads the controllers' quorum through the first steps of Figure 8 of the Raft paper.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_suite::targets::Capability;

use super::client::TIMEOUT;
use super::{Kafka, view};
use crate::wire::describe_quorum;
use crate::workload::recorder::lock;
use crate::workload::schedule::{FAILOVER, MATCH};
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

/// A controller with an uncommitted tail is elected again, after a successor that replicated nothing. That one then
/// returns with records of an epoch which the leader lacks.
pub(super) async fn skip_epoch(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    let has_faults = nemesis.can(Capability::Processes) && nemesis.can(Capability::Links);
    // With more voters, another could win.
    if nemesis.voters() != 3 || !has_faults || !nemesis.has_proxies() {
        return Ok(Err(Reason::needs("a cluster with three voters, proxies, kills and cuts")));
    }
    kafka.await_health(nemesis).await?;
    if lock(&kafka.shared.view).has_zookeeper_controller() {
        return Ok(Err(Reason::needs("a KRaft quorum")));
    }
    let controller = || lock(&kafka.shared.view).controller();
    let Some(first) = controller() else { return Ok(Err("the controller is not a broker".into())) };
    nemesis.isolate(&[first])?;
    kafka.write_metadata(first).await;
    nemesis.add_rule("drop all Fetch response topic=__cluster_metadata records=yes")?;
    let successor = nemesis.await_match(MATCH).await.and_then(|ends| ends.first().copied());
    let successor = successor.filter(|node| *node != first);
    if let Some(successor) = successor {
        nemesis.kill(&[successor])?;
        nemesis.release();
        nemesis.heal()?;
        let mut client = kafka.client("quorum");
        // It has learned of the later epoch by then.
        nemesis.sleep(Duration::from_secs(1)).await?;
        let has_leader = async || controller() != Some(first) || view::names_itself(&mut client, first).await;
        nemesis.wait_for(FAILOVER, has_leader).await?;
    }
    nemesis.release();
    nemesis.repair()?;
    kafka.await_health(nemesis).await?;
    check_description(kafka, nemesis).await?;
    Ok(successor.map(drop).ok_or_else(|| "no proxy saw a new controller replicate".into()))
}

/// A controller that may have led before must describe the progress of this epoch (KIP-836).
async fn check_description(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    // Only an unrelated feature tells of Kafka 4.
    if !kafka.shared.support().version_2 {
        return Ok(());
    }
    let (mut client, mut committed) = (kafka.client("quorum"), None);
    let have_caught_up = async || {
        let node = client.any_node();
        let response = match client.ask(node, describe_quorum(), i16::MAX, TIMEOUT).await {
            Err(failure) if failure.is_unsupported() => {
                client.leave_out("the description of the quorum", &failure);
                return Ok(());
            }
            response => response.map_err(|failure| failure.to_string())?,
        };
        let mut all = response.topics.iter().flat_map(|it| &it.partitions);
        let quorum = all.find(|it| it.error_code == 0).ok_or("it gets an error")?;
        let committed = *committed.get_or_insert(quorum.high_watermark);
        match quorum.current_voters.iter().find(|it| it.log_end_offset < committed) {
            Some(it) => {
                Err(format!("voter {} is at offset {} of {committed}", it.replica_id, it.log_end_offset))
            }
            None => Ok(()),
        }
    };
    nemesis.until("DescribeQuorum to show that all voters have caught up", have_caught_up).await
}
