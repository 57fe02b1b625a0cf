//! Who a connection's client is: SASL's handshake, its exchange, and re-authentication (KIP-43, KIP-152, KIP-368).
//!
//! | state | accepts |
//! |---|---|
//! | new | ApiVersions, SaslHandshake |
//! | exchanging | SaslAuthenticate, or bare messages after SaslHandshake version 0 |
//! | authenticated | SaslHandshake, and any other request until the session expires |
//!
//! Anything else closes the connection. So does every failure, after the client has been sent an error without the cause.

use std::time::Duration;

use bytes::Bytes;
use highwater_security::sasl::{Authenticated, Exchange, SaslServer};
use highwater_wire::frame::Frame;
use highwater_wire::header::ApiHeader;
use highwater_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode, Str};
use tokio::time::{Instant, sleep};

use crate::api::{self, Context, ListenerKind};
use crate::principal::Principal;

/// A client asks again if its first version was too new.
const API_VERSIONS_MAX: u8 = 4;

pub(super) struct Authentication<'a> {
    pub(super) principal: Principal,
    server: Option<&'a SaslServer>,
    state: State<'a>,
    /// The mechanism of the first success. Later ones must have the same, and the same principal.
    mechanism: Option<&'static str>,
}

enum State<'a> {
    New { api_versions: u8 },
    Exchanging { exchange: Box<Exchange<'a>>, is_bare: bool },
    Authenticated { expiry: Option<Instant> },
}

/// Why the connection ends, and its last response.
pub(super) struct Refused {
    pub(super) cause: String,
    pub(super) response: Option<Frame>,
}

impl From<String> for Refused {
    fn from(cause: String) -> Self {
        Self { cause, response: None }
    }
}

impl<'a> Authentication<'a> {
    /// `user` comes from the client's certificate.
    pub(super) fn new(server: Option<&'a SaslServer>, user: Option<&str>) -> Self {
        let state = if server.is_some() {
            State::New { api_versions: 0 }
        } else {
            State::Authenticated { expiry: None }
        };
        Self {
            principal: user.map_or_else(|| Principal::anonymous().clone(), Principal::user),
            server,
            state,
            mechanism: None,
        }
    }

    /// The limit on a request's size while the client is not authenticated.
    pub(super) fn bytes_max(&self) -> Option<usize> {
        self.server
            .filter(|_| !matches!(self.state, State::Authenticated { .. }))
            .map(|server| server.message_bytes_max)
    }

