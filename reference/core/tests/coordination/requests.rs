//! Random requests over a small set of paths, so that they conflict.

use highwater_core::Rng;
use highwater_core::coordination::authenticate;
use highwater_jute::data::perms;
use highwater_jute::request::*;
use highwater_jute::{Acl, CreateMode, Id, Request};

pub(crate) struct Requests {
    pub(crate) rng: Rng,
    /// Whether to include requests that no well-behaved client sends.
    pub(crate) hostile: bool,
}

impl Requests {
    pub(crate) fn new(seed: u64, hostile: bool) -> Self {
        Self { rng: Rng::new(seed), hostile }
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize].clone()
    }

    fn path(&mut self) -> String {
        if self.hostile && self.below(40) == 0 {
            let odd = [
                "",
                "a",
                "/a/",
                "//",
                "/a//b",
                "/a/../b",
                "/.",
                "/a\0",
                "/a\u{1}",
                "/\u{f000}",
                "/ä",
                "/\u{1f600}",
                "/zookeeper/config",
                "/zookeeper/quota",
                "/a/b/",
                "/...",
                "/a/.b",
            ];
            return self.pick(&odd).to_owned();
        }
        let mut path = String::new();
        for _ in 0..=self.pick(&[0, 0, 0, 1, 1, 2]) {
            path.push('/');
            path.push_str(self.pick(&["a", "b", "c", "d"]));
        }
        // A path that a sequential create may have made.
        if self.below(15) == 0 { format!("{path}000000000{}", self.below(6)) } else { path }
    }

    /// A path to read. The root is never written, because ZooKeeper computes a wrong digest for a request
    /// soon after such a write.
    fn readable(&mut self) -> String {
        if self.below(30) == 0 { "/".to_owned() } else { self.path() }
    }

    fn data(&mut self) -> Option<Vec<u8>> {
        match self.below(5) {
            0 => None,
            1 => Some(Vec::new()),
            length => Some(vec![7; length as usize]),
        }
    }

    fn version(&mut self) -> i32 {
        self.pick(&[-1, -1, -1, 0, 0, 1, 2])
    }

    fn acl(&mut self) -> Vec<Acl> {
        if !self.hostile || self.below(8) != 0 {
            return Acl::open();
        }
        let who = |scheme: &str, id: &str| Id { scheme: scheme.to_owned(), id: id.to_owned() };
        let all = |id| Acl { perms: perms::ALL, id };
        let digest = |name: &str| {
            authenticate("digest", format!("{name}:{name}").as_bytes(), None)
                .expect("digest is known")
                .remove(0)
        };
        let readers = Acl::world(perms::READ);
        let lists = [
            vec![Acl::world(perms::READ | perms::WRITE | perms::ADMIN)],
            vec![readers.clone(), all(digest("ann"))],
            vec![readers.clone(), all(digest("bob")), readers.clone()],
            vec![Acl::world(perms::ALL - perms::DELETE)],
            vec![all(who("auth", ""))],
            vec![all(who("ip", "127.0.0.0/8"))],
            vec![readers, all(who("ip", "10.0.0.1"))],
            Vec::new(),
            vec![all(who("nobody", "knows"))],
            vec![all(who("digest", "without-hash"))],
            vec![all(who("ip", "localhost"))],
        ];
        self.pick(&lists)
    }

    fn create(&mut self, modes: &[CreateMode]) -> CreateRequest {
        let flags = if self.hostile && self.below(50) == 0 { 9 } else { self.pick(modes).flags() };
        CreateRequest { path: self.path(), data: self.data(), acl: self.acl(), flags }
    }

    /// A write that can be part of a multi.
    pub(crate) fn write(&mut self) -> Request {
        use CreateMode::{Ephemeral, EphemeralSequential, Persistent, PersistentSequential};
        const MODES: &[CreateMode] =
            &[Persistent, Persistent, Ephemeral, PersistentSequential, EphemeralSequential];
        match self.below(20) {
            0..=4 => Request::Create(self.create(MODES)),
            5..=7 => Request::Create2(self.create(MODES)),
            8 => Request::CreateContainer(self.create(&[CreateMode::Container])),
            9 => {
                let (path, data, acl) = (self.path(), self.data(), self.acl());
                let modes = [CreateMode::PersistentWithTtl, CreateMode::PersistentSequentialWithTtl];
                let mode = self.pick(&modes);
                // Only TTL modes. ZooKeeper accepts a persistent node with a TTL of -1 and then fails on it.
                let ttls = [100_000_000, 1 << 39];
                let ttl = if self.hostile && self.below(8) == 0 {
                    self.pick(&[0, -1, 1 << 41])
                } else {
                    self.pick(&ttls)
                };
                Request::CreateTtl(CreateTtlRequest { path, data, acl, flags: mode.flags(), ttl })
            }
            10..=14 => Request::Delete(DeleteRequest { path: self.path(), version: self.version() }),
            _ => Request::SetData(SetDataRequest {
                path: self.path(),
                data: self.data(),
                version: self.version(),
            }),
        }
    }

    fn read(&mut self) -> ReadRequest {
        ReadRequest { path: self.readable(), watch: self.below(3) == 0 }
    }

    fn paths(&mut self) -> Vec<String> {
        (0..self.below(3)).map(|_| self.readable()).collect()
    }

    /// Any client request on nodes or watches. `zxid` is the last transaction that the client has seen.
    pub(crate) fn any(&mut self, zxid: i64) -> Request {
        match self.below(46) {
            0..=19 => self.write(),
            20 | 21 => {
                Request::SetAcl(SetAclRequest { path: self.path(), acl: self.acl(), version: self.version() })
            }
            22..=25 => {
                let check = |this: &mut Self| CheckRequest { path: this.path(), version: this.version() };
                let op = |this: &mut Self| {
                    if this.below(6) == 0 { Request::Check(check(this)) } else { this.write() }
                };
                let count = self.below(5);
                Request::Multi(MultiRequest { ops: (0..count).map(|_| op(self)).collect() })
            }
            26..=28 => Request::GetData(self.read()),
            29..=31 => Request::Exists(self.read()),
            32 | 33 => Request::GetChildren(self.read()),
            34 | 35 => Request::GetChildren2(self.read()),
            36 => Request::GetAcl(PathRequest { path: self.readable() }),
            37 => {
                let count = self.below(4);
                let op = |this: &mut Self| {
                    let read = ReadRequest { path: this.readable(), watch: false };
                    if this.below(2) == 0 { Request::GetData(read) } else { Request::GetChildren(read) }
                };
                Request::MultiRead(MultiRequest { ops: (0..count).map(|_| op(self)).collect() })
            }
            38 => Request::GetEphemerals(PathRequest { path: self.pick(&["", "/", "/a", "/b"]).to_owned() }),
            39 => Request::GetAllChildrenNumber(PathRequest { path: self.readable() }),
            40 | 41 => {
                Request::AddWatch(AddWatchRequest { path: self.readable(), mode: self.below(2) as i32 })
            }
            42 => Request::CheckWatches(WatchesRequest { path: self.path(), kind: 1 + self.below(5) as i32 }),
            43 => {
                Request::RemoveWatches(WatchesRequest { path: self.path(), kind: 1 + self.below(5) as i32 })
            }
            44 => {
                let relative_zxid = zxid - self.below(20) as i64;
                let (data, exist, child) = (self.paths(), self.paths(), self.paths());
                let (persistent, recursive) = (self.paths(), self.paths());
                Request::SetWatches2(SetWatches2Request {
                    relative_zxid,
                    data,
                    exist,
                    child,
                    persistent,
                    recursive,
                })
            }
            _ => Request::Sync(PathRequest { path: self.readable() }),
        }
    }
}
