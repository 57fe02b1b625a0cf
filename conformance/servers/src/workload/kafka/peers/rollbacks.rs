//! Deposes a controller whose decisions are not committed, truncates them, and elects it again without a restart.
//!
//! A controller applies its records before they are committed. Only if it has undone them all does it make the same decisions again.

use highwater_conformance_history::kafka::Op;
use highwater_core::controller::MetadataRecord as Record;
use highwater_wire::messages::alter_partition::request::{BrokerState, PartitionData, TopicData};
use highwater_wire::messages::alter_partition_reassignments::request::{
    ReassignablePartition, ReassignableTopic,
};
use highwater_wire::messages::controller_registration::request::{Feature, Listener};
use highwater_wire::messages::create_partitions::request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use highwater_wire::messages::create_topics::request::{CreatableReplicaAssignment, CreatableTopic};
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::{
    AllocateProducerIdsRequest, AlterPartitionReassignmentsRequest, AlterPartitionRequest,
    AlterPartitionResponse, BrokerHeartbeatRequest, BrokerRegistrationRequest, ControllerRegistrationRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, UnregisterBrokerRequest,
};
use highwater_wire::{ApiKey, ErrorCode, Str, Uuid};

use super::contents::Contents;
use super::followers::NEW_BROKER;
use super::image::{
    ACTIVE, BROKER_EPOCH, COMPACTED, FENCED, LEADER_EPOCH, NEXT_PRODUCER_ID, PARTITION_EPOCH, POLICY,
    RETENTION, WIDE, nodes, setting,
};
use super::messages::LogEnd;
use super::others::{Attempt, Others, require};
use super::waiting::{Change, Waiting};
use super::{FAR, Halt, PATIENCE, played_uuid};
use crate::workload::kafka::admin::TOPIC;
use crate::workload::kafka::scripts::{APPEND, DELETE, Request};
use crate::workload::kafka::topic_settings::altering;
use crate::workload::{Nemesis, Requirement};

const UNDOES: Requirement =
    ("controller/log/2", "that a controller's metadata is that of its log, also after a truncation");
pub(super) const AWAITS_COMMIT: Requirement =
    ("controller/log/3", "that a controller confirms a request only once its records are committed");

const TIMEOUT_MS: i32 = PATIENCE.as_millis() as i32;

pub(super) async fn play(others: &mut Others, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Halt> {
    let attempt = async |others: &mut Others| {
        others.install(&[]).await?;
        // Undoing a change could restore what undoing a later removal has missed, so the removals first come alone.
        for (has_changes, has_removals) in [(false, true), (true, true), (true, false)] {
            let (_, committed) = others.elect().await?;
            let mut epoch = Epoch { others, committed, log: Contents::after(committed), waiting: Vec::new() };
            epoch.await_activation().await?;
            if has_changes {
                epoch.change_partitions().await?;
                epoch.change_others().await?;
                epoch.register_controller().await?;
            }
            if has_removals {
                epoch.remove().await?;
            }
            epoch.end().await?;
        }
        Ok(())
    };
    others.step(nemesis, UNDOES, "repeat the decisions that were truncated", attempt).await
}

/// One that the node leads.
struct Epoch<'a> {
    others: &'a mut Others,
    committed: LogEnd,
    log: Contents,
    waiting: Vec<Waiting>,
}

/// An entry that is missing confirms nothing.
pub(super) fn code_of<R: Request>(response: R::Response) -> i16 {
    R::part(response).map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |(code, _)| code).0
}

impl Others {
    /// Asks until the controller is active, and has appended the registration of a broker's new process.
    pub(super) async fn register_broker(&mut self, log: &mut Contents) -> Attempt<Waiting> {
        self.register_broker_in(NEW_BROKER, None, log).await
    }

    pub(super) async fn register_broker_in(
        &mut self,
        id: i32,
        rack: Option<Str>,
        log: &mut Contents,
    ) -> Attempt<Waiting> {
        let incarnation_id = played_uuid(self.epoch);
        let request = BrokerRegistrationRequest { incarnation_id, rack, ..self.cluster.registration(id) };
        let is_wanted = |it: &Record| matches!(it, Record::RegisterBroker(it) if (it.broker.0, it.incarnation) == (id, incarnation_id));
        let has_it = |log: &Contents| log.metadata.iter().any(is_wanted);
        self.ask_until_appended(request, |it| it.error_code, log, "registration of a broker", has_it).await
    }
}

