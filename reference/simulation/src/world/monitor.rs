//! Reports each step of a stage's nodes to a monitor. Seeded worlds have no monitor.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_core::controller::Image;
use highwater_core::partition::{AlterPartition, Partition, PartitionState, Role};
use highwater_core::{LogView, NodeId, Offset};
use highwater_log::disk::SimulatedDisk;
use highwater_node::Node;
use highwater_node::message::{Input, Output, PeerRequest, PeerResponse, TopicPartition};

use super::World;

/// Watches a stage. Within a step, calls come in the order of the methods. Messages of the metadata quorum are left out.
pub trait Monitor: Send {
    /// A node is about to handle an input.
    fn receives(&mut self, at: &Moment<'_>, input: &Input);
    /// A metadata batch was committed, resulting in `image`.
    fn committed(&mut self, now: Duration, image: &Image);
    /// A replica was opened or has changed, or its node has applied metadata.
    fn changed(&mut self, at: &Moment<'_>, partition: TopicPartition, replica: Arc<Snapshot>);
    /// A node sends a request or a response.
    fn sends(&mut self, at: &Moment<'_>, output: &Output);
    /// A node's process has ended.
    fn ended(&mut self, node: NodeId, clean: bool);
}

/// One step of one node.
#[non_exhaustive]
pub struct Moment<'a> {
    /// Virtual time.
    pub now: Duration,
    /// The step number, which is the same in all calls for this step.
    pub step: u64,
    /// The node.
    pub node: &'a Node<SimulatedDisk>,
    /// The committed metadata, which the node may not know yet.
    pub committed: &'a Image,
}

/// A replica between two steps.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Snapshot {
    /// Its role.
    pub role: Role,
    /// Its view of the partition state.
    pub state: PartitionState,
    /// Its log.
    pub log: LogView,
    /// Its high watermark.
    pub high_watermark: Offset,
    /// A leader's pending ISR proposal.
    pub proposal: Option<AlterPartition>,
    /// The log end and broker epoch that a leader has recorded for each follower.
    pub followers: Vec<(NodeId, (Offset, i64))>,
    /// The broker epoch under which it replicates.
    pub broker_epoch: i64,
    metadata_applied: Offset,
}

fn followers(core: &Partition) -> impl Iterator<Item = (NodeId, (Offset, i64))> {
    core.state().replicas.iter().filter_map(|id| Some((*id, core.follower(*id)?)))
}

impl Snapshot {
    fn of(core: &Partition, metadata_applied: Offset) -> Self {
        Self {
            role: core.role(),
            state: core.state().clone(),
            log: core.log().clone(),
            high_watermark: core.high_watermark(),
            proposal: core.proposal().cloned(),
            followers: followers(core).collect(),
            broker_epoch: core.config().broker_epoch,
            metadata_applied,
        }
    }

    fn shows(&self, core: &Partition, metadata_applied: Offset) -> bool {
        self.metadata_applied == metadata_applied
            && self.role == core.role()
            && self.high_watermark == core.high_watermark()
            && self.broker_epoch == core.config().broker_epoch
            && self.state == *core.state()
            && self.log == *core.log()
            && self.proposal.as_ref() == core.proposal()
            && followers(core).eq(self.followers.iter().copied())
    }
}

/// A monitor, and what it was last shown.
pub(super) struct Monitored {
    monitor: Arc<Mutex<dyn Monitor>>,
    shown: BTreeMap<(usize, TopicPartition), Arc<Snapshot>>,
}

impl World {
    pub(crate) fn monitor(&mut self, monitor: Arc<Mutex<dyn Monitor>>) {
        self.monitored = Some(Monitored { monitor, shown: BTreeMap::new() });
        self.show_committed();
    }

    fn show(&self, call: impl FnOnce(&mut dyn Monitor)) {
        if let Some(monitored) = &self.monitored {
            // A panic in the monitor has already ended the stage.
            call(&mut *monitored.monitor.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    fn show_step(&self, index: usize, call: impl FnOnce(&mut dyn Monitor, &Moment<'_>)) {
        self.show(|monitor| {
            let Some(node) = &self.nodes[index].node else { return };
            let (now, step) = (Duration::from_micros(self.lab.now.0), self.counts.events);
            call(monitor, &Moment { now, step, node, committed: &self.ledger.image });
        });
    }

    pub(super) fn show_input(&self, index: usize, input: &Input) {
        match input {
            Input::Request { request: PeerRequest::Quorum(_), .. }
            | Input::Response { response: PeerResponse::Quorum(..), .. } => {}
            _ => self.show_step(index, |monitor, at| monitor.receives(at, input)),
        }
    }

    pub(super) fn show_output(&self, index: usize, output: &Output) {
        match output {
            Output::Send { request: PeerRequest::Quorum(_), .. }
            | Output::Reply { response: PeerResponse::Quorum(..), .. } => {}
            _ => self.show_step(index, |monitor, at| monitor.sends(at, output)),
        }
    }

    pub(super) fn show_committed(&self) {
        self.show(|monitor| monitor.committed(Duration::from_micros(self.lab.now.0), &self.ledger.image));
    }

    pub(super) fn show_replicas(&mut self, index: usize) {
        let (Some(monitored), Some(node)) = (&mut self.monitored, &self.nodes[index].node) else { return };
        let (applied, mut changed) = (node.metadata_applied(), Vec::new());
        for (partition, core) in node.partitions() {
            if !monitored.shown.get(&(index, partition)).is_some_and(|shown| shown.shows(core, applied)) {
                let snapshot = Arc::new(Snapshot::of(core, applied));
                monitored.shown.insert((index, partition), Arc::clone(&snapshot));
                changed.push((partition, snapshot));
            }
        }
        for (partition, snapshot) in changed {
            self.show_step(index, |monitor, at| monitor.changed(at, partition, snapshot));
        }
    }

    pub(super) fn show_end(&mut self, index: usize, clean: bool) {
        if let Some(monitored) = &mut self.monitored {
            monitored.shown.retain(|(node, _), _| *node != index);
        }
        self.show(|monitor| monitor.ended(self.ledger.ids[index], clean));
    }
}
