//! Scripts about when sessions expire. Mostly their clock is another session's expiry, which a slow server delays too.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_jute::connect::ConnectRequest;
use highwater_jute::{CreateMode, Request};
use tokio::time::Instant;

use super::client::{Client, OK, Script, create_as, delete, exists, new_session, on, reading, set, set_acl};
use super::watches::{PERSISTENT, add};
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms};
use crate::workload::zookeeper::numbers::number;

const SHORT_MS: i32 = 2000;

/// A leader that commits each write within the first time must expire a session within the second after its last tick.
const PROMPT_MS: u64 = 400;
const LATE_MS: i64 = 1500;

impl Script {
    /// A new session with an ephemeral znode of this name.
    async fn open_owner(&mut self, node: Option<Node>, name: &str, timeout: i32) -> Step<Client> {
        let mut client = self.connect(node, ConnectRequest { timeout, ..new_session() }).await?;
        client.ok("an ephemeral znode", create_as(&self.path(name), CreateMode::Ephemeral)).await?;
        Ok(client)
    }

    async fn resume(&mut self, client: &Client, timeout: i32) -> Step<Client> {
        self.connect(Some(client.node()), ConnectRequest { timeout, ..client.resumption() }).await
    }
}

/// A session with the longest timeout must outlast several short ones.
fn require_wide_bounds(short: i32, longest: i32) -> Step {
    if longest / 4 < short {
        return Err(End::Unsupported("the bounds of session timeouts are too close".to_owned()));
    }
    Ok(())
}

pub(super) async fn timeouts_at_leader(s: &mut Script) -> Step {
    timeouts(s, true).await
}

pub(super) async fn timeouts_at_learner(s: &mut Script) -> Step {
    timeouts(s, false).await
}

/// Any request keeps a session alive, and so does resuming it, which also sets its timeout anew. Events and wrong passwords do not.
async fn timeouts(s: &mut Script, at_leader: bool) -> Step {
    s.attempt.await_stage(Stage::Restarted).await?;
    let (mut reader, node) = (s.begin().await?, s.server(at_leader).await);
    let timeout = SHORT_MS * s.context.slowdown as i32;
    let short = s.connect(node, ConnectRequest { timeout, ..new_session() }).await?.session.timeout;
    require_wide_bounds(short, reader.session.timeout)?;
    let in_time = u64::from(short.unsigned_abs()) / 2;
    let shortened = s.open_owner(node, "shortened", i32::MAX).await?;
    let mut shortened = s.resume(&shortened, short).await?;
    same("a resumed session's timeout", shortened.session.timeout, short)?;
    shortened.ok("a watch", add(&s.root, PERSISTENT)).await?;
    s.attempt.set_deadline(in_time);
    let lengthened = s.open_owner(node, "lengthened", short).await?;
    let mut lengthened = s.resume(&lengthened, i32::MAX).await?;
    // Each of ZooKeeper's learners reports a new session once, with its first timeout.
    let _clock = s.open_owner(node, "reported", short).await?;
    eventually!(
        s,
        "a silent session's znode",
        {
            s.attempt.set_deadline(in_time);
            shortened.gets("a shorter timeout", exists("/"), OK).await?;
            lengthened.stat(&s.path("reported")).await?
        },
        None
    );
    let guessed = s.open_owner(node, "guessed", short).await?.resumption();

    s.attempt.set_deadline(in_time);
    let mut resuming = s.open_owner(node, "resuming", short).await?;
    let mut busy = Vec::new();
    for (name, request) in [
        ("failing", delete(&s.path("absent"))),
        ("syncing", Request::Sync(on("/"))),
        ("writing", set(&s.root)),
    ] {
        busy.push((s.open_owner(node, name, short).await?, request));
    }
    let _clock = s.open_owner(node, "clock", short + short / 2).await?;
    eventually!(
        s,
        "whether a silent session has expired",
        {
            s.attempt.set_deadline(in_time);
            for (client, request) in &mut busy {
                _ = client.ask("a live session", request.clone()).await?;
            }
            resuming = s.resume(&resuming, short).await?;
            same("the timeout of a session that is only resumed", resuming.session.timeout, short)?;
            s.connect(node, ConnectRequest { password: vec![1; 16], ..guessed.clone() }).await?;
            sleep_ms(150).await;
            reader.ok("a barrier", set(&s.root)).await?;
            reader.stat(&s.path("clock")).await?.is_none()
        },
        true
    );
    // A stalled leader expires several sessions at once, in any order.
    reader.ok("a barrier", set(&s.root)).await?;
    let left = reader.list(Request::GetChildren(reading(&s.root))).await?.join(" ");
    same("the sessions that are left", left.as_str(), "failing lengthened resuming syncing writing")
}

