//! Scripts about paths, the kinds of znode, multis and large znodes.

use std::collections::BTreeMap;

use highwater_jute::CreateMode::{
    Container, Ephemeral, Persistent, PersistentSequential, PersistentSequentialWithTtl, PersistentWithTtl,
};
use highwater_jute::request::{CreateRequest, CreateTtlRequest, MultiRequest, SetAclRequest, SetDataRequest};
use highwater_jute::response::{Create2Response, MultiResponse, OpResult, PathResponse};
use highwater_jute::{Request, Response, Stat};

use super::client::{
    OK, Script, check, create, create_as, create_guarded, create_ttl, creation, delete, exists, multi, on,
    reading, set, set_acl, watching,
};
use super::refusals::FRAME_MAX;
use super::watches::{RECURSIVE, add};
use crate::workload::scripts::{End, Stage, Step, eventually, is_current, same, sorted, wrong};
use crate::workload::zookeeper::codec::parse_acl;
use crate::workload::zookeeper::requests::OPEN;
use crate::workload::zookeeper::session::write_request;

const BAD: &str = "BadArguments";

/// A time to live that a script waits for, and the longest that ZooKeeper accepts.
const SHORT_MS: u16 = 1500;
const TTL_MAX: i64 = (1 << 40) - 1;

pub(super) async fn paths(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let characters =
        "\0\u{1}\u{1f}\u{7f}\u{9f}\u{e000}\u{f8ff}\u{fff0}\u{1f600}".chars().map(|one| format!("a{one}"));
    for name in characters.chain(["", ".", ".."].map(str::to_owned)) {
        let (step, path) = (format!("the name {name:?}"), s.path(&name));
        for request in [create(&path), set(&path), set_acl(&path, OPEN)] {
            client.gets(&step, request, BAD).await?;
        }
        client.gets(&step, multi([check(&path, -1)]), BAD).await?;
        client.gets(&step, Request::GetData(reading(&path)), "NoNode").await?;
    }
    for request in [create("relative"), set("relative"), delete("relative"), delete(&s.path("\0"))] {
        client.gets("a relative path or a null character", request, BAD).await?;
    }
    client.gets("a null character", exists(&s.path("\0")), BAD).await?;
    client.gets("an empty name in the middle", set(&s.path("/a")), BAD).await?;
    for path in ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
        client.gets(path, delete(path), BAD).await?;
        client.gets(path, create(path), "NodeExists").await?;
    }
    let long = "n".repeat(5000);
    let names =
        sorted([" ", "~", "\u{a0}", "\u{d7ff}", "\u{f900}", "\u{ffef}", "...", ".a", "a.", "a", "A", &long]);
    for name in &names {
        client.gets("an unusual name", create(&s.path(name)), OK).await?;
    }
    let deep = (0..60).map(|depth| s.path(&format!("a{}", "/a".repeat(depth + 1)))).collect::<Vec<_>>();
    let ops = deep.iter().map(|path| create(path)).collect();
    client.ok("a deep tree", Request::Multi(MultiRequest { ops })).await?;
    let synced = client.ok("a path", Request::Sync(on(&s.root))).await?;
    same("the path that sync returns", synced, Response::Sync(PathResponse { path: s.root.clone() }))?;

    s.attempt.await_stage(Stage::Restarted).await?;
    for node in s.context.nodes() {
        let mut client = s.open(Some(node)).await?;
        let found = client.list(Request::GetChildren(reading(&s.root))).await?;
        same("the unusual names", &found.iter().map(String::as_str).collect::<Vec<_>>(), &names)?;
        let number = (names.len() + deep.len()) as i32;
        same("the number of descendants", client.descendants(&s.root).await?, number)?;
        let found = client.list(Request::GetChildren(reading("/zookeeper"))).await?;
        same("the built-in znodes", found.join(" ").as_str(), "config quota")?;
    }
    Ok(())
}

