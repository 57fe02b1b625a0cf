//! Observes every step of the reference's brokers, for the checks of `specs/isr.md`.
//!
//! The simulation's invariants fire only once damage is done. These checks catch the step that could cause it.
//! They need each message and the state around it, so they apply only to the simulated reference.
//! `specs/search/clusters.md` lists them.

mod answers;
mod replica;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_core::controller::Image;
use highwater_core::partition::PartitionFetched;
use highwater_core::{NodeId, Offset, Token};
use highwater_node::message::{Input, Output, PeerRequest, PeerResponse, TopicPartition};
use highwater_simulation::stage::{Moment, Monitor, Snapshot};

use crate::checks::isr::metadata::state_of;
use answers::PendingRequest;
use highwater_conformance_suite::checks::Violation;
use highwater_conformance_suite::explore::cluster::class::{Class, Content};
use replica::Replica;

type Check = Result<(), Violation>;

/// The monitor of one cluster.
#[derive(Default)]
pub(super) struct Watch {
    /// The first rule that was broken.
    pub(super) finding: Option<String>,
    /// The transition classes seen since they were last taken.
    pub(super) classes: BTreeSet<Class>,
    replicas: Vec<Replica>,
    /// Pending requests to brokers.
    pending: Vec<(NodeId, Token, PendingRequest)>,
    /// The most recent fetch responses, each with the step in which it arrived.
    fetched: Vec<(u64, TopicPartition, PartitionFetched)>,
    /// The highest offset before which a leader was validly asked to delete.
    deletable: BTreeMap<TopicPartition, Offset>,
}

impl Watch {
    fn note(&mut self, check: Check) {
        if let Err(violation) = check {
            self.finding.get_or_insert_with(|| violation.to_string());
        }
    }

    fn place(&self, node: NodeId, id: TopicPartition) -> Option<usize> {
        self.replicas.iter().position(|replica| replica.node == node && replica.id == id)
    }

    /// The replica on a running node, unless the node knows that the topic is deleted.
    fn replica(&self, at: &Moment<'_>, id: TopicPartition) -> Option<&Replica> {
        state_of(at.node.image(), id)?;
        Some(&self.replicas[self.place(at.node.id(), id)?]).filter(|replica| replica.runs)
    }

    fn note_fetched(&mut self, at: &Moment<'_>, id: TopicPartition, answer: &PartitionFetched) {
        self.fetched.push((at.step, id, answer.clone()));
        let Some(replica) = self.replica(at, id) else { return };
        let content = match (answer.error, answer.diverging) {
            (Some(_), _) => Content::Error,
            (None, Some(_)) => Content::Divergence,
            (None, None) if answer.records.is_empty() => Content::Nothing,
            (None, None) => Content::Records,
        };
        self.classes.insert(Class::Answer {
            role: replica.role(at),
            epoch: answer.leader_epoch.cmp(&replica.now.state.leader_epoch),
            content,
            high_watermark: answer.high_watermark.cmp(&replica.now.high_watermark),
        });
    }
}

impl Monitor for Watch {
    fn receives(&mut self, at: &Moment<'_>, input: &Input) {
        match input {
            Input::Request { token, from, request: PeerRequest::Fetch(fetch) } => {
                self.follower_asks(at, *token, *from, fetch);
            }
            Input::Request { request: PeerRequest::Controller(request), .. } => {
                self.classify_controller_request(at, request);
            }
            Input::Response { response: PeerResponse::Fetch(Ok(fetched)), .. } => {
                self.fetched.clear();
                for (id, answer, _) in &fetched.answers {
                    self.note_fetched(at, *id, answer);
                }
            }
            Input::Client { token, request } => {
                self.note(self.producers_wait(at));
                self.client_asks(at, *token, request);
            }
            _ => {}
        }
    }

    fn committed(&mut self, _: Duration, _: &Image) {}

    fn changed(&mut self, at: &Moment<'_>, id: TopicPartition, snapshot: Arc<Snapshot>) {
        let Some(place) = self.place(at.node.id(), id) else {
            return self.replicas.push(Replica::new(at, id, snapshot));
        };
        let answer = self.fetched.iter().find(|(step, of, _)| *step == at.step && *of == id);
        let deletable = self.deletable.get(&id).copied().unwrap_or(0);
        let replica = &mut self.replicas[place];
        let check = replica.change(at, snapshot, answer.map(|(.., answer)| answer), deletable);
        replica.classify(at, &mut self.classes);
        self.note(check);
    }

    fn sends(&mut self, at: &Moment<'_>, output: &Output) {
        let check = match output {
            Output::Send { to, request: PeerRequest::Fetch(fetch), .. } => {
                fetch.partitions.iter().try_for_each(|part| match self.replica(at, part.partition) {
                    Some(replica) => replica.fetches(at, *to, fetch.broker_epoch, part),
                    None => Ok(()),
                })
            }
            Output::Reply { token, response: PeerResponse::Fetch(fetched) } => {
                self.follower_is_answered(at, *token, fetched.as_ref().ok())
            }
            Output::Answer { token, response } => self.client_is_answered(at, *token, response),
            _ => return,
        };
        self.note(check);
    }

    fn ended(&mut self, node: NodeId, clean: bool) {
        self.pending.retain(|(at, ..)| *at != node);
        for replica in self.replicas.iter_mut().filter(|replica| replica.node == node) {
            replica.end(clean);
        }
    }
}

/// Removes and returns the pending request that a node is answering.
fn answered<T>(open: &mut Vec<(NodeId, Token, T)>, token: Token) -> Option<T> {
    let place = open.iter().position(|(_, other, _)| *other == token)?;
    Some(open.swap_remove(place).2)
}
