//! Scripts that compare what other scripts have left behind, before the first fault and after the restart.
//!
//! They look only at the names of scripts that have passed by then. Those with a difference run again in the next attempt.

mod groups;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use highwater_wire::messages::describe_transactions::response::TransactionState;
use highwater_wire::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use highwater_wire::{ErrorCode, Str};

use super::requests::Request;
use super::script::{LONG_MS, Script};
use crate::workload::scripts::{End, Peer, Stage, Step, eventually, same};
pub(super) use groups::reloaded_groups;
pub(super) use topics::reloaded_topics;

/// A difference counts if it lasts for this many looks. A node that has just started may be behind.
const LOOKS_MAX: usize = 20;

struct Survey {
    owners: Vec<Peer>,
    /// How many looks have begun after the restart.
    looks: usize,
    /// Those of the last look, each with its name.
    differences: Vec<(Str, End)>,
}

impl Survey {
    /// Also returns the transactional ids. A script is left out if one of its transactions may end by itself.
    async fn begin(s: &mut Script) -> Step<(Self, BTreeMap<Str, TransactionState>)> {
        s.await_stage(Stage::Quiet).await?;
        // Even the long timeouts pass on a machine that is slow enough.
        s.attempt.set_deadline(LONG_MS as u64 / 2);
        let mut survey = Self { owners: s.attempt.passed_scripts().await, looks: 0, differences: Vec::new() };
        let mut all = survey.transactions(s, BTreeSet::new()).await?;
        for (id, it) in &all {
            let is_short = it.transaction_state == "Ongoing" && it.transaction_timeout_ms < LONG_MS;
            if is_short || it.transaction_state.starts_with("Prepare") {
                survey.leave_out(id);
            }
        }
        if survey.owners.is_empty() {
            return Err(End::NotDrawn("another script that has passed"));
        }
        all.retain(|id, _| survey.covers(id));
        Ok((survey, all))
    }

    fn covers(&self, name: &str) -> bool {
        self.owners.iter().any(|it| it.owns(name))
    }

    /// Leaves out all names of the script that has this one.
    fn leave_out(&mut self, name: &str) {
        self.owners.retain(|it| !it.owns(name));
    }

    fn same<T: PartialEq + Debug>(&mut self, name: &Str, step: &str, found: T, expected: T) {
        if let Err(End::Wrong { step, found }) = same(step, found, expected) {
            self.differences
                .push((name.clone(), End::Wrong { step, found: format!("{name:.100}: {found}") }));
        }
    }

    /// Waits for the restart. From then on it asks for another look as long as the last one had a difference.
    async fn needs_look(&mut self, s: &mut Script) -> Step<bool> {
        self.looks += 1;
        if self.looks == 1 {
            return s.await_stage(Stage::Restarted).await.map(|()| true);
        }
        let (names, ends): (Vec<_>, Vec<_>) = self.differences.drain(..).unzip();
        let Some(first) = ends.into_iter().next() else { return Ok(false) };
        if self.looks <= LOOKS_MAX {
            return s.attempt.retry(first).await.map(|()| true);
        }
        let suspects = self.owners.iter().filter(|it| names.iter().any(|name| it.owns(name)));
        suspects.for_each(|it| s.attempt.suspect(it));
        Err(first)
    }

    /// Describes these transactional ids and the listed ones.
    async fn transactions(
        &self,
        s: &mut Script,
        mut ids: BTreeSet<Str>,
    ) -> Step<BTreeMap<Str, TransactionState>> {
        for node in s.client.nodes() {
            s.node = Some(node);
            let listed = s.ok("all ids", ListTransactionsRequest::default()).await?.transaction_states;
            ids.extend(listed.into_iter().map(|it| it.transactional_id).filter(|id| self.covers(id)));
        }
        let request = DescribeTransactionsRequest { transactional_ids: ids.iter().cloned().collect() };
        let mut all = ask_coordinators(s, &ids, request, |it| {
            it.transaction_states
                .into_iter()
                .map(|it| (it.transactional_id.clone(), it.error_code, it))
                .collect()
        })
        .await?;
        // An id without an epoch is only in memory.
        all.retain(|_, it| it.error_code == 0 && it.producer_epoch >= 0);
        for it in all.values_mut() {
            it.topics.sort_by_key(|topic| topic.topic.clone());
            it.topics.iter_mut().for_each(|topic| topic.partitions.sort_unstable());
        }
        Ok(all)
    }
}

/// The entries of a response, each with its name and its error code.
type Entries<T> = Vec<(Str, i16, T)>;

/// Sends a request about these names to each node, until each name has exactly one coordinator.
async fn ask_coordinators<R: Request, T>(
    s: &mut Script,
    names: &BTreeSet<Str>,
    request: R,
    entries: fn(R::Response) -> Entries<T>,
) -> Step<BTreeMap<Str, T>> {
    let (mut all, version) = (Vec::new(), s.version.take());
    eventually!(
        s,
        &format!("how many names the coordinators serve in {:?}", R::API_KEY),
        {
            all.clear();
            for node in s.client.nodes().into_iter().filter(|_| !names.is_empty()) {
                (s.node, s.version) = (Some(node), version);
                all.extend(entries(s.whole("many names", request.clone()).await?));
            }
            all.retain(|(_, code, _)| !ErrorCode(*code).is_retriable());
            (all.len(), all.iter().map(|it| &it.0).collect::<BTreeSet<_>>().len())
        },
        (names.len(), names.len())
    );
    Ok(all.into_iter().map(|(name, _, entry)| (name, entry)).collect())
}

/// The same transactional ids exist, with the same descriptions.
pub(super) async fn reloaded_transactions(s: &mut Script) -> Step {
    let (mut survey, before) = Survey::begin(s).await?;
    while survey.needs_look(s).await? {
        let after = survey.transactions(s, before.keys().cloned().collect()).await?;
        for id in before.keys().chain(after.keys()) {
            survey.same(id, "another script's transactional id", after.get(id), before.get(id));
        }
    }
    Ok(())
}