/// Flags, times to live and sequence numbers.
pub(super) async fn modes(s: &mut Script) -> Step {
    let (mut client, path) = (s.begin().await?, s.path(""));
    let name = s.path("a");
    for flags in [-1, 7] {
        let request = Request::Create(CreateRequest { flags, ..creation(&name, Persistent) });
        client.gets("unknown flags", request, BAD).await?;
    }
    let refusal = if s.has_ttl { BAD } else { "Unimplemented" };
    for ttl in [0, -1, TTL_MAX + 1] {
        client.gets("an invalid time to live", create_ttl(&name, PersistentWithTtl, ttl), refusal).await?;
    }
    client.gets("no time to live", create_as(&name, PersistentWithTtl), refusal).await?;
    client.gets("a time to live for another mode", create_ttl(&name, Ephemeral, 1000), BAD).await?;
    let last = match s.has_ttl {
        true => create_ttl(&path, PersistentSequentialWithTtl, TTL_MAX),
        false => create_as(&path, PersistentSequential),
    };
    for request in [create_as(&path, PersistentSequential), create_as(&name, Container), last] {
        client.ok("a sequence number as a name, or a container", request).await?;
    }
    client.gets("a container's name", create(&name), "NodeExists").await?;
    client.ok("the first znode", delete(&s.path("0000000000"))).await?;
    let mut stats = Vec::new();
    for name in ["a", "0000000002"] {
        let stat = client.stat(&s.path(name)).await?;
        same("a znode's owner", stat.map(|it| it.ephemeral_owner), Some(0))?;
        is_current("a znode's ctime", stat.unwrap_or_default().ctime)?;
        stats.push((name, stat));
    }

    s.attempt.await_stage(Stage::Restarted).await?;
    for (number, node) in (3..).zip(s.context.nodes()) {
        let mut client = s.open(Some(node)).await?;
        for (name, stat) in &stats {
            same("a znode's stat", &client.stat(&s.path(name)).await?, stat)?;
        }
        let created = client.ok("a sequential znode", create_as(&path, PersistentSequential)).await?;
        let expected = PathResponse { path: format!("{path}{number:010}") };
        same("the next sequence number", created, Response::Create(expected))?;
    }
    Ok(())
}

pub(super) async fn multis(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let [a, below, b, ephemeral] = ["a", "a/b", "b", "e"].map(|name| s.path(name));
    client.gets("no operations", multi([]), "").await?;
    let failing = [
        (multi([create(&a), create(&a), set(&a)]), "Ok NodeExists RuntimeInconsistency"),
        (multi([create(&a), create(&below), delete(&a)]), "Ok Ok NotEmpty"),
        (multi([create(&a), set(&a), check(&a, 0)]), "Ok Ok BadVersion"),
        (multi([create_as(&a, Ephemeral), create(&below)]), "Ok NoChildrenForEphemerals"),
        (multi([create_as(&a, PersistentSequential), check(&a, -1)]), "Ok NoNode"),
    ];
    let before = client.stat(&s.root).await?;
    for (request, results) in failing {
        client.gets("an operation that fails", request, results).await?;
    }
    same("the parent after failed multis", client.stat(&s.root).await?, before)?;
    let third = if s.has_ttl { create_ttl(&b, PersistentWithTtl, TTL_MAX) } else { create(&b) };
    let all = multi([create_as(&a, Container), create(&below), third, set(&b), check(&b, 1), delete(&b)]);
    client.gets("each kind of operation", all, "Ok Ok Ok Ok Ok Ok").await?;
    client
        .gets("an ephemeral znode", multi([create_as(&ephemeral, Ephemeral), set(&ephemeral)]), "Ok Ok")
        .await?;
    client.ok("a session", Request::CloseSession(())).await?;

    for stage in [Stage::Healthy, Stage::Restarted] {
        s.attempt.await_stage(stage).await?;
        let ops = vec![
            Request::GetData(reading(&b)),
            Request::GetChildren(reading(&s.root)),
            Request::GetData(reading(&below)),
        ];
        let found = s.open(None).await?.ok("three reads", Request::MultiRead(MultiRequest { ops })).await?;
        let is_right = |results: &[OpResult]| {
            matches!(results, [OpResult::Error(_), OpResult::GetChildren(list), OpResult::GetData(read)]
                if list.children == ["a"] && read.data.as_deref() == Some(b"first"))
        };
        if !matches!(&found, Response::MultiRead(multi) if is_right(&multi.results)) {
            return Err(wrong("the results of a multi-read", &found, &"an error, one child and its data"));
        }
    }
    Ok(())
}

