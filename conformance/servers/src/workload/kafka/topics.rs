//! The topics that last for a whole round.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_conformance_history::kafka::{Op, Topic};
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::create_topics::request::{CreatableTopic, CreatableTopicConfig};
use highwater_wire::messages::metadata::request::MetadataRequestTopic;
use highwater_wire::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest, MetadataRequest};
use highwater_wire::{ErrorCode, Str, Uuid};

use super::admin::{TEMPORARY, alter_configs, describe};
use super::client::{Client, Failure, TIMEOUT, at_any_node, check, record};
use super::opposite_defaults;
use super::read_committed::Marker;
use super::view::PartitionView;
use crate::workload::files::compaction::SEGMENT_BYTES;
use crate::workload::recorder::lock;
use crate::workload::{Nemesis, Stop};

/// How long a broker may wait for the controller.
pub(super) const ADMIN_TIMEOUT_MS: i32 = 4000;
pub(super) const ADMIN_TIMEOUT: Duration = Duration::from_secs(6);

/// The topic that the groups subscribe to.
const PLAIN: &str = "plain";

/// The topic whose log never rolls, so that it has no snapshot of its producers. Only it gets large batches.
const ONE_SEGMENT: &str = "one-segment";

/// The topic that gets a batch only every few seconds. Most of its leader epochs are empty, and no later write makes up for a missed step.
pub(super) const IDLE: &str = "idle";

/// The topics that can be written with one replica, and only with all.
pub(super) const MIN_ISR_1: &str = "min-isr-1";
pub(super) const MIN_ISR_ALL: &str = "min-isr-all";

pub(super) const MIN_ISR: &str = "min.insync.replicas";
pub(super) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// Settings under which a leader changes the batches that it appends.
const REWRITING: [(&str, &str); 4] = [
    ("compression.type", "uncompressed"),
    ("compression.type", "snappy"),
    ("compression.type", "lz4"),
    ("message.timestamp.type", "LogAppendTime"),
];

/// Settings that change only how a log is indexed and flushed.
const UNUSUAL: [(&str, &str); 3] =
    [("index.interval.bytes", "0"), ("flush.messages", "50"), ("flush.ms", "1000")];

/// What may remove a partition's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    Nothing,
    Compacted,
    /// DeleteRecords.
    Deleted,
    /// An unclean election.
    Unclean,
}

#[derive(Debug, Clone)]
pub(super) struct Partition {
    /// The topic's name in the history.
    pub(super) topic: String,
    pub(super) name: Str,
    pub(super) id: Uuid,
    pub(super) index: i32,
    pub(super) policy: Policy,
    pub(super) range: Arc<Range>,
    /// The last marker that was read, by producer id.
    pub(super) markers: Arc<Mutex<BTreeMap<i64, Marker>>>,
}

/// The highest log start offset and end offset that clients have seen. They only guide where to read.
#[derive(Debug, Default)]
pub(super) struct Range {
    pub(super) start: AtomicI64,
    pub(super) end: AtomicI64,
}

impl Partition {
    pub(super) fn new(name: &str, incarnation: usize, id: Uuid, index: i32, policy: Policy) -> Self {
        Self {
            topic: in_history(name, incarnation),
            name: name.into(),
            id,
            index,
            policy,
            range: Arc::default(),
            markers: Arc::default(),
        }
    }

    pub(super) fn start(&self) -> i64 {
        self.range.start.load(Relaxed)
    }

    pub(super) fn end(&self) -> i64 {
        self.range.end.load(Relaxed)
    }

    /// Whether a response with this topic name or id, and this index, is about it.
    pub(super) fn is(&self, name: &str, id: Uuid, index: i32) -> bool {
        index == self.index && if name.is_empty() { id == self.id } else { *name == *self.name }
    }

    /// The highest version of a request that can name it, given the last that takes a topic's name.
    pub(super) fn highest(&self, by_name: i16) -> i16 {
        if self.id == Uuid::default() { by_name } else { i16::MAX }
    }

    pub(super) fn newest(&self, client: &Client) -> Option<PartitionView> {
        lock(&client.shared.view).follow(self).cloned()
    }

    /// Otherwise only an id tells its topic from an earlier one.
    pub(super) fn has_unique_name(&self) -> bool {
        !self.name.contains(TEMPORARY)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.topic.ends_with(IDLE)
    }

    pub(super) fn has_one_segment(&self) -> bool {
        self.topic.ends_with(ONE_SEGMENT)
    }

    /// Whether the transform writes to it.
    pub(super) fn is_output(&self) -> bool {
        self.has_one_segment()
    }

    /// Whether transactions write to it, beside the other producers.
    pub(super) fn is_transactional(&self, client: &Client) -> bool {
        client.shared.support().transactions
            && match self.policy {
                Policy::Compacted | Policy::Deleted => self.index == 0,
                _ => self.is_output() || self.topic.ends_with(PLAIN) && self.index > 0,
            }
    }

