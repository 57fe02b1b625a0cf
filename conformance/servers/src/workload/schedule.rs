//! Plays sequences of faults. Most aim at a leader, and wait for the cluster's own reaction, so they suit any timeouts.

use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_conformance_suite::targets::Capability::{GracefulStop, Links, Pauses, Processes};
use tokio::time::Instant;

use super::disk::{Held, STALL_MAX};
use super::message_rules::{Cause, rule_for};
use super::round::Round;
use super::sequences::{Draws, SEQUENCES, Sequence, Turns};
use super::{
    Completed, Context, DROPS_CLIENTS, DROPS_FOLLOWER, FAILS_OVER, Nemesis, Reason, Requirement, Statuses,
    Stop, Workload, crash_points, disk_errors, early_end, read_errors, resets, slow_disk,
};

/// How long a sequence waits for a new leader, or for a node to be missed. Kafka's default session lasts 9 s.
pub(super) const FAILOVER: Duration = Duration::from_secs(12);

/// The next sequence waits for a client that has not succeeded for this long.
pub(super) const STALLED: Duration = Duration::from_secs(8);

/// How long a sequence waits for a message that its rule matches.
pub(super) const MATCH: Duration = Duration::from_secs(5);
pub(super) const NO_MATCH: &str = "no rule matched a message";

/// A response that was on its way when its node was lost has arrived by then.
const IN_FLIGHT: Duration = Duration::from_millis(300);

/// A third of the faults aim at the node with this role, if any has it.
pub(super) const MAIN_ROLE: &str = "controller";

/// The ways to take a node away.
const ANY: &[Capability] = &[Processes, Pauses, Links];

struct Schedule<'a, 'n, W: Workload> {
    workload: &'a W,
    nemesis: &'a mut Nemesis<'n, W::Op>,
    statuses: &'a Statuses,
    rng: Rng,
    turns: Option<&'a Turns>,
}

/// Injects faults until `end`, or up to `extension` longer until each sequence has been played. Leaves none in effect.
pub(super) async fn run<W: Workload>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    context: &Context<W::Op>,
    rng: Rng,
    Round { turns, extension, sequences, except_sequences, .. }: Round<'_>,
    mut end: Instant,
) -> Result<(), Stop> {
    let (size, statuses, mut checked) = (nemesis.all().len(), &context.statuses, 0);
    let mut possible = possible::<W>(nemesis, statuses);
    for (_, name, _) in
        possible.extract_if(.., |it| !sequences.is_empty() && sequences.iter().all(|name| name != it.1))
    {
        statuses.record_sequence(name, Some("not chosen with --sequence".into()));
    }
    for (_, name, _) in possible.extract_if(.., |it| except_sequences.iter().any(|name| name == it.1)) {
        statuses.record_sequence(name, Some("excluded with --except-sequence".into()));
    }
    let weights = possible.iter().map(|&(sequence, _, weight)| (sequence, weight));
    let mut draws = Draws::new(weights, turns.filter(|_| size >= 3));
    let mut schedule = Schedule { workload, nemesis, statuses, rng, turns };
    let extension_of = |draws: &Draws<'_>| if draws.has_drawn_all() { Duration::ZERO } else { extension };
    while let Some(left) = Some(end + extension_of(&draws) - Instant::now()).filter(|left| !left.is_zero()) {
        if let Some(sequence) = draws.next(&mut schedule.rng) {
            let name = possible.iter().find(|it| it.0 == sequence).map_or("", |it| it.1);
            schedule.nemesis.show(&format!("{name}, at most {} s of faults left", left.as_secs()));
            if sequence != Sequence::Messages
                && schedule.nemesis.has_proxies()
                && size > 1
                && schedule.rng.u8(..3) == 0
            {
                schedule.nemesis.add_rule(W::SLOW_REPLICATION)?;
                schedule.wait(600).await?;
            }
            if sequence != Sequence::LostDisk {
                workload.begin_faults();
            }
            let played = schedule.play(sequence).await;
            match &played {
                Ok(completed) => statuses.record_sequence(name, completed.clone().err()),
                Err(Stop::Violated(..)) => statuses.record_sequence(name, None),
                Err(_) => {}
            }
            played.map(drop)?;
        }
        schedule.nemesis.repair()?;
        schedule.nemesis.release();
        if schedule.rng.u8(..4) > 0 {
            schedule.await_health().await?;
            workload.await_progress(schedule.nemesis).await?;
            // The next fault could free a client that is stuck.
            end += schedule.nemesis.await_service_since(Instant::now() - STALLED).await?;
            workload.use_recovery(schedule.nemesis).await?;
            // A node that has just caught up may lead again, with whatever the fault left in its memory.
            if schedule.rng.bool() {
                workload.move_leaders().await;
            }
        }
        early_end::fail_fast_during_faults(context, schedule.nemesis, &mut checked).await?;
        schedule.wait(400).await?;
    }
    for (_, name, _) in possible {
        statuses.record_sequence(name, Some(Reason::NotDrawn));
    }
    // Some clients begin nothing new after `end_faults`. Someone else's cluster may refuse a client on purpose.
    if !context.is_shared && !statuses.never_served().is_empty() {
        schedule.await_health().await?;
        schedule.nemesis.await_first_service().await?;
    }
    workload.end_faults();
    Ok(())
}

