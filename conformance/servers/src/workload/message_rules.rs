//! Aims a workload's rules for messages at nodes that will send such messages.

use std::collections::BTreeMap;

use highwater_conformance_history::operation::Node;

/// What makes nodes send a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Always,
    /// The leader of a partition is not the controller.
    RemoteController,
    /// The quorum's leader is lost.
    Failover,
    /// A follower leaves and returns.
    Rejoin,
    /// Clients run transactions.
    Transactions,
}

impl Cause {
    /// The roles and their nodes at which a rule must aim to match anything. Empty if any will do.
    pub(super) fn suited_leaders(
        self,
        mut leaders: BTreeMap<String, Node>,
        quorum_role: &str,
    ) -> BTreeMap<String, Node> {
        let elected = leaders.get(quorum_role).copied();
        leaders.retain(|role, node| match self {
            Self::Failover => role == quorum_role,
            Self::RemoteController => Some(*node) != elected,
            Self::Always | Self::Rejoin | Self::Transactions => false,
        });
        leaders
    }
}

/// Puts these nodes into one of a workload's rules for messages.
pub(super) fn rule_for(rule: &str, leader: Node, follower: Node) -> String {
    rule.replace("LEADER_NODE", &format!("n{leader}")).replace("FOLLOWER_NODE", &format!("n{follower}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_needs_the_controller_and_its_messages_need_another_node() {
        let leaders = [("controller", 1), ("t-0", 1), ("t-1", 2)].map(|(role, node)| (role.to_owned(), node));
        let roles = |cause: Cause| {
            Vec::from_iter(cause.suited_leaders(leaders.clone().into(), "controller").into_keys())
        };
        assert_eq!([roles(Cause::Failover), roles(Cause::RemoteController)], [["controller"], ["t-1"]]);
    }
}
