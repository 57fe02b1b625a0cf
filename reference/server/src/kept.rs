//! Reads and changes the metadata that is kept beside the image, such as ACLs and client quotas.

use std::sync::{Arc, PoisonError, RwLock};

use highwater_core::Offset;
use highwater_core::controller::{ControllerError, KeptKind, KeptRecord, KeptRecords, KeptValue};
use highwater_log::disk::RealDisk;
use highwater_node::Node;
use highwater_wire::ErrorCode;

use crate::api::{Context, controller};
use crate::runtime::{NodeHandle, Stopped};
use crate::translate::rejection;

/// The most records in one change, as in Kafka.
pub(crate) const RECORDS_MAX: usize = 10_000;

/// Their total size. They are one batch, and Kafka's controllers read up to 8 MiB.
const BYTES_MAX: usize = 4 << 20;

/// A value derived from the records, with the offset at which they last changed.
type Versioned<T> = (Offset, Arc<T>);

/// A value that is derived from the records again on its first use after a change.
#[derive(Debug, Default)]
pub(crate) struct Cached<T>(Arc<RwLock<Versioned<T>>>);

impl<T: for<'a> From<&'a KeptRecords> + Send + Sync + 'static> Cached<T> {
    /// The value. It reflects every change that a client can have seen on this node.
    pub(crate) async fn get(&self, node: &NodeHandle) -> Result<Versioned<T>, Stopped> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner).clone();
        if known.0 == node.catalog().kept_version {
            return Ok(known);
        }
        let shared = self.0.clone();
        let derived = node.look(move |node| {
            let mut known = shared.write().unwrap_or_else(PoisonError::into_inner);
            if known.0 != node.kept_version() {
                *known = (node.kept_version(), Arc::new(node.kept().into()));
            }
            known.clone()
        });
        derived.await
    }
}

/// A record with values from a request.
pub(crate) fn record(kind: KeptKind, values: Vec<KeptValue>) -> Result<KeptRecord, ControllerError> {
    KeptRecord::new(kind, values)
        .ok_or_else(|| rejection(ErrorCode::INVALID_REQUEST, "a name has more than 32,767 bytes"))
}

/// The error for a change that is too large for one batch.
pub(crate) fn too_large() -> ControllerError {
    let message =
        format!("the change has more than {RECORDS_MAX} entries or {BYTES_MAX} bytes; split the request");
    rejection(ErrorCode::INVALID_REQUEST, message)
}

/// Appends the records that `decide` returns, all or none, and waits until they are committed. `decide` sees every
/// earlier change: Kafka stops at a log that adds an ACL twice, or removes it twice.
pub(crate) async fn change<T: Send + 'static>(
    context: &Context,
    decide: impl FnOnce(&Node<RealDisk>) -> Result<(Vec<KeptRecord>, T), ControllerError> + Send + 'static,
) -> Result<T, ControllerError> {
    let _turn = context.state.kept_changes.lock().await;
    // The previous change may have timed out, or its client may have gone.
    controller::commit(context, |_, _| Ok(())).await?;
    let committed = controller::commit(context, |node, now| {
        let (records, result) = decide(node)?;
        if records.len() > RECORDS_MAX
            || records.iter().map(|record| record.bytes().len()).sum::<usize>() > BYTES_MAX
        {
            return Err(too_large());
        }
        if !records.is_empty() {
            node.append_kept(now, &records).ok_or_else(ControllerError::not_controller)?;
        }
        Ok(result)
    });
    committed.await
}
