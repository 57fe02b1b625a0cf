//! A quorum of the reference: the shipped replicas ([`highwater_quorum::Replica`]), with their logs and files
//! on simulated disks. The lab's time stands still, and the player picks every message and timer.
//!
//! - Each node has its own clock, which advances only when the node beats or its timer fires. Clocks only
//!   decide timeouts, so they need not agree.
//! - The timeout for a silent leader (hours) is far longer than the request timeout (a minute), which is
//!   longer than an election (a second or two). So a node that beats does not campaign, and a candidate whose
//!   timer fires still accepts responses to its earlier requests.
//! - As in Kafka's controllers, a leader accepts records only once its epoch's opening record is committed.
//! - A flush is a message from a node to itself. A response carries one batch, which is one record.

mod names;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::time::Duration;

use bytes::Bytes;
use highwater_conformance_suite::checks::Observation;
use highwater_core::batch::batches;
use highwater_core::quorum::{QuorumRules, Timer};
use highwater_lab::{Driver, Lab};
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_quorum::{
    Config, Epoch, Input, Instant, NodeId, Offset, Output, Replica, ReplicaKey, Request, Response, RoleName,
    StateMachine, Uuid,
};

use names::{describe, kind_of, kind_of_response};

use super::Check;
use super::probes::{forged_answer, quorum_answer, quorum_request};
use super::trial::Trials;
use crate::checks::kraft::commit::AppliedState;
use highwater_conformance_suite::scenario::{Kind, Member, Role, Value};
use highwater_conformance_suite::targets::probe::{
    Forgeries, ProbeParameter, ProbeRequest, ProbeResponse, Probes,
};
use highwater_conformance_suite::targets::voters::Voters;
use highwater_conformance_suite::targets::{
    Builder, Capability, Entry, Envelope, Fault, Lifecycle, Messages, NodeView, Progress, Quorum, Setup,
    System, Timers,
};

/// How long a leader may be silent. Far longer than all the beats of a scenario combined.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10 * 3_600);

/// The setting for how many bytes of log trigger a snapshot, after which the earlier log is discarded.
const SNAPSHOTS: &str = "metadata.log.max.record.bytes.between.snapshots";

type Running = Replica<SimulatedDisk, Digest>;

/// Builds quorums of the reference.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReferenceQuorum {
    rules: QuorumRules,
}

impl ReferenceQuorum {
    /// The reference with a flaw in its quorum core.
    ///
    /// # Errors
    /// If the core has no flaw with this id.
    #[cfg(feature = "flaws")]
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        let rules = super::flawed(highwater_core::quorum::QUORUM_FLAWS, id);
        if rules == QuorumRules::default() {
            return Err(format!("the reference's quorum has no flaw {id}"));
        }
        Ok(Self { rules })
    }
}

impl Builder for ReferenceQuorum {
    fn name(&self) -> String {
        "reference".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        use Capability as C;
        [
            C::Processes,
            C::LostTails,
            C::LostDisks,
            C::Timers,
            C::Messages,
            C::Quorum,
            C::Resign,
            C::Votes,
            C::PreVote,
            C::NoPreVote,
            C::Pull,
            C::OpeningRecord,
            C::Flushes,
            C::Announcements,
            C::ResignedAfterRestart,
            C::CheckQuorum,
            C::DirectoryIds,
            C::Searches,
            C::Probes,
            C::Forgeries,
            C::VoterChanges,
            C::Snapshots,
        ]
        .into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        Ok(Box::new(World::new(self.rules, setup, false)?))
    }

    fn build_dynamic(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        // The checks must see each voter set before a snapshot replaces it.
        setup.without_config()?;
        Ok(Box::new(World::new(self.rules, setup, true)?))
    }
}

