//! Quorum voter changes (KIP-853) and controller registration (KIP-919).

use highwater_core::controller::RegisterControllerRecord;
use highwater_core::quorum::{ChangeError, QuorumRules, ReplicaKey, VoterChange};
use highwater_core::{Extent, Instant, NodeId};
use highwater_log::disk::Disk;

use crate::config::NodeConfig;
use crate::node::{Node, OpenError, Rules};

/// The feature whose level 1 puts the voters in the log. Unlike other features it is kept by the quorum, not in the metadata.
pub const KRAFT_FEATURE: &str = "kraft.version";

impl<D: Disk> Node<D> {
    /// Like [`Node::open`], for a driver that can reach voters not listed in the configuration. `contacts`
    /// represent `controller.quorum.bootstrap.servers`, under ids that no node uses. If there are any,
    /// [`NodeConfig::voters`] may be empty.
    ///
    /// # Errors
    /// Same as [`Node::open`].
    pub fn open_with_contacts(
        config: NodeConfig,
        contacts: Vec<NodeId>,
        rules: Rules,
        disk: D,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        Self::open_under(config, contacts, rules, rules.quorum.into(), disk, seed, now)
    }

    /// Like [`Node::open_with_contacts`]. `quorum_rules` replace [`Rules::quorum`], which lacks those of voter changes.
    #[doc(hidden)]
    pub fn open_under(
        config: NodeConfig,
        contacts: Vec<NodeId>,
        rules: Rules,
        quorum_rules: QuorumRules,
        disk: D,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        crate::open::open(config, Some(contacts), rules, quorum_rules, disk, seed, now)
    }

    /// The level of [`KRAFT_FEATURE`] in this node's log.
    pub fn kraft_version(&self) -> i16 {
        i16::from(self.quorum().recorded_voters().is_some())
    }

    /// On the quorum leader, returns itself and the voters that fetched recently, with their directory ids.
    pub fn running_voters(&self, now: Instant) -> Vec<ReplicaKey> {
        self.metadata.quorum.running_voters(now)
    }

    /// Checks whether [`Node::change_voters`] would accept this change now.
    ///
    /// # Errors
    /// The reason it would be rejected.
    pub fn check_voter_change(&self, now: Instant, change: &VoterChange) -> Result<(), ChangeError> {
        self.metadata.quorum.check_change(now, change)
    }

    /// Appends a voter change in a step of its own. The change is final once the returned extent is
    /// committed.
    ///
    /// # Errors
    /// The reason nothing was appended. A stopped node is not the leader.
    pub fn change_voters(&mut self, now: Instant, change: &VoterChange) -> Result<Extent, ChangeError> {
        let mut changed = Err(ChangeError::NotLeader);
        self.step(now, |node| {
            changed = node.metadata.quorum.change_voters(node.ports.now, change)?;
            if let (Ok(extent), Some(control)) = (changed, &mut node.control) {
                control.core.skip(extent);
            }
            Ok(())
        });
        changed
    }

    /// Appends a controller registration in a step of its own. Returns whether it did, which requires this to
    /// be the active controller.
    pub fn register_controller(&mut self, now: Instant, registration: RegisterControllerRecord) -> bool {
        let mut is_active = false;
        self.step(now, |node| {
            is_active =
                node.control.as_mut().is_some_and(|control| control.core.register_controller(registration));
            Ok(())
        });
        is_active
    }
}
