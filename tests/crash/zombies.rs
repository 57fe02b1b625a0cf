//! Nodes that are paused beyond every timeout, and then resume as if nothing had happened.

use std::time::Duration;

use crate::cluster::{Nodes, on_loopback};
use crate::ending::end;
use crate::load::{DeliveryMode, Load};
use crate::story::{Story, all_in_sync, effort, leaders, quorum_leader, until};

/// The number of rounds per unit of effort.
const ROUNDS: u32 = 1;

/// The time limit for all rounds. A round takes a few seconds, or longer on a busy machine.
fn bound() -> Duration {
    Duration::from_secs(120 + 90 * u64::from(ROUNDS * effort()))
}

#[test]
#[ignore = "takes ten seconds: .ci/crash"]
fn zombies_that_led_partitions_lose_duplicate_and_reorder_nothing() {
    Story::tell(bound(), async |mut story| {
        let mut nodes = Nodes::serving(on_loopback()).await;
        // A zombie may acknowledge a careless writer's records, and then have to truncate them.
        let load =
            Load::begin(&mut nodes, &[DeliveryMode::Patient, DeliveryMode::Hasty, DeliveryMode::Careless])
                .await;
        load.goes_on(&mut nodes, 50).await;
        for _ in 0..ROUNDS * effort() {
            let before = leaders(&mut nodes).await;
            let zombie = story.one_of(&before.iter().map(|partition| partition.leader).collect::<Vec<_>>());
            story.say(&format!("stop {zombie}, a leader"));
            nodes.pause(zombie);
            // `beliefs` only returns a view whose leaders are awake.
            let led = before.iter().zip(0..).filter(|(partition, _)| partition.leader == zombie);
            let led: Vec<usize> = led.map(|(_, at)| at).collect();
            let after = until(&mut nodes, "others lead", async |nodes| nodes.beliefs().await).await;
            for at in led {
                assert!(after[at].epoch > before[at].epoch, "{:?}, then {:?}", before[at], after[at]);
            }
            load.goes_on(&mut nodes, 50).await;
            story.pause(0..1_000).await;
            story.say(&format!("{zombie} goes on"));
            nodes.resume(zombie);
            all_in_sync(&mut nodes).await;
            load.goes_on(&mut nodes, 20).await;
        }
        end(&story, &mut nodes, load, 300).await;
    });
}

#[test]
fn zombie_that_led_the_quorum_follows_and_nothing_is_lost() {
    Story::tell(bound(), async |story| {
        let mut nodes = Nodes::serving(on_loopback()).await;
        let load = Load::begin(&mut nodes, &[DeliveryMode::Patient, DeliveryMode::Hasty]).await;
        load.goes_on(&mut nodes, 50).await;
        for _ in 0..ROUNDS * effort() {
            let (zombie, epoch) = quorum_leader(&mut nodes).await;
            story.say(&format!("stop {zombie}, leader of the quorum in epoch {epoch}"));
            nodes.pause(zombie);
            let (next, later) = until(&mut nodes, "another leads", async |nodes| nodes.quorum().await).await;
            assert!(later > epoch, "{next} leads in epoch {later}");
            load.goes_on(&mut nodes, 50).await;
            story.say(&format!("{zombie} goes on; {next} leads in epoch {later}"));
            nodes.resume(zombie);
            all_in_sync(&mut nodes).await;
            let (leader, now) = quorum_leader(&mut nodes).await;
            assert!(leader != zombie || now > later, "{zombie} leads in epoch {now}, {next} led in {later}");
            load.goes_on(&mut nodes, 20).await;
        }
        end(&story, &mut nodes, load, 300).await;
    });
}
