//! DescribeCluster: the brokers, or the controllers (KIP-700, KIP-919, KIP-1073).

use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::ErrorCode;
use highwater_wire::acl::{CLUSTER_NAME, ResourceType};
use highwater_wire::messages::describe_cluster::response::DescribeClusterBroker;
use highwater_wire::messages::{DescribeClusterRequest, DescribeClusterResponse};

use super::{Call, Handled, ListenerKind, cluster};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Answers DescribeCluster.
pub(super) async fn respond(
    call: Call<'_>,
    request: DescribeClusterRequest,
) -> Handled<DescribeClusterResponse> {
    let served = match call.client.kind {
        ListenerKind::Broker | ListenerKind::OnZooKeeper => BROKERS,
        ListenerKind::Controller => CONTROLLERS,
    };
    if request.endpoint_type != served {
        let error_code = match request.endpoint_type {
            // Version 0 has neither of the other errors.
            _ if call.header.version == 0 => ErrorCode::INVALID_REQUEST,
            BROKERS | CONTROLLERS => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            _ => ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
        };
        let message = format!(
            "this endpoint has type {served}, but the request is for type {} (1: brokers, 2: controllers)",
            request.endpoint_type
        );
        let response = DescribeClusterResponse {
            error_code: error_code.0,
            error_message: Some(message.into()),
            ..Default::default()
        };
        return Ok(response);
    }
    let (controller_id, nodes) = if served == BROKERS {
        let listener = call.client.listener.clone();
        let fenced = request.include_fenced_brokers;
        call.context.node.look(move |node| brokers(node, &listener, fenced)).await?
    } else {
        let leader = call.context.node.look(|node| node.active_controller()).await?;
        let mut ids = call.context.node.controllers.voters();
        ids.extend(leader.filter(|leader| !ids.contains(leader)));
        let controllers = ids.into_iter().filter_map(|id| {
            let (host, port) = call.context.node.controllers.address(id)?;
            Some(DescribeClusterBroker {
                broker_id: id.0,
                host: host.into(),
                port: port.into(),
                ..Default::default()
            })
        });
        (leader.map_or(-1, |leader| leader.0), controllers.collect())
    };
    let response = DescribeClusterResponse {
        endpoint_type: served,
        cluster_id: call.context.cluster_id.clone(),
        controller_id,
        brokers: nodes,
        cluster_authorized_operations: call.access.operations(
            request.include_cluster_authorized_operations,
            ResourceType::Cluster,
            CLUSTER_NAME,
        ),
        ..Default::default()
    };
    Ok(response)
}

fn brokers(node: &Node<RealDisk>, listener: &str, fenced_too: bool) -> (i32, Vec<DescribeClusterBroker>) {
    let image = node.image();
    let controller = cluster::controller_for_clients(node, &cluster::alive(image, listener));
    let shown = image.brokers().iter().filter(|(_, broker)| fenced_too || !broker.fenced);
    let brokers = shown.filter_map(|(id, broker)| {
        let address = cluster::address(image, *id, listener)?;
        Some(DescribeClusterBroker {
            broker_id: address.id,
            host: address.host,
            port: address.port,
            rack: address.rack,
            is_fenced: broker.fenced,
        })
    });
    (controller, brokers.collect())
}
