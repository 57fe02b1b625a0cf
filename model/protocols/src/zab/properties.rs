//! The properties: invariants, witnesses and liveness.

use super::Zab;
use super::election::has_quorum;
use super::rules::Bounds;
use super::state::{
    Heard, History, Mode, Plan, SERVERS_MAX, Server, State, counter_of, epoch_of, ghost, phase,
};
use crate::check::SpecProperty;

/// All of the model's properties.
pub(super) fn all(bounds: &Bounds) -> Vec<SpecProperty<Zab>> {
    let mut claims = if bounds.is_full_election() { of_votes() } else { of_histories() };
    claims.extend(if bounds.is_full_election() { vote_witnesses(bounds) } else { witnesses(bounds) });
    if bounds.stabilise != 0 {
        claims.push(SpecProperty::leads_to(
            "leader-established",
            "zab/liveness/1",
            "once faults stop, a leader is eventually established",
            |_, state: &State| state.is_stable(),
            is_led,
        ));
    }
    claims
}

fn of_votes() -> Vec<SpecProperty<Zab>> {
    vec![SpecProperty::always(
        "elected-most-recent",
        "zab/safety/10",
        "an elected server's history is at least as recent as that of every server that voted for it",
        |_, state: &State| state.stain & ghost::STALE_ELECTED == 0,
    )]
}

fn of_histories() -> Vec<SpecProperty<Zab>> {
    vec![
        SpecProperty::always(
            "process-consistency",
            "zab/safety/1",
            "for any two servers, what one has delivered is a prefix of what the other has",
            |model, state| served(model, state).all(|own| agree(own, state.delivered)),
        ),
        SpecProperty::always(
            "leader-log-completeness",
            "zab/safety/2",
            "an established leader holds everything delivered in earlier epochs",
            leader_log_completeness,
        ),
        SpecProperty::always(
            "committed-log-monotonicity",
            "zab/safety/3",
            "a running server never retracts a delivered transaction",
            |_, state: &State| state.stain & ghost::TAKEN_BACK == 0,
        ),
        SpecProperty::always(
            "established-leader-unique",
            "zab/safety/4",
            "at most one leader is ever established in an epoch",
            |_, state: &State| state.stain & ghost::SECOND_LEADER == 0,
        ),
        SpecProperty::always(
            "epoch-proposed-once",
            "zab/safety/5",
            "no leader proposes an epoch that a quorum has acknowledged to another leader",
            |_, state: &State| state.stain & ghost::EPOCH_AGAIN == 0,
        ),
        SpecProperty::always(
            "primary-order",
            "zab/safety/6",
            "a server delivers transactions in zxid order, with no gaps within an epoch",
            |model, state| served(model, state).all(is_in_order),
        ),
        SpecProperty::always(
            "integrity",
            "zab/safety/7",
            "every delivered transaction was proposed by the leader of its epoch",
            |_, state: &State| {
                state.delivered.zxids().all(|zxid| state.established >> epoch_of(zxid) & 1 == 1)
            },
        ),
        SpecProperty::always(
            "committed-durable",
            "zab/safety/8",
            "every transaction delivered anywhere is on disk on a quorum",
            committed_durable,
        ),
        SpecProperty::always(
            "stream-continuous",
            "zab/safety/9",
            "what a learner receives from its leader continues its history without gaps or repeats",
            |_, state: &State| state.stain & ghost::STREAM_BROKEN == 0,
        ),
    ]
}

/// Witnesses that the properties are not vacuous, as far as the bounds allow them.
fn witnesses(bounds: &Bounds) -> Vec<SpecProperty<Zab>> {
    let mut witnesses = vec![
        SpecProperty::sometimes(
            "epoch-proposed",
            "zab/discovery/1",
            "a leader has heard from a quorum and proposed an epoch",
            |model, state| servers(model, state).any(|server| server.phase == phase::DISCOVERING),
        ),
        SpecProperty::sometimes(
            "learner-serves",
            "zab/sync/14",
            "a learner has been told that it is up to date",
            |model, state| servers(model, state).any(|server| server.phase == phase::SERVING),
        ),
    ];
    if bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "epoch-repeated",
            "zab/discovery/4",
            "a learner acknowledges an epoch that it had already accepted",
            |model, state| servers(model, state).any(|server| server.phase == phase::REPEATING),
        ));
    }
    if bounds.transactions > 0 {
        witnesses.extend(broadcast_witnesses());
    }
    if bounds.transactions > 0 && bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "committed-without-leader",
            "zab/broadcast/4",
            "a transaction is committed before it is on its leader's disk",
            |model, state| {
                let mut leaders = servers(model, state).filter(|server| server.phase == phase::ESTABLISHED);
                leaders.any(|leader| leader.delivered > leader.disk.len())
            },
        ));
    }
    if bounds.transactions > 1 && bounds.counter > 1 {
        witnesses.push(SpecProperty::sometimes(
            "second-transaction",
            "zab/broadcast/1",
            "an epoch has a second transaction",
            |_, state: &State| state.delivered.zxids().any(|zxid| counter_of(zxid) == 2),
        ));
    }
    if bounds.transactions > 0 && bounds.epochs > 1 && bounds.servers > 2 {
        witnesses.extend(sync_witnesses());
    }
    if bounds.transactions > 0 && bounds.snapshots > 0 && bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "snapshot-sent",
            "zab/sync/3",
            "a leader sends a learner its full state",
            |model, state| plans(model, state).any(|plan| plan.mode == Mode::Snap),
        ));
    }
    witnesses
}

