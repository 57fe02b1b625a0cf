//! The message trait, with its flexible and non-flexible encodings.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::codec::{DecodeError, EncodeError, Form, Input, Output, Wire};

/// A request or a response.
pub trait Message: Wire + Default {
    /// Its name in Kafka's schemas.
    const NAME: &'static str;
    /// Its API key.
    const KEY: i16;
    /// The versions that Kafka 4.3 supports.
    const VERSIONS: RangeInclusive<i16>;
    /// The first version with compact lengths and tagged fields (KIP-482), or [`i16::MAX`] if there is none.
    const FLEXIBLE_SINCE: i16;

    /// Whether this version has compact lengths and tagged fields.
    fn is_flexible(version: i16) -> bool {
        version >= Self::FLEXIBLE_SINCE
    }

    /// Appends the message to `out`. [`Output::finish`] reports any error.
    fn encode(&self, version: i16, out: &mut Output) {
        if !Self::VERSIONS.contains(&version) {
            out.fail(EncodeError::Version { asked: version });
        }
        self.put(form::<Self>(version), out);
    }

    /// Decodes a message that takes up all of `bytes`.
    ///
    /// # Errors
    /// If they are not exactly one valid message.
    fn decode(version: i16, bytes: Bytes) -> Result<Self, DecodeError> {
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError::Version { found: version });
        }
        let mut input = Input::new(bytes);
        let message = Self::take(form::<Self>(version), &mut input)?;
        input.end()?;
        Ok(message)
    }

    /// Decodes a message from the start of `bytes`, [as leniently as Kafka](Input::lenient). Trailing bytes
    /// are ignored, because librdkafka sends some.
    ///
    /// # Errors
    /// If they do not start with a valid message.
    fn decode_lenient(version: i16, bytes: Bytes) -> Result<Self, DecodeError> {
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError::Version { found: version });
        }
        Self::take(form::<Self>(version), &mut Input::lenient(bytes))
    }
}

/// The encoding rules for this version of a message.
pub(crate) fn form<M: Message>(version: i16) -> Form {
    Form { version, flexible: M::is_flexible(version), nullable: false }
}
