//! The former name of [`highwater_compression`].

pub use highwater_compression::*;
