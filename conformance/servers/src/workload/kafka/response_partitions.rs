//! Compares the partitions in a response with those of its request (clients/protocol/2).

use std::any::Any;
use std::fmt;

use highwater_wire::{Str, Uuid, messages as m};

use super::topics::Partition;
use crate::application::COMMIT_BY_NAME;
use crate::client::PRODUCE_BY_NAME;
use crate::wire::FETCH_BY_NAME;

/// A topic as a version of an API gives it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Name(Str),
    Id(Uuid),
}

/// The partitions in a message, in order.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Partitions(Vec<(Topic, i32)>);

impl Partitions {
    /// Those that the response must have. `None` if it may omit some.
    pub(super) fn of_request(request: &dyn Any, version: i16) -> Option<Self> {
        let is_incremental = request.downcast_ref().is_some_and(|it: &m::FetchRequest| it.session_epoch > 0);
        Self::of(request, version).filter(|_| !is_incremental)
    }

    /// `None` for a Fetch that failed as a whole, or that is empty because it was throttled (KIP-219).
    pub(super) fn of_response(response: &dyn Any, version: i16) -> Option<Self> {
        let all = Self::of(response, version)?;
        let is_refused =
            |it: &m::FetchResponse| it.error_code != 0 || it.throttle_time_ms > 0 && all.0.is_empty();
        (!response.downcast_ref().is_some_and(is_refused)).then_some(all)
    }

    fn of(message: &dyn Any, version: i16) -> Option<Self> {
        macro_rules! first_of {
            ($($kind:ident: $topics:ident[$name:ident $(until $by_name:ident)?].$partitions:ident[$index:ident],)*) => {
                None$(.or_else(|| {
                    let all = message.downcast_ref::<m::$kind>()?.$topics.iter().flat_map(|it| {
                        let topic = Topic::Name(it.$name.clone());
                        $(let topic = if version > $by_name { Topic::Id(it.topic_id) } else { topic };)?
                        it.$partitions.iter().map(move |one| (topic.clone(), one.$index))
                    });
                    Some(Vec::from_iter(all))
                }))*
            };
        }
        let mut all = first_of! {
            FetchRequest: topics[topic until FETCH_BY_NAME].partitions[partition],
            FetchResponse: responses[topic until FETCH_BY_NAME].partitions[partition_index],
            ProduceRequest: topic_data[name until PRODUCE_BY_NAME].partition_data[index],
            ProduceResponse: responses[name until PRODUCE_BY_NAME].partition_responses[index],
            ListOffsetsRequest: topics[name].partitions[partition_index],
            ListOffsetsResponse: topics[name].partitions[partition_index],
            OffsetForLeaderEpochRequest: topics[topic].partitions[partition],
            OffsetForLeaderEpochResponse: topics[topic].partitions[partition],
            DeleteRecordsRequest: topics[name].partitions[partition_index],
            DeleteRecordsResponse: topics[name].partitions[partition_index],
            OffsetCommitRequest: topics[name until COMMIT_BY_NAME].partitions[partition_index],
            OffsetCommitResponse: topics[name until COMMIT_BY_NAME].partitions[partition_index],
            TxnOffsetCommitRequest: topics[name].partitions[partition_index],
            TxnOffsetCommitResponse: topics[name].partitions[partition_index],
        }?;
        all.sort();
        Some(Self(all))
    }

    /// Those of a response to Fetch that its session does not have, if there are any.
    pub(super) fn outside_session(
        response: &m::FetchResponse,
        version: i16,
        session: &[&Partition],
    ) -> Option<Self> {
        let Self(mut all) = Self::of_response(response, version)?;
        all.retain(|(topic, index)| {
            !session.iter().any(|one| match topic {
                Topic::Name(name) => (name, index) == (&one.name, &one.index),
                Topic::Id(id) => (id, index) == (&one.id, &one.index),
            })
        });
        (!all.is_empty()).then_some(Self(all))
    }

    /// Those that `other` lacks. One that is listed twice counts twice.
    fn without(&self, other: &Self) -> Self {
        let mut rest = self.0.clone();
        for one in &other.0 {
            if let Ok(place) = rest.binary_search(one) {
                rest.remove(place);
            }
        }
        Self(rest)
    }

