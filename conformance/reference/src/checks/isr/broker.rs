//! Registrations, heartbeats and sessions, and the metadata that a broker's replicas act on.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::controller::{BrokerStatus, Controller, Heartbeat, Image};
use highwater_core::partition::{PartitionState, Role};
use highwater_core::{Instant, NodeId, Offset};

use super::metadata::is_active;
use super::replica::{ReplicaState, role_of};
use super::words::{Words, names};

/// A replica has a role after a step of its node.
pub(crate) struct AssignedReplica<'a> {
    pub(crate) replica: ReplicaState<'a>,
    /// The broker epoch under which it replicates.
    pub(crate) broker_epoch: i64,
    /// The last broker epoch of an earlier process, or -1.
    pub(crate) former_broker_epoch: i64,
    /// The broker epoch in its node's metadata, or -1.
    pub(crate) applied_broker_epoch: i64,
    /// Whether this is its first role after an unclean shutdown.
    pub(crate) had_unclean_shutdown: bool,
    /// The newest partition epoch in its node's metadata or its own earlier state.
    pub(crate) seen_partition_epoch: i32,
    /// The controller's committed state of the partition.
    pub(crate) committed: &'a PartitionState,
}

fn registers_before_it_acts(assigned: &AssignedReplica<'_>) -> Outcome {
    let AssignedReplica { replica, broker_epoch, former_broker_epoch, applied_broker_epoch, .. } = *assigned;
    ensure!(
        former_broker_epoch < broker_epoch && broker_epoch <= applied_broker_epoch,
        "no role before it has applied its new registration",
        "{} taking a role under broker epoch {broker_epoch}",
        replica.node
    );
    Ok(())
}

fn unclean_shutdown_ends_eligibility(assigned: &AssignedReplica<'_>) -> Outcome {
    let node = assigned.replica.node;
    ensure!(
        !assigned.had_unclean_shutdown || !assigned.committed.elr.contains(&node),
        "it to leave the ELR",
        "{node} still eligible after an unclean shutdown and a new registration"
    );
    Ok(())
}

fn state_is_committed_and_newest(assigned: &AssignedReplica<'_>) -> Outcome {
    let (node, epoch) = (assigned.replica.node, assigned.replica.state.partition_epoch);
    let (least, most) = (assigned.seen_partition_epoch, assigned.committed.partition_epoch);
    ensure!(
        least <= epoch && epoch <= most,
        "the newest committed state that it has seen",
        "{node} in partition epoch {epoch}, having seen {least}, with {most} committed"
    );
    Ok(())
}

fn role_is_as_decided(&AssignedReplica { replica, committed, .. }: &AssignedReplica<'_>) -> Outcome {
    let ReplicaState { node, role, state, .. } = replica;
    let agrees = || state.leader_epoch == committed.leader_epoch && state.isr == committed.isr;
    ensure!(
        role == role_of(node, state) && (state.partition_epoch < committed.partition_epoch || agrees()),
        "the role and ISR that the controller decided",
        "{node} as {} in epoch {} with ISR {}",
        role.words(),
        state.leader_epoch,
        names(&state.isr)
    );
    Ok(())
}

/// A replica, and the newest metadata that it was given.
pub(crate) struct AppliedMetadata<'a> {
    pub(crate) replica: ReplicaState<'a>,
    pub(crate) newest: &'a PartitionState,
    /// The role that this gives it.
    pub(crate) role: Role,
}

fn keeps_newest_metadata(&AppliedMetadata { replica, newest, role }: &AppliedMetadata<'_>) -> Outcome {
    ensure!(
        replica.role == role && replica.state == newest,
        "{role:?} with {newest:?}",
        "{} as {:?} with {:?}",
        replica.node,
        replica.role,
        replica.state
    );
    Ok(())
}

