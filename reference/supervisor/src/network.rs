//! A network of namespaces in which links can be cut in one direction.
//!
//! ```text
//!            hwbridge 10.77.0.254 ── the suite and its clients
//!           ┌───────┼────────┐
//!        hw1        hw2      hw3        one end of each veth pair
//!        eth0       eth0     eth0       the other end, in the node's network namespace
//!     10.77.0.1  10.77.0.2  10.77.0.3
//! ```
//! A cut gives the sender a wrong MAC address for the receiver, so its packets are silently dropped. Packets
//! in the other direction still arrive, but their TCP acknowledgements are lost, as with a half-broken cable.
//!
//! This needs root and an otherwise unused network namespace ([`Network::obstacle`]), so the machine's own
//! network is never touched. `unshare --net --mount --pid --fork --kill-child --mount-proc` creates one.

use std::fs;
use std::io;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const BRIDGE: &str = "hwbridge";

/// The address at which nodes reach processes outside their namespaces.
pub const OUTSIDE: &str = "10.77.0.254";

/// A MAC address that no interface has.
const NO_ADDRESS: &str = "02:00:00:00:00:fe";

/// How long to wait for a namespace to be created.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A bridge and one network namespace per node. Only one network exists at a time, and it ends with its
/// holder processes.
#[derive(Debug)]
pub struct Network {
    /// Each process keeps a namespace alive, and exits when its standard input closes.
    holders: Vec<(i32, Child)>,
}

/// The address of a node.
pub fn address(id: i32) -> String {
    format!("10.77.0.{id}")
}

fn hardware_address(id: i32) -> String {
    format!("02:00:00:00:00:{id:02x}")
}

impl Network {
    /// Returns why a private network cannot be created, or `None` if it can.
    pub fn obstacle() -> Option<String> {
        let advice = "run as root within `unshare --net --mount --pid --fork --kill-child --mount-proc`";
        if !rustix::process::getuid().is_root() {
            return Some(format!("found another user, expected root; {advice}"));
        }
        let routes = fs::read_to_string("/proc/net/route").unwrap_or_default();
        let foreign: Vec<&str> = routes.lines().skip(1).filter(|route| !route.starts_with(BRIDGE)).collect();
        if !foreign.is_empty() {
            return Some(format!("found a network in use, {foreign:?}, expected an empty one; {advice}"));
        }
        let without = ["ip", "unshare", "nsenter"].into_iter().find(|tool| {
            let mut command = Command::new(tool);
            command.arg("--version").stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            // `ip` has no such option, but rejecting it shows that `ip` is installed.
            command.status().is_err()
        });
        without.map(|tool| format!("{tool} is not installed: install iproute2 and util-linux"))
    }

    /// Creates a network for these nodes. Their ids are 1 to 9.
    ///
    /// # Errors
    /// Any error from `ip`.
    pub fn new(ids: &[i32]) -> io::Result<Self> {
        if let Some(obstacle) = Self::obstacle() {
            return Err(io::Error::other(obstacle));
        }
        // Even loopback is down in a new namespace.
        run("ip", "link set lo up")?;
        if run("ip", &format!("link show {BRIDGE}")).is_ok() {
            return Err(io::Error::other(
                "another cluster already uses this network namespace; start each within its own `unshare --net`",
            ));
        }
        run("ip", &format!("link add {BRIDGE} type bridge"))?;
        // Not constructed earlier, because dropping it removes the bridge, which could have been another
        // network's.
        let mut network = Self { holders: Vec::new() };
        run("ip", &format!("address add {OUTSIDE}/24 dev {BRIDGE}"))?;
        run("ip", &format!("link set {BRIDGE} up"))?;
        for &id in ids {
            let mut holder = Command::new("unshare");
            holder.args(["--net", "cat"]).stdin(Stdio::piped()).stdout(Stdio::null());
            network.holders.push((id, holder.spawn()?));
        }
        for &id in ids {
            let holder = network.holder(id)?;
            wait_for(holder)?;
            run("ip", &format!("link add hw{id} type veth peer name eth0 netns {holder}"))?;
            run("ip", &format!("link set hw{id} master {BRIDGE} up"))?;
            network.within(id, &format!("link set eth0 address {}", hardware_address(id)))?;
            network.within(id, &format!("address add {}/24 dev eth0", address(id)))?;
            network.within(id, "link set lo up")?;
            network.within(id, "link set eth0 up")?;
        }
        for &from in ids {
            for &to in ids.iter().filter(|to| **to != from) {
                network.heal(from, to)?;
            }
        }
        Ok(network)
    }

    fn holder(&self, id: i32) -> io::Result<u32> {
        let holder = self.holders.iter().find(|(of, _)| *of == id);
        holder.map(|(_, process)| process.id()).ok_or_else(|| io::Error::other(format!("no node {id}")))
    }

    fn within(&self, id: i32, arguments: &str) -> io::Result<()> {
        run("nsenter", &format!("{} ip {arguments}", self.enter(id)?))
    }

    fn enter(&self, id: i32) -> io::Result<String> {
        Ok(format!("--net=/proc/{}/ns/net", self.holder(id)?))
    }

    /// The command prefix that runs a program in the node's namespace.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn launcher(&self, id: i32) -> io::Result<Vec<String>> {
        Ok(vec!["nsenter".to_owned(), self.enter(id)?])
    }

    /// Drops everything that `from` sends to `to`.
    ///
    /// # Errors
    /// Any error from `ip`.
    pub fn cut(&self, from: i32, to: i32) -> io::Result<()> {
        self.neighbour(from, to, NO_ADDRESS)
    }

    /// Restores the link from `from` to `to`.
    ///
    /// # Errors
    /// Any error from `ip`.
    pub fn heal(&self, from: i32, to: i32) -> io::Result<()> {
        self.neighbour(from, to, &hardware_address(to))
    }

    fn neighbour(&self, from: i32, to: i32, hardware: &str) -> io::Result<()> {
        let address = address(to);
        self.within(from, &format!("neighbour replace {address} lladdr {hardware} nud permanent dev eth0"))
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for (_, holder) in &mut self.holders {
            let _ = holder.kill();
            let _ = holder.wait();
        }
        // Otherwise the links would linger for a while. If this fails, they disappear with the namespace.
        let links = self.holders.iter().map(|(id, _)| format!("hw{id}"));
        for link in links.chain([BRIDGE.to_owned()]) {
            let _ = Command::new("ip").args(["link", "delete", &link]).stderr(Stdio::null()).status();
        }
    }
}

/// Waits until the holder is in its own namespace.
fn wait_for(holder: u32) -> io::Result<()> {
    let namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while namespace(&holder.to_string()) == namespace("self") {
        if Instant::now() >= deadline {
            return Err(io::Error::other("unshare did not create a namespace"));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}

/// Runs a program, which must succeed.
fn run(program: &str, arguments: &str) -> io::Result<()> {
    let output = Command::new(program).args(arguments.split_whitespace()).output();
    let output = output
        .map_err(|error| io::Error::new(error.kind(), format!("{program}: {error}; is it installed?")))?;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{program} {arguments}: {}: {}", output.status, message.trim())))
}
