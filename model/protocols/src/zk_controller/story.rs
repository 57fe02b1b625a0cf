//! The controller model as a story, with one lane per broker and one for the service.

use crate::check::Walk;
use crate::coordination::{Ephemeral, Link};
use crate::narration::{self, FAULTS_STOP, Narrator};
use crate::trace::{Event, Lane, LaneKind, LaneView, Mark, Storyboard};

use super::state::{
    Broker, DEPOSED_ACTED, EPOCH_WENT_BACK, NOT_IN_ISR, PartitionState, Phase, REGISTERED, RequestState,
    State, TWO_LEADERS, UNAWARE,
};
use super::{Action, PartitionWrite, TreeFence, ZkController};

// The labels of the two watch events.
const CONTROLLER_DELETED: &str = "/controller deleted";
const IDS_CHANGED: &str = "children of /brokers/ids changed";

impl Storyboard for ZkController {
    #[inline]
    fn lanes(&self) -> Vec<Lane> {
        narration::lanes("b", self.bounds.brokers, &[("zk", LaneKind::Service)])
    }

    #[inline]
    fn view(&self, state: &State) -> Vec<LaneView> {
        let brokers = &state.brokers[..usize::from(self.bounds.brokers)];
        let mut views: Vec<LaneView> = brokers.iter().map(|broker| self.broker(broker)).collect();
        let mut fields = vec![
            ("controller".to_owned(), node(state.controller)),
            ("epoch".to_owned(), state.epoch.to_string()),
            ("ids".to_owned(), set(state.registered())),
        ];
        for partition in 0..usize::from(self.bounds.partitions) {
            fields.push((format!("p{partition}"), text(&state.partitions[partition].unpack())));
        }
        views.push(LaneView { up: true, role: String::new(), fields, log: None });
        views
    }

    #[inline]
    fn narrate(&self, before: &State, action: &Action, after: &State) -> Vec<Event> {
        Narrator::collect(self, before, after, |narrator| {
            narrator.step(action);
            narrator.violations(action);
        })
    }

    #[inline]
    fn landmarks(&self, walk: &Walk<Self>) -> Vec<(usize, String)> {
        let believers = |state: &State| state.brokers.iter().filter(|broker| broker.phase.believes()).count();
        Vec::from_iter(narration::landmark(walk, "two brokers believe they are controller", |state| {
            believers(state) >= 2
        }))
    }
}

impl ZkController {
    #[inline]
    fn broker(&self, broker: &Broker) -> LaneView {
        let mut fields = vec![("session".to_owned(), broker.link.name().to_owned())];
        if broker.is(UNAWARE) {
            fields.push(("new session".to_owned(), "not yet notified".to_owned()));
        }
        if !broker.is(REGISTERED) && broker.link != Link::DOWN {
            fields.push(("registered".to_owned(), "no".to_owned()));
        }
        if broker.phase.believes() {
            fields.push(("epoch".to_owned(), broker.epoch.to_string()));
        }
        if broker.phase == Phase::ACTIVE {
            fields.push(("alive".to_owned(), set(broker.alive & 7)));
        }
        if broker.fence & 15 != 0 {
            fields.push(("fence".to_owned(), (broker.fence & 15).to_string()));
        }
        for partition in 0..usize::from(self.bounds.partitions) {
            let role = broker.role[partition].unpack();
            if role.epoch != 0 {
                fields.push((format!("p{partition}"), text(&role)));
            }
        }
        LaneView {
            up: broker.link.runs(),
            role: match broker.phase {
                Phase::ACTIVE => "controller".to_owned(),
                phase => phase.name().to_owned(),
            },
            fields,
            log: None,
        }
    }
}

/// Formats a set of brokers.
#[inline]
fn set(mask: u8) -> String {
    let names: Vec<String> =
        (1..=3).filter(|number| mask >> (number - 1) & 1 != 0).map(|number| format!("b{number}")).collect();
    format!("{{{}}}", names.join(","))
}

#[inline]
fn leader(number: u8) -> String {
    match number {
        0 => "none".to_owned(),
        _ => format!("b{number}"),
    }
}

