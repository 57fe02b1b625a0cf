//! Controlled shutdowns that must wait for a broker whose metadata is late (KIP-631).

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;

use super::{Kafka, view};
use crate::workload::recorder::lock;
use crate::workload::{Nemesis, Requirement, Stop, Workload};

const HANDS_OVER: Requirement = (
    "clients/recovery/8",
    "that a broker exits only once the others know its successors, and is fenced if it dies before that",
);

/// A broker that is fenced by chance is not waited for, so a violation takes this many failures in a row.
const ATTEMPTS: usize = 3;

/// A few heartbeats, and less than a session.
const INTERRUPTION: Duration = Duration::from_millis(600);

struct Roles {
    controller: Node,
    stopping: Node,
    late: Node,
    /// A broker whose metadata is not delayed.
    current: Node,
}

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let context = &kafka.shared.context;
    if context.voters < 3 || !nemesis.can(Capability::GracefulStop) {
        return Ok(());
    }
    // Only an unrelated feature tells of Kafka 4.
    if !kafka.shared.support().version_2 || !nemesis.has_proxies() {
        let what = "controlled shutdowns with late metadata, which need proxies and transaction.version 2";
        context.statuses.leave_out(what.to_owned());
        return Ok(());
    }
    if context.has_crashes { interrupt(kafka, nemesis).await } else { hand_over(kafka, nemesis).await }?;
    nemesis.repair()
}

/// `None` if the controller is not one of the nodes.
async fn roles(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Option<Roles>, Stop> {
    // A broker that leads nothing exits at once.
    kafka.await_health(nemesis).await?;
    kafka.move_leaders().await;
    kafka.await_health(nemesis).await?;
    Ok(lock(&kafka.shared.view).controller().map(|controller| {
        let context = &kafka.shared.context;
        let others = context.nodes_except(controller);
        let current = if context.is_only_controller(controller) { others[1] } else { controller };
        Roles { controller, stopping: others[0], late: others[others.len() - 1], current }
    }))
}

/// Once a broker has exited, no other may name it as a leader.
async fn hand_over(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let mut found = String::new();
    for _ in 0..ATTEMPTS {
        let Some(Roles { controller, stopping, late, current }) = roles(kafka, nemesis).await? else {
            return Ok(());
        };
        nemesis.add_rule(&format!("delay 400ms all Fetch response to n{late} topic=__cluster_metadata"))?;
        // A refusal is no permission to exit.
        nemesis.add_rule(&format!(
            "error REQUEST_TIMED_OUT BrokerHeartbeat request from n{stopping} shut-down=yes"
        ))?;
        let has_exited = nemesis.stop(stopping).await?;
        view::refresh(&kafka.shared).await;
        let stale = {
            let view = lock(&kafka.shared.view);
            let is_undisturbed =
                has_exited && view.lists(current, late) && view.controller() == Some(controller);
            view.partition_led_by(late, stopping).filter(|_| is_undisturbed)
        };
        nemesis.release();
        restart(kafka, nemesis, stopping).await?;
        let Some(partition) = stale else { return Ok(()) };
        found = format!(
            "n{stopping} has shut down, and n{late}, whose metadata is delayed, still names it as the leader of {partition}"
        );
    }
    kafka.shared.context.statuses.violate(HANDS_OVER, format!("{found} ({ATTEMPTS} times in a row)"));
    Ok(())
}

/// A broker dies during its shutdown, and the controller restarts before it has noticed.
async fn interrupt(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let Some(Roles { controller, stopping, late, .. }) = roles(kafka, nemesis).await? else { return Ok(()) };
    nemesis.add_rule(&format!("hold all Fetch response to n{late} topic=__cluster_metadata"))?;
    nemesis.stop_within(stopping, INTERRUPTION).await?;
    nemesis.kill(&[controller])?;
    nemesis.release();
    nemesis.start(&[controller])?;
    let is_fenced = async || {
        view::refresh(&kafka.shared).await;
        let view = lock(&kafka.shared.view);
        view.problem_without(&[stopping])?;
        if view.lists(late, stopping) { Err(format!("n{late} still lists it")) } else { Ok(()) }
    };
    nemesis.require(HANDS_OVER, &format!("n{stopping} to be fenced"), is_fenced).await?;
    restart(kafka, nemesis, stopping).await
}

/// A starting broker must repeat its registration, finds it in the metadata before the response, and has a heartbeat refused.
async fn restart(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>, node: Node) -> Result<(), Stop> {
    nemesis.add_rule(&format!("drop BrokerRegistration response to n{node}"))?;
    nemesis.add_rule(&format!("delay 300ms BrokerRegistration response to n{node}"))?;
    nemesis.add_rule(&format!("error REQUEST_TIMED_OUT BrokerHeartbeat request from n{node}"))?;
    nemesis.repair()?;
    kafka.await_health(nemesis).await?;
    nemesis.release();
    Ok(())
}
