//! The network: connectivity, message delays, and message faults.

use highwater_core::Dice;
use rustc_hash::FxHashMap;

use crate::chance::{Draw, Purpose, keyed};
use crate::scenario::{Mischief, MischiefKind, Rates, Shape, Subject, draw_mischief};

/// The links between nodes, by index.
#[derive(Debug)]
pub(crate) struct Network {
    seed: u64,
    nodes: usize,
    ids: Vec<i32>,
    delay_us: (u64, u64),
    /// The number of active cuts on each directed link. A link is open at 0.
    cuts: Vec<u32>,
    /// The number of messages sent on each directed link.
    sent: Vec<u64>,
    source: Source,
    /// While set, no message faults are injected.
    leashed: bool,
}

/// The source of message faults.
#[derive(Debug)]
enum Source {
    /// Drawn at these rates, and recorded.
    Rates(Box<Rates>, Vec<Mischief>),
    /// Scripted.
    Script(FxHashMap<(usize, usize, u64), MischiefKind>),
}

/// The fate of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Passage {
    /// Its delay.
    pub(crate) delay_us: u64,
    /// Its fault, if any.
    pub(crate) mischief: Option<MischiefKind>,
}

impl Network {
    pub(crate) fn new(seed: u64, shape: &Shape, script: Option<&[Mischief]>) -> Self {
        let ids: Vec<i32> = shape.nodes.iter().map(|node| node.id).collect();
        let nodes = ids.len();
        let index = |id: i32| ids.iter().position(|&known| known == id);
        let source = match script {
            None => Source::Rates(Box::new(shape.rates.clone()), Vec::new()),
            Some(written) => Source::Script(
                written
                    .iter()
                    .filter_map(|m| Some(((index(m.from)?, index(m.to)?, m.number), m.kind)))
                    .collect(),
            ),
        };
        Self {
            seed,
            nodes,
            delay_us: (shape.network.delay_us_min, shape.network.delay_us_max),
            cuts: vec![0; nodes * nodes],
            sent: vec![0; nodes * nodes],
            ids,
            source,
            leashed: true,
        }
    }

    /// Adds or removes one cut on each link from these nodes to those.
    pub(crate) fn cut(&mut self, from: &[usize], to: &[usize], cut: bool) {
        for &from in from {
            for &to in to.iter().filter(|&&to| to != from) {
                let count = &mut self.cuts[from * self.nodes + to];
                *count = if cut { *count + 1 } else { count.saturating_sub(1) };
            }
        }
    }

    /// Whether a link is open.
    pub(crate) fn passes(&self, from: usize, to: usize) -> bool {
        self.cuts[from * self.nodes + to] == 0
    }

    /// Decides the fate of the next message on a link.
    pub(crate) fn send(&mut self, from: usize, to: usize, subject: Subject) -> Passage {
        let way = from * self.nodes + to;
        let number = self.sent[way];
        self.sent[way] += 1;
        let mut dice = keyed(self.seed, Purpose::Message, way as u64, number);
        let delay_us = self.delay(&mut dice);
        if self.leashed {
            return Passage { delay_us, mischief: None };
        }
        let mischief = match &mut self.source {
            Source::Script(written) => written.get(&(from, to, number)).copied(),
            Source::Rates(rates, drawn) => {
                let kind = draw_mischief(&mut dice, rates, subject);
                if let Some(kind) = kind {
                    drawn.push(Mischief { from: self.ids[from], to: self.ids[to], number, kind });
                }
                kind
            }
        };
        Passage { delay_us, mischief }
    }

    /// The delay of a message between a client and a node. These are only lost if the node goes down.
    pub(crate) fn client_delay(&self, client: u64, number: u64) -> u64 {
        let mut dice = keyed(self.seed, Purpose::Clients, client, number);
        self.delay(&mut dice)
    }

    fn delay(&self, dice: &mut Dice) -> u64 {
        dice.between(self.delay_us.0, self.delay_us.1)
    }

    /// Enables message faults, and restarts message numbering.
    pub(crate) fn unleash(&mut self) {
        self.leashed = false;
        self.sent.fill(0);
    }

    /// Heals everything permanently.
    pub(crate) fn heal(&mut self) {
        self.cuts.fill(0);
        self.leashed = true;
    }

    /// The message faults drawn so far.
    pub(crate) fn drawn(&self) -> &[Mischief] {
        match &self.source {
            Source::Rates(_, drawn) => drawn,
            Source::Script(_) => &[],
        }
    }
}
