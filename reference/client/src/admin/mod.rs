//! The admin client. Each call maps to a protocol request and returns the protocol's types, with per-item
//! errors.
//!
//! A call retries transient failures that definitely had no effect, until [`ClusterConfig::api_timeout`]
//! expires. A request that may have taken effect is retried only if that is harmless (describe and list
//! calls). Otherwise the call fails with [`ClientError::InDoubt`], and the caller must check the outcome.
//!
//! | file | calls |
//! |---|---|
//! | here | topics, partitions, elections, the cluster |
//! | `acls`, `quotas` | ACLs and client quotas |
//! | `configs` | configuration |
//! | `groups` | groups and their offsets |
//! | `consumer_groups` | describing the groups of KIP-848 |
//! | `offsets` | log start and end offsets, record deletion |
//! | `quorum` | the metadata quorum, its voters and features; these can also go directly to controllers |
//! | `transactions` | transactional ids, the producers of a partition, aborts |
//!
//! [`ClusterConfig::api_timeout`]: crate::ClusterConfig::api_timeout

mod acls;
mod configs;
mod consumer_groups;
mod groups;
mod log_directories;
mod offsets;
mod quorum;
mod quotas;
mod scram;
mod transactions;

use std::time::Duration;

use highwater_wire::messages::alter_partition_reassignments::request::ReassignableTopic;
use highwater_wire::messages::alter_partition_reassignments::response::ReassignableTopicResponse;
use highwater_wire::messages::create_partitions::request::CreatePartitionsTopic;
use highwater_wire::messages::create_partitions::response::CreatePartitionsTopicResult;
use highwater_wire::messages::create_topics::request::CreatableTopic;
use highwater_wire::messages::create_topics::response::CreatableTopicResult;
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::delete_topics::response::DeletableTopicResult;
use highwater_wire::messages::describe_topic_partitions::request::{Cursor, TopicRequest};
use highwater_wire::messages::describe_topic_partitions::response::DescribeTopicPartitionsResponseTopic;
use highwater_wire::messages::elect_leaders::request::TopicPartitions;
use highwater_wire::messages::elect_leaders::response::ReplicaElectionResult;
use highwater_wire::messages::list_partition_reassignments::response::OngoingTopicReassignment;
use highwater_wire::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeClusterRequest, DescribeClusterResponse, DescribeTopicPartitionsRequest, ElectLeadersRequest,
    ListPartitionReassignmentsRequest, MetadataResponse,
};
use highwater_wire::{ApiRequest, ErrorCode, Str};

pub use configs::{BROKER_LOGGER, ConfigResource, ResourceKind};
pub use groups::{CommittedOffset, PartitionErrorCodes};
pub(crate) use groups::{
    OFFSET_COMMIT_BY_NAME, OFFSET_FETCH_BY_NAME, committed, fetch_code, offset_fetch, offsets_of,
};
pub(crate) use offsets::list_offsets;
pub use offsets::{ListedOffset, OffsetSpec};
pub use quorum::QuorumDescription;

// The former names.
#[doc(hidden)]
pub use {PartitionErrorCodes as GroupAnswer, QuorumDescription as QuorumAnswer};

use crate::cluster::{Cluster, Lane, TopicPartition};
use crate::connection::Connection;
use crate::error::{ClientError, check};

/// The kind of leader election to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElectionType {
    /// Elect the first replica, if it is in sync.
    Preferred,
    /// Elect any live replica if no eligible one is alive. Acknowledged records may be lost.
    Unclean,
}

/// A client for changing and describing a cluster.
#[derive(Debug, Clone)]
pub struct Admin {
    cluster: Cluster,
    /// Whether the bootstrap addresses are those of controllers.
    by_controllers: bool,
}

