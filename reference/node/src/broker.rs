//! The broker half of a node: its replicas, and the requests that it sends on their behalf.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use highwater_core::controller::{
    Change, ConfigKey, ControllerRequest, ControllerResponse, MetadataVersion, RegisterBroker,
    TOLERATED_FEATURES,
};
use highwater_core::partition::AlterPartition;
use highwater_core::producer::{self, VerificationGuard};
use highwater_core::{Instant, Offset, Token, Uuid};
use highwater_log::PartitionDirectory;
use highwater_log::disk::Disk;

use crate::config::NodeConfig;
use crate::deletes::Deletes;
use crate::fetcher::Fetchers;
use crate::lifecycle::{Call, Lifecycle};
use crate::message::TopicPartition;
use crate::ports::{Caller, Fatal, Ports};
use crate::produce::Produces;
use crate::reads::Reads;
use crate::replica::{Emitted, Replica};
use crate::sessions::Sessions;
use crate::throttle::Throttles;
use crate::unreplicated::Unreplicated;
use crate::unwritten::Unwritten;
use crate::waiting::WaitingFetches;
use crate::{KRAFT_FEATURE, KRAFT_VERSION};

/// The feature flag for eligible leader replicas (KIP-966).
pub(crate) const ELR_FEATURE: &str = "eligible.leader.replicas.version";

/// A broker.
///
/// - No replica has a role until the broker has applied its own registration. `published` is that
///   registration's broker epoch.
/// - At most one AlterPartition batch is in flight.
#[derive(Debug)]
pub(crate) struct Broker<D: Disk> {
    pub(crate) lifecycle: Lifecycle,
    /// See [`Disk::adopted_directories`].
    adopted_directories: Vec<Uuid>,
    pub(crate) replicas: BTreeMap<TopicPartition, Replica<D>>,
    /// Logs whose topic id is not known yet.
    pub(crate) unidentified: Vec<PartitionDirectory>,
    /// Partitions that it leads in a lower epoch than that of their last record.
    pub(crate) behind: BTreeSet<TopicPartition>,
    pub(crate) fetchers: Fetchers,
    pub(crate) sessions: Sessions,
    pub(crate) waiting: WaitingFetches,
    pub(crate) reads: Reads,
    pub(crate) throttles: Throttles,
    pub(crate) produces: Produces,
    pub(crate) unwritten: Unwritten,
    pub(crate) unreplicated: Unreplicated,
    pub(crate) deletes: Deletes,
    pub(crate) producer_rules: producer::Rules,
    /// The guard of the latest verification.
    pub(crate) last_guard: VerificationGuard,
    /// Waiting fetches, each with a partition that has new data for it.
    pub(crate) woken: VecDeque<(Token, TopicPartition)>,
    /// Waiting fetches that must be answered now, with whatever data there is.
    pub(crate) overdue: Vec<Token>,
    pub(crate) dirty: Dirty,
    /// New partitions whose files are created when their timer fires.
    pub(crate) to_make: BTreeSet<TopicPartition>,
    pub(crate) to_make_armed: Option<Instant>,
    pub(crate) published: Option<i64>,
    /// Whether a log start moved in this step. It is checkpointed before it becomes visible to anyone.
    pub(crate) start_moved: bool,
    /// Whether its driver supports a dynamic voter set, in which case it registers with support for
    /// `kraft.version` 1.
    pub(crate) offers_kraft_version: bool,
    alterations: Alterations,
}

/// The metadata changes that the broker has not acted on yet.
#[derive(Debug, Default)]
pub(crate) struct Dirty {
    /// Everything is dirty, because a snapshot was loaded or nothing has been acted on yet.
    pub(crate) all: bool,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    pub(crate) removed: BTreeSet<Uuid>,
    pub(crate) brokers: bool,
    pub(crate) configs: BTreeSet<ConfigKey>,
}

