//! Plays brokers and voters at the controller ports, for the rules that real peers meet only in rare interleavings.
//!
//! It leaves the cluster unusable, so it comes last.

mod addresses;
mod brokers;
mod candidates;
mod classic_isr;
mod contents;
mod crash_points;
mod decisions;
mod endpoints;
mod features;
mod flushes;
mod followers;
mod idle;
mod image;
mod leaders;
mod listeners;
mod messages;
mod others;
mod partitions;
mod placement;
mod progress;
mod rollbacks;
mod snapshots;
mod timeouts;
mod transactions;
mod transitions;
mod voter_changes;
mod voter_requests;
mod voter_sets;
mod voters;
mod waiting;

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_core::batch::Voter;
use highwater_core::controller::MetadataVersion;
use highwater_proxy::Messages;
use highwater_wire::messages::broker_registration::request::{Feature, Listener};
use highwater_wire::messages::{BrokerRegistrationRequest, VoteRequest};
use highwater_wire::{ApiKey, ErrorCode, Str, Uuid};
use tokio::time::Instant;

use super::Kafka;
use super::client::{Client, Failure, TIMEOUT, decided};
use super::voters::{cluster_id, describe};
use crate::features::api_versions;
use crate::workload::disk::{PLAYED_ERRORS, PLAYED_RENAMES};
use crate::workload::{Completed, Nemesis, Reason, Requirement, Stop, Workload};
use messages::{QuorumRequest, Replica, Reply};

const IDLE: &str = "idle-metadata-log";
const BROKERS: &str = "played-brokers";
const FOLLOWERS: &str = "played-followers";
const CANDIDATES: &str = "played-candidates";
const LEADERS: &str = "played-leaders";
const VOTERS: &str = "played-voters";
const TRANSACTIONS: &str = "played-metadata-transactions";
const SNAPSHOTS: &str = "played-snapshots";
const ROLLBACKS: &str = "played-rollbacks";
const CLASSIC_ISR: &str = "played-isr-without-elr";
const DECISIONS: &str = "played-decisions";
const PLACEMENT: &str = "played-placement";
const PROGRESS: &str = "played-progress";
const UPGRADES: &str = "played-upgrades";
const FETCH_TIMEOUTS: &str = "played-fetch-timeouts";
const ELECTION_TIMEOUTS: &str = "played-election-timeouts";
const STALLS: &str = "played-stalls";
const CRASH_POINTS: &str = "played-crash-points";
const VOTER_CHANGES: &str = "played-voter-changes";
const ENDPOINTS: &str = "played-endpoints";
const VOTER_SETS: &str = "played-voter-sets";

/// The sequences in which only one node runs.
const ALONE: [&str; 21] = [
    FOLLOWERS,
    CANDIDATES,
    LEADERS,
    VOTERS,
    TRANSACTIONS,
    SNAPSHOTS,
    ROLLBACKS,
    CLASSIC_ISR,
    DECISIONS,
    PLACEMENT,
    UPGRADES,
    PROGRESS,
    STALLS,
    PLAYED_RENAMES,
    CRASH_POINTS,
    PLAYED_ERRORS,
    FETCH_TIMEOUTS,
    ELECTION_TIMEOUTS,
    VOTER_CHANGES,
    ENDPOINTS,
    VOTER_SETS,
];

/// An offset beyond every log's end.
const FAR: i64 = 1 << 40;

/// How long a controller may take for what needs no election.
const PATIENCE: Duration = Duration::from_secs(15);

/// The first version of Vote with pre-votes (KIP-996).
const WITH_PRE_VOTE: i16 = 2;

/// Why a sequence ends early.
enum Halt {
    Stop(Stop),
    LeftOut(String),
}

impl From<Stop> for Halt {
    fn from(stop: Stop) -> Self {
        Self::Stop(stop)
    }
}

/// What a peer must know of the cluster.
#[derive(Clone)]
struct Cluster {
    id: Str,
    /// Each allows only its finalized level, if it has one.
    features: Vec<Feature>,
    /// The lowest level that the node supports.
    oldest_metadata: MetadataVersion,
    /// For played brokers. It has the controller's own address, under a name that no node connects to.
    listener: Listener,
    epoch: i32,
    /// The active controller.
    node: Node,
    leader: Replica,
    followers: Vec<Replica>,
    /// Empty for a static quorum.
    voters: Vec<Voter>,
}

