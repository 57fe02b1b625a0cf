//! Puts a script's partitions and coordinators on the nodes that will lag or be cut off.

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::FindCoordinatorRequest;

use super::script::Script;
use super::topics::{NO_ROLL_BY_AGE, PREFERRED};
use crate::workload::kafka::view;
use crate::workload::scripts::{End, Stage, Step, eventually, wrong};

/// How many names are tried for one with a given coordinator.
pub(super) const NAMES_MAX: usize = 30;

impl Script {
    /// A node's id in Kafka's protocol.
    pub(super) fn id_of(&self, node: Node) -> i32 {
        self.client.shared.context.ids[&node]
    }

    /// The nodes that run in this stage, which is not one of those between the loss of a node and the restart.
    pub(super) fn running_nodes(&self, stage: Stage) -> Vec<Node> {
        let lost = self.attempt.lost().ok().filter(|_| stage == Stage::NodeLost);
        self.client.shared.context.nodes().into_iter().filter(|node| Some(*node) != lost).collect()
    }

    /// Creates the script's topic, with one partition on these nodes. The first leads.
    pub(super) async fn create_replicas(&mut self, nodes: &[Node], config: &[(&str, &str)]) -> Step {
        let mut topic = self.assigned_topic(vec![nodes.iter().map(|node| self.id_of(*node)).collect()]);
        topic.configs = self.topic(1, 1, &[config, &[NO_ROLL_BY_AGE]].concat()).configs;
        self.create_as(topic).await
    }

    /// Waits until the others have fenced the node that is cut off. Until then, requests may still go to it.
    pub(super) async fn await_takeover(&mut self) -> Step {
        let isolated = self.attempt.roles()?.isolated;
        for node in self.client.shared.context.nodes().into_iter().filter(|node| *node != isolated) {
            eventually!(
                self,
                "whether a broker that is cut off is listed",
                {
                    self.node = Some(node);
                    let all = self.whole("the brokers", self.metadata()).await?.brokers;
                    all.iter().any(|it| it.node_id == self.id_of(isolated))
                },
                false
            );
        }
        view::refresh(&self.client.shared).await;
        Ok(())
    }

    /// Moves the partition to these nodes, and lets the first lead.
    pub(super) async fn move_to(&mut self, nodes: &[Node]) -> Step {
        let ids: Vec<i32> = nodes.iter().map(|node| self.id_of(*node)).collect();
        self.ok("other replicas", self.reassign(Some(&ids))).await?;
        eventually!(self, "the moves", self.reassignments().await?, Vec::new());
        eventually!(
            self,
            "the preferred leader",
            {
                let request = self.elect(PREFERRED, self.partition.index);
                self.until("a preferred leader", request, ErrorCode::ELECTION_NOT_NEEDED).await?;
                self.partition.leader(&self.client).map(|(node, _)| node)
            },
            nodes.first().copied()
        );
        Ok(())
    }

    /// The broker that coordinates the script's group or transactional id.
    pub(super) async fn coordinator_id(&mut self, key_type: i8) -> Step<i32> {
        let coordinator_keys = vec![self.name.clone()];
        let request = FindCoordinatorRequest { key_type, coordinator_keys, ..Default::default() };
        Ok(self.ok("a name", request).await?.node_id)
    }

    pub(super) async fn coordinator(&mut self, key_type: i8) -> Step<Node> {
        let id = self.coordinator_id(key_type).await?;
        self.broker("the coordinator", id)
    }

    /// The node with an id that a response has given for `what`.
    pub(super) fn broker(&self, what: &str, id: i32) -> Step<Node> {
        self.client.node_of(id).ok_or_else(|| wrong(what, &id, &"a broker"))
    }

    /// Takes a name whose group or transactional id has this node as its coordinator.
    pub(super) async fn take_name_at(&mut self, node: Node, key_type: i8) -> Step {
        let is_taken = self.try_name_at(node, key_type).await?;
        is_taken.then_some(()).ok_or(End::NotDrawn("a coordinator on the right node"))
    }

    /// The same, for a node that may coordinate nothing. The name then stays, and this returns `false`.
    pub(super) async fn try_name_at(&mut self, node: Node, key_type: i8) -> Step<bool> {
        let base = self.name.clone();
        for number in 0..NAMES_MAX {
            self.name = format!("{base}-{number}").as_str().into();
            if self.coordinator_id(key_type).await? == self.id_of(node) {
                return Ok(true);
            }
        }
        self.name = base;
        Ok(false)
    }
}
