//! APIs beyond [`Api`](crate::Api), which is exhaustive and so cannot grow. All their versions are flexible.

use bytes::Bytes;

use crate::codec::{DecodeError, EncodeError, Input, Output, Wire};
use crate::frame::Frame;
use crate::header::PLAIN;
use crate::messages::*;
use crate::{Message, Str};

/// A request of such an API.
pub trait Extension: Message {
    /// What answers it, in the same version.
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

/// The frame of a request.
///
/// # Errors
/// If it cannot be written in this version.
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

/// The frame of a response.
///
/// # Errors
/// If it cannot be written in this version.
pub fn response<M: Message>(response: &M, version: i16, correlation: i32) -> Result<Frame, EncodeError> {
    let mut out = Output::frame();
    correlation.put(PLAIN, &mut out);
    out.put_varint(0);
    response.encode(version, &mut out);
    Ok(Frame { pieces: out.finish_frame()? })
}

/// The correlation id and the body of a request's frame (without its length).
///
/// # Errors
/// If it does not begin with a header.
pub fn split_request(frame: Bytes) -> Result<(i32, Bytes), DecodeError> {
    let mut input = Input::lenient(frame);
    let _key_and_version = i32::take(PLAIN, &mut input)?;
    let correlation = i32::take(PLAIN, &mut input)?;
    let _client: Option<Str> = Wire::take(PLAIN, &mut input)?;
    input.tagged(|_, _| Ok(false))?;
    Ok((correlation, input.rest()))
}

/// The response to an `R` of this version that a frame (without its length) holds.
///
/// # Errors
/// If it holds something else.
pub fn decode_response<R: Extension>(version: i16, frame: Bytes) -> Result<R::Response, DecodeError> {
    let mut input = Input::new(frame);
    i32::take(PLAIN, &mut input)?;
    input.tagged(|_, _| Ok(false))?;
    R::Response::decode(version, input.rest())
}
