//! The actions and their effects.

use highwater_core::zab::{Packet, Reason, RoleName};
use highwater_model::zab::state::{HISTORY_MAX, ghost, phase};

use super::election::{Stepped, elect, join, looks};
use super::server::{Ensemble, Event, Output, Server};
use super::state::State;
use super::{InternedServer, Line, ZabCores};
use crate::numbering::small;
use crate::properties;

/// One step of a server, a link, an election or the environment. Servers are identified by zero-based index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// A local event at a server.
    At {
        /// The server's index.
        server: u8,
        /// The event.
        event: Event,
    },
    /// Looking servers elect a leader, or a single one finds the existing leader.
    Meet {
        /// Bitmask of the participants.
        set: u8,
    },
    /// A learner receives the next packet from its leader.
    Down {
        /// The learner.
        learner: u8,
    },
    /// A leader receives the next packet from a learner.
    Up {
        /// The learner.
        learner: u8,
        /// Whether the leader's log lacks the transactions that the learner is missing.
        snapshot: bool,
    },
    /// The link between a learner and its leader breaks.
    Break {
        /// The learner.
        learner: u8,
    },
}

/// The effect of a step on one server: its new name and its output.
#[derive(Debug)]
pub(super) struct Reaction {
    pub(super) server: u64,
    /// The packets sent, in order, as link and packet name.
    pub(super) sent: Vec<(u8, u64)>,
    pub(super) closed: Vec<(u8, Reason)>,
    /// The server it wants to connect to.
    pub(super) connects: Option<u8>,
}

/// The names of the action kinds.
pub(super) const KINDS: &[&str] =
    &["flushed", "append", "resign", "restart", "meet", "down", "up", "up-for-a-snapshot", "break"];

impl Action {
    /// The index of its kind in [`KINDS`].
    pub(super) fn kind(self) -> usize {
        match self {
            Self::At { event, .. } => match event {
                Event::Flushed => 0,
                Event::Append => 1,
                Event::Resign => 2,
                Event::Restart { .. } => 3,
                Event::Connected { .. } | Event::Broken { .. } => unreachable!("these follow from others"),
            },
            Self::Meet { .. } => 4,
            Self::Down { .. } => 5,
            Self::Up { snapshot: false, .. } => 6,
            Self::Up { snapshot: true, .. } => 7,
            Self::Break { .. } => 8,
        }
    }
}

impl ZabCores {
    /// Collects all enabled actions.
    pub(super) fn enabled(&self, state: &State, actions: &mut Vec<Action>) {
        let bounds = &self.bounds;
        let at = |server: u8| self.server(state, server);
        if self.flushes_at_once(state)
            && let Some(server) = (0..bounds.servers).find(|server| at(*server).host.flushing.is_some())
        {
            // First complete any flush that started while data could still be lost.
            actions.push(Action::At { server, event: Event::Flushed });
            return;
        }
        for set in 1..1u8 << bounds.servers {
            if !members(set).all(|server| looks(at(server))) {
                continue;
            }
            let changed = self.election(state, set);
            let changed = || changed.iter().map(|(_, reaction)| &self.servers.value(reaction.server).server);
            // The elected server proposes an epoch higher than any it hears of.
            let elects = changed().any(|server| server.core().role() == RoleName::Elected);
            let accepted = changed().map(latest_epoch).max().unwrap_or(0);
            if changed().next().is_some() && accepted + u8::from(elects) <= bounds.epochs {
                actions.push(Action::Meet { set });
            }
        }
        for server in 0..bounds.servers {
            let its = at(server);
            let mut add = |event| actions.push(Action::At { server, event });
            if its.host.flushing.is_some() {
                add(Event::Flushed);
            }
            if state.transactions < bounds.transactions && its.logged() < HISTORY_MAX {
                let after = self.happen(state, server, Event::Append).server;
                if self.servers.value(after).server.logged() > its.logged() {
                    add(Event::Append);
                }
            }
            if its.leads() {
                add(Event::Resign);
            }
            if state.restarts < bounds.restarts {
                (its.flushed()..its.logged()).for_each(|kept| add(Event::Restart { kept }));
            }
        }
        for learner in 0..bounds.servers {
            let Some(line) = self.line(state, learner) else { continue };
            actions.push(Action::Break { learner });
            if !line.down.is_empty() {
                actions.push(Action::Down { learner });
            }
            let Some(&next) = line.up.first() else { continue };
            let usual = self.arrive(state, line.to, next, false);
            if latest_epoch(&self.servers.value(usual.server).server) <= bounds.epochs {
                actions.push(Action::Up { learner, snapshot: false });
            }
            let acknowledges = matches!(self.messages.value(next).packet, Packet::AckEpoch { .. });
            if acknowledges && state.snapshots < bounds.snapshots {
                let other = self.arrive(state, line.to, next, true);
                if other.sent != usual.sent {
                    actions.push(Action::Up { learner, snapshot: true });
                }
            }
        }
    }

