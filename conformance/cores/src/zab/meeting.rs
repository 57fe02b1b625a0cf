//! Elections. Looking servers exchange all their notifications and decide in a single step.
//!
//! The model already checks fast leader election exhaustively at its own granularity (`full-election`). What
//! matters here is who ends up leading whom, and what happens to their histories. So notifications within a
//! subset of the servers are delivered, all others are lost, and a server whose vote has a quorum stops
//! waiting for a better one. A server that has not found a leader by then keeps looking as if it had heard
//! nothing, since it will receive it all again. A single server hears from the servers that already have a
//! leader in the same way.

use std::collections::VecDeque;

use highwater_core::Zxid;
use highwater_core::zab::{Notification, RoleName, ServerState, Timer, Vote};

use super::server::{Ensemble, Said, Server};

/// A server and the messages it sends to its leader or learners.
pub(super) type Spoken = (Server, Vec<Said>);

/// Far more notifications than an election needs when all are delivered.
const TOLD_MAX: u32 = 1_000;

/// Whether the server is looking for a leader.
pub(super) fn looks(server: &Server) -> bool {
    server.core.role() == RoleName::Looking
}

/// Runs an election among looking servers and returns those that found a leader.
pub(super) fn elect(ensemble: &Ensemble, servers: &[&Server]) -> Vec<Spoken> {
    let mut servers: Vec<Spoken> = servers.iter().map(|server| ((*server).clone(), Vec::new())).collect();
    let mut post = VecDeque::new();
    for timer in [Timer::Notify, Timer::Conclude] {
        for spoken in &mut servers {
            let said = ensemble.expire(&mut spoken.0, timer);
            take(spoken, said, &mut post);
        }
        let mut told = 0;
        while let Some((from, to, notification)) = post.pop_front() {
            told += 1;
            assert!(told < TOLD_MAX, "an election does not end: {servers:#?}");
            if let Some(spoken) = servers.iter_mut().find(|(server, _)| server.index == to) {
                let said = ensemble.notified(&mut spoken.0, from, notification);
                take(spoken, said, &mut post);
            }
        }
    }
    servers.into_iter().filter(|(server, _)| !looks(server)).collect()
}

fn take(spoken: &mut Spoken, said: Vec<Said>, post: &mut VecDeque<(u8, u8, Notification)>) {
    for said in said {
        match said {
            Said::Notify { to, notification } => post.push_back((spoken.0.index, to, notification)),
            said => spoken.1.push(said),
        }
    }
}

/// Returns the notification that a leader, or a server with a leader, sends to looking servers.
pub(super) fn answer(ensemble: &Ensemble, server: &Server) -> Option<Notification> {
    // Ask with a vote for the server's current leader, so the request does not make it doubt that leader.
    let vote = Vote { epoch: 0, zxid: Zxid::ZERO, leader: server.core.leader()? };
    let asked = Notification { state: ServerState::Looking, vote: Some(vote), round: server.core.round() };
    let from = (server.index + 1) % ensemble.servers;
    let said = ensemble.notified(&mut server.clone(), from, asked);
    said.into_iter().find_map(|said| match said {
        Said::Notify { to, notification } if to == from => Some(notification),
        _ => None,
    })
}

/// Delivers notifications from servers that have a leader to a looking server. Returns the server if it found
/// a leader.
pub(super) fn join(ensemble: &Ensemble, server: &Server, answers: &[(u8, Notification)]) -> Option<Spoken> {
    let mut server = server.clone();
    let mut links = Vec::new();
    for (from, notification) in answers {
        let said = ensemble.notified(&mut server, *from, *notification);
        links.extend(said.into_iter().filter(|said| !matches!(said, Said::Notify { .. })));
    }
    (!looks(&server)).then_some((server, links))
}
