//! The links between a cluster's nodes: proxies on loopback, or network namespaces.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use highwater_proxy::Messages;
use highwater_supervisor::links::{Link, Links, TrafficKind};
use highwater_supervisor::network::Network;
use highwater_supervisor::proxy::{Owners, Route, Sender};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::task::AbortHandle;

use crate::launch::scope::{Format, Layout};
use crate::proxy_ports::ProxyPorts;

/// The id that stands for all services at one end of a link.
const SERVICES: i32 = 0;

#[derive(Debug)]
pub(super) struct Cuts {
    ids: Vec<i32>,
    links: Links,
    pub(super) owners: Owners,
    pub(super) messages: Messages,
    pub(super) ports: ProxyPorts,
    // Dropped before the network.
    _proxies: Runtime,
    pub(super) network: Option<Network>,
}

impl Cuts {
    /// Starts the layout's proxies.
    pub(super) fn new(network: Option<Network>, layout: &Layout) -> io::Result<Self> {
        let ids: Vec<i32> = layout.nodes().map(|(id, _)| id).collect();
        // A cut makes every connection look for its sender at once, each on a blocking thread.
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).max_blocking_threads(2).enable_all().build()?;
        let (links, owners) = (Links::default(), Owners::default());
        let messages = Messages::new(&ids);
        if layout.format != Format::Static {
            messages.allow_voter_changes();
        }
        let open = |listen: (&str, u16),
                    from: Sender,
                    to: i32,
                    (host, port): (&str, u16)|
         -> io::Result<AbortHandle> {
            let target = SocketAddr::new(host.parse::<IpAddr>().map_err(io::Error::other)?, port);
            let listener = runtime.block_on(TcpListener::bind(listen)).map_err(|error| {
                io::Error::new(error.kind(), format!("a proxy at {}:{}: {error}", listen.0, listen.1))
            })?;
            let route = Route { from, to, target, talk: TrafficKind::Brokers };
            Ok(runtime.spawn(messages.clone().serve(listener, route, links.clone())).abort_handle())
        };
        let mut ports = ProxyPorts::default();
        for (id, site) in layout.nodes() {
            for (name, &port) in &site.ports {
                let by_port = site.proxies.get(name).map(|proxy| (site.host.as_str(), *proxy));
                let by_host = site.proxy_host.as_deref().map(|host| (host, port));
                for listen in by_port.into_iter().chain(by_host) {
                    let task = open(listen, Sender::Owner(owners.clone()), id, (&site.host, port))?;
                    ports.add(id, name, listen, task);
                }
            }
        }
        for site in layout.sites.values() {
            for ((id, name), &proxy) in &site.proxies_for {
                open((&site.host, proxy), Sender::Node(*id), SERVICES, (&site.host, site.ports[name]))?;
            }
        }
        Ok(Self { ids, links, owners, messages, ports, _proxies: runtime, network })
    }

    /// The cut links between nodes.
    pub(super) fn all(&self) -> BTreeSet<Link> {
        self.links.all_cut().into_iter().filter(|(from, to)| *from != SERVICES && *to != SERVICES).collect()
    }

    pub(super) fn cut(&self, from: i32, to: i32) -> io::Result<()> {
        self.network.iter().try_for_each(|network| network.cut(from, to))?;
        self.links.cut([(from, to)]);
        self.links.cut(of_services(&self.ids, &self.all()));
        Ok(())
    }

    pub(super) fn heal(&self, from: i32, to: i32) -> io::Result<()> {
        self.network.iter().try_for_each(|network| network.heal(from, to))?;
        let mut left = self.all();
        left.remove(&(from, to));
        left.extend(of_services(&self.ids, &left));
        self.links.heal(|link| !left.contains(&link));
        Ok(())
    }
}

/// The service links to cut along with `cut`. A node that has lost most other nodes also loses the services.
fn of_services(ids: &[i32], cut: &BTreeSet<Link>) -> Vec<Link> {
    let is_most = |lost: usize| 2 * lost > ids.len() - 1;
    let mute = ids.iter().filter(|id| is_most(cut.iter().filter(|(from, _)| from == *id).count()));
    let deaf = ids.iter().filter(|id| is_most(cut.iter().filter(|(_, to)| to == *id).count()));
    mute.map(|id| (*id, SERVICES)).chain(deaf.map(|id| (SERVICES, *id))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_on_the_side_of_the_majority() {
        let of_three = |cut: &[Link]| of_services(&[1, 2, 3], &cut.iter().copied().collect());
        assert_eq!(of_three(&[(1, 2), (2, 1)]), []);
        assert_eq!(of_three(&[(1, 2), (1, 3)]), [(1, SERVICES)]);
        assert_eq!(of_three(&[(1, 2), (1, 3), (2, 1), (3, 1)]), [(1, SERVICES), (SERVICES, 1)]);
    }
}
