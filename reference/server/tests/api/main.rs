//! Tests of the client APIs, at the wire level over real sockets.

mod acls;
mod admin;
mod beside_kafka;
mod compatibility;
mod configs;
mod features;
mod forwarding;
mod harness;
mod kafka_brokers;
mod large_reads;
mod layouts;
mod log_directories;
mod markers;
mod metadata;
mod names;
mod offsets;
mod produce;
mod quotas;
mod reading;
mod starting;
#[path = "../server/support.rs"]
#[allow(dead_code, reason = "shared with the tests of the server")]
mod support;
mod transaction_coordinator;
mod versions;
