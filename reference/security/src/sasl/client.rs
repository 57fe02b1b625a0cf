//! A client's side of SaslHandshake and SaslAuthenticate, in version 1 of each.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use highwater_wire::codec::Secret;
use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use highwater_wire::{ApiRequest, ErrorCode, Str};
use subtle::ConstantTimeEq;
use tokio::time::Instant;

use super::oauth::Retriever;
use super::scram::ClientFirst;
use super::{Mechanism, jaas};
use crate::Settings;
use crate::ends::denied;

const VERSION: i16 = 1;

/// A mechanism, and what to authenticate with.
pub(crate) struct Login {
    mechanism: Mechanism,
    credential: Credential,
}

enum Credential {
    Password { user: String, password: String },
    Token(Arc<Retriever>),
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.mechanism.name())
    }
}

impl Login {
    pub(crate) fn new(settings: &Settings) -> Result<Self, String> {
        let mechanism = Mechanism::named(settings.get("sasl.mechanism").unwrap_or("GSSAPI"));
        let mechanism = mechanism.map_err(|why| format!("sasl.mechanism: {why}"))?;
        let settings = settings.of_mechanism(mechanism.name())?;
        let options = jaas::options(&settings)?;
        let option =
            |key| options.required(key).map(str::to_owned).map_err(|why| format!("{}: {why}", jaas::KEY));
        let credential = match mechanism {
            Mechanism::OAuthBearer => Credential::Token(Arc::new(Retriever::new(&settings, &options)?)),
            _ if options.is("tokenauth", "true") => {
                return Err(format!("{}: delegation tokens are not supported", jaas::KEY));
            }
            _ => Credential::Password { user: option("username")?, password: option("password")? },
        };
        Ok(Self { mechanism, credential })
    }
}

/// A connection's authentication, which is repeated when half of its lifetime is over (KIP-368). The caller moves the frames.
#[non_exhaustive]
pub struct Session {
    login: Arc<Login>,
    due: Option<Instant>,
    awaited: Awaited,
}

/// The next response.
enum Awaited {
    /// That to the handshake, after which this first message is sent.
    Handshake(String),
    /// SCRAM's challenge to this first message.
    Challenge(String),
    /// The last one, which must be this.
    Last(String),
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.login.fmt(f)
    }
}

impl Session {
    /// The correlation id of its requests.
    pub const CORRELATION: i32 = i32::MAX;

    pub(crate) fn new(login: Arc<Login>) -> Self {
        Self { login, due: Some(Instant::now()), awaited: Awaited::Last(String::new()) }
    }

    /// Whether it must authenticate before the next request.
    pub fn is_due(&self) -> bool {
        self.due.is_some_and(|due| due <= Instant::now())
    }

    /// Returns the first request.
    ///
    /// # Errors
    /// If there is no token.
    pub async fn begin(&mut self) -> io::Result<Vec<u8>> {
        let first = match (&self.login.credential, self.login.mechanism) {
            (Credential::Token(retriever), _) => retriever.clone().message().await,
            (Credential::Password { user, .. }, Mechanism::Scram(_)) => ClientFirst::write(user),
            (Credential::Password { user, password }, _) => Ok(format!("\0{user}\0{password}")),
        };
        self.awaited = Awaited::Handshake(first.map_err(io::Error::other)?);
        frame(&SaslHandshakeRequest { mechanism: Str::from_static(self.login.mechanism.name()) })
    }

    /// Takes a response without its length. Returns the next request, or `None` once authenticated.
    ///
    /// # Errors
    /// [`io::ErrorKind::PermissionDenied`] if either side refuses the other.
    pub fn advance(&mut self, response: Bytes) -> io::Result<Option<Vec<u8>>> {
        let name = self.login.mechanism.name();
        let message = self.next_message(response).map_err(|why| denied(format!("SASL {name}: {why}")))?;
        message
            .map(|message| frame(&SaslAuthenticateRequest { auth_bytes: Secret::new(message) }))
            .transpose()
    }

    fn next_message(&mut self, response: Bytes) -> Result<Option<String>, String> {
        let undecodable = |error| format!("the response {error}");
        if let Awaited::Handshake(first) = &self.awaited {
            let response = decode_response::<SaslHandshakeRequest>(VERSION, response).map_err(undecodable)?;
            if response.error_code != 0 {
                return Err(format!(
                    "{}: the listener's mechanisms are {:?}",
                    ErrorCode(response.error_code),
                    response.mechanisms
                ));
            }
            let first = first.clone();
            self.awaited = match self.login.mechanism {
                Mechanism::Scram(_) => Awaited::Challenge(first.clone()),
                _ => Awaited::Last(String::new()),
            };
            return Ok(Some(first));
        }
        let response = decode_response::<SaslAuthenticateRequest>(VERSION, response).map_err(undecodable)?;
        if response.error_code != 0 {
            return Err(format!(
                "{}: {}",
                ErrorCode(response.error_code),
                response.error_message.unwrap_or_default()
            ));
        }
        match (&self.awaited, self.login.mechanism, &self.login.credential) {
            (Awaited::Challenge(first), Mechanism::Scram(scram), Credential::Password { password, .. }) => {
                let (last, expected) =
                    scram.prove(password, first, &String::from_utf8_lossy(&response.auth_bytes))?;
                self.awaited = Awaited::Last(expected);
                Ok(Some(last))
            }
            (Awaited::Last(expected), ..) if expected.as_bytes().ct_eq(&response.auth_bytes).into() => {
                let lifetime =
                    u64::try_from(response.session_lifetime_ms).ok().filter(|lifetime| *lifetime > 0);
                self.due = lifetime
                    .and_then(|lifetime| Instant::now().checked_add(Duration::from_millis(lifetime / 2)));
                Ok(None)
            }
            (_, Mechanism::OAuthBearer, _) => Err("the server refused the token".to_owned()),
            _ => Err("the server did not prove that it knows the password".to_owned()),
        }
    }
}

fn frame<R: ApiRequest>(request: &R) -> io::Result<Vec<u8>> {
    let frame = Frame::request(request, VERSION, Session::CORRELATION, Some(Str::from_static("highwater")));
    frame.map(|frame| frame.to_bytes()).map_err(|error| io::Error::other(format!("{} has {error}", R::NAME)))
}