    /// Returns the listener's mechanisms if a request with this key is for [`Self::answer`], and not for the APIs.
    pub(super) fn intercepts(&mut self, key: i16) -> Option<&'a SaslServer> {
        self.server.filter(|_| match &mut self.state {
            State::New { api_versions }
                if key == ApiKey::ApiVersions.key() && *api_versions < API_VERSIONS_MAX =>
            {
                *api_versions += 1;
                false
            }
            State::Authenticated { expiry } => {
                key == ApiKey::SaslHandshake.key() || expiry.is_some_and(|expiry| expiry <= Instant::now())
            }
            _ => true,
        })
    }

    pub(super) async fn answer(
        &mut self,
        server: &'a SaslServer,
        context: &Context,
        kind: ListenerKind,
        frame: Bytes,
    ) -> Result<Frame, Refused> {
        let answered = match std::mem::replace(&mut self.state, State::New { api_versions: API_VERSIONS_MAX })
        {
            State::Exchanging { exchange, is_bare } => {
                self.step(exchange, is_bare, context, kind, frame).await
            }
            _ => self.handshake(server, frame),
        };
        if answered.is_err() {
            sleep(server.failure_delay).await;
        }
        answered
    }

    fn handshake(&mut self, server: &'a SaslServer, frame: Bytes) -> Result<Frame, Refused> {
        let when =
            if self.mechanism.is_some() { "after its session expired" } else { "before SASL authentication" };
        let (header, request) = expect::<SaslHandshakeRequest>(frame, when)?;
        let mechanisms = server.mechanisms().map(Str::from_static).collect();
        let exchange = server.begin(&request.mechanism);
        let error = if exchange.is_some() { ErrorCode::NONE } else { ErrorCode::UNSUPPORTED_SASL_MECHANISM };
        let response = respond::<SaslHandshakeRequest>(
            &header,
            &SaslHandshakeResponse { error_code: error.0, mechanisms },
        )?;
        let Some(exchange) = exchange else {
            let name: String = request.mechanism.chars().take(20).collect();
            return Err(Refused {
                cause: format!("the SASL mechanism {name:?} is not enabled"),
                response: Some(response),
            });
        };
        self.state = State::Exchanging { exchange: Box::new(exchange), is_bare: header.version == 0 };
        Ok(response)
    }

    async fn step(
        &mut self,
        mut exchange: Box<Exchange<'a>>,
        is_bare: bool,
        context: &Context,
        kind: ListenerKind,
        frame: Bytes,
    ) -> Result<Frame, Refused> {
        let (header, message) = if is_bare {
            (None, frame)
        } else {
            let (header, request) = expect::<SaslAuthenticateRequest>(frame, "during SASL authentication")?;
            (Some(header), request.auth_bytes.expose().clone())
        };
        let stored = match exchange.wanted(&message) {
            Some((user, scram)) => api::sasl::credential(context, kind, user, scram).await?,
            None => None,
        };
        let (mechanism, refusal) = (exchange.mechanism(), exchange.refusal());
        let refuse = |cause| {
            let (error_code, error_message) =
                (ErrorCode::SASL_AUTHENTICATION_FAILED.0, Some(refusal.as_str().into()));
            let response = SaslAuthenticateResponse { error_code, error_message, ..Default::default() };
            let response =
                header.as_ref().and_then(|header| respond::<SaslAuthenticateRequest>(header, &response).ok());
            Refused { cause: format!("authentication with {mechanism} failed: {cause}"), response }
        };
        let (reply, outcome) = exchange.step(&message, stored).await.map_err(refuse)?;
        let mut response =
            SaslAuthenticateResponse { error_message: None, auth_bytes: reply.into(), ..Default::default() };
        match outcome {
            Some(outcome) => {
                response.session_lifetime_ms = self.admit(mechanism, &outcome).map_err(refuse)?
            }
            None => self.state = State::Exchanging { exchange, is_bare },
        }
        if let Some(header) = header {
            return Ok(respond::<SaslAuthenticateRequest>(&header, &response)?);
        }
        let length = u32::try_from(response.auth_bytes.len()).map_err(|error| error.to_string())?;
        Ok(Frame { pieces: vec![[&length.to_be_bytes(), &response.auth_bytes[..]].concat().into()] })
    }

    /// Begins a session. Returns its length in milliseconds, or 0 if it has no end.
    fn admit(&mut self, mechanism: &'static str, outcome: &Authenticated) -> Result<i64, String> {
        /// Java's client fails on a lifetime that overflows in nanoseconds.
        const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
        let principal = Principal::user(&outcome.user);
        if self.mechanism.is_some_and(|first| first != mechanism || principal != self.principal) {
            return Err("it changed its user or mechanism in re-authentication".to_owned());
        }
        let lifetime = outcome.lifetime.map(|lifetime| lifetime.clamp(Duration::from_millis(1), CENTURY));
        (self.principal, self.mechanism) = (principal, Some(mechanism));
        self.state = State::Authenticated { expiry: lifetime.map(|lifetime| Instant::now() + lifetime) };
        Ok(lifetime.map_or(0, |lifetime| lifetime.as_millis().try_into().unwrap_or(i64::MAX)))
    }
}

/// Decodes the one request that may come now. The error shows nothing of a frame that may be a bare password.
fn expect<R: ApiRequest>(frame: Bytes, when: &str) -> Result<(ApiHeader, R), String> {
    let malformed = || format!("it sent a malformed request {when}");
    let (header, body) = ApiHeader::decode(frame).map_err(|_| malformed())?;
    if header.api != R::API_KEY {
        return Err(format!("it sent {} {when}", header.api.name()));
    }
    let request = R::decode_lenient(header.version, body).map_err(|_| malformed())?;
    Ok((header, request))
}

fn respond<R: ApiRequest>(header: &ApiHeader, response: &R::Response) -> Result<Frame, String> {
    api::frame::<R>(response, header.version, header.correlation)
}
