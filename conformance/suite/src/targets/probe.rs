//! Probes: crafted requests sent to a node in the name of another node or a client, to check the response.
//!
//! Probes are the only way to test rules that no correct node ever triggers, such as how a leader answers a
//! request from an older epoch, or how a voter answers a candidate that contradicts itself.
//!
//! A node takes a probe at face value. A follower fetch tells the leader that follower's log end, true or
//! not, and a granted vote is really cast. So a scenario should use requests that are refused or carry no new
//! information, unless it intends the effect.
//!
//! # Not here
//! Responses: a node decides when to request them, so they can be crafted only where messages can be held
//! back ([`Forgeries`]). Requests that cannot be decoded.

use super::Fault;
pub use crate::scenario::{Edge, ProbeParameter, ProbeRequest, ProbeResponse};
use crate::scenario::{Member, Value};

// The former names.
#[doc(hidden)]
pub use {ProbeParameter as Landmark, ProbeRequest as Question, ProbeResponse as Answer};

/// Crafted requests.
pub trait Probes {
    /// Sends a request to a node once and returns its response. Fails with [`Fault::InDoubt`] if there is
    /// none.
    fn ask(&mut self, node: Member, question: &ProbeRequest) -> Result<ProbeResponse, Fault>;

    /// Looks up a landmark of a topic, or of the quorum's log, on a node. Returns `None` if it does not
    /// exist, or not yet.
    fn landmark(
        &mut self,
        node: Member,
        topic: Option<&str>,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, Fault>;
}

/// Forged responses.
pub trait Forgeries {
    /// Answers a quorum follower's in-flight fetch, given by message id, in the name of its receiver, which
    /// never sees it. The response has the fetch's epoch and is delivered. It carries `records` from the
    /// fetch offset on, each in its own batch with the given epoch.
    fn forge(&mut self, fetch: u64, records: &[(Value, u64)]) -> Result<(), Fault>;
}