impl Admin {
    /// Creates an admin client for `cluster`.
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster, by_controllers: false }
    }

    /// The underlying cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// How long brokers may take to apply a change.
    fn timeout_ms(&self) -> i32 {
        i32::try_from(self.request_timeout().as_millis()).unwrap_or(i32::MAX)
    }

    /// Sends a change to a broker, which forwards it to the controller.
    async fn change<R: ApiRequest>(
        &self,
        request: &R,
        passing: impl Fn(&R::Response) -> Option<i16>,
    ) -> Result<R::Response, ClientError> {
        self.ask(request, false, passing).await
    }

    /// Sends a read-only request to any broker.
    async fn describe<R: ApiRequest>(
        &self,
        request: &R,
        passing: impl Fn(&R::Response) -> Option<i16>,
    ) -> Result<R::Response, ClientError> {
        self.ask(request, true, passing).await
    }

    /// Sends a request with retries. `passing` extracts an error code that applies to the whole response and
    /// may be retriable.
    async fn ask<R: ApiRequest>(
        &self,
        request: &R,
        again: bool,
        passing: impl Fn(&R::Response) -> Option<i16>,
    ) -> Result<R::Response, ClientError> {
        let name = R::API_KEY.name();
        let passing = &passing;
        let ask = |connection: Connection| async move {
            let answer = connection.ask(request).await?;
            match passing(&answer).map(ErrorCode) {
                Some(code) if code.is_retriable() && code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                    Err(ClientError::broker(name, "the cluster", code.0, None))
                }
                _ => Ok(answer),
            }
        };
        self.ask_leader(name, again, ask).await
    }

    /// Creates topics. With `validate_only`, only reports what would happen.
    ///
    /// # Errors
    /// If there is no response. Per-topic errors are in the results.
    pub async fn create_topics(
        &self,
        topics: Vec<CreatableTopic>,
        validate_only: bool,
    ) -> Result<Vec<CreatableTopicResult>, ClientError> {
        let request = CreateTopicsRequest { topics, timeout_ms: self.timeout_ms(), validate_only };
        let response = self.change(&request, |answer| sole(&answer.topics, |topic| topic.error_code));
        Ok(response.await?.topics)
    }

    /// Deletes topics by name.
    ///
    /// # Errors
    /// If there is no response. Per-topic errors are in the results.
    pub async fn delete_topics(&self, names: &[Str]) -> Result<Vec<DeletableTopicResult>, ClientError> {
        let state = |name: &Str| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
        let request = DeleteTopicsRequest {
            topics: names.iter().map(state).collect(),
            topic_names: names.to_vec(),
            timeout_ms: self.timeout_ms(),
        };
        let response = self.change(&request, |answer| sole(&answer.responses, |topic| topic.error_code));
        Ok(response.await?.responses)
    }

    /// Adds partitions to topics.
    ///
    /// # Errors
    /// If there is no response. Per-topic errors are in the results.
    pub async fn create_partitions(
        &self,
        topics: Vec<CreatePartitionsTopic>,
        validate_only: bool,
    ) -> Result<Vec<CreatePartitionsTopicResult>, ClientError> {
        let request = CreatePartitionsRequest { topics, timeout_ms: self.timeout_ms(), validate_only };
        let response = self.change(&request, |answer| sole(&answer.results, |topic| topic.error_code));
        Ok(response.await?.results)
    }

    /// Returns brokers, leaders, replicas and ISRs for the named topics, or for all. Per-topic errors are in
    /// the response.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn topics(&self, names: Option<&[Str]>) -> Result<MetadataResponse, ClientError> {
        self.cluster.retry("Metadata", true, || self.cluster.refresh(names)).await
    }

    /// Describes topics with their eligible leader replicas (KIP-966), fetching every page. Returns `None` if
    /// the brokers are too old for this.
    ///
    /// # Errors
    /// If there is no response. Per-topic errors are in the results.
    pub async fn topic_partitions(
        &self,
        names: &[Str],
    ) -> Result<Option<Vec<DescribeTopicPartitionsResponseTopic>>, ClientError> {
        self.topic_partitions_by(names, DescribeTopicPartitionsRequest::default().response_partition_limit)
            .await
    }

    /// Like [`Admin::topic_partitions`], with at most `page` partitions in each response.
    ///
    /// # Errors
    /// If there is no response. Per-topic errors are in the results.
    pub async fn topic_partitions_by(
        &self,
        names: &[Str],
        page: i32,
    ) -> Result<Option<Vec<DescribeTopicPartitionsResponseTopic>>, ClientError> {
        let mut names: Vec<Str> = names.to_vec();
        names.sort();
        let mut topics: Vec<DescribeTopicPartitionsResponseTopic> = Vec::new();
        let mut cursor: Option<Cursor> = None;
        loop {
            let from = cursor.as_ref().map(|cursor| cursor.topic_name.clone());
            let rest = names.iter().filter(|name| from.as_ref().is_none_or(|from| *name >= from));
            let request = DescribeTopicPartitionsRequest {
                topics: rest.map(|name| TopicRequest { name: name.clone() }).collect(),
                cursor: cursor.clone(),
                response_partition_limit: page,
            };
            let answer = match self.describe(&request, |_| None).await {
                Ok(answer) => answer,
                Err(ClientError::Unsupported { .. }) => return Ok(None),
                Err(error) => return Err(error),
            };
            for topic in answer.topics {
                match topics.last_mut().filter(|last| last.name == topic.name) {
                    Some(last) => last.partitions.extend(topic.partitions),
                    None => topics.push(topic),
                }
            }
            let Some(next) = answer.next_cursor else { return Ok(Some(topics)) };
            let next = Cursor { topic_name: next.topic_name, partition_index: next.partition_index };
            if cursor.as_ref().is_some_and(|cursor| {
                (&cursor.topic_name, cursor.partition_index) >= (&next.topic_name, next.partition_index)
            }) {
                let because = "the next page does not come after this one".to_owned();
                return Err(ClientError::Records { about: next.topic_name.to_string(), offset: -1, because });
            }
            cursor = Some(next);
        }
    }

    /// Elects leaders for the given partitions, or for all if none are given. Per-partition errors are in the
    /// results.
    ///
    /// # Errors
    /// If there is no response, or it has a top-level error.
    pub async fn elect_leaders(
        &self,
        kind: ElectionType,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Vec<ReplicaElectionResult>, ClientError> {
        let election_type = match kind {
            ElectionType::Preferred => 0,
            ElectionType::Unclean => 1,
        };
        let topic = |(topic, partitions)| TopicPartitions { topic, partitions };
        let topic_partitions = partitions.map(|named| by_topic(named).into_iter().map(topic).collect());
        let request = ElectLeadersRequest { election_type, topic_partitions, timeout_ms: self.timeout_ms() };
        let answer = self.change(&request, |answer| Some(answer.error_code)).await?;
        check("ElectLeaders", || "the cluster".to_owned(), answer.error_code, None)?;
        Ok(answer.replica_election_results)
    }

    /// Starts or cancels reassignments. Per-partition errors are in the results. A request that may have taken
    /// effect is repeated, so a cancellation may report that there is no reassignment.
    ///
    /// # Errors
    /// If there is no response, or it has a top-level error.
    pub async fn alter_reassignments(
        &self,
        topics: Vec<ReassignableTopic>,
        allow_replication_factor_change: bool,
    ) -> Result<Vec<ReassignableTopicResponse>, ClientError> {
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: self.timeout_ms(),
            allow_replication_factor_change,
            topics,
        };
        let answer = self.ask(&request, true, |answer| Some(answer.error_code)).await?;
        let (code, message) = (answer.error_code, answer.error_message);
        check("AlterPartitionReassignments", || "the cluster".to_owned(), code, message)?;
        Ok(answer.responses)
    }

    /// Lists the reassignments in progress.
    ///
    /// # Errors
    /// If there is no response, or it has a top-level error.
    pub async fn reassignments(&self) -> Result<Vec<OngoingTopicReassignment>, ClientError> {
        let request = ListPartitionReassignmentsRequest { timeout_ms: self.timeout_ms(), topics: None };
        let answer = self.describe(&request, |answer| Some(answer.error_code)).await?;
        let (code, message) = (answer.error_code, answer.error_message);
        check("ListPartitionReassignments", || "the cluster".to_owned(), code, message)?;
        Ok(answer.topics)
    }

    /// Returns the cluster's id and brokers, or its controllers if the bootstrap addresses are controllers.
    ///
    /// # Errors
    /// If there is no response, or it has a top-level error.
    pub async fn describe_cluster(&self) -> Result<DescribeClusterResponse, ClientError> {
        if self.by_controllers {
            return self.describe_controllers().await;
        }
        let answer =
            self.describe(&DescribeClusterRequest::default(), |answer| Some(answer.error_code)).await?;
        let message = answer.error_message.clone();
        check("DescribeCluster", || "the cluster".to_owned(), answer.error_code, message)?;
        Ok(answer)
    }

    /// The registered brokers that are down. A cluster before Kafka 4.0 names none.
    ///
    /// # Errors
    /// If there is no response, or the request is refused.
    pub async fn fenced_brokers(&self) -> Result<Vec<i32>, ClientError> {
        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let answer = match self.describe(&request, |answer| Some(answer.error_code)).await {
            Err(ClientError::Unsupported { .. }) => return Ok(Vec::new()),
            answer => answer?,
        };
        check("DescribeCluster", || "the cluster".to_owned(), answer.error_code, answer.error_message)?;
        Ok(answer.brokers.iter().filter(|broker| broker.is_fenced).map(|broker| broker.broker_id).collect())
    }

    /// The connection to a broker for one-off requests.
    async fn broker(&self, id: i32) -> Result<Connection, ClientError> {
        self.cluster.broker(id, Lane::Ask).await
    }

    /// How long to wait for a response.
    fn request_timeout(&self) -> Duration {
        self.cluster.config().connection.request_timeout
    }
}

/// The item's error code, if there is exactly one item.
fn sole<T>(items: &[T], code: impl Fn(&T) -> i16) -> Option<i16> {
    match items {
        [item] => Some(code(item)),
        _ => None,
    }
}

/// Groups partitions by topic, sorted by topic name.
pub(crate) fn by_topic(partitions: &[TopicPartition]) -> Vec<(Str, Vec<i32>)> {
    let mut topics: std::collections::BTreeMap<Str, Vec<i32>> = std::collections::BTreeMap::new();
    for partition in partitions {
        topics.entry(partition.topic.clone()).or_default().push(partition.partition);
    }
    topics.into_iter().collect()
}
