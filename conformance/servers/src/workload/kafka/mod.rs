//! The clients of Kafka's protocol.
//!
//! They do not use `highwater-client`'s producer and consumer, which hide retries and errors. Each request is an operation.

mod admin;
mod authorizer;
mod batches;
mod client;
mod commits;
mod consumer_members;
mod corruption;
mod dedicated_controllers;
mod ending;
mod epochs;
mod errors;
mod flushed_topics;
mod hanging;
mod internal_replicas;
mod isr_changes;
mod joins;
mod last_settings;
mod listings;
mod lookups;
mod members;
mod minority;
mod opposite_defaults;
mod other_settings;
mod peers;
mod pipelines;
mod polls;
mod power_losses;
mod producers;
mod quorum;
mod read_committed;
mod readers;
mod reassignments;
mod reconfiguration;
mod response_partitions;
mod responses;
mod retention;
mod scripts;
mod sessions;
mod settings;
mod settling;
mod shutdown;
mod stale_high_watermarks;
mod stalled_connections;
mod stalled_forwarding;
mod stalled_recovery;
mod strict_offsets;
mod support;
mod timed_flushes;
mod topic_settings;
mod topics;
mod transactions;
mod transform;
mod txn_producer;
mod unregistration;
mod view;
mod voters;
mod whole_logs;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::kafka::{Membership, Op};
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_proxy::Messages;
use highwater_wire::{Str, Uuid};
use tokio::sync::{Notify, Semaphore};
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::message_rules::Cause;
use super::recorder::lock;
use super::schedule::STALLED;
use super::{Completed, Context, Nemesis, Reason, Stop, Workload};
use client::Client;
use settings::{
    AUTO_CREATION, CLASSIC_GROUP_SIZE, CONSUMER_SESSION, EXPIRY_INTERVAL, FETCH_BYTES, GROUP_SIZE, PAGE_SIZE,
    PARTITIONS, RACK, REPLICAS, REQUEST_BYTES, RETENTION_INTERVAL, RETENTION_MINUTES, ROLL, SESSION_SLOTS,
    TRANSACTION_REPLICAS, UNCLEAN_INTERVAL,
};
use support::Support;
use topics::{Partition, Policy};
use view::{OFFSETS_TOPIC, View};

/// How many classic groups there are, and members in each.
const GROUPS: usize = 2;
const MEMBERS: usize = 3;

/// The size limit of groups. Crashed members count until their sessions end, and must not fill one.
const MEMBERS_MAX: usize = 40;

/// The number of one more group, whose only member does little but send heartbeats.
const IDLE_GROUP: usize = GROUPS + 1;

/// The numbers of the group with the consumer protocol, of the one with both protocols, and of the transform's.
const CONSUMER_GROUP: usize = IDLE_GROUP + 1;
const MIXED_GROUP: usize = IDLE_GROUP + 2;
const TRANSFORM_GROUP: usize = IDLE_GROUP + 3;

/// How many groups without members commit offsets.
const STANDALONE_GROUPS: usize = 3;

const CREATIONS_MAX: usize = 16;

const LOST_CONTROLLERS: &str = "lost-controllers";
const PENDING_SHRINK: &str = "pending-shrink";
const STALLED_CONNECTION: &str = "stalled-connection";
const STALLED_RECOVERY: &str = "stalled-recovery";
const UNCONFIRMED_EXPANSION: &str = "unconfirmed-expansion";

