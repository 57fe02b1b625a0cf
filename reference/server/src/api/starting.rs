//! Keeps clients from a broker that has not caught up with the cluster's metadata yet.
//!
//! It would deny topics, brokers and groups that exist, and clients believe that. Kafka's broker opens its
//! listeners only when it is ready. Ours are open earlier, because in ZooKeeper mode the metadata arrives on
//! them. A request therefore waits for the broker, and its connection is closed if that takes too long.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::ApiKey;
use tokio::time::Instant;

use super::{Context, Handled, ListenerKind, ResponseAction, controller};

/// How long Metadata waits, which any other broker could answer. Other requests wait for `request.timeout.ms`.
const METADATA_WAIT_MAX: Duration = Duration::from_secs(2);

/// Whether the broker has been ready since it started. One that is fenced later answers from what it knows,
/// as in Kafka.
#[derive(Debug, Default)]
pub(crate) struct Started(AtomicBool);

impl Started {
    /// Whether a request has to [`wait`].
    pub(super) fn holds_back(&self, kind: ListenerKind, api: ApiKey) -> bool {
        !self.0.load(Ordering::Relaxed) && kind != ListenerKind::Controller && needs_metadata(api)
    }
}

/// The other requests are answered by the quorum's leader, or go between controller and brokers.
fn needs_metadata(api: ApiKey) -> bool {
    !matches!(
        api,
        ApiKey::ApiVersions
            | ApiKey::SaslHandshake
            | ApiKey::SaslAuthenticate
            | ApiKey::DescribeQuorum
            | ApiKey::AddRaftVoter
            | ApiKey::RemoveRaftVoter
            | ApiKey::LeaderAndIsr
            | ApiKey::UpdateMetadata
            | ApiKey::StopReplica
            | ApiKey::ControlledShutdown
            | ApiKey::AlterPartition
            | ApiKey::AllocateProducerIds
    )
}

/// Waits until the broker is ready, or fails with the reason to close the connection.
pub(crate) async fn wait(context: &Context, api: ApiKey) -> Handled<()> {
    let timeout =
        if api == ApiKey::Metadata { METADATA_WAIT_MAX } else { context.config.limits.request_timeout };
    if !controller::until(context, Instant::now() + timeout, is_ready).await? {
        return Err(ResponseAction::Close(
            "this broker is starting, and has not joined the cluster yet".to_owned(),
        ));
    }
    context.state.started.0.store(true, Ordering::Relaxed);
    Ok(())
}

/// Whether the metadata shows this very process as a live broker.
fn is_ready(node: &Node<RealDisk>) -> bool {
    let registration = node.image().broker(node.id());
    registration.is_some_and(|broker| !broker.fenced && Some(broker.epoch) == node.broker_epoch())
}
