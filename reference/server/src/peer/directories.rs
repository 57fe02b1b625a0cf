//! Tells the controller which log directory holds each replica (KIP-858).
//!
//! After a disk was replaced, the controller does not elect its replicas until it is told.
//! The broker waits until it has rejoined the ISR, or until only an
//! unclean election could choose it, so an empty replica never takes the place of a lost one unasked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_core::controller::directory_id;
use highwater_core::partition::PartitionState;
use highwater_core::{NodeId, Uuid};
use highwater_log::directory_name;
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::AssignReplicasToDirsRequest;
use highwater_wire::messages::assign_replicas_to_dirs::request::{DirectoryData, PartitionData, TopicData};

use crate::api::{Context, forward};

/// How often the metadata is checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// The most replicas in one request, as in Kafka.
const REPLICAS_MAX: usize = 2250;

/// Runs until the node stops.
pub(crate) async fn keep_assigned(context: Arc<Context>) {
    let (mut checked, mut settled) = (None, None);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let found = context.node.look(move |node| {
            let applied = (node.metadata_applied(), node.disk().placements());
            if checked == Some(applied) || settled.is_some() && settled == node.broker_epoch() {
                return (applied, settled, None);
            }
            (applied, settled_epoch(node), request(node))
        });
        let Ok((applied, epoch, request)) = found.await else { return };
        settled = epoch;
        let Some((controller, request)) = request else {
            checked = Some(applied);
            continue;
        };
        // The metadata shows whether it took effect.
        let why = match forward::ask_within(&context, controller, &request, 0, forward::FORWARD_TIMEOUT).await
        {
            Ok(response) if response.error_code == 0 => continue,
            Ok(response) => ErrorCode(response.error_code).to_string(),
            Err(unreachable) => unreachable.to_string(),
        };
        tracing::info!("the controller did not record the directory of some replicas: {why}");
    }
}

/// The broker's epoch, if it has one directory and no replica is recorded elsewhere. The controller assigns new replicas to that
/// directory, so they need not be checked again in this epoch.
fn settled_epoch(node: &Node<RealDisk>) -> Option<i64> {
    let (me, image) = (node.id(), node.image());
    let broker = image.broker(me).filter(|broker| broker.directories.len() == 1)?;
    let partitions = image.hosted_by(me).filter_map(|(topic, index)| image.registration(topic, index));
    let mut replicas = partitions.flat_map(|it| it.state.replicas.iter().zip(&it.directories));
    replicas
        .all(|(id, directory)| *id != me || directory_id::is_online(*directory, &broker.directories))
        .then_some(broker.epoch)
}

/// The request that is due, if any, and the controller to send it to.
fn request(node: &Node<RealDisk>) -> Option<(NodeId, AssignReplicasToDirsRequest)> {
    let (me, image) = (node.id(), node.image());
    let registration = image.broker(me).filter(|broker| Some(broker.epoch) == node.broker_epoch())?;
    let registered = &registration.directories;
    let main = *registered.first()?;
    let to_report = |(topic_id, partition_index): (Uuid, i32)| {
        let topic = image.topic(topic_id)?;
        let partition = topic.partitions.get(&partition_index)?;
        let position = partition.state.replicas.iter().position(|replica| *replica == me)?;
        let old = *partition.directories.get(position)?;
        let is_online = directory_id::is_online(old, registered);
        let id = match registered.len() {
            1 if is_online => return None,
            1 => main,
            _ => node.disk().directory_id_of(&directory_name(&topic.name, partition_index))?,
        };
        (id != old && (is_online || may_report(me, &partition.state)))
            .then(|| (id, TopicData { topic_id, partitions: vec![PartitionData { partition_index }] }))
    };
    let mut directories = BTreeMap::<Uuid, Vec<TopicData>>::new();
    for (id, topic) in image.hosted_by(me).filter_map(to_report).take(REPLICAS_MAX) {
        directories.entry(id).or_default().push(topic);
    }
    if directories.is_empty() {
        return None;
    }
    let directories = directories.into_iter().map(|(id, topics)| DirectoryData { id, topics }).collect();
    let request =
        AssignReplicasToDirsRequest { broker_id: me.0, broker_epoch: registration.epoch, directories };
    Some((node.active_controller()?, request))
}

/// Whether a replica on a new disk has caught up, or could lead only by an unclean election.
fn may_report(me: NodeId, state: &PartitionState) -> bool {
    match state.leader {
        Some(_) => state.isr.contains(&me),
        None => {
            ![&state.isr, &state.elr, &state.last_known_elr].iter().any(|eligible| eligible.contains(&me))
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_core::partition::LeaderRecovery;

    use super::*;

    #[test]
    fn partition_whose_disks_are_all_replaced_can_have_an_unclean_election() {
        let (last, other) = (NodeId(1), NodeId(2));
        let state = PartitionState {
            replicas: vec![last, other],
            isr: Vec::new(),
            elr: Vec::new(),
            last_known_elr: vec![last],
            leader: None,
            leader_epoch: 1,
            partition_epoch: 2,
            recovery: LeaderRecovery::Recovered,
        };
        assert!(may_report(other, &state));
        assert!(!may_report(last, &state), "the last leader would be elected unasked");
    }
}
