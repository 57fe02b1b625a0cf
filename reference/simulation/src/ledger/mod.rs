//! The global view that no single node has: every log, every leader, and what was committed, acknowledged and
//! read.
//!
//! The ledger only records. The [invariants](crate::invariant) do the checking.

mod shadow;

pub(crate) use shadow::{Batch, Held, Shadow};

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use highwater_core::controller::Image;
use highwater_core::partition::PartitionState;
use highwater_core::{Epoch, NodeId, Offset, Uuid};
use highwater_node::message::{LogId, TopicPartition};
use rustc_hash::FxHashMap;

/// A set of nodes, one bit per index.
pub(crate) type NodeSet = u32;

/// The index of a log in the ledger. The metadata log is [`METADATA`].
pub(crate) type LogIndex = usize;

/// The metadata log.
pub(crate) const METADATA: LogIndex = 0;

/// The global state of a world.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) ids: Vec<NodeId>,
    pub(crate) nodes: Vec<Member>,
    pub(crate) logs: Vec<LogState>,
    index: FxHashMap<TopicPartition, LogIndex>,
    /// The committed metadata.
    pub(crate) image: Image,
    /// The voters of the metadata quorum.
    pub(crate) voters: NodeSet,
    /// Voters that have lost their disks. They count as different replicas and no longer vote.
    pub(crate) wiped: NodeSet,
    /// The default `min.insync.replicas`.
    min_isr: usize,
    /// Whether eligible leader replicas are tracked.
    pub(crate) elr: bool,
    /// How often the last leader was elected because no replica was eligible.
    pub(crate) forsaken: u64,
}

/// A node.
#[derive(Debug, Default)]
pub(crate) struct Member {
    /// Whether it is running or paused.
    pub(crate) up: bool,
    /// The id of its current disk, which changes when the disk is lost.
    pub(crate) directory: Uuid,
    /// Its broker epoch since its last start, once it is registered.
    pub(crate) broker_epoch: Option<i64>,
    /// Its replicas, by log.
    pub(crate) replicas: Vec<Option<Replica>>,
}

/// A node's copy of a log, and the node's view of its state.
#[derive(Debug, Default, Clone)]
pub(crate) struct Replica {
    pub(crate) shadow: Shadow,
    pub(crate) flushed: Offset,
    pub(crate) leads: bool,
    pub(crate) epoch: Epoch,
    /// 0 if unknown.
    pub(crate) high_watermark: Offset,
    /// The union of the committed and proposed ISRs.
    pub(crate) maximal_isr: NodeSet,
}

/// The state of a log across all its replicas.
#[derive(Debug, Default)]
pub(crate) struct LogState {
    /// `None` for the metadata log.
    pub(crate) partition: Option<TopicPartition>,
    /// Every batch that any node ever held, by base offset and epoch.
    pub(crate) seen: FxHashMap<(Offset, Epoch), Held>,
    /// The bytes of the metadata log's uncommitted batches.
    pub(crate) bytes: FxHashMap<(Offset, Epoch), Bytes>,
    /// Everything that has been below any high watermark.
    pub(crate) committed: Shadow,
    /// Each committed end offset and the epoch of the leader that committed it, in commit order.
    pub(crate) commits: Vec<(Offset, Epoch)>,
    /// The leader of each epoch.
    pub(crate) leaders: BTreeMap<Epoch, usize>,
    /// The committed partition state. `None` for the metadata log and for deleted partitions.
    pub(crate) state: Option<PartitionState>,
    /// The topic's own `min.insync.replicas`, if set.
    pub(crate) min_isr: Option<usize>,
    /// The ISR and ELR as node sets.
    pub(crate) isr: NodeSet,
    pub(crate) elr: NodeSet,
    /// Set after a loss that replication cannot prevent. From then on only log matching is checked for this
    /// partition.
    pub(crate) tainted: Option<&'static str>,
    /// Whether records were deleted on request. Replicas may then differ in the prefix digests by which logs
    /// are compared.
    pub(crate) trimmed: bool,
    /// Replicas that crashed and have not rejoined the ISR since.
    pub(crate) crashed: Vec<Crashed>,
    /// The end of the last batch acknowledged with `acks=all`.
    pub(crate) acknowledged: Offset,
    /// The end of the last batch that any consumer has read.
    pub(crate) read: Offset,
}

/// A replica whose broker crashed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crashed {
    pub(crate) node: usize,
    /// Its broker epoch at the time of the crash.
    pub(crate) broker_epoch: i64,
    /// Whether it has left the ISR since.
    pub(crate) left: bool,
    pub(crate) loss: Loss,
}

/// What a replica lost in a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    /// Nothing.
    Nothing,
    /// Unknown until it restarts.
    Perhaps,
    /// Records.
    Records,
}

