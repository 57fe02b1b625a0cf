//! A node: the cores of a broker, a controller or both, with logs on a disk, but without a network or a
//! clock.
//!
//! The node carries out the effects of its cores ([`highwater_core`]) in order. What it cannot do itself it
//! emits as a [`message::Output`]: messages to peers, responses to clients, and flushes, which its driver may
//! run later. The broker drives it with sockets and clocks, and the simulation with neither.
//!
//! # Modules
//! | module | state | job |
//! |---|---|---|
//! | metadata | the quorum with its log (`highwater-quorum`), image | routes what the quorum does not handle itself; applies committed records |
//! | snapshot | | decides when to snapshot the image, and loads snapshots (KIP-630) |
//! | control | controller core | routes requests to the active controller; encodes and appends its decisions |
//! | lifecycle | | broker registration, heartbeats and shutdown (KIP-631) |
//! | publish | | creates, assigns and deletes replicas as the metadata changes |
//! | replica | partition core, log | carries out the partition's effects |
//! | producers | | deduplicates idempotent producers' batches, and keeps their state in sync with the log |
//! | transactions | | verification, markers and `read_committed` |
//! | produce | requests waiting for acknowledgements | validates and appends produced batches |
//! | fetching, waiting | waiting fetches | answers consumers and debugging clients once there is enough data |
//! | lead, sessions | followers' fetch sessions (KIP-227) | answers followers with what changed |
//! | follow, fetcher | the state sent to each leader | sends incremental fetches, one at a time per leader |
//! | throttle | the time that each rate has used up | slows down followers that are out of sync (KIP-73) |
//! | offsets | | ListOffsets, OffsetsForLeaderEpoch |
//! | deletes | deletions waiting for followers | DeleteRecords (KIP-107) |
//! | cleaner | the current replica | compacts logs, one small step at a time |
//! | disk_work | what waits for the disk | keeps syncs, renames and removals out of the steps |
//! | reads, room | requests that wait for a read | keeps reads that may wait for the disk out of the steps |
//! | clock | | follows the wall clock |
//! | settings | | topic configs: their values, sources and effects |
//! | voters | | quorum voter changes (KIP-853), and controller registration |
//! | zookeeper_metadata | | ZooKeeper mode: turns the controller's requests into metadata records |
//! | serve | | serves cluster metadata; rejects requests if the node is not a broker |
//! | ports | time, outputs, timers, outstanding requests | shared by all of the above |
//!
//! # A step
//! [`Node::handle`] takes one input, and [`Node::elapse`] fires due timers. Both then do everything that
//! follows: they apply committed metadata, append the controller's decisions, update replicas and answer
//! waiting fetches. [`Node::poll`] returns the outputs in the order in which they must happen.
//!
//! # Invariants
//! - State that must be durable before a message is sent (the election state and truncations) is on disk
//!   before the message is output.
//! - After [`Node::queue_disk_work`], no step waits for a sync, a rename or a removal. The exceptions are the last
//!   step of a shutdown, reading a directory whose renaming is queued, and more than 256 MiB of queued writes.
//! - After [`Node::queue_disk_work_and_reads`], no request and no step of the cleaner waits for a read.
//!   `specs/data-directories.md` lists what stays in the steps.
//! - A disk error stops the node. [`message::Output::Stopped`] is its last output, and pending outputs are
//!   discarded. The only exception is the cleaner, which abandons a copy of a segment that it cannot read or
//!   write, and reports the error.
//! - No core sees bytes whose checksum, offsets and epochs were not checked. Invalid data is dropped,
//!   reported, and treated as no response.
//! - No replica has a role until its broker has applied its own registration (isr/broker/1). A role from an
//!   earlier incarnation is no reason to lead.
//! - Every request sent is answered, times out, or is failed by the driver. The table of outstanding requests
//!   is bounded by the number of peers and by `waiting_requests_max`.
//! - A client request is answered once, with all its partitions together and in request order.
//! - A background flush covers only what existed when it began, and nothing after a truncation.
//! - The cost of a step is proportional to what it changes. Timers are in one ordered set, changed partitions
//!   have their own list, and follower fetches check only what changed. Only full fetches, broker changes,
//!   snapshots and checkpoints visit all replicas.
//! - The same seed, disk and inputs give the same outputs. There is no clock, no other randomness, and all
//!   iteration is in key order.
//!
//! # Differences from Kafka
//! - A follower fetches all partitions from a leader at once, on one connection. `sessions` describes what
//!   its fetch sessions save compared with Kafka's.
//! - A heartbeat or registration times out after half the session timeout, so that the next one still arrives
//!   in time.
//! - Deleted replicas are removed without delay, as are segments
//!   (`file.delete.delay.ms`).
//! - A new replica becomes durable with its first flush, like its records. Kafka writes `partition.metadata`
//!   synchronously.
//! - A batch with an unknown codec is rejected with `UNSUPPORTED_COMPRESSION_TYPE` (Kafka:
//!   `UNKNOWN_SERVER_ERROR`). One that does not decompress is rejected with `INVALID_RECORD`. A timestamp
//!   lookup finds the start of a compressed batch, and the server searches inside it.
//! - When DeleteRecords moves a log start, the followers are told immediately, not with their next records.
//!
//! # Not implemented
//! - Authentication, quotas, client fetch sessions (KIP-227) and the coordinators are left to the server.
//! - Surviving the failure of a log directory (KIP-858); tiered storage (KIP-405).
//! - `settings` lists the topic configs that have no effect.
//! - A limit on the producers waiting for one partition's ISR. Each is bounded only by its own timeout.

mod broker;
mod cleaner;
mod clock;
mod config;
mod control;
mod deletes;
mod disk_work;
mod fetcher;
mod fetching;
mod flushing;
mod follow;
mod foreign;
mod invalid;
mod kept;
mod lead;
mod lifecycle;
pub mod message;
mod metadata;
mod moves;
mod node;
mod offsets;
mod open;
mod overwritten;
mod ports;
mod produce;
mod producers;
mod publish;
mod ranges;
mod reads;
mod replica;
mod room;
mod serve;
mod sessions;
mod settings;
mod snapshot;
mod store;
mod strays;
mod throttle;
mod timers;
mod tombstones;
mod transactions;
mod unclean;
mod unidentified;
mod unreplicated;
mod unwritten;
mod validate;
mod view;
mod voters;
mod waiting;
mod zookeeper_metadata;

pub use config::{NodeConfig, Roles};
pub use highwater_log::shared::LogReader;
pub use highwater_log::{Flushed, Flusher};
pub use highwater_quorum::log::{KRAFT_VERSION, QuorumReplica, voter};
pub use moves::MovePhase;
pub use node::{Node, OpenError, Rules};
pub use ranges::FetchRanges;
pub use settings::{ConfigSource, ConfigValue, TopicConfigEntry, config_type};
pub use transactions::{FetchTransactions, FetchedTransactions, IsolationLevel, RequestOptions};
pub use view::{ReplicaView, Role};
pub use voters::KRAFT_FEATURE;
pub use zookeeper_metadata::ELECTED;
