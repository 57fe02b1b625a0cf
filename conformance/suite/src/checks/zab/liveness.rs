//! Progress once faults stop. The player repeats these checks until they pass or its time is up.

use crate::checks::Outcome;
use crate::scenario::{Member, Role};
use crate::{checks, ensure};

const ONE_LEADER: &str = "one leader, named by all servers that reach a majority";

/// The role of a server that reaches a majority.
pub(crate) struct ServerRole {
    pub(crate) node: Member,
    /// `None` if it does not respond.
    pub(crate) role: Option<Role>,
    /// The leader among the servers that were asked before it.
    pub(crate) leader: Option<Member>,
}

fn server_serves(&ServerRole { node, role, leader }: &ServerRole) -> Outcome {
    ensure!(role.is_some(), "{ONE_LEADER}", "{node}, which does not respond");
    match role {
        None | Some(Role::Follower | Role::Observer) => {}
        Some(role) => {
            ensure!(role == Role::Leader, "{ONE_LEADER}", "{node}, which is {}", role.word());
            ensure!(leader.is_none(), "{ONE_LEADER}", "{node}, which leads as another does");
        }
    }
    Ok(())
}

/// The leader among all servers that reach a majority.
pub(crate) struct Leader(pub(crate) Option<Member>);

fn some_server_leads(Leader(leader): &Leader) -> Outcome {
    ensure!(leader.is_some(), "{ONE_LEADER}", "no server that leads");
    Ok(())
}

/// A write that was sent while all servers served.
pub(crate) struct NewWrite<'a> {
    /// The transaction that applied it, if it was acknowledged.
    pub(crate) zxid: Option<u64>,
    /// Its outcome, and the service's own message.
    pub(crate) outcome: &'a dyn std::fmt::Display,
    pub(crate) message: &'a str,
}

fn write_is_acknowledged(&NewWrite { zxid, outcome, message }: &NewWrite<'_>) -> Outcome {
    ensure!(zxid.is_some(), "its acknowledgement", "a new write {outcome}: {message}");
    Ok(())
}

checks! {
    ServerRole: ["zab/liveness/1" => server_serves];
    Leader: ["zab/liveness/1" => some_server_leads];
    NewWrite<'_>: ["zab/liveness/1" => write_is_acknowledged];
}
