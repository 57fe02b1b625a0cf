//! Builders for clusters that the suite starts, and for existing clusters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_client::{ClientError, ClusterConfig, Connection, Connector};
use highwater_conformance_suite::scenario::{Member, ScenarioKind};
use highwater_conformance_suite::targets::cluster::{Acks, Clients, Partitions, Topic};
use highwater_conformance_suite::targets::workload::{WorkloadReport, WorkloadRequest};
use highwater_conformance_suite::targets::{Builder, Capability, Fault, Lifecycle, Setup, System};
use highwater_wire::Str;
use highwater_wire::messages::MetadataRequest;
use highwater_wire::messages::describe_quorum::response::Node;

use crate::features::Features;
use crate::launch::file::Feature;
use crate::nodes::{Nodes, Plan};
use crate::settings::ClientSettings;
use crate::starter::Starter;
use crate::system::{Cluster, ReusableNodes, runtime};
use crate::wire::{Listener, Wire, connection_config, describe_quorum};
use crate::workload::{self, Clusters};
use crate::{Launch, Place, Product};

/// The timeout for the warm-up record while classes are being recorded.
const WARMING: std::time::Duration = std::time::Duration::from_secs(20);

/// The timeouts for scenarios with nodes that are only brokers. These take several steps between a cut and the end of a session
/// or of a follower's lag, and count on three attempts at a request taking between one session and three.
const TIMEOUTS_WITH_BROKERS_ALONE: [(&str, &str); 3] = [
    ("broker.session.timeout.ms", "3000"),
    ("replica.lag.time.max.ms", "8000"),
    ("controller.socket.timeout.ms", "2500"),
];

/// The response timeout for an existing cluster.
const RESPONSE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// Starts clusters of a product on this machine: `launch:FILE`, `reference-tcp` and `kafka-real`.
pub struct Started {
    starter: Starter,
    kept: ReusableNodes,
    reuses: bool,
}

impl Started {
    /// Creates a builder for this product. Kafka's nodes are reused across scenarios, and the reference's
    /// start afresh for each.
    ///
    /// # Errors
    /// If the product is not at the given location.
    pub fn new(product: Product) -> Result<Self, Fault> {
        Self::launched(Arc::new(product.launch()?))
    }

    /// Creates a builder for the product in a launch file.
    ///
    /// # Errors
    /// If the product does not speak Kafka's protocol.
    pub fn launched(launch: Arc<Launch>) -> Result<Self, Fault> {
        if launch.is_ensemble() {
            return Err(Fault::Unsupported(format!("{} as a cluster of brokers", launch.name())));
        }
        Ok(Self { reuses: launch.file.reuse, starter: Starter::new(launch)?, kept: ReusableNodes::default() })
    }

    /// Starts the cluster for the first scenario now, so that a product that does not start gives one error
    /// instead of one per scenario. From then on, the capabilities follow the features that its brokers report.
    ///
    /// # Errors
    /// The cause, the node's last log lines, and the fix.
    pub fn tried(self) -> Result<Self, Fault> {
        let launch = &self.starter.launch;
        let mut cluster = self.afresh(&launch.usual_ids(), &BTreeMap::new())?;
        let reported = cluster.now(async |wire| {
            Features::of(&wire.connect(Member(1), Listener::Broker).await.ok()?).await.ok()
        });
        // Brokers before 0.10 have no ApiVersions. For those the launch file decides.
        launch.features.get_or_init(|| reported.unwrap_or_default());
        drop(cluster);
        if let Some((nodes, _)) = &*self.kept.borrow() {
            launch.footprint.get_or_init(|| nodes.footprint());
        }
        Ok(self)
    }

    /// Sets whether a clean cluster is reused instead of starting a new one.
    pub fn reusing(mut self, reuses: bool) -> Self {
        self.reuses = reuses;
        self
    }

    /// Why links cannot be cut here, or `None` if they can.
    pub fn unlinked(&self) -> Option<&str> {
        self.starter.unlinked()
    }

    /// Returns the previous scenario's nodes, all running again, or `None` if there are none or they are
    /// unusable.
    fn again(&mut self, ids: &[i32], config: &BTreeMap<String, String>) -> Option<Cluster> {
        let (mut nodes, left) = self.kept.borrow_mut().take()?;
        if !nodes.are(ids, config) || !self.starter.would_start(&nodes) || (nodes.is_used && !self.reuses) {
            return None;
        }
        // A failure here is not the next scenario's fault, so it gets new nodes.
        nodes.repair().ok()?;
        let mut cluster = serving(nodes, self.kept.clone()).ok()?;
        if cluster.sweep(&left).is_err() {
            cluster.give_up();
            return None;
        }
        Some(cluster)
    }

