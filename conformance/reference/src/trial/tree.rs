//! Trials of a coordination server's database: snapshots taken during writes, watches of every kind, session
//! expiry, and permissions.

use std::time::Duration;

use highwater_conformance_suite::checks::{Observation, Violation};
use highwater_core::coordination::{Client, Database, IncomingRequest, Loader, Proposer, Settings};
use highwater_core::{Instant, Rng, ServerId, Token, Zxid};
use highwater_jute::connect::event::{NODE_CREATED, NODE_DATA_CHANGED, NODE_DELETED};
use highwater_jute::data::perms;
use highwater_jute::request::{
    AddWatchRequest, CreateRequest, CreateSessionRequest, DeleteRequest, ReadRequest, SetAclRequest,
    SetDataRequest,
};
use highwater_jute::{Acl, CreateMode, Request, Transaction};

use super::{Check, pick};
use crate::checks::coordination::acl::Access;
use crate::checks::coordination::session::{Expiry, KeptSession, RequestAfterClose};
use crate::checks::coordination::snapshot::Restored;
use crate::checks::coordination::watch::{WatchKind, WriteEvents, events_of};

/// No client in a schedule uses this session or connection.
const CLIENT: Client<'static> = Client { connection: Token::MAX, session: i64::MAX, identities: &[] };
const PATHS: [&str; 4] = ["/a", "/a/b", "/a/b/c", "/e"];
const TICK: Duration = Duration::from_secs(1);
const TIMEOUT_MS: i32 = 4000;

struct CoreCopy {
    database: Database,
    proposer: Proposer,
    log: Vec<Transaction>,
}

pub(super) fn run(database: &Database, rng: &mut Rng) -> Check {
    let mut copy = CoreCopy {
        database: database.clone(),
        proposer: Proposer::new(database, TICK, Instant(0)),
        log: Vec::new(),
    };
    copy.commit(Request::CreateSession(CreateSessionRequest { timeout: TIMEOUT_MS }));
    let trials: [fn(CoreCopy, &mut Rng) -> Check; 4] = [snapshots, watches, expires, permits];
    pick(rng, &trials)(copy, rng)
}

fn check(observation: impl Observation) -> Check {
    let in_copy =
        |it: Violation| Violation { found: format!("{}, in a copy of a server's database", it.found), ..it };
    Ok(observation.check().map_err(in_copy)?)
}

impl CoreCopy {
    /// Returns whether the request succeeds.
    fn commit(&mut self, request: Request) -> bool {
        let last = self.database.last_zxid();
        let incoming =
            IncomingRequest { session: CLIENT.session, cxid: 1, via: ServerId(1), identities: &[], request };
        let zxid = Zxid { counter: last.counter + 1, ..last };
        let transaction = self.proposer.prepare(&self.database, incoming, zxid, 0, Instant(0));
        self.log.push(transaction.clone());
        self.database.apply(transaction).is_ok()
    }

    /// A random write. Returns its event and path if it succeeds.
    fn write(&mut self, rng: &mut Rng) -> Option<(i32, &'static str)> {
        let (event, node) =
            (pick(rng, &[NODE_CREATED, NODE_CREATED, NODE_DELETED, NODE_DATA_CHANGED]), pick(rng, &PATHS));
        let (path, data) = (node.to_owned(), Some(vec![self.log.len() as u8]));
        let mode = if rng.below(4) == 0 { CreateMode::Ephemeral } else { CreateMode::Persistent };
        let request = match event {
            NODE_CREATED => {
                Request::Create(CreateRequest { path, data, acl: Acl::open(), flags: mode.flags() })
            }
            NODE_DELETED => Request::Delete(DeleteRequest { path, version: -1 }),
            _ => Request::SetData(SetDataRequest { path, data, version: -1 }),
        };
        self.commit(request).then_some((event, node))
    }
}

fn snapshots(mut copy: CoreCopy, rng: &mut Rng) -> Check {
    (0..6).for_each(|_| _ = copy.write(rng));
    let (mut snapshot, mut bytes, start_zxid) = (copy.database.begin_snapshot(), Vec::new(), copy.log.len());
    while copy.database.write_snapshot(&mut snapshot, 1, &mut bytes) {
        (0..rng.below(6)).for_each(|_| _ = copy.write(rng));
    }
    if rng.below(2) == 0 {
        copy.commit(Request::CloseSession(()));
    }
    let mut loader = Loader::new(Settings::default());
    let mut restored = loader.read(&bytes).map(|_| loader.finish(snapshot.zxid()));
    if let Ok(Some(database)) = &mut restored {
        copy.log.drain(start_zxid..).for_each(|transaction| database.catch_up(transaction));
    }
    check(Restored { original: &copy.database, restored: &restored })
}

