//! Runs the real controller one decision at a time.
//!
//! A controller uses log offsets as broker epochs and tracks sessions by time, so no two of its states would
//! ever be equal. Its decisions depend only on its image, though. A [`Register`] therefore holds the part of
//! the image that covers this partition and its brokers. For each decision, a newly elected controller starts
//! with an image built from the register, handles one request and has its records committed immediately. The
//! next register is read from the resulting image. A register numbers broker epochs from 1, which is safe
//! because the controller only compares them for equality.

use std::collections::BTreeMap;

use highwater_core::controller::{
    Config, Controller, ControllerRequest, ControllerResponse, Effect, ElectionKind, FeatureLevelRecord,
    Heartbeat, Image, MetadataRecord, MetadataVersion, NO_LEADER, PartitionRecord, RegisterBroker,
    RegisterBrokerRecord, Rules, Timer, TopicRecord,
};
use highwater_core::partition::{AlterPartition, AlterPartitionResult, LeaderRecovery, PartitionState};
use highwater_core::{Extent, Offset, Rng, Uuid};

use crate::numbering::{NOW, id_of};

/// The partition's topic.
const TOPIC: Uuid = Uuid(0x7001);
/// KIP-966's feature.
const ELIGIBLE_LEADER_REPLICAS: &str = "eligible.leader.replicas.version";
/// Start offset of a controller's epoch. It is above every broker epoch in a register.
const START: Offset = 1000;

/// The controllers' decisions so far about one partition and its brokers.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Register {
    pub(crate) partition: PartitionState,
    /// Brokers by index.
    pub(crate) brokers: Vec<RegistrationState>,
    /// The partition epoch at which the current leader epoch began.
    pub(crate) since: i32,
}

/// A broker's registration state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct RegistrationState {
    /// The broker epoch, starting at 1.
    pub(crate) epoch: u8,
    /// Whether the broker is fenced.
    pub(crate) fenced: bool,
}

/// An input to the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Request<'a> {
    /// The session of the broker with this index has expired.
    Expire(u8),
    /// A heartbeat.
    Heartbeat(u8),
    /// A broker registers.
    Register {
        /// The broker's index.
        broker: u8,
        /// Whether it was shut down cleanly.
        clean: bool,
    },
    /// Elect the preferred replica.
    Prefer,
    /// A leader requests an ISR change.
    Alter(&'a AlterPartition),
}

impl Request<'_> {
    /// Returns a small, unique, non-zero id for the request, or `None` if it comes from a message.
    pub(crate) fn number(self) -> Option<u64> {
        Some(match self {
            Self::Prefer => 1,
            Self::Expire(broker) => 0x10 + u64::from(broker),
            Self::Heartbeat(broker) => 0x20 + u64::from(broker),
            Self::Register { broker, clean } => 0x30 + u64::from(clean) * 0x10 + u64::from(broker),
            Self::Alter(_) => return None,
        })
    }
}

/// The outcome of a decision.
#[derive(Debug)]
pub(crate) struct Decided {
    pub(crate) register: Register,
    /// The response to a leader's AlterPartition request.
    pub(crate) altered: Option<AlterPartitionResult>,
    /// Whether the request was accepted, for requests that can be rejected.
    pub(crate) accepted: bool,
}

/// Settings shared by every controller in a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ControllerConfig {
    pub(crate) replicas: u8,
    pub(crate) min_isr: u8,
    pub(crate) last_known_leader: bool,
    pub(crate) rules: Rules,
}

impl ControllerConfig {
    /// Returns the model's initial state: the first replica leads and all replicas are in the ISR.
    pub(crate) fn first(&self) -> Register {
        let all: Vec<_> = (0..self.replicas).map(id_of).collect();
        Register {
            partition: PartitionState {
                replicas: all.clone(),
                isr: all,
                elr: Vec::new(),
                last_known_elr: Vec::new(),
                leader: Some(id_of(0)),
                leader_epoch: 0,
                partition_epoch: 0,
                recovery: LeaderRecovery::Recovered,
            },
            brokers: vec![RegistrationState { epoch: 1, fenced: false }; self.replicas.into()],
            since: 0,
        }
    }

    /// Starts a controller from `register` and returns its decision on `request`.
    pub(crate) fn decide(&self, register: &Register, request: Request<'_>) -> Decided {
        let image = image(register);
        let mut controller = Controller::open(self.config(), self.rules, image, START, Rng::new(0), NOW);
        controller.lead(NOW, 1, START);
        assert!(controller.poll().is_none(), "what its predecessor left needs nothing: {register:?}");
        let handled = match request {
            Request::Expire(broker) => {
                controller.expire(NOW, Timer::Session(id_of(broker)));
                None
            }
            Request::Heartbeat(broker) => Some(ControllerRequest::Heartbeat(Heartbeat {
                id: id_of(broker),
                broker_epoch: register.brokers[usize::from(broker)].epoch.into(),
                metadata_offset: START,
                want_fence: false,
                want_shut_down: false,
            })),
            Request::Register { broker, clean } => {
                let previous = register.brokers[usize::from(broker)].epoch;
                Some(ControllerRequest::RegisterBroker(registration(broker, previous, clean)))
            }
            Request::Prefer => {
                Some(ControllerRequest::ElectLeaders { kind: ElectionKind::Preferred, partitions: None })
            }
            Request::Alter(requested) => {
                Some(ControllerRequest::AlterPartitions(vec![(TOPIC, 0, requested.clone())]))
            }
        };
        if let Some(handled) = handled {
            controller.handle(NOW, 0, handled);
        }
        let response = commit(&mut controller);
        let register = read(controller.image(), register);
        let (accepted, altered) = match response {
            Some(ControllerResponse::Heartbeat(result)) => (result.is_ok(), None),
            Some(ControllerResponse::RegisterBroker(result)) => (result.is_ok(), None),
            Some(ControllerResponse::AlterPartitions(results)) => {
                let (_, _, result) =
                    results.expect("it is active").pop().expect("each request has a response");
                let result = result.map(sorted);
                (result.is_ok(), Some(result))
            }
            Some(_) | None => {
                assert!(
                    matches!(request, Request::Expire(_) | Request::Prefer),
                    "each request has a response"
                );
                (true, None)
            }
        };
        Decided { register, altered, accepted }
    }

