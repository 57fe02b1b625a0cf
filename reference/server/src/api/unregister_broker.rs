//! UnregisterBroker: removes a broker that will not come back (KIP-631).

use highwater_core::NodeId;
use highwater_core::controller::ControllerRequest;
use highwater_wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use super::{Call, Handled, controller};
use crate::translate::brokers;

/// The timeout for the controller, since the request carries none.
const TIMEOUT_MS: i32 = 30_000;

/// Answers once the controller has decided.
pub(super) async fn respond(
    call: Call<'_>,
    request: UnregisterBrokerRequest,
) -> Handled<UnregisterBrokerResponse> {
    let requested = ControllerRequest::UnregisterBroker(NodeId(request.broker_id));
    let answer = controller::ask(call, requested, controller::deadline(TIMEOUT_MS)).await?;
    Ok(brokers::unregister_answer(&answer))
}
