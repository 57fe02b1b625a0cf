//! ElectLeaders: preferred or unclean leaders (KIP-183, KIP-460).

use std::collections::HashSet;

use highwater_core::controller::{ControllerError, ControllerRequest, ControllerResponse};
use highwater_wire::Str;
use highwater_wire::messages::elect_leaders::response::{PartitionResult, ReplicaElectionResult};
use highwater_wire::messages::{ElectLeadersRequest, ElectLeadersResponse};

use super::{Call, Handled, ListenerKind, budget, controller};
use crate::translate::{elections, unanswered};

/// Answers once the controller has decided.
pub(super) async fn respond(call: Call<'_>, request: ElectLeadersRequest) -> Handled<ElectLeadersResponse> {
    let kind = match elections::election_kind(request.election_type) {
        Ok(kind) => kind,
        Err(error) => return Ok(refused(&request, &error)),
    };
    let requested = ControllerRequest::ElectLeaders { kind, partitions: elections::partitions(&request) };
    let mut response =
        match controller::ask(call, requested, controller::deadline(request.timeout_ms)).await? {
            ControllerResponse::ElectLeaders(Ok(results)) => elections::elected(Ok(results)),
            ControllerResponse::ElectLeaders(Err(error)) => return Ok(refused(&request, &error)),
            _ => return Ok(refused(&request, &unanswered())),
        };
    if call.client.kind != ListenerKind::OnZooKeeper {
        // A KRaft controller lists every topic that it looked at, even one without results.
        let names: Vec<Str> = match request.topic_partitions {
            Some(topics) => topics.into_iter().map(|topic| topic.topic).collect(),
            None => {
                let all = call.context.node.look(|node| {
                    node.image().topic_names().keys().map(|name| name.as_str().into()).collect()
                });
                all.await?
            }
        };
        let results = &mut response.replica_election_results;
        let mut listed: HashSet<Str> = results.iter().map(|result| result.topic.clone()).collect();
        let missing = names.into_iter().filter(|name| listed.insert(name.clone()));
        results.extend(missing.map(|topic| ReplicaElectionResult { topic, partition_result: Vec::new() }));
    }
    Ok(response)
}

/// Closes the connection if the response would be out of proportion to the request.
pub(super) fn check_size(call: Call<'_>, request: &ElectLeadersRequest) -> Handled<()> {
    let topics = request.topic_partitions.iter().flatten();
    budget::partitions(call.header.api, topics.map(|topic| (topic.topic.len(), topic.partitions.len())))
}

/// Fails the request and each partition in it. Version 0 shows only the latter.
pub(super) fn refused(request: &ElectLeadersRequest, error: &ControllerError) -> ElectLeadersResponse {
    let message = Str::from(error.message.as_str());
    let result = |&partition_id: &i32| PartitionResult {
        partition_id,
        error_code: error.code,
        error_message: Some(message.clone()),
    };
    let topics = request.topic_partitions.iter().flatten().map(|topic| ReplicaElectionResult {
        topic: topic.topic.clone(),
        partition_result: topic.partitions.iter().map(result).collect(),
    });
    ElectLeadersResponse {
        error_code: error.code,
        replica_election_results: topics.collect(),
        ..Default::default()
    }
}