impl Ledger {
    pub(crate) fn new(ids: Vec<NodeId>, voters: NodeSet, min_isr: usize, elr: bool) -> Self {
        let nodes = ids.iter().map(|_| Member::default()).collect();
        Self { ids, nodes, logs: vec![LogState::default()], voters, min_isr, elr, ..Self::default() }
    }

    /// The index of a log, assigning one if needed.
    pub(crate) fn log(&mut self, id: LogId) -> LogIndex {
        match id {
            LogId::Metadata => METADATA,
            LogId::Partition(partition) => self.partition(partition),
        }
    }

    /// The index of a partition's log, assigning one if needed.
    pub(crate) fn partition(&mut self, partition: TopicPartition) -> LogIndex {
        *self.index.entry(partition).or_insert_with(|| {
            self.logs.push(LogState { partition: Some(partition), ..LogState::default() });
            self.logs.len() - 1
        })
    }

    /// The logs of all partitions.
    pub(crate) fn partitions(&self) -> Range<LogIndex> {
        METADATA + 1..self.logs.len()
    }

    /// `min.insync.replicas` of a partition.
    pub(crate) fn min_isr(&self, log: LogIndex) -> usize {
        self.logs[log].min_isr.unwrap_or(self.min_isr)
    }

    /// The index of a node.
    pub(crate) fn node(&self, id: NodeId) -> Option<usize> {
        self.ids.iter().position(|&known| known == id)
    }

    /// The indices of these nodes.
    pub(crate) fn set(&self, nodes: &[NodeId]) -> NodeSet {
        nodes.iter().filter_map(|&id| self.node(id)).fold(0, |set, index| set | 1 << index)
    }

    /// Formats a set of nodes for messages.
    pub(crate) fn names(&self, set: NodeSet) -> String {
        let names: Vec<String> = members(set).map(|node| self.ids[node].to_string()).collect();
        format!("{{{}}}", names.join(","))
    }

    /// Formats a log's name for messages.
    pub(crate) fn name(&self, log: LogIndex) -> String {
        let Some(TopicPartition { topic, partition }) = self.logs[log].partition else {
            return "the metadata log".to_owned();
        };
        match self.image.topic(topic) {
            Some(topic) => format!("{}-{partition}", topic.name),
            None => format!("topic {:032x}-{partition}", topic.0),
        }
    }

    pub(crate) fn replica(&self, node: usize, log: LogIndex) -> Option<&Replica> {
        self.nodes[node].replicas.get(log)?.as_ref()
    }

    /// A node's replica, creating an empty one if needed.
    pub(crate) fn replica_mut(&mut self, node: usize, log: LogIndex) -> &mut Replica {
        let replicas = &mut self.nodes[node].replicas;
        if replicas.len() <= log {
            replicas.resize(log + 1, None);
        }
        replicas[log].get_or_insert_with(Replica::default)
    }

    /// Whether the node runs under the broker epoch that the controller knows.
    pub(crate) fn is_registered(&self, node: usize) -> bool {
        let member = &self.nodes[node];
        let known = self.image.broker(self.ids[node]).map(|broker| broker.epoch);
        member.up && member.broker_epoch.is_some() && member.broker_epoch == known
    }

    /// Whether a node is a replica of a partition, or is assigned to become one.
    pub(crate) fn is_assigned(&self, node: usize, log: LogIndex) -> bool {
        let state = self.logs[log].state.as_ref();
        self.replica(node, log).is_some()
            || state.is_some_and(|state| state.replicas.contains(&self.ids[node]))
    }

    /// Whether the controller placed a replica on a disk that its node has since lost. The placement may be
    /// committed after the loss, in which case the replica never existed. It still counts as lost, because
    /// the new disk may not lead (KIP-858).
    pub(crate) fn is_on_lost_disk(&self, node: usize, log: LogIndex) -> bool {
        let Some(partition) = self.logs[log].partition else { return false };
        let Some(placed) = self.image.registration(partition.topic, partition.partition) else {
            return false;
        };
        let position = placed.state.replicas.iter().position(|&replica| replica == self.ids[node]);
        let directory = position.and_then(|position| placed.directories.get(position));
        directory.is_some_and(|&directory| directory != self.nodes[node].directory)
    }

    /// Whether a partition in state `was` may legitimately have no eligible replica left: all of its ISR and
    /// ELR crashed, and lose their eligibility when they register again. That requires either more crashes
    /// than replication tolerates, or that nothing was committed and so nothing can be lost.
    pub(crate) fn may_lack_eligible_replica(&self, log: LogIndex, was: &PartitionState) -> bool {
        let book = &self.logs[log];
        let eligible = self.set(&was.isr) | self.set(&was.elr);
        let crashed = book.crashed.iter().fold(0, |set, one| set | 1 << one.node);
        eligible & !crashed == 0 && (book.is_beyond(self.min_isr(log)) || book.committed.end() == 0)
    }

