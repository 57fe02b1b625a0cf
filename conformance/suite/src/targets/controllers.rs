//! The metadata quorum of a cluster whose nodes run on their own clocks.

use std::collections::BTreeMap;

use super::voters::{Voter, VotersRecord};
use super::{Fault, NodeView};
use crate::scenario::{Member, MessageSelector};

/// The fault for a step that cannot be taken on real controllers.
#[doc(hidden)]
pub fn needs_adapter() -> Fault {
    Fault::Unsupported("on real controllers this step needs an adapter".to_owned())
}

/// What a leader shows of a quorum whose voters can change.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Leadership {
    pub(crate) view: NodeView,
    pub(crate) records: Vec<VotersRecord>,
    pub(crate) log_ends: Option<BTreeMap<Voter, u64>>,
}

impl Leadership {
    /// `records` are the voter sets in its log. `log_ends` has the voters that it acts on, if it describes its quorum.
    pub fn new(view: NodeView, records: Vec<VotersRecord>, log_ends: Option<BTreeMap<Voter, u64>>) -> Self {
        Self { view, records, log_ends }
    }
}

/// Lets the messages between KRaft controllers pass one at a time.
///
/// Their timers cannot be fired. But a node whose timer has expired changes nothing until a majority grants it a pre-vote
/// (KIP-996), so the pre-votes that pass decide who campaigns, and when.
///
/// [`Fault::Refused`] means that the nodes did not do it in time.
pub trait Controllers {
    /// Stops the quorum's messages at a moment when all logs are equal and committed, and waits until nobody but a sole voter leads.
    fn stop_messages(&mut self) -> Result<(), Fault>;

    /// Waits until the timers of all these nodes have expired. Each then gets the pre-votes of the voters that are listed
    /// with it, if any, and becomes a candidate. A leader only resigns.
    fn expire(&mut self, nodes: &[(Member, Vec<Member>)]) -> Result<(), Fault>;

    /// Holds a follower's next fetch, so that it can arrive after the follower has moved on. The others send by themselves.
    fn beat(&mut self, node: Member) -> Result<(), Fault>;

    /// Lets one message pass, and describes it. `pre_vote` says whether a pre-vote counts as a vote.
    fn bring(&mut self, selector: MessageSelector, pre_vote: bool) -> Result<String, Fault>;

    /// The state of a node, or `None` if it does not respond. Only a leader shows its log and its high watermark. The log
    /// of any other node is derived from its requests, and may be out of date.
    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault>;

    /// Loses the response to a fetch, which is under way.
    fn lose_records(&mut self, _leader: Member, _follower: Member) -> Result<(), Fault> {
        Err(needs_adapter())
    }

    /// Asks a leader to add or remove a voter, and waits until it has appended that change.
    fn change_voters(&mut self, _at: Member, _voter: Member, _adds: bool) -> Result<(), Fault> {
        Err(needs_adapter())
    }

    /// `None` if the node does not lead.
    fn leadership(&mut self, _node: Member) -> Result<Option<Leadership>, Fault> {
        Err(needs_adapter())
    }

    /// Lets all messages pass again.
    fn resume_messages(&mut self);
}
