//! Changes of the quorum's voters (KIP-853), and registrations of controllers (KIP-919).

use highwater_core::controller::RegisterControllerRecord;
use highwater_core::quorum::{ChangeError, ReplicaKey, VoterChange};
use highwater_core::{Extent, Instant, NodeId};
use highwater_log::disk::Disk;

use crate::config::NodeConfig;
use crate::node::{Node, OpenError, Rules};

/// The feature whose level 1 puts the voters in the log. Unlike other features it is kept by the quorum, not in the metadata.
pub const KRAFT_FEATURE: &str = "kraft.version";

impl<D: Disk> Node<D> {
    /// As [`Node::open`], for a driver that can reach voters which are not in the configuration. `contacts` stand for
    /// `controller.quorum.bootstrap.servers`, under ids that no node has. If there are any, [`NodeConfig::voters`] may be empty.
    ///
    /// # Errors
    /// As [`Node::open`].
    pub fn open_with_contacts(
        config: NodeConfig,
        contacts: Vec<NodeId>,
        rules: Rules,
        disk: D,
        seed: u64,
        now: Instant,
    ) -> Result<Self, OpenError> {
        crate::open::open(config, Some(contacts), rules, disk, seed, now)
    }

    /// The level of [`KRAFT_FEATURE`] in this node's log.
    pub fn kraft_version(&self) -> i16 {
        i16::from(self.quorum().recorded_voters().is_some())
    }

    /// On the quorum's leader: the voters that have fetched lately, and itself, with their directory ids.
    pub fn running_voters(&self, now: Instant) -> Vec<ReplicaKey> {
        self.metadata.quorum.running_voters(now)
    }

    /// Whether [`Node::change_voters`] would make this change now.
    ///
    /// # Errors
    /// Why not.
    pub fn check_voter_change(&self, now: Instant, change: &VoterChange) -> Result<(), ChangeError> {
        self.metadata.quorum.check_change(now, change)
    }

    /// Appends a change of the voters, in a step of its own. It is final once the returned extent is committed.
    ///
    /// # Errors
    /// Why nothing was appended. A node that has stopped does not lead.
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

    /// Appends the registration of a controller, in a step of its own. Whether this is the active controller, and so did.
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
