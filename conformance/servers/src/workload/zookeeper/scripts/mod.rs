//! The [scripts](crate::workload::scripts) of ZooKeeper's protocol. Each has a top-level znode to itself.

mod acls;
mod client;
mod connections;
mod credentials;
mod enforcement;
mod events;
mod expiry;
mod model;
mod moves;
mod pipelines;
mod refusals;
mod sessions;
mod snapshots;
mod stability;
mod sweeps;
mod throttling;
mod traffic;
mod watch_tables;
mod watches;
mod words;
mod znodes;

use std::time::Duration;

use highwater_conformance_history::zookeeper::Op;

use super::ZooKeeper;
use crate::workload::scripts::{self, Attempt, Scripted, Table, table};
use crate::workload::{Context, Nemesis, Requirement, Stop};
use client::Script;
pub(super) use client::{check, create_as, creation, delete, multi, set, set_acl};

/// Earlier releases lack some requests, and check fewer ACLs.
pub(super) const CURRENT: (u32, u32) = (3, 9);

pub(super) const ZNODES: Requirement =
    ("clients/responses/6", "that requests about znodes get ZooKeeper's responses");
const ACLS: Requirement = ("clients/responses/7", "that ACLs allow and deny what they do in ZooKeeper");
pub(super) const SESSIONS: Requirement =
    ("clients/responses/8", "that sessions, connections and their watches behave as in ZooKeeper");

/// For servers that require a digest identity.
pub(super) const ENFORCEMENT_SCRIPTS: Table<Script> = table! {
    ACLS => enforcement::{required_identity};
};

impl Scripted for ZooKeeper {
    type Script = Script;

    const SCRIPTS: Table<Script> = table! {
        ZNODES => znodes::{paths, modes, multis, large_znodes, containers, deleted_containers, stored_fields};
        ZNODES => znodes::{built_in_znodes, multi_results};
        ZNODES => words::{monitored_counts};
        ZNODES => sweeps::{due_together};
        ZNODES => refusals::{odd_requests, error_precedence};
        ZNODES => pipelines::{refilled_container, doomed_container};
        ZNODES => snapshots::{fuzzy_snapshot};
        ZNODES => model::{random_pipelines};
        ACLS => acls::{invalid_acls, permissions, identities, addresses, denials, shared_acls};
        ACLS => credentials::{odd_credentials, odd_ids, long_identity};
        SESSIONS => moves::{moved_sessions};
        SESSIONS => refusals::{refused_handshakes, longest_frame};
        SESSIONS => sessions::{handshakes, handshake_fields, invalid_frames, ephemerals};
        SESSIONS => watches::{watch_modes, restored_watches, guarded_watches, shared_watches};
        SESSIONS => watch_tables::{watch_combinations, missed_changes, split_watches, root_watches};
        SESSIONS => pipelines::{long_pipeline, pipelined_errors, closing_sessions, pipelined_syncs};
        SESSIONS => pipelines::{busy_follower, pipelined_close};
        SESSIONS => events::{ordered_events, pipelined_watches};
        SESSIONS => connections::{silent_connections, eager_requests, last_responses};
        SESSIONS => connections::{unfinished_handshakes, slow_handshake, abandoned_connection};
        SESSIONS => throttling::{unread_responses, unread_events, crowded_pipelines};
        SESSIONS => expiry::{timeouts_at_leader, timeouts_at_learner, inherited_sessions, punctual_expiry};
        SESSIONS => expiry::{last_request};
        SESSIONS => words::{listed_sessions};
        SESSIONS => traffic::{counted_packets, reset_counts};
        SESSIONS => words::{reported_settings, trace_mask};
        SESSIONS => stability::{steady_servers};
    };

    const SNAPSHOT_SCRIPT: &str = "long-pipeline";

    /// By default ZooKeeper looks for empty containers once a minute.
    const PATIENCE: Duration = Duration::from_secs(90);

    fn context(&self) -> &Context<Op> {
        &self.context
    }

    fn script(&self, name: &str, attempt: Attempt) -> Script {
        Script {
            context: self.context.clone(),
            root: format!("/{name}"),
            has_ttl: self.requests.layout.has_ttl,
            source: None,
            rng: self.requests.rng.clone(),
            attempt,
        }
    }
}

pub(super) async fn run(workload: &mut ZooKeeper, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    if workload.requests.layout.release < CURRENT {
        workload
            .context
            .statuses
            .leave_out("scripts, since the servers do not report 3.9 or later".to_owned());
        return Ok(());
    }
    scripts::run(workload, nemesis).await
}
