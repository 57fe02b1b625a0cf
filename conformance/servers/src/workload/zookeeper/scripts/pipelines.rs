//! Scripts about requests that arrive before earlier ones have committed.

use std::time::Duration;

use highwater_jute::CreateMode::{Container, Ephemeral, EphemeralSequential};
use highwater_jute::request::SetWatchesRequest;
use highwater_jute::response::{OpResult, PathResponse};
use highwater_jute::{OpCode, Request, Response};
use tokio::time::Instant;

use super::client::{OK, Script, auth, check, create, create_as, delete, exists, multi, on, reading, set};
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms};

/// With a read behind each, these writes exceed the default of `globalOutstandingLimit`.
const LONG: i32 = 1100;

/// One connection has more requests in flight than a server takes. They also make the servers take snapshots, with the
/// other scripts' znodes in them, and the lost server may need one.
pub(super) async fn long_pipeline(s: &mut Script) -> Step {
    s.attempt.await_stage(Stage::NodeLost).await?;
    let (mut client, prefix) = (s.begin().await?, s.path(""));
    // A slow follower would take longer than `syncLimit` over them all.
    let count = if s.context.is_alone { LONG / 5 } else { LONG };
    let pair = |_| [create_as(&prefix, EphemeralSequential), exists(&s.root)];
    client.post((0..count).flat_map(pair).collect()).await?;
    for number in 0..count {
        let created = Response::Create(PathResponse { path: format!("{prefix}{number:010}") });
        same("a write in a long pipeline", client.next_response().await?, Ok(created))?;
        let is_right = matches!(client.next_response().await?, Ok(Response::Exists(it)) if it.num_children == number + 1);
        same("whether a read shows just the writes before it", is_right, true)?;
    }
    for request in [Request::GetChildren(reading(&s.root)), Request::GetEphemerals(on("/"))] {
        same("the length of a long list", client.list(request).await?.len(), count as usize)?;
    }
    let (mut watcher, numbers) = (s.open(None).await?, (0..count).map(|number| format!("{number:010}")));
    let data = numbers.clone().map(|number| s.path(&number)).collect();
    let watches =
        SetWatchesRequest { relative_zxid: client.zxid, data, exist: Vec::new(), child: Vec::new() };
    watcher.fires("many restored watches", Request::SetWatches(watches), &[]).await?;
    client.ok("a session with many znodes", Request::CloseSession(())).await?;
    let events = Vec::from_iter(numbers.map(|number| format!("deleted ./{number}")));
    let events = Vec::from_iter(events.iter().map(String::as_str));
    watcher.fires("the close of a session with many znodes", set(&s.root), &events).await?;

    s.attempt.await_stage(Stage::Restarted).await?;
    for node in s.context.nodes() {
        let found = s.open(Some(node)).await?.stat(&s.root).await?.map(|it| (it.cversion, it.num_children));
        same("the parent's cversion and children", found, Some((2 * count, 0)))?;
    }
    Ok(())
}

/// A frame may arrive in pieces, an error waits for its turn, and nothing runs after a failed authentication.
pub(super) async fn pipelined_errors(s: &mut Script) -> Step {
    s.begin().await?;
    for node in s.context.nodes() {
        let (mut client, path) = (s.open(Some(node)).await?, s.path(&node.to_string()));
        let mut bytes = client.encode(&create(&path));
        for piece in [1, 2, 1, 5] {
            client.post_bytes(&bytes.drain(..piece).collect::<Vec<_>>()).await?;
            sleep_ms(5).await;
        }
        bytes.extend(client.encode_header(OpCode::GetData));
        for request in [create(&path), Request::Sync(on("/")), delete(&path), exists(&path)] {
            bytes.extend(client.encode(&request));
        }
        client.post_bytes(&bytes).await?;
        for expected in [OK, "MarshallingError", "NodeExists", OK, OK, "NoNode"] {
            same(
                "a result in a pipeline",
                client.next_response().await?.err().as_deref().unwrap_or(OK),
                expected,
            )?;
        }
        // ZooKeeper reads on whenever it has sent another response, even while it closes the connection.
        let mut client = s.open(Some(node)).await?;
        client.post(vec![auth("unknown", "alice"), create(&path)]).await?;
        s.attempt.note_wait("the end of a connection after AuthFailed".to_owned())?;
        eventually!(s, "whether AuthFailed has closed the connection", client.receive().await.is_err(), true);
        same(
            "a znode from behind a failed authentication",
            s.open(Some(node)).await?.stat(&path).await?,
            None,
        )?;
    }
    Ok(())
}