/// ISR changes on their way to the controller.
#[derive(Debug, Default)]
struct Alterations {
    /// The latest unsent request for each partition.
    pending: BTreeMap<TopicPartition, AlterPartition>,
    /// The batch in flight.
    open: Option<(u64, Vec<(TopicPartition, AlterPartition)>)>,
    number: u64,
}

impl Dirty {
    /// Marks the part of the metadata that a record changed.
    pub(crate) fn note(&mut self, change: Change) {
        match change {
            Change::Partition(topic, partition) => {
                self.partitions.insert(TopicPartition { topic, partition });
            }
            Change::TopicRemoved(topic, _) => {
                self.removed.insert(topic);
            }
            Change::Broker(_) => self.brokers = true,
            Change::Config(key) => {
                self.configs.insert(key);
            }
            Change::Several(changes) => changes.into_iter().for_each(|change| self.note(change)),
            Change::Nothing
            | Change::TopicCreated(_)
            | Change::Controller(_)
            | Change::Feature(_)
            | Change::ProducerIds => {}
        }
    }

    /// Whether anything is dirty.
    pub(crate) fn any(&self) -> bool {
        self.all
            || self.brokers
            || !self.partitions.is_empty()
            || !self.removed.is_empty()
            || !self.configs.is_empty()
    }
}

impl<D: Disk> Broker<D> {
    pub(crate) fn new(
        lifecycle: Lifecycle,
        adopted_directories: Vec<Uuid>,
        replicas: BTreeMap<TopicPartition, Replica<D>>,
        unidentified: Vec<PartitionDirectory>,
    ) -> Self {
        Self {
            lifecycle,
            adopted_directories,
            replicas,
            unidentified,
            behind: BTreeSet::new(),
            fetchers: Fetchers::default(),
            sessions: Sessions::default(),
            waiting: WaitingFetches::default(),
            reads: Reads::default(),
            throttles: Throttles::default(),
            produces: Produces::default(),
            unwritten: Unwritten::default(),
            unreplicated: Unreplicated::default(),
            deletes: Deletes::default(),
            producer_rules: producer::Rules::default(),
            last_guard: VerificationGuard::default(),
            woken: VecDeque::new(),
            overdue: Vec::new(),
            dirty: Dirty { all: true, ..Dirty::default() },
            to_make: BTreeSet::new(),
            to_make_armed: None,
            published: None,
            start_moved: false,
            offers_kraft_version: false,
            alterations: Alterations::default(),
        }
    }

    /// Carries out the effects of a replica's core.
    pub(crate) fn drain(
        &mut self,
        ports: &mut Ports,
        id: TopicPartition,
        incoming: &Bytes,
    ) -> Result<(), Fatal> {
        let Some(replica) = self.replicas.get_mut(&id) else { return Ok(()) };
        let mut emitted = Emitted::default();
        let followed = (&mut self.fetchers, &mut self.sessions);
        replica.drain(id, incoming, followed, ports, &mut emitted)?;
        self.start_moved |= emitted.start_moved;
        self.woken.extend(emitted.woken.into_iter().map(|token| (token, id)));
        for (token, result) in emitted.produced {
            if let Some(response) = self.produces.decide(token, id, result) {
                ports.answer(token, response);
            }
        }
        if let Some(ask) = emitted.alteration {
            self.alterations.pending.insert(id, ask);
        }
        Ok(())
    }

