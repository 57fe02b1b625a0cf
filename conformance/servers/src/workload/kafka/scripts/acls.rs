//! Scripts about which ACLs an [authorizer](crate::workload::kafka::authorizer) stores, and to whom they apply (KIP-140, KIP-290).

use std::fmt;
use std::net::Ipv4Addr;

use highwater_conformance_history::kafka::LATEST;
use highwater_wire::acl::AclOperation::{self, All, Describe, Read, Write};
use highwater_wire::acl::AclPermissionType::{self, Allow, Deny};
use highwater_wire::acl::PatternType::{self, Literal, Match, Prefixed};
use highwater_wire::acl::ResourceType::{self, Cluster, Group, Topic};
use highwater_wire::acl::WILDCARD;
use highwater_wire::messages::create_acls::request::AclCreation;
use highwater_wire::messages::delete_acls::request::DeleteAclsFilter;
use highwater_wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use highwater_wire::{ApiKey, ErrorCode, Str};

use super::script::{Script, same_code};
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};

const ANONYMOUS: &str = "User:ANONYMOUS";
const STRANGER: &str = "User:stranger";

/// Reserved for documentation, so no client has it.
pub(super) const OTHER_HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

/// An ACL, or a filter in which an empty text matches any.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::workload::kafka) struct Acl {
    resource: ResourceType,
    name: Str,
    pattern: PatternType,
    principal: Str,
    host: Str,
    operation: AclOperation,
    permission: AclPermissionType,
}

impl fmt::Debug for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { resource, name, pattern, principal, host, operation, permission } = self;
        write!(f, "{permission} {operation} for {principal} from {host} on {pattern} {resource} {name}")
    }
}

impl Acl {
    /// For the suite's clients, which do not authenticate.
    pub(in crate::workload::kafka) fn new(
        permission: AclPermissionType,
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
    ) -> Self {
        let (name, principal, host) = (name.into(), ANONYMOUS.into(), WILDCARD.into());
        Self { resource, name, pattern: Literal, principal, host, operation, permission }
    }

    /// A filter for all ACLs with this name, or with any name if it is empty.
    pub(in crate::workload::kafka) fn any(name: &str) -> Self {
        let any = Self::new(AclPermissionType::Any, AclOperation::Any, ResourceType::Any, name);
        Self { pattern: PatternType::Any, principal: "".into(), host: "".into(), ..any }
    }

    /// The same ACL for all names that begin with its own.
    pub(super) fn prefixed(self) -> Self {
        Self { pattern: Prefixed, ..self }
    }

    /// The same ACL for another principal, at [`OTHER_HOST`].
    pub(super) fn for_remote(self, principal: &str) -> Self {
        Self { principal: principal.into(), host: OTHER_HOST.to_string().into(), ..self }
    }

    fn read([resource, pattern, operation, permission]: [i8; 4], [name, principal, host]: [&Str; 3]) -> Self {
        let acl = Self::new(permission.into(), operation.into(), resource.into(), name);
        Self { pattern: pattern.into(), principal: principal.clone(), host: host.clone(), ..acl }
    }

    fn creation(&self) -> AclCreation {
        AclCreation {
            resource_type: self.resource as i8,
            resource_name: self.name.clone(),
            resource_pattern_type: self.pattern as i8,
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: self.operation as i8,
            permission_type: self.permission as i8,
        }
    }

    fn filter(&self) -> DeleteAclsFilter {
        let text = |text: &Str| (!text.is_empty()).then(|| text.clone());
        DeleteAclsFilter {
            resource_type_filter: self.resource as i8,
            resource_name_filter: text(&self.name),
            pattern_type_filter: self.pattern as i8,
            principal_filter: text(&self.principal),
            host_filter: text(&self.host),
            operation: self.operation as i8,
            permission_type: self.permission as i8,
        }
    }

    pub(super) fn query(&self) -> DescribeAclsRequest {
        let it = self.filter();
        DescribeAclsRequest {
            resource_type_filter: it.resource_type_filter,
            resource_name_filter: it.resource_name_filter,
            pattern_type_filter: it.pattern_type_filter,
            principal_filter: it.principal_filter,
            host_filter: it.host_filter,
            operation: it.operation,
            permission_type: it.permission_type,
        }
    }
}

pub(in crate::workload::kafka) fn creating_acls(acls: &[Acl]) -> CreateAclsRequest {
    CreateAclsRequest { creations: acls.iter().map(Acl::creation).collect() }
}

