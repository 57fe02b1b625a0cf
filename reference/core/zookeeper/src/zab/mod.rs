//! The Zab core: decides which server leads a ZooKeeper ensemble, and which transactions are committed.
//!
//! One server leads, and the others are its learners. The leader is chosen by **fast leader election**. Each
//! server broadcasts its vote and adopts any better vote that it receives. The best vote is for the server
//! with the latest epoch, and then the latest zxid. The elected server starts a new **epoch** in the three
//! phases of Zab 1.0:
//!
//! 1. *Discovery.* A quorum reports the epochs it has accepted. The new epoch is above all of them, and a
//!    server that acknowledges it no longer follows any earlier leader.
//! 2. *Synchronisation.* The leader brings its learners in line with its own history. It sends what they
//!    lack, has them truncate what it does not have, or sends its whole state. Once a quorum has that history
//!    on disk, the epoch is **established** and the whole history is committed.
//! 3. *Broadcast.* The leader proposes transactions. They are committed in order, once a quorum has them on
//!    disk.
//!
//! # Roles
//! Each role is a type that holds its own state. The transitions are its methods, so no other transition
//! compiles (`role.rs`).
//!
//! | from | to | when |
//! |---|---|---|
//! | looking | elected | a quorum votes for it, and either no better vote arrives for a short time or all have voted |
//! | looking | joining | the same for another server; or a quorum and the leader itself report an existing leader |
//! | elected | leading | a quorum has its history on disk |
//! | joining | following, observing | its leader sends UPTODATE |
//! | elected | looking | `initLimit` expires; too few servers remain to form a quorum |
//! | leading | looking | no quorum is connected for a tick; the counter is exhausted; a learner has accepted a later epoch; [`Input::Resign`] |
//! | joining, following, observing | looking | the connection breaks or is silent for `initLimit` (later `syncLimit`); an unexpected packet arrives; [`Input::Resign`] |
//!
//! A server starts in the looking role. A sole participant is already leading when [`Zab::open`] returns,
//! without asking any other server.
//!
//! # Guarantees
//! - **An epoch is proposed only once.** It is saved before it is proposed or acknowledged (zab/discovery/2
//!   to /4).
//! - **A leader has every committed transaction.** It proceeds only once a quorum has acknowledged its epoch,
//!   and no member of that quorum had a later history (zab/discovery/5, /6).
//! - **Nothing counts before it is on disk.** This holds for the initial history on the learner (zab/sync/7,
//!   /8) and on the leader (zab/sync/15), and for proposals (zab/broadcast/3, /4). An acknowledgement counts
//!   only for the connection it arrived on, since the next connection may start with a truncation (C35).
//! - **Only committed transactions are applied** ([`Effect::Committed`]). ZooKeeper applies its whole log at
//!   startup and reloads the tree when it has to truncate. Here the tree never has to be rolled back.
//! - **No server is locked out or left waiting in vain** (zab/discovery/8, /9). Random schedules found these
//!   cases, for which ZooKeeper has only a timeout, or nothing.
//!
//! # The driver
//! The driver owns the log, the tree and the connections. It performs effects in order, each before the next,
//! and only a flush completes later. The core never holds transactions. It refers to [`Run`]s of them, and
//! the driver appends, reads and sends their bytes. [`Packet`] documents the order of packets, and [`Effect`]
//! what must be durable when.
//!
//! # Interoperating with ZooKeeper servers
//! Notifications and packets match ZooKeeper 3.9's, in the same order, so an ensemble can be mixed. As a
//! result:
//! - A follower acknowledges each proposal individually, and the leader commits each individually, so a
//!   [`Run`] is one packet per transaction on the wire. Our leader treats acknowledgements as cumulative.
//! - The whole initial history is sent with its commits, although it is committed only once the epoch is
//!   established. At NEWLEADER, a ZooKeeper learner has on disk only the transactions that came with a
//!   commit. Ours applies nothing before UPTODATE.
//! - A ZooKeeper server may report the start of an epoch, such as 3.0, as its last zxid. That is not a
//!   transaction, and stands for everything before that epoch.
//! - A ZooKeeper leader may send a snapshot with transactions that are never committed (ZOOKEEPER-2832). A
//!   server that has installed one cannot truncate it, and asks the next leader for another.
//!
//! # Figures
//! Three cores without sockets or disks commit 2.0 million transactions per CPU second one at a time, and 22
//! million in batches of ten (`cargo bench -p highwater-core --bench zab`; AMD EPYC, 2 cores, rustc 1.95.0).
//!
//! # Sources
//! Junqueira, Reed, Serafini, *Zab: High-performance broadcast for primary-backup systems* (DSN 2011).
//! ZooKeeper's published FastLeaderElection, Leader, LearnerHandler, Learner and Follower. The clauses of
//! `specs/zab.md` and the flaws of `specs/flaws`.
//!
//! # What is not implemented
//! Ensemble changes (reconfig: COMMITANDACTIVATE, INFORMANDACTIVATE), server weights and groups, the oracle
//! for two servers, observers that learn from followers, and protocols before Zab 1.0. Client requests and
//! sessions are left to the driver (REQUEST, REVALIDATE, and the payload of PING). There are no leader
//! leases. As in ZooKeeper, a leader may serve reads for up to `syncLimit` after another has been
//! established.

mod config;
mod election;
#[cfg(feature = "flaws")]
mod flaws;
mod history;
mod invariants;
mod leading;
mod learning;
mod message;
mod role;
mod rules;
mod servers;
mod state;
mod timer;

pub use config::{Config, NotLeader, OpenError};
#[cfg(feature = "flaws")]
pub use flaws::FLAWS;
pub use history::{Gap, History, Run};
pub use message::*;
pub use role::RoleName;
pub use rules::*;
pub use state::Zab;
pub use timer::Timer;
