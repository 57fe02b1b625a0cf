//! A controller's requests to the leader on its own behalf: to join, to update its endpoints, and to
//! register.

use std::sync::Arc;

use highwater_core::batch::Voter;
use highwater_core::controller::ControllerError;
use highwater_core::quorum::ReplicaKey;
use highwater_core::{Epoch, NodeId, Uuid};
use highwater_log::disk::RealDisk;
use highwater_node::{KRAFT_VERSION, Node};
use highwater_wire::messages::{
    AddRaftVoterRequest, ControllerRegistrationRequest, RemoveRaftVoterRequest, UpdateRaftVoterRequest,
    add_raft_voter, controller_registration, update_raft_voter,
};
use highwater_wire::{ErrorCode, Str};
use tokio::time::sleep;

use crate::api::Context;
use crate::api::api_versions::features;
use crate::api::forward::ask_within;
use crate::translate::outcome;
use crate::zookeeper::random_uuid;

/// A request that is due.
#[derive(Clone, Copy, PartialEq)]
enum DueRequest {
    /// With `controller.quorum.auto.join.enable`: remove the voter that has this node's id and a lost directory.
    Remove(ReplicaKey),
    /// With that setting: become a voter.
    Join(ReplicaKey),
    /// The voter set has different endpoints for this node. Kafka's leader also needs them before it upgrades
    /// static voters.
    Update(ReplicaKey, Epoch),
    /// Kafka's controllers know each other only by their registrations. Nobody registers unless one of them
    /// has.
    Register,
}

/// Runs until the node stops. A leader sends these requests to itself.
pub(crate) async fn keep_up(context: Arc<Context>) {
    let incarnation = random_uuid();
    let (mut updated, mut reported) = (None, String::new());
    loop {
        let looked = context.clone();
        let look = context.node.look(move |node| {
            looked.state.authorizer.observe(node);
            (node.config().quorum_fetch_timeout / 8, due(&looked, node, incarnation, updated))
        });
        let Ok((pause, due)) = look.await else { return };
        if let Some((leader, chore)) = due {
            match (ask(&context, leader, chore, incarnation).await, chore) {
                (Ok(()), DueRequest::Update(_, epoch)) => updated = Some(epoch),
                (Err(error), _) => {
                    let why = format!("{} {}", ErrorCode(error.code), error.message);
                    if why != reported {
                        tracing::warn!(
                            "the leader did not take this controller's entry; trying again: {why}"
                        );
                        reported = why;
                    }
                }
                _ => {}
            }
        }
        sleep(pause).await;
    }
}

/// The next request due, and its recipient. `updated` is the epoch whose leader has accepted this node's
/// endpoints.
fn due(
    context: &Context,
    node: &Node<RealDisk>,
    incarnation: Uuid,
    updated: Option<Epoch>,
) -> Option<(NodeId, DueRequest)> {
    let (quorum, registered) = (node.quorum(), node.image().controllers());
    let (me, leader, epoch) = (quorum.config().me, quorum.leader()?, quorum.epoch());
    let is_outdated = match quorum.recorded_voters() {
        Some((_, voters)) => {
            let own = &context.node.controllers.own;
            // Kafka writes endpoints in any order.
            let is_own = |entry: &Voter| {
                entry.key == me && own.iter().all(|endpoint| entry.endpoints.contains(endpoint))
            };
            !voters.iter().any(is_own)
        }
        None => registered.contains_key(&leader) && leader != me.id,
    };
    let chore = if quorum.is_voter() && is_outdated && updated != Some(epoch) {
        DueRequest::Update(me, epoch)
    } else if !registered.is_empty()
        && registered.get(&me.id).is_none_or(|known| known.incarnation != incarnation)
    {
        DueRequest::Register
    } else if !quorum.is_voter()
        && leader != me.id
        && context.config.joins_by_itself()
        && node.kraft_version() > 0
    {
        quorum.voters().key(me.id).map_or(DueRequest::Join(me), DueRequest::Remove)
    } else {
        return None;
    };
    Some((leader, chore))
}

async fn ask(
    context: &Context,
    leader: NodeId,
    chore: DueRequest,
    incarnation: Uuid,
) -> Result<(), ControllerError> {
    let (cluster_id, timeout) = (Some(context.cluster_id.clone()), context.config.limits.request_timeout / 4);
    let own = context.node.controllers.own.iter();
    let own = own.map(|each| (Str::from(each.name.as_str()), Str::from(each.host.as_str()), each.port));
    match chore {
        DueRequest::Remove(key) => {
            let request =
                RemoveRaftVoterRequest { cluster_id, voter_id: key.id.0, voter_directory_id: key.directory };
            let response = ask_within(context, leader, &request, 0, timeout).await?;
            outcome(response.error_code, response.error_message)
        }
        DueRequest::Join(key) => {
            let request = AddRaftVoterRequest {
                cluster_id,
                timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
                voter_id: key.id.0,
                voter_directory_id: key.directory,
                listeners: own
                    .map(|(name, host, port)| add_raft_voter::request::Listener { name, host, port })
                    .collect(),
                ack_when_committed: true,
            };
            let response = ask_within(context, leader, &request, 0, timeout).await?;
            outcome(response.error_code, response.error_message)
        }
        DueRequest::Update(key, current_leader_epoch) => {
            use update_raft_voter::request::{KRaftVersionFeature, Listener};
            let request = UpdateRaftVoterRequest {
                cluster_id,
                current_leader_epoch,
                voter_id: key.id.0,
                voter_directory_id: key.directory,
                listeners: own.map(|(name, host, port)| Listener { name, host, port }).collect(),
                k_raft_version_feature: KRaftVersionFeature {
                    min_supported_version: 0,
                    max_supported_version: KRAFT_VERSION,
                },
            };
            outcome(ask_within(context, leader, &request, 0, timeout).await?.error_code, None)
        }
        DueRequest::Register => {
            use controller_registration::request::{Feature, Listener};
            let feature = |(name, min_supported_version, max_supported_version)| Feature {
                name: Str::from_static(name),
                min_supported_version,
                max_supported_version,
            };
            let request = ControllerRegistrationRequest {
                controller_id: context.config.node_id.0,
                incarnation_id: incarnation,
                zk_migration_ready: false,
                listeners: own
                    .map(|(name, host, port)| Listener {
                        security_protocol: context.config.security_protocol(&name),
                        name,
                        host,
                        port,
                    })
                    .collect(),
                features: features().map(feature).collect(),
            };
            let response = ask_within(context, leader, &request, 0, timeout).await?;
            outcome(response.error_code, response.error_message)
        }
    }
}