/// The sequences that the cluster can play, with their names and weights. Those that need proxies are reported if it cannot.
fn possible<W: Workload>(
    nemesis: &Nemesis<'_, W::Op>,
    statuses: &Statuses,
) -> Vec<(Sequence, &'static str, usize)> {
    let (size, has_proxies, mut possible) = (nemesis.all().len(), nemesis.has_proxies(), Vec::new());
    for &(sequence, name, nodes, needs, weight) in SEQUENCES {
        let needs_proxies =
            matches!(sequence, Sequence::Messages | Sequence::Resets | Sequence::UnheardFollower);
        let lack = match sequence {
            Sequence::StalledDisk | Sequence::SlowDisk | Sequence::CrashPoints => {
                nemesis.disk(nemesis.all()[0]).err()
            }
            Sequence::DiskErrors | Sequence::ReadErrors => nemesis.failing_disk(nemesis.all()[0]).err(),
            _ => None,
        };
        if let Some(why) = lack {
            statuses.record_sequence(name, Some(why));
        } else if size >= nodes
            && needs.iter().all(|need| nemesis.can(*need))
            && (has_proxies || !needs_proxies)
        {
            possible.push((sequence, name, weight));
        } else if needs_proxies {
            let need = format!("a cluster of at least {nodes} nodes that have proxies");
            statuses.record_sequence(name, Some(Reason::Needs(need)));
        }
    }
    for &(name, weight) in W::OWN_SEQUENCES {
        match W::can_play(name, nemesis) {
            Ok(()) => possible.push((Sequence::Own(name), name, weight)),
            Err(why) => statuses.record_sequence(name, Some(why)),
        }
    }
    possible
}

impl<W: Workload> Schedule<'_, '_, W> {
    /// Waits for up to this many milliseconds.
    async fn wait(&mut self, at_most_ms: u64) -> Result<(), Stop> {
        self.nemesis.sleep(Duration::from_millis(self.rng.u64(..=at_most_ms))).await
    }

    /// Clears the rules for messages. No other fault may be in effect.
    async fn await_health(&mut self) -> Result<(), Stop> {
        self.nemesis.release();
        self.workload.await_health(self.nemesis).await
    }

    /// Waits until another node has the role, if the others are a majority. Returns that node.
    async fn await_failover(&mut self, role: &str, from: Node) -> Result<Option<Node>, Stop> {
        let successor = || self.workload.leaders().get(role).copied().filter(|leader| *leader != from);
        match self.nemesis.all().len() >= 3 && !role.is_empty() {
            true => drop(self.nemesis.wait_for(FAILOVER, async || successor().is_some()).await?),
            false => self.wait(2500).await?,
        }
        Ok(successor())
    }

    fn any(&mut self, nodes: &[Node]) -> Node {
        self.rng.choice(nodes).copied().unwrap_or(1)
    }

    /// Takes nodes away in one of these ways, if any is possible.
    fn remove(&mut self, nodes: &[Node], ways: &[Capability]) -> Result<(), Stop> {
        let ways: Vec<_> = ways.iter().filter(|way| self.nemesis.can(**way)).collect();
        match self.rng.choice(ways) {
            Some(Processes) if self.rng.bool() => self.nemesis.kill_while_compacting(nodes, &mut self.rng),
            Some(Processes) => self.nemesis.kill(nodes),
            Some(Pauses) => self.nemesis.pause(nodes),
            Some(Links) => self.nemesis.isolate(nodes),
            _ => Ok(()),
        }
    }

