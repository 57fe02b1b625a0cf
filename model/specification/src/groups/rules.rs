//! The rules that can be switched off, the invariants, and the default searches.

use super::Groups;
use super::bounds::{Bounds, GivenBounds, Protocol};
use crate::explain::{self, Switchable};
use crate::options::{Invariant, Switch, Tables};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    TransactionalFence,
    StableOffsets,
    AbortedOffsets,
    Revocation,
    CommitEpoch,
    CommitGeneration,
    Departure,
    InstanceFence,
    ReconcilingCommit,
    ReleasedEpochs,
    CommitMember,
    AssignmentEpoch,
    Acknowledgement,
    Subscription,
    JoinBarrier,
    EagerRevocation,
    Withholding,
    Rejoin,
}

const CONSUMER: Bounds = Bounds {
    protocol: Protocol::Consumer,
    consumers: 2,
    partitions: 1,
    epochs: 3,
    subscriptions: 0,
    static_members: false,
    transactions: false,
    failovers: 0,
    lost_responses: false,
    delayed_heartbeats: false,
    assignment_interval: false,
};
const EAGER: Bounds = Bounds { protocol: Protocol::Eager, ..CONSUMER };
const COOPERATIVE: Bounds = Bounds { protocol: Protocol::Cooperative, ..CONSUMER };

impl Tables for Groups {
    type Rule = Rule;
    type Given = GivenBounds;

    #[rustfmt::skip]
    const RULES: &[Switch<Self>] = &[
        Switch { rule: Rule::TransactionalFence, name: "transactional-fence", clause: "groups/commit/3", flaw: "G13 zombie-commits-in-transaction KAFKA-9365 KIP-447", bounds: Bounds { transactions: true, ..EAGER } },
        Switch { rule: Rule::StableOffsets, name: "stable-offsets", clause: "groups/commit/5", flaw: "G14 pending-offsets-ignored KAFKA-9346 KIP-447", bounds: Bounds { transactions: true, ..EAGER } },
        Switch { rule: Rule::AbortedOffsets, name: "aborted-offsets", clause: "groups/commit/4", flaw: "G15 aborted-offsets-applied KIP-98", bounds: Bounds { transactions: true, ..EAGER } },
        Switch { rule: Rule::Revocation, name: "revocation", clause: "groups/consumer/3", flaw: "G16 assigned-before-revoked KIP-848", bounds: CONSUMER },
        Switch { rule: Rule::CommitEpoch, name: "commit-epoch", clause: "groups/commit/2", flaw: "G17 stale-member-epoch-commits KIP-848", bounds: CONSUMER },
        Switch { rule: Rule::CommitGeneration, name: "commit-generation", clause: "groups/commit/1", flaw: "G18 stale-generation-commits", bounds: EAGER },
        Switch { rule: Rule::Departure, name: "departure", clause: "groups/member/2", flaw: "G19 departure-without-rebalance KIP-848", bounds: CONSUMER },
        Switch { rule: Rule::InstanceFence, name: "instance-fence", clause: "groups/member/3", flaw: "G20 replaced-static-member-commits KAFKA-8225 KIP-345", bounds: Bounds { static_members: true, ..EAGER } },
        Switch { rule: Rule::ReconcilingCommit, name: "reconciling-commit", clause: "groups/commit/6", flaw: "KAFKA-19974", bounds: Bounds { consumers: 3, partitions: 2, ..CONSUMER } },
        Switch { rule: Rule::ReleasedEpochs, name: "released-epochs", clause: "groups/commit/7", flaw: "", bounds: Bounds { static_members: true, ..CONSUMER } },
        Switch { rule: Rule::CommitMember, name: "commit-member", clause: "groups/member/2", flaw: "", bounds: EAGER },
        Switch { rule: Rule::AssignmentEpoch, name: "assignment-epoch", clause: "groups/commit/2", flaw: "", bounds: CONSUMER },
        Switch { rule: Rule::Acknowledgement, name: "acknowledgement", clause: "groups/consumer/2", flaw: "", bounds: CONSUMER },
        Switch { rule: Rule::Subscription, name: "subscription", clause: "groups/member/1", flaw: "", bounds: Bounds { subscriptions: 2, ..CONSUMER } },
        Switch { rule: Rule::JoinBarrier, name: "join-barrier", clause: "groups/classic/1", flaw: "", bounds: EAGER },
        Switch { rule: Rule::EagerRevocation, name: "eager-revocation", clause: "groups/classic/3", flaw: "", bounds: EAGER },
        Switch { rule: Rule::Withholding, name: "withholding", clause: "groups/classic/3", flaw: "KAFKA-14639", bounds: COOPERATIVE },
        Switch { rule: Rule::Rejoin, name: "rejoin", clause: "groups/classic/4", flaw: "", bounds: COOPERATIVE },
    ];

