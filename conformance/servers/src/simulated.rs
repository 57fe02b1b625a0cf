//! The reference's servers as simulated processes, for the workloads (`specs/simulation.md`). They get the files and proxies of their launch
//! file, and run on the workload's own thread.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use highwater_conformance_suite::scenario::{Member, ScenarioKind};
use highwater_conformance_suite::targets::workload::{WorkloadReport, WorkloadRequest};
use highwater_conformance_suite::targets::{Capability, Fault};
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_net::simulation::Process;
use highwater_net::{TcpListener, catch_panic};
use highwater_proxy::Messages;
use highwater_supervisor::links::{Links, TrafficKind};
use highwater_supervisor::proxy::{Owners, Route, Sender};
use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, timeout};

use crate::Launch;
use crate::faults::Injection;
use crate::launch::scope::{LaterSettings, Layout, ProcessRef, Scope, Site};
use crate::proxy_ports::ProxyPorts;
use crate::workload::{self, Clusters, Shape};

/// How long it takes until all nodes know that all serve.
const SETTLING: Duration = Duration::from_secs(1);

/// A server's `main`. It returns once it has stopped, or with the reason why it failed.
pub type SimulatedMain = fn(SimulatedStart) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// What a simulated server starts with.
#[derive(Debug)]
#[non_exhaustive]
pub struct SimulatedStart {
    /// Its `{{id}}`, from 1.
    pub id: u8,
    /// The launch file's `files`, by name.
    pub files: BTreeMap<String, String>,
    /// Its data directory.
    pub disk: SimulatedDisk,
    /// To be notified once it serves.
    pub serves: Arc<Notify>,
    /// Tells it to stop cleanly.
    pub stop: Arc<Notify>,
}

/// Servers that run in this process, in virtual time.
#[derive(Debug, Clone)]
pub struct Simulated {
    pub(crate) launch: Arc<Launch>,
    main: SimulatedMain,
    settings: BTreeMap<String, String>,
}

impl Simulated {
    /// The longest that one cluster gets faults, in virtual time. A longer workload has more clusters.
    pub const CLUSTER_TIME: Duration = workload::SIMULATED_ROUND;

    /// `main` takes the place of the launch file's `setup` and `command`. Every node also gets these `settings`.
    pub fn new(launch: Launch, main: SimulatedMain, settings: BTreeMap<String, String>) -> Self {
        Self { launch: Arc::new(launch), main, settings }
    }

    /// Says before a run whether its workload can have dedicated controllers.
    ///
    /// # Errors
    /// What the user has to change.
    #[doc(hidden)]
    pub fn check_dedicated_controllers(launch: &Launch, nodes: Option<u8>) -> Result<(), String> {
        workload::size_with_controllers(launch, nodes, 0).map(drop)
    }

    /// Runs the workload for this kind of system.
    ///
    /// # Errors
    /// If the servers are of another kind, or do not start.
    pub fn workload(
        self,
        about: ScenarioKind,
        request: &WorkloadRequest<'_>,
    ) -> Result<WorkloadReport, Fault> {
        workload::run(&Clusters::Simulated(self), about, request)
    }

    pub(crate) fn capabilities(&self) -> BTreeSet<Capability> {
        let power_loss = self.launch.file.power_loss.map(|_| Capability::LostTails);
        self.launch.capabilities().into_iter().chain([Capability::Links]).chain(power_loss).collect()
    }
}

/// The nodes of one cluster, in this thread's simulation.
pub(crate) struct SimulatedNodes {
    servers: Simulated,
    layout: Layout,
    disks: BTreeMap<i32, SimulatedDisk>,
    running: BTreeMap<i32, Running>,
    links: Links,
    pub(crate) messages: Messages,
    pub(crate) proxies: ProxyPorts,
}

struct Running {
    process: Process,
    serves: Arc<Notify>,
    stop: Arc<Notify>,
    exit: oneshot::Receiver<Result<(), String>>,
}

impl SimulatedNodes {
    /// Starts the nodes, and waits until all serve.
    pub(crate) async fn launch(
        servers: &Simulated,
        Shape { ids, non_voters, has_dedicated_controllers, id_offset, settings }: &Shape,
    ) -> Result<Self, Fault> {
        let mut layout = Layout::default();
        layout.settings = settings.clone().into_iter().chain(servers.settings.clone()).collect();
        layout.non_voters = non_voters.clone();
        layout.has_dedicated_controllers = *has_dedicated_controllers;
        layout.id_offset = *id_offset;
        let (disks, running, links, proxies) = Default::default();
        let mut nodes = Self {
            servers: servers.clone(),
            layout,
            disks,
            running,
            links,
            messages: Messages::new(ids),
            proxies,
        };
        ids.iter().try_for_each(|id| nodes.add_site(*id)).map_err(broken)?;
        nodes.messages.set_ids(&nodes.ids());
        ids.iter().try_for_each(|id| nodes.start(*id)).map_err(broken)?;
        let within = servers.launch.node.ready_timeout.0;
        for id in ids {
            if timeout(within, nodes.running[id].serves.notified()).await.is_err() {
                nodes.check()?;
                // The workload reports an observer that cannot join a working quorum (clients/recovery/7).
                if servers.launch.is_ensemble() && non_voters.contains(id) {
                    continue;
                }
                return Err(Fault::Broken(format!("n{id} does not serve within {within:?} of virtual time")));
            }
        }
        sleep(SETTLING).await;
        Ok(nodes)
    }

