//! The types of the first releases that could not grow. Each converts to the one that the rest of the code uses.

pub mod extension;

use std::fmt;
use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::api::{ApiKey, ApiRequest, with_frozen_apis};
use crate::codec::{DecodeError, Output};
use crate::header::{ApiHeader, ApiHeaderError};
use crate::messages::*;
use crate::{Message, Str};

macro_rules! frozen {
    ($($api:ident($request:ident, $response:ident),)*) => {
        /// The APIs of the first releases. [`ApiKey`] has all.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Api {
            $(#[doc = concat!("[`", stringify!($request), "`].")] $api,)*
        }

        impl Api {
            /// All APIs in key order, followed by those removed in Kafka 4.
            pub const ALL: &[Api] = &[$(Api::$api,)*];

            const fn current(self) -> ApiKey {
                match self { $(Self::$api => ApiKey::$api,)* }
            }
        }

        $(impl Request for $request {
            const API: Api = Api::$api;
            type Response = $response;
        })*
    };
}

with_frozen_apis!(frozen);

impl Api {
    /// Its API key.
    pub const fn key(self) -> i16 {
        self.current().key()
    }

    /// Its name in Kafka's protocol guide.
    pub const fn name(self) -> &'static str {
        self.current().name()
    }

    /// The supported versions.
    pub const fn versions(self) -> RangeInclusive<i16> {
        self.current().versions()
    }

    /// The first version with compact lengths and tagged fields.
    pub const fn flexible_since(self) -> i16 {
        self.current().flexible_since()
    }

    /// The API with this key.
    pub fn of_key(key: i16) -> Option<Api> {
        Self::ALL.iter().copied().find(|api| api.key() == key)
    }
}

impl From<Api> for ApiKey {
    fn from(api: Api) -> Self {
        api.current()
    }
}

/// A request message of an [`Api`]. [`ApiRequest`] covers all.
pub trait Request: Message {
    /// Its API.
    const API: Api;
    /// The response type, which uses the same version.
    type Response: Message;
}

impl<R: Request> ApiRequest for R {
    const API_KEY: ApiKey = R::API.current();
    type Response = <R as Request>::Response;
}

/// The header of a request of an [`Api`]. [`ApiHeader`] covers all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API.
    pub api: Api,
    /// The API version.
    pub version: i16,
    /// The correlation id, which the response echoes.
    pub correlation: i32,
    /// The client id.
    pub client: Option<Str>,
}

impl From<RequestHeader> for ApiHeader {
    fn from(RequestHeader { api, version, correlation, client }: RequestHeader) -> Self {
        Self { api: api.into(), version, correlation, client }
    }
}

impl From<&RequestHeader> for ApiHeader {
    fn from(header: &RequestHeader) -> Self {
        header.clone().into()
    }
}

impl RequestHeader {
    /// Decodes the header at the start of a frame (without its length). Also returns the rest of the frame.
    ///
    /// # Errors
    /// If the header is malformed, or its API key or version is unknown.
    pub fn decode(frame: Bytes) -> Result<(Self, Bytes), HeaderError> {
        let frozen = |api: ApiKey, version| {
            Api::of_key(api.key()).ok_or(HeaderError::UnknownApi { key: api.key(), version })
        };
        match ApiHeader::decode(frame) {
            Ok((ApiHeader { api, version, correlation, client }, rest)) => {
                Ok((Self { api: frozen(api, version)?, version, correlation, client }, rest))
            }
            Err(ApiHeaderError::Malformed(error)) => Err(error.into()),
            Err(ApiHeaderError::UnknownApi { key, version }) => Err(HeaderError::UnknownApi { key, version }),
            Err(ApiHeaderError::UnknownVersion { api, version, correlation }) => {
                Err(HeaderError::UnknownVersion { api: frozen(api, version)?, version, correlation })
            }
        }
    }

    /// Encodes the header.
    pub fn encode(&self, out: &mut Output) {
        ApiHeader::from(self).encode(out);
    }
}

/// Why a request header cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderError {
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
        api: Api,
        /// The version.
        version: i16,
        /// The correlation id. A client that sends too new a version of ApiVersions expects a response that
        /// says so (KIP-511).
        correlation: i32,
    },
}

impl From<DecodeError> for HeaderError {
    fn from(error: DecodeError) -> Self {
        Self::Malformed(error)
    }
}

impl fmt::Display for HeaderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let current = match *self {
            Self::Malformed(error) => error.into(),
            Self::UnknownApi { key, version } => ApiHeaderError::UnknownApi { key, version },
            Self::UnknownVersion { api, version, correlation } => {
                ApiHeaderError::UnknownVersion { api: api.into(), version, correlation }
            }
        };
        current.fmt(f)
    }
}

impl std::error::Error for HeaderError {}
