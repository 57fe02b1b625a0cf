//! A connection stalls for good at what a broker asks of the controller for its clients.

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::create_topics::request::CreatableTopic;
use highwater_wire::messages::{CreateTopicsRequest, InitProducerIdRequest};

use super::Kafka;
use super::client::{Client, Failure, TIMEOUT, check};
use super::stalled_connections::{NO_CONTROLLER, controller_and_other, require_with};
use super::topics::ADMIN_TIMEOUT;
use super::txn_producer::INIT_STABLE;
use crate::workload::recorder::lock;
use crate::workload::schedule::{FAILOVER, NO_MATCH};
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

const FORWARDING: &str = "stalled-forwarding";
const PRODUCER_IDS: &str = "stalled-producer-ids";

/// The timeout of a forwarded request. A broker may wait this long for the stalled one.
const FORWARDING_MS: i32 = 1500;

/// How many producer ids Kafka's controller gives a broker at a time, and how many are asked for at once.
const ID_BLOCK: usize = 1000;
const ID_WINDOW: usize = 100;

/// Of clusters that run at once, those of two nodes have the time for it.
pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let (context, size, mut rng) = (&kafka.shared.context, nemesis.all().len(), kafka.rng.clone());
    let has_kraft = !lock(&kafka.shared.view).has_zookeeper_controller();
    for name in [FORWARDING, PRODUCER_IDS] {
        if !(has_kraft && nemesis.has_proxies() && (size == 2 || size > 2 && context.is_alone)) {
            let need = "a cluster of two nodes, or a larger one that runs alone, with KRaft and proxies";
            context.statuses.record_sequence(name, Some(Reason::needs(need)));
            continue;
        }
        kafka.await_health(nemesis).await?;
        let completed = match controller_and_other(kafka, context.nodes(), &mut rng) {
            None => Ok(Err(NO_CONTROLLER.into())),
            Some(ends) if name == FORWARDING => stall_forwarding(kafka, nemesis, ends).await,
            Some(ends) => stall_producer_ids(kafka, nemesis, ends).await,
        };
        nemesis.record_release();
        context.statuses.record_sequence(name, completed?.err());
    }
    Ok(())
}

/// A broker that waits for ever serves no admin client any more.
async fn stall_forwarding(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    (controller, broker): (Node, Node),
) -> Result<Completed, Stop> {
    let mut client = kafka.client("forwarded");
    if let Err(failure) = validate_topic(&mut client, broker).await {
        return Ok(Err(format!("a broker did not forward CreateTopics: {failure}").into()));
    }
    let held = nemesis
        .add_own_rule(&format!("hold CreateTopics,Envelope response from n{controller} to n{broker}"))?;
    let what = format!("n{broker} to forward a request to n{controller}, after one has got no response");
    let is_forwarded =
        async || validate_topic(&mut client, broker).await.map_err(|it| format!("CreateTopics: {it}"));
    let completed = require_with(kafka, nemesis, controller, &what, is_forwarded).await?;
    Ok(if held.has_matched() { completed } else { Err(NO_MATCH.into()) })
}

async fn validate_topic(client: &mut Client, broker: Node) -> Result<(), Failure> {
    let name = format!("{}forwarded", client.shared.context.prefix).into();
    let topics =
        vec![CreatableTopic { name, num_partitions: 1, replication_factor: 1, ..Default::default() }];
    let request = CreateTopicsRequest { topics, timeout_ms: FORWARDING_MS, validate_only: true };
    let response = client.ask(broker, request, i16::MAX, ADMIN_TIMEOUT).await?;
    check(response.topics.first().ok_or_else(|| Failure::missing("topic"))?.error_code)
}

/// A broker that waits for ever serves new producers only until its block of ids is used up.
async fn stall_producer_ids(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    (controller, broker): (Node, Node),
) -> Result<Completed, Stop> {
    let (mut client, response) =
        (kafka.client("ids"), format!("AllocateProducerIds response from n{controller} to n{broker}"));
    let held = nemesis.add_own_rule(&format!("hold {response}"))?;
    let use_block_up = async {
        for _ in 0..=ID_BLOCK / ID_WINDOW {
            while take_producer_ids(&mut client, broker).await.is_err() {
                client.pause(100).await;
            }
        }
    };
    tokio::select! {
        biased;
        waited = nemesis.wait_for(FAILOVER * kafka.shared.context.slowdown, async || held.has_matched()) => waited.map(drop)?,
        () = use_block_up => {}
    }
    if !held.has_matched() {
        return Ok(Err(NO_MATCH.into()));
    }
    let next = nemesis.add_own_rule(&format!("watch {response}"))?;
    let has_block = async || {
        take_producer_ids(&mut client, broker)
            .await
            .map_err(|failure| format!("InitProducerId: {failure}"))?;
        next.has_matched().then_some(()).ok_or_else(|| "it has got no further block".to_owned())
    };
    let what =
        format!("n{broker} to get producer ids from n{controller}, after a request has got no response");
    require_with(kafka, nemesis, controller, &what, has_block).await
}

async fn take_producer_ids(client: &mut Client, broker: Node) -> Result<(), Failure> {
    // A broker may still be working through the last requests on the old connection.
    client.disconnect(broker);
    let (request, mut sent) =
        (InitProducerIdRequest { transactional_id: None, ..Default::default() }, Vec::new());
    for _ in 0..ID_WINDOW {
        sent.push(client.send(broker, request.clone(), INIT_STABLE).await?);
    }
    for request in sent {
        check(request.response(TIMEOUT).await?.error_code)?;
    }
    Ok(())
}
