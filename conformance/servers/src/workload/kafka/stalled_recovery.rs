//! A node is killed and returns, while connections stall for good at the messages that this causes.
//!
//! Each of these is sent only once, so it has a timeout that nothing else tries.

use fastrand::Rng;
use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;

use super::Kafka;
use super::stalled_connections::{GIVES_UP, NO_CONTROLLER};
use crate::workload::own_rule::OwnRule;
use crate::workload::recorder::lock;
use crate::workload::schedule::NO_MATCH;
use crate::workload::{Completed, Nemesis, Reason, Stop, Workload};

/// What a node that returns waits for. The requests are not held, since Kafka 3 takes a late registration for a new one.
const OF_RETURN: [&str; 3] =
    ["ApiVersions response", "FetchSnapshot response", "BrokerRegistration response"];

/// The messages that are held, each with its rule.
#[derive(Default)]
struct Stalls(Vec<(String, OwnRule)>);

/// The drawn sequence, which kills the controller.
pub(super) async fn run(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    rng: &mut Rng,
) -> Result<Completed, Stop> {
    // An older rule would take the message.
    nemesis.release();
    let brokers = kafka.shared.context.nodes();
    let with_broker = |controller| {
        let broker = rng.choice(&brokers).filter(|_| !brokers.contains(&controller));
        [controller].into_iter().chain(broker.copied()).collect()
    };
    restart(kafka, nemesis, with_broker).await
}

/// A run may have no time for the drawn sequence. A cluster of two nodes ends early, and loses each of them in turn.
pub(super) async fn of_two_nodes(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let all = nemesis.all();
    let mut completed = Err(Reason::needs("a cluster of two nodes that have proxies and can be killed"));
    if all.len() == 2 && nemesis.has_proxies() && nemesis.can(Capability::Processes) {
        let other = |controller| all.iter().copied().filter(|node| *node != controller).collect();
        let first = restart(kafka, nemesis, other).await?;
        completed = first.and(restart(kafka, nemesis, |controller| vec![controller]).await?);
    }
    kafka.shared.context.statuses.record_sequence("stalled-restarts", completed.err());
    Ok(())
}

/// Kills and starts the nodes that `choose` gives for the controller.
async fn restart(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    choose: impl FnOnce(Node) -> Vec<Node>,
) -> Result<Completed, Stop> {
    // Other brokers may name a controller that nobody elects.
    if lock(&kafka.shared.view).has_zookeeper_controller() {
        return Ok(Err(Reason::needs("a cluster with KRaft")));
    }
    kafka.await_health(nemesis).await?;
    let controller = || lock(&kafka.shared.view).controller();
    let Some(first) = controller() else { return Ok(Err(NO_CONTROLLER.into())) };
    let (lost, mut stalls) = (choose(first), Stalls::default());

    for voter in nemesis.all().into_iter().take(nemesis.voters()) {
        stalls.add(nemesis, format!("Vote response to n{voter}"))?;
    }
    nemesis.kill(&lost)?;
    if nemesis.voters() >= 3 {
        let is_elected = async || match controller().filter(|node| lost.contains(node)) {
            Some(node) => Err(format!("the last one that they name is n{node}")),
            None => Ok(()),
        };
        stalls.require(nemesis, "another controller to be elected", is_elected).await?;
    }

    for (node, message) in lost.iter().flat_map(|node| OF_RETURN.map(|message| (node, message))) {
        stalls.add(nemesis, format!("{message} to n{node}"))?;
    }
    // The metadata log tells a leader as much as the response would.
    for broker in kafka.shared.context.nodes().into_iter().filter(|it| !lost.contains(it)) {
        stalls.add(nemesis, format!("AlterPartition request from n{broker}"))?;
    }
    nemesis.start(&lost)?;
    stalls.require(nemesis, "the cluster to recover", async || kafka.health().await).await?;
    let has_matched = !stalls.held().is_empty();
    drop(stalls);
    nemesis.record_release();
    Ok(if has_matched { Ok(()) } else { Err(NO_MATCH.into()) })
}

impl Stalls {
    fn add(&mut self, nemesis: &mut Nemesis<'_, Op>, message: String) -> Result<(), Stop> {
        let rule = nemesis.add_own_rule(&format!("hold {message}"))?;
        self.0.push((message, rule));
        Ok(())
    }

    fn held(&self) -> Vec<&str> {
        self.0.iter().filter(|(_, rule)| rule.has_matched()).map(|(message, _)| message.as_str()).collect()
    }

    /// One stall may follow another, so the wait begins again with each.
    async fn require(
        &self,
        nemesis: &mut Nemesis<'_, Op>,
        what: &str,
        mut is_so: impl AsyncFnMut() -> Result<(), String>,
    ) -> Result<(), Stop> {
        loop {
            let held = self.held();
            let what = format!("{what}, with connections that have stalled at [{}]", held.join(", "));
            let is_over = async || match is_so().await {
                Err(_) if self.held() != held => Ok(false),
                result => result.map(|()| true),
            };
            if nemesis.require(GIVES_UP, &what, is_over).await? {
                return Ok(());
            }
        }
    }
}
