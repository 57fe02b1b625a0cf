//! `zoo.cfg`: the configuration of a server in ZooKeeper's names, with ZooKeeper's defaults.
//!
//! [`ServiceConfig::load`] reads the file as ZooKeeper does (the format of `java.util.Properties`), puts `--override KEY=VALUE` over it, and holds each key against the table of all that
//! ZooKeeper 3.9 knows. Then what belongs together is checked together, `dataDir/myid` included.
//!
//! # Invariants
//! - All faults are told at once, sorted by line, each with what was found, what was expected, and what to do.
//! - Nothing that is set is passed over in silence: a key is obeyed, or warned of, or refused.
//! - No address is listened at that the file does not name, but loopback.
//!
//! # Where it differs from ZooKeeper
//! - **`clientPort` without `clientPortAddress` is loopback**, not every address of the machine: whoever wants the service on the network says so (`clientPortAddress=0.0.0.0`). If the server's own line
//!   `server.N` is not on loopback, this is warned of, since it is hardly meant then. The ports of an ensemble are bound as ZooKeeper binds them: at the host of the server's own line, or
//!   everywhere with `quorumListenOnAllIPs`.
//! - ZooKeeper makes a Java system property of every key that it does not know; here it is warned of. A key `zookeeper.KEY` is taken for `KEY`.
//! - `jute.maxbuffer` is a key like others. In ZooKeeper it is a property of the Java process, and has no effect in the file.
//! - Servers are numbered 0 to 255; ZooKeeper takes larger numbers too.
//! - `dynamicConfigFile` is read once, at the start.
//!
//! # Not implemented
//! - TLS, SASL, dynamic configuration (reconfig), groups and weights, several addresses a server, the HTTP admin server.

mod member;
mod read;
mod table;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use highwater_core::ServerId;
pub use highwater_settings::{ConfigError, Fault, Place, Warning};
pub use member::Member;
pub(crate) use member::bracketed;

/// Where clients are served if nothing else is said.
pub const LOOPBACK: &str = "127.0.0.1";

/// The configuration of a server, checked.
#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// What `dataDir/myid` says; 1 for a standalone server without that file.
    pub id: ServerId,
    /// `dataDir`: snapshots, epochs, `myid`.
    pub data_directory: PathBuf,
    /// `dataLogDir`: the transaction log. The same if it is not set.
    pub log_directory: PathBuf,
    /// `clientPortAddress`, or what this server's own line says: a name or an address.
    pub client_host: String,
    /// `clientPort`; 0 is any that is free.
    pub client_port: u16,
    /// `clientPortListenBacklog`.
    pub client_backlog: u32,
    /// `maxCnxns`: connections of clients in all.
    pub connections_max: usize,
    /// `maxClientCnxns`: connections from one address.
    pub connections_per_ip_max: usize,
    /// `4lw.commands.whitelist`: the four-letter words that are answered.
    pub words: BTreeSet<String>,
    /// `server.N`: all servers of the ensemble by their numbers, this one among them. Empty if it is alone.
    pub members: Vec<Member>,
    /// `quorumListenOnAllIPs`: whether the ports of the ensemble are bound at every address.
    pub listens_everywhere: bool,
    /// What to know, though nothing is wrong. Sorted by line.
    pub warnings: Vec<Warning>,
    /// The replica's part. Its clock's origin is left to who starts it.
    pub replica: highwater_ensemble::Config,
}

impl ServiceConfig {
    /// Reads a file, with `--override` pairs over it, and the `myid` that it leads to.
    ///
    /// # Errors
    /// If something is wrong with it: all of it.
    pub fn load(path: &Path, overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        let (file, bytes) = highwater_settings::load(path)?;
        Self::read(&file, &bytes, overrides)
    }

    /// Reads the bytes of the file that messages call `file`.
    ///
    /// # Errors
    /// As [`ServiceConfig::load`].
    pub fn read(file: &str, bytes: &[u8], overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        read::read(file, bytes, overrides)
    }

    /// Takes keys that stand in a file with others, each with its place there: for a process that hosts a server among other things.
    ///
    /// # Errors
    /// As [`ServiceConfig::load`].
    pub fn of_keys(file: &str, keys: Vec<(Place, String, String)>) -> Result<Self, ConfigError> {
        read::read_keys(file, keys)
    }

    /// This server among the members, if there is an ensemble.
    pub fn own(&self) -> Option<&Member> {
        self.member(self.id)
    }

    /// The member of this number.
    pub fn member(&self, id: ServerId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }
}
