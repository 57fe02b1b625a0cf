//! Keeps what each server received and sent, and after each of its steps hands that and its disk to the
//! checks. `specs/search/ensembles.md` lists the rules.

mod election;
mod history;
mod leader;
mod learner;
mod link;
mod service;

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_conformance_suite::checks::Violation;
use highwater_conformance_suite::scenario::{Kind, Member};
use highwater_conformance_suite::targets::ensemble::{Peer, Transition, ZabView};
use highwater_ensemble::{Config, Flushed, Flusher, Input, LinkId};
use highwater_log::disk::SimulatedDisk;

use self::election::Election;
use self::history::History;
use self::link::{Link, packets};
use self::service::Service;
use super::stage::{Node, member};
use crate::checks::zab::observed::{Disk, Voters, bit, wide};

type CheckResult = Result<(), Violation>;

/// An output of a server.
pub(super) enum Sent {
    Notification(Member, Bytes),
    Packets(LinkId, Bytes),
    /// More data is waiting to be written to this link.
    Backlog(LinkId),
    LinkClosed(LinkId),
    Responses(u64, Bytes),
    ClientClosed(u64),
}

/// What is known about one incarnation of a server.
struct Server {
    /// Its state before and after the step being checked.
    was: Peer,
    is: Peer,
    committed: u64,
    disk: Disk,
    /// In the step that completes a flush: the sync count, and how far the log is guaranteed to be durable.
    flush: Option<(u64, u64)>,
    election: Election,
    links: Vec<Link>,
    /// Its clients' connections, each with its session once that is granted.
    connections: BTreeMap<u64, Option<i64>>,
    /// For a leader: when it last had a quorum, and when it last heard from each session.
    quorum_at: u64,
    touched: BTreeMap<i64, u64>,
    /// For a leader: the server at which each session was last resumed.
    adopted: BTreeMap<i64, Member>,
    /// When it began to serve.
    serves_since: u64,
}

impl Server {
    fn link(&self, id: LinkId) -> Option<usize> {
        self.links.iter().position(|link| link.id.0 == id.0)
    }

    fn close(&mut self, id: LinkId) {
        if let Some(at) = self.link(id) {
            self.links[at].is_open = false;
        }
    }

    fn leads(&self) -> bool {
        self.is.serves && self.is.zab.elected == Some(self.is.node)
    }
}

/// A server's epochs, log and leader.
pub(super) fn view(node: &Node) -> ZabView {
    let zab = node.zab();
    let epochs = zab.epochs();
    ZabView {
        accepted: epochs.accepted as u64,
        current: epochs.current as u64,
        logged: wide(zab.history().last()),
        round: zab.round(),
        elected: zab.leader().map(member),
    }
}

/// The monitor of one ensemble.
#[derive(Default)]
pub(super) struct Monitor {
    servers: Vec<Server>,
    voters: Voters,
    history: History,
    pub(super) service: Service,
    /// The outputs of the step in progress.
    pub(super) sent: Vec<Sent>,
    /// The arrivals since they were last taken, if recording is on.
    pub(super) transitions: Option<Vec<Transition>>,
}

impl Monitor {
    fn place(&self, node: Member) -> Option<usize> {
        self.servers.iter().position(|server| server.is.node.0 == node.0)
    }

    /// Called before a server starts from this disk.
    pub(super) fn begin(&mut self, config: &Config, disk: &SimulatedDisk) {
        self.voters = Voters::new(config.voters.iter().copied().map(member));
        let (node, disk) = (member(config.id), Disk::new(disk));
        let files = disk.written();
        let logged = files.last();
        let zab =
            ZabView { accepted: files.accepted, current: files.current, logged, round: 0, elected: None };
        let restarted = self.place(node).map(|at| self.servers.remove(at)).is_some();
        let is = Peer { node, zab, serves: false, observes: !self.voters.has(node), restarted };
        self.servers.push(Server {
            was: is,
            is,
            committed: 0,
            disk,
            flush: None,
            adopted: BTreeMap::new(),
            election: Election::default(),
            links: Vec::new(),
            connections: BTreeMap::new(),
            quorum_at: 0,
            touched: BTreeMap::new(),
            serves_since: 0,
        });
    }

    pub(super) fn end(&mut self, node: Member) {
        if let Some(at) = self.place(node) {
            self.servers[at].is.zab.elected = None;
        }
    }

    /// Records that a server lost its disk, so it is no longer expected to have what was on it.
    pub(super) fn wipe(&mut self, node: Member) {
        self.history.wiped |= bit(node);
    }

    /// Restarts a server's timers after a pause.
    pub(super) fn resume(&mut self, node: Member, now: u64) {
        if let Some(at) = self.place(node) {
            self.servers[at].quorum_at = now;
            self.servers[at].links.iter_mut().for_each(|link| (link.heard_at, link.owes_since) = (now, now));
        }
    }

