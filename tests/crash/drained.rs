//! `highwater reassign --drain` under load, while nodes are killed.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use highwater_client::Admin;
use highwater_conformance_servers::Process;

use crate::cluster::{NODES, Nodes, PARTITIONS, TOPIC, on_loopback};
use crate::ending::end;
use crate::load::{DeliveryMode, Load};
use crate::story::{Story, effort, until};
use crate::traces;

#[test]
#[ignore = "takes ten seconds: .ci/crash"]
fn broker_drained_during_kills_loses_nothing() {
    Story::tell(Duration::from_secs(300 + 60 * u64::from(effort())), async |mut story| {
        let mut nodes = Nodes::serving(on_loopback()).await;
        let admin = Admin::new(nodes.client().await);
        let load = Load::begin(&mut nodes, &[DeliveryMode::Patient]).await;
        let mut ids = NODES;
        story.rng.shuffle(&mut ids);
        let drained = ids[0];
        assign(&mut nodes, &admin, &ids[..2]).await;
        load.goes_on(&mut nodes, 50).await;

        // At this rate the moves outlast the first kills.
        let drain =
            |nodes: &Nodes, rate| reassign(nodes, &["--drain", &drained.to_string(), "--throttle", rate]);
        let mut first = drain(&nodes, "1000");
        until(&mut nodes, "the drain has begun", async |_| {
            let is_moving = !admin.reassignments().await.ok()?.is_empty();
            (is_moving || first.ended().expect("a status").is_some()).then_some(())
        })
        .await;
        for victim in ids.into_iter().cycle().take(2 * effort() as usize) {
            story.say(&format!("kill {victim} during {:?}", admin.reassignments().await));
            nodes.kill(victim);
            traces::tear(&nodes, victim);
            story.pause(0..1_000).await;
            nodes.start(victim);
            load.goes_on(&mut nodes, 20).await;
        }
        story.say("the tool is killed, and run again at a higher rate");
        drop(first);
        succeed(&mut nodes, |nodes| drain(nodes, "100000000")).await;
        until(&mut nodes, "the drained broker has no replica", async |nodes| {
            (0..PARTITIONS)
                .all(|index| !nodes.data(drained).join(format!("{TOPIC}-{index}")).exists())
                .then_some(())
        })
        .await;
        load.goes_on(&mut nodes, 20).await;

        // The ending compares three replicas.
        assign(&mut nodes, &admin, &ids).await;
        end(&story, &mut nodes, load, 300).await;
    });
}

fn reassign(nodes: &Nodes, words: &[&str]) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(["reassign", "--execute", "--bootstrap-server", &nodes.bootstrap()]).args(words);
    Process::start(command.stdout(Stdio::null())).expect("it starts")
}

/// The tool refuses a broker that is fenced, as on a busy machine, so it may have to be repeated.
async fn succeed(nodes: &mut Nodes, start: impl Fn(&Nodes) -> Process) {
    let mut tool = start(nodes);
    until(nodes, "the tool succeeds", async |nodes| {
        if tool.ended().expect("a status")?.success() {
            return Some(());
        }
        tool = start(nodes);
        None
    })
    .await;
}

/// Gives every partition these replicas.
async fn assign(nodes: &mut Nodes, admin: &Admin, replicas: &[i32]) {
    let item = |index| format!(r#"{{"topic": "{TOPIC}", "partition": {index}, "replicas": {replicas:?}}}"#);
    let (items, file) = ((0..PARTITIONS).map(item).collect::<Vec<_>>(), nodes.home(1).join("move.json"));
    fs::write(&file, format!(r#"{{"partitions": [{}]}}"#, items.join(","))).expect("written");
    succeed(nodes, |nodes| reassign(nodes, &["--reassignment-json-file", &file.to_string_lossy()])).await;
    until(nodes, "the moves have completed", async |_| {
        admin.reassignments().await.ok()?.is_empty().then_some(())
    })
    .await;
}
