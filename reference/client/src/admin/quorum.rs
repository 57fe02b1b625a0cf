//! Calls about the metadata quorum, its voters and features. They can be sent to brokers or to controllers.

use highwater_wire::messages::add_raft_voter::request::Listener;
use highwater_wire::messages::describe_cluster::response::DescribeClusterBroker;
use highwater_wire::messages::describe_quorum::request::{PartitionData, TopicData};
use highwater_wire::messages::describe_quorum::response;
use highwater_wire::messages::update_features::request::FeatureUpdateKey;
use highwater_wire::messages::{
    AddRaftVoterRequest, ApiVersionsResponse, DescribeClusterRequest, DescribeClusterResponse,
    DescribeQuorumRequest, DescribeQuorumResponse, RemoveRaftVoterRequest, UpdateFeaturesRequest,
};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::Admin;
use crate::cluster::{Cluster, Lane};
use crate::connection::{Connection, api_versions};
use crate::error::{ClientError, check};

/// The topic of the quorum's log.
const METADATA_TOPIC: Str = Str::from_static("__cluster_metadata");

/// A description of the quorum.
#[derive(Debug, Clone, PartialEq)]
pub struct QuorumDescription {
    /// The leader, epoch, high watermark, voters and observers.
    pub quorum: response::PartitionData,
    /// The voters' listeners.
    pub nodes: Vec<response::Node>,
}

impl Admin {
    /// Creates an admin client whose bootstrap addresses are controllers (KIP-919). It supports only the
    /// quorum, feature and configuration calls, and [`Admin::describe_cluster`].
    pub fn by_controllers(cluster: Cluster) -> Self {
        Self { cluster, by_controllers: true }
    }

    /// Describes the quorum as its leader sees it.
    ///
    /// # Errors
    /// If there is no response, or the response is an error.
    pub async fn describe_quorum(&self) -> Result<QuorumDescription, ClientError> {
        if !self.by_controllers {
            return quorum_of(self.describe(&quorum_request(), |answer| Some(answer.error_code)).await?);
        }
        let describe =
            |connection: Connection| async move { quorum_of(connection.ask(&quorum_request()).await?) };
        self.ask_leader("DescribeQuorum", true, describe).await
    }

    /// Describes the quorum by asking the controllers directly (KIP-919).
    ///
    /// # Errors
    /// If no controller that responds is the leader or knows the leader.
    pub async fn describe_quorum_by_controllers(cluster: &Cluster) -> Result<QuorumDescription, ClientError> {
        Self::by_controllers(cluster.clone()).describe_quorum().await
    }

    /// Promotes an observer to a voter, and waits until the change is committed (KIP-853).
    ///
    /// # Errors
    /// If the leader refuses, or there is no response.
    pub async fn add_voter(
        &self,
        cluster_id: Option<Str>,
        id: i32,
        directory: Uuid,
        listeners: Vec<Listener>,
    ) -> Result<(), ClientError> {
        let request = &AddRaftVoterRequest {
            cluster_id,
            // The leader's error should arrive before the client times out.
            timeout_ms: self.timeout_ms() / 2,
            voter_id: id,
            voter_directory_id: directory,
            listeners,
            ack_when_committed: true,
        };
        let add = |connection: Connection| async move {
            let answer = connection.ask(request).await?;
            check("AddRaftVoter", || format!("controller {id}"), answer.error_code, answer.error_message)
        };
        self.ask_leader("AddRaftVoter", false, add).await
    }

    /// Demotes a voter to an observer, and waits until the change is committed (KIP-853).
    ///
    /// # Errors
    /// If the leader refuses, or there is no response.
    pub async fn remove_voter(&self, id: i32, directory: Uuid) -> Result<(), ClientError> {
        let request =
            &RemoveRaftVoterRequest { cluster_id: None, voter_id: id, voter_directory_id: directory };
        let remove = |connection: Connection| async move {
            let answer = connection.ask(request).await?;
            check("RemoveRaftVoter", || format!("controller {id}"), answer.error_code, answer.error_message)
        };
        self.ask_leader("RemoveRaftVoter", false, remove).await
    }

    /// Returns the features that one node supports, and their levels in the cluster (KIP-584).
    ///
    /// # Errors
    /// If there is no response.
    pub async fn describe_features(&self) -> Result<ApiVersionsResponse, ClientError> {
        let request = &api_versions();
        self.ask_leader("ApiVersions", true, |connection| async move { connection.ask(request).await }).await
    }

