//! The suite plays the peers of one server, so that it meets votes and epochs that faults only rarely bring about.
//!
//! It comes last: the other servers are killed for good, and what the server then commits is on its disk alone. Each part begins with a
//! new round, and is repeated until it holds, since a slow server may give a role up at any step.

mod broadcasts;
mod commits;
mod crash_points;
mod epoch_files;
mod epochs;
mod flushes;
mod fuzzy_snapshots;
mod holes;
mod interruptions;
mod invalid_packets;
mod kills;
mod late_flushes;
mod new_files;
mod notifications;
mod proposals;
mod recovered_tails;
mod retries;
mod roles;
mod votes;
mod wire;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_conformance_history::operation::Node;
use highwater_conformance_history::zookeeper::Op;
use highwater_conformance_suite::targets::Capability;
use tokio::time::{Instant, sleep};

use super::connection::{Broken, Connection, frame};
use super::scripts::CURRENT;
use super::{Nemesis, Stop, ZooKeeper};
use crate::workload::disk::{PLAYED_ERRORS, PLAYED_RENAMES};
use crate::workload::transcript::{Transcript, raw};
use crate::workload::{Completed, Reason, Requirement};
use wire::{Answers, LOOKING, PATIENCE, QUIET, Vote, greeting};

/// The server that is tested. With the lowest id, it keeps the election connections that its peers open.
const SERVER: Node = 1;

/// The peer that leads it.
const LEADER: Node = 2;

/// A server that is in nobody's configuration.
const STRANGER: Node = 99;

/// How long it may take to miss the others, and to answer the suite.
const CONTACT: Duration = Duration::from_secs(20);

/// How often it is asked for its vote in one attempt, and how long a later answer is waited for.
const ASKS: usize = 8;
const LATER_ANSWER: Duration = Duration::from_millis(20);

/// A leader that keeps its followers this long has had the time to commit, several times over.
const STALL: Duration = Duration::from_millis(1400);

const COUNTS_VOTES: Requirement =
    ("zab/vote/6", "that a server adopts only greater votes, and counts only those of voters in its round");
const JOINS: Requirement = ("zab/vote/9", "that a server joins only a leader that says so and has a quorum");
const LEADS: Requirement =
    ("zab/vote/9", "that a server leads if it has a quorum with the followers from its own round");
const SYNCHRONISES: Requirement =
    ("zab/sync/1", "that a leader makes each learner's history equal to its own");
const ACCEPTS: Requirement =
    ("zab/discovery/4", "that a learner acknowledges only a later epoch, and stores it");
const PROPOSES: Requirement = (
    "zab/discovery/5",
    "that a leader's epoch is later than a quorum's, and waits until a quorum has acknowledged it",
);
const ESTABLISHES: Requirement =
    ("zab/sync/13", "that a leader serves only once a quorum of voters has acknowledged NEWLEADER");
const GIVES_UP: Requirement =
    ("zab/discovery/7", "that a leader waits for a quorum no longer than `initLimit`");
const COMMITS: Requirement =
    ("zab/broadcast/4", "that a leader commits only what a quorum of different voters has acknowledged");
const COMMITS_IN_TIME: Requirement = (
    "zab/broadcast/4",
    "that a leader proposes a follower's requests, and commits what a quorum has acknowledged",
);
const STEPS_DOWN: Requirement =
    ("zab/broadcast/6", "that a leader steps down when only a minority of voters follows it");
const DROPS_LATE: Requirement = (
    "zab/broadcast/6",
    "that a leader drops followers that answer pings, and leave a proposal unacknowledged",
);
const KEEPS_EPOCHS: Requirement = ("zab/log/1", "that the accepted and current epochs outlast a restart");

type Played<T = ()> = Result<T, String>;

type Settings = BTreeMap<String, String>;

/// A host and a port.
type Port = (String, u16);

