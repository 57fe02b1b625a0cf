//! The election as a story, with a lane for each candidate, the service and the resource.

use crate::check::Walk;
use crate::coordination::Link;
use crate::narration::{self, FAULTS_STOP, Narrator};
use crate::trace::{Event, Lane, LaneKind, LaneView, Mark, Storyboard};

use super::state::{Client, PARENT, Phase, STALE_WRITE, State};
use super::{Action, ZkElection};

impl Storyboard for ZkElection {
    #[inline]
    fn lanes(&self) -> Vec<Lane> {
        let others = [("zk", LaneKind::Service), ("resource", LaneKind::Client)];
        narration::lanes("n", self.bounds.candidates, &others)
    }

    #[inline]
    fn view(&self, state: &State) -> Vec<LaneView> {
        let candidates = &state.clients[..usize::from(self.bounds.candidates)];
        let mut views: Vec<LaneView> = candidates.iter().map(|client| candidate(state, client)).collect();
        views.push(LaneView {
            up: state.outage == 0,
            role: String::new(),
            fields: vec![("offers".to_owned(), offers(state))],
            log: None,
        });
        let accepted = match state.latest {
            0 => "-".to_owned(),
            latest => name(state, latest),
        };
        views.push(LaneView {
            up: true,
            role: String::new(),
            fields: vec![("token".to_owned(), state.token.to_string()), ("accepted".to_owned(), accepted)],
            log: None,
        });
        views
    }

    #[inline]
    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(self, before, after, |narrator| narrator.step(action))
    }

    #[inline]
    fn landmarks(&self, walk: &Walk<Self>) -> Vec<(usize, String)> {
        let believers = |state: &State| state.clients.iter().filter(|client| client.phase.believes()).count();
        let two =
            narration::landmark(walk, "two candidates believe they lead", |state| believers(state) >= 2);
        two.into_iter().chain(narration::landmark(walk, "session storm", |state| state.storms > 0)).collect()
    }
}

/// An offer's name in the tree.
#[inline]
fn name(state: &State, offer: u8) -> String {
    match offer {
        PARENT => "/election".to_owned(),
        _ => format!("n_{}", state.number(offer)),
    }
}

#[inline]
fn offers(state: &State) -> String {
    let offer = |offer: u8| {
        let node = state.offers[usize::from(offer) - 1];
        let owner = node.client().map_or(0, |client| client + 1);
        format!("{}=n{owner}{}", name(state, offer), node.tie().remark())
    };
    let list: Vec<String> = state.children().map(offer).collect();
    format!("{{{}}}", list.join(", "))
}

#[inline]
fn candidate(state: &State, client: &Client) -> LaneView {
    let mut fields = vec![("session".to_owned(), client.link.name().to_owned())];
    if client.own != 0 {
        fields.push(("offer".to_owned(), name(state, client.own)));
    }
    if client.target != 0 {
        fields.push(("watch".to_owned(), name(state, client.target)));
    }
    LaneView { up: client.link.runs(), role: client.phase.name().to_owned(), fields, log: None }
}

