//! Where the proxies of a cluster listen.
//!
//! A proxy accepts a connection even if its node is down. So a node only sees a refused connection once a proxy is closed.

use tokio::task::AbortHandle;

#[derive(Debug)]
struct ProxyPort {
    node: i32,
    name: String,
    address: (String, u16),
    task: AbortHandle,
}

#[derive(Debug, Default)]
pub(crate) struct ProxyPorts(Vec<ProxyPort>);

impl ProxyPorts {
    /// `task` accepts connections at this address, for the node's port with this name.
    pub(crate) fn add(&mut self, node: i32, name: &str, (host, port): (&str, u16), task: AbortHandle) {
        self.0.push(ProxyPort { node, name: name.to_owned(), address: (host.to_owned(), port), task });
    }

    /// Closes the proxies of a port for good. Returns their hosts and ports, which are free a moment later.
    pub(crate) fn close(&self, node: i32, name: &str) -> Vec<(String, u16)> {
        let mut addresses = Vec::new();
        for proxy in self.0.iter().filter(|proxy| proxy.node == node && proxy.name == name) {
            proxy.task.abort();
            addresses.push(proxy.address.clone());
        }
        addresses
    }
}