struct Peers<'a, 'n> {
    nemesis: &'a mut Nemesis<'n, Op>,
    /// Connects to the controller ports.
    client: Client,
    cluster: Cluster,
    /// Since when the node has been running without a controller to register with.
    started: Instant,
}

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    nemesis.show("played peers");
    let mut client = kafka.client("peer");
    client.transcript = Some(kafka.shared.context.statuses.played_peers().writer_named(&client.name));
    let record = |names: &[&str], completed: Completed| {
        let statuses = &kafka.shared.context.statuses;
        names.iter().for_each(|name| statuses.record_sequence(name, completed.clone().err()));
    };
    if let Err(why) = is_possible(kafka, nemesis, &mut client).await? {
        record(&[&[IDLE, BROKERS], &ALONE[..]].concat(), Err(why));
        return Ok(());
    }
    record(&[IDLE], idle::run(&mut client, nemesis).await?);
    record(&[BROKERS], brokers::run(&mut client, nemesis).await?);

    if nemesis.voters() < 3 || !nemesis.can(Capability::Processes) {
        let why = Reason::needs("a cluster with three voters that can be killed");
        record(&ALONE, Err(why));
        return Ok(());
    }
    candidates::ask_live_voters(&mut client, nemesis).await?;
    let cluster = Cluster::find(&mut client, nemesis).await?;
    if cluster.followers.len() < 2 {
        record(&ALONE, Err("the quorum has fewer than three voters".into()));
        return Ok(());
    }
    // The proxies cannot count the played voters.
    nemesis.messages().inspect(Messages::allow_voter_changes);
    nemesis.kill(&nemesis.others(cluster.node))?;
    let (mut peers, mut committed) =
        (Peers { nemesis, client: client.peer(), cluster, started: Instant::now() }, None);
    record(&[FOLLOWERS], completed(peers.play_followers(&mut committed).await)?);
    let played = match committed {
        Some(committed) => peers.play_candidates(committed).await,
        None => Err(Halt::LeftOut("an unplanned election came between".to_owned())),
    };
    let played = completed(played)?;
    record(&[CANDIDATES], played.clone());
    let played = match played {
        Ok(()) => completed(respond_to_node(peers, record).await)?,
        left_out => left_out,
    };
    if played.is_err() {
        // Those that have been played stay so.
        record(&ALONE[2..], played);
    }
    Ok(())
}

