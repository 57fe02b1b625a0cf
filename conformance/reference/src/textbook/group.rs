//! Runs the servers on a lab's network and clock, and implements the live traits.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use highwater_lab::{Driver, Instant, Lab};
use highwater_model::reconfig::Rules;

use super::node::{Content, ELECTION, HEARTBEAT, Message, Node};
use super::voters::Set;
use highwater_conformance_suite::scenario::{Member, Value};
use highwater_conformance_suite::targets::cluster::{Clock, Links, Pauses};
use highwater_conformance_suite::targets::live::{Live, Status, Timing};
use highwater_conformance_suite::targets::{Fault, Lifecycle, System};

pub(super) struct Group {
    lab: Lab<Member, Message>,
    nodes: BTreeMap<Member, Node>,
}

impl Group {
    pub(super) fn new(members: &[Member], rules: Rules, seed: u64) -> Self {
        let all: Set = members.iter().copied().collect();
        let nodes = all.iter().map(|id| (*id, Node::new(*id, all.clone(), rules))).collect();
        let mut group = Self { lab: Lab::new(seed), nodes };
        group.lab.delay = 1_000..4_000;
        for id in all {
            group.lab.start(id);
            group.run(id, Node::start);
        }
        group
    }

    /// Lets a node take a step, and sends its messages.
    fn run<T>(&mut self, id: Member, step: impl FnOnce(&mut Node) -> T) -> T {
        let node = self.nodes.get_mut(&id).expect("the suite names only nodes of the group");
        node.now = self.lab.now;
        node.timeout = ELECTION + Duration::from_micros(self.lab.dice.below(ELECTION.as_micros() as u64));
        let result = step(node);
        node.outbox.drain(..).for_each(|message| self.lab.send(message));
        result
    }

    fn up(&self, id: Member) -> Option<&Node> {
        self.nodes.get(&id).filter(|_| self.lab.is_up(id))
    }

    fn at_leader<T>(&mut self, id: Member, step: impl FnOnce(&mut Node) -> T) -> Result<T, Fault> {
        if !self.up(id).is_some_and(Node::leads) {
            return Err(Fault::Refused(format!("{id} does not lead")));
        }
        Ok(self.run(id, step))
    }

    /// Appends an entry at a leader, and waits until that leader has committed it.
    fn commit(&mut self, id: Member, content: Content, within: Duration) -> Result<(), Fault> {
        let (term, index) = self.at_leader(id, |node| (node.term, node.append(content)))?;
        let is_committed = |group: &Self| group.nodes[&id].term == term && group.nodes[&id].commit >= index;
        if self.pass_until(within, is_committed) {
            return Ok(());
        }
        Err(Fault::InDoubt(format!("{id} has not committed it")))
    }
}

impl Driver for Group {
    type Id = Member;
    type Event = Message;
    type Violation = String;

    fn lab(&mut self) -> &mut Lab<Member, Message> {
        &mut self.lab
    }

    fn receive(&mut self, message: Message) {
        if self.lab.reaches(message.from, message.to)
            && self.lab.is_up(message.to)
            && let Some(message) = self.lab.admit(message.to, message)
        {
            self.run(message.to, |node| node.receive(message));
        }
    }

    fn deadline(&self, id: Member) -> Option<Instant> {
        Some(self.nodes[&id].deadline)
    }

    fn wake(&mut self, id: Member) {
        self.run(id, Node::wake);
    }
}

impl System for Group {
    fn lifecycle(&mut self) -> Option<&mut dyn Lifecycle> {
        Some(self)
    }

    fn live(&mut self) -> Option<&mut dyn Live> {
        Some(self)
    }

    fn clock(&mut self) -> Option<&mut dyn Clock> {
        Some(self)
    }

    fn links(&mut self) -> Option<&mut dyn Links> {
        Some(self)
    }

    fn pauses(&mut self) -> Option<&mut dyn Pauses> {
        Some(self)
    }
}

impl Live for Group {
    fn propose(&mut self, node: Member, value: &Value, within: Duration) -> Result<(), Fault> {
        self.commit(node, Content::Record(value.clone()), within)
    }

    fn status(&mut self, node: Member) -> Result<Option<Status>, Fault> {
        Ok(self.up(node).map(|node| Status {
            leads: node.leads(),
            term: Some(node.term),
            applied: node.records(),
        }))
    }

    /// Without a lease, the read goes through the log.
    fn read(&mut self, node: Member, within: Duration) -> Result<Vec<Value>, Fault> {
        if !self.at_leader(node, |node| node.has_lease())? {
            self.commit(node, Content::NoOp, within)?;
        }
        Ok(self.nodes[&node].records())
    }

    fn steady(&mut self) -> Result<Option<Timing>, Fault> {
        let ms = |time: Duration| NonZeroU16::new(time.as_millis() as u16).expect("a constant above zero");
        let mut timing = Timing::new(ms(HEARTBEAT), ms(2 * ELECTION));
        (timing.pre_vote, timing.check_quorum, timing.sticky) = (true, true, true);
        Ok(Some(timing))
    }

    fn transfer(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.at_leader(from, |node| node.transfer(to))?.map_err(|why| Fault::Refused(why.to_owned()))
    }

    fn reconfigure(&mut self, node: Member, voters: &[Member]) -> Result<(), Fault> {
        let started = self.at_leader(node, |node| node.reconfigure(voters.iter().copied().collect()))?;
        started.map_err(|why| Fault::Refused(why.to_owned()))
    }

    fn members(&mut self, node: Member) -> Result<Option<Vec<Member>>, Fault> {
        let config = self.up(node).filter(|node| node.is_config_committed()).map(Node::config);
        Ok(config.filter(|config| config.old.is_none()).map(|config| config.new.into_iter().collect()))
    }
}

impl Lifecycle for Group {
    fn kill(&mut self, node: Member) -> Result<(), Fault> {
        self.lab.crash(node);
        Ok(())
    }

    fn crash(&mut self, node: Member) -> Result<(), Fault> {
        self.kill(node)
    }

    fn start(&mut self, node: Member) -> Result<(), Fault> {
        self.lab.start(node);
        self.run(node, Node::start);
        Ok(())
    }

    fn wipe(&mut self, node: Member) -> Result<(), Fault> {
        Err(Fault::Unsupported(format!("a blank disk for {node}")))
    }
}

impl Clock for Group {
    fn pass(&mut self, time: Duration) -> Result<(), Fault> {
        Driver::pass(self, time);
        Ok(())
    }
}

impl Links for Group {
    fn cut(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.lab.cuts.insert((from, to));
        Ok(())
    }

    fn heal(&mut self, from: Member, to: Member) -> Result<(), Fault> {
        self.lab.cuts.remove(&(from, to));
        Ok(())
    }
}

impl Pauses for Group {
    fn pause(&mut self, node: Member) -> Result<(), Fault> {
        self.lab.suspend(node);
        Ok(())
    }

    fn resume(&mut self, node: Member) -> Result<(), Fault> {
        for message in self.lab.resume(node) {
            self.run(node, |node| node.receive(message));
        }
        Ok(())
    }
}
