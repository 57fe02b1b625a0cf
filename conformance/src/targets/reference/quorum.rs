//! A quorum of the reference: the shipped replicas ([`highwater_quorum::Replica`]), with their logs and files
//! on simulated disks.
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
use highwater_core::batch::batches;
use highwater_core::quorum::{self, Timer, reconfig};
use highwater_log::disk::{Loss, SimulatedDisk};
use highwater_quorum::{
    Config, Epoch, Input, Instant, NodeId, Offset, Output, Replica, ReplicaKey, Request, Response, RoleName,
    StateMachine, Uuid,
};

use names::{kind_of, kind_of_answer, told};

use super::Check;
use super::probes::{forged_answer, quorum_answer, quorum_request};
use super::trial::Trials;
use crate::scenario::{Kind, Member, Role, Value};
use crate::targets::probe::{Answer, Forgeries, Landmark, Probes, Question};
use crate::targets::voters::Voters;
use crate::targets::{
    Builder, Capability, Entry, Envelope, Extension, Fault, Lifecycle, Messages, NodeView, Progress, Quorum,
    Setup, System, Timers,
};

/// How long a leader may be silent. Far longer than all the beats of a scenario combined.
const PATIENCE: Duration = Duration::from_secs(10 * 3_600);

/// The setting for how many bytes of log trigger a snapshot, after which the earlier log is discarded.
const SNAPSHOTS: &str = "metadata.log.max.record.bytes.between.snapshots";

type Rules = (quorum::Rules, reconfig::Rules);

/// Builds quorums of the reference.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReferenceQuorum {
    rules: Rules,
}

impl ReferenceQuorum {
    /// The reference with a flaw in its quorum core.
    ///
    /// # Errors
    /// If the core has no flaw with this id.
    #[cfg(feature = "flaws")]
    pub fn with_flaw(id: &str) -> Result<Self, String> {
        let rules = (super::flawed(quorum::FLAWS, id), super::flawed(reconfig::FLAWS, id));
        if rules == Rules::default() {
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
        ]
        .into()
    }

    fn extensions(&self) -> BTreeSet<Extension> {
        [Extension::VoterChanges, Extension::Snapshots].into()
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
    fn new(rules: Rules, setup: &Setup, is_dynamic: bool) -> Result<Self, Fault> {
        let mut config = Config::new("conformance", 1, []);
        config.pre_vote = setup.pre_vote;
        (config.fetch_timeout, config.request_timeout) = (PATIENCE, PATIENCE / 600);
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
            mail: BTreeMap::new(),
            callers: BTreeMap::new(),
            gone: BTreeSet::new(),
            probe: None,
            probed: None,
            last: 0,
            trials: Trials::default(),
            touched: Vec::new(),
            digests: BTreeMap::new(),
        };
        for member in &setup.quorum {
            let disk = SimulatedDisk::new(setup.seed ^ u64::from(member.0));
            let node =
                Node { disk, replica: None, now: Instant(0), directories: Vec::new(), starts: 0, view: None };
            world.nodes.insert(*member, node);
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
    replica: Option<Replica<SimulatedDisk, Digest>>,
    now: Instant,
    /// The ids of all the disks it has had.
    directories: Vec<Uuid>,
    /// The number of times it has started.
    starts: u64,
    /// Its cached view, cleared whenever the node is touched.
    view: Option<NodeView>,
}

#[derive(Debug, Clone)]
enum Mail {
    Request { correlation: u64, request: Request },
    Response { correlation: u64, request: Kind, response: Response, bytes: Bytes },
    Flush,
}

struct World {
    rules: Rules,
    is_dynamic: bool,
    config: Config,
    seed: u64,
    nodes: BTreeMap<Member, Node>,
    /// The messages in flight by id, each with its sender and receiver.
    mail: BTreeMap<u64, (Member, Member, Mail)>,
    /// The sender of each pending request, by token.
    callers: BTreeMap<u64, (Member, u64, Kind)>,
    /// The tokens of requests whose sender has since stopped. Their responses are dropped.
    gone: BTreeSet<u64>,
    /// The token of the current probe, and its response.
    probe: Option<u64>,
    probed: Option<(Response, Bytes)>,
    last: u64,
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
            let Some(Node { replica: Some(replica), now, .. }) = self.nodes.get(&member) else { continue };
            let (applied, digest) = (replica.status().applied, replica.machine().0);
            demand!(
                *self.digests.entry(applied).or_insert(digest) == digest,
                "kraft/safety/6",
                "the state that was seen there before",
                "{member} with a different state after applying up to offset {applied}"
            );
            // The trials treat every node outside the voter set as an intruder.
            if !self.is_dynamic {
                self.trials.quorum(replica.quorum(), *now)?;
            }
        }
        Ok(())
    }

    fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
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
        let format =
            if self.is_dynamic { Replica::<_, Digest>::format_joining } else { Replica::<_, Digest>::format };
        let node = self.node(member)?;
        let directory = format(&config, &node.disk).map_err(broken)?;
        node.directories.push(directory);
        Ok(directory)
    }

    fn open(&mut self, member: Member) -> Result<(), Fault> {
        let (config, rules) = (self.config_of(member), self.rules);
        let seed = self.seed;
        let node = self.node(member)?;
        node.starts += 1;
        let dice = seed ^ u64::from(member.0) << 8 ^ node.starts << 16;
        node.replica = Some(open(rules, config, node.disk.clone(), dice, node.now).map_err(broken)?);
        self.carry_out(member)
    }

    fn replica(&mut self, member: Member) -> Result<(&mut Replica<SimulatedDisk, Digest>, Instant), Fault> {
        let node = self.node(member)?;
        let now = node.now;
        node.replica.as_mut().map(|replica| (replica, now)).ok_or_else(|| broken(format!("{member} is down")))
    }

    fn handle(&mut self, member: Member, input: Input) -> Result<(), Fault> {
        let (replica, now) = self.replica(member)?;
        replica.handle(now, input);
        self.carry_out(member)
    }

    fn carry_out(&mut self, member: Member) -> Result<(), Fault> {
        if !self.touched.contains(&member) {
            self.touched.push(member);
        }
        loop {
            let (replica, _) = self.replica(member)?;
            let Some(output) = replica.poll() else { return Ok(()) };
            match output {
                Output::Send { to, correlation, request } => {
                    let id = self.next();
                    self.mail.insert(id, (member, member_of(to)?, Mail::Request { correlation, request }));
                }
                Output::Reply { token, response, bytes } => {
                    if self.gone.remove(&token) {
                        continue;
                    }
                    if self.probe == Some(token) {
                        self.probed = Some((response, bytes));
                        continue;
                    }
                    let caller = self.callers.remove(&token);
                    let (to, correlation, request) =
                        caller.ok_or_else(|| broken("a response without a request"))?;
                    let id = self.next();
                    let mail = Mail::Response { correlation, request, response, bytes };
                    self.mail.insert(id, (member, to, mail));
                }
                Output::Flush => {
                    let is_flush = |(from, _, mail): &(Member, Member, Mail)| {
                        *from == member && matches!(mail, Mail::Flush)
                    };
                    if !self.mail.values().any(is_flush) {
                        let id = self.next();
                        self.mail.insert(id, (member, member, Mail::Flush));
                    }
                }
                Output::Proposed { .. } | Output::Readable { .. } | Output::Report(_) => {}
                Output::Stopped(why) => {
                    return Err(Fault::Violated(format!("{member} stopped itself: {why}")));
                }
            }
        }
    }

    fn arrive(&mut self, from: Member, to: Member, mail: Mail) -> Result<(), Fault> {
        match mail {
            Mail::Request { correlation, request } => {
                let token = self.next();
                self.callers.insert(token, (from, correlation, kind_of(&request)));
                self.handle(to, Input::Request { token, request })
            }
            Mail::Response { correlation, response, bytes, .. } => {
                self.handle(to, Input::Response { correlation, response, bytes })
            }
            Mail::Flush => {
                let (replica, now) = self.replica(to)?;
                replica.flush(now);
                self.carry_out(to)
            }
        }
    }

    fn end(&mut self, member: Member, loss: Loss) -> Result<(), Fault> {
        let gone = &mut self.gone;
        self.callers.retain(|token, (caller, ..)| {
            let stays = *caller != member;
            if !stays {
                gone.insert(*token);
            }
            stays
        });
        let node = self.node(member)?;
        node.replica = None;
        node.disk.crash(loss);
        Ok(())
    }
}

/// Opens a replica under these rules.
#[cfg(feature = "flaws")]
fn open(
    rules: Rules,
    config: Config,
    disk: SimulatedDisk,
    seed: u64,
    now: Instant,
) -> Result<Replica<SimulatedDisk, Digest>, highwater_quorum::OpenError> {
    Replica::open_with_rules(rules, config, disk, Digest(0), seed, now)
}

