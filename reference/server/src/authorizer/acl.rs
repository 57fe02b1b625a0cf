//! An ACL, its metadata records, and filters for it.

use highwater_core::Uuid;
use highwater_core::controller::KeptValue::{Id, Integer, Text};
use highwater_core::controller::{ControllerError, KeptKind, KeptRecord, KeptRecords};
use highwater_wire::ErrorCode;
use highwater_wire::acl::{
    AclOperation, AclPermissionType, CLUSTER_NAME, PatternType, ResourceType, WILDCARD,
};

use crate::kept;
use crate::translate::rejection;

/// The fields of an ACL, with names of type `T`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct AclBinding<T> {
    pub(crate) resource: ResourceType,
    pub(crate) name: T,
    pub(crate) pattern: PatternType,
    pub(crate) principal: T,
    pub(crate) host: T,
    pub(crate) operation: AclOperation,
    pub(crate) permission: AclPermissionType,
}

pub(crate) type Acl<'a> = AclBinding<&'a str>;

/// Selects ACLs. `None` and `Any` match all.
pub(crate) type AclFilter<'a> = AclBinding<Option<&'a str>>;

impl<T> AclBinding<T> {
    /// Builds one from the codes and the names, each in the order of the fields.
    pub(crate) fn new(
        [resource, pattern, operation, permission]: [i8; 4],
        [name, principal, host]: [T; 3],
    ) -> Self {
        Self {
            resource: resource.into(),
            name,
            pattern: pattern.into(),
            principal,
            host,
            operation: operation.into(),
            permission: permission.into(),
        }
    }

    fn codes(&self) -> [i8; 4] {
        [self.resource as i8, self.pattern as i8, self.operation as i8, self.permission as i8]
    }

    /// Fails if a code is unknown.
    pub(crate) fn check_codes(&self) -> Result<(), ControllerError> {
        if self.codes().contains(&(ResourceType::Unknown as i8)) {
            let why = "the resource type, pattern type, operation or permission type is unknown";
            return Err(rejection(ErrorCode::INVALID_REQUEST, why));
        }
        Ok(())
    }
}

impl<'a> Acl<'a> {
    /// The ACLs in the metadata, with their ids.
    pub(crate) fn all(kept: &'a KeptRecords) -> impl Iterator<Item = (Uuid, Self)> {
        kept.of(KeptKind::Acl).map(|record| {
            let [
                Id(id),
                Integer(resource),
                Text(name),
                Integer(pattern),
                Text(principal),
                Text(host),
                Integer(operation),
                Integer(permission),
            ] = record.values()
            else {
                unreachable!("an ACL has the fields of its schema")
            };
            let codes =
                [resource, pattern, operation, permission].map(|code| i8::try_from(*code).unwrap_or(0));
            (*id, Self::new(codes, [name, principal, host].map(|text| text.as_deref().unwrap_or_default())))
        })
    }

    /// The record that adds it, or why it is invalid.
    pub(crate) fn record(&self, id: Uuid) -> Result<KeptRecord, ControllerError> {
        self.check_codes()?;
        let invalid = |why| Err(rejection(ErrorCode::INVALID_REQUEST, why));
        if self.codes().contains(&(ResourceType::Any as i8)) || self.pattern == PatternType::Match {
            return invalid("ANY and MATCH are only for filters");
        }
        if self.resource == ResourceType::Cluster && self.name != CLUSTER_NAME {
            return invalid("the cluster's name must be kafka-cluster");
        }
        if self.name.is_empty() {
            return invalid("the resource's name is empty; use * for all");
        }
        if !self.principal.contains(':') {
            return invalid("the principal must be TYPE:NAME, such as User:alice");
        }
        let [resource, pattern, operation, permission] = self.codes().map(|code| Integer(code.into()));
        let [name, principal, host] =
            [self.name, self.principal, self.host].map(|text| Text(Some(text.into())));
        kept::record(
            KeptKind::Acl,
            vec![Id(id), resource, name, pattern, principal, host, operation, permission],
        )
    }

    /// The record that removes the ACL with this id.
    pub(crate) fn removal(id: Uuid) -> Result<KeptRecord, ControllerError> {
        kept::record(KeptKind::Acl, vec![Id(id)])
    }

    /// Whether it applies to the resource of its type with this name.
    pub(super) fn covers(&self, name: &str) -> bool {
        match self.pattern {
            PatternType::Literal => [name, WILDCARD].contains(&self.name),
            _ => name.starts_with(self.name),
        }
    }
}

impl AclFilter<'_> {
    pub(crate) fn matches(&self, acl: &Acl<'_>) -> bool {
        let has_name =
            |name| if self.pattern == PatternType::Match { acl.covers(name) } else { acl.name == name };
        [ResourceType::Any, acl.resource].contains(&self.resource)
            && [PatternType::Any, PatternType::Match, acl.pattern].contains(&self.pattern)
            && [AclOperation::Any, acl.operation].contains(&self.operation)
            && [AclPermissionType::Any, acl.permission].contains(&self.permission)
            && self.name.is_none_or(has_name)
            && self.principal.is_none_or(|principal| principal == acl.principal)
            && self.host.is_none_or(|host| host == acl.host)
    }
}
