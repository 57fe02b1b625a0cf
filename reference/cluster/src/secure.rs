//! `--secure`: certificates and a user for a cluster.
//!
//! Clients use SASL_SSL, and nodes mutual TLS. The files are made once, in a folder that only its owner can enter.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use highwater_security::sasl::random_text;
use highwater_security::{Authority, Connector};
use highwater_server::config::properties;

use crate::ClusterError;
use crate::layout::{self, Layout, NodePlan};

const FOLDER: &str = "security";
const USER: &str = "admin";
const MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const AUTHORITY: &str = "ca.pem";
const KEYSTORE: &str = "node.pem";
const PASSWORD: &str = "password";

type Pairs = Vec<(String, String)>;

/// The security of a cluster.
pub(crate) struct Secure {
    folder: PathBuf,
    password: String,
}

impl Secure {
    /// Whether the cluster in this directory was created with `--secure`.
    pub(crate) fn is_in(directory: &Path) -> bool {
        [PASSWORD, KEYSTORE].iter().any(|name| directory.join(FOLDER).join(name).exists())
    }

    /// Makes the certificates and the password.
    pub(crate) fn create(directory: &Path) -> Result<(), ClusterError> {
        let folder = directory.join(FOLDER);
        make_private(&folder)?;
        let authority = Authority::new("highwater cluster").map_err(ClusterError::Failed)?;
        write(&folder.join(AUTHORITY), &authority.certificate)?;
        write(
            &folder.join(KEYSTORE),
            &authority.issue("node", &["127.0.0.1", "localhost"]).map_err(ClusterError::Failed)?,
        )?;
        write(&folder.join(PASSWORD), &random_text().map_err(ClusterError::Failed)?)
    }

    /// Reads them, and writes the clients' settings, whose paths change if the directory moves.
    pub(crate) fn open(directory: &Path, layout: &Layout) -> Result<Self, ClusterError> {
        let unreadable =
            |error| ClusterError::file(&directory.join(FOLDER).join(PASSWORD), "could not be read", &error);
        let folder = fs::canonicalize(directory.join(FOLDER)).map_err(unreadable)?;
        let password =
            highwater_text::read(&folder.join(PASSWORD), 1 << 10).map_err(unreadable)?.trim().to_owned();
        for node in &layout.nodes {
            make_private(&layout::home(directory, node.id))?;
        }
        let secure = Self { folder, password };
        let addresses: Vec<_> =
            layout.nodes.iter().filter_map(NodePlan::address).map(|address| address.to_string()).collect();
        let (addresses, authority) = (addresses.join(","), secure.path(AUTHORITY));
        let both = [
            ("bootstrap.servers", &*addresses),
            ("security.protocol", "SASL_SSL"),
            ("sasl.mechanism", "SCRAM-SHA-512"),
        ];
        let login = format!("{MODULE} required username=\"{USER}\" password=\"{}\";", secure.password);
        let java = [
            ("sasl.jaas.config", &*login),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &authority),
        ];
        write(&secure.folder.join("client.properties"), &properties::write(both.into_iter().chain(java)))?;
        let native =
            [("sasl.username", USER), ("sasl.password", &secure.password), ("ssl.ca.location", &authority)];
        let native: String =
            both.into_iter().chain(native).flat_map(|(key, value)| [key, "=", value, "\n"]).collect();
        write(&secure.folder.join("librdkafka.properties"), &native)?;
        Ok(secure)
    }

    fn path(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    /// Tells how to connect. The password stays in the files.
    pub(crate) fn advice(&self) -> [String; 2] {
        [
            format!(
                "SASL_SSL settings for our tools and Java's: --command-config {}",
                self.path("client.properties")
            ),
            format!("SASL_SSL settings for librdkafka: kcat -L -F {}", self.path("librdkafka.properties")),
        ]
    }

    fn stores(&self) -> Pairs {
        pairs(&[
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &self.path(KEYSTORE)),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &self.path(AUTHORITY)),
        ])
    }

    /// Connects as a node does.
    pub(crate) fn connector(&self) -> Result<Connector, ClusterError> {
        let settings = self.stores().into_iter().chain(pairs(&[("security.protocol", "SSL")]));
        Connector::new(&settings.collect()).map_err(ClusterError::Refused)
    }

    /// The arguments of `storage format --add-scram`.
    pub(crate) fn credentials(&self) -> Vec<String> {
        [256, 512].map(|bits| format!("SCRAM-SHA-{bits}=[name={USER},password={}]", self.password)).into()
    }

    /// A node's settings, under the user's `overrides`.
    pub(crate) fn properties(&self, node: &NodePlan, overrides: Pairs) -> Pairs {
        let is_set = |key: &str| overrides.iter().any(|(other, _)| other == key);
        let mut all = self.stores();
        let mut set = |key: &str, value: &str| all.push((key.to_owned(), value.to_owned()));
        set("listener.security.protocol.map", "CLIENT:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL");
        if node.controller.is_some() {
            set("listener.name.controller.ssl.client.auth", "required");
        }
        if is_set("authorizer.class.name") {
            set("super.users", &format!("User:CN=node;User:{USER}"));
        }
        if let Some(ports) = node.broker {
            let listeners =
                layout::broker_listeners(ports.client, ports.internal).replace("PLAINTEXT", "CLIENT");
            let controller = node.controller.map(|port| format!(",CONTROLLER://{}", layout::loopback(port)));
            set("advertised.listeners", &listeners);
            set("listeners", &(listeners + &controller.unwrap_or_default()));
            set("listener.name.internal.ssl.client.auth", "required");
            set("sasl.enabled.mechanisms", "SCRAM-SHA-512,SCRAM-SHA-256");
        }
        all.retain(|(key, _)| !is_set(key));
        all.extend(overrides);
        all
    }
}

fn pairs(pairs: &[(&str, &str)]) -> Pairs {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn make_private(folder: &Path) -> Result<(), ClusterError> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    let made = made.and_then(|()| fs::set_permissions(folder, fs::Permissions::from_mode(0o700)));
    made.map_err(|error| ClusterError::file(folder, "could not be created", &error))
}

fn write(path: &Path, text: &str) -> Result<(), ClusterError> {
    fs::write(path, text).map_err(|error| ClusterError::file(path, "could not be written", &error))
}
