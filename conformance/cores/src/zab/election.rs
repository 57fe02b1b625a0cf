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

use super::server::{Ensemble, Output, Server};

/// A server and the messages it sends to its leader or learners.
pub(super) type Stepped = (Server, Vec<Output>);

/// Far more notifications than an election needs when all are delivered.
const NOTIFICATIONS_MAX: u32 = 1_000;

/// Whether the server is looking for a leader.
pub(super) fn looks(server: &Server) -> bool {
    server.core().role() == RoleName::Looking
}

/// Runs an election among looking servers and returns those that found a leader.
pub(super) fn elect(ensemble: &Ensemble, servers: &[&Server]) -> Vec<Stepped> {
    let mut servers: Vec<Stepped> = servers.iter().map(|server| ((*server).clone(), Vec::new())).collect();
    let mut in_flight = VecDeque::new();
    for timer in [Timer::Notify, Timer::Conclude] {
        for stepped in &mut servers {
            let outputs = ensemble.expire(&mut stepped.0, timer);
            take(stepped, outputs, &mut in_flight);
        }
        let mut delivered = 0;
        while let Some((from, to, notification)) = in_flight.pop_front() {
            delivered += 1;
            assert!(delivered < NOTIFICATIONS_MAX, "an election does not end: {servers:#?}");
            if let Some(stepped) = servers.iter_mut().find(|(server, _)| server.index == to) {
                let outputs = ensemble.notified(&mut stepped.0, from, notification);
                take(stepped, outputs, &mut in_flight);
            }
        }
    }
    servers.into_iter().filter(|(server, _)| !looks(server)).collect()
}

fn take(stepped: &mut Stepped, outputs: Vec<Output>, in_flight: &mut VecDeque<(u8, u8, Notification)>) {
    for output in outputs {
        match output {
            Output::Notify { to, notification } => in_flight.push_back((stepped.0.index, to, notification)),
            output => stepped.1.push(output),
        }
    }
}

/// Returns the notification that a leader, or a server with a leader, sends to looking servers.
pub(super) fn answer(ensemble: &Ensemble, server: &Server) -> Option<Notification> {
    // Ask with a vote for the server's current leader, so the request does not make it doubt that leader.
    let vote = Vote { epoch: 0, zxid: Zxid::ZERO, leader: server.core().leader()? };
    let request =
        Notification { state: ServerState::Looking, vote: Some(vote), round: server.core().round() };
    let from = (server.index + 1) % ensemble.servers;
    let outputs = ensemble.notified(&mut server.clone(), from, request);
    outputs.into_iter().find_map(|output| match output {
        Output::Notify { to, notification } if to == from => Some(notification),
        _ => None,
    })
}

/// Delivers notifications from servers that have a leader to a looking server. Returns the server if it found
/// a leader.
pub(super) fn join(ensemble: &Ensemble, server: &Server, answers: &[(u8, Notification)]) -> Option<Stepped> {
    let mut server = server.clone();
    let mut links = Vec::new();
    for (from, notification) in answers {
        let outputs = ensemble.notified(&mut server, *from, *notification);
        links.extend(outputs.into_iter().filter(|output| !matches!(output, Output::Notify { .. })));
    }
    (!looks(&server)).then_some((server, links))
}