    fn afresh(&self, ids: &[i32], config: &BTreeMap<String, String>) -> Result<Cluster, Fault> {
        self.starter.record_classes(|nodes| {
            let mut cluster = serving(nodes, ReusableNodes::default())?;
            // Do what every scenario does.
            let node = Member(1);
            let topic = Topic { name: "t".to_owned(), replicas: vec![node], min_isr: 1, unclean: None };
            cluster.create(&topic)?;
            cluster.produce(&topic.name, Acks::All, &["a".to_owned()], WARMING)?;
            cluster.consume(&topic.name, WARMING)?;
            cluster.stop(node)
        })?;
        self.starter.start(ids, config, |nodes| serving(nodes, self.kept.clone()))
    }
}

fn ids_of(setup: &Setup) -> Result<Vec<i32>, Fault> {
    is_cluster(setup)?;
    let mut ids: Vec<i32> = setup.cluster.iter().map(|member| i32::from(member.0)).collect();
    ids.sort_unstable();
    if !(1..).zip(&ids).all(|(number, id)| number == *id) {
        return Err(Fault::Unsupported(format!("nodes {ids:?}: they must be named n1, n2, … with no gaps")));
    }
    Ok(ids)
}

fn non_voters(setup: &Setup) -> Vec<i32> {
    let is_alone = |node: &&Member| !setup.controllers.is_empty() && !setup.controllers.contains(node);
    setup.cluster.iter().filter(is_alone).map(|node| node.0.into()).collect()
}

fn serving(nodes: Nodes, kept: ReusableNodes) -> Result<Cluster, Fault> {
    let mut cluster = Cluster::new(Wire::new(&nodes.places()), Some(nodes), kept)?;
    cluster.serve()?;
    Ok(cluster)
}

impl Builder for Started {
    fn name(&self) -> String {
        self.starter.launch.name().to_owned()
    }

    fn check_dedicated_controllers(&self, nodes: Option<u8>) -> Result<(), String> {
        workload::size_with_controllers(&self.starter.launch, nodes, 0).map(drop)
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
        let mut all = self.starter.capabilities();
        all.extend([Capability::Cluster, Capability::Probes]);
        all.extend(self.starter.launch.has(Feature::VoterChanges).then_some(Capability::VoterChanges));
        all
    }

    fn at_once(&mut self, asked: Option<usize>) -> Result<usize, String> {
        self.starter.at_once(asked, || drop(self.kept.take()))
    }

    fn stop_kept_processes(&mut self) {
        self.kept.take();
    }

    /// These nodes are used for one scenario only.
    fn build_dynamic(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let ids = ids_of(setup)?;
        self.starter.non_voters = non_voters(setup);
        if !self.starter.non_voters.is_empty() {
            return Err(Fault::Unsupported(
                "nodes that are only brokers, while the voters change".to_owned(),
            ));
        }
        let (clients, config) = ClientSettings::split(setup)?;
        let config = self.starter.launch.admit(ids.len(), config)?;
        // Two clusters at once may not be possible.
        self.kept.borrow_mut().take();
        let plan = Plan { is_dynamic: true, ..self.starter.plan(&ids, &config) };
        let mut cluster = self.starter.start_as(&plan, |nodes| serving(nodes, ReusableNodes::default()))?;
        let voters = setup.cluster.iter().filter(|node| !setup.observers.contains(node));
        cluster.establish(&voters.copied().collect::<Vec<_>>())?;
        Ok(Box::new(cluster.with_clients(clients)))
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let ids = ids_of(setup)?;
        let (clients, config) = ClientSettings::split(setup)?;
        let mut config = self.starter.launch.admit(ids.len(), config)?;
        self.starter.non_voters = non_voters(setup);
        if !self.starter.non_voters.is_empty() && !self.capabilities().contains(&Capability::BrokersAlone) {
            return Err(Fault::Unsupported("nodes that are only brokers".to_owned()));
        }
        if !self.starter.non_voters.is_empty() {
            let timeouts = TIMEOUTS_WITH_BROKERS_ALONE.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let mut timeouts = self.starter.launch.admit(ids.len(), timeouts.into())?;
            timeouts.append(&mut config);
            config = timeouts;
        }
        let cluster = match self.again(&ids, &config) {
            Some(cluster) => cluster,
            None => self.afresh(&ids, &config)?,
        };
        Ok(Box::new(cluster.with_clients(clients)))
    }
}

/// An existing cluster that the suite does not manage: `kafka:HOST:PORT,…`. Its nodes are n1, n2, … in id
/// order.
pub struct Reached {
    /// What follows `kafka:`.
    argument: String,
    connector: Connector,
    places: BTreeMap<i32, Place>,
    has_eligible_leaders: bool,
}

impl Reached {
    /// Discovers the brokers from the first of these comma-separated `HOST:PORT` addresses that responds.
    /// Its metadata may be behind, so the addresses that it does not list are asked too.
    ///
    /// # Errors
    /// If none responds. The message gives the addresses and causes.
    pub fn new(bootstrap: &str) -> Result<Self, Fault> {
        Self::secured(bootstrap, bootstrap, Connector::default())
    }

