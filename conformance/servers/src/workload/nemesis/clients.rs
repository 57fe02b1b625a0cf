//! Waits for the clients to be served. A broken feature that the user has accepted must not hide what the other clients would find.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_conformance_history::operation::Protocol;
use tokio::time::Instant;

use super::Nemesis;
use crate::workload::{KEEPS_RUNNING, NEVER_SERVED, RECOVERS, Requirement, SERVES, Stop};

const SERVED_AGAIN: &str = "all clients to be served again";

impl<T: Protocol> Nemesis<'_, T> {
    /// Waits for the clients that have never succeeded, in a healthy cluster. The round goes on without those that still do not.
    pub(in crate::workload) async fn await_first_service(&mut self) -> Result<(), Stop> {
        let statuses = self.context.statuses.clone();
        let served = async || statuses.never_served().into_values().next().map_or(Ok(()), Err);
        match self.require(SERVES, "all clients to be served", served).await {
            Err(Stop::Violated(SERVES, _)) => {}
            result => return result,
        }
        let unserved = statuses.never_served();
        let all = unserved.values().map(|client| format!("{NEVER_SERVED}. {client}"));
        let (accepted, new): (Vec<_>, _) = all.partition(|found| self.observer.accepts(SERVES.0, found));
        new.into_iter().take(1).chain(accepted).for_each(|found| statuses.violate(SERVES, found));
        self.give_up(unserved, SERVES);
        Ok(())
    }

    /// Waits until each client has been served since this time. Those whose waits in vain are accepted are not waited for again.
    /// Returns how long such a wait took.
    pub(in crate::workload) async fn await_service_since(
        &mut self,
        since: Instant,
    ) -> Result<Duration, Stop> {
        let (statuses, began) = (self.context.statuses.clone(), Instant::now());
        let served = async || statuses.stalled_since(since).into_values().next().map_or(Ok(()), Err);
        match self.until(SERVED_AGAIN, served).await {
            Err(Stop::Violated(RECOVERS, found)) if self.observer.accepts(RECOVERS.0, &found) => {
                statuses.violate(RECOVERS, found)
            }
            result => return result.map(|()| Duration::ZERO),
        }
        let stalled = statuses.stalled_since(since);
        let mut all = stalled.values().map(|client| format!("waited in vain for {SERVED_AGAIN}: {client}"));
        if let Some(found) = all.find(|found| !self.observer.accepts(RECOVERS.0, found)) {
            return Err(Stop::Violated(RECOVERS, found));
        }
        self.give_up(stalled, RECOVERS);
        Ok(began.elapsed())
    }

    fn give_up(&self, clients: BTreeMap<String, String>, (clause, _): Requirement) {
        let (statuses, names) = (&self.context.statuses, Vec::from_iter(clients.into_keys()));
        names.iter().for_each(|client| statuses.give_up(client));
        if !names.is_empty() {
            statuses.leave_out(format!("further waits for the clients {}, after {clause}", names.join(", ")));
        }
    }

    /// Goes on after a step whose failure the user accepts. The step must have left no fault in effect.
    pub(in crate::workload) fn unless_accepted(
        &self,
        step: &str,
        result: Result<(), Stop>,
    ) -> Result<(), Stop> {
        match result {
            Err(Stop::Violated(requirement @ (clause, _), found))
                if requirement != KEEPS_RUNNING && self.observer.accepts(clause, &found) =>
            {
                self.context.statuses.violate(requirement, found);
                self.context.statuses.leave_out(format!("the rest of {step}, after it violated {clause}"));
                Ok(())
            }
            result => result,
        }
    }
}
