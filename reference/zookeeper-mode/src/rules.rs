//! The rules that historic bugs broke. Names match the `zk-controller` model where it has them.

highwater_core::rules! {
    /// The rules for ZooKeeper-mode brokers, each with its clause in `specs/zk-controller.md`. `Default` is
    /// the correct protocol.
    pub struct Rules {
        /// What a broker checks in a controller's request (`zk-controller/fence/1`).
        request_fence: RequestFence = RequestFence::ControllerEpoch,
        /// Where a controller gets its epoch (`zk-controller/fence/2`).
        epoch_source: EpochSource = EpochSource::OwnWin,
        /// The condition on a controller's writes to the tree (`zk-controller/fence/3`).
        tree_fence: TreeFence = TreeFence::EpochVersion,
        /// How a broker decides that an existing znode is its own (`zk-controller/registration/1`).
        node_owner: NodeOwner = NodeOwner::Session,
        /// What a broker does when it finds that it is already elected (`zk-controller/race/2`).
        reelection: Reelection = Reelection::TakesOffice,
        /// What a controller does when a write hits a version mismatch (`zk-controller/election/3`).
        stale_version: StaleVersion = StaleVersion::ReadsAgain,
    }
}

/// What a broker checks in a controller's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum RequestFence {
    /// Its controller epoch is at least the largest seen.
    #[default]
    ControllerEpoch,
    /// Nothing.
    Absent,
}

/// Where a controller gets its epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum EpochSource {
    /// From the election that it won, once.
    #[default]
    OwnWin,
    /// From whatever `/controller_epoch` says.
    Watched,
}

/// The condition on a controller's writes to the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum TreeFence {
    /// `/controller_epoch` still has the version from the election that it won.
    #[default]
    EpochVersion,
    /// None.
    Absent,
}

/// How a broker decides that an existing znode is its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum NodeOwner {
    /// By the session that owns it.
    #[default]
    Session,
    /// By the broker id in it.
    BrokerId,
}

/// What a broker does when it finds that it is already elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Reelection {
    /// Becomes the controller.
    #[default]
    TakesOffice,
    /// Retries forever.
    TriesAgain,
}

/// What a controller does when a write hits a version mismatch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum StaleVersion {
    /// Reloads the tree, and decides from that.
    #[default]
    ReadsAgain,
    /// Rejects the request, and keeps its stale version.
    IsKept,
}