    /// Returns the state after `action`, or `None` if it changes nothing.
    pub(super) fn step(&self, before: &State, action: Action) -> Option<State> {
        let mut state = State { broken: 0, ..*before };
        match action {
            Action::At { server, event } => {
                self.react(&mut state, server, self.happen(before, server, event));
                match event {
                    Event::Append => state.transactions += 1,
                    Event::Restart { .. } => {
                        state.restarts += 1;
                        self.cut_all(&mut state, server);
                    }
                    _ => {}
                }
            }
            Action::Meet { set } => {
                let changed = self.election(before, set);
                for (server, reaction) in changed {
                    self.react(&mut state, *server, reaction);
                }
                for (server, reaction) in changed {
                    if let Some(to) = reaction.connects {
                        self.connect(&mut state, *server, to);
                    }
                }
            }
            Action::Down { learner } => {
                let message = self.take(&mut state, learner, |line| line.down.remove(0));
                self.react(&mut state, learner, self.arrive(before, learner, message, false));
            }
            Action::Up { learner, snapshot } => {
                let to = self.line(before, learner).expect("it has a link").to;
                let message = self.take(&mut state, learner, |line| line.up.remove(0));
                state.snapshots += u8::from(snapshot);
                self.react(&mut state, to, self.arrive(before, to, message, snapshot));
            }
            Action::Break { learner } => self.cut(&mut state, learner, None),
        }
        self.tidy(&mut state);
        self.note(before, action, &mut state);
        state.broken = properties::broken(&self.zab, &self.model_properties, &self.picture(&state));
        (state != *before).then_some(state)
    }

    /// Applies a server's reaction and its immediate consequences.
    fn react(&self, state: &mut State, server: u8, reaction: &Reaction) {
        state.servers[usize::from(server)] = reaction.server;
        for &(link, message) in &reaction.sent {
            self.change(state, link, |line| {
                let queue = if link == server { &mut line.up } else { &mut line.down };
                queue.push(message);
            });
        }
        for &(link, reason) in &reaction.closed {
            if matches!(reason, Reason::Gap | Reason::Unexpected) {
                state.stain |= ghost::STREAM_BROKEN;
            }
            self.cut(state, link, Some(server));
        }
    }

    /// Breaks a link and drops its packets. The server that closed it, `by`, is not notified.
    fn cut(&self, state: &mut State, link: u8, by: Option<u8>) {
        let Some(to) = self.line(state, link).map(|line| line.to) else { return };
        state.links[usize::from(link)] = 0;
        for end in [link, to] {
            if by != Some(end) {
                self.react(state, end, self.happen(state, end, Event::Broken { link }));
            }
        }
    }

    /// Breaks every link of a server whose process has ended.
    fn cut_all(&self, state: &mut State, server: u8) {
        for link in 0..self.bounds.servers {
            if self.line(state, link).is_some_and(|line| link == server || line.to == server) {
                self.cut(state, link, Some(server));
            }
        }
    }

