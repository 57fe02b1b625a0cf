//! Finds connections between nodes that bypass the proxies. They make cuts leak, and votes and fetches seem to be missing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use highwater_conformance_suite::targets::Fault;

use super::{Cuts, Nodes};
use crate::launch::scope::{ProcessRef, Site};

/// The interval between checks while links are cut.
const AUDIT: Duration = Duration::from_secs(1);

/// All clusters share the kernel's list of connections. It may be this old for those checks, and for the one at a cut.
const AUDIT_AGE: Duration = Duration::from_millis(500);
const CUT_AGE: Duration = Duration::from_millis(30);

impl Nodes {
    /// Lets the proxies look for a bypass before they report that a count fell short.
    pub(super) fn explain_counts_by_bypasses(&self) {
        let Some(cuts) = &self.cuts else { return };
        let sites = BTreeMap::from_iter(self.layout.nodes().map(|(id, site)| (id, site.clone())));
        let (owners, origin) = (cuts.owners.clone(), self.launch.origin.clone());
        cuts.messages.search_bypasses_with(move |target| {
            let peers = owners.trees().into_iter().map(|(id, tree)| (id, tree.peers()));
            let (from, to, name) = bypass_at(target, &sites, peers)?;
            Some(describe(from, to, name, &origin))
        });
    }

    /// Ends the checks for connections that bypass the proxies, which take long if there are many sockets.
    pub(crate) fn trust_cuts(&mut self) {
        self.audited = None;
    }

    pub(super) fn audit_new_cut(&mut self, from: i32, to: i32) -> Result<(), Fault> {
        self.audit_if_due()?;
        self.audited.map_or(Ok(()), |_| {
            self.refuse_bypass(from, to, CUT_AGE).and(self.refuse_bypass(to, from, CUT_AGE))
        })
    }

    pub(super) fn audit_if_due(&mut self) -> Result<(), Fault> {
        if self.audited.is_some_and(|last| last.elapsed() >= AUDIT) {
            self.audit_with(AUDIT_AGE)
        } else {
            Ok(())
        }
    }

    /// Rejects cuts that nodes bypass, since they would look like a bug in the product.
    pub(crate) fn audit(&mut self) -> Result<(), Fault> {
        self.audit_with(CUT_AGE)
    }

    fn audit_with(&mut self, age: Duration) -> Result<(), Fault> {
        self.peers.clear();
        let cut = self.cuts.iter().flat_map(Cuts::all);
        let both_ways: BTreeSet<(i32, i32)> = cut.flat_map(|(from, to)| [(from, to), (to, from)]).collect();
        let result = both_ways.into_iter().try_for_each(|(from, to)| self.refuse_bypass(from, to, age));
        // These may be too old for the next cut.
        self.peers.clear();
        // Counted from the end, so that slow checks leave time for the case.
        self.audited = self.audited.map(|_| Instant::now());
        result
    }

    fn refuse_bypass(&mut self, from: i32, to: i32, age: Duration) -> Result<(), Fault> {
        let process = self.processes.get(&ProcessRef::Node(from)).filter(|_| self.messages().is_some());
        let Some(process) = process else { return Ok(()) };
        let site = &self.layout.sites[&ProcessRef::Node(to)];
        let peers = self.peers.entry(from).or_insert_with(|| process.tree().cached_peers(age));
        match reached_ports(site, peers).next() {
            None => Ok(()),
            Some(name) => Err(Fault::Unsupported(format!(
                "a cut: {}, or cut with namespaces",
                describe(from, to, name, &self.launch.origin)
            ))),
        }
    }
}

/// A node that reaches another directly, that other, and the port's name. Only ports with the name of `target` count.
fn bypass_at(
    target: SocketAddr,
    sites: &BTreeMap<i32, Site>,
    peers: impl IntoIterator<Item = (i32, BTreeSet<SocketAddr>)>,
) -> Option<(i32, i32, &str)> {
    let (name, _) = sites.values().flat_map(|site| &site.ports).find(|(_, port)| **port == target.port())?;
    peers.into_iter().find_map(|(from, peers)| {
        let mut others = sites.iter().filter(|(to, _)| **to != from);
        let (to, _) = others.find(|(_, site)| reached_ports(site, &peers).any(|reached| reached == name))?;
        Some((from, *to, name.as_str()))
    })
}

/// The names of a node's ports that these addresses reach without a proxy.
fn reached_ports<'a>(site: &'a Site, peers: &'a BTreeSet<SocketAddr>) -> impl Iterator<Item = &'a str> {
    let direct = || peers.iter().filter(|peer| Some(peer.ip().to_string()) != site.proxy_host);
    let reached = site.ports.iter().filter(move |(_, port)| direct().any(|peer| peer.port() == **port));
    reached.map(|(name, _)| name.as_str())
}

fn describe(from: i32, to: i32, name: &str, origin: &str) -> String {
    format!(
        "n{from} reaches n{to} at {{{{port.{name}}}}}, bypassing the proxies; in {origin}, give other nodes {{{{advertised.{name}}}}}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What n1 bypasses with a connection to `peer`, if a count fell short at n3's controller port.
    fn bypassed_by(peer: &str) -> Option<String> {
        let site = |id: u16| Site {
            ports: [("client".to_owned(), 10 * id), ("controller".to_owned(), 10 * id + 1)].into(),
            proxy_host: Some(format!("127.0.1.{id}")),
            ..Site::default()
        };
        let sites = (1..=3).map(|id| (id.into(), site(id))).collect();
        let found = bypass_at("127.0.0.1:31".parse().unwrap(), &sites, [(1, [peer.parse().unwrap()].into())]);
        found.map(|(from, to, name)| format!("n{from} n{to} {name}"))
    }

    #[test]
    fn only_direct_connections_to_the_same_port_of_another_node_explain_a_count() {
        assert_eq!(bypassed_by("127.0.0.1:21").as_deref(), Some("n1 n2 controller"));
        // Its own port, another port, and a proxy.
        assert_eq!(["127.0.0.1:11", "127.0.0.1:20", "127.0.1.2:21"].map(bypassed_by), [None, None, None]);
    }
}