fn broadcast_witnesses() -> [SpecProperty<Zab>; 3] {
    [
        SpecProperty::sometimes(
            "acknowledgement-under-way",
            "zab/broadcast/3",
            "a follower has flushed a transaction, and its leader does not know yet",
            |model, state| servers(model, state).any(|server| server.acked < server.received),
        ),
        SpecProperty::sometimes(
            "follower-delivers",
            "zab/broadcast/5",
            "a follower delivers what was proposed to it",
            |model, state| {
                servers(model, state).any(|server| {
                    server.phase == phase::SERVING
                        && server.delivered > 0
                        && epoch_of(server.log.get(server.delivered - 1)) == server.current
                })
            },
        ),
        SpecProperty::sometimes(
            "unflushed-tail",
            "zab/log/1",
            "a leader holds a transaction that a crash would lose",
            |model, state| servers(model, state).any(|server| server.leads() && server.log != server.disk),
        ),
    ]
}

fn sync_witnesses() -> [SpecProperty<Zab>; 6] {
    [
        SpecProperty::sometimes(
            "two-leaders",
            "zab/safety/4",
            "a leader does not yet know that another is established in a later epoch",
            |model, state| {
                let established = servers(model, state).filter(|server| server.phase == phase::ESTABLISHED);
                established.count() > 1
            },
        ),
        SpecProperty::sometimes(
            "learner-ahead",
            "zab/discovery/6",
            "a learner with a more recent history than its leader's is about to be rejected",
            |model, state| {
                servers(model, state).any(|server| {
                    server.phase == phase::ACCEPTED && {
                        let leader = &state.servers[usize::from(server.leader - 1)];
                        leader.summary != 0 && model.is_ahead(server, leader.summary - 1, leader)
                    }
                })
            },
        ),
        SpecProperty::sometimes(
            "difference-sent",
            "zab/sync/1",
            "a learner is being sent the transactions that it lacks",
            |model, state| plans(model, state).any(|plan| plan.mode == Mode::Diff && plan.from < plan.to),
        ),
        SpecProperty::sometimes(
            "truncation-ahead",
            "zab/sync/2",
            "a learner is about to lose transactions that its leader does not have",
            |model, state| plans(model, state).any(|plan| plan.mode == Mode::Trunc),
        ),
        SpecProperty::sometimes(
            "old-history-committed",
            "zab/sync/13",
            "a transaction that its own leader never committed is committed with the next leader's history",
            |_, state: &State| {
                !state.delivered.is_empty() && epoch_of(state.delivered.last()) < state.delivered_in
            },
        ),
        SpecProperty::sometimes(
            "uncommitted-kept",
            "zab/log/2",
            "a looking server holds a transaction that was never committed",
            |model, state| {
                servers(model, state)
                    .any(|server| server.phase == phase::LOOKING && server.log.len() > state.delivered.len())
            },
        ),
    ]
}

/// The learners' synchronisation plans.
fn plans<'a>(model: &Zab, state: &'a State) -> impl Iterator<Item = Plan> + use<'a> {
    servers(model, state).filter(|server| server.plan != 0).map(|server| Plan::unpack(server.plan))
}

