//! EndTxn: commits or aborts a transaction (KIP-98, KIP-890). The response does not wait for the markers.

use highwater_core::transaction::TransactionRequest;
use highwater_wire::messages::{EndTxnRequest, EndTxnResponse};

use super::{Call, Handled, ResponseAction, ready};
use crate::transaction::{self, error_code};

/// The first version that has PRODUCER_FENCED.
const PRODUCER_FENCED_SINCE: i16 = 2;

/// The first version that stands for transaction version 2.
const EPOCH_BUMP_SINCE: i16 = 5;

/// Hands the request to the transaction's coordinator.
pub(super) async fn begin(call: Call<'_>, request: EndTxnRequest) -> Handled<ResponseAction> {
    if let Err(error) = call.access.transactional_id(&request.transactional_id) {
        let response = EndTxnResponse { error_code: error.0, ..Default::default() };
        return ready::<EndTxnRequest>(call.header, &response);
    }
    let version = call.header.version;
    let end = TransactionRequest::EndTxn {
        producer: (request.producer_id, request.producer_epoch),
        commit: request.committed,
        transaction_version: if version >= EPOCH_BUMP_SINCE { 2 } else { 0 },
    };
    let reply = transaction::submit(call.context, request.transactional_id, end).await;
    call.defer::<EndTxnRequest>(async move {
        let mut response = EndTxnResponse::default();
        match reply.get().await? {
            Ok(producer) => (response.producer_id, response.producer_epoch) = producer,
            Err(error) => response.error_code = error_code(error, version >= PRODUCER_FENCED_SINCE).0,
        }
        Ok(response)
    })
}
