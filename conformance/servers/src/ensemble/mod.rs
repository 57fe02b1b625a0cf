//! Ensembles of a coordination service that speaks ZooKeeper's protocol, with each client and candidate
//! behind its own proxies.
//!
//! ```text
//! suite ── traits ──► system ──► nodes ──► process, network: as for brokers
//!                        ├─────► server: srvr, and reads through a line of its own
//!                        └─────► client ──► line ──► any server
//! ```
//! The candidates come from `highwater-election`. Each scenario has its own tree under a randomly named
//! znode, so one service can run several scenarios in turn.

mod burst;
mod client;
mod frames;
mod line;
mod ready;
mod server;
mod system;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_conformance_suite::scenario::{Member, Role, ScenarioKind};
use highwater_conformance_suite::targets::workload::{WorkloadReport, WorkloadRequest};
use highwater_conformance_suite::targets::{Builder, Capability, Fault, Setup, System};
use highwater_election::Rules;
use tokio::runtime::Runtime;

use crate::nodes::Nodes;
use crate::settings::ClientSettings;
use crate::starter::Starter;
use crate::workload::{self, Clusters};
use crate::{Launch, Place, Product};
use ready::serve;
pub(crate) use ready::wait_for_service;
use server::Server;
pub(crate) use server::four_letter_word;
use system::{Ensemble, ReusableNodes};

/// The polling interval.
const LOOK: Duration = Duration::from_millis(30);

/// Why servers that do not tell their roles get no scenarios.
const NEEDS_SRVR: &str = "cases and searches need `srvr`, which tells them the leader";

/// Starts ensembles of a product on this machine: `launch:FILE`, `coordination-tcp` and `zookeeper-real`.
pub struct StartedEnsemble {
    starter: Starter,
    kept: ReusableNodes,
    /// The candidates' rules.
    rules: Rules,
}

impl StartedEnsemble {
    /// Creates a builder for this product. Its servers are reused across scenarios.
    ///
    /// # Errors
    /// If the product is not at the given location, or is not a coordination service.
    pub fn new(product: Product) -> Result<Self, Fault> {
        Self::launched(Arc::new(product.launch()?))
    }

    /// Creates a builder for the product in a launch file.
    ///
    /// # Errors
    /// If the product does not speak ZooKeeper's protocol.
    pub fn launched(launch: Arc<Launch>) -> Result<Self, Fault> {
        if !launch.is_ensemble() {
            return Err(Fault::Unsupported(format!("{} as a coordination service", launch.name())));
        }
        Ok(Self { starter: Starter::new(launch)?, kept: ReusableNodes::default(), rules: Rules::default() })
    }

    /// Starts the ensemble for the first scenario now, so that a product that does not start gives one error
    /// instead of one per scenario.
    ///
    /// # Errors
    /// The cause, the server's last log lines, and the fix.
    pub fn tried(self) -> Result<Self, Fault> {
        let nodes = self.servers(&runtime()?, &self.starter.launch.usual_ids(), &BTreeMap::new())?;
        self.starter.launch.footprint.get_or_init(|| nodes.footprint());
        *self.kept.borrow_mut() = Some(nodes);
        Ok(self)
    }

    /// Enables a flaw in the candidates.
    ///
    /// # Errors
    /// If candidates have no flaw with this id, or this build has no flaws.
    #[cfg(feature = "flaws")]
    pub fn with_flaw(mut self, id: &str) -> Result<Self, String> {
        let flaws = highwater_election::FLAWS;
        let flaw = flaws.iter().find(|flaw| flaw.id.eq_ignore_ascii_case(id)).ok_or_else(|| {
            let known: Vec<&str> = flaws.iter().map(|flaw| flaw.id).collect();
            format!("candidates have no flaw {id}; they have {}", known.join(", "))
        })?;
        (flaw.change)(&mut self.rules);
        Ok(self)
    }

    /// Enables a flaw in the candidates.
    ///
    /// # Errors
    /// If candidates have no flaw with this id, or this build has no flaws.
    #[cfg(not(feature = "flaws"))]
    pub fn with_flaw(self, id: &str) -> Result<Self, String> {
        Err(highwater_conformance_suite::suite::not_built(id))
    }

    /// Why links cannot be cut here, or `None` if they can.
    pub fn unlinked(&self) -> Option<&str> {
        self.starter.unlinked()
    }

    /// Returns the previous scenario's servers, all running again, or new ones if there are none or they are
    /// unusable.
    fn servers(
        &self,
        runtime: &Runtime,
        ids: &[i32],
        config: &BTreeMap<String, String>,
    ) -> Result<Nodes, Fault> {
        let reuses = self.starter.launch.file.reuse;
        let former = self.kept.borrow_mut().take();
        let former = former.filter(|nodes| self.starter.would_start(nodes));
        if let Some(mut nodes) = former.filter(|nodes| nodes.are(ids, config) && (reuses || !nodes.is_used)) {
            // A failure here is not the next scenario's fault, so it gets new servers.
            if nodes.repair().and_then(|()| serve(runtime, &mut nodes)).is_ok() {
                return Ok(nodes);
            }
        }
        self.starter.record_classes(|mut nodes| serve(runtime, &mut nodes).and_then(|()| nodes.stop(1)))?;
        self.starter.start(ids, config, |mut nodes| serve(runtime, &mut nodes).map(|()| nodes))
    }
}

impl Builder for StartedEnsemble {
    fn name(&self) -> String {
        self.starter.launch.name().to_owned()
    }

