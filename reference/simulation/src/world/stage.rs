//! A world that is driven from outside, step by step; see [`Stage`](crate::stage::Stage).
//!
//! Only delays and the nodes' seeds are random. It stays in the fault phase, and injects the faults that it is told to.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_core::partition::Acks;
use highwater_core::{Instant, NodeId, Offset, Uuid};
use highwater_lab::Driver;
use highwater_log::disk::Loss;
use highwater_node::message::{
    ClientRequest, ClientResponse, LogId, PeerRequest, PeerResponse, TopicPartition,
};
use rustc_hash::FxHashMap;

use super::event::Event;
use super::node::FOR_GOOD;
use super::{Part, World};
use crate::Violation;
use crate::ledger::LogIndex;
use crate::scenario::{Fault, Tail};

/// The client id of requests from outside.
pub(super) const GUEST: u32 = u32::MAX;
/// The downtime of a node that must not restart by itself.
const NEVER_US: u64 = 1 << 60;
/// How long a response may still be in flight after its node has ended.
const LAST_WORDS_US: u64 = 50_000;

/// The client for requests from outside. It may have any number in flight.
#[derive(Debug, Default)]
pub(super) struct Guest {
    number: u64,
    waiting: FxHashMap<u64, Wants>,
    answers: BTreeMap<u64, ClientResponse>,
    /// Responses to probes.
    replies: BTreeMap<u64, PeerResponse>,
}

/// The kind of a guest's request, which determines how its response is checked.
#[derive(Debug, Clone, Copy)]
enum Wants {
    Acknowledgement(LogIndex),
    Records(LogIndex),
    Else,
}

impl World {
    /// Starts the nodes and waits until all are registered.
    pub(crate) fn form_stage(&mut self) -> Result<(), Violation> {
        for running in &mut self.nodes {
            // Leaders move only on request.
            running.configure(|config| config.leader_rebalance_interval = None);
        }
        self.open();
        self.run_until(|world| world.part != Part::Forming)
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.lab.now.0
    }

    /// Runs until `until_us`, or until `done` holds.
    pub(crate) fn go_on_until(
        &mut self,
        until_us: u64,
        done: impl Fn(&World) -> bool,
    ) -> Result<(), Violation> {
        self.pass_until(Duration::from_micros(until_us.saturating_sub(self.lab.now.0)), done);
        self.lab.check()
    }

    // ---- nodes ----

    pub(crate) fn is_up(&self, node: usize) -> bool {
        self.nodes[node].is_up()
    }

    pub(crate) fn node(
        &self,
        node: usize,
    ) -> Option<&highwater_node::Node<highwater_log::disk::SimulatedDisk>> {
        self.nodes[node].node.as_ref()
    }

    /// Kills a node.
    pub(crate) fn end(&mut self, node: usize, tail: Tail) {
        if tail == Tail::Lost {
            self.note_losses(node, |flushed, end| flushed < end);
        }
        let loss = if tail == Tail::Lost { Loss::Everything } else { Loss::Nothing };
        self.stop(node, loss, false);
        self.release(node);
    }

    /// Asks a node to shut down, and waits until it has. A node that does not stop is eventually killed.
    pub(crate) fn stop_in_order(&mut self, node: usize) -> Result<(), Violation> {
        // A paused node would never see the request.
        self.resume(node);
        let id = self.ledger.ids[node].0;
        self.fault(Fault::ShutDown { node: id, down_us: NEVER_US })?;
        self.go_on_until(self.lab.now.0 + NEVER_US / 2, |world| !world.is_up(node))
    }

    pub(crate) fn start_again(&mut self, node: usize) -> Result<(), Violation> {
        self.start(node)
    }

    /// Wipes a node's disk, and restarts the node on a blank one.
    pub(crate) fn wipe(&mut self, node: usize) -> Result<(), Violation> {
        self.note_loss_of_disk(node);
        if self.is_up(node) {
            self.end(node, Tail::Kept);
        }
        self.nodes[node].wipe(self.scenario.seed, node);
        self.ledger.nodes[node].directory = self.nodes[node].directory();
        self.start(node)
    }

    /// Pauses a node until it is resumed or killed.
    pub(crate) fn pause(&mut self, node: usize) {
        self.nodes[node].paused_until = FOR_GOOD;
    }

    pub(crate) fn resume(&mut self, node: usize) {
        self.nodes[node].paused_until = 0;
        self.release(node);
    }

    /// Requeues the events that waited for a node.
    fn release(&mut self, node: usize) {
        let (its, others) =
            std::mem::take(&mut self.held).into_iter().partition(|event| event.node() == Some(node));
        self.held = others;
        let its: Vec<Event> = its;
        for event in its {
            self.lab.schedule(self.lab.now, event);
        }
    }

