//! The live level: a group driven by its own ticks in simulated time, over a network that delays, drops and
//! duplicates messages.

mod membership;
mod replica;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use raft::eraftpb::{Entry, Message, MessageType};
use raft::{ReadOnlyOption, SnapshotStatus, StateRole};
use serde_json::{Value as Json, json};

use crate::disk::Disk;
use crate::protocol::{Failure, Request, broken, id_of, in_doubt, refused, unsupported};
use replica::{RECORD, Replica, TICK_MS};
use settings::{Rng, Settings};

const STRAGGLER_MS: u64 = 500;
/// How long after a fault leadership transfers may happen.
const TRANSFERS_MS: u64 = 300;
/// How long stalls and new membership changes continue after a fault. If they never stopped, a slow group
/// might never commit.
const HARDSHIP_MS: u64 = 10_000;
/// Caps a group's reboots so that it can make progress.
const REBOOTS_MAX: u64 = 15;
/// Retry interval for unanswered reads. A read is also retried immediately when the leader changes.
const READ_RETRY_MS: u64 = 40;

pub struct Group {
    settings: Settings,
    rng: Rng,
    now: u64,
    ids: Vec<u64>,
    up: BTreeMap<u64, Replica>,
    down: BTreeMap<u64, Disk>,
    cuts: BTreeSet<(u64, u64)>,
    /// In-flight messages and their senders, keyed by arrival time and sequence number.
    network: BTreeMap<(u64, u64), (u64, Message)>,
    /// Arrival time of the last message on each link. Only stragglers and duplicates are reordered.
    arrivals: BTreeMap<(u64, u64), u64>,
    /// Sequence counter for messages and reads.
    count: u64,
    /// How many more entries bursts may add. Without a limit, a slow follower could not catch up in time.
    burst_budget: u64,
    reboots_left: u64,
    /// When the last fault began or ended.
    last_fault: u64,
    /// When the last straggler and stall will have ended. Set by the first `steady` request.
    steady_from: Option<u64>,
}

impl Group {
    pub fn build(request: &Request, production: bool, lease_reads: bool) -> Result<Self, Failure> {
        let ids = request.quorum.iter().map(|name| id_of(name)).collect::<Result<Vec<u64>, Failure>>()?;
        let mut rng = Rng(request.seed);
        let mut settings = Settings::draw(&mut rng, ids.len(), production || lease_reads);
        if lease_reads {
            settings.config.read_only_option = ReadOnlyOption::LeaseBased;
        }
        let mut group = Self {
            burst_budget: 40 + 2 * settings.config.max_inflight_msgs as u64,
            settings,
            rng,
            now: 0,
            up: BTreeMap::new(),
            down: ids.iter().map(|id| (*id, Disk::new(ids.clone()))).collect(),
            ids: ids.clone(),
            cuts: BTreeSet::new(),
            network: BTreeMap::new(),
            arrivals: BTreeMap::new(),
            count: 0,
            last_fault: 0,
            steady_from: None,
            reboots_left: REBOOTS_MAX,
        };
        ids.into_iter().try_for_each(|id| group.start(id))?;
        Ok(group)
    }

    pub fn act(&mut self, request: &Request) -> Result<Json, Failure> {
        let node = || id_of(&request.node);
        let link = || Ok((id_of(&request.from)?, id_of(&request.to)?));
        if matches!(request.act.as_str(), "start" | "kill" | "crash" | "pause" | "resume" | "cut" | "heal") {
            self.last_fault = self.now;
        }
        match request.act.as_str() {
            "start" => self.start(node()?)?,
            "kill" | "crash" => self.end(node()?, request.act == "crash")?,
            "pause" | "resume" => self.replica(node()?)?.is_paused = request.act == "pause",
            "cut" => drop(self.cuts.insert(link()?)),
            "heal" => drop(self.cuts.remove(&link()?)),
            "pass" => (0..request.ms).for_each(|_| self.step()),
            "elapsed" => return Ok(json!(self.now)),
            "propose" => self.propose(node()?, &request.value, request.within_ms)?,
            "read" => return self.read(node()?, request.within_ms),
            "steady" => return Ok(self.steady()),
            "transfer" => {
                let (from, to) = link()?;
                self.replica(from)?.node.transfer_leader(to);
                self.run(from);
            }
            "reconfigure" => self.reconfigure(node()?, &request.voters)?,
            "members" => {
                let settled = self.up.get(&node()?).filter(|one| one.has_settled_members(&self.ids));
                let voters = settled.map(|one| &one.members.voters);
                return Ok(voters.map_or(Json::Null, |ids| ids.iter().map(|id| format!("n{id}")).collect()));
            }
            "status" => {
                let status =
                    |one: &Replica| json!({ "leads": one.leads, "term": one.term, "applied": one.records });
                return Ok(self.up.get(&node()?).map_or(Json::Null, status));
            }
            other => return Err(unsupported(format!("no {other} in a live group"))),
        }
        Ok(Json::Null)
    }

