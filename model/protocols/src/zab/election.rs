//! Fast leader election in full, for the `full-election` granularity.
//!
//! Servers start from every combination of histories and current epochs. A history is empty or, if the bounds
//! allow transactions, has one transaction. A current epoch is 1 or 2. Nothing is written, so a vote is fully
//! determined by the id of the server that it names.
//!
//! Notifications are not stored. A looking server repeats its notification and any other server responds to
//! those that are looking, so whatever a server would send now may arrive at any time. A late notification
//! could also have arrived before its sender changed. The receiver would either remember the same thing, or
//! have begun another round and ignore it.

use super::Zab;
use super::action::Action;
use super::rules::{Bounds, VoteOrder};
use super::state::{Ballot, History, LastNotification, SERVERS_MAX, Server, State, ghost, phase, zxid};

/// The initial states: every combination of current epochs and histories.
pub(super) fn beginnings(bounds: &Bounds) -> Vec<State> {
    let one = History::default().with(zxid(1, 1));
    let kinds = [(1, History::default()), (2, History::default()), (1, one), (2, one)];
    let kinds = if bounds.transactions == 0 { &kinds[..2] } else { &kinds[..] };
    let combinations = kinds.len().pow(bounds.servers.into());
    let beginning = |mut combination: usize| {
        let mut state: State = bytemuck::Zeroable::zeroed();
        for (index, server) in state.servers[..usize::from(bounds.servers)].iter_mut().enumerate() {
            let (current, log) = kinds[combination % kinds.len()];
            combination /= kinds.len();
            (server.current, server.accepted, server.log, server.disk) = (current, current, log, log);
            begin_round(server, index);
        }
        state
    };
    (0..combinations).map(beginning).collect()
}

/// Makes a server start looking in its next round, voting for itself.
pub(super) fn begin_round(server: &mut Server, index: usize) {
    let round = server.ballot.round() + 1;
    server.look();
    server.ballot = Ballot::new(round, index as u8 + 1);
}

impl Zab {
    /// Whether a vote for server `vote` beats one for server `than`. Both count from 1.
    fn is_greater(&self, state: &State, vote: u8, than: u8) -> bool {
        let of = |vote: u8| &state.servers[usize::from(vote - 1)];
        let (new, old) = (of(vote), of(than));
        let epochs = if self.rules.vote_epoch { (new.current, old.current) } else { (0, 0) };
        match self.rules.vote_order {
            VoteOrder::Total => (epochs.0, new.last(), vote) > (epochs.1, old.last(), than),
            VoteOrder::ServerBeforeEpoch => {
                (epochs.0, new.last()) > (epochs.1, old.last()) || new.last() == old.last() && vote > than
            }
        }
    }

    /// The ballot of the looking server `to` after a notification from `from`.
    fn notified(&self, state: &State, from: usize, to: usize) -> Ballot {
        let (says, hears) = (state.servers[from].ballot, state.servers[to].ballot);
        let vote = says.vote();
        if state.servers[from].phase != phase::LOOKING {
            let here = says.round() == hears.round();
            return hears.hearing(
                from,
                if here { LastNotification::SettledHere(vote) } else { LastNotification::Settled(vote) },
            );
        }
        if says.round() < hears.round() {
            return hears;
        }
        if says.round() == hears.round() {
            let greater = self.is_greater(state, vote, hears.vote());
            return hears
                .voting(if greater { vote } else { hears.vote() })
                .hearing(from, LastNotification::Vote(vote));
        }
        let own = to as u8 + 1;
        let mut ballot =
            Ballot::new(says.round(), if self.is_greater(state, vote, own) { vote } else { own });
        for other in 0..SERVERS_MAX {
            // Votes belong to a round, but a server that has a leader still has it.
            if let LastNotification::Settled(leader) | LastNotification::SettledHere(leader) =
                hears.heard(other)
            {
                ballot = ballot.hearing(other, LastNotification::Settled(leader));
            }
        }
        ballot.hearing(from, LastNotification::Vote(vote))
    }

