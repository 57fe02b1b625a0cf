//! The reference's quorum at `kraft.version` 1: initial voters and voter changes.

use highwater_core::batch::{self, ControlRecord, batches};
use highwater_core::quorum::VoterChange;
use highwater_log::METADATA;
use highwater_log::files::snapshot;
use highwater_quorum::ReplicaKey;

use super::{World, broken, id_of, member_of, number};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::voters::{Voter, VoterView, Voters, VotersRecord};

fn entry(key: ReplicaKey) -> batch::Voter {
    highwater_quorum::log::voter(key, Vec::new())
}

impl World {
    /// Gives these nodes the initial voters, as `storage format --initial-controllers` does.
    pub(super) fn write_initial_voters(&mut self, members: &[Member]) -> Result<(), Fault> {
        let voters: Vec<batch::Voter> =
            members.iter().filter_map(|member| self.key_of(*member)).map(entry).collect();
        for member in members {
            snapshot::save_initial(&self.node(*member)?.disk, METADATA, 0, &voters).map_err(broken)?;
        }
        Ok(())
    }

    /// The key that other nodes know a node by. Static voters are identified by their first disk.
    pub(super) fn key_of(&self, member: Member) -> Option<ReplicaKey> {
        let directories = &self.nodes.get(&member)?.directories;
        let directory = if self.is_dynamic { directories.last() } else { directories.first() };
        Some(ReplicaKey { id: id_of(member), directory: *directory? })
    }

    fn named(&self, keys: impl IntoIterator<Item = ReplicaKey>) -> Result<Vec<Voter>, Fault> {
        let name = |key: ReplicaKey| {
            let node = member_of(key.id)?;
            let disk = self
                .nodes
                .get(&node)
                .and_then(|at| at.directories.iter().position(|one| *one == key.directory));
            let disk = disk.ok_or_else(|| broken(format!("a voter {node} with an unknown directory id")))?;
            Ok(Voter { node, disk: u8::try_from(disk).map_err(broken)? })
        };
        keys.into_iter().map(name).collect()
    }

    fn change(&mut self, at: Member, change: &VoterChange) -> Result<(), Fault> {
        let token = self.lab.token();
        let changed = self.act(at, |replica, now| replica.change_voters(now, token, change))?;
        changed.map_err(|refusal| Fault::Refused(refusal.to_string()))
    }
}

impl Voters for World {
    fn add(&mut self, at: Member, voter: Member) -> Result<(), Fault> {
        let key = self.key_of(voter).ok_or_else(|| Fault::Refused(format!("there is no {voter}")))?;
        self.change(at, &VoterChange::Add(entry(key)))
    }

    fn remove(&mut self, at: Member, voter: Member) -> Result<(), Fault> {
        let listed = self.replica(at)?.quorum().voters().key(id_of(voter));
        let key =
            listed.or(self.key_of(voter)).ok_or_else(|| Fault::Refused(format!("there is no {voter}")))?;
        self.change(at, &VoterChange::Remove(key))
    }

    /// The records are read from the disk, so that they do not depend on what the core remembers.
    fn voters(&mut self, node: Member) -> Result<Option<VoterView>, Fault> {
        let Some(replica) = self.running(node) else { return Ok(None) };
        let status = replica.status();
        let bytes = replica.log().read(status.log_start, status.log_end, usize::MAX).map_err(broken)?;
        let mut records = Vec::new();
        for batch in batches(&bytes) {
            let batch = batch.map_err(broken)?;
            for record in batch.records().map_err(broken)?.filter(|_| batch.header().is_control()) {
                let record = record.map_err(broken)?;
                if let ControlRecord::Voters(voters) = ControlRecord::decode(&record).map_err(broken)? {
                    let voters = self.named(voters.iter().map(|voter| voter.key))?;
                    records.push(VotersRecord { offset: number(record.offset)?, voters });
                }
            }
        }
        Ok(Some(VoterView { voters: self.named(replica.quorum().voters().keys().iter().copied())?, records }))
    }
}
