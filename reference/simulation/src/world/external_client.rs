//! Requests from outside the world; see [`Stage`](crate::stage::Stage).

use std::collections::BTreeMap;

use highwater_core::NodeId;
use highwater_core::partition::Acks;
use highwater_node::message::{ClientRequest, ClientResponse, PeerRequest, PeerResponse};
use rustc_hash::FxHashMap;

use super::World;
use super::event::Event;
use crate::Violation;
use crate::invariant;
use crate::ledger::LogIndex;
use crate::violation::Check;

/// The client id of requests from outside.
pub(super) const EXTERNAL_CLIENT: u32 = u32::MAX;
/// How long a response may still be in flight after its node has ended.
const LAST_WORDS_US: u64 = 50_000;

/// The client for requests from outside. It may have any number in flight.
#[derive(Debug, Default)]
pub(super) struct ExternalClient {
    number: u64,
    /// The logs of its fetches and of its produce requests with `acks=all`, whose responses are checked.
    checked: FxHashMap<u64, LogIndex>,
    pub(super) answers: BTreeMap<u64, ClientResponse>,
    /// Responses to probes.
    pub(super) replies: BTreeMap<u64, PeerResponse>,
}

impl World {
    /// Sends a request to a running node, and waits up to `within_us`. Returns `None` on a timeout, or if the node ends.
    pub(crate) fn send_external_request(
        &mut self,
        node: usize,
        request: ClientRequest,
        within_us: u64,
    ) -> Result<Option<ClientResponse>, Violation> {
        let partition = match &request {
            ClientRequest::Produce(it) if it.acks == Acks::All => it.partitions.first().map(|(it, _)| *it),
            ClientRequest::Fetch(fetch) => fetch.partitions.first().map(|it| it.partition),
            _ => None,
        };
        self.external_client.number += 1;
        let (number, life, until) =
            (self.external_client.number, self.lab.incarnation(node), self.lab.after(within_us));
        self.external_client
            .checked
            .extend(partition.map(|partition| (number, self.ledger.partition(partition))));
        self.send_client(
            EXTERNAL_CLIENT,
            number,
            Event::Requested { to: node, client: EXTERNAL_CLIENT, number, request: request.into() },
        );
        let is_answered = move |world: &World| world.external_client.answers.contains_key(&number);
        self.wait(within_us, |world| is_answered(world) || !world.lab.lives(node, life))?;
        self.wait(LAST_WORDS_US.min(until.0 - self.lab.now.0), is_answered)?;
        Ok(self.external_client.answers.remove(&number))
    }

    /// Sends a request that poses as one from another node, and waits up to `within_us`.
    pub(crate) fn ask_as_peer(
        &mut self,
        node: usize,
        from: NodeId,
        request: PeerRequest,
        within_us: u64,
    ) -> Result<Option<PeerResponse>, Violation> {
        self.external_client.number += 1;
        let (number, life) = (self.external_client.number, self.lab.incarnation(node));
        self.send_client(
            EXTERNAL_CLIENT,
            number,
            Event::Probed { to: node, from, number, request: request.into() },
        );
        self.wait(within_us, |world| {
            world.external_client.replies.contains_key(&number) || !world.lab.lives(node, life)
        })?;
        Ok(self.external_client.replies.remove(&number))
    }

    /// Checks a response to the external client when it is sent, even if the external client no longer waits.
    pub(super) fn check_external_response(
        &mut self,
        node: usize,
        number: u64,
        response: &ClientResponse,
    ) -> Check {
        match (self.external_client.checked.remove(&number), response) {
            (Some(log), ClientResponse::Produce(answers)) => {
                let mut produced = answers.iter().filter_map(|(_, result)| result.as_ref().ok());
                produced.try_for_each(|it| invariant::acknowledged(&mut self.ledger, node, log, it.base))
            }
            (Some(log), ClientResponse::Fetch(answers)) => self.gives(node, log, answers),
            _ => Ok(()),
        }
    }
}