    /// The leader that a looking server has enough votes for, counted from 1.
    fn decision(&self, server: &Server, index: usize) -> Option<u8> {
        let ballot = server.ballot;
        let others =
            || (0..SERVERS_MAX).filter(move |other| *other != index).map(|other| ballot.heard(other));
        let agrees = |heard: &LastNotification| matches!(heard, LastNotification::Vote(vote) | LastNotification::SettledHere(vote) if *vote == ballot.vote());
        if self.bounds.is_quorum(1 + others().filter(agrees).count()) {
            return Some(ballot.vote());
        }
        (1..=self.bounds.servers).find(|leader| {
            let settled = |heard: &LastNotification| match heard {
                LastNotification::Settled(other) => other == leader && usize::from(*leader) != index + 1,
                LastNotification::SettledHere(other) => other == leader,
                _ => false,
            };
            let says_so =
                usize::from(*leader) == index + 1 || settled(&ballot.heard(usize::from(leader - 1)));
            says_so && self.bounds.is_quorum(others().filter(settled).count())
        })
    }

    pub(super) fn enabled_votes(&self, state: &State, actions: &mut Vec<Action>) {
        let servers = self.bounds.servers;
        let rounds = if self.bounds.stabilise != 0 && !state.is_stable() { 1 } else { self.bounds.epochs };
        let quiet = actions.len();
        for to in (0..servers).filter(|to| state.servers[usize::from(*to)].phase == phase::LOOKING) {
            for from in (0..servers).filter(|from| *from != to && state.servers[usize::from(*from)].is_up()) {
                let (from_index, to_index) = (usize::from(from), usize::from(to));
                if self.notified(state, from_index, to_index) != state.servers[to_index].ballot {
                    actions.push(Action::Notify { from, to });
                }
            }
        }
        // Once faults stop, servers wait long enough to receive every notification.
        let hasty = !state.is_stable() || actions.len() == quiet;
        let mut waits = true;
        for server in 0..servers {
            let at = &state.servers[usize::from(server)];
            if at.phase != phase::LOOKING || !hasty {
                continue;
            }
            if let Some(leader) = self.decision(at, server.into()) {
                actions.push(Action::Decide { server, leader });
                waits = false;
            }
        }
        for server in 0..servers {
            let at = &state.servers[usize::from(server)];
            let patient = state.is_stable() && (!hasty || !waits || has_quorum(state, server.into()));
            if at.is_up() && at.phase != phase::LOOKING && at.ballot.round() < rounds && !patient {
                actions.push(Action::Abandon { server });
            }
        }
    }

    pub(super) fn notify(&self, state: &mut State, from: usize, to: usize) {
        state.servers[to].ballot = self.notified(state, from, to);
    }

    pub(super) fn decide(&self, state: &mut State, server: usize, leader: u8) {
        let at = state.servers[server];
        let chosen = state.servers[usize::from(leader - 1)];
        let voted =
            |index: &usize| *index == server || at.ballot.heard(*index) == LastNotification::Vote(leader);
        let stale = |index: usize| {
            let voter = &state.servers[index];
            (voter.current, voter.last()) > (chosen.current, chosen.last())
        };
        if at.ballot.vote() == leader && (0..SERVERS_MAX).filter(voted).any(stale) {
            state.stain |= ghost::STALE_ELECTED;
        }
        let at = &mut state.servers[server];
        at.leader = leader;
        at.phase = if usize::from(leader) == server + 1 { phase::DISCOVERING } else { phase::REGISTERED };
        // From now on it reports its leader and the round in which that leader was elected.
        let joins = at.ballot.vote() != leader && chosen.leads();
        at.ballot = Ballot::new(if joins { chosen.ballot.round() } else { at.ballot.round() }, leader);
    }
}

/// Whether a server is or follows a leader that has a follower. The rest of the protocol takes over from
/// there.
pub(super) fn has_quorum(state: &State, server: usize) -> bool {
    let leader = state.servers[server].leader;
    leader != 0 && {
        let leader = usize::from(leader - 1);
        state.servers[leader].leads() && state.learners(leader).next().is_some()
    }
}
