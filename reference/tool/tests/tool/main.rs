//! Tests the tools on generated files: what they print, what they reject, and that no input makes them panic.

mod broker;
mod codec;
mod directories;
mod dump_log;
mod files;
mod metadata;
mod offsets;
mod online;
mod reassign;
mod running;
mod storage;
