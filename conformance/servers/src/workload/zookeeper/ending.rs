//! The end of a round: the ephemeral znodes must go, every server leads in turn, and the whole tree is read from each.

use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_conformance_suite::targets::Capability;
use tokio::time::sleep;

use super::requests::{on, sync, with_stat};
use super::session::{Reply, Session};
use super::snapshots::NEW_SNAPSHOTS;
use super::{Nemesis, Stop, TIMEOUT, Workload, ZooKeeper};
use crate::workload::message_rules::rule_for;
use crate::workload::own_rule::OwnRule;
use crate::workload::{Completed, Reason, Requirement};

/// How many reads are in flight at once.
const BATCH: usize = 64;

/// Far more znodes than the workload makes.
const ZNODES_MAX: usize = 50_000;

/// How long the leader gets to propose writes before it hears that they are acknowledged.
const HELD: Duration = Duration::from_millis(300);

/// Together these have 4 MB.
const LARGE_UPDATES: usize = 14;

/// How many writes a burst has, and the milliseconds between them.
const BURST_SHAPES: [(usize, u64); 5] = [(2, 0), (2, 1), (8, 0), (3, 1), (30, 0)];
const BURSTS: usize = 60;

pub(super) const EXPIRES: Requirement = (
    "coordination/session/4",
    "that a silent session expires in an ensemble without faults, and its ephemeral znodes with it",
);

/// A znode, and the session that owns it.
type Znode = (String, i64);

fn owner(reply: &Reply) -> Option<i64> {
    reply.op.call()?.stat.as_ref()?.ephemeral_owner
}

impl ZooKeeper {
    /// Like [`Self::read_znodes`], with all writes so far.
    async fn read_tree(&mut self, node: Node) -> Result<Vec<Znode>, String> {
        // A write is a barrier even on the leader, where a sync is not.
        self.session.call_on(node, vec![self.requests.blind_write(), sync()]).await?;
        self.read_znodes(node).await
    }

    /// Reads all znodes from one server. Returns them, parents first.
    pub(super) async fn read_znodes(&mut self, node: Node) -> Result<Vec<Znode>, String> {
        let root = self.requests.layout.root.clone();
        let (mut open, mut found) = (vec![format!("{root}-top"), root], Vec::new());
        while !open.is_empty() {
            let batch = open.split_off(open.len().saturating_sub(BATCH));
            let mut ops = Vec::new();
            for path in batch {
                ops.extend(
                    (path.contains("/acls/") || path.contains("/guarded/")).then(|| Op::GetAcl(on(&path))),
                );
                ops.push(Op::GetData(on(path)));
            }
            let mut parents = Vec::new();
            for reply in self.session.call_on(node, ops).await? {
                let (Op::GetData(call), Some(owner)) = (&reply.op, owner(&reply)) else { continue };
                let has_children = call.stat.as_ref().is_some_and(|stat| stat.num_children != Some(0));
                parents.extend(has_children.then(|| Op::GetChildren(with_stat(on(&call.path)))));
                found.push((call.path.clone(), owner));
            }
            for call in self.session.call_on(node, parents).await?.iter().filter_map(|reply| reply.op.call())
            {
                let paths = call.children.iter().flatten().map(|name| format!("{}/{name}", call.path));
                open.extend(paths.filter(|path| path.matches('/').count() < 10));
            }
            if found.len() + open.len() > ZNODES_MAX {
                return Err(format!("n{node} lists more than {ZNODES_MAX} znodes"));
            }
        }
        Ok(found)
    }

    async fn read_trees(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        nodes: &[Node],
    ) -> Result<Vec<Znode>, Stop> {
        let mut all = Vec::new();
        for &node in nodes {
            let what = format!("the tree of n{node}");
            all.extend(nemesis.until(&what, async || self.read_tree(node).await).await?);
        }
        all.sort_unstable();
        all.dedup();
        Ok(all)
    }

    /// Sends each server more than its socket buffers hold, and then asks for more than they hold.
    async fn fill_buffers(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        self.session.read_delay = Duration::from_millis(100);
        for node in nemesis.all() {
            let requests = async || {
                self.session.call_on(node, self.requests.large_writes()).await?;
                self.session.call_on(node, (0..4).flat_map(|_| self.requests.burst()).collect()).await
            };
            nemesis
                .until(&format!("n{node} to respond to megabytes of pipelined requests"), requests)
                .await?;
        }
        self.session.read_delay = Duration::ZERO;
        Ok(())
    }

