//! The broker half of a node: its replicas, and what it asks of others for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use highwater_core::controller::{
    Change, ConfigKey, ControllerRequest, ControllerResponse, Image, MetadataVersion, RegisterBroker,
};
use highwater_core::partition::AlterPartition;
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
use crate::replica::{Emitted, Replica};
use crate::sessions::Sessions;
use crate::waiting::WaitingFetches;
use crate::{KRAFT_FEATURE, KRAFT_VERSION};

/// The feature of eligible leader replicas (KIP-966).
pub(crate) const ELR_FEATURE: &str = "eligible.leader.replicas.version";

/// Features that Kafka 4 switches on when it formats a directory, with their highest levels. They only govern requests that this broker
/// refuses at any level, so it can serve a cluster that has them. It does not offer them to a cluster that has not.
const TOLERATED_FEATURES: [(&str, i16); 4] =
    [("group.version", 1), ("share.version", 1), ("streams.version", 1), ("transaction.version", 2)];

/// A broker.
///
/// - No replica has a role before the broker has applied its own registration: `published` is the broker epoch of that.
/// - At most one batch of AlterPartition is open.
#[derive(Debug)]
pub(crate) struct Broker<D: Disk> {
    pub(crate) lifecycle: Lifecycle,
    /// See [`Disk::adopted_directories`].
    adopted_directories: Vec<Uuid>,
    pub(crate) replicas: BTreeMap<TopicPartition, Replica<D>>,
    /// Logs that wait for their topic's id.
    pub(crate) unidentified: Vec<PartitionDirectory>,
    pub(crate) fetchers: Fetchers,
    pub(crate) sessions: Sessions,
    pub(crate) waiting: WaitingFetches,
    pub(crate) produces: Produces,
    pub(crate) deletes: Deletes,
    /// Fetches that wait, and partitions that have something for them.
    pub(crate) woken: VecDeque<(Token, TopicPartition)>,
    /// Fetches that wait and are to be answered, whatever there is.
    pub(crate) overdue: Vec<Token>,
    pub(crate) dirty: Dirty,
    /// Partitions that are new here, and whose files are made when the timer for them runs out.
    pub(crate) to_make: BTreeSet<TopicPartition>,
    pub(crate) to_make_armed: Option<Instant>,
    pub(crate) published: Option<i64>,
    /// A log's start moved in this step. It is checkpointed before anybody hears of it.
    pub(crate) start_moved: bool,
    /// Whether its driver can follow voters that change, so that it registers with support for `kraft.version` 1.
    pub(crate) offers_kraft_version: bool,
    alterations: Alterations,
}

/// What changed in the metadata since the broker last acted upon it.
#[derive(Debug, Default)]
pub(crate) struct Dirty {
    /// All of it: a snapshot was loaded, or nothing was acted upon yet.
    pub(crate) all: bool,
    pub(crate) partitions: BTreeSet<TopicPartition>,
    pub(crate) removed: BTreeSet<Uuid>,
    pub(crate) brokers: bool,
    pub(crate) configs: BTreeSet<ConfigKey>,
}

/// Changes of ISR on their way to the controller.
#[derive(Debug, Default)]
struct Alterations {
    /// Asked for and not sent yet, the newest of each partition.
    pending: BTreeMap<TopicPartition, AlterPartition>,
    /// Sent and not answered.
    open: Option<(u64, Vec<(TopicPartition, AlterPartition)>)>,
    number: u64,
}

impl Dirty {
    /// Notes what a record changed.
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

    /// Whether there is anything.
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
            fetchers: Fetchers::default(),
            sessions: Sessions::default(),
            waiting: WaitingFetches::default(),
            produces: Produces::default(),
            deletes: Deletes::default(),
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

    /// Carries out what a replica's core wants.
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

    /// What a replica's core has due is done.
    pub(crate) fn elapse(&mut self, ports: &mut Ports, id: TopicPartition) -> Result<(), Fatal> {
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.armed = None;
            replica.core.elapse(ports.now);
        }
        self.drain(ports, id, &Bytes::new())
    }

    /// What the broker has to ask of its controller now, if anything.
    pub(crate) fn next_call(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        applied: Offset,
    ) -> Option<(Caller, ControllerRequest)> {
        if let Some(call) = self.lifecycle.next_call(ports, config, applied, registration) {
            return Some(match call {
                Call::Register(attempt, mut register) => {
                    register.directories.extend(&self.adopted_directories);
                    for (name, highest) in TOLERATED_FEATURES {
                        if image.features().contains_key(name) {
                            register.features.insert(name.to_owned(), (0, highest));
                        }
                    }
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

    /// The controller has answered what [`Broker::next_call`] asked, or will not.
    pub(crate) fn controller_answered(
        &mut self,
        ports: &mut Ports,
        caller: Caller,
        response: Option<ControllerResponse>,
    ) -> Result<(), Fatal> {
        match (caller, response) {
            (Caller::Register(attempt), Some(ControllerResponse::RegisterBroker(answer))) => {
                // The registration may have been applied before it is answered.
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
        let Some((_, asked)) = self.alterations.open.take_if(|(open, _)| *open == number) else {
            return Ok(());
        };
        let mut results = match response {
            Some(ControllerResponse::AlterPartitions(Ok(results))) => results,
            _ => Vec::new(),
        }
        .into_iter();
        for (id, ask) in asked {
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

/// What a registration says of a broker apart from the identity of this start.
fn registration(config: &NodeConfig) -> RegisterBroker {
    let versions = (MetadataVersion::LOWEST.0, MetadataVersion::HIGHEST.0);
    let features = [(MetadataVersion::FEATURE, versions), (ELR_FEATURE, (0, 1))];
    RegisterBroker {
        id: config.node_id,
        cluster: config.cluster_id.clone(),
        incarnation: Uuid::ZERO,
        previous_broker_epoch: -1,
        listeners: config.listeners.clone(),
        features: features.map(|(name, levels)| (name.to_owned(), levels)).into(),
        rack: config.rack.clone(),
        directories: vec![config.directory_id],
    }
}
