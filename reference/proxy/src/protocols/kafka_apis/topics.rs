//! The APIs for topics and their records.

use super::*;

impl Carries for ProduceRequest {
    fn describe(&self, message: &mut Message) {
        message.common.set(Acks, Value::Number(self.acks.into()));
        let mut has_records = false;
        partitions!(topic in &self.topic_data, one in &topic.partition_data => {
            has_records |= has_bytes(one.records.as_ref());
            message.push(Fields::of_partition(&topic.name, topic.topic_id, one.index));
        });
        set(message, Records, has_records);
    }

    fn blank(&self) -> ProduceResponse {
        use produce::response::*;
        let responses = each!(self.topic_data, |topic| TopicProduceResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: each!(topic.partition_data, |one| PartitionProduceResponse {
                index: one.index
            })
        });
        ProduceResponse { responses, ..Default::default() }
    }

    fn visit(response: &mut ProduceResponse, visit: Visit<'_>) {
        partitions!(topic in &mut response.responses, one in &mut topic.partition_responses => {
            let part = Fields::of_partition(&topic.name, topic.topic_id, one.index);
            if visit(part.with_known(Offset, one.base_offset), &mut one.error_code) {
                (one.base_offset, one.log_append_time_ms) = (-1, -1);
            }
        });
    }
}

impl Carries for FetchRequest {
    fn describe(&self, message: &mut Message) {
        set(message, Replica, self.replica_id.max(self.replica_state.replica_id));
        partitions!(topic in &self.topics, one in &topic.partitions => {
            let part = Fields::of_partition(&topic.topic, topic.topic_id, one.partition);
            let part = part.with_known(Epoch, one.current_leader_epoch).with(Offset, one.fetch_offset);
            message.push(part.with_known(LastEpoch, one.last_fetched_epoch));
        });
    }

    fn blank(&self) -> FetchResponse {
        use fetch::response::*;
        let responses = each!(self.topics, |topic| FetchableTopicResponse {
            topic: topic.topic.clone(),
            topic_id: topic.topic_id,
            partitions: each!(topic.partitions, |one| PartitionData { partition_index: one.partition })
        });
        FetchResponse { responses, ..Default::default() }
    }

    fn visit(response: &mut FetchResponse, visit: Visit<'_>) {
        if response.error_code != 0 {
            visit(Fields::default(), &mut response.error_code);
        }
        partitions!(topic in &mut response.responses, one in &mut topic.partitions => {
            let is_diverging = one.diverging_epoch.end_offset >= 0 || one.snapshot_id.end_offset >= 0;
            let part = Fields::of_partition(&topic.topic, topic.topic_id, one.partition_index)
                .with_known(Leader, one.current_leader.leader_id)
                .with_known(Epoch, one.current_leader.leader_epoch)
                .with_known(HighWatermark, one.high_watermark)
                .with_known(LogStartOffset, one.log_start_offset)
                .with(Records, has_bytes(one.records.as_ref()))
                .with(Diverging, is_diverging);
            if visit(part, &mut one.error_code) {
                *one = fetch::response::PartitionData {
                    partition_index: one.partition_index,
                    error_code: one.error_code,
                    high_watermark: -1,
                    records: Some(Bytes::new()),
                    current_leader: one.current_leader.clone(),
                    ..Default::default()
                };
            }
        });
    }

    fn whole(error: ErrorCode) -> Option<FetchResponse> {
        let of_session = [ErrorCode::FETCH_SESSION_ID_NOT_FOUND, ErrorCode::INVALID_FETCH_SESSION_EPOCH];
        of_session.contains(&error).then(|| FetchResponse { error_code: error.0, ..Default::default() })
    }

    fn session(&self) -> Session {
        if self.session_epoch <= 0 {
            return Session::Full;
        }
        let mut forgotten = Vec::new();
        partitions!(topic in &self.forgotten_topics_data, one in &topic.partitions => {
            forgotten.push(Fields::of_partition(&topic.topic, topic.topic_id, *one));
        });
        Session::Incremental { forgotten }
    }

    fn learn(response: &FetchResponse, topics: &Topics) {
        let all = response.responses.iter();
        let metadata = all.filter(|topic| topic.topic_id == Uuid::METADATA || topic.topic == METADATA_TOPIC);
        let records = metadata.flat_map(|topic| &topic.partitions).filter_map(|one| one.records.as_ref());
        records.for_each(|records| topics.read_metadata(records));
    }
}

impl Carries for ListOffsetsRequest {
    fn describe(&self, message: &mut Message) {
        partitions!(topic in &self.topics, one in &topic.partitions => {
            message.push(Fields::of_partition(&topic.name, NO_ID, one.partition_index));
        });
    }

