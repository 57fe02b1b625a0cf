//! The properties: invariants, witnesses and liveness.

use super::Zab;
use super::election::has_quorum;
use super::rules::Bounds;
use super::state::{
    History, LastNotification, Mode, Plan, SERVERS_MAX, Server, State, counter_of, epoch_of, ghost, phase,
};
use crate::check::SpecProperty;
use crate::family::tables::{applicable, property};

/// All properties. A witness is included only if the bounds allow it, and liveness only if faults stop.
pub(super) fn all(bounds: &Bounds) -> Vec<SpecProperty<Zab>> {
    let mut properties = if bounds.is_full_election() { of_votes(bounds) } else { of_histories(bounds) };
    properties.extend(
        property("leader-established", "zab/liveness/1")
            .summary("once faults stop, a leader is eventually established")
            .only_if(bounds.stabilise != 0)
            .leads_to(|_, state: &State| state.is_stable(), is_led),
    );
    properties
}

fn of_histories(bounds: &Bounds) -> Vec<SpecProperty<Zab>> {
    let has_writes = bounds.transactions > 0;
    let histories_diverge = has_writes && bounds.epochs > 1 && bounds.servers > 2;
    applicable(&[
        property("process-consistency", "zab/safety/1")
            .summary("for any two servers, what one has delivered is a prefix of what the other has")
            .always(|model, state: &State| served(model, state).all(|own| agree(own, state.delivered))),
        property("leader-log-completeness", "zab/safety/2")
            .summary("an established leader holds everything delivered in earlier epochs")
            .always(leader_log_completeness),
        property("committed-log-monotonicity", "zab/safety/3")
            .summary("a running server never retracts a delivered transaction")
            .always(|_, state: &State| state.stain & ghost::TAKEN_BACK == 0),
        property("established-leader-unique", "zab/safety/4")
            .summary("at most one leader is ever established in an epoch")
            .always(|_, state: &State| state.stain & ghost::SECOND_LEADER == 0),
        property("epoch-proposed-once", "zab/safety/5")
            .summary("no leader proposes an epoch that a quorum has acknowledged to another leader")
            .always(|_, state: &State| state.stain & ghost::EPOCH_AGAIN == 0),
        property("primary-order", "zab/safety/6")
            .summary("a server delivers transactions in zxid order, with no gaps within an epoch")
            .always(|model, state| served(model, state).all(is_in_order)),
        property("integrity", "zab/safety/7")
            .summary("every delivered transaction was proposed by the leader of its epoch")
            .always(|_, state: &State| {
                state.delivered.zxids().all(|zxid| state.established >> epoch_of(zxid) & 1 == 1)
            }),
        property("committed-durable", "zab/safety/8")
            .summary("every transaction delivered anywhere is on disk on a quorum")
            .always(committed_durable),
        property("stream-continuous", "zab/safety/9")
            .summary("what a learner receives from its leader continues its history without gaps or repeats")
            .always(|_, state: &State| state.stain & ghost::STREAM_BROKEN == 0),
        property("epoch-proposed", "zab/discovery/1")
            .summary("a leader has heard from a quorum and proposed an epoch")
            .sometimes(|model, state| servers(model, state).any(|server| server.phase == phase::DISCOVERING)),
        property("learner-serves", "zab/sync/14")
            .summary("a learner has been told that it is up to date")
            .sometimes(|model, state| servers(model, state).any(|server| server.phase == phase::SERVING)),
        property("epoch-repeated", "zab/discovery/4")
            .summary("a learner acknowledges an epoch that it had already accepted")
            .only_if(bounds.servers > 2)
            .sometimes(|model, state| servers(model, state).any(|server| server.phase == phase::REPEATING)),
        property("acknowledgement-under-way", "zab/broadcast/3")
            .summary("a follower has flushed a transaction, and its leader does not know yet")
            .only_if(has_writes)
            .sometimes(|model, state| servers(model, state).any(|server| server.acked < server.received)),
        property("follower-delivers", "zab/broadcast/5")
            .summary("a follower delivers what was proposed to it")
            .only_if(has_writes)
            .sometimes(|model, state| {
                servers(model, state).any(|server| {
                    server.phase == phase::SERVING
                        && server.delivered > 0
                        && epoch_of(server.log.get(server.delivered - 1)) == server.current
                })
            }),
        property("unflushed-tail", "zab/log/1")
            .summary("a leader holds a transaction that a crash would lose")
            .only_if(has_writes)
            .sometimes(|model, state| {
                servers(model, state).any(|server| server.leads() && server.log != server.disk)
            }),
        property("committed-without-leader", "zab/broadcast/4")
            .summary("a transaction is committed before it is on its leader's disk")
            .only_if(has_writes && bounds.servers > 2)
            .sometimes(|model, state| {
                let mut leaders = servers(model, state).filter(|server| server.phase == phase::ESTABLISHED);
                leaders.any(|leader| leader.delivered > leader.disk.len())
            }),
        property("second-transaction", "zab/broadcast/1")
            .summary("an epoch has a second transaction")
            .only_if(bounds.transactions > 1 && bounds.counter > 1)
            .sometimes(|_, state: &State| state.delivered.zxids().any(|zxid| counter_of(zxid) == 2)),
        property("two-leaders", "zab/safety/4")
            .summary("a leader does not yet know that another is established in a later epoch")
            .only_if(histories_diverge)
            .sometimes(|model, state| {
                let established = servers(model, state).filter(|server| server.phase == phase::ESTABLISHED);
                established.count() > 1
            }),
        property("learner-ahead", "zab/discovery/6")
            .summary("a learner with a more recent history than its leader's is about to be rejected")
            .only_if(histories_diverge)
            .sometimes(|model, state: &State| {
                servers(model, state).any(|server| {
                    server.phase == phase::ACCEPTED && {
                        let leader = &state.servers[usize::from(server.leader - 1)];
                        leader.summary != 0 && model.is_ahead(server, leader.summary - 1, leader)
                    }
                })
            }),
        property("difference-sent", "zab/sync/1")
            .summary("a learner is being sent the transactions that it lacks")
            .only_if(histories_diverge)
            .sometimes(|model, state| {
                plans(model, state).any(|plan| plan.mode == Mode::Diff && plan.from < plan.to)
            }),
        property("truncation-ahead", "zab/sync/2")
            .summary("a learner is about to lose transactions that its leader does not have")
            .only_if(histories_diverge)
            .sometimes(|model, state| plans(model, state).any(|plan| plan.mode == Mode::Trunc)),
        property("old-history-committed", "zab/sync/13")
            .summary("a transaction that its own leader never committed is committed with the next leader's history")
            .only_if(histories_diverge)
            .sometimes(|_, state: &State| {
                !state.delivered.is_empty() && epoch_of(state.delivered.last()) < state.delivered_in
            }),
        property("uncommitted-kept", "zab/log/2")
            .summary("a looking server holds a transaction that was never committed")
            .only_if(histories_diverge)
            .sometimes(|model, state: &State| {
                servers(model, state)
                    .any(|server| server.phase == phase::LOOKING && server.log.len() > state.delivered.len())
            }),
        property("snapshot-sent", "zab/sync/3")
            .summary("a leader sends a learner its full state")
            .only_if(has_writes && bounds.snapshots > 0 && bounds.servers > 2)
            .sometimes(|model, state| plans(model, state).any(|plan| plan.mode == Mode::Snap)),
    ])
}

