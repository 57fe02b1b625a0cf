//! Upgrades the quorum to `kraft.version` 1, removes a voter while it is cut off, and adds it again (KIP-853).
//!
//! Kafka 4.3.1 has defects where a voter change meets a truncation, or a removed voter restarts (`specs/verdicts/kafka-kraft-rules.md`). So these
//! faults come after all others, and avoid both.

use std::time::Duration;

use highwater_conformance_history::kafka::Op;
use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use highwater_core::NodeId;
use highwater_core::batch::{self, VoterEndpoint};
use highwater_core::quorum::ReplicaKey;
use highwater_proxy::Messages;
use highwater_wire::messages::add_raft_voter::request::Listener;
use highwater_wire::messages::describe_quorum::response::PartitionData;
use highwater_wire::messages::{AddRaftVoterRequest, MetadataRequest, RemoveRaftVoterRequest};
use highwater_wire::{ErrorCode, Str, Uuid};
use tokio::time::Instant;

use super::Kafka;
use super::admin::{UPGRADE, update_feature};
use super::client::{Client, Failure, TIMEOUT, check, decided};
use super::scripts::TOPICS;
use crate::features::Features;
use crate::wire::describe_quorum;
use crate::workload::scripts::sorted;
use crate::workload::{Completed, FAILS_OVER, Nemesis, Reason, Requirement, Stop, Workload};

const KNOWS_VOTERS: Requirement =
    ("kraft/voters/2", "that a node's voters are those of the last change, also one that it has missed");

/// About how long all this takes, with the played peers that need its `kraft.version`.
pub(super) const TIME: Duration = Duration::from_secs(23);

/// With the drawn settings, the leader's log begins after the change by then.
const UNTIL_SNAPSHOT: Duration = Duration::from_secs(7);

/// Time for a few elections, and for each attempt to describe the quorum meanwhile.
const WITHOUT_MAJORITY: Duration = Duration::from_secs(3);
const LOOK: Duration = Duration::from_millis(300);

/// What AddRaftVoter needs of a controller.
#[derive(Clone)]
pub(super) struct Voter {
    node: Node,
    id: i32,
    directory: Uuid,
    listeners: Vec<Listener>,
}

impl Voter {
    /// As a VotersRecord lists it.
    pub(super) fn entry(&self) -> batch::Voter {
        let endpoint = |it: &Listener| VoterEndpoint {
            name: it.name.to_string(),
            host: it.host.to_string(),
            port: it.port,
        };
        batch::Voter {
            key: ReplicaKey { id: NodeId(self.id), directory: self.directory },
            endpoints: self.listeners.iter().map(endpoint).collect(),
            kraft_version_min: 0,
            kraft_version_max: 1,
        }
    }
}

struct Changes<'a, 'n> {
    kafka: &'a Kafka,
    nemesis: &'a mut Nemesis<'n, Op>,
    client: Client,
}

pub(super) async fn run(kafka: &Kafka, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
    let completed = if nemesis.voters() < 3 {
        Err(Reason::needs("a cluster with three voters"))
    } else if !nemesis.can(Capability::Processes) || !nemesis.can(Capability::Links) {
        Err("it needs kills and cuts".into())
    } else if !kafka.shared.support().is_current {
        Err("it needs the APIs of Kafka 4.1".into())
    } else {
        kafka.await_health(nemesis).await?;
        Changes { kafka, nemesis, client: kafka.client("voters") }.play().await?
    };
    kafka.shared.context.statuses.record_sequence("voter-changes", completed.err());
    nemesis.repair()
}

fn voter_ids(quorum: &PartitionData) -> Vec<i32> {
    sorted(quorum.current_voters.iter().map(|voter| voter.replica_id))
}

/// Also returns the controllers that the response has addresses of.
pub(super) async fn describe(
    client: &mut Client,
    wait: Duration,
) -> Result<(PartitionData, Vec<Voter>), Failure> {
    let node = client.any_node();
    let response = client.ask(node, describe_quorum(), i16::MAX, wait).await?;
    check(response.error_code)?;
    let quorum = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let quorum = quorum.ok_or_else(|| Failure::missing("quorum"))?;
    check(quorum.error_code)?;
    let voters = quorum.current_voters.iter().filter_map(|voter| {
        let (id, directory) = (voter.replica_id, voter.replica_directory_id);
        let listeners = response.nodes.iter().find(|it| it.node_id == id)?.listeners.iter();
        let listeners =
            listeners.map(|it| Listener { name: it.name.clone(), host: it.host.clone(), port: it.port });
        Some(Voter { node: client.node_of(id)?, id, directory, listeners: listeners.collect() })
    });
    let voters = voters.filter(|voter| voter.directory != Uuid::default()).collect();
    Ok((quorum, voters))
}

