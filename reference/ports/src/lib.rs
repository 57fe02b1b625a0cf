//! Reserves loopback TCP ports for servers that are started, killed and restarted.
//!
//! A server's port looks free before it starts and while it is down, so a second cluster on the machine could
//! take it. A reservation holds the UDP port of the same number instead. It is visible to other processes,
//! does not block the server, and ends with its process. `tests/ports.py` follows the same convention.
//! Unrelated programs do not, and can still take the TCP port.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;

use socket2::{Domain, Socket, Type};

/// Below the ephemeral range, so that no outgoing connection gets the port of a server that is down.
const PORTS: Range<u16> = 20_000..32_000;

/// Ports that stay reserved until this is dropped.
#[derive(Debug, Default)]
pub struct Reservations(BTreeMap<u16, UdpSocket>);

impl Reservations {
    /// Reserves a random free port.
    ///
    /// # Errors
    /// If none is free, or no socket can be opened.
    pub fn any(&mut self) -> io::Result<u16> {
        self.any_of(PORTS)
    }

    fn any_of(&mut self, ports: Range<u16>) -> io::Result<u16> {
        let first = fastrand::u16(ports.clone());
        for port in (first..ports.end).chain(ports.start..first) {
            if self.try_reserve(port)? {
                return Ok(port);
            }
        }
        Err(io::Error::other(format!(
            "found no free port on 127.0.0.1 from {} to {}. Stop what listens there.",
            ports.start,
            ports.end - 1
        )))
    }

    /// Reserves `port`. Returns false if it is in use or already reserved.
    ///
    /// # Errors
    /// If no socket can be opened, or the port needs privileges.
    pub fn try_reserve(&mut self, port: u16) -> io::Result<bool> {
        match UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).and_then(|held| probe(port).map(|()| held)) {
            Ok(held) => {
                self.0.insert(port, held);
                Ok(true)
            }
            Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(false),
            Err(error) => Err(io::Error::new(error.kind(), format!("reserving 127.0.0.1:{port}: {error}"))),
        }
    }

    /// Ends the reservation of `port`, which frees a file descriptor.
    pub fn release(&mut self, port: u16) {
        self.0.remove(&port);
    }
}

/// Checks that a server could listen on `port` now, whether or not it is reserved.
///
/// # Errors
/// The error that the server would get.
pub fn probe(port: u16) -> io::Result<()> {
    // Don't listen: a child forked by another thread holds the socket until it execs, and a listening socket
    // would block the server.
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn port_is_not_given_out_before_its_server_starts_or_while_it_is_down() {
        let (mut ours, mut theirs) = (Reservations::default(), Reservations::default());
        let port = ours.any().unwrap();
        for _ in 0..2 {
            let refusal = theirs.any_of(port..port + 1).unwrap_err();
            assert!(refusal.to_string().contains("no free port"), "{refusal}");
            drop(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap());
        }
        ours.release(port);
        assert_eq!(theirs.any_of(port..port + 1).unwrap(), port);
    }

    #[test]
    fn port_of_an_unrelated_server_is_not_given_out() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(!Reservations::default().try_reserve(server.local_addr().unwrap().port()).unwrap());
    }
}
