//! One process's view of a search's dataflow.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use highwater_search::{Payload, Peers};
use timely::WorkerConfig;
use timely::communication::Hooks;
use timely::communication::allocator::zero_copy::bytes_exchange::QueueEntry;
use timely::communication::allocator::zero_copy::initialize::{
    CommsGuard, initialize_networking_from_sockets,
};
use timely::communication::allocator::zero_copy::spill::SpillPolicy;
use timely::communication::allocator::{Allocator, ProcessBuilder};
use timely::container::CapacityContainerBuilder;
use timely::dataflow::channels::pact::DistributorPact;
use timely::dataflow::operators::Operator;
use timely::dataflow::operators::core::input::{Handle, Input};
use timely::worker::Worker;

use crate::link::{Link, Watch};
use crate::packet::{Packet, Router};

/// How long a finished process waits for the others, which reach the same result at the same time.
const FINISHING_MAX: Duration = Duration::from_secs(60);

/// The same timeout once another process has exited.
const PEER_EXITED_MAX: Duration = Duration::from_millis(200);

/// Connects a process to its peers through a dataflow. Created by [`connect_processes`](crate::meet()).
pub struct Flow {
    index: usize,
    addresses: Vec<String>,
    /// Its timestamp is the step that outgoing payloads belong to. `None` once the search is over.
    input: Option<Handle<u64, CapacityContainerBuilder<Packet>>>,
    worker: Option<Worker>,
    inbox: Rc<RefCell<Inbox>>,
    watch: Arc<Watch>,
    waiting: Gauges,
    /// The connection threads.
    connections: Option<CommsGuard>,
}

/// Payloads that have arrived but have not been consumed yet.
#[derive(Default)]
struct Inbox {
    /// The step currently being received.
    step: u64,
    payloads: VecDeque<(usize, Payload)>,
    /// Payloads for the next step, from senders that finished this one before we did.
    early: Vec<(u64, usize, Payload)>,
    notices: VecDeque<(usize, Payload)>,
    /// The earliest step for which payloads may still arrive. `None` after the last step.
    open: Option<u64>,
}

impl Inbox {
    fn take(&mut self, step: u64, packet: Packet) {
        let Packet { from, is_notice, payload: Some(payload), .. } = packet else { return };
        if is_notice {
            self.notices.push_back((from, payload));
        } else if step == self.step {
            self.payloads.push_back((from, payload));
        } else {
            self.early.push((step, from, payload));
        }
    }
}

/// A lost process, which ends the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lost {
    /// Its index.
    pub process: usize,
    /// Its address.
    pub address: String,
    /// How the loss was detected.
    pub how: String,
}

impl fmt::Display for Lost {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "process {} ({}) was lost: {}", self.process, self.address, self.how)
    }
}

impl Flow {
    /// Builds a dataflow over `links`, which holds one connection to each other process, in process order.
    pub(crate) fn new(
        index: usize,
        addresses: Vec<String>,
        links: Vec<Option<Link>>,
        watch: Arc<Watch>,
    ) -> std::io::Result<Self> {
        let waiting = Gauges::default();
        let hooks = Hooks { spill: Some(waiting.policies()), ..Hooks::default() };
        let here = ProcessBuilder::new_typed_vector(1, hooks.refill.clone(), None);
        let (mut builders, connections) = initialize_networking_from_sockets(here, links, index, 1, hooks)?;
        let allocator = builders.pop().expect("one worker was asked for").build();
        // Without a clock a worker never sleeps.
        let mut worker =
            Worker::new(WorkerConfig::default(), Allocator::Tcp(allocator), Some(Instant::now()));
        assert_eq!(
            (worker.index(), worker.peers()),
            (index, addresses.len()),
            "timely expects a different set of processes"
        );
        let inbox = Rc::new(RefCell::new(Inbox { open: Some(0), ..Inbox::default() }));
        let taken = Rc::clone(&inbox);
        let mut input = Handle::new();
        worker.dataflow::<u64, _, _>(|scope| {
            let payloads = scope.input_from(&mut input);
            payloads.sink(DistributorPact(|_| Router), "payloads", move |(input, frontier)| {
                let mut inbox = taken.borrow_mut();
                input.for_each(|capability, packet| {
                    if let Some(step) = capability.least() {
                        inbox.take(*step, std::mem::take(packet));
                    }
                });
                inbox.open = frontier.frontier().first().copied();
            });
        });
        let (input, worker, connections) = (Some(input), Some(worker), Some(connections));
        Ok(Self { index, addresses, input, worker, inbox, watch, waiting, connections })
    }

