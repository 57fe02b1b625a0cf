//! The model's properties: safety from the paper's Figure 3 and section 5, witnesses that it is not vacuous,
//! and liveness in a stable network.

use crate::check::SpecProperty;
use crate::family::tables::{applicable, property};

use super::Raft;
use super::state::{Log, Role, State, ghost};

/// All properties.
pub(crate) fn all() -> Vec<SpecProperty<Raft>> {
    applicable(&[
        property("election-safety", "raft/safety/1")
            .summary("no term is won twice, and no two servers lead the same term")
            .always(|model, state: &State| {
                state.ghost_flags & ghost::TERM_WON_TWICE == 0
                    && leaders(model, state).all(|one| {
                        leaders(model, state)
                            .all(|other| one == other || state.term(one) != state.term(other))
                    })
            }),
        property("leader-append-only", "raft/safety/2")
            .summary("a leader never overwrites or deletes entries of its own log")
            .always(|_, state: &State| state.ghost_flags & ghost::LEADER_REWROTE == 0),
        property("log-matching", "raft/safety/3")
            .summary("logs that agree on the term at an index are identical up to that index")
            .always(|model, state: &State| {
                let logs = &state.logs[..usize::from(model.bounds.nodes)];
                logs.iter().enumerate().all(|(at, &one)| logs[..at].iter().all(|&other| match_up(one, other)))
            }),
        property("leader-completeness", "raft/safety/4")
            .summary("a leader's log holds every entry that was committed in an earlier term")
            .always(|model, state| leaders(model, state).all(|leader| complete(state, leader))),
        property("state-machine-safety", "raft/safety/5")
            .summary("every server applies the same entry at an index as the first server that ever applied one there")
            .always(|model, state: &State| {
                (0..usize::from(model.bounds.nodes)).all(|server| {
                    let applied = state.commit(server);
                    state.logs[server].prefix(applied) == state.committed.prefix(applied)
                })
            }),
        property("committed-on-majority", "raft/safety/6")
            .summary("every committed entry is on the disks of a majority")
            .always(|model, state: &State| {
                let entries = state.committed.len();
                let holders = (0..usize::from(model.bounds.nodes)).filter(|&server| {
                    state.flushed(server) >= entries && state.logs[server].prefix(entries) == state.committed
                });
                entries == 0 || holders.count() > usize::from(model.bounds.nodes / 2)
            }),
        property("commit-monotone", "raft/safety/7")
            .summary("a running server's commitIndex never decreases")
            .always(|_, state: &State| state.ghost_flags & ghost::COMMIT_WENT_BACK == 0),
        property("last-term-led", "raft/leader/1")
            .summary("a leader is elected in the last term that the bounds allow")
            .sometimes(|model, state: &State| {
                leaders(model, state).any(|leader| state.term(leader) == model.bounds.terms)
            }),
        property("two-leaders", "raft/term/2")
            .summary("a deposed leader still believes that it leads, alongside its successor")
            .sometimes(|model, state| leaders(model, state).count() > 1),
        property("logs-diverge", "raft/append/2")
            .summary("two logs hold different entries at the same index")
            .sometimes(|model, state: &State| {
                let logs = &state.logs[..usize::from(model.bounds.nodes)];
                logs.iter().any(|one| {
                    logs.iter().any(|other| {
                        let shared = one.len().min(other.len());
                        one.prefix(shared) != other.prefix(shared)
                    })
                })
            }),
        property("truncated", "raft/append/3")
            .summary("a leader was elected, and its no-op is no longer in any log")
            .sometimes(|model, state: &State| {
                let logs = &state.logs[..usize::from(model.bounds.nodes)];
                (1..=model.bounds.terms).any(|term| {
                    state.won >> term & 1 != 0
                        && logs.iter().all(|log| (1..=log.len()).all(|index| log.term_at(index) != term))
                })
            }),
        property("committed-everywhere", "raft/commit/3")
            .summary("every server knows of a commit")
            .sometimes(|model, state: &State| {
                (0..usize::from(model.bounds.nodes)).all(|server| state.commit(server) > 0)
            }),
        property("committed-by-successor", "raft/commit/2")
            .summary("an entry of an earlier term is committed by a later leader (Figure 8 (e))")
            .sometimes(|_, state: &State| {
                (1..=state.committed.len())
                    .any(|index| state.committed.term_at(index) < state.committed_in(index))
            }),
        property("leader-elected", "raft/live/1")
            .summary("once the network is stable, some server leads and all the others follow it")
            .leads_to(
                |_, state: &State| state.is_stable(),
                |model, state: &State| leaders(model, state).any(|leader| followed(model, state, leader)),
            ),
        property("log-committed", "raft/live/2")
            .summary("once the network is stable, some leader's whole log is committed")
            .leads_to(
                |_, state: &State| state.is_stable(),
                |model, state: &State| {
                    leaders(model, state).any(|leader| {
                        followed(model, state, leader) && state.commit(leader) == state.logs[leader].len()
                    })
                },
            ),
        property("logs-converge", "raft/live/3")
            .summary("once the network is stable, all servers hold the same log and know how far it is committed")
            .leads_to(
                |_, state: &State| state.is_stable(),
                |model, state: &State| {
                    leaders(model, state).any(|leader| {
                        followed(model, state, leader)
                            && (0..usize::from(model.bounds.nodes)).all(|server| {
                                state.logs[server] == state.logs[leader]
                                    && state.commit(server) == state.commit(leader)
                            })
                    })
                },
            ),
    ])
}

/// The current leaders.
fn leaders<'a>(model: &Raft, state: &'a State) -> impl Iterator<Item = usize> + 'a {
    (0..usize::from(model.bounds.nodes)).filter(|&server| state.role(server) == Role::Leader)
}

/// Whether every server is in the term of `leader`.
fn followed(model: &Raft, state: &State, leader: usize) -> bool {
    (0..usize::from(model.bounds.nodes)).all(|server| state.term(server) == state.term(leader))
}

/// Whether a leader holds what was committed in terms before its own.
fn complete(state: &State, leader: usize) -> bool {
    (1..=state.committed.len()).all(|index| {
        state.committed_in(index) >= state.term(leader)
            || state.committed.get(index) == state.logs[leader].get(index)
    })
}

/// Whether two logs are identical up to the last index at which their terms agree. That covers all lower
/// indices too.
fn match_up(one: Log, other: Log) -> bool {
    let shared = one.len().min(other.len());
    (1..=shared)
        .rev()
        .find(|&index| one.term_at(index) == other.term_at(index))
        .is_none_or(|index| one.prefix(index) == other.prefix(index))
}
