//! Matches deliveries to sends.
//!
//! A [`Story`] identifies a message only by its sender, receiver and text. A later delivery or loss that
//! matches these is the same message; if several are in flight, it is the oldest. A delivery after all have
//! ended is a duplicate of the newest. A message that was never sent was in flight at the start.

use std::collections::{HashMap, VecDeque};

use super::{Event, Story};

/// One message: its send, and each delivery or loss.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message<'a> {
    /// The sending lane.
    pub from: usize,
    /// The receiving lane.
    pub to: usize,
    /// The message's text.
    pub text: &'a str,
    /// When it was sent; `None` if it was in flight at the start.
    pub sent: Option<Moment>,
    /// When it arrived or was lost, in order. Empty if it was never delivered.
    pub ends: Vec<End>,
}

/// The position of an event in a story.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Moment {
    /// The step, numbered from 1.
    pub step: usize,
    /// The index of the event in the step.
    pub event: usize,
}

/// A delivery or loss of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct End {
    /// When it happened.
    pub at: Moment,
    /// What happened.
    pub fate: MessageOutcome,
}

/// How a message ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageOutcome {
    /// It arrived.
    Received,
    /// It arrived again, as a duplicate.
    Again,
    /// It was lost.
    Lost,
}

/// The messages of a story, and the mapping from events to messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageIndex<'a> {
    /// The messages, in order of first appearance.
    pub messages: Vec<Message<'a>>,
    by_moment: HashMap<Moment, (usize, Option<usize>)>,
}

impl<'a> MessageIndex<'a> {
    /// Matches the story's deliveries and losses to its sends.
    pub fn of(story: &'a Story) -> Self {
        let mut message_index = Self { messages: Vec::new(), by_moment: HashMap::new() };
        let mut routes: HashMap<(usize, usize, &str), Route> = HashMap::new();
        for (index, step) in story.steps.iter().enumerate() {
            for (event, what) in step.events.iter().enumerate() {
                let at = Moment { step: index + 1, event };
                let (from, to, text) = match what {
                    Event::Send { from, to, text }
                    | Event::Receive { from, to, text }
                    | Event::Lose { from, to, text } => (*from, *to, text.as_str()),
                    Event::Note { .. } => continue,
                };
                let route = routes.entry((from, to, text)).or_default();
                let next = message_index.messages.len();
                let lost = matches!(what, Event::Lose { .. });
                if matches!(what, Event::Send { .. }) {
                    message_index.messages.push(Message { from, to, text, sent: Some(at), ends: Vec::new() });
                    message_index.by_moment.insert(at, (next, None));
                    route.under_way.push_back(next);
                    continue;
                }
                let (message, outcome) = match (route.under_way.pop_front(), route.arrived) {
                    (Some(message), _) if lost => (message, MessageOutcome::Lost),
                    (Some(message), _) => (message, MessageOutcome::Received),
                    (None, Some(message)) if lost => {
                        route.arrived = None;
                        (message, MessageOutcome::Lost)
                    }
                    (None, Some(message)) => (message, MessageOutcome::Again),
                    (None, None) => {
                        message_index.messages.push(Message { from, to, text, sent: None, ends: Vec::new() });
                        (next, if lost { MessageOutcome::Lost } else { MessageOutcome::Received })
                    }
                };
                if !lost {
                    route.arrived = Some(message);
                }
                let ends = &mut message_index.messages[message].ends;
                message_index.by_moment.insert(at, (message, Some(ends.len())));
                ends.push(End { at, fate: outcome });
            }
        }
        message_index
    }

    /// Returns an event's message, and the delivery or loss that the event represents (`None` for the send).
    pub fn at(&self, moment: Moment) -> Option<(&Message<'a>, Option<End>)> {
        let (message, end) = self.by_moment.get(&moment)?;
        let message = &self.messages[*message];
        Some((message, end.map(|end| message.ends[end])))
    }

    /// Returns the index of an event's message in [`MessageIndex::messages`], and the event's index in that message's
    /// `ends`.
    pub fn index(&self, moment: Moment) -> Option<(usize, Option<usize>)> {
        self.by_moment.get(&moment).copied()
    }

    /// The outcome of the message sent at `moment`, if the very next event ends it.
    pub fn ends_at_once(&self, moment: Moment) -> Option<MessageOutcome> {
        let (message, None) = self.at(moment)? else { return None };
        let next = Moment { event: moment.event + 1, ..moment };
        message.ends.first().filter(|end| end.at == next).map(|end| end.fate)
    }

    /// Whether an event ends a message that the previous event sent.
    pub fn ended_at_once(&self, moment: Moment) -> bool {
        let before = moment.event.checked_sub(1).map(|event| Moment { event, ..moment });
        before.is_some_and(|before| {
            let sent = |index: usize| self.messages[index].sent == Some(before);
            self.ends_at_once(before).is_some() && self.index(moment).is_some_and(|(index, _)| sent(index))
        })
    }

    /// Whether an event is the arrival of a duplicate.
    pub fn is_again(&self, moment: Moment) -> bool {
        self.at(moment).and_then(|(_, end)| end).is_some_and(|end| end.fate == MessageOutcome::Again)
    }
}

/// The messages with a given sender, receiver and text.
#[derive(Default)]
struct Route {
    /// Messages in flight, oldest first.
    under_way: VecDeque<usize>,
    /// The message that a duplicate delivery would repeat.
    arrived: Option<usize>,
}

// The former names.
#[doc(hidden)]
pub use {MessageIndex as Post, MessageOutcome as Fate};