/// A write with as much data as a frame takes, and that data. Its transaction is longer than any frame.
fn largest(step: usize, write: impl Fn(Option<Vec<u8>>) -> Request) -> (Request, Vec<u8>) {
    let mut empty = Vec::new();
    write_request(&mut empty, 0, &write(None));
    let data: Vec<u8> = (0..FRAME_MAX - empty.len()).map(|place| (place * step % 251) as u8).collect();
    (write(Some(data.clone())), data)
}

/// A server misses the largest writes, and reads them from its files later.
pub(super) async fn large_znodes(s: &mut Script) -> Step {
    let paths = ["a", "b"].map(|name| s.path(name));
    let large =
        |path| largest(1, |data| Request::Create(CreateRequest { data, ..creation(path, Persistent) }));
    let (request, created) = large(&paths[0]);
    s.begin().await?.ok("a megabyte", request).await?;

    s.attempt.await_stage(Stage::NodeLost).await?;
    let mut client = s.open(None).await?;
    client.ok("a megabyte", large(&paths[1]).0).await?;
    let (request, changed) =
        largest(2, |data| Request::SetData(SetDataRequest { path: paths[1].clone(), data, version: 0 }));
    client.ok("a megabyte", request).await?;

    s.attempt.await_stage(Stage::Restarted).await?;
    for node in s.context.nodes() {
        let mut client = s.open(Some(node)).await?;
        for (path, data) in paths.iter().zip([&created, &changed]) {
            let found = client.ok("a megabyte", Request::GetData(reading(path))).await?;
            let is_intact = matches!(found, Response::GetData(it) if it.data.as_ref() == Some(data));
            s.attempt.same_data("whether a megabyte is intact", is_intact, true)?;
        }
    }
    Ok(())
}

/// The leader deletes empty containers and idle TTL znodes, also those from before its restart, and no others.
pub(super) async fn containers(s: &mut Script) -> Step {
    if !s.has_ttl {
        return Err(End::NotDrawn("extendedTypesEnabled"));
    }
    let (mut client, root) = (s.begin().await?, s.root.clone());
    let path = |name: &str| format!("{root}/{name}");
    let timed = |name, ttl: i64| create_ttl(&path(name), PersistentWithTtl, ttl);
    for name in ["emptied", "full", "unused"] {
        client.ok("a container", create_as(&path(name), Container)).await?;
    }
    for name in ["emptied/a", "full/a", "full/b", "plain", "plain/a"] {
        client.ok("a child", create(&path(name))).await?;
    }
    for name in ["parent", "orphaned"] {
        let both = multi([timed(name, 1), create(&path(&format!("{name}/a")))]);
        client.gets("a TTL znode with a child", both, "Ok Ok").await?;
    }
    for (name, request) in [
        ("flagged", Request::Create(creation(&path("flagged"), Container))),
        ("flagged2", Request::Create2(creation(&path("flagged2"), Container))),
    ] {
        let both = multi([request, create(&path(&format!("{name}/a")))]);
        client.gets("a container by its flag alone", both, "Ok Ok").await?;
    }
    client.ok("a long time to live", timed("young", 3_600_000)).await?;
    client.ok("a sequential TTL znode", create_ttl(&path(""), PersistentSequentialWithTtl, 1)).await?;
    client.ok("a container that has never had a child", set(&path("unused"))).await?;

    s.attempt.await_stage(Stage::Restarted).await?;
    let mut client = s.open(None).await?;
    for name in ["full/b", "plain/a", "emptied/a", "orphaned/a", "flagged/a", "flagged2/a"] {
        client.ok("a child", delete(&path(name))).await?;
    }
    // Two writes in a row must take less than the time to live.
    s.attempt.set_deadline(u64::from(SHORT_MS) / 2);
    let both = multi(["written", "idle"].map(|name| timed(name, SHORT_MS.into())));
    client.gets("two TTL znodes", both, "Ok Ok").await?;
    let kept = ["full", "parent", "plain", "unused", "written", "young"];
    let mut found;
    eventually!(
        s,
        "the znodes that should be gone",
        {
            s.attempt.set_deadline(u64::from(SHORT_MS) / 2);
            client.ok("a TTL znode that is in use", set(&path("written"))).await?;
            found = client.list(Request::GetChildren(reading(&root))).await?;
            found.iter().filter(|name| !kept.contains(&name.as_str())).cloned().collect::<Vec<_>>()
        },
        Vec::new()
    );
    same("the znodes that are left", found.join(" "), kept.join(" "))
}

