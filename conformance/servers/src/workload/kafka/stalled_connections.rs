//! A connection between two nodes stalls for good, while both run and could open another. Only a timeout frees its requests.

use fastrand::Rng;
use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use tokio::time::Instant;

use super::Kafka;
use super::topics::Partition;
use crate::workload::own_rule::OwnRule;
use crate::workload::recorder::lock;
use crate::workload::schedule::{FAILOVER, NO_MATCH};
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop, Workload};

pub(super) const GIVES_UP: Requirement =
    ("clients/recovery/12", "that a broker gives up a request whose response never comes, and sends another");

/// A broker that is slow by chance is fenced too, so a violation takes this many failures in a row.
const ATTEMPTS: usize = 4;

pub(super) const NO_CONTROLLER: &str = "no controller is known";
const NEW_CONTROLLER: &str = "the controller changed meanwhile";

pub(super) async fn run(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    // An older rule would take the message.
    nemesis.release();
    if !lock(&kafka.shared.view).has_zookeeper_controller() {
        let statuses = &kafka.shared.context.statuses;
        let completed = stall_heartbeats(kafka, nemesis, rng).await?;
        statuses.record_sequence("stalled-heartbeat", completed.err());
        kafka.await_health(nemesis).await?;
        let completed = stall_metadata_fetch(kafka, nemesis, rng).await;
        nemesis.record_release();
        statuses.record_sequence("stalled-metadata-fetch", completed?.err());
    }
    kafka.await_health(nemesis).await?;
    let completed = stall_fetch(kafka, nemesis, rng).await;
    nemesis.record_release();
    completed
}

/// Holds the next of these responses. If there is one, returns that rule, and one that waits for the awaited message.
async fn stall(
    nemesis: &mut Nemesis<'_, Op>,
    response: &str,
    awaited: &str,
) -> Result<Option<(OwnRule, OwnRule)>, Stop> {
    let held = nemesis.add_own_rule(&format!("hold {response}"))?;
    if !held.matches().await {
        return Ok(None);
    }
    Ok(Some((held, nemesis.add_own_rule(&format!("watch {awaited}"))?)))
}

/// The active controller, and another of these nodes. Messages within the controller's own process may bypass the proxies.
pub(super) fn controller_and_other(
    kafka: &Kafka,
    mut nodes: Vec<Node>,
    rng: &mut Rng,
) -> Option<(Node, Node)> {
    let controller = lock(&kafka.shared.view).controller()?;
    nodes.retain(|node| *node != controller);
    Some((controller, rng.choice(nodes)?))
}

async fn stall_heartbeats(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let mut found = String::new();
    for _ in 0..ATTEMPTS {
        kafka.await_health(nemesis).await?;
        let fenced = stall_heartbeat(kafka, nemesis, rng).await?;
        nemesis.record_release();
        let Ok(Some(broker)) = fenced else { return Ok(fenced.map(drop)) };
        found = format!("n{broker} got no response to a heartbeat, and sent no other before it was fenced");
    }
    kafka.shared.context.statuses.violate(GIVES_UP, format!("{found} ({ATTEMPTS} times in a row)"));
    Ok(Ok(()))
}

