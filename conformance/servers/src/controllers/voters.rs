//! Changes and reads the voters of a quorum whose messages are stopped.

use std::collections::BTreeMap;
use std::time::Instant;

use highwater_client::Connection;
use highwater_conformance_suite::scenario::{Member, Role};
use highwater_conformance_suite::targets::controllers::Leadership;
use highwater_conformance_suite::targets::voters::{Voter, VotersRecord};
use highwater_conformance_suite::targets::{Fault, NodeView};
use highwater_core::Uuid;
use highwater_wire::messages::describe_quorum::response::PartitionData;

use super::gate::{Fate, Link, Type};
use super::logs::{Key, VoterSets};
use super::{SENDING, SETTLING};
use crate::system::Cluster;
use crate::voters::Change;
use crate::wire::{Listener, connection_config};

/// The directory ids that each node has had, in their order.
pub(super) struct Disks(BTreeMap<i32, Vec<Uuid>>);

impl Disks {
    pub(super) fn of(quorum: &PartitionData) -> Self {
        let replicas = quorum.current_voters.iter().chain(&quorum.observers);
        Self(replicas.map(|it| (it.replica_id, vec![it.replica_directory_id])).collect())
    }

    fn number(&mut self, (id, directory): Key) -> u8 {
        let known = self.0.entry(id).or_default();
        let place = known.iter().position(|it| *it == directory).unwrap_or(known.len());
        known.extend((place == known.len()).then_some(directory));
        u8::try_from(place).unwrap_or(u8::MAX)
    }
}

fn keys(quorum: &PartitionData) -> Vec<Key> {
    quorum.current_voters.iter().map(|it| (it.replica_id, it.replica_directory_id)).collect()
}

impl Cluster {
    pub(super) fn quorum_of(&mut self, leader: Member) -> Result<Option<PartitionData>, Fault> {
        self.of_node(leader, async |wire| wire.quorum(leader, Listener::Controller).await)
    }

    fn numbered(&mut self, keys: &[Key]) -> Result<Vec<Voter>, Fault> {
        let ids = Vec::from_iter(keys.iter().map(|key| key.0));
        let (nodes, disks) = (self.now(async |wire| wire.members_of(&ids))?, &mut self.stopped()?.disks);
        Ok(nodes.into_iter().zip(keys).map(|(node, key)| Voter { node, disk: disks.number(*key) }).collect())
    }

    /// The log and the quorum take separate requests, so the quorum must be the same before and after.
    pub(super) fn read_leadership(&mut self, node: Member) -> Result<Option<Leadership>, Fault> {
        let (before, read, after) = (self.quorum_of(node)?, self.log_of(node)?, self.quorum_of(node)?);
        let Some((view, sets)) = read else { return Ok(None) };
        let records = sets
            .iter()
            .map(|(offset, keys)| Ok(VotersRecord { offset: *offset, voters: self.numbered(keys)? }));
        let (records, mut log_ends) = (records.collect::<Result<_, Fault>>()?, None);
        let state = |it: &PartitionData| (it.leader_epoch, it.high_watermark, keys(it));
        if let Some(quorum) = after.filter(|it| before.as_ref().map(state) == Some(state(it))) {
            let ends = quorum.current_voters.iter().map(|it| u64::try_from(it.log_end_offset).unwrap_or(0));
            log_ends = Some(self.numbered(&keys(&quorum))?.into_iter().zip(ends).collect());
            self.stopped()?.described = quorum;
        }
        Ok(Some(Leadership::new(view, records, log_ends)))
    }

    fn log_of(&mut self, leader: Member) -> Result<Option<(NodeView, VoterSets)>, Fault> {
        let start = self.stopped()?.start;
        let read = self.of_node(leader, async |wire| wire.controller_view(leader, start).await)?;
        Ok(read.filter(|(view, _)| view.role == Role::Leader))
    }

    /// The response comes only with the commit, so the request goes on waiting in the background.
    pub(super) fn append_change(&mut self, at: Member, voter: Member, adds: bool) -> Result<(), Fault> {
        let (_, before) = self.log_of(at)?.ok_or_else(|| Fault::Refused(format!("{at} does not lead")))?;
        let quorum = self.quorum_of(at)?.unwrap_or(self.stopped()?.described.clone());
        let endpoint = adds.then(|| self.advertised_controller(voter)).transpose()?;
        let request = self.with_awake(async |wire| {
            let change = Change::new(&quorum, voter, wire.broker_id(voter)?, endpoint)?;
            let address = wire.controller_address(at)?;
            let connection = Connection::open(&address, &connection_config(SETTLING)).await;
            let connection = connection.map_err(|error| Fault::Refused(error.to_string()))?;
            Ok(tokio::spawn(async move { change.ask(&connection, None, SETTLING).await }))
        })?;
        let deadline = Instant::now() + SENDING;
        while Instant::now() < deadline {
            // The leader asks a new voter for its versions, on the connection of its other requests.
            self.turn(
                |message, link| if adds && link == (at, voter) { Fate::Lost } else { Fate::usual(message) },
            )?;
            if self.log_of(at)?.is_some_and(|(_, sets)| sets != before) {
                return Ok(());
            }
            if request.is_finished() {
                return self
                    .now(async |_| request.await)
                    .map_err(|error| Fault::Broken(error.to_string()))?;
            }
        }
        Err(Fault::InDoubt(format!("{at} has not changed its voters within {} s", SENDING.as_secs())))
    }

    /// A scenario does not know of the records from before its first step. So a follower with a new disk gets them unasked.
    pub(super) fn restore_start(&mut self, link @ (follower, leader): Link) -> Result<(), Fault> {
        let (start, deadline) = (self.stopped()?.start.1.unsigned_abs(), Instant::now() + SENDING);
        let is_behind = |end: Option<(u64, u64)>| end.is_some_and(|end| end.1 < start);
        if !is_behind(self.stopped()?.gate.log_end(follower))
            || self.standing(follower)?.map(|it| it.0) != self.standing(leader)?.map(|it| it.0)
        {
            return Ok(());
        }
        while Instant::now() < deadline && is_behind(self.stopped()?.gate.log_end(follower)) {
            self.stopped()?.fetching.insert(link);
            self.bring_request(&[Type::Fetch], link)?;
            self.bring_response(&[Type::FetchResponse], link)?;
        }
        Ok(())
    }
}
