//! A node in a world: how it starts, handles messages and timers, and stops.

use std::time::Duration;

use highwater_core::quorum::ReplicaKey;
use highwater_core::{Instant, NodeId, Token, Uuid};
use highwater_log::disk::{Failure, Loss, Operation, SimulatedDisk};
use highwater_node::message::{Input, Output};
use highwater_node::{Node, NodeConfig, Roles};
use rustc_hash::FxHashMap;

use super::event::{Body, Event, Message};
use super::{Part, World};
use crate::ledger;
use crate::random::{Draw, Purpose, keyed};
use crate::scenario::{Scenario, ScriptAction};
use crate::violation::Check;
use crate::{Invariant, Violation};

/// The time it takes for a connection to be refused, in microseconds.
const REFUSED_US: u64 = 300;

/// A node, running or not.
pub(crate) struct Running {
    pub(crate) node: Option<Node<SimulatedDisk>>,
    pub(crate) config: NodeConfig,
    pub(super) disk: SimulatedDisk,
    formatted: bool,
    /// The senders of its unanswered requests, by token.
    requesters: FxHashMap<Token, Requester>,
    /// When its timer fires.
    timer_at: Option<Instant>,
    /// Whether a disk fault was injected, which allows the node to stop.
    pub(super) disk_fails: bool,
    /// Whether all disk reads fail.
    pub(super) reads_fail: bool,
    /// Set during a shutdown: how long it then stays down.
    pub(super) leaving: Option<u64>,
    pub(super) flushes: u64,
    /// Its disk's count of slow operations before its step.
    pub(super) slow_operations: u64,
    /// The same for its reads of evicted bytes.
    pub(super) cold_reads: u64,
    /// How many times its disk was wiped.
    pub(super) wiped: u32,
}

/// The sender of a request. A probe poses as another node.
#[derive(Debug, Clone, Copy)]
enum Requester {
    Node { node: usize, life: u32, correlation: u64 },
    Client { client: u32, number: u64 },
    Probe { number: u64 },
}

impl Running {
    /// Creates a node with an empty disk.
    pub(super) fn new(scenario: &Scenario, index: usize) -> Self {
        Self {
            node: None,
            disk: blank_disk(scenario, index, 0),
            config: config(scenario, index),
            formatted: false,
            requesters: FxHashMap::default(),
            timer_at: None,
            disk_fails: false,
            reads_fail: false,
            leaving: None,
            flushes: 0,
            slow_operations: 0,
            cold_reads: 0,
            wiped: 0,
        }
    }

    /// Makes all its disk reads fail until it crashes.
    pub(super) fn fail_reads(&mut self) {
        self.reads_fail = true;
        let operation = Operation::Read;
        self.disk.fail(Failure { operation, path: String::new(), after: 0, times: u64::MAX });
    }

    pub(crate) fn is_up(&self) -> bool {
        self.node.is_some()
    }
}

/// A node's empty disk, after it was wiped this many times.
fn blank_disk(scenario: &Scenario, index: usize, wiped: u32) -> SimulatedDisk {
    SimulatedDisk::new(keyed(scenario.seed, Purpose::Disk, index as u64, wiped.into()).roll())
}

/// A node's directory id.
fn directory(index: usize, wiped: u32) -> Uuid {
    Uuid(0x1000 + (index as u128) * 0x100 + u128::from(wiped))
}

