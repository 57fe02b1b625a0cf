//! The steps that hold messages between nodes, as rules for the proxies, and the checks of what passes them.

use std::time::Duration;

use highwater_conformance_suite::scenario::{Kind, Member, MessageSelector};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::HeldMessages;
use highwater_proxy::{Held, Messages, Rule, RuleId};

use crate::nodes::Nodes;

/// How long the proxies may take to send a message on.
pub(crate) const DELIVERING: Duration = Duration::from_secs(10);

/// The rules of one scenario.
pub(crate) struct Holds {
    messages: Messages,
    rules: Vec<(MessageSelector, RuleId)>,
    is_ensemble: bool,
}

impl Holds {
    /// `None` unless the nodes' links are cut by proxies.
    pub(crate) fn on(nodes: Option<&Nodes>, is_ensemble: bool) -> Option<Self> {
        Some(Self { messages: nodes?.messages()?, rules: Vec::new(), is_ensemble })
    }

    /// # Errors
    /// If the messages between the nodes have violated a clause.
    pub(crate) fn check(&self) -> Result<(), Fault> {
        let Some(violation) = self.messages.violations().into_iter().next() else { return Ok(()) };
        let shown: Vec<String> = violation.messages.iter().map(ToString::to_string).collect();
        Err(Fault::Violated(format!(
            "{}: found that {} [{}]; expected messages that keep this clause",
            violation.clause,
            violation.what,
            shown.join("] [")
        )))
    }

    /// Turns the checks off, because the nodes get requests that the proxies do not see.
    pub(crate) fn stop_checking(&self) {
        self.messages.ignore_ids();
    }

    /// The rules that still wait for a message to or from this node.
    pub(crate) fn waiting_at(&self, node: Member) -> usize {
        let unmatched = self.messages.rules().into_iter().filter(|status| status.matched == 0);
        unmatched.filter(|status| status.rule.nodes().contains(&node.0.into())).count()
    }

    /// The messages of a kind, and the conditions on them, as a rule spells them.
    fn spelled(&self, kind: Kind) -> Option<(&'static str, &'static str)> {
        let (partitions, metadata) = ("topic!=__cluster_metadata", "topic=__cluster_metadata");
        Some(match (self.is_ensemble, kind) {
            (false, Kind::Fetch) => ("Fetch request", partitions),
            (false, Kind::FetchAnswer) => ("Fetch response", partitions),
            (false, Kind::Metadata) => ("Fetch request", metadata),
            (false, Kind::MetadataAnswer) => ("Fetch response", metadata),
            (false, Kind::AlterPartition) => ("AlterPartition request", ""),
            (false, Kind::AlterPartitionAnswer) => ("AlterPartition response", ""),
            (false, Kind::Heartbeat) => ("BrokerHeartbeat request", ""),
            (false, Kind::HeartbeatAnswer) => ("BrokerHeartbeat response", ""),
            (false, Kind::Registration) => ("BrokerRegistration request", ""),
            (false, Kind::RegistrationAnswer) => ("BrokerRegistration response", ""),
            (true, Kind::Notification) => ("notification", ""),
            (true, Kind::FollowerInfo) => ("FOLLOWERINFO,OBSERVERINFO", ""),
            (true, Kind::LeaderInfo) => ("LEADERINFO", ""),
            (true, Kind::AckEpoch) => ("ACKEPOCH", ""),
            (true, Kind::Diff) => ("DIFF", ""),
            (true, Kind::Trunc) => ("TRUNC", ""),
            (true, Kind::Snap) => ("SNAP", ""),
            (true, Kind::NewLeader) => ("NEWLEADER", ""),
            (true, Kind::AckNewLeader) => ("NEWLEADER-ACK", ""),
            (true, Kind::UpToDate) => ("UPTODATE", ""),
            // The sessions with which the suite reads are not part of the scenario.
            (true, Kind::Proposal) => ("PROPOSAL,INFORM", "path=/*"),
            (true, Kind::Ack) => ("ACK", ""),
            (true, Kind::Commit) => ("COMMIT", ""),
            (true, Kind::Ping) => ("PING", ""),
            (true, Kind::Request) => ("REQUEST,REVALIDATE,SYNC", ""),
            _ => return None,
        })
    }

    fn add(&mut self, action: &str, selector: &MessageSelector) -> Result<(), Fault> {
        let unsupported = |why: &str| Fault::Unsupported(format!("\"{action} {selector}\": {why}"));
        // Servers that serve have exchanged packets, unless they speak another protocol with each other.
        if self.is_ensemble && !self.messages.has_seen_zab() {
            return Err(unsupported("ZooKeeper's quorum packets do not pass the proxies"));
        }
        let (message, conditions) =
            self.spelled(selector.kind).ok_or_else(|| unsupported("no such message passes the proxies"))?;
        let rule = format!("{action} {message} from {} to {} {conditions}", selector.from, selector.to);
        let rule = rule.parse::<Rule>().map_err(|error| unsupported(&error.to_string()))?;
        self.rules.push((*selector, self.messages.add(rule)));
        Ok(())
    }

    /// Oldest first. Real nodes give up on a connection when their clocks tell them to, so a message whose receiver has
    /// done so still counts: how long the steps take must not decide whether the next one is possible.
    fn matching(&self, selector: &MessageSelector) -> Vec<Held> {
        let mut held = self.messages.held();
        held.retain(|held| self.rules.contains(&(*selector, held.rule)));
        // In an ensemble, a step means a message of a connection that is still open.
        held.sort_by_key(|held| self.is_ensemble && held.is_lost);
        held
    }

    fn oldest(&self, selector: &MessageSelector) -> Result<Held, Fault> {
        self.matching(selector)
            .into_iter()
            .next()
            .ok_or_else(|| Fault::Broken(format!("no {selector} is being held")))
    }
}

impl HeldMessages for Holds {
    fn hold(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        self.add("hold", selector)
    }

    fn copy(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        self.add("copy", selector)
    }

    fn held(&mut self, selector: &MessageSelector) -> Result<usize, Fault> {
        Ok(self.matching(selector).len())
    }

    fn deliver(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        // A message that nobody reads any more has arrived too late, which is what the step is about.
        self.messages.deliver(self.oldest(selector)?.id, DELIVERING);
        Ok(())
    }

    fn lose(&mut self, selector: &MessageSelector) -> Result<(), Fault> {
        self.messages.discard(self.oldest(selector)?.id);
        Ok(())
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        self.messages.discard_all();
    }
}