impl World {
    fn new(rules: QuorumRules, setup: &Setup, is_dynamic: bool) -> Result<Self, Fault> {
        let mut config = Config::new("conformance", 1, []);
        config.pre_vote = setup.pre_vote;
        (config.fetch_timeout, config.request_timeout) = (LEADER_TIMEOUT, LEADER_TIMEOUT / 600);
        config.first_election_timeout_max = None;
        // Smaller than one batch, and only part of a snapshot.
        config.fetch_bytes_max = 60;
        for (key, value) in &setup.config {
            let wrong = || Fault::Unsupported(format!("{key}={value} of a quorum"));
            match key.as_str() {
                SNAPSHOTS => config.snapshot_bytes = value.parse().map_err(|_| wrong())?,
                _ => return Err(wrong()),
            }
        }
        let mut world = World {
            rules,
            is_dynamic,
            config,
            seed: setup.seed,
            nodes: BTreeMap::new(),
            lab: Lab::new(setup.seed),
            callers: BTreeMap::new(),
            probed: None,
            trials: Trials::default(),
            touched: Vec::new(),
            digests: BTreeMap::new(),
        };
        for member in &setup.quorum {
            let disk = SimulatedDisk::new(setup.seed ^ u64::from(member.0));
            world.nodes.insert(*member, Node { disk, replica: None, directories: Vec::new(), view: None });
            let directory = world.format(*member)?;
            world.config.voters.push(ReplicaKey { id: id_of(*member), directory });
        }
        if is_dynamic {
            let voters = setup.quorum.iter().filter(|member| !setup.observers.contains(member));
            world.write_initial_voters(&voters.copied().collect::<Vec<_>>())?;
        }
        setup.quorum.iter().try_for_each(|member| world.open(*member))?;
        Ok(world)
    }
}

/// A hash of the applied records, in order.
struct Digest(u64);

impl StateMachine for Digest {
    type Answer = ();

    fn apply(&mut self, offset: Offset, epoch: Epoch, record: &[u8]) {
        self.0 = highwater_model::check::fingerprint(&(self.0, offset, epoch, record));
    }

    fn snapshot(&self, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&self.0.to_be_bytes())
    }

    fn restore(from: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = [0; 8];
        from.read_exact(&mut bytes)?;
        Ok(Self(u64::from_be_bytes(bytes)))
    }
}

struct Node {
    disk: SimulatedDisk,
    replica: Option<Running>,
    /// The ids of all the disks it has had.
    directories: Vec<Uuid>,
    /// Its cached view, cleared whenever the node is touched.
    view: Option<NodeView>,
}

/// A message, with its sender and receiver.
type Message = (Member, Member, Body);

#[derive(Debug, Clone)]
enum Body {
    Request { correlation: u64, request: Request },
    Response { correlation: u64, request: Kind, response: Response, bytes: Bytes },
    Flush,
}

/// Who waits for the response to a request.
enum Caller {
    Node {
        member: Member,
        correlation: u64,
        request: Kind,
    },
    /// A node that has since stopped.
    Gone,
    Probe,
}

struct World {
    rules: QuorumRules,
    is_dynamic: bool,
    config: Config,
    seed: u64,
    nodes: BTreeMap<Member, Node>,
    lab: Lab<Member, Message, Fault>,
    /// The sender of each pending request, by token.
    callers: BTreeMap<u64, Caller>,
    /// The response to the current probe.
    probed: Option<(Response, Bytes)>,
    trials: Trials,
    /// The nodes that have taken a step since the last self-check.
    touched: Vec<Member>,
    /// The first digest that any node had at each applied offset.
    digests: BTreeMap<Offset, u64>,
}

fn id_of(member: Member) -> NodeId {
    NodeId(member.0.into())
}

fn member_of(id: NodeId) -> Result<Member, Fault> {
    u8::try_from(id.0).map(Member).map_err(|_| Fault::Broken(format!("a node with the id {}", id.0)))
}

fn broken(error: impl std::fmt::Display) -> Fault {
    Fault::Broken(error.to_string())
}

impl World {
    fn check_touched(&mut self) -> Check {
        while let Some(member) = self.touched.pop() {
            let Some(Node { replica: Some(replica), .. }) = self.nodes.get(&member) else { continue };
            let (applied, digest) = (replica.status().applied, replica.machine().0);
            let first = *self.digests.entry(applied).or_insert(digest);
            AppliedState { node: &member, applied, digest, first }.check()?;
            // The trials treat every node outside the voter set as an intruder.
            if !self.is_dynamic {
                self.trials.quorum(replica.quorum(), self.lab.time_of(member))?;
            }
        }
        Ok(())
    }

    fn node(&mut self, member: Member) -> Result<&mut Node, Fault> {
        let node =
            self.nodes.get_mut(&member).ok_or_else(|| Fault::Broken(format!("there is no {member}")))?;
        node.view = None;
        Ok(node)
    }

    fn config_of(&self, member: Member) -> Config {
        Config { id: id_of(member), ..self.config.clone() }
    }

    fn format(&mut self, member: Member) -> Result<Uuid, Fault> {
        let config = self.config_of(member);
        let format = if self.is_dynamic { Running::format_joining } else { Running::format };
        let node = self.node(member)?;
        let directory = format(&config, &node.disk).map_err(broken)?;
        node.directories.push(directory);
        Ok(directory)
    }

