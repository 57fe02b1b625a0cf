//! The workload's znodes, and random requests for them.

use std::collections::BTreeMap;

use fastrand::Rng;
use highwater_conformance_history::zookeeper::{Call, Multi, Op, Plain, WatchKind};

use super::codec::NULL;
use super::session::{Reply, Watches};

/// Few znodes that always exist, and that all clients write.
const HOT: usize = 3;

/// Znodes that all clients create and delete, parents and children at once.
const CHURN: [&str; 6] = ["churn/a", "churn/b", "churn/a/x", "churn/a/y", "churn/b/x", "churn/a/x/z"];

/// Many znodes that are seldom written, so that a lost write stays visible.
const FOLDERS: usize = 8;
const FILES: usize = 16;

/// The size of the znodes that make a snapshot take a while.
const BALLAST_BYTES: i32 = 40_000;

/// The size of the largest requests. ZooKeeper's `jute.maxbuffer` is 1 MiB.
const LARGE_BYTES: i32 = 300_000;

/// The queue is shortened once it has this many znodes.
const QUEUE_MAX: usize = 12;

pub(super) const OPEN: &str = "world:anyone:rwcda";

/// ACLs that allow everything, and differ.
const OPEN_ACLS: [&str; 3] = [OPEN, "world:anyone:rwcda,digest:bob:r", "digest:alice:w,world:anyone:rwcda"];

/// ACLs that deny something to some. `alice` may do everything.
const ACLS: [&str; 5] = [
    "world:anyone:r,digest:alice:rwcda",
    "digest:alice:rwcda,digest:bob:rw",
    "world:anyone:wc,digest:alice:rwcda",
    "world:anyone:rd,digest:bob:ca,digest:alice:rwcda",
    "digest:alice:rwcda",
];

/// What the servers offer, and where the znodes are.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub(super) root: String,
    /// The oldest major and minor version among the servers.
    pub(super) release: (u32, u32),
    pub(super) has_ttl: bool,
    /// Without them no client authenticates, and every znode is open.
    pub(super) has_acls: bool,
    /// Whether no one else uses the servers, so that the history has all children of `/`.
    pub(super) owns_top: bool,
    pub(super) ballast: usize,
}

pub(super) fn on(path: impl Into<String>) -> Call {
    Call { path: path.into(), ..Call::default() }
}

/// Asks for the stat too.
pub(super) fn with_stat(call: Call) -> Call {
    Call { stat: Some(Box::default()), ..call }
}

pub(super) fn sync() -> Op {
    Op::Sync(Plain::default())
}

pub(super) fn ping() -> Op {
    Op::Ping(Plain::default())
}

pub(super) fn multi(ops: Vec<Op>) -> Op {
    Op::Multi(Multi { ops, ..Multi::default() })
}

/// Draws one client's requests.
#[derive(Debug)]
pub(super) struct Requests {
    pub(super) layout: Layout,
    pub(super) rng: Rng,
    client: String,
    written: u64,
    /// The last version that it saw of each znode that it may write with one.
    versions: BTreeMap<String, i32>,
    queue: Vec<String>,
    /// Where the sweep through the seldom written znodes is.
    swept: usize,
}

impl Requests {
    pub(super) fn new(layout: &Layout, client: &str, mut rng: Rng) -> Self {
        let (layout, client, swept) = (layout.clone(), client.to_owned(), rng.usize(..1000));
        Self { layout, rng, client, written: 0, versions: BTreeMap::new(), queue: Vec::new(), swept }
    }

