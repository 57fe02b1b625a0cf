//! Admin operations: creating, configuring and deleting topics, and electing leaders.
//!
//! | if a broker lacks | the suite uses |
//! |---|---|
//! | replica assignments in CreateTopics | a replication factor. A case that names replicas is skipped unless the placement matches |
//! | topic settings in CreateTopics | none, if the case asks for Kafka's defaults |
//! | CreateTopics | automatic creation by Metadata |
//! | IncrementalAlterConfigs | AlterConfigs |

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use highwater_client::ClientError;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::{Election, Topic};
use highwater_wire::messages::alter_configs::request as replace;
use highwater_wire::messages::create_topics::request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use highwater_wire::messages::delete_topics::request::DeleteTopicState;
use highwater_wire::messages::elect_leaders::request::TopicPartitions;
use highwater_wire::messages::incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
use highwater_wire::messages::{
    AlterConfigsRequest, CreateTopicsRequest, DeleteTopicsRequest, ElectLeadersRequest,
    IncrementalAlterConfigsRequest,
};
use highwater_wire::{ApiRequest, ErrorCode, Str};

use crate::client::{GRACE, LOOK, milliseconds, name};
use crate::wire::{NoResponse, Wire, if_any, metadata_request};

/// How long the controller may take for a change. After that the outcome is unknown.
const CHANGE: Duration = Duration::from_secs(20);

/// How long brokers may take for one attempt.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(8);

/// The resource type of a topic's configuration, and the operation that sets a value.
const TOPIC_RESOURCE: i8 = 2;
const SET: i8 = 0;

/// The errors with which brokers reject a topic whose options they do not support.
const NOT_OFFERED: [ErrorCode; 8] = [
    ErrorCode::INVALID_TOPIC_EXCEPTION,
    ErrorCode::INVALID_REPLICA_ASSIGNMENT,
    ErrorCode::INVALID_REPLICATION_FACTOR,
    ErrorCode::INVALID_PARTITIONS,
    ErrorCode::INVALID_CONFIG,
    ErrorCode::INVALID_REQUEST,
    ErrorCode::POLICY_VIOLATION,
    ErrorCode::UNKNOWN_SERVER_ERROR,
];

/// Converts an error code to a result.
pub(crate) fn check(code: i16, message: Option<Str>) -> Result<(), Refusal> {
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code => Err(Refusal { code, message: message.map(|text| text.to_string()).unwrap_or_default() }),
    }
}

/// A protocol error.
pub(crate) struct Refusal {
    code: ErrorCode,
    message: String,
}

impl Refusal {
    /// Whether the error is transient and nothing was done: the node is not the controller, or could not
    /// decide.
    fn passes(&self) -> bool {
        matches!(self.code, ErrorCode::NOT_CONTROLLER | ErrorCode::BROKER_NOT_AVAILABLE)
    }

    pub(crate) fn fault(self) -> Fault {
        let Self { code, message } = self;
        let text = if message.is_empty() { name(code) } else { format!("{}: {message}", name(code)) };
        match code {
            ErrorCode::REQUEST_TIMED_OUT | ErrorCode::UNKNOWN_SERVER_ERROR => Fault::InDoubt(text),
            ErrorCode::UNSUPPORTED_VERSION | ErrorCode::TOPIC_DELETION_DISABLED => {
                Fault::Unsupported(format!("the broker responds with {text}"))
            }
            _ => Fault::Refused(text),
        }
    }
}

impl Wire {
    /// Creates a topic, as close to the requested one as the broker allows.
    pub(crate) async fn create(&mut self, topic: &Topic, real: &str) -> Result<(), Fault> {
        let is_whole = self.is_whole().await?;
        let mut settings = BTreeMap::from([("min.insync.replicas".to_owned(), topic.min_isr.to_string())]);
        settings
            .extend(topic.unclean.map(|on| ("unclean.leader.election.enable".to_owned(), on.to_string())));
        let is_plain = topic.min_isr == 1 && topic.unclean != Some(true);
        let none = BTreeMap::new();
        let mut ways = vec![(true, &settings), (false, &settings), (true, &none), (false, &none)];
        // With a single node there is nothing to assign.
        let is_alone = self.members().len() == 1;
        ways.retain(|(assigns, settings)| !(*assigns && is_alone) && (is_plain || !settings.is_empty()));
        let mut refusal = String::new();
        for (assigns, settings) in ways {
            match self.create_topic(topic, real, assigns, settings).await {
                Ok(()) => {
                    self.topic_settings.insert(real.to_owned(), settings.clone());
                    return if is_whole { self.check_placement(topic, real).await } else { Ok(()) };
                }
                Err(Fault::Refused(why)) if is_whole && why.starts_with("TOPIC_ALREADY_EXISTS") => {
                    self.check_placement(topic, real).await?;
                    return Err(Fault::Refused(why));
                }
                // While brokers are missing, Kafka refuses with the same codes.
                Err(Fault::Refused(why) | Fault::InDoubt(why))
                    if is_whole && NOT_OFFERED.iter().any(|code| why.starts_with(&name(*code))) =>
                {
                    refusal = why;
                }
                Err(Fault::Unsupported(why)) if is_plain => {
                    return self.create_by_metadata(topic, real, &why).await;
                }
                Err(fault) => return Err(fault),
            }
        }
        Err(Fault::Unsupported(format!("the broker rejects the topic \"{topic}\": {refusal}")))
    }

