//! Scripts about which followers a leader keeps in the ISR. Most send the fetches of a follower whose own are held.

use std::time::Duration;

use highwater_conformance_history::kafka::LATEST;
use highwater_conformance_history::operation::Node;
use highwater_wire::messages::FetchRequest;
use highwater_wire::messages::fetch::request::ReplicaState;
use tokio::time::Instant;

use super::script::{LONG_MS, Script};
use crate::workload::kafka::read_committed::whole_batches;
use crate::workload::own_rule::OwnRule;
use crate::workload::scripts::{End, Roles, Stage, Step, eventually, same, sleep_ms, sorted};

/// Two such times between fetches are less than any useful `replica.lag.time.max.ms`.
const INTERVAL_MAX: Duration = Duration::from_millis(600);

impl Script {
    /// `sender` is a node with its broker epoch. The other epochs are those of the leader and of the sender's last record.
    pub(super) fn follower_fetch(
        &self,
        sender: (Node, i64),
        offset: i64,
        epochs: (i32, i32),
    ) -> FetchRequest {
        let replica_state = ReplicaState { replica_id: self.id_of(sender.0), replica_epoch: sender.1 };
        let mut request = FetchRequest { replica_state, max_bytes: 1, ..self.fetch(offset) };
        let it = &mut request.topics[0].partitions[0];
        (it.current_leader_epoch, it.last_fetched_epoch) = epochs;
        request
    }

    /// A rule that matches if its leader proposes this ISR.
    fn watch_isr(&self, nodes: &[Node]) -> Step<OwnRule> {
        let ids = sorted(nodes.iter().map(|node| self.id_of(*node)));
        self.watch_proposals(&format!("isr={}", Vec::from_iter(ids.iter().map(i32::to_string)).join(",")))
    }

    /// As this node knows it.
    async fn isr_at(&mut self, node: Node) -> Step<Vec<Node>> {
        self.node = Some(node);
        let all = self.ok("a topic", self.metadata()).await?.partitions;
        Ok(sorted(all.iter().flat_map(|it| &it.isr_nodes).filter_map(|id| self.client.node_of(*id))))
    }
}

/// Times the rounds of a script in each of which a follower has fetched.
struct Pace {
    began: Instant,
    longest: Duration,
}

impl Pace {
    fn new() -> Self {
        Self { began: Instant::now(), longest: Duration::ZERO }
    }

    async fn next_round(&mut self) {
        sleep_ms(100).await;
        self.longest = self.longest.max(std::mem::replace(&mut self.began, Instant::now()).elapsed());
    }

    /// A leader may drop a follower after a slow round.
    fn require_kept(&self, follower: &str, is_dropped: bool) -> Step {
        if is_dropped && self.longest.max(self.began.elapsed()) > INTERVAL_MAX {
            return Err(End::TooSlow);
        }
        same(&format!("whether the leader drops {follower} from the ISR"), is_dropped, false)
    }
}

/// One follower keeps up without reaching the log's end, and stays in the ISR. Another of its partition gets
/// no records and leaves it. The third falls behind and leaves it too. The fourth fetches from the end of an
/// idle log without a session, and stays at the next write.
pub(super) async fn follower_pace(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    let [mut slow, mut idle] = ["slow", "idle"].map(|name| s.other(name));
    let nodes = [spare, lagging, isolated];
    tokio::try_join!(
        s.create_in_sync(&nodes, "1"),
        slow.create_in_sync(&nodes[..2], "1"),
        idle.create_in_sync(&nodes[..2], "1")
    )?;
    s.await_stage(Stage::Lagging).await?;
    fetch_at_paces(s, &mut slow, &mut idle, nodes).await?;
    // The real follower lacks what was committed in its name.
    for s in [s, &mut slow, &mut idle] {
        s.ok("a topic", s.delete_topic()).await?;
    }
    Ok(())
}

async fn fetch_at_paces(
    s: &mut Script,
    slow: &mut Script,
    idle: &mut Script,
    [leader, follower, stuck]: [Node; 3],
) -> Step {
    let fetch = |s: &Script, offset| s.follower_fetch((follower, -1), offset, (0, 0));
    let _stuck = s.attempt.add_rule(&s.fetch_failure("NOT_LEADER_OR_FOLLOWER"))?;
    let removals = [s.watch_isr(&[leader])?, s.watch_isr(&[leader, stuck])?];
    let idle_removal = idle.watch_isr(&[leader])?;
    let (mut end, mut rounds_left, mut pace) = (1, 3, Pace::new());
    s.ok("a follower at the end", fetch(s, end)).await?;
    while rounds_left > 0 {
        tokio::try_join!(
            s.append_uncommitted("a", end),
            slow.append_uncommitted("a", end),
            idle.ok("a follower of an idle log", fetch(idle, 1))
        )?;
        s.ok("a follower that keeps up", fetch(s, end)).await?;
        slow.ok("a follower that falls behind", fetch(slow, 1 + end / 3)).await?;
        end += 1;
        let (isr, slow_isr) = tokio::try_join!(s.isr_at(leader), slow.isr_at(leader))?;
        rounds_left -= i32::from(slow_isr == [leader] && !isr.contains(&stuck));
        s.attempt.note_wait("followers that fall behind to leave the ISR".to_owned())?;
        pace.next_round().await;
    }
    let is_dropped =
        !s.isr_at(leader).await?.contains(&follower) || removals.iter().any(OwnRule::has_matched);
    pace.require_kept("a follower that keeps up", is_dropped)?;
    idle.append_uncommitted("a", 1).await?;
    pace.next_round().await;
    pace.require_kept("a follower that was at the end until the last write", idle_removal.has_matched())
}

