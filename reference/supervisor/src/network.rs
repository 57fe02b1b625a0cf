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
//! Further networks have the addresses 10.77.1.x, 10.77.2.x and so on, and their own bridges.
//!
//! This needs root and an otherwise unused network namespace ([`Network::obstacle`]), so the machine's own
//! network is never touched. `unshare --net --mount --pid --fork --kill-child --mount-proc` creates one.

use std::fs;
use std::io::{self, Write};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const BRIDGE: &str = "hwbridge";

/// The address at which the nodes of the first network reach processes outside their namespaces.
pub const OUTSIDE: &str = "10.77.0.254";

/// A MAC address that no interface has.
const NO_ADDRESS: &str = "02:00:00:00:00:fe";

/// How long to wait for a namespace to be created.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A bridge and one network namespace per node. It ends with its holder processes.
#[derive(Debug)]
pub struct Network {
    /// The third byte of its addresses.
    subnet: u8,
    /// Each process keeps a namespace alive, and exits when its standard input closes.
    holders: Vec<(i32, Child)>,
}

/// The address of a node of the first network.
pub fn address(id: i32) -> String {
    format!("10.77.0.{id}")
}

fn bridge(subnet: u8) -> String {
    if subnet == 0 { BRIDGE.to_owned() } else { format!("{BRIDGE}{subnet}") }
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

    /// Creates the first network, which has the addresses [`address`] and [`OUTSIDE`]. Ids are 1 to 9.
    ///
    /// # Errors
    /// If it exists already, and any error from `ip`.
    pub fn new(ids: &[i32]) -> io::Result<Self> {
        Self::within_subnets(ids, 0)
    }

    /// Creates a network for these nodes beside any that exist. Ids are 1 to 9.
    ///
    /// # Errors
    /// Any error from `ip`.
    pub fn beside_others(ids: &[i32]) -> io::Result<Self> {
        Self::within_subnets(ids, u8::MAX)
    }

    fn within_subnets(ids: &[i32], last: u8) -> io::Result<Self> {
        if let Some(obstacle) = Self::obstacle() {
            return Err(io::Error::other(obstacle));
        }
        let mut network = Self { subnet: claim_subnet(last)?, holders: Vec::new() };
        for &id in ids {
            let mut holder = Command::new("unshare");
            holder.args(["--net", "cat"]).stdin(Stdio::piped()).stdout(Stdio::null());
            network.holders.push((id, holder.spawn()?));
        }
        let bridge = bridge(network.subnet);
        // Even loopback is down in a new namespace.
        let mut outside = vec![
            "link set lo up".to_owned(),
            format!("address add {}/24 dev {bridge}", network.outside()),
            format!("link set {bridge} up"),
        ];
        for &id in ids {
            let (holder, link) = (network.holder(id)?, network.link(id));
            wait_for(holder)?;
            outside.push(format!("link add {link} type veth peer name eth0 netns {holder}"));
            outside.push(format!("link set {link} master {bridge} up"));
        }
        ip(None, &outside)?;
        for &id in ids {
            let mut inside = vec![
                format!("link set eth0 address {}", hardware_address(id)),
                format!("address add {}/24 dev eth0", network.address(id)),
                "link set lo up".to_owned(),
                "link set eth0 up".to_owned(),
            ];
            let others = ids.iter().filter(|to| **to != id);
            inside.extend(others.map(|to| network.neighbour(*to, &hardware_address(*to))));
            ip(Some(&network.enter(id)?), &inside)?;
        }
        Ok(network)
    }

    /// The address of a node.
    pub fn address(&self, id: i32) -> String {
        format!("10.77.{}.{id}", self.subnet)
    }

    /// The address at which nodes reach processes outside their namespaces.
    pub fn outside(&self) -> String {
        self.address(254)
    }

    /// The bridge's end of a node's veth pair.
    fn link(&self, id: i32) -> String {
        if self.subnet == 0 { format!("hw{id}") } else { format!("hw{id}-{}", self.subnet) }
    }

    fn holder(&self, id: i32) -> io::Result<u32> {
        let holder = self.holders.iter().find(|(of, _)| *of == id);
        holder.map(|(_, process)| process.id()).ok_or_else(|| io::Error::other(format!("no node {id}")))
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
        ip(Some(&self.enter(from)?), &[self.neighbour(to, NO_ADDRESS)])
    }

    /// Restores the link from `from` to `to`.
    ///
    /// # Errors
    /// Any error from `ip`.
    pub fn heal(&self, from: i32, to: i32) -> io::Result<()> {
        ip(Some(&self.enter(from)?), &[self.neighbour(to, &hardware_address(to))])
    }

    /// The command that sets the MAC address for a node.
    fn neighbour(&self, to: i32, hardware: &str) -> String {
        format!("neighbour replace {} lladdr {hardware} nud permanent dev eth0", self.address(to))
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Otherwise the links would linger for a while. If this fails, they disappear with the namespace. The
        // bridge goes last, because that frees the subnet.
        let links = self.holders.iter().map(|(id, _)| self.link(*id)).chain([bridge(self.subnet)]);
        let _ = ip(None, &links.map(|link| format!("link delete {link}")).collect::<Vec<_>>());
        for (_, holder) in &mut self.holders {
            let _ = holder.kill();
            let _ = holder.wait();
        }
    }
}

/// Creates the bridge of the first free subnet up to `last`. The kernel gives a name to only one process.
fn claim_subnet(last: u8) -> io::Result<u8> {
    let routes = fs::read_to_string("/proc/net/route").unwrap_or_default();
    let is_routed = |name: &str| routes.lines().any(|route| route.split_whitespace().next() == Some(name));
    for subnet in (0..=last).filter(|subnet| !is_routed(&bridge(*subnet))) {
        match ip(None, &[format!("link add {} type bridge", bridge(subnet))]) {
            Err(error) if error.to_string().contains("File exists") => {}
            added => return added.map(|()| subnet),
        }
    }
    Err(io::Error::other(
        "another cluster already uses this network namespace; start each within its own `unshare --net`",
    ))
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

/// Runs commands of `ip`, which must all succeed. `enter` is the option of `nsenter` for another namespace.
fn ip(enter: Option<&str>, commands: &[String]) -> io::Result<()> {
    let program = if enter.is_some() { "nsenter" } else { "ip" };
    let mut command = Command::new(program);
    command.args(enter.into_iter().flat_map(|enter| [enter, "ip"])).args(["-force", "-batch", "-"]);
    let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut child = child
        .map_err(|error| io::Error::new(error.kind(), format!("{program}: {error}; is it installed?")))?;
    let script = commands.join("\n") + "\n";
    let written = child.stdin.take().map_or(Ok(()), |mut input| input.write_all(script.as_bytes()));
    let output = child.wait_with_output()?;
    if output.status.success() {
        return written;
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("ip {}: {}: {}", commands.join("; "), output.status, message.trim())))
}
