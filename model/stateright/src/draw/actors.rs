//! The lanes and messages of an `ActorModel`.

use highwater_story::{Event, Lane, LaneKind, LaneView, Mark};

use super::debug::{Compound, entry, items};
use super::view;

/// Sender, receiver and text.
type Message<'a> = (usize, usize, &'a str);

/// The parts of an `ActorModelState`.
pub(super) struct System<'a> {
    actors: Vec<&'a str>,
    timers: Vec<&'a str>,
    crashed: Vec<&'a str>,
    storages: Vec<&'a str>,
    history: Option<&'a str>,
    in_flight: Vec<Message<'a>>,
    /// Whether a delivered message stays in flight.
    duplicates: bool,
}

impl<'a> System<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let state = Compound::parse(text).filter(|state| state.name == "ActorModelState")?;
        let network = Compound::parse(state.field("network")?)?;
        let mut in_flight = Vec::new();
        for item in items(network.items.first()?) {
            match (network.name, entry(item)) {
                ("Ordered", Some((channel, queue))) => {
                    let [from, to] = items(channel)[..] else { return None };
                    let (from, to) = (lane(from)?, lane(to)?);
                    in_flight.extend(items(queue).into_iter().map(|text| (from, to, text)));
                }
                (_, Some((envelope, count))) => {
                    in_flight.extend(std::iter::repeat_n(message(envelope)?, count.parse().ok()?));
                }
                (_, None) => in_flight.push(message(item)?),
            }
        }
        Some(Self {
            actors: items(state.field("actor_states")?),
            timers: items(state.field("timers_set")?),
            crashed: items(state.field("crashed")?),
            storages: items(state.field("storages")?),
            history: state.field("history").filter(|history| *history != "()"),
            in_flight,
            duplicates: network.name == "UnorderedDuplicating",
        })
    }

    pub(super) fn lanes(&self) -> Vec<Lane> {
        let actors =
            (0..self.actors.len()).map(|actor| Lane { name: format!("Id({actor})"), kind: LaneKind::Node });
        actors
            .chain(self.history.map(|_| Lane { name: "history".to_owned(), kind: LaneKind::Service }))
            .collect()
    }

    pub(super) fn views(&self) -> Vec<LaneView> {
        let actor = |(actor, state): (usize, &&str)| {
            let mut view = view(state);
            view.up = self.crashed.get(actor) != Some(&"true");
            let timers = self.timers.get(actor).and_then(|timers| items(timers).pop());
            view.fields
                .extend(timers.filter(|set| *set != "{}").map(|set| ("timers".to_owned(), set.to_owned())));
            let storage = self.storages.get(actor).and_then(|storage| items(storage).pop());
            view.fields.extend(storage.map(|saved| ("storage".to_owned(), saved.to_owned())));
            view
        };
        self.actors.iter().enumerate().map(actor).chain(self.history.map(view)).collect()
    }

    pub(super) fn sent_on_start(&self) -> Vec<Event> {
        self.in_flight.iter().map(send).collect()
    }
}

/// The events of an action. A message counts as sent if it is in flight afterwards and was not before.
pub(super) fn events(before: &System<'_>, action: &str, after: &System<'_>) -> Vec<Event> {
    let mut earlier = before.in_flight.clone();
    let mut remove = |message: &Message<'_>| {
        let position = earlier.iter().position(|other| other == message);
        position.map(|position| earlier.remove(position)).is_some()
    };
    let note = |actor: Option<&str>, mark, text| Some(Event::Note { lane: lane(actor?)?, mark, text });
    let cause = Compound::parse(action).and_then(|parts| {
        let first = parts.items.first().copied();
        match parts.name {
            "Deliver" => message(action).map(|delivered @ (from, to, text)| {
                if !before.duplicates {
                    remove(&delivered);
                }
                Event::Receive { from, to, text: text.to_owned() }
            }),
            "Drop" => message(first?).map(|(from, to, text)| Event::Lose { from, to, text: text.to_owned() }),
            "Timeout" => note(first, Mark::Timeout, format!("times out: {}", parts.items.get(1)?)),
            "Crash" => note(first, Mark::Crash, "crashes".to_owned()),
            "Recover" => note(first, Mark::Restart, "recovers".to_owned()),
            _ => {
                let text = format!("chooses {} for {}", parts.field("random")?, parts.field("key")?);
                note(parts.field("actor"), Mark::Plain, text)
            }
        }
    });
    let cause = cause.unwrap_or_else(|| Event::Note { lane: 0, mark: Mark::Plain, text: action.to_owned() });
    std::iter::once(cause)
        .chain(after.in_flight.iter().filter(|message| !remove(message)).map(send))
        .collect()
}

fn send(&(from, to, text): &Message<'_>) -> Event {
    Event::Send { from, to, text: text.to_owned() }
}

/// Parses a message from any value with the fields `src`, `dst` and `msg`.
fn message(text: &str) -> Option<Message<'_>> {
    let envelope = Compound::parse(text)?;
    Some((lane(envelope.field("src")?)?, lane(envelope.field("dst")?)?, envelope.field("msg")?))
}

/// Parses a lane from an id such as `Id(3)`.
fn lane(id: &str) -> Option<usize> {
    id.strip_prefix("Id(")?.strip_suffix(')')?.parse().ok()
}
