//! A state of the ensemble as JSON.

use serde::{Deserialize, Serialize};

use super::Zab;
use super::state::{
    Ballot, HISTORY_MAX, History, LastNotification, Mode, Plan, ROUNDS_MAX, SERVERS_MAX, Server, State, Zxid,
    ghost, phase, zxid,
};
use super::story::zxid_name;
use crate::family::ghost_flags::{self, GhostFlag};
use crate::family::unknown;

/// A state, for display and for `--from`. Transactions are written like `x@2`, the first of epoch 2.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReadableState {
    /// The servers, in order.
    pub servers: Vec<ReadableServer>,
    /// The longest history that any server ever delivered.
    pub delivered: Vec<String>,
    /// The epoch in which it last grew.
    pub delivered_in: u8,
    /// The epochs in which a leader was established.
    pub established: Vec<u8>,
    /// The epochs that a quorum has acknowledged to a leader.
    pub acknowledged: Vec<u8>,
    /// Violations in earlier steps.
    pub stains: Vec<String>,
    /// Transactions proposed so far.
    pub transactions: u8,
    /// Restarts so far.
    pub restarts: u8,
    /// Snapshots sent so far where transactions would have been enough.
    pub snapshots: u8,
    /// Whether faults have stopped.
    pub stable: bool,
}

/// A server. Zero and empty fields are omitted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct ReadableServer {
    /// `looking`, `discovering`, `synchronising`, `established`, `registered`, `accepted`, …
    pub phase: String,
    /// The leader's number, which is its own if it leads.
    #[serde(skip_serializing_if = "is_zero")]
    pub leader: u8,
    /// The accepted epoch.
    pub accepted: u8,
    /// The current epoch.
    pub current: u8,
    /// Its history in memory.
    pub log: Vec<String>,
    /// Its history on disk, if different.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<Vec<String>>,
    /// For a leader: the epoch that it proposes or leads.
    #[serde(skip_serializing_if = "is_zero")]
    pub epoch: u8,
    /// For a leader whose epoch is not acknowledged yet: its initial current epoch plus one.
    #[serde(skip_serializing_if = "is_zero")]
    pub summary: u8,
    /// How many transactions it has delivered.
    #[serde(skip_serializing_if = "is_zero")]
    pub delivered: u8,
    /// Its synchronisation plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync: Option<ReadableSync>,
    /// How many of the leader's transactions have reached it.
    #[serde(skip_serializing_if = "is_zero")]
    pub received: u8,
    /// How many of those the leader knows to be on its disk.
    #[serde(skip_serializing_if = "is_zero")]
    pub acked: u8,
    /// How many of the leader's commits have reached it.
    #[serde(skip_serializing_if = "is_zero")]
    pub told: u8,
    /// How many transactions its leader still counts it as having acknowledged, whatever it has lost since.
    #[serde(skip_serializing_if = "is_zero")]
    pub vouched: u8,
    /// The zxid that it believes is its last, if its history ends elsewhere.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub claims: String,
    /// The indices of the transactions that it cannot pass on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unlisted: Vec<u8>,
    /// Its state in the full election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ballot: Option<ReadableBallot>,
}

/// A learner's synchronisation plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReadableSync {
    /// `DIFF`, `TRUNC` or `SNAP`.
    pub mode: String,
    /// The index of the first of the leader's transactions that it is sent.
    pub from: u8,
    /// The end of the transactions that it is sent before NEWLEADER.
    pub to: u8,
}

/// A server's state in the full election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReadableBallot {
    /// Its round.
    pub round: u8,
    /// The number of the server that it votes for, or has as its leader.
    pub vote: u8,
    /// What it last heard from each server: `-`, `vote 2`, `settled 2` or, for its own round,
    /// `settled-here 2`.
    pub heard: Vec<String>,
}

#[inline]
fn is_zero(value: &u8) -> bool {
    *value == 0
}

const GHOST_FLAGS: [GhostFlag; 5] = [
    (ghost::SECOND_LEADER, "second-leader"),
    (ghost::EPOCH_AGAIN, "epoch-proposed-again"),
    (ghost::TAKEN_BACK, "delivered-taken-back"),
    (ghost::STREAM_BROKEN, "stream-broken"),
    (ghost::STALE_ELECTED, "stale-elected"),
];

