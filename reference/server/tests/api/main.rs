//! Tests of the client APIs, at the wire level over real sockets.

mod admin;
mod compatibility;
mod configs;
mod features;
mod forwarding;
mod harness;
mod large_reads;
mod metadata;
mod names;
mod offsets;
mod produce;
mod reading;
#[path = "../server/support.rs"]
#[allow(dead_code, reason = "shared with the tests of the server")]
mod support;
mod versions;
