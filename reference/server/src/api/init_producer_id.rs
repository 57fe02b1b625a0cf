//! InitProducerId: gives a producer its id (KIP-98, KIP-360, KIP-730).
//!
//! The controller allocates ids in blocks, each to a single broker. There are no transactions: a request with
//! a transactional id gets an authorisation error, the only one on which clients give up at once.

use std::time::Duration;

use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_wire::ErrorCode;
use highwater_wire::messages::{InitProducerIdRequest, InitProducerIdResponse};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Call, Handled, controller};

/// How long a producer waits for a block of ids before it is told to retry.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The ids that this broker may hand out.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    /// The start and end of the block's unused range.
    block: Mutex<(i64, i64)>,
}

/// Answers InitProducerId.
pub(super) async fn respond(
    call: Call<'_>,
    request: InitProducerIdRequest,
) -> Handled<InitProducerIdResponse> {
    let result = if request.transactional_id.is_some() {
        Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    } else if (request.producer_id == -1) != (request.producer_epoch == -1) {
        Err(ErrorCode::INVALID_REQUEST)
    } else {
        // A producer that already had an id and lost its position gets a new one.
        call.context.state.producer_ids.next(call).await?
    };
    let response = match result {
        Ok(producer_id) => InitProducerIdResponse { producer_id, producer_epoch: 0, ..Default::default() },
        Err(error) => {
            InitProducerIdResponse { error_code: error.0, producer_epoch: -1, ..Default::default() }
        }
    };
    Ok(response)
}

impl ProducerIds {
    /// Returns an unused id, or an error that makes the producer retry.
    async fn next(&self, call: Call<'_>) -> Handled<Result<i64, ErrorCode>> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let Ok(mut block) = tokio::time::timeout_at(deadline, self.block.lock()).await else {
            return Ok(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
        };
        if block.0 == block.1 {
            let broker = call.context.node.look(|node| Some((node.id(), node.broker_epoch()?))).await?;
            let Some((broker, broker_epoch)) = broker else {
                return Ok(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
            };
            let request = ControllerRequest::AllocateProducerIds { broker, broker_epoch };
            match controller::ask(call, request, deadline).await? {
                ControllerResponse::AllocateProducerIds(Ok((first, count))) if count > 0 => {
                    *block = (first, first.saturating_add(count.into()));
                }
                _ => return Ok(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)),
            }
        }
        let id = block.0;
        block.0 += 1;
        Ok(Ok(id))
    }
}
