//! Who a client is.

use std::fmt;

use bytes::Bytes;
use highwater_wire::codec::{Form, Input, Output, Wire};
use highwater_wire::{EncodeError, Str};

/// The encoding of Kafka's `DefaultPrincipalData`.
const FORM: Form = Form { version: 0, flexible: true, nullable: false };

/// A type and a name, such as `User:alice`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Principal(Str);

impl Principal {
    /// A client that has not authenticated.
    pub(crate) fn anonymous() -> &'static Self {
        static ANONYMOUS: Principal = Principal(Str::from_static("User:ANONYMOUS"));
        &ANONYMOUS
    }

    pub(crate) fn user(name: &str) -> Self {
        Self(format!("User:{name}").into())
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Its type and its name.
    pub(crate) fn parts(&self) -> (&str, &str) {
        self.0.split_once(':').unwrap_or_default()
    }

    /// Its bytes in an Envelope.
    pub(crate) fn encode(&self) -> Result<Bytes, EncodeError> {
        let ((kind, name), mut out) = (self.parts(), Output::default());
        FORM.version.put(FORM, &mut out);
        Str::from(kind).put(FORM, &mut out);
        Str::from(name).put(FORM, &mut out);
        false.put(FORM, &mut out); // not by a delegation token
        out.put_varint(0); // tagged fields
        Ok(out.finish()?.concat().into())
    }

    /// The inverse of [`Principal::encode`].
    pub(crate) fn decode(bytes: Bytes) -> Option<Self> {
        let input = &mut Input::new(bytes);
        let version = i16::take(FORM, input).ok()?;
        let (kind, name) = (Str::take(FORM, input).ok()?, Str::take(FORM, input).ok()?);
        let _by_token = bool::take(FORM, input).ok()?;
        input.tagged(|_, _| Ok(false)).ok()?;
        (version == FORM.version && !kind.contains(':')).then(|| Self(format!("{kind}:{name}").into()))
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