    pub(super) fn known_leader(&self, client: &Client) -> Result<(Node, Option<i32>), Failure> {
        self.leader(client).ok_or_else(|| Failure::Unsent("it has no leader".to_owned()))
    }

    /// Its leader and leader epoch in the newest Metadata.
    pub(super) fn leader(&self, client: &Client) -> Option<(Node, Option<i32>)> {
        self.newest(client).and_then(|view| Some((view.leader?, view.epoch)))
    }
}

impl std::fmt::Display for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// A topic that was deleted and created again is another topic.
pub(super) fn in_history(name: &str, incarnation: usize) -> String {
    if incarnation == 0 { name.to_owned() } else { format!("{name}#{}", incarnation + 1) }
}

/// A topic to create.
#[derive(Debug, Clone)]
pub(super) struct NewTopic {
    pub(super) name: String,
    pub(super) incarnation: usize,
    pub(super) partitions: i32,
    pub(super) replicas: usize,
    pub(super) config: BTreeMap<String, String>,
}

/// Returns the topic's id, if the broker gives one.
pub(super) async fn create_topic(client: &mut Client, node: Node, topic: &NewTopic) -> Result<Uuid, Failure> {
    let config = |(key, value): (&String, &String)| CreatableTopicConfig {
        name: key.as_str().into(),
        value: Some(value.as_str().into()),
    };
    let mut all = topic.config.clone();
    all.extend(opposite_defaults::for_new_topic(client, &topic.config));
    let creatable = CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions,
        replication_factor: topic.replicas as i16,
        assignments: Vec::new(),
        configs: all.iter().map(config).collect(),
    };
    let request =
        CreateTopicsRequest { topics: vec![creatable], timeout_ms: ADMIN_TIMEOUT_MS, validate_only: false };
    let op = Topic {
        topic: in_history(&topic.name, topic.incarnation),
        partitions: Some(topic.partitions),
        config: all,
    };
    let pending = client.begin(node, Op::CreateTopic(op));
    let result = client.ask(node, request, i16::MAX, ADMIN_TIMEOUT).await.and_then(|response| {
        let created = response.topics.first().ok_or_else(|| Failure::missing("topic"))?;
        check(created.error_code).map(|()| created.topic_id)
    });
    record(pending, &result, |_, _| {});
    result
}

/// Creates a topic with as many of its replicas and settings as the brokers accept. Fails if they refuse `needed`.
async fn create_somehow(
    client: &mut Client,
    topic: &mut NewTopic,
    needed: Option<&str>,
) -> Result<bool, Failure> {
    let mut small_segments = None;
    loop {
        let node = client.any_node();
        let failure = match create_topic(client, node, topic).await {
            Ok(_) | Err(Failure::Code(ErrorCode::TOPIC_ALREADY_EXISTS)) => {
                small_segments.inspect(|(_, failure)| client.leave_out("small segments", failure));
                return Ok(true);
            }
            Err(failure) => failure,
        };
        if failure.is_unsupported() && needed.is_none() {
            let topics = Some(vec![MetadataRequestTopic {
                name: Some(topic.name.as_str().into()),
                ..Default::default()
            }]);
            return client
                .ask(node, MetadataRequest { topics, ..Default::default() }, i16::MAX, TIMEOUT)
                .await
                .map(|_| true);
        } else if failure.is(ErrorCode::INVALID_REPLICATION_FACTOR) && topic.replicas > 1 {
            client.leave_out("replicas", &failure);
            topic.replicas = 1;
            topic.config.remove(MIN_ISR);
        } else if !failure.is(ErrorCode::INVALID_CONFIG) && !failure.is_unsupported() {
            return Err(failure);
        } else if let Some(bytes) = topic.config.remove("internal.segment.bytes") {
            // Before 4.1, Kafka accepts small segments under the usual name.
            topic.config.insert("segment.bytes".to_owned(), bytes);
        } else if let Some(bytes) = topic.config.remove("segment.bytes") {
            small_segments = Some((bytes, failure));
        } else {
            let Some(key) = topic.config.keys().find(|key| Some(key.as_str()) != needed).cloned() else {
                client.leave_out(&format!("a topic with {}", needed.unwrap_or("any setting")), &failure);
                return Ok(false);
            };
            client.leave_out(&format!("the topic setting {key}"), &failure);
            topic.config.remove(&key);
            // That setting may have been the only cause.
            topic
                .config
                .extend(small_segments.take().map(|(bytes, _)| ("internal.segment.bytes".to_owned(), bytes)));
        }
    }
}

