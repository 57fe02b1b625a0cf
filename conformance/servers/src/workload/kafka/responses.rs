//! Reports responses that a client cannot use, whatever has happened in the cluster. A retry would hide them, as if they were lost.

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_client::Connection;
use highwater_conformance_history::operation::Node;

use super::Shared;
use super::client::Failure;
use crate::wire::VALID_RESPONSES;
use crate::workload::Requirement;
use crate::workload::recorder::lock;

pub(super) const SAME_PARTITIONS: Requirement =
    ("clients/protocol/2", "one entry for each partition of the request, and none for another");

/// The kinds of response that a cluster has been reported for.
pub(super) type Reported = BTreeSet<(&'static str, String)>;

/// A client and the node that it asks.
#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) shared: Arc<Shared>,
    pub(super) client: String,
    pub(super) node: Node,
}

impl Exchange {
    /// Reports the first response of each kind. The client goes on as if it was lost.
    pub(super) fn reject(&self, requirement: Requirement, kind: &str, found: String) -> Failure {
        let Self { shared, client, node } = self;
        if lock(&shared.invalid).insert((requirement.0, kind.to_owned())) {
            shared.context.statuses.violate(requirement, format!("n{node} sent {client} {found}"));
        }
        Failure::NoResponse(found)
    }
}

/// A client's connection. It is also checked when it is dropped, since a response to no request fails no request.
#[derive(Debug)]
pub(super) struct Checked {
    pub(super) connection: Connection,
    pub(super) exchange: Exchange,
}

impl Checked {
    pub(super) fn check(&self) {
        if let Some(found) = self.connection.invalid_response() {
            let kind = found.replace(|c: char| c.is_ascii_digit(), "");
            self.exchange.reject(VALID_RESPONSES, &kind, found.to_owned());
        }
    }
}

impl Drop for Checked {
    fn drop(&mut self) {
        self.check();
    }
}