struct Peers {
    ids: Arc<BTreeMap<Node, i32>>,
    /// The election and quorum ports of each node.
    ports: BTreeMap<Node, [Port; 2]>,
    /// The ports of the proxies for [`LEADER`]'s quorum port, once the suite has taken their place.
    proxy_ports: Vec<Port>,
    /// A tree that the server has sent.
    snapshot: Option<Vec<u8>>,
    /// The last voter. It asks for the server's vote, and no quorum relies on it.
    asker: Node,
    observer: Option<Node>,
    connections: BTreeMap<Node, Connection>,
    /// What follows the vote in the server's notifications.
    members: Vec<u8>,
    /// The epochs that the server may have stored. An attempt that breaks off leaves a choice.
    accepted: RangeInclusive<i64>,
    current: RangeInclusive<i64>,
    transcript: Transcript,
}

pub(super) async fn run(workload: &ZooKeeper, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    // Older releases have other rules for elections.
    let completed = match workload.requests.layout.release >= CURRENT {
        true => play(workload, nemesis).await?,
        false => Err("the servers do not report 3.9 or later".into()),
    };
    workload.context.statuses.record_sequence("played-peers", completed.err());
    Ok(())
}

async fn play(workload: &ZooKeeper, nemesis: &mut Nemesis<'_, Op>) -> Result<Completed, Stop> {
    let (all, voters) = (nemesis.all(), nemesis.voters());
    if voters < 3
        || !nemesis.can(Capability::Processes)
        || !nemesis.messages().is_some_and(|it| it.has_seen_zab())
    {
        return Ok(Err(Reason::needs("an ensemble with three voters, kills and proxies that see Zab")));
    }
    let ports = |&node| Some((node, [nemesis.port(node, "election")?, nemesis.port(node, "quorum")?]));
    let Some(ports) = all.iter().map(ports).collect() else {
        return Ok(Err("the launch file has no ports named `election` and `quorum`".into()));
    };
    let mut peers = Peers {
        ids: Arc::clone(&workload.context.ids),
        ports,
        proxy_ports: Vec::new(),
        snapshot: None,
        asker: all[voters - 1],
        observer: all.get(voters).copied(),
        connections: BTreeMap::new(),
        members: 1_i32.to_be_bytes().into(),
        accepted: 0..=i32::MAX.into(),
        current: 0..=i32::MAX.into(),
        transcript: workload.context.statuses.played_peers(),
    };
    nemesis.kill(&nemesis.others(SERVER))?;
    let (host, port) = &peers.ports[&LEADER][1];
    if let Err(error) = highwater_net::TcpListener::bind(host, *port, 8) {
        return Ok(Err(format!("the suite cannot listen for n{LEADER}: {error}").into()));
    }
    if !nemesis.wait_for(CONTACT, async || peers.ask().await.is_ok()).await? {
        return Ok(Err("the server that is left did not answer the suite's votes".into()));
    }
    let record =
        |name, completed: Completed| workload.context.statuses.record_sequence(name, completed.err());
    nemesis.require(COUNTS_VOTES, &what("keep its vote"), async || peers.send_idle_votes().await).await?;
    peers.exchange_notifications(nemesis).await?;
    nemesis.require(JOINS, &what("join a leader"), async || peers.report_leaders().await).await?;
    let [compared, truncated] = nemesis
        .require(SYNCHRONISES, &what("synchronise them"), async || peers.ask_for_snapshots().await)
        .await?;
    record("played-snapshots", compared);
    record("played-truncation", truncated);
    restart(nemesis)?;
    nemesis.require(ACCEPTS, &what("take new epochs"), async || peers.offer_new_epochs().await).await?;
    restart(nemesis)?;
    nemesis
        .require(KEEPS_EPOCHS, &what("refuse old epochs"), async || peers.offer_old_epochs().await)
        .await?;
    nemesis.require(PROPOSES, &what("propose an epoch"), async || peers.withhold_quorum().await).await?;
    // This restarts it.
    record("played-refusal", peers.refuse_connection(nemesis).await?);
    nemesis
        .require(KEEPS_EPOCHS, &what("keep the epoch that it proposed"), async || {
            peers.offer_old_epochs().await
        })
        .await?;
    let client_address = &workload.context.addresses[&SERVER];
    let committed = follow(&mut peers, nemesis, client_address).await?;
    let needs = |peer: Option<Node>, what| {
        peer.map_or_else(|| Err(Reason::Needs(format!("an ensemble with {what}"))), |_| committed.clone())
    };
    record("played-observer", needs(peers.observer, "an observer"));
    record("played-reconnections", needs(peers.repeater(), "four voters"));
    record("played-commits", committed);
    restart(nemesis)?;
    peers.connections.clear();
    nemesis
        .require(KEEPS_EPOCHS, &what("keep the epoch that it led"), async || peers.new_round().await)
        .await?;
    nemesis.require(LEADS, &what("be elected"), async || peers.elect_as_followers().await).await?;
    let is_looking = async || {
        sleep(QUIET).await;
        same("its state", peers.ask().await?.state, LOOKING)
    };
    nemesis.require(GIVES_UP, &what("give up an epoch that nobody joins"), is_looking).await?;
    let mut led = peers.broadcast(nemesis, client_address).await?;
    record("played-broadcasts", led.clone());
    if led.is_ok() {
        let (settings, mut rng) = (&workload.context.settings, workload.requests.rng.clone());
        let last = peers.kill_at_acks(nemesis, settings, &mut rng).await?;
        record("played-kills", Ok(()));
        led = peers.leave_hole(nemesis, settings, &mut rng, last).await?;
        record("played-stalls", peers.stall_disk(nemesis, client_address).await?);
        record(PLAYED_RENAMES, peers.lose_renames(nemesis).await?);
        record("played-late-truncation", peers.end_flush_late(nemesis, None).await?);
        record("played-late-snapshot", peers.end_flush_late(nemesis, Some(&wire::tree(0))).await?);
        for (name, tree) in
            [("played-recovered-truncation", None), ("played-recovered-snapshot", Some(wire::tree(0)))]
        {
            record(name, peers.replace_recovered_tail(nemesis, tree.as_deref(), client_address).await?);
        }
        record(
            "played-crash-points",
            peers.crash_while_synchronising(nemesis, client_address, &mut rng).await?,
        );
        peers.send_fuzzy_snapshot(nemesis, client_address).await?;
        record("played-new-files", peers.interrupt_snapshot(nemesis).await?);
        let step = what("take a request in pieces, and answer syncs in their turn");
        nemesis.require(COMMITS_IN_TIME, &step, async || peers.request_in_pieces().await).await?;
        peers.read_proposals(nemesis).await?;
        peers.send_invalid_packets(nemesis, client_address).await?;
        peers.try_roles(nemesis, client_address).await?;
        record("played-epoch-files", peers.lose_epoch_files(nemesis).await?);
        peers.refuse_learner(nemesis).await?;
        let step = what("answer learners that came before its election ended");
        nemesis.require(PROPOSES, &step, async || peers.join_early().await).await?;
        nemesis.require(PROPOSES, &what("wait for voters"), async || peers.pose_as_followers().await).await?;
        if let Err(why) = peers.fail_disk(nemesis, workload.context.disk_errors(), client_address).await? {
            record(PLAYED_ERRORS, Err(why));
        }
    } else {
        [
            "played-kills",
            "played-stalls",
            PLAYED_RENAMES,
            "played-late-truncation",
            "played-late-snapshot",
            "played-recovered-truncation",
            "played-recovered-snapshot",
            "played-crash-points",
            "played-new-files",
            "played-epoch-files",
            PLAYED_ERRORS,
        ]
        .into_iter()
        .for_each(|name| record(name, led.clone()));
    }
    record("played-hole", led);
    Ok(Ok(()))
}

