//! The models, and the search compiled for each of them.
//!
//! Use them through `highwater-model`, which re-exports this crate and adds the catalogue. They are a crate of their own because
//! only this code needs optimising for a search to be fast.

#[cfg(test)]
mod abstraction_tests;
pub mod compiled;
pub mod coordination;
pub mod family;
pub mod isr;
pub mod kip320;
pub mod kraft;
pub mod kraft_voters;
mod narration;
pub mod orders;
pub mod raft;
pub mod raft_members;
pub mod reconfig;
pub mod slots;
mod values;
pub mod voting;
mod whole_words;
pub mod zab;
pub mod zk_controller;
pub mod zk_election;

use highwater_search as check;
use highwater_story::{self as trace, explorer_views};
