//! When each client last succeeded, and what has kept it from succeeding since.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use highwater_conformance_history::Anomaly;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::Requirement;
use super::left_out::{LeftOut, RECORDED, Reason, SCRIPT, SEQUENCE};
use super::recorder::lock;
use super::scripts::ScriptFailure;
use super::transcript::Transcript;

/// A violation that the history does not show.
#[derive(Debug, Clone)]
pub(super) struct Violated {
    pub(super) requirement: Requirement,
    pub(super) found: String,
    pub(super) time: std::time::Instant,
    pub(super) script: Option<ScriptFailure>,
    pub(super) transcript: Transcript,
}

#[derive(Debug, Default)]
struct Status {
    succeeded: Option<Instant>,
    error: Option<String>,
}

#[derive(Debug, Default)]
struct Shared {
    clients: BTreeMap<String, Status>,
    /// The clients that have ever succeeded, also those that have ended.
    served: BTreeSet<String>,
    notes: BTreeSet<String>,
    left_out: LeftOut,
    warnings: Vec<Anomaly>,
    violated: Vec<Violated>,
    played_peers: Transcript,
    panic: Option<String>,
    has_read_errors: bool,
}

/// Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Statuses(Arc<Mutex<Shared>>);

impl Statuses {
    /// Starts a client. Until it ends, it must succeed again after the faults.
    pub(super) fn spawn(&self, client: &str, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        lock(&self.0).clients.insert(client.to_owned(), Status::default());
        let (task, shared, client) = (highwater_net::spawn(task), Arc::clone(&self.0), client.to_owned());
        let handle = task.abort_handle();
        tokio::spawn(async move {
            let panic = task.await.err().filter(tokio::task::JoinError::is_panic);
            let mut shared = lock(&shared);
            shared.clients.remove(&client);
            shared.panic = shared
                .panic
                .take()
                .or(panic.map(|panic| format!("the suite's client {client} failed: {panic}")));
        });
        handle
    }

    /// Lets a client be idle or fail for any time.
    pub(super) fn exempt(&self, client: &str) {
        lock(&self.0).clients.remove(client);
    }

    /// Like [`Self::exempt`], and no later step relies on what the client does.
    pub(super) fn give_up(&self, client: &str) {
        self.exempt(client);
        lock(&self.0).served.remove(client);
    }

    pub(super) fn succeeded(&self, client: &str) {
        let mut shared = lock(&self.0);
        let Some(status) = shared.clients.get_mut(client) else { return };
        if std::mem::replace(status, Status { succeeded: Some(Instant::now()), error: None })
            .succeeded
            .is_none()
        {
            shared.served.insert(client.to_owned());
        }
    }

    pub(super) fn was_served(&self, client: &str) -> bool {
        lock(&self.0).served.contains(client)
    }

    /// Whether a client's last attempt failed.
    pub(super) fn is_failing(&self, client: &str) -> bool {
        lock(&self.0).clients.get(client).is_none_or(|status| status.error.is_some())
    }

    pub(super) fn failed(&self, client: &str, error: String) {
        if let Some(status) = lock(&self.0).clients.get_mut(client) {
            status.error = Some(error);
        }
    }

    /// While a node's reads fail, a broker may have no better error for a client than `UNKNOWN_SERVER_ERROR`.
    pub(super) fn set_read_errors(&self, are_on: bool) {
        lock(&self.0).has_read_errors = are_on;
    }

    pub(super) fn has_read_errors(&self) -> bool {
        lock(&self.0).has_read_errors
    }

    /// Notes something that the workload does without, such as `groups: the broker has no JoinGroup`.
    pub(super) fn leave_out(&self, what: String) {
        self.note(format!("left out: {what}"));
    }

    pub(super) fn leave_out_rest(&self, violated: &str) {
        self.leave_out(format!("the rest of a cluster's checks, after it violated {violated}"));
    }