/// Returns the broker if it has lost its session by waiting, or why that could not be told.
async fn stall_heartbeat(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Result<Option<Node>, Reason>, Stop> {
    let (context, view) = (&kafka.shared.context, || lock(&kafka.shared.view));
    let Some((controller, broker)) = controller_and_other(kafka, context.nodes(), rng) else {
        return Ok(Err(NO_CONTROLLER.into()));
    };
    let [response, request] =
        ["response to", "request from"].map(|side| format!("BrokerHeartbeat {side} n{broker}"));
    let Some((_held, next)) = stall(nemesis, &response, &request).await? else {
        return Ok(Err(NO_MATCH.into()));
    };
    let is_fenced = || {
        let view = view();
        context
            .nodes_except(broker)
            .iter()
            .any(|other| !view.is_silent(*other) && !view.lists(*other, broker))
    };
    let began = Instant::now();
    if !nemesis.wait_for(FAILOVER, async || next.has_matched() || is_fenced()).await? {
        return Ok(Err(format!("a broker's session lasts more than {FAILOVER:?}").into()));
    }
    // A slow machine also makes the session seem longer, so the broker gets a quarter of that time on top.
    nemesis.wait_for(began.elapsed() / 4, async || next.has_matched()).await?;
    Ok(match next.has_matched() {
        true => Ok(None),
        false if view().controller() == Some(controller) => Ok(Some(broker)),
        false => Err(NEW_CONTROLLER.into()),
    })
}

/// A node that waits for ever still sends heartbeats, and serves with metadata that no longer changes.
async fn stall_metadata_fetch(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    let Some((leader, follower)) = controller_and_other(kafka, nemesis.all(), rng) else {
        return Ok(Err(NO_CONTROLLER.into()));
    };
    // Those on the stalled connection stay behind the held one.
    let response = format!("Fetch response from n{leader} to n{follower} topic=__cluster_metadata");
    let Some((_held, next)) = stall(nemesis, &response, &response).await? else {
        return Ok(Err(NO_MATCH.into()));
    };
    let has_fetched = async || match next.has_matched() {
        true => Ok(()),
        false => {
            Err("its last fetch got no response, and it has opened no other connection for one".to_owned())
        }
    };
    let what = format!("n{follower} to fetch the metadata log from n{leader} again");
    require_with(kafka, nemesis, leader, &what, has_fetched).await
}

/// Repeats an attempt until it succeeds, or the controller changes, which would give the node a new connection.
pub(super) async fn require_with(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    controller: Node,
    what: &str,
    mut attempt: impl AsyncFnMut() -> Result<(), String>,
) -> Result<Completed, Stop> {
    let attempt = async || {
        let result = attempt().await;
        match lock(&kafka.shared.view).controller() == Some(controller) {
            true => result.map(Ok),
            false => Ok(Err(NEW_CONTROLLER.into())),
        }
    };
    nemesis.require(GIVES_UP, what, attempt).await
}

async fn stall_fetch(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>, rng: &mut Rng) -> Result<Completed, Stop> {
    let view = |one: &Partition| lock(&kafka.shared.view).newest(&one.topic, one.index).cloned();
    let candidates = kafka.partitions.iter().filter(|one| !one.is_idle()).filter_map(|one| {
        let view = view(one)?;
        let follower = view.replicas.iter().rfind(|node| Some(**node) != view.leader)?;
        Some((one, view.leader?, *follower))
    });
    let Some((partition, leader, follower)) = rng.choice(Vec::from_iter(candidates)) else {
        return Ok(Err("no partition has a follower".into()));
    };
    let about = format!("topic={} partition={}", partition.name, partition.index);
    let response = format!("Fetch response from n{leader} to n{follower} {about}");
    let request = format!("Fetch request from n{follower} to n{leader} {about}");
    let Some((_held, next)) = stall(nemesis, &response, &request).await? else {
        return Ok(Err(NO_MATCH.into()));
    };
    let follows =
        || view(partition).is_some_and(|it| it.leader == Some(leader) && it.replicas.contains(&follower));
    let has_fetched = async || match next.has_matched() {
        true => Ok(Ok(())),
        false if follows() => Err("its last fetch got no response, and it has sent no other".to_owned()),
        false => Ok(Err("the partition moved while its fetch was held".into())),
    };
    let what = format!("n{follower} to fetch {partition} from n{leader} again");
    let completed = nemesis.require(GIVES_UP, &what, has_fetched).await?;
    // Requests still pass on the stalled connection. Only a new one gets responses, which the follower needs for the ISR.
    let what = format!("n{follower} to catch up with n{leader} on another connection");
    nemesis.require(GIVES_UP, &what, async || kafka.health().await).await?;
    Ok(completed)
}
