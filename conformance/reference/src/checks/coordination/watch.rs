//! Watches.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::targets::ensemble::tree::{Tree, split};
use highwater_conformance_suite::{checks, ensure};
use highwater_jute::connect::event::{NODE_CHILDREN_CHANGED, NODE_CREATED, NODE_DATA_CHANGED, NODE_DELETED};

/// A watch that a read has set, as seen on a connection.
pub(crate) struct Watch {
    pub(crate) path: String,
    /// The event that it waits for. A deletion fires it too.
    pub(crate) event: i32,
    /// The zxid of the read.
    pub(crate) since: i64,
}

impl Watch {
    fn is_due(&self, tree: &Tree) -> bool {
        match (self.event, tree.get(&self.path)) {
            (NODE_CREATED, entry) => entry.is_some(),
            (_, None) => true,
            (NODE_DATA_CHANGED, Some(entry)) => entry.mzxid > self.since,
            (_, Some(entry)) => entry.pzxid > self.since,
        }
    }

    /// Whether an event is the one that it waits for.
    pub(crate) fn ends_with(&self, kind: i32, path: &str, tree: &Tree) -> bool {
        match self.event {
            _ if self.path != path => false,
            // The znode may be gone again by the end of the step.
            NODE_CREATED => kind == NODE_CREATED,
            awaited => [awaited, NODE_DELETED].contains(&kind) && self.is_due(tree),
        }
    }
}

/// A server has sent a client an event.
pub(crate) struct SentEvent<'a> {
    pub(crate) kind: i32,
    pub(crate) path: &'a str,
    /// The connection's watches before the event, and the server's tree at the end of the step.
    pub(crate) watches: &'a [Watch],
    pub(crate) tree: &'a Tree,
}

fn event_has_a_watch(&SentEvent { kind, path, watches, tree }: &SentEvent<'_>) -> Outcome {
    ensure!(
        watches.iter().any(|watch| watch.ends_with(kind, path, tree)),
        "none, since no such watch should fire",
        "an event of type {kind} for {path}"
    );
    Ok(())
}

/// The watches of a connection that have not fired, when its client can read a tree.
pub(crate) struct PendingWatches<'a> {
    pub(crate) watches: &'a [Watch],
    pub(crate) tree: &'a Tree,
}

fn event_comes_first(&PendingWatches { watches, tree }: &PendingWatches<'_>) -> Outcome {
    for watch in watches {
        ensure!(
            !watch.is_due(tree),
            "an event first",
            "a change to {} visible to a client that watches it",
            watch.path
        );
    }
    Ok(())
}

/// The zxid in a response.
pub(crate) struct ResponseZxid {
    pub(crate) zxid: u64,
    /// The last zxid that the client has seen, and the last that the server has applied.
    pub(crate) seen: u64,
    pub(crate) applied: u64,
}

fn reads_never_go_back(&ResponseZxid { zxid, seen, applied }: &ResponseZxid) -> Outcome {
    ensure!(
        seen <= zxid && zxid <= applied,
        "one from {seen:#x}, which the client has seen, to {applied:#x}, which is applied",
        "a response as of {zxid:#x}"
    );
    Ok(())
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum WatchKind {
    Data,
    Children,
    Persistent,
    Recursive,
}

impl WatchKind {
    /// Whether a watch on `watched` fires on an event.
    pub(crate) fn fires(self, watched: &str, event: i32, path: &str) -> bool {
        match self {
            Self::Data => path == watched && event != NODE_CHILDREN_CHANGED,
            Self::Children => path == watched && matches!(event, NODE_CHILDREN_CHANGED | NODE_DELETED),
            Self::Persistent => path == watched,
            Self::Recursive => path.starts_with(watched) && event != NODE_CHILDREN_CHANGED,
        }
    }
}

/// The events of a write: its own, and any on the parent.
pub(crate) fn events_of(event: i32, path: &str) -> Vec<(i32, &str)> {
    let mut events = vec![(event, path)];
    events.extend((event != NODE_DATA_CHANGED).then(|| (NODE_CHILDREN_CHANGED, split(path).0)));
    events
}

/// A database has applied one write.
pub(crate) struct WriteEvents<'a> {
    /// The write's own event and path.
    pub(crate) event: i32,
    pub(crate) path: &'a str,
    /// A connection's watches before the write, and the events that it got, sorted.
    pub(crate) watches: &'a [(WatchKind, &'a str)],
    pub(crate) sent: &'a [(i32, String)],
}

fn each_watched_event_is_sent_once(&WriteEvents { event, path, watches, sent }: &WriteEvents<'_>) -> Outcome {
    let mut due = events_of(event, path);
    due.retain(|(event, path)| watches.iter().any(|(kind, watched)| kind.fires(watched, *event, path)));
    ensure!(
        sent.iter().map(|(event, path)| (*event, path.as_str())).eq(due.iter().copied()),
        "exactly the watched events, each once",
        "{} events for a write to {path}, where {} are due",
        sent.len(),
        due.len()
    );
    Ok(())
}

checks! {
    SentEvent<'_>: ["coordination/watch/1" => event_has_a_watch];
    WriteEvents<'_>: ["coordination/watch/1" => each_watched_event_is_sent_once];
    PendingWatches<'_>: ["coordination/watch/2" => event_comes_first];
    ResponseZxid: ["coordination/watch/2" => reads_never_go_back];
}
