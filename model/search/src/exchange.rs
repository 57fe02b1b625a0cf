//! A search's messages to the other processes: states, cuts, progress and numbers to sum.
//!
//! With a single process, every method here takes a few instructions, so the same search code serves both
//! cases.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytemuck::Pod;

use super::Instant;
use super::options::Progress;
use super::outcome::Cut;
use super::peers::{Payload, Peers, Share};

/// States in a full payload.
pub(crate) const PAYLOAD_STATES: usize = 1024;

/// Expansion pauses while this many bytes are waiting to be sent.
const WAITING_BYTES_MAX: u64 = 64 << 20;

/// How long a stopping search waits for the others to stop. They do so within one batch of successors.
const ENDING_MAX: Duration = Duration::from_secs(30);

/// Converts states to and from bytes by their in-memory layout.
pub(crate) struct Codec<S> {
    /// Views states as bytes.
    pub(crate) bytes: fn(&[S]) -> &[u8],
    /// Appends the complete states in these bytes.
    pub(crate) append: fn(&[u8], &mut Vec<S>),
    payload: fn(Vec<S>) -> Payload,
}

impl<S> Clone for Codec<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Codec<S> {}

impl<S: Pod + Send + Sync> Codec<S> {
    pub(crate) const POD: Self = Self {
        bytes: |states| bytemuck::cast_slice(states),
        append: |bytes, states| {
            states.extend(bytes.chunks_exact(size_of::<S>()).map(bytemuck::pod_read_unaligned::<S>));
        },
        payload: |states| Arc::new(Packed(states)),
    };
}

/// States viewed as bytes.
struct Packed<S>(Vec<S>);

impl<S: Pod> AsRef<[u8]> for Packed<S> {
    fn as_ref(&self) -> &[u8] {
        bytemuck::cast_slice(&self.0)
    }
}

/// States bound for another process, with their parents' fingerprints if links are kept.
pub(crate) struct OutgoingStates<S> {
    pub(crate) to: usize,
    pub(crate) states: Vec<S>,
    pub(crate) parents: Vec<u64>,
}

impl<S> OutgoingStates<S> {
    pub(crate) fn new(to: usize) -> Self {
        Self { to, states: Vec::new(), parents: Vec::new() }
    }

    /// Takes the contents and leaves it empty.
    pub(crate) fn take(&mut self) -> Self {
        let states = std::mem::take(&mut self.states);
        Self { to: self.to, states, parents: std::mem::take(&mut self.parents) }
    }
}

/// The workers' outbox and inbox for other processes.
pub(crate) struct Mailbox<S> {
    /// `None` if the search has neither other processes nor checkpoints.
    pub(crate) codec: Option<Codec<S>>,
    departures: Mutex<Vec<OutgoingStates<S>>>,
    arrivals: Mutex<Vec<Payload>>,
    /// The lengths of both lists, so that an empty one can be checked without locking.
    departing: AtomicUsize,
    arrived: AtomicUsize,
}

impl<S> Mailbox<S> {
    pub(crate) fn new(codec: Option<Codec<S>>) -> Self {
        Self {
            codec,
            departures: Mutex::default(),
            arrivals: Mutex::default(),
            departing: AtomicUsize::new(0),
            arrived: AtomicUsize::new(0),
        }
    }

    pub(crate) fn depart(&self, departure: OutgoingStates<S>) {
        let mut departures = self.departures.lock().expect("no thread panics while it holds this");
        departures.push(departure);
        self.departing.store(departures.len(), Relaxed);
    }

    /// The number of payloads that have arrived and not been taken yet.
    pub(crate) fn arrived(&self) -> usize {
        self.arrived.load(Relaxed)
    }

    pub(crate) fn take(&self) -> Option<Payload> {
        if self.arrived() == 0 {
            return None;
        }
        let mut arrivals = self.arrivals.lock().expect("no thread panics while it holds this");
        let payload = arrivals.pop();
        self.arrived.store(arrivals.len(), Relaxed);
        payload
    }

    fn arrive(&self, payload: Payload) {
        let mut arrivals = self.arrivals.lock().expect("no thread panics while it holds this");
        arrivals.push(payload);
        self.arrived.store(arrivals.len(), Relaxed);
    }

    fn departures(&self) -> Vec<OutgoingStates<S>> {
        if self.departing.load(Relaxed) == 0 {
            return Vec::new();
        }
        let mut departures = self.departures.lock().expect("no thread panics while it holds this");
        self.departing.store(0, Relaxed);
        std::mem::take(&mut departures)
    }

