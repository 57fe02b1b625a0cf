//! The nodes and services of one cluster that the suite started from a launch file, and the faults that it injects.

mod bypass;
mod cuts;
mod excerpt;
mod exit;
mod footprint;
mod ids;
mod instance;
mod layout;
mod logs;
mod spinning;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_ports::Reservations;
use highwater_proxy::Messages;
use highwater_supervisor::network::Network;
use highwater_supervisor::{Process, Scratch, Signal, Stall, Tree, Unflushed};

use crate::faults::Injection;
use crate::launch::file::{Injected, Method, PowerLoss};
use crate::launch::scope::{Format, LaterSettings, Layout, ProcessRef, identity};
use crate::launch::{CLIENT, CONTROLLER};
use crate::power_loss::Lost;
use crate::{Launch, Place};
use cuts::Cuts;
pub(crate) use exit::{AllowedExits, Exit, KEEPS_RUNNING, tells_of_taken_port, violating_exit};
pub(crate) use footprint::Footprint;
use instance::Instance;
pub(crate) use instance::NOT_READY;
pub(crate) use logs::Logs;
use spinning::SpinWatch;

/// The environment variable that names a directory in which to keep the logs.
const LOGS: &str = "HIGHWATER_LAUNCH_LOGS";

/// The interval between readiness checks.
const LOOK: Duration = Duration::from_millis(30);

/// Describes the cluster to start.
pub(crate) struct Plan<'a> {
    pub(crate) ids: &'a [i32],
    pub(crate) settings: &'a BTreeMap<String, String>,
    pub(crate) method: Option<Method>,
    pub(crate) java_class_option: String,
    /// Whether the voters can change.
    pub(crate) is_dynamic: bool,
    /// The nodes that are not controllers.
    pub(crate) non_voters: Vec<i32>,
    /// Whether the others are only controllers.
    pub(crate) has_dedicated_controllers: bool,
    /// See [`Layout::id_offset`].
    pub(crate) id_offset: i32,
    /// Whether [`Nodes::check`] may report a node's exit as a violation.
    pub(crate) judges_exits: bool,
}

/// All nodes, up or down, by number. Dropping this kills their processes.
#[derive(Debug)]
pub(crate) struct Nodes {
    launch: Arc<Launch>,
    layout: Layout,
    logs: PathBuf,
    /// See [`Instance::log_starts`].
    log_starts: BTreeMap<ProcessRef, Vec<u64>>,
    paused: BTreeSet<i32>,
    /// The deadline for the most recently started nodes to become ready.
    pub(crate) deadline: Instant,
    /// When the last check for connections that bypass the proxies ran, unless cuts are trusted.
    audited: Option<Instant>,
    /// Where nodes were connected to since then. Reading that takes so long that doing it for each link would draw a cut out.
    peers: BTreeMap<i32, BTreeSet<std::net::SocketAddr>>,
    /// Whether a scenario has used them.
    pub(crate) is_used: bool,
    /// How the process ended that [`Self::check`] last reported.
    pub(crate) exit: Option<Exit>,
    pub(crate) allowed_exits: AllowedExits,
    /// See [`Plan::judges_exits`]. It ends when a node loses data, since it may then refuse to run.
    judges_exits: bool,
    /// When `ready` first held for each.
    ready_at: BTreeMap<ProcessRef, Instant>,
    /// For the nodes that were killed while they were traced, until they lose power or start.
    unflushed: BTreeMap<i32, Unflushed>,
    was_traced: Cell<bool>,
    /// Set once a scenario or a workload uses them.
    spin_watch: Option<SpinWatch>,
    // Fields are dropped in this order: processes before their network and their files.
    processes: BTreeMap<ProcessRef, Process>,
    cuts: Option<Cuts>,
    _directories: (Scratch, Rc<Scratch>),
    _ports: Reservations,
}

