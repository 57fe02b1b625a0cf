//! ElectLeaders: preferred or unclean leaders (KIP-183, KIP-460).

use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_wire::ErrorCode;
use highwater_wire::messages::{ElectLeadersRequest, ElectLeadersResponse};

use super::{Call, Handled, budget, controller};
use crate::translate::elections;

/// The first version with a top-level error.
const ERROR_SINCE: i16 = 1;

/// Answers once the controller has decided.
pub(super) async fn respond(call: Call<'_>, request: ElectLeadersRequest) -> Handled<ElectLeadersResponse> {
    let topics = request.topic_partitions.iter().flatten();
    budget::partitions(call.header.api, topics.map(|topic| (topic.topic.len(), topic.partitions.len())))?;
    let kind = match elections::election_kind(request.election_type) {
        Ok(kind) => kind,
        Err(error) => return Ok(elections::elected(Err(error))),
    };
    let partitions = elections::partitions(&request);
    let asked = ControllerRequest::ElectLeaders { kind, partitions: partitions.clone() };
    let deadline = controller::deadline(request.timeout_ms);
    let result = match controller::ask(call, asked, deadline).await? {
        ControllerResponse::ElectLeaders(result) => result,
        _ => Ok(Vec::new()),
    };
    let result = match (result, partitions) {
        (Err(error), Some(partitions)) if call.header.version < ERROR_SINCE => {
            let each = partitions.into_iter().map(|(topic, index)| (topic, index, Err(error.clone())));
            Ok(each.collect())
        }
        (result, _) => result,
    };
    let mut response: ElectLeadersResponse = elections::elected(result);
    if call.header.version < ERROR_SINCE {
        response.error_code = ErrorCode::NONE.0;
    }
    Ok(response)
}
