//! The checks of what a broker says about itself to the controller.

use std::collections::BTreeMap;
use std::time::Instant;

use highwater_wire::ApiKey;

use super::{Findings, Passing, Seen, Shown};
use crate::message::{Field, Side};

/// A broker that fails to close a log rightly leaves no marker. So a violation takes this many clean stops without one.
const UNMARKED_STOPS: usize = 2;

/// How a process has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Killed,
    /// By itself, after it was told to stop.
    Stopped,
    /// It was killed while it stopped, or its disk is gone.
    Unknown,
}

/// What one process of a broker has sent.
#[derive(Debug, Default)]
struct Process {
    registration: Option<Seen>,
    /// The last heartbeat with its newest broker epoch.
    heartbeat: Option<Shown>,
    /// Whether it has asked to shut down. Kafka leaves no marker if it is told to stop before it has started.
    is_leaving: bool,
}

#[derive(Debug, Default)]
struct Broker {
    running: Process,
    /// The process before it, until the running one registers.
    previous: Option<(Exit, Process)>,
    /// When that ended, and the newest broker epoch until then.
    ended: Option<Instant>,
    former_epoch: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Brokers {
    pub(super) has_eligible_leaders: bool,
    all: BTreeMap<i32, Broker>,
    unmarked_stops: usize,
    /// For each node, the highest offset below which it may know the metadata log to be committed.
    committed: BTreeMap<i32, Shown>,
    /// The highest offset that any node has fetched that log from.
    fetched: Option<Shown>,
}

impl Brokers {
    pub(super) fn forget(&mut self) {
        *self = Self { has_eligible_leaders: self.has_eligible_leaders, ..Self::default() };
    }

    pub(super) fn exited(&mut self, node: i32, exit: Exit) {
        let broker = self.all.entry(node).or_default();
        let process = std::mem::take(&mut broker.running);
        broker.former_epoch = broker.former_epoch.max(process.heartbeat.as_ref().map(|(epoch, _)| *epoch));
        (broker.previous, broker.ended) = (Some((exit, process)), Some(highwater_net::event_time()));
    }

    pub(super) fn observe(&mut self, findings: &mut Findings, passing: &Passing<'_>) {
        if passing.is(ApiKey::Fetch) {
            self.fetch(passing);
        } else if passing.message.side == Some(Side::Request) {
            if passing.is(ApiKey::BrokerRegistration) {
                self.registration(findings, passing);
            } else if passing.is(ApiKey::BrokerHeartbeat) {
                self.check_metadata_offset(findings, passing);
                self.heartbeat(passing);
            }
        }
    }

    /// The sender, unless the message is from an earlier process.
    fn broker(&mut self, passing: &Passing<'_>) -> Option<&mut Broker> {
        Some(self.all.entry(passing.dialler).or_default()).filter(|it| it.ended < Some(passing.opened))
    }

    fn heartbeat(&mut self, passing: &Passing<'_>) {
        let fields = &passing.message.common;
        let (Some(broker), Some(epoch)) = (self.broker(passing), fields.number(Field::Epoch)) else { return };
        let process = &mut broker.running;
        let is_newest = process.heartbeat.as_ref().is_none_or(|(newest, _)| *newest <= epoch);
        if is_newest && Some(epoch) > broker.former_epoch {
            process.heartbeat = Some((epoch, passing.seen(None)));
            process.is_leaving |= fields.is(Field::ShutDown);
        }
    }

    /// A new process has a new incarnation id. It names the last one's broker epoch if, and only if, that stopped cleanly.
    fn registration(&mut self, findings: &mut Findings, passing: &Passing<'_>) {
        let (node, fields, seen) = (passing.dialler, &passing.message.common, passing.seen(None));
        let Some(broker) = self.broker(passing) else { return };
        broker.running.registration = Some(seen.clone());
        let Some((exit, Process { registration, heartbeat: Some((epoch, heartbeat)), is_leaving })) =
            broker.previous.take().filter(|_| broker.running.heartbeat.is_none())
        else {
            return;
        };
        if let Some(earlier) = registration {
            let is_new = earlier.message.common.get(Field::Incarnation) != fields.get(Field::Incarnation);
            findings.check("isr/broker/1", is_new, || {
                (
                    format!("two processes of n{node} have the same incarnation id"),
                    vec![earlier, seen.clone()],
                )
            });
        }
        let named = fields.number(Field::PreviousEpoch).unwrap_or(-1);
        let (holds, ended) = match (exit, is_leaving) {
            (Exit::Killed, false) => (named != epoch, "was killed"),
            (Exit::Stopped, true) if self.has_eligible_leaders => {
                self.unmarked_stops += usize::from(named != epoch);
                (named == epoch || self.unmarked_stops < UNMARKED_STOPS, "stopped cleanly")
            }
            _ => return,
        };
        findings.check("isr/elr/2", holds, || {
            let what = format!(
                "n{node} {ended} in broker epoch {epoch}, and then named {named} as its previous one"
            );
            (what, vec![heartbeat, seen])
        });
    }

    /// A follower learns what is committed from its leader, and a leader from its followers.
    fn fetch(&mut self, passing: &Passing<'_>) {
        let message = passing.message;
        let [asked] = message.request.as_ref().unwrap_or(message).parts.as_slice() else { return };
        let Some(offset) = asked.number(Field::Offset).filter(|_| asked.is_metadata()) else { return };
        let seen = passing.seen(None);
        if message.side == Some(Side::Request) {
            let now = (offset, seen);
            // Its log may be older than the proxies.
            self.committed.entry(passing.dialler).or_insert_with(|| now.clone());
            raise(self.fetched.get_or_insert_with(|| now.clone()), now.clone());
            self.committed.entry(passing.server).and_modify(|known| raise(known, now));
            return;
        }
        // A snapshot counts as diverging, and may end at any committed offset.
        let part = message.parts.first().filter(|part| !part.is(Field::Diverging));
        let told = part.and_then(|part| part.number(Field::HighWatermark));
        if let Some(now) = told.map(|offset| (offset, seen)).or_else(|| self.fetched.clone()) {
            self.committed.entry(passing.dialler).and_modify(|known| raise(known, now));
        }
    }

    /// A controller relies on this offset when it unfences a broker, or lets another shut down.
    fn check_metadata_offset(&self, findings: &mut Findings, passing: &Passing<'_>) {
        let node = passing.dialler;
        // A sole voter commits without any fetch.
        if let Some(offset) = passing.message.common.number(Field::Offset).filter(|offset| *offset > 0)
            && let Some((end, shown)) = self.committed.get(&node).filter(|_| node != passing.server)
        {
            findings.check_counted("isr/broker/3", offset < *end, || {
                let what = format!(
                    "n{node} claims to have applied the metadata at offset {offset}, and can know only of commits below {end}"
                );
                (what, vec![shown.clone(), passing.seen(None)])
            });
        }
    }
}

fn raise(known: &mut Shown, now: Shown) {
    if known.0 < now.0 {
        *known = now;
    }
}
