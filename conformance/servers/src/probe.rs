//! Probes over the wire.
//!
//! | probe | sent to |
//! |---|---|
//! | `fetch`, `end-offset`, `list-offsets`, `metadata`, `delete-records` | the node's broker |
//! | `alter-partition`, `vote`, `quorum-fetch`, `begin-epoch`, `end-epoch` | the node's controller, whose address must be known |
//!
//! No API reports partition epochs or broker epochs. [`Wire::image`] reads them from the metadata log, as an
//! observer of the quorum would.

use std::time::Duration;

use bytes::Bytes;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::probe::{Edge, ProbeParameter, ProbeRequest, ProbeResponse};
use highwater_core::batch::{BatchError, batches};
use highwater_core::controller::{Image, MetadataRecord};
use highwater_core::{NodeId, Uuid};
use highwater_wire::messages::alter_partition::request as alter;
use highwater_wire::messages::begin_quorum_epoch::request as begin;
use highwater_wire::messages::delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic};
use highwater_wire::messages::end_quorum_epoch::request as end_epoch;
use highwater_wire::messages::fetch::request::{FetchPartition, FetchTopic, ReplicaState};
use highwater_wire::messages::fetch::response::PartitionData as Fetched;
use highwater_wire::messages::offset_for_leader_epoch::request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use highwater_wire::messages::vote::request as vote;
use highwater_wire::messages::{
    AlterPartitionRequest, BeginQuorumEpochRequest, DeleteRecordsRequest, EndQuorumEpochRequest,
    FetchRequest, MetadataResponse, OffsetForLeaderEpochRequest, VoteRequest,
};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode, Str};

use crate::client::{FETCH_BYTES, FETCH_WAIT_MS, milliseconds, name};
use crate::records::Stored;
use crate::wire::{
    ANY_REPLICA, CONSUMER, EARLIEST, FETCH_BY_NAME, LATEST, Listener, METADATA_TOPIC, Wire, metadata_request,
};

/// The replica id for reading the metadata log. No node under test has it, so the quorum treats it as another
/// observer.
pub(crate) const OBSERVER: i32 = 9_999;

/// The topic name of the quorum's log.
pub(crate) const METADATA_LOG: Str = Str::from_static("__cluster_metadata");

/// How long a change may take.
const CHANGE: Duration = Duration::from_secs(5);

fn refused(code: i16) -> ProbeResponse {
    ProbeResponse::Refused { error: name(ErrorCode(code)) }
}

fn empty<T>(node: Member) -> Result<T, Fault> {
    Err(Fault::Broken(format!("found an empty response from {node}")))
}

fn unknown_topic(node: Member, topic: &str) -> Fault {
    Fault::InDoubt(format!("{node} does not know the topic {topic}"))
}

fn short(number: i64) -> Result<i32, Fault> {
    i32::try_from(number)
        .map_err(|_| Fault::Unsupported(format!("epoch {number}: it does not fit a signed 32-bit integer")))
}

fn maybe(number: Option<i64>) -> Result<i32, Fault> {
    short(number.unwrap_or(-1))
}

/// Converts a response, given its top-level error code, and the code and content of its only partition.
fn to_answer(
    node: Member,
    top_level: i16,
    partition: Option<(i16, ProbeResponse)>,
) -> Result<ProbeResponse, Fault> {
    match (top_level, partition) {
        (0, None) => empty(node),
        (0, Some((0, answer))) => Ok(answer),
        (0, Some((code, _))) | (code, _) => Ok(refused(code)),
    }
}

/// A fetch from partition 0.
pub(crate) fn position(
    current_leader_epoch: i32,
    fetch_offset: i64,
    last_fetched_epoch: i32,
) -> FetchPartition {
    let part = FetchPartition { partition_max_bytes: FETCH_BYTES, ..Default::default() };
    FetchPartition { current_leader_epoch, fetch_offset, last_fetched_epoch, ..part }
}

/// Returns the client records in the complete batches of `bytes`, and the offset after the last batch.
fn records(bytes: &[u8]) -> Result<(Vec<Stored>, Option<i64>), Fault> {
    crate::records::read(bytes)
        .map_err(|error| Fault::Broken(format!("a response has invalid batches: {error}")))
}