impl Nodes {
    /// Starts the services and then the nodes, and waits until `ready` holds for each.
    pub(crate) fn launch(launch: &Arc<Launch>, cache: &Rc<Scratch>, plan: &Plan<'_>) -> Result<Self, Fault> {
        let mut nodes = Self::prepare(launch, cache, plan)?;
        nodes.boot(&nodes.with_processes().into_iter().map(ProcessRef::Node).collect::<Vec<_>>())?;
        Ok(nodes)
    }

    /// Starts the services, and sets the nodes up without starting them.
    pub(crate) fn prepare(launch: &Arc<Launch>, cache: &Rc<Scratch>, plan: &Plan<'_>) -> Result<Self, Fault> {
        let nodes = Self::new(launch, cache, plan);
        let mut nodes = nodes.map_err(|error| Fault::Broken(format!("{}: {error}", launch.origin)))?;
        nodes.expect_ids();
        nodes.explain_counts_by_bypasses();
        for service in launch.services() {
            nodes.instance(service).prepare()?;
            nodes.boot(&[service])?;
        }
        nodes
            .with_processes()
            .into_iter()
            .try_for_each(|id| nodes.instance(ProcessRef::Node(id)).prepare())?;
        Ok(nodes)
    }

    fn new(launch: &Arc<Launch>, cache: &Rc<Scratch>, plan: &Plan<'_>) -> io::Result<Self> {
        let scratch = Scratch::new("hw-nodes-")?;
        let mut ports = Reservations::default();
        let mut layout = Layout::default();
        let has_namespaces = plan.method == Some(Method::Namespaces);
        let network = has_namespaces.then(|| Network::beside_others(plan.ids)).transpose()?;
        layout.sites = layout::sites(launch, plan, network.as_ref(), scratch.path(), &mut ports)?;
        layout.cluster_id = identity();
        layout.cache = cache.path().to_owned();
        layout.settings = plan.settings.clone();
        layout.format = if plan.is_dynamic { Format::First } else { Format::Static };
        layout.non_voters = plan.non_voters.clone();
        layout.has_dedicated_controllers = plan.has_dedicated_controllers;
        layout.id_offset = plan.id_offset;
        layout.java_class_option = plan.java_class_option.clone();
        Ok(Self {
            launch: launch.clone(),
            logs: match std::env::var_os(LOGS).filter(|path| !path.is_empty()) {
                Some(path) => next_directory(path.as_ref())
                    .map_err(|error| io::Error::other(format!("{LOGS}={}: {error}", path.display())))?,
                None => scratch.path().to_owned(),
            },
            log_starts: BTreeMap::new(),
            paused: BTreeSet::new(),
            deadline: Instant::now(),
            audited: Some(Instant::now()),
            peers: BTreeMap::new(),
            is_used: false,
            exit: None,
            allowed_exits: AllowedExits::default(),
            judges_exits: plan.judges_exits,
            ready_at: BTreeMap::new(),
            unflushed: BTreeMap::new(),
            was_traced: Cell::new(false),
            spin_watch: None,
            processes: BTreeMap::new(),
            cuts: plan.method.map(|_| Cuts::new(network, &layout)).transpose()?,
            layout,
            _directories: (scratch, cache.clone()),
            _ports: ports,
        })
    }

    /// Starts a group together and waits until it is ready.
    fn boot(&mut self, group: &[ProcessRef]) -> Result<(), Fault> {
        group.iter().try_for_each(|who| self.spawn(*who))?;
        for &who in group {
            let mut searched = [0; 2];
            loop {
                self.check()?;
                let (instance, left) =
                    (self.instance(who), self.deadline.saturating_duration_since(Instant::now()));
                match instance.unready(&mut searched, left)? {
                    None => break,
                    Some(why) if left.is_zero() => {
                        return Err(instance.never_ready(&why, self.processes.get(&who)));
                    }
                    Some(_) => std::thread::sleep(LOOK),
                }
            }
            self.ready_at.insert(who, Instant::now());
        }
        let began = Instant::now();
        for &who in group {
            self.instance(who).run("after_ready", self.launch.program(who).after_ready.as_ref())?;
        }
        self.deadline += began.elapsed();
        Ok(())
    }