    fn open(&mut self, member: Member) -> Result<(), Fault> {
        let (config, disk) = (self.config_of(member), self.node(member)?.disk.clone());
        self.lab.start(member);
        let seed = self.seed ^ u64::from(member.0) << 8 ^ u64::from(self.lab.incarnation(member)) << 16;
        let opened = Replica::open_under(self.rules, config, disk, Digest(0), seed, self.lab.time_of(member));
        self.node(member)?.replica = Some(opened.map_err(broken)?);
        self.carry_out(member)
    }

    /// A node's replica for inspection, unless it is down.
    fn running(&self, member: Member) -> Option<&Running> {
        self.nodes.get(&member)?.replica.as_ref()
    }

    fn replica(&mut self, member: Member) -> Result<&mut Running, Fault> {
        self.node(member)?.replica.as_mut().ok_or_else(|| broken(format!("{member} is down")))
    }

    /// Calls a replica with the time on its clock, and handles its outputs.
    fn act<T>(&mut self, member: Member, act: impl FnOnce(&mut Running, Instant) -> T) -> Result<T, Fault> {
        let now = self.lab.time_of(member);
        let result = act(self.replica(member)?, now);
        self.carry_out(member).map(|()| result)
    }

    fn handle(&mut self, member: Member, input: Input) -> Result<(), Fault> {
        self.act(member, |replica, now| replica.handle(now, input))
    }

    /// Advances a node's clock to `due`, and fires its timers.
    fn elapse(&mut self, member: Member, due: Instant) -> Result<(), Fault> {
        let (now, by_us) = (self.lab.now, due.0.saturating_sub(self.lab.time_of(member).0));
        self.lab.clock(member).jump(now, by_us);
        self.act(member, Replica::elapse)
    }

    fn carry_out(&mut self, from: Member) -> Result<(), Fault> {
        if !self.touched.contains(&from) {
            self.touched.push(from);
        }
        while let Some(output) = self.replica(from)?.poll() {
            let is_flush = |(of, _, body): &Message| *of == from && matches!(body, Body::Flush);
            let (to, body) = match output {
                Output::Send { to, correlation, request } => {
                    (member_of(to)?, Body::Request { correlation, request })
                }
                Output::Reply { token, response, bytes } => match self.callers.remove(&token) {
                    Some(Caller::Node { member, correlation, request }) => {
                        (member, Body::Response { correlation, request, response, bytes })
                    }
                    Some(Caller::Probe) => {
                        self.probed = Some((response, bytes));
                        continue;
                    }
                    Some(Caller::Gone) => continue,
                    None => return Err(broken("a response without a request")),
                },
                Output::Flush if !self.lab.queue.iter().any(is_flush) => (from, Body::Flush),
                Output::Flush | Output::Proposed { .. } | Output::Readable { .. } | Output::Report(_) => {
                    continue;
                }
                Output::Stopped(why) => return Err(Fault::Violated(format!("{from} stopped itself: {why}"))),
            };
            self.lab.post((from, to, body));
        }
        Ok(())
    }

    fn request(&mut self, to: Member, caller: Caller, request: Request) -> Result<(), Fault> {
        let token = self.lab.token();
        self.callers.insert(token, caller);
        self.handle(to, Input::Request { token, request })
    }

    /// The index of a message in the lab's queue.
    fn position(&self, id: u64) -> Result<usize, Fault> {
        self.lab.queue.position(id).ok_or_else(|| broken(format!("there is no message {id}")))
    }

    fn end(&mut self, member: Member, loss: Loss) -> Result<(), Fault> {
        let is_its =
            |caller: &&mut Caller| matches!(caller, Caller::Node { member: of, .. } if *of == member);
        self.callers.values_mut().filter(is_its).for_each(|caller| *caller = Caller::Gone);
        self.lab.crash(member);
        let node = self.node(member)?;
        node.replica = None;
        node.disk.crash(loss);
        Ok(())
    }
}

impl Driver for World {
    type Id = Member;
    type Event = Message;
    type Violation = Fault;

    fn lab(&mut self) -> &mut Lab<Member, Message, Fault> {
        &mut self.lab
    }

    fn receive(&mut self, (member, to, body): Message) {
        let result = match body {
            Body::Request { correlation, request } => {
                self.request(to, Caller::Node { member, correlation, request: kind_of(&request) }, request)
            }
            Body::Response { correlation, response, bytes, .. } => {
                self.handle(to, Input::Response { correlation, response, bytes })
            }
            Body::Flush => self.act(to, Replica::flush),
        };
        self.lab.report(result);
    }
}

