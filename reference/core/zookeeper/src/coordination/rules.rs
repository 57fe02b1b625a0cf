//! The session rules that historical bugs have broken.

use crate::rules;

rules! {
    /// The coordination core's rules. Each is a clause of `specs/coordination.md`, and has a flaw that breaks
    /// it.
    pub struct Rules {
        /// Whether a server tracks sessions that it learns of while catching up (`coordination/session/3`).
        synchronised_session: SynchronisedSession = SynchronisedSession::Tracked,
        /// What a session may still do once its close has been proposed (`coordination/session/5`).
        closing_session: ClosingSession = ClosingSession::Refused,
    }
}

/// How a server treats sessions that it learns of while catching up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SynchronisedSession {
    /// They are tracked like any other.
    Tracked,
    /// Only their nodes are kept, so such a session never expires.
    Forgotten,
}

/// How requests from a closing session are treated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ClosingSession {
    /// They are rejected.
    Refused,
    /// They are accepted until the close is committed, so the nodes that they create are left behind.
    Served,
}