    /// Gives a node its ports, each with a proxy.
    fn add_site(&mut self, id: i32) -> io::Result<()> {
        let ip = Ipv4Addr::new(127, 0, 0, host(id)?);
        let mut site =
            Site { host: ip.to_string(), dir: format!("/simulated/n{id}").into(), ..Site::default() };
        for ((name, port), proxy) in self.servers.launch.node.ports.iter().zip(9092..).zip(19092..) {
            site.ports.insert(name.clone(), port);
            site.proxies.insert(name.clone(), proxy);
            let (from, talk) = (Sender::Owner(Owners::default()), TrafficKind::Brokers);
            let route = Route { from, to: id, target: (ip, port).into(), talk };
            let listener = TcpListener::bind(&site.host, proxy, u32::MAX)?;
            let task =
                highwater_net::spawn(self.messages.clone().serve_on(listener, route, self.links.clone()));
            self.proxies.add(id, name, (&site.host, proxy), task.abort_handle());
        }
        self.layout.sites.insert(ProcessRef::Node(id), site);
        Ok(())
    }

    /// Where clients reach this port of each node, without proxies.
    pub(crate) fn addresses(&self, port: &str) -> impl Iterator<Item = (i32, String)> {
        self.layout
            .nodes()
            .filter_map(move |(id, site)| Some((id, format!("{}:{}", site.host, site.ports.get(port)?))))
    }

    /// Each node's id in its protocol.
    pub(crate) fn ids(&self) -> BTreeMap<i32, i32> {
        self.layout.ids(0)
    }

    /// See [`Layout::port`].
    pub(crate) fn port(&self, id: i32, name: &str) -> Option<(String, u16)> {
        self.layout.port(id, name)
    }

    pub(crate) fn later_settings(&self) -> LaterSettings {
        self.layout.later_settings.clone()
    }

    fn start(&mut self, id: i32) -> io::Result<()> {
        self.layout.add_later_settings(&self.servers.launch);
        let scope = Scope::new(&self.servers.launch, &self.layout, ProcessRef::Node(id));
        let files = scope.program().files.iter().map(|(name, text)| Ok((name.clone(), scope.file(&text.0)?)));
        let start = SimulatedStart {
            id: host(id)?,
            files: files.collect::<io::Result<_>>()?,
            disk: self.disks.entry(id).or_insert_with(|| SimulatedDisk::new(highwater_net::seed())).clone(),
            serves: Arc::default(),
            stop: Arc::default(),
        };
        let (serves, stop, main) = (start.serves.clone(), start.stop.clone(), self.servers.main);
        let (exited, exit) = oneshot::channel();
        let process = Process::start(start.id, async move {
            // Nobody listens once the round has ended.
            let _ = exited.send(catch_panic(main(start)).await.flatten());
        });
        self.running.insert(id, Running { process, serves, stop, exit });
        Ok(())
    }

    fn kill(&mut self, id: i32) {
        if let (Some(running), Some(disk)) = (self.running.remove(&id), self.disks.get_mut(&id)) {
            running.process.kill();
            // The copy is out of reach of the old process's destructors.
            *disk = disk.snapshot();
            disk.crash(Loss::Nothing);
        }
    }

    /// For a node that is down. Unlike a real one, it also loses parts of blocks, and changes to directories.
    pub(crate) fn lose_unflushed(&self, id: i32) {
        self.disk(id).inspect(|disk| disk.crash(Loss::Everything));
    }

    pub(crate) fn disk(&self, id: i32) -> Option<&SimulatedDisk> {
        self.disks.get(&id)
    }

    fn running(&mut self, id: i32) -> Result<&mut Running, Fault> {
        self.running.get_mut(&id).ok_or_else(|| Fault::Broken(format!("n{id} is not running")))
    }

    /// Returns whether the node stopped in time. If not, it is killed.
    pub(crate) async fn stop_within(&mut self, id: i32, time: Duration) -> Result<bool, Fault> {
        let running = self.running(id)?;
        running.process.resume();
        running.stop.notify_one();
        let exit = timeout(time, &mut running.exit).await;
        self.kill(id);
        match exit {
            Ok(Ok(Err(why))) => Err(Fault::Broken(format!("n{id} failed while it stopped: {why}"))),
            exit => Ok(exit.is_ok()),
        }
    }

    pub(crate) fn inject(&mut self, node: Member, injection: Injection) -> Result<(), Fault> {
        let id = node.0.into();
        match injection {
            Injection::Kill => self.kill(id),
            Injection::Start => self.start(id).map_err(broken)?,
            Injection::Wipe => {
                self.kill(id);
                self.disks.remove(&id);
                self.messages.wiped(id);
                self.start(id).map_err(broken)?;
            }
            Injection::Pause => self.running(id)?.process.pause(),
            Injection::Resume => self.running(id)?.process.resume(),
            Injection::Cut(to) => self.links.cut([(id, to.0.into())]),
            Injection::Heal(to) => self.links.heal(|link| link == (id, to.0.into())),
            Injection::Stop | Injection::Crash => {
                return Err(Fault::Unsupported(format!("{injection:?} on a simulated server")));
            }
        }
        Ok(())
    }

    /// Fails if a node has exited by itself.
    pub(crate) fn check(&mut self) -> Result<(), Fault> {
        let exited =
            self.running.iter_mut().find_map(|(id, running)| Some((*id, running.exit.try_recv().ok()?)));
        let Some((id, exit)) = exited else { return Ok(()) };
        self.kill(id);
        let why = exit.err().unwrap_or_else(|| "it gave no reason".to_owned());
        Err(Fault::Broken(format!("n{id} exited unexpectedly: {why}")))
    }
}

fn host(id: i32) -> io::Result<u8> {
    u8::try_from(id).map_err(io::Error::other)
}

fn broken(error: io::Error) -> Fault {
    Fault::Broken(format!("a simulated node cannot start: {error}"))
}