/// What the clients know together.
#[derive(Debug)]
struct Shared {
    context: Context<Op>,
    view: Mutex<View>,
    /// For each topic name that was used more than once, the ids that it had.
    incarnations: Mutex<BTreeMap<String, Vec<Uuid>>>,
    /// The generation and the assignment of each group member that has one.
    assignments: Mutex<BTreeMap<String, (i32, Vec<String>)>>,
    /// By producer id.
    transactional_ids: Mutex<BTreeMap<i64, Str>>,
    /// The members that are to leave their groups for good.
    leaving: Mutex<Vec<String>>,
    /// Set after the faults. From then on group members neither leave nor fall silent, and no transaction begins.
    is_ending: AtomicBool,
    /// Set when the last member of [`CONSUMER_GROUP`] is to subscribe to the idle topic too.
    adds_topic: AtomicBool,
    /// See [`strict_offsets`].
    has_strict_offsets: AtomicBool,
    /// See [`opposite_defaults`].
    has_opposite_defaults: AtomicBool,
    /// Until then, topics come and go quickly, and each write to a new one rolls its log.
    churns_until: Mutex<Instant>,
    /// Whether [`pipelines`] has reported a violation.
    has_reordered: AtomicBool,
    support: OnceLock<Support>,
    aged: OnceLock<last_settings::Aged>,
    unexpected: Mutex<errors::Unexpected>,
    invalid: Mutex<responses::Reported>,
    /// Notified when a sequence of faults begins, and after the last.
    faults: Notify,
    /// Notified when a broker has told a client that a coordinator is loading.
    loads: BTreeMap<Node, Notify>,
    /// The proxies, if the nodes have any.
    messages: Option<Messages>,
    /// Limits how many topics the scripts create at once. Hundreds would stall a broker until it is fenced.
    creations: Semaphore,
}

impl Shared {
    fn support(&self) -> Support {
        self.support.get().copied().unwrap_or_default()
    }

    fn is_churning(&self) -> bool {
        Instant::now() < *lock(&self.churns_until)
    }

    fn is_ending(&self) -> bool {
        self.is_ending.load(Relaxed)
    }
}

pub(super) struct Kafka {
    shared: Arc<Shared>,
    partitions: Arc<[Partition]>,
    rng: Rng,
    /// The clients that write, and those that only read.
    writers: BTreeMap<String, AbortHandle>,
    readers: BTreeMap<String, AbortHandle>,
    /// The partitions' ends at an earlier time.
    ends: Mutex<(Instant, Vec<i64>)>,
    /// When a follower may lose power again.
    next_power_loss: Mutex<Instant>,
    movable: Vec<reassignments::Movable>,
}

impl Kafka {
    fn client(&self, name: &str) -> Client {
        Client::new(name, &self.shared, Rng::with_seed(self.rng.get_seed()))
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        name: String,
        is_writer: bool,
        run: impl FnOnce(Client) -> F,
    ) {
        let task =
            self.shared.context.statuses.spawn(&name, run(Client::new(&name, &self.shared, self.rng.fork())));
        if is_writer { &mut self.writers } else { &mut self.readers }.insert(name, task);
    }

    /// A coordinator removes an empty group without offsets, whose generations then begin again.
    async fn commit_first_offsets(&self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let mut client = self.client("setup");
        for group in 1..=TRANSFORM_GROUP {
            // The transform's input starts without offsets.
            let place = if group == TRANSFORM_GROUP { self.partitions.len() - 1 } else { 0 };
            let from = Membership { group: members::group_name(&client, group), ..Membership::default() };
            let commit = async || {
                let committed =
                    commits::commit_at_coordinator(&mut client, &from, &self.partitions[place..=place]);
                client::decided(committed.await).map(drop)
            };
            nemesis.until(&format!("a commit in {}", from.group), commit).await?;
        }
        Ok(())
    }

