//! Unregisters a broker that has just died, and lets it register again (KIP-631).

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_wire::ErrorCode;
use highwater_wire::messages::{DescribeClusterRequest, UnregisterBrokerRequest};

use super::client::{Client, Failure, TIMEOUT, check};
use super::scripts::TOPICS;
use super::{Kafka, view};
use crate::workload::recorder::lock;
use crate::workload::{Completed, FAILS_OVER, Nemesis, Reason, Stop, Workload};

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let completed = if nemesis.voters() < 3 || !nemesis.can(Capability::Processes) {
        Err(Reason::needs("a cluster with three voters that can be killed"))
    } else if !kafka.shared.support().is_current {
        Err("it needs the APIs of Kafka 4.1".into())
    } else {
        play(kafka, nemesis).await?
    };
    kafka.shared.context.statuses.record_sequence("unregistration", completed.err());
    Ok(())
}

/// No session of an unregistered broker expires, so its partitions must get new leaders with the request itself.
async fn play(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    kafka.await_health(nemesis).await?;
    kafka.move_leaders().await;
    let controller = lock(&kafka.shared.view).controller().unwrap_or_default();
    let (lost, mut client) = (kafka.shared.context.nodes_except(controller)[0], kafka.client("admin"));
    nemesis.kill(&[lost])?;
    client.avoided = Some(lost);
    let is_decided = async || match unregister(&mut client, lost).await {
        Err(failure) if failure.is_unsupported() => Ok(Err(failure.to_string())),
        Err(Failure::Code(ErrorCode::BROKER_ID_NOT_REGISTERED)) => Ok(Ok(())),
        Err(failure) => Err(failure.to_string()),
        // The next request must be refused.
        Ok(()) => Err("it succeeds again and again".to_owned()),
    };
    if let Err(why) = nemesis.require(TOPICS, &format!("UnregisterBroker for n{lost}"), is_decided).await? {
        return nemesis.repair().map(|()| Err(why.into()));
    }
    for node in nemesis.peers(lost) {
        let is_gone = async || match lists(&mut client, node, lost).await {
            Ok(true) => Err("DescribeCluster still lists it".to_owned()),
            result => result.map(drop).map_err(|failure| failure.to_string()),
        };
        nemesis.require(TOPICS, &format!("n{node} to forget the unregistered n{lost}"), is_gone).await?;
    }
    let have_taken_over = async || {
        view::refresh(&kafka.shared).await;
        lock(&kafka.shared.view).problem_without(&[lost])
    };
    nemesis.require(FAILS_OVER, &format!("successors of the unregistered n{lost}"), have_taken_over).await?;
    nemesis.repair()?;
    kafka.await_health(nemesis).await.map(Ok)
}

async fn unregister(client: &mut Client, broker: Node) -> Result<(), Failure> {
    let (node, broker_id) = (client.any_node(), client.shared.context.ids[&broker]);
    check(client.ask(node, UnregisterBrokerRequest { broker_id }, i16::MAX, TIMEOUT).await?.error_code)
}

/// Whether a node knows of the broker, even as a fenced one.
async fn lists(client: &mut Client, node: Node, broker: Node) -> Result<bool, Failure> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let response = client.ask(node, request, i16::MAX, TIMEOUT).await?;
    check(response.error_code)?;
    Ok(response.brokers.iter().any(|it| client.node_of(it.broker_id) == Some(broker)))
}