/// The sequences in which the suite listens in place of the other voters.
async fn respond_to_node(mut peers: Peers<'_, '_>, record: impl Fn(&[&str], Completed)) -> Result<(), Halt> {
    let (mut others, nemesis) = (peers.listen().await?, peers.nemesis);
    leaders::play(&mut others, nemesis).await?;
    voters::play(&mut others, nemesis).await?;
    record(&[LEADERS, VOTERS], Ok(()));
    let played = transactions::play(&mut others, nemesis).await?;
    record(&[TRANSACTIONS], played.clone());

    let cluster = &others.cluster;
    let needs = |has: bool, what: &str| if has { Ok(()) } else { Err(Reason::needs(what)) };
    let is_dynamic =
        needs(cluster.voters.len() == cluster.followers.len() + 1, "a quorum with kraft.version 1");
    let takes_image =
        played.and(needs(cluster.metadata_version().has_directories(), "metadata.version 3.7-IV2"));
    if takes_image.is_ok() {
        snapshots::play(&mut others, nemesis).await?;
        rollbacks::play(&mut others, nemesis).await?;
        classic_isr::play(&mut others, nemesis).await?;
        record(&[DECISIONS], decisions::play(&mut others, nemesis).await?);
        record(&[PLACEMENT], completed(placement::play(&mut others, nemesis).await)?);
        match needs(others.cluster.voters.is_empty(), "a static quorum") {
            Ok(()) => {
                record(&[UPGRADES], completed(voter_requests::play_upgrades(&mut others, nemesis).await)?);
            }
            lack => record(&[UPGRADES], lack),
        }
        progress::play(&mut others, nemesis).await?;
    } else {
        record(&[DECISIONS, PLACEMENT, UPGRADES], takes_image.clone());
    }
    record(&[SNAPSHOTS, ROLLBACKS, CLASSIC_ISR, PROGRESS], takes_image.clone());
    let can_stall = nemesis.disk(others.cluster.node).and(takes_image.clone());
    if can_stall.is_ok() {
        flushes::play(&mut others, nemesis).await?;
        record(&[CRASH_POINTS], crash_points::play(&mut others, nemesis).await?);
    } else {
        record(&[CRASH_POINTS], can_stall.clone());
    }
    record(&[STALLS], can_stall);
    let can_undo = nemesis.can_lose_renames(others.cluster.node).and(takes_image.clone());
    if can_undo.is_ok() {
        flushes::play_renames(&mut others, nemesis).await?;
    }
    record(&[PLAYED_RENAMES], can_undo);
    let context = &others.client.shared.context;
    // Those take longest as it is.
    let has_time = needs(context.is_alone || !context.has_voter_changes, "a cluster without voter changes");
    // The clusters share the timeouts out.
    let has_elections = needs(context.is_alone || context.has_voter_changes, "a cluster with voter changes");
    match nemesis.failing_disk(others.cluster.node).and(has_time.clone()).and(takes_image.clone()) {
        Ok(()) => flushes::play_errors(&mut others, nemesis).await?,
        lack => record(&[PLAYED_ERRORS], lack),
    }
    let has_fetches = has_time.and(takes_image.clone());
    if has_fetches.is_ok() {
        timeouts::play_fetches(&mut others, nemesis).await?;
    }
    record(&[FETCH_TIMEOUTS], has_fetches);
    if has_elections.is_ok() {
        timeouts::play_elections(&mut others, nemesis).await?;
    }
    record(&[ELECTION_TIMEOUTS], has_elections);
    let can_change = is_dynamic.clone().and(takes_image);
    if can_change.is_ok() {
        voter_changes::play(&mut others, nemesis).await?;
        voter_requests::play(&mut others, nemesis).await?;
        endpoints::play(&mut others, nemesis).await?;
    }
    record(&[VOTER_CHANGES, ENDPOINTS], can_change);
    if is_dynamic.is_ok() {
        voter_sets::play(&mut others, nemesis).await?;
    }
    record(&[VOTER_SETS], is_dynamic);
    Ok(())
}

/// The node also loses power, if it can. Returns the time of its start.
fn restart(nemesis: &mut Nemesis<'_, Op>, client: &mut Client, node: Node) -> Result<Instant, Stop> {
    nemesis.crash(&[node])?;
    client.disconnect(node);
    nemesis.start(&[node]).map(|()| Instant::now())
}

fn violated(node: Node, requirement: Requirement, found: &str) -> Stop {
    Stop::Violated(requirement, format!("with the suite in place of the other voters, n{node} {found}"))
}

async fn is_possible(
    kafka: &Kafka,
    nemesis: &mut Nemesis<'_, Op>,
    client: &mut Client,
) -> Result<Completed, Stop> {
    if nemesis.are_all_down() {
        return Ok(Err(Reason::needs("a cluster that has not refused an authorizer")));
    }
    let Some(node) = kafka.shared.context.controllers.keys().next() else {
        return Ok(Err("the launch file has no port named controller".into()));
    };
    if !kafka.shared.support().is_current {
        return Ok(Err("it needs the APIs of Kafka 4.1".into()));
    }
    kafka.await_health(nemesis).await?;
    let mut peer = client.peer();
    let mut look = async || {
        if peer.version::<VoteRequest>(*node, i16::MAX).await? < WITH_PRE_VOTE {
            return Err(Failure::Unsupported("pre-votes"));
        }
        Cluster::of(client).await.map(drop)
    };
    let is_decided = async || match look().await {
        Err(failure) if !failure.is_unsupported() && !matches!(failure, Failure::Unsent(_)) => {
            Err(failure.to_string())
        }
        result => Ok(result.map_err(|failure| failure.to_string().into())),
    };
    nemesis.until("a description of the quorum", is_decided).await
}

fn completed<T>(played: Result<T, Halt>) -> Result<Result<T, Reason>, Stop> {
    match played {
        Ok(result) => Ok(Ok(result)),
        Err(Halt::LeftOut(why)) => Ok(Err(why.into())),
        Err(Halt::Stop(stop)) => Err(stop),
    }
}

