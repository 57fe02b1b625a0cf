//! The former name of [`highwater_conformance_servers`].

pub use highwater_conformance_servers::*;
