//! Voter changes in a cluster of processes: AddRaftVoter, RemoveRaftVoter and DescribeQuorum, as `kafka-metadata-quorum` sends them.

use std::time::{Duration, Instant};

use highwater_client::Connection;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::voters::{Voter, VoterView, Voters};
use highwater_wire::messages::add_raft_voter::request::Listener as Endpoint;
use highwater_wire::messages::describe_quorum::response::{PartitionData, ReplicaState};
use highwater_wire::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use highwater_wire::{Str, Uuid};

use crate::admin::{ATTEMPT, Refusal, check};
use crate::client::{GRACE, milliseconds};
use crate::ready::LOOK;
use crate::system::Cluster;
use crate::wire::{Listener, NoResponse, Wire, connection_config, describe_quorum, if_any};

/// The name of the controllers' listener, which a launch file has to use.
const LISTENER: Str = Str::from_static("CONTROLLER");

/// How long it may take to add one of the initial voters.
const JOINING: Duration = Duration::from_secs(60);

/// The addition or removal of a voter.
pub(crate) struct Change {
    id: i32,
    directory: Uuid,
    /// Where the other nodes reach a voter that is added.
    endpoint: Option<(String, u16)>,
}

impl Change {
    /// A removal names the directory id in the voter's entry, and an addition the one that the node last fetched with.
    pub(crate) fn new(
        quorum: &PartitionData,
        node: Member,
        id: i32,
        endpoint: Option<(String, u16)>,
    ) -> Result<Self, Fault> {
        let is_it = |replica: &&ReplicaState| replica.replica_id == id;
        let listed = quorum.current_voters.iter().find(is_it).filter(|_| endpoint.is_none());
        let replicas = quorum.current_voters.iter().chain(&quorum.observers).filter(is_it);
        let found = listed.or(replicas.max_by_key(|replica| replica.last_fetch_timestamp));
        let found = found.ok_or_else(|| Fault::Refused(format!("{node} has not fetched from the leader")))?;
        Ok(Self { id, directory: found.replica_directory_id, endpoint })
    }

    /// Waits until it is committed.
    pub(crate) async fn ask(
        self,
        connection: &Connection,
        cluster_id: Option<Str>,
        timeout: Duration,
    ) -> Result<(), Fault> {
        let Self { id: voter_id, directory: voter_directory_id, endpoint } = self;
        let answer = match endpoint {
            Some((host, port)) => {
                let request = AddRaftVoterRequest {
                    cluster_id,
                    timeout_ms: milliseconds(timeout),
                    voter_id,
                    voter_directory_id,
                    listeners: vec![Endpoint { name: LISTENER, host: host.as_str().into(), port }],
                    ack_when_committed: true,
                };
                connection.ask(&request).await.map(|it| (it.error_code, it.error_message))
            }
            None => {
                let request = RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id };
                connection.ask(&request).await.map(|it| (it.error_code, it.error_message))
            }
        };
        let (code, message) = answer.map_err(NoResponse::Asking)?;
        check(code, message).map_err(Refusal::fault)
    }
}

impl Wire {
    /// The quorum as its leader sees it. A broker passes the request on, and a controller must lead itself.
    pub(crate) async fn quorum(
        &mut self,
        node: Member,
        listener: Listener,
    ) -> Result<Option<PartitionData>, Fault> {
        let answer = if_any(self.send_to(node, listener, &describe_quorum(), i16::MAX, None).await)?;
        let mut partitions =
            answer.into_iter().flat_map(|answer| answer.topics).flat_map(|topic| topic.partitions);
        Ok(partitions.find(|partition| partition.error_code == 0))
    }

    async fn change_voters(
        &mut self,
        at: Member,
        voter: Member,
        endpoint: Option<(String, u16)>,
    ) -> Result<(), Fault> {
        let metadata =
            self.metadata(at, None).await.map_err(|silence| Fault::Refused(silence.to_string()))?;
        let unknown = || Fault::Refused(format!("{at} cannot describe the quorum"));
        let quorum = self.quorum(at, Listener::Broker).await?.ok_or_else(unknown)?;
        let change = Change::new(&quorum, voter, self.broker_id(voter)?, endpoint)?;
        // A change takes longer than the timeout of the cached connections.
        let config = connection_config(ATTEMPT + GRACE);
        let connection = Connection::open_secured(&self.address(at)?, &config, &self.connector).await;
        let connection = connection.map_err(|error| Fault::Refused(error.to_string()))?;
        change.ask(&connection, metadata.cluster_id, ATTEMPT).await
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
        let endpoint = self.advertised_controller(voter)?;
        self.with_awake(async |wire| wire.change_voters(at, voter, Some(endpoint)).await)
    }

    fn remove(&mut self, at: Member, voter: Member) -> Result<(), Fault> {
        self.with_awake(async |wire| wire.change_voters(at, voter, None).await)
    }

    fn voters(&mut self, node: Member) -> Result<Option<VoterView>, Fault> {
        self.of_node(node, async |wire| {
            let Some(quorum) = wire.quorum(node, Listener::Broker).await? else { return Ok(None) };
            let ids: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id).collect();
            let voters = wire.members_of(&ids)?.into_iter().map(|node| Voter { node, disk: 0 }).collect();
            Ok(Some(VoterView { voters, records: Vec::new() }))
        })
    }
}
