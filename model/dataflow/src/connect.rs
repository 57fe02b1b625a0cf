//! Connects the processes of a search and checks that they all run the same search.
//!
//! Each process listens on its own address and connects to those before it in the list. The two ends of a
//! connection exchange descriptions of their search, and both reject a mismatch. The search begins once every
//! process is connected to every other.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use highwater_search::SearchParameters;
use serde::{Deserialize, Serialize};
use socket2::{SockRef, TcpKeepalive};

use crate::flow::Flow;
use crate::link::{Link, READ_TIMEOUT, Watch};

/// The first bytes sent on a connection.
const GREETING: &[u8; 16] = b"highwater check\n";

/// The maximum size of an introduction.
const INTRODUCTION_BYTES_MAX: u32 = 1 << 20;

/// The timeout for an introduction.
const INTRODUCTION_MAX: Duration = Duration::from_secs(5);

/// The interval between reports of missing processes.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// How long a peer may be silent, or accept no data, before it counts as lost.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// How long a process that was connected may stay away. One whose handshake timed out reconnects at once, but
/// one that found a mismatch does not.
const GONE_MAX: Duration = Duration::from_secs(1);

/// Sent once a process is connected to all others.
const READY: u8 = b'!';

/// The parameters of [`connect_processes`].
pub struct ConnectOptions<'a> {
    /// This process's position in `addresses`.
    pub index: usize,
    /// Where each process listens, `HOST:PORT`.
    pub addresses: &'a [String],
    /// A listener already bound to this process's address. If `None`, one is bound here.
    pub listener: Option<TcpListener>,
    /// The settings that must match in all processes.
    pub charter: &'a SearchParameters,
    /// How long to wait for missing processes.
    pub patience: Duration,
    /// Called periodically to report which processes are missing.
    pub tell: &'a dyn Fn(&str),
    /// Polled periodically for a reason to give up.
    pub given_up: &'a dyn Fn() -> Option<String>,
}

/// The handshake message in which a process describes itself.
#[derive(Debug, Serialize, Deserialize)]
struct Handshake {
    index: usize,
    #[serde(rename = "charter")]
    parameters: SearchParameters,
}

/// Connects this process to all others.
///
/// # Errors
///
/// The message says which processes did not connect, which one runs a different search and how it differs, or
/// why this process cannot listen.
pub fn connect_processes(options: ConnectOptions<'_>) -> Result<Flow, String> {
    let ConnectOptions { index, addresses, .. } = options;
    let mut parameters = options.charter.clone();
    parameters.add("the number of processes", addresses.len());
    let introduction = Handshake { index, parameters };
    let watch = Arc::new(Watch::default());
    let sockets = connect(&options, &introduction)?;
    let link = |(process, socket): (usize, Option<TcpStream>)| {
        socket.map(|socket| Link::new(socket, process, &watch))
    };
    let links = sockets.into_iter().enumerate().map(link).collect();
    Flow::new(index, addresses.to_vec(), links, Arc::clone(&watch))
        .map_err(|error| format!("cannot set up communication with the other processes: {error}"))
}

fn connect(options: &ConnectOptions<'_>, introduction: &Handshake) -> Result<Vec<Option<TcpStream>>, String> {
    let ConnectOptions { index, addresses, .. } = *options;
    let own = &addresses[index];
    let listen = || match &options.listener {
        Some(listener) => listener.try_clone(),
        None => TcpListener::bind(own),
    };
    let listener = listen().and_then(|listener| listener.set_nonblocking(true).map(|()| listener));
    let listener = listener.map_err(|error| {
        format!("cannot listen on {own}, the address of process {index}: {error}; is --process {index} on this machine?")
    })?;
    let mut sockets: Vec<Option<TcpStream>> = addresses.iter().map(|_| None).collect();
    let began = Instant::now();
    let mut reported_at = Instant::now();
    let mut problems: Vec<String> = vec![String::new(); addresses.len()];
    let mut gone: Vec<Option<Instant>> = vec![None; addresses.len()];
    loop {
        for other in 0..index {
            if sockets[other].is_none() {
                match call(&addresses[other]) {
                    Ok(socket) => {
                        sockets[other] =
                            introduce(options, socket, introduction, Some(other))?.map(|met| met.1)
                    }
                    Err(error) => problems[other] = format!(": {error}"),
                }
            }
        }
        while let Ok((socket, _)) = listener.accept() {
            if let Some((other, socket)) = introduce(options, socket, introduction, None)? {
                if sockets[other].as_ref().is_some_and(|known| !has_ended(known)) {
                    return Err(not_as_listed(other));
                }
                (sockets[other], gone[other]) = (Some(socket), None);
            }
        }
        for other in 0..addresses.len() {
            if sockets[other].as_ref().is_some_and(has_ended) {
                (sockets[other], gone[other]) = (None, Some(Instant::now()));
            }
            // A process that found a mismatch has exited, so the others must not wait for it.
            if sockets[other].is_none() && gone[other].is_some_and(|since| since.elapsed() > GONE_MAX) {
                return Err(left(other, &addresses[other]));
            }
        }
        let missing: Vec<usize> =
            (0..addresses.len()).filter(|other| *other != index && sockets[*other].is_none()).collect();
        if missing.is_empty() {
            break;
        }
        let name = |other: &usize| format!("process {other} ({}){}", addresses[*other], problems[*other]);
        let names = missing.iter().map(name).collect::<Vec<_>>().join(", ");
        if let Some(reason) = (options.given_up)() {
            return Err(format!("{reason}, while this process waited for {names}"));
        }
        if began.elapsed() >= options.patience {
            return Err(format!(
                "did not connect within {:.0?}: {names}; start every process with the same arguments, except for --process",
                options.patience
            ));
        }
        if reported_at.elapsed() >= REPORT_INTERVAL {
            (options.tell)(&format!("process {index} is waiting for {names}"));
            reported_at = Instant::now();
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    all_ready(options, &mut sockets, began)?;
    Ok(sockets)
}

fn call(address: &str) -> io::Result<TcpStream> {
    let mut problem = io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve");
    for address in address.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, Duration::from_secs(1)) {
            Ok(socket) => return Ok(socket),
            Err(error) => problem = error,
        }
    }
    Err(problem)
}

