//! Scripts about the order, number and zxids of watch events.

use highwater_jute::Request;
use highwater_jute::request::SetWatchesRequest;

use super::client::{Client, Script, create, delete, exists, multi, set, watching};
use super::watches::{PERSISTENT, RECURSIVE, add};
use crate::workload::scripts::{Step, same};

impl Client {
    /// Just these events must have come before the last response, in this order.
    fn has_events(&mut self, step: &str, zxid: i64, expected: &[&str]) -> Step {
        let expected = expected.iter().map(|it| ((*it).to_owned(), zxid)).collect();
        same(&format!("the events of {step}, and their zxids"), self.take_events(), expected)
    }
}

/// Each client hears of each change once and in order, however many of its watches cover it.
pub(super) async fn ordered_events(s: &mut Script) -> Step {
    s.begin().await?;
    let [a, b] = ["a", "a/b"].map(|name| s.path(name));
    for is_leader in [true, false] {
        let node = s.server(is_leader).await;
        let mut clients = [s.open(node).await?, s.open(node).await?];
        for client in &mut clients {
            for request in [add(&s.root, RECURSIVE), add(&a, RECURSIVE), add(&a, PERSISTENT)] {
                client.ok("a watch", request).await?;
            }
        }
        let [writer, other] = &mut clients;
        let changes: [(_, _, &[_]); 4] = [
            ("a creation", create(&a), &["created ./a"]),
            ("a new child", create(&b), &["created ./a/b", "children ./a"]),
            (
                "writes",
                multi([set(&b), set(&b), set(&a)]),
                &["changed ./a/b", "changed ./a/b", "changed ./a"],
            ),
            ("deletions", multi([delete(&b), delete(&a)]), &["deleted ./a/b", "children ./a", "deleted ./a"]),
        ];
        for (step, request, events) in changes {
            writer.ok(step, request).await?;
            writer.has_events(step, writer.zxid, events)?;
            other.ok("a barrier", exists(&s.root)).await?;
            other.has_events(step, writer.zxid, events)?;
        }
    }
    Ok(())
}

/// A request that waits behind a write sets its watch when its turn comes. A missed change has no zxid.
pub(super) async fn pipelined_watches(s: &mut Script) -> Step {
    let (relative_zxid, path) = (s.begin().await?.zxid, s.path("a"));
    let restore = SetWatchesRequest { relative_zxid, data: vec![path.clone()], exist: vec![], child: vec![] };
    let steps: [(_, _, &[_]); 8] = [
        ("a write before any watch", create(&path), &[]),
        ("a read", Request::GetData(watching(&path)), &[]),
        ("two writes under one watch", multi([set(&path), set(&path)]), &["changed ./a"]),
        ("a write under a spent watch", set(&path), &[]),
        ("a restored watch", Request::SetWatches(restore), &["changed ./a"]),
        ("a write before addWatch", set(&path), &[]),
        ("addWatch", add(&path, PERSISTENT), &[]),
        ("a write behind addWatch", delete(&path), &["deleted ./a"]),
    ];
    for is_leader in [true, false] {
        let node = s.server(is_leader).await;
        let mut client = s.open(node).await?;
        client.post(steps.iter().map(|(_, request, _)| request.clone()).collect()).await?;
        for (step, request, events) in &steps {
            same(&format!("the error of {step}"), client.next_response().await?.err(), None)?;
            let zxid = if matches!(request, Request::SetWatches(_)) { -1 } else { client.zxid };
            client.has_events(step, zxid, events)?;
        }
    }
    Ok(())
}