/// A follower stays in the ISR at the first write after more than `replica.lag.time.max.ms`, although its fetch session has not named the partition
/// since. Writes to another partition show that it fetches, and a follower that is not heard shows that the time is over.
pub(super) async fn idle_follower(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    let [mut busy, mut clock] = ["busy", "clock"].map(|name| s.other(name));
    let (heard, unheard) = ([spare, isolated], [spare, lagging]);
    tokio::try_join!(
        s.create_in_sync(&heard, "1"),
        busy.create_in_sync(&heard, "2"),
        clock.create_in_sync(&unheard, "1")
    )?;
    s.await_stage(Stage::Lagging).await?;
    clock.append_uncommitted("a", 1).await?;
    let (removal, mut rounds_left, mut pace) = (s.watch_isr(&[spare])?, 4, Pace::new());
    while rounds_left > 0 {
        busy.ok("a follower that fetches", busy.produce_one("a")).await?;
        if clock.isr_at(spare).await? == [spare] {
            rounds_left -= 1;
            if rounds_left == 1 {
                s.ok("an idle partition", s.produce_one("a")).await?;
            }
        }
        s.attempt.note_wait("a follower that is not heard to leave the ISR".to_owned())?;
        pace.next_round().await;
    }
    pace.require_kept("the follower of an idle partition", removal.has_matched())
}

/// These fetches do not show their sender to have the leader's last record.
pub(super) async fn uncounted_fetches(s: &mut Script) -> Step {
    let Roles { isolated, lagging, spare } = s.attempt.roles()?;
    let mut idle = s.other("idle");
    idle.create_in_sync(&[spare, lagging], "2").await?;
    s.create_in_sync(&[lagging, spare], "2").await?;
    s.move_to(&[spare, lagging]).await?;
    s.append(s.produce_one("a"), 1).await?;
    let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    let (earlier, later) = (epoch.saturating_sub(1), epoch.saturating_add(1));

    s.await_stage(Stage::Lagging).await?;
    s.append_uncommitted("b", 2).await?;
    // The sender and its broker epoch, the offset, and the epochs of the leader and of the last record.
    let fetches = [
        ("a log that diverges", (lagging, -1), 3, (epoch, earlier)),
        ("a longer log", (lagging, -1), 4, (epoch, epoch)),
        ("an offset out of range", (lagging, -1), 4, (epoch, -1)),
        ("an earlier leader epoch", (lagging, -1), 3, (earlier, epoch)),
        ("a later leader epoch", (lagging, -1), 3, (later, epoch)),
        ("an earlier broker epoch", (lagging, 0), 3, (epoch, epoch)),
        ("a broker without a replica", (isolated, -1), 3, (epoch, epoch)),
        ("a log below the high watermark", (lagging, -1), 1, (epoch, earlier)),
    ];
    for is_in_isr in [true, false] {
        for (step, sender, offset, epochs) in fetches {
            s.once(spare, s.follower_fetch(sender, offset, epochs), LONG_MS).await?;
            same(&format!("the end after a fetch with {step}"), s.offset(LATEST).await?, 2)?;
        }
        // Another broker may learn of this before the leader's metadata has it.
        if is_in_isr {
            eventually!(s, "the ISR without a silent follower", s.isr_at(spare).await?, vec![spare]);
        }
    }
    sleep_ms(200).await;
    same(
        "the ISR with a silent follower that lacks nothing",
        idle.isr_at(spare).await?,
        sorted([spare, lagging]),
    )?;
    same("the ISR after fetches that do not count", s.isr_at(spare).await?, vec![spare])
}

/// A follower is told where its log diverges, also if its last epoch is older than all in the leader's log (KIP-595).
pub(super) async fn diverging_followers(s: &mut Script) -> Step {
    let Roles { lagging, spare, .. } = s.attempt.roles()?;
    s.create_replicas(&[lagging, spare], &[]).await?;
    s.move_to(&[spare, lagging]).await?;
    s.append(s.produce_one("a"), 0).await?;
    let epoch = s.ok("the end", s.look_up(LATEST, -1)).await?.leader_epoch;
    let found = s.ok("an epoch before all records", s.end_of(0, -1)).await?;
    same("an epoch before all records, and its end", (found.leader_epoch, found.end_offset), (0, 0))?;
    s.await_stage(Stage::Lagging).await?;
    for (offset, last, expected) in [(1, 0, (0, 0)), (5, 0, (0, 0)), (2, epoch, (epoch, 1))] {
        let found = s
            .read("a follower that diverges", s.follower_fetch((lagging, -1), offset, (epoch, last)))
            .await?;
        let (end, batches) = (&found.diverging_epoch, whole_batches(&found).count());
        same(
            "a follower's diverging epoch, and its batches",
            ((end.epoch, end.end_offset), batches),
            (expected, 0),
        )?;
    }
    Ok(())
}
