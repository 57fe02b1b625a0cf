//! A replicated state machine for any program: Kafka's quorum as a library.
//!
//! Your program has a state that changes by applying records ([`StateMachine`]). Several processes, usually
//! three, each run a [`Member`]. A proposed record is committed once a majority has it on disk, and all
//! members apply it in the same order. The quorum keeps working while a majority is up, and a member that
//! returns catches up. The election, log, files and messages are those of Kafka's controllers (KRaft). The
//! logic is the same quorum core that the broker runs, which is simulated and model-checked
//! ([`highwater_core::quorum`]).
//!
//! ```
//! use std::io::{self, Read, Write};
//!
//! use highwater_quorum::disk::RealDisk;
//! use highwater_quorum::{Config, Epoch, Member, Offset, ProposeError, Replica, StateMachine, Tcp};
//!
//! /// Counts the bytes of all records.
//! #[derive(Default)]
//! struct Counter(u64);
//!
//! impl StateMachine for Counter {
//!     type Answer = u64;
//!     fn apply(&mut self, _offset: Offset, _epoch: Epoch, record: &[u8]) -> u64 {
//!         self.0 += record.len() as u64;
//!         self.0
//!     }
//!     fn snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
//!         out.write_all(&self.0.to_be_bytes())
//!     }
//!     fn restore(from: &mut dyn Read) -> io::Result<Self> {
//!         let mut bytes = [0; 8];
//!         from.read_exact(&mut bytes)?;
//!         Ok(Self(u64::from_be_bytes(bytes)))
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! // A quorum of one. With three members, each process lists them all: [1, 2, 3].
//! let config = Config::new("counters", 1, [1]);
//! let disk = RealDisk::open(directory.path())?;
//! Replica::<_, Counter>::format(&config, &disk)?; // once, when the member is set up
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! let addresses = Tcp::fixed([(1, listener.local_addr()?.to_string())]);
//! let tcp = Tcp::new(&config, listener, addresses);
//! let member = Member::start(config, disk, Counter::default(), tcp)?;
//!
//! let committed = loop {
//!     match member.propose("hello").await {
//!         Err(ProposeError::NotLeader { leader: None }) => tokio::task::yield_now().await, // being elected
//!         committed => break committed?,
//!     }
//! };
//! assert_eq!(committed.answer, 5);
//! assert_eq!(member.read(|counter| counter.0).await?, 5);
//! member.stop().await?;
//! # Ok(())
//! # }
//! ```
//! `examples/key_value.rs` is a three-process store that survives the death of its leader.
//!
//! # Parts
//! | part | is | depends on |
//! |---|---|---|
//! | [`log::QuorumLog`] | the core with its log and snapshots; the broker's node uses it too, so the simulation covers it | core, log |
//! | [`Replica`] | a member without network, clock or threads: it takes inputs and the time, and returns outputs | core, log, state machine |
//! | [`Member`] | a replica on its own thread | clocks, threads |
//! | [`Transport`] | how members reach each other; [`Tcp`] is ready-made | sockets |
//! | [`Disk`](disk::Disk) | where the log is; [`RealDisk`](disk::RealDisk) and [`SimulatedDisk`](disk::SimulatedDisk) are ready-made | files |
//! | [`kafka`] | the members' messages as Kafka's Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch and FetchSnapshot | the wire |
//!
//! # Guarantees
//! - **Acknowledged records are durable.** [`Member::propose`] returns once a majority has flushed the record
//!   and this member has applied it.
//! - **Total order.** All state machines apply the same records at the same offsets.
//! - **Reads are linearizable** ([`Member::read`]): a read reflects everything that any client had seen
//!   before it began. It goes through the log, waiting for a record that was appended after the read was
//!   requested, a no-op if necessary. So it does not rely on clocks, and costs one flush on a majority,
//!   shared by concurrent reads. Confirming leadership by the next fetches alone would be unsafe: a fetch may
//!   have been in flight since before the read, and its sender may since have voted for another leader.
//! - **A rejected proposal is never applied.** The exception is [`ProposeError::Unknown`]. A program that
//!   retries such a record should include an id by which it can detect duplicates.
//! - **Clocks only drive timeouts.** Wrong clocks may cause extra elections, but never wrong results.
//! - A disk error stops the member, and its pending outputs are discarded.
//!
//! # Changing the voters
//! Set up the first member with [`Replica::format_standalone`], and the others with
//! [`Replica::format_joining`]. On the leader, [`Member::add_voter`] and [`Member::remove_voter`] then change
//! the voters, one at a time (KIP-853). To replace a lost disk, remove the voter, format it as joining, and
//! add it.
//!
//! # Files
//! The disk layout is that of a Kafka controller: `meta.properties`, and in `__cluster_metadata-0` the log,
//! `quorum-state` and snapshots named `OFFSET-EPOCH.checkpoint`. Each of your records is the value of a Kafka
//! record, and a snapshot's state is split over the values of its records. `highwater dump-log` and Kafka's
//! DumpLogSegments read these files.
//!
//! # Not implemented
//! - Changing the voters of a quorum that was set up by [`Replica::format`]. If its voters are configured by
//!   id alone, a member that is reformatted after losing its disk has forgotten its votes and
//!   acknowledgements, which can break the guarantees. If they are configured with directory ids
//!   ([`Config::voters`]), it is an observer, which replicates but does not count, until all members are
//!   restarted with its new directory id. Do that only while the other members are intact.
//! - Authentication and encryption: anyone who reaches the listener is trusted.
//! - Forwarding: a follower rejects proposals, and names the leader.
//! - Deduplication of proposals, and leases for cheaper reads.
//! - Large snapshots: they are taken on the member's thread and held in memory. For gigabytes of state, use
//!   another library.
//! - ApiVersions and DescribeQuorum, so Kafka's tools can read a member's files but cannot talk to it.

#[cfg(feature = "flaws")]
mod compat;
mod config;
#[cfg(feature = "member")]
pub mod kafka;
pub mod log;
mod machine;
#[cfg(feature = "member")]
mod member;
mod message;
mod replica;
mod waiting;

pub use highwater_core::quorum::{ChangeError, ReplicaKey, Request, Response, RoleName, VoterChange};
pub use highwater_core::{Epoch, Instant, NodeId, Offset, Token, Uuid};
pub use highwater_log::{Flushed, Flusher, disk};

pub use config::{Config, Fatal, OpenError};
pub use machine::StateMachine;
#[cfg(feature = "member")]
pub use member::{Addresses, Inbox, Member, Stopped, Tcp, Transport};
pub use message::{Committed, Input, Output, ProposeError, Status, VoterError};
pub use replica::Replica;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
