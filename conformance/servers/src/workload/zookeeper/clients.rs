//! What each client does, until the round ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use fastrand::Rng;
use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::{Call, Op, Plain};
use tokio::time::Instant;

use super::requests::{Layout, Requests, multi, on, ping, sync, with_stat};
use super::session::{Reply, Session};
use crate::workload::Context;

/// The timeout of a session that should outlast a failover.
pub(super) const LONG: Duration = Duration::from_secs(10);

/// The timeout of a session whose expiry shows whether it was heard.
pub(super) const MEDIUM: Duration = Duration::from_secs(4);

/// The timeout of a session that is left to expire.
const SHORT: Duration = Duration::from_millis(1500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Reads after `sync` on one server. It never writes, so it goes on where writes would hang.
    Reader(Node),
    /// Writes on one server, so that each has writes in flight at any fault.
    Writer(Node),
    /// Writes and reads, and changes servers often.
    Mover,
    /// Sets watches, and restores them on other servers.
    Watcher,
    /// Opens short sessions with ephemeral znodes, and ends them in every way.
    Member,
    /// Keeps a session alive with as little as it may.
    Idler,
    /// Keeps a session alive on one server, which must report it to the leader.
    Pinger(Node),
    /// Follows the election recipe.
    Candidate,
}

pub(super) struct Client {
    context: Context<Op>,
    session: Session,
    requests: Requests,
    role: Role,
    is_ending: Arc<AtomicBool>,
}

impl Client {
    pub(super) fn new(
        context: &Context<Op>,
        layout: &Layout,
        name: &str,
        role: Role,
        mut rng: Rng,
        is_ending: Arc<AtomicBool>,
    ) -> Self {
        let mut session = Session::new(context, name, LONG);
        if layout.has_acls && matches!(role, Role::Writer(_) | Role::Mover) {
            session.user = rng.choice([None, Some("alice"), Some("alice"), Some("bob")]).flatten();
        }
        Self {
            context: context.clone(),
            session,
            requests: Requests::new(layout, name, rng),
            role,
            is_ending,
        }
    }

    pub(super) async fn run(mut self) {
        while self.goes_on() {
            if self.session.node().is_none() && !self.connect().await {
                continue;
            }
            match self.role {
                Role::Reader(_) => self.read().await,
                Role::Writer(_) => self.write().await,
                Role::Mover => self.roam().await,
                Role::Watcher => self.watch().await,
                Role::Member => self.be_member().await,
                Role::Idler => self.idle().await,
                Role::Pinger(_) => self.keep_alive().await,
                Role::Candidate => self.run_for_leader().await,
            }
        }
        if self.session.node().is_none() && self.session.id().is_some() {
            self.connect().await;
        }
        self.session.close().await;
    }

    fn goes_on(&self) -> bool {
        !self.is_ending.load(Relaxed)
    }

    fn any_node(&mut self) -> Node {
        self.requests.rng.choice(self.context.nodes()).unwrap_or(1)
    }

    /// Connects to its own server, or to any: also to one that is cut off, paused or still starting.
    async fn connect(&mut self) -> bool {
        let (node, is_new) = (self.any_node(), self.session.id().is_none());
        let (node, timeout) = match self.role {
            Role::Reader(home) | Role::Writer(home) => (home, LONG),
            Role::Mover | Role::Watcher => (node, LONG),
            Role::Member if self.requests.one_in(3) => (node, MEDIUM),
            Role::Idler => (node, MEDIUM),
            Role::Pinger(home) => (home, MEDIUM),
            Role::Member | Role::Candidate => (node, SHORT),
        };
        if is_new {
            self.session.timeout = timeout;
        }
        // One that gives up early leaves requests behind that take effect late.
        if matches!(self.role, Role::Mover | Role::Watcher | Role::Candidate) {
            self.session.request_timeout =
                Duration::from_millis(self.requests.rng.choice([400, 1000, 5000]).unwrap_or(0));
        }
        if self.session.connect(node).await.is_err() {
            self.pause(120).await;
            return false;
        }
        if is_new && !matches!(self.role, Role::Candidate) {
            let member = self.requests.member();
            self.call(vec![member]).await;
        }
        true
    }

    /// Waits for up to this many milliseconds.
    async fn pause(&mut self, at_most_ms: u64) {
        self.session.listen(self.context.pause(&mut self.requests.rng, at_most_ms)).await;
    }

    /// A pause that keeps the load the same for any number of servers.
    async fn pause_as_one_of_all(&mut self, at_most_ms: u64) {
        self.pause(at_most_ms * self.context.addresses.len() as u64).await;
    }

