//! Checks for runs without faults: no leader is replaced, and each response comes as soon as message delays allow.
//!
//! Every timeout in such a world is several times longer than that, so a missed wake-up shows as a late
//! response. Safety checks cannot see this: a cluster that elects a new leader every second loses nothing.

use highwater_core::Epoch;
use highwater_core::batch;
use highwater_node::message::ClientResponse;

use super::client::ClientGoal;
use super::{Part, World};
use crate::Invariant;
use crate::ledger::METADATA;
use crate::violation::Check;

/// For this long after the cluster forms, a follower may still be backing off because its first fetch came before its leader knew that it leads.
const RESTS_US: u64 = 200_000;

/// The leader epoch and partition epoch of a log.
type Epochs = (Epoch, i32);

impl World {
    /// How long a response may take, if a limit applies now.
    fn response_timeout_us(&self) -> Option<u64> {
        self.scenario.shape.limits.answer_us.filter(|_| self.part == Part::Faults)
    }

    /// Checks the latency of a response to a request sent at `since_us`.
    pub(super) fn expect_prompt(
        &self,
        client: u32,
        mut since_us: u64,
        wants: &ClientGoal,
        response: &ClientResponse,
    ) -> Check {
        let Some(response_timeout_us) = self.response_timeout_us() else { return Ok(()) };
        if since_us < self.faults_from_us + RESTS_US {
            return Ok(());
        }
        match (wants, response) {
            (ClientGoal::Records { log, from }, ClientResponse::Fetch(answers)) => {
                if let Some(error) = answers.iter().find_map(|answer| answer.answer.error) {
                    return refused(client, &format!("records of {}", self.ledger.name(*log)), &error);
                }
                let headers = answers.iter().flat_map(|answer| batch::batches(&answer.records).flatten());
                let mut new =
                    headers.map(|batch| *batch.header()).filter(|header| header.end_offset() > *from);
                // A fetch for records that do not exist yet may take its full wait.
                let Some(first) = new.next() else { return Ok(()) };
                since_us = since_us.max(u64::try_from(first.base_timestamp).unwrap_or(0) * 1_000);
            }
            (ClientGoal::Append { log, .. }, ClientResponse::Produce(answers)) => {
                if let Some(refusal) = answers.iter().find_map(|(_, result)| result.as_ref().err()) {
                    let wanted = format!("to append to {}", self.ledger.name(*log));
                    return refused(client, &wanted, &refusal.error);
                }
            }
            (_, ClientResponse::Controller(None)) => {
                return refused(client, "a response from the controller", &"no controller could be reached");
            }
            _ => {}
        }
        let took_us = self.lab.now.0 - since_us;
        if took_us > response_timeout_us { late(client, took_us, response_timeout_us) } else { Ok(()) }
    }

    /// A client's request timed out.
    pub(super) fn check_request_timeout(&self, client: u32) -> Check {
        let waited_us = self.scenario.shape.timing.client_timeout * 1_000;
        self.response_timeout_us()
            .map_or(Ok(()), |response_timeout_us| late(client, waited_us, response_timeout_us))
    }

    /// The current epochs of all logs.
    pub(super) fn epochs(&self) -> Vec<Epochs> {
        let quorum = self.ledger.presumed_leaders(METADATA).next().map_or(-1, |(_, leader)| leader.epoch);
        let partitions = self.ledger.logs.iter().skip(METADATA + 1);
        let states = partitions.map(|log| {
            log.state.as_ref().map_or((-1, -1), |state| (state.leader_epoch, state.partition_epoch))
        });
        std::iter::once((quorum, 0)).chain(states).collect()
    }

    /// Runs at the end of the fault phase.
    pub(super) fn check_fault_free_run(&self) -> Check {
        if self.response_timeout_us().is_none() {
            return Ok(());
        }
        let mut epochs = self.formed_with.iter().zip(self.epochs()).enumerate();
        let Some((log, (&then, now))) = epochs.find(|(_, (then, now))| *then != now) else { return Ok(()) };
        let text =
            |(leader, partition): Epochs| format!("leader epoch {leader} and partition epoch {partition}");
        let found = format!("{} in {}, with no fault active", self.ledger.name(log), text(now));
        Invariant::Calm.fails(found, text(then))
    }
}

fn late(client: u32, took_us: u64, response_timeout_us: u64) -> Check {
    let found =
        format!("client {client} without a response for {} ms, with no fault active", took_us / 1_000);
    Invariant::Calm.fails(found, format!("one within {} ms", response_timeout_us / 1_000))
}

fn refused(client: u32, wanted: &str, error: &dyn std::fmt::Debug) -> Check {
    let found = format!("client {client}, which wants {wanted}, is rejected with no fault active: {error:?}");
    Invariant::Calm.fails(found, "success")
}