    /// How a response with these partitions differs from its request, if it does.
    pub(super) fn difference(&self, request: &Self) -> Option<String> {
        if self == request {
            return None;
        }
        let parts = [("lacks", request.without(self)), ("has a surplus entry for", self.without(request))];
        let parts = parts.iter().filter(|(_, all)| !all.0.is_empty());
        Some(Vec::from_iter(parts.map(|(verb, all)| format!("{verb} {all}"))).join(", and "))
    }
}

impl fmt::Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 6;
        let named = |(topic, index): &(Topic, i32)| match topic {
            Topic::Name(name) if name.is_empty() => format!("partition {index} of a topic without a name"),
            Topic::Name(name) => format!("{name}-{index}"),
            Topic::Id(Uuid(id)) => format!("partition {index} of the topic with the id {id:032x}"),
        };
        f.write_str(&Vec::from_iter(self.0.iter().take(SHOWN).map(named)).join(", "))?;
        match self.0.len().saturating_sub(SHOWN) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic};
    use highwater_wire::messages::fetch::response::{FetchableTopicResponse, PartitionData};

    use super::*;

    const BY_ID: i16 = FETCH_BY_NAME + 1;

    fn id(name: &str) -> Uuid {
        Uuid(name.bytes().map(u128::from).sum())
    }

    /// About a-0, a-1 and b-0.
    fn request() -> m::FetchRequest {
        let topics = [("a", 1), ("a", 0), ("b", 0)].map(|(name, partition)| FetchTopic {
            topic: name.into(),
            topic_id: id(name),
            partitions: vec![FetchPartition { partition, ..Default::default() }],
        });
        m::FetchRequest { topics: topics.into(), ..Default::default() }
    }

    fn response(named: &[(&str, i32)], version: i16) -> m::FetchResponse {
        let responses = named.iter().map(|&(name, partition_index)| FetchableTopicResponse {
            topic: if version < BY_ID { name.into() } else { Str::default() },
            topic_id: if version < BY_ID { Uuid::default() } else { id(name) },
            partitions: vec![PartitionData { partition_index, ..Default::default() }],
        });
        m::FetchResponse { responses: responses.collect(), ..Default::default() }
    }

    fn difference(request: &m::FetchRequest, response: &m::FetchResponse, version: i16) -> Option<String> {
        Partitions::of_response(response, version)?.difference(&Partitions::of_request(request, version)?)
    }

    #[test]
    fn entries_may_come_in_any_order_but_none_may_be_missing_repeated_or_foreign() {
        for version in [FETCH_BY_NAME, BY_ID] {
            let fits = |named| difference(&request(), &response(named, version), version).is_none();
            assert!(fits(&[("b", 0), ("a", 0), ("a", 1)]));
            assert!(!fits(&[]));
            assert!(!fits(&[("a", 0), ("a", 1), ("b", 0), ("a", 1)]));
            assert!(!fits(&[("a", 0), ("b", 1), ("b", 0)]));
            assert!(!fits(&[("", 0), ("", 1), ("", 0)]));
        }
    }

    #[test]
    fn finding_names_only_the_difference() {
        let response = response(&[("a", 0), ("b", 0), ("a", 0)], FETCH_BY_NAME);
        let found = difference(&request(), &response, FETCH_BY_NAME);
        assert_eq!(found.as_deref(), Some("lacks a-1, and has a surplus entry for a-0"));
    }

    #[test]
    fn fetch_may_be_empty_if_it_is_incremental_throttled_or_refused() {
        let (empty, part) = (response(&[], BY_ID), response(&[("a", 0)], BY_ID));
        let incremental = m::FetchRequest { session_id: 1, session_epoch: 1, ..request() };
        assert_eq!(difference(&incremental, &empty, BY_ID), None);
        let is_full = |response| difference(&request(), &response, BY_ID).is_none();
        assert!(is_full(m::FetchResponse { error_code: 70, ..empty.clone() }));
        assert!(is_full(m::FetchResponse { throttle_time_ms: 1, ..empty }));
        assert!(!is_full(m::FetchResponse { throttle_time_ms: 1, ..part }));
    }
}
