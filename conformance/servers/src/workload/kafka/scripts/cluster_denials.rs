//! A script whose ACLs are on the cluster or on all topics. They would break the other scripts, so it runs while those wait.

use highwater_wire::ErrorCode;
use highwater_wire::acl::AclOperation::{All, Alter, ClusterAction, Describe, IdempotentWrite, Read, Write};
use highwater_wire::acl::AclPermissionType::{Allow, Deny};
use highwater_wire::acl::ResourceType::{Cluster, Group, Topic};
use highwater_wire::acl::{CLUSTER_NAME, WILDCARD};
use highwater_wire::messages::{
    DescribeClusterRequest, DescribeLogDirsRequest, InitProducerIdRequest, ListGroupsRequest, MetadataRequest,
};

use super::acls::{Acl, creating_acls, deleting_acls};
use super::mixed_permissions::bits;
use super::script::{LONG_MS, Script};
use crate::workload::scripts::{Stage, Step, eventually, same};

const DENIED: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

/// The script's ACLs. DescribeAcls may be denied, so an ACL on a missing topic comes or goes after each change, and Metadata
/// shows when the broker has got that far.
struct Acls {
    current: Vec<Acl>,
    marker: Script,
    is_marked: bool,
}

impl Acls {
    async fn set(&mut self, acls: &[Acl]) -> Step {
        let (s, step) = (&mut self.marker, "the script's ACLs");
        let old = std::mem::replace(&mut self.current, acls.to_vec());
        if !old.is_empty() {
            s.ok(step, deleting_acls(&old)).await?;
        }
        if !acls.is_empty() {
            s.undo_with(deleting_acls(acls));
            s.ok(step, creating_acls(acls)).await?;
        }
        let mark = [Acl::new(Deny, Describe, Topic, &s.name)];
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        self.is_marked = !self.is_marked;
        let expected = if self.is_marked {
            s.ok(step, creating_acls(&mark)).await?;
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
        } else {
            s.ok(step, deleting_acls(&mark)).await?;
            unknown
        };
        let step = "a missing topic after a change of its ACLs";
        eventually!(s, step, s.ask(step, s.metadata(), unknown).await?.0, expected);
        Ok(())
    }
}

/// Without Describe on the cluster, a client sees only the groups that it may describe, and nothing of the cluster.
async fn try_descriptions(s: &mut Script, acls: &mut Acls, hidden: &str) -> Step {
    let denials = [Acl::new(Deny, All, Group, hidden), Acl::new(Deny, Describe, Cluster, CLUSTER_NAME)];
    for (may_describe, step) in
        [(true, "a cluster that allows Alter"), (false, "a cluster that denies Describe")]
    {
        acls.set(if may_describe { &denials[..1] } else { &denials[..] }).await?;
        let code = if may_describe { ErrorCode::NONE } else { DENIED };
        let found = s.gets(step, Acl::any(hidden).query(), code).await?.resources;
        same(&format!("whether ACLs are listed by {step}"), !found.is_empty(), may_describe)?;
        let found = s.gets(step, DescribeLogDirsRequest { topics: None }, code).await?.results;
        same(&format!("whether log directories are listed by {step}"), !found.is_empty(), may_describe)?;

        let groups = s.ok(step, ListGroupsRequest::default()).await?.groups;
        let found = [&*s.name, hidden].map(|name| groups.iter().any(|it| &*it.group_id == name));
        same(
            &format!("whether an open and a denied group are listed by {step}"),
            found,
            [true, may_describe],
        )?;

        let operations = if may_describe { bits(&[Alter, Describe, ClusterAction]) } else { 0 };
        let request =
            DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
        let found = s.ok(step, request).await?.cluster_authorized_operations;
        same(&format!("the operations in DescribeCluster for {step}"), found, operations)?;
        // Later versions lack the field.
        s.version = Some(10);
        let request = MetadataRequest { include_cluster_authorized_operations: true, ..s.metadata() };
        let found = s.whole(step, request).await?.cluster_authorized_operations;
        same(&format!("the operations in Metadata for {step}"), found, operations)?;
    }
    Ok(())
}

/// A producer without a transactional id needs IdempotentWrite, or Write on some topic, which need not exist (KIP-679).
async fn try_idempotence(s: &mut Script, acls: &mut Acls) -> Step {
    // The first closes the topics that have no ACL, and the second those that other scripts have left open.
    let of_scripts = format!("{}script-", s.client.shared.context.prefix);
    let closed =
        [Acl::new(Allow, Read, Topic, WILDCARD), Acl::new(Deny, Write, Topic, &of_scripts).prefixed()];
    let name = format!("beside-{}", s.name);
    let (allow, deny) = (Acl::new(Allow, Write, Topic, &name), Acl::new(Deny, Write, Topic, &name));
    for (step, more, code) in [
        ("no Write on any topic", vec![], DENIED),
        ("Write on one topic", vec![allow.clone()], ErrorCode::NONE),
        ("Write on one topic that also denies it", vec![allow.clone(), deny.clone()], DENIED),
        ("Write on a prefix with one denied name", vec![allow.prefixed(), deny], ErrorCode::NONE),
        ("IdempotentWrite", vec![Acl::new(Allow, IdempotentWrite, Cluster, CLUSTER_NAME)], ErrorCode::NONE),
    ] {
        acls.set(&[&closed[..], &more[..]].concat()).await?;
        s.node = Some(s.client.any_node());
        s.gets(step, InitProducerIdRequest { transactional_id: None, ..s.init(LONG_MS, (-1, -1)) }, code)
            .await?;
    }
    Ok(())
}

pub(super) async fn cluster_denials(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let mut hidden = s.other("hidden");
    hidden.ok("a new group", hidden.commit(1, "")).await?;
    s.ok("a new group", s.commit(1, "")).await?;

    s.await_stage(Stage::Idle).await?;
    let mut acls = Acls { current: Vec::new(), marker: s.other("marker"), is_marked: false };
    try_descriptions(s, &mut acls, &hidden.name).await?;
    try_idempotence(s, &mut acls).await?;
    acls.set(&[]).await
}