    fn spawn_clients(&mut self) {
        let all = Arc::clone(&self.partitions);
        for (name, partition) in idempotent_producers(&all) {
            self.spawn(name, true, |client| producers::idempotent(client, partition.clone()));
        }
        for node in self.shared.context.nodes() {
            self.spawn(format!("writer-{node}"), true, |client| {
                producers::plain(client, node, Arc::clone(&all))
            });
            self.spawn(format!("reader-{node}"), false, |client| {
                sessions::follow(client, node, Arc::clone(&all))
            });
            self.spawn(format!("lookup-{node}"), false, |client| {
                lookups::watch_ends(client, node, Arc::clone(&all))
            });
        }
        self.spawn("seeker".to_owned(), false, |client| readers::seek(client, Arc::clone(&all)));
        self.spawn("deleter".to_owned(), true, |client| lookups::delete_records(client, Arc::clone(&all)));
        self.spawn("admin-1".to_owned(), true, |client| admin::run(client, false));
        self.spawn("admin-2".to_owned(), true, |client| admin::run(client, true));
        let subscribed: Arc<[Partition]> =
            all.iter().filter(|partition| partition.topic == all[0].topic).cloned().collect();
        for (group, number) in (1..=GROUPS).flat_map(|group| (1..=MEMBERS).map(move |number| (group, number)))
        {
            let is_static = (group, number) == (GROUPS, 1);
            self.spawn(members::name(group, number), true, |client| {
                members::run(client, group, is_static, Arc::clone(&subscribed))
            });
        }
        self.spawn("idler".to_owned(), true, |client| members::idle(client, Arc::clone(&subscribed)));
        for group in 1..=STANDALONE_GROUPS {
            self.spawn(commits::committer(group), true, |client| {
                commits::standalone(client, group, Arc::clone(&subscribed))
            });
        }
        for node in self.shared.context.nodes() {
            self.spawn(format!("offsets-{node}"), false, |client| {
                commits::watch(client, node, Arc::clone(&subscribed))
            });
        }
        self.spawn_optional_clients(&subscribed);
    }

    /// The clients of transactions and of the consumer protocol.
    fn spawn_optional_clients(&mut self, subscribed: &Arc<[Partition]>) {
        let (support, all) = (self.shared.support(), Arc::clone(&self.partitions));
        for number in (1..=transactions::PRODUCERS).filter(|_| support.transactions) {
            self.spawn(transactions::name(number), true, |client| {
                transactions::run(client, number, Arc::clone(&all), Arc::clone(subscribed))
            });
        }
        if support.transactions && !self.shared.context.is_shared {
            self.spawn(hanging::NAME.to_owned(), false, |client| hanging::run(client, Arc::clone(&all)));
        }
        for group in [CONSUMER_GROUP, MIXED_GROUP].into_iter().filter(|_| support.consumer_protocol) {
            for number in 1..=MEMBERS {
                let (name, partitions) = (members::name(group, number), Arc::clone(subscribed));
                match group == MIXED_GROUP && number > 1 {
                    true => self.spawn(name, true, |client| members::run(client, group, false, partitions)),
                    false => self.spawn(name, true, |client| {
                        consumer_members::run(client, (group, number), partitions, None)
                    }),
                }
            }
        }
        let Some(output) = all.iter().find(|one| one.is_output() && support.transactional_offsets) else {
            return;
        };
        let is_classic = !support.consumer_protocol || self.rng.bool();
        for (group, number) in [(TRANSFORM_GROUP, 1), (TRANSFORM_GROUP, 2)] {
            let (name, partitions, output) =
                (members::name(group, number), Arc::clone(subscribed), output.clone());
            match is_classic {
                true => {
                    self.spawn(name, true, |client| members::transform(client, group, partitions, output))
                }
                false => self.spawn(name, true, |client| {
                    consumer_members::run(client, (group, number), partitions, Some(output))
                }),
            }
        }
    }
}

/// Their names, each with its partition.
fn idempotent_producers(all: &[Partition]) -> impl Iterator<Item = (String, &Partition)> {
    let names = (1..).map(|number| format!("producer-{number}"));
    names.zip(all.iter().filter(|partition| partition.policy != Policy::Unclean && !partition.is_idle()))
}

impl Workload for Kafka {
    type Op = Op;

    const CLUSTERS_PER_CORE: usize = 3;
    const SIMULATED_CLUSTERS: u32 = 3;