    /// Lets megabytes of writes commit at once. Each server must then have them, although no later write follows.
    async fn commit_at_once(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        let Some(leader) = self.leaders().into_values().next() else {
            return Ok(Err("no server said that it leads".into()));
        };
        let mut path = String::new();
        let messages = nemesis.messages();
        let held = messages
            .map(|messages| Ok::<_, Stop>((messages, nemesis.record_rule("hold all ACK")?)))
            .transpose()?;
        let write = async || {
            let writes;
            (path, writes) = self.requests.large_updates(LARGE_UPDATES);
            // Opening a session is a write too.
            self.session.call_on(leader, vec![sync()]).await?;
            let rule = held.clone().map(|(messages, rule)| OwnRule::new(messages, rule));
            let release = async {
                sleep(HELD).await;
                drop(rule);
            };
            tokio::join!(self.session.call_on(leader, writes), release).0
        };
        nemesis.until("megabytes of writes", write).await?;
        if held.is_some() {
            nemesis.record_release();
        }
        for node in nemesis.others(leader).into_iter().rev() {
            let read = async || self.read_after_sync(node, leader, Op::GetData(on(&path))).await;
            nemesis.until(&format!("n{node} to serve the last writes"), read).await?;
        }
        Ok(Ok(()))
    }

    /// A learner's link has more committed writes to carry than its buffers hold. A sync there must wait for them all.
    async fn sync_behind_backlog(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
        let leader = self.leaders().into_values().next();
        let Some(leader) = leader.filter(|_| self.context.voters >= 3 && nemesis.has_proxies()) else {
            return Ok(Err(Reason::needs("an ensemble with three voters and proxies")));
        };
        let learner = self.requests.pick(&nemesis.others(leader));
        let mut reader = Session::new(&self.context, "laggard", TIMEOUT);
        nemesis.until("a session", async || reader.connect(learner).await).await?;
        let [(_, first), (path, last)] =
            [self.requests.large_updates(LARGE_UPDATES), self.requests.large_updates(LARGE_UPDATES)];
        let held = nemesis.add_own_rule(&rule_for(Self::STALLED_FOLLOWER, leader, learner))?;
        let written = self.session.call_on(leader, [first, last].concat()).await;
        let release = async {
            sleep(HELD).await;
            drop(held);
        };
        let read = tokio::join!(reader.call_on(learner, vec![sync(), Op::GetData(on(path))]), release).0;
        nemesis.record_release();
        reader.close().await;
        self.await_health(nemesis).await?;
        Ok(written
            .and(read)
            .map(drop)
            .map_err(|why| format!("it may have outlasted `syncLimit`: {why}").into()))
    }

    /// Writes arrive while earlier ones are flushed, and none follows them. A retry would set them going, so a whole series must succeed.
    async fn commit_bursts(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let write = async || {
            let leader = self.leaders().into_values().next().unwrap_or(self.context.nodes()[0]);
            for (count, gap_ms) in BURST_SHAPES.into_iter().cycle().take(BURSTS) {
                self.session.send_gap = Some(Duration::from_millis(gap_ms));
                let writes = (0..count).map(|_| self.requests.blind_write()).collect();
                self.session.call_on(leader, writes).await?;
            }
            Ok(())
        };
        nemesis.until(&format!("responses to {BURSTS} bursts of writes in a row"), write).await?;
        self.session.send_gap = None;
        Ok(())
    }

    /// Keeps writing until no server has an ephemeral znode of another session.
    async fn await_expiry(&mut self, nemesis: &mut Nemesis<'_, Op>, znodes: Vec<Znode>) -> Result<(), Stop> {
        let own = self.session.id();
        let is_left = |(path, owner): &Znode| *owner != 0 && Some(*owner) != own && !path.contains("/boxes/");
        let all: Vec<String> =
            znodes.into_iter().filter(is_left).map(|(path, _)| path).take(4 * BATCH).collect();
        for node in nemesis.all() {
            let mut left = all.clone();
            let are_gone = async || {
                let reads = left.iter().map(|path| Op::Exists(on(path)));
                let ops = [self.requests.blind_write()].into_iter().chain(reads).collect();
                let replies = self.session.call_on(node, ops).await?;
                let kept = replies.iter().skip(1).filter(|reply| !reply.is_missing());
                left = kept.filter_map(|reply| Some(reply.op.call()?.path.clone())).collect();
                left.first().map_or(Ok(()), |path| Err(format!("n{node} still has {path}")))
            };
            nemesis.require(EXPIRES, "the abandoned sessions to expire", are_gone).await?;
        }
        Ok(())
    }

