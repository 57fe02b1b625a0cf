//! Servers over real sockets, on ports assigned by the system.

mod authentication;
mod cluster;
mod deployments;
mod hostile;
mod request_memory;
mod serving;
mod strimzi;
#[allow(dead_code, reason = "shared with the tests of APIs and of groups")]
mod support;