    const MESSAGE_FAULTS: &[(&str, Cause)] = &[
        // Replication stalls while the controller hears everyone, so leaders shrink their ISRs.
        (Self::UNHEARD_FOLLOWER, Cause::Always),
        ("hold all Fetch response from LEADER_NODE to nodes topic!=__cluster_metadata", Cause::Always),
        (
            "hold Fetch response from LEADER_NODE to nodes topic!=__cluster_metadata records=yes",
            Cause::Always,
        ),
        ("drop next 3 Fetch response to nodes records=yes", Cause::Always),
        ("copy Fetch request from FOLLOWER_NODE topic!=__cluster_metadata", Cause::Always),
        (
            "error FETCH_SESSION_ID_NOT_FOUND next 2 Fetch request from FOLLOWER_NODE topic!=__cluster_metadata",
            Cause::Always,
        ),
        // A broker acts on old metadata, or is fenced while it works.
        ("hold all Fetch response to LEADER_NODE topic=__cluster_metadata", Cause::RemoteController),
        ("hold all BrokerHeartbeat request from LEADER_NODE", Cause::RemoteController),
        ("hold all AlterPartition request", Cause::Rejoin),
        ("hold all AlterPartition response", Cause::Rejoin),
        ("drop next 2 AlterPartition request", Cause::Rejoin),
        ("drop next 2 AlterPartition response", Cause::Rejoin),
        ("copy next 3 AlterPartition request", Cause::Rejoin),
        // A transaction is decided and not complete, or ends between a write's verification and its append.
        ("hold all WriteTxnMarkers request", Cause::Transactions),
        ("drop next 3 WriteTxnMarkers request", Cause::Transactions),
        ("drop next 3 WriteTxnMarkers response", Cause::Transactions),
        ("hold all AddPartitionsToTxn response", Cause::Transactions),
        ("hold next 2 Vote response pre-vote=no", Cause::Failover),
        ("copy next 4 Vote request pre-vote=no", Cause::Failover),
        ("hold next 2 BeginQuorumEpoch request", Cause::Failover),
    ];

    const RESETS: &[&str] = &[
        "ApiVersions response to nodes",
        "Vote request pre-vote=yes",
        "Vote response pre-vote=no",
        "BeginQuorumEpoch request",
        "EndQuorumEpoch request",
        "FetchSnapshot response",
        "Fetch response to nodes topic=__cluster_metadata diverging=yes",
        "Fetch response to nodes topic!=__cluster_metadata diverging=yes",
        "ListOffsets,OffsetForLeaderEpoch response to nodes",
        "BrokerRegistration request",
        "BrokerRegistration response",
        "BrokerHeartbeat request shut-down=yes",
        "BrokerHeartbeat response shut-down=yes",
        "AlterPartition request",
        "AlterPartition response",
        "LeaderAndIsr response",
        "AllocateProducerIds response",
        "Envelope request from nodes",
        "AddPartitionsToTxn response to nodes",
        "WriteTxnMarkers request from nodes",
    ];

    const OWN_SEQUENCES: &[(&str, usize)] = &[
        (LOST_CONTROLLERS, 2),
        (PENDING_SHRINK, 1),
        (STALLED_CONNECTION, 1),
        (STALLED_RECOVERY, 1),
        (UNCONFIRMED_EXPANSION, 2),
    ];

    const SURVIVES_KILL_WHILE_JOINING: bool = true;

    const SLOW_REPLICATION: &str = "delay 80ms all Fetch response to nodes";
    const STALLED_FOLLOWER: &str = "hold all Fetch response to FOLLOWER_NODE topic!=__cluster_metadata";
    const UNHEARD_FOLLOWER: &str = "hold all Fetch request from FOLLOWER_NODE topic!=__cluster_metadata";

    /// Brokers with KIP-966 take defaults for the whole cluster, which can overrule it.
    const SETTINGS_THAT_NEED: &[(&str, Capability)] =
        &[(topics::UNCLEAN_ELECTION, Capability::EligibleLeaders)];

    fn settings(rng: &mut Rng, nodes: usize, seed: u64) -> Vec<(&'static str, String)> {
        settings::draw(rng, nodes, seed)
    }