impl System for World {
    fn self_check(&mut self) -> Result<(), Fault> {
        self.check_touched().map_err(Fault::Violated)
    }

    fn lifecycle(&mut self) -> Option<&mut dyn Lifecycle> {
        Some(self)
    }

    fn timers(&mut self) -> Option<&mut dyn Timers> {
        Some(self)
    }

    fn messages(&mut self) -> Option<&mut dyn Messages> {
        Some(self)
    }

    fn quorum(&mut self) -> Option<&mut dyn Quorum> {
        Some(self)
    }

    fn voters(&mut self) -> Option<&mut dyn Voters> {
        self.is_dynamic.then_some(self)
    }

    fn probes(&mut self) -> Option<&mut dyn Probes> {
        Some(self)
    }

    fn forgeries(&mut self) -> Option<&mut dyn Forgeries> {
        Some(self)
    }
}

impl Lifecycle for World {
    fn kill(&mut self, node: Member) -> Result<(), Fault> {
        self.end(node, Loss::Nothing)
    }

    fn crash(&mut self, node: Member) -> Result<(), Fault> {
        self.end(node, Loss::Everything)
    }

    fn start(&mut self, node: Member) -> Result<(), Fault> {
        self.open(node)
    }

    fn wipe(&mut self, node: Member) -> Result<(), Fault> {
        self.end(node, Loss::Everything)?;
        let seed = self.seed;
        let at = self.node(node)?;
        at.disk = SimulatedDisk::new(seed ^ u64::from(node.0) ^ (at.directories.len() as u64 + 1) << 8);
        self.format(node)?;
        self.open(node)
    }
}

/// When a replica's next timeout is due. An observer with no known leader has none.
fn timeout(replica: &Running) -> Option<Instant> {
    let timers = [Timer::Election, Timer::Fetch, Timer::CheckQuorum];
    timers.into_iter().find_map(|timer| replica.quorum().deadline_of(timer))
}

impl Timers for World {
    fn expire(&mut self, node: Member) -> Result<(), Fault> {
        timeout(self.replica(node)?).map_or(Ok(()), |due| self.elapse(node, due))
    }

    fn beat(&mut self, node: Member) -> Result<(), Fault> {
        let replica = self.replica(node)?;
        // A leader announces itself to silent voters, and other nodes do whatever is due next, unless an
        // election is due first.
        let due = replica.quorum().deadline_of(Timer::Beat).or_else(|| replica.deadline());
        match due.filter(|due| timeout(replica).is_none_or(|election| *due < election)) {
            Some(due) => self.elapse(node, due),
            None => self.carry_out(node),
        }
    }
}

impl Messages for World {
    fn pending(&mut self) -> Result<Vec<Envelope>, Fault> {
        let envelope = |(id, (from, to, body)): (u64, &Message)| {
            let (kind, text) = match body {
                Body::Request { request, .. } => (kind_of(request), describe(request)),
                Body::Response { request, response, .. } => {
                    let (epoch, _) = response.epoch_and_leader();
                    (kind_of_response(*request), format!("epoch {epoch}"))
                }
                Body::Flush => (Kind::Flush, String::new()),
            };
            Envelope { id, kind, from: *from, to: *to, text }
        };
        Ok(self.lab.queue.posted().map(envelope).collect())
    }

    fn deliver(&mut self, id: u64) -> Result<(), Fault> {
        let index = self.position(id)?;
        Driver::deliver(self, index);
        self.lab.check()
    }

    fn lose(&mut self, id: u64) -> Result<(), Fault> {
        self.position(id).map(|index| drop(self.lab.queue.remove(index)))
    }

    fn duplicate(&mut self, id: u64) -> Result<(), Fault> {
        self.receive(self.lab.queue[self.position(id)?].clone());
        self.lab.check()
    }
}

impl Probes for World {
    fn ask(&mut self, node: Member, question: &ProbeRequest) -> Result<ProbeResponse, Fault> {
        let request = quorum_request(node, question, |member| self.key_of(member))?
            .ok_or_else(|| Fault::Unsupported(format!("{question}: a quorum has no topics")))?;
        self.request(node, Caller::Probe, request)?;
        let (response, bytes) =
            self.probed.take().ok_or_else(|| broken(format!("{node} does not respond immediately")))?;
        quorum_answer(&response, &bytes)
    }

