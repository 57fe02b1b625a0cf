//! The verbs of the transcripts in `tests/scripts/partition`.
//!
//! An output line is a message, or what a replica does. `n2 -> n1 Fetch 3@1 epoch=2` fetches from offset 3, after a record of epoch 1, in leader epoch 2.
//! A violated property of `specs/isr.md` prints as `BROKEN`.

use std::time::Duration;

use highwater_core::partition::{Acks, PartitionError, PartitionFetch, Reader, Rules, Timer};
use highwater_core::{NO_EPOCH, NodeId};
use highwater_lab::transcript::{Args, Outcome, Script, check_folder};
use highwater_lab::{Cluster, Driver};

use crate::partition::invariants;
use crate::partition::show;
use crate::partition::world::{End, Message, Settings, World};

pub(crate) struct Session {
    world: World,
    /// Whether unclean elections are allowed, which may lose records.
    unclean: bool,
}

impl Session {
    pub(crate) fn new(rules: Rules) -> Self {
        let settings = Settings { replicas: 3, min_isr: 2, wait_for_joining: false, answer_max: 100, rules };
        Self { world: World::new(settings), unclean: false }
    }

    /// The oldest message on a link. A missing one is output, not an error, because a flaw can cause it.
    fn slot(&mut self, from: End, to: End) -> Option<usize> {
        let found = self.world.lab.queue.iter().position(|message| message.ends() == (from, to));
        if found.is_none() {
            self.world.lab.story.tell(|| "nothing is on its way".to_string());
        }
        found
    }

    fn deliver(&mut self, from: End, to: End) {
        if let Some(slot) = self.slot(from, to) {
            self.world.deliver(slot);
        }
    }

    /// Sends a fetch and delivers the response. `hold` leaves the fetch in flight; `lose` drops the response.
    fn fetch(&mut self, args: &mut Args<'_>) -> Outcome {
        let index = broker(args)?;
        let how = args.next_pos();
        let follower = End::Broker(self.world.brokers[index].id);
        if !self.world.fetch(index) {
            self.world.lab.story.tell(|| "follows nobody".to_string());
            return Ok(());
        }
        let slot = self.world.lab.queue.len() - 1;
        let leader = self.world.lab.queue[slot].ends().1;
        match how {
            Some("hold") => {}
            Some("lose") => {
                self.world.deliver(slot);
                self.remove(leader, follower);
            }
            _ => {
                self.world.deliver(slot);
                self.deliver(leader, follower);
            }
        }
        Ok(())
    }

    fn remove(&mut self, from: End, to: End) -> Option<Message> {
        let slot = self.slot(from, to)?;
        Some(self.world.lab.queue.remove(slot))
    }

    fn step(&mut self, name: &str, args: &mut Args<'_>) -> Outcome<String> {
        match name {
            "cluster" => self.cluster(args)?,
            "status" => return Ok(show::status(&self.world) + "\n"),
            "produce" | "repeat" => self.produce(name, args)?,
            "consume" => self.consume(args)?,
            "wait" => self.wait(args)?,
            "forget" => {
                let index = broker(args)?;
                let token = args.key("token")?;
                self.world.running(index).forget(token);
            }
            "fetch" => self.fetch(args)?,
            "ask" => self.ask(args)?,
            "deliver" => {
                let (from, to) = (end(args)?, end(args)?);
                self.deliver(from, to);
            }
            "drop" => {
                self.remove(end(args)?, end(args)?);
            }
            "duplicate" => {
                if let Some(slot) = self.slot(end(args)?, end(args)?) {
                    let message = self.world.lab.queue[slot].clone();
                    self.world.lab.send(message);
                }
            }
            "decide" | "refuse" | "vanish" => self.decide(name, args)?,
            "repeat-proposal" => self.repeat_proposal(args)?,
            "learn" => self.learn(args)?,
            "elect" | "fence" | "unfence" => self.change(name, args)?,
            "shutdown" => self.world.host_mut(broker(args)?).shut_down(),
            "crash" => {
                let index = broker(args)?;
                let keep = args.key("keep")?;
                self.world.crash(index, keep);
            }
            "restart" => self.world.restart(broker(args)?),
            "min-isr" => {
                let (index, min_isr) = (broker(args)?, args.key("of")?);
                self.world.controller.set_min_isr(min_isr);
                self.world.act(index, &[], |core, now| core.set_min_isr(now, min_isr));
            }
            "retain" => {
                let (index, from) = (broker(args)?, args.key("from")?);
                self.world.act(index, &[], |core, _| core.forget_before(from));
            }
            "elapse" => self.world.elapse(Duration::from_millis(args.key("ms")?)),
            "expire" => {
                let index = broker(args)?;
                let timer = match args.next_pos() {
                    Some("lag") => Timer::Lag(self.world.brokers[broker(args)?].id),
                    Some("alter") => Timer::AlterPartition,
                    _ => Timer::Produce(args.key("produce")?),
                };
                self.world.expire(index, timer);
            }
            _ => return Err(format!("unknown command {name}").into()),
        }
        Ok(String::new())
    }

