//! A replica's inputs and outputs.

use std::fmt;

use bytes::Bytes;
use highwater_core::quorum::{ChangeError, Request, Response, RoleName};
use highwater_core::{Epoch, NodeId, Offset, Token};

/// An input from the driver to a replica.
#[derive(Debug)]
pub enum Input {
    /// A request from another member arrived. The response will carry the token, perhaps much later.
    Request {
        /// Identifies the request. Chosen by the driver.
        token: Token,
        /// The request.
        request: Request,
    },
    /// A response arrived.
    Response {
        /// The correlation id from [`Output::Send`].
        correlation: u64,
        /// The response.
        response: Response,
        /// The payload: records, or part of a snapshot.
        bytes: Bytes,
    },
    /// A request will not be answered: its connection broke.
    Failed {
        /// The correlation id from [`Output::Send`].
        correlation: u64,
    },
    /// Proposes a record. Completes with [`Output::Proposed`] and the same token.
    Propose {
        /// Identifies the proposal. Chosen by the driver.
        token: Token,
        /// The record.
        record: Bytes,
    },
    /// Requests a linearizable read. Completes with [`Output::Readable`] and the same token.
    Read {
        /// Identifies the read. Chosen by the driver.
        token: Token,
    },
    /// Resigns if it is the leader, and proposes a successor.
    Resign,
}

/// An action that a replica asks its driver to perform, in order.
#[derive(Debug)]
pub enum Output<A> {
    /// Send a request to another member. Report the outcome with [`Input::Response`] or [`Input::Failed`] and
    /// the same correlation id, or not at all.
    Send {
        /// The recipient.
        to: NodeId,
        /// Identifies the request.
        correlation: u64,
        /// The request.
        request: Request,
    },
    /// Respond to another member's request.
    Reply {
        /// The token of the input.
        token: Token,
        /// The response.
        response: Response,
        /// The payload.
        bytes: Bytes,
    },
    /// Flush the log: [`Replica::flush`](crate::Replica::flush) here, or [`Replica::flusher`](crate::Replica::flusher) on another thread.
    Flush,
    /// The outcome of a proposal.
    Proposed {
        /// The token of the input.
        token: Token,
        /// The outcome.
        result: Result<Committed<A>, ProposeError>,
    },
    /// On success, [`Replica::machine`](crate::Replica::machine) now holds everything that was committed when
    /// the read was requested; read it before the next input. Also completes a [change of the
    /// voters](crate::Replica::change_voters).
    Readable {
        /// The token of the input.
        token: Token,
        /// Success, or the reason for failure.
        result: Result<(), ProposeError>,
    },
    /// A log message for the operator.
    Report(String),
    /// The last output: the disk failed, and all further inputs are ignored.
    Stopped(String),
}

/// A record that is committed and applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Committed<A> {
    /// Its offset in the log.
    pub offset: Offset,
    /// The state machine's answer.
    pub answer: A,
}

/// Why a proposal or a read failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProposeError {
    /// This member is not the leader, and nothing was done. Send it to the leader.
    NotLeader {
        /// The leader, if known. `None` during an election: retry later.
        leader: Option<NodeId>,
    },
    /// This member lost leadership after it accepted the proposal, so the record may or may not be committed.
    /// Proposing it again may apply it twice. Never returned for a read.
    Unknown,
    /// The record is too long: nothing was done.
    TooLong {
        /// Its size in bytes.
        found: usize,
        /// The limit (`Config::record_bytes_max`).
        max: usize,
    },
    /// Too many proposals and reads are pending: nothing was done.
    Busy {
        /// The limit (`Config::waiting_max`).
        max: usize,
    },
    /// The member has stopped. Earlier proposals may or may not be committed.
    Stopped,
}

impl fmt::Display for ProposeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeader { leader: Some(leader) } => {
                write!(f, "this member is not the leader: nothing was done; send it to member {}", leader.0)
            }
            Self::NotLeader { leader: None } => {
                f.write_str("no leader is known: nothing was done; try again later")
            }
            Self::Unknown => f.write_str(
                "this member lost leadership, and the record may or may not be committed; check the state \
                 on the new leader before proposing it again",
            ),
            Self::TooLong { found, max } => write!(
                f,
                "found a record of {found} bytes, expected at most {max}: nothing was done; split it, or \
                 raise record_bytes_max on all members"
            ),
            Self::Busy { max } => write!(
                f,
                "{max} proposals and reads are already pending: nothing was done; wait for some to complete, or raise waiting_max"
            ),
            Self::Stopped => f.write_str("the member has stopped: check why, and use another member"),
        }
    }
}

impl std::error::Error for ProposeError {}

/// Why a voter was not added or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum VoterError {
    /// Nothing was done.
    Refused(ChangeError),
    /// The member lost leadership or stopped. The change may still be committed.
    Unknown,
}

impl fmt::Display for VoterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(why) => why.fmt(f),
            Self::Unknown => f.write_str(
                "this member lost leadership or stopped, and the change may still be committed; ask the new leader for its voters",
            ),
        }
    }
}

impl std::error::Error for VoterError {}

/// A member's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// Its id.
    pub id: NodeId,
    /// Its role.
    pub role: RoleName,
    /// Its epoch.
    pub epoch: Epoch,
    /// The leader of that epoch, if known.
    pub leader: Option<NodeId>,
    /// Whether it accepts proposals: it leads, and has applied everything committed before its election.
    pub serves: bool,
    /// Offsets below this are known to be committed.
    pub committed: Offset,
    /// Offsets below this are applied to its state machine.
    pub applied: Offset,
    /// Its log start offset. Earlier records are in a snapshot.
    pub log_start: Offset,
    /// Its log end offset.
    pub log_end: Offset,
}