impl Cluster {
    async fn find(client: &mut Client, nemesis: &mut Nemesis<'_, Op>) -> Result<Self, Stop> {
        let look = async || Self::of(client).await.map_err(|failure| failure.to_string());
        nemesis.until("a description of the quorum", look).await
    }

    async fn of(client: &mut Client) -> Result<Self, Failure> {
        let (quorum, voters) = describe(client, TIMEOUT).await?;
        let (mut followers, mut leader) = (Vec::new(), None);
        for voter in &quorum.current_voters {
            let node = client.node_of(voter.replica_id);
            let node = node.filter(|node| client.shared.context.controllers.contains_key(node));
            let node =
                node.ok_or(Failure::Unsupported("quorum whose voters are all nodes of this cluster"))?;
            let replica = Replica { id: voter.replica_id, directory: voter.replica_directory_id };
            match replica.id == quorum.leader_id {
                true => leader = Some((node, replica)),
                false => followers.push(replica),
            }
        }
        let (node, leader) = leader.ok_or_else(|| Failure::missing("leader"))?;
        let broker = if client.shared.context.is_only_controller(node) { client.any_node() } else { node };
        let id = cluster_id(client, broker).await?.ok_or(Failure::Unsupported("cluster id"))?;
        let versions = client.ask(broker, api_versions(), i16::MAX, TIMEOUT).await?;
        let features = versions.supported_features.iter().map(|supported| {
            let finalized = versions.finalized_features.iter().find(|it| it.name == supported.name);
            let level = finalized.map(|it| it.max_version_level);
            Feature {
                name: supported.name.clone(),
                min_supported_version: level.unwrap_or(supported.min_version),
                max_supported_version: level.unwrap_or(supported.max_version),
            }
        });
        let metadata = versions.supported_features.iter().find(|it| it.name == MetadataVersion::FEATURE);
        let (host, port) = client.shared.context.controllers[&node].rsplit_once(':').unwrap_or_default();
        let listener = Listener {
            name: "PLAYED".into(),
            host: host.into(),
            port: port.parse().unwrap_or_default(),
            security_protocol: 0,
        };
        Ok(Self {
            id,
            features: features.collect(),
            oldest_metadata: MetadataVersion(metadata.map_or(i16::MAX, |it| it.min_version)),
            listener,
            epoch: quorum.leader_epoch,
            node,
            leader,
            followers,
            voters: voters.iter().map(|it| it.entry()).collect(),
        })
    }

    /// The fewest followers that are a majority with the node. At least the last one is not among them.
    fn majority(&self) -> Vec<Replica> {
        self.followers[..self.followers.len().div_ceil(2)].to_vec()
    }

    fn registration(&self, broker_id: i32) -> BrokerRegistrationRequest {
        BrokerRegistrationRequest {
            broker_id,
            cluster_id: self.id.clone(),
            incarnation_id: played_uuid(broker_id),
            listeners: vec![self.listener.clone()],
            features: self.features.clone(),
            rack: None,
            log_dirs: vec![played_uuid(broker_id)],
            ..Default::default()
        }
    }
}

/// An id that is not reserved, and that no node has.
const fn played_uuid(number: i32) -> Uuid {
    Uuid((1 << 100) | number.unsigned_abs() as u128)
}

/// Kafka 4.3.1 fails to encode any refusal of FetchSnapshot, and responds with an unknown error instead.
fn is_unencoded<R: QuorumRequest>(reply: &Reply) -> bool {
    R::API_KEY == ApiKey::FetchSnapshot && reply.code == ErrorCode::UNKNOWN_SERVER_ERROR.0
}

impl Peers<'_, '_> {
    /// Asks the only node that runs. A request to the quorum may be repeated, so it is until the node responds.
    async fn ask<R: QuorumRequest>(&mut self, request: R) -> Result<Reply, Halt> {
        let (client, node) = (&mut self.client, self.cluster.node);
        let attempt = async || decided(client.ask(node, request.clone(), i16::MAX, TIMEOUT).await);
        let response =
            self.nemesis.until(&format!("a response to {:?} at n{node}", R::API_KEY), attempt).await?;
        response.map(R::reply).map_err(|failure| Halt::LeftOut(failure.to_string()))
    }

    fn require(&self, requirement: Requirement, holds: bool, found: &str) -> Result<(), Halt> {
        if holds { Ok(()) } else { Err(violated(self.cluster.node, requirement, found).into()) }
    }
}
