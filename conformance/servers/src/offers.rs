//! Checks whether a broker supports what a step needs. If not, the case is skipped before its first fault,
//! with the reason.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use highwater_conformance_suite::scenario::{
    Action, Base, Expectation, OfTopic, PartitionExpectation, ProbeStep, Step, Term,
};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::Election;
use highwater_conformance_suite::targets::probe::{ProbeRequest, ProbeResponse};
use highwater_wire::ApiKey;

use crate::client::LOOK;
use crate::wire::{Wire, if_any};

/// How long the followers of a new topic may take to report their offsets.
const TELLING: Duration = Duration::from_secs(10);

const OFFSETS_TOPIC: &str = "__consumer_offsets";

impl Wire {
    /// # Errors
    /// [`Fault::Unsupported`] if the brokers lack something that the step needs. `topics` has the real names of those that exist.
    pub(crate) async fn offers(
        &mut self,
        topics: &BTreeMap<String, String>,
        step: &Step,
    ) -> Result<(), Fault> {
        if let Step::Voters(_) = step {
            return self.needs(ApiKey::DescribeQuorum, 2);
        }
        self.offers_placement(step)?;
        if let Step::Application(usage) = step {
            let apis: &[ApiKey] = match usage.action {
                Action::Send { .. } => &[ApiKey::InitProducerId],
                Action::Join(_) => {
                    &[ApiKey::FindCoordinator, ApiKey::JoinGroup, ApiKey::SyncGroup, ApiKey::Heartbeat]
                }
                Action::Commit { .. } => {
                    &[ApiKey::FindCoordinator, ApiKey::OffsetCommit, ApiKey::OffsetFetch]
                }
                Action::Locate(_) => &[ApiKey::FindCoordinator],
                _ => &[],
            };
            return apis.iter().try_for_each(|api| self.needs(*api, 0));
        }
        match step {
            Step::Elect { election: Election::Preferred, .. } => self.needs(ApiKey::ElectLeaders, 0),
            Step::Elect { election: Election::Unclean, .. } => self.needs(ApiKey::ElectLeaders, 1),
            Step::Delete { .. } => self.needs(ApiKey::DeleteTopics, 0),
            Step::Configure { .. } if self.dialect.has(ApiKey::AlterConfigs, 0) => Ok(()),
            Step::Configure { .. } => self.needs(ApiKey::IncrementalAlterConfigs, 0),
            Step::Produce(produce) if produce.topic == OFFSETS_TOPIC => self.offers_offsets_topic().await,
            Step::Ask(ask) => self.offers_probe(ask),
            Step::Expect(Expectation::Topic(of)) => match topics.get(&of.topic) {
                Some(topic) => self.offers_offsets_of_followers(topic, of).await,
                None => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// # Errors
    /// [`Fault::Unsupported`] unless the brokers support the API in this version or later.
    pub(crate) fn needs(&self, api: ApiKey, version: i16) -> Result<(), Fault> {
        let name = api.name();
        Err(Fault::Unsupported(match self.dialect.given_up(api) {
            _ if self.dialect.has(api, version) => return Ok(()),
            Some(why) => format!("the broker advertises {name} but does not respond to it: {why}"),
            None if self.dialect.has(api, 0) => format!("the broker has no {name} v{version} or later"),
            None => format!("the broker has no {name}"),
        }))
    }

    pub(crate) fn offers_epochs(&self) -> Result<(), Fault> {
        lacks(!self.dialect.has_epochs, "the broker has no leader epochs in its Metadata (KIP-320)")
    }

    /// A step that singles out nodes relies on which of them lead and follow.
    fn offers_placement(&self, step: &Step) -> Result<(), Fault> {
        let (mut named, all) = (step.members(), self.members());
        named.sort();
        named.dedup();
        let is_of_replicas = matches!(
            step,
            Step::Expect(Expectation::Topic(OfTopic { sight: PartitionExpectation::Isr(_), .. }))
        );
        let depends = if named == all {
            is_of_replicas && self.dialect.other_replicas
        } else {
            !named.is_empty() && (self.dialect.other_leader || self.dialect.other_replicas)
        };
        lacks(
            depends,
            &format!(
                "the broker chooses leaders and replicas itself, and \"{step}\" relies on the case's choice"
            ),
        )
    }

    fn offers_probe(&self, ask: &ProbeStep) -> Result<(), Fault> {
        self.offers_question(&ask.question)?;
        if ask.question.topic() == Some("__cluster_metadata") {
            let has_kraft = self.has_controller_port() || self.dialect.has_quorum;
            lacks(!has_kraft, "the broker has no KRaft, so __cluster_metadata is an ordinary topic name")?;
        }
        match &ask.answer {
            ProbeResponse::Offset { .. } => {
                self.needs(ApiKey::ListOffsets, 4).and_then(|()| self.offers_epochs())
            }
            ProbeResponse::Leader { epoch: Term { base, .. }, .. } if *base != Base::Zero => {
                self.offers_epochs()
            }
            _ => Ok(()),
        }
    }

    /// Checks the API version. An older one would silently drop a field of the probe, and so ask something
    /// else.
    pub(crate) fn offers_question<N>(&self, question: &ProbeRequest<N>) -> Result<(), Fault> {
        let (api, version, has_epoch) = match question {
            ProbeRequest::Fetch { broker_epoch: Some(_), .. } => (ApiKey::Fetch, 15, true),
            ProbeRequest::Fetch { last_epoch: Some(_), .. } => (ApiKey::Fetch, 12, true),
            ProbeRequest::Fetch { epoch: Some(_), .. } => (ApiKey::Fetch, 9, true),
            ProbeRequest::Fetch { .. } => (ApiKey::Fetch, 0, false),
            ProbeRequest::EndOffset { .. } => (ApiKey::OffsetForLeaderEpoch, 2, true),
            ProbeRequest::ListOffsets { epoch: Some(_), .. } => (ApiKey::ListOffsets, 4, true),
            ProbeRequest::ListOffsets { .. } => (ApiKey::ListOffsets, 1, false),
            ProbeRequest::Metadata { .. } => (ApiKey::Metadata, 0, false),
            ProbeRequest::DeleteRecords { .. } => (ApiKey::DeleteRecords, 0, false),
            ProbeRequest::AlterPartition { .. }
            | ProbeRequest::Vote { .. }
            | ProbeRequest::QuorumFetch { .. }
            | ProbeRequest::BeginEpoch { .. }
            | ProbeRequest::EndEpoch { .. } => {
                return lacks(
                    !self.has_controller_port(),
                    "the cluster has no KRaft controller port that the suite knows",
                );
            }
        };
        self.needs(api, version)?;
        if has_epoch { self.offers_epochs() } else { Ok(()) }
    }

    /// A broker that stores offsets elsewhere need not protect the name of Kafka's offsets topic.
    async fn offers_offsets_topic(&mut self) -> Result<(), Fault> {
        let Some(&node) = self.awake.first() else { return Ok(()) };
        let answer = if_any(self.metadata(node, Some(OFFSETS_TOPIC)).await)?;
        let mut topics = answer.into_iter().flat_map(|answer| answer.topics);
        let is_ordinary = topics.any(|topic| topic.error_code == 0 && !topic.is_internal);
        lacks(is_ordinary, "the broker has no internal topic __consumer_offsets")
    }

    /// Only Kafka's own design reports a follower's log end and high watermark, so this tests whether the
    /// broker does.
    async fn offers_offsets_of_followers(&mut self, topic: &str, of: &OfTopic) -> Result<(), Fault> {
        let (Some(node), PartitionExpectation::HighWatermark(_) | PartitionExpectation::LogEnd(_)) =
            (of.at, &of.sight)
        else {
            return Ok(());
        };
        let is_end = matches!(of.sight, PartitionExpectation::LogEnd(_));
        if self.is_disturbed || self.newest(topic).await?.is_none_or(|view| view.leader == Some(node)) {
            return Ok(());
        }
        if !is_end {
            self.needs(ApiKey::Fetch, 11)?;
        }
        let deadline = Instant::now() + TELLING;
        while Instant::now() < deadline {
            let view = self.replica(node, topic).await?.unwrap_or_default();
            if if is_end { view.log_end } else { view.high_watermark }.is_some() {
                return Ok(());
            }
            tokio::time::sleep(LOOK).await;
        }
        let why = self.errors.remove(&node).map(|why| format!(": {node} {why}")).unwrap_or_default();
        lacks(true, &format!("the broker's followers do not respond for \"{of}\"{why}"))
    }
}

fn lacks(is_lacking: bool, what: &str) -> Result<(), Fault> {
    if is_lacking { Err(Fault::Unsupported(what.to_owned())) } else { Ok(()) }
}
