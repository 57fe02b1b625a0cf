//! A script for admin clients that bootstrap from the controllers, and so pass no broker (KIP-919).

use highwater_conformance_history::operation::Node;
use highwater_wire::messages::alter_configs::request::AlterConfigsResource;
use highwater_wire::messages::describe_quorum::response::PartitionData as Quorum;
use highwater_wire::messages::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, DescribeClusterRequest,
    ListPartitionReassignmentsRequest,
};
use highwater_wire::{ApiKey, ErrorCode};

use super::cluster::CONTROLLER;
use super::credentials::deleting_credential;
use super::quotas::validating_quota;
use super::requests::Request;
use super::script::{LONG_MS, Script, needs, same_code};
use super::topics::{PREFERRED, SET, TIMEOUT_MS, creating};
use crate::features::api_versions;
use crate::wire::describe_quorum;
use crate::workload::kafka::admin::{TOPIC, UPGRADE, update_feature};
use crate::workload::kafka::topic_settings::describing;
use crate::workload::scripts::{Stage, Step, eventually, same, sorted, wrong};

pub(super) const SETTING: &str = "flush.messages";

/// A client of one listener.
pub(super) struct Admin {
    s: Script,
    node: Node,
}

impl Admin {
    pub(super) fn at_broker(s: &mut Script, node: Node) -> Self {
        Self { s: s.fork(), node }
    }

    /// NOT_CONTROLLER is the response under test, so nothing is retried.
    pub(super) async fn gets<R: Request>(
        &mut self,
        step: &str,
        request: R,
        expected: ErrorCode,
    ) -> Step<R::Part> {
        let Some((code, part)) = self.s.once(self.node, request, LONG_MS).await? else {
            self.s.attempt.note_disconnection();
            return Err(wrong(step, &"no response", &"a response"));
        };
        same_code(R::API_KEY, step, code, expected).map(|()| part)
    }

    pub(super) async fn ok<R: Request>(&mut self, step: &str, request: R) -> Step<R::Part> {
        self.gets(step, request, ErrorCode::NONE).await
    }

    /// The cluster's id, the active controller, and all controllers.
    async fn cluster(&mut self) -> Step<(String, i32, Vec<i32>)> {
        let request = DescribeClusterRequest { endpoint_type: CONTROLLER, ..Default::default() };
        let it = self.ok("the controllers", request).await?;
        Ok((it.cluster_id.to_string(), it.controller_id, sorted(it.brokers.iter().map(|one| one.broker_id))))
    }

    /// `None` as long as the controller lacks the topic.
    pub(super) async fn setting(&mut self) -> Step<Option<String>> {
        let request = describing(TOPIC, &self.s.name, Some(&[SETTING]));
        let described = self.s.once(self.node, request, LONG_MS).await?;
        Ok(described.and_then(|(_, mut it)| Some(it.configs.pop()?.value?.to_string())))
    }

    /// A standby forwards nothing.
    async fn refuse_changes(&mut self) -> Step {
        let (step, code, id) = ("a standby", ErrorCode::NOT_CONTROLLER, self.s.broker_ids()[0]);
        let new = self.s.other("refused").topic(1, 1, &[]);
        self.gets(step, creating(new), code).await?;
        self.gets(step, self.s.extend(9, None), code).await?;
        self.gets(step, self.s.alter(SET, SETTING, "9"), code).await?;
        self.gets(step, self.s.reassign(Some(&[id])), code).await?;
        self.gets(step, self.s.elect(PREFERRED, 0), code).await?;
        self.gets(step, self.s.delete_topic(), code).await?;
        let resource_name = self.s.name.clone();
        let resources =
            vec![AlterConfigsResource { resource_type: TOPIC, resource_name, configs: Vec::new() }];
        self.gets(step, AlterConfigsRequest { resources, validate_only: true }, code).await?;
        self.gets(step, update_feature("unknown.version", 1, UPGRADE), code).await?;
        self.gets(step, validating_quota(&self.s), code).await?;
        self.gets(step, deleting_credential(&self.s), code).await?;
        self.gets(step, describe_quorum(), ErrorCode::NOT_LEADER_OR_FOLLOWER).await.map(drop)
    }