    async fn call(&mut self, ops: Vec<Op>) -> Vec<Reply> {
        let replies = self.session.call(ops).await;
        for reply in &replies {
            self.requests.note(reply);
            if let (Some("Unimplemented"), Some(_)) = (reply.error.as_deref(), reply.op.header()) {
                let request = super::codec::request(&reply.op).op();
                self.context.statuses.leave_out(format!("{request}, which the servers do not implement"));
            }
        }
        replies
    }

    async fn read(&mut self) {
        let mut ops = if self.requests.one_in(4) { Vec::new() } else { vec![sync()] };
        ops.extend([self.requests.read(false), self.requests.sweep(), self.requests.sweep()]);
        // Several syncs of one client wait at once.
        if self.requests.one_in(4) {
            ops.extend([sync(), self.requests.read(false)]);
        }
        if self.requests.one_in(100) {
            ops.extend(self.requests.burst());
        }
        self.call(ops).await;
        self.pause_as_one_of_all(60).await;
    }

    fn batch(&mut self) -> Vec<Op> {
        let count = if self.requests.one_in(25) { 20 } else { self.requests.rng.u8(1..4) };
        let draw = |_| match self.requests.rng.u8(..12) {
            0 => vec![sync(), self.requests.read(false)],
            1 => vec![self.requests.read(false)],
            2 => vec![self.requests.read(true)],
            _ => self.requests.writes(),
        };
        (0..count).flat_map(draw).collect()
    }

    async fn write(&mut self) {
        let ops = self.batch();
        self.call(ops).await;
        self.pause_as_one_of_all(45).await;
    }

    async fn roam(&mut self) {
        let ops = self.batch();
        self.call(ops).await;
        match self.requests.rng.u8(..100) {
            0 => self.session.close().await,
            // The next server must show all that the last one did.
            1..20 => {
                if self.connect().await {
                    let reads = vec![self.requests.read(false), self.requests.read(false)];
                    self.call(reads).await;
                }
            }
            20..35 => self.write_across_connections().await,
            _ => self.pause(200).await,
        }
    }

    /// Gives writes up at once, so that they may commit while the next connection waits for its own.
    async fn write_across_connections(&mut self) {
        let Some(node) = self.session.node() else { return };
        let (first, second) = (self.batch(), self.batch());
        let timeout = std::mem::replace(&mut self.session.request_timeout, Duration::from_millis(1));
        self.call(first).await;
        self.session.request_timeout = timeout;
        let node = if self.requests.rng.bool() { node } else { self.any_node() };
        if self.session.connect(node).await.is_ok() {
            self.call(second).await;
        }
    }

