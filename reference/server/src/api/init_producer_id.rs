//! InitProducerId: gives a producer its id (KIP-98, KIP-360, KIP-730).
//!
//! The controller allocates ids in blocks, each to a single broker. A producer with a transactional id gets its
//! id and epoch from that id's coordinator.

use std::time::Duration;

use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::transaction::{ProducerIdAndEpoch, TransactionRequest};
use highwater_wire::ErrorCode;
use highwater_wire::acl::ResourceType;
use highwater_wire::messages::{InitProducerIdRequest, InitProducerIdResponse};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Call, Handled, ResponseAction, controller, ready};
use crate::runtime::{NodeHandle, Stopped};
use crate::transaction::{self, error_code};

/// The first version that has PRODUCER_FENCED.
const PRODUCER_FENCED_SINCE: i16 = 4;

/// How long a producer waits for a block of ids before it is told to retry.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The ids that this broker may hand out.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    /// The start and end of the block's unused range.
    block: Mutex<(i64, i64)>,
}

/// Answers InitProducerId.
pub(super) async fn begin(call: Call<'_>, request: InitProducerIdRequest) -> Handled<ResponseAction> {
    let respond = |result| ready::<InitProducerIdRequest>(call.header, &response(result));
    let allowed = match &request.transactional_id {
        Some(id) => call.access.transactional_id(id),
        None if call.access.includes_any(ResourceType::Topic) => Ok(()),
        None => call.access.cluster(),
    };
    if let Err(error) = allowed {
        return respond(Err(error));
    }
    let expected = match (request.producer_id, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return respond(Err(ErrorCode::INVALID_REQUEST)),
        producer => Some(producer),
    };
    let Some(id) = request.transactional_id else {
        // A producer that already had an id and lost its position gets a new one.
        let id = call.context.state.producer_ids.next(&call.context.node).await?;
        return respond(id.map(|id| (id, 0)).ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    };
    // Kafka's codes while `transaction.two.phase.commit.enable` is off (KIP-939).
    if request.enable2_pc {
        return respond(Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED));
    }
    if request.keep_prepared_txn {
        return respond(Err(ErrorCode::UNSUPPORTED_VERSION));
    }
    let init = TransactionRequest::InitProducerId { timeout_ms: request.transaction_timeout_ms, expected };
    let reply = transaction::submit(call.context, id, init).await;
    let knows_fenced = call.header.version >= PRODUCER_FENCED_SINCE;
    call.defer::<InitProducerIdRequest>(async move {
        Ok(response(reply.get().await?.map_err(|error| error_code(error, knows_fenced))))
    })
}

fn response(result: Result<ProducerIdAndEpoch, ErrorCode>) -> InitProducerIdResponse {
    let (producer_id, producer_epoch) = result.unwrap_or((-1, -1));
    let error_code = result.err().map_or(0, |error| error.0);
    InitProducerIdResponse { error_code, producer_id, producer_epoch, ..Default::default() }
}

impl ProducerIds {
    /// Returns an unused id, or `None` if the controller gives none in time.
    pub(crate) async fn next(&self, node: &NodeHandle) -> Result<Option<i64>, Stopped> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let Ok(mut block) = tokio::time::timeout_at(deadline, self.block.lock()).await else {
            return Ok(None);
        };
        if block.0 == block.1 {
            let broker = node.look(|node| Some((node.id(), node.broker_epoch()?))).await?;
            let Some((broker, broker_epoch)) = broker else {
                return Ok(None);
            };
            let request = ControllerRequest::AllocateProducerIds { broker, broker_epoch };
            match controller::ask_as_broker(node, request, deadline).await? {
                ControllerResponse::AllocateProducerIds(Ok((first, count))) if count > 0 => {
                    *block = (first, first.saturating_add(count.into()));
                }
                _ => return Ok(None),
            }
        }
        let id = block.0;
        block.0 += 1;
        Ok(Some(id))
    }
}