    fn connect(&self, state: &mut State, learner: u8, to: u8) {
        state.links[usize::from(learner)] = self.lines.name(Line { to, up: Vec::new(), down: Vec::new() });
        self.react(state, learner, self.happen(state, learner, Event::Connected { to }));
    }

    /// Modifies a link's packets, if the link exists.
    fn change(&self, state: &mut State, link: u8, change: impl FnOnce(&mut Line)) {
        if let Some(line) = self.line(state, link) {
            let mut line = line.clone();
            change(&mut line);
            state.links[usize::from(link)] = self.lines.name(line);
        }
    }

    fn take(&self, state: &mut State, link: u8, take: impl FnOnce(&mut Line) -> u64) -> u64 {
        let mut taken = 0;
        self.change(state, link, |line| taken = take(line));
        taken
    }

    /// Immediately delivers packets that change nothing and get no response, so that equivalent states merge.
    fn tidy(&self, state: &mut State) {
        for learner in 0..self.bounds.servers {
            while let Some(line) = self.line(state, learner) {
                let is_idle = |to: u8, message: &u64| {
                    let reaction = self.arrive(state, to, *message, false);
                    reaction.server == state.servers[usize::from(to)]
                        && reaction.sent.is_empty()
                        && reaction.closed.is_empty()
                };
                if line.down.first().is_some_and(|next| is_idle(learner, next)) {
                    self.take(state, learner, |line| line.down.remove(0));
                } else if line.up.first().is_some_and(|next| is_idle(line.to, next)) {
                    self.take(state, learner, |line| line.up.remove(0));
                } else {
                    break;
                }
            }
        }
    }

    /// Updates the history variables.
    fn note(&self, before: &State, action: Action, state: &mut State) {
        for server in 0..self.bounds.servers {
            let index = usize::from(server);
            if before.servers[index] == state.servers[index] {
                continue;
            }
            let (was, is) = (self.kept(before, server), self.kept(state, server));
            let restarted =
                matches!(action, Action::At { server: at, event: Event::Restart { .. } } if at == server);
            if !restarted && is.picture.log.common(was.picture.log) < was.picture.delivered {
                state.stain |= ghost::TAKEN_BACK;
            }
            let (was, is) = (&was.picture, &is.picture);
            let bit = 1 << is.epoch;
            if is.epoch != 0 && is.epoch != was.epoch && state.acknowledged & bit != 0 {
                state.stain |= ghost::EPOCH_AGAIN;
            }
            if matches!(is.phase, phase::SYNCHRONISING | phase::ESTABLISHED) {
                state.acknowledged |= bit;
            }
            if is.phase == phase::ESTABLISHED && was.phase != phase::ESTABLISHED {
                if state.established & bit != 0 {
                    state.stain |= ghost::SECOND_LEADER;
                }
                state.established |= bit;
            }
            let delivered = is.log.prefix(is.delivered);
            if delivered.len() > state.delivered.len() && delivered.starts_with(state.delivered) {
                state.delivered = delivered;
                state.delivered_in =
                    self.server(state, server).core().established().map_or(is.current, small);
            }
        }
    }

    fn kept(&self, state: &State, server: u8) -> &InternedServer {
        self.servers.value(state.servers[usize::from(server)])
    }

    /// The server with this index.
    pub(super) fn server(&self, state: &State, server: u8) -> &Server {
        &self.kept(state, server).server
    }

    /// The server's link as a learner.
    pub(super) fn line(&self, state: &State, learner: u8) -> Option<&Line> {
        let name = state.links[usize::from(learner)];
        (name != 0).then(|| self.lines.value(name))
    }

    /// Once no more data can be lost, the duration of a flush is unobservable.
    fn flushes_at_once(&self, state: &State) -> bool {
        state.restarts >= self.bounds.restarts
    }

    fn ensemble(&self, flushes_at_once: bool, sends_snapshot: bool) -> Ensemble {
        Ensemble { flushes_at_once, sends_snapshot, ..self.ensemble }
    }

