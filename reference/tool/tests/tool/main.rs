//! The tools on files that are made here: what they print, what they refuse, and that no bytes make them panic.

mod broker;
mod codec;
mod directories;
mod dump_log;
mod files;
mod metadata;
mod offsets;
mod online;
mod storage;
