//! Scripts about watches.

use highwater_jute::request::{AddWatchRequest, SetWatches2Request, WatchesRequest, watcher};
use highwater_jute::{CreateMode, Request};

use super::client::{OK, Script, create, create_as, create_guarded, delete, multi, set, set_acl, watching};
use crate::workload::scripts::Step;
use crate::workload::zookeeper::requests::OPEN;

pub(super) const NONE: &str = "NoWatcher";

/// The modes of addWatch.
pub(super) const PERSISTENT: i32 = 0;
pub(super) const RECURSIVE: i32 = 1;

pub(super) fn add(path: &str, mode: i32) -> Request {
    Request::AddWatch(AddWatchRequest { path: path.to_owned(), mode })
}

pub(super) fn of_kind(path: &str, kind: i32) -> WatchesRequest {
    WatchesRequest { path: path.to_owned(), kind }
}

/// One client has watches of all kinds on one path.
pub(super) async fn watch_modes(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let [a, b, c] = ["a", "a/b", "a/b/c"].map(|name| s.path(name));
    for (mode, kind) in [(-1, 0), (2, 6)] {
        client.gets("an unknown mode", add(&a, mode), "MarshallingError").await?;
        for request in [Request::CheckWatches, Request::RemoveWatches] {
            client.gets("an unknown kind", request(of_kind(&a, kind)), "MarshallingError").await?;
        }
    }
    for request in [Request::GetData(watching(&a)), Request::GetChildren(watching(&a))] {
        client.gets("a missing znode", request, "NoNode").await?;
    }
    client.fires("reads that failed", create(&a), &[]).await?;
    let watches = [
        (watcher::DATA, Request::GetData(watching(&a))),
        (watcher::CHILDREN, Request::GetChildren(watching(&a))),
        (watcher::PERSISTENT, add(&a, PERSISTENT)),
        (watcher::PERSISTENT_RECURSIVE, add(&a, RECURSIVE)),
    ];
    for (kind, request) in watches.iter().chain(&watches).cloned() {
        client.ok("a watch", request).await?;
        client.gets("a watch", Request::CheckWatches(of_kind(&a, kind)), OK).await?;
    }
    client.fires("a new ACL", set_acl(&a, OPEN), &[]).await?;
    client.fires("a failed multi", multi([set(&a), create(&a)]), &[]).await?;
    client.fires("a write under four watches", set(&a), &["changed ./a"]).await?;
    client.gets("a watch that has fired", Request::CheckWatches(of_kind(&a, watcher::DATA)), NONE).await?;
    client.gets("a child watch", Request::RemoveWatches(of_kind(&a, watcher::CHILDREN)), OK).await?;
    client.fires("a child", create(&b), &["created ./a/b", "children ./a"]).await?;
    client
        .fires("a grandchild", multi([create(&c), set(&c)]), &["created ./a/b/c", "changed ./a/b/c"])
        .await?;
    client.fires("a longer name", create(&s.path("ab")), &[]).await?;
    let removal = Request::RemoveWatches(of_kind(&a, watcher::PERSISTENT));
    client.gets("a persistent watch", removal.clone(), OK).await?;
    client.gets("a removed watch", removal, NONE).await?;
    client.ok("the root", add("/", RECURSIVE)).await?;
    let events = ["deleted ./a/b/c", "deleted ./a/b"];
    client.fires("deletions under two recursive watches", multi([delete(&c), delete(&b)]), &events).await?;
    client.gets("all kinds", Request::RemoveWatches(of_kind(&a, watcher::ANY)), OK).await?;
    client.gets("all kinds", Request::CheckWatches(of_kind(&a, watcher::ANY)), NONE).await?;
    client.fires("a write under the root's watch", set(&a), &["changed ./a"]).await?;
    client.gets("the root", Request::RemoveWatches(of_kind("/", watcher::PERSISTENT_RECURSIVE)), OK).await?;
    client.ok("a child watch", Request::GetChildren2(watching(&a))).await?;
    client.fires("a write under a child watch", set(&a), &[]).await?;
    client.fires("a deletion under a child watch", delete(&a), &["deleted ./a"]).await?;
    client.ok("a missing znode", add(&a, PERSISTENT)).await?;
    let events = ["created ./a", "deleted ./a", "created ./a"];
    client.fires("a znode that returns", multi([create(&a), delete(&a), create(&a)]), &events).await
}

