//! Node startup: checks the disk, recovers its state and assembles the node.

use std::collections::BTreeMap;

use highwater_core::controller::{self, Controller, Image, MetadataVersion};
use highwater_core::partition::Partition;
use highwater_core::quorum::{self, ElectionState, Membership, Quorum, SnapshotId};
use highwater_core::{Instant, NO_EPOCH, NodeId, Rng, Uuid};
use highwater_log::disk::Disk;
use highwater_log::{DataDirectory, METADATA, PartitionDirectory};
use highwater_quorum::log::{LogSettings, QuorumLog, voter_history};

use crate::broker::{Broker, ELR_FEATURE};
use crate::cleaner::Cleaner;
use crate::config::NodeConfig;
use crate::control::Control;
use crate::foreign;
use crate::lifecycle::Lifecycle;
use crate::message::TopicPartition;
use crate::metadata::Metadata;
use crate::node::{Node, OpenError, Phase, Rules};
use crate::ports::{Fatal, Ports};
use crate::publish::partition_config;
use crate::replica::Replica;
use crate::store::{self, FoundReplica};
use crate::unidentified;

impl From<Fatal> for OpenError {
    fn from(Fatal(message): Fatal) -> Self {
        OpenError { place: "start".to_owned(), message }
    }
}

/// See [`Node::open`]; with `contacts`, [`Node::open_with_contacts`].
pub(crate) fn open<D: Disk>(
    config: NodeConfig,
    contacts: Option<Vec<NodeId>>,
    rules: Rules,
    quorum_rules: quorum::QuorumRules,
    disk: D,
    seed: u64,
    now: Instant,
) -> Result<Node<D>, OpenError> {
    let mut membership = Membership::default();
    membership.never_votes = !config.roles.controller;
    membership.may_be_upgraded = contacts.is_some() && !config.zookeeper;
    membership.contacts = contacts.unwrap_or_default();
    let offers_kraft_version = membership.may_be_upgraded;
    check(&config, &membership)?;
    let disk = highwater_log::disk::QueuedDisk::new(disk);
    let store::Opened { mut directory, previous_broker_epoch, election, latest_snapshot } =
        store::open(&config, &disk)?;
    let mut ports = Ports::new(now, Rng::new(seed));
    let opened =
        open_metadata(&config, membership, quorum_rules, &directory, election, latest_snapshot, &mut ports);
    let (metadata, bootstrap) = match opened {
        Ok(opened) => opened,
        Err(refusal) => return Err(store::give_up(&directory, refusal)),
    };
    let control = config.roles.controller.then(|| {
        let (image, applied) = (metadata.image.clone(), metadata.applied);
        let rng = Rng::new(ports.rng.roll());
        let core = Controller::open(
            controller_config(&config, bootstrap.features),
            rules.controller,
            image,
            applied,
            rng,
            now,
        );
        Control::new(core, config.waiting_requests_max, bootstrap.credentials)
    });
    let broker = if config.roles.broker {
        let sorted = unidentified::sort_out(&mut directory, config.zookeeper, &mut ports)?;
        let replicas =
            open_replicas(&config, rules, &metadata.image, &directory, sorted.identified, &mut ports)?;
        // The checkpoints are as they were at shutdown, so they show a log that was restored from an older copy.
        let mut lacks_records = sorted.lacks_records;
        for log in replicas.values().map(|replica| &replica.log) {
            let (name, end) = (log.directory(), log.view().end());
            let flushed = directory.recorded(name).recovery_point;
            if end < flushed {
                ports.report(format!("{name} ends at offset {end}, but had records up to {flushed}"));
                lacks_records = true;
            }
        }
        // A broker that lacks records must not stay eligible as a leader.
        let previous_broker_epoch = if lacks_records { -1 } else { previous_broker_epoch };
        let incarnation = Uuid(u128::from(ports.rng.roll()) << 64 | u128::from(ports.rng.roll()));
        let lifecycle = Lifecycle::new(&config, incarnation, previous_broker_epoch, &mut ports);
        let mut broker = Broker::new(lifecycle, disk.adopted_directories(), replicas, sorted.waiting);
        broker.note_assignments(config.node_id, &metadata.image);
        broker.offers_kraft_version = offers_kraft_version;
        Some(broker)
    } else {
        None
    };
    let mut node = Node {
        config,
        rules,
        directory,
        ports,
        metadata,
        control,
        broker,
        phase: Phase::Running,
        checkpoint_armed: None,
        retention_armed: None,
        cleaner: Cleaner::default(),
    };
    node.drain_quorum()?;
    node.checkpoint()?;
    node.retain()?;
    Ok(node)
}

/// Rejects an inconsistent configuration.
fn check(config: &NodeConfig, membership: &Membership) -> Result<(), OpenError> {
    let refuse = |place: &str, message: String| Err(OpenError { place: place.to_owned(), message });
    let id = config.node_id.0;
    if id < 0 {
        return refuse("node.id", format!("found {id}, expected 0 or more"));
    }
    if !config.roles.broker && !config.roles.controller {
        return refuse("process.roles", "found none, expected broker, controller or both".to_owned());
    }
    if config.voters.is_empty() && !membership.contacts.is_empty() {
        return Ok(());
    }
    let votes = config.voters.iter().any(|voter| voter.id == config.node_id);
    match (config.roles.controller, votes) {
        (true, false) => refuse(
            "process.roles",
            format!(
                "found controller, but node {id} is not in controller.quorum.voters; add it there, or make the node a broker only"
            ),
        ),
        (false, true) => refuse(
            "process.roles",
            format!(
                "found broker only, but node {id} is in controller.quorum.voters; remove it there, or add the controller role"
            ),
        ),
        _ => Ok(()),
    }
}