#[inline]
fn text(state: &PartitionState) -> String {
    format!("leader={} epoch={} isr={} v{}", leader(state.leader), state.epoch, set(state.isr), state.version)
}

#[inline]
fn node(node: Ephemeral) -> String {
    let Some(broker) = node.client() else { return "-".to_owned() };
    format!("b{}{}", broker + 1, node.tie().remark())
}

/// A write, with the conditions that the rules in force put on it.
#[inline]
fn guarded(write: &str, guards: &[Option<String>]) -> String {
    let guards: Vec<&str> = guards.iter().flatten().map(String::as_str).collect();
    if guards.is_empty() {
        format!("{write}, unconditionally")
    } else {
        format!("{write}, if {}", guards.join(" and "))
    }
}

#[inline]
fn request_text(request: &RequestState) -> String {
    let RequestState { controller_epoch, partition, state, .. } = request;
    let PartitionState { leader: number, epoch, isr, .. } = *state;
    format!(
        "LeaderAndIsr controller-epoch={controller_epoch} p{partition} leader={} epoch={epoch} isr={}",
        leader(number),
        set(isr)
    )
}

impl Narrator<'_, ZkController, State> {
    /// The service's lane.
    #[inline]
    fn zk(&self) -> usize {
        self.model.bounds.brokers.into()
    }

    #[inline]
    fn step(&mut self, action: &Action) {
        let (before, after, zk) = (self.before, self.after, self.zk());
        match *action {
            Action::Race { broker, answered } => self.race(broker, answered),
            Action::Increment { broker } => {
                self.call(broker, zk, "increment /controller_epoch", &format!("epoch {}", after.epoch));
                self.note(broker, Mark::Elected, format!("is the controller of epoch {}", after.epoch));
            }
            Action::Watch { broker } => {
                let response = if before.controller.exists() { "yes" } else { "no node" };
                self.call(broker, zk, "exists /controller, watch", response);
            }
            Action::Wake { broker } => self.receive(zk, broker, CONTROLLER_DELETED),
            Action::Register { broker } => {
                let path = format!("/brokers/ids/{}", broker + 1);
                if before.ids[usize::from(broker)].exists() {
                    self.call(broker, zk, &format!("create {path}"), "node exists");
                    self.note(broker, Mark::Plain, "treats that as its registration");
                } else {
                    self.call(broker, zk, &format!("create {path}"), "created");
                    self.broker_watches();
                }
            }
            Action::Learn { broker } => {
                let lane = usize::from(broker);
                self.note(lane, Mark::Plain, "learns that its session was replaced");
                self.resigned(lane);
                if after.brokers[lane].phase.believes() {
                    self.note(lane, Mark::Plain, "stays controller");
                }
            }
            Action::Restore { broker } => {
                let alive = set(before.registered());
                self.call(broker, zk, "read /brokers/ids and all partitions", &format!("ids {alive}"));
                self.note(broker, Mark::Plain, "acts as controller");
            }
            Action::Refresh { broker } => {
                let lane = usize::from(broker);
                self.receive(zk, lane, IDS_CHANGED);
                let ids = format!("ids {}", set(before.registered()));
                self.call(broker, zk, "getChildren /brokers/ids, watch", &ids);
                let lost = before.brokers[lane].alive & !after.brokers[lane].alive & 7;
                if lost != 0 {
                    self.note(lane, Mark::Plain, format!("counts {} as failed", set(lost)));
                }
            }
            Action::Adopt { broker } => {
                self.call(broker, zk, "read /controller_epoch", &format!("epoch {}", after.epoch));
                self.note(broker, Mark::Plain, format!("adopts epoch {}", after.epoch));
            }
            Action::Elect { broker, partition, .. } => self.elect(broker, partition),
            Action::Send { broker, partition, to } => {
                let me = &before.brokers[usize::from(broker)];
                let sent = RequestState {
                    to,
                    from: broker,
                    controller_epoch: me.epoch,
                    reign: me.reign,
                    partition,
                    state: me.cache[usize::from(partition)].unpack(),
                };
                self.send(broker, to, &request_text(&sent));
            }
            Action::Deliver { slot, .. } => {
                if let Some(arrived) = before.requests[usize::from(slot)].unpack() {
                    self.deliver(&arrived);
                }
            }
            Action::Shrink { broker, partition, dropped } => {
                let written = after.partitions[usize::from(partition)].unpack();
                let known = before.brokers[usize::from(broker)].role[usize::from(partition)].unpack().version;
                let guard = (self.model.rules.isr_write == PartitionWrite::Conditional)
                    .then(|| format!("version {known}"));
                let request = guarded(&format!("p{partition}: drop b{} from the ISR", dropped + 1), &[guard]);
                self.call(broker, zk, &request, &format!("version {}", written.version));
                self.note(zk, Mark::Append, format!("stores p{partition} {}", text(&written)));
            }
            Action::Connect { broker } => self.connect(broker),
            Action::Disconnect { broker } => {
                self.lose_events(broker);
                self.note(broker, Mark::Timeout, "loses its connection");
            }
            Action::Pause { broker } => self.note(broker, Mark::Timeout, "pauses"),
            Action::Resume { broker } => self.note(broker, Mark::Restart, "resumes"),
            Action::Crash { broker } => {
                self.lose_events(broker);
                let lost = before.requests.iter().filter_map(|request| request.unpack());
                for lost in lost.filter(|request| request.to == broker) {
                    self.lose(lost.from, lost.to, &request_text(&lost));
                }
                self.note(broker, Mark::Crash, "crashes");
            }
            Action::Expire { broker } => {
                self.lose_events(broker);
                self.note(zk, Mark::Expire, format!("expires the session of b{}", broker + 1));
                self.deletions();
            }
            Action::ExpireFormer { broker } => {
                self.note(zk, Mark::Expire, format!("expires a former session of b{}", broker + 1));
                self.deletions();
            }
            Action::Stabilise => self.note(zk, Mark::Plain, FAULTS_STOP),
        }
    }

    #[inline]
    fn race(&mut self, broker: u8, answered: bool) {
        let (before, after, lane, zk) = (self.before, self.after, usize::from(broker), self.zk());
        let request = "create /controller";
        if before.controller.exists() {
            self.call(broker, zk, request, &format!("node exists: {}", node(before.controller)));
        } else {
            self.message(lane, zk, request);
            let epoch = if after.epoch == before.epoch {
                String::new()
            } else {
                format!(" with epoch {}", after.epoch)
            };
            self.note(zk, Mark::Append, format!("creates /controller for b{}{epoch}", broker + 1));
            self.transmit(zk, lane, "created", answered);
        }
        if after.brokers[lane].phase == Phase::WON {
            let text = format!("is the controller of epoch {}", after.brokers[lane].epoch);
            self.note(lane, Mark::Elected, text);
        }
    }

    #[inline]
    fn elect(&mut self, broker: u8, partition: u8) {
        let (before, after, lane, slot) =
            (self.before, self.after, usize::from(broker), usize::from(partition));
        let me = &before.brokers[lane];
        let known = me.cache[slot].unpack();
        let rules = &self.model.rules;
        let guards = [
            (rules.tree_fence == TreeFence::EpochVersion).then(|| format!("controller epoch {}", me.epoch)),
            (rules.election_write == PartitionWrite::Conditional)
                .then(|| format!("version {}", known.version)),
        ];
        let request = guarded(&format!("p{partition}: elect"), &guards);
        if after.partitions[slot] != before.partitions[slot] {
            self.call(broker, self.zk(), &request, "done");
            let text = format!("stores p{partition} {}", text(&after.partitions[slot].unpack()));
            self.note(self.zk(), Mark::Append, text);
        } else if after.brokers[lane].phase == Phase::STANDBY {
            self.call(broker, self.zk(), &request, "rejected: controller epoch");
            self.resigned(lane);
        } else {
            self.call(broker, self.zk(), &request, "rejected: version");
            self.note(lane, Mark::Plain, "reads it again");
        }
    }

    #[inline]
    fn deliver(&mut self, arrived: &RequestState) {
        let (from, to) = (usize::from(arrived.from), usize::from(arrived.to));
        self.receive(from, to, &request_text(arrived));
        let slot = usize::from(arrived.partition);
        let (was, is) = (&self.before.brokers[to], &self.after.brokers[to]);
        let PartitionState { leader: number, epoch, .. } = arrived.state;
        if was.role[slot] == is.role[slot] {
            let stale = arrived.controller_epoch < was.fence & 15;
            let text = if stale { "rejects it: older controller epoch" } else { "already has that state" };
            self.note(to, Mark::Plain, text);
        } else if usize::from(number) == to + 1 {
            self.note(to, Mark::Elected, format!("leads p{slot} in epoch {epoch}"));
        } else {
            self.note(to, Mark::Plain, format!("follows {} in p{slot}", leader(number)));
        }
    }

    #[inline]
    fn connect(&mut self, broker: u8) {
        let lane = usize::from(broker);
        let (was, is) = (&self.before.brokers[lane], &self.after.brokers[lane]);
        self.call(lane, self.zk(), "connect", was.link.connect_response());
        if was.phase == Phase::WATCHING && is.phase == Phase::WOKEN {
            self.send(self.zk(), lane, CONTROLLER_DELETED);
        }
        if is.flags & super::BROKERS_CHANGED != 0 {
            self.send(self.zk(), lane, IDS_CHANGED);
        }
    }

    /// Narrates the znodes deleted in this step and the resulting watch events.
    #[inline]
    fn deletions(&mut self) {
        let (before, after) = (self.before, self.after);
        if before.controller.exists() && !after.controller.exists() {
            self.note(self.zk(), Mark::Expire, "deletes /controller");
        }
        for broker in 0..self.zk() {
            if before.ids[broker].exists() && !after.ids[broker].exists() {
                self.note(self.zk(), Mark::Expire, format!("deletes /brokers/ids/{}", broker + 1));
            }
            if before.brokers[broker].phase == Phase::WATCHING && after.brokers[broker].phase == Phase::WOKEN
            {
                self.send(self.zk(), broker, CONTROLLER_DELETED);
            }
        }
        self.broker_watches();
    }

    /// Narrates the `/brokers/ids` watch events sent to controllers in this step.
    #[inline]
    fn broker_watches(&mut self) {
        for broker in 0..self.zk() {
            let news = self.after.brokers[broker].flags & !self.before.brokers[broker].flags;
            if news & super::BROKERS_CHANGED != 0 {
                self.send(self.zk(), broker, IDS_CHANGED);
            }
        }
    }

    #[inline]
    fn lose_events(&mut self, broker: u8) {
        let (from, to) = (self.zk(), usize::from(broker));
        let was = &self.before.brokers[to];
        if was.phase == Phase::WOKEN {
            self.lose(from, to, CONTROLLER_DELETED);
        }
        if was.is(super::BROKERS_CHANGED) {
            self.lose(from, to, IDS_CHANGED);
        }
    }

    #[inline]
    fn resigned(&mut self, lane: usize) {
        if self.before.brokers[lane].phase.believes() && !self.after.brokers[lane].phase.believes() {
            self.note(lane, Mark::Deposed, "resigns as controller");
        }
    }

    /// Narrates the violations that this step caused.
    #[inline]
    fn violations(&mut self, action: &Action) {
        let request = if let Action::Deliver { slot, .. } = *action {
            self.before.requests[usize::from(slot)].unpack()
        } else {
            None
        };
        let lane = request.map_or(self.zk(), |request| request.to.into());
        let new = self.after.stain & !self.before.stain;
        let texts = [
            (DEPOSED_ACTED, "has accepted a deposed controller's change"),
            (TWO_LEADERS, "is the second leader of that leader epoch"),
            (NOT_IN_ISR, "now names a leader that was not in the ISR"),
            (EPOCH_WENT_BACK, "now has a lower leader epoch"),
        ];
        for (bit, text) in texts {
            if new & bit != 0 {
                self.note(lane, Mark::Plain, text);
            }
        }
    }
}