    /// Returns a server's reaction to `event`.
    pub(super) fn happen(&self, state: &State, server: u8, event: Event) -> &Reaction {
        let crashes = matches!(event, Event::Restart { .. });
        let at_once = state.restarts + u8::from(crashes) >= self.bounds.restarts;
        let name = state.servers[usize::from(server)];
        self.reactions[usize::from(at_once)].get_or((name, event.number()), || {
            let (after, outputs) =
                self.ensemble(at_once, false).happen(&self.servers.value(name).server, event);
            Box::new(self.reaction(after, outputs))
        })
    }

    /// Returns a server's reaction to a packet.
    pub(super) fn arrive(&self, state: &State, server: u8, message: u64, snapshot: bool) -> &Reaction {
        let at_once = self.flushes_at_once(state);
        let name = state.servers[usize::from(server)];
        self.reactions[usize::from(at_once) + 2 * usize::from(snapshot)].get_or((name, message), || {
            let at = &self.servers.value(name).server;
            let (after, outputs) = self.ensemble(at_once, snapshot).receive(at, self.messages.value(message));
            Box::new(self.reaction(after, outputs))
        })
    }

    /// Returns the servers that find a leader in an election among `set`. A set of one instead hears from the
    /// servers that have a leader.
    pub(super) fn election(&self, state: &State, set: u8) -> &[(u8, Reaction)] {
        let at_once = self.flushes_at_once(state);
        let ensemble = self.ensemble(at_once, false);
        let react = |(after, outputs): Stepped| (after.index, self.reaction(after, outputs));
        let meetings = &self.elections[usize::from(at_once)];
        if set.count_ones() > 1 {
            let names = members(set).map(|server| state.servers[usize::from(server)]).collect();
            return meetings.get_or((self.sets.name(names), 0), || {
                let servers: Vec<_> = members(set).map(|server| self.server(state, server)).collect();
                elect(&ensemble, &servers).into_iter().map(react).collect()
            });
        }
        let looking = state.servers[set.trailing_zeros() as usize];
        let others = (0..self.bounds.servers).filter(|server| set >> server & 1 == 0);
        let answers: Vec<_> =
            others.filter_map(|other| Some((other, self.kept(state, other).answer?))).collect();
        if answers.is_empty() {
            return &[];
        }
        let answers = self.answers.name(answers);
        meetings.get_or((looking, answers), || {
            let server = &self.servers.value(looking).server;
            join(&ensemble, server, self.answers.value(answers)).into_iter().map(react).collect()
        })
    }

    fn reaction(&self, after: Server, outputs: Vec<Output>) -> Reaction {
        let (mut sent, mut closed, mut connects) = (Vec::new(), Vec::new(), None);
        for output in outputs {
            match output {
                Output::Send(message) => sent.push((message.link, self.messages.name(message))),
                Output::Close { link, reason } => closed.push((link, reason)),
                Output::Connect { to } => connects = Some(to),
                // Dropped. Those that matter are sent again.
                Output::Notify { .. } => {}
            }
        }
        Reaction { server: self.keep(after), sent, closed, connects }
    }
}

/// Returns the server indices in a bitmask.
pub(super) fn members(set: u8) -> impl Iterator<Item = u8> {
    (0..u8::BITS as u8).filter(move |server| set >> server & 1 == 1)
}

/// The highest epoch that a server has accepted or proposed.
fn latest_epoch(server: &Server) -> u8 {
    small(server.host.epochs.accepted).max(server.proposed)
}

/// Maps a server's role to the model's phase.
pub(super) fn phase_of(server: &Server) -> u8 {
    match server.core().role() {
        RoleName::Looking => phase::LOOKING,
        RoleName::Elected if server.proposed == 0 => phase::LOOKING,
        RoleName::Elected if server.host.epochs.current < server.proposed.into() => phase::DISCOVERING,
        RoleName::Elected => phase::SYNCHRONISING,
        RoleName::Leading => phase::ESTABLISHED,
        RoleName::Joining => phase::SYNCED,
        RoleName::Following | RoleName::Observing => phase::SERVING,
    }
}