    async fn answer_without_changes(&mut self) -> Step {
        let (step, timeout_ms) = ("any controller", TIMEOUT_MS);
        let apis = self.ok(step, api_versions()).await?.api_keys;
        for (api, is_served) in [
            (ApiKey::Vote, true),
            (ApiKey::Produce, false),
            (ApiKey::JoinGroup, false),
            (ApiKey::DescribeClientQuotas, false),
        ] {
            let is_listed = apis.iter().any(|it| it.api_key == api.key());
            same(&format!("whether a controller lists {api:?}"), is_listed, is_served)?;
        }
        self.gets(step, DescribeClusterRequest::default(), ErrorCode::MISMATCHED_ENDPOINT_TYPE).await?;
        for (name, partition_index) in [("__cluster_metadata", 1), ("other", 0)] {
            let mut request = describe_quorum();
            request.topics[0].topic_name = name.into();
            request.topics[0].partitions[0].partition_index = partition_index;
            let step = "a partition without a quorum";
            let found = self.gets(step, request, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).await?;
            same(&format!("the index of {step}"), found.partition_index, partition_index)?;
        }
        self.ok(step, AlterPartitionReassignmentsRequest { timeout_ms, ..Default::default() }).await?;
        self.ok(step, ListPartitionReassignmentsRequest { timeout_ms, topics: None }).await.map(drop)
    }
}

impl Script {
    /// The quorum, with clients of its leader and of the standbys.
    pub(super) async fn controllers(&mut self) -> Step<(Quorum, Admin, Vec<Admin>)> {
        self.attempt.rely_on_leader();
        let quorum = self.ok("the quorum", describe_quorum()).await?;
        let mut admin = |id| {
            let node =
                self.client.node_of(id).filter(|it| self.client.shared.context.controllers.contains_key(it));
            needs(node.is_some(), "port named controller")?;
            Ok(Admin { s: self.at_controllers(), node: node.unwrap_or_default() })
        };
        let standbys =
            quorum.current_voters.iter().map(|it| it.replica_id).filter(|id| *id != quorum.leader_id);
        let (active, standbys) = (admin(quorum.leader_id)?, standbys.map(admin).collect::<Step<_>>()?);
        Ok((quorum, active, standbys))
    }
}

/// Each controller names the active one and describes settings. Only the active one changes anything, and the brokers follow.
pub(super) async fn controller_listeners(s: &mut Script) -> Step {
    s.attempt.rely_on_leader();
    s.create_partitions(1).await?;
    let cluster_id = s.ok("the brokers", DescribeClusterRequest::default()).await?.cluster_id.to_string();
    for (count, stage) in (2..).zip([Stage::Healthy, Stage::Restarted]) {
        s.await_stage(stage).await?;
        let (quorum, mut active, mut standbys) = s.controllers().await?;
        let voters = sorted(quorum.current_voters.iter().map(|it| it.replica_id));
        for admin in standbys.iter_mut().chain([&mut active]) {
            let expected = (cluster_id.clone(), quorum.leader_id, voters.clone());
            eventually!(s, "the cluster at a controller", admin.cluster().await?, expected.clone());
            admin.answer_without_changes().await?;
        }
        active.ok("the active controller", describe_quorum()).await?;
        active.ok("the active controller", s.extend(count, None)).await?;
        active.ok("the active controller", s.alter(SET, SETTING, &count.to_string())).await?;
        for admin in standbys.iter_mut().chain([&mut active]) {
            eventually!(s, "a setting at a controller", admin.setting().await?, Some(count.to_string()));
        }
        for admin in &mut standbys {
            admin.refuse_changes().await?;
        }
        eventually!(s, "the partitions at a broker", s.replicas().await?.len(), count as usize);
    }
    Ok(())
}
