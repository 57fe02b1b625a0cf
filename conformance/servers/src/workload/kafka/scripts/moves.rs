//! Scripts about reassignments that are throttled, cancelled, or missed by a broker.

use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use highwater_wire::messages::ProduceRequest;

use super::script::Script;
use super::topics::{PREFERRED, UNKNOWN_BROKER};
use crate::workload::kafka::settings::{SNAPSHOT_BYTES, USUAL_SNAPSHOT_BYTES};
use crate::workload::kafka::topics::MIN_ISR;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same, sleep_ms, wrong};

/// Kafka forgets after ten seconds what it has sent.
const QUOTA_WINDOW_MS: u64 = 9000;

/// Bytes per second at which one batch uses up that window. A rate of 1 would hide most mistakes in units and arithmetic.
const LOW_RATE: &str = "20";

/// Bytes per second at which a move takes several waits, and half a second in all.
const HIGHER_RATE: &str = "8000";

pub(super) async fn leader_throttle(s: &mut Script) -> Step {
    throttled_move(s, "leader", None, Some(HIGHER_RATE)).await
}

pub(super) async fn follower_throttle(s: &mut Script) -> Step {
    throttled_move(s, "follower", Some("*"), None).await
}

/// A throttle spares the ISR and the replicas that are not listed, and holds a new replica back until its rate is raised or deleted.
async fn throttled_move(s: &mut Script, side: &str, list: Option<&str>, next_rate: Option<&str>) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    let nodes = [spare, isolated, lagging];
    let ids = nodes.map(|node| s.id_of(node));
    let [rate, replicas] = ["rate", "replicas"].map(|key| format!("{side}.replication.throttled.{key}"));
    let list = list.map_or_else(|| ids.map(|id| format!("0:{id}")).join(","), str::to_owned);
    let (mut unlisted, others) =
        (s.other("unlisted"), format!("1:{},1:{},0:{UNKNOWN_BROKER}", ids[0], ids[2]));
    unlisted.create_replicas(&[spare], &[(&replicas, &others)]).await?;
    unlisted.append(unlisted.produce_one("k"), 0).await?;
    for node in nodes {
        // An earlier attempt may have used the rate up.
        if s.attempt.is_repeated() {
            s.set_on_brokers(Some(node), &rate, None).await?;
        }
        s.set_on_brokers(Some(node), &rate, Some(LOW_RATE)).await?;
    }
    if side == "follower" {
        catch_up_at_once(&mut s.other("small"), [spare, lagging], &replicas).await?;
    }
    s.create_segmented_on(Some(&nodes[..2]), &[(MIN_ISR, "2"), (&replicas, &list)]).await?;
    for offset in 0..10 {
        s.append(s.produce_one("k"), offset).await?;
    }
    s.attempt.set_deadline(QUOTA_WINDOW_MS);
    s.ok("a third replica", s.reassign(Some(&ids))).await?;
    unlisted.ok("a second replica", unlisted.reassign(Some(&[ids[0], ids[2]]))).await?;
    sleep_ms(1000).await;
    same("the number of moves that a throttle holds back", s.reassignments().await?.len(), 1)?;
    // A replica that may copy everything, and then waits to join the ISR, also holds the move back.
    let (copied, all) = (stored_bytes(s, lagging).await?, stored_bytes(s, spare).await?);
    if copied >= all {
        return Err(wrong("the bytes of a throttled replica", &copied, &format_args!("fewer than {all}")));
    }
    same("the records that a throttle leaves a consumer", s.keyed_records(8, 1, false).await?.len(), 2)?;
    unlisted.await_isr(&[spare, lagging]).await?;
    s.attempt.end_deadline();
    if next_rate.is_some() {
        for node in nodes {
            s.set_on_brokers(Some(node), &rate, next_rate).await?;
        }
        s.await_isr(&nodes).await?;
    }
    for node in nodes {
        s.set_on_brokers(Some(node), &rate, None).await?;
    }
    s.await_isr(&nodes).await
}

async fn stored_bytes(s: &mut Script, node: Node) -> Step<i64> {
    Ok(s.stored(node).await?.iter().map(|(size, ..)| size).sum())
}

