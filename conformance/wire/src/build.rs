//! The builders: clusters that are started for the suite, and clusters that are there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_client::{ClientError, ClusterConfig, Connection};
use highwater_conformance::scenario::Member;
use highwater_conformance::target::cluster::{Acks, Clients, Partitions, Topic};
use highwater_conformance::target::{Builder, Capability, Extension, Fault, Lifecycle, Setup, System};
use highwater_wire::Str;
use highwater_wire::messages::describe_quorum::response::Node;
use highwater_wire::messages::{ApiVersionsRequest, MetadataRequest};

use crate::launch::file::Feature;
use crate::nodes::{Nodes, Plan};
use crate::settings::ClientSettings;
use crate::starter::Starter;
use crate::system::{Cluster, Kept};
use crate::wire::{Wire, connection_config, describe_quorum};
use crate::{Launch, Place, Product};

/// How long a record may take while classes are recorded.
const WARMING: std::time::Duration = std::time::Duration::from_secs(20);

/// How long a cluster of others may take to answer.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(5);

/// Starts clusters of a product on this machine: `launch:FILE`, `reference-tcp` and `kafka-real`.
pub struct Started {
    starter: Starter,
    kept: Kept,
    reuses: bool,
}

impl Started {
    /// Of this product. Kafka's nodes serve several scenarios one after the other, the reference's start afresh for each.
    ///
    /// # Errors
    /// If the product is not where it is said to be.
    pub fn new(product: Product) -> Result<Self, Fault> {
        Self::launched(Arc::new(product.launch()?))
    }

    /// Of the product of a launch file.
    ///
    /// # Errors
    /// If that does not speak Kafka's protocol.
    pub fn launched(launch: Arc<Launch>) -> Result<Self, Fault> {
        if launch.is_ensemble() {
            return Err(Fault::Unsupported(format!("{} as a cluster of brokers", launch.name())));
        }
        Ok(Self { reuses: launch.file.reuse, starter: Starter::new(launch)?, kept: Kept::default() })
    }

    /// Starts a first cluster now, for the first scenario. So a product that does not start is one error, and not one for each scenario.
    ///
    /// # Errors
    /// The cause, the node's last lines, and the cure.
    pub fn tried(self) -> Result<Self, Fault> {
        drop(self.afresh(&self.starter.launch.usual_ids(), &BTreeMap::new())?);
        Ok(self)
    }

    /// Starts each cluster afresh, or uses one again where that is clean.
    pub fn reusing(mut self, reuses: bool) -> Self {
        self.reuses = reuses;
        self
    }

    /// Why links cannot be cut here; nothing if they can.
    pub fn unlinked(&self) -> Option<&str> {
        self.starter.unlinked()
    }

    /// The nodes of the scenario before, all up again; nothing if there are none, or they are not fit.
    fn again(&mut self, ids: &[i32], config: &BTreeMap<String, String>) -> Option<Cluster> {
        let (mut nodes, left) = self.kept.borrow_mut().take()?;
        if !nodes.are(ids, config) || (nodes.is_used && !self.reuses) {
            return None;
        }
        // What goes wrong here is no fault of the scenario to come: it gets nodes of its own.
        nodes.mend().ok()?;
        let mut cluster = serving(nodes, self.kept.clone()).ok()?;
        if cluster.sweep(&left).is_err() {
            cluster.give_up();
            return None;
        }
        Some(cluster)
    }

