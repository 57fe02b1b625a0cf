//! Ways to join a leader that [random quorums](super::quorums) rarely reach. All servers serve before and after each.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_conformance_suite::targets::Capability;
use tokio::time::{Instant, sleep};

use super::connection::Report;
use super::quorums::BRIEFLY;
use super::requests::ping;
use super::{Nemesis, Stop, Workload, ZooKeeper};
use crate::workload::message_rules::rule_for;
use crate::workload::nemesis::RECOVERY;
use crate::workload::schedule::MATCH;
use crate::workload::{Completed, FAILS_OVER, RECOVERS, Reason};

/// A synchronisation that takes longer than a short `syncLimit`, and far less than `initLimit`.
const SLOW_SYNCHRONISATION: &str = "delay 2700ms all NEWLEADER";

/// The same for one learner. It also outlasts `syncLimit` if that begins with a write during the synchronisation.
const SLOW_JOIN: &str = "delay 3200ms all NEWLEADER";

/// Longer than a leader with a short `syncLimit` takes to drop a follower.
const IDLE: Duration = Duration::from_secs(3);

/// The longest session timeout may be shorter than [`IDLE`].
const IDLE_PINGS: u32 = 6;

/// A quarter of the ensembles play each. All take long, so none plays two.
const SLOW_SEQUENCES: [&str; 4] = ["paused-new-leader", "slow-synchronisation", "slow-join", "idle-epoch"];

/// Rules that stop a new leader at each step of its epoch's establishment.
const SILENCES: [&str; 3] = ["hold all LEADERINFO", "hold all NEWLEADER", "hold all UPTODATE"];

/// A follower that has joined within this time has as long again before a short `syncLimit` ends the epoch.
const PROMPT: Duration = Duration::from_secs(1);
const TRIES: usize = 3;

/// How many random changes of quorum take as long as the usual rejoins, and as `initLimit`.
const USUAL_CHANGES: u32 = 12;
const SILENT_CHANGES: u32 = 20;