    fn reconfigure(&mut self, id: u64, voters: &[String]) -> Result<(), Failure> {
        let voters = voters.iter().map(|name| id_of(name)).collect::<Result<Vec<u64>, Failure>>()?;
        self.settings.change_rate = 0;
        // Otherwise a learner whose term is higher than the leader's never reports that term.
        self.settings.config.check_quorum = true;
        self.up.values_mut().for_each(|replica| replica.node.raft.check_quorum = true);
        let replica = self.up.get_mut(&id).filter(|replica| replica.node.raft.state == StateRole::Leader);
        let replica = replica.ok_or_else(|| refused(format!("n{id} does not lead")))?;
        let proposed =
            membership::towards(&mut replica.node, &replica.members, &self.ids, &voters, &mut self.rng);
        self.run(id);
        proposed.unwrap_or(Ok(())).map_err(|error| refused(error.to_string()))
    }

    fn steady(&mut self) -> Json {
        self.settings.make_steady();
        let is_calm = self.now >= *self.steady_from.get_or_insert(self.now + 2 * STRAGGLER_MS);
        if !(is_calm && self.up.values().all(|replica| replica.has_only_voters(&self.ids))) {
            return Json::Null;
        }
        let config = &self.settings.config;
        json!({
            "heartbeat-ms": config.heartbeat_tick as u64 * TICK_MS,
            "election-timeout-ms": config.max_election_tick() as u64 * TICK_MS,
            "pre-vote": config.pre_vote,
            "check-quorum": config.check_quorum,
            "sticky": config.check_quorum,
        })
    }

    fn start(&mut self, id: u64) -> Result<(), Failure> {
        let disk = self.down.remove(&id).ok_or_else(|| refused(format!("n{id} is not down")))?;
        let replica = Replica::start(id, disk, self.now, &self.settings, &mut self.rng).map_err(broken)?;
        self.up.insert(id, replica);
        Ok(())
    }

    fn end(&mut self, id: u64, is_crash: bool) -> Result<(), Failure> {
        let mut disk = std::mem::take(self.replica(id)?.node.mut_store());
        if is_crash {
            disk.crash();
        }
        self.up.remove(&id);
        self.down.insert(id, disk);
        Ok(())
    }

    fn replica(&mut self, id: u64) -> Result<&mut Replica, Failure> {
        self.up.get_mut(&id).ok_or_else(|| refused(format!("n{id} is not up")))
    }

    fn propose(&mut self, id: u64, value: &str, within_ms: u64) -> Result<(), Failure> {
        let window = self.settings.config.max_inflight_msgs as u64;
        let burst = if self.rng.one_in(self.settings.burst_rate) { self.rng.below(window + 8) } else { 0 };
        let burst = burst.min(self.burst_budget);
        let replica = self.replica(id)?;
        if !replica.leads || replica.node.raft.state != StateRole::Leader {
            return Err(refused(format!("n{id} does not lead")));
        }
        let before = replica.records.len();
        let entrance = if self.rng.one_in(self.settings.forward_rate) { self.follower_of(id) } else { id };
        let mut submit = |node: u64, data: &[u8]| {
            let replica = self.up.get_mut(&node).expect("a node that is up");
            replica.node.propose(Vec::new(), self.settings.padded(data, &mut self.rng))
        };
        submit(entrance, &[&[RECORD], value.as_bytes()].concat())
            .map_err(|error| refused(error.to_string()))?;
        // A burst would exhaust the uncommitted-bytes limit before a forwarded record arrives.
        let burst = if entrance == id { burst } else { 0 };
        self.burst_budget -= if burst % 4 == 3 {
            // A client's batch is one proposal with several entries.
            let entries = vec![Entry { data: b"-"[..].into(), ..Entry::default() }; burst as usize].into();
            let batch =
                Message { msg_type: MessageType::MsgPropose, from: id, entries, ..Message::default() };
            self.replica(id)?.node.step(batch).map_or(0, |()| burst)
        } else {
            (0..burst).take_while(|_| submit(id, b"-").is_ok()).count() as u64
        };
        self.run(entrance);
        for _ in 0..within_ms {
            self.step();
            let replica = self.replica(id)?;
            if replica.records.iter().skip(before).any(|record| record == value) {
                return Ok(());
            }
            if !replica.leads {
                break;
            }
        }
        Err(in_doubt(format!("n{id} has not applied it")))
    }