#[inline]
pub(super) fn read(model: &Zab, state: &State) -> ReadableState {
    ReadableState {
        servers: state.servers[..usize::from(model.bounds.servers)].iter().map(read_server).collect(),
        delivered: names(state.delivered),
        delivered_in: state.delivered_in,
        established: bits(state.established),
        acknowledged: bits(state.acknowledged),
        stains: ghost_flags::names(&GHOST_FLAGS, state.stain),
        transactions: state.transactions,
        restarts: state.restarts,
        snapshots: state.snapshots,
        stable: state.is_stable(),
    }
}

#[inline]
fn read_server(server: &Server) -> ReadableServer {
    ReadableServer {
        phase: phase::NAMES[usize::from(server.phase)].to_owned(),
        leader: server.leader,
        accepted: server.accepted,
        current: server.current,
        log: names(server.log),
        disk: (server.disk != server.log).then(|| names(server.disk)),
        epoch: server.epoch,
        summary: server.summary,
        delivered: server.delivered,
        sync: (server.plan != 0).then(|| {
            let Plan { mode, from, to } = Plan::unpack(server.plan);
            ReadableSync { mode: mode.name().to_owned(), from, to }
        }),
        received: server.received,
        acked: server.acked,
        told: server.told,
        vouched: server.vouched,
        claims: if server.claimed == 0 { String::new() } else { zxid_name(server.claimed) },
        unlisted: bits(server.unlisted),
        ballot: (server.ballot != Ballot::default()).then(|| read_ballot(server.ballot)),
    }
}

#[inline]
fn read_ballot(ballot: Ballot) -> ReadableBallot {
    let heard = |server| match ballot.heard(server) {
        LastNotification::Nothing => "-".to_owned(),
        LastNotification::Vote(named) => format!("vote {named}"),
        LastNotification::Settled(named) => format!("settled {named}"),
        LastNotification::SettledHere(named) => format!("settled-here {named}"),
    };
    ReadableBallot {
        round: ballot.round(),
        vote: ballot.vote(),
        heard: (0..SERVERS_MAX).map(heard).collect(),
    }
}

#[inline]
fn names(history: History) -> Vec<String> {
    history.zxids().map(zxid_name).collect()
}

#[inline]
fn bits(set: u8) -> Vec<u8> {
    (0..8).filter(|bit| set >> bit & 1 == 1).collect()
}

#[inline]
pub(super) fn write(model: &Zab, readable: &ReadableState) -> Result<State, String> {
    let (found, expected) = (readable.servers.len(), usize::from(model.bounds.servers));
    if found != expected {
        return Err(format!(
            "the state has {found} servers, but the model has {expected}: use --servers {found}"
        ));
    }
    let mut state: State = bytemuck::Zeroable::zeroed();
    for (index, server) in readable.servers.iter().enumerate() {
        let written = write_server(server, model.bounds.servers);
        state.servers[index] = written.map_err(|error| format!("server {}: {error}", index + 1))?;
    }
    for (index, server) in state.servers.iter().enumerate() {
        let leader = server.learns().then(|| usize::from(server.leader - 1));
        if leader.is_some_and(|leader| leader == index || !state.servers[leader].leads())
            && !model.bounds.is_full_election()
        {
            return Err(format!("server {}: it follows {}, which is not a leader", index + 1, server.leader));
        }
    }
    state.delivered = history(&readable.delivered)?;
    state.delivered_in = readable.delivered_in;
    state.established = set(&readable.established)?;
    state.acknowledged = set(&readable.acknowledged)?;
    state.transactions = readable.transactions;
    state.restarts = readable.restarts;
    state.snapshots = readable.snapshots;
    state.stable = u8::from(readable.stable);
    state.stain = ghost_flags::bits(&GHOST_FLAGS, &readable.stains)?;
    Ok(state)
}

