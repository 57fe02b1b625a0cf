//! The supervisor, which starts node processes, runs commands, and tracks each process's state.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use highwater_supervisor::{Signal, tail};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use crate::control::{Command, Done, Order};
use crate::layout::{self, Layout, NodePlan};
use crate::links::{Link, Links};
use crate::process::{Process, ProcessEvent, ProcessEventKind};
use crate::state::{ClusterState, Event, Observation, ProcessState};

/// A node that has not shut down cleanly within this time is killed.
pub(crate) const GRACE: Duration = Duration::from_secs(20);

/// A node's current process.
struct Running {
    process: Process,
    generation: u64,
    /// The state to expect on exit, set once the process has been told to stop or killed.
    expected: Option<ProcessState>,
    /// Callers waiting for it to exit.
    waiting: Vec<oneshot::Sender<Done>>,
}

/// Manages a cluster's nodes. Every change to them goes through here, one at a time.
pub(crate) struct Supervisor {
    program: PathBuf,
    directory: PathBuf,
    layout: Layout,
    links: Links,
    began: Instant,
    running: BTreeMap<i32, Running>,
    generations: u64,
    events: mpsc::UnboundedSender<ProcessEvent>,
    state: ClusterState,
    /// Events that have not been taken yet.
    fresh: Vec<Event>,
    /// Nodes that are serving and have not been announced yet. Each is announced once.
    serving: Vec<i32>,
    served: BTreeSet<i32>,
}

impl Supervisor {
    pub(crate) fn new(
        program: PathBuf,
        directory: PathBuf,
        layout: Layout,
        links: Links,
        news: mpsc::UnboundedSender<ProcessEvent>,
    ) -> Self {
        Self {
            program,
            directory,
            state: ClusterState::new(&layout),
            layout,
            links,
            began: Instant::now(),
            running: BTreeMap::new(),
            generations: 0,
            events: news,
            fresh: Vec::new(),
            serving: Vec::new(),
            served: BTreeSet::new(),
        }
    }

    /// The cluster's current state.
    pub(crate) fn state(&self) -> &ClusterState {
        &self.state
    }

