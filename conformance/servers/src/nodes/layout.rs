//! Picks the addresses, ports and directories of a cluster.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use highwater_ports::Reservations;
use highwater_supervisor::network::Network;

use super::Plan;
use crate::Launch;
use crate::launch::file::Method;
use crate::launch::scope::{ProcessRef, Site};

const LOOPBACK: &str = "127.0.0.1";

/// `{{proxy_host}}`.
const PROXY_HOST: &str = "127.0.0.2";

/// The sites of all services and nodes, with directories in `home`.
pub(super) fn sites(
    launch: &Launch,
    plan: &Plan<'_>,
    network: Option<&Network>,
    home: &Path,
    reserved: &mut Reservations,
) -> io::Result<BTreeMap<ProcessRef, Site>> {
    let mut sites = BTreeMap::new();
    for who in launch.services().chain(plan.ids.iter().copied().map(ProcessRef::Node)) {
        let program = launch.program(who);
        let host = match (network, who) {
            (Some(network), ProcessRef::Node(id)) => network.address(id),
            (Some(network), ProcessRef::Service(_)) => network.outside(),
            (None, _) => LOOPBACK.to_owned(),
        };
        let mut site = Site { host, dir: home.join(label(launch, who)), ..Site::default() };
        for name in &program.ports {
            let port = match program.fixed_ports.get(name) {
                Some(first) => fixed(launch, who, name, *first, reserved)?,
                None => reserved.any()?,
            };
            site.ports.insert(name.clone(), port);
        }
        add_proxies(launch, plan, who, &mut site, reserved)?;
        sites.insert(who, site);
    }
    // A reservation holds the UDP port.
    for (who, site) in &sites {
        launch.program(*who).udp_ports.iter().for_each(|name| reserved.release(site.ports[name]));
    }
    Ok(sites)
}

/// The name used for an instance's directory and logs.
pub(super) fn label(launch: &Launch, who: ProcessRef) -> String {
    match who {
        ProcessRef::Node(id) => format!("n{id}"),
        ProcessRef::Service(_) => {
            format!("service-{}", launch.program(who).name.as_deref().unwrap_or_default())
        }
    }
}

fn fixed(
    launch: &Launch,
    who: ProcessRef,
    name: &str,
    first: u16,
    reserved: &mut Reservations,
) -> io::Result<u16> {
    let port = match who {
        ProcessRef::Node(id) => first + u16::try_from(id - 1).map_err(io::Error::other)?,
        ProcessRef::Service(_) => first,
    };
    if reserved.try_reserve(port)? {
        return Ok(port);
    }
    Err(io::Error::other(format!(
        "port {port} of {} is in use. Stop what listens there, or change {}.fixed_ports.{name}",
        label(launch, who),
        launch.table(who)
    )))
}

/// Only ports that the nodes ask for get a proxy.
fn add_proxies(
    launch: &Launch,
    plan: &Plan<'_>,
    who: ProcessRef,
    site: &mut Site,
    reserved: &mut Reservations,
) -> io::Result<()> {
    let program = launch.program(who);
    match (&program.name, plan.method) {
        (None, Some(Method::Proxies)) => {
            site.proxy_host = launch.uses("proxy_host").then(|| PROXY_HOST.to_owned());
            for name in program.ports.iter().filter(|name| launch.uses(&format!("advertised.{name}"))) {
                site.proxies.insert(name.clone(), reserved.any()?);
            }
        }
        (Some(service), Some(_)) => {
            let is_used = |name: &&String| launch.uses(&format!("service.{service}.advertised.{name}"));
            for name in program.ports.iter().filter(is_used) {
                for &id in plan.ids {
                    site.proxies_for.insert((id, name.clone()), reserved.any()?);
                }
            }
        }
        _ => {}
    }
    Ok(())
}