fn vote_witnesses(bounds: &Bounds) -> Vec<SpecProperty<Zab>> {
    let mut witnesses = vec![
        SpecProperty::sometimes(
            "vote-adopted",
            "zab/vote/6",
            "a looking server votes for another server",
            |model, state| {
                lookers(model, state).any(|(index, at)| usize::from(at.ballot.vote()) != index + 1)
            },
        ),
        SpecProperty::sometimes(
            "elected-by-votes",
            "zab/vote/7",
            "one server leads and another follows it",
            |model, state| (0..usize::from(model.bounds.servers)).any(|server| has_quorum(state, server)),
        ),
        SpecProperty::sometimes(
            "told-of-a-leader",
            "zab/vote/8",
            "a looking server has heard from a leader or follower",
            |model, state| lookers(model, state).any(|(_, at)| settled(at).next().is_some()),
        ),
    ];
    if bounds.epochs > 1 {
        witnesses.extend([
            SpecProperty::sometimes(
                "second-round",
                "zab/vote/3",
                "a server looks for a leader again, in its next round",
                |model, state| lookers(model, state).any(|(_, at)| at.ballot.round() > 1),
            ),
            SpecProperty::sometimes(
                "rounds-differ",
                "zab/vote/5",
                "two servers look for a leader in different rounds",
                |model, state| {
                    let mut rounds = lookers(model, state).map(|(_, at)| at.ballot.round());
                    rounds.next().is_some_and(|first| rounds.any(|other| other != first))
                },
            ),
            SpecProperty::sometimes(
                "round-taken-on",
                "zab/vote/4",
                "a server that moved to a later round still knows of a leader, and votes again",
                |model, state| {
                    lookers(model, state).any(|(_, at)| {
                        at.ballot.round() > 1
                            && settled(at).next().is_some()
                            && (0..SERVERS_MAX).any(|other| matches!(at.ballot.heard(other), Heard::Vote(_)))
                    })
                },
            ),
        ]);
    }
    if bounds.epochs > 1 && bounds.servers > 2 {
        witnesses.push(SpecProperty::sometimes(
            "ensemble-found",
            "zab/vote/9",
            "a looking server has heard from a quorum in another round that it has a leader",
            |model, state| {
                lookers(model, state).any(|(_, at)| {
                    let leaders: Vec<u8> = settled(at).collect();
                    leaders.len() > 1 && leaders[0] == leaders[1]
                })
            },
        ));
    }
    witnesses
}

/// The looking servers, with their indices.
fn lookers<'a>(model: &Zab, state: &'a State) -> impl Iterator<Item = (usize, &'a Server)> + use<'a> {
    let servers = state.servers[..usize::from(model.bounds.servers)].iter().enumerate();
    servers.filter(|(_, server)| server.phase == phase::LOOKING)
}

/// The leaders that other servers report, if elected in a different round from this server's.
fn settled(server: &Server) -> impl Iterator<Item = u8> + '_ {
    (0..SERVERS_MAX).filter_map(|other| match server.ballot.heard(other) {
        Heard::Settled(leader) => Some(leader),
        _ => None,
    })
}

/// The servers that are up.
fn servers<'a>(model: &Zab, state: &'a State) -> impl Iterator<Item = &'a Server> + use<'a> {
    state.servers[..usize::from(model.bounds.servers)].iter().filter(|server| server.is_up())
}

/// Each server's delivered history.
fn served(model: &Zab, state: &State) -> impl Iterator<Item = History> {
    servers(model, state).map(|server| server.log.prefix(server.delivered))
}

fn agree(one: History, other: History) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn leader_log_completeness(model: &Zab, state: &State) -> bool {
    servers(model, state)
        .filter(|server| server.phase == phase::ESTABLISHED && server.epoch > state.delivered_in)
        .all(|server| server.log.starts_with(state.delivered))
}

fn is_in_order(history: History) -> bool {
    let mut before = 0;
    history.zxids().all(|zxid| {
        let follows = if epoch_of(zxid) == epoch_of(before) { zxid == before + 1 } else { zxid > before };
        let begins = epoch_of(zxid) == epoch_of(before) || counter_of(zxid) <= 1;
        before = zxid;
        follows && begins
    })
}

fn committed_durable(model: &Zab, state: &State) -> bool {
    let holding = servers(model, state).filter(|server| server.disk.starts_with(state.delivered));
    model.bounds.is_quorum(holding.count())
}

/// Whether some leader is established and a quorum is serving.
pub(super) fn is_led(model: &Zab, state: &State) -> bool {
    if model.bounds.is_full_election() {
        return (0..usize::from(model.bounds.servers)).any(|server| has_quorum(state, server));
    }
    (0..usize::from(model.bounds.servers)).any(|leader| {
        state.servers[leader].phase == phase::ESTABLISHED
            && state.learners(leader).any(|learner| state.servers[learner].phase == phase::SERVING)
    })
}
