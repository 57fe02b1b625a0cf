//! Idempotent producers and lookups in a simulated cluster. Groups are part of the server, which is not
//! simulated.

use std::time::Duration;

use highwater_core::NO_EPOCH;
use highwater_node::message::{FetchReader, OffsetAt, OffsetQuery};

use super::clients::served;
use super::{Cluster, errors};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::application::{Applications, Position, Sequence};
use highwater_conformance_suite::targets::cluster::{Acks, Partitions};

/// Far above the ids that `Cluster::next_producer` hands out. Each topic has one producer, so they can all
/// share this id.
pub(super) const PRODUCER: i64 = 1 << 40;

impl Applications for Cluster {
    fn leader(&mut self, node: Member, topic: &str) -> Result<Member, Fault> {
        let leader = self.partition(node, topic)?.and_then(|view| view.leader);
        leader.ok_or_else(|| Fault::Refused("LEADER_NOT_AVAILABLE".to_owned()))
    }

    fn lookup(&mut self, node: Member, topic: &str, time: Option<i64>) -> Result<Position, Fault> {
        let at = time.map_or(OffsetAt::Latest, OffsetAt::Timestamp);
        let query = OffsetQuery { partition: self.known(node, topic)?, leader_epoch: NO_EPOCH, at };
        self.list_offset(node, query)?.map_err(|error| Fault::Refused(errors::name(error as i16)))
    }

    fn positions(&mut self, topic: &str) -> Result<Vec<Position>, Fault> {
        let led = self.led(topic)?;
        let records = self.scan(led, |cluster, fetch| {
            served(cluster.fetch(led.node, led.partition, fetch, FetchReader::Consumer)?)
        })?;
        Ok(records.iter().map(|it| Position { offset: it.offset, time: it.time, epoch: it.epoch }).collect())
    }

    fn producer(&mut self, _node: Member) -> Result<Sequence, Fault> {
        Ok(Sequence { producer: PRODUCER, epoch: 0, number: 0 })
    }

    fn send(
        &mut self,
        node: Member,
        topic: &str,
        value: &str,
        sequence: Sequence,
        within: Duration,
    ) -> Result<Option<u64>, Fault> {
        let partition = self.known(node, topic)?;
        match self.produce_one(node, partition, (Acks::All, Some(sequence)), value, within) {
            Err(Fault::Refused(why)) if why.starts_with("DUPLICATE_SEQUENCE_NUMBER") => Ok(None),
            answer => answer,
        }
    }
}
