//! Waits until the servers of an ensemble serve.

use std::time::Instant;

use highwater_conformance_suite::scenario::Role;
use highwater_conformance_suite::targets::Fault;
use tokio::runtime::Runtime;

use super::server::Server;
use super::{LOOK, addresses};
use crate::nodes::Nodes;

/// How many times to depose the leader to get the last server to lead.
const ATTEMPTS: usize = 9;

/// Waits until all servers serve and the last one leads. Any other leader is restarted until then, since
/// among servers with the same history the last one wins.
pub(super) fn serve(runtime: &Runtime, nodes: &mut Nodes) -> Result<(), Fault> {
    if !nodes.file().has_srvr() {
        return wait_for_sessions(runtime, nodes);
    }
    let last = nodes.places().keys().next_back().copied().unwrap_or(1);
    for _ in 0..ATTEMPTS {
        let leader = wait_for_leader(runtime, nodes)?;
        if leader == last {
            return Ok(());
        }
        // In an epoch without transactions, ZooKeeper 3.4 gives its followers different zxids, and the last
        // one may lose forever. Opening a session is a transaction. If that fails, the next attempt tries
        // again.
        let mut session = addresses(nodes).pop_last().map(|(_, address)| Server::new(address));
        session.iter_mut().for_each(|server| drop(runtime.block_on(server.znode("", "/"))));
        nodes.kill(leader)?;
        wait_for_leader(runtime, nodes)?;
        nodes.start(leader)?;
    }
    Err(Fault::Broken(format!("n{last} does not become the leader, although it is the last server")))
}

/// Waits until all running servers serve.
pub(crate) fn wait_for_service(runtime: &Runtime, nodes: &mut Nodes) -> Result<(), Fault> {
    match nodes.file().has_srvr() {
        true => wait_for_leader(runtime, nodes).map(drop),
        false => wait_for_sessions(runtime, nodes),
    }
}

/// The first running server that opens no session.
fn without_sessions(runtime: &Runtime, nodes: &Nodes) -> Option<i32> {
    let all = addresses(nodes).into_iter().map(|(node, address)| (i32::from(node.0), Server::new(address)));
    all.filter(|(id, _)| nodes.is_awake(*id))
        .find_map(|(id, server)| (!runtime.block_on(server.opens_sessions())).then_some(id))
}

fn wait_for_sessions(runtime: &Runtime, nodes: &mut Nodes) -> Result<(), Fault> {
    let deadline = Instant::now() + nodes.ready_timeout();
    loop {
        nodes.check()?;
        match without_sessions(runtime, nodes) {
            None => return Ok(()),
            Some(id) if Instant::now() >= deadline => {
                return Err(nodes.never_ready(id, "it opens no session"));
            }
            Some(_) => std::thread::sleep(LOOK),
        }
    }
}

/// Waits until `srvr` shows that all running servers serve, and returns the leader.
fn wait_for_leader(runtime: &Runtime, nodes: &mut Nodes) -> Result<i32, Fault> {
    let deadline = Instant::now() + nodes.ready_timeout();
    loop {
        nodes.check()?;
        let (mut leaders, mut missing, mut has_responded) = (Vec::new(), Vec::new(), false);
        for (node, address) in addresses(nodes) {
            let id = i32::from(node.0);
            if !nodes.is_awake(id) {
                continue;
            }
            let view = runtime.block_on(Server::new(address).view())?;
            has_responded |= view.is_some();
            match view.map(|view| view.role) {
                Some(Role::Leader) => leaders.push(id),
                Some(Role::Follower) => {}
                Some(Role::Observer) if nodes.non_voters().contains(&id) => {}
                _ => missing.push(id),
            }
        }
        let (id, why) = match (leaders.as_slice(), missing.first()) {
            ([leader], None) => return Ok(*leader),
            (_, Some(id)) => (*id, "its response to srvr shows neither `Mode: leader` nor `Mode: follower`"),
            ([.., id], None) => {
                (*id, "it leads, and so does another server. Give each the list of all servers")
            }
            ([], None) => {
                (nodes.places().into_keys().next().unwrap_or(1), "no response to srvr shows `Mode: leader`")
            }
        };
        if Instant::now() >= deadline {
            // The workload reports an observer that cannot join a working quorum (clients/recovery/7).
            return match leaders[..] {
                [leader] if missing.iter().all(|id| nodes.non_voters().contains(id)) => Ok(leader),
                [] if missing.len() == nodes.places().len()
                    && (!has_responded || without_sessions(runtime, nodes).is_none()) =>
                {
                    let advice = format!("If it has no srvr, add `srvr = false` to {}", nodes.file().origin);
                    Err(nodes.never_ready(id, &format!("{why}. {advice}")))
                }
                _ => Err(nodes.never_ready(id, why)),
            };
        }
        std::thread::sleep(LOOK);
    }
}
