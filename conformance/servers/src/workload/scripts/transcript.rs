//! The last requests and responses of an attempt at a script, for the report of its failure.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use highwater_conformance_history::Message;
use highwater_conformance_history::operation::{Node, Time};

use super::fields::Fields;
use crate::workload::recorder::lock;

const MESSAGES_MAX: usize = 12;

/// A request or response. It is formatted only if the script fails.
pub(in crate::workload) type Body = Box<dyn Debug + Send>;

#[derive(Debug)]
struct Entry {
    time: Instant,
    client: usize,
    node: Node,
    is_request: bool,
    text: String,
    body: Option<Body>,
}

#[derive(Debug, Default)]
struct Kept {
    entries: VecDeque<Entry>,
    clients: usize,
    is_closed: bool,
}

/// Clones share it.
#[derive(Debug, Clone, Default)]
pub(in crate::workload) struct Transcript(Arc<Mutex<Kept>>);

/// One of a script's clients, as it writes to the transcript.
#[derive(Debug, Clone)]
pub(in crate::workload) struct TranscriptWriter {
    transcript: Transcript,
    client: usize,
}

impl Transcript {
    pub(in crate::workload) fn writer(&self) -> TranscriptWriter {
        let mut kept = lock(&self.0);
        kept.clients += 1;
        TranscriptWriter { transcript: self.clone(), client: kept.clients }
    }

    /// Takes no more messages.
    pub(super) fn close(&self) {
        lock(&self.0).is_closed = true;
    }

    /// Like [`Self::close`], and forgets those that it has.
    pub(in crate::workload) fn discard(&self) {
        *lock(&self.0) = Kept { is_closed: true, ..Kept::default() };
    }

    pub(in crate::workload) fn messages(&self, time_of: impl Fn(Instant) -> Time) -> Vec<Message> {
        let message = |Entry { time, client, node, is_request, text, body }: &Entry| {
            let (client, node) = (format!("script-{client}"), format!("n{node}"));
            let (from, to) = if *is_request { (client, node) } else { (node, client) };
            let Fields { text: fields, errors } =
                body.as_deref().map(|it| Fields::of(it)).unwrap_or_default();
            let text =
                if errors.is_empty() { text.clone() } else { format!("{text} ({})", errors.join(", ")) };
            let mut message = Message::new(time_of(*time), &from, &to, &text);
            message.fields = fields;
            message
        };
        lock(&self.0).entries.iter().map(message).collect()
    }
}

impl TranscriptWriter {
    pub(in crate::workload) fn sent(&self, node: Node, text: String, body: Option<Body>) {
        self.add(node, true, text, body);
    }

    pub(in crate::workload) fn received(&self, node: Node, text: String, body: Option<Body>) {
        self.add(node, false, text, body);
    }

    fn add(&self, node: Node, is_request: bool, text: String, body: Option<Body>) {
        let mut kept = lock(&self.transcript.0);
        if kept.is_closed {
            return;
        }
        if kept.entries.len() == MESSAGES_MAX {
            kept.entries.pop_front();
        }
        let (time, client) = (highwater_net::event_time(), self.client);
        kept.entries.push_back(Entry { time, client, node, is_request, text, body });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_messages_before_the_end_are_kept() {
        let transcript = Transcript::default();
        let (first, second) = (transcript.writer(), transcript.writer());
        (0..20).for_each(|number| first.sent(3, format!("request {number}"), None));
        second.received(2, "response".to_owned(), None);
        transcript.close();
        first.sent(3, "cleanup".to_owned(), None);
        let lines = Vec::from_iter(transcript.messages(|_| 0).iter().map(Message::to_string));
        assert_eq!(lines.len(), MESSAGES_MAX);
        assert_eq!(lines[MESSAGES_MAX - 2..], ["script-1 → n3: request 19", "n2 → script-2: response"]);
    }
}