pub(in crate::workload::kafka) fn deleting_acls(filters: &[Acl]) -> DeleteAclsRequest {
    DeleteAclsRequest { filters: filters.iter().map(Acl::filter).collect() }
}

impl Script {
    async fn acls(&mut self, filter: &Acl) -> Step<Vec<Acl>> {
        let mut all = Vec::new();
        for it in self.ok("a filter", filter.query()).await?.resources {
            all.extend(it.acls.iter().map(|acl| {
                let codes = [it.resource_type, it.pattern_type, acl.operation, acl.permission_type];
                Acl::read(codes, [&it.resource_name, &acl.principal, &acl.host])
            }));
        }
        Ok(sorted(all))
    }

    /// Replaces the ACLs with these names, and waits until the broker has the new ones.
    pub(super) async fn set_acls(&mut self, names: &[&str], acls: &[Acl]) -> Step {
        let filters = Vec::from_iter(names.iter().map(|name| Acl::any(name)));
        self.ok("the script's ACLs", deleting_acls(&filters)).await?;
        if !acls.is_empty() {
            self.ok("valid ACLs", creating_acls(acls)).await?;
        }
        for filter in filters {
            let expected = sorted(acls.iter().filter(|it| it.name == filter.name).cloned());
            eventually!(self, "the ACLs after a change", &self.acls(&filter).await?, &expected);
        }
        Ok(())
    }
}

/// Each version creates, lists and deletes exactly what its entries and filters say.
pub(super) async fn acl_filters(s: &mut Script) -> Step {
    let (prefix, name) = (s.name.clone(), Str::from(format!("{}-topic", s.name).as_str()));
    let first = Acl::new(Allow, Read, Topic, &name);
    let all = [
        first.clone(),
        Acl { resource: Group, ..first.clone() },
        Acl { pattern: Prefixed, ..first.clone() },
        Acl { principal: STRANGER.into(), ..first.clone() },
        Acl { host: OTHER_HOST.to_string().into(), ..first.clone() },
        Acl { operation: All, ..first.clone() },
        Acl { permission: Deny, ..first.clone() },
        Acl { name: prefix.clone(), pattern: Prefixed, ..first.clone() },
        Acl { name: prefix.clone(), ..first.clone() },
    ];
    let any = Acl::any(&name);
    let filters: [(&str, Acl, &[usize]); 9] = [
        ("all fields", first.clone(), &[0]),
        ("a resource type", Acl { resource: Group, ..any.clone() }, &[1]),
        ("a pattern type", Acl { pattern: Prefixed, ..any.clone() }, &[2]),
        ("a principal", Acl { principal: STRANGER.into(), ..any.clone() }, &[3]),
        ("a host", Acl { host: OTHER_HOST.to_string().into(), ..any.clone() }, &[4]),
        ("the operation ALL", Acl { operation: All, ..any.clone() }, &[5]),
        ("a permission type", Acl { permission: Deny, ..any.clone() }, &[6]),
        ("an operation that is only implied", Acl { operation: Describe, ..any.clone() }, &[]),
        ("the pattern type MATCH", Acl { pattern: Match, ..first.clone() }, &[0, 2, 7]),
    ];
    for (version, (field, filter, matches)) in (1..=3).cycle().zip(filters) {
        s.set_acls(&[&prefix, &name], &all).await?;
        s.version = Some(version);
        s.ok("ACLs that exist", creating_acls(&all)).await?;
        let expected = sorted(matches.iter().map(|at| all[*at].clone()));
        s.version = Some(version);
        same(&format!("the ACLs that a filter with {field} lists"), &s.acls(&filter).await?, &expected)?;

        s.version = Some(version);
        let results = s.ok("a filter", deleting_acls(std::slice::from_ref(&filter))).await?.filter_results;
        let deleted = results.iter().flat_map(|it| &it.matching_acls).map(|it| {
            let codes = [it.resource_type, it.pattern_type, it.operation, it.permission_type];
            Acl::read(codes, [&it.resource_name, &it.principal, &it.host])
        });
        same(&format!("the ACLs that a filter with {field} deletes"), &sorted(deleted), &expected)?;
        let left = sorted(all.iter().filter(|it| it.name == name && !expected.contains(it)).cloned());
        eventually!(s, "the ACLs after a deletion", &s.acls(&any).await?, &left);
    }
    Ok(())
}