/// The leader's own deletions need no permission, fire watches and count in the parent. They spare a znode in a container's place.
pub(super) async fn deleted_containers(s: &mut Script) -> Step {
    if !s.has_ttl {
        return Err(End::NotDrawn("extendedTypesEnabled"));
    }
    s.attempt.await_stage(Stage::Restarted).await?;
    let (mut client, mut owner) = (s.begin().await?, s.open(None).await?);
    let [parent, container, member, plain, child] =
        ["p", "p/c", "p/c/e", "plain", "plain/x"].map(|name| s.path(name));
    owner.ok("a parent", create_guarded(&parent, "world:anyone:rc")).await?;
    owner
        .gets(
            "a container",
            multi([create_as(&container, Container), create_as(&member, Ephemeral)]),
            "Ok Ok",
        )
        .await?;
    let replaced =
        multi([create_as(&plain, Container), delete(&plain), create(&plain), create(&child), delete(&child)]);
    client.gets("a znode in a container's place", replaced, "Ok Ok Ok Ok Ok").await?;
    for request in [add(&parent, RECURSIVE), Request::GetChildren(watching(&parent))] {
        client.ok("a watch", request).await?;
    }
    owner.ok("a session", Request::CloseSession(())).await?;
    eventually!(s, "a container that a close has emptied", client.stat(&container).await?, None);
    client
        .fires("a container's deletion", set(&plain), &["deleted ./p/c/e", "deleted ./p/c", "children ./p"])
        .await?;
    let found = client.stat(&parent).await?.map(|it| (it.cversion, it.num_children));
    same("the parent's cversion and children", found, Some((2, 0)))?;
    client.gets("the parent of a deleted container", delete(&parent), OK).await
}

/// The root and each kind of znode keep their data, ACL and stat, at every server.
pub(super) async fn stored_fields(s: &mut Script) -> Step {
    let (mut client, acl) = (s.begin().await?, parse_acl(&format!("{OPEN},digest:bob:r")));
    let mut znodes = vec![("/".to_owned(), Some(b"next".to_vec()))];
    client
        .ok(
            "the root",
            Request::SetAcl(SetAclRequest { path: "/".to_owned(), acl: acl.clone(), version: -1 }),
        )
        .await?;
    client.ok("the root", set("/")).await?;
    for mode in [Persistent, Container].into_iter().chain(s.has_ttl.then_some(PersistentWithTtl)) {
        for data in [None, Some(Vec::new()), Some(vec![0, 0xff, 0])] {
            let (path, acl, flags) = (s.path(&znodes.len().to_string()), acl.clone(), mode.flags());
            znodes.push((path.clone(), data.clone()));
            let request = match mode {
                Persistent => Request::Create2(CreateRequest { path, data, acl, flags }),
                Container => Request::CreateContainer(CreateRequest { path, data, acl, flags }),
                // Its lower 32 bits alone would be over at once.
                _ => Request::CreateTtl(CreateTtlRequest { path, data, acl, flags, ttl: (1 << 32) + 1 }),
            };
            client.ok("a znode", request).await?;
        }
    }
    let mut stats = BTreeMap::new();
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.attempt.await_stage(stage).await?;
        for node in s.context.nodes() {
            let mut client = s.open(Some(node)).await?;
            for (path, data) in &znodes {
                client.has_acl("a stored ACL", path, acl.clone()).await?;
                let found = match client.ok("a znode", Request::GetData(reading(path))).await? {
                    Response::GetData(found) => found,
                    other => return Err(wrong("a znode", &other, data)),
                };
                // The other scripts change the root's children.
                let stat = if path == "/" {
                    Stat { cversion: 0, num_children: 0, pzxid: 0, ..found.stat }
                } else {
                    found.stat
                };
                same(
                    "stored data and its stat",
                    (&found.data, stat),
                    (data, *stats.entry(path).or_insert(stat)),
                )?;
            }
        }
    }
    Ok(())
}

