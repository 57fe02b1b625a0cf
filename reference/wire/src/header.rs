//! Request and response headers.

use std::fmt;

use bytes::Bytes;

use crate::api::{ApiKey, ApiRequest};
use crate::codec::{DecodeError, Form, Input, Output, Wire};
pub use crate::compat::{HeaderError, RequestHeader};
use crate::{Message, Str};

/// The client id never uses the flexible encoding, even if the rest of the header does.
pub(crate) const PLAIN: Form = Form { version: 0, flexible: false, nullable: true };

/// The header of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApiHeader {
    /// The API.
    pub api: ApiKey,
    /// The API version.
    pub version: i16,
    /// The correlation id, which the response echoes.
    pub correlation: i32,
    /// The client id.
    pub client: Option<Str>,
}

/// Why a request header cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ApiHeaderError {
    /// The header is malformed.
    Malformed(DecodeError),
    /// The API is unknown, so the rest cannot be read.
    UnknownApi {
        /// The API key.
        key: i16,
        /// The API version.
        version: i16,
    },
    /// The API version is unknown, so the rest cannot be read.
    UnknownVersion {
        /// The API.
        api: ApiKey,
        /// The version.
        version: i16,
        /// The correlation id. A client that sends too new a version of ApiVersions expects a response that
        /// says so (KIP-511).
        correlation: i32,
    },
}

impl From<DecodeError> for ApiHeaderError {
    fn from(error: DecodeError) -> Self {
        Self::Malformed(error)
    }
}

impl fmt::Display for ApiHeaderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(error) => write!(f, "the header of a request is malformed: it {error}"),
            Self::UnknownApi { key, version } => {
                write!(f, "no API has the number {key} (asked for in version {version})")
            }
            Self::UnknownVersion { api, version, .. } => {
                let known = api.versions();
                write!(
                    f,
                    "{} has no version {version} here, only {} to {}",
                    api.name(),
                    known.start(),
                    known.end()
                )
            }
        }
    }
}

impl std::error::Error for ApiHeaderError {}

impl From<&ApiHeader> for ApiHeader {
    fn from(header: &Self) -> Self {
        header.clone()
    }
}

impl ApiHeader {
    /// Decodes the header at the start of a frame (without its length). Also returns the rest of the frame.
    ///
    /// # Errors
    /// If the header is malformed, or its API key or version is unknown.
    pub fn decode(frame: Bytes) -> Result<(Self, Bytes), ApiHeaderError> {
        let mut input = Input::lenient(frame);
        let key = i16::take(PLAIN, &mut input)?;
        let version = i16::take(PLAIN, &mut input)?;
        let correlation = i32::take(PLAIN, &mut input)?;
        let Some(api) = ApiKey::of_key(key) else { return Err(ApiHeaderError::UnknownApi { key, version }) };
        if !api.versions().contains(&version) {
            return Err(ApiHeaderError::UnknownVersion { api, version, correlation });
        }
        let client = Wire::take(PLAIN, &mut input)?;
        if version >= api.flexible_since() {
            input.tagged(|_, _| Ok(false))?;
        }
        Ok((Self { api, version, correlation, client }, input.rest()))
    }

    /// Encodes the header.
    pub fn encode(&self, out: &mut Output) {
        self.api.key().put(PLAIN, out);
        self.version.put(PLAIN, out);
        self.correlation.put(PLAIN, out);
        self.client.put(PLAIN, out);
        if self.version >= self.api.flexible_since() {
            out.put_varint(0);
        }
    }
}

/// Whether a response header has tagged fields. That of ApiVersions never does, because the client may not
/// know yet what the server supports (KIP-511).
fn is_flexible_response<R: ApiRequest>(version: i16) -> bool {
    R::API_KEY != ApiKey::ApiVersions && R::is_flexible(version)
}

/// Writes the header of the response to an `R` of this version.
pub fn encode_response_header<R: ApiRequest>(version: i16, correlation: i32, out: &mut Output) {
    correlation.put(PLAIN, out);
    if is_flexible_response::<R>(version) {
        out.put_varint(0);
    }
}

/// The correlation id at the start of a response frame (without its length).
///
/// # Errors
/// If the frame is too short.
pub fn correlation_of(frame: &Bytes) -> Result<i32, DecodeError> {
    i32::take(PLAIN, &mut Input::new(frame.clone()))
}

/// Decodes a frame (without its length) as the response to an `R` of this version.
///
/// # Errors
/// If it is not such a response.
pub fn decode_response<R: ApiRequest>(version: i16, frame: Bytes) -> Result<R::Response, DecodeError> {
    let mut input = Input::new(frame);
    i32::take(PLAIN, &mut input)?;
    if is_flexible_response::<R>(version) {
        input.tagged(|_, _| Ok(false))?;
    }
    R::Response::decode(version, input.rest())
}