    pub(crate) fn link(&mut self, from: usize, to: usize, cut: bool) {
        self.network.cut(&[from], &[to], cut);
    }

    // ---- what is allowed ----

    pub(crate) fn allow_unclean(&mut self) {
        self.unclean_allowed = true;
    }

    /// Why the protocol allows the partition to have lost records, if it does.
    pub(crate) fn lost_by_right(&mut self, partition: TopicPartition) -> Option<&'static str> {
        let log = self.ledger.log(LogId::Partition(partition));
        self.ledger.logs[log].tainted
    }

    /// Sets the partition's `min.insync.replicas`.
    pub(crate) fn needs_in_sync(&mut self, partition: TopicPartition, count: usize) {
        let log = self.ledger.log(LogId::Partition(partition));
        self.ledger.logs[log].min_isr = Some(count);
    }

    // ---- requests from outside ----

    /// Sends a request to a running node, and waits up to `within_us`. Returns `None` on a timeout, or if the node ends.
    pub(crate) fn ask_as_guest(
        &mut self,
        node: usize,
        request: ClientRequest,
        within_us: u64,
    ) -> Result<Option<ClientResponse>, Violation> {
        let wants = self.wants(&request);
        self.guest.number += 1;
        let number = self.guest.number;
        self.guest.waiting.insert(number, wants);
        let at = self.lab.now.0 + self.network.client_delay(u64::from(GUEST), number * 2);
        self.lab.schedule(
            Instant(at),
            Event::Asked { to: node, client: GUEST, number, request: Box::new(request) },
        );
        let life = self.nodes[node].life;
        let until = self.lab.now.0 + within_us;
        let is_answered = move |world: &World| world.guest.answers.contains_key(&number);
        self.go_on_until(until, |world| is_answered(world) || !world.lives(node, life))?;
        self.go_on_until(until.min(self.lab.now.0 + LAST_WORDS_US), is_answered)?;
        Ok(self.guest.answers.remove(&number))
    }

    /// Sends a request that poses as one from another node, and waits up to `within_us`.
    pub(crate) fn ask_as_peer(
        &mut self,
        node: usize,
        from: NodeId,
        request: PeerRequest,
        within_us: u64,
    ) -> Result<Option<PeerResponse>, Violation> {
        self.guest.number += 1;
        let number = self.guest.number;
        let at = self.lab.now.0 + self.network.client_delay(u64::from(GUEST), number * 2);
        self.lab.schedule(Instant(at), Event::Probed { to: node, from, number, request: Box::new(request) });
        let life = self.nodes[node].life;
        let until = self.lab.now.0 + within_us;
        self.go_on_until(until, |world| {
            world.guest.replies.contains_key(&number) || !world.lives(node, life)
        })?;
        Ok(self.guest.replies.remove(&number))
    }

    /// A node's directory id.
    pub(crate) fn directory(&self, node: usize) -> Uuid {
        self.nodes[node].directory()
    }

    fn wants(&mut self, request: &ClientRequest) -> Wants {
        let mut log = |partition: TopicPartition| self.ledger.log(LogId::Partition(partition));
        match request {
            ClientRequest::Produce(produce) if produce.acks == Acks::All => {
                produce.partitions.first().map_or(Wants::Else, |(it, _)| Wants::Acknowledgement(log(*it)))
            }
            ClientRequest::Fetch(fetch) => {
                fetch.partitions.first().map_or(Wants::Else, |it| Wants::Records(log(it.partition)))
            }
            _ => Wants::Else,
        }
    }

    /// Checks a response to the guest when it is sent, even if the guest no longer waits.
    pub(super) fn answering_guest(
        &mut self,
        node: usize,
        number: u64,
        response: &ClientResponse,
    ) -> Result<(), Violation> {
        let Some(wants) = self.guest.waiting.remove(&number) else { return Ok(()) };
        match (wants, response) {
            (Wants::Acknowledgement(log), ClientResponse::Produce(answers)) => {
                let bases: Vec<Offset> =
                    answers.iter().filter_map(|(_, result)| Some(result.as_ref().ok()?.base)).collect();
                bases.into_iter().try_for_each(|base| self.acknowledges(node, log, base))
            }
            (Wants::Records(log), ClientResponse::Fetch(answers)) => {
                answers.iter().try_for_each(|answer| self.gives(node, log, &answer.records))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn probe_is_answered(&mut self, number: u64, response: PeerResponse) {
        self.guest.replies.insert(number, response);
    }

    pub(super) fn guest_is_answered(&mut self, number: u64, response: ClientResponse) {
        self.guest.answers.insert(number, response);
    }
}
