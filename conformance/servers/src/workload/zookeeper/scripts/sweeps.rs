//! A script about how much the leader deletes each time that it looks for empty containers and idle TTL znodes.

use std::collections::BTreeSet;

use highwater_jute::CreateMode::{Container, PersistentWithTtl};
use highwater_jute::Request;
use highwater_jute::request::MultiRequest;

use super::client::{Script, create, create_as, create_ttl, delete, reading, set};
use crate::workload::scripts::{End, Stage, Step, eventually, same, sleep_ms};

/// How many containers are due together, and as many TTL znodes.
const DUE: usize = 30;

/// Within one check, ZooKeeper deletes a znode every 6 ms. The wait between two tries adds to this.
const PAUSE_MS: u64 = 100;

/// A check may miss some of a multi's changes, and its thread may have to wait for a core.
const PAUSES_MAX: usize = 4;

/// All znodes that are due go at one check, so their number does not fall in many steps.
pub(super) async fn due_together(s: &mut Script) -> Step {
    if !s.has_ttl {
        return Err(End::NotDrawn("extendedTypesEnabled"));
    }
    s.attempt.await_stage(Stage::Restarted).await?;
    let mut client = s.begin().await?;
    let (mut creates, mut deletes) = (Vec::new(), Vec::new());
    for number in 0..DUE {
        let [container, timed] = ["container", "ttl"].map(|kind| s.path(&format!("{kind}{number}")));
        creates.extend([create_as(&container, Container), create_ttl(&timed, PersistentWithTtl, 1)]);
        for child in [container, timed].map(|parent| format!("{parent}/child")) {
            creates.push(create(&child));
            deletes.push(delete(&child));
        }
    }
    for ops in [creates, deletes] {
        let results = vec!["Ok"; ops.len()].join(" ");
        client.gets("znodes that are due together", Request::Multi(MultiRequest { ops }), &results).await?;
    }
    let (mut before, mut pauses) = (2 * DUE, BTreeSet::new());
    eventually!(
        s,
        "how many of the znodes that are due are left",
        {
            s.attempt.set_deadline(1000 * u64::from(s.context.slowdown));
            sleep_ms(PAUSE_MS).await;
            client.ok("a barrier", set(&s.root)).await?;
            let left = client.list(Request::GetChildren(reading(&s.root))).await?.len();
            if std::mem::replace(&mut before, left) == left && left < 2 * DUE {
                pauses.insert(left);
            }
            same(
                "whether znodes that are due together go a few at each check",
                pauses.len() > PAUSES_MAX,
                false,
            )?;
            left
        },
        0
    );
    Ok(())
}