/// Watches end with their connection. Restored ones fire for what the client has missed, and stay for the rest.
pub(super) async fn restored_watches(s: &mut Script) -> Step {
    let mut first = s.begin().await?;
    let [changed, gone, last, new, absent, parent] =
        ["changed", "gone", "last", "新", "absent", "parent"].map(|name| s.path(name));
    let below = |path: &str| create(&format!("{path}/x"));
    first.ok("a watch", add(&s.root, RECURSIVE)).await?;
    first.ok("znodes", multi([create(&changed), create(&gone), create(&last), create(&parent)])).await?;
    let relative_zxid = first.zxid;
    let mut next = s.connect(Some(first.node()), first.resumption()).await?;
    let changes = multi([set(&changed), delete(&gone), create(&new), below(&parent)]);
    next.fires("writes on a new connection", changes, &[]).await?;
    let restore = SetWatches2Request {
        relative_zxid,
        data: vec![changed.clone(), last.clone(), parent.clone()],
        exist: vec![new.clone(), absent.clone()],
        child: vec![parent.clone(), last.clone(), gone],
        persistent: vec![changed.clone()],
        recursive: vec![new.clone()],
    };
    let missed = ["changed ./changed", "created ./新", "children ./parent", "deleted ./gone"];
    next.fires("setWatches", Request::SetWatches2(restore), &missed).await?;
    let changes =
        multi([set(&last), set(&parent), create(&absent), below(&last), set(&changed), below(&new)]);
    let events = [
        "changed ./last",
        "changed ./parent",
        "created ./absent",
        "children ./last",
        "changed ./changed",
        "created ./新/x",
    ];
    next.fires("writes under restored watches", changes, &events).await?;
    next.fires(
        "writes under spent watches",
        multi([set(&last), set(&absent), set(&changed)]),
        &["changed ./changed"],
    )
    .await
}

/// A client hears only of the znodes that it may read.
pub(super) async fn guarded_watches(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let [hidden, below] = ["hidden", "hidden/x"].map(|name| s.path(name));
    let acl = "world:anyone:wcd,digest:alice:r";
    client.ok("a watch", add(&s.root, RECURSIVE)).await?;
    client.ok("a watch", add(&hidden, PERSISTENT)).await?;
    client.fires("a hidden znode", create_guarded(&hidden, acl), &[]).await?;
    client.fires("a hidden write", set(&hidden), &[]).await?;
    client.fires("an open child of a hidden znode", create(&below), &["created ./hidden/x"]).await?;
    client
        .fires("a hidden deletion", multi([delete(&below), delete(&hidden)]), &["deleted ./hidden/x"])
        .await?;
    for request in [create_guarded(&hidden, acl), delete(&hidden)] {
        client.ok("a watch", Request::GetChildren(watching(&s.root))).await?;
        client.fires("a hidden child of an open znode", request, &["children ."]).await?;
    }
    client.log_in("alice").await?;
    client.fires("a znode that a user may read", create_guarded(&hidden, acl), &["created ./hidden"]).await
}

/// Three clients of one server watch one path, and only the second may always read it.
pub(super) async fn shared_watches(s: &mut Script) -> Step {
    let mut first = s.begin().await?;
    let (mut user, mut last) = (s.open(Some(first.node())).await?, s.open(Some(first.node())).await?);
    let ([a, b], barrier) = (["a", "a/b"].map(|name| s.path(name)), set(&s.root));
    let hidden = "world:anyone:wcda,digest:alice:r";
    let reads = [Request::Exists, Request::GetData, Request::GetChildren, Request::GetChildren2]
        .map(|read| read(watching(&a)));
    user.log_in("alice").await?;
    user.ok("a hidden znode", create_guarded(&a, hidden)).await?;
    for read in reads.clone() {
        first.gets("a hidden znode", read, "NoAuth").await?;
    }
    user.ok("an open ACL", set_acl(&a, OPEN)).await?;
    let changes = multi([set(&a), create(&b), delete(&b)]);
    first.fires("reads that were denied", changes.clone(), &[]).await?;

    for client in [&mut first, &mut user, &mut last] {
        for read in reads.clone() {
            client.ok("a watch", read).await?;
        }
    }
    user.ok("a new ACL", set_acl(&a, hidden)).await?;
    first.fires("writes that are hidden by now", changes, &[]).await?;
    user.fires("writes that are hidden from others", set_acl(&a, OPEN), &["changed ./a", "children ./a"])
        .await?;
    last.fires("writes that another client may see", barrier.clone(), &[]).await?;

    last.ok("an ephemeral znode", create_as(&b, CreateMode::Ephemeral)).await?;
    for client in [&mut first, &mut user, &mut last] {
        for request in [add(&a, RECURSIVE), add(&a, RECURSIVE), add(&a, PERSISTENT)] {
            client.ok("a watch", request).await?;
        }
    }
    let removal = Request::RemoveWatches(of_kind(&a, watcher::PERSISTENT_RECURSIVE));
    first.gets("a watch that was set twice", removal.clone(), OK).await?;
    first.gets("a watch that only others have", removal, NONE).await?;
    last.ok("a session", Request::CloseSession(())).await?;
    first.fires("a close under a persistent watch", barrier.clone(), &["children ./a"]).await?;
    user.fires("a close under both watches", barrier, &["deleted ./a/b", "children ./a"]).await?;
    user.fires("the end of the others' watches", create(&b), &["created ./a/b", "children ./a"]).await
}
