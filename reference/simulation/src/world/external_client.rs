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
pub(super) const GUEST: u32 = u32::MAX;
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
    pub(crate) fn ask_as_guest(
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
        self.guest.number += 1;
        let (number, life, until) =
            (self.guest.number, self.lab.incarnation(node), self.lab.after(within_us));
        self.guest.checked.extend(partition.map(|partition| (number, self.ledger.partition(partition))));
        self.send_client(
            GUEST,
            number,
            Event::Requested { to: node, client: GUEST, number, request: request.into() },
        );
        let is_answered = move |world: &World| world.guest.answers.contains_key(&number);
        self.wait(within_us, |world| is_answered(world) || !world.lab.lives(node, life))?;
        self.wait(LAST_WORDS_US.min(until.0 - self.lab.now.0), is_answered)?;
        Ok(self.guest.answers.remove(&number))
    }

    /// Sends a request that poses as one from another node, and waits up to `within_us`.
    pub(crate) fn ask_as_peer(
        &mut self,
        node: usize,
        from: NodeId,
        request: PeerRequest,
        within_us: u64,
    ) -> Result<Option<PeerResponse>, Violation> {
        self.guest.number += 1;
        let (number, life) = (self.guest.number, self.lab.incarnation(node));
        self.send_client(GUEST, number, Event::Probed { to: node, from, number, request: request.into() });
        self.wait(within_us, |world| {
            world.guest.replies.contains_key(&number) || !world.lab.lives(node, life)
        })?;
        Ok(self.guest.replies.remove(&number))
    }

    /// Checks a response to the guest when it is sent, even if the guest no longer waits.
    pub(super) fn answering_guest(&mut self, node: usize, number: u64, response: &ClientResponse) -> Check {
        match (self.guest.checked.remove(&number), response) {
            (Some(log), ClientResponse::Produce(answers)) => {
                let mut produced = answers.iter().filter_map(|(_, result)| result.as_ref().ok());
                produced.try_for_each(|it| invariant::acknowledged(&mut self.ledger, node, log, it.base))
            }
            (Some(log), ClientResponse::Fetch(answers)) => self.gives(node, log, answers),
            _ => Ok(()),
        }
    }
}
