//! The first releases' way to send the APIs that [`Api`](crate::Api) lacks. They are all [`ApiRequest`](crate::ApiRequest)s.

use bytes::Bytes;

use crate::codec::{DecodeError, EncodeError, Input, Output, Wire};
use crate::frame::Frame;
use crate::header::PLAIN;
use crate::messages::*;
use crate::{Message, Str};

/// A request of such an API.
pub trait Extension: Message {
    /// The response type, which uses the same version.
    type Response: Message;
}

impl Extension for AddRaftVoterRequest {
    type Response = AddRaftVoterResponse;
}

impl Extension for RemoveRaftVoterRequest {
    type Response = RemoveRaftVoterResponse;
}

impl Extension for UpdateRaftVoterRequest {
    type Response = UpdateRaftVoterResponse;
}

impl Extension for ControllerRegistrationRequest {
    type Response = ControllerRegistrationResponse;
}

impl Extension for EnvelopeRequest {
    type Response = EnvelopeResponse;
}

impl Extension for AssignReplicasToDirsRequest {
    type Response = AssignReplicasToDirsResponse;
}

/// Encodes a request as a frame.
///
/// # Errors
/// If it cannot be encoded in this version.
pub fn request<R: Extension>(
    request: &R,
    version: i16,
    correlation: i32,
    client: Option<Str>,
) -> Result<Frame, EncodeError> {
    let mut out = Output::frame();
    R::KEY.put(PLAIN, &mut out);
    version.put(PLAIN, &mut out);
    correlation.put(PLAIN, &mut out);
    client.put(PLAIN, &mut out);
    out.put_varint(0);
    request.encode(version, &mut out);
    Ok(Frame { pieces: out.finish_frame()? })
}

/// Encodes a response as a frame.
///
/// # Errors
/// If it cannot be encoded in this version.
pub fn response<M: Message>(response: &M, version: i16, correlation: i32) -> Result<Frame, EncodeError> {
    let mut out = Output::frame();
    correlation.put(PLAIN, &mut out);
    out.put_varint(0);
    response.encode(version, &mut out);
    Ok(Frame { pieces: out.finish_frame()? })
}

/// Splits a request frame (without its length) into the correlation id and the body.
///
/// # Errors
/// If it does not start with a valid header.
pub fn split_request(frame: Bytes) -> Result<(i32, Bytes), DecodeError> {
    let mut input = Input::lenient(frame);
    let _key_and_version = i32::take(PLAIN, &mut input)?;
    let correlation = i32::take(PLAIN, &mut input)?;
    let _client: Option<Str> = Wire::take(PLAIN, &mut input)?;
    input.tagged(|_, _| Ok(false))?;
    Ok((correlation, input.rest()))
}

/// Decodes a frame (without its length) as the response to an `R` of this version.
///
/// # Errors
/// If it is not such a response.
pub fn decode_response<R: Extension>(version: i16, frame: Bytes) -> Result<R::Response, DecodeError> {
    let mut input = Input::new(frame);
    i32::take(PLAIN, &mut input)?;
    input.tagged(|_, _| Ok(false))?;
    R::Response::decode(version, input.rest())
}