fn set_watch(kind: WatchKind, path: String) -> Request {
    match kind {
        WatchKind::Data => Request::Exists(ReadRequest { path, watch: true }),
        WatchKind::Children => Request::GetChildren(ReadRequest { path, watch: true }),
        WatchKind::Persistent => Request::AddWatch(AddWatchRequest { path, mode: 0 }),
        WatchKind::Recursive => Request::AddWatch(AddWatchRequest { path, mode: 1 }),
    }
}

fn watches(mut copy: CoreCopy, rng: &mut Rng) -> Check {
    let mut set = Vec::new();
    for _ in 0..24 {
        let kinds = if rng.below(8) == 0 {
            [WatchKind::Persistent, WatchKind::Recursive]
        } else {
            [WatchKind::Data, WatchKind::Children]
        };
        let (watch, watched) = (pick(rng, &kinds), pick(rng, &PATHS));
        if copy.database.read(&CLIENT, &set_watch(watch, watched.to_owned()), &mut Vec::new()).is_ok()
            || watch == WatchKind::Data
        {
            set.push((watch, watched));
        }
        if rng.below(12) == 0 {
            copy.database.disconnect(CLIENT.connection);
            set.clear();
        }
        let Some((event, path)) = copy.write(rng) else { continue };
        let mut sent = Vec::new();
        while let Some(notice) = copy.database.poll_notice() {
            let own = notice.clients.iter().filter(|it| **it == CLIENT.connection);
            sent.extend(own.map(|_| (notice.kind, notice.path.clone())));
        }
        sent.sort_unstable();
        check(WriteEvents { event, path, watches: &set, sent: &sent })?;
        for (event, path) in events_of(event, path) {
            set.retain(|(watch, watched)| {
                matches!(watch, WatchKind::Persistent | WatchKind::Recursive)
                    || !watch.fires(watched, event, path)
            });
        }
    }
    Ok(())
}

/// A session lasts for its timeout after it is opened, heard from, or taken over by a new leader.
fn expires(mut copy: CoreCopy, rng: &mut Rng) -> Check {
    let mut heard = Instant(rng.below(3_000_000));
    match rng.below(4) {
        0 => heard = Instant(0),
        1 => _ = copy.proposer.touch(CLIENT.session, TIMEOUT_MS, heard),
        2 => _ = copy.proposer.adopt(CLIENT.session, TIMEOUT_MS, ServerId(2), heard),
        _ => copy.proposer = Proposer::new(&copy.database, TICK, heard),
    }
    let timeout = Duration::from_millis(TIMEOUT_MS as u64);
    let (early, late) = (timeout - Duration::from_micros(1), timeout + TICK);
    let mut ends_by = |now| std::iter::from_fn(|| copy.proposer.expire(now)).any(|id| id == CLIENT.session);
    if ends_by(heard + early) {
        check(Expiry { timeout, silence: early })?;
    }
    if !ends_by(heard + late) {
        check(KeptSession { timeout, silence: late, tick: TICK })?;
    }
    let was_granted = copy.proposer.adopt(CLIENT.session, TIMEOUT_MS, ServerId(1), heard + late);
    check(RequestAfterClose { request: "a request to resume", was_granted })
}

/// A znode's ACL lacks one permission, which must block exactly the requests that need it.
fn permits(mut copy: CoreCopy, rng: &mut Rng) -> Check {
    let path = |below: &str| format!("/on-trial{below}");
    let create =
        |below| Request::Create(CreateRequest { path: path(below), data: None, acl: Acl::open(), flags: 0 });
    let allow = |allowed| {
        Request::SetAcl(SetAclRequest { path: path(""), acl: vec![Acl::world(allowed)], version: -1 })
    };
    let lacks = pick(rng, &[perms::READ, perms::WRITE, perms::CREATE, perms::DELETE, perms::ADMIN]);
    for (request, needs, name) in [
        (create(""), 0, "create"),
        (create("/old"), 0, "create"),
        (allow(perms::ALL & !lacks), 0, "setACL"),
        (Request::GetData(ReadRequest { path: path(""), watch: false }), perms::READ, "getData"),
        (
            Request::SetData(SetDataRequest { path: path(""), data: None, version: -1 }),
            perms::WRITE,
            "setData",
        ),
        (create("/new"), perms::CREATE, "create"),
        (Request::Delete(DeleteRequest { path: path("/old"), version: -1 }), perms::DELETE, "delete"),
        (allow(perms::ALL), perms::ADMIN, "setACL"),
    ] {
        let granted = match needs {
            perms::READ => copy.database.read(&CLIENT, &request, &mut Vec::new()).is_ok(),
            _ => copy.commit(request),
        };
        check(Access { request: name, needed: needs, allowed: perms::ALL & !lacks, was_granted: granted })?;
    }
    Ok(())
}
