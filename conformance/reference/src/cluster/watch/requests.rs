//! Rules for a controller's responses to brokers, given its metadata when the request arrives.

use std::time::Duration;

use highwater_core::Token;
use highwater_core::controller::{BrokerStanding, ControllerRequest, ControllerResponse, Heartbeat, Image};
use highwater_core::partition::{AlterPartition, PartitionError, PartitionState};
use highwater_node::message::TopicPartition;
use highwater_simulation::stage::Moment;

use super::words::Words;
use super::{Check, Watch, answered, broker_epoch, is_active, state_of};
use crate::oracle::proposal_errors;
use highwater_conformance_suite::explore::cluster::class::{Class, Defect};

/// A pending request.
pub(super) enum Request {
    /// For each partition, every error that applies.
    Alter(Vec<Vec<PartitionError>>),
    Heartbeat(PendingHeartbeat),
}

pub(super) struct PendingHeartbeat {
    request: Heartbeat,
    since: Duration,
    is_current: bool,
    stays_fenced: bool,
}

/// Returns every defect of a proposal.
fn defects(image: &Image, state: &PartitionState, wish: &AlterPartition) -> Vec<(Defect, PartitionError)> {
    let mut found = Vec::new();
    if wish.broker_epoch != broker_epoch(image, wish.leader) {
        found.push((Defect::SenderRestarted, PartitionError::StaleBrokerEpoch));
    }
    for (applies, error) in proposal_errors(state, wish) {
        let defect = match error {
            PartitionError::FencedLeaderEpoch => Defect::LeaderEpoch,
            PartitionError::InvalidUpdateVersion => Defect::PartitionEpoch,
            _ => Defect::Invalid,
        };
        found.extend(applies.then_some((defect, error)));
    }
    // A leader takes this error to mean that nothing else was wrong.
    if found.is_empty() {
        if wish.isr.iter().any(|(id, _)| !is_active(image, *id)) {
            found.push((Defect::MemberFenced, PartitionError::IneligibleReplica));
        } else if wish.isr.iter().any(|&(id, stated)| stated != -1 && stated != broker_epoch(image, id)) {
            found.push((Defect::MemberRestarted, PartitionError::IneligibleReplica));
        }
    }
    found
}

impl Watch {
    pub(super) fn controller_is_asked(&mut self, at: &Moment<'_>, token: Token, request: &ControllerRequest) {
        let Some(controller) = at.node.controller() else { return };
        let image = controller.image();
        let request = match request {
            ControllerRequest::AlterPartitions(wishes) => {
                let mut errors = Vec::new();
                for (topic, partition, wish) in wishes {
                    let id = TopicPartition { topic: *topic, partition: *partition };
                    self.decisions.proposed(id, wish);
                    let Some(state) = state_of(image, id) else { return };
                    let defects = defects(image, state, wish);
                    let change = wish.isr.len().cmp(&state.isr.len());
                    self.classes.insert(Class::Alter { change, defect: defects.first().map(|it| it.0) });
                    errors.push(defects.into_iter().map(|(_, error)| error).collect());
                }
                Request::Alter(errors)
            }
            ControllerRequest::Heartbeat(request) => {
                let Some(broker) = image.broker(request.id) else { return };
                let leaves = request.want_fence || request.want_shut_down;
                if leaves {
                    self.decisions.sessions.insert(request.id, (at.now, Duration::ZERO));
                }
                let unfit = leaves || request.metadata_offset <= broker.epoch;
                Request::Heartbeat(PendingHeartbeat {
                    request: *request,
                    since: at.now,
                    is_current: request.broker_epoch == broker.epoch,
                    stays_fenced: broker.fenced && unfit,
                })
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
                for (errors, (topic, partition, result)) in errors.iter().zip(results) {
                    let found = result.as_ref().map(|state| state.partition_epoch);
                    let committed = at.committed.partition(*topic, *partition).map(|it| it.partition_epoch);
                    let justified = match found {
                        Ok(epoch) => errors.is_empty() && committed.is_none_or(|newest| epoch <= newest),
                        Err(error) => errors.contains(error),
                    };
                    demand!(
                        justified,
                        "isr/isr/2",
                        "an error that applies, or else the committed result",
                        "the controller responding to AlterPartition with {}, where {} applies",
                        found.map_or_else(Words::words, |epoch| format!("partition epoch {epoch}")),
                        errors.first().map_or("no error".to_owned(), Words::words)
                    );
                }
                Ok(())
            }
            (Some(Request::Heartbeat(beat)), ControllerResponse::Heartbeat(Ok(standing))) => {
                self.heartbeat_is_answered(at, &beat, *standing)
            }
            _ => Ok(()),
        }
    }

    fn heartbeat_is_answered(
        &mut self,
        at: &Moment<'_>,
        beat: &PendingHeartbeat,
        standing: BrokerStanding,
    ) -> Check {
        let PendingHeartbeat { request, since, .. } = *beat;
        demand!(
            beat.is_current && (standing.fenced || !beat.stays_fenced && !standing.should_shut_down),
            "isr/broker/3",
            "only a registered broker that has caught up and stays to be unfenced",
            "the controller leaving {} {} after a heartbeat of broker epoch {} at metadata offset {}",
            request.id,
            if standing.fenced { "fenced" } else { "unfenced" },
            request.broker_epoch,
            request.metadata_offset
        );
        // With several controllers, the one that responds may have been deposed.
        let config = at.node.config();
        if config.voters.len() == 1 && !standing.fenced && is_active(at.committed, request.id) {
            let session = self.decisions.sessions.entry(request.id).or_default();
            if since > session.0 {
                *session = (since, config.broker_session_timeout);
            }
        }
        Ok(())
    }
}