/// The peers establish an epoch with the server, acknowledge its proposals, and leave it.
async fn follow(
    peers: &mut Peers,
    nemesis: &mut Nemesis<'_, Op>,
    client_address: &str,
) -> Result<Completed, Stop> {
    let establish = async || peers.withhold_establishment(client_address).await;
    let mut established = Some(nemesis.require(ESTABLISHES, &what("wait for a quorum"), establish).await?);
    // Only a stall is repeated: this can never fit into a very short `syncLimit`, and no delay explains an early commit.
    let commit = async || {
        let mut learners = match established.take() {
            Some(learners) => learners,
            None => peers.withhold_establishment(client_address).await?,
        };
        let began = Instant::now();
        match peers.withhold_commit(&mut learners).await {
            Err(why) if began.elapsed() >= STALL => Err(why),
            is_early => Ok((learners, is_early)),
        }
    };
    let (mut learners, is_early) = nemesis.require(COMMITS_IN_TIME, &what("commit"), commit).await?;
    if is_early == Ok(true) {
        let found = format!(
            "n{SERVER}, whose peers the suite plays, committed what only a minority of voters had acknowledged"
        );
        return Err(Stop::Violated(COMMITS, found));
    }
    drop(learners.decisive);
    // Otherwise the server would drop them for a late ACK, whether or not it needs a quorum.
    let steps_down = async || peers.stay_connected(&mut learners.others, Answers::PingsAndProposals).await;
    nemesis.require(STEPS_DOWN, &what("step down"), steps_down).await?;
    ignore_proposal(peers, nemesis, client_address).await?;
    Ok(is_early.map(drop).map_err(|why| format!("it may have outlasted `syncLimit`: {why}").into()))
}

