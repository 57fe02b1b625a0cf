//! APIs that are advertised only so that they can be refused, as Kafka does when the feature is off.
//!
//! Clients report most missing APIs at once. For the ones here they do not: librdkafka retries a group heartbeat that it cannot send, silently and
//! for ever.

use std::ops::RangeInclusive;

use bytes::Bytes;
use highwater_wire::codec::{Form, Output, Wire};
use highwater_wire::frame::Frame;
use highwater_wire::{ErrorCode, Str};

use super::{ListenerKind, ResponseAction};

/// An API whose requests all get the same error.
pub(super) struct Unsupported {
    pub(super) key: i16,
    pub(super) versions: RangeInclusive<i16>,
    /// Writes the response after its correlation id.
    refusal: fn(&mut Output),
}

static APIS: [Unsupported; 2] = [
    Unsupported { key: 76, versions: 1..=1, refusal: share_group_heartbeat },
    Unsupported { key: 88, versions: 0..=0, refusal: streams_group_heartbeat },
];

pub(super) const NO_SHARE_GROUPS: &str = "this broker does not support share groups: use a consumer group";

const FLEXIBLE: Form = Form { version: 0, flexible: true, nullable: true };

/// The APIs that a listener of this kind refuses.
pub(super) fn apis(kind: ListenerKind) -> &'static [Unsupported] {
    if kind == ListenerKind::Controller { &[] } else { &APIS }
}

/// The refusal of the request in `frame`, if it is for one of these APIs.
pub(super) fn refuse(kind: ListenerKind, key: i16, version: i16, frame: &Bytes) -> Option<ResponseAction> {
    let api = apis(kind).iter().find(|api| api.key == key && api.versions.contains(&version))?;
    let correlation = frame.get(4..8)?;
    let mut out = Output::frame();
    out.put(correlation);
    (api.refusal)(&mut out);
    Some(match out.finish_frame() {
        Ok(pieces) => ResponseAction::Ready(Frame { pieces }),
        Err(error) => ResponseAction::Close(format!("the error response for API {key} has {error}")),
    })
}

fn share_group_heartbeat(out: &mut Output) {
    begin_heartbeat(out, NO_SHARE_GROUPS);
    (-1_i8).put(FLEXIBLE, out); // no assignment
    out.put_varint(0); // tagged fields
}

fn streams_group_heartbeat(out: &mut Output) {
    begin_heartbeat(out, "this broker does not support streams groups: set group.protocol=classic");
    0_i32.put(FLEXIBLE, out); // acceptable recovery lag
    0_i32.put(FLEXIBLE, out); // task offset interval
    (0..4).for_each(|_| out.put_varint(0)); // no status; no active, standby or warm-up tasks
    0_i32.put(FLEXIBLE, out); // endpoint information epoch
    out.put_varint(0); // no endpoints
    out.put_varint(0); // tagged fields
}

/// The fields with which both heartbeat responses begin.
fn begin_heartbeat(out: &mut Output, message: &'static str) {
    out.put_varint(0); // tagged fields of the header
    0_i32.put(FLEXIBLE, out); // throttle time
    ErrorCode::UNSUPPORTED_VERSION.0.put(FLEXIBLE, out);
    Str::from_static(message).put(FLEXIBLE, out);
    Str::default().put(FLEXIBLE, out); // member id
    0_i32.put(FLEXIBLE, out); // member epoch
    0_i32.put(FLEXIBLE, out); // heartbeat interval
}