    /// Returns a follower that can reach `leader`, or `leader` itself if there is none.
    fn follower_of(&self, leader: u64) -> u64 {
        let follows = |(id, one): &(&u64, &Replica)| {
            **id != leader
                && one.node.raft.leader_id == leader
                && !one.is_paused
                && !self.cuts.contains(&(**id, leader))
        };
        self.up.iter().find(follows).map_or(leader, |(id, _)| *id)
    }

    fn read(&mut self, id: u64, within_ms: u64) -> Result<Json, Failure> {
        let (first, mut asked) = (self.count + 1, None);
        self.replica(id)?.reads.clear();
        for waited in 0..within_ms {
            self.count += 1;
            let context = self.count.to_be_bytes().to_vec();
            let replica = self.replica(id)?;
            let attempt = (replica.node.raft.leader_id, waited / READ_RETRY_MS);
            if asked.replace(attempt) != Some(attempt) {
                replica.node.read_index(context);
                self.run(id);
            }
            let Replica { reads, applied, records, .. } = self.replica(id)?;
            if reads
                .iter()
                .any(|read| read.request_ctx[..] >= first.to_be_bytes()[..] && read.index <= *applied)
            {
                return Ok(json!(records));
            }
            self.step();
        }
        Err(in_doubt(format!("n{id} has not reached a read index")))
    }

    /// Advances the simulation by one millisecond.
    fn step(&mut self) {
        self.now += 1;
        self.settings.relents = self.now >= self.last_fault + HARDSHIP_MS;
        while let Some(next) = self.network.first_entry().filter(|next| next.key().0 <= self.now) {
            let (from, message) = next.remove();
            let (to, is_snapshot) = (message.to, message.msg_type == MessageType::MsgSnapshot);
            let is_lost = self.cuts.contains(&(from, to)) || self.rng.one_in(self.settings.loss_rate);
            let arrives =
                self.up.get_mut(&to).filter(|_| !is_lost).map(|one| one.inbox.push(message)).is_some();
            let Some(sender) = self.up.get_mut(&from) else { continue };
            if is_snapshot {
                sender.node.report_snapshot(
                    to,
                    if arrives { SnapshotStatus::Finish } else { SnapshotStatus::Failure },
                );
            } else if !arrives && self.rng.one_in(self.settings.report_rate) {
                sender.node.report_unreachable(to);
            }
        }
        if self.now < self.last_fault + TRANSFERS_MS
            && self.rng.one_in(self.settings.transfer_rate)
            && let Some(replica) = self.up.get_mut(&self.rng.pick(&self.ids))
        {
            replica.node.transfer_leader(self.rng.pick(&self.ids));
        }
        for place in 0..self.ids.len() {
            if self.up.get(&self.ids[place]).is_some_and(|replica| replica.is_due(self.now)) {
                self.run(self.ids[place]);
            }
        }
    }

    fn run(&mut self, id: u64) {
        let Some(replica) = self.up.get_mut(&id).filter(|replica| !replica.is_paused) else { return };
        let messages = replica.run(self.now, &self.ids, &self.settings, &mut self.rng);
        let is_exposed = !messages.is_empty() && replica.node.store().is_dirty();
        if is_exposed && self.reboots_left > 0 && self.rng.one_in(self.settings.reboot_rate) {
            self.reboots_left -= 1;
            self.end(id, true).and_then(|()| self.start(id)).expect("a node that starts on its own storage");
        }
        for message in messages {
            // Library bug: `batch_append` may add entries to an empty message meant for a different index.
            let is_misplaced = |first: &Entry| {
                message.msg_type == MessageType::MsgAppend && first.index != message.index + 1
            };
            if self.settings.config.batch_append && message.entries.first().is_some_and(is_misplaced) {
                continue;
            }
            // Snapshots are large and use a separate connection, so they are often delayed or resent.
            let is_snapshot = message.msg_type == MessageType::MsgSnapshot;
            let rate = |usual: u64| if is_snapshot { usual.min(2) } else { usual };
            // The library requires unique read requests, and would append a duplicated proposal twice.
            if !matches!(message.msg_type, MessageType::MsgReadIndex | MessageType::MsgPropose)
                && self.rng.one_in(rate(self.settings.duplicate_rate))
            {
                self.send(id, message.clone(), true);
            }
            let straggles = self.rng.one_in(rate(self.settings.straggler_rate));
            self.send(id, message, straggles);
        }
    }

    fn send(&mut self, from: u64, message: Message, straggles: bool) {
        let arrival = if straggles {
            let longest = self.rng.pick(&[STRAGGLER_MS / 20, STRAGGLER_MS]);
            self.now + 1 + self.rng.below(longest)
        } else {
            let last = self.arrivals.entry((from, message.to)).or_default();
            *last = (self.now + 1 + self.rng.below(self.settings.latency)).max(*last);
            *last
        };
        self.count += 1;
        self.network.insert((arrival, self.count), (from, message));
    }
}
