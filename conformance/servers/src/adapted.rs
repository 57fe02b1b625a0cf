//! Brokers behind an adapter that only starts them and injects faults. The suite's own client does the rest.

use std::collections::{BTreeMap, BTreeSet};

use highwater_conformance_suite::adapter::Adapter;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::{Builder, Capability, Fault, Setup, System};

use crate::Place;
use crate::build::is_cluster;
use crate::faults::Injection;
use crate::settings::ClientSettings;
use crate::system::{Cluster, ReusableNodes};
use crate::wire::Wire;

/// The capabilities that such an adapter can declare and the suite's client cannot detect itself.
const DECLARED: [Capability; 8] = [
    Capability::Processes,
    Capability::GracefulStop,
    Capability::LostTails,
    Capability::LostDisks,
    Capability::Pauses,
    Capability::Links,
    Capability::EligibleLeaders,
    Capability::BrokersAlone,
];

/// An adapter with the capability `kafka-protocol`.
pub struct Adapted(Adapter);

impl Adapted {
    /// Wraps an adapter that has answered `hello`.
    ///
    /// # Errors
    /// If it does not declare `cluster` and `kafka-protocol`.
    pub fn new(adapter: Adapter) -> Result<Self, Fault> {
        if adapter.capabilities().contains(&Capability::Cluster)
            && adapter.capabilities().contains(&Capability::KafkaProtocol)
        {
            Ok(Self(adapter))
        } else {
            Err(Fault::Broken(
                "add both \"cluster\" and \"kafka-protocol\" to the capabilities in its hello".to_owned(),
            ))
        }
    }
}

impl Builder for Adapted {
    fn name(&self) -> String {
        self.0.name()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        &(&self.0.capabilities() & &DECLARED.into()) | &[Capability::Cluster, Capability::Probes].into()
    }

    fn unusable(&self) -> Option<String> {
        self.0.unusable()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        is_cluster(setup)?;
        let (clients, config) = ClientSettings::split(setup)?;
        let system = self.0.build(&Setup { config, ..setup.clone() })?;
        let place = |(host, broker)| Place { host, broker, controller: None, election: None };
        let ids = setup.cluster.iter().map(|node| i32::from(node.0));
        let places: BTreeMap<i32, Place> =
            ids.zip(self.0.brokers(setup.cluster.len())?.into_iter().map(place)).collect();
        let cluster = Cluster::new(Wire::new(&places), None, ReusableNodes::default())?;
        let injector = Injector { system, down: BTreeSet::new(), paused: BTreeSet::new() };
        Ok(Box::new(cluster.behind(injector)?.with_clients(clients)))
    }
}

/// Injects faults through the adapter, and tracks which nodes cannot respond.
pub(crate) struct Injector {
    system: Box<dyn System>,
    down: BTreeSet<Member>,
    paused: BTreeSet<Member>,
}

impl Injector {
    pub(crate) fn is_awake(&self, node: Member) -> bool {
        !self.down.contains(&node) && !self.paused.contains(&node)
    }

    pub(crate) fn inject(&mut self, node: Member, injection: Injection) -> Result<(), Fault> {
        let system = &mut self.system;
        let (done, needed) = match injection {
            Injection::Kill => (system.lifecycle().map(|nodes| nodes.kill(node)), Capability::Processes),
            Injection::Stop => (system.lifecycle().map(|nodes| nodes.stop(node)), Capability::GracefulStop),
            Injection::Crash => (system.lifecycle().map(|nodes| nodes.crash(node)), Capability::LostTails),
            Injection::Start => (system.lifecycle().map(|nodes| nodes.start(node)), Capability::Processes),
            Injection::Wipe => (system.lifecycle().map(|nodes| nodes.wipe(node)), Capability::LostDisks),
            Injection::Pause => (system.pauses().map(|nodes| nodes.pause(node)), Capability::Pauses),
            Injection::Resume => (system.pauses().map(|nodes| nodes.resume(node)), Capability::Pauses),
            Injection::Cut(to) => (system.links().map(|links| links.cut(node, to)), Capability::Links),
            Injection::Heal(to) => (system.links().map(|links| links.heal(node, to)), Capability::Links),
        };
        done.ok_or_else(|| Fault::Unsupported(format!("the adapter's hello lacks \"{needed}\"")))??;
        match injection {
            Injection::Kill | Injection::Stop | Injection::Crash => self.down.extend([node]),
            Injection::Start | Injection::Wipe => {
                self.down.remove(&node);
                self.paused.remove(&node);
            }
            Injection::Pause => self.paused.extend([node]),
            Injection::Resume => self.paused.retain(|paused| *paused != node),
            Injection::Cut(_) | Injection::Heal(_) => {}
        }
        Ok(())
    }
}