/// Opens a replica. Without flaws, there are only the protocol's rules.
#[cfg(not(feature = "flaws"))]
fn open(
    _rules: Rules,
    config: Config,
    disk: SimulatedDisk,
    seed: u64,
    now: Instant,
) -> Result<Replica<SimulatedDisk, Digest>, highwater_quorum::OpenError> {
    Replica::open(config, disk, Digest(0), seed, now)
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

impl Timers for World {
    fn expire(&mut self, node: Member) -> Result<(), Fault> {
        let at = self.node(node)?;
        let replica = at.replica.as_mut().ok_or_else(|| broken(format!("{node} is down")))?;
        let timers = [Timer::Election, Timer::Fetch, Timer::CheckQuorum];
        let due = timers.into_iter().find_map(|timer| replica.quorum().deadline_of(timer));
        // An observer with no known leader has no timeout.
        let Some(due) = due else { return Ok(()) };
        at.now = due.max(at.now);
        replica.elapse(at.now);
        self.carry_out(node)
    }

    fn beat(&mut self, node: Member) -> Result<(), Fault> {
        let at = self.node(node)?;
        let replica = at.replica.as_mut().ok_or_else(|| broken(format!("{node} is down")))?;
        let elections = [Timer::Election, Timer::Fetch, Timer::CheckQuorum];
        let election = elections.into_iter().find_map(|timer| replica.quorum().deadline_of(timer));
        // A leader announces itself to silent voters, and other nodes do whatever is due next, unless an
        // election is due first.
        let due = replica.quorum().deadline_of(Timer::Beat).or_else(|| replica.deadline());
        let due = due.filter(|due| election.is_none_or(|election| *due < election));
        if let Some(due) = due {
            at.now = due.max(at.now);
            replica.elapse(at.now);
        }
        self.carry_out(node)
    }
}

impl Messages for World {
    fn pending(&mut self) -> Result<Vec<Envelope>, Fault> {
        let envelope = |(id, (from, to, mail)): (&u64, &(Member, Member, Mail))| {
            let (kind, text) = match mail {
                Mail::Request { request, .. } => (kind_of(request), told(request)),
                Mail::Response { request, response, .. } => {
                    let (epoch, _) = response.epoch_and_leader();
                    (kind_of_answer(*request), format!("epoch {epoch}"))
                }
                Mail::Flush => (Kind::Flush, String::new()),
            };
            Envelope { id: *id, kind, from: *from, to: *to, text }
        };
        Ok(self.mail.iter().map(envelope).collect())
    }

    fn deliver(&mut self, id: u64) -> Result<(), Fault> {
        let (from, to, mail) =
            self.mail.remove(&id).ok_or_else(|| broken(format!("there is no message {id}")))?;
        self.arrive(from, to, mail)
    }

    fn lose(&mut self, id: u64) -> Result<(), Fault> {
        self.mail.remove(&id).map(drop).ok_or_else(|| broken(format!("there is no message {id}")))
    }

    fn duplicate(&mut self, id: u64) -> Result<(), Fault> {
        let (from, to, mail) =
            self.mail.get(&id).cloned().ok_or_else(|| broken(format!("there is no message {id}")))?;
        self.arrive(from, to, mail)
    }
}

impl Probes for World {
    fn ask(&mut self, node: Member, question: &Question) -> Result<Answer, Fault> {
        let request = quorum_request(node, question, |member| self.key_of(member))?
            .ok_or_else(|| Fault::Unsupported(format!("{question}: a quorum has no topics")))?;
        let token = self.next();
        self.probe = Some(token);
        self.handle(node, Input::Request { token, request })?;
        self.probe = None;
        let answer = self.probed.take();
        let (response, bytes) =
            answer.ok_or_else(|| broken(format!("{node} does not respond immediately")))?;
        quorum_answer(&response, &bytes)
    }

    fn landmark(
        &mut self,
        node: Member,
        _topic: Option<&str>,
        landmark: &Landmark,
    ) -> Result<Option<i64>, Fault> {
        let replica = self.node(node)?.replica.as_ref();
        let Some(status) = replica.map(Replica::status) else { return Ok(None) };
        Ok(match landmark {
            Landmark::Epoch => Some(status.epoch.into()),
            Landmark::Start => Some(status.log_start),
            Landmark::End => Some(status.log_end),
            Landmark::EpochOf(value) | Landmark::OffsetOf(value) => {
                let is_offset = matches!(landmark, Landmark::OffsetOf(_));
                let view = self.view(node)?;
                view.and_then(|view| {
                    let at = view.log.iter().position(|entry| entry.value.as_ref() == Some(value))?;
                    let number = if is_offset { view.log_start + at as u64 } else { view.log[at].epoch };
                    i64::try_from(number).ok()
                })
            }
            Landmark::PartitionEpoch | Landmark::BrokerEpoch(_) => None,
        })
    }
}

impl Forgeries for World {
    fn forge(&mut self, fetch: u64, records: &[(Value, u64)]) -> Result<(), Fault> {
        let (follower, leader, mail) =
            self.mail.remove(&fetch).ok_or_else(|| broken(format!("there is no message {fetch}")))?;
        let Mail::Request { correlation, request: Request::Fetch(asked) } = mail else {
            return Err(broken(format!("message {fetch} is not a fetch")));
        };
        let (response, bytes) = forged_answer(&asked, id_of(leader), records)?;
        self.handle(follower, Input::Response { correlation, response, bytes })
    }
}

impl Quorum for World {
    fn append(&mut self, node: Member, value: &Value) -> Result<(), Fault> {
        let (replica, _) = self.replica(node)?;
        let status = replica.status();
        if !status.serves {
            let why = match status.role {
                RoleName::Leader => {
                    "it leads, but the record that begins its epoch is not committed yet".to_owned()
                }
                role => format!("it is {role:?}, not the leader"),
            };
            return Err(Fault::Refused(why));
        }
        let token = self.next();
        self.handle(node, Input::Propose { token, record: Bytes::from(value.clone()) })
    }

    fn resign(&mut self, node: Member) -> Result<(), Fault> {
        self.handle(node, Input::Resign)
    }

    fn snapshot(&mut self, node: Member) -> Result<(), Fault> {
        let (replica, now) = self.replica(node)?;
        replica.snapshot(now);
        self.carry_out(node)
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
        let Some(replica) = self.nodes.get(&node).and_then(|node| node.replica.as_ref()) else {
            return Ok(None);
        };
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