impl Epoch<'_> {
    async fn await_activation(&mut self) -> Attempt {
        self.others.commit(self.committed).await?;
        self.waiting.push(self.others.register_broker(&mut self.log).await?);
        Ok(())
    }

    /// These come first, since the played brokers send no heartbeats.
    async fn change_partitions(&mut self) -> Attempt {
        let ([first, second, third], broker_epoch) = (ACTIVE, BROKER_EPOCH);
        let partitions = vec![PartitionData {
            leader_epoch: LEADER_EPOCH,
            partition_epoch: PARTITION_EPOCH,
            new_isr_with_epochs: [first, third]
                .map(|broker_id| BrokerState { broker_id, broker_epoch })
                .into(),
            ..Default::default()
        }];
        let topics = vec![TopicData { topic_id: WIDE.1, partitions }];
        let is_smaller =
            |it: &Record| matches!(it, Record::PartitionChange(it) if it.isr == Some(nodes(&[first, third])));
        let code = |it: AlterPartitionResponse| {
            it.topics.iter().flat_map(|it| &it.partitions).next().map_or(it.error_code, |it| it.error_code)
        };
        self.decide(
            "smaller ISR",
            AlterPartitionRequest { broker_id: first, broker_epoch, topics },
            code,
            is_smaller,
        )
        .await?;

        let request = BrokerHeartbeatRequest {
            broker_id: third,
            broker_epoch,
            current_metadata_offset: FAR,
            want_fence: true,
            ..Default::default()
        };
        let elects = |it: &Record| matches!(it, Record::PartitionChange(it) if (it.topic, it.leader) == (COMPACTED.1, second));
        self.decide("election for a fenced broker's partition", request, |it| it.error_code, elects).await?;

        let assignments = Some(vec![CreatePartitionsAssignment { broker_ids: ACTIVE.to_vec() }]);
        let topics = vec![CreatePartitionsTopic { name: WIDE.0.into(), count: 2, assignments }];
        let request = CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        let is_added =
            |it: &Record| matches!(it, Record::Partition(it) if (it.topic, it.partition) == (WIDE.1, 1));
        self.administer("new partition", request, is_added).await?;
        self.create_topic("played-new").await?;

        let replicas = Some(vec![first, second, FENCED[0]]);
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas }];
        let topics = vec![ReassignableTopic { name: WIDE.0.into(), partitions }];
        let moves =
            |it: &Record| matches!(it, Record::PartitionChange(it) if it.adding == Some(nodes(&FENCED[..1])));
        self.administer(
            "reassignment",
            AlterPartitionReassignmentsRequest { topics, ..Default::default() },
            moves,
        )
        .await
    }

    async fn change_others(&mut self) -> Attempt {
        let settings = [
            (COMPACTED.0, POLICY, APPEND, "delete", Some("compact,delete")),
            (WIDE.0, RETENTION, DELETE, "", None),
        ];
        for (topic, key, operation, value, result) in settings {
            let (request, record) =
                (altering((TOPIC, topic), operation, &[(key, value)]), setting(TOPIC, topic, key, result));
            self.administer(&format!("{key} of {}", result.unwrap_or("null")), request, |it| *it == record)
                .await?;
        }
        let request = AllocateProducerIdsRequest { broker_id: ACTIVE[0], broker_epoch: BROKER_EPOCH };
        let is_new = |it: &Record| matches!(it, Record::ProducerIds(it) if it.next > NEXT_PRODUCER_ID);
        self.decide("block of unused producer ids", request, |it| it.error_code, is_new).await
    }

    /// A controller repeats this until it sees the record, so the response need not wait for the commit.
    async fn register_controller(&mut self) -> Attempt {
        let (cluster, incarnation_id) = (&self.others.cluster, played_uuid(self.others.epoch));
        let (name, host, port) =
            (cluster.listener.name.clone(), cluster.listener.host.clone(), cluster.listener.port);
        let request = ControllerRegistrationRequest {
            controller_id: NEW_BROKER,
            incarnation_id,
            zk_migration_ready: false,
            listeners: vec![Listener { name, host, port, security_protocol: 0 }],
            features: vec![Feature {
                name: "played".into(),
                min_supported_version: 1,
                max_supported_version: 2,
            }],
        };
        let is_whole = |it: &Record| {
            matches!(it, Record::RegisterController(it) if it.incarnation == incarnation_id
                && it.endpoints.iter().map(|it| it.port).eq([port])
                && it.features.iter().map(|it| (it.lowest, it.highest)).eq([(1, 2)]))
        };
        self.decide("registration of a controller", request, |it| it.error_code, is_whole).await?;
        self.waiting.retain(|it| it.api != ApiKey::ControllerRegistration);
        Ok(())
    }

    async fn remove(&mut self) -> Attempt {
        let (name, id) = COMPACTED;
        let topics = vec![DeleteTopicState { name: Some(name.into()), topic_id: Uuid::ZERO }];
        let request = DeleteTopicsRequest { topics, topic_names: vec![name.into()], timeout_ms: TIMEOUT_MS };
        self.administer(
            "deletion of a topic",
            request,
            |it| matches!(it, Record::RemoveTopic(it) if it.topic == id),
        )
        .await?;
        let broker_id = ACTIVE[1];
        let is_gone = |it: &Record| matches!(it, Record::UnregisterBroker(it) if it.broker.0 == broker_id);
        self.decide("removal of a broker", UnregisterBrokerRequest { broker_id }, |it| it.error_code, is_gone)
            .await
    }

    async fn create_topic(&mut self, name: &str) -> Attempt {
        let topics = vec![CreatableTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![ACTIVE[0]] }],
            configs: Vec::new(),
        }];
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
        self.administer("new topic", request, |it| matches!(it, Record::Topic(it) if it.name == name)).await
    }

    async fn administer<R: Request>(
        &mut self,
        what: &str,
        request: R,
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Attempt {
        self.decide(what, request, code_of::<R>, is_wanted).await
    }

    /// Sends a request, and waits for its record.
    async fn decide<R: Change>(
        &mut self,
        what: &str,
        request: R,
        code: fn(R::Response) -> i16,
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Attempt {
        let Self { others, log, .. } = self;
        if let Err(failure) = others.client.version::<R>(others.cluster.node, i16::MAX).await
            && failure.is_unsupported()
        {
            others.client.leave_out("a request of played-rollbacks at the controller port", &failure);
            return Ok(());
        }
        // These fetches keep it from resigning.
        others.commit(self.committed).await?;
        let has_it = |log: &Contents| log.metadata.iter().any(&is_wanted);
        self.waiting.push(others.ask_until_appended(request, code, log, what, has_it).await?);
        Ok(())
    }

    async fn end(self) -> Attempt {
        self.others.log_ends.clear();
        self.others.lead_from(self.committed).await?;
        for waiting in self.waiting {
            let text =
                format!("confirmed a request of {:?} whose records no other voter ever had", waiting.api);
            require(AWAITS_COMMIT, !waiting.await_confirmation("it was deposed").await?, text)?;
        }
        Ok(())
    }
}
