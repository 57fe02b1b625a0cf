//! The names and passwords in a JAAS file.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use crate::Settings;
use crate::sasl::jaas::{self, Section};

/// The system property that names the JAAS file.
pub const JAAS_FILE: &str = "java.security.auth.login.config";

const FILE_BYTES_MAX: u64 = 1 << 20;
const DIGEST_MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule";
/// It too only holds a name and a password, so many of Kafka's users give it to ZooKeeper.
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// A JAAS file. Only the sections that are asked for must be supported.
#[non_exhaustive]
pub struct JaasFile {
    place: String,
    sections: Vec<Section>,
}

/// The users that a server knows.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Users(pub(crate) Arc<Settings>);

/// A client's name and password.
#[derive(Clone)]
#[non_exhaustive]
pub struct Login {
    /// The option `username`.
    pub username: String,
    /// The option `password`.
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("username", &self.username).finish_non_exhaustive()
    }
}

impl Login {
    /// The login in the JAAS file's section `Client`, or in the one that `sasl.clientconfig` names.
    ///
    /// # Errors
    /// A message with the setting or file at fault.
    pub fn of_client(settings: &Settings) -> Result<Option<Self>, String> {
        if settings.is("sasl.client", "false") {
            return Ok(None);
        }
        let file = JaasFile::read(settings)?;
        let section = settings.get("sasl.clientconfig").or(file.has("Client").then_some("Client"));
        section.map(|section| file.login(section)).transpose()
    }
}

impl Users {
    /// Adds a user, or replaces its password.
    #[must_use]
    pub fn with(&self, name: &str, password: &str) -> Self {
        Self(Arc::new(self.0.under("").chain([(name, password)]).collect()))
    }
}

impl JaasFile {
    /// Reads the file that [`JAAS_FILE`] names. Without that setting there are no sections.
    ///
    /// # Errors
    /// A message with the file's name.
    pub fn read(settings: &Settings) -> Result<Self, String> {
        let Some(given) = settings.get(JAAS_FILE) else {
            return Ok(Self { place: format!("{JAAS_FILE} is not set"), sections: Vec::new() });
        };
        let place = format!("{JAAS_FILE}={given}");
        // Java takes a URL too, and a second `=` to leave out its default files.
        let path = Path::new(given.trim_start_matches('=').trim_start_matches("file:"));
        let text = highwater_text::read(path, FILE_BYTES_MAX).map_err(|error| format!("{place}: {error}"))?;
        Ok(Self { sections: jaas::sections(&text).map_err(|why| format!("{place}: {why}"))?, place })
    }

    /// Whether it has this section.
    pub fn has(&self, section: &str) -> bool {
        self.sections.iter().any(|each| each.name == section)
    }

    /// The `user_NAME` options of a section.
    ///
    /// # Errors
    /// If the section is missing, is not for digest SASL, or has no user.
    pub fn users(&self, section: &str) -> Result<Users, String> {
        let options = self.options(section)?;
        if options.under("user_").next().is_none() {
            return Err(self.fault(section, "has no user: add user_NAME=\"PASSWORD\""));
        }
        Ok(Users(Arc::new(options.under("user_").collect())))
    }

    /// The `username` and `password` of a section.
    ///
    /// # Errors
    /// If the section is missing, is not for digest SASL, or lacks one of them.
    pub fn login(&self, section: &str) -> Result<Login, String> {
        let options = self.options(section)?;
        match (options.get("username"), options.get("password")) {
            (Some(username), Some(password)) => {
                Ok(Login { username: username.into(), password: password.into() })
            }
            _ => Err(self.fault(section, "needs username=\"NAME\" and password=\"PASSWORD\"")),
        }
    }

    fn options(&self, name: &str) -> Result<Settings, String> {
        let section = self.sections.iter().find(|each| each.name == name);
        let section = section.ok_or_else(|| self.fault(name, "is missing, and the SASL settings need it"))?;
        for (module, options) in &section.modules {
            if ![DIGEST_MODULE, PLAIN_MODULE].contains(&module.as_str()) {
                let what = if module.contains("Krb5") { "Kerberos" } else { "another login module" };
                return Err(self
                    .fault(name, &format!("asks for {what}, which is not supported: use {DIGEST_MODULE}")));
            }
            if options
                .under("")
                .any(|(_, value)| value.split_once("${").is_some_and(|(_, rest)| rest.contains('}')))
            {
                return Err(
                    self.fault(name, "has a ${PROPERTY}, which is not expanded: write the value itself")
                );
            }
        }
        Ok(section.modules.iter().flat_map(|(_, options)| options.under("")).collect())
    }

    fn fault(&self, section: &str, what: &str) -> String {
        format!("{}: the JAAS section {section} {what}", self.place)
    }
}