    fn workload(
        &mut self,
        about: ScenarioKind,
        request: &WorkloadRequest<'_>,
    ) -> Result<WorkloadReport, Fault> {
        self.kept.borrow_mut().take();
        workload::run(&Clusters::Launched(self.starter.launch.clone()), about, request)
    }

    fn capabilities_on_request(&self) -> BTreeSet<Capability> {
        self.starter.capabilities_on_request()
    }

    fn request(&mut self, needs: &BTreeSet<Capability>) {
        self.starter.request(needs);
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        &of_services() | &self.starter.capabilities()
    }

    fn at_once(&mut self, asked: Option<usize>) -> Result<usize, String> {
        self.starter.at_once(asked, || drop(self.kept.take()))
    }

    fn stop_kept_processes(&mut self) {
        self.kept.take();
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        is_ensemble(setup)?;
        if !self.starter.launch.has_srvr() {
            return Err(Fault::Unsupported(NEEDS_SRVR.to_owned()));
        }
        let mut ids: Vec<i32> = setup.ensemble.iter().map(|member| i32::from(member.0)).collect();
        ids.sort_unstable();
        let (clients, config) = ClientSettings::split(setup)?;
        let config = self.starter.launch.admit(ids.len(), config)?;
        let runtime = runtime()?;
        let mut nodes = self.servers(&runtime, &ids, &config)?;
        nodes.begin_use();
        let addresses = addresses(&nodes);
        Ok(Box::new(Ensemble::new(runtime, addresses, Some(nodes), self.kept.clone(), self.rules, clients)?))
    }
}

/// An existing service that the suite does not manage: `zookeeper:HOST:PORT,…`. The leader gets the last
/// name, and the other servers are named in the order given.
pub struct ReachedEnsemble {
    addresses: Vec<String>,
    has_srvr: bool,
}

impl ReachedEnsemble {
    /// Finds the leader among these comma-separated `HOST:PORT` addresses. Servers that open sessions, and of which none
    /// tells its role, get only the workload.
    ///
    /// # Errors
    /// If a server does not respond, or none leads. The message gives the addresses and the cause.
    pub fn new(places: &str) -> Result<Self, Fault> {
        let runtime = runtime()?;
        let (mut addresses, mut leader, mut without_srvr) = (Vec::new(), None, 0);
        for address in places.split(',').filter(|place| !place.is_empty()) {
            let server = Server::new(address.to_owned());
            let role = || Ok::<_, Fault>(runtime.block_on(server.view())?.map(|view| view.role));
            let mut found = role()?;
            // It may have begun to serve just now.
            if matches!(found, None | Some(Role::Unattached)) && runtime.block_on(server.opens_sessions()) {
                found = role()?.or(Some(Role::Unattached));
                without_srvr += usize::from(found == Some(Role::Unattached));
            }
            match found {
                Some(Role::Leader) => leader = Some(address.to_owned()),
                Some(_) => addresses.push(address.to_owned()),
                None => {
                    let advice = "is a server running there, and does it respond to srvr?";
                    return Err(Fault::Broken(format!("{address}: found no response; {advice}")));
                }
            }
        }
        let has_srvr = leader.is_some();
        if !has_srvr && (addresses.is_empty() || without_srvr < addresses.len()) {
            return Err(Fault::Broken(format!("{places}: found no leader among them; list all servers")));
        }
        addresses.extend(leader);
        Ok(Self { addresses, has_srvr })
    }
}

impl Builder for ReachedEnsemble {
    fn name(&self) -> String {
        format!("zookeeper:{}", self.addresses.join(","))
    }

    fn workload(
        &mut self,
        about: ScenarioKind,
        request: &WorkloadRequest<'_>,
    ) -> Result<WorkloadReport, Fault> {
        workload::run(&Clusters::Servers(self.addresses.clone()), about, request)
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        of_services()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        is_ensemble(setup)?;
        if !self.has_srvr {
            return Err(Fault::Unsupported(NEEDS_SRVR.to_owned()));
        }
        let (requested, found) = (setup.ensemble.len(), self.addresses.len());
        if requested != found {
            return Err(Fault::Unsupported(format!("{requested} servers: the service has {found}")));
        }
        let clients = ClientSettings::of_external_system(setup, "service")?;
        let mut names = setup.ensemble.clone();
        names.sort_unstable();
        let addresses = names.into_iter().zip(self.addresses.iter().cloned()).collect();
        Ok(Box::new(Ensemble::new(
            runtime()?,
            addresses,
            None,
            ReusableNodes::default(),
            Rules::default(),
            clients,
        )?))
    }
}

/// The capabilities of every service.
fn of_services() -> BTreeSet<Capability> {
    [Capability::Ensemble, Capability::Candidates, Capability::Lines].into()
}

fn is_ensemble(setup: &Setup) -> Result<(), Fault> {
    if setup.ensemble.is_empty() {
        return Err(Fault::Unsupported("anything but ensembles of a coordination service".to_owned()));
    }
    Ok(())
}

/// Creates a runtime with worker threads, so that candidates and proxies keep running in the background.
pub(crate) fn runtime() -> Result<Runtime, Fault> {
    crate::system::runtime(tokio::runtime::Builder::new_multi_thread().worker_threads(2))
}

fn addresses(nodes: &Nodes) -> BTreeMap<Member, String> {
    let place = |(id, place): (&i32, &Place)| Some((Member(u8::try_from(*id).ok()?), place.broker_address()));
    nodes.places().iter().filter_map(place).collect()
}
