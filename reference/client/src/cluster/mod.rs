//! A client's view of the cluster: its brokers, its partition leaders, and connections to them.
//!
//! The view is only as fresh as the last Metadata response. Requests based on a stale view fail with errors
//! such as NOT_LEADER_OR_FOLLOWER, and the view is then refreshed ([`Cluster::refresh`]).
//!
//! # Invariants
//! - A partition's leader epoch never decreases, as long as the topic is the same.
//! - At most one connection per broker and [`Lane`] is being opened at a time. Other callers wait for that
//!   one.
//! - An unreachable broker is not retried until the backoff has passed.

mod view;

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use highwater_security::Connector;
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use highwater_wire::{ApiRequest, ErrorCode, Str};
use tokio::time::sleep;

use crate::connection::{Connection, ConnectionConfig, SocketBuffers};
use crate::error::{ClientError, check};
pub use view::{Broker, Partition, Topic, View};

/// A partition, identified by topic name and index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Str,
    /// The partition's index in the topic.
    pub partition: i32,
}

impl TopicPartition {
    /// A partition of a topic.
    pub fn new(topic: impl Into<Str>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl std::fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Settings for connecting to a cluster.
#[derive(Debug, Clone)]
pub struct ClusterConfig {
    /// `bootstrap.servers`: the addresses to contact first, as `host:port`.
    pub bootstrap: Vec<String>,
    /// Settings for each connection.
    pub connection: ConnectionConfig,
    /// `retry.backoff.ms`: the delay before the first retry.
    pub retry_backoff: Duration,
    /// `retry.backoff.max.ms`: the delay doubles up to this limit.
    pub retry_backoff_max: Duration,
    /// `metadata.max.age.ms`: the age at which the view is refreshed.
    pub metadata_max_age: Duration,
    /// `default.api.timeout.ms`: how long a call retries transient failures.
    pub api_timeout: Duration,
}

impl ClusterConfig {
    /// Kafka's defaults, with these bootstrap addresses (`host:port,host:port`). Each may start with a
    /// listener name, as in `PLAINTEXT://host:port`.
    ///
    /// # Errors
    /// [`ClientError::Invalid`] if `bootstrap` is not a valid address list.
    pub fn new(bootstrap: &str) -> Result<Self, ClientError> {
        Self::secured(bootstrap, &Connector::default())
    }

    /// Like [`ClusterConfig::new`]. Unless `connector` is PLAINTEXT, a listener name may be one such as `SASL_SSL`.
    ///
    /// # Errors
    /// As for [`ClusterConfig::new`].
    pub fn secured(bootstrap: &str, connector: &Connector) -> Result<Self, ClientError> {
        let places: Vec<String> = bootstrap
            .split(',')
            .map(str::trim)
            .filter(|place| !place.is_empty())
            .map(|place| without_scheme(place, connector.is_plaintext()).map(str::to_owned))
            .collect::<Result<_, _>>()?;
        let wrong = places.iter().find(|place| {
            !place
                .rsplit_once(':')
                .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
        });
        if places.is_empty() || wrong.is_some() {
            return Err(ClientError::Invalid(format!(
                "found '{bootstrap}', expected a comma-separated list of brokers as host:port"
            )));
        }
        Ok(Self {
            bootstrap: places,
            connection: ConnectionConfig::default(),
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            metadata_max_age: Duration::from_secs(300),
            api_timeout: Duration::from_secs(60),
        })
    }
}

/// Strips the listener name from an address, as Kafka's clients do. Rejects names that imply TLS or SASL if there is neither.
fn without_scheme(place: &str, is_plaintext: bool) -> Result<&str, ClientError> {
    let Some((scheme, address)) = place.split_once("://") else { return Ok(place) };
    if is_plaintext
        && ["SSL", "SASL_SSL", "SASL_PLAINTEXT"].iter().any(|secure| scheme.eq_ignore_ascii_case(secure))
    {
        return Err(ClientError::Invalid(format!(
            "found '{place}', but TLS and SASL are off; set security.protocol in the client's properties"
        )));
    }
    Ok(address)
}

/// The purpose of a connection. Responses arrive in order, so a slow request blocks those behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Requests that complete quickly.
    Ask,
    /// Produce.
    Produce,
    /// Fetch, which waits for records.
    Fetch,
    /// Requests to a group's coordinator, some of which wait for other members.
    Group,
}

/// What a coordinator coordinates, with its number in FindCoordinator.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeyType {
    Group = 0,
    Transaction = 1,
}

