//! The quorum core: decides which controller leads, and how much of the controllers' log is committed.
//!
//! KRaft is pull-based Raft (KIP-595). A leader is elected by a majority of the voters, each of which votes
//! once per **epoch**. The leader appends to its log, and all other nodes **fetch**. A fetch states where the
//! sender's log ends, by offset and last epoch. The response holds either the records that follow or the
//! point where the logs diverge, and in that case the sender truncates. A voter's next fetch acknowledges the
//! previous response. Records that a majority has acknowledged are committed, and the leader's **high
//! watermark** marks how far that is. It only moves to offsets beyond the record that began the leader's own
//! epoch (Figure 8 of the Raft paper shows why).
//!
//! # Roles
//! Each role is a type that holds its own state. The transitions are its methods, so no other transition
//! compiles (`role.rs`). They follow Kafka's `QuorumState`:
//!
//! | from | to | when |
//! |---|---|---|
//! | any but observer | unattached | it learns of a later epoch |
//! | unattached, prospective | voted | it grants a vote, having no leader and no vote in the epoch |
//! | unattached, voted, prospective, candidate | follower | it learns the epoch's leader |
//! | unattached, voted, candidate, resigned | prospective | election timeout; with pre-vote off it becomes a candidate |
//! | follower | prospective | fetch timeout, or EndQuorumEpoch from its leader; with pre-vote off it becomes a candidate |
//! | prospective | candidate, in the next epoch | a majority grants its pre-vote, and its log is flushed |
//! | prospective | its previous role: follower, resigned, voted or unattached | too many refuse for it to win, or election timeout |
//! | candidate | leader | a majority voted for it |
//! | candidate | prospective | election timeout, or the backoff once too many have refused for it to win |
//! | leader | resigned | [`Input::Resign`], or no majority has fetched for one and a half fetch timeouts |
//! | observer, searching | observer, following | it learns the leader of its epoch or a later one |
//! | observer, following | observer, searching | fetch timeout, or its leader knows of a later epoch but not that epoch's leader |
//!
//! At startup, the leader of the saved epoch becomes resigned, and a node that knew the leader follows it.
//! Otherwise a node that voted for itself becomes a candidate, one that voted for another becomes voted, and
//! the rest are unattached. A node that is not in the voter set, by id **and** directory, is an observer.
//!
//! # Guarantees
//! - **One vote per epoch**, saved before the response is sent, and none from a node that knows the epoch's
//!   leader (kraft/vote/1, /3). A vote goes only to a log that is at least as up to date (kraft/vote/2), and
//!   counts only in the epoch in which it was cast (kraft/vote/4).
//! - **A node that learns of a later epoch gives up its role** (kraft/epoch/1), whether from a vote request,
//!   an announcement or a response. Its epoch is never below that of its last record (A04).
//! - **A leader that restarts is resigned.** It never leads, votes or serves in that epoch again
//!   (kraft/epoch/2).
//! - **A pre-vote is not binding.** It creates no new vote and no new epoch (kraft/prevote/1). A node refuses
//!   it if its leader has responded within the fetch timeout.
//! - **A position is validated before it is counted** (kraft/fetch/1, /3). The leader counts only voters, and
//!   counts itself only as far as its own log is flushed (kraft/flush/2). It does serve records that it is
//!   still writing.
//! - **A voter sends its next fetch, or campaigns, only once its whole log is flushed** (kraft/flush/1, /3).
//! - **A response is accepted only if it matches the outstanding fetch** in leader, epoch and position
//!   (kraft/fetch/4). A follower never truncates below its high watermark, and rejects a response that asks
//!   it to ([`Quorum::take_invalid_message`]).
//! - **The state machine leads only once its epoch's own record is committed** ([`Effect::Lead`],
//!   KAFKA-15345).
//!
//! # Time
//! The driver fires timers, either by the clock with [`Quorum::elapse`] or by name with [`Quorum::expire`].
//! Nothing else depends on time. A follower counts as having heard from its leader recently if it has heard
//! from it at all since it began to follow, because after a timeout it would no longer be a follower. Under
//! [`Config::timeless`] a checker therefore sees no time in the state.
//!
//! # Held fetches
//! A leader holds a fetch that has nothing to return, for as long as the fetch allows. It responds when there
//! are new records, when the high watermark advances, or when it stops leading. It holds one fetch per
//! replica. A later fetch replaces an earlier one, which fails with [`QuorumError::RequestTimedOut`]. (A
//! normal response would be indistinguishable from the response to the later fetch. The follower would fetch
//! again, and the two would chase each other forever.)
//!
//! # Finding the leader
//! The leader sends BeginQuorumEpoch to each voter until it is acknowledged, and again to any voter that
//! falls silent (A35). A node that knows no leader sends a fetch to one voter after another, and the
//! rejection carries the epoch and the leader. Because a voter's fetch is an acknowledgement, these fetches
//! also wait for the flush. An observer adopts an epoch only together with its leader, so it never adopts an
//! epoch that had none. Otherwise a candidate that stopped before any other node heard of its epoch could
//! lock the observer out for good. (Random schedules found this. Kafka's observers adopt any epoch.)
//!
//! # Dynamic voters
//! Only [`Voters`] knows who votes, what a majority is, and what offset a majority has reached. It comes from
//! the configuration until the log or a snapshot has a VotersRecord ([`Membership`],
//! [`Quorum::change_voters`]). From then on a node can be a voter without knowing it yet, so every node
//! except a broker takes the voter roles, votes and flushes. A node outside the set does not campaign, and is
//! reported as an observer.
//!
//! # Sources
//! KIP-595, 630 (snapshots), 853 (directory ids), 996 (pre-vote). Kafka's published `QuorumState`,
//! `LeaderState` and `KafkaRaftClient`. The clauses of `specs/kraft.md` and the flaws of `specs/flaws`.
//!
//! # What is not implemented
//! The cluster id and the node's endpoints are left to the driver. So are batches: a leader responds with
//! everything it has, and the driver trims the response. Only the latest snapshot is served, so a follower
//! that was fetching an older one starts over. Leadership is handed over only by resigning. There are no
//! leader leases, so reads must go by the high watermark.

mod compat;
mod config;
mod election;
#[cfg(feature = "flaws")]
mod flaws;
mod following;
mod invariants;
mod leading;
mod membership;
mod message;
mod role;
mod rules;
mod state;
mod timer;
mod voters;

#[cfg(feature = "flaws")]
pub use compat::FLAWS;
pub use compat::Rules;
#[doc(hidden)]
pub use compat::reconfig;
pub use config::{Config, NotLeader, OpenError, Timer};
#[cfg(feature = "flaws")]
pub use flaws::QUORUM_FLAWS;
pub use membership::{ChangeError, Membership, VoterChange};
pub use message::*;
pub use role::RoleName;
pub use rules::*;
pub use state::Quorum;
pub use voters::Voters;