fn config(scenario: &Scenario, index: usize) -> NodeConfig {
    let shape = &scenario.shape;
    let setup = &shape.nodes[index];
    let voters = shape.nodes.iter().enumerate().filter(|(_, node)| node.controller);
    let voters =
        voters.map(|(index, node)| ReplicaKey { id: NodeId(node.id), directory: directory(index, 0) });
    let roles = Roles { broker: setup.broker, controller: setup.controller };
    let mut config =
        NodeConfig::new(NodeId(setup.id), roles, "simulated", directory(index, 0), voters.collect());
    let ms = Duration::from_millis;
    let timing = &shape.timing;
    config.quorum_election_timeout = ms(timing.quorum_election_timeout);
    config.quorum_fetch_timeout = ms(timing.quorum_fetch_timeout);
    config.quorum_election_backoff_max = ms(timing.quorum_election_backoff_max);
    config.quorum_request_timeout = ms(timing.quorum_request_timeout);
    config.quorum_retry_backoff = ms(timing.quorum_retry_backoff);
    config.quorum_fetch_wait_max = ms(timing.quorum_fetch_wait_max);
    config.quorum_pre_vote = timing.quorum_pre_vote;
    config.quorum_fetch_max_bytes = timing.quorum_fetch_max_bytes;
    config.metadata_snapshot_bytes = timing.metadata_snapshot_bytes;
    config.broker_session_timeout = ms(timing.broker_session_timeout);
    config.broker_heartbeat_interval = ms(timing.broker_heartbeat_interval);
    config.broker_registration_backoff = ms(timing.broker_heartbeat_interval / 2 + 1);
    config.controller_request_timeout = ms(timing.controller_request_timeout);
    config.controlled_shutdown_timeout = ms(timing.controlled_shutdown_timeout);
    config.replica_lag_time_max = ms(timing.replica_lag_time_max);
    config.replica_fetch_wait_max = ms(timing.replica_fetch_wait_max);
    config.replica_fetch_backoff = ms(timing.replica_fetch_backoff);
    config.replica_socket_timeout = ms(timing.replica_socket_timeout);
    config.high_watermark_checkpoint_interval = ms(timing.high_watermark_checkpoint_interval);
    config.min_insync_replicas = shape.topics.min_insync_replicas;
    config.unclean_leader_election_enable = shape.topics.unclean;
    config.default_replication_factor = shape.topics.replication_factor;
    config.num_partitions = shape.topics.partitions as i32;
    config.eligible_leader_replicas = shape.topics.eligible_leader_replicas;
    config.log_flush_interval_messages = shape.topics.flush_every;
    config.log_segment_bytes = 4096;
    config
}

impl World {
    /// Handles an event that is not held, unless its node is paused.
    pub(super) fn dispatch(&mut self, event: Event) -> Check {
        let event = match event.node() {
            Some(node) => self.lab.admit(node, event),
            None => Some(event),
        };
        let Some(event) = event else { return Ok(()) };
        match event {
            Event::Failed { to: node, life, .. }
            | Event::Timer { node, life }
            | Event::Flushed { node, life, .. }
            | Event::Works { node, life, .. }
            | Event::Reads { node, life, .. }
            | Event::Killed { node, life, .. }
                if !self.lab.lives(node, life) => {}
            Event::Requested { to, .. } | Event::Probed { to, .. } if !self.nodes[to].is_up() => {}
            Event::Start { node } => self.start(node)?,
            Event::Message(message) => self.arrive(message)?,
            Event::Failed { to, correlation, .. } => self.input(to, Input::Failed { correlation })?,
            Event::Requested { to, client, number, request } => {
                let token = self.token(to, Requester::Client { client, number });
                self.input(to, Input::Client { token, request: *request })?;
            }
            Event::Probed { to, from, number, request } => {
                let token = self.token(to, Requester::Probe { number });
                self.input(to, Input::Request { token, from, request: *request })?;
            }
            Event::Answered { client, number, response } => {
                self.count();
                self.answered(client, number, *response)?;
            }
            Event::GivesUp { client, number } => self.gives_up(client, number)?,
            Event::Timer { node, .. } => self.timer(node)?,
            Event::Flushed { node, log, flusher, .. } => match flusher {
                Some(flusher) => self.input(node, Input::Flushed { log, flushed: flusher.flush() })?,
                None => self.input(node, Input::Flush(log))?,
            },
            Event::Works { node, work, .. } => self.work(node, work)?,
            Event::Reads { node, read, .. } => self.read(node, &read)?,
            Event::Heals { .. } if self.part != Part::Faults => {}
            Event::Heals { from, to, both_ways } => self.cut(&from, &to, both_ways, false),
            Event::Killed { node, down_us, .. } => {
                self.stop(node, Loss::Nothing, false);
                self.restart_in(node, down_us);
            }
            Event::Look => self.look()?,
            Event::Happens(entry) => {
                self.count();
                self.done.push((*entry).clone());
                match entry.what {
                    ScriptAction::Fault(fault) => self.fault(fault)?,
                    ScriptAction::Operation { client, wants } => self.operate(client, wants),
                }
            }
        }
        Ok(())
    }

