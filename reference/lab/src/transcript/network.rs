//! Messages that a transcript can select, and the verbs for the network and the clock.

use std::fmt::Display;
use std::time::Duration;

use super::{Args, Name, Outcome};
use crate::Driver;

/// A message in flight.
#[derive(Debug, Clone, Hash)]
pub struct Envelope<Id, B> {
    /// The sender.
    pub from: Id,
    /// The receiver.
    pub to: Id,
    /// The content.
    pub body: B,
}

/// The content of a message. `Display` prints it in transcripts.
pub trait Body: Display {
    /// The capitalised name by which commands select it.
    fn kind(&self) -> &'static str;
}

impl<Id: Display, B: Display> Envelope<Id, B> {
    /// A line such as `n1 -> n2 Vote epoch=1`. The arrow is `->` for a delivered message, `-x` for a lost one and `..` for one in flight.
    pub fn show(&self, arrow: &str) -> String {
        format!("{} {arrow} {} {}", self.from, self.to, self.body)
    }
}

/// Runs a verb that all worlds with a network share. Any other verb is an error.
///
/// | command | effect |
/// |---|---|
/// | `deliver FROM TO KIND` | delivers the matching messages in order. Each part is optional, and `_` matches any process |
/// | `settle` | delivers messages until none is ready |
/// | `run MS` | lets time pass; timers fire, and messages arrive at once |
/// | `isolate ID`, `heal ID` | cuts a process off from all others; reconnects it |
/// | `network` | prints the messages in flight |
pub fn network_verb<D, Id: Name, B: Body>(driver: &mut D, verb: &str, args: &mut Args<'_>) -> Outcome
where
    D: Driver<Id = Id, Event = Envelope<Id, B>>,
{
    match verb {
        "deliver" => for_each_selected(driver, args, false, D::deliver)?,
        "settle" => driver.deliver_all(),
        "run" => driver.pass(Duration::from_millis(args.pos("milliseconds")?)),
        "isolate" => _ = driver.lab().isolated.insert(args.id()?),
        "heal" => _ = driver.lab().isolated.remove(&args.id()?),
        "network" => {
            let lab = driver.lab();
            lab.queue.iter().for_each(|envelope| lab.story.tell(|| envelope.show("..")));
        }
        _ => return Err(format!("unknown command {verb}").into()),
    }
    Ok(())
}

/// Calls `act` with the queue index of each ready message that matches `FROM TO KIND`. `stays` says whether `act` leaves the message in the queue.
/// It is an error if none matches.
pub fn for_each_selected<D, Id: Name, B: Body>(
    driver: &mut D,
    args: &mut Args<'_>,
    stays: bool,
    act: impl Fn(&mut D, usize),
) -> Outcome
where
    D: Driver<Id = Id, Event = Envelope<Id, B>>,
{
    let (kinds, ends): (Vec<&str>, Vec<&str>) =
        args.rest().into_iter().partition(|arg| arg.starts_with(char::is_uppercase));
    let end = |place: usize| ends.get(place).filter(|end| **end != "_").map(|end| Id::parse(end)).transpose();
    let (from, to) = (end(0)?, end(1)?);
    let (mut index, mut any) = (0, false);
    // Messages that `act` causes are queued behind those that were in flight, and are not visited.
    for _ in 0..driver.lab().queue.len() {
        let Some(envelope) = driver.lab().queue.iter().nth(index) else { break };
        let is_selected = from.is_none_or(|from| from == envelope.from)
            && to.is_none_or(|to| to == envelope.to)
            && kinds.last().is_none_or(|kind| *kind == envelope.body.kind())
            && driver.is_ready(index);
        if is_selected {
            any = true;
            act(driver, index);
        }
        index += usize::from(stays || !is_selected);
    }
    if any { Ok(()) } else { Err("nothing like that is in flight".into()) }
}