pub(super) async fn cluster_id(client: &mut Client, node: Node) -> Result<Option<Str>, Failure> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    Ok(client.ask(node, request, i16::MAX, TIMEOUT).await?.cluster_id)
}

/// Returns the quorum once its voters have directory ids.
async fn upgrade(client: &mut Client) -> Result<(PartitionData, Vec<Voter>), Failure> {
    let node = client.any_node();
    if Features::of(&client.connect(node).await?).await?.voter_changes != Some(true) {
        return Err(Failure::Unsupported("kraft.version 1"));
    }
    let (quorum, voters) = describe(client, TIMEOUT).await?;
    if voters.len() == quorum.current_voters.len() {
        return Ok((quorum, voters));
    }
    if quorum.current_voters.iter().any(|voter| client.node_of(voter.replica_id).is_none()) {
        return Err(Failure::Unsupported("quorum whose voters are all nodes of this cluster"));
    }
    check(
        client.ask(node, update_feature("kraft.version", 1, UPGRADE), i16::MAX, TIMEOUT).await?.error_code,
    )?;
    Err(Failure::missing("voters' directory ids"))
}

async fn change(client: &mut Client, voter: &Voter, adds: bool) -> Result<(), Failure> {
    let node = client.any_node();
    let (cluster_id, voter_id, voter_directory_id) =
        (cluster_id(client, node).await?, voter.id, voter.directory);
    check(if adds {
        let request = AddRaftVoterRequest {
            cluster_id,
            timeout_ms: TIMEOUT.as_millis() as i32 / 2,
            voter_id,
            voter_directory_id,
            listeners: voter.listeners.clone(),
            ack_when_committed: true,
        };
        client.ask(node, request, i16::MAX, TIMEOUT).await?.error_code
    } else {
        let request = RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id };
        client.ask(node, request, i16::MAX, TIMEOUT).await?.error_code
    })
}

impl Changes<'_, '_> {
    async fn play(&mut self) -> Result<Completed, Stop> {
        self.nemesis.messages().inspect(Messages::allow_voter_changes);
        let is_decided = async || decided(upgrade(&mut self.client).await);
        let (first, mut voters) =
            match self.nemesis.require(TOPICS, "the upgrade to kraft.version 1", is_decided).await? {
                Ok((quorum, voters)) if voters.len() >= 3 => (quorum, voters),
                Ok(_) => return Ok(Err("the quorum has fewer than three voters".into())),
                Err(failure) => return Ok(Err(failure.to_string().into())),
            };
        voters.sort_by_key(|voter| voter.id != first.leader_id);
        let (all, removed) = (voter_ids(&first), voters.remove(voters.len() - 1));
        self.await_caught_up(&removed).await?;

        self.nemesis.isolate(&[removed.node])?;
        self.client.avoided = Some(removed.node);
        let rest: Vec<i32> = all.iter().copied().filter(|id| *id != removed.id).collect();
        let quorum = self.change(&removed, &rest).await?;
        if quorum.leader_epoch != first.leader_epoch {
            return Ok(Err("an unplanned election came between".into()));
        }
        let began = Instant::now();
        self.ask_in_vain(&voters[1], &removed).await?;
        while began.elapsed() < UNTIL_SNAPSHOT {
            self.kafka.write_metadata(voters[0].node).await;
            self.nemesis.sleep(UNTIL_SNAPSHOT / 4).await?;
        }
        self.nemesis.heal()?;
        self.client.avoided = None;
        self.await_caught_up(&removed).await?;

        // With the removed voter, those that are left would be a majority.
        let lost: Vec<Node> = voters.iter().map(|voter| voter.node).take(rest.len().div_ceil(2)).collect();
        self.nemesis.kill(&lost)?;
        self.client.avoided = Some(lost[0]);
        let began = Instant::now();
        while began.elapsed() < WITHOUT_MAJORITY * self.kafka.shared.context.slowdown {
            if let Ok((quorum, _)) = describe(&mut self.client, LOOK).await {
                expect_voters(&quorum, &rest)?;
            }
            self.nemesis.sleep(LOOK).await?;
        }
        self.nemesis.start(&lost)?;
        self.client.avoided = None;
        expect_voters(&self.await_caught_up(&removed).await?, &rest)?;

        self.change(&removed, &all).await?;
        let leader = self.await_caught_up(&removed).await?.leader_id;
        self.need_new_voter(leader, &all).await.map(Ok)
    }