/// Another session's writes race with a close. They may be ordered either way, and the zxids tell which.
pub(super) async fn closing_sessions(s: &mut Script) -> Step {
    s.begin().await?;
    for (round, node) in s.context.nodes().into_iter().cycle().take(12).enumerate() {
        let (mut owner, mut other) = (s.open(Some(node)).await?, s.open(Some(node)).await?);
        let (parent, replaced) = (s.path(&round.to_string()), s.path(&format!("replaced-{round}")));
        let [old, written, spared, new] =
            ["old", "written", "spared", "new"].map(|name| format!("{parent}/{name}"));
        let own = |path: &str| create_as(path, Ephemeral);
        owner
            .ok("znodes", multi([create(&parent), own(&old), own(&written), own(&spared), own(&replaced)]))
            .await?;

        other.post(vec![multi([delete(&replaced), create(&replaced)])]).await?;
        let undone = multi([delete(&spared), check(&spared, -1)]);
        owner.post(vec![set(&written), undone, own(&new), Request::CloseSession(())]).await?;
        sleep_ms(round as u64 % 2).await;
        let guarded = [&old, &written, &spared, &new].repeat(2);
        other.post(guarded.iter().map(|path| multi([check(path, -1), set(&parent)])).collect()).await?;
        let is_replaced = matches!(other.next_response().await?, Ok(Response::Multi(it)) if it.results.first() == Some(&OpResult::Delete));
        other.skip_responses().await?;
        owner.skip_responses().await?;

        other.ok("a barrier", set(&s.root)).await?;
        let found = other.stat(&parent).await?.map(|it| (it.num_children, it.mzxid > it.pzxid));
        same("the znodes after a close, and whether a later check of one passed", found, Some((0, false)))?;
        same(
            "whether a znode in place of an ephemeral one exists",
            other.stat(&replaced).await?.is_some(),
            is_replaced,
        )?;
        // ZooKeeper 3.9.5 has refused this with NotEmpty for a moment.
        let step = "the parent of a closed session's znodes";
        eventually!(s, &format!("the error for {step}"), other.ask(step, delete(&parent)).await?.err(), None);
        other.ok("a session", Request::CloseSession(())).await?;
    }
    Ok(())
}

/// The leader looks for empty containers while a new child of one is uncommitted, and so is an ephemeral
/// znode in the place of another.
pub(super) async fn refilled_container(s: &mut Script) -> Step {
    if !s.has_ttl {
        return Err(End::NotDrawn("extendedTypesEnabled"));
    }
    s.attempt.await_stage(Stage::Rejoined).await?;
    let mut client = s.begin().await?;
    let [replaced, next] = ["b", "a/next"].map(|name| s.path(name));
    let _rule = s.attempt.add_rule(&format!("delay 600ms all PROPOSAL path={next}"))?;
    for container in [&s.path("a"), &replaced] {
        let first = format!("{container}/first");
        let emptied = multi([create_as(container, Container), create(&first), delete(&first)]);
        client.gets("a container", emptied, "Ok Ok Ok").await?;
    }
    client.post(vec![create(&next), multi([delete(&replaced), create_as(&replaced, Ephemeral)])]).await?;
    let is_created = client.next_response().await?.is_ok();
    let is_replaced = match client.next_response().await? {
        Ok(Response::Multi(it)) => it.results.first() == Some(&OpResult::Delete),
        _ => false,
    };
    client.ok("a barrier", set(&s.root)).await?;
    same("whether a container's new child exists", client.stat(&next).await?.is_some(), is_created)?;
    same(
        "whether a znode in a container's place exists",
        client.stat(&replaced).await?.is_some(),
        is_replaced,
    )
}

/// Multis use a container while its deletion is uncommitted. Each takes effect wholly or not at all.
pub(super) async fn doomed_container(s: &mut Script) -> Step {
    if !s.has_ttl {
        return Err(End::NotDrawn("extendedTypesEnabled"));
    }
    s.attempt.await_stage(Stage::NodeLost).await?;
    let mut client = s.begin().await?;
    let [container, child] = ["a", "a/child"].map(|name| s.path(name));
    client.gets("a container", multi([create_as(&container, Container), create(&child)]), "Ok Ok").await?;
    let _rule = s.attempt.add_rule(&format!("delay 400ms all PROPOSAL path={container}"))?;
    client.ok("a container's last child", delete(&child)).await?;
    for version in 0.. {
        sleep_ms(100).await;
        let results =
            client.results("a container", multi([create(&child), delete(&child), set(&s.root)])).await?;
        if results != "Ok Ok Ok" {
            let failed = "NoNode RuntimeInconsistency RuntimeInconsistency";
            same("a multi in a container that is being deleted", results.as_str(), failed)?;
            let found = client.stat(&s.root).await?.map(|it| it.version);
            same("the version after a multi that failed", found, Some(version))?;
            break;
        }
    }
    same("a container whose child was refused", client.stat(&container).await?, None)
}