    /// Like [`Reached::new`], with TLS or SASL. The target is named `kafka:ARGUMENT`.
    ///
    /// # Errors
    /// As for [`Reached::new`].
    pub fn secured(argument: &str, bootstrap: &str, connector: Connector) -> Result<Self, Fault> {
        let broken = |error: ClientError| Fault::Broken(error.to_string());
        let places = ClusterConfig::secured(bootstrap, &connector).map_err(broken)?.bootstrap;
        let runtime = runtime(&mut tokio::runtime::Builder::new_current_thread())?;
        let (mut known, mut causes) = (None::<BrokerView>, Vec::new());
        for place in &places {
            if known.as_ref().is_some_and(|known| known.lists(place)) {
                continue;
            }
            match (runtime.block_on(look(place, &connector)), &mut known) {
                (Ok(view), _) if view.places.is_empty() => causes.push(format!("{place} reports no brokers")),
                (Ok(view), None) => known = Some(view),
                (Ok(view), Some(known)) => known.add(view),
                (Err(error), _) => causes.push(error.to_string()),
            }
        }
        let BrokerView { places, has_eligible_leaders, .. } =
            known.ok_or_else(|| Fault::Broken(causes.join("; ")))?;
        Ok(Self { argument: argument.to_owned(), connector, places, has_eligible_leaders })
    }
}

/// What a broker reports of its cluster.
struct BrokerView {
    cluster_id: Option<Str>,
    places: BTreeMap<i32, Place>,
    has_eligible_leaders: bool,
}

impl BrokerView {
    fn lists(&self, address: &str) -> bool {
        self.places.values().any(|place| place.broker_address() == address)
    }

    /// Adds the brokers that only the other lists, if it is of the same cluster.
    fn add(&mut self, other: Self) {
        if other.cluster_id == self.cluster_id {
            for (id, place) in other.places {
                self.places.entry(id).or_insert(place);
            }
        }
    }
}

/// A broker's controller port is known if the quorum's description (KIP-853) lists it as a voter on the same
/// host.
async fn look(place: &str, connector: &Connector) -> Result<BrokerView, ClientError> {
    let connection = Connection::open_secured(place, &connection_config(RESPONSE_TIMEOUT), connector).await?;
    let request =
        MetadataRequest { topics: Some(Vec::new()), allow_auto_topic_creation: false, ..Default::default() };
    let metadata = connection.ask(&request).await?;
    // A secured cluster's controllers are not for clients.
    let controllers = if connector.is_plaintext() { controllers(&connection).await? } else { Vec::new() };
    let brokers = metadata.brokers.into_iter().map(|broker| {
        let port = u16::try_from(broker.port).unwrap_or(0);
        let listeners = controllers.iter().filter(|node| node.node_id == broker.node_id);
        let mut listeners = listeners.flat_map(|node| &node.listeners);
        let controller =
            listeners.find(|listener| listener.host == broker.host).map(|listener| listener.port);
        (broker.node_id, Place { host: broker.host.to_string(), broker: port, controller, election: None })
    });
    let has_eligible_leaders = Features::of(&connection).await?.eligible_leaders == Some(true);
    Ok(BrokerView { cluster_id: metadata.cluster_id, places: brokers.collect(), has_eligible_leaders })
}

/// The quorum's voters and their listeners. Empty if the cluster does not report them.
async fn controllers(connection: &Connection) -> Result<Vec<Node>, ClientError> {
    match connection.ask(&describe_quorum()).await {
        Ok(quorum) => Ok(quorum.nodes),
        Err(ClientError::Unsupported { .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

impl Builder for Reached {
    fn name(&self) -> String {
        format!("kafka:{}", self.argument)
    }

    fn workload(
        &mut self,
        about: ScenarioKind,
        request: &WorkloadRequest<'_>,
    ) -> Result<WorkloadReport, Fault> {
        let addresses = self.places.iter().map(|(id, place)| (*id, place.broker_address()));
        workload::run(&Clusters::Brokers(addresses.collect(), self.connector.clone()), about, request)
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        let eligible = self.has_eligible_leaders.then_some(Capability::EligibleLeaders);
        eligible.into_iter().chain([Capability::Cluster, Capability::Probes]).collect()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        is_cluster(setup)?;
        let (requested, found) = (setup.cluster.len(), self.places.len());
        if requested != found {
            return Err(Fault::Unsupported(format!("{requested} nodes: the cluster has {found}")));
        }
        let clients = ClientSettings::of_external_system(setup, "cluster")?;
        let mut wire = Wire::new(&self.places);
        wire.connector = self.connector.clone();
        Ok(Box::new(Cluster::new(wire, None, ReusableNodes::default())?.with_clients(clients)))
    }
}

pub(crate) fn is_cluster(setup: &Setup) -> Result<(), Fault> {
    if setup.cluster.is_empty() {
        return Err(Fault::Unsupported("a quorum: this target has only clusters of brokers".to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_that_cannot_be_reached_is_reported_with_address_and_cause() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address").to_string();
        drop(listener);
        let Err(Fault::Broken(why)) = Reached::new(&address) else { panic!("nobody listens") };
        assert!(why.contains(&address) && why.contains("refused"), "{why}");
    }
}