/// A follower whose disk hangs still answers pings. If its leader waited for it, no write would ever get a response.
async fn ignore_proposal(
    peers: &mut Peers,
    nemesis: &mut Nemesis<'_, Op>,
    client_address: &str,
) -> Result<(), Stop> {
    let propose = async || {
        let mut learners = peers.withhold_establishment(client_address).await?;
        peers.request_session(&mut learners.decisive, 1).await?;
        learners.others.push((LEADER, learners.decisive));
        Ok(learners.others)
    };
    let mut links = nemesis.require(ESTABLISHES, &what("wait for a quorum"), propose).await?;
    nemesis
        .require(DROPS_LATE, &what("give them up"), async || {
            peers.stay_connected(&mut links, Answers::Pings).await
        })
        .await
}

fn restart(nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    nemesis.kill(&[SERVER])?;
    nemesis.start(&[SERVER])
}

/// A number that the nodes were given.
fn setting<T: FromStr>(settings: &Settings, key: &str) -> Option<T> {
    settings.get(key)?.parse().ok()
}

/// What a wait is for.
fn what(what: &str) -> String {
    format!("n{SERVER}, whose peers the suite plays, to {what}")
}

fn same<T: PartialEq + Debug>(what: &str, found: T, expected: T) -> Played {
    if found == expected { Ok(()) } else { Err(format!("{what}: {found:?} instead of {expected:?}")) }
}

/// The server has shown one of its epochs.
fn narrow(what: &str, possible: &mut RangeInclusive<i64>, found: i64) -> Played {
    if !possible.contains(&found) {
        return Err(format!("{what}: {found} instead of {possible:?}"));
    }
    *possible = found..=found;
    Ok(())
}

/// The server may store this epoch from now on.
fn widen(possible: &mut RangeInclusive<i64>, epoch: i64) {
    *possible = *possible.start()..=epoch.max(*possible.end());
}

fn failed(broken: Broken) -> String {
    format!("an election connection failed: {broken:?}")
}

fn address((host, port): &Port) -> String {
    format!("{host}:{port}")
}

impl Peers {
    /// What a server is called in votes and greetings.
    fn id(&self, node: Node) -> i64 {
        self.ids.get(&node).copied().unwrap_or(node).into()
    }

    /// The other voters.
    fn voters(&self) -> Vec<Node> {
        (LEADER..=self.asker).collect()
    }

    /// With the server, these are a bare quorum.
    fn supporters(&self) -> Vec<Node> {
        (LEADER..).take(self.asker as usize / 2).collect()
    }

    /// The last supporter, unless that is [`LEADER`]. If it counted twice, the server would not need that peer.
    fn repeater(&self) -> Option<Node> {
        self.supporters().pop().filter(|peer| *peer != LEADER)
    }