/// Exchanges introductions. Returns `None` if the peer is not one of our processes or disconnects, and an
/// error if it runs a different search.
fn introduce(
    options: &ConnectOptions<'_>,
    mut socket: TcpStream,
    own: &Handshake,
    expected: Option<usize>,
) -> Result<Option<(usize, TcpStream)>, String> {
    let mut exchange = || -> io::Result<Handshake> {
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(INTRODUCTION_MAX))?;
        let text = serde_json::to_vec(own)?;
        let length = (text.len() as u32).to_le_bytes();
        socket.write_all(&[GREETING.as_slice(), &length, &text].concat())?;
        let mut head = [0; GREETING.len() + 4];
        socket.read_exact(&mut head)?;
        let (greeting, length) = head.split_at(GREETING.len());
        let length = u32::from_le_bytes(length.try_into().expect("four bytes"));
        if greeting != GREETING || length > INTRODUCTION_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut text = vec![0; length as usize];
        socket.read_exact(&mut text)?;
        let introduction = serde_json::from_slice(&text)?;
        prepare(&socket)?;
        Ok(introduction)
    };
    let Ok(other) = exchange() else { return Ok(None) };
    let address = options.addresses.get(other.index).map_or("address unknown", String::as_str);
    if let Some((what, here, there)) = own.parameters.difference(&other.parameters) {
        return Err(format!(
            "process {} ({address}) is running a different search: {what} is {there} there and {here} here; start \
             every process with the same version and arguments, except for --process",
            other.index
        ));
    }
    let is_expected = expected.map_or(other.index > own.index, |expected| other.index == expected);
    if !is_expected || other.index >= options.addresses.len() {
        return Err(not_as_listed(other.index));
    }
    Ok(Some((other.index, socket)))
}

fn not_as_listed(index: usize) -> String {
    format!(
        "two processes claim to be process {index}, or their host lists differ; give each machine the same list and \
         its own --process number"
    )
}

/// Sets socket options so that the loss of a peer's machine is detected.
fn prepare(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(READ_TIMEOUT))?;
    let options = SockRef::from(socket);
    let interval = SILENCE_MAX / 6;
    options.set_tcp_keepalive(
        &TcpKeepalive::new().with_time(interval).with_interval(interval).with_retries(5),
    )?;
    #[cfg(target_os = "linux")]
    options.set_tcp_user_timeout(Some(SILENCE_MAX))?;
    Ok(())
}

fn has_ended(socket: &TcpStream) -> bool {
    let mut byte = [0];
    let peeked = socket.set_nonblocking(true).and_then(|()| socket.peek(&mut byte));
    let ended = match peeked {
        Ok(length) => length == 0,
        Err(error) => error.kind() != io::ErrorKind::WouldBlock,
    };
    ended || socket.set_nonblocking(false).is_err()
}

fn left(process: usize, address: &str) -> String {
    format!("process {process} ({address}) exited before the search began; see its own output for the reason")
}

/// Waits until every process is connected to every other.
fn all_ready(
    options: &ConnectOptions<'_>,
    sockets: &mut [Option<TcpStream>],
    began: Instant,
) -> Result<(), String> {
    for (other, socket) in sockets.iter_mut().enumerate() {
        let Some(socket) = socket else { continue };
        socket.write_all(&[READY]).map_err(|_| left(other, &options.addresses[other]))?;
    }
    for (other, socket) in sockets.iter_mut().enumerate() {
        let Some(socket) = socket else { continue };
        let mut byte = [0];
        loop {
            match socket.read(&mut byte) {
                Ok(1) if byte[0] == READY => break,
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                    let late = || (began.elapsed() >= options.patience).then(|| "timed out".to_owned());
                    if let Some(reason) = (options.given_up)().or_else(late) {
                        let address = &options.addresses[other];
                        return Err(format!("{reason}, while process {other} ({address}) waited for others"));
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                _ => return Err(left(other, &options.addresses[other])),
            }
        }
    }
    Ok(())
}