    /// Whether [`Self::remove`] does anything.
    fn can_remove(&self, ways: &[Capability]) -> Completed {
        let way = ways.iter().find(|way| self.nemesis.can(**way));
        way.map(drop).ok_or_else(|| Reason::needs("a cluster whose nodes can be killed"))
    }

    /// Fails if nobody takes over.
    async fn lose_node(&mut self, role: &str, leader: Node) -> Result<(), Stop> {
        self.await_health().await?;
        let role = if self.rng.bool() { W::QUORUM_ROLE } else { role };
        let lost = self.workload.leaders().get(role).copied().unwrap_or(leader);
        match W::dropped_by_isolated(lost).filter(|_| self.nemesis.can(Links) && self.rng.bool()) {
            Some(client) => self.isolate_until_dropped(lost, client).await?,
            None => self.remove(&[lost], &[Processes, Processes, Pauses])?,
        }
        // The clients are served even if nobody succeeds it.
        if self.nemesis.dedicated_controllers().contains(&lost) {
            self.require_election_without(&[lost], "another controller to be elected").await?;
        }
        self.require_service_without(lost, FAILS_OVER).await
    }

    async fn require_election_without(&mut self, lost: &[Node], what: &str) -> Result<(), Stop> {
        let workload = self.workload;
        let is_elected = async || match workload.leaders().get(W::QUORUM_ROLE) {
            Some(node) if lost.contains(node) => Err(format!("the last one that they name is n{node}")),
            Some(_) => Ok(()),
            None => Err("they name none".to_owned()),
        };
        self.nemesis.require(FAILS_OVER, what, is_elected).await
    }

    async fn isolate_until_dropped(&mut self, node: Node, client: String) -> Result<(), Stop> {
        self.nemesis.isolate(&[node])?;
        // The first cut may show that connections bypass it.
        if !self.nemesis.can(Links) {
            return self.nemesis.kill(&[node]);
        }
        self.require_dropped(node, client).await
    }

    async fn need_deposed_controller(&mut self) -> Result<Completed, Stop> {
        self.await_health().await?;
        let (workload, count) = (self.workload, self.nemesis.voters());
        let Some(&deposed) = workload.leaders().get(W::QUORUM_ROLE) else {
            return Ok(Err("no node is known to lead the quorum".into()));
        };
        self.nemesis.isolate(&[deposed])?;
        workload.write_metadata(deposed).await;
        let Some(successor) = self.await_failover(W::QUORUM_ROLE, deposed).await? else {
            return Ok(Err("no other leader was elected in time".into()));
        };
        let mut lost = self.nemesis.all()[..count].to_vec();
        lost.retain(|node| *node != deposed);
        lost.sort_by_key(|node| *node != successor);
        lost.truncate((count - 1) / 2);
        self.nemesis.kill(&lost)?;
        self.nemesis.heal()?;
        self.require_election_without(&lost, "a bare quorum to elect a leader").await?;
        self.wait(800).await.map(Ok)
    }

    async fn isolate_minority(&mut self, leader: Node) -> Result<(), Stop> {
        self.await_health().await?;
        let leader = self.workload.leaders().get(W::QUORUM_ROLE).copied().unwrap_or(leader);
        let (all, count) = (self.nemesis.all(), self.nemesis.voters());
        let mut voters: Vec<Node> = all[..count].iter().copied().filter(|node| *node != leader).collect();
        self.rng.shuffle(&mut voters);
        let others = [&voters[..count / 2 - 1], &all[count..]].concat();
        self.nemesis.isolate(&[&others[..], &[leader]].concat())?;
        // It returns with writes that no quorum has, to a leader that does not know that yet.
        if self.nemesis.can(Processes) && self.rng.bool() {
            self.wait(500).await?;
            self.nemesis.kill(&others[..1])?;
            self.nemesis.start(&others[..1])?;
        }
        if let Some(client) = W::dropped_by_isolated(leader).filter(|_| self.nemesis.can(Links)) {
            self.require_dropped(leader, client).await?;
        }
        self.workload.await_resignation(leader, self.nemesis).await?;
        self.await_failover(if count % 2 == 1 { W::QUORUM_ROLE } else { "" }, leader).await?;
        self.wait(1000).await
    }

