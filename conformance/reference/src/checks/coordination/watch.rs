//! Watches.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::targets::ensemble::tree::split;
use highwater_conformance_suite::{checks, ensure};
use highwater_jute::connect::event::{NODE_CHILDREN_CHANGED, NODE_DATA_CHANGED, NODE_DELETED};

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
    WriteEvents<'_>: ["coordination/watch/1" => each_watched_event_is_sent_once];
}
