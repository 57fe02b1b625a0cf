//! Producer state: what a replica tracks about its partition's idempotent producers.
//!
//! An idempotent producer requests a **producer id** and an **epoch**, and numbers its records. Each batch
//! carries the id, the epoch and the **sequence** of its first record. The leader accepts a batch only if its
//! sequence follows the last one. A batch that is retried after a lost response is recognised by its sequence
//! and gets the original response, and a batch that would leave a gap is rejected. A newer epoch of the same
//! id fences any producer still using the older one.
//!
//! Every replica builds this state from the headers of the batches appended to its log. It therefore survives
//! a leader failure, and the next leader recognises a retried batch.
//!
//! # How a leader handles a batch ([`Producers::check`])
//! | batch | result |
//! |---|---|
//! | has no producer id | appended |
//! | has one, but has no sequence or is not alone in its request | `InvalidRecord` |
//! | same epoch, and the same first and last sequence as one of the last five | [`Verdict::Duplicate`]: nothing is appended, and the original is returned |
//! | is transactional, or its producer has an open transaction | `InvalidTxnState` |
//! | epoch below the known one | `InvalidProducerEpoch` |
//! | unknown producer | appended, whatever its sequence |
//! | epoch above the known one | appended if the sequence is 0, else `OutOfOrderSequence` |
//! | same epoch | appended if the sequence follows the last one, else `OutOfOrderSequence` |
//!
//! Sequences are per partition, and wrap from 2^31 - 1 to 0 ([`sequence_after`]).
//!
//! Since KIP-360, Kafka lets an unknown producer start at any sequence because of retention. Once all of a
//! producer's records are deleted its sequence is lost, but it must be able to continue. This relies on
//! in-order delivery: while a producer has an unanswered batch in flight, it may send later batches only on
//! the same connection.
//!
//! # Where the state comes from
//! The state is a [`Snapshot`] plus the batches after it. [`Producers::append`] takes the appended bytes, on
//! leaders and followers alike, and does not validate them, because the leader already has. After a
//! truncation, the state is rebuilt from the newest snapshot at or below the new end and the log after it.
//! Deleting records from the start of the log leaves the state unchanged. A snapshot older than the log's
//! start is useless: some of the batches after it are gone, so its sequences would be too low and later
//! batches would be rejected.
//!
//! # Invariants
//! - While its producer is known at its epoch, a batch is appended only once, however often and however late
//!   it arrives.
//! - Within a log, the sequences of a producer's epoch have no gaps from the first known one on.
//! - [`Producers::end`] is the end of the log that the state was built from.
//! - Every replica accepts what a leader accepted, so [`Producers::append`] cannot fail.
//!
//! # Time
//! [`Producers::expire`] drops idle producers (`producer.id.expiration.ms`, 1 day) based on their batches'
//! timestamps, as Kafka does. Without it the state only grows.
//!
//! # Sources
//! KIP-98 (idempotence, the snapshot), KIP-360 (unknown producers), and KIP-447 and 890 where they concern
//! epochs. Kafka's published `ProducerStateManager`, `ProducerAppendInfo` and `ProducerStateEntry`, version
//! 4.3.
//!
//! # Where it differs from Kafka
//! - A snapshot at the log's start is used. Kafka deletes it at startup.
//! - A snapshot with a duplicate producer or an impossible value is rejected like one with a bad checksum.
//!   Kafka accepts it.
//! - A control batch that is not a transaction end marker is skipped. Kafka stops.
//! - `UnknownProducerId` (59) is never returned. Kafka has not returned it since version 2.5, but still
//!   defines the code.
//!
//! # What is not implemented
//! - Transactions. [`Producers::check`] rejects every transactional batch. In logs written by Kafka, open
//!   transactions and the coordinator that ended the last one are tracked, so that later epochs and sequences
//!   are correct. There is no last stable offset, no index of aborted transactions and no transaction
//!   verification (KIP-890).
//! - A limit on the number of producers per partition. Each costs a record in the log and expires a day
//!   later.

mod check;
mod snapshot;
mod state;

pub use check::{ProducerError, Verdict};
pub use snapshot::{SNAPSHOT_VERSION, Snapshot, SnapshotError};
pub use state::{Appended, BATCHES_MAX, NO_SEQUENCE, Producer, Producers, sequence_after};