    async fn notify(&mut self, from: &[Node], vote: Vote) -> Played {
        for &peer in from {
            let (mut bytes, deadline) = (Vec::new(), Instant::now() + PATIENCE);
            let mut connection = match self.connections.remove(&peer) {
                Some(connection) => connection,
                None => {
                    let ports = self.ports.get(&peer).unwrap_or(&self.ports[&self.asker]);
                    bytes = greeting(self.id(peer), &address(&ports[0]));
                    Connection::open(SERVER, &address(&self.ports[&SERVER][0]), deadline)
                        .await
                        .map_err(failed)?
                }
            };
            frame(&mut bytes, |out| {
                vote.write(out);
                out.extend(&self.members);
            });
            self.transcript.writer_for(peer).sent(SERVER, vote.text(), Some(Box::new(vote)));
            connection.send(&bytes, deadline).await.map_err(failed)?;
            self.connections.insert(peer, connection);
        }
        Ok(())
    }

    /// The asker's own vote, which is less than any other.
    async fn notify_round(&mut self, round: i64) -> Played {
        let vote = Vote { state: LOOKING, leader: self.id(self.asker), zxid: 0, round, epoch: 0 };
        self.notify(&[self.asker], vote).await
    }

    /// The next frame on the asker's connection.
    async fn receive(&self, connection: &mut Connection, deadline: Instant) -> Result<Bytes, Broken> {
        let (frame, transcript) =
            (connection.receive(deadline).await?, self.transcript.writer_for(self.asker));
        match Vote::read(&frame) {
            Some((vote, _)) => transcript.received(SERVER, vote.text(), Some(Box::new(vote))),
            None => transcript.received(SERVER, "bytes".to_owned(), raw(&frame)),
        }
        Ok(frame)
    }

    /// The server's latest notification. In any state it answers a vote from an earlier round.
    async fn ask(&mut self) -> Played<Vote> {
        self.notify_round(0).await?;
        let mut connection = self.connections.remove(&self.asker).expect("it has just sent a vote");
        let (mut latest, mut wait) = (None, PATIENCE);
        loop {
            match self.receive(&mut connection, Instant::now() + wait).await {
                Ok(frame) => (latest, wait) = (Some(frame), LATER_ANSWER),
                Err(Broken::TimedOut) => break,
                Err(broken) => return Err(failed(broken)),
            }
        }
        let (vote, members) = latest.as_deref().and_then(Vote::read).ok_or("a vote got no answer")?;
        self.members = members.into();
        self.connections.insert(self.asker, connection);
        Ok(vote)
    }

    /// Gives the server time to end its election, and compares its vote.
    async fn expect(&mut self, step: &str, expected: Vote) -> Played {
        let mut compared = Ok(());
        for _ in 0..ASKS {
            sleep(QUIET).await;
            compared = same(&format!("its vote after {step}"), self.ask().await?, expected);
            if compared.is_ok() {
                break;
            }
        }
        compared
    }

    /// The last zxid of a server that has just been started again.
    async fn zxid_after_kill(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<i64, Stop> {
        self.connections.clear();
        Ok(nemesis.until(&what("vote after a kill"), async || self.new_round().await).await?.zxid)
    }

    /// Moves the server to a later round, in which it must vote for itself with its current epoch. Returns that vote.
    async fn new_round(&mut self) -> Played<Vote> {
        // The other connections are never read, so they may have ended unseen.
        self.connections.retain(|peer, _| *peer == self.asker);
        let mut vote = self.ask().await?;
        for _ in 0..ASKS {
            let round = vote.round.saturating_add(10);
            self.notify_round(round).await?;
            sleep(LATER_ANSWER).await;
            vote = self.ask().await?;
            if (vote.state, vote.leader, vote.round) == (LOOKING, self.id(SERVER), round) {
                return narrow("the epoch in its vote", &mut self.current, vote.epoch).map(|()| vote);
            }
            sleep(QUIET).await;
        }
        Err(format!("its vote after a lesser one from a later round: {vote:?}"))
    }
}