    async fn watch(&mut self) {
        let mut ops: Vec<Op> = (0..3).map(|_| self.requests.watch(&self.session.watches)).collect();
        // A watch on the last change that the client saw must not fire when it is restored.
        if self.requests.one_in(4) {
            let write = self.requests.writes().swap_remove(0);
            let path = write.call().filter(|call| !call.sequential && !call.path.contains("/guarded/"));
            let path = path.map(|call| call.path.clone());
            ops.push(write);
            for path in path.into_iter() {
                let parent =
                    path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty());
                ops.extend(parent.map(|parent| Op::GetChildren(Call { watch: true, ..on(parent) })));
                ops.push(Op::Exists(Call { watch: true, ..on(path) }));
            }
        }
        self.call(ops).await;
        match self.requests.rng.u8(..100) {
            0 => self.session.close().await,
            1..12 => self.session.disconnect(),
            12..20 => {
                self.session.disconnect();
                self.pause(300).await;
            }
            _ => self.pause(160).await,
        }
    }

    async fn be_member(&mut self) {
        let (one, other, third) = (self.requests.member(), self.requests.member(), self.requests.member());
        let replies = self.call(vec![one, multi(vec![other, third])]).await;
        let own = replies.first().and_then(|reply| reply.op.call()?.created.clone());
        // The session ends without this znode, or with a persistent one in its place.
        if let Some(path) = own.filter(|_| self.requests.one_in(3)) {
            let again = Op::Create(self.requests.creation(path.clone()));
            let is_replaced = self.requests.rng.bool() && !path.contains("/m-");
            let ops = [Op::Delete(on(path))].into_iter().chain(is_replaced.then_some(again));
            // The leader may prepare the close before either has committed.
            let closes = self.requests.rng.bool();
            self.call(ops.chain(closes.then(|| Op::Close(Plain::default()))).collect()).await;
            if closes {
                return self.session.abandon();
            }
        }
        self.pause(500).await;
        let (node, close) = (self.any_node(), Op::Close(Plain::default()));
        let (before, after) = (self.requests.member(), self.requests.member());
        match self.requests.rng.u8(..10) {
            0 | 1 => {}
            // Creates are in flight before and after the close.
            2..5 => {
                let mut second = self.session.second_client();
                let write = self.requests.blind_write();
                self.call(vec![before, close, after, write]).await;
                second.last_zxid = self.session.last_zxid;
                if self.requests.rng.bool() && second.connect(node).await.is_ok() {
                    second.call(vec![self.requests.read(false), self.requests.member()]).await;
                }
            }
            // The session moves, and its old connection stays open.
            5 | 6 => {
                let mut second = self.session.second_client();
                if second.call_on(node, vec![before]).await.is_ok() {
                    let write = if self.requests.rng.bool() { after } else { multi(vec![after]) };
                    self.call(vec![write]).await;
                }
            }
            7 => self.session.second_client().guess_password(node, self.requests.rng.usize(..16)).await,
            // A client that claims to have seen the future must be turned away.
            8 => {
                let mut second = self.session.second_client();
                second.last_zxid += self.requests.rng.choice([1, 3, 100_000, 1 << 32]).unwrap_or(1);
                if second.connect(node).await.is_ok() {
                    second.call(vec![ping()]).await;
                }
            }
            _ => return self.session.close().await,
        }
        self.session.abandon();
        self.pause(300).await;
    }

    async fn keep_alive(&mut self) {
        self.call(vec![ping()]).await;
        self.rest(MEDIUM / 20).await;
    }

    async fn idle(&mut self) {
        let timeout = self.session.timeout.min(LONG);
        match self.requests.rng.u8(..6) {
            // Only pings, or only reads, for longer than the timeout.
            kind @ 0..3 => {
                let end = Instant::now() + timeout * 3 / 2;
                while Instant::now() < end && self.goes_on() && self.session.node().is_some() {
                    let request = if kind == 0 { self.requests.read(false) } else { ping() };
                    self.call(vec![request]).await;
                    self.rest(timeout / 10).await;
                }
            }
            // Silent for most of the timeout, counted from a connect.
            3 | 4 => {
                if self.connect().await {
                    let write = self.requests.blind_write();
                    self.call(vec![write]).await;
                    self.rest(timeout * 3 / 4).await;
                }
            }
            // Silent until the session has expired, on a connection that the server must close.
            _ => {
                self.session.fall_silent();
                self.rest(timeout * 3 / 2).await;
            }
        }
        let members = Op::GetChildren(with_stat(on(self.requests.path("members"))));
        let ops = vec![members, self.requests.blind_write()];
        self.call(ops).await;
    }

    /// Sends nothing for this long, unless the connection or the round ends.
    async fn rest(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end && self.goes_on() && self.session.node().is_some() {
            self.session.listen(Duration::from_millis(100)).await;
        }
    }

    async fn run_for_leader(&mut self) {
        let (election, session) = (self.requests.path("election"), self.session.id());
        let create =
            Call { ephemeral: true, sequential: true, ..self.requests.creation(format!("{election}/c-")) };
        let created = self.call(vec![Op::Create(create)]).await.pop();
        // Without a response it does not know its offer, which must go with the session.
        let Some(offer) = created.and_then(|reply| reply.op.call()?.created.clone()) else {
            self.session.abandon();
            return self.pause(100).await;
        };
        let mut terms = self.requests.rng.u8(2..10);
        while terms > 0 && self.goes_on() && self.session.id() == session {
            if self.session.node().is_none() && !self.connect().await {
                continue;
            }
            let listed = self.call(vec![Op::GetChildren(on(&election))]).await.pop();
            let Some(names) = listed.and_then(|reply| reply.op.call()?.children.clone()) else {
                self.pause(100).await;
                continue;
            };
            let before =
                names.iter().map(|name| format!("{election}/{name}")).filter(|other| *other < offer).max();
            let request = match before {
                Some(before) => Op::Exists(Call { watch: true, ..on(before) }),
                None => {
                    terms -= 1;
                    let write = self.requests.write(self.requests.path("leader"));
                    multi(vec![Op::Check(on(&offer)), Op::SetData(write)])
                }
            };
            self.call(vec![request]).await;
            self.pause(200).await;
        }
        match self.requests.rng.u8(..4) {
            _ if self.session.id() != session => {}
            0 => self.session.abandon(),
            1 => self.session.close().await,
            _ if self.call(vec![Op::Delete(on(offer))]).await.is_empty() => self.session.abandon(),
            _ => {}
        }
    }
}
