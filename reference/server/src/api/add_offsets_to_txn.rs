//! AddOffsetsToTxn: adds a group's partition of `__consumer_offsets` to a transaction (KIP-98). Clients of
//! transaction version 2 do not send it.

use highwater_core::group::partition_of;
use highwater_core::transaction::TransactionRequest;
use highwater_wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use super::{Call, Handled, ResponseAction, ready};
use crate::runtime::OFFSETS_TOPIC;
use crate::transaction::{self, error_code};

/// The first version that has PRODUCER_FENCED.
const PRODUCER_FENCED_SINCE: i16 = 2;

/// Hands the request to the transaction's coordinator.
pub(super) async fn begin(call: Call<'_>, request: AddOffsetsToTxnRequest) -> Handled<ResponseAction> {
    if let Err(error) = call
        .access
        .transactional_id(&request.transactional_id)
        .and_then(|()| call.access.group(&request.group_id))
    {
        let response = AddOffsetsToTxnResponse { error_code: error.0, ..Default::default() };
        return ready::<AddOffsetsToTxnRequest>(call.header, &response);
    }
    let (context, knows_fenced) = (call.context, call.header.version >= PRODUCER_FENCED_SINCE);
    // The topic may not exist until the producer looks for the group's coordinator.
    let planned = || partition_of(&request.group_id, context.config.groups.topic_partitions);
    let partition = context.state.coordinators.partition(&request.group_id).unwrap_or_else(planned);
    let add = TransactionRequest::AddPartitions {
        producer: (request.producer_id, request.producer_epoch),
        partitions: [(OFFSETS_TOPIC.into(), partition)].into(),
        transaction_version: 0,
    };
    let reply = transaction::submit(context, request.transactional_id, add).await;
    call.defer::<AddOffsetsToTxnRequest>(async move {
        let error_code = reply.get().await?.err().map_or(0, |error| error_code(error, knows_fenced).0);
        Ok(AddOffsetsToTxnResponse { error_code, ..Default::default() })
    })
}