    async fn start(context: Context<Op>, rng: Rng, nemesis: &mut Nemesis<'_, Op>) -> Result<Self, Stop> {
        let shared = Shared {
            loads: context.nodes().into_iter().map(|node| (node, Notify::new())).collect(),
            messages: nemesis.messages(),
            context,
            view: Mutex::default(),
            incarnations: Mutex::default(),
            assignments: Mutex::default(),
            transactional_ids: Mutex::default(),
            leaving: Mutex::default(),
            is_ending: AtomicBool::new(false),
            adds_topic: AtomicBool::new(false),
            has_strict_offsets: AtomicBool::new(false),
            has_opposite_defaults: AtomicBool::new(false),
            churns_until: Instant::now().into(),
            has_reordered: AtomicBool::new(false),
            support: OnceLock::new(),
            aged: OnceLock::new(),
            unexpected: Mutex::default(),
            invalid: Mutex::default(),
            faults: Notify::new(),
            creations: Semaphore::new(CREATIONS_MAX),
        };
        let mut kafka = Self {
            shared: Arc::new(shared),
            partitions: Arc::new([]),
            rng,
            writers: BTreeMap::new(),
            readers: BTreeMap::new(),
            ends: Mutex::new((Instant::now(), Vec::new())),
            next_power_loss: Mutex::new(Instant::now()),
            movable: Vec::new(),
        };
        for node in kafka.shared.context.nodes() {
            kafka.spawn(format!("metadata-{node}"), false, |client| view::poll(client, node));
        }
        kafka.spawn("quorum".to_owned(), false, view::poll_controller);
        power_losses::of_all_nodes(&kafka, nemesis).await?;
        kafka.partitions = topics::create(&mut kafka.client("admin"), nemesis).await?.into();
        nemesis.until("the new topics", async || kafka.health().await).await?;
        if kafka.shared.context.settings.contains_key(EXPIRY_INTERVAL) {
            kafka.commit_first_offsets(nemesis).await?;
        }
        let support = support::find(&mut kafka.client("init"), nemesis, &kafka.partitions).await?;
        kafka.shared.support.get_or_init(|| support);
        last_settings::begin(&kafka).await;
        opposite_defaults::begin(&mut kafka, nemesis).await?;
        if let Some(messages) = nemesis.messages().filter(|_| support.eligible_leaders) {
            messages.expect_eligible_leaders();
        }
        // The faults on the coordinators' topics pass over one that the view lacks.
        view::refresh(&kafka.shared).await;
        internal_replicas::check(&kafka)?;
        listings::start(&mut kafka, nemesis).await?;
        kafka.spawn_clients();
        epochs::start(&mut kafka);
        reassignments::start(&mut kafka).await;
        strict_offsets::begin(&kafka).await;
        Ok(kafka)
    }

    fn leaders(&self) -> BTreeMap<String, Node> {
        lock(&self.shared.view).leaders(&self.partitions)
    }

    async fn health(&self) -> Result<(), String> {
        if !self.shared.context.has_dedicated_controllers() {
            return view::health(&self.shared).await;
        }
        let (of_brokers, of_controllers) = tokio::join!(biased; view::health(&self.shared), dedicated_controllers::health(self.client("health")));
        of_brokers.and(of_controllers)
    }

    /// Transactions are left out: a marker for a paused node waits for `request.timeout.ms`.
    fn served_without(&self, lost: Node) -> Vec<String> {
        let view = lock(&self.shared.view);
        let producers = idempotent_producers(&self.partitions)
            .filter(|(_, partition)| view.survives(&partition.topic, partition.index, lost));
        let has_coordinators = view.topic(OFFSETS_TOPIC).is_some_and(|topic| {
            topic.partitions.keys().all(|index| view.survives(OFFSETS_TOPIC, *index, lost))
        });
        let can_commit = has_coordinators && !self.shared.has_strict_offsets.load(Relaxed);
        let committers = (1..=STANDALONE_GROUPS).filter(|_| can_commit).map(commits::committer);
        producers.map(|(name, _)| name).chain(committers).collect()
    }

