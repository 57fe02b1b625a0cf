//! The controller's rules, each with its known faulty variants, and the model's bounds.

use crate::family::tables::{bound, rule};
use crate::family::{Bound, Rule, Scale};

use super::{BROKERS_MAX, EPOCHS_MAX, LEADER_EPOCHS_MAX, PARTITIONS_MAX, REQUESTS_MAX};

/// The controller's rules. `Default` is the correct protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// What a broker checks in a controller's request.
    pub request_fence: RequestFence,
    /// Where a controller gets its epoch.
    pub epoch_source: EpochSource,
    /// The condition on a controller's writes to the tree.
    pub tree_fence: TreeFence,
    /// How a broker decides that an existing znode is its own.
    pub node_owner: NodeOwner,
    /// What a broker does when it finds that it is already elected.
    pub reelection: Reelection,
    /// What a controller does when it learns that its session was replaced.
    pub on_new_session: OnNewSession,
    /// What the service does with an expired session's znodes.
    pub expiry: Expiry,
    /// When `/controller_epoch` is incremented.
    pub win: Win,
    /// Whether a controller's write is conditional on the version of the partition's state.
    pub election_write: PartitionWrite,
    /// Whether a leader's ISR write is conditional on the version of the partition's state.
    pub isr_write: PartitionWrite,
    /// How a controller detects that a broker restarted.
    pub bounce: Bounce,
    /// Which brokers a controller may elect.
    pub electorate: ElectableBrokers,
    /// What an election does to the leader epoch.
    pub leader_epoch: LeaderEpoch,
}

/// What a broker checks in a controller's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RequestFence {
    /// Its controller epoch is at least the largest seen.
    #[default]
    ControllerEpoch,
    /// Nothing (flaw B23).
    Absent,
}

/// Where a controller gets its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum EpochSource {
    /// From its own win, once.
    #[default]
    OwnWin,
    /// From the current value of `/controller_epoch`, following its changes (flaw B24).
    Watched,
}

/// The condition on a controller's writes to the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TreeFence {
    /// `/controller_epoch` is still at the version of its own win.
    #[default]
    EpochVersion,
    /// None (flaw B25).
    Absent,
}

/// How a broker decides that an existing znode is its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NodeOwner {
    /// By the session that owns it.
    #[default]
    Session,
    /// By the broker id in it (flaw D11).
    BrokerId,
}

/// What a broker does when it finds that it is already elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Reelection {
    /// It becomes the controller.
    #[default]
    TakesOffice,
    /// It waits for its own znode to be deleted and retries, forever (flaw D12).
    TriesAgain,
}

/// What a controller does when it learns that its session was replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnNewSession {
    /// It resigns and races again.
    #[default]
    Resigns,
    /// It carries on as controller (flaw D13).
    GoesOn,
}

/// What the service does with an expired session's ephemeral znodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Expiry {
    /// Deletes them in the same step.
    #[default]
    DeletesNodes,
    /// Leaves them (flaw E33).
    LeavesNodes,
}

/// When `/controller_epoch` is incremented.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Win {
    /// In one transaction with the creation of `/controller`.
    #[default]
    OneTransaction,
    /// In a second request (flaw E36).
    CreateThenIncrement,
}

/// Whether a write of a partition's state is conditional on its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PartitionWrite {
    /// Conditional on the version that the writer read.
    #[default]
    Conditional,
    /// Unconditional (flaws E37 and E38).
    Unconditional,
}

/// How a controller detects that a broker restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Bounce {
    /// By its znode's creation id, which is the broker epoch.
    #[default]
    BrokerEpoch,
    /// By its id, which a restart does not change (flaw E39).
    BrokerId,
}

/// Which brokers a controller may elect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ElectableBrokers {
    /// A live member of the ISR.
    #[default]
    Isr,
    /// Any live broker (flaw B22).
    Anyone,
}

/// What an election does to the leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LeaderEpoch {
    /// Increments it.
    #[default]
    Bumped,
    /// Leaves it unchanged, except in the first election (flaw B30).
    Kept,
}