    fn cluster(&mut self, args: &mut Args<'_>) -> Outcome {
        let mut settings = self.world.settings.clone();
        settings.replicas = args.key_or("replicas", 3)?;
        settings.min_isr = args.key_or("min-isr", 2)?;
        settings.answer_max = args.key_or("answer-max", 100)?;
        settings.wait_for_joining = args.flag("wait-for-joining");
        self.unclean = args.next_pos() == Some("unclean");
        self.world = World::new(settings);
        Ok(())
    }

    /// `produce n1 abc` appends new records; `repeat n1 from=0 to=2` retries records that are in the log.
    fn produce(&mut self, verb: &str, args: &mut Args<'_>) -> Outcome {
        let index = broker(args)?;
        let acks = match args.take_key("acks") {
            Some("0") => Acks::None,
            Some("1") => Acks::Leader,
            _ => Acks::All,
        };
        let timeout = Duration::from_millis(args.key_or("timeout", 30)?);
        let result = if verb == "repeat" {
            self.world.repeat(index, (args.key("from")?, args.key("to")?), acks, timeout)
        } else {
            let values: Vec<char> = args.rest().concat().chars().collect();
            self.world.produce(index, &values, acks, timeout).map(drop)
        };
        if let Err(error) = result {
            let id = self.world.brokers[index].id;
            self.world.lab.story.tell(|| format!("{id} refuses: {error:?}"));
        }
        Ok(())
    }

    fn consume(&mut self, args: &mut Args<'_>) -> Outcome {
        let index = broker(args)?;
        let fetch = fetch_of(args)?;
        let (answer, records) = self.world.consume(index, &fetch);
        let id = self.world.brokers[index].id;
        self.world.lab.story.tell(|| format!("{id} -> consumer {}", show::answer(&answer, &records)));
        Ok(())
    }

    fn wait(&mut self, args: &mut Args<'_>) -> Outcome {
        let index = broker(args)?;
        let token = args.key("token")?;
        let reader = match args.take_key("from") {
            Some(id) => Reader::Replica { id: NodeId(id.trim_start_matches('n').parse()?), broker_epoch: -1 },
            None => Reader::Consumer,
        };
        let fetch = fetch_of(args)?;
        self.world.wait(index, token, reader, &fetch);
        Ok(())
    }

    /// Sends a fetch with arbitrary fields.
    fn ask(&mut self, args: &mut Args<'_>) -> Outcome {
        let to = self.world.brokers[broker(args)?].id;
        let from = NodeId(args.take_key("from").unwrap_or("n2").trim_start_matches('n').parse()?);
        let broker_epoch = args.key_or("broker-epoch", 1)?;
        let message = Message::Fetch { from, to, broker_epoch, fetch: fetch_of(args)? };
        self.world.lab.story.tell(|| show::message(&message));
        self.world.lab.send(message);
        let slot = self.world.lab.queue.len() - 1;
        self.world.deliver(slot);
        // Drops the response, if the broker is up and sent one.
        if self.world.lab.queue.len() > slot {
            self.world.lab.queue.remove(self.world.lab.queue.len() - 1);
        }
        Ok(())
    }