impl KeyType {
    /// Names a key in an error.
    pub(crate) fn describe(self, key: &Str) -> String {
        match self {
            Self::Group => format!("group {key}"),
            Self::Transaction => format!("transactional id {key}"),
        }
    }
}

/// A partition's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leader {
    /// The broker.
    pub broker: i32,
    /// The leader epoch, or -1 if the metadata did not include it.
    pub epoch: i32,
}

/// A handle to a cluster. Clones share the view and the connections.
#[derive(Debug, Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

type Slot = Arc<tokio::sync::Mutex<Line>>;

/// The connection to one address, if there is one.
#[derive(Debug, Default)]
struct Line {
    connection: Option<Connection>,
    refused: Option<(Instant, ClientError)>,
}

#[derive(Debug)]
struct Inner {
    config: ClusterConfig,
    buffers: SocketBuffers,
    connector: Connector,
    view: Mutex<Arc<View>>,
    lines: Mutex<HashMap<(String, Lane), Slot>>,
    refreshing: tokio::sync::Mutex<()>,
    turn: AtomicUsize,
}

impl Cluster {
    /// Tries the bootstrap servers in turn until one responds.
    ///
    /// # Errors
    /// If none does.
    pub async fn connect(config: ClusterConfig) -> Result<Self, ClientError> {
        let cluster = Self::unconnected(config);
        cluster.refresh(Some(&[])).await?;
        Ok(cluster)
    }

    /// Creates a handle without connecting. The first request fetches the metadata.
    pub fn unconnected(config: ClusterConfig) -> Self {
        Self::with_buffers(config, SocketBuffers::default())
    }

    /// Like [`Cluster::unconnected`], with these buffers for every connection.
    pub fn with_buffers(config: ClusterConfig, buffers: SocketBuffers) -> Self {
        Self::secured(config, buffers, Connector::default())
    }

    /// Like [`Cluster::with_buffers`], with TLS or SASL for every connection.
    pub fn secured(config: ClusterConfig, buffers: SocketBuffers, connector: Connector) -> Self {
        let inner = Inner {
            config,
            buffers,
            connector,
            view: Mutex::default(),
            lines: Mutex::default(),
            refreshing: tokio::sync::Mutex::default(),
            turn: AtomicUsize::new(fastrand::usize(..1024)),
        };
        Self { inner: Arc::new(inner) }
    }

    /// The configuration.
    pub fn config(&self) -> &ClusterConfig {
        &self.inner.config
    }

    /// The current view of the cluster.
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.inner.view.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Refreshes the view for the given topics. `None` means all topics, and an empty list means brokers
    /// only.
    ///
    /// Missing topics are not created. Their errors are in the response and do not fail the call.
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn refresh(&self, topics: Option<&[Str]>) -> Result<MetadataResponse, ClientError> {
        self.metadata(topics, false).await
    }

    /// Like [`Cluster::refresh`], but creates missing topics if `create` is set and the brokers allow it.
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn metadata(
        &self,
        topics: Option<&[Str]>,
        create: bool,
    ) -> Result<MetadataResponse, ClientError> {
        let named = |name: &Str| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
        let request = MetadataRequest {
            topics: topics.map(|topics| topics.iter().map(named).collect()),
            allow_auto_topic_creation: create,
            ..Default::default()
        };
        let answer = self.ask(&request).await?;
        let mut view = self.inner.view.lock().unwrap_or_else(PoisonError::into_inner);
        let newer = view.with(&answer, topics.is_none());
        *view = Arc::new(newer);
        Ok(answer)
    }

