//! Restarts a small cluster with the settings that would disturb all other clients, for the scripts about them.

use highwater_conformance_history::kafka::Op;
use highwater_conformance_suite::targets::Capability;
use highwater_wire::messages::describe_configs::response::DescribeConfigsResourceResult;

use super::client::{Failure, decided};
use super::scripts::{BROKER, SETTING_SCRIPTS, TOPICS, other_settings};
use super::timed_flushes::{self, SCHEDULER};
use super::topic_settings::describe;
use super::{Kafka, reconfiguration};
use crate::workload::scripts::run_apart;
use crate::workload::{Completed, Nemesis, Requirement, Stop, Workload};

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let context = &kafka.shared.context;
    let completed = match is_possible(kafka, nemesis) {
        Ok(()) => play(kafka, nemesis).await?,
        lack => lack,
    };
    if let Err(why) = &completed {
        context.statuses.record_sequence(timed_flushes::NAME, Some(why.clone()));
    }
    context.statuses.record_sequence("other-settings", completed.err());
    Ok(())
}

pub(super) fn is_possible(kafka: &Kafka, nemesis: &Nemesis<'_, Op>) -> Completed {
    reconfiguration::is_possible(kafka, nemesis)?;
    if nemesis.can(Capability::Processes) { Ok(()) } else { Err("nodes cannot be killed".into()) }
}

/// Those of the first node, unless it lacks the API.
pub(super) async fn broker_settings(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    requirement: Requirement,
) -> Result<Result<Vec<DescribeConfigsResourceResult>, Failure>, Stop> {
    let (mut client, node) = (kafka.client("admin"), nemesis.all()[0]);
    let id = kafka.shared.context.ids[&node].to_string();
    let attempt = async || decided(describe(&mut client, node, BROKER, &id).await);
    nemesis.require(requirement, "a broker's settings", attempt).await
}

async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    kafka.await_health(nemesis).await?;
    let (context, nodes) = (&kafka.shared.context, nemesis.all());
    let known = match broker_settings(kafka, nemesis, TOPICS).await? {
        Ok(known) => known,
        Err(lack) => return Ok(Err(lack.to_string().into())),
    };
    // A broker may refuse to start with a key that it does not know.
    let with_former =
        |(key, value)| Some(((key, value), (key, known.iter().find(|it| it.name == key)?.value.as_deref()?)));
    let (settings, former): (Vec<(&str, &str)>, Vec<_>) =
        other_settings(nodes.len()).into_iter().chain([SCHEDULER]).filter_map(with_former).unzip();
    restart_with(kafka, nemesis, &settings).await?;
    run_apart(SETTING_SCRIPTS, kafka, nemesis).await?;
    let flushed = match settings.contains(&SCHEDULER) {
        true => timed_flushes::play(kafka, nemesis).await?,
        false => Err(format!("the broker has no {}", SCHEDULER.0).into()),
    };
    context.statuses.record_sequence(timed_flushes::NAME, flushed.err());
    restart_with(kafka, nemesis, &former).await.map(Ok)
}

async fn restart_with(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    settings: &[(&str, &str)],
) -> Result<(), Stop> {
    settings.chunks(1).for_each(|one| kafka.shared.context.later_settings.set(one));
    for node in nemesis.all() {
        nemesis.stop(node).await?;
        nemesis.repair()?;
        kafka.await_health(nemesis).await?;
    }
    Ok(())
}