    /// Whether no node has been disturbed and each lists all the others.
    async fn is_whole(&mut self) -> Result<bool, Fault> {
        if self.is_disturbed {
            return Ok(false);
        }
        let members = self.members();
        for &node in &members {
            let answer = if_any(self.metadata(node, None).await)?;
            if answer.is_none_or(|answer| answer.brokers.len() < members.len()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn create_topic(
        &mut self,
        topic: &Topic,
        real: &str,
        assigns: bool,
        settings: &BTreeMap<String, String>,
    ) -> Result<(), Fault> {
        let config = |(name, value): (&String, &String)| CreatableTopicConfig {
            name: name.as_str().into(),
            value: Some(value.as_str().into()),
        };
        let mut creatable = CreatableTopic {
            name: real.into(),
            num_partitions: 1,
            replication_factor: i16::try_from(topic.replicas.len()).unwrap_or(i16::MAX),
            assignments: Vec::new(),
            configs: settings.iter().map(config).collect(),
        };
        if assigns {
            let broker_ids =
                topic.replicas.iter().map(|node| self.broker_id(*node)).collect::<Result<_, _>>()?;
            creatable.assignments.push(CreatableReplicaAssignment { partition_index: 0, broker_ids });
            (creatable.num_partitions, creatable.replication_factor) = (-1, -1);
        }
        let timeout_ms = milliseconds(ATTEMPT);
        let request = CreateTopicsRequest { topics: vec![creatable], timeout_ms, validate_only: false };
        self.change(&request, |answer| {
            let topic = answer.topics.into_iter().next();
            topic.map(|topic| check(topic.error_code, topic.error_message))
        })
        .await
    }

    /// Makes a broker auto-create a topic by requesting its metadata. `why` says what the broker lacks.
    async fn create_by_metadata(&mut self, topic: &Topic, real: &str, why: &str) -> Result<(), Fault> {
        let request = metadata_request(real, true);
        let deadline = Instant::now() + ATTEMPT;
        while let Some(&node) = self.awake.first().filter(|_| Instant::now() < deadline) {
            let answer = self.ask(node, &request).await?;
            if answer.topics.iter().any(|found| !found.partitions.is_empty()) {
                return self.check_placement(topic, real).await;
            }
            tokio::time::sleep(LOOK).await;
        }
        Err(Fault::Unsupported(format!("{why}, and does not create topics automatically")))
    }

    /// Records whether a new topic's leader or replicas differ from the requested ones.
    async fn check_placement(&mut self, topic: &Topic, real: &str) -> Result<(), Fault> {
        let deadline = Instant::now() + ATTEMPT;
        while Instant::now() < deadline {
            for node in self.awake.clone() {
                let Some(found) = self.partition_metadata(node, real).await? else { continue };
                let Some(leader) = self.member(found.leader_id)? else { continue };
                let mut requested = topic.replicas.clone();
                requested.sort();
                self.dialect.other_leader |= topic.replicas.first() != Some(&leader);
                self.dialect.other_replicas |=
                    self.members_of(&found.replica_nodes)? != requested || found.isr_nodes.is_empty();
                return Ok(());
            }
            tokio::time::sleep(LOOK).await;
        }
        // The player keeps waiting for a leader.
        Ok(())
    }

    /// Deletes topics, ignoring those that do not exist.
    pub(crate) async fn delete(&mut self, topics: &[String]) -> Result<(), Fault> {
        if topics.is_empty() {
            return Ok(());
        }
        let names: Vec<Str> = topics.iter().map(|topic| topic.as_str().into()).collect();
        let state = |name: &Str| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
        let request = DeleteTopicsRequest {
            topics: names.iter().map(state).collect(),
            topic_names: names.clone(),
            timeout_ms: milliseconds(ATTEMPT),
        };
        self.change(&request, |answer| {
            let failed = |code: i16| ![0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.0].contains(&code);
            let failed = answer.responses.into_iter().find(|topic| failed(topic.error_code));
            Some(failed.map_or(Ok(()), |topic| check(topic.error_code, topic.error_message)))
        })
        .await
    }

    /// Requests an election.
    pub(crate) async fn elect(&mut self, topic: &str, election: Election) -> Result<(), Fault> {
        let request = ElectLeadersRequest {
            election_type: match election {
                Election::Preferred => 0,
                Election::Unclean => 1,
            },
            topic_partitions: Some(vec![TopicPartitions { topic: topic.into(), partitions: vec![0] }]),
            timeout_ms: milliseconds(ATTEMPT),
        };
        self.change(&request, |answer| {
            if answer.error_code != 0 {
                return Some(check(answer.error_code, None));
            }
            let results = answer.replica_election_results.into_iter();
            let result = results.flat_map(|topic| topic.partition_result).next();
            result.map(|result| check(result.error_code, result.error_message))
        })
        .await
    }

    /// Changes a topic setting.
    pub(crate) async fn configure(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault> {
        let config = AlterableConfig { name: key.into(), config_operation: SET, value: Some(value.into()) };
        let resource = AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.into(),
            configs: vec![config],
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let changed = self.change(&request, |answer| {
            let response = answer.responses.into_iter().next();
            response.map(|response| check(response.error_code, response.error_message))
        });
        match changed.await {
            Err(Fault::Unsupported(_)) => self.replace_settings(topic, key, value).await,
            changed => changed,
        }
    }

    /// AlterConfigs replaces all settings of a topic, so the earlier ones are sent again.
    async fn replace_settings(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault> {
        let mut settings = self.topic_settings.get(topic).cloned().unwrap_or_default();
        settings.insert(key.to_owned(), value.to_owned());
        let config = |(name, value): (&String, &String)| replace::AlterableConfig {
            name: name.as_str().into(),
            value: Some(value.as_str().into()),
        };
        let resource = replace::AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.into(),
            configs: settings.iter().map(config).collect(),
        };
        let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
        self.change(&request, |answer| {
            let response = answer.responses.into_iter().next();
            response.map(|response| check(response.error_code, response.error_message))
        })
        .await?;
        self.topic_settings.insert(topic.to_owned(), settings);
        Ok(())
    }

    /// Sends a request to the active controller, through its own broker if that is known. Retries only if the
    /// request definitely had no effect.
    async fn change<R: ApiRequest + Clone>(
        &mut self,
        request: &R,
        read: impl Fn(R::Response) -> Option<Result<(), Refusal>>,
    ) -> Result<(), Fault> {
        let deadline = Instant::now() + CHANGE;
        loop {
            let mut last = "no node is up".to_owned();
            for node in self.by_controller().await? {
                match self.ask_in(node, request, i16::MAX, Some(ATTEMPT + GRACE)).await.map(&read) {
                    Ok(Some(Ok(()))) => return Ok(()),
                    Ok(Some(Err(refusal))) if refusal.passes() => last = refusal.fault().to_string(),
                    Ok(Some(Err(refusal))) => return Err(refusal.fault()),
                    Ok(None) => {
                        let why = format!("the broker's response to {} is empty", R::API_KEY.name());
                        return Err(Fault::Unsupported(why));
                    }
                    Err(silence @ NoResponse::Asking(ClientError::Unsupported { .. })) => {
                        return Err(silence.into());
                    }
                    Err(NoResponse::Asking(error)) if error.is_in_doubt() => {
                        return Err(Fault::InDoubt(error.to_string()));
                    }
                    Err(NoResponse::Asking(error)) => last = error.to_string(),
                    Err(NoResponse::Fault(fault)) => return Err(fault),
                }
            }
            if Instant::now() >= deadline {
                let api = R::API_KEY.name();
                return Err(Fault::Refused(format!(
                    "NOT_CONTROLLER: no controller for {api}; last response: {last}"
                )));
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Returns the nodes that are awake, with the active controller of the newest epoch first.
    async fn by_controller(&mut self) -> Result<Vec<Member>, Fault> {
        let mut newest = None;
        for node in self.awake.clone() {
            let known = match self.controller(node).await {
                Err(Fault::Unsupported(_)) => None,
                known => known?,
            };
            if let Some((leader, epoch)) = known
                && newest.is_none_or(|(_, other)| epoch > other)
            {
                newest = Some((leader, epoch));
            }
        }
        let mut nodes = self.awake.clone();
        nodes.sort_by_key(|node| newest.is_none_or(|(leader, _)| leader != *node));
        Ok(nodes)
    }
}