    /// Like [`Admin::describe_features`], from the node with this id.
    ///
    /// # Errors
    /// If there is no such node, or no response.
    pub async fn describe_features_of(&self, node: i32) -> Result<ApiVersionsResponse, ClientError> {
        let ask = || async { self.node(node).await?.ask(&api_versions()).await };
        self.cluster.retry("ApiVersions", true, ask).await
    }

    /// The connection to a broker, or to a controller if the bootstrap addresses are controllers.
    pub(super) async fn node(&self, id: i32) -> Result<Connection, ClientError> {
        if !self.by_controllers {
            return self.broker(id).await;
        }
        let controllers = self.describe_controllers().await?.brokers;
        let found = controllers.iter().find(|node| node.broker_id == id);
        let unknown = || ClientError::Invalid(format!("found the id {id}, expected that of a controller"));
        self.cluster.place(&address(found.ok_or_else(unknown)?), Lane::Ask).await
    }

    pub(super) async fn describe_controllers(&self) -> Result<DescribeClusterResponse, ClientError> {
        let describe = |connection: Connection| async move {
            let answer = connection.ask(&controllers_request()).await?;
            check(
                "DescribeCluster",
                || connection.place().to_owned(),
                answer.error_code,
                answer.error_message.clone(),
            )?;
            Ok(answer)
        };
        self.ask_leader("DescribeCluster", true, describe).await
    }

    /// Sets feature levels. With `validate_only`, only checks that the update would succeed.
    ///
    /// # Errors
    /// If the controller rejects any update, or there is no response.
    pub async fn update_features(
        &self,
        feature_updates: Vec<FeatureUpdateKey>,
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let request =
            &UpdateFeaturesRequest { timeout_ms: self.timeout_ms() / 2, feature_updates, validate_only };
        let update = |connection: Connection| async move {
            let answer = connection.ask(request).await?;
            check("UpdateFeatures", || "the features".to_owned(), answer.error_code, answer.error_message)?;
            answer.results.into_iter().try_for_each(|result| {
                let about = || result.feature.to_string();
                check("UpdateFeatures", about, result.error_code, result.error_message)
            })
        };
        self.ask_leader("UpdateFeatures", false, update).await
    }

    /// Sends a request to the quorum leader, either through a broker or by trying each bootstrap controller
    /// and the leader that it names.
    pub(super) async fn ask_leader<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        api: &'static str,
        again: bool,
        ask: impl Fn(Connection) -> F,
    ) -> Result<T, ClientError> {
        let cluster = &self.cluster;
        let passes = |error: &ClientError| error.is_retriable() && (again || !error.is_in_doubt());
        let attempt = || async {
            if !self.by_controllers {
                return ask(cluster.some().await?).await;
            }
            let mut last = ClientError::broker(api, "the quorum", ErrorCode::NOT_LEADER_OR_FOLLOWER.0, None);
            for place in &cluster.config().bootstrap {
                let requested = async {
                    let connection = cluster.place(place, Lane::Ask).await?;
                    match ask(connection.clone()).await {
                        Err(error) if passes(&error) => match leader_named_by(&connection).await {
                            Some(leader) => ask(cluster.place(&leader, Lane::Ask).await?).await,
                            None => Err(error),
                        },
                        answered => answered,
                    }
                };
                match requested.await {
                    Err(error) if passes(&error) => last = error,
                    answered => return answered,
                }
            }
            Err(last)
        };
        cluster.retry(api, again, attempt).await
    }
}

/// Asks a controller for the active controller's address, as `HOST:PORT`.
async fn leader_named_by(controller: &Connection) -> Option<String> {
    let answer = controller.ask(&controllers_request()).await.ok()?;
    answer.brokers.iter().find(|node| node.broker_id == answer.controller_id).map(address)
}

fn controllers_request() -> DescribeClusterRequest {
    DescribeClusterRequest { endpoint_type: 2, ..Default::default() }
}

fn address(DescribeClusterBroker { host, port, .. }: &DescribeClusterBroker) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn quorum_request() -> DescribeQuorumRequest {
    let partitions = vec![PartitionData { partition_index: 0 }];
    DescribeQuorumRequest { topics: vec![TopicData { topic_name: METADATA_TOPIC, partitions }] }
}

fn quorum_of(answer: DescribeQuorumResponse) -> Result<QuorumDescription, ClientError> {
    let about = || "the metadata quorum".to_owned();
    check("DescribeQuorum", about, answer.error_code, answer.error_message)?;
    let partition = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;
    let partition = partition.ok_or_else(|| ClientError::broker("DescribeQuorum", about(), unknown, None))?;
    check("DescribeQuorum", about, partition.error_code, partition.error_message.clone())?;
    Ok(QuorumDescription { quorum: partition, nodes: answer.nodes })
}
