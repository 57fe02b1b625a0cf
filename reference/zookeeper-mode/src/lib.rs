//! Kafka's ZooKeeper mode, without I/O: brokers register, race for `/controller`, and write and follow the
//! winner's decisions.
//!
//! Before KRaft, cluster metadata lived in a tree of znodes in ZooKeeper. The broker that created the
//! ephemeral znode `/controller` was the **controller**. It alone chose partition leaders, wrote its
//! decisions to the tree, and notified the brokers with LeaderAndIsr, UpdateMetadata and StopReplica
//! requests.
//!
//! # The idea
//! Decisions do not depend on where they are stored. So the controller core of quorum clusters
//! ([`highwater_core::controller`]) makes them here too, and every broker runs the same code downstream of
//! the metadata image. Only the quorum's log is replaced:
//!
//! | with a quorum | on ZooKeeper |
//! |---|---|
//! | the quorum's leader is the active controller, in its epoch | the creator of `/controller` is, in the epoch that the same transaction wrote to `/controller_epoch` |
//! | it starts with all committed records | it reads the tree |
//! | a decision is committed when a majority has its records | when ZooKeeper accepts the transaction built from the records |
//! | the quorum's epoch fences a deposed leader's records | the version of `/controller_epoch` fences its transactions |
//! | brokers fetch the records | each broker is sent the changes in its own requests, which carry the controller's epoch |
//! | a broker is alive while it sends heartbeats | while its session holds its znode in `/brokers/ids` |
//! | the broker epoch is a log offset | it is the creation zxid of that znode (KIP-380) |
//! | the partition epoch counts changes | so does the version of the partition's znode, and the two are the same number |
//!
//! # Parts
//! | part | purpose |
//! |---|---|
//! | [`Agent`] | one broker's role: it registers, races, follows the controller, and is the controller if it wins |
//! | member | registration and the race |
//! | elected | the controller, which restores state, decides with the core, writes and notifies |
//! | subject | fences deposed controllers, and interprets controller requests |
//! | [`tree`] | znode paths and contents, as in Kafka |
//! | [`Rules`] | the rules that historic bugs broke |
//!
//! # The contract
//! An [`Agent`] is a plain state machine. [`Input`]s and the time go in ([`Agent::handle`],
//! [`Agent::elapse`]). [`Effect`]s come out ([`Agent::poll`]), and must be carried out in order. Requests to
//! ZooKeeper are sent in that order on one session, and responses arrive in the same order.
//!
//! # Invariants
//! - **A znode's owner is determined by its session**, never by its contents or by the response to an attempt
//!   to create it (zk-controller/registration/1, race/2). So every attempt is followed by a read, whatever
//!   its result.
//! - A controller acts only in the epoch that it won (fence/2), and each of its transactions is conditional
//!   on that epoch (fence/3).
//! - Brokers hear only of decisions that ZooKeeper has accepted.
//! - If a transaction's outcome is unknown or unexpected, the controller does not guess. It reloads the tree
//!   under the same epoch (election/3).
//! - No state outlives its session. With a new session the broker registers again, and is not the controller
//!   until it wins again (session/2).
//!
//! # Where it differs from Kafka 3.9
//! - Queued decisions are written together, so losing a broker costs a few large transactions instead of one
//!   per partition. Each is still conditional on the version of every znode that it changes.
//! - A topic is deleted immediately. Offline brokers delete their replicas when they next receive the full
//!   topic list. Kafka delays the deletion until they return, so a Kafka broker that was offline keeps such a
//!   replica on its disk.
//! - As in Kafka, removing a departed broker's replica from the ISR bumps the leader epoch. Here a removal
//!   that the leader requested does so too.
//! - Other clients' writes under `/brokers/topics` and `/config` make the controller reload the tree.
//! - A partition's last replica gives up leadership immediately when its broker shuts down cleanly.
//!
//! # Not implemented
//! - Replica reassignment. `/admin/reassign_partitions` and `/admin/preferred_replica_election`, which tools
//!   used before Kafka 2.4.
//! - A Kafka broker that loses a disk announces it in `/log_dir_event_notification`. This is logged, but no
//!   leader moves.
//! - Access control, quotas, SCRAM, delegation tokens, features (`/feature`), migration to KRaft (KIP-866).

mod agent;
mod broker;
mod elected;
#[cfg(feature = "flaws")]
mod flaws;
mod member;
mod message;
mod rules;
pub mod tree;

pub use agent::{Agent, Config};
#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use message::*;
pub use rules::*;