    pub(super) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.layout.root)
    }

    pub(super) fn one_in(&mut self, count: u32) -> bool {
        self.rng.u32(..count) == 0
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.usize(..all.len())]
    }

    /// A write of data that no other write has.
    pub(super) fn write(&mut self, path: String) -> Call {
        self.written += 1;
        let size = match self.rng.u8(..100) {
            0 => Some(self.rng.i32(2000..20_000)),
            1..20 => Some(self.rng.i32(40..600)),
            _ => None,
        };
        Call { data: Some(format!("{}-{}", self.client, self.written)), size, ..on(path) }
    }

    pub(super) fn creation(&mut self, path: String) -> Call {
        let call = Call { acl: Some(OPEN.to_owned()), ..self.write(path) };
        if self.layout.release >= (3, 5) && self.rng.bool() { with_stat(call) } else { call }
    }

    /// The creates that the workload begins with, parents first.
    pub(super) fn setup(&mut self) -> Vec<Op> {
        let tops = [
            "hot", "cold", "churn", "queue", "members", "election", "leader", "guarded", "acls", "boxes",
            "markers",
        ];
        let mut names: Vec<String> = tops.map(str::to_owned).into();
        self.rng.shuffle(&mut names);
        names.extend((0..HOT).map(|number| format!("hot/{number}")));
        names.extend((0..FOLDERS).map(|folder| format!("cold/{folder}")));
        names.extend(
            (0..FOLDERS * FILES).step_by(3).map(|file| format!("cold/{}/{}", file % FOLDERS, file / FOLDERS)),
        );
        let mut calls = vec![self.creation(self.layout.root.clone())];
        calls.extend(names.iter().map(|name| self.creation(self.path(name))));
        for number in 0..self.layout.ballast {
            calls.push(Call { size: Some(BALLAST_BYTES), ..self.creation(self.large(number)) });
        }
        let has_acls = self.layout.has_acls;
        for (number, acl) in OPEN_ACLS.iter().chain(&ACLS).enumerate().filter(|_| has_acls) {
            let path = self.path(&format!("acls/{number}"));
            calls.push(Call { acl: Some((*acl).to_owned()), ..self.creation(path) });
        }
        calls.into_iter().map(Op::Create).collect()
    }

    /// Learns versions and the queue from a reply.
    pub(super) fn note(&mut self, reply: &Reply) {
        let Some(call) = reply.op.call() else { return };
        if let Some(version) = call.stat.as_ref().and_then(|stat| stat.version).filter(|_| !call.sequential) {
            self.versions.insert(call.path.clone(), version);
        }
        if let Some(names) = call.children.as_ref().filter(|_| call.path == self.path("queue")) {
            self.queue.clone_from(names);
            self.queue.sort_unstable_by(|one, other| other.cmp(one));
        }
    }

    /// Mostly the version that it saw last, and at times another, or any.
    fn version(&mut self, path: &str) -> Option<i32> {
        let seen = self.versions.get(path).map_or(0, |version| (*version).clamp(0, i32::MAX - 1));
        self.pick(&[None, None, Some(seen), Some(seen), Some(seen), Some(seen + 1)])
    }

    fn hot(&mut self) -> String {
        let number = self.rng.usize(..HOT);
        self.path(&format!("hot/{number}"))
    }

    fn churned(&mut self) -> String {
        if self.layout.owns_top && self.one_in(12) {
            return format!("{}-top", self.layout.root);
        }
        let name = self.pick(&CHURN);
        self.path(name)
    }

    fn cold(&mut self) -> String {
        let (folder, file) = (self.rng.usize(..FOLDERS), self.rng.usize(..FILES));
        self.path(&format!("cold/{folder}/{file}"))
    }

    fn large(&self, number: usize) -> String {
        self.path(&format!("cold/{}/large-{number}", number % FOLDERS))
    }

    fn guarded(&mut self) -> String {
        let name = self.pick(&["guarded/a", "guarded/b", "guarded/a/x", "guarded/b/x"]);
        self.path(name)
    }

    fn parent(&mut self) -> String {
        if self.layout.owns_top && self.one_in(10) {
            return "/".to_owned();
        }
        let name =
            self.pick(&["churn", "churn/a", "churn/a", "churn/b", "queue", "members", "hot", "cold/0"]);
        self.path(name)
    }

    fn set(&mut self, path: String) -> Op {
        let version = self.version(&path);
        Op::SetData(Call { version, ..self.write(path) })
    }

    fn delete(&mut self, path: String) -> Op {
        let version = self.version(&path).filter(|_| self.rng.bool());
        Op::Delete(Call { version, ..on(path) })
    }

    /// A write that always succeeds.
    pub(super) fn blind_write(&mut self) -> Op {
        let path = self.hot();
        Op::SetData(self.write(path))
    }

    /// A write that no later one hides, whether a server loses it or wrongly keeps it.
    pub(super) fn marker(&mut self) -> Op {
        let call = self.creation(self.path(&format!("markers/{}", self.written)));
        Op::Create(Call { size: self.one_in(10).then_some(BALLAST_BYTES), ..call })
    }

    pub(super) fn markers(&self) -> Op {
        Op::GetChildren(with_stat(on(self.path("markers"))))
    }

    /// An ephemeral znode that no other session has.
    pub(super) fn member(&mut self) -> Op {
        let (path, sequential) = match self.rng.bool() {
            true => (self.path("members/m-"), true),
            false => (self.path(&format!("members/{}-{}", self.client, self.written)), false),
        };
        Op::Create(Call { ephemeral: true, sequential, ..self.creation(path) })
    }

    /// A write that a multi may hold.
    fn simple_write(&mut self) -> Op {
        let (hot, churned, cold) = (self.hot(), self.churned(), self.cold());
        match self.rng.u8(..20) {
            0..5 => self.set(hot),
            5..9 => Op::Create(Call { ephemeral: self.one_in(4), ..self.creation(churned) }),
            9..12 => self.delete(churned),
            12 => self.set(churned),
            13 | 14 if !self.layout.has_acls => Op::Create(self.creation(cold)),
            13 | 14 => {
                Op::Create(Call { acl: Some(self.pick(&OPEN_ACLS).to_owned()), ..self.creation(cold) })
            }
            15 => self.delete(cold),
            16 if self.one_in(3) => {
                let data = self.pick(&["", NULL]);
                Op::SetData(Call {
                    data: Some(data.to_owned()),
                    size: (data == NULL).then_some(0),
                    ..on(cold)
                })
            }
            16 | 17 => Op::SetData(self.write(cold)),
            _ if self.queue.len() > QUEUE_MAX => {
                let name = self.queue.pop().unwrap_or_default();
                Op::Delete(on(self.path(&format!("queue/{name}"))))
            }
            _ => Op::Create(Call { sequential: true, ..self.creation(self.path("queue/n-")) }),
        }
    }

    fn multi(&mut self) -> Op {
        let (hot, cold) = (self.hot(), self.cold());
        let ops = match self.rng.u8(..5) {
            // Each operation depends on the one before it. The last may undo them all.
            0 => {
                let (parent, child) = (self.path("churn/m"), self.path("churn/m/x"));
                let mut ops = vec![
                    Op::Create(self.creation(parent.clone())),
                    Op::Create(self.creation(child.clone())),
                    Op::SetData(Call { version: Some(0), ..self.write(child.clone()) }),
                    Op::Delete(Call { version: Some(1), ..on(child) }),
                    Op::Delete(on(parent)),
                    self.set(hot),
                ];
                if self.one_in(4) {
                    ops.remove(3);
                }
                ops
            }
            1 => vec![Op::Delete(on(cold.clone())), Op::Create(self.creation(cold)), self.blind_write()],
            2 => vec![
                self.blind_write(),
                self.simple_write(),
                Op::Check(Call { version: self.version(&hot), ..on(hot) }),
            ],
            _ => (0..self.rng.u8(1..4)).map(|_| self.simple_write()).collect(),
        };
        multi(ops)
    }

    fn guarded_request(&mut self) -> Op {
        let (path, acl) = (self.guarded(), Some(self.pick(&ACLS).to_owned()));
        match self.rng.u8(..12) {
            0..3 => Op::Create(Call { acl, ..self.creation(path) }),
            3..5 => Op::Delete(on(path)),
            5 | 6 => Op::SetData(self.write(path)),
            7 => Op::SetAcl(Call { acl, version: self.pick(&[None, Some(0), Some(1)]), ..on(path) }),
            8 => Op::GetAcl(on(path)),
            9 => Op::GetChildren(on(path)),
            _ => Op::GetData(on(path)),
        }
    }

    /// Znodes that the servers delete, or must not.
    fn boxed(&mut self) -> Vec<Op> {
        let path = self.path(&format!("boxes/{}-{}", self.client, self.written));
        let (child, call) = (format!("{path}/x"), self.creation(path));
        if self.layout.has_ttl && self.rng.bool() {
            return vec![Op::Create(Call { ttl: Some(self.pick(&[300, 2000, 3_600_000])), ..call })];
        }
        let mut ops = vec![Op::Create(Call { container: true, ..call })];
        ops.extend([Op::Create(self.creation(child.clone())), Op::Delete(on(child))]);
        ops.truncate(self.pick(&[1, 2, 3, 3]));
        ops
    }

    /// Writes, and reads that must show them.
    pub(super) fn writes(&mut self) -> Vec<Op> {
        match self.rng.u8(..100) {
            0 if self.layout.release >= (3, 5) => self.boxed(),
            0..15 if !self.layout.has_acls => vec![self.simple_write()],
            0..3 => {
                let acl = Some(self.pick(&OPEN_ACLS).to_owned());
                vec![Op::SetAcl(Call {
                    acl,
                    version: self.pick(&[None, None, Some(0), Some(1)]),
                    ..on(self.cold())
                })]
            }
            3..15 => vec![self.guarded_request()],
            15..32 => vec![self.multi()],
            // Each is validated while the one before it is in flight.
            32..38 => {
                let path = self.churned();
                let (create, ephemeral) = (self.creation(path.clone()), self.one_in(4));
                let set = |it: &mut Self, version| {
                    Op::SetData(Call { version: Some(version), ..it.write(path.clone()) })
                };
                vec![
                    Op::Create(Call { ephemeral, ..create }),
                    set(self, 0),
                    set(self, 1),
                    self.delete(path.clone()),
                ]
            }
            _ => {
                let write = self.simple_write();
                let path = write.call().filter(|call| !call.sequential).map(|call| call.path.clone());
                let read = path.filter(|path| !path.contains("/queue/") && self.one_in(3));
                [write].into_iter().chain(read.map(|path| Op::GetData(on(path)))).collect()
            }
        }
    }

    fn children(&mut self, call: Call) -> Op {
        Op::GetChildren(if self.one_in(4) { call } else { with_stat(call) })
    }

    /// A read of a znode that changes often.
    pub(super) fn read(&mut self, watch: bool) -> Op {
        let path = match self.rng.u8(..8) {
            0..3 => self.hot(),
            3 => self.cold(),
            _ => self.churned(),
        };
        let (parent, is_recent) = (self.parent(), self.layout.release >= (3, 6) && !watch);
        match self.rng.u8(..20) {
            0 if is_recent => Op::GetEphemerals(on(self.pick(&[&parent, &path]))),
            1 if is_recent && parent != "/" => Op::GetAllChildrenNumber(on(parent)),
            2 if is_recent => {
                let ops =
                    vec![Op::GetData(on(path)), Op::GetChildren(on(parent)), Op::GetData(on(self.hot()))];
                Op::MultiRead(Multi { ops, ..Multi::default() })
            }
            0..8 => self.children(Call { watch, ..on(parent) }),
            8..13 => Op::Exists(Call { watch, ..on(path) }),
            _ => Op::GetData(Call { watch, ..on(path) }),
        }
    }

    /// Requests with small and large responses in turn, more than a socket takes at once.
    pub(super) fn burst(&mut self) -> Vec<Op> {
        let pair = |number| {
            let small = if self.one_in(4) { sync() } else { self.read(false) };
            [small, Op::GetData(on(self.large(number % self.layout.ballast.max(1))))]
        };
        (0..40).flat_map(pair).collect()
    }

    /// More bytes than a server holds for one connection. The version is wrong, so they fill no log.
    pub(super) fn large_writes(&mut self) -> Vec<Op> {
        let path = self.hot();
        let write = |_| {
            Op::SetData(Call { version: Some(i32::MAX), size: Some(LARGE_BYTES), ..self.write(path.clone()) })
        };
        (0..20).map(write).collect()
    }

    /// Large writes to one znode that succeed, and a small one. Also returns its path.
    pub(super) fn large_updates(&mut self, count: usize) -> (String, Vec<Op>) {
        let path = self.hot();
        let sizes = std::iter::repeat_n(Some(LARGE_BYTES), count).chain([None]);
        let writes = sizes.map(|size| Op::SetData(Call { size, ..self.write(path.clone()) })).collect();
        (path, writes)
    }

    /// The next read of a sweep through the znodes that are seldom written.
    pub(super) fn sweep(&mut self) -> Op {
        self.swept += 1;
        let (folder, file) = (self.swept % FOLDERS, self.swept / FOLDERS % (FILES + 1));
        let path = self.path(&format!("cold/{folder}/{file}"));
        match file {
            FILES => Op::GetChildren(with_stat(on(self.path(&format!("cold/{folder}"))))),
            _ if self.layout.has_acls && self.one_in(6) => Op::GetAcl(on(path)),
            _ if self.one_in(20) => Op::GetChildren(with_stat(on(self.path("boxes")))),
            _ => Op::GetData(on(path)),
        }
    }

    /// Sets, removes or asks for a watch.
    pub(super) fn watch(&mut self, watches: &Watches) -> Op {
        let (release, lasting) = (self.layout.release, watches.persistent.len() + watches.recursive.len());
        let path = if self.rng.bool() { self.parent() } else { self.pick(&[Self::hot, Self::churned])(self) };
        let kinds = [
            WatchKind::Any,
            WatchKind::Data,
            WatchKind::Children,
            WatchKind::Persistent,
            WatchKind::Recursive,
        ];
        // Before 3.9, the other kinds cover persistent watches too.
        let kind = Some(self.pick(
            &kinds[..if release >= (3, 9) {
                5
            } else if release >= (3, 6) {
                1
            } else {
                3
            }],
        ));
        match self.rng.u8(..20) {
            0 | 1 if release >= (3, 6) && lasting < 3 => {
                Op::AddWatch(Call { kind: Some(self.pick(&kinds[3..])), ..on(path) })
            }
            2 if lasting > 0 => {
                let mut paths = watches.persistent.iter().chain(&watches.recursive);
                Op::RemoveWatches(Call { kind, ..on(paths.nth(self.rng.usize(..lasting)).unwrap_or(&path)) })
            }
            3 if release >= (3, 5) => Op::RemoveWatches(Call { kind, ..on(path) }),
            4 if release >= (3, 5) => Op::CheckWatches(Call { kind, ..on(path) }),
            _ => self.read(true),
        }
    }
}