    /// Fires the due timers of a replica's core.
    pub(crate) fn elapse(&mut self, ports: &mut Ports, id: TopicPartition) -> Result<(), Fatal> {
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.armed = None;
            replica.core.elapse(ports.now);
        }
        self.drain(ports, id, &Bytes::new())
    }

    /// Returns the broker's next request to its controller, if any.
    pub(crate) fn next_call(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        applied: Offset,
    ) -> Option<(Caller, ControllerRequest)> {
        if let Some(call) = self.lifecycle.next_call(ports, config, applied, registration) {
            return Some(match call {
                Call::Register(attempt, mut register) => {
                    register.directories.extend(&self.adopted_directories);
                    if self.offers_kraft_version {
                        register.features.insert(KRAFT_FEATURE.to_owned(), (0, KRAFT_VERSION));
                    }
                    (Caller::Register(attempt), ControllerRequest::RegisterBroker(*register))
                }
                Call::Heartbeat(attempt, heartbeat) => {
                    (Caller::Heartbeat(attempt), ControllerRequest::Heartbeat(heartbeat))
                }
            });
        }
        if self.alterations.open.is_some() || self.alterations.pending.is_empty() {
            return None;
        }
        self.alterations.number += 1;
        let number = self.alterations.number;
        let batch: Vec<_> = std::mem::take(&mut self.alterations.pending).into_iter().collect();
        let asks = batch.iter().map(|(id, ask)| (id.topic, id.partition, ask.clone())).collect();
        self.alterations.open = Some((number, batch));
        Some((Caller::AlterPartitions(number), ControllerRequest::AlterPartitions(asks)))
    }

    /// Handles the controller's response to a request from [`Broker::next_call`], or `None` if there will be
    /// none.
    pub(crate) fn controller_answered(
        &mut self,
        ports: &mut Ports,
        caller: Caller,
        response: Option<ControllerResponse>,
    ) -> Result<(), Fatal> {
        match (caller, response) {
            (Caller::Register(attempt), Some(ControllerResponse::RegisterBroker(answer))) => {
                // The registration may have been applied before its response arrives.
                self.dirty.brokers = true;
                self.lifecycle.registered(ports, attempt, answer)
            }
            (Caller::Heartbeat(attempt), Some(ControllerResponse::Heartbeat(answer))) => {
                self.lifecycle.heard(ports, attempt, answer);
                Ok(())
            }
            (Caller::Register(attempt) | Caller::Heartbeat(attempt), _) => {
                self.lifecycle.failed(ports, attempt);
                Ok(())
            }
            (Caller::AlterPartitions(number), response) => self.altered(ports, number, response),
            (Caller::Peer(_) | Caller::Client(_), _) => Ok(()),
        }
    }

    fn altered(
        &mut self,
        ports: &mut Ports,
        number: u64,
        response: Option<ControllerResponse>,
    ) -> Result<(), Fatal> {
        let Some((_, request)) = self.alterations.open.take_if(|(open, _)| *open == number) else {
            return Ok(());
        };
        let mut results = match response {
            Some(ControllerResponse::AlterPartitions(Ok(results))) => results,
            _ => Vec::new(),
        }
        .into_iter();
        for (id, ask) in request {
            let result = results
                .next()
                .filter(|(topic, partition, _)| (*topic, *partition) == (id.topic, id.partition))
                .map(|(_, _, result)| result);
            if let Some(replica) = self.replicas.get_mut(&id) {
                replica.core.altered(ports.now, &ask, result);
                self.drain(ports, id, &Bytes::new())?;
            }
        }
        Ok(())
    }
}

/// Builds a broker's registration, without the fields that identify this incarnation.
fn registration(config: &NodeConfig) -> RegisterBroker {
    let versions = (MetadataVersion::LOWEST.0, MetadataVersion::HIGHEST.0);
    let features = [(MetadataVersion::FEATURE, versions), (ELR_FEATURE, (0, 1))];
    let tolerated = TOLERATED_FEATURES.map(|(name, highest)| (name, (0, highest)));
    RegisterBroker {
        id: config.node_id,
        cluster: config.cluster_id.clone(),
        incarnation: Uuid::ZERO,
        previous_broker_epoch: -1,
        listeners: config.listeners.clone(),
        features: features
            .into_iter()
            .chain(tolerated)
            .map(|(name, levels)| (name.to_owned(), levels))
            .collect(),
        rack: config.rack.clone(),
        directories: vec![config.directory_id],
    }
}