    /// See [`LeftOut::record`].
    pub(super) fn record_script(&self, script: &str, reason: Option<Reason>) {
        lock(&self.0).left_out.record(SCRIPT, script, reason);
    }

    /// The same for a sequence of faults.
    pub(super) fn record_sequence(&self, sequence: &str, reason: Option<Reason>) {
        lock(&self.0).left_out.record(SEQUENCE, sequence, reason);
    }

    /// The same for a recorded sequence, which counts as played only once it has passed.
    pub(super) fn record_replay(&self, sequence: &str, reason: Option<Reason>) {
        lock(&self.0).left_out.record(RECORDED, sequence, reason);
    }

    pub(super) fn has_replayed(&self, sequence: &str) -> bool {
        lock(&self.0).left_out.has_played(RECORDED, sequence)
    }

    pub(super) fn left_out(&self) -> LeftOut {
        lock(&self.0).left_out.clone()
    }

    /// Adds a line to the report.
    pub(super) fn note(&self, line: String) {
        lock(&self.0).notes.insert(line);
    }

    pub(super) fn notes(&self) -> BTreeSet<String> {
        lock(&self.0).notes.clone()
    }

    /// Notes an anomaly that the history does not show, and that Kafka has too.
    pub(super) fn warn(&self, clause: &'static str, found: String) {
        let mut anomaly = Anomaly::default();
        (anomaly.clause, anomaly.found) = (clause, found);
        lock(&self.0).warnings.push(anomaly);
    }

    pub(super) fn warnings(&self) -> Vec<Anomaly> {
        lock(&self.0).warnings.clone()
    }

    /// Notes a violation that the history does not show, and after which the round goes on.
    pub(super) fn violate(&self, requirement: Requirement, found: String) {
        self.violate_after(Transcript::default(), requirement, found);
    }

    /// The same, with the messages that led to it.
    pub(super) fn violate_after(&self, transcript: Transcript, requirement: Requirement, found: String) {
        let time = highwater_net::event_time();
        lock(&self.0).violated.push(Violated { requirement, found, time, script: None, transcript });
    }

    /// Where played peers keep their last messages.
    pub(super) fn played_peers(&self) -> Transcript {
        lock(&self.0).played_peers.clone()
    }

    /// Notes the failure of a script, whose attempt ended at this time.
    pub(super) fn fail_script(
        &self,
        requirement: Requirement,
        failure: ScriptFailure,
        transcript: Transcript,
        time: std::time::Instant,
    ) {
        let found = failure.to_string();
        lock(&self.0).violated.push(Violated { requirement, found, time, script: Some(failure), transcript });
    }

    pub(super) fn violated(&self) -> Vec<Violated> {
        lock(&self.0).violated.clone()
    }

    pub(super) fn panic(&self) -> Option<String> {
        lock(&self.0).panic.clone()
    }

    /// Describes each client that has succeeded before this time, but not since.
    pub(super) fn stalled_since(&self, time: Instant) -> BTreeMap<String, String> {
        self.describe(|succeeded| succeeded.is_some_and(|last| last < time))
    }

    /// The first of [`Self::stalled_since`] among some clients.
    pub(super) fn stalled_among(&self, clients: &[String], time: Instant) -> Option<String> {
        self.stalled_since(time).into_iter().find(|(client, _)| clients.contains(client)).map(|it| it.1)
    }

    /// Describes each client that has never succeeded.
    pub(super) fn never_served(&self) -> BTreeMap<String, String> {
        self.describe(|succeeded| succeeded.is_none())
    }

    fn describe(&self, is_so: impl Fn(Option<Instant>) -> bool) -> BTreeMap<String, String> {
        let shared = lock(&self.0);
        let chosen = shared.clients.iter().filter(|(_, status)| is_so(status.succeeded));
        BTreeMap::from_iter(chosen.map(|(client, status)| {
            (client.clone(), format!("{client}: {}", status.error.as_deref().unwrap_or("no response")))
        }))
    }
}