/// A follower's first response exceeds its rate, but leaves it no lag. So it fetches on, and joins the ISR.
async fn catch_up_at_once(s: &mut Script, nodes: [Node; 2], replicas: &str) -> Step {
    s.create_replicas(&nodes[..1], &[(replicas, "*")]).await?;
    s.append(s.produce_one("k"), 0).await?;
    s.ok("a second replica", s.reassign(Some(&nodes.map(|node| s.id_of(node))))).await?;
    s.await_isr(&nodes).await
}

/// A cancellation removes a new replica that leads already.
pub(super) async fn cancelled_move(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    // With a higher minimum, Kafka 4.3.1 keeps the removed replica in the ELR, and elects nobody once the other has crashed.
    s.create_in_sync(&[spare], "1").await?;
    s.await_stage(Stage::Lagging).await?;
    s.ok("two new replicas", s.reassign(Some(&[isolated, lagging].map(|node| s.id_of(node))))).await?;
    s.await_isr(&[spare, isolated]).await?;
    s.until("a new replica", s.elect(PREFERRED, 0), ErrorCode::ELECTION_NOT_NEEDED).await?;
    s.append(s.produce_one("a"), 1).await?;
    s.await_isr(&[isolated, spare]).await?;
    // The former leader may have left the ISR for a moment, which a broker's metadata shows only later. Nobody could lead then.
    loop {
        let (code, ()) = s.ask("a move", s.reassign(None), ErrorCode::NONE).await?;
        match same("the error for a cancellation", code, ErrorCode::NONE) {
            Err(end) if code == ErrorCode::INVALID_REPLICA_ASSIGNMENT => s.attempt.retry(end).await?,
            result => break result?,
        }
    }
    s.await_isr(&[spare]).await?;
    s.append(s.produce_one("b"), 2).await?;
    same("the records after a cancelled move", s.keys(false).await?.as_str(), "k a b")
}

/// A move to fewer replicas waits until all of them are in sync, also under another controller.
pub(super) async fn shrinking_move(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    s.create_in_sync(&[spare, isolated, lagging], "1").await?;
    s.await_stage(Stage::Lagging).await?;
    s.append(s.produce_one("a"), 1).await?;
    s.ok("fewer replicas", s.reassign(Some(&[spare, lagging].map(|node| s.id_of(node))))).await?;
    same("the number of moves", s.reassignments().await?.len(), 1)?;
    s.await_stage(Stage::Rejoined).await?;
    s.await_isr(&[spare, lagging]).await?;
    // A broker of Kafka's that catches up from a snapshot keeps the log.
    let settings = &s.client.shared.context.settings;
    if settings.get(SNAPSHOT_BYTES).is_some_and(|bytes| bytes.parse() != Ok(USUAL_SNAPSHOT_BYTES)) {
        return Err(End::NotDrawn("rare snapshots"));
    }
    eventually!(
        s,
        "the logs of a replica that was removed while it was cut off",
        s.stored(isolated).await?.len(),
        0
    );
    Ok(())
}

/// A leader with an uncommitted record is removed and added again while it is cut off.
pub(super) async fn returned_replica(s: &mut Script) -> Step {
    let Roles { isolated, spare, .. } = s.attempt.roles()?;
    s.create_in_sync(&[isolated, spare], "1").await?;
    s.await_stage(Stage::Isolated).await?;
    s.once(isolated, ProduceRequest { acks: 1, ..s.produce_one("lost") }, 300).await?;
    s.await_takeover().await?;
    s.ok("one replica", s.reassign(Some(&[s.id_of(spare)]))).await?;
    s.append(s.produce_one("a"), 1).await?;
    s.ok("a former replica", s.reassign(Some(&[isolated, spare].map(|node| s.id_of(node))))).await?;
    for stage in [Stage::Rejoined, Stage::Restarted] {
        s.await_stage(stage).await?;
        s.move_to(&[isolated, spare]).await?;
        eventually!(s, "the records of a replica that has returned", s.keys(false).await?, "k a".to_owned());
    }
    Ok(())
}