/// The history holds the nodes to the new value only if each has described it.
async fn raise_min_isr(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
    partition: &Partition,
    value: String,
) -> Result<(), Stop> {
    let config = [(MIN_ISR, value.clone())];
    if let Err(failure) =
        at_any_node(client, async |client, node| alter_configs(client, node, partition, &config).await).await
    {
        client.leave_out("raising min.insync.replicas", &failure);
        return Ok(());
    }
    for node in client.shared.context.nodes() {
        let has_it =
            async || describe(client, node, partition, MIN_ISR).await.is_ok_and(|found| *found == *value);
        if !nemesis.wait_for(ADMIN_TIMEOUT, has_it).await? {
            client.leave_out("raising min.insync.replicas", &Failure::missing("new value"));
            break;
        }
    }
    Ok(())
}

/// Creates the round's topics, and returns their partitions.
pub(super) async fn create(
    client: &mut Client,
    nemesis: &mut Nemesis<'_, Op>,
) -> Result<Vec<Partition>, Stop> {
    let shared = Arc::clone(&client.shared);
    let (context, size) = (&shared.context, shared.context.nodes().len());
    let (most, spread) = (size.min(3), size.clamp(2, 3) as i32);
    let quorum = if size > 2 { 2 } else { client.rng.usize(1..=size) };
    let mut wanted = vec![
        (PLAIN, spread, if client.rng.bool() { most } else { size.min(5) }, quorum, Policy::Nothing, None),
        ("compacted", 2, most, quorum, Policy::Compacted, Some(("cleanup.policy", "compact"))),
        ("deleted", 2, most, quorum, Policy::Deleted, None),
        (ONE_SEGMENT, 1, most, quorum, Policy::Nothing, None),
        (IDLE, 2, most, quorum, Policy::Nothing, None),
    ];
    if size > 1 {
        wanted.push((MIN_ISR_1, 2, most, 1, Policy::Nothing, None));
        wanted.push(("unclean", 2, 2, 1, Policy::Unclean, Some((UNCLEAN_ELECTION, "true"))));
    }
    // One lost node takes this one below its minimum, and leaves a controller to shrink its ISR.
    if size > 2 {
        wanted.push((MIN_ISR_ALL, 2, 2, 2, Policy::Nothing, None));
    }
    if size > 1 && !context.has_wipes {
        wanted.push(("single", 1, 1, 1, Policy::Nothing, None));
    }
    let (mut all, node) = (Vec::new(), client.any_node());
    let can_alter = client.version::<IncrementalAlterConfigsRequest>(node, i16::MAX).await.is_ok();
    for (name, partitions, replicas, min_isr, policy, needed) in wanted {
        // The largest batch in a topic that rolls is just under 4 KiB. Compacted segments must be small, or the cleaner joins them all.
        let sizes: &[u32] =
            if policy == Policy::Compacted { &[SEGMENT_BYTES] } else { &[4096, 16_384, 65_536] };
        let segments = match name {
            ONE_SEGMENT => ("segment.ms", "86400000".to_owned()),
            _ => ("internal.segment.bytes", client.rng.choice(sizes).map(u32::to_string).unwrap_or_default()),
        };
        // The replicas are open by then, and must apply the change.
        let is_raised_later = can_alter && min_isr > 1 && client.rng.bool();
        let config = [(MIN_ISR, if is_raised_later { 1 } else { min_isr }.to_string()), segments];
        let rewriting = client.rng.choice(REWRITING).filter(|_| name != PLAIN && client.rng.u8(..3) == 0);
        let unusual = client.rng.choice(UNUSUAL).filter(|_| client.rng.u8(..3) == 0);
        let more =
            needed.into_iter().chain(rewriting).chain(unusual).map(|(key, value)| (key, value.to_owned()));
        let config = config.into_iter().chain(more);
        let config = config.map(|(key, value)| (key.to_owned(), value)).collect();
        let mut topic = NewTopic {
            name: format!("{}{name}", context.prefix),
            incarnation: 0,
            partitions,
            replicas,
            config,
        };
        let what = format!("the topic {}", topic.name);
        let create = async || {
            create_somehow(client, &mut topic, needed.map(|(key, _)| key))
                .await
                .map_err(|failure| format!("CreateTopics: {failure}"))
        };
        if !nemesis.until(&what, create).await? {
            continue;
        }
        let listed =
            || lock(&shared.view).topic(&topic.name).filter(|view| !view.partitions.is_empty()).cloned();
        let view =
            nemesis.until(&what, async || listed().ok_or_else(|| "no node lists it".to_owned())).await?;
        if view.partitions.values().any(|partition| partition.replicas.len() < 2) {
            nemesis.keep_disks();
        }
        all.extend(
            view.partitions.keys().map(|index| Partition::new(&topic.name, 0, view.id, *index, policy)),
        );
        if let Some(partition) = all.last().filter(|_| is_raised_later && topic.config.contains_key(MIN_ISR))
        {
            raise_min_isr(client, nemesis, partition, min_isr.to_string()).await?;
        }
    }
    match all.is_empty() {
        true => Err(Stop::Inconclusive("the brokers refuse to create any topic".to_owned())),
        false => Ok(all),
    }
}
