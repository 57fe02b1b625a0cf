//! Epochs, and who leads and follows in them.

use std::fmt::{self, Display};

use super::state::NodeState;
use super::{Epoch, is_majority};
use crate::checks::Outcome;
use crate::scenario::{Kind, Member, Role};
use crate::{checks, ensure};

/// A node's epoch, and the latest one that it was seen in with this disk.
pub(crate) struct NodeEpoch {
    pub(crate) node: Member,
    pub(crate) epoch: u64,
    pub(crate) latest: u64,
}

fn epoch_never_decreases(&NodeEpoch { node, epoch, latest }: &NodeEpoch) -> Outcome {
    ensure!(epoch >= latest, "no epoch before {latest}, in which it was", "{node} in epoch {epoch}");
    Ok(())
}

/// A node has received a message that it may not ignore.
pub struct ReceivedEpoch<'a> {
    /// The node, its epoch and the message.
    pub event: &'a dyn Display,
    /// The message's epoch.
    pub received: Epoch,
    /// The node's epoch afterwards.
    pub epoch: Epoch,
}

fn later_epoch_is_adopted(&ReceivedEpoch { event, received, epoch }: &ReceivedEpoch<'_>) -> Outcome {
    ensure!(epoch >= received, "it to adopt the later epoch", "{event}");
    Ok(())
}

/// Writes `n1 leader in epoch 2`.
fn described(node: Member, state: &NodeState) -> String {
    format!("{node} {} in epoch {}", state.role.word(), state.epoch)
}

/// A restart on a target whose leaders restart as resigned.
pub(crate) struct Restart<'a> {
    pub(crate) node: Member,
    pub(crate) before: &'a NodeState,
    pub(crate) after: &'a NodeState,
}

fn leader_restarts_as_resigned(&Restart { node, before, after }: &Restart<'_>) -> Outcome {
    ensure!(
        !after.leads(before.epoch),
        "it not to lead that epoch after a restart",
        "{}",
        described(node, after)
    );
    Ok(())
}

/// A leader's timer has fired for the second time in its epoch, on a target that checks its quorum.
pub(crate) struct LeaderTimeout<'a> {
    pub(crate) node: Member,
    pub(crate) epoch: u64,
    pub(crate) after: &'a NodeState,
    /// How many voters it has heard from since the previous timeout, itself included.
    pub(crate) heard: usize,
    pub(crate) voters: usize,
}

fn leader_without_a_majority_resigns(timeout: &LeaderTimeout<'_>) -> Outcome {
    let LeaderTimeout { node, epoch, after, heard, voters } = *timeout;
    ensure!(
        !after.leads(epoch) || is_majority(heard, voters),
        "it to resign: it heard no majority between two timeouts",
        "{}",
        described(node, after)
    );
    Ok(())
}

/// The timer of KRaft's only voter has fired.
pub(crate) struct SoleVoterTimeout<'a> {
    pub(crate) node: Member,
    pub(crate) before: &'a NodeState,
    pub(crate) after: &'a NodeState,
}

fn sole_voter_keeps_the_lead(&SoleVoterTimeout { node, before, after }: &SoleVoterTimeout<'_>) -> Outcome {
    ensure!(
        before.role != Role::Leader || after.leads(before.epoch),
        "the only voter to keep the lead",
        "{}",
        described(node, after)
    );
    Ok(())
}

/// A node that has lost its disk, on a target with directory ids.
pub(crate) struct WipedNode<'a> {
    pub(crate) node: Member,
    pub(crate) state: &'a NodeState,
    /// Whether any voter set has listed its new disk.
    pub(crate) was_added: bool,
}

fn blank_disk_abstains(&WipedNode { node, state, was_added }: &WipedNode<'_>) -> Outcome {
    ensure!(
        was_added || state.voted.is_none() && !matches!(state.role, Role::Candidate | Role::Leader),
        "a node on a blank disk neither to vote nor to campaign",
        "{}",
        described(node, state)
    );
    Ok(())
}

/// A KRaft node, and the node that was seen leading its epoch.
pub(crate) struct EpochLeader<'a> {
    pub(crate) node: Member,
    pub(crate) state: &'a NodeState,
    pub(crate) elected: Option<Member>,
}

fn only_the_leader_is_followed(&EpochLeader { node, state, elected }: &EpochLeader<'_>) -> Outcome {
    let (Role::Follower, Some(leader)) = (state.role, state.leader) else { return Ok(()) };
    ensure!(
        elected == Some(leader),
        "only the epoch's leader to be followed",
        "{}, following {leader}",
        described(node, state)
    );
    Ok(())
}

/// A KRaft node has handled a message.
pub(crate) struct Delivery<'a> {
    pub(crate) node: Member,
    pub(crate) before: &'a NodeState,
    pub(crate) after: &'a NodeState,
    pub(crate) kind: Kind,
    pub(crate) from: Member,
    /// The sender's epoch when it sent the message.
    pub(crate) epoch: u64,
    pub(crate) is_pre_vote: bool,
}

impl Display for Delivery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, after, kind, from, epoch, .. } = *self;
        write!(f, "{} after {} of epoch {epoch} from {from}", described(node, after), kind.word())
    }
}

fn older_epoch_changes_nothing(delivery: &Delivery<'_>) -> Outcome {
    let Delivery { before, after, kind, epoch, .. } = *delivery;
    let is_unchanged = (before.role, before.epoch, before.voted) == (after.role, after.epoch, after.voted);
    ensure!(
        epoch >= before.epoch || is_unchanged || kind == Kind::Flush,
        "a message of an older epoch to change nothing",
        "{delivery}"
    );
    Ok(())
}

fn pre_vote_binds_nobody(delivery: &Delivery<'_>) -> Outcome {
    let Delivery { before, after, kind: Kind::Vote, is_pre_vote: true, .. } = *delivery else {
        return Ok(());
    };
    ensure!(
        after.voted.is_none() || (before.epoch, before.voted) == (after.epoch, after.voted),
        "a pre-vote to bind nobody",
        "{delivery}"
    );
    Ok(())
}

/// A node that has not even adopted the epoch fails as a [`ReceivedEpoch`].
fn announced_leader_is_followed(delivery: &Delivery<'_>) -> Outcome {
    let Delivery { before, after, kind: Kind::Announcement, from, epoch, .. } = *delivery else {
        return Ok(());
    };
    let is_news = epoch > before.epoch || epoch == before.epoch && before.role == Role::Unattached;
    ensure!(
        !is_news || after.epoch < epoch || after.leader == Some(from),
        "it to follow the leader",
        "{delivery}"
    );
    Ok(())
}

checks! {
    NodeEpoch: ["kraft/epoch/7" => epoch_never_decreases];
    ReceivedEpoch<'_>: ["kraft/epoch/1" => later_epoch_is_adopted];
    Restart<'_>: ["kraft/epoch/2" => leader_restarts_as_resigned];
    LeaderTimeout<'_>: ["kraft/check-quorum/1" => leader_without_a_majority_resigns];
    SoleVoterTimeout<'_>: ["kraft/check-quorum/1" => sole_voter_keeps_the_lead];
    WipedNode<'_>: ["kraft/epoch/3" => blank_disk_abstains];
    EpochLeader<'_>: ["kraft/epoch/4" => only_the_leader_is_followed];
    Delivery<'_>: [
        "kraft/vote/4" => older_epoch_changes_nothing,
        "kraft/prevote/1" => pre_vote_binds_nobody,
        "kraft/epoch/4" => announced_leader_is_followed,
    ];
}