    async fn require_dropped(&mut self, node: Node, client: String) -> Result<(), Stop> {
        let statuses = self.statuses;
        let is_dropped = async || match statuses.is_failing(&client) {
            true => Ok(()),
            false => Err(format!("it still responds to {client}")),
        };
        self.nemesis
            .require(DROPS_CLIENTS, &format!("n{node} to stop serving while it is cut off"), is_dropped)
            .await
    }

    /// Fails if a leader keeps waiting for the follower. It may be a new one, which has never heard from it.
    async fn silence_follower(&mut self, role: &str, leader: Node, follower: Node) -> Result<(), Stop> {
        self.await_health().await?;
        // A quorum's leader never waits for an observer.
        let voters = &self.nemesis.others(leader)[..self.nemesis.voters() - 1];
        let follower =
            if role == W::QUORUM_ROLE && !voters.contains(&follower) { self.any(voters) } else { follower };
        // Its roles move away, so that they can move back.
        if self.nemesis.can(GracefulStop) && self.rng.bool() {
            self.nemesis.stop(leader).await?;
            self.nemesis.start(&[leader])?;
            self.await_health().await?;
        }
        self.set_rule(W::UNHEARD_FOLLOWER, leader, follower)?;
        self.workload.move_leaders().await;
        self.require_service_without(follower, DROPS_FOLLOWER).await?;
        // It has fallen behind within one epoch, and must not be elected as soon as it is heard again.
        if self.return_stalled(follower).await? {
            self.remove(&[leader], &[Processes, Pauses])?;
            self.await_failover(role, leader).await?;
        }
        Ok(())
    }

    async fn require_service_without(&mut self, lost: Node, requirement: Requirement) -> Result<(), Stop> {
        let (workload, statuses, since) = (self.workload, self.statuses, Instant::now() + IN_FLIGHT);
        let served =
            async || statuses.stalled_among(&workload.served_without(lost), since).map_or(Ok(()), Err);
        self.nemesis.require(requirement, &format!("the other nodes to serve without n{lost}"), served).await
    }

    /// No node is killed while it synchronises, since ZooKeeper 3.9.5 may not start again then.
    async fn stall_disks(&mut self, role: &str, leader: Node, follower: Node) -> Result<Completed, Stop> {
        self.await_health().await?;
        let (workload, all) = (self.workload, self.nemesis.all());
        let current = || workload.leaders().get(role).copied().unwrap_or(leader);
        let (leader, time) = (current(), Duration::from_millis(self.rng.u64(300..700)));
        let is_outage = all.len() < 3 || !self.nemesis.can(Links) || self.rng.u8(..3) == 0;
        let (nodes, held) = if is_outage {
            (all, Held::All)
        } else {
            (vec![self.any(&[leader, leader, follower])], Held::Logs)
        };
        let stalls =
            Vec::from_iter(nodes.iter().filter_map(|node| self.nemesis.disk(*node).ok()?.stall(held)));
        self.nemesis.sleep(time).await?;
        if is_outage {
            self.nemesis.kill(&nodes)?;
        } else {
            // The flush ends in another epoch, perhaps after a truncation. The election may have to wait for it.
            self.nemesis.isolate(&[leader])?;
            self.nemesis.wait_for(STALL_MAX * 3 / 5, async || current() != leader).await?;
            self.nemesis.heal()?;
            self.nemesis.sleep(time).await?;
        }
        let has_held = stalls.into_iter().any(|stall| stall.held() > 0);
        if !is_outage {
            self.await_health().await?;
        }
        Ok(if has_held { Ok(()) } else { Err("no flush was held".into()) })
    }

    /// The node's promises are gone with its disk, so nothing else may fail until it has caught up.
    async fn lose_disk(&mut self, node: Node) -> Result<Completed, Stop> {
        let workload = self.workload;
        // What the last sequence has begun, such as a reassignment, may disturb the cluster once more.
        for _ in 0..3 {
            self.await_health().await?;
            self.nemesis.sleep(Duration::from_secs(1)).await?;
            if workload.health().await.is_ok() {
                self.nemesis.wipe(node)?;
                self.nemesis.sleep(Duration::from_secs(1)).await?;
                let health = async || workload.health().await;
                return self.nemesis.until("a node with an empty disk to catch up", health).await.map(Ok);
            }
        }
        Ok(Err("the cluster did not stay healthy".into()))
    }

    /// Draws one of two nodes, once the cluster is healthy.
    async fn draw_healthy(&mut self, leader: Node, follower: Node) -> Result<Node, Stop> {
        self.await_health().await?;
        Ok(self.any(&[leader, follower]))
    }

