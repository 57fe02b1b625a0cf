//! The lab's driver for three replicas on simulated disks. The network delays and reorders messages.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::time::Duration;

use bytes::Bytes;
use highwater_lab::{Driver, Lab};
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_quorum::{
    Committed, Config, Epoch, Input, Instant, NodeId, Offset, Output, ProposeError, Replica, Request,
    Response, StateMachine, Token,
};

/// Remembers all records.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Journal(pub(crate) Vec<String>);

impl StateMachine for Journal {
    /// The number of records so far.
    type Answer = usize;

    fn apply(&mut self, _offset: Offset, _epoch: Epoch, record: &[u8]) -> usize {
        self.0.push(String::from_utf8_lossy(record).into_owned());
        self.0.len()
    }

    fn snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        self.0.iter().try_for_each(|record| writeln!(out, "{record}"))
    }

    fn restore(from: &mut dyn Read) -> io::Result<Self> {
        Ok(Self(io::read_to_string(from)?.lines().map(str::to_owned).collect()))
    }
}

pub(crate) type Proposed = Result<Committed<usize>, ProposeError>;

#[derive(Debug)]
pub(crate) enum Event {
    Request { from: i32, to: i32, correlation: u64, request: Request },
    Response { to: i32, correlation: u64, response: Response, bytes: Bytes },
    Flush(i32),
}

pub(crate) struct World {
    pub(crate) lab: Lab<i32, Event>,
    pub(crate) config: Config,
    pub(crate) disks: BTreeMap<i32, SimulatedDisk>,
    pub(crate) replicas: BTreeMap<i32, Replica<SimulatedDisk, Journal>>,
    /// The member whose flush requests are ignored.
    pub(crate) unflushed: Option<i32>,
    pub(crate) proposed: BTreeMap<Token, Proposed>,
    /// The number of records that each read saw.
    pub(crate) read: BTreeMap<Token, Result<usize, ProposeError>>,
    pub(crate) stopped: BTreeMap<i32, String>,
    callers: BTreeMap<Token, (i32, u64)>,
}