    fn afresh(&self, ids: &[i32], config: &BTreeMap<String, String>) -> Result<Cluster, Fault> {
        self.starter.record_classes(|nodes| {
            let mut cluster = serving(nodes, Kept::default())?;
            // What every scenario does.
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

fn serving(nodes: Nodes, kept: Kept) -> Result<Cluster, Fault> {
    let mut cluster = Cluster::new(Wire::new(&nodes.places()), Some(nodes), kept)?;
    cluster.serve()?;
    Ok(cluster)
}

impl Builder for Started {
    fn name(&self) -> String {
        self.starter.launch.name().to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        let mut all = self.starter.capabilities();
        all.extend([Capability::Cluster, Capability::Probes]);
        all
    }

    fn extensions(&self) -> BTreeSet<Extension> {
        self.starter
            .launch
            .has(Feature::VoterChanges)
            .then_some(Extension::VoterChanges)
            .into_iter()
            .collect()
    }

    /// Its nodes serve one scenario only.
    fn build_dynamic(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let ids = ids_of(setup)?;
        let (clients, config) = ClientSettings::split(setup)?;
        let config = self.starter.launch.admit(ids.len(), config)?;
        // Two clusters at once would need the same addresses.
        self.kept.borrow_mut().take();
        let plan = Plan { is_dynamic: true, ..self.starter.plan(&ids, &config) };
        let mut cluster = self.starter.start_as(&plan, |nodes| serving(nodes, Kept::default()))?;
        let voters = setup.cluster.iter().filter(|node| !setup.observers.contains(node));
        cluster.establish(&voters.copied().collect::<Vec<_>>())?;
        Ok(Box::new(cluster.with_clients(clients)))
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        let ids = ids_of(setup)?;
        let (clients, config) = ClientSettings::split(setup)?;
        let config = self.starter.launch.admit(ids.len(), config)?;
        let cluster = match self.again(&ids, &config) {
            Some(cluster) => cluster,
            None => self.afresh(&ids, &config)?,
        };
        Ok(Box::new(cluster.with_clients(clients)))
    }
}

/// A cluster that was there before the suite, and will be: `kafka:HOST:PORT,…`. Its nodes are n1, n2, … in the order of their ids.
pub struct Reached {
    bootstrap: String,
    places: BTreeMap<i32, Place>,
    has_eligible_leaders: bool,
}

impl Reached {
    /// Asks the first of these places (`HOST:PORT`, with commas between them) that answers which brokers there are.
    ///
    /// # Errors
    /// If none answers: addresses and cause.
    pub fn new(bootstrap: &str) -> Result<Self, Fault> {
        let broken = |error: ClientError| Fault::Broken(error.to_string());
        let places = ClusterConfig::new(bootstrap).map_err(broken)?.bootstrap;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Fault::Broken(format!("no runtime: {error}")))?;
        let mut causes = Vec::new();
        for place in &places {
            match runtime.block_on(look(place)) {
                Ok((places, has_eligible_leaders)) if !places.is_empty() => {
                    return Ok(Self { bootstrap: bootstrap.to_owned(), places, has_eligible_leaders });
                }
                Ok(_) => causes.push(format!("{place} reports no brokers")),
                Err(error) => causes.push(error.to_string()),
            }
        }
        Err(Fault::Broken(causes.join("; ")))
    }
}

/// The brokers that one of them names, and whether the cluster has eligible leader replicas. Where a broker is a voter of the quorum, too, at the same
/// host, as the quorum describes itself (KIP-853), its controller's port is known.
async fn look(place: &str) -> Result<(BTreeMap<i32, Place>, bool), ClientError> {
    let connection = Connection::open(place, &connection_config(PATIENCE)).await?;
    let asked =
        MetadataRequest { topics: Some(Vec::new()), allow_auto_topic_creation: false, ..Default::default() };
    let brokers = connection.ask(&asked).await?.brokers.into_iter();
    let controllers = controllers(&connection).await?;
    let brokers = brokers.map(|broker| {
        let port = u16::try_from(broker.port).unwrap_or(0);
        let listeners = controllers.iter().filter(|node| node.node_id == broker.node_id);
        let mut listeners = listeners.flat_map(|node| &node.listeners);
        let controller =
            listeners.find(|listener| listener.host == broker.host).map(|listener| listener.port);
        (broker.node_id, Place { host: broker.host.to_string(), broker: port, controller, election: None })
    });
    let asked = ApiVersionsRequest {
        client_software_name: Str::from_static("highwater"),
        client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
    };
    let features = connection.ask(&asked).await?.finalized_features;
    let has_eligible_leaders = features
        .iter()
        .any(|feature| feature.name == "eligible.leader.replicas.version" && feature.max_version_level > 0);
    Ok((brokers.collect(), has_eligible_leaders))
}

/// The quorum's voters and where they listen; none of a cluster that does not say it.
async fn controllers(connection: &Connection) -> Result<Vec<Node>, ClientError> {
    match connection.ask(&describe_quorum()).await {
        Ok(quorum) => Ok(quorum.nodes),
        Err(ClientError::Unsupported { .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

impl Builder for Reached {
    fn name(&self) -> String {
        format!("kafka:{}", self.bootstrap)
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        let eligible = self.has_eligible_leaders.then_some(Capability::EligibleLeaders);
        eligible.into_iter().chain([Capability::Cluster, Capability::Probes]).collect()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        is_cluster(setup)?;
        let (asked, found) = (setup.cluster.len(), self.places.len());
        if asked != found {
            return Err(Fault::Unsupported(format!("{asked} nodes: the cluster has {found}")));
        }
        let clients = ClientSettings::of_guest(setup, "cluster")?;
        Ok(Box::new(Cluster::new(Wire::new(&self.places), None, Kept::default())?.with_clients(clients)))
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
    fn cluster_that_cannot_be_reached_is_told_with_address_and_cause() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address").to_string();
        drop(listener);
        let Err(Fault::Broken(why)) = Reached::new(&address) else { panic!("nobody listens") };
        assert!(why.contains(&address) && why.contains("refused"), "{why}");
    }
}