/// Every rule, for `--without` and for the matrix.
pub(super) const RULES: &[Rule<Rules>] = &[
    rule("request-fence", "zk-controller/fence/1")
        .summary("a broker rejects a request with an older controller epoch than the latest it has seen")
        .off(|rules| rules.request_fence = RequestFence::Absent),
    rule("own-epoch", "zk-controller/fence/2")
        .summary("a controller uses the epoch in which it won, and never adopts another")
        .off(|rules| rules.epoch_source = EpochSource::Watched),
    rule("tree-fence", "zk-controller/fence/3")
        .summary("a controller's writes are conditional on the version of /controller_epoch")
        .off(|rules| rules.tree_fence = TreeFence::Absent),
    rule("node-owner", "zk-controller/registration/1")
        .summary("a broker treats a node as its own only if its current session owns it")
        .off(|rules| rules.node_owner = NodeOwner::BrokerId),
    rule("elected-already", "zk-controller/race/2")
        .summary("a broker that finds /controller owned by its own session is the controller")
        .off(|rules| rules.reelection = Reelection::TriesAgain),
    rule("new-session-resigns", "zk-controller/session/2")
        .summary("a controller that learns that its session was replaced resigns")
        .off(|rules| rules.on_new_session = OnNewSession::GoesOn),
    rule("expiry-deletes", "zk-controller/session/1")
        .summary("the service deletes a session's ephemeral nodes in the same step that ends the session")
        .off(|rules| rules.expiry = Expiry::LeavesNodes),
    rule("win-in-one", "zk-controller/race/1")
        .summary("/controller is created and /controller_epoch incremented in one transaction")
        .off(|rules| rules.win = Win::CreateThenIncrement),
    rule("election-version", "zk-controller/election/3")
        .summary("a controller's write of a partition's state is conditional on the version that it read")
        .off(|rules| rules.election_write = PartitionWrite::Unconditional),
    rule("isr-version", "zk-controller/partition/1")
        .summary("a leader's ISR write is conditional on the version of the partition's state that it knows")
        .off(|rules| rules.isr_write = PartitionWrite::Unconditional),
    rule("broker-epoch", "zk-controller/registration/2")
        .summary("a controller detects a restarted broker by the creation id of its node")
        .off(|rules| rules.bounce = Bounce::BrokerId),
    rule("elect-from-isr", "zk-controller/election/2")
        .summary("a controller elects a live member of the ISR, or no leader")
        .off(|rules| rules.electorate = ElectableBrokers::Anyone),
    rule("leader-epoch-bump", "zk-controller/election/4")
        .summary("every election increments the leader epoch")
        .off(|rules| rules.leader_epoch = LeaderEpoch::Kept),
];

/// The parameters that make the state space finite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Brokers.
    pub brokers: u8,
    /// Partitions, each with every broker as a replica.
    pub partitions: u8,
    /// Wins of `/controller`.
    pub epochs: u8,
    /// Leader epochs of each partition.
    pub leader_epochs: u8,
    /// How many times a leader may drop a replica from its ISR, per partition.
    pub shrinks: u8,
    /// Requests in flight.
    pub messages: u8,
    /// Pauses, crashes and lost connections in total.
    pub faults: u8,
    /// 1 adds the step after which faults stop. Liveness is checked from there.
    pub stabilise: u8,
}

impl Bounds {
    /// Whether faults may stop.
    pub fn stabilises(&self) -> bool {
        self.stabilise != 0
    }
}

/// The table of bounds.
pub(super) const BOUNDS: &[Bound<Bounds>] = &[
    bound!(brokers, 1, BROKERS_MAX as u8, "brokers; each is a replica of every partition"),
    bound!(partitions, 1, PARTITIONS_MAX as u8, "partitions"),
    bound!(epochs, 1, EPOCHS_MAX, "controller epochs: wins of /controller"),
    bound!("leader-epochs", leader_epochs, 1, LEADER_EPOCHS_MAX, "leader epochs of each partition"),
    bound!(shrinks, 0, 2, "times that a leader shrinks the ISR, per partition"),
    bound!(messages, 1, REQUESTS_MAX as u8, "requests in flight from controllers to brokers"),
    bound!(faults, 0, 6, "total of pauses, crashes and lost connections"),
    bound!(stabilise, 0, 1, "1: faults may stop for good, and liveness is checked from then on"),
];

/// The bounds of each scale.
pub(super) fn bounds_at(scale: Scale) -> Bounds {
    let small = Bounds {
        brokers: 2,
        partitions: 1,
        epochs: 2,
        leader_epochs: 2,
        shrinks: 1,
        messages: 1,
        faults: 2,
        stabilise: 0,
    };
    match scale {
        Scale::Test => small,
        Scale::Default => Bounds { brokers: 3, partitions: 2, faults: 1, ..small },
        Scale::Deep => Bounds { brokers: 3, partitions: 2, shrinks: 0, ..small },
        Scale::Liveness => Bounds { epochs: 3, leader_epochs: 5, shrinks: 0, stabilise: 1, ..small },
        Scale::Flaw => small,
    }
}