/// Each of two syncs that wait at a slow learner covers the writes before it. That learner resumes a session that it has not yet applied.
pub(super) async fn pipelined_syncs(s: &mut Script) -> Step {
    s.begin().await?;
    s.attempt.await_stage(Stage::Rejoined).await?;
    // Behind the proposal that `refilled_container` delays, both responses would arrive together.
    sleep_ms(1500).await;
    let (leader, learner) = (s.server(true).await, s.server(false).await);
    let (mut writer, mut reader) = (s.open(leader).await?, s.open(learner).await?);
    let _rule = s.attempt.add_rule(&format!("delay 300ms all SYNC,COMMIT,INFORM to n{}", reader.node()))?;
    reader.post(vec![Request::Sync(on("/"))]).await?;
    sleep_ms(100).await;
    writer.ok("a znode", create(&s.path("a"))).await?;
    reader.post(vec![Request::Sync(on("/")), exists(&s.path("a"))]).await?;
    for step in ["the first sync", "the second sync", "a read behind them"] {
        same(&format!("the error of {step}"), reader.next_response().await?.err(), None)?;
    }
    let new = s.open(leader).await?;
    s.attempt.set_deadline(u64::from(new.session.timeout.unsigned_abs()) / 2);
    let resumed = s.connect(learner, new.resumption()).await?.session;
    same(
        "whether a learner that lags resumes a new session",
        resumed.session_id == new.session.session_id,
        true,
    )
}

/// A follower always has a proposal to acknowledge, for longer than a short `syncLimit`. Its leader must keep it.
pub(super) async fn busy_follower(s: &mut Script) -> Step {
    const WRITES: usize = 110;
    const PROMPT: Duration = Duration::from_millis(400);
    s.attempt.roles()?;
    s.begin().await?;
    s.attempt.await_stage(Stage::Restarted).await?;
    let leader = s.server(true).await;
    let follower = s.context.nodes().into_iter().find(|node| Some(*node) != leader);
    let (mut writer, mut reader) = (s.open(leader).await?, s.open(follower).await?);
    let _rule = s.attempt.add_rule(&format!("delay 150ms all ACK from n{}", reader.node()))?;
    let mut longest = Duration::ZERO;
    for _ in 0..WRITES {
        let began = Instant::now();
        writer.ok("a znode", set(&s.root)).await?;
        sleep_ms(30).await;
        let is_closed = reader.is_closed().await?;
        longest = longest.max(began.elapsed());
        if is_closed && longest > PROMPT {
            return Err(End::TooSlow);
        }
        same("whether a follower that keeps up has lost its leader", is_closed, false)?;
    }
    Ok(())
}

/// A close deletes what its session owns after the uncommitted writes before it, and nothing that it only used to own.
pub(super) async fn pipelined_close(s: &mut Script) -> Step {
    s.begin().await?;
    for node in s.context.nodes() {
        let (mut owner, parent) = (s.open(Some(node)).await?, s.path(&node.to_string()));
        let [brief, claimed, deleted, replaced, undone] =
            ["brief", "claimed", "deleted", "replaced", "undone"].map(|name| format!("{parent}/{name}"));
        let own = |path: &str| create_as(path, Ephemeral);
        let znodes = multi([create(&parent), create(&claimed), own(&deleted), own(&replaced)]);
        owner.gets("znodes", znodes, "Ok Ok Ok Ok").await?;
        let requests = vec![
            multi([own(&brief), delete(&brief), create(&brief)]),
            multi([delete(&claimed), own(&claimed)]),
            delete(&deleted),
            multi([set(&replaced), delete(&replaced), create(&replaced)]),
            multi([own(&undone), check(&undone, 7)]),
            create(&undone),
            Request::CloseSession(()),
        ];
        owner.post(requests).await?;
        owner.skip_responses().await?;
        let mut reader = s.open(Some(node)).await?;
        let left = reader.list(Request::GetChildren(reading(&parent))).await?.join(" ");
        same("the znodes after a close behind writes", left.as_str(), "brief replaced undone")?;
        let found = reader.stat(&parent).await?.map(|it| (it.cversion, it.pzxid));
        same("the parent's cversion and pzxid", found, Some((13, owner.zxid)))?;
    }
    Ok(())
}
