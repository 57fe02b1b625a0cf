//! TLS and digest SASL under ZooKeeper's settings, whose keys are given without `zookeeper.`.

mod digest;
mod login;

pub use digest::{DigestClient, DigestServer, Service};
pub use login::{JAAS_FILE, JaasFile, Login, Users};

pub use crate::tls::zookeeper::{TlsAcceptor, TlsConnector, check_tls_setting};

/// The `-DKEY=VALUE` in an environment variable such as `SERVER_JVMFLAGS`, which is split at blanks as ZooKeeper's scripts do.
pub fn system_properties(variable: &str) -> Vec<(String, String)> {
    let flags = std::env::var_os(variable).unwrap_or_default();
    let property = |flag: &str| {
        let (key, value) = unquoted(flag).strip_prefix("-D")?.split_once('=')?;
        Some((key.to_owned(), unquoted(value).to_owned()))
    };
    flags.to_string_lossy().split_whitespace().filter_map(property).collect()
}

fn unquoted(text: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text)
}

/// A client's settings from these environment variables and then from `more`. The last value of a key counts.
pub fn client_settings(variables: &[&str], more: Vec<(String, String)>) -> crate::Settings {
    let all = variables.iter().flat_map(|variable| system_properties(variable)).chain(more);
    all.map(|(key, value)| (key.trim_start_matches("zookeeper.").to_owned(), value)).collect()
}

/// A client's TLS, if `client.secure` asks for it.
///
/// # Errors
/// A message with the setting or file at fault.
pub fn client_tls(settings: &crate::Settings) -> Result<Option<TlsConnector>, String> {
    const KEY: &str = "client.secure";
    match settings.get(KEY) {
        _ if settings.is(KEY, "true") => TlsConnector::new(settings, "ssl.").map(Some),
        _ if settings.is(KEY, "false") => Ok(None),
        Some(other) => Err(format!("zookeeper.{KEY}: found {other:?}, expected true or false")),
        None if settings.under("ssl.").any(|(key, _)| !key.starts_with("quorum.")) => Err(format!(
            "zookeeper.ssl.* is set, but zookeeper.{KEY} is not: set it to true for TLS, or to false"
        )),
        None => Ok(None),
    }
}