    fn blank(&self) -> ListOffsetsResponse {
        use list_offsets::response::*;
        let topics = each!(self.topics, |topic| ListOffsetsTopicResponse {
            name: topic.name.clone(),
            partitions: each!(topic.partitions, |one| ListOffsetsPartitionResponse {
                partition_index: one.partition_index
            })
        });
        ListOffsetsResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut ListOffsetsResponse, visit: Visit<'_>) {
        partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
            if visit(Fields::of_partition(&topic.name, NO_ID, one.partition_index), &mut one.error_code) {
                (one.timestamp, one.offset, one.leader_epoch) = (-1, -1, -1);
            }
        });
    }
}

impl Carries for MetadataRequest {
    fn describe(&self, message: &mut Message) {
        for topic in self.topics.iter().flatten() {
            message.push(Fields::of_topic(topic.name.as_deref().unwrap_or_default(), NO_ID));
        }
    }

    fn blank(&self) -> MetadataResponse {
        let requested = self.topics.as_deref().unwrap_or_default();
        let topics = each!(requested, |topic| metadata::response::MetadataResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id
        });
        MetadataResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut MetadataResponse, visit: Visit<'_>) {
        for topic in &mut response.topics {
            let part = Fields::of_topic(topic.name.as_deref().unwrap_or_default(), topic.topic_id);
            if visit(part, &mut topic.error_code) {
                topic.partitions.clear();
            }
        }
    }
}

impl Carries for CreateTopicsRequest {
    fn describe(&self, message: &mut Message) {
        self.topics.iter().for_each(|topic| message.push(Fields::of_topic(&topic.name, NO_ID)));
    }

    fn blank(&self) -> CreateTopicsResponse {
        use create_topics::response::*;
        let topics = each!(self.topics, |topic| CreatableTopicResult { name: topic.name.clone() });
        CreateTopicsResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut CreateTopicsResponse, visit: Visit<'_>) {
        for topic in &mut response.topics {
            if visit(Fields::of_topic(&topic.name, topic.topic_id), &mut topic.error_code) {
                (topic.topic_id, topic.num_partitions, topic.replication_factor) = (NO_ID, -1, -1);
            }
        }
    }
}

impl Carries for DeleteTopicsRequest {
    fn describe(&self, message: &mut Message) {
        for topic in self.blank().responses {
            message.push(Fields::of_topic(topic.name.as_deref().unwrap_or_default(), topic.topic_id));
        }
    }

    fn blank(&self) -> DeleteTopicsResponse {
        use delete_topics::response::*;
        let responses = match self.topics.is_empty() {
            true => each!(self.topic_names, |name| DeletableTopicResult { name: Some(name.clone()) }),
            false => each!(self.topics, |one| DeletableTopicResult {
                name: one.name.clone(),
                topic_id: one.topic_id
            }),
        };
        DeleteTopicsResponse { responses, ..Default::default() }
    }

    fn visit(response: &mut DeleteTopicsResponse, visit: Visit<'_>) {
        for topic in &mut response.responses {
            visit(
                Fields::of_topic(topic.name.as_deref().unwrap_or_default(), topic.topic_id),
                &mut topic.error_code,
            );
        }
    }
}

impl Carries for DeleteRecordsRequest {
    fn describe(&self, message: &mut Message) {
        partitions!(topic in &self.topics, one in &topic.partitions => {
            message.push(Fields::of_partition(&topic.name, NO_ID, one.partition_index));
        });
    }

    fn blank(&self) -> DeleteRecordsResponse {
        use delete_records::response::*;
        let topics = each!(self.topics, |topic| DeleteRecordsTopicResult {
            name: topic.name.clone(),
            partitions: each!(topic.partitions, |one| DeleteRecordsPartitionResult {
                partition_index: one.partition_index
            })
        });
        DeleteRecordsResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut DeleteRecordsResponse, visit: Visit<'_>) {
        partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
            if visit(Fields::of_partition(&topic.name, NO_ID, one.partition_index), &mut one.error_code) {
                one.low_watermark = -1;
            }
        });
    }
}

impl Carries for OffsetForLeaderEpochRequest {
    fn describe(&self, message: &mut Message) {
        partitions!(topic in &self.topics, one in &topic.partitions => {
            message.push(Fields::of_partition(&topic.topic, NO_ID, one.partition));
        });
    }

    fn blank(&self) -> OffsetForLeaderEpochResponse {
        use offset_for_leader_epoch::response::*;
        let topics = each!(self.topics, |topic| OffsetForLeaderTopicResult {
            topic: topic.topic.clone(),
            partitions: each!(topic.partitions, |one| EpochEndOffset { partition: one.partition })
        });
        OffsetForLeaderEpochResponse { topics, ..Default::default() }
    }

    fn visit(response: &mut OffsetForLeaderEpochResponse, visit: Visit<'_>) {
        partitions!(topic in &mut response.topics, one in &mut topic.partitions => {
            if visit(Fields::of_partition(&topic.topic, NO_ID, one.partition), &mut one.error_code) {
                (one.leader_epoch, one.end_offset) = (-1, -1);
            }
        });
    }
}