    /// Records the class of a packet or a flush that is about to arrive.
    pub(super) fn arrives(&mut self, kind: Kind, from: Member, to: Member) {
        if let (Some(from), Some(to), Some(transitions)) =
            (self.place(from), self.place(to), &mut self.transitions)
        {
            transitions.push(Transition::of_packet(kind, &self.servers[from].is, &self.servers[to].is));
        }
    }

    /// Runs a flush. The simulated disk also syncs what was written while the flush waited, which a real disk
    /// need not do.
    pub(super) fn flush(&mut self, node: Member, flusher: Flusher<SimulatedDisk>, covers: u64) -> Flushed {
        let server =
            self.servers.iter_mut().find(|server| server.is.node == node && server.is.zab.logged > covers);
        let Some(server) = server else { return flusher.run() };
        let sure = covers.max(server.disk.durable().last());
        let flushed = flusher.run();
        server.flush = Some((server.disk.syncs(), sure));
        flushed
    }

    /// Called before a server handles an input.
    pub(super) fn input(&mut self, node: Member, input: &Input, now: u64) {
        let Some(at) = self.place(node) else { return };
        let server = &mut self.servers[at];
        match input {
            Input::Notification { from, frame } => {
                server.election.arrived = election::read(member(*from), node, frame);
                if let (Some(notice), Some(transitions)) = (&server.election.arrived, &mut self.transitions) {
                    transitions.push(Transition::of_notice(notice, &server.is));
                }
            }
            Input::LinkOpened { link, dialled } => server.links.push(Link::new(*link, dialled.map(member))),
            Input::LinkClosed { link } => server.close(*link),
            Input::LinkBytes { link, bytes } => {
                let Some(link) = server.link(*link) else { return };
                for packet in packets(bytes) {
                    if server.links[link].to_leader {
                        server.links[link].note_from_leader(&packet);
                    } else {
                        server.hear_learner(link, &packet, now);
                    }
                }
            }
            Input::ClientFrame { client, frame } => server.hear_client(client.0, frame, now),
            Input::ClientClosed { client } => _ = server.connections.remove(&client.0),
            _ => {}
        }
    }

    /// Checks the step that a server has just taken.
    pub(super) fn check(&mut self, me: Member, node: &Node, now: u64) -> Result<(), String> {
        let Some(at) = self.place(me) else { return Ok(()) };
        let mut sent = std::mem::take(&mut self.sent);
        let checked = self.check_step(at, node, &sent, now);
        sent.clear();
        self.sent = sent;
        checked.map_err(|it| {
            if it.found.starts_with(&format!("{me} ")) {
                it.into()
            } else {
                Violation { found: format!("at {me}, {}", it.found), ..it }.into()
            }
        })
    }

    fn check_step(&mut self, at: usize, node: &Node, sent: &[Sent], now: u64) -> CheckResult {
        let Self { servers, voters, history, service, .. } = self;
        let (server, voters) = (&mut servers[at], *voters);
        let serves = node.zab().established().is_some();
        server.was = server.is;
        server.is =
            Peer { zab: view(node), serves, restarted: server.was.restarted && !serves, ..server.was };
        let committed_before = server.committed;
        server.committed = wide(node.zab().committed());
        let has_changed = server.is != server.was || server.committed != committed_before;
        if serves && !server.was.serves {
            (server.serves_since, server.quorum_at) = (now, now);
            server.adopted.clear();
        }

        server.check_flush(node)?;
        server.check_election(voters, sent)?;
        if has_changed {
            server.check_epochs(voters, &mut history.proposals)?;
            server.check_log(node, &mut history.proposals)?;
            service.check_proposals(server, now)?;
        }
        for output in sent {
            match output {
                Sent::Packets(id, bytes) => {
                    let Some(link) = server.link(*id) else { continue };
                    for packet in packets(bytes) {
                        if server.links[link].to_leader {
                            server.check_to_leader(link, &packet, &history.proposals)?;
                        } else {
                            server.check_to_learner(link, &packet, &history.proposals)?;
                        }
                    }
                }
                Sent::Backlog(id) => {
                    server.link(*id).into_iter().for_each(|at| server.links[at].has_backlog = true)
                }
                Sent::LinkClosed(id) => server.close(*id),
                Sent::Responses(client, bytes) => server.answer_client(*client, bytes),
                Sent::ClientClosed(client) => _ = server.connections.remove(client),
                Sent::Notification(..) => {}
            }
        }
        if server.leads() {
            server.check_leading(voters, node, committed_before, now)?;
        } else if serves {
            server.check_following(node, committed_before)?;
        }
        if !has_changed {
            return Ok(());
        }
        // What a learner sent before it left still counts until the leader is established.
        if serves || server.is.zab.elected != Some(server.is.node) {
            server.links.retain(|link| link.is_open);
        }
        history.check_delivery(servers, at, voters, committed_before)?;
        let server = &servers[at];
        if serves && (!server.was.serves || server.committed != committed_before) {
            service.check_database(node.database(), server.committed)?;
        }
        Ok(())
    }
}