    /// Only an unrelated feature tells of a release with Check Quorum.
    async fn is_still_controller(&self, node: Node) -> bool {
        self.shared.support().version_2 && view::names_itself(&mut self.client("quorum"), node).await
    }

    async fn write_metadata(&self, node: Node) {
        let context = &self.shared.context;
        let request =
            admin::metadata_records(&format!("{}tail", context.prefix), 120, context.recorder.now() / 1000);
        if self.shared.support().consumer_protocol {
            // Without a quorum there is no response to wait for.
            drop(self.client("admin").ask(node, request, i16::MAX, client::TIMEOUT / 10).await);
        }
    }

    fn time_of_later_faults(&self) -> Duration {
        let context = &self.shared.context;
        if context.has_voter_changes && context.voters >= 3 { voters::TIME } else { Duration::ZERO }
    }

    async fn inject_own_faults(&self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let completed = quorum::skip_epoch(self, nemesis).await?;
        self.shared.context.statuses.record_sequence("skipped-epoch", completed.err());
        shutdown::run(self, nemesis).await
    }

    fn can_play(name: &str, nemesis: &Nemesis<'_, Op>) -> Completed {
        let can_kill = nemesis.can(Capability::Processes);
        let (has_all, need) = match name {
            LOST_CONTROLLERS => (
                can_kill && !nemesis.dedicated_controllers().is_empty(),
                "a cluster with dedicated controllers that can be killed",
            ),
            STALLED_CONNECTION => (
                nemesis.all().len() >= 2 && nemesis.has_proxies(),
                "a cluster of at least 2 nodes that have proxies",
            ),
            _ => (
                can_kill && nemesis.all().len() >= 3 && nemesis.has_proxies(),
                "a cluster of three nodes that have proxies and can be killed",
            ),
        };
        if has_all { Ok(()) } else { Err(Reason::needs(need)) }
    }

    async fn play_own_sequence(
        &self,
        name: &str,
        nemesis: &mut Nemesis<'_, Op>,
        rng: &mut Rng,
    ) -> Result<Completed, Stop> {
        match name {
            LOST_CONTROLLERS => dedicated_controllers::lose_all(self, nemesis, rng).await,
            PENDING_SHRINK => isr_changes::pending_shrink(self, nemesis).await,
            STALLED_CONNECTION => stalled_connections::run(self, nemesis, rng).await,
            STALLED_RECOVERY => stalled_recovery::run(self, nemesis, rng).await,
            UNCONFIRMED_EXPANSION => isr_changes::unconfirmed_expansion(self, nemesis, rng).await,
            _ => Err(Stop::Inconclusive(format!("the suite has no sequence {name}"))),
        }
    }

    async fn use_recovery(&self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        power_losses::of_follower(self, nemesis).await
    }

    fn begin_faults(&self) {
        self.shared.faults.notify_waiters();
    }

    fn churn_files(&self, time: Duration) {
        *lock(&self.shared.churns_until) = Instant::now() + time;
    }

    fn end_faults(&self) {
        self.shared.is_ending.store(true, Relaxed);
        self.shared.faults.notify_one();
    }

    fn sends(&self, cause: Cause) -> bool {
        cause != Cause::Transactions || self.shared.support().transactions
    }

    async fn await_progress(&self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        if lock(&self.ends).0.elapsed() < STALLED {
            return Ok(());
        }
        let (now, mut client) =
            ((Instant::now(), self.partitions.iter().map(Partition::end).collect()), self.client("waiter"));
        let (_, ends) = std::mem::replace(&mut *lock(&self.ends), now);
        for (partition, end) in self.partitions.iter().zip(ends) {
            read_committed::await_stable(&mut client, nemesis, partition, end).await?;
        }
        Ok(())
    }

    async fn move_leaders(&self) {
        admin::elect_preferred_leaders(&mut self.client("admin")).await;
    }

    async fn finish(self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        ending::run(self, nemesis).await
    }
}
