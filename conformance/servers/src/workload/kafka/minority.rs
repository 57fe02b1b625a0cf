//! As many nodes are lost at once as the quorum can spare. Brokers that are no voters return while the voters are still down.

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;

use super::{Kafka, view};
use crate::workload::recorder::lock;
use crate::workload::{FAILS_OVER, Nemesis, Stop, Workload};

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let all = nemesis.all();
    let (voters, brokers) = all.split_at(kafka.shared.context.voters);
    let spared = (voters.len() - 1) / 2;
    // The faults have covered the loss of one node.
    if spared + brokers.len() < 2 || !nemesis.can(Capability::Processes) {
        return Ok(());
    }
    let controller = lock(&kafka.shared.view).controller().unwrap_or(voters[0]);
    // A broker that starts may ask the first voter first.
    let first = Some(voters[0]).filter(|first| *first != controller && !brokers.is_empty());
    for voter in [controller].into_iter().chain(first) {
        kafka.await_health(nemesis).await?;
        let others = voters.iter().copied().filter(|other| *other != voter);
        let lost: Vec<Node> = [voter].into_iter().chain(others).take(spared).collect();
        let with_brokers = [&lost, brokers].concat();
        nemesis.kill(&with_brokers)?;
        await_successors(kafka, nemesis, &with_brokers).await?;
        nemesis.start(brokers)?;
        await_successors(kafka, nemesis, &lost).await?;
        nemesis.repair()?;
    }
    kafka.await_health(nemesis).await
}

async fn await_successors(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>, lost: &[Node]) -> Result<(), Stop> {
    let have_taken_over = async || {
        view::refresh(&kafka.shared).await;
        lock(&kafka.shared.view).problem_without(lost)
    };
    nemesis
        .require(FAILS_OVER, &format!("the others to lead without the nodes {lost:?}"), have_taken_over)
        .await
}