/// A new process of a broker registers, after the session of the last one has ended.
pub(crate) struct NewProcess {
    pub(crate) broker: NodeId,
    /// The broker epoch of the last process.
    pub(crate) former_epoch: i64,
    /// The broker epoch that its clean-shutdown marker names, or -1.
    pub(crate) clean_shutdown: i64,
    /// The broker epoch in the response, unless that is an error.
    pub(crate) epoch: Option<i64>,
    /// The offset of the last record that the controller wrote.
    pub(crate) offset: Offset,
    /// In how many ELRs the broker is before and after.
    pub(crate) elrs: (usize, usize),
}

fn gets_new_broker_epoch(&NewProcess { broker, epoch, offset, .. }: &NewProcess) -> Outcome {
    ensure!(
        epoch == Some(offset),
        "the offset of its registration",
        "a new process of {broker} with broker epoch {}",
        epoch.unwrap_or(-1)
    );
    Ok(())
}

fn only_clean_shutdown_stays_eligible(process: &NewProcess) -> Outcome {
    let NewProcess { broker, former_epoch, clean_shutdown, elrs: (before, after), .. } = *process;
    ensure!(
        after == if clean_shutdown == former_epoch { before } else { 0 },
        "only a clean shutdown of that epoch to keep its place in the ELR",
        "{broker} going from {before} ELRs to {after}, having been registered under epoch {former_epoch} and \
         reporting a clean shutdown of {clean_shutdown}"
    );
    Ok(())
}

/// A registration arrives for an unfenced broker whose session lasts.
pub(crate) struct SecondRegistration<'a> {
    pub(crate) broker: NodeId,
    pub(crate) registered_epoch: i64,
    pub(crate) is_same_process: bool,
    /// The broker epoch in the response, unless that is an error.
    pub(crate) epoch: Option<i64>,
    /// The metadata afterwards.
    pub(crate) image: &'a Image,
}

fn rejects_second_process(second: &SecondRegistration<'_>) -> Outcome {
    ensure!(
        second.is_same_process || second.epoch.is_none(),
        "a refusal",
        "a second process of {} registered while the first is alive",
        second.broker
    );
    Ok(())
}

fn repeated_registration_changes_nothing(second: &SecondRegistration<'_>) -> Outcome {
    let SecondRegistration { broker, registered_epoch, is_same_process, epoch, image } = *second;
    ensure!(
        !is_same_process || epoch == Some(registered_epoch) && is_active(image, broker),
        "it to keep its epoch and stay unfenced",
        "a repeated registration of {broker} treated as a restart"
    );
    Ok(())
}

/// A heartbeat, and the broker's registration when it arrived.
#[derive(Clone, Copy)]
pub(crate) struct ReceivedHeartbeat {
    pub(crate) request: Heartbeat,
    pub(crate) registered_epoch: i64,
    pub(crate) was_fenced: bool,
}

/// The controller has handled a heartbeat.
pub(crate) struct HeartbeatResult {
    pub(crate) heartbeat: ReceivedHeartbeat,
    /// `None` for an error.
    pub(crate) response: Option<BrokerStatus>,
    pub(crate) is_fenced: bool,
}

fn unfences_only_caught_up_brokers(
    &HeartbeatResult { heartbeat, response, is_fenced }: &HeartbeatResult,
) -> Outcome {
    let ReceivedHeartbeat { request, registered_epoch, was_fenced } = heartbeat;
    let is_current = request.broker_epoch == registered_epoch;
    let leaves = request.want_fence || request.want_shut_down;
    let stays_fenced = was_fenced && (!is_current || leaves || request.metadata_offset <= registered_epoch);
    let shuts_down = response.is_some_and(|status| status.should_shut_down);
    ensure!(
        (is_current || response.is_none()) && (is_fenced || !stays_fenced && !shuts_down),
        "only a registered broker that has caught up and stays to be unfenced",
        "the controller leaving {} {} after a heartbeat of broker epoch {} at metadata offset {}",
        request.id,
        if is_fenced { "fenced" } else { "unfenced" },
        request.broker_epoch,
        request.metadata_offset
    );
    Ok(())
}

/// The controller before and after a heartbeat under a broker epoch that is not the registered one.
pub(crate) struct StaleHeartbeat<'a> {
    pub(crate) broker: NodeId,
    pub(crate) before: &'a Controller,
    pub(crate) after: &'a Controller,
}