    /// Takes the events since the last call.
    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.fresh)
    }

    /// Takes the nodes that have started serving since the last call. Each is returned only once.
    pub(crate) fn take_serving(&mut self) -> Vec<i32> {
        std::mem::take(&mut self.serving)
    }

    /// The nodes that can respond to requests.
    pub(crate) fn answering(&self) -> BTreeSet<i32> {
        let answers = |process| matches!(process, ProcessState::Starting | ProcessState::Running);
        self.state.nodes.iter().filter(|node| answers(node.process)).map(|node| node.id).collect()
    }

    /// Whether every node failed before any started serving.
    pub(crate) fn is_stillborn(&self) -> bool {
        self.served.is_empty() && self.state.nodes.iter().all(|node| node.process == ProcessState::Failed)
    }

    /// Points the user to a broker's log if no node has started serving yet.
    pub(crate) fn complain_if_nobody_serves(&mut self, after: Duration) {
        let broker = self.layout.nodes.iter().find(|node| node.broker.is_some());
        if let (true, Some(broker)) = (self.served.is_empty(), broker) {
            let log = layout::log(&self.directory, broker.id);
            self.tell(format!(
                "no broker is serving after {} s; see {} for what it is waiting for",
                after.as_secs(),
                log.display()
            ));
        }
    }

    /// The nodes that have a process: the brokers if `brokers` is set, otherwise the rest.
    pub(crate) fn alive(&self, brokers: bool) -> Vec<i32> {
        let is_one = |id: &i32| self.layout.node(*id).is_some_and(|node| node.broker.is_some() == brokers);
        self.running.keys().copied().filter(is_one).collect()
    }

    pub(crate) fn tell(&mut self, what: String) {
        let at_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let event = Event { at_ms, what };
        self.fresh.push(event.clone());
        self.state.tell(event);
    }

    fn set(&mut self, id: i32, process: ProcessState) {
        let pid = self.running.get(&id).map(|running| running.process.pid);
        if let Some(node) = self.state.node_mut(id) {
            node.process = process;
            node.pid = pid;
        }
    }

    fn process_of(&self, id: i32) -> Result<ProcessState, String> {
        self.state.node(id).map(|node| node.process).ok_or_else(|| {
            let ids: Vec<i32> = self.state.nodes.iter().map(|node| node.id).collect();
            format!("found node {id}, expected one of {}", crate::state::listed(&ids))
        })
    }

    /// Runs a command and replies. For a stop or a kill, the reply waits until the process has exited, so that the node can be started again.
    pub(crate) fn order(&mut self, order: Order) {
        let Order { command, reply } = order;
        let done = self.carry_out(&command);
        let ending = match (&command, &done) {
            (Command::Stop { node } | Command::Kill { node }, Ok(_)) => self.running.get_mut(node),
            _ => None,
        };
        match ending {
            Some(running) => running.waiting.push(reply),
            // The caller may be gone.
            None => drop(reply.send(done.unwrap_or_else(Done::refused))),
        }
    }

    /// Runs a command without waiting for its effects.
    pub(crate) fn carry_out(&mut self, command: &Command) -> Result<Done, String> {
        match *command {
            Command::Status => {
                self.state.traffic = self.links.traffic();
                Ok(Done::status(self.state.clone()))
            }
            Command::Start { node } => {
                self.start(node).map(|()| Done::saying(format!("node {node} is starting")))
            }
            Command::Stop { node } => {
                self.stop(node)?;
                Ok(Done::saying(format!("node {node} is stopping")))
            }
            Command::Kill { node } => {
                let running = self.running_mut(node)?;
                running.expected = Some(ProcessState::Killed);
                running.process.signal(Signal::KILL);
                self.set(node, ProcessState::Killed);
                Ok(self.done(format!("node {node}: killed")))
            }
            Command::Pause { node } => {
                if self.process_of(node)? == ProcessState::Paused {
                    return Err(format!("node {node} is already paused"));
                }
                self.running_mut(node)?.process.signal(Signal::STOP);
                self.set(node, ProcessState::Paused);
                Ok(self.done(format!("node {node}: paused")))
            }
            Command::Resume { node } => {
                let process = self.process_of(node)?;
                if process != ProcessState::Paused {
                    return Err(format!("node {node} is {process}, not paused"));
                }
                self.running_mut(node)?.process.signal(Signal::CONT);
                let after =
                    if self.served.contains(&node) { ProcessState::Running } else { ProcessState::Starting };
                self.set(node, after);
                Ok(self.done(format!("node {node}: resumed")))
            }
            Command::Cut { node, other } => {
                self.pair(node, other)?;
                let text = format!("link between {node} and {other}: cut");
                Ok(self.cut([(node, other), (other, node)], text))
            }
            Command::CutFrom { node, from } => {
                self.pair(node, from)?;
                Ok(self.cut([(from, node)], format!("link from {from} to {node}: cut")))
            }
            Command::Isolate { node } => {
                self.process_of(node)?;
                self.links_can_be_cut()?;
                let others = self.state.nodes.iter().map(|other| other.id).filter(|other| *other != node);
                let links: Vec<Link> = others.flat_map(|other| [(node, other), (other, node)]).collect();
                Ok(self.cut(links, format!("node {node}: isolated")))
            }
            Command::Heal { between: None } => {
                self.links.heal(|_| true);
                self.state.cuts = self.links.all_cut();
                Ok(self.done("all links: healed".to_owned()))
            }
            Command::Heal { between: Some((node, other)) } => {
                self.pair(node, other)?;
                self.links.heal(|link| link == (node, other) || link == (other, node));
                self.state.cuts = self.links.all_cut();
                Ok(self.done(format!("link between {node} and {other}: healed")))
            }
        }
    }

    fn done(&mut self, what: String) -> Done {
        self.tell(what.clone());
        Done::saying(what)
    }

    fn cut(&mut self, links: impl IntoIterator<Item = Link>, text: String) -> Done {
        self.links.cut(links);
        self.state.cuts = self.links.all_cut();
        self.done(text)
    }

    fn links_can_be_cut(&self) -> Result<(), String> {
        match self.layout.is_direct() && self.layout.nodes.len() > 1 {
            true => Err("links cannot be cut, because the nodes connect directly. Create the cluster without --direct.".to_owned()),
            false => Ok(()),
        }
    }

    fn pair(&self, one: i32, other: i32) -> Result<(), String> {
        self.process_of(one)?;
        self.process_of(other)?;
        if one == other {
            return Err(format!("found node {one} twice, expected two different nodes"));
        }
        self.links_can_be_cut()
    }

    fn running_mut(&mut self, id: i32) -> Result<&mut Running, String> {
        let process = self.process_of(id)?;
        self.running
            .get_mut(&id)
            .filter(|running| running.expected.is_none())
            .ok_or_else(|| format!("node {id} is {process}, not running. Start it first."))
    }

    /// Starts a node that has no process.
    pub(crate) fn start(&mut self, id: i32) -> Result<(), String> {
        let process = self.process_of(id)?;
        if let Some(running) = self.running.get(&id) {
            return Err(match running.expected {
                Some(_) => format!("node {id} is {process}, but its process has not exited yet. Try again."),
                None => format!("node {id} is already {process}"),
            });
        }
        self.generations += 1;
        let generation = self.generations;
        let file = layout::properties(&self.directory, id);
        let log = layout::log(&self.directory, id);
        let is_server_alone = self.layout.node(id).is_some_and(NodePlan::is_server_alone);
        let command = if is_server_alone { "coordination" } else { "broker" };
        let started = Process::start(
            (self.program.as_path(), command),
            &file,
            &log,
            (id, generation),
            self.events.clone(),
        );
        let process = started
            .map_err(|error| format!("node {id}: {} cannot be started: {error}", self.program.display()))?;
        let pid = process.pid;
        self.running.insert(id, Running { process, generation, expected: None, waiting: Vec::new() });
        self.set(id, ProcessState::Starting);
        self.tell(format!("node {id}: started as process {pid}"));
        Ok(())
    }

    fn stop(&mut self, id: i32) -> Result<(), String> {
        let news = self.events.clone();
        let running = self.running_mut(id)?;
        running.expected = Some(ProcessState::Stopped);
        running.process.signal(Signal::TERM);
        running.process.signal(Signal::CONT);
        let generation = running.generation;
        tokio::spawn(async move {
            sleep(GRACE).await;
            let _ = news.send(ProcessEvent { node: id, generation, what: ProcessEventKind::Overdue });
        });
        self.set(id, ProcessState::Stopping);
        self.tell(format!("node {id}: stopping"));
        Ok(())
    }

    /// Kills all remaining processes.
    pub(crate) fn kill_all(&mut self) {
        for running in self.running.values_mut() {
            running.expected.get_or_insert(ProcessState::Killed);
            running.process.signal(Signal::KILL);
        }
    }

    /// Handles an event from a process.
    pub(crate) fn hear(&mut self, news: ProcessEvent) {
        let ProcessEvent { node: id, generation, what } = news;
        if self.running.get(&id).is_none_or(|running| running.generation != generation) {
            return;
        }
        match what {
            ProcessEventKind::Serves => {
                if self.state.node(id).is_some_and(|node| node.process == ProcessState::Starting) {
                    self.set(id, ProcessState::Running);
                }
                self.tell(format!("node {id}: serving"));
                if self.served.insert(id) {
                    self.serving.push(id);
                }
            }
            ProcessEventKind::Overdue => {
                if let Some(running) = self.running.get(&id) {
                    running.process.signal(Signal::KILL);
                }
                self.tell(format!("node {id}: did not stop within {} s; killing it", GRACE.as_secs()));
            }
            ProcessEventKind::Ended(status) => {
                let Some(running) = self.running.remove(&id) else { return };
                let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
                let text = match running.expected {
                    Some(ProcessState::Stopped) => format!("node {id}: stopped ({status})"),
                    Some(_) => format!("node {id}: its process exited ({status})"),
                    None => self.obituary(id, &status),
                };
                self.set(id, running.expected.unwrap_or(ProcessState::Failed));
                let is_killed = running.expected == Some(ProcessState::Killed);
                let reply = if is_killed { format!("node {id}: killed") } else { text.clone() };
                self.tell(text);
                for waiting in running.waiting {
                    // The caller may be gone.
                    let _ = waiting.send(Done::saying(reply.clone()));
                }
            }
        }
    }

    /// Describes a node's unexpected exit.
    fn obituary(&self, id: i32, status: &str) -> String {
        let log = layout::log(&self.directory, id);
        match tail(&log) {
            Ok(tail) => format!(
                "node {id}: exited unexpectedly ({status}); last lines of {}:\n  {}",
                log.display(),
                tail.replace('\n', "\n  ")
            ),
            Err(error) => format!("node {id}: exited unexpectedly ({status}); {}: {error}", log.display()),
        }
    }

    /// Applies the result of polling the nodes.
    pub(crate) fn observe(&mut self, seen: Observation) {
        for text in self.state.observe(seen) {
            self.tell(text);
        }
    }
}
