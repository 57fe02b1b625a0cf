//! `kill -9` of leaders.

use std::time::Duration;

use crate::cluster::{Nodes, PARTITIONS, on_loopback};
use crate::ending::end;
use crate::load::{DeliveryMode, Load};
use crate::story::{Story, effort, leaders, quorum_leader};
use crate::traces;

/// How long to keep killing leaders, in seconds per unit of effort.
const SECONDS: u64 = 6;

/// The minimum number of kills per unit of effort.
const KILLS_MIN: u32 = 4;

/// A node that is back soon may still lead, but not so often.
const KILLS_FOR_CHANGES: u32 = 30;

#[test]
#[ignore = "takes ten seconds: .ci/crash"]
fn leaders_killed_at_random_lose_duplicate_and_reorder_nothing() {
    // The bound leaves time for the minimum number of kills and elections on a busy machine.
    let bound = Duration::from_secs(120 + 20 * SECONDS * u64::from(effort()));
    Story::tell(bound, async |mut story| {
        let mut nodes = Nodes::serving(on_loopback()).await;
        let load = Load::begin(&mut nodes, &[DeliveryMode::Patient, DeliveryMode::Hasty]).await;
        load.goes_on(&mut nodes, 50).await;
        let (mut kills, mut changes) = (0, 0);
        let lasts = Duration::from_secs(SECONDS * u64::from(effort()));
        while story.elapsed() < lasts || kills < KILLS_MIN * effort() || changes < 2 {
            let before = leaders(&mut nodes).await;
            let which = story.rng.usize(..=before.len());
            let victim = match before.get(which) {
                Some(partition) => partition.leader,
                None => quorum_leader(&mut nodes).await.0,
            };
            story.say(&format!("kill {victim}, leader of {}", about(which)));
            nodes.kill(victim);
            traces::tear(&nodes, victim);
            kills += 1;
            story.pause(0..2_500).await;
            // Sometimes kill a second node before the first is back. Every acknowledged record is on the
            // third too, or comes back with a restart.
            if story.rng.u32(..4) == 0 {
                let awake = nodes.awake();
                let second = story.one_of(&awake);
                story.say(&format!("kill {second} as well"));
                nodes.kill(second);
                kills += 1;
                story.pause(0..1_000).await;
            }
            for id in nodes.dead() {
                story.say(&format!("start {id}"));
                nodes.start(id);
            }
            load.goes_on(&mut nodes, 20).await;
            let after = leaders(&mut nodes).await;
            changes +=
                before.iter().zip(&after).filter(|(before, after)| before.leader != after.leader).count();
            assert!(changes >= 2 || kills < KILLS_FOR_CHANGES, "{kills} kills changed {changes} leaders");
        }
        story.say(&format!("{kills} kills, {changes} changes of leaders"));
        end(&story, &mut nodes, load, 100 * usize::try_from(kills).expect("few")).await;
    });
}

fn about(which: usize) -> String {
    if which < usize::try_from(PARTITIONS).expect("few") {
        format!("partition {which}")
    } else {
        "the quorum".to_owned()
    }
}