    /// Discards everything once the search is over.
    fn clear(&self) {
        self.departures();
        self.arrivals.lock().expect("no thread panics while it holds this").clear();
        self.arrived.store(0, Relaxed);
    }
}

/// A process's last progress report.
#[derive(Debug, Clone, Copy, Default)]
struct ProgressReport {
    generated: u64,
    unique: u64,
    queue: u64,
    next: u64,
    memory_bytes: u64,
    sent_bytes: u64,
}

/// The other processes, if there are any.
pub(crate) struct Exchange<'a> {
    with: Option<&'a mut dyn Peers>,
    /// Indexed by process.
    reports: Vec<ProgressReport>,
    /// The number of sweeps begun. A search may start a second one after the first was cut.
    sweep: u64,
    /// The cuts that any process has announced, each with its sweep.
    cuts: Vec<(u64, Cut)>,
    /// When the current sweep began to stop.
    ending: Option<Instant>,
}

impl<'a> Exchange<'a> {
    pub(crate) fn alone() -> Self {
        Self { with: None, reports: Vec::new(), sweep: 0, cuts: Vec::new(), ending: None }
    }

    pub(crate) fn among(peers: &'a mut dyn Peers) -> Self {
        let news = vec![ProgressReport::default(); peers.count()];
        Self { with: Some(peers), reports: news, ..Self::alone() }
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.with.is_none()
    }

    /// Starts a new sweep. The previous sweep's cut does not apply to it.
    pub(crate) fn begin_sweep(&mut self) {
        self.sweep += 1;
        self.ending = None;
    }

    pub(crate) fn share(&self) -> Share {
        let share = |peers: &&mut dyn Peers| Share { index: peers.index(), count: peers.count() };
        self.with.as_ref().map_or(Share::WHOLE, share)
    }

    /// Whether the links have too much waiting to be sent.
    pub(crate) fn is_congested(&self) -> bool {
        self.with.as_ref().is_some_and(|peers| peers.waiting_bytes() > WAITING_BYTES_MAX)
    }

    /// Sends the workers' outgoing states and receives incoming ones, waiting up to `timeout` for them.
    /// Returns the reason to stop, if any process has announced one.
    pub(crate) fn exchange_states<S>(&mut self, mailbox: &Mailbox<S>, timeout: Duration) -> Option<Cut> {
        let (peers, codec) = (self.with.as_mut()?, mailbox.codec?);
        for OutgoingStates { to, states, parents } in mailbox.departures() {
            let mut payload = (codec.payload)(states);
            if !parents.is_empty() {
                let linked = [(*payload).as_ref(), bytemuck::cast_slice(&parents)].concat();
                payload = Arc::new(linked);
            }
            peers.send(to, payload);
        }
        peers.turn(timeout);
        while let Some((_, payload)) = peers.receive() {
            mailbox.arrive(payload);
        }
        self.hear();
        let cut = self.cut();
        if cut.is_some() {
            mailbox.clear();
        }
        cut
    }

    /// The reason to stop this sweep, if any.
    fn cut(&self) -> Option<Cut> {
        let broken = self.with.as_ref().is_some_and(|peers| peers.is_broken());
        let said = || self.cuts.iter().find(|(sweep, _)| *sweep == self.sweep).map(|(_, cut)| *cut);
        if broken { Some(Cut::PeerLost) } else { said() }
    }

    fn hear(&mut self) {
        let Some(peers) = &mut self.with else { return };
        while let Some((from, notice)) = peers.notice() {
            let words = words_of(&notice);
            match *words {
                [sweep, cut] => self.cuts.extend(Cut::from_code(cut).map(|cut| (sweep, cut))),
                [generated, unique, queue, next, memory_bytes, sent_bytes] => {
                    self.reports[from] =
                        ProgressReport { generated, unique, queue, next, memory_bytes, sent_bytes };
                }
                _ => {}
            }
        }
        if self.cut().is_some() {
            self.ending.get_or_insert_with(Instant::now);
        }
    }

    /// Tells the other processes that the search is stopping.
    pub(crate) fn announce(&mut self, cut: Cut) {
        if let Some(peers) = &mut self.with
            && self.ending.is_none()
        {
            peers.notify(payload_of(&[self.sweep, cut.code()]));
            self.cuts.push((self.sweep, cut));
            self.ending = Some(Instant::now());
        }
    }