/// Converts the single partition of a fetch response to a probe answer.
fn fetched(part: &Fetched, from: i64, is_of_clients: bool) -> Result<ProbeResponse, Fault> {
    if part.error_code != 0 {
        return Ok(refused(part.error_code));
    }
    let diverging = &part.diverging_epoch;
    if diverging.end_offset >= 0 {
        return Ok(ProbeResponse::Diverging { epoch: diverging.epoch.into(), end: diverging.end_offset });
    }
    if part.snapshot_id.end_offset >= 0 {
        return Ok(ProbeResponse::Snapshot);
    }
    let bytes: Bytes = part.records.clone().unwrap_or_default();
    // The metadata log has no client records.
    let records = if is_of_clients { records(&bytes)?.0 } else { Vec::new() };
    let values = records.into_iter().filter(|record| record.offset >= from);
    Ok(ProbeResponse::Records { values: values.map(|record| record.value).collect() })
}

impl Wire {
    /// Sends a probe to a node and returns its answer. `topic` is the real name of the probe's topic.
    pub(crate) async fn probe(
        &mut self,
        node: Member,
        topic: &str,
        question: &ProbeRequest,
    ) -> Result<ProbeResponse, Fault> {
        self.connect(node, Listener::Broker).await?;
        self.offers_question(question)?;
        match question {
            ProbeRequest::Fetch { reader, epoch, offset, last_epoch, broker_epoch, .. } => {
                let mut part = position(maybe(*epoch)?, *offset, maybe(*last_epoch)?);
                part.partition_max_bytes = self.settings.fetch_bytes.unwrap_or(FETCH_BYTES);
                let replica_id = reader.map_or(Ok(CONSUMER), |reader| self.broker_id(reader))?;
                let replica = ReplicaState { replica_id, replica_epoch: broker_epoch.unwrap_or(-1) };
                let topic = (topic, self.topic_id(node, topic).await?);
                fetched(&self.fetch_once(node, Listener::Broker, topic, part, replica).await?, *offset, true)
            }
            ProbeRequest::EndOffset { epoch, current, .. } => {
                let partitions = vec![OffsetForLeaderPartition {
                    partition: 0,
                    current_leader_epoch: maybe(*current)?,
                    leader_epoch: short(*epoch)?,
                }];
                let topics = vec![OffsetForLeaderTopic { topic: topic.into(), partitions }];
                let request = OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics };
                let answer = self.ask(node, &request).await?;
                let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
                let epoch_end = |epoch: i32, end| ProbeResponse::EpochEnd { epoch: epoch.into(), end };
                to_answer(node, 0, found.map(|it| (it.error_code, epoch_end(it.leader_epoch, it.end_offset))))
            }
            ProbeRequest::ListOffsets { at, epoch, .. } => {
                let at = match at {
                    Edge::Earliest => EARLIEST,
                    Edge::Latest => LATEST,
                };
                let found = self.list_offsets(node, topic, CONSUMER, at, maybe(*epoch)?).await?;
                let offset = |epoch: i32, offset| ProbeResponse::Offset { epoch: epoch.into(), offset };
                to_answer(node, 0, found.map(|it| (it.error_code, offset(it.leader_epoch, it.offset))))
            }
            ProbeRequest::Metadata { .. } => {
                let answer = self.probe_metadata(node, topic).await?;
                if let Some(topic) =
                    answer.topics.iter().find(|topic| topic.error_code != 0 && topic.partitions.is_empty())
                {
                    return Ok(refused(topic.error_code));
                }
                let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
                let Some(found) = found else { return empty(node) };
                // A missing listener on the leader is not an error about the leader's epoch.
                Ok(ProbeResponse::Leader {
                    node: self.member(found.leader_id)?,
                    epoch: found.leader_epoch.into(),
                })
            }
            ProbeRequest::DeleteRecords { before, .. } => {
                let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: *before }];
                let topics = vec![DeleteRecordsTopic { name: topic.into(), partitions }];
                let request = DeleteRecordsRequest { topics, timeout_ms: milliseconds(CHANGE) };
                let answer = self.ask_in(node, &request, i16::MAX, Some(CHANGE)).await?;
                let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
                to_answer(node, 0, found.map(|it| (it.error_code, ProbeResponse::Done)))
            }
            ProbeRequest::AlterPartition { .. } => self.probe_alter(node, topic, question).await,
            ProbeRequest::Vote { from, epoch, last_epoch, end, pre } => {
                let part = vote::PartitionData {
                    partition_index: 0,
                    replica_epoch: short(*epoch)?,
                    replica_id: self.id_or_unknown(from.unwrap_or(node)),
                    last_offset_epoch: short(*last_epoch)?,
                    last_offset: *end,
                    pre_vote: *pre,
                    ..Default::default()
                };
                let topics = vec![vote::TopicData { topic_name: METADATA_LOG, partitions: vec![part] }];
                let request = VoteRequest { cluster_id: None, voter_id: self.broker_id(node)?, topics };
                let answer = self.ask_controller(node, &request).await?;
                let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
                let vote = |granted| if granted { ProbeResponse::Granted } else { ProbeResponse::Denied };
                to_answer(node, answer.error_code, found.map(|it| (it.error_code, vote(it.vote_granted))))
            }
            ProbeRequest::QuorumFetch { reader, epoch, offset, last_epoch } => {
                let part = position(short(*epoch)?, *offset, short(*last_epoch)?);
                let replica_id = self.broker_id(reader.unwrap_or(node))?;
                fetched(&self.fetch_metadata(node, part, replica_id).await?, *offset, false)
            }
            ProbeRequest::BeginEpoch { from, epoch } => {
                let part = begin::PartitionData {
                    leader_id: self.id_or_unknown(*from),
                    leader_epoch: short(*epoch)?,
                    ..Default::default()
                };
                let topics = vec![begin::TopicData { topic_name: METADATA_LOG, partitions: vec![part] }];
                let request =
                    BeginQuorumEpochRequest { voter_id: self.broker_id(node)?, topics, ..Default::default() };
                let answer = self.ask_controller(node, &request).await?;
                let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
                to_answer(node, answer.error_code, found.map(|it| (it.error_code, ProbeResponse::Done)))
            }
            ProbeRequest::EndEpoch { from, epoch } => {
                let part = end_epoch::PartitionData {
                    leader_id: self.id_or_unknown(*from),
                    leader_epoch: short(*epoch)?,
                    ..Default::default()
                };
                let topics = vec![end_epoch::TopicData { topic_name: METADATA_LOG, partitions: vec![part] }];
                let request = EndQuorumEpochRequest { topics, ..Default::default() };
                let answer = self.ask_controller(node, &request).await?;
                let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
                to_answer(node, answer.error_code, found.map(|it| (it.error_code, ProbeResponse::Done)))
            }
        }
    }

    async fn probe_metadata(&mut self, node: Member, topic: &str) -> Result<MetadataResponse, Fault> {
        let request = metadata_request(topic, self.settings.auto_create);
        match self.settings.trailing_bytes {
            0 => self.ask(node, &request).await.map_err(Fault::from),
            count => crate::trailing::ask(&self.address(node)?, &self.connector, &request, count).await,
        }
    }

    /// A node's id, or an arbitrary id if the cluster has no such node.
    fn id_or_unknown(&mut self, member: Member) -> i32 {
        self.broker_id(member).unwrap_or(i32::from(member.0))
    }

    /// Sends a request to a node's controller and returns its response.
    async fn ask_controller<R: ApiRequest + Clone>(
        &mut self,
        node: Member,
        request: &R,
    ) -> Result<R::Response, Fault> {
        self.send_to(node, Listener::Controller, request, i16::MAX, None).await.map_err(Fault::from)
    }

    async fn topic_id(&mut self, node: Member, topic: &str) -> Result<Uuid, Fault> {
        let answer = self.metadata(node, Some(topic)).await?;
        let found = answer.topics.into_iter().next().filter(|topic| topic.error_code == 0);
        found.map(|topic| topic.topic_id).ok_or_else(|| unknown_topic(node, topic))
    }

    /// Returns the response's only partition. A top-level error counts as an error of that partition.
    async fn fetch_once(
        &mut self,
        node: Member,
        listener: Listener,
        (topic, topic_id): (&str, Uuid),
        part: FetchPartition,
        replica_state: ReplicaState,
    ) -> Result<Fetched, Fault> {
        let topics = vec![FetchTopic { topic: topic.into(), topic_id, partitions: vec![part] }];
        // Which of the two fields names the replica depends on the version.
        let replica_id = replica_state.replica_id;
        let mut request =
            FetchRequest { replica_id, max_bytes: FETCH_BYTES, topics, replica_state, ..Default::default() };
        if let Some(bytes) = self.settings.fetch_bytes.filter(|_| listener == Listener::Broker) {
            // Far longer than the probe's timeout, so a broker that delays the fetch counts as not
            // responding.
            (request.min_bytes, request.max_wait_ms) = (bytes, 30_000);
        }
        let highest = if topic_id == Uuid::ZERO { FETCH_BY_NAME } else { i16::MAX };
        let answer = self.send_to(node, listener, &request, highest, None).await?;
        if answer.error_code != 0 {
            return Ok(Fetched { error_code: answer.error_code, ..Default::default() });
        }
        let found = answer.responses.into_iter().flat_map(|topic| topic.partitions).next();
        found.map_or_else(|| empty(node), Ok)
    }

    /// Fetches from the quorum's log as the replica `id`.
    pub(crate) async fn fetch_metadata(
        &mut self,
        node: Member,
        part: FetchPartition,
        id: i32,
    ) -> Result<Fetched, Fault> {
        let replica = ReplicaState { replica_id: id, replica_epoch: -1 };
        self.fetch_once(node, Listener::Controller, (&METADATA_LOG, METADATA_TOPIC), part, replica).await
    }

    async fn probe_alter(
        &mut self,
        node: Member,
        topic: &str,
        question: &ProbeRequest,
    ) -> Result<ProbeResponse, Fault> {
        let ProbeRequest::AlterPartition { from, leader_epoch, partition_epoch, broker_epoch, isr, .. } =
            question
        else {
            return Err(Fault::Broken(format!("{question} is not an AlterPartition")));
        };
        let image = self.image(node).await?;
        let topic_id = image.topic_id(topic).ok_or_else(|| unknown_topic(node, topic))?;
        let registered = |id: i32| image.broker(NodeId(id)).map_or(-1, |broker| broker.epoch);
        let mut members = Vec::new();
        for member in isr {
            let broker_id = self.id_or_unknown(*member);
            members.push(alter::BrokerState { broker_id, broker_epoch: registered(broker_id) });
        }
        let part = alter::PartitionData {
            partition_index: 0,
            leader_epoch: short(*leader_epoch)?,
            partition_epoch: short(*partition_epoch)?,
            new_isr_with_epochs: members,
            ..Default::default()
        };
        let broker_id = self.broker_id(*from)?;
        let request = AlterPartitionRequest {
            broker_id,
            broker_epoch: broker_epoch.unwrap_or_else(|| registered(broker_id)),
            topics: vec![alter::TopicData { topic_id, partitions: vec![part] }],
        };
        let answer = self.ask_controller(node, &request).await?;
        let found = answer.topics.into_iter().flat_map(|topic| topic.partitions).next();
        to_answer(node, answer.error_code, found.map(|it| (it.error_code, ProbeResponse::Done)))
    }

    /// Looks up a landmark of a topic, or of the quorum's log.
    pub(crate) async fn landmark(
        &mut self,
        node: Member,
        topic: Option<&str>,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, Fault> {
        self.errors.remove(&node);
        if let ProbeParameter::BrokerEpoch(member) = parameter {
            let id = NodeId(self.broker_id(*member)?);
            return Ok(self.image(node).await?.broker(id).map(|broker| broker.epoch));
        }
        let Some(topic) = topic else { return self.landmark_of_quorum(node, parameter).await };
        let edge = match parameter {
            ProbeParameter::Epoch => {
                let view = self.partition(node, topic).await?;
                if view.is_some() {
                    self.offers_epochs()?;
                }
                return Ok(view.and_then(|view| i64::try_from(view.leader_epoch).ok()));
            }
            ProbeParameter::PartitionEpoch => {
                let image = self.image(node).await?;
                let state = image.topic_id(topic).and_then(|topic| image.partition(topic, 0));
                return Ok(state.map(|state| state.partition_epoch.into()));
            }
            ProbeParameter::OffsetOf(value) | ProbeParameter::EpochOf(value) => {
                let placed = self.find(node, topic, value).await?;
                let is_epoch = matches!(parameter, ProbeParameter::EpochOf(_));
                return Ok(placed.map(|record| if is_epoch { record.epoch.into() } else { record.offset }));
            }
            ProbeParameter::Start => EARLIEST,
            ProbeParameter::End | ProbeParameter::BrokerEpoch(_) => LATEST,
        };
        self.offset(node, topic, edge).await
    }

    /// An end of a node's own replica, if it reports one.
    async fn offset(&mut self, node: Member, topic: &str, edge: i64) -> Result<Option<i64>, Fault> {
        let found = self.list_offsets(node, topic, ANY_REPLICA, edge, -1).await?;
        let is_success = self.is_success(node, ApiKey::ListOffsets, found.as_ref().map(|it| it.error_code));
        Ok(found.filter(|_| is_success).map(|found| found.offset))
    }

    async fn landmark_of_quorum(
        &mut self,
        node: Member,
        parameter: &ProbeParameter,
    ) -> Result<Option<i64>, Fault> {
        let Some((leader, epoch)) = self.controller(node).await? else { return Ok(None) };
        match parameter {
            ProbeParameter::Epoch => Ok(Some(epoch.into())),
            ProbeParameter::Start | ProbeParameter::End if leader != node => Ok(None),
            ProbeParameter::Start | ProbeParameter::End => {
                let (_, end, start) = self.metadata_log(node, epoch).await?;
                Ok(Some(if *parameter == ProbeParameter::End { end } else { start }))
            }
            _ => Ok(None),
        }
    }

    /// Finds a client record among those served to consumers.
    async fn find(&mut self, node: Member, topic: &str, value: &str) -> Result<Option<Stored>, Fault> {
        let Some(mut at) = self.offset(node, topic, EARLIEST).await? else { return Ok(None) };
        loop {
            let part = self.fetch(node, topic, at, FETCH_BYTES, "suite", FETCH_WAIT_MS).await?;
            let is_success = self.is_success(node, ApiKey::Fetch, part.as_ref().map(|part| part.error_code));
            let Some(part) = part.filter(|_| is_success) else { return Ok(None) };
            let (found, end) = records(&part.records.unwrap_or_default())?;
            if let Some(found) = found.into_iter().find(|found| found.value == value) {
                return Ok(Some(found));
            }
            match end.filter(|end| *end > at) {
                Some(end) => at = end,
                None => return Ok(None),
            }
        }
    }

    /// Builds the metadata image from the log of the controller that `node` names.
    async fn image(&mut self, node: Member) -> Result<Image, Fault> {
        let known = self.controller(node).await?;
        let (leader, epoch) =
            known.ok_or_else(|| Fault::InDoubt(format!("{node} does not know of a controller")))?;
        Ok(self.metadata_log(leader, epoch).await?.0)
    }

    /// Reads a quorum leader's log. Returns the image, the end offset and the start offset.
    async fn metadata_log(&mut self, node: Member, epoch: i32) -> Result<(Image, i64, i64), Fault> {
        let mut image = Image::default();
        let (mut at, mut last_epoch) = (0, 0);
        let unreadable = |what: &dyn std::fmt::Display| {
            Fault::Unsupported(format!("the metadata log of {node} cannot be read: {what}"))
        };
        loop {
            let found = self.fetch_metadata(node, position(epoch, at, last_epoch), OBSERVER).await?;
            if found.error_code != 0 {
                return Err(Fault::InDoubt(format!("{node} says {}", name(ErrorCode(found.error_code)))));
            }
            if found.snapshot_id.end_offset >= 0 || found.diverging_epoch.end_offset >= 0 {
                return Err(unreadable(&"it begins with a snapshot, or has diverged"));
            }
            let start = found.log_start_offset.max(0);
            let mut end = at;
            for batch in batches(&found.records.unwrap_or_default()) {
                let batch = match batch {
                    Err(BatchError::Truncated { .. }) => break,
                    batch => batch.map_err(|error| unreadable(&error))?,
                };
                let header = batch.header();
                end = header.base_offset + i64::from(header.last_offset_delta) + 1;
                last_epoch = header.leader_epoch;
                if header.is_control() {
                    continue;
                }
                for record in batch.records().map_err(|error| unreadable(&error))? {
                    let record = record.map_err(|error| unreadable(&error))?;
                    let record = MetadataRecord::decode(record.value.unwrap_or_default())
                        .map_err(|error| unreadable(&error))?;
                    image.apply(&record).map_err(|error| unreadable(&error))?;
                }
            }
            if end <= at {
                return Ok((image, end, start));
            }
            at = end;
        }
    }
}
