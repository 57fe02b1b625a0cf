//! Voter changes in a cluster of processes: AddRaftVoter, RemoveRaftVoter and DescribeQuorum, as `kafka-metadata-quorum` sends them.

use std::time::{Duration, Instant};

use highwater_client::Connection;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::voters::{Voter, VoterView, Voters};
use highwater_wire::ApiRequest;
use highwater_wire::messages::add_raft_voter::request::Listener;
use highwater_wire::messages::describe_quorum::response::{PartitionData, ReplicaState};
use highwater_wire::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use highwater_wire::{Str, Uuid};

use crate::admin::{ATTEMPT, Refusal, check};
use crate::client::{GRACE, milliseconds};
use crate::ready::LOOK;
use crate::system::Cluster;
use crate::wire::{NoResponse, Wire, connection_config, describe_quorum, if_any};

/// The name of the controllers' listener, which a launch file has to use.
const LISTENER: Str = Str::from_static("CONTROLLER");

/// How long it may take to add one of the initial voters.
const JOINING: Duration = Duration::from_secs(60);

impl Wire {
    /// The quorum as its leader sees it, queried through a broker.
    async fn quorum(&mut self, node: Member) -> Result<Option<PartitionData>, Fault> {
        let answer = if_any(self.ask(node, &describe_quorum()).await)?;
        let mut partitions =
            answer.into_iter().flat_map(|answer| answer.topics).flat_map(|topic| topic.partitions);
        Ok(partitions.find(|partition| partition.error_code == 0))
    }

    /// A node's directory id: the one in its voter entry if `as_listed`, and otherwise the one it last
    /// fetched with.
    async fn directory(&mut self, at: Member, node: Member, as_listed: bool) -> Result<Uuid, Fault> {
        let id = self.broker_id(node)?;
        let unknown = || Fault::Refused(format!("{at} cannot describe the quorum"));
        let quorum = self.quorum(at).await?.ok_or_else(unknown)?;
        let is_it = |replica: &&ReplicaState| replica.replica_id == id;
        let listed = quorum.current_voters.iter().find(is_it).filter(|_| as_listed);
        let replicas = quorum.current_voters.iter().chain(&quorum.observers).filter(is_it);
        let found = listed.or(replicas.max_by_key(|replica| replica.last_fetch_timestamp));
        found
            .map(|replica| replica.replica_directory_id)
            .ok_or_else(|| Fault::Refused(format!("{node} has not fetched from the leader")))
    }

    async fn cluster_id(&mut self, at: Member) -> Result<Option<Str>, Fault> {
        let metadata = self.metadata(at, None).await;
        Ok(metadata.map_err(|silence| Fault::Refused(silence.to_string()))?.cluster_id)
    }

    /// Uses a new connection, because a change takes longer than the timeout of the cached ones.
    async fn ask_for_change<R: ApiRequest>(&mut self, at: Member, request: &R) -> Result<R::Response, Fault> {
        let connection = Connection::open_secured(
            &self.address(at)?,
            &connection_config(ATTEMPT + GRACE),
            &self.connector,
        )
        .await;
        let connection = connection.map_err(|error| Fault::Refused(error.to_string()))?;
        connection.ask(request).await.map_err(|error| NoResponse::Asking(error).into())
    }
}

impl Cluster {
    /// Makes these nodes the voters. n1 was formatted as the only voter.
    pub(crate) fn establish(&mut self, voters: &[Member]) -> Result<(), Fault> {
        let first = Member(1);
        let added = voters.iter().filter(|voter| **voter != first).map(|voter| (*voter, true));
        for (voter, adds) in added.chain((!voters.contains(&first)).then_some((first, false))) {
            let deadline = Instant::now() + JOINING;
            let mut why = "it is not listed".to_owned();
            while self
                .voters(first)?
                .is_none_or(|view| view.voters.iter().any(|one| one.node == voter) != adds)
            {
                if Instant::now() >= deadline {
                    return Err(Fault::Broken(format!(
                        "the first voters cannot be set up, at {voter}: {why}"
                    )));
                }
                match if adds { self.add(first, voter) } else { self.remove(first, voter) } {
                    Err(Fault::Refused(text) | Fault::InDoubt(text)) => why = text,
                    done => done?,
                }
                std::thread::sleep(LOOK);
            }
        }
        Ok(())
    }
}

impl Voters for Cluster {
    fn add(&mut self, at: Member, voter: Member) -> Result<(), Fault> {
        let (host, port) = self.advertised_controller(voter)?;
        self.with_awake(async |wire| {
            let request = AddRaftVoterRequest {
                cluster_id: wire.cluster_id(at).await?,
                timeout_ms: milliseconds(ATTEMPT),
                voter_id: wire.broker_id(voter)?,
                voter_directory_id: wire.directory(at, voter, false).await?,
                listeners: vec![Listener { name: LISTENER, host: host.as_str().into(), port }],
                ack_when_committed: true,
            };
            let answer = wire.ask_for_change(at, &request).await?;
            check(answer.error_code, answer.error_message).map_err(Refusal::fault)
        })
    }

    fn remove(&mut self, at: Member, voter: Member) -> Result<(), Fault> {
        self.with_awake(async |wire| {
            let request = RemoveRaftVoterRequest {
                cluster_id: wire.cluster_id(at).await?,
                voter_id: wire.broker_id(voter)?,
                voter_directory_id: wire.directory(at, voter, true).await?,
            };
            let answer = wire.ask_for_change(at, &request).await?;
            check(answer.error_code, answer.error_message).map_err(Refusal::fault)
        })
    }

    fn voters(&mut self, node: Member) -> Result<Option<VoterView>, Fault> {
        self.of_node(node, async |wire| {
            let Some(quorum) = wire.quorum(node).await? else { return Ok(None) };
            let ids: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id).collect();
            let voters = wire.members_of(&ids)?.into_iter().map(|node| Voter { node, disk: 0 }).collect();
            Ok(Some(VoterView { voters, records: Vec::new() }))
        })
    }
}