    #[rustfmt::skip]
    const INVARIANTS: &[Invariant<Self>] = &[
        Invariant { name: "single-owner", clause: "groups/safety/1", holds: Self::single_owner, summary: "no two members own one partition" },
        Invariant { name: "no-forgotten-partition", clause: "groups/safety/2", holds: Self::no_forgotten_partition, summary: "in a settled group, every subscribed partition has an owner" },
        Invariant { name: "no-stale-commit", clause: "groups/safety/3", holds: Self::no_stale_commit, summary: "a commit is refused once its partition has had another owner" },
        Invariant { name: "exactly-once", clause: "transactions/safety/5", holds: Self::exactly_once, summary: "the output has each record below the committed offset once, and no other" },
    ];

    const PLAIN: Bounds = Bounds { partitions: 2, ..CONSUMER };

    const DEFAULTS: &[Bounds] = &[
        Bounds { consumers: 3, partitions: 2, lost_responses: true, ..CONSUMER },
        Bounds { consumers: 3, static_members: true, transactions: true, subscriptions: 1, ..CONSUMER },
        Bounds { epochs: 5, assignment_interval: true, lost_responses: true, ..CONSUMER },
        Bounds { consumers: 3, epochs: 2, static_members: true, failovers: 1, ..EAGER },
        Bounds { partitions: 2, ..COOPERATIVE },
        Bounds { transactions: true, failovers: 1, ..COOPERATIVE },
    ];

    fn new(bounds: Bounds, rule_off: Option<Rule>, only: Vec<String>) -> Result<Self, &'static str> {
        let model = Self { bounds, rule_off, only };
        if model.is_classic()
            && (bounds.lost_responses || bounds.delayed_heartbeats || bounds.assignment_interval)
        {
            Err("--lost-responses, --delayed-heartbeats and --assignment-interval need --protocol consumer")
        } else if !model.is_classic() && bounds.failovers > 0 {
            Err(
                "--failovers: the consumer protocol stores every step, so only responses are lost; use --lost-responses 1",
            )
        } else if bounds.static_members && bounds.consumers < 2 {
            Err("--static-members needs --consumers 2 or more")
        } else if !bounds.transactions && model.only.iter().any(|name| name == "exactly-once") {
            Err("--property exactly-once needs --transactions 1")
        } else {
            Ok(model)
        }
    }
}

impl Groups {
    pub(super) fn without(&self, rule: Rule) -> bool {
        self.rule_off == Some(rule)
    }

    pub(super) fn is_classic(&self) -> bool {
        self.bounds.protocol != Protocol::Consumer
    }
}

impl Switchable for Groups {
    fn rules_off(&self) -> Vec<explain::Rule> {
        let off = Self::RULES.iter().filter(|row| self.rule_off == Some(row.rule));
        off.map(|row| explain::quoted(row.name, row.clause)).collect()
    }

    fn restored(&self, _: Option<usize>) -> Self {
        Self { bounds: self.bounds, rule_off: None, only: Vec::new() }
    }
}
