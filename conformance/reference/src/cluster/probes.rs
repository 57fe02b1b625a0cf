//! Probes of a simulated cluster: requests sent in the name of clients or other nodes.

use std::time::Duration;

use highwater_core::controller::{ControllerRequest, ControllerResponse};
use highwater_core::partition::{self, LeaderRecovery, PartitionError, PartitionFetch};
use highwater_core::quorum::ReplicaKey;
use highwater_core::{NO_EPOCH, NodeId, Offset};
use highwater_node::message::{
    ClientRequest, ClientResponse, DeleteRecords, EpochQuery, FetchReader, FetchSession, FetchedPartition,
    ListOffsets, OffsetAt, OffsetQuery, OffsetReader, PeerRequest, PeerResponse, ReplicaFetch,
    ReplicaFetchPartition, TopicPartition,
};

use super::clients::{Led, fetch_request};
use super::{Cluster, errors, member_of, only, unexpected, violated};
use crate::probes::{epoch, quorum_answer, quorum_request, records};
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::application::Position;
use highwater_conformance_suite::targets::probe::{
    Edge, ProbeParameter, ProbeRequest, ProbeResponse, Probes,
};

/// The timeout for a node's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum size of a fetch.
const FETCH_BYTES: u32 = 1 << 20;

impl Probes for Cluster {
    fn ask(&mut self, node: Member, question: &ProbeRequest) -> Result<ProbeResponse, Fault> {
        match question {
            ProbeRequest::Fetch { topic, reader, epoch: leader_epoch, offset, last_epoch, broker_epoch } => {
                let fetch = PartitionFetch {
                    leader_epoch: epoch(leader_epoch.unwrap_or(NO_EPOCH.into()))?,
                    offset: *offset,
                    last_epoch: epoch(last_epoch.unwrap_or(NO_EPOCH.into()))?,
                };
                let partition = self.known(node, topic)?;
                let Some(reader) = reader else {
                    let fetched = self.fetch(node, partition, fetch, FetchReader::ConsumerOfLeader)?;
                    return fetch_answer(&fetched.answer, &fetched.records, fetch.offset);
                };
                self.fetch_as(*reader, node, partition, fetch, broker_epoch.unwrap_or(-1))
            }
            ProbeRequest::EndOffset { topic, epoch: requested, current } => {
                let query = EpochQuery {
                    partition: self.known(node, topic)?,
                    current_leader_epoch: epoch(current.unwrap_or(NO_EPOCH.into()))?,
                    epoch: epoch(*requested)?,
                };
                match self.client(node, ClientRequest::OffsetsForLeaderEpoch(vec![query]))? {
                    ClientResponse::OffsetsForLeaderEpoch(results) => Ok(match only(node, results)?.1 {
                        Ok(Some(end)) => ProbeResponse::EpochEnd { epoch: end.epoch.into(), end: end.end },
                        Ok(None) => ProbeResponse::EpochEnd { epoch: -1, end: -1 },
                        Err(error) => refused(error),
                    }),
                    other => unexpected(node, &other),
                }
            }
            ProbeRequest::ListOffsets { topic, at, epoch: leader_epoch } => {
                let query = OffsetQuery {
                    partition: self.known(node, topic)?,
                    leader_epoch: epoch(leader_epoch.unwrap_or(NO_EPOCH.into()))?,
                    at: match at {
                        Edge::Earliest => OffsetAt::Earliest,
                        Edge::Latest => OffsetAt::Latest,
                    },
                };
                let found = self.list_offset(node, query)?;
                Ok(found.map_or_else(refused, |it| ProbeResponse::Offset {
                    epoch: it.epoch.into(),
                    offset: it.offset,
                }))
            }
            ProbeRequest::Metadata { topic } => {
                let TopicPartition { topic, .. } = self.known(node, topic)?;
                match self.client(node, ClientRequest::Metadata)? {
                    ClientResponse::Metadata(view) => {
                        let found = view.topics.into_iter().find(|(_, id, _)| *id == topic);
                        let first = found.and_then(|(_, _, partitions)| partitions.first().copied());
                        let (leader, epoch) = first.ok_or_else(|| {
                            Fault::Broken(format!("{node} lists no partition of the topic"))
                        })?;
                        Ok(ProbeResponse::Leader {
                            node: leader.map(member_of).transpose()?,
                            epoch: epoch.into(),
                        })
                    }
                    other => unexpected(node, &other),
                }
            }
            ProbeRequest::DeleteRecords { topic, before } => {
                let timeout_ms = u32::try_from(RESPONSE_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
                let partitions = vec![(self.known(node, topic)?, Some(*before))];
                let requested = DeleteRecords { timeout_ms, partitions };
                match self.client(node, ClientRequest::DeleteRecords(requested))? {
                    ClientResponse::DeleteRecords(results) => Ok(done(only(node, results)?.1)),
                    other => unexpected(node, &other),
                }
            }
            ProbeRequest::AlterPartition {
                topic,
                from,
                leader_epoch,
                partition_epoch,
                broker_epoch,
                isr,
            } => {
                let partition = self.known(node, topic)?;
                let own = |member: &Member| self.broker_epoch(node, *member).unwrap_or(-1);
                let proposal = partition::AlterPartition {
                    leader: id_of(*from),
                    broker_epoch: broker_epoch.unwrap_or_else(|| own(from)),
                    leader_epoch: epoch(*leader_epoch)?,
                    partition_epoch: epoch(*partition_epoch)?,
                    isr: isr.iter().map(|member| (id_of(*member), own(member))).collect(),
                    recovery: LeaderRecovery::Recovered,
                };
                let proposals = vec![(partition.topic, partition.partition, proposal)];
                let request = PeerRequest::Controller(ControllerRequest::AlterPartitions(proposals));
                match self.peer(*from, node, request)? {
                    PeerResponse::Controller(ControllerResponse::AlterPartitions(answer)) => match answer {
                        Err(error) => Ok(ProbeResponse::Refused { error: errors::name(error.code) }),
                        Ok(results) => Ok(done(only(node, results)?.2)),
                    },
                    other => unexpected(node, &other),
                }
            }
            ProbeRequest::Vote { .. }
            | ProbeRequest::QuorumFetch { .. }
            | ProbeRequest::BeginEpoch { .. }
            | ProbeRequest::EndEpoch { .. } => {
                let request = quorum_request(node, question, |member| self.key(member))?;
                let request =
                    request.ok_or_else(|| Fault::Broken(format!("{question} is not a quorum request")))?;
                match self.peer(question.sender().unwrap_or(node), node, PeerRequest::Quorum(request))? {
                    // The metadata log has no client records.
                    PeerResponse::Quorum(response, _) => quorum_answer(&response, &[]),
                    other => unexpected(node, &other),
                }
            }
        }
    }

    fn landmark(
        &mut self,
        node: Member,
        topic: Option<&str>,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, Fault> {
        if let ProbeParameter::BrokerEpoch(member) = parameter {
            return Ok(self.broker_epoch(node, *member));
        }
        let Some(known) = self.stage.node(node.0.into()) else { return Ok(None) };
        let Some(topic) = topic else {
            let view = known.metadata();
            return Ok(match parameter {
                ProbeParameter::Epoch => Some(view.epoch.into()),
                ProbeParameter::Start => Some(view.log.start()),
                ProbeParameter::End => Some(view.log.end()),
                _ => None,
            });
        };
        let Some(partition) = self.partition_of(node, topic) else { return Ok(None) };
        let state = known.image().partition(partition.topic, partition.partition);
        match parameter {
            ProbeParameter::Epoch => return Ok(state.map(|state| state.leader_epoch.into())),
            ProbeParameter::PartitionEpoch => return Ok(state.map(|state| state.partition_epoch.into())),
            _ => {}
        }
        let Some(log) = known.replica(partition).map(|view| view.log) else { return Ok(None) };
        let value = match parameter {
            ProbeParameter::Start => return Ok(Some(log.start())),
            ProbeParameter::End => return Ok(Some(log.end())),
            ProbeParameter::OffsetOf(value) | ProbeParameter::EpochOf(value) => value,
            _ => return Ok(None),
        };
        let records = self.scan(Led { node, partition, epoch: NO_EPOCH }, |cluster, fetch| {
            cluster.fetch(node, partition, fetch, FetchReader::Debug)
        })?;
        let found = records.into_iter().find(|record| record.value == *value);
        Ok(found.map(|found| match parameter {
            ProbeParameter::EpochOf(_) => found.epoch.into(),
            _ => found.offset,
        }))
    }
}

fn id_of(member: Member) -> NodeId {
    NodeId(member.0.into())
}

fn refused(error: PartitionError) -> ProbeResponse {
    ProbeResponse::Refused { error: errors::name(error as i16) }
}

fn done<T>(result: Result<T, PartitionError>) -> ProbeResponse {
    result.map_or_else(refused, |_| ProbeResponse::Done)
}

/// Converts a partition's fetch response to a probe answer.
fn fetch_answer(
    answer: &partition::PartitionFetched,
    bytes: &[u8],
    from: Offset,
) -> Result<ProbeResponse, Fault> {
    if let Some(error) = answer.error {
        return Ok(refused(error));
    }
    if let Some(end) = answer.diverging {
        return Ok(ProbeResponse::Diverging { epoch: end.epoch.into(), end: end.end });
    }
    let values = records(bytes)?.into_iter().filter(|record| record.offset >= from);
    Ok(ProbeResponse::Records { values: values.map(|record| record.value).collect() })
}

impl Cluster {
    /// A topic's partition according to `node`, or else according to any running node.
    pub(super) fn known(&self, node: Member, topic: &str) -> Result<TopicPartition, Fault> {
        let nodes = std::iter::once(node).chain(self.running());
        let found = nodes.filter_map(|node| self.partition_of(node, topic)).next();
        found.ok_or_else(|| Fault::InDoubt(format!("no node knows the topic {topic}")))
    }

    fn key(&self, node: Member) -> Option<ReplicaKey> {
        let directory = self.stage.directory(node.0.into())?;
        Some(ReplicaKey { id: id_of(node), directory })
    }

    /// The broker epoch of `of`, according to `node`.
    fn broker_epoch(&self, node: Member, of: Member) -> Option<i64> {
        Some(self.stage.node(node.0.into())?.image().broker(id_of(of))?.epoch)
    }

    fn client(&mut self, node: Member, request: ClientRequest) -> Result<ClientResponse, Fault> {
        self.request(node, request, RESPONSE_TIMEOUT, Fault::InDoubt)
    }

    pub(super) fn list_offset(
        &mut self,
        node: Member,
        query: OffsetQuery,
    ) -> Result<Result<Position, PartitionError>, Fault> {
        let request = ListOffsets { reader: OffsetReader::Client, partitions: vec![query] };
        let found = match self.client(node, ClientRequest::ListOffsets(request))? {
            ClientResponse::ListOffsets(results) => only(node, results)?.1,
            other => return unexpected(node, &other),
        };
        Ok(found.map(|found| match found {
            Some(it) => Position { offset: it.offset, time: it.timestamp, epoch: it.leader_epoch },
            None => Position { offset: -1, time: -1, epoch: -1 },
        }))
    }

    /// Sends a peer request to a node and returns its response.
    fn peer(&mut self, from: Member, node: Member, request: PeerRequest) -> Result<PeerResponse, Fault> {
        let answer =
            self.stage.ask_as(from.0.into(), node.0.into(), request, RESPONSE_TIMEOUT).map_err(violated)?;
        answer.ok_or_else(|| Fault::InDoubt(format!("{node} does not respond")))
    }

    pub(super) fn fetch(
        &mut self,
        node: Member,
        partition: TopicPartition,
        fetch: PartitionFetch,
        reader: FetchReader,
    ) -> Result<FetchedPartition, Fault> {
        let request = fetch_request(reader, partition, fetch, FETCH_BYTES);
        match self.client(node, ClientRequest::Fetch(request))? {
            ClientResponse::Fetch(results) => only(node, results),
            other => unexpected(node, &other),
        }
    }

    fn fetch_as(
        &mut self,
        reader: Member,
        node: Member,
        partition: TopicPartition,
        fetch: PartitionFetch,
        broker_epoch: i64,
    ) -> Result<ProbeResponse, Fault> {
        let part = ReplicaFetchPartition { partition, fetch, log_start: 0, max_bytes: FETCH_BYTES };
        let request = ReplicaFetch {
            broker_epoch,
            session: FetchSession::NONE,
            partitions: vec![part],
            forgotten: Vec::new(),
            max_wait_ms: 0,
            min_bytes: 0,
            max_bytes: FETCH_BYTES,
        };
        match self.peer(reader, node, PeerRequest::Fetch(request))? {
            PeerResponse::Fetch(Err(error)) => {
                Ok(ProbeResponse::Refused { error: errors::name(error as i16) })
            }
            PeerResponse::Fetch(Ok(fetched)) => {
                let (_, answer, bytes) = only(node, fetched.answers)?;
                fetch_answer(&answer, &bytes, fetch.offset)
            }
            other => unexpected(node, &other),
        }
    }
}
