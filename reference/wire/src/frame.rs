//! Frames: a four-byte length, a header and a message.

use bytes::Bytes;

use crate::api::ApiRequest;
use crate::codec::{EncodeError, Output};
use crate::header::{ApiHeader, encode_response_header};
use crate::{Message, Str};

/// An outgoing frame, including its length, in pieces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The pieces in order. None of them is empty.
    pub pieces: Vec<Bytes>,
}

impl Frame {
    /// Encodes a request.
    ///
    /// # Errors
    /// If it cannot be encoded in this version.
    pub fn request<R: ApiRequest>(
        request: &R,
        version: i16,
        correlation: i32,
        client: Option<Str>,
    ) -> Result<Self, EncodeError> {
        let mut out = Output::frame();
        ApiHeader { api: R::API_KEY, version, correlation, client }.encode(&mut out);
        request.encode(version, &mut out);
        Ok(Self { pieces: out.finish_frame()? })
    }

    /// Encodes the response to an `R`.
    ///
    /// # Errors
    /// If it cannot be encoded in this version.
    pub fn response<R: ApiRequest>(
        response: &R::Response,
        version: i16,
        correlation: i32,
    ) -> Result<Self, EncodeError> {
        let mut out = Output::frame();
        encode_response_header::<R>(version, correlation, &mut out);
        response.encode(version, &mut out);
        Ok(Self { pieces: out.finish_frame()? })
    }

    /// The size in bytes.
    pub fn len(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    /// Whether it is empty, which an encoded frame never is.
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Copies the frame into one buffer.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.pieces.concat()
    }
}