/// The default configuration of member 1.
pub(crate) fn config() -> Config {
    Config::new("world", 1, [1, 2, 3])
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        Self::configured(seed, Config { snapshot_bytes: 1 << 30, ..config() })
    }

    pub(crate) fn configured(seed: u64, config: Config) -> Self {
        let mut world = Self {
            lab: Lab::new(seed),
            config,
            disks: BTreeMap::new(),
            replicas: BTreeMap::new(),
            unflushed: None,
            proposed: BTreeMap::new(),
            read: BTreeMap::new(),
            stopped: BTreeMap::new(),
            callers: BTreeMap::new(),
        };
        world.lab.delay = 100..15_100;
        for id in [1, 2, 3] {
            let disk = SimulatedDisk::new(seed ^ id as u64);
            Replica::<_, Journal>::format(&world.config_of(id), &disk).expect("a blank disk");
            world.disks.insert(id, disk);
            world.start(id);
        }
        world
    }

    pub(crate) fn config_of(&self, id: i32) -> Config {
        Config { id: NodeId(id), ..self.config.clone() }
    }

    pub(crate) fn start(&mut self, id: i32) {
        let (disk, seed) = (self.disks[&id].clone(), self.lab.dice.roll());
        let opened = Replica::open(self.config_of(id), disk, Journal::default(), seed, self.lab.now);
        self.replicas.insert(id, opened.expect("a disk of its own"));
        self.lab.start(id);
        self.pump(id);
    }

    /// Starts the members that are down.
    pub(crate) fn start_all(&mut self) {
        for id in [1, 2, 3] {
            if !self.replicas.contains_key(&id) {
                self.start(id);
            }
        }
    }

    /// Kills a member. `loss` decides what its disk loses.
    pub(crate) fn crash(&mut self, id: i32, loss: Loss) {
        self.replicas.remove(&id);
        self.disks[&id].crash(loss);
        self.lab.crash(id);
    }

    pub(crate) fn propose(&mut self, id: i32, record: &str) -> Token {
        let token = self.lab.token();
        let record = Bytes::from(record.to_owned());
        self.handle(id, Input::Propose { token, record });
        token
    }

    pub(crate) fn ask_to_read(&mut self, id: i32) -> Token {
        let token = self.lab.token();
        self.handle(id, Input::Read { token });
        token
    }

    pub(crate) fn handle(&mut self, id: i32, input: Input) {
        self.act(id, |replica, now| replica.handle(now, input));
    }

    /// Calls a replica if it is up, and handles its outputs.
    fn act(&mut self, id: i32, action: impl FnOnce(&mut Replica<SimulatedDisk, Journal>, Instant)) {
        if let Some(replica) = self.replicas.get_mut(&id) {
            action(replica, self.lab.now);
            self.pump(id);
        }
    }

    fn pump(&mut self, id: i32) {
        while let Some(output) = self.replicas.get_mut(&id).and_then(Replica::poll) {
            match output {
                Output::Send { to, correlation, request } => {
                    if self.lab.reaches(id, to.0) {
                        self.lab.send(Event::Request { from: id, to: to.0, correlation, request });
                    }
                }
                Output::Reply { token, response, bytes } => {
                    let (to, correlation) = self.callers.remove(&token).expect("one response");
                    if self.lab.reaches(id, to) {
                        self.lab.send(Event::Response { to, correlation, response, bytes });
                    }
                }
                Output::Flush if self.unflushed == Some(id) => {}
                Output::Flush => {
                    let at = self.lab.arrival();
                    self.lab.schedule_for(id, at, Event::Flush(id));
                }
                Output::Proposed { token, result } => {
                    assert!(self.proposed.insert(token, result).is_none(), "two responses");
                }
                Output::Readable { token, result } => {
                    let machine = self.replicas[&id].machine();
                    let earlier = self.read.insert(token, result.map(|()| machine.0.len()));
                    assert!(earlier.is_none(), "two responses");
                }
                Output::Report(_) => {}
                Output::Stopped(why) => {
                    self.stopped.insert(id, why);
                }
            }
        }
    }

    /// Runs until `done` holds. Panics after a minute of virtual time.
    pub(crate) fn until(&mut self, what: &str, done: impl FnMut(&Self) -> bool) {
        assert!(self.pass_until(Duration::from_secs(60), done), "{what}: not within a minute");
    }

    /// Runs until a member leads, and returns it.
    pub(crate) fn leader(&mut self) -> i32 {
        let serving = |world: &Self| {
            let serves = |(id, replica): (&i32, &Replica<_, _>)| {
                (replica.status().serves && !world.lab.isolated.contains(id)).then_some(*id)
            };
            world.replicas.iter().find_map(serves)
        };
        self.until("a leader", |world| serving(world).is_some());
        serving(self).expect("just seen")
    }

    /// Proposes at the leader, and waits for the result.
    pub(crate) fn try_to_commit(&mut self, record: &str) -> Proposed {
        let leader = self.leader();
        let token = self.propose(leader, record);
        self.until("a response", |world| world.proposed.contains_key(&token));
        self.proposed[&token]
    }

    /// The same, but the proposal must succeed.
    pub(crate) fn commit(&mut self, record: &str) -> Committed<usize> {
        self.try_to_commit(record).expect("a leader that is not disturbed")
    }

    pub(crate) fn records(&self, id: i32) -> &[String] {
        &self.replicas[&id].machine().0
    }

    /// Runs until all members have applied the same `count` records.
    pub(crate) fn agree(&mut self, count: usize) {
        self.until("agreement", |world| {
            let has_all =
                |id: &i32| world.records(*id).len() == count && world.records(*id) == world.records(1);
            world.replicas.len() == 3 && world.replicas.keys().all(has_all)
        });
    }
}

impl Driver for World {
    type Id = i32;
    type Event = Event;
    type Violation = String;

    fn lab(&mut self) -> &mut Lab<i32, Event> {
        &mut self.lab
    }

    fn receive(&mut self, event: Event) {
        match event {
            Event::Request { from, to, correlation, request } => {
                let token = self.lab.token();
                self.callers.insert(token, (from, correlation));
                self.handle(to, Input::Request { token, request });
            }
            Event::Response { to, correlation, response, bytes } => {
                self.handle(to, Input::Response { correlation, response, bytes });
            }
            Event::Flush(id) => self.act(id, Replica::flush),
        }
    }

    fn deadline(&self, id: i32) -> Option<Instant> {
        self.replicas.get(&id)?.deadline()
    }

    fn wake(&mut self, id: i32) {
        self.act(id, Replica::elapse);
    }
}