    fn config(&self) -> Config {
        Config {
            cluster: String::new(),
            session_timeout: std::time::Duration::from_secs(9),
            rebalance_interval: None,
            default_partitions: 1,
            default_replication_factor: self.replicas.into(),
            min_isr: self.min_isr.into(),
            unclean_election: false,
            last_known_leader: self.last_known_leader,
            records_per_batch_max: 100,
            bootstrap_features: BTreeMap::new(),
        }
    }
}

/// Builds the image that corresponds to `register`.
fn image(register: &Register) -> Image {
    let mut image = Image::default();
    let mut apply = |record: MetadataRecord| {
        image.apply(&record).expect("a register is what a controller has decided");
    };
    let version = MetadataVersion::HIGHEST.0;
    apply(FeatureLevelRecord { name: MetadataVersion::FEATURE.into(), level: version }.into());
    apply(FeatureLevelRecord { name: ELIGIBLE_LEADER_REPLICAS.into(), level: 1 }.into());
    for (index, broker) in (0..).zip(&register.brokers) {
        let record = RegisterBrokerRecord {
            broker: id_of(index),
            is_migrating: false,
            incarnation: incarnation(index, broker.epoch),
            broker_epoch: broker.epoch.into(),
            endpoints: Vec::new(),
            features: Vec::new(),
            rack: None,
            fenced: broker.fenced,
            in_controlled_shutdown: false,
            directories: vec![directory(index)],
            cordoned_directories: None,
        };
        apply(record.into());
    }
    apply(TopicRecord { name: "topic".into(), topic: TOPIC }.into());
    let state = &register.partition;
    let record = PartitionRecord {
        partition: 0,
        topic: TOPIC,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        removing: Vec::new(),
        adding: Vec::new(),
        leader: state.leader.map_or(NO_LEADER, |leader| leader.0),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        directories: (0..).zip(&state.replicas).map(|(index, _)| directory(index)).collect(),
        recovery: state.recovery as i8,
        elr: Some(state.elr.clone()),
        last_known_elr: Some(state.last_known_elr.clone()),
    };
    apply(record.into());
    image
}

/// Builds a broker's registration request.
fn registration(broker: u8, previous: u8, clean: bool) -> RegisterBroker {
    let features = [
        (MetadataVersion::FEATURE, (MetadataVersion::LOWEST.0, MetadataVersion::HIGHEST.0)),
        (ELIGIBLE_LEADER_REPLICAS, (0, 1)),
    ];
    RegisterBroker {
        id: id_of(broker),
        cluster: String::new(),
        incarnation: incarnation(broker, previous + 1),
        previous_broker_epoch: if clean { previous.into() } else { -1 },
        listeners: Vec::new(),
        features: features.into_iter().map(|(name, levels)| (name.into(), levels)).collect(),
        rack: None,
        directories: vec![directory(broker)],
    }
}

fn incarnation(broker: u8, epoch: u8) -> Uuid {
    Uuid(0x1_0000 + u128::from(broker) * 0x100 + u128::from(epoch))
}

fn directory(broker: u8) -> Uuid {
    Uuid(0x2_0000 + u128::from(broker))
}

/// Immediately commits the controller's records and returns its response.
fn commit(controller: &mut Controller) -> Option<ControllerResponse> {
    let mut end = START + 1;
    let mut answer = None;
    // A request that changes nothing is answered once the start of the epoch is committed.
    controller.committed(NOW, end);
    while let Some(effect) = controller.poll() {
        match effect {
            Effect::Append { epoch, records, .. } => {
                let base = end;
                end += records.len() as Offset;
                controller.appended(Extent { epoch, base, end });
                controller.committed(NOW, end);
            }
            Effect::Reply { response, .. } => answer = Some(response),
        }
    }
    answer
}

/// Reads a register from `image`, continuing the broker epoch numbering of `before`.
fn read(image: &Image, before: &Register) -> Register {
    let partition = sorted(image.partition(TOPIC, 0).expect("nobody deletes it").clone());
    let status = |(index, before): (u8, &RegistrationState)| {
        let broker = image.broker(id_of(index)).expect("nobody forgets it");
        let same = broker.epoch == i64::from(before.epoch);
        RegistrationState { epoch: before.epoch + u8::from(!same), fenced: broker.fenced }
    };
    let same = partition.leader_epoch == before.partition.leader_epoch;
    let since = if same { before.since } else { partition.partition_epoch };
    Register { partition, brokers: (0..).zip(&before.brokers).map(status).collect(), since }
}

/// Sorts the ISR, whose order is irrelevant.
fn sorted(mut partition: PartitionState) -> PartitionState {
    partition.isr.sort_unstable();
    partition
}
