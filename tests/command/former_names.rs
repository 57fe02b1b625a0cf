//! Public names that were replaced still refer to the same items.

use std::any::TypeId;

use highwater_client::{admin, connection};
use highwater_conformance::targets::{exec, probe};
use highwater_conformance::{admission, play, scenario, suite, target, targets};
use highwater_core::{controller, coordination};
use highwater_model::kraft::{self, Kraft};
use highwater_model::{check, family, isr, trace, zab};
use highwater_simulation as simulation;

fn same<Old: 'static, New: 'static>() {
    assert_eq!(TypeId::of::<Old>(), TypeId::of::<New>());
}

#[test]
fn former_names_are_aliases() {
    same::<check::Claim<Kraft>, check::SpecProperty<Kraft>>();
    same::<check::ClaimKind<Kraft>, check::PropertyKind<Kraft>>();
    same::<check::ClaimOutcome<Kraft>, check::PropertyOutcome<Kraft>>();
    same::<check::ClaimVerdict, check::PropertyVerdict>();
    same::<family::ClaimCard, family::PropertyCard>();
    same::<family::Grain<()>, family::Granularity<()>>();
    same::<target::exec::protocol::Message, targets::exec::protocol::Message>();
    same::<highwater_codec::CodecError, highwater_compression::CodecError>();
    same::<highwater_conformance_wire::Place, highwater_conformance_servers::Place>();
    assert_eq!(kraft::rules::GRAINS.len(), kraft::rules::GRANULARITIES.len());
    assert_eq!(isr::state::STAIN_TRUNCATED, isr::state::GHOST_TRUNCATED);
    #[expect(unused_imports, reason = "that these resolve is the test")]
    use {kraft::rules::grain as _, kraft::state::stain as _, zab::state::stain as _};
}

#[test]
fn former_names_of_requests_and_responses_are_aliases() {
    same::<play::cluster::Said, play::cluster::PartitionReport>();
    same::<play::Asked, play::ProbeExchange>();
    same::<scenario::Letter, scenario::ClientMessage>();
    same::<scenario::Ask, scenario::ProbeStep>();
    same::<&dyn targets::cluster::Letters, &dyn targets::cluster::HeldMessages>();
    same::<probe::Question, probe::ProbeRequest>();
    same::<probe::Answer, probe::ProbeResponse>();
    same::<exec::protocol::Answer, exec::protocol::Response>();
    same::<admin::GroupAnswer, admin::PartitionErrorCodes>();
    same::<admin::QuorumAnswer, admin::QuorumDescription>();
    same::<connection::Answer<()>, connection::PendingResponse<()>>();
    same::<controller::ElectionAnswer, controller::ElectionResult>();
    same::<coordination::Asked, coordination::IncomingRequest>();
    same::<highwater_server::api::Answer, highwater_server::api::RequestOutcome>();
    same::<highwater_simulation::stage::Letter, highwater_simulation::stage::MessageKind>();
    same::<highwater_zookeeper_mode::Ask, highwater_zookeeper_mode::ZkRequest>();
    same::<highwater_zookeeper_mode::Answer, highwater_zookeeper_mode::ZkResponse>();
}

#[test]
fn former_names_in_the_suite_are_aliases() {
    same::<scenario::Fate, scenario::ExpectedOutcome>();
    same::<scenario::Post, scenario::MessageSelector>();
    same::<scenario::Deed, scenario::ClientAction>();
    same::<scenario::Rumour, scenario::ForgedNotification>();
    same::<scenario::Prospect, scenario::EnsembleExpectation>();
    same::<scenario::Sight, scenario::PartitionExpectation>();
    same::<scenario::Demand, scenario::RequirementLevel>();
    same::<exec::Reign, exec::ReportedLeadership>();
    same::<exec::Judgement, exec::Validity>();
    same::<targets::ensemble::Belief, targets::ensemble::LeadershipInterval>();
    same::<admission::Glimpse, admission::PartialState>();
    same::<suite::Wish, suite::TargetRequest>();
}

#[test]
fn former_names_in_the_reference_are_aliases() {
    same::<highwater_core::Dice, highwater_core::Rng>();
    same::<highwater_server::api::Begun, highwater_server::api::ResponseAction>();
    same::<highwater_cluster::compare::Death, highwater_cluster::compare::ControllerFailover>();
    same::<highwater_supervisor::links::Talk, highwater_supervisor::links::TrafficKind>();
    same::<highwater_lab::network::Fate, highwater_lab::network::Transmission>();
    same::<simulation::Wishes, simulation::ScenarioOptions>();
    same::<simulation::scenario::Wishes, simulation::ScenarioOptions>();
    same::<simulation::scenario::Happening, simulation::scenario::ScriptEntry>();
    same::<simulation::scenario::Mischief, simulation::scenario::MessageFault>();
    same::<simulation::scenario::MischiefKind, simulation::scenario::MessageFaultKind>();
    same::<simulation::pace::Trouble, simulation::pace::FaultScenario>();
}

#[test]
fn former_names_in_the_checker_are_aliases() {
    same::<check::Parcel, check::Payload>();
    same::<check::Charter, check::SearchParameters>();
    same::<highwater_dataflow::Meeting, highwater_dataflow::ConnectOptions>();
    same::<trace::messages::Fate, trace::messages::MessageOutcome>();
    same::<trace::messages::Post, trace::messages::MessageIndex>();
}