/// Restarts keep a silent session with its timeout and its znodes, and do not bring a closed one back.
pub(super) async fn inherited_sessions(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Rejoined).await?;
    let mut closed = s.begin().await?;
    closed.ok("an ACL without deletions", set_acl(&s.root, "world:anyone:rwc")).await?;
    s.attempt.set_deadline(closed.session.timeout.unsigned_abs().into());
    let (closed, kept) = (closed.resumption(), s.open_owner(None, "kept", i32::MAX).await?.resumption());

    s.attempt.await_stage(Stage::NodeLost).await?;
    s.connect(None, closed.clone()).await?.ok("a session", Request::CloseSession(())).await?;
    s.open_owner(None, "abandoned", SHORT_MS).await?;

    s.attempt.await_stage(Stage::Restarted).await?;
    let mut reader = s.open(None).await?;
    eventually!(s, "an abandoned session's znode", reader.stat(&s.path("abandoned")).await?, None);
    for node in s.context.nodes().into_iter().map(Some) {
        same("a closed session's timeout", s.connect(node, closed.clone()).await?.session.timeout, 0)?;
        for password in [
            Vec::new(),
            kept.password.iter().copied().take(8).collect(),
            kept.password.repeat(2),
            vec![0; 16],
        ] {
            let found = s.connect(node, ConnectRequest { password, ..kept.clone() }).await?.session;
            same(
                "the timeout for a wrong password, and whether the right one is told",
                (found.timeout, found.password == kept.password),
                (0, false),
            )?;
        }
        let mut owner = s.connect(node, kept.clone()).await?;
        same("whether a silent session is resumed", owner.session.session_id == kept.session_id, true)?;
        owner.gets("a resumed session", set(&s.path("kept")), OK).await?;
        same("its znodes", owner.list(Request::GetEphemerals(on("/"))).await?, vec![s.path("kept")])?;
    }
    s.connect(None, kept).await?.ok("a session", Request::CloseSession(())).await?;
    for node in s.context.nodes() {
        same("a closed session's znode", s.open(Some(node)).await?.stat(&s.path("kept")).await?, None)?;
    }
    Ok(())
}

/// A silent session expires no sooner than its timeout, and at the end of that tick. The timeouts differ, so one is early in any longer period.
pub(super) async fn punctual_expiry(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Restarted).await?;
    s.begin().await?;
    let leader = s.server(true).await;
    let mut writer = s.open(leader).await?;
    let tick = number(&s.word(writer.node(), "conf").await?, "tickTime=")?;
    let tick = tick.ok_or_else(|| End::Unsupported("`conf` does not tell the tick".to_owned()))?;
    let origin = Instant::now();
    let now = || origin.elapsed().as_millis() as i64;
    let mut silent = Vec::new();
    for timeout in (0..4).map(|number| SHORT_MS + number * 1100) {
        let (name, opened) = (timeout.to_string(), now());
        s.attempt.set_deadline(2 * PROMPT_MS);
        let owner = s.open_owner(leader, &name, timeout).await?;
        let granted = i64::from(owner.session.timeout);
        silent.push((s.path(&name), opened + granted, now() + granted + tick + LATE_MS, owner));
    }
    while !silent.is_empty() {
        for (path, earliest, latest, owner) in std::mem::take(&mut silent) {
            s.attempt.set_deadline(PROMPT_MS);
            sleep_ms(50).await;
            let asked = now();
            writer.ok("a barrier", set(&s.root)).await?;
            if writer.stat(&path).await?.is_some() {
                same(
                    "whether a session has outlasted its timeout by more than a tick",
                    asked > latest,
                    false,
                )?;
                silent.push((path, earliest, latest, owner));
            } else {
                same("whether a session has expired before its timeout", now() < earliest, false)?;
            }
        }
    }
    Ok(())
}

/// A learner tells the leader of a request even if its connection ends at once. The timeout counts from that request.
pub(super) async fn last_request(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::Restarted).await?;
    s.begin().await?;
    let learner = s.server(false).await;
    let mut writer = s.open(learner).await?;
    s.attempt.set_deadline(2 * PROMPT_MS);
    let mut owner = s.open_owner(learner, "owner", 3 * SHORT_MS / 2 * s.context.slowdown as i32).await?;
    let timeout = Duration::from_millis(owner.session.timeout.unsigned_abs().into());
    require_wide_bounds(owner.session.timeout, writer.session.timeout)?;
    let lasts = lasts_until(s, &mut writer, Instant::now() + timeout / 2).await?;
    same("whether a new session lasts half of its timeout", lasts, true)?;
    let asked = Instant::now();
    owner.gets("a live session", exists("/"), OK).await?;
    drop(owner);
    let lasts = lasts_until(s, &mut writer, asked + timeout).await?;
    same("whether a session lasts for its timeout after its last request", lasts, true)
}

/// Whether the znode `owner` does. Prompt writes show that the writer's server and the leader keep up.
async fn lasts_until(s: &Script, writer: &mut Client, time: Instant) -> Step<bool> {
    while Instant::now() < time {
        s.attempt.set_deadline(2 * PROMPT_MS);
        sleep_ms(100).await;
        writer.ok("a barrier", set(&s.root)).await?;
        if writer.stat(&s.path("owner")).await?.is_none() {
            return Ok(Instant::now() >= time);
        }
    }
    Ok(true)
}
