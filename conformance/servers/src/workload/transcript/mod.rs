//! The last messages of an attempt at a script, or of played peers, for the report of a failure.

mod fields;

use std::any::Any;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use highwater_conformance_history::Message;
use highwater_conformance_history::operation::{Node, Time};

use super::recorder::lock;
use fields::Fields;
pub(super) use fields::{Json, error_name, raw};

const MESSAGES_MAX: usize = 12;

/// The text for the end of a connection.
pub(super) const CLOSES: &str = "closes the connection";

/// What a message carries. It is formatted only after a failure.
pub(super) trait Body: Any + Debug + Send {
    fn equals(&self, other: &dyn Body) -> bool;
}

impl<T: Any + Debug + Send + PartialEq> Body for T {
    fn equals(&self, other: &dyn Body) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }
}

#[derive(Debug)]
struct Entry {
    time: Instant,
    client: Arc<str>,
    node: Node,
    is_to_node: bool,
    text: String,
    body: Option<Box<dyn Body>>,
    /// How often its exchange took place in a row.
    times: usize,
}

impl Entry {
    fn repeats(&self, other: &Self) -> bool {
        (&self.client, self.node, self.is_to_node, &self.text)
            == (&other.client, other.node, other.is_to_node, &other.text)
            && match (self.body.as_deref(), other.body.as_deref()) {
                (Some(own), Some(other)) => own.equals(other),
                (own, other) => own.is_none() && other.is_none(),
            }
    }

    fn message(&self, time: Time) -> Message {
        let (client, node) = (&*self.client, &*format!("n{}", self.node));
        let (from, to) = if self.is_to_node { (client, node) } else { (node, client) };
        let Fields { text: fields, errors } =
            self.body.as_deref().map(|it| Fields::of(it)).unwrap_or_default();
        let errors = if errors.is_empty() { String::new() } else { format!(" ({})", errors.join(", ")) };
        let times = if self.times == 1 { String::new() } else { format!(" ({} times)", self.times) };
        let mut message = Message::new(time, from, to, &format!("{}{errors}{times}", self.text));
        message.fields = fields;
        message
    }
}

#[derive(Debug, Default)]
struct Kept {
    entries: VecDeque<Entry>,
    clients: usize,
    is_closed: bool,
}

impl Kept {
    /// Only the last round of a poll is kept, so that what came before the poll stays in view.
    fn add(&mut self, entry: Entry) {
        self.entries.push_back(entry);
        if let [.., first, second, third, fourth] = self.entries.make_contiguous()
            && first.times == second.times
            && third.times == 1
            && third.repeats(first)
            && fourth.repeats(second)
        {
            (third.times, fourth.times) = (first.times + 1, first.times + 1);
            let end = self.entries.len() - 2;
            self.entries.drain(end - 2..end);
        }
        // One more is kept, since the next message may complete a repetition.
        if self.entries.len() > MESSAGES_MAX + 1 {
            self.entries.pop_front();
        }
    }
}

/// Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Transcript(Arc<Mutex<Kept>>);

/// One of a script's clients or a played peer, as it writes to the transcript.
#[derive(Debug, Clone)]
pub(super) struct TranscriptWriter {
    transcript: Transcript,
    client: Arc<str>,
}

impl Transcript {
    /// For the next client of a script.
    pub(super) fn writer(&self) -> TranscriptWriter {
        let mut kept = lock(&self.0);
        kept.clients += 1;
        self.writer_named(&format!("script-{}", kept.clients))
    }

    /// For the suite in place of this node.
    pub(super) fn writer_for(&self, played: Node) -> TranscriptWriter {
        self.writer_named(&format!("played-n{played}"))
    }

    pub(super) fn writer_named(&self, client: &str) -> TranscriptWriter {
        TranscriptWriter { transcript: self.clone(), client: client.into() }
    }

    /// Moves its messages to a new one.
    pub(super) fn take(&self) -> Self {
        let entries = std::mem::take(&mut lock(&self.0).entries);
        Self(Arc::new(Mutex::new(Kept { entries, ..Kept::default() })))
    }

    /// Takes no more messages.
    pub(super) fn close(&self) {
        lock(&self.0).is_closed = true;
    }

    /// Like [`Self::close`], and forgets those that it has.
    pub(super) fn discard(&self) {
        *lock(&self.0) = Kept { is_closed: true, ..Kept::default() };
    }

    pub(super) fn messages(&self, time_of: impl Fn(Instant) -> Time) -> Vec<Message> {
        let entries = &lock(&self.0).entries;
        let last = entries.iter().skip(entries.len().saturating_sub(MESSAGES_MAX));
        last.map(|entry| entry.message(time_of(entry.time))).collect()
    }
}

impl TranscriptWriter {
    pub(super) fn sent(&self, node: Node, text: String, body: Option<Box<dyn Body>>) {
        self.add(node, true, text, body);
    }

    pub(super) fn received(&self, node: Node, text: String, body: Option<Box<dyn Body>>) {
        self.add(node, false, text, body);
    }

    fn add(&self, node: Node, is_to_node: bool, text: String, body: Option<Box<dyn Body>>) {
        let mut kept = lock(&self.transcript.0);
        if !kept.is_closed {
            let (time, client) = (highwater_net::event_time(), Arc::clone(&self.client));
            kept.add(Entry { time, client, node, is_to_node, text, body, times: 1 });
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::workload) fn lines(transcript: &Transcript) -> Vec<String> {
        transcript.messages(|_| 0).iter().map(Message::to_string).collect()
    }

    #[test]
    fn last_messages_before_the_end_are_kept() {
        let transcript = Transcript::default();
        let (first, second) = (transcript.writer(), transcript.writer());
        (0..20).for_each(|number| first.sent(3, format!("request {number}"), None));
        second.received(2, "response".to_owned(), None);
        transcript.close();
        first.sent(3, "cleanup".to_owned(), None);
        let lines = lines(&transcript);
        assert_eq!(lines.len(), MESSAGES_MAX);
        assert_eq!(lines[MESSAGES_MAX - 2..], ["script-1 → n3: request 19", "n2 → script-2: response"]);
    }

    #[test]
    fn writers_go_on_after_the_messages_were_taken() {
        let transcript = Transcript::default();
        let writer = transcript.writer_named("peer");
        writer.sent(1, "first".to_owned(), None);
        let taken = transcript.take();
        writer.sent(1, "second".to_owned(), None);
        assert_eq!([lines(&taken), lines(&transcript)], [["peer → n1: first"], ["peer → n1: second"]]);
    }

    #[test]
    fn poll_is_listed_once_for_each_response_in_a_row() {
        let transcript = Transcript::default();
        let writer = transcript.writer_for(2);
        writer.sent(1, "write".to_owned(), None);
        for response in [[1; 30], [2; 30]].concat().into_iter().chain([3]) {
            writer.sent(1, "read".to_owned(), None);
            writer.received(1, "value".to_owned(), raw(&[response]));
        }
        let expected = [
            "played-n2 → n1: write",
            "played-n2 → n1: read (30 times)",
            "n1 → played-n2: value (30 times) length=1 hex=\"01\"",
            "played-n2 → n1: read (30 times)",
            "n1 → played-n2: value (30 times) length=1 hex=\"02\"",
            "played-n2 → n1: read",
            "n1 → played-n2: value length=1 hex=\"03\"",
        ];
        assert_eq!(lines(&transcript), expected);
    }
}
