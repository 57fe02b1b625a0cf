//! Scripts that try each combination of watches with each change, on a znode of its own.

use highwater_jute::Request;
use highwater_jute::request::watcher::{ANY, CHILDREN, DATA, PERSISTENT, PERSISTENT_RECURSIVE};
use highwater_jute::request::{MultiRequest, SetWatches2Request, SetWatchesRequest};

use super::client::{Client, Script, create, delete, multi, reading, set, set_acl, watching};
use super::watches::{self, NONE, add, of_kind};
use crate::workload::scripts::{Step, same};
use crate::workload::zookeeper::requests::OPEN;

const KINDS: [i32; 4] = [DATA, CHILDREN, PERSISTENT, PERSISTENT_RECURSIVE];

/// A path, and the kinds of watch that a client has on it.
type Watched = (String, Vec<i32>);

/// An event's type, its path below the watched znode, and the kinds of watch that it fires.
type Event = (&'static str, &'static str, &'static [i32]);

/// A write, its path below the watched znode, and its events.
type Change = (fn(&str) -> Request, &'static str, &'static [Event]);

const OF_DATA: &[i32] = &[DATA, PERSISTENT, PERSISTENT_RECURSIVE];
const OF_CHILDREN: Event = ("children", "", &[CHILDREN, PERSISTENT]);

const CREATE: Change = (create, "", &[("created", "", OF_DATA)]);
const SET: Change = (set, "", &[("changed", "", OF_DATA)]);
const DELETE: Change = (delete, "", &[("deleted", "", &KINDS)]);
const CREATE_CHILD: Change = (create, "/x", &[("created", "/x", &[PERSISTENT_RECURSIVE]), OF_CHILDREN]);
const SET_CHILD: Change = (set, "/x", &[("changed", "/x", &[PERSISTENT_RECURSIVE])]);
const DELETE_CHILD: Change = (delete, "/x", &[("deleted", "/x", &[PERSISTENT_RECURSIVE]), OF_CHILDREN]);

fn watch(path: &str, kind: i32) -> Request {
    match kind {
        DATA => Request::Exists(watching(path)),
        CHILDREN => Request::GetChildren(watching(path)),
        PERSISTENT => add(path, watches::PERSISTENT),
        _ => add(path, watches::RECURSIVE),
    }
}

impl Client {
    /// Checks or removes a kind of watch on each path. Just those that have it must succeed.
    async fn finds_watches(&mut self, all: &[Watched], kind: i32, removes: bool) -> Step {
        let request = if removes { Request::RemoveWatches } else { Request::CheckWatches };
        self.post(all.iter().map(|(path, _)| request(of_kind(path, kind))).collect()).await?;
        for (_, kinds) in all {
            let verb = if removes { "removing" } else { "checking" };
            let step = format!("the error of {verb} the watcher type {kind} among {kinds:?}");
            let is_missing = !kinds.iter().any(|it| kind == ANY || kind == *it);
            same(&step, self.next_response().await?.err().as_deref(), is_missing.then_some(NONE))?;
        }
        Ok(())
    }

    async fn has_watches(&mut self, all: &[Watched]) -> Step {
        for kind in KINDS.into_iter().chain([ANY]) {
            self.finds_watches(all, kind, false).await?;
        }
        Ok(())
    }
}

/// A removal or an event ends just the watches that it is about.
pub(super) async fn watch_combinations(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let paths: Vec<_> = (0..1 << KINDS.len()).map(|number| s.path(&number.to_string())).collect();
    let everywhere = |(write, below, _): Change| {
        Request::Multi(MultiRequest { ops: paths.iter().map(|it| write(&format!("{it}{below}"))).collect() })
    };
    client.ok("znodes", everywhere(CREATE)).await?;
    let rounds: [(Option<i32>, &[Change]); 7] = [
        (None, &[DELETE, CREATE]),
        (None, &[SET, CREATE_CHILD]),
        (None, &[SET_CHILD, DELETE_CHILD, SET]),
        (Some(DATA), &[SET, CREATE_CHILD]),
        (Some(CHILDREN), &[DELETE_CHILD, SET]),
        (Some(PERSISTENT), &[CREATE_CHILD, SET]),
        (Some(PERSISTENT_RECURSIVE), &[DELETE_CHILD, DELETE]),
    ];
    for (round, (removed, changes)) in rounds.into_iter().enumerate() {
        let subset = |bits: usize| (0..KINDS.len()).filter(move |it| bits >> it & 1 == 1).map(|it| KINDS[it]);
        let mut all: Vec<Watched> =
            paths.iter().cloned().zip((round..).map(|it| subset(it).collect())).collect();
        if round % 2 == 1 {
            all.iter_mut().for_each(|(_, kinds)| kinds.reverse());
        }
        let requests =
            all.iter().flat_map(|(path, kinds)| kinds.iter().map(|kind| watch(path, *kind))).collect();
        client.post(requests).await?;
        client.skip_responses().await?;
        if let Some(removed) = removed {
            client.finds_watches(&all, removed, true).await?;
            all.iter_mut().for_each(|(_, kinds)| kinds.retain(|it| *it != removed));
        }
        for (number, &change) in changes.iter().enumerate() {
            let mut expected = Vec::new();
            for (event, below, fired) in change.2 {
                for (path, kinds) in all.iter_mut().filter(|it| it.1.iter().any(|kind| fired.contains(kind)))
                {
                    expected.push(format!("{event} .{}{below}", &path[s.root.len()..]));
                    kinds.retain(|it| !(matches!(*it, DATA | CHILDREN) && fired.contains(it)));
                }
            }
            let expected: Vec<_> = expected.iter().map(String::as_str).collect();
            client.fires(&format!("change {number} of round {round}"), everywhere(change), &expected).await?;
            if number == 0 {
                client.has_watches(&all).await?;
            }
        }
        client.finds_watches(&all, ANY, true).await?;
    }
    Ok(())
}

/// In both versions of setWatches, a watch either fires for a missed change or is set as its own kind.
pub(super) async fn missed_changes(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    // The events for a data watch, an exist watch and a child watch.
    let cases = [
        ("same", ["", "created", ""]),
        ("acl", ["", "created", ""]),
        ("written", ["changed", "created", ""]),
        ("grown", ["", "created", "children"]),
        ("shrunk", ["", "created", "children"]),
        ("above", ["", "created", ""]),
        ("gone", ["deleted", "", "deleted"]),
        ("replaced", ["changed", "created", "children"]),
    ];
    let paths = cases.map(|(name, _)| s.path(name));
    let children = ["shrunk/x", "above/x"].map(|name| s.path(name));
    let ops = paths.iter().chain(&children).map(|path| create(path)).collect();
    client.ok("znodes", Request::Multi(MultiRequest { ops })).await?;
    let relative_zxid = client.zxid;
    let changes = multi([
        set(&s.path("written")),
        create(&s.path("grown/x")),
        delete(&s.path("shrunk/x")),
        set(&s.path("above/x")),
        create(&s.path("above/x/y")),
        delete(&s.path("gone")),
        delete(&s.path("replaced")),
        create(&s.path("replaced")),
    ]);
    client.ok("changes", changes).await?;
    client.ok("a new ACL", set_acl(&s.path("acl"), OPEN)).await?;
    for is_old in [true, false] {
        for (list, (name, kind)) in
            [("data", DATA), ("exist", DATA), ("child", CHILDREN)].into_iter().enumerate()
        {
            let mut client = s.open(None).await?;
            let [data, exist, child] =
                [0, 1, 2].map(|it| if it == list { paths.to_vec() } else { Vec::new() });
            let (persistent, recursive) = (vec![s.path("persistent")], vec![s.path("recursive")]);
            let (mut events, mut left) = (Vec::new(), Vec::new());
            let request = if is_old {
                Request::SetWatches(SetWatchesRequest { relative_zxid, data, exist, child })
            } else {
                left.push((persistent[0].clone(), vec![PERSISTENT]));
                left.push((recursive[0].clone(), vec![PERSISTENT_RECURSIVE]));
                Request::SetWatches2(SetWatches2Request {
                    relative_zxid,
                    data,
                    exist,
                    child,
                    persistent,
                    recursive,
                })
            };
            for (name, missed) in cases {
                let is_set = missed[list].is_empty();
                events.extend((!is_set).then(|| format!("{} ./{name}", missed[list])));
                left.push((s.path(name), Vec::from_iter(is_set.then_some(kind))));
            }
            let events: Vec<_> = events.iter().map(String::as_str).collect();
            client.fires(&format!("restored {name} watches"), request, &events).await?;
            client.has_watches(&left).await?;
        }
    }
    Ok(())
}

/// A client with many watches restores them in several requests. Each adds to those that the connection has.
pub(super) async fn split_watches(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let [read, data, child, changed] = ["read", "data", "child", "changed"].map(|name| s.path(name));
    client.ok("znodes", multi([&read, &data, &child, &changed].map(|path| create(path)))).await?;
    let (relative_zxid, absent) = (client.zxid, s.path("absent"));
    client.ok("a change", set(&changed)).await?;
    client.ok("a watch", watch(&read, CHILDREN)).await?;
    let old = |data: &[&String], exist: &[&String]| {
        let [data, exist] = [data, exist].map(|paths| paths.iter().copied().cloned().collect());
        Request::SetWatches(SetWatchesRequest { relative_zxid, data, exist, child: Vec::new() })
    };
    let new = Request::SetWatches2(SetWatches2Request {
        relative_zxid,
        data: Vec::new(),
        exist: Vec::new(),
        child: vec![child.clone()],
        persistent: vec![child.clone()],
        recursive: Vec::new(),
    });
    client.fires("the first restored watches", old(&[&data], &[]), &[]).await?;
    client.fires("further restored watches", new, &[]).await?;
    client.fires("the last restored watches", old(&[&changed], &[&absent]), &["changed ./changed"]).await?;
    let all = [
        (read, vec![CHILDREN]),
        (data, vec![DATA]),
        (child, vec![CHILDREN, PERSISTENT]),
        (absent, vec![DATA]),
    ];
    client.has_watches(&all).await
}

/// A top-level znode spends a child watch on the root, and reads without the flag set no watch.
pub(super) async fn root_watches(s: &mut Script) -> Step {
    let mut client = s.open(None).await?;
    client.ok("a watch", watch("/", PERSISTENT_RECURSIVE)).await?;
    for (request, event) in [(create(&s.root), "created ."), (delete(&s.root), "deleted .")] {
        client.ok("a watch", watch("/", CHILDREN)).await?;
        client.fires("a top-level znode", request, &[event]).await?;
        let reads = [Request::Exists, Request::GetData, Request::GetChildren, Request::GetChildren2];
        client.post(reads.map(|read| read(reading(&s.root))).into()).await?;
        client.skip_responses().await?;
        client
            .has_watches(&[("/".to_owned(), vec![PERSISTENT_RECURSIVE]), (s.root.clone(), Vec::new())])
            .await?;
    }
    Ok(())
}