    /// Whether it is pointless to keep waiting for the other processes.
    fn is_broken(&self) -> bool {
        let overdue = self.ending.is_some_and(|since| since.elapsed() > ENDING_MAX);
        overdue || self.with.as_ref().is_some_and(|peers| peers.is_broken())
    }

    /// Sends a payload that does not hold successors.
    pub(crate) fn send(&mut self, to: usize, payload: Payload) {
        if let Some(peers) = &mut self.with {
            peers.send(to, payload);
        }
    }

    /// Receives payloads sent with [`Exchange::send`], waiting up to `timeout` for one.
    pub(crate) fn receive(&mut self, timeout: Duration) -> Vec<Payload> {
        let Some(peers) = &mut self.with else { return Vec::new() };
        peers.turn(timeout);
        std::iter::from_fn(|| peers.receive()).map(|(_, payload)| payload).collect()
    }

    /// Declares that this process sends nothing more in this step.
    pub(crate) fn close(&mut self) {
        if let Some(peers) = &mut self.with {
            peers.close();
        }
    }

    /// Whether the step is over in all processes, or never will be.
    pub(crate) fn is_over(&self) -> bool {
        self.is_broken() || self.with.as_ref().is_none_or(|peers| peers.closed())
    }

    pub(crate) fn next_step(&mut self) {
        if let Some(peers) = &mut self.with {
            while peers.receive().is_some() {}
            peers.next_step();
        }
    }

    /// Gathers each process's words, in process order. Returns `None` once a process is lost.
    pub(crate) fn ask(&mut self, own: &[u64]) -> Option<Vec<Vec<u64>>> {
        let bytes = bytemuck::cast_slice(own).to_vec();
        let said = self.ask_bytes(bytes)?;
        Some(said.iter().map(words_of).collect())
    }

    /// Like [`Exchange::ask`], but for bytes.
    pub(crate) fn ask_bytes(&mut self, own: Vec<u8>) -> Option<Vec<Payload>> {
        let own: Payload = Arc::new(own);
        let Some(peers) = &mut self.with else { return Some(vec![own]) };
        let (index, count) = (peers.index(), peers.count());
        let mut said: Vec<Option<Payload>> = vec![None; count];
        for to in (0..count).filter(|to| *to != index) {
            peers.send(to, Arc::clone(&own));
        }
        said[index] = Some(own);
        peers.close();
        while !self.is_over() {
            if let Some(peers) = &mut self.with {
                peers.turn(Duration::from_millis(100));
            }
            self.hear();
        }
        if self.is_broken() {
            return None;
        }
        let peers = self.with.as_mut()?;
        while let Some((from, payload)) = peers.receive() {
            said[from] = Some(payload);
        }
        peers.next_step();
        said.into_iter().collect()
    }

    /// Reports this process's progress to the others, and returns the total.
    pub(crate) fn whole(&mut self, own: Progress) -> Progress {
        let Some(peers) = &mut self.with else { return own };
        let sent_bytes = peers.sent_bytes();
        let Progress { generated, unique, queue, next, memory_bytes, .. } = own;
        peers.notify(payload_of(&[generated, unique, queue, next, memory_bytes, sent_bytes]));
        self.reports[peers.index()] =
            ProgressReport { generated, unique, queue, next, memory_bytes, sent_bytes };
        let sum = |part: fn(&ProgressReport) -> u64| self.reports.iter().map(part).sum::<u64>();
        let unique = sum(|news| news.unique);
        let largest = self.reports.iter().map(|news| news.unique).max().unwrap_or(0);
        Progress {
            generated: sum(|news| news.generated),
            unique,
            queue: sum(|news| news.queue),
            next: sum(|news| news.next),
            memory_bytes: sum(|news| news.memory_bytes),
            sent_bytes: sum(|news| news.sent_bytes),
            processes: self.reports.len(),
            skew: largest as f64 * self.reports.len() as f64 / unique.max(1) as f64,
            ..own
        }
    }
}

fn payload_of(words: &[u64]) -> Payload {
    Arc::new(bytemuck::cast_slice::<_, u8>(words).to_vec())
}

/// Reads whole words and ignores any trailing bytes.
fn words_of(payload: &Payload) -> Vec<u64> {
    let word = |bytes: &[u8]| u64::from_ne_bytes(bytes.try_into().expect("chunks of eight"));
    (**payload).as_ref().chunks_exact(8).map(word).collect()
}
