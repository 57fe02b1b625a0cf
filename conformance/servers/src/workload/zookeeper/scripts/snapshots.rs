//! A script whose writes fall into the middle of a fuzzy snapshot.

use highwater_jute::request::{CreateRequest, MultiRequest};
use highwater_jute::{CreateMode, Request, Response};

use super::client::{Client, Script, create, create_guarded, creation, delete, multi, on, set};
use crate::workload::scripts::{Stage, Step, wrong};
use crate::workload::zookeeper::requests::OPEN;

/// Each level gets two transactions, so together they exceed the smallest `snapCount` that is drawn.
const LEVELS: usize = 90;

/// The znodes at the bottom, which take a snapshot a while.
const BALLAST: usize = 8;
const BALLAST_BYTES: usize = 270_000;

/// A level's other children. In most orders one of them comes after the next level, which is `m`.
const SIDES: [&str; 2] = ["a", "z"];

/// While a snapshot is at the bottom of a chain of znodes, it has each level and lacks some of that level's children.
/// Each znode that is compared changes at most once, so no later write hides a wrong replay.
pub(super) async fn fuzzy_snapshot(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let levels: Vec<String> = (1..=LEVELS).map(|depth| s.root.clone() + &"/m".repeat(depth)).collect();
    let children = |level: &str| SIDES.map(|side| format!("{level}/{side}"));
    client.ok("two folders", multi(children(&s.root).map(|path| create(&path)))).await?;
    for level in &levels {
        let [first, last] = children(level);
        client.ok("a level", multi([create(level), create(&first), create(&last)])).await?;
    }
    let ballast: Vec<_> = (0..BALLAST).map(|number| format!("{}/{number}", levels[LEVELS - 1])).collect();
    for path in &ballast {
        let request = creation(path, CreateMode::Persistent);
        client
            .ok(
                "a large znode",
                Request::Create(CreateRequest { data: Some(vec![1; BALLAST_BYTES]), ..request }),
            )
            .await?;
        let ops = (0..=LEVELS).map(|number| create(&format!("{path}/{number}"))).collect();
        client.ok("a large znode's children", Request::Multi(MultiRequest { ops })).await?;
    }

    // Few writes follow this stage, so the servers restart from a snapshot that began in it.
    s.attempt.await_stage(Stage::NodeLost).await?;
    let (mut client, mut paths) = (s.open(None).await?, levels.clone());
    for (number, level) in levels.iter().enumerate() {
        let [first, last] = children(level);
        let added = format!("{level}/y");
        let mut ops = match number % 3 {
            0 => vec![delete(&last)],
            1 => vec![delete(&first), delete(&last)],
            _ => vec![create(&added), set(&added), set(level), delete(&last), create(&last)],
        };
        // A snapshot that pauses behind a large znode may lose the child that is next. The oldest child stays.
        ops.extend(ballast.iter().map(|path| delete(&format!("{path}/{}", LEVELS - number))));
        client.ok("a change of a level", Request::Multi(MultiRequest { ops })).await?;
        let guarded = s.path(&format!("{}/{number}", SIDES[number % 2]));
        client.ok("a new ACL", create_guarded(&guarded, &format!("{OPEN},ip:10.0.0.{number}:r"))).await?;
        paths.extend([first, last, added, guarded]);
    }
    paths.extend(children(&s.root));
    paths.extend(ballast.iter().map(|path| format!("{path}/0")));
    let before = acls_and_stats(&mut client, &paths).await?;

    s.attempt.await_stage(Stage::Restarted).await?;
    for node in s.context.nodes() {
        let after = acls_and_stats(&mut s.open(Some(node)).await?, &paths).await?;
        for (path, (found, expected)) in paths.iter().zip(after.iter().zip(&before)) {
            s.attempt.same_data(
                &format!("at n{node}, the ACL and stat of {path}, which changed during a snapshot"),
                found,
                expected,
            )?;
        }
    }
    Ok(())
}

async fn acls_and_stats(client: &mut Client, paths: &[String]) -> Step<Vec<Result<Response, String>>> {
    client.post(paths.iter().map(|path| Request::GetAcl(on(path))).collect()).await?;
    let mut responses = Vec::new();
    for _ in paths {
        match client.next_response().await? {
            // It may be about the session, and not about the znode.
            Err(error) if error != "NoNode" && error != "NoAuth" => {
                return Err(wrong("getACL", &error, &"an ACL or NoNode"));
            }
            response => responses.push(response),
        }
    }
    Ok(responses)
}