    /// Whether a partition without a leader rightly waits for an unclean election: every possible leader has lost data, or nobody is
    /// eligible and the last leader's disk is gone.
    pub(crate) fn awaits_operator(&self, log: LogIndex, state: &PartitionState) -> bool {
        let last_is_gone =
            members(self.set(&state.last_known_elr)).all(|node| self.is_on_lost_disk(node, log));
        let nobody_is_eligible =
            state.isr.is_empty() && state.elr.is_empty() && self.may_lack_eligible_replica(log, state);
        self.logs[log].tainted.is_some() || nobody_is_eligible && last_is_gone
    }

    /// Whether the log has committed records and this replica has not yet recovered from losing records in a
    /// crash.
    pub(crate) fn has_lost_committed(&self, node: Option<NodeId>, log: LogIndex) -> bool {
        let book = &self.logs[log];
        let node = node.and_then(|node| self.node(node));
        book.committed.end() > 0
            && book.crashed.iter().any(|one| Some(one.node) == node && one.loss > Loss::Nothing)
    }

    /// Records a new partition. Any ISR member that is down, or has not registered since restarting, will
    /// lose its eligibility when it registers.
    pub(crate) fn placed(&mut self, log: LogIndex) {
        for node in members(self.logs[log].isr).filter(|&node| !self.is_registered(node)).collect::<Vec<_>>()
        {
            let loss = if self.is_on_lost_disk(node, log) { Loss::Records } else { Loss::Nothing };
            self.crashed(node, log, loss);
        }
    }

    /// Records a loss in every partition that a node is assigned to.
    pub(crate) fn crashed_everywhere(&mut self, node: usize, loss: Loss) {
        for log in self.partitions() {
            if self.is_assigned(node, log) {
                self.crashed(node, log, loss);
            }
        }
    }

    /// Records a replica's crash. Taints the partition if the loss is more than replication tolerates.
    pub(crate) fn crashed(&mut self, node: usize, log: LogIndex, loss: Loss) {
        let broker_epoch = self.image.broker(self.ids[node]).map_or(-1, |broker| broker.epoch);
        let min_isr = self.min_isr(log);
        let book = &mut self.logs[log];
        let left = book.isr >> node & 1 == 0;
        match book.crashed.iter_mut().find(|one| one.node == node) {
            // It may have come back in the meantime and crashed again.
            Some(known) => *known = Crashed { node, broker_epoch, left, loss: known.loss.max(loss) },
            None => book.crashed.push(Crashed { node, broker_epoch, left, loss }),
        }
        if !self.elr && loss > Loss::Nothing && book.isr == 1 << node {
            book.tainted.get_or_insert("the last in-sync replica lost its tail");
        }
        if book.lossy() >= min_isr {
            book.tainted.get_or_insert("too many replicas lost their tails");
        }
    }

    /// The running nodes that believe they lead a log.
    pub(crate) fn presumed_leaders(&self, log: LogIndex) -> impl Iterator<Item = (usize, &Replica)> {
        self.nodes.iter().enumerate().filter(|(_, member)| member.up).filter_map(move |(node, member)| {
            let replica = member.replicas.get(log)?.as_ref()?;
            replica.leads.then_some((node, replica))
        })
    }

    /// The leader of a partition's newest epoch, once it knows that it leads.
    pub(crate) fn newest_leader(&self, log: LogIndex) -> Option<(usize, &Replica)> {
        let state = self.logs[log].state.as_ref()?;
        let node = self.node(state.leader?)?;
        let replica = self.replica(node, log)?;
        (self.nodes[node].up && replica.leads && replica.epoch == state.leader_epoch)
            .then_some((node, replica))
    }
}

impl LogState {
    /// Whether it is a partition that exists and has had no allowed loss, so that all invariants apply.
    pub(crate) fn is_intact_partition(&self) -> bool {
        self.state.is_some() && self.tainted.is_none()
    }

    /// How many replicas lost records in a crash, or may have, and are not back in the ISR.
    pub(crate) fn lossy(&self) -> usize {
        self.crashed.iter().filter(|crashed| crashed.loss > Loss::Nothing).count()
    }

    /// Whether so many replicas have crashed and not rejoined that the eligible ones may hold nothing. A
    /// restart without the clean shutdown marker ends eligibility, whether or not anything was lost
    /// (KIP-966).
    pub(crate) fn is_beyond(&self, min_isr: usize) -> bool {
        self.crashed.len() >= min_isr
    }
}

/// The members of a set, in order.
pub(crate) fn members(set: NodeSet) -> impl Iterator<Item = usize> {
    (0..NodeSet::BITS as usize).filter(move |node| set >> node & 1 == 1)
}
