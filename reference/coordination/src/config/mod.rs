//! `zoo.cfg`: a server's configuration, with ZooKeeper's key names and defaults.
//!
//! [`ServiceConfig::load`] reads the file as ZooKeeper does (in `java.util.Properties` format), applies
//! `--override KEY=VALUE`, and checks each key against a table of all ZooKeeper 3.9 keys. It then
//! cross-checks related settings, including `dataDir/myid`.
//!
//! # Invariants
//! - All errors are reported at once, sorted by line, each with what was found, what was expected, and what
//!   to do.
//! - No setting is silently ignored. A key is honoured, triggers a warning, or is rejected.
//! - The server listens only on loopback and on addresses that the file names.
//!
//! # Differences from ZooKeeper
//! - **`clientPort` without `clientPortAddress` binds to loopback**, not to all addresses. Set
//!   `clientPortAddress=0.0.0.0` to expose the service on the network. If the server's own `server.N` line is
//!   not on loopback, the default is probably unintended and triggers a warning. Ensemble ports are bound as
//!   in ZooKeeper: to the host in the server's own line, or to all addresses with `quorumListenOnAllIPs`.
//! - ZooKeeper turns every unknown key into a Java system property. Here it triggers a warning.
//!   `zookeeper.KEY` is read as `KEY`.
//! - `jute.maxbuffer` is an ordinary key. In ZooKeeper it is a Java process property, and has no effect in
//!   the file.
//! - Server ids range from 0 to 255. ZooKeeper also accepts larger ones.
//! - `dynamicConfigFile` is read once, at startup.
//!
//! # Not implemented
//! - Kerberos, dynamic configuration (reconfig), groups and weights, multiple addresses per server, the HTTP
//!   admin server.

mod member;
mod read;
mod security;
mod table;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use highwater_core::ServerId;
pub use highwater_settings::{ConfigError, Fault, Place, Warning};
pub use member::Member;
pub(crate) use member::bracketed;
use read::Reader;
pub use security::SecurityConfig;

/// The default address for client connections.
pub const LOOPBACK: &str = "127.0.0.1";

/// A server's validated configuration.
#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// The id from `dataDir/myid`, or 1 for a standalone server without that file.
    pub id: ServerId,
    /// `dataDir`: snapshots, epochs, `myid`.
    pub data_directory: PathBuf,
    /// `dataLogDir`: the transaction log. Defaults to `dataDir`.
    pub log_directory: PathBuf,
    /// The host name or address from `clientPortAddress`, or from this server's own line.
    pub client_host: String,
    /// `clientPort`. 0 picks a free port. If there is only `secureClientPort`, this and the host are those of that port.
    pub client_port: u16,
    /// `clientPortListenBacklog`.
    pub client_backlog: u32,
    /// `maxCnxns`: the limit on client connections in total.
    pub connections_max: usize,
    /// `maxClientCnxns`: the limit on connections from one address.
    pub connections_per_ip_max: usize,
    /// `4lw.commands.whitelist`: the enabled four-letter words.
    pub words: BTreeSet<String>,
    /// `server.N`: all ensemble members by id, including this server. Empty if standalone.
    pub members: Vec<Member>,
    /// `quorumListenOnAllIPs`: whether the ensemble ports are bound to all addresses.
    pub listens_everywhere: bool,
    /// Warnings, sorted by line.
    pub warnings: Vec<Warning>,
    /// The replica's settings. The caller that starts it sets the clock origin.
    pub replica: highwater_ensemble::Config,
}

impl ServiceConfig {
    /// Loads a file, applies the `--override` pairs, and reads the `myid` that it points to.
    ///
    /// # Errors
    /// Every problem found in the configuration. TLS and SASL are among them: they need [`ServiceConfig::load_secured`].
    pub fn load(path: &Path, overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        let (file, bytes) = highwater_settings::load(path)?;
        Self::read(&file, &bytes, overrides)
    }

    /// Like [`ServiceConfig::load`], with TLS and SASL, for [`Server::start_secured`](crate::Server::start_secured). It also
    /// reads the system properties in `JVMFLAGS`, `SERVER_JVMFLAGS`, `KAFKA_OPTS` and `JAVA_TOOL_OPTIONS`.
    ///
    /// # Errors
    /// Every problem found in the configuration.
    pub fn load_secured(
        path: &Path,
        overrides: &[(String, String)],
    ) -> Result<(Self, SecurityConfig), ConfigError> {
        let (file, bytes) = highwater_settings::load(path)?;
        Reader::of_file(&file, &bytes, overrides, None).with_environment(path).end()
    }

    /// Parses a file's contents. `file` is its name in messages.
    ///
    /// # Errors
    /// As for [`ServiceConfig::load`].
    pub fn read(file: &str, bytes: &[u8], overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        Reader::of_file(file, bytes, overrides, None).end_without_security()
    }

    /// Like [`ServiceConfig::read`], with this id in place of the file `myid`.
    ///
    /// # Errors
    /// As for [`ServiceConfig::load`].
    pub fn read_with_id(file: &str, bytes: &[u8], id: u8) -> Result<Self, ConfigError> {
        Reader::of_file(file, bytes, &[], Some(ServerId(id))).end_without_security()
    }

    /// Builds a configuration from keys embedded in another file, each with its location. This is for a
    /// process that hosts a server alongside other things.
    ///
    /// # Errors
    /// As for [`ServiceConfig::load`].
    pub fn of_keys(file: &str, keys: Vec<(Place, String, String)>) -> Result<Self, ConfigError> {
        Reader::of_keys(file, keys).end_without_security()
    }

    /// Like [`ServiceConfig::of_keys`], with TLS and SASL.
    ///
    /// # Errors
    /// As for [`ServiceConfig::load_secured`].
    pub fn of_keys_secured(
        file: &str,
        keys: Vec<(Place, String, String)>,
    ) -> Result<(Self, SecurityConfig), ConfigError> {
        Reader::of_keys(file, keys).end()
    }

    /// This server's member entry, if there is an ensemble.
    pub fn own(&self) -> Option<&Member> {
        self.member(self.id)
    }

    /// The member with this id.
    pub fn member(&self, id: ServerId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }
}