    pub(super) fn other_voters(&self, node: Node) -> Vec<Node> {
        self.context.nodes().into_iter().take(self.context.voters).filter(|other| *other != node).collect()
    }

    /// Restarts the other voters, so that this one is the most recent of a quorum. Among an even number of servers, another may be
    /// as recent and win by its id.
    async fn make_leader(&mut self, nemesis: &mut Nemesis<'_, Op>, node: Node) -> Result<(), Stop> {
        let (mut others, leader) = (self.other_voters(node), self.leaders().into_values().next());
        others.sort_by_key(|other| (Some(*other) != leader, *other));
        let behind = others.split_off(others.len().div_ceil(2));
        for other in behind.iter() {
            nemesis.stop(*other).await?;
        }
        let write = async || self.session.call_on(node, vec![self.requests.blind_write()]).await;
        nemesis.until("a write to a bare quorum", write).await?;
        for other in others.iter() {
            nemesis.stop(*other).await?;
        }
        // If these are one short of a quorum, the one with the lowest id joins them.
        let fills = others.iter().min().filter(|_| self.context.voters.is_multiple_of(2));
        nemesis.start(&behind.iter().chain(fills).copied().collect::<Vec<_>>())?;
        let write = async || self.session.call_on(node, vec![self.requests.blind_write()]).await;
        nemesis.until("a write after a change of leader", write).await?;
        nemesis.start(&others)
    }

    pub(super) async fn end(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let all = nemesis.all();
        // Restarts would repair what is wrong only in a server's memory.
        let znodes = self.read_trees(nemesis, &all).await?;
        let expired = self.await_expiry(nemesis, znodes).await;
        nemesis.unless_accepted("the wait for sessions to expire", expired)?;
        if !self.context.is_shared {
            let taken = self.await_snapshots(nemesis, NEW_SNAPSHOTS).await?;
            self.context.statuses.record_sequence("new-snapshots", taken.err());
            let taken = self.await_snapshots_by_size(nemesis).await?;
            self.context.statuses.record_sequence("snapshots-by-size", taken.err());
            self.drop_busy_connections(nemesis).await?;
            self.fill_buffers(nemesis).await?;
            let committed = self.commit_at_once(nemesis).await?;
            self.context.statuses.record_sequence("commit-at-once", committed.err());
            let synced = self.sync_behind_backlog(nemesis).await?;
            self.context.statuses.record_sequence("sync-behind-backlog", synced.err());
            self.commit_bursts(nemesis).await?;
            let notified = self.notify_idle_watchers(nemesis).await;
            nemesis.unless_accepted("the events for idle watchers", notified)?;
        }

        // Each leader must keep this session and its znode, and each server must delete the znode with the session.
        let create = async || self.session.call_on(all[0], vec![self.requests.member()]).await;
        nemesis.until("an ephemeral znode", create).await?;
        self.change_quorums(nemesis).await?;
        nemesis.recovered();
        if nemesis.can(Capability::Processes) {
            let first = self.leaders().into_values().next().unwrap_or(all[0]);
            for node in self.other_voters(first) {
                self.make_leader(nemesis, node).await?;
                self.read_trees(nemesis, &[node]).await?;
                nemesis.until("the restarted servers", async || self.health().await).await?;
            }
            // Each server reads its own files at least once.
            if all.len() <= 2 {
                self.prepare_damage(nemesis).await?;
                for node in all.iter() {
                    nemesis.stop(*node).await?;
                }
                nemesis.start(&all)?;
                self.read_trees(nemesis, &all[..1]).await?;
            }
        }
        self.session.close().await;
        let znodes = self.read_trees(nemesis, &all).await?;
        if self.context.is_shared {
            for batch in znodes.rchunks(BATCH) {
                let deletes = || batch.iter().rev().map(|(path, _)| Op::Delete(on(path))).collect();
                nemesis
                    .until("the znodes to be deleted", async || self.session.call_on(all[0], deletes()).await)
                    .await?;
            }
        }
        self.session.close().await;
        Ok(())
    }
}
