//! Reports responses that a client cannot use, whatever has happened in the cluster. A retry would hide them, as if they were lost.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use highwater_client::Connection;
use highwater_conformance_history::operation::Node;
use highwater_wire::{ApiKey, Str, messages as m};

use super::Shared;
use super::client::{Client, Failure};
use crate::wire::VALID_RESPONSES;
use crate::workload::Requirement;
use crate::workload::recorder::lock;

const SAME_PARTITIONS: Requirement = ("clients/protocol/2", "one entry for each partition of the request");

/// The kinds of response that a cluster has been reported for.
pub(super) type Reported = BTreeSet<String>;

/// A client's connection. It is also checked when it is dropped, since a response to no request fails no request.
#[derive(Debug)]
pub(super) struct Checked {
    pub(super) connection: Connection,
    node: Node,
    client: String,
    shared: Arc<Shared>,
}

impl Checked {
    pub(super) fn new(connection: Connection, node: Node, client: &Client) -> Self {
        Self { connection, node, client: client.name.clone(), shared: Arc::clone(&client.shared) }
    }

    pub(super) fn check(&self) {
        if let Some(found) = self.connection.invalid_response() {
            self.report(VALID_RESPONSES, found.replace(|c: char| c.is_ascii_digit(), ""), found);
        }
    }

    /// Fails a response to other partitions, so that no entry is taken for that of another.
    pub(super) fn check_partitions(
        &self,
        api: ApiKey,
        asked: Partitions,
        response: &dyn Any,
    ) -> Result<(), Failure> {
        let Some(named) = Partitions::of(response).filter(|named| !named.answer(&asked)) else {
            return Ok(());
        };
        let found = format!("a response to {} about {named}, for a request about {asked}", api.name());
        self.report(SAME_PARTITIONS, api.name().to_owned(), &found);
        Err(Failure::NoResponse(found))
    }

    fn report(&self, requirement: Requirement, kind: String, found: &str) {
        if lock(&self.shared.invalid).insert(kind) {
            let Self { node, client, .. } = self;
            self.shared.context.statuses.violate(requirement, format!("n{node} sent {client} {found}"));
        }
    }
}

impl Drop for Checked {
    fn drop(&mut self) {
        self.check();
    }
}

/// The partitions in a message, as their indexes and topics, in order. A topic that is given by its id has no name.
#[derive(Debug)]
pub(super) struct Partitions(Vec<(i32, Str)>);

impl Partitions {
    /// `None` for an API whose responses may omit a partition, such as Fetch.
    pub(super) fn of(message: &dyn Any) -> Option<Self> {
        macro_rules! first_of {
            ($($kind:ident: $topics:ident[$name:ident].$partitions:ident[$index:ident],)*) => {
                None$(.or_else(|| {
                    let topics = message.downcast_ref::<m::$kind>()?.$topics.iter();
                    let all = topics.flat_map(|topic| topic.$partitions.iter().map(|it| (it.$index, topic.$name.clone())));
                    Some(Vec::from_iter(all))
                }))*
            };
        }
        let mut all = first_of! {
            ProduceRequest: topic_data[name].partition_data[index],
            ProduceResponse: responses[name].partition_responses[index],
            ListOffsetsRequest: topics[name].partitions[partition_index],
            ListOffsetsResponse: topics[name].partitions[partition_index],
            OffsetForLeaderEpochRequest: topics[topic].partitions[partition],
            OffsetForLeaderEpochResponse: topics[topic].partitions[partition],
            DeleteRecordsRequest: topics[name].partitions[partition_index],
            DeleteRecordsResponse: topics[name].partitions[partition_index],
            OffsetCommitRequest: topics[name].partitions[partition_index],
            OffsetCommitResponse: topics[name].partitions[partition_index],
            TxnOffsetCommitRequest: topics[name].partitions[partition_index],
            TxnOffsetCommitResponse: topics[name].partitions[partition_index],
        }?;
        all.sort();
        Some(Self(all))
    }

    /// Ids are not compared, since a broker may know a topic's name by the id of another incarnation.
    fn answer(&self, request: &Self) -> bool {
        let is_same = |((index, topic), (its_index, its_topic)): (&(i32, Str), &(i32, Str))| {
            index == its_index && (topic.is_empty() || topic == its_topic)
        };
        self.0.len() == request.0.len() && self.0.iter().zip(&request.0).all(is_same)
    }
}

impl fmt::Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 6;
        let named = |(index, topic): &(i32, Str)| match topic.is_empty() {
            true => format!("partition {index}"),
            false => format!("{topic}-{index}"),
        };
        match Vec::from_iter(self.0.iter().take(SHOWN).map(named)).join(", ") {
            _ if self.0.is_empty() => f.write_str("no partition"),
            first if self.0.len() > SHOWN => write!(f, "{first} and {} more", self.0.len() - SHOWN),
            all => f.write_str(&all),
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_wire::messages::produce::request::{PartitionProduceData, TopicProduceData};
    use highwater_wire::messages::produce::response::{PartitionProduceResponse, TopicProduceResponse};

    use super::*;

    /// Whether a response about these partitions fits a request about a-0, a-1 and b-0.
    fn fits(named: &[(&str, i32)]) -> bool {
        let topic_data = [("a", 1), ("a", 0), ("b", 0)].map(|(name, index)| TopicProduceData {
            name: name.into(),
            partition_data: vec![PartitionProduceData { index, records: None }],
            ..Default::default()
        });
        let request = m::ProduceRequest { topic_data: topic_data.into(), ..Default::default() };
        let responses = named.iter().map(|&(name, index)| TopicProduceResponse {
            name: name.into(),
            partition_responses: vec![PartitionProduceResponse { index, ..Default::default() }],
            ..Default::default()
        });
        let response = m::ProduceResponse { responses: responses.collect(), ..Default::default() };
        Partitions::of(&response).unwrap().answer(&Partitions::of(&request).unwrap())
    }

    #[test]
    fn entries_may_come_in_any_order_and_by_id() {
        assert!(fits(&[("b", 0), ("a", 0), ("a", 1)]));
        assert!(fits(&[("", 1), ("", 0), ("", 0)]));
    }

    #[test]
    fn missing_repeated_and_foreign_entries_do_not_fit() {
        assert!(!fits(&[]));
        assert!(!fits(&[("a", 0), ("b", 0)]));
        assert!(!fits(&[("a", 0), ("a", 1), ("b", 0), ("a", 1)]));
        assert!(!fits(&[("a", 0), ("b", 1), ("b", 0)]));
        assert!(!fits(&[("", 0), ("", 1), ("", 1)]));
    }
}
