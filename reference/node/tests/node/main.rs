//! Nodes over simulated disks, wired by a network that loses nothing unless a test does: what each does for the others.

mod cluster;
mod compaction;
mod controllers;
mod disks;
mod fetching;
mod log_start;
mod metadata;
mod offsets;
mod partitions;
mod producers;
mod producing;
mod sessions;
mod settings;
mod validation;
mod wire;
mod zookeeper_mode;
