//! What becomes of the listeners with which played brokers register. A real broker has one for clients, which never moves.

use highwater_conformance_history::operation::Node;
use highwater_core::controller::MetadataRecord;
use highwater_wire::messages::{BrokerRegistrationRequest, MetadataRequest};

use super::contents::Contents;
use super::others::Miss;
use super::{Cluster, PATIENCE, idle};
use crate::workload::kafka::client::Client;
use crate::workload::kafka::scripts::REPLICAS;
use crate::workload::scripts::{End, Step, same};

/// The registration of a broker that returns in another rack, and with another listener.
pub(super) fn moved(mut request: BrokerRegistrationRequest) -> BrokerRegistrationRequest {
    request.rack = Some("moved".into());
    request.listeners[0].name = "MOVED".into();
    request
}

/// The registration's record, at or soon after the offset that is its broker epoch, must have the request's listeners and rack.
pub(super) async fn is_recorded(
    peer: &mut Client,
    cluster: &Cluster,
    request: &BrokerRegistrationRequest,
    broker_epoch: i64,
) -> Step {
    const STEP: &str = "the listeners and rack in the record of a broker that has moved";
    let unread = |miss| match miss {
        Miss::Unsupported(why) => End::Unsupported(why),
        Miss::Late(_) => End::Stalled,
        Miss::Wrong(_, found) => End::Wrong { step: STEP.to_owned(), found },
    };
    let mut log = Contents::after((cluster.epoch, broker_epoch));
    let fetched = idle::fetch(peer, cluster, log.end).await.map_err(unread)?;
    if fetched.snapshot_id.end_offset >= 0 {
        peer.shared.context.statuses.leave_out(format!("{STEP} (a snapshot has replaced it)"));
        return Ok(());
    }
    let invalid = |error: &dyn std::error::Error| Miss::Wrong(REPLICAS, format!("an invalid batch: {error}"));
    log.read(&fetched.records.unwrap_or_default(), invalid).map_err(unread)?;
    let found = log.metadata.iter().find_map(|record| match record {
        MetadataRecord::RegisterBroker(it) if it.broker.0 == request.broker_id => {
            Some((Vec::from_iter(it.endpoints.iter().map(|it| it.name.as_str())), it.rack.as_deref()))
        }
        _ => None,
    });
    same(STEP, found, Some((request.listeners.iter().map(|it| &*it.name).collect(), request.rack.as_deref())))
}

/// Clients must not be told of an active broker that lacks their listener.
pub(super) async fn is_unlisted(client: &mut Client, controller: Node, broker: i32) -> Step {
    // A dedicated controller has no clients.
    let node =
        if client.shared.context.is_only_controller(controller) { client.any_node() } else { controller };
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let listed = client.ask(node, request, i16::MAX, PATIENCE).await.map_err(|_| End::Stalled)?.brokers;
    let is_listed = listed.iter().any(|it| it.node_id == broker);
    same("whether Metadata lists a broker without the client's listener", is_listed, false)
}