impl Narrator<'_, ZkElection, State> {
    /// The service's lane.
    #[inline]
    fn zk(&self) -> usize {
        self.model.bounds.candidates.into()
    }

    #[inline]
    fn step(&mut self, action: &Action) {
        let (before, after, zk) = (self.before, self.after, self.zk());
        let is = |client: u8| after.clients[usize::from(client)];
        let was = |client: u8| before.clients[usize::from(client)];
        match *action {
            Action::Offer { client, answered } => {
                let lane = usize::from(client);
                if after.created == before.created {
                    let own = name(after, is(client).own);
                    self.call(lane, zk, "getChildren /election", &format!("{own} exists"));
                    self.note(lane, Mark::Plain, format!("treats {own} as its own"));
                    return;
                }
                let own = name(after, after.created);
                self.message(lane, zk, "create /election/n_");
                self.note(zk, Mark::Append, format!("creates {own} for n{}", client + 1));
                let text = format!("created {own}");
                self.transmit(zk, lane, &text, answered);
                if !answered {
                    self.note(lane, Mark::Timeout, "loses its connection");
                }
            }
            Action::List { client } => {
                let lane = usize::from(client);
                let list: Vec<String> = before.children().map(|offer| name(before, offer)).collect();
                self.call(lane, zk, "getChildren /election", &format!("children {}", list.join(" ")));
                match is(client).phase {
                    Phase::LEADING => self.note(lane, Mark::Elected, "leads"),
                    Phase::IDLE => self.note(lane, Mark::Plain, "finds its own offer missing"),
                    _ => {
                        let text = format!("will watch {}", name(after, is(client).target));
                        self.note(lane, Mark::Plain, text);
                    }
                }
            }
            Action::Watch { client } => {
                let lane = usize::from(client);
                let target = name(before, was(client).target);
                let request = match (was(client).phase, is(client).phase) {
                    (_, Phase::CHECKED) => format!("exists {target}, no watch"),
                    (Phase::CHECKED, _) => format!("watch {target}"),
                    _ => format!("exists {target}, watch"),
                };
                let exists = before.exists(was(client).target);
                self.call(lane, zk, &request, if exists { "yes" } else { "no node" });
            }
            Action::Wake { client } => {
                let (lane, target) = (usize::from(client), was(client).target);
                self.receive(zk, lane, &changed(before, target));
                if is(client).phase == Phase::LEADING {
                    self.note(lane, Mark::Elected, "leads without checking again");
                }
            }
            Action::Write { client } => {
                let stale = after.stain & !before.stain & STALE_WRITE != 0;
                self.message(
                    usize::from(client),
                    zk + 1,
                    &format!("write token={}", before.number(was(client).own)),
                );
                let text = if stale { "accepts the write of an older leader" } else { "accepts" };
                self.note(zk + 1, Mark::Commit, text);
            }
            Action::Resign { client } => {
                if is(client).phase == Phase::STEPPING {
                    self.delete(client, was(client).own);
                } else {
                    self.note(client, Mark::Deposed, "stops leading");
                }
            }
            Action::Leave { client } => {
                if was(client).phase == Phase::STEPPING {
                    self.note(client, Mark::Deposed, "stops leading");
                } else {
                    self.delete(client, was(client).own);
                }
            }
            Action::Connect { client } => self.connect(client),
            Action::Disconnect { client } => {
                self.lose_event(client);
                self.note(client, Mark::Timeout, "loses its connection");
            }
            Action::Pause { client } => self.note(client, Mark::Timeout, "pauses"),
            Action::Resume { client } => self.note(client, Mark::Restart, "resumes"),
            Action::Crash { client } => {
                self.lose_event(client);
                self.note(client, Mark::Crash, "crashes");
            }
            Action::Expire { client } => {
                self.lose_event(client);
                self.note(zk, Mark::Expire, format!("expires the session of n{}", client + 1));
                if was(client).link == Link::PAUSED {
                    self.note(client, Mark::Timeout, "is unaware that its session expired");
                }
                self.deletions();
            }
            Action::ExpireFormer { .. } => {
                self.note(zk, Mark::Expire, "expires a former session");
                self.deletions();
            }
            Action::Outage => {
                self.note(zk, Mark::Crash, "stops");
                for client in 0..zk as u8 {
                    self.lose_event(client);
                }
            }
            Action::Return { storm } => {
                let text = if storm { "restarts: every session has expired" } else { "restarts" };
                self.note(zk, if storm { Mark::Expire } else { Mark::Restart }, text);
            }
            Action::Stabilise => self.note(zk, Mark::Plain, FAULTS_STOP),
        }
    }

    #[inline]
    fn connect(&mut self, client: u8) {
        let lane = usize::from(client);
        self.call(lane, self.zk(), "connect", self.before.clients[lane].link.connect_response());
        let (was, is) = (self.before.clients[lane], self.after.clients[lane]);
        if is.phase == Phase::WOKEN {
            self.send(self.zk(), lane, &changed(self.before, is.target));
        }
        if was.phase.believes() && !is.phase.believes() {
            self.note(lane, Mark::Deposed, "learns that it does not lead");
        }
        if is.phase == Phase::DEAF {
            self.note(lane, Mark::Plain, "does not register its watch again");
        }
    }

    #[inline]
    fn delete(&mut self, client: u8, own: u8) {
        self.message(usize::from(client), self.zk(), &format!("delete {}", name(self.before, own)));
        self.deletions();
    }

    /// Narrates the offers deleted in this step and the resulting watch events.
    #[inline]
    fn deletions(&mut self) {
        for offer in self.before.children().filter(|offer| !self.after.exists(*offer)) {
            self.note(self.zk(), Mark::Expire, format!("deletes {}", name(self.before, offer)));
        }
        for lane in 0..self.zk() {
            let (was, is) = (self.before.clients[lane], self.after.clients[lane]);
            if was.phase == Phase::WAITING && is.phase == Phase::WOKEN {
                self.send(self.zk(), lane, &changed(self.before, was.target));
            }
        }
    }

    #[inline]
    fn lose_event(&mut self, client: u8) {
        let was = self.before.clients[usize::from(client)];
        if was.phase == Phase::WOKEN {
            self.lose(self.zk(), client, &changed(self.before, was.target));
        }
    }
}

/// The label of a watch event.
#[inline]
fn changed(state: &State, target: u8) -> String {
    match target {
        PARENT => "children of /election changed".to_owned(),
        _ => format!("{} deleted", name(state, target)),
    }
}
