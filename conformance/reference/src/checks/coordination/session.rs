//! Sessions.

use std::time::Duration;

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::ensemble::tree::Tree;
use highwater_conformance_suite::{checks, ensure};
use highwater_core::zab::Effect;
use highwater_jute::ErrorCode;

/// An open session.
#[derive(Clone, Copy)]
pub(crate) struct Session {
    pub(crate) id: i64,
    pub(crate) timeout_ms: i32,
    /// The last of its requests that took effect.
    pub(crate) xid: i32,
}

/// A leader has proposed to open a session.
pub(crate) struct NewSession<'a> {
    pub(crate) id: i64,
    pub(crate) sessions: &'a [Session],
}

fn id_is_unused(&NewSession { id, sessions }: &NewSession<'_>) -> Outcome {
    ensure!(sessions.iter().all(|session| session.id != id), "a new id", "the session {id:#x} opened twice");
    Ok(())
}

/// A leader has proposed to close a session, and to delete these paths.
pub(crate) struct ClosedSession<'a> {
    pub(crate) id: i64,
    pub(crate) paths: &'a [String],
    pub(crate) tree: &'a Tree,
}

fn deletes_its_ephemerals(&ClosedSession { id, paths, tree }: &ClosedSession<'_>) -> Outcome {
    ensure!(
        tree.0.iter().all(|entry| paths.contains(&entry.path) == (entry.owner == Some(id)))
            && paths.iter().all(|path| tree.get(path).is_some()),
        "exactly its own nodes",
        "the close of a session deleting {paths:?}"
    );
    Ok(())
}

/// A leader has expired a session.
pub(crate) struct Expiry {
    pub(crate) timeout: Duration,
    /// The time since it last heard from the session, or began to lead.
    pub(crate) silence: Duration,
}

fn lasts_for_its_timeout(&Expiry { timeout, silence }: &Expiry) -> Outcome {
    ensure!(
        silence >= timeout,
        "it to stay alive",
        "a session of {timeout:?} expired after {silence:?} of silence"
    );
    Ok(())
}

/// A leader has looked for sessions to expire, and kept this one.
pub(crate) struct KeptSession {
    pub(crate) timeout: Duration,
    pub(crate) silence: Duration,
    pub(crate) tick: Duration,
}

fn expires_within_a_tick(&KeptSession { timeout, silence, tick }: &KeptSession) -> Outcome {
    ensure!(silence < timeout + tick, "it to end", "a session kept a tick after its timeout");
    Ok(())
}

/// A leader has decided a request of a session whose close it had proposed.
pub(crate) struct RequestAfterClose {
    pub(crate) request: &'static str,
    pub(crate) was_granted: bool,
}

fn closed_session_does_nothing(&RequestAfterClose { request, was_granted }: &RequestAfterClose) -> Outcome {
    ensure!(!was_granted, "a refusal", "{request} granted after its session has ended");
    Ok(())
}

/// A leader has decided a write.
pub(crate) struct ForwardedWrite {
    /// The server that got the request, and the one at which the session was last resumed.
    pub(crate) via: Member,
    pub(crate) owner: Member,
    pub(crate) error: Option<ErrorCode>,
}

fn only_its_server_may_write(&ForwardedWrite { via, owner, error }: &ForwardedWrite) -> Outcome {
    ensure!(
        if via == owner { error != Some(ErrorCode::SessionMoved) } else { error.is_some() },
        "requests to be taken from {owner} alone, to which the session is attached",
        "a request from {via} {}",
        if error.is_none() { "granted" } else { "refused" }
    );
    Ok(())
}

/// A leader has granted a write.
pub(crate) struct GrantedWrite {
    pub(crate) zxid: i64,
    pub(crate) xid: i32,
    /// The session's last request that took effect.
    pub(crate) last_xid: i32,
}

fn writes_keep_their_order(&GrantedWrite { zxid, xid, last_xid }: &GrantedWrite) -> Outcome {
    ensure!(
        xid > last_xid,
        "a refusal",
        "a request granted as {zxid:#x} after a later one of the same session"
    );
    Ok(())
}

/// What a leader's core does on a sync, and on the acknowledgements that commit everything before it.
pub(crate) struct SyncEffects<'a>(pub(crate) &'a [Effect]);

fn sync_completes(SyncEffects(effects): &SyncEffects<'_>) -> Outcome {
    ensure!(
        effects.iter().any(|effect| matches!(effect, Effect::Synced { .. })),
        "a response",
        "a sync left waiting when everything is committed"
    );
    Ok(())
}

checks! {
    NewSession<'_>: ["coordination/session/1" => id_is_unused];
    ClosedSession<'_>: ["coordination/session/4" => deletes_its_ephemerals];
    Expiry: ["coordination/session/4" => lasts_for_its_timeout];
    KeptSession: ["coordination/session/4" => expires_within_a_tick];
    RequestAfterClose: ["coordination/session/5" => closed_session_does_nothing];
    ForwardedWrite: ["coordination/session/6" => only_its_server_may_write];
    GrantedWrite: ["coordination/session/6" => writes_keep_their_order];
    SyncEffects<'_>: ["coordination/session/12" => sync_completes];
}