    /// The lost process, if any.
    pub fn lost(&self) -> Option<Lost> {
        let (process, how) = self.watch.lost()?;
        Some(Lost { process: *process, address: self.addresses[*process].clone(), how: how.clone() })
    }

    fn push(&mut self, to: usize, is_notice: bool, payload: Payload) {
        if let Some(input) = &mut self.input {
            input.send_batch(&mut Packet { from: self.index, to, is_notice, payload: Some(payload) });
        }
    }
}

impl Peers for Flow {
    fn index(&self) -> usize {
        self.index
    }

    fn count(&self) -> usize {
        self.addresses.len()
    }

    fn send(&mut self, to: usize, payload: Payload) {
        self.push(to, false, payload);
    }

    fn receive(&mut self) -> Option<(usize, Payload)> {
        self.inbox.borrow_mut().payloads.pop_front()
    }

    fn close(&mut self) {
        if let Some(input) = &mut self.input {
            let next = *input.time() + 1;
            input.advance_to(next);
        }
    }

    fn closed(&self) -> bool {
        let inbox = self.inbox.borrow();
        inbox.open.is_none_or(|open| open > inbox.step)
    }

    fn next_step(&mut self) {
        let mut inbox = self.inbox.borrow_mut();
        inbox.step += 1;
        for (step, from, payload) in std::mem::take(&mut inbox.early) {
            inbox.take(step, Packet { from, payload: Some(payload), ..Packet::default() });
        }
    }

    fn notify(&mut self, notice: Payload) {
        let index = self.index;
        for to in (0..self.count()).filter(|to| *to != index) {
            self.push(to, true, Arc::clone(&notice));
        }
    }

    fn notice(&mut self) -> Option<(usize, Payload)> {
        self.inbox.borrow_mut().notices.pop_front()
    }

    fn turn(&mut self, timeout: Duration) {
        if let Some(worker) = &mut self.worker {
            worker.step_or_park(Some(timeout));
        }
    }

    fn is_broken(&self) -> bool {
        self.watch.is_broken()
    }

    fn waiting_bytes(&self) -> u64 {
        self.waiting.sum()
    }

    fn sent_bytes(&self) -> u64 {
        self.watch.sent_bytes.load(Relaxed)
    }
}

impl Drop for Flow {
    /// Shuts down together with the other processes, unless one was lost.
    fn drop(&mut self) {
        if !self.is_broken() && !std::thread::panicking() {
            self.watch.finish();
            self.input = None;
            let began = Instant::now();
            let timeout = || if self.watch.has_peer_exited() { PEER_EXITED_MAX } else { FINISHING_MAX };
            if let Some(worker) = &mut self.worker {
                while worker.step_or_park(Some(Duration::from_millis(10))) && began.elapsed() < timeout() {}
            }
        }
        self.input = None;
        self.worker = None;
        self.watch.end();
        self.connections = None;
    }
}

/// Bytes waiting in each queue between the worker and a connection.
#[derive(Clone, Default)]
struct Gauges(Arc<Mutex<Vec<Arc<AtomicU64>>>>);

impl Gauges {
    /// Returns spill policies for timely that never spill and only record the queue size.
    fn policies(&self) -> timely::communication::allocator::zero_copy::spill::SpillPolicyFn {
        let gauges = self.clone();
        Arc::new(move || {
            let bytes = Arc::new(AtomicU64::new(0));
            gauges.0.lock().expect("no thread panics while it holds this").push(Arc::clone(&bytes));
            (Box::new(Filled(Arc::clone(&bytes))), Box::new(Emptied(bytes)))
        })
    }

    fn sum(&self) -> u64 {
        let gauges = self.0.lock().expect("no thread panics while it holds this");
        gauges.iter().map(|bytes| bytes.load(Relaxed)).sum()
    }
}

/// Called after something is enqueued.
struct Filled(Arc<AtomicU64>);

impl SpillPolicy for Filled {
    fn apply(&mut self, queue: &mut VecDeque<QueueEntry>) {
        let bytes =
            |entry: &QueueEntry| if let QueueEntry::Bytes(bytes) = entry { bytes.len() as u64 } else { 0 };
        self.0.store(queue.iter().map(bytes).sum(), Relaxed);
    }
}

/// Called before the queue is drained.
struct Emptied(Arc<AtomicU64>);

impl SpillPolicy for Emptied {
    fn apply(&mut self, _queue: &mut VecDeque<QueueEntry>) {
        self.0.store(0, Relaxed);
    }
}