/// An invalid ACL is refused alone.
pub(super) async fn invalid_acls(s: &mut Script) -> Step {
    let valid = Acl::new(Allow, Read, Topic, &s.name);
    let all = [
        Acl { name: "".into(), ..valid.clone() },
        Acl { resource: Cluster, ..valid.clone() },
        valid.clone(),
        Acl { principal: "stranger".into(), ..valid.clone() },
    ];
    let results = s.whole("valid and invalid ACLs", creating_acls(&all)).await?.results;
    let (found, invalid) = (results.iter().map(|it| ErrorCode(it.error_code)), ErrorCode::INVALID_REQUEST);
    let step = "the results for an empty name, another cluster, a valid ACL and a principal without a type";
    same(step, found.collect(), vec![invalid, invalid, ErrorCode::NONE, invalid])?;
    let any = Acl::any(&s.name);
    eventually!(s, "the ACLs after invalid ones", s.acls(&any).await?, vec![valid.clone()]);
    Ok(())
}

/// Any ACL that applies to a topic closes it to those whom none allows. A denial wins.
pub(super) async fn acl_patterns(s: &mut Script) -> Step {
    let mut topic = s.other("topic");
    topic.create_partitions(1).await?;
    let (prefix, name, longer) = (&*s.name.clone(), &*topic.name.clone(), &*format!("{}s", topic.name));
    let (allow, deny) = (|name| Acl::new(Allow, All, Topic, name), |name| Acl::new(Deny, All, Topic, name));
    let prefixed = Acl::prefixed;
    let of = |principal: &str, acl| Acl { principal: principal.into(), ..acl };
    let elsewhere = |acl| Acl { host: OTHER_HOST.to_string().into(), ..acl };
    let cases = [
        ("a denied prefix", vec![prefixed(deny(prefix))], DENIED),
        ("a denied prefix that is the whole name", vec![prefixed(deny(name))], DENIED),
        ("a longer denied prefix", vec![prefixed(deny(longer))], ErrorCode::NONE),
        ("a denied name that is only a prefix", vec![deny(prefix)], ErrorCode::NONE),
        ("a denied group of that name", vec![Acl { resource: Group, ..deny(name) }], ErrorCode::NONE),
        ("an allowed name with a denied prefix", vec![allow(name), prefixed(deny(prefix))], DENIED),
        ("a denied name with an allowed prefix", vec![deny(name), prefixed(allow(prefix))], DENIED),
        ("an allowed prefix", vec![of(STRANGER, allow(name)), prefixed(allow(prefix))], ErrorCode::NONE),
        ("another user's permission", vec![of(STRANGER, allow(name))], DENIED),
        ("only another user's denial", vec![of(STRANGER, prefixed(deny(prefix)))], DENIED),
        ("another user's denial", vec![allow(name), of(STRANGER, deny(name))], ErrorCode::NONE),
        ("a permission of all users", vec![of("User:*", allow(name))], ErrorCode::NONE),
        ("a denial of all users", vec![allow(name), of("User:*", deny(name))], DENIED),
        ("another host's permission", vec![elsewhere(allow(name))], DENIED),
        ("another host's denial", vec![allow(name), elsewhere(deny(name))], ErrorCode::NONE),
        ("no ACL", vec![], ErrorCode::NONE),
    ];
    for (step, acls, expected) in cases {
        s.set_acls(&[prefix, name, longer], &acls).await?;
        topic.node = Some(topic.client.any_node());
        topic.gets(step, topic.look_up(LATEST, -1), expected).await?;
    }

    // It applies to the other scripts' topics too, so it waits for them and is gone before the comparison.
    s.await_stage(Stage::Busy).await?;
    s.set_acls(&[name, WILDCARD], &[allow(name), Acl::new(Deny, Write, Topic, WILDCARD)]).await?;
    let (code, _) = topic.ask("a denial for all topics", topic.produce_one("k"), DENIED).await?;
    s.set_acls(&[name, WILDCARD], &[]).await?;
    same_code(ApiKey::Produce, "a denial for all topics", code, DENIED)
}

/// ACLs and their deletions outlast a restart, and apply to the first request after it.
pub(super) async fn stored_acls(s: &mut Script) -> Step {
    s.create_partitions(1).await?;
    let name = s.name.clone();
    let kept = [Acl::new(Allow, All, Topic, &name), Acl::new(Deny, Write, Topic, &name)];
    s.set_acls(&[&name], &[Acl::new(Deny, Read, Topic, &name)]).await?;
    s.set_acls(&[&name], &kept).await?;

    s.await_stage(Stage::Restarted).await?;
    s.gets("a denial from before the restart", s.produce_one("k"), DENIED).await?;
    s.ok("a denial that was deleted before the restart", s.fetch(0)).await?;
    same("the ACLs after a restart", s.acls(&Acl::any(&name)).await?, sorted(kept))
}