    fn instance(&self, who: ProcessRef) -> Instance<'_> {
        let network = self.cuts.as_ref().and_then(|cuts| cuts.network.as_ref());
        let log_starts = self.log_starts.get(&who).map_or(&[][..], Vec::as_slice);
        Instance { launch: &self.launch, layout: &self.layout, who, logs: &self.logs, log_starts, network }
    }

    /// Called when a scenario or a workload begins on them.
    pub(crate) fn begin_use(&mut self) {
        (self.is_used, self.spin_watch) = (true, Some(SpinWatch::default()));
    }

    /// The nodes that have their own process.
    fn with_processes(&self) -> Vec<i32> {
        let count = if self.launch.file.single_process { 1 } else { usize::MAX };
        self.layout.nodes().map(|(id, _)| id).take(count).collect()
    }

    /// The node whose process serves this one.
    fn server_of(&self, id: i32) -> ProcessRef {
        ProcessRef::Node(if self.launch.file.single_process { self.with_processes()[0] } else { id })
    }

    /// The direct address of each node, bypassing any proxy.
    pub(crate) fn places(&self) -> BTreeMap<i32, Place> {
        let places = self.layout.nodes().map(|(id, site)| {
            let (broker, controller) = (site.ports[CLIENT], site.ports.get(CONTROLLER).copied());
            let controller = controller.filter(|_| !self.non_voters().contains(&id));
            (id, Place { host: site.host.clone(), broker, controller, election: None })
        });
        places.collect()
    }

    /// The pid of a node's first process, if it is running.
    pub(crate) fn pid(&self, id: i32) -> Option<u32> {
        self.processes.get(&self.server_of(id)).map(Process::id)
    }

    /// A node's processes, if it is running.
    pub(crate) fn tree(&self, id: i32) -> Option<&Tree> {
        self.processes.get(&self.server_of(id)).map(Process::tree)
    }

    /// Traces a node for a moment, unless that has worked before. A refusal is not kept, since a process that is exiting refuses too.
    pub(crate) fn try_tracing(&self, processes: &Tree) -> io::Result<()> {
        if !self.was_traced.get() {
            drop(Stall::begin(processes, Duration::ZERO, |_| false, None)?);
            self.was_traced.set(true);
        }
        Ok(())
    }

    /// A node's `{{dir}}`.
    pub(crate) fn directory(&self, id: i32) -> &Path {
        &self.layout.sites[&self.server_of(id)].dir
    }

    /// See [`Layout::port`].
    pub(crate) fn port(&self, id: i32, name: &str) -> Option<(String, u16)> {
        self.layout.port(id, name)
    }

    /// The ports that a node can advertise to clients, with its proxy's first.
    pub(crate) fn client_ports(&self, id: i32) -> Vec<u16> {
        let site = &self.layout.sites[&ProcessRef::Node(id)];
        site.proxies.get(CLIENT).into_iter().copied().chain([site.ports[CLIENT]]).collect()
    }

    /// The host and port at which other nodes reach a node's named port.
    pub(crate) fn advertised(&self, id: i32, port: &str) -> Option<(String, u16)> {
        let site = self.layout.sites.get(&ProcessRef::Node(id))?;
        Some((site.host.clone(), *site.proxies.get(port).or(site.ports.get(port))?))
    }

    /// Whether the nodes have these ids and settings.
    pub(crate) fn are(&self, ids: &[i32], settings: &BTreeMap<String, String>) -> bool {
        self.layout.nodes().map(|(id, _)| id).eq(ids.iter().copied()) && self.layout.settings == *settings
    }

    /// The nodes that are not controllers.
    pub(crate) fn non_voters(&self) -> &[i32] {
        &self.layout.non_voters
    }

    pub(crate) fn is_only_controller(&self, id: i32) -> bool {
        self.layout.is_only_controller(id)
    }

    /// The prefix of the suite's topic names.
    pub(crate) fn topic_prefix(&self) -> &str {
        &self.launch.file.topic_prefix
    }

    /// How long a node may take to get ready.
    pub(crate) fn ready_timeout(&self) -> Duration {
        self.launch.node.ready_timeout.0
    }

    /// Whether the node is running and not paused.
    pub(crate) fn is_awake(&self, id: i32) -> bool {
        self.processes.contains_key(&self.server_of(id)) && !self.paused.contains(&id)
    }

    /// How a node in [`Self::allowed_exits`] has exited, if it has.
    pub(crate) fn exit_of(&mut self, id: i32) -> Result<Option<Exit>, Fault> {
        let who = ProcessRef::Node(id);
        let ended = self.processes.get_mut(&who).ok_or_else(|| is_down(id))?.ended();
        ended.map(|status| status.map(Exit::from)).map_err(|error| self.in_unknown_state(who, &error))
    }

    fn in_unknown_state(&self, who: ProcessRef, error: &io::Error) -> Fault {
        self.instance(who).broken(format!("is in an unknown state: {error}"))
    }

    /// Whether the launch file allows this fault.
    pub(crate) fn survive(&self, fault: Injected) -> bool {
        self.launch.survives(fault)
    }

    /// Whether a node may run on after a disk error. ZooKeeper 3.9.5 then leaves a hole in its log (ZOOKEEPER-4882).
    pub(crate) fn survive_transient_disk_errors(&self) -> bool {
        self.launch.file.transient_disk_errors.unwrap_or(!self.launch.is_ensemble())
    }

    /// Whether links can be cut.
    pub(crate) fn is_linked(&self) -> bool {
        self.cuts.is_some()
    }

    /// See [`ProxyPorts::close`](crate::proxy_ports::ProxyPorts::close).
    pub(crate) fn close_proxies(&self, id: i32, name: &str) -> Vec<(String, u16)> {
        self.cuts.iter().flat_map(|cuts| cuts.ports.close(id, name)).collect()
    }

    /// The messages that pass the proxies, if links are cut by proxies.
    pub(crate) fn messages(&self) -> Option<Messages> {
        self.cuts.as_ref().filter(|cuts| cuts.network.is_none()).map(|cuts| cuts.messages.clone())
    }

    /// # Errors
    /// If a node or service exited unexpectedly, a cut leaks, or the cluster must leave the machine to [another](spinning).
    pub(crate) fn check(&mut self) -> Result<(), Fault> {
        self.processes.keys().try_for_each(|who| self.instance(*who).limit_output())?;
        let may_exit =
            |who: &ProcessRef| matches!(who, ProcessRef::Node(id) if self.allowed_exits.nodes().contains(id));
        let mut all = self.processes.iter_mut().filter(|(who, _)| !may_exit(who));
        let Some((who, ended)) = all.find_map(|(who, process)| Some((*who, process.ended().transpose()?)))
        else {
            return self.check_spinning().and_then(|()| self.audit_if_due());
        };
        self.processes.remove(&who);
        self.exit = ended.as_ref().ok().map(|status| Exit::from(*status));
        Err(match ended {
            Ok(status) => self.judge_exit(who, status),
            Err(error) => self.in_unknown_state(who, &error),
        })
    }

    /// The launch file that they were started with.
    pub(crate) fn file(&self) -> &Launch {
        &self.launch
    }

    /// The error for a node that fails the protocol-level readiness check.
    pub(crate) fn never_ready(&self, id: i32, why: &str) -> Fault {
        let who = self.server_of(id);
        self.instance(who).never_ready(why, self.processes.get(&who))
    }

    fn spawn(&mut self, who: ProcessRef) -> Result<(), Fault> {
        if self.processes.contains_key(&who) {
            return Err(self.instance(who).broken("runs already"));
        }
        let lengths =
            self.instance(who).all_logs().into_iter().map(|log| fs::metadata(log).map_or(0, |it| it.len()));
        self.log_starts.insert(who, lengths.collect());
        let process = self.instance(who).start()?;
        if let (Some(cuts), ProcessRef::Node(id)) = (&self.cuts, who) {
            cuts.owners.set(id, Some(process.tree().clone()));
        }
        self.processes.insert(who, process);
        self.deadline = Instant::now() + self.launch.program(who).ready_timeout.0;
        Ok(())
    }

    pub(crate) fn inject(&mut self, node: Member, injection: Injection) -> Result<(), Fault> {
        let id = node.0.into();
        self.spin_watch.iter_mut().for_each(SpinWatch::note_fault);
        self.judges_exits &= !matches!(injection, Injection::Wipe | Injection::Crash);
        match injection {
            Injection::Kill => self.kill(id),
            Injection::Stop => self.stop(id),
            Injection::Crash => self.crash(id),
            Injection::Start => self.start(id),
            Injection::Wipe => self.wipe(id),
            Injection::Pause => self.set_paused(id, true),
            Injection::Resume => self.set_paused(id, false),
            Injection::Cut(to) => self.cut(id, to.0.into()),
            Injection::Heal(to) => self.heal(id, to.0.into()),
        }
    }

    pub(crate) fn later_settings(&self) -> LaterSettings {
        self.layout.later_settings.clone()
    }

    pub(crate) fn start(&mut self, id: i32) -> Result<(), Fault> {
        self.unflushed.remove(&id);
        if self.layout.later_settings.is_set() {
            let all = self.with_processes().into_iter().map(ProcessRef::Node);
            let files: Vec<_> = all.map(|who| (who, self.instance(who).unchanged_files())).collect();
            self.layout.add_later_settings(&self.launch);
            files.iter().try_for_each(|(who, paths)| self.instance(*who).update_files(paths))?;
        }
        self.spawn(ProcessRef::Node(id))
    }

    /// Ends a node's process using `how`, and forgets it.
    fn end<T>(&mut self, id: i32, how: impl FnOnce(&mut Process) -> io::Result<T>) -> Result<T, Fault> {
        self.paused.remove(&id);
        self.allowed_exits.nodes().remove(&id);
        let mut process = self.processes.remove(&ProcessRef::Node(id)).ok_or_else(|| is_down(id))?;
        let ended = how(&mut process);
        self.cuts.iter().for_each(|cuts| cuts.owners.set(id, None));
        ended.map_err(|error| Fault::Broken(format!("n{id} cannot be killed: {error}")))
    }

    pub(crate) fn kill(&mut self, id: i32) -> Result<(), Fault> {
        let unflushed = self.end(id, Process::kill_traced)?;
        self.unflushed.extend(unflushed.map(|it| (id, it)));
        Ok(())
    }

    fn power_loss(&self) -> Result<PowerLoss, Fault> {
        self.launch.power_loss().map_err(|why| Fault::Unsupported(format!("a power loss: {why}")))
    }

    /// Why a power loss would be a mere kill. One node without such files may just be new, so this looks at all.
    pub(crate) fn nothing_to_lose(&self) -> Result<Option<&'static str>, Fault> {
        let which = self.power_loss()?;
        for id in self.with_processes() {
            if self.instance(ProcessRef::Node(id)).has_files_for(which)? {
                return Ok(None);
            }
        }
        Ok(Some(match which {
            PowerLoss::AllFiles => {
                "no node has written a file below {{data}}; let them keep their data there"
            }
            PowerLoss::LastSegments => {
                "no file below {{data}} is named OFFSET.log or log.ZXID; keep the logs there, or try power_loss = \"all-files\""
            }
        }))
    }

    /// A node that is down can lose power too.
    fn crash(&mut self, id: i32) -> Result<(), Fault> {
        if let Some(why) = self.nothing_to_lose()? {
            return Err(Fault::Unsupported(format!("a power loss: {why}")));
        }
        if self.processes.contains_key(&ProcessRef::Node(id)) {
            self.kill(id)?;
        }
        self.lose_unflushed(id).map(drop)
    }

    /// Whether a power loss also undoes the renames that a tracer has seen.
    pub(crate) fn can_lose_renames(&self) -> bool {
        matches!(self.launch.power_loss(), Ok(PowerLoss::AllFiles))
    }

    /// For a node that is down.
    pub(crate) fn lose_unflushed(&mut self, id: i32) -> Result<Lost, Fault> {
        let traced = self.unflushed.remove(&id);
        self.instance(ProcessRef::Node(id)).lose_unflushed(self.power_loss()?, traced)
    }

    pub(crate) fn stop(&mut self, id: i32) -> Result<(), Fault> {
        match self.stop_within(id, self.launch.node.stop_timeout.0)? {
            true => Ok(()),
            false => Err(self.instance(ProcessRef::Node(id)).never_stopped()),
        }
    }

    /// Returns whether the node stopped in time. If not, it is killed.
    pub(crate) fn stop_within(&mut self, id: i32, time: Duration) -> Result<bool, Fault> {
        let signal = self.launch.node.stop_signal.into();
        self.end(id, |process| process.stop(signal, time))
    }

    fn wipe(&mut self, id: i32) -> Result<(), Fault> {
        if self.processes.contains_key(&ProcessRef::Node(id)) {
            self.kill(id)?;
        }
        if self.layout.format == Format::First {
            self.layout.format = Format::Later;
        }
        let instance = self.instance(ProcessRef::Node(id));
        instance.run("wipe", self.launch.node.wipe.as_ref())?;
        instance.prepare()?;
        self.messages().inspect(|messages| messages.wiped(id));
        self.start(id)
    }

    fn set_paused(&mut self, id: i32, is_paused: bool) -> Result<(), Fault> {
        let process = self.processes.get(&ProcessRef::Node(id)).ok_or_else(|| is_down(id))?;
        let sent = process.signal(if is_paused { Signal::STOP } else { Signal::CONT });
        sent.map_err(|error| Fault::Broken(format!("cannot signal n{id}: {error}")))?;
        self.paused.remove(&id);
        self.paused.extend(is_paused.then_some(id));
        Ok(())
    }

    fn cut(&mut self, from: i32, to: i32) -> Result<(), Fault> {
        let cuts = self.cuts()?;
        cuts.cut(from, to).map_err(|error| Fault::Broken(format!("cutting n{from} from n{to}: {error}")))?;
        self.audit_new_cut(from, to)
    }

    fn heal(&mut self, from: i32, to: i32) -> Result<(), Fault> {
        let healed = self.cuts()?.heal(from, to);
        healed.map_err(|error| Fault::Broken(format!("healing the link from n{from} to n{to}: {error}")))
    }

    fn cuts(&self) -> Result<&Cuts, Fault> {
        self.cuts.as_ref().ok_or_else(|| Fault::Unsupported("links that can be cut".to_owned()))
    }

    /// Undoes all faults, so that all nodes are running and connected.
    pub(crate) fn repair(&mut self) -> Result<(), Fault> {
        self.spin_watch = None;
        self.messages().inspect(Messages::discard_all);
        for (from, to) in self.cuts.as_ref().map(Cuts::all).unwrap_or_default() {
            self.heal(from, to)?;
        }
        for id in self.paused.clone() {
            self.set_paused(id, false)?;
        }
        for id in self.with_processes() {
            if !self.is_awake(id) {
                self.start(id)?;
            }
        }
        self.deadline = Instant::now() + self.ready_timeout();
        Ok(())
    }
}

fn is_down(id: i32) -> Fault {
    Fault::Broken(format!("n{id} is not running"))
}

/// Creates the first of `cluster-1`, `cluster-2`, … that does not exist in `parent` yet.
fn next_directory(parent: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(parent)?;
    let mut number = 0;
    loop {
        number += 1;
        let path = parent.join(format!("cluster-{number}"));
        match fs::create_dir(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => return made.map(|()| path),
        }
    }
}
