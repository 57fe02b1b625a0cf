//! Trials of a coordination server's database: snapshots taken during writes, watches of every kind, session
//! expiry, and permissions.

use std::time::Duration;

use highwater_core::coordination::{Client, Database, IncomingRequest, Loader, Proposer, Settings};
use highwater_core::{Instant, Rng, ServerId, Token, Zxid};
use highwater_jute::connect::event::{NODE_CHILDREN_CHANGED, NODE_CREATED, NODE_DATA_CHANGED, NODE_DELETED};
use highwater_jute::data::perms;
use highwater_jute::request::{
    AddWatchRequest, CreateRequest, CreateSessionRequest, DeleteRequest, ReadRequest, SetAclRequest,
    SetDataRequest,
};
use highwater_jute::{Acl, CreateMode, Request, Transaction};

use super::{Check, pick};
use highwater_conformance_suite::targets::ensemble::tree::split;

const TWIN: &str = "a copy of a server's database";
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

impl CoreCopy {
    /// Returns whether the request succeeds.
    fn commit(&mut self, request: Request) -> bool {
        let last = self.database.last_zxid();
        let asked =
            IncomingRequest { session: CLIENT.session, cxid: 1, via: ServerId(1), identities: &[], request };
        let zxid = Zxid { counter: last.counter + 1, ..last };
        let transaction = self.proposer.prepare(&self.database, asked, zxid, 0, Instant(0));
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
    let (mut snapshot, mut bytes, begun) = (copy.database.begin_snapshot(), Vec::new(), copy.log.len());
    while copy.database.write_snapshot(&mut snapshot, 1, &mut bytes) {
        (0..rng.below(6)).for_each(|_| _ = copy.write(rng));
    }
    if rng.below(2) == 0 {
        copy.commit(Request::CloseSession(()));
    }
    let mut loader = Loader::new(Settings::default());
    loader.read(&bytes).map_err(|error| format!("in {TWIN}, {error} (coordination/snapshot/1)"))?;
    let is_same = loader.finish(snapshot.zxid()).is_some_and(|mut restored| {
        copy.log.drain(begun..).for_each(|transaction| restored.catch_up(transaction));
        restored.digest() == copy.database.digest() && restored.sessions().eq(copy.database.sessions())
    });
    demand!(
        is_same,
        "coordination/snapshot/1",
        "the same tree and sessions",
        "{TWIN} differing from a snapshot taken during writes, with the log applied"
    );
    Ok(())
}

#[derive(Clone, Copy, PartialEq)]
enum Watch {
    Data,
    Children,
    Persistent,
    Recursive,
}

impl Watch {
    fn request(self, path: String) -> Request {
        match self {
            Self::Data => Request::Exists(ReadRequest { path, watch: true }),
            Self::Children => Request::GetChildren(ReadRequest { path, watch: true }),
            Self::Persistent => Request::AddWatch(AddWatchRequest { path, mode: 0 }),
            Self::Recursive => Request::AddWatch(AddWatchRequest { path, mode: 1 }),
        }
    }

    fn fires(self, watched: &str, event: i32, path: &str) -> bool {
        match self {
            Self::Data => path == watched && event != NODE_CHILDREN_CHANGED,
            Self::Children => path == watched && matches!(event, NODE_CHILDREN_CHANGED | NODE_DELETED),
            Self::Persistent => path == watched,
            Self::Recursive => path.starts_with(watched) && event != NODE_CHILDREN_CHANGED,
        }
    }
}

fn watches(mut copy: CoreCopy, rng: &mut Rng) -> Check {
    let mut set = Vec::new();
    for _ in 0..24 {
        let kinds = if rng.below(8) == 0 {
            [Watch::Persistent, Watch::Recursive]
        } else {
            [Watch::Data, Watch::Children]
        };
        let (watch, watched) = (pick(rng, &kinds), pick(rng, &PATHS));
        if copy.database.read(&CLIENT, &watch.request(watched.to_owned()), &mut Vec::new()).is_ok()
            || watch == Watch::Data
        {
            set.push((watch, watched));
        }
        if rng.below(12) == 0 {
            copy.database.disconnect(CLIENT.connection);
            set.clear();
        }
        let Some((event, path)) = copy.write(rng) else { continue };
        let mut due = vec![(event, path.to_owned())];
        due.extend((event != NODE_DATA_CHANGED).then(|| (NODE_CHILDREN_CHANGED, split(path).0.to_owned())));
        due.retain(|(event, path)| {
            let is_watched = set.iter().any(|(watch, watched)| watch.fires(watched, *event, path));
            set.retain(|(watch, watched)| {
                matches!(watch, Watch::Persistent | Watch::Recursive) || !watch.fires(watched, *event, path)
            });
            is_watched
        });
        let mut sent = Vec::new();
        while let Some(notice) = copy.database.poll_notice() {
            let own = notice.clients.iter().filter(|it| **it == CLIENT.connection);
            sent.extend(own.map(|_| (notice.kind, notice.path.clone())));
        }
        sent.sort_unstable();
        demand!(
            sent == due,
            "coordination/watch/1",
            "exactly the watched events, each once",
            "{TWIN} sending {} events for a write to {path}, where {} are due",
            sent.len(),
            due.len()
        );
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
    let end = heard + Duration::from_millis(TIMEOUT_MS as u64);
    let mut ends_by = |now| std::iter::from_fn(|| copy.proposer.expire(now)).any(|id| id == CLIENT.session);
    demand!(
        !ends_by(Instant(end.0 - 1)),
        "coordination/session/4",
        "it to stay alive",
        "{TWIN} ending a session before its timeout"
    );
    demand!(
        ends_by(end + TICK),
        "coordination/session/4",
        "it to end",
        "{TWIN} keeping a session a tick after its timeout"
    );
    let revived = copy.proposer.adopt(CLIENT.session, TIMEOUT_MS, ServerId(1), end + TICK);
    demand!(!revived, "coordination/session/5", "a refusal", "{TWIN} resuming a session that has expired");
    Ok(())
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
        demand!(
            granted == (needs != lacks),
            "coordination/acl/1",
            "what the ACL allows",
            "{TWIN} {} {name}",
            if granted { "granting" } else { "refusing" }
        );
    }
    Ok(())
}