    /// Likewise. Half of the time the node is cut off, and has missed an election or some writes.
    async fn draw_maybe_isolated(&mut self, role: &str, leader: Node, follower: Node) -> Result<Node, Stop> {
        let node = self.draw_healthy(leader, follower).await?;
        if self.nemesis.all().len() > 1 && self.nemesis.can(Links) && self.rng.bool() {
            self.nemesis.isolate(&[node])?;
            self.await_failover(if node == leader { role } else { "" }, node).await?;
        }
        Ok(node)
    }

    /// Clients read what a node's own files have, before another fault has it synchronise again.
    async fn recover(&mut self) -> Result<(), Stop> {
        self.nemesis.repair()?;
        self.await_health().await
    }

    /// Replaces the rules for messages.
    fn set_rule(&mut self, rule: &str, leader: Node, follower: Node) -> Result<(), Stop> {
        self.nemesis.release();
        self.nemesis.add_rule(&rule_for(rule, leader, follower))
    }

    /// Brings a node back, which then serves and may be elected with the log that it had. Returns whether the proxies could stall it.
    async fn return_stalled(&mut self, node: Node) -> Result<bool, Stop> {
        if !self.nemesis.has_proxies() || self.nemesis.dedicated_controllers().contains(&node) {
            return Ok(false);
        }
        self.set_rule(W::STALLED_FOLLOWER, node, node)?;
        self.nemesis.repair()?;
        let is_stalled = self.nemesis.await_match(MATCH).await.is_some();
        self.nemesis.sleep(Duration::from_millis(self.rng.u64(400..1000))).await?;
        Ok(is_stalled)
    }

    async fn disturb_messages(
        &mut self,
        role: &str,
        leader: Node,
        follower: Node,
    ) -> Result<Completed, Stop> {
        let rules: Vec<_> =
            W::MESSAGE_FAULTS.iter().filter(|(_, cause)| self.workload.sends(*cause)).collect();
        let rule = match self.turns {
            Some(turns) => turns.next_rule(&rules),
            None => self.rng.choice(rules),
        };
        let Some(&(rule, cause)) = rule else { return Ok(Err(NO_MATCH.into())) };
        let suited = self.rng.choice(cause.suited_leaders(self.workload.leaders(), W::QUORUM_ROLE));
        let (role, leader) = suited.as_ref().map_or((role, leader), |(role, node)| (role.as_str(), *node));
        let follower = if follower == leader { self.any(&self.nemesis.peers(leader)) } else { follower };
        self.set_rule(rule, leader, follower)?;
        match cause {
            Cause::Always | Cause::RemoteController | Cause::Transactions => {}
            Cause::Failover if self.nemesis.voters() >= 3 => self.remove(&[leader], ANY)?,
            // Two voters elect a leader only once both are back.
            Cause::Failover | Cause::Rejoin => {
                self.remove(&[if cause == Cause::Failover { leader } else { follower }], ANY)?;
                self.nemesis.sleep(Duration::from_millis(self.rng.u64(1500..3000))).await?;
                self.nemesis.repair()?;
            }
        }
        let mut ends = self.nemesis.await_match(MATCH).await;
        // A JVM takes longer to return.
        if ends.is_none() && cause == Cause::Rejoin && self.workload.health().await.is_err() {
            ends = self.nemesis.await_match(FAILOVER).await;
        }
        let Some(ends) = ends else { return Ok(Err(NO_MATCH.into())) };
        match self.rng.u8(..3) {
            0 => {
                let end = self.any(&ends);
                self.remove(&[end], &[Processes])?;
                self.nemesis.repair()?;
                self.wait(2000).await?;
            }
            // What was held arrives after its epoch has ended.
            1 => {
                self.wait(2000).await?;
                self.nemesis.repair()?;
                let leader = self.workload.leaders().get(role).copied().unwrap_or(leader);
                self.remove(&[leader], ANY)?;
                self.await_failover(role, leader).await?;
                self.nemesis.repair()?;
                self.wait(1000).await?;
            }
            _ => self.nemesis.sleep(Duration::from_millis(self.rng.u64(1000..3500))).await?,
        }
        Ok(Ok(()))
    }

