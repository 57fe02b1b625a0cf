//! Classifies the proposals that reach a controller, by its metadata at that time.

use highwater_conformance_suite::explore::cluster::class::{Class, Defect};
use highwater_core::controller::{ControllerRequest, Image};
use highwater_core::partition::{AlterPartition, PartitionError};
use highwater_node::message::TopicPartition;
use highwater_simulation::stage::Moment;

use super::Watch;
use crate::checks::isr::metadata::{is_active, state_of};
use crate::checks::isr::proposal::rejections;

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
    pub(super) fn classify_controller_request(&mut self, at: &Moment<'_>, request: &ControllerRequest) {
        let (Some(controller), ControllerRequest::AlterPartitions(proposals)) =
            (at.node.controller(), request)
        else {
            return;
        };
        let image = controller.image();
        for (topic, partition, proposal) in proposals {
            let Some(state) = state_of(image, TopicPartition { topic: *topic, partition: *partition }) else {
                return;
            };
            let defect =
                rejections(image, state, proposal).first().map(|error| defect(image, proposal, *error));
            self.classes.insert(Class::Alter { change: proposal.isr.len().cmp(&state.isr.len()), defect });
        }
    }
}