fn of_votes(bounds: &Bounds) -> Vec<SpecProperty<Zab>> {
    applicable(&[
        property("elected-most-recent", "zab/safety/10")
            .summary(
                "an elected server's history is at least as recent as that of every server that voted for it",
            )
            .always(|_, state: &State| state.stain & ghost::STALE_ELECTED == 0),
        property("vote-adopted", "zab/vote/6")
            .summary("a looking server votes for another server")
            .sometimes(|model, state| {
                looking_servers(model, state).any(|(index, at)| usize::from(at.ballot.vote()) != index + 1)
            }),
        property("elected-by-votes", "zab/vote/7")
            .summary("one server leads and another follows it")
            .sometimes(|model, state| {
                (0..usize::from(model.bounds.servers)).any(|server| has_quorum(state, server))
            }),
        property("told-of-a-leader", "zab/vote/8")
            .summary("a looking server has heard from a leader or follower")
            .sometimes(|model, state| {
                looking_servers(model, state).any(|(_, at)| settled(at).next().is_some())
            }),
        property("second-round", "zab/vote/3")
            .summary("a server looks for a leader again, in its next round")
            .only_if(bounds.epochs > 1)
            .sometimes(|model, state| looking_servers(model, state).any(|(_, at)| at.ballot.round() > 1)),
        property("rounds-differ", "zab/vote/5")
            .summary("two servers look for a leader in different rounds")
            .only_if(bounds.epochs > 1)
            .sometimes(|model, state| {
                let mut rounds = looking_servers(model, state).map(|(_, at)| at.ballot.round());
                rounds.next().is_some_and(|first| rounds.any(|other| other != first))
            }),
        property("round-taken-on", "zab/vote/4")
            .summary("a server that moved to a later round still knows of a leader, and votes again")
            .only_if(bounds.epochs > 1)
            .sometimes(|model, state| {
                looking_servers(model, state).any(|(_, at)| {
                    at.ballot.round() > 1
                        && settled(at).next().is_some()
                        && (0..SERVERS_MAX)
                            .any(|other| matches!(at.ballot.heard(other), LastNotification::Vote(_)))
                })
            }),
        property("ensemble-found", "zab/vote/9")
            .summary("a looking server has heard from a quorum in another round that it has a leader")
            .only_if(bounds.epochs > 1 && bounds.servers > 2)
            .sometimes(|model, state| {
                looking_servers(model, state).any(|(_, at)| {
                    let leaders: Vec<u8> = settled(at).collect();
                    leaders.len() > 1 && leaders[0] == leaders[1]
                })
            }),
    ])
}

/// The learners' synchronisation plans.
fn plans<'a>(model: &Zab, state: &'a State) -> impl Iterator<Item = Plan> + use<'a> {
    servers(model, state).filter(|server| server.plan != 0).map(|server| Plan::unpack(server.plan))
}

/// The looking servers, with their indices.
fn looking_servers<'a>(model: &Zab, state: &'a State) -> impl Iterator<Item = (usize, &'a Server)> + use<'a> {
    let servers = state.servers[..usize::from(model.bounds.servers)].iter().enumerate();
    servers.filter(|(_, server)| server.phase == phase::LOOKING)
}

/// The leaders that other servers report, if elected in a different round from this server's.
fn settled(server: &Server) -> impl Iterator<Item = u8> + '_ {
    (0..SERVERS_MAX).filter_map(|other| match server.ballot.heard(other) {
        LastNotification::Settled(leader) => Some(leader),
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
