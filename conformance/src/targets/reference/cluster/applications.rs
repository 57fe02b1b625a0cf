//! Idempotent producers and lookups in a simulated cluster. Groups are part of the server, which is not
//! simulated.

use std::time::Duration;

use highwater_core::NO_EPOCH;
use highwater_core::batch::batches;
use highwater_core::partition::PartitionFetch;
use highwater_node::message::{
    ClientRequest, ClientResponse, FetchReader, ListOffsets, OffsetAt, OffsetQuery, OffsetReader,
};

use super::{Cluster, errors};
use crate::scenario::Member;
use crate::targets::Fault;
use crate::targets::cluster::application::{Applications, Position, Sequence};
use crate::targets::cluster::{Acks, Partitions};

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
        let asked = ListOffsets { reader: OffsetReader::Client, partitions: vec![query] };
        let answer = match self.client(node, ClientRequest::ListOffsets(asked))? {
            ClientResponse::ListOffsets(mut answers) => answers.pop(),
            _ => None,
        };
        match answer
            .ok_or_else(|| Fault::Broken(format!("unexpected response to ListOffsets from {node}")))?
            .1
        {
            Ok(Some(found)) => {
                Ok(Position { offset: found.offset, time: found.timestamp, epoch: found.leader_epoch })
            }
            Ok(None) => Ok(Position { offset: -1, time: -1, epoch: -1 }),
            Err(error) => Err(Fault::Refused(errors::told(error as i16, ""))),
        }
    }

    fn positions(&mut self, topic: &str) -> Result<Vec<Position>, Fault> {
        let unsound = |error: &dyn std::fmt::Display| {
            Fault::Broken(format!("a consumer received invalid data: {error}"))
        };
        let led = self.led(topic)?;
        let replica = self.stage.node(led.node.0.into()).and_then(|node| node.replica(led.partition));
        let mut offset = replica.map_or(0, |replica| replica.log.start());
        let mut positions = Vec::new();
        loop {
            let fetch = PartitionFetch { leader_epoch: led.epoch, offset, last_epoch: NO_EPOCH };
            let fetched = self.fetch_for_client(led.node, led.partition, fetch, FetchReader::Consumer)?;
            if let Some(error) = fetched.answer.error {
                return Err(Fault::Refused(errors::told(error as i16, "")));
            }
            for batch in batches(&fetched.records) {
                let batch = batch.map_err(|error| unsound(&error))?;
                let epoch = batch.header().leader_epoch;
                for record in batch.records().map_err(|error| unsound(&error))? {
                    let record = record.map_err(|error| unsound(&error))?;
                    positions.push(Position { offset: record.offset, time: record.timestamp, epoch });
                }
                offset = batch.header().end_offset();
            }
            if offset <= fetch.offset {
                return Ok(positions);
            }
        }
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