#[inline]
fn write_server(readable: &ReadableServer, servers: u8) -> Result<Server, String> {
    let phase = phase::NAMES.iter().position(|name| *name == readable.phase);
    let phase = phase.ok_or_else(|| unknown("phase", &readable.phase, &phase::NAMES))?;
    let log = history(&readable.log)?;
    let disk = readable.disk.as_ref().map_or(Ok(log), |disk| history(disk))?;
    let written = Server {
        log,
        disk,
        ballot: readable.ballot.as_ref().map_or(Ok(Ballot::default()), write_ballot)?,
        phase: phase as u8,
        leader: readable.leader,
        accepted: readable.accepted,
        current: readable.current,
        epoch: readable.epoch,
        summary: readable.summary,
        delivered: readable.delivered,
        plan: readable.sync.as_ref().map_or(Ok(0), write_plan)?,
        received: readable.received,
        acked: readable.acked,
        told: readable.told,
        vouched: readable.vouched,
        claimed: if readable.claims.is_empty() { 0 } else { zxid_of(&readable.claims)? },
        unlisted: set(&readable.unlisted)?,
    };
    if readable.leader > servers || (written.learns() || written.leads()) && readable.leader == 0 {
        return Err(format!("its phase is {}, so its leader cannot be {}", readable.phase, readable.leader));
    }
    let epochs = [written.accepted, written.current, written.epoch, written.summary];
    if let Some(epoch) = epochs.into_iter().find(|epoch| *epoch > 7) {
        return Err(format!("epoch {epoch} is above the limit of 7"));
    }
    if written.delivered > log.len() {
        return Err(format!(
            "it has delivered {} transactions, but has only {}",
            written.delivered,
            log.len()
        ));
    }
    Ok(written)
}

#[inline]
fn write_plan(sync: &ReadableSync) -> Result<u8, String> {
    let mode = [Mode::Diff, Mode::Trunc, Mode::Snap].into_iter().find(|mode| mode.name() == sync.mode);
    let mode = mode.ok_or_else(|| format!("found `{}`, expected DIFF, TRUNC or SNAP", sync.mode))?;
    if sync.from > sync.to || sync.to > HISTORY_MAX {
        return Err(format!(
            "invalid range of transactions sent, {} to {}; the limit is {HISTORY_MAX}",
            sync.from, sync.to
        ));
    }
    Ok(Plan { mode, from: sync.from, to: sync.to }.pack())
}

#[inline]
fn write_ballot(readable: &ReadableBallot) -> Result<Ballot, String> {
    let named = 1..=SERVERS_MAX as u8;
    if readable.round > ROUNDS_MAX || !named.contains(&readable.vote) || readable.heard.len() > SERVERS_MAX {
        return Err(format!("rounds go up to {ROUNDS_MAX}, and servers from 1 to {SERVERS_MAX}"));
    }
    let mut ballot = Ballot::new(readable.round, readable.vote);
    for (server, text) in readable.heard.iter().enumerate() {
        let (kind, of) = text.split_once(' ').unwrap_or((text, "0"));
        let of = of.parse().ok().filter(|of| *of == 0 || named.contains(of));
        let heard = match (kind, of) {
            ("-", Some(0)) => LastNotification::Nothing,
            ("vote", Some(of)) => LastNotification::Vote(of),
            ("settled", Some(of)) => LastNotification::Settled(of),
            ("settled-here", Some(of)) => LastNotification::SettledHere(of),
            _ => return Err(format!("invalid notification `{text}`; expected a form like `vote 2`")),
        };
        ballot = ballot.hearing(server, heard);
    }
    Ok(ballot)
}

#[inline]
fn set(bits: &[u8]) -> Result<u8, String> {
    bits.iter().try_fold(0, |set, bit| {
        if *bit < 8 { Ok(set | 1 << bit) } else { Err(format!("{bit} is above the limit of 7")) }
    })
}

#[inline]
fn history(names: &[String]) -> Result<History, String> {
    if names.len() > usize::from(HISTORY_MAX) {
        return Err(format!("{} transactions; the limit is {HISTORY_MAX}", names.len()));
    }
    names.iter().try_fold(History::default(), |history, name| Ok(history.with(zxid_of(name)?)))
}

#[inline]
fn zxid_of(name: &str) -> Result<Zxid, String> {
    let all = (1..=7).flat_map(|epoch| (0..=3).map(move |counter| zxid(epoch, counter)));
    all.into_iter()
        .find(|zxid| zxid_name(*zxid) == name)
        .ok_or_else(|| format!("invalid transaction {name}; expected a form like x@1"))
}