/// Returns the metadata, and what a new cluster starts with.
fn open_metadata<D: Disk>(
    config: &NodeConfig,
    mut membership: Membership,
    rules: quorum::QuorumRules,
    directory: &DataDirectory<D>,
    mut election: ElectionState,
    latest: Option<SnapshotId>,
    ports: &mut Ports,
) -> Result<(Metadata<D>, foreign::Bootstrap), OpenError> {
    // Load the snapshot before opening the log, so that a damaged one fails before anything is repaired.
    let loaded = latest.map(|latest| store::load_snapshot(directory.disk(), latest)).transpose()?;
    crate::overwritten::set_records_aside(directory.disk(), ports)?;
    let log = store::open_metadata_log(directory, config, latest, ports)?;
    if config.zookeeper && (latest.is_some() || log.view().end() > 0) {
        let message = "found KRaft metadata, but this broker is configured for ZooKeeper. Set log.dirs to another directory, or restore process.roles";
        return Err(OpenError { place: METADATA.to_owned(), message: message.to_owned() });
    }
    let bootstrap = match config.roles.controller {
        true => foreign::bootstrap(directory.disk(), latest.is_none() && log.view().end() == 0)?,
        false => foreign::Bootstrap::default(),
    };
    let rng = Rng::new(ports.rng.roll());
    let settings = quorum_config(config);
    membership.history = voter_history(directory.disk(), &log, latest).map_err(Fatal::from)?;
    // A static voter is known by its id alone, so its vote moves with the log. Kafka saves no directory with such a vote.
    let me = config.replica_key();
    if membership.history.is_empty()
        && config.voters.contains(&quorum::ReplicaKey { directory: Uuid::ZERO, ..me })
    {
        election.voted = election.voted.map(|voted| if voted.id == me.id { me } else { voted });
    }
    let core =
        Quorum::open_under(settings, membership, rules, election, log.view().clone(), latest, rng, ports.now);
    let core = core.map_err(|error| OpenError { place: METADATA.to_owned(), message: error.to_string() })?;
    let settings = LogSettings {
        fetch_bytes_max: config.quorum_fetch_max_bytes,
        snapshot_part_bytes: config.quorum_snapshot_chunk_bytes,
        snapshot_bytes: config.metadata_snapshot_bytes,
        clock_origin_ms: config.clock_origin_ms,
    };
    let mut metadata = Metadata::new(QuorumLog::new(settings, directory.disk().clone(), core, log));
    metadata.is_complete = !config.zookeeper;
    if let (Some(latest), Some(loaded)) = (latest, loaded) {
        metadata.load(latest, loaded);
    }
    foreign::check(config, &mut metadata, ports)?;
    Ok((metadata, bootstrap))
}

fn open_replicas<D: Disk>(
    config: &NodeConfig,
    rules: Rules,
    image: &Image,
    directory: &DataDirectory<D>,
    partitions: Vec<PartitionDirectory>,
    ports: &mut Ports,
) -> Result<BTreeMap<TopicPartition, Replica<D>>, OpenError> {
    let mut replicas = BTreeMap::new();
    for found in store::open_replicas(directory, partitions, config, image, ports)? {
        let FoundReplica { id, topic, log, high_watermark, settings } = found;
        let core_config = partition_config(config, settings.min_isr, NO_EPOCH.into());
        let core =
            Partition::open(core_config, rules.partition, log.view().clone(), high_watermark, ports.now);
        let mut replica = Replica::new(topic, log, core, settings);
        replica.open_producers(directory.clean_shutdown().is_some(), ports)?;
        replicas.insert(id, replica);
    }
    Ok(replicas)
}

fn quorum_config(config: &NodeConfig) -> quorum::Config {
    quorum::Config {
        me: config.replica_key(),
        // The inactive quorum gets a placeholder voter that is never contacted.
        voters: match config.zookeeper {
            true => {
                vec![quorum::ReplicaKey { id: crate::zookeeper_metadata::ELECTED, directory: Uuid::ZERO }]
            }
            false => config.voters.clone(),
        },
        election_timeout: config.quorum_election_timeout,
        fetch_timeout: config.quorum_fetch_timeout,
        election_backoff_max: config.quorum_election_backoff_max,
        request_timeout: config.quorum_request_timeout,
        retry_backoff: config.quorum_retry_backoff,
        fetch_max_wait_ms: u32::try_from(config.quorum_fetch_wait_max.as_millis()).unwrap_or(u32::MAX),
        first_election_timeout_max: config.quorum_first_election_timeout_max,
        pre_vote: config.quorum_pre_vote,
    }
}

fn controller_config(
    config: &NodeConfig,
    mut bootstrap_features: BTreeMap<String, i16>,
) -> controller::Config {
    bootstrap_features.insert(MetadataVersion::FEATURE.to_owned(), config.metadata_version.0);
    if config.eligible_leader_replicas {
        bootstrap_features.insert(ELR_FEATURE.to_owned(), 1);
    }
    controller::Config {
        cluster: config.cluster_id.clone(),
        session_timeout: config.broker_session_timeout,
        rebalance_interval: config.leader_rebalance_interval,
        default_partitions: config.num_partitions,
        default_replication_factor: config.default_replication_factor,
        min_isr: config.min_insync_replicas,
        unclean_election: config.unclean_leader_election_enable,
        last_known_leader: config.last_known_leader_election,
        records_per_batch_max: config.metadata_records_per_batch_max,
        bootstrap_features,
    }
}