    /// Asks for changes that must be refused. `removed` is cut off.
    async fn ask_in_vain(&mut self, voter: &Voter, removed: &Voter) -> Result<(), Stop> {
        let with_other_disk = |it: &Voter| Voter { directory: Uuid(it.directory.0 ^ 1), ..it.clone() };
        let changes = [
            (
                "add a voter with another directory id",
                with_other_disk(voter),
                true,
                ErrorCode::DUPLICATE_VOTER,
            ),
            (
                "remove a voter with another directory id",
                with_other_disk(voter),
                false,
                ErrorCode::VOTER_NOT_FOUND,
            ),
            ("remove a voter again", removed.clone(), false, ErrorCode::VOTER_NOT_FOUND),
            (
                "add a replica that has never fetched",
                with_other_disk(removed),
                true,
                ErrorCode::REQUEST_TIMED_OUT,
            ),
        ];
        for (what, voter, adds, code) in changes {
            let is_decided = async || match change(&mut self.client, &voter, adds).await {
                Err(Failure::Code(found)) if found == code => Ok(true),
                Err(failure) => Err(failure.to_string()),
                Ok(()) => Ok(false),
            };
            if !self.nemesis.require(TOPICS, &format!("{code} for a request to {what}"), is_decided).await? {
                return Err(Stop::Violated(
                    TOPICS,
                    format!("a request to {what} succeeded, instead of {code}"),
                ));
            }
        }
        Ok(())
    }

    /// Adds or removes a voter, so that these are left.
    async fn change(&mut self, voter: &Voter, ids: &[i32]) -> Result<PartitionData, Stop> {
        let (client, adds) = (&mut self.client, ids.contains(&voter.id));
        let mut attempt = async || {
            // An earlier attempt may have succeeded without a response.
            let result = change(client, voter, adds).await;
            let (quorum, _) = describe(client, TIMEOUT).await?;
            match voter_ids(&quorum) == ids {
                true => Ok(quorum),
                false => result.and(Err(Failure::missing("change of its voters"))),
            }
        };
        let what = format!("n{} to be {} as a voter", voter.node, if adds { "added" } else { "removed" });
        self.nemesis.until(&what, async || attempt().await.map_err(|failure| failure.to_string())).await
    }

    /// Waits until the leader's log so far is committed, and this node has it.
    async fn await_caught_up(&mut self, voter: &Voter) -> Result<PartitionData, Stop> {
        let (client, mut end) = (&mut self.client, None);
        let has_caught_up = async || {
            let (quorum, _) = describe(client, TIMEOUT).await.map_err(|failure| failure.to_string())?;
            let offset_of = |id: i32| {
                let all = quorum.current_voters.iter().chain(&quorum.observers);
                all.filter(|it| it.replica_id == id).map(|it| it.log_end_offset).max().unwrap_or(-1)
            };
            // A new leader may have a shorter log.
            end = end.filter(|(epoch, _)| *epoch == quorum.leader_epoch);
            let (_, end) = *end.get_or_insert((quorum.leader_epoch, offset_of(quorum.leader_id)));
            match offset_of(voter.id).min(quorum.high_watermark) {
                offset if offset < end => Err(format!("it is at offset {offset} of {end}")),
                _ => Ok(quorum),
            }
        };
        self.nemesis.until(&format!("n{} to catch up with the quorum", voter.node), has_caught_up).await
    }

    /// Kills the leader. With three voters, no other is elected without the one that was added.
    async fn need_new_voter(&mut self, leader: i32, all: &[i32]) -> Result<(), Stop> {
        let client = &mut self.client;
        client.avoided = client.node_of(leader);
        self.nemesis.kill(client.avoided.as_slice())?;
        let is_elected = async || match describe(client, TIMEOUT).await {
            Ok((quorum, _)) if quorum.leader_id != leader => Ok(quorum),
            Ok(_) => Err("they still name the lost leader".to_owned()),
            Err(failure) => Err(failure.to_string()),
        };
        let quorum = self.nemesis.require(FAILS_OVER, "an election after a voter change", is_elected).await?;
        expect_voters(&quorum, all)
    }
}

fn expect_voters(quorum: &PartitionData, expected: &[i32]) -> Result<(), Stop> {
    let (found, PartitionData { leader_id, leader_epoch, .. }) = (voter_ids(quorum), quorum);
    if found == expected && found.contains(leader_id) {
        return Ok(());
    }
    let found = format!(
        "controller {leader_id} leads epoch {leader_epoch} with the voters {found:?}, after they were changed to {expected:?}"
    );
    Err(Stop::Violated(KNOWS_VOTERS, found))
}
