//! Observes a controller's responses to brokers, with its metadata when the request arrives.

use std::time::Duration;

use highwater_conformance_suite::checks::Observation;
use highwater_conformance_suite::explore::cluster::class::{Class, Defect};
use highwater_core::Token;
use highwater_core::controller::{ControllerRequest, ControllerResponse, Image};
use highwater_core::partition::{AlterPartition, PartitionError};
use highwater_node::message::TopicPartition;
use highwater_simulation::stage::Moment;

use super::{Check, Watch, answered};
use crate::checks::isr::broker::{HeartbeatResult, ReceivedHeartbeat};
use crate::checks::isr::metadata::{is_active, state_of};
use crate::checks::isr::proposal::{AlterPartitionResponse, rejections};

/// A pending request.
pub(super) enum Request {
    /// For each partition, every error that applies.
    Alter(Vec<Vec<PartitionError>>),
    /// With the time at which it arrived.
    Heartbeat(ReceivedHeartbeat, Duration),
}

/// The defect of a proposal to which this error applies.
fn defect(image: &Image, proposal: &AlterPartition, error: PartitionError) -> Defect {
    match error {
        PartitionError::StaleBrokerEpoch => Defect::SenderRestarted,
        PartitionError::FencedLeaderEpoch => Defect::LeaderEpoch,
        PartitionError::InvalidUpdateVersion => Defect::PartitionEpoch,
        PartitionError::IneligibleReplica if proposal.isr.iter().all(|(id, _)| is_active(image, *id)) => {
            Defect::MemberRestarted
        }
        PartitionError::IneligibleReplica => Defect::MemberFenced,
        _ => Defect::Invalid,
    }
}

impl Watch {
    pub(super) fn on_controller_request(
        &mut self,
        at: &Moment<'_>,
        token: Token,
        request: &ControllerRequest,
    ) {
        let Some(controller) = at.node.controller() else { return };
        let image = controller.image();
        let request = match request {
            ControllerRequest::AlterPartitions(proposals) => {
                let mut errors = Vec::new();
                for (topic, partition, proposal) in proposals {
                    let id = TopicPartition { topic: *topic, partition: *partition };
                    self.decisions.proposed(id, proposal);
                    let Some(state) = state_of(image, id) else { return };
                    let rejections = rejections(image, state, proposal);
                    let defect = rejections.first().map(|error| defect(image, proposal, *error));
                    self.classes
                        .insert(Class::Alter { change: proposal.isr.len().cmp(&state.isr.len()), defect });
                    errors.push(rejections);
                }
                Request::Alter(errors)
            }
            ControllerRequest::Heartbeat(request) => {
                let Some(broker) = image.broker(request.id) else { return };
                if request.want_fence || request.want_shut_down {
                    self.decisions.sessions.insert(request.id, (at.now, Duration::ZERO));
                }
                let heartbeat = ReceivedHeartbeat {
                    request: *request,
                    registered_epoch: broker.epoch,
                    was_fenced: broker.fenced,
                };
                Request::Heartbeat(heartbeat, at.now)
            }
            ControllerRequest::RegisterBroker(request) => return self.decisions.registers(request),
            _ => return,
        };
        self.requests.push((at.node.id(), token, request));
    }

    pub(super) fn controller_answers(
        &mut self,
        at: &Moment<'_>,
        token: Token,
        response: &ControllerResponse,
    ) -> Check {
        match (answered(&mut self.requests, token), response) {
            (Some(Request::Alter(errors)), ControllerResponse::AlterPartitions(Ok(results))) => {
                for (rejections, (topic, partition, result)) in errors.iter().zip(results) {
                    let (result, committed) =
                        (result.as_ref().map_err(|error| *error), at.committed.partition(*topic, *partition));
                    AlterPartitionResponse { rejections, result, committed }.check()?;
                }
            }
            (Some(Request::Heartbeat(heartbeat, since)), ControllerResponse::Heartbeat(Ok(status))) => {
                HeartbeatResult { heartbeat, response: Some(*status), is_fenced: status.fenced }.check()?;
                // With several controllers, the one that responds may have been deposed.
                let (config, id) = (at.node.config(), heartbeat.request.id);
                if config.voters.len() == 1 && !status.fenced && is_active(at.committed, id) {
                    let session = self.decisions.sessions.entry(id).or_default();
                    if since > session.0 {
                        *session = (since, config.broker_session_timeout);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