    /// Decides a leader's oldest AlterPartition, and delivers the response.
    fn decide(&mut self, how: &str, args: &mut Args<'_>) -> Outcome {
        let leader = End::Broker(self.world.brokers[broker(args)?].id);
        let refusal = args.next_pos().map(error).transpose()?;
        let Some(slot) = self.slot(leader, End::Controller) else { return Ok(()) };
        if how == "decide" {
            self.world.deliver(slot);
        } else if let Message::Alter { request } = self.world.lab.queue.remove(slot) {
            if how == "vanish" {
                let _ = self.world.controller.alter(&request);
            }
            self.world.decided(request, refusal.map(Err));
        }
        self.deliver(End::Controller, leader);
        Ok(())
    }

    /// Sends a duplicate of a leader's last AlterPartition.
    fn repeat_proposal(&mut self, args: &mut Args<'_>) -> Outcome {
        let requested = self.world.brokers[broker(args)?].request.clone();
        if let Some(request) = requested {
            self.world.lab.send(Message::Alter { request });
        }
        Ok(())
    }

    /// Gives the latest metadata to the named brokers, or to all that run.
    fn learn(&mut self, args: &mut Args<'_>) -> Outcome {
        let newest = self.world.controller.newest();
        let mut named = args.rest().into_iter().map(index).collect::<Outcome<Vec<_>>>()?;
        if named.is_empty() {
            named.extend(0..self.world.brokers.len());
        }
        for index in named {
            if self.world.brokers[index].host.core.is_some() {
                self.world.learn(index, newest);
            }
        }
        Ok(())
    }

    fn change(&mut self, name: &str, args: &mut Args<'_>) -> Outcome {
        let id = self.world.brokers[broker(args)?].id;
        let controller = &mut self.world.controller;
        match name {
            "elect" => {
                let clean = controller.candidates().contains(&id);
                if clean != (args.next_pos() == Some("uncleanly")) {
                    controller.elect(id);
                } else {
                    self.world.lab.story.tell(|| format!("{id} cannot be elected like that"));
                }
            }
            "fence" => controller.fence(id),
            _ => controller.unfence(id),
        }
        Ok(())
    }
}

fn index(name: &str) -> Outcome<usize> {
    let id: usize = name.trim_start_matches('n').parse()?;
    id.checked_sub(1).ok_or_else(|| "brokers are n1, n2, n3".into())
}

fn broker(args: &mut Args<'_>) -> Outcome<usize> {
    index(args.next_pos().ok_or("which broker?")?)
}

fn end(args: &mut Args<'_>) -> Outcome<End> {
    match args.next_pos().ok_or("from whom, to whom?")? {
        "controller" => Ok(End::Controller),
        name => Ok(End::Broker(NodeId(index(name)? as i32 + 1))),
    }
}

fn fetch_of(args: &mut Args<'_>) -> Outcome<PartitionFetch> {
    let offset = args.key_or("offset", 0)?;
    let leader_epoch = args.key_or("epoch", NO_EPOCH)?;
    let last_epoch = args.key_or("last", NO_EPOCH)?;
    Ok(PartitionFetch { leader_epoch, offset, last_epoch })
}

fn error(name: &str) -> Outcome<PartitionError> {
    use PartitionError::{
        FencedLeaderEpoch, IneligibleReplica, InvalidUpdateVersion, NewLeaderElected, NotController,
    };
    let known = [FencedLeaderEpoch, IneligibleReplica, InvalidUpdateVersion, NewLeaderElected, NotController];
    let found = known.into_iter().find(|error| format!("{error:?}") == name);
    found.ok_or_else(|| format!("unknown error {name}").into())
}

impl Script for Session {
    fn run(&mut self, verb: &str, args: &mut Args<'_>) -> Outcome<String> {
        self.world.lab.story.record();
        let mut output = self.step(verb, args)? + &self.world.lab.story.take();
        self.world.note_recovered();
        for property in invariants::broken(&self.world) {
            if !self.unclean || invariants::UNDER_UNCLEAN_ELECTION.contains(&property) {
                output.push_str(&format!("BROKEN {property}\n"));
            }
        }
        Ok(output)
    }
}

#[test]
fn transcripts() {
    check_folder("tests/scripts/partition", 39, || Session::new(Rules::default()));
}
