//! ZooKeeper's cores. Use them through `highwater-core`, which states their contract.
#![no_std]

extern crate alloc;

pub mod coordination;
pub mod zab;

#[cfg(feature = "flaws")]
use highwater_core_base::Flaw;
use highwater_core_base::{Instant, InvalidMessage, LastInvalid, ServerId, Token, Zxid, invariant, rules};
