//! CreatePartitions: adds partitions to topics (KIP-195).

use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse, MorePartitions};
use highwater_wire::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

use super::{Call, Handled, controller};
use crate::authorizer::denial;
use crate::translate::topics;

/// Answers once the controller has decided.
pub(super) async fn respond(
    call: Call<'_>,
    request: CreatePartitionsRequest,
) -> Handled<CreatePartitionsResponse> {
    let deadline = controller::deadline(request.timeout_ms);
    let bound = controller::check_parts(request.topics.len());
    let once = controller::named_once(request.topics.iter().map(|topic| &topic.name));
    let read: Vec<Result<MorePartitions, ControllerError>> = request
        .topics
        .iter()
        .map(|topic| {
            once(&&topic.name)
                .and(bound.clone())
                .and_then(|()| call.access.topic(&topic.name).map_err(denial))
                .map(|()| topics::more_partitions(topic))
        })
        .collect();
    let more = |topics| ControllerRequest::CreatePartitions { topics, validate_only: request.validate_only };
    let decided = controller::decide(call, &read, deadline, more, |response| match response {
        ControllerResponse::CreatePartitions(results) => results,
        _ => Ok(Vec::new()),
    });
    let decided = request.topics.iter().zip(decided.await?);
    let results = decided.map(|(topic, result)| topics::added(&topic.name, result)).collect();
    Ok(CreatePartitionsResponse { results, ..Default::default() })
}