fn stale_heartbeat_changes_nothing(
    &StaleHeartbeat { broker, before, after }: &StaleHeartbeat<'_>,
) -> Outcome {
    ensure!(
        after == before,
        "it to change nothing",
        "a heartbeat of {broker} counted under another broker epoch"
    );
    Ok(())
}

/// The metadata after a broker has asked to leave, or was unregistered.
pub(crate) struct Departure<'a> {
    pub(crate) broker: NodeId,
    pub(crate) was_unregistered: bool,
    pub(crate) image: &'a Image,
}

fn departed_broker_leads_nothing(&Departure { broker, image, .. }: &Departure<'_>) -> Outcome {
    let mut partitions = image.topics().values().flat_map(|topic| topic.partitions.values());
    ensure!(
        !is_active(image, broker) && partitions.all(|it| it.state.leader != Some(broker)),
        "it to be fenced or shutting down, and to lead nothing",
        "{broker} still active or leading after it has left"
    );
    Ok(())
}

fn unregistered_broker_is_removed(&Departure { broker, was_unregistered, image }: &Departure<'_>) -> Outcome {
    ensure!(
        !was_unregistered || image.broker(broker).is_none(),
        "it to be removed",
        "{broker} still in the metadata after it was unregistered"
    );
    Ok(())
}

/// The metadata after all brokers have been silent for longer than any session.
pub(crate) struct ExpiredSessions<'a>(pub(crate) &'a Image);

fn silent_brokers_are_fenced(ExpiredSessions(image): &ExpiredSessions<'_>) -> Outcome {
    for (id, broker) in image.brokers() {
        ensure!(broker.fenced, "it to be fenced", "{id} unfenced long after its session has ended");
    }
    Ok(())
}

/// The controller's next deadline, and when a session ends or a rebalance is due.
pub(crate) struct ControllerTimer {
    pub(crate) deadline: Option<Instant>,
    pub(crate) due: Option<Instant>,
}

fn timer_is_set(&ControllerTimer { deadline, due }: &ControllerTimer) -> Outcome {
    ensure!(
        due.is_none() || deadline.is_some() && deadline <= due,
        "a timer for {due:?}",
        "the deadline {deadline:?}"
    );
    Ok(())
}

/// A core's timer expires.
pub(crate) struct Expiry {
    /// How many times in a row it has expired without time passing.
    pub(crate) repeats: usize,
    /// How many timers the core may handle one by one at the same instant.
    pub(crate) timers: usize,
}

fn time_passes(&Expiry { repeats, timers }: &Expiry) -> Outcome {
    ensure!(repeats < timers, "time to pass", "a timer that keeps expiring at the same instant");
    Ok(())
}

checks! {
    AssignedReplica<'_>: [
        "isr/broker/1" => registers_before_it_acts,
        "isr/elr/2" => unclean_shutdown_ends_eligibility,
        "isr/isr/2" => state_is_committed_and_newest,
        "isr/elect/1" => role_is_as_decided,
    ];
    AppliedMetadata<'_>: ["isr/elect/1" => keeps_newest_metadata];
    NewProcess: ["isr/broker/1" => gets_new_broker_epoch, "isr/elr/2" => only_clean_shutdown_stays_eligible];
    SecondRegistration<'_>: [
        "isr/broker/1" => rejects_second_process,
        "isr/broker/3" => repeated_registration_changes_nothing,
    ];
    HeartbeatResult: ["isr/broker/3" => unfences_only_caught_up_brokers];
    StaleHeartbeat<'_>: ["isr/broker/3" => stale_heartbeat_changes_nothing];
    Departure<'_>: [
        "isr/safety/10" => departed_broker_leads_nothing,
        "controller/broker/4" => unregistered_broker_is_removed,
    ];
    ExpiredSessions<'_>: ["isr/broker/3" => silent_brokers_are_fenced];
    ControllerTimer: ["isr/broker/3" => timer_is_set];
    Expiry: ["isr/liveness/1" => time_passes];
}
