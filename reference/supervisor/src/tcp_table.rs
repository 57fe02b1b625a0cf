//! Reads `/proc/net/tcp`. The kernel walks the sockets of all namespaces for that, so it is slow beside other clusters.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A line of `/proc/net/tcp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Socket {
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) listens: bool,
    pub(crate) inode: u64,
}

/// The TCP sockets in the network namespace of a process (`self`, or its id).
pub(crate) fn sockets(process: &str) -> Vec<Socket> {
    // Java reaches IPv4 addresses through IPv6 sockets. A kernel without IPv6 has no such table.
    let tables = ["tcp", "tcp6"].map(|table| fs::read_to_string(format!("/proc/{process}/net/{table}")));
    tables.iter().flatten().flat_map(|table| table.lines().filter_map(socket)).collect()
}

/// The sockets that were last read, for callers that need not see the newest.
#[derive(Debug)]
pub(crate) struct Cache(Mutex<Option<Table>>);

#[derive(Debug)]
struct Table {
    namespace: PathBuf,
    read_at: Instant,
    sockets: Arc<[Socket]>,
}

impl Cache {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Like [`sockets`], unless that namespace was read less than `age` ago. Callers wait for a reading that is under way.
    pub(crate) fn sockets(&self, process: &str, age: Duration) -> Arc<[Socket]> {
        let Ok(namespace) = fs::read_link(format!("/proc/{process}/ns/net")) else {
            return sockets(process).into();
        };
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // A process that has just exited gives an empty table.
        last.take_if(|it| it.namespace != namespace || it.read_at.elapsed() >= age || it.sockets.is_empty());
        let read = || Table { namespace, sockets: sockets(process).into(), read_at: Instant::now() };
        Arc::clone(&last.get_or_insert_with(read).sockets)
    }
}

fn socket(line: &str) -> Option<Socket> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (local, remote, state) = (fields.next()?, fields.next()?, fields.next()?);
    // Sockets in TIME_WAIT are numerous and have no owner.
    if state == "06" {
        return None;
    }
    let inode = fields.nth(5)?.parse().ok()?;
    Some(Socket { local: address(local)?, remote: address(remote)?, listens: state == "0A", inode })
}

/// Parses an address such as `0100007F:2384`. Only the last four bytes of an IPv6 address are used.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let host = u32::from_str_radix(host.get(host.len().checked_sub(8)?..)?, 16).ok()?;
    Some((Ipv4Addr::from(host.to_ne_bytes()), u16::from_str_radix(port, 16).ok()?).into())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::process::tests::until;

    #[test]
    fn table_is_read_again_only_if_it_is_too_old_or_from_another_namespace() {
        let cache = Cache::new();
        let has = |listener: &TcpListener, age| {
            let address = listener.local_addr().unwrap();
            cache.sockets("self", age).iter().any(|it| it.listens && it.local == address)
        };
        let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
        let first = listen();
        until("the first listener is read", || has(&first, Duration::ZERO));
        let second = listen();
        assert!(has(&first, Duration::MAX) && !has(&second, Duration::MAX));
        until("the second listener is read", || has(&second, Duration::ZERO));

        let kept = cache.sockets("self", Duration::MAX);
        cache.0.lock().unwrap().as_mut().unwrap().namespace = "another".into();
        assert!(!Arc::ptr_eq(&kept, &cache.sockets("self", Duration::MAX)));
    }
}