    /// Returns a topic's metadata, fetching it if it is unknown or stale.
    ///
    /// # Errors
    /// If the topic does not exist, or no broker responds.
    pub async fn topic(&self, name: &Str) -> Result<Topic, ClientError> {
        let max_age = self.inner.config.metadata_max_age;
        if let Some(topic) = self.view().topics.get(name).filter(|topic| topic.asked.elapsed() < max_age) {
            return Ok(topic.clone());
        }
        // One caller refreshes, and the others reuse its result.
        let _turn = self.inner.refreshing.lock().await;
        if let Some(topic) = self.view().topics.get(name).filter(|topic| topic.asked.elapsed() < max_age) {
            return Ok(topic.clone());
        }
        let answer = self.refresh(Some(std::slice::from_ref(name))).await?;
        let code =
            answer.topics.first().map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0, |topic| topic.error_code);
        check("Metadata", || format!("topic {name}"), code, None)?;
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;
        self.view()
            .topics
            .get(name)
            .cloned()
            .ok_or_else(|| ClientError::broker("Metadata", format!("topic {name}"), unknown, None))
    }

    /// Returns a partition's leader, fetching metadata if it is unknown.
    ///
    /// # Errors
    /// LEADER_NOT_AVAILABLE if there is no leader. Otherwise as for [`Cluster::topic`].
    pub async fn leader(&self, of: &TopicPartition) -> Result<Leader, ClientError> {
        if let Some(leader) = self.view().leader(of) {
            return Ok(leader);
        }
        let topic = self.topic(&of.topic).await?;
        let about = || format!("partition {of}");
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0;
        if !topic.partitions.contains_key(&of.partition) {
            return Err(ClientError::broker("Metadata", about(), unknown, None));
        }
        let leaderless = ErrorCode::LEADER_NOT_AVAILABLE.0;
        self.view().leader(of).ok_or_else(|| ClientError::broker("Metadata", about(), leaderless, None))
    }

    /// Returns the connection to a broker.
    ///
    /// # Errors
    /// If the broker is unknown or unreachable.
    pub async fn broker(&self, id: i32, lane: Lane) -> Result<Connection, ClientError> {
        let place = self.view().brokers.get(&id).map(Broker::place);
        let place = match place {
            Some(place) => place,
            None => {
                self.refresh(Some(&[])).await?;
                self.view().brokers.get(&id).map(Broker::place).ok_or_else(|| ClientError::Unreachable {
                    place: format!("broker {id}"),
                    because: "it is not in the cluster's current metadata".to_owned(),
                })?
            }
        };
        self.place(&place, lane).await
    }

    /// Returns the connection to an address, opening one if needed.
    ///
    /// # Errors
    /// If the address is unreachable, or was a moment ago.
    pub async fn place(&self, place: &str, lane: Lane) -> Result<Connection, ClientError> {
        let slot = {
            let mut lines = self.inner.lines.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(lines.entry((place.to_owned(), lane)).or_default())
        };
        let mut line = slot.lock().await;
        if let Some(connection) = line.connection.as_ref().filter(|connection| !connection.is_closed()) {
            return Ok(connection.clone());
        }
        line.connection = None;
        if let Some((when, error)) = &line.refused
            && when.elapsed() < self.inner.config.retry_backoff
        {
            return Err(error.clone());
        }
        match Connection::open_with(
            place,
            &self.inner.config.connection,
            self.inner.buffers,
            &self.inner.connector,
        )
        .await
        {
            Ok(connection) => {
                line.refused = None;
                Ok(line.connection.insert(connection).clone())
            }
            Err(error) => {
                line.refused = Some((Instant::now(), error.clone()));
                Err(error)
            }
        }
    }

    /// Tries each address in turn, known brokers first, until one responds. The request must be safe to send
    /// twice.
    ///
    /// # Errors
    /// The last error, if no address responds.
    pub async fn ask<R: ApiRequest>(&self, request: &R) -> Result<R::Response, ClientError> {
        let mut failed = None;
        for place in self.places() {
            let answered = match self.place(&place, Lane::Ask).await {
                Ok(connection) => connection.ask(request).await,
                Err(error) => Err(error),
            };
            match answered {
                Ok(answer) => return Ok(answer),
                Err(error) => failed = Some(error),
            }
        }
        Err(failed.unwrap_or_else(|| self.nowhere()))
    }

    /// Returns a connection to any broker, for requests that every broker can serve or forward.
    ///
    /// # Errors
    /// If no broker is reachable.
    pub async fn some(&self) -> Result<Connection, ClientError> {
        let mut failed = None;
        for place in self.places() {
            match self.place(&place, Lane::Ask).await {
                Ok(connection) => return Ok(connection),
                Err(error) => failed = Some(error),
            }
        }
        Err(failed.unwrap_or_else(|| self.nowhere()))
    }

    fn nowhere(&self) -> ClientError {
        let place = self.inner.config.bootstrap.join(",");
        ClientError::Unreachable { place, because: "no broker address is known".to_owned() }
    }

    /// The addresses to try, without duplicates: known brokers, rotated on each call, then the bootstrap
    /// servers.
    fn places(&self) -> Vec<String> {
        let view = self.view();
        let mut places: Vec<String> = view.brokers.values().map(Broker::place).collect();
        if !places.is_empty() {
            let turn = self.inner.turn.fetch_add(1, Ordering::Relaxed) % places.len();
            places.rotate_left(turn);
        }
        for place in &self.inner.config.bootstrap {
            if !places.contains(place) {
                places.push(place.clone());
            }
        }
        places
    }

    /// Finds a group's coordinator.
    ///
    /// # Errors
    /// If no broker responds, or with an error code such as COORDINATOR_NOT_AVAILABLE.
    pub async fn coordinator(&self, group: &Str) -> Result<i32, ClientError> {
        self.find_coordinator(KeyType::Group, group).await
    }

    pub(crate) async fn find_coordinator(&self, key_type: KeyType, key: &Str) -> Result<i32, ClientError> {
        let request = FindCoordinatorRequest {
            key: key.clone(),
            key_type: key_type as i8,
            coordinator_keys: vec![key.clone()],
        };
        let answer = self.ask(&request).await?;
        let (node, code, message) = match answer.coordinators.into_iter().next() {
            Some(found) => {
                (Broker::new(found.node_id, found.host, found.port), found.error_code, found.error_message)
            }
            None => (
                Broker::new(answer.node_id, answer.host, answer.port),
                answer.error_code,
                answer.error_message,
            ),
        };
        check("FindCoordinator", || key_type.describe(key), code, message)?;
        let id = node.id;
        let mut view = self.inner.view.lock().unwrap_or_else(PoisonError::into_inner);
        if view.brokers.get(&id).is_none_or(|known| known.place() != node.place()) {
            let mut newer = View::clone(&view);
            newer.brokers.insert(id, node);
            *view = Arc::new(newer);
        }
        Ok(id)
    }

    /// Retries `attempt` after retriable, definite errors until the API timeout expires.
    ///
    /// Before each retry it backs off and refreshes the broker list. If `again` is set, in-doubt errors are
    /// retried too.
    ///
    /// # Errors
    /// The first error that cannot be retried, or [`ClientError::TimedOut`].
    pub async fn retry<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        what: &str,
        again: bool,
        attempt: impl Fn() -> F,
    ) -> Result<T, ClientError> {
        let began = Instant::now();
        let limit = self.inner.config.api_timeout;
        let mut backoff = Backoff::new(&self.inner.config);
        loop {
            let error = match attempt().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if !error.is_retriable() || (error.is_in_doubt() && !again) {
                return Err(error);
            }
            let pause = backoff.next();
            if began.elapsed() + pause >= limit {
                let last = Some(Box::new(error));
                return Err(ClientError::TimedOut { what: what.to_owned(), after: began.elapsed(), last });
            }
            sleep(pause).await;
            // The next attempt may need another broker. If the refresh fails, that attempt reports the error.
            let _ = self.refresh(Some(&[])).await;
        }
    }
}

/// A retry delay that doubles each time, with ±20% jitter (KIP-580).
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    attempt: u32,
}

impl Backoff {
    /// Creates a backoff with the configured delays.
    pub fn new(config: &ClusterConfig) -> Self {
        Self { first: config.retry_backoff, max: config.retry_backoff_max, attempt: 0 }
    }

    /// Returns the next delay.
    #[allow(clippy::should_implement_trait, reason = "it never ends")]
    pub fn next(&mut self) -> Duration {
        let pause = self.first.saturating_mul(1 << self.attempt.min(16)).min(self.max);
        self.attempt += 1;
        pause.mul_f64(0.8 + fastrand::f64() * 0.4)
    }

    /// Resets the delay after a success.
    pub fn reset(&mut self) {
        self.attempt = 0;
    }
}
