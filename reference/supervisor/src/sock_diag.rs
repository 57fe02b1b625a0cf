//! Looks up one TCP socket with `sock_diag(7)`. Reading `/proc/net/tcp` walks the sockets of the whole machine, which can take 40 ms.

use std::net::{SocketAddr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;

/// The sizes of `nlmsghdr` and `inet_diag_req_v2`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: usize = 56;

/// The offsets of fields in `inet_diag_msg`.
const STATE_AT: usize = 1;
const INODE_AT: usize = 68;

/// A kernel without the module `tcp_diag` gives the same error as for a socket that is gone.
static HAS_FOUND_ANY: AtomicBool = AtomicBool::new(false);

fn request(local: SocketAddrV4, remote: SocketAddrV4) -> Vec<u8> {
    let mut bytes = Vec::from(((HEADER_BYTES + REQUEST_BYTES) as u32).to_ne_bytes());
    bytes.extend([SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST].map(u16::to_ne_bytes).as_flattened());
    bytes.resize(HEADER_BYTES, 0);
    // No extensions, and any state.
    bytes.extend([AF_INET, IPPROTO_TCP, 0, 0, 0xff, 0xff, 0xff, 0xff]);
    bytes.extend([local, remote].map(|end| end.port().to_be_bytes()).as_flattened());
    for end in [local, remote] {
        bytes.extend(end.ip().octets().into_iter().chain([0; 12]));
    }
    // Any interface, and any cookie.
    bytes.extend([0; 4].into_iter().chain([0xff; 8]));
    bytes
}

/// The inode of the socket with this local and this remote address, or 0 if it is closed. `None` if the kernel cannot say.
pub(crate) fn inode(ends: (SocketAddr, SocketAddr)) -> Option<u64> {
    let (SocketAddr::V4(local), SocketAddr::V4(remote)) = ends else { return None };
    let socket = socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )
    .ok()?;
    send(&socket, &request(local, remote), SendFlags::empty()).ok()?;
    // The kernel has responded by the time `send` returns.
    let mut response = [0; 256];
    let (length, _) = recv(&socket, &mut response[..], RecvFlags::DONTWAIT).ok()?;
    let (header, body) = response[..length].split_at_checked(HEADER_BYTES)?;
    if header[4..6] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        let is_gone = i32::from_ne_bytes(*body.first_chunk()?) == -Errno::NOENT.raw_os_error();
        return (is_gone && HAS_FOUND_ANY.load(Relaxed)).then_some(0);
    }
    HAS_FOUND_ANY.store(true, Relaxed);
    let inode = u32::from_ne_bytes(*body.get(INODE_AT..)?.first_chunk()?);
    // Without such a connection, the kernel gives the listener on that port.
    Some(if body[STATE_AT] == TCP_LISTEN { 0 } else { inode.into() })
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn connection_is_found_and_a_listener_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a listener");
        let server = listener.local_addr().expect("an address");
        let stream = TcpStream::connect(server).expect("a connection");
        let client = stream.local_addr().expect("an address");
        let file = std::fs::metadata(format!("/proc/self/fd/{}", stream.as_raw_fd())).expect("a socket");
        assert_eq!(inode((client, server)), Some(file.ino()));
        let nobody = ([127, 0, 0, 1], 1).into();
        assert_eq!([inode((server, nobody)), inode((client, nobody))], [Some(0); 2]);
    }
}