    async fn play(&mut self, sequence: Sequence) -> Result<Completed, Stop> {
        let all = self.nemesis.all();
        let mut leaders = self.workload.leaders();
        let controllers = self.nemesis.dedicated_controllers();
        // Their rules match the messages of brokers.
        let needs_broker = matches!(sequence, Sequence::Messages | Sequence::UnheardFollower);
        let main =
            leaders.remove_entry(MAIN_ROLE).filter(|(_, node)| !needs_broker || !controllers.contains(node));
        let main = main.filter(|_| leaders.is_empty() || self.rng.u8(..3) == 0);
        let (role, leader) = main
            .or_else(|| self.rng.choice(leaders))
            .unwrap_or_else(|| (String::new(), self.any(&all[controllers.len()..])));
        let followers = self.nemesis.peers(leader);
        let follower = self.any(&followers);
        let mut completed = Ok(());
        match sequence {
            Sequence::QuickRestart => {
                let node = self.any(&all);
                self.nemesis.kill_while_compacting(&[node], &mut self.rng)?;
                self.nemesis.start(&[node])?;
                // A second kill may interrupt its recovery.
                if self.rng.bool() {
                    self.wait(300).await?;
                    self.nemesis.kill(&[node])?;
                }
            }
            Sequence::Failover => {
                completed = self.can_remove(&[Processes, Pauses]);
                self.remove(&[leader], &[Processes, Pauses, Pauses])?;
                self.await_failover(&role, leader).await?;
                self.wait(1000).await?;
            }
            Sequence::LostNode => self.lose_node(&role, leader).await?,
            Sequence::DeposedLeader => {
                // A broker that has lost only the controllers is fenced while its followers still fetch from it.
                let is_from_controllers =
                    !controllers.is_empty() && !controllers.contains(&leader) && self.rng.bool();
                let others = if is_from_controllers { controllers } else { self.nemesis.others(leader) };
                let ways = match self.rng.u8(..4) {
                    0 => 0..1,
                    1 => 1..2,
                    _ => 0..2,
                };
                let links = |other: &Node| [(leader, *other), (*other, leader)][ways.clone()].to_vec();
                self.nemesis.cut(&others.iter().flat_map(links).collect::<Vec<_>>())?;
                self.await_failover(&role, leader).await?;
                self.wait(1200).await?;
                // The deposed leader may be needed again before it has caught up.
                if let Some(&successor) = self.workload.leaders().get(&role).filter(|_| self.rng.u8(..3) == 0)
                {
                    self.nemesis.heal()?;
                    self.wait(400).await?;
                    self.remove(&[successor], ANY)?;
                    self.await_failover(&role, successor).await?;
                }
            }
            Sequence::UnreplicatedTail => {
                // A paused follower would find the writes in its socket.
                self.remove(&followers, &[if self.nemesis.can(Links) { Links } else { Processes }])?;
                self.nemesis.sleep(Duration::from_millis(self.rng.u64(150..600))).await?;
                self.nemesis.kill(&[leader])?;
                self.nemesis.heal()?;
                self.nemesis.start(&followers)?;
                self.await_failover(&role, leader).await?;
                self.wait(600).await?;
                if self.rng.bool() {
                    self.return_stalled(leader).await?;
                }
            }
            Sequence::RepeatedFailover => {
                completed = self.can_remove(ANY);
                let mut leader = leader;
                for _ in 0..self.rng.u8(2..=3) {
                    self.remove(&[leader], ANY)?;
                    let Some(successor) = self.await_failover(&role, leader).await? else { break };
                    leader = successor;
                    self.nemesis.repair()?;
                    self.wait(200).await?;
                }
            }
            Sequence::LaggingFollower => {
                completed = self.can_remove(ANY);
                self.remove(&[follower], ANY)?;
                // After the longer time, it needs a snapshot.
                let at_most_ms = if self.rng.u8(..4) == 0 { 9000 } else { 4000 };
                self.nemesis
                    .sleep(Duration::from_millis(self.rng.u64(at_most_ms - 2500..at_most_ms)))
                    .await?;
                if !(self.rng.bool() && self.return_stalled(follower).await?) {
                    self.nemesis.repair()?;
                    match self.rng.bool() {
                        true => self.wait(500).await?,
                        false => self.await_health().await?,
                    }
                }
                self.remove(&[leader], ANY)?;
                self.await_failover(&role, leader).await?;
            }
            Sequence::SilentFollower => {
                completed = self.can_remove(&[Processes]);
                self.remove(&[follower], &[Links, Links, Processes])?;
                self.nemesis.sleep(Duration::from_millis(self.rng.u64(200..900))).await?;
                self.remove(&[leader], &[Processes])?;
                self.nemesis.heal()?;
                self.nemesis.start(&[follower])?;
                self.await_failover(&role, leader).await?;
                self.wait(500).await?;
            }
            Sequence::LastReplica => {
                for &node in &followers {
                    match self.nemesis.can(GracefulStop)
                        && node == followers[0]
                        && self.workload.health().await.is_ok()
                    {
                        true => _ = self.nemesis.stop(node).await?,
                        false => self.nemesis.kill(&[node])?,
                    }
                    self.wait(1500).await?;
                }
                self.nemesis.kill(&[leader])?;
                self.nemesis.start(&followers)?;
                self.await_failover("", leader).await?;
                self.wait(2000).await?;
            }
            Sequence::Outage => {
                self.nemesis.kill_while_compacting(&all, &mut self.rng)?;
                let mut order = all;
                self.rng.shuffle(&mut order);
                for node in order {
                    self.wait(400).await?;
                    self.nemesis.start(&[node])?;
                }
            }
            // A node that has not yet opened its logs could still have the mark of a clean shutdown.
            Sequence::TornWrite => {
                self.await_health().await?;
                let nodes = if self.rng.bool() { all } else { vec![leader] };
                completed = self.nemesis.kill_while_writing(&nodes, &mut self.rng)?;
            }
            Sequence::Partition => {
                match self.rng.u8(..3) {
                    0 => self.nemesis.cut(&[(leader, follower), (follower, leader)])?,
                    1 if all.len() > 3 => self.nemesis.isolate(&[leader, follower])?,
                    _ => {
                        let links = all.iter().flat_map(|from| all.iter().map(move |to| (*from, *to)));
                        self.nemesis.cut(
                            &links
                                .filter(|(from, to)| from != to && self.rng.u8(..3) == 0)
                                .collect::<Vec<_>>(),
                        )?;
                    }
                }
                self.nemesis.sleep(Duration::from_millis(self.rng.u64(1500..4000))).await?;
                if self.rng.bool() {
                    self.remove(&[leader], &[Processes])?;
                    self.nemesis.heal()?;
                    self.await_failover(&role, leader).await?;
                }
            }
            Sequence::StalledDisk => completed = self.stall_disks(&role, leader, follower).await?,
            Sequence::SlowDisk => {
                let node = self.draw_maybe_isolated(&role, leader, follower).await?;
                completed = slow_disk::play(self.workload, self.nemesis, node, &mut self.rng).await?;
                self.recover().await?;
            }
            Sequence::CrashPoints => {
                let node = self.draw_maybe_isolated(&role, leader, follower).await?;
                completed = crash_points::play(self.workload, self.nemesis, node, &mut self.rng).await?;
                self.recover().await?;
            }
            Sequence::DiskErrors => {
                let node = self.draw_healthy(leader, follower).await?;
                completed = disk_errors::play(self.workload, self.nemesis, node, &mut self.rng).await?;
                self.recover().await?;
            }
            Sequence::ReadErrors => {
                let node = self.draw_healthy(leader, follower).await?;
                completed = read_errors::play(self.workload, self.nemesis, node, &mut self.rng).await?;
                self.recover().await?;
            }
            Sequence::NeededController => completed = self.need_deposed_controller().await?,
            Sequence::Minority => self.isolate_minority(leader).await?,
            // A clean shutdown waits for the quorum.
            Sequence::CleanRestart => {
                self.await_health().await?;
                if !self.nemesis.stop(leader).await? {
                    completed =
                        Err(format!("n{leader} did not exit on its stop signal, and was killed").into());
                }
                self.wait(1000).await?;
            }
            Sequence::LostDisk => completed = self.lose_disk(follower).await?,
            Sequence::Messages => completed = self.disturb_messages(&role, leader, follower).await?,
            Sequence::Resets => {
                self.await_health().await?;
                completed = resets::play(self.workload, self.nemesis, follower, &mut self.rng).await?;
            }
            Sequence::UnheardFollower => self.silence_follower(&role, leader, follower).await?,
            Sequence::Own(name) => {
                completed = self.workload.play_own_sequence(name, self.nemesis, &mut self.rng).await?;
            }
        }
        Ok(completed)
    }
}
