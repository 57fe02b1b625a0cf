//! A network whose runs can be shrunk: a message's delay and fault depend only on its number on its link.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use highwater_core::Rng;

use crate::Lab;
use crate::random::{Draw, keyed};

/// The stream of [`keyed`] from which the outcomes of messages are drawn.
const STREAM: u64 = 4;

/// A message's sender and receiver, and how many messages that link carried before it.
pub type MessageId = (usize, usize, u64);

/// What goes wrong with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// It is lost silently.
    Lost,
    /// It is lost and its connection breaks.
    Broken,
    /// It arrives again after this many microseconds.
    Twice(u64),
    /// It is late by this many microseconds, and others overtake it.
    Late(u64),
}

/// How many messages in a thousand suffer each [`Fault`].
#[derive(Debug, Clone, Copy, Default)]
#[allow(missing_docs, reason = "each is the fault of the same name")]
pub struct Rates {
    pub lost: u32,
    pub broken: u32,
    pub twice: u32,
    pub late: u32,
    /// The bound on the delay of a duplicate or late message, in microseconds.
    pub late_us: u64,
}

impl Rates {
    /// Draws a message's fault, if any.
    pub fn draw(&self, rng: &mut Rng) -> Option<Fault> {
        let roll = rng.below(1000) as u32;
        let mut bound = 0;
        let mut is_within = |rate: u32| {
            bound += rate;
            roll < bound
        };
        if is_within(self.lost) {
            Some(Fault::Lost)
        } else if is_within(self.broken) {
            Some(Fault::Broken)
        } else if is_within(self.twice) {
            Some(Fault::Twice(rng.below(self.late_us)))
        } else {
            is_within(self.late).then(|| Fault::Late(rng.below(self.late_us)))
        }
    }
}

/// Where faults come from.
#[derive(Debug, Clone)]
pub enum Faults {
    /// There are none.
    None,
    /// They are drawn, and recorded in [`Network::drawn`].
    Drawn,
    /// These messages suffer these faults.
    Scripted(BTreeMap<MessageId, Fault>),
}

/// What happens to a message, unless its link is cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transmission {
    /// Its delay, in microseconds.
    pub delay_us: u64,
    /// Its fault, if any.
    pub fault: Option<Fault>,
}

/// The links between processes that are numbered from 0.
#[derive(Debug, Clone)]
pub struct Network {
    /// Where faults come from.
    pub faults: Faults,
    /// The faults drawn so far. As a script, they give the same run.
    pub drawn: Vec<(MessageId, Fault)>,
    seed: u64,
    processes: usize,
    delay_us: RangeInclusive<u64>,
    /// The number of messages sent on each directed link.
    sent: Vec<u64>,
}

impl Network {
    /// A network without faults.
    pub fn new(seed: u64, processes: usize, delay_us: RangeInclusive<u64>) -> Self {
        let sent = vec![0; processes * processes];
        Self { faults: Faults::None, drawn: Vec::new(), seed, processes, delay_us, sent }
    }

    /// Numbers the messages of every link from 0 again.
    pub fn renumber(&mut self) {
        self.sent.fill(0);
    }

    /// Draws a delay, in microseconds.
    pub fn delay(&self, rng: &mut Rng) -> u64 {
        rng.between(*self.delay_us.start(), *self.delay_us.end())
    }

    /// Decides the outcome of the next message on a link. If faults are drawn, `draw` draws this one; see [`Rates::draw`].
    pub fn transmission(
        &mut self,
        from: usize,
        to: usize,
        draw: impl FnOnce(&mut Rng) -> Option<Fault>,
    ) -> Transmission {
        let link = from * self.processes + to;
        let id = (from, to, self.sent[link]);
        let mut rng = keyed(self.seed, [STREAM, link as u64, self.sent[link]]);
        self.sent[link] += 1;
        let delay_us = self.delay(&mut rng);
        let fault = match &self.faults {
            Faults::None => None,
            Faults::Drawn => draw(&mut rng).inspect(|fault| self.drawn.push((id, *fault))),
            Faults::Scripted(script) => script.get(&id).copied(),
        };
        Transmission { delay_us, fault }
    }

    /// The former name of [`Self::transmission`].
    #[doc(hidden)]
    pub fn fate(
        &mut self,
        from: usize,
        to: usize,
        draw: impl FnOnce(&mut Rng) -> Option<Fault>,
    ) -> Transmission {
        self.transmission(from, to, draw)
    }
}

impl<Id: Copy + Ord, E, V> Lab<Id, E, V> {
    /// Schedules what a message's outcome leads to: its arrivals, or the event `broken` if its connection breaks.
    pub fn transmit<M: Clone + Into<E>>(
        &mut self,
        message: M,
        transmission: Transmission,
        broken: impl FnOnce(&M) -> E,
    ) {
        match transmission.fault {
            None => self.schedule_in(transmission.delay_us, message.into()),
            Some(Fault::Lost) => {}
            Some(Fault::Broken) => self.schedule_in(transmission.delay_us, broken(&message)),
            Some(Fault::Twice(later_us)) => {
                self.schedule_in(transmission.delay_us, message.clone().into());
                self.schedule_in(transmission.delay_us + later_us, message.into());
            }
            Some(Fault::Late(by_us)) => self.schedule_in(transmission.delay_us + by_us, message.into()),
        }
    }
}

// The former name.
#[doc(hidden)]
pub use Transmission as Fate;
