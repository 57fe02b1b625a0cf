//! How a broker reaches ZooKeeper: the servers, its SASL login, and the ACLs of the znodes that it creates.

use highwater_security::zookeeper::{JAAS_FILE, Login, client_settings, client_tls};
use zookeeper_client::{Acl, Acls, Client, Connector, Permission, SaslOptions};

use crate::config::ZooKeeper;

/// The trees that may hold passwords.
const SENSITIVE: [&str; 2] = ["/config/users", "/config/brokers"];

static READABLE: [Acl; 2] =
    [Acl::new_const(Permission::ALL, "auth", ""), Acl::new_const(Permission::READ, "world", "anyone")];

#[derive(Debug, Clone)]
pub(crate) struct Access {
    pub(super) config: ZooKeeper,
    login: Option<Login>,
    /// `zookeeper.set.acl`.
    pub(super) sets_acls: bool,
}

impl Access {
    /// Reads the JAAS file that `KAFKA_OPTS` names, if any.
    pub(crate) fn new(config: &ZooKeeper, sets_acls: bool) -> Result<Self, String> {
        let settings = client_settings(&["JAVA_TOOL_OPTIONS", "KAFKA_OPTS"], Vec::new());
        if !matches!(client_tls(&settings), Ok(None)) {
            return Err("TLS to ZooKeeper is not supported: remove zookeeper.client.secure and zookeeper.ssl.* from KAFKA_OPTS".to_owned());
        }
        let login = Login::of_client(&settings)?;
        if sets_acls && login.is_none() {
            return Err(format!(
                "zookeeper.set.acl=true needs a JAAS file with a Client section: set KAFKA_OPTS=-D{JAAS_FILE}=FILE"
            ));
        }
        Ok(Self { config: config.clone(), login, sets_acls })
    }

    pub(super) fn connector(&self) -> Connector {
        let connector = Client::connector().with_session_timeout(self.config.session_timeout);
        match self.login.clone() {
            Some(login) => connector.with_sasl(SaslOptions::digest_md5(login.username, login.password)),
            None => connector,
        }
    }
}

/// The ACL of a new znode, as in Kafka's `ZkData.defaultAcls`.
pub(super) fn acls(sets_acls: bool, path: &str) -> Acls<'static> {
    if !sets_acls || path == "/consumers" {
        Acls::anyone_all()
    } else if SENSITIVE.iter().any(|root| path.starts_with(root)) {
        Acls::creator_all()
    } else {
        Acls::new(&READABLE)
    }
}