    fn arrive(&mut self, message: Message) -> Check {
        let Message { from, to, life, correlation, .. } = message;
        let input = match message.body {
            Body::Request(request) if self.nodes[to].is_up() => {
                let token = self.token(to, Requester::Node { node: from, life, correlation });
                Input::Request { token, from: self.ledger.ids[from], request: *request }
            }
            Body::Response(response) if self.lab.lives(to, life) => {
                Input::Response { correlation, response: *response }
            }
            // The connection is refused. The sender finds out unless the link to it is cut.
            Body::Request(_) if self.lab.reaches(to, from) => {
                self.lab.schedule_in(REFUSED_US, Event::Failed { to: from, life, correlation });
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.counts.deliveries += 1;
        self.input(to, input)
    }

    /// Remembers who sent a request to a node, and returns the token for its response.
    fn token(&mut self, index: usize, requester: Requester) -> Token {
        let token = self.lab.token();
        self.nodes[index].requesters.insert(token, requester);
        token
    }

    /// Starts a node, on a new disk if it has none.
    pub(crate) fn start(&mut self, index: usize) -> Check {
        if self.nodes[index].is_up() {
            return Ok(());
        }
        self.count();
        self.lab.start(index);
        self.forget_unsaved_epochs(index);
        let wall_ms = self.is_imperfect().then(|| self.wall_ms_of(index));
        let (running, life) = (&mut self.nodes[index], self.lab.incarnation(index));
        running.disk_fails = false;
        running.leaving = None;
        let rng = keyed(self.scenario.seed, Purpose::Node, index as u64, life.into()).roll();
        let refused = |what: &str, error: String| {
            let found = format!("n{} cannot {what}: {error}", running.config.node_id.0);
            Violation::new(Invariant::Stop, found, "a node that can restart from its own disk")
        };
        let fresh = !running.formatted;
        if fresh {
            Node::format(&running.config, &running.disk)
                .map_err(|error| refused("format its disk", error.to_string()))?;
            running.formatted = true;
        }
        let (now, mut config) = (self.lab.time_of(index), running.config.clone());
        wall_ms.into_iter().for_each(|wall_ms| config.set_clock(now, wall_ms));
        let opened = Node::open(config, self.rules, running.disk.clone(), rng, now);
        running.node = Some(opened.map_err(|error| refused("start", error.to_string()))?);
        self.counts.restarts += u64::from(life > 1);
        self.power_on(index);
        self.reopened(index, fresh)?;
        self.evict(index);
        self.after(index)
    }

    /// Counts an event, and gives a node its input.
    fn input(&mut self, index: usize, input: Input) -> Check {
        self.count();
        self.drive(index, input)
    }

    /// Gives a node an input, and handles its outputs.
    pub(super) fn drive(&mut self, index: usize, input: Input) -> Check {
        self.show_input(index, &input);
        self.read_clock(index);
        let Some(node) = &mut self.nodes[index].node else { return Ok(()) };
        node.handle(self.lab.time_of(index), input);
        self.after(index)
    }

    fn timer(&mut self, index: usize) -> Check {
        self.read_clock(index);
        let running = &mut self.nodes[index];
        let is_due = running.timer_at.take_if(|at| *at <= self.lab.now).is_some();
        let (true, Some(node)) = (is_due, &mut running.node) else { return Ok(()) };
        let (name, now) = (self.ledger.ids[index], self.lab.time_of(index));
        if node.deadline().is_some_and(|deadline| deadline <= now) {
            node.elapse(now);
            self.count();
            self.note(|| format!("{name}: a timer expires"));
            return self.after(index);
        }
        self.set_timer(index);
        Ok(())
    }

    /// After a node's step: checks its changes, handles its outputs, and sets its timer.
    pub(super) fn after(&mut self, index: usize) -> Check {
        self.begin_work(index)?;
        self.observe(index)?;
        self.evict(index);
        while let Some(output) = self.nodes[index].node.as_mut().and_then(Node::poll) {
            self.show_output(index, &output);
            self.output(index, output)?;
        }
        self.set_timer(index);
        Ok(())
    }

    pub(super) fn set_timer(&mut self, index: usize) {
        let running = &mut self.nodes[index];
        let Some(deadline) = running.node.as_ref().and_then(Node::deadline) else { return };
        // A timer that is already due fires a microsecond later, so that time moves on.
        let earliest = self.lab.after(1);
        let at = self.lab.clock(index).when(deadline, earliest);
        if running.timer_at.is_none_or(|set| at < set) {
            running.timer_at = Some(at);
            self.lab.schedule(at, Event::Timer { node: index, life: self.lab.incarnation(index) });
        }
    }

    fn output(&mut self, index: usize, output: Output) -> Check {
        let (running, life) = (&mut self.nodes[index], self.lab.incarnation(index));
        match output {
            Output::Send { to, correlation, request } => {
                let Some(to) = self.ledger.node(to) else { return Ok(()) };
                self.send(Message {
                    from: index,
                    to,
                    life,
                    correlation,
                    body: Body::Request(request.into()),
                });
            }
            Output::Reply { token, response } => match running.requesters.remove(&token) {
                Some(Requester::Node { node: to, life, correlation }) => {
                    let body = Body::Response(response.into());
                    self.send(Message { from: index, to, life, correlation, body });
                }
                Some(Requester::Probe { number }) => {
                    drop(self.external_client.replies.insert(number, response))
                }
                Some(Requester::Client { .. }) | None => {}
            },
            Output::Answer { token, response } => {
                if let Some(Requester::Client { client, number }) = running.requesters.remove(&token) {
                    self.expect_timely(index, &response)?;
                    self.answering(index, client, number, &response)?;
                    self.send_client(
                        client,
                        number,
                        Event::Answered { client, number, response: response.into() },
                    );
                }
            }
            Output::Flush(log) => {
                running.flushes += 1;
                let (disk, which) = (&self.scenario.shape.disk, index as u64 | u64::from(life) << 16);
                let mut rng = keyed(self.scenario.seed, Purpose::Disk, which, running.flushes);
                let micros = rng.between(disk.flush_us_min, disk.flush_us_max);
                // Half of the flushes run inside a step of the node, and half in the background.
                let elsewhere = rng.between(0, 1) == 1;
                let flusher = running.node.as_mut().filter(|_| elsewhere).and_then(|node| node.flusher(log));
                if elsewhere && flusher.is_none() {
                    // The log was already flushed, and the node has just noticed.
                    return self.observe(index);
                }
                self.lab.schedule_in(micros, Event::Flushed { node: index, life, log, flusher });
            }
            Output::Report(line) => {
                let name = self.ledger.ids[index];
                self.note(|| format!("{name} reports: {line}"));
            }
            Output::Stopped(reason) => return self.stopped(index, reason),
        }
        Ok(())
    }

    /// Handles a node that has stopped by itself.
    fn stopped(&mut self, index: usize, reason: Option<String>) -> Check {
        let (name, &Running { disk_fails, leaving, .. }) = (self.ledger.ids[index], &self.nodes[index]);
        if let (Some(reason), false) = (&reason, disk_fails) {
            let found = format!("{name} stops: {reason}");
            return Invariant::Stop.fails(found, "a node that keeps running while its disk works");
        }
        self.note(|| format!("{name} has stopped{}", reason.map_or(String::new(), |why| format!(": {why}"))));
        // A clean shutdown flushes everything, so it must survive a power loss.
        let clean = leaving.is_some() && !disk_fails;
        self.stop(index, if clean { Loss::Everything } else { Loss::Nothing }, clean);
        if let Some(down_us) = leaving {
            self.restart_in(index, down_us);
        }
        Ok(())
    }

    /// Kills a node.
    pub(crate) fn stop(&mut self, index: usize, loss: Loss, clean: bool) {
        // The controller also treats a shutdown as unclean if the node did not know its broker epoch (KIP-966).
        if !clean || !self.ledger.is_registered(index) {
            self.ledger.crashed_everywhere(index, ledger::Loss::Nothing);
        }
        // The requests that waited for it are refused.
        self.resume(index);
        self.lab.crash(index);
        let running = &mut self.nodes[index];
        running.node = None;
        running.requesters.clear();
        running.timer_at = None;
        running.reads_fail = false;
        running.disk.crash(loss);
        running.disk.set_capacity(u64::MAX);
        self.ledger.nodes[index].up = false;
        self.show_end(index, clean);
    }

    /// Ends a node's pause, and requeues the events that waited for it.
    pub(crate) fn resume(&mut self, index: usize) {
        for event in self.lab.resume(index) {
            self.lab.schedule_in(0, event);
        }
    }

    /// Kills a node, and replaces its disk with an empty one that has a new directory id. It loses every replica, empty or not.
    pub(crate) fn wipe(&mut self, index: usize) {
        self.ledger.wiped |= 1 << index;
        self.ledger.crashed_everywhere(index, ledger::Loss::Records);
        if self.nodes[index].is_up() {
            self.stop(index, Loss::Nothing, false);
        }
        let running = &mut self.nodes[index];
        running.wiped += 1;
        running.disk = blank_disk(&self.scenario, index, running.wiped);
        running.config.directory_id = directory(index, running.wiped);
        running.formatted = false;
        self.ledger.nodes[index].directory = running.config.directory_id;
    }

    pub(super) fn restart_in(&mut self, index: usize, down_us: u64) {
        self.lab.schedule_in(down_us.max(1), Event::Start { node: index });
    }
}