/// The znodes that always exist. Each server lists the members, also after it has loaded or received a snapshot.
pub(super) async fn built_in_znodes(s: &mut Script) -> Step {
    let nodes = s.context.nodes();
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.attempt.await_stage(stage).await?;
        for &node in &nodes {
            let mut client = s.open(Some(node)).await?;
            for (path, num_children) in [("/zookeeper", 2), ("/zookeeper/quota", 0)] {
                client.has_acl(path, path, parse_acl(OPEN)).await?;
                let found = client.stat(path).await?;
                let found =
                    found.map(|it| (it.czxid, it.version, it.aversion, it.data_length, it.num_children));
                same(&format!("the stat of {path}"), found, Some((0, 0, 0, 0, num_children)))?;
            }
            let (below, all) = (client.descendants("/zookeeper").await?, client.descendants("/").await?);
            same(
                "the descendants of /zookeeper, and whether the root has more",
                (below, all > 2),
                (2, true),
            )?;
            let top = client.list(Request::GetChildren(reading("/"))).await?;
            same("whether the root lists /zookeeper", top.iter().any(|name| name == "zookeeper"), true)?;
            client.has_acl("the members", "/zookeeper/config", parse_acl("world:anyone:r")).await?;
            let (text, stat) =
                match client.ok("the members", Request::GetData(reading("/zookeeper/config"))).await? {
                    Response::GetData(it) => (it.data.unwrap_or_default(), it.stat),
                    other => return Err(wrong("the members", &other, &"data")),
                };
            // A standalone server lists none.
            if nodes.len() > 1 {
                let count = text.split(|byte| *byte == b'\n').filter(|it| it.starts_with(b"server.")).count();
                let found = (count, stat.version, stat.aversion);
                same("the number of members, and their znode's versions", found, (nodes.len(), -1, -1))?;
            }
        }
    }
    Ok(())
}

/// Each result of a multi has its operation's type, and the stat as it was then. All share a zxid and a time.
pub(super) async fn multi_results(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let [path, child] = ["a", "a/b"].map(|name| s.path(name));
    let timed = s.has_ttl.then(|| create_ttl(&path, PersistentWithTtl, TTL_MAX));
    // In a multi the flags overrule the type, so the last two are containers too, and get a stat.
    let creates = [
        Request::Create2(creation(&path, Persistent)),
        create_as(&path, Container),
        Request::Create(creation(&path, Container)),
        create_ttl(&path, Container, TTL_MAX),
    ];
    for first in creates.into_iter().chain(timed) {
        let request = multi([
            first,
            create(&child),
            set(&path),
            check(&path, 1),
            delete(&child),
            delete(&path),
            set(&s.root),
        ]);
        let found = client.ok("each kind of operation", request).await?;
        let root = client.stat(&s.root).await?.unwrap_or_default();
        let (zxid, time) = (root.mzxid, root.mtime);
        is_current("the mtime after a multi", time)?;
        let new = Stat { czxid: zxid, mzxid: zxid, pzxid: zxid, ctime: time, mtime: time, ..Stat::default() };
        let results = vec![
            OpResult::Create2(Create2Response { path: path.clone(), stat: Stat { data_length: 5, ..new } }),
            OpResult::Create(PathResponse { path: child.clone() }),
            OpResult::SetData(Stat { version: 1, cversion: 1, num_children: 1, data_length: 4, ..new }),
            OpResult::Check,
            OpResult::Delete,
            OpResult::Delete,
            OpResult::SetData(root),
        ];
        same("the results of a multi", found, Response::Multi(MultiResponse { results }))?;
    }
    let found = client.ok("a createTTL without a TTL flag", multi([create_ttl(&path, Ephemeral, 1)])).await?;
    let results = vec![OpResult::Create(PathResponse { path: path.clone() })];
    same("a createTTL without a TTL flag", found, Response::Multi(MultiResponse { results }))?;
    let owner = client.stat(&path).await?.map(|it| it.ephemeral_owner);
    same("whether its ephemeral flag counts", owner == Some(client.session.session_id), true)
}
