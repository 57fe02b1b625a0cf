//! SASL: PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628).

mod client;
pub(crate) mod jaas;
pub(crate) mod oauth;
pub(crate) mod scram;
mod server;

pub(crate) use client::Login;
pub use client::Session;
pub use scram::{SaltedPassword, Scram};
pub use server::{Authenticated, Exchange, SaslServer};

/// The default of `sasl.server.max.receive.size`.
pub(crate) const MESSAGE_BYTES_MAX: u32 = 512 << 10;

pub(crate) const MALFORMED: &str = "a malformed message";
pub(crate) const OTHER_IDENTITY: &str = "it asked to act as another user";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mechanism {
    Plain,
    Scram(Scram),
    OAuthBearer,
}

impl Mechanism {
    fn named(name: &str) -> Result<Self, String> {
        const ADVICE: &str = "is not supported: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER";
        match name {
            "PLAIN" => Ok(Self::Plain),
            "OAUTHBEARER" => Ok(Self::OAuthBearer),
            "GSSAPI" => Err(format!("GSSAPI (Kerberos), which is the default, {ADVICE}")),
            _ => Scram::named(name).map(Self::Scram).ok_or_else(|| format!("{name:?} {ADVICE}")),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(scram) => scram.name(),
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }
}

/// 26 letters and digits that cannot be guessed: a nonce, a salt or a password.
///
/// # Errors
/// If the system gives no random numbers.
pub fn random_text() -> Result<String, String> {
    let bytes = ring::rand::generate::<[u8; 32]>(&ring::rand::SystemRandom::new());
    Ok(as_text(&bytes.map_err(|_| "the system gives no random numbers")?.expose()))
}

fn as_text(bytes: &[u8]) -> String {
    bytes.iter().take(26).filter_map(|byte| char::from_digit(u32::from(byte % 36), 36)).collect()
}

/// Splits a GS2 header (RFC 5801) off a message. Returns the identity that the client wants to act as, if any, and the rest.
fn gs2(message: &str) -> Option<(Option<String>, &str)> {
    let (identity, rest) = message.strip_prefix(['n', 'y'])?.strip_prefix(',')?.split_once(',')?;
    Some((if identity.is_empty() { None } else { Some(sasl_name(identity.strip_prefix("a=")?)?) }, rest))
}

/// Decodes a name in which `=2C` is a comma and `=3D` an equals sign.
fn sasl_name(text: &str) -> Option<String> {
    let is_valid = !text.is_empty()
        && text.split('=').skip(1).all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    is_valid.then(|| text.replace("=2C", ",").replace("=3D", "="))
}

/// The cause of a failed check of a password. An unknown name is left out, since it may be a password in the wrong field.
pub(crate) fn wrong_password(user: &str, is_known: bool) -> String {
    if is_known { format!("a wrong password for {user:?}") } else { "an unknown user".to_owned() }
}