impl ZooKeeper {
    /// Returns how many random changes of quorum they stand for.
    pub(super) async fn rejoin(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<u32, Stop> {
        let (statuses, is_possible) =
            (self.context.statuses.clone(), self.context.voters >= 3 && nemesis.has_proxies());
        let need = Reason::needs("an ensemble with three voters and proxies");
        statuses.record_sequence("rejoins", (!is_possible).then_some(need));
        if !is_possible {
            return Ok(0);
        }
        statuses.record_sequence("joining-follower", self.join_waiting_leader(nemesis).await?.err());
        for (is_first, is_idle) in [(false, false), (true, false), (false, true), (true, true)] {
            self.lose_tail(nemesis, is_first, is_idle).await?;
        }
        // The ensembles of a run have consecutive seeds, so it plays all.
        let (place, played, changes) = match self.context.seed % 8 {
            0 | 4 => (0, self.silence_new_leader(nemesis).await?, USUAL_CHANGES + SILENT_CHANGES),
            1 | 2 => (1, self.synchronise_slowly(nemesis).await.map(Ok)?, USUAL_CHANGES),
            3 | 6 => (2, self.join_slowly(nemesis).await.map(Ok)?, USUAL_CHANGES),
            _ => (3, self.leave_epoch_idle(nemesis).await.map(Ok)?, USUAL_CHANGES),
        };
        for (other, name) in SLOW_SEQUENCES.into_iter().enumerate() {
            let reason = if other == place { played.clone().err() } else { Some(Reason::NotDrawn) };
            statuses.record_sequence(name, reason);
        }
        Ok(changes)
    }

    /// A write waits for a follower that is joining. It must commit, although no later proposal follows.
    async fn join_waiting_leader(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        let all = nemesis.all();
        for _ in 0..TRIES {
            let leader = self.require_service(nemesis, &all, 1).await?;
            let followers = self.other_voters(leader);
            let joiner = followers[0];
            nemesis.kill(&[joiner])?;
            let held = nemesis.add_own_rule("hold all FOLLOWERINFO")?;
            nemesis.start(&[joiner])?;
            let is_held = held.matches().await;
            let is_ready = is_held && self.session.call_on(leader, vec![ping()]).await.is_ok();
            for &node in &followers[self.context.voters / 2..] {
                nemesis.add_rule(&rule_for(Self::STALLED_FOLLOWER, leader, node))?;
            }
            let (address, end) = (self.context.addresses[&joiner].clone(), Instant::now() + PROMPT);
            let join = async {
                sleep(BRIEFLY).await;
                drop(held);
                while Instant::now() < end && Report::of(&address).await.is_err() {
                    sleep(BRIEFLY / 4).await;
                }
                Instant::now() < end
            };
            let write = self.session.call_on(leader, vec![self.requests.marker()]);
            let (written, is_prompt) = tokio::join!(write, join);
            nemesis.release();
            if written.is_ok() || !is_ready || !is_prompt {
                self.require_service(nemesis, &all, 0).await?;
                let is_judged = is_ready && written.is_ok();
                return Ok(is_judged.then_some(()).ok_or_else(|| "the follower joined too slowly".into()));
            }
        }
        let found =
            format!("{TRIES} times, a write did not commit when a follower joined and completed its quorum");
        Err(Stop::Violated(RECOVERS, found))
    }

    /// A leader loses its uncommitted writes while it runs, logs others, and restarts. If they were the first of its epoch, it
    /// gets a snapshot, and otherwise it truncates. If its successor `is_idle`, that one is lost before its first write,
    /// and the old leader may also restart before any.
    async fn lose_tail(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        is_first: bool,
        is_idle: bool,
    ) -> Result<(), Stop> {
        let all = nemesis.all();
        // The highest id leads after this, and wins again whenever the logs are equal.
        if is_first || is_idle {
            nemesis.kill(&all)?;
            nemesis.start(&all)?;
        }
        let leader = if is_first {
            self.session.disconnect();
            let resume = async || {
                let leader = self.leader_of(&all).await?;
                self.session.call_on(leader, vec![ping()]).await.map(|_| leader)
            };
            nemesis.until("a leader after a restart", resume).await?
        } else {
            self.require_service(nemesis, &all, 1).await?
        };
        let others = nemesis.others(leader);
        nemesis.add_rule("hold all PROPOSAL")?;
        self.write_unfinished(leader).await;
        nemesis.kill(&others)?;
        // It misses them sooner if it sees their connections end.
        nemesis.sleep(BRIEFLY).await?;
        cut_off(nemesis, leader)?;
        nemesis.release();
        nemesis.start(&others)?;
        if is_idle {
            let is_elected = async || self.leader_of(&others).await;
            nemesis.require(FAILS_OVER, &format!("a leader without n{leader}"), is_elected).await?;
            nemesis.repair()?;
            let successor =
                nemesis.until(&format!("n{leader} to rejoin"), async || self.leader_of(&all).await).await?;
            nemesis.kill(&[successor])?;
            let left = nemesis.others(successor);
            if successor != leader && self.requests.rng.bool() {
                let is_elected = async || self.leader_of(&left).await;
                nemesis.require(FAILS_OVER, &format!("a leader without n{successor}"), is_elected).await?;
                nemesis.kill(&[leader])?;
                nemesis.start(&[leader])?;
            }
            self.require_service(nemesis, &left, 1).await?;
        } else {
            self.require_service(nemesis, &others, 1).await?;
        }
        nemesis.repair()?;
        let batches = self.requests.pick(&[0, 1, 2]);
        self.require_service(nemesis, &all, batches).await?;
        // It has lost its role with writes in flight.
        self.await_rest(nemesis, &[leader]).await?;
        nemesis.kill(&[leader])?;
        nemesis.start(&[leader])?;
        self.require_service(nemesis, &all, 0).await?;
        if self.is_ahead_of_followers() {
            self.require_service(nemesis, &all, 1).await?;
        }
        nemesis
            .until(&format!("the tree of n{leader}"), async || self.read_znodes(leader).await)
            .await
            .map(drop)
    }

    /// Until a learner is in sync, only `initLimit` applies, for it and for its leader.
    async fn synchronise_slowly(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let all = nemesis.all();
        nemesis.kill(&all)?;
        nemesis.add_rule(SLOW_SYNCHRONISATION)?;
        nemesis.start(&all)?;
        let are_in_sync = async || self.leader_of(&all).await;
        nemesis.require(FAILS_OVER, "an epoch whose synchronisation takes 2.7 s", are_in_sync).await?;
        nemesis.release();
        Ok(())
    }

    /// A learner acknowledges no proposal until it is in sync. If its leader held that against it, it could never join a busy one.
    async fn join_slowly(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let all = nemesis.all();
        let leader = self.require_service(nemesis, &all, 1).await?;
        let joiner = self.other_voters(leader)[0];
        let others = nemesis.others(joiner);
        nemesis.kill(&[joiner])?;
        nemesis.add_rule(SLOW_JOIN)?;
        nemesis.start(&[joiner])?;
        let has_joined = async || {
            let leader = self.leader_of(&others).await?;
            self.session.call_on(leader, vec![self.requests.blind_write()]).await?;
            self.leader_of(&all).await
        };
        let step = format!("n{joiner} to join amid writes, with a synchronisation that takes 3.2 s");
        nemesis.until(&step, has_joined).await?;
        nemesis.release();
        Ok(())
    }

    /// The ACK of NEWLEADER covers the whole history, so the followers of an epoch without writes owe their leader nothing.
    async fn leave_epoch_idle(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let all = nemesis.all();
        nemesis.kill(&all)?;
        nemesis.start(&all)?;
        let keeps_client = async || {
            self.session.disconnect();
            let leader = self.leader_of(&all).await?;
            if self.is_ahead_of_followers() {
                self.session.call_on(leader, vec![self.requests.blind_write()]).await?;
            }
            // Resuming a session is no write.
            let follower = self.other_voters(leader)[0];
            for _ in 0..IDLE_PINGS {
                self.session.call_on(follower, vec![ping()]).await?;
                self.session.listen(IDLE / IDLE_PINGS).await;
                self.session.node().ok_or_else(|| format!("n{follower} has closed the connection"))?;
            }
            Ok(())
        };
        nemesis.until("a follower to keep a client for 3 s, in an epoch without writes", keeps_client).await
    }

    /// The servers that are joining a leader must give it up if it falls silent.
    async fn silence_new_leader(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        let all = nemesis.all();
        nemesis.kill(&all)?;
        nemesis.add_rule(self.requests.pick(&SILENCES))?;
        nemesis.start(&all)?;
        // The servers must start and elect first, which takes JVMs on few cores many seconds.
        let has_seen_zab = nemesis.messages().is_some_and(|it| it.has_seen_zab());
        let ends = nemesis.await_match(if has_seen_zab { RECOVERY } else { MATCH }).await;
        if let Some(&[leader, _]) = ends.as_deref() {
            // The other servers get as far.
            nemesis.sleep(BRIEFLY).await?;
            // A proxy ends the connections of a cut link after a while, which would free them.
            match nemesis.can(Capability::Pauses) {
                true => nemesis.pause(&[leader])?,
                false => cut_off(nemesis, leader)?,
            }
            nemesis.release();
            let others = nemesis.others(leader);
            self.require_service(nemesis, &others, 1).await?;
        }
        nemesis.release();
        nemesis.repair()?;
        let is_played = ends.is_some_and(|ends| ends.len() == 2);
        Ok(is_played.then_some(()).ok_or_else(|| "no proxy saw a leader establish its epoch".into()))
    }
}

/// Kills the node if it cannot be cut off, which the first cut may show.
fn cut_off(nemesis: &mut Nemesis<'_, Op>, node: Node) -> Result<(), Stop> {
    if nemesis.can(Capability::Links) {
        nemesis.isolate(&[node])?;
    }
    if nemesis.can(Capability::Links) { Ok(()) } else { nemesis.kill(&[node]) }
}