    fn landmark(
        &mut self,
        node: Member,
        _topic: Option<&str>,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, Fault> {
        let replica = self.node(node)?.replica.as_ref();
        let Some(status) = replica.map(Replica::status) else { return Ok(None) };
        Ok(match parameter {
            ProbeParameter::Epoch => Some(status.epoch.into()),
            ProbeParameter::Start => Some(status.log_start),
            ProbeParameter::End => Some(status.log_end),
            ProbeParameter::EpochOf(value) | ProbeParameter::OffsetOf(value) => {
                let is_offset = matches!(parameter, ProbeParameter::OffsetOf(_));
                let view = self.view(node)?;
                view.and_then(|view| {
                    let at = view.log.iter().position(|entry| entry.value.as_ref() == Some(value))?;
                    let number = if is_offset { view.log_start + at as u64 } else { view.log[at].epoch };
                    i64::try_from(number).ok()
                })
            }
            ProbeParameter::PartitionEpoch | ProbeParameter::BrokerEpoch(_) => None,
        })
    }
}

impl Forgeries for World {
    fn forge(&mut self, fetch: u64, records: &[(Value, u64)]) -> Result<(), Fault> {
        let (follower, leader, body) = self.lab.queue.remove(self.position(fetch)?);
        let Body::Request { correlation, request: Request::Fetch(requested) } = body else {
            return Err(broken(format!("message {fetch} is not a fetch")));
        };
        let (response, bytes) = forged_answer(&requested, id_of(leader), records)?;
        self.handle(follower, Input::Response { correlation, response, bytes })
    }
}

impl Quorum for World {
    fn append(&mut self, node: Member, value: &Value) -> Result<(), Fault> {
        let status = self.replica(node)?.status();
        if !status.serves {
            let why = match status.role {
                RoleName::Leader => {
                    "it leads, but the record that begins its epoch is not committed yet".to_owned()
                }
                role => format!("it is {role:?}, not the leader"),
            };
            return Err(Fault::Refused(why));
        }
        let token = self.lab.token();
        self.handle(node, Input::Propose { token, record: Bytes::from(value.clone()) })
    }

    fn resign(&mut self, node: Member) -> Result<(), Fault> {
        self.handle(node, Input::Resign)
    }

    fn snapshot(&mut self, node: Member) -> Result<(), Fault> {
        self.act(node, Replica::snapshot)
    }

    fn view(&mut self, node: Member) -> Result<Option<NodeView>, Fault> {
        if let Some(Node { view: Some(view), .. }) = self.nodes.get(&node) {
            return Ok(Some(view.clone()));
        }
        let Some(replica) = self.node(node)?.replica.as_ref() else { return Ok(None) };
        let status = replica.status();
        let bytes = replica.log().read(status.log_start, status.log_end, usize::MAX).map_err(broken)?;
        let mut log = Vec::new();
        for batch in batches(&bytes) {
            let batch = batch.map_err(broken)?;
            let epoch = number(batch.header().leader_epoch)?;
            for record in batch.records().map_err(broken)? {
                let record = record.map_err(broken)?;
                let value = (!batch.header().is_control())
                    .then(|| String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned());
                log.push(Entry { epoch, value });
            }
        }
        let voted = replica.quorum().election().voted;
        let view = Some(NodeView {
            role: match status.role {
                RoleName::Leader => Role::Leader,
                RoleName::Follower => Role::Follower,
                RoleName::Candidate | RoleName::Prospective => Role::Candidate,
                RoleName::Unattached | RoleName::Voted | RoleName::Resigned => Role::Unattached,
                RoleName::Observer => Role::Observer,
            },
            epoch: number(status.epoch)?,
            leader: status.leader.map(member_of).transpose()?,
            voted: voted.map(|candidate| member_of(candidate.id)).transpose()?,
            log_start: number(status.log_start)?,
            log,
            committed: number(replica.quorum().high_watermark().unwrap_or(0))?,
        });
        self.node(node)?.view.clone_from(&view);
        Ok(view)
    }

    fn progress(&mut self, node: Member) -> Result<Option<Progress>, Fault> {
        let Some(replica) = self.running(node) else { return Ok(None) };
        let status = replica.status();
        Ok(Some(Progress {
            snapshot: number(replica.quorum().snapshot().map_or(0, |snapshot| snapshot.end))?,
            applied: number(status.applied)?,
            committed: number(status.committed)?,
        }))
    }
}

fn number(found: impl TryInto<u64> + std::fmt::Display + Copy) -> Result<u64, Fault> {
    found.try_into().map_err(|_| broken(format!("a negative number, {found}")))
}
