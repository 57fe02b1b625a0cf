//! The ACLs by resource and principal, and what they decide.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use highwater_core::controller::KeptRecords;
use highwater_wire::acl::AclOperation::{
    self, All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write,
};
use highwater_wire::acl::{AclPermissionType, PatternType, ResourceType, WILDCARD};

use super::Acl;

/// The principal that stands for all, whatever their type.
const EVERYONE: &str = "User:*";

/// All ACLs.
#[derive(Debug, Default)]
pub(super) struct Index(BTreeMap<ResourceType, Patterns>);

/// The ACLs of one resource type.
#[derive(Debug, Default)]
struct Patterns {
    literal: BTreeMap<String, ByPrincipal>,
    prefixed: BTreeMap<String, ByPrincipal>,
    /// The lengths of the prefixes. A name is looked up once for each.
    lengths: BTreeSet<usize>,
}

type ByPrincipal = BTreeMap<String, Vec<Entry>>;

#[derive(Debug)]
struct Entry {
    /// `None` for all.
    host: Option<IpAddr>,
    operation: AclOperation,
    allows: bool,
}

impl From<&KeptRecords> for Index {
    fn from(kept: &KeptRecords) -> Self {
        let mut index = Self::default();
        for (_, acl) in Acl::all(kept) {
            index.insert(&acl);
        }
        index
    }
}

impl Index {
    fn insert(&mut self, acl: &Acl<'_>) {
        let patterns = self.0.entry(acl.resource).or_default();
        let names = if acl.pattern == PatternType::Literal {
            &mut patterns.literal
        } else {
            patterns.lengths.insert(acl.name.len());
            &mut patterns.prefixed
        };
        let entries = names.entry(acl.name.into()).or_default().entry(acl.principal.into()).or_default();
        let host = acl.host.parse().ok().map(|address: IpAddr| address.to_canonical());
        // A host name matches no client, though its resource then has an ACL.
        if host.is_some() || acl.host == WILDCARD {
            entries.push(Entry {
                host,
                operation: acl.operation,
                allows: acl.permission == AclPermissionType::Allow,
            });
        }
    }

    /// Whether a principal at a host may do this. `None` if no ACL applies to the resource, for anyone.
    pub(super) fn decide(
        &self,
        (principal, host): (&str, IpAddr),
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
    ) -> Option<bool> {
        let patterns = self.0.get(&resource)?;
        let literal = [name, WILDCARD].into_iter().filter_map(|name| patterns.literal.get(name));
        let prefixed =
            patterns.lengths.range(..=name.len()).filter_map(|end| patterns.prefixed.get(name.get(..*end)?));
        let mut verdict = None;
        for found in literal.chain(prefixed) {
            let is_allowed = verdict.get_or_insert(false);
            for entry in [principal, EVERYONE].into_iter().filter_map(|who| found.get(who)).flatten() {
                if entry.host.is_none_or(|only| only == host) && entry.concerns(operation) {
                    if !entry.allows {
                        return Some(false);
                    }
                    *is_allowed = true;
                }
            }
        }
        verdict
    }

    /// Whether `test` holds for any name. It gets one for each set of ACLs that can apply to a resource.
    pub(super) fn any_name(&self, resource: ResourceType, test: impl Fn(&str) -> bool) -> bool {
        test("")
            || self.0.get(&resource).is_some_and(|patterns| {
                patterns.literal.keys().any(|name| test(name))
                    || patterns.prefixed.keys().any(|prefix| test(&format!("{prefix}\0")))
            })
    }
}

impl Entry {
    /// Allowing an operation may imply another. Denying one does not.
    fn concerns(&self, asked: AclOperation) -> bool {
        match (self.operation, asked) {
            (All, _) => true,
            (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs) => self.allows,
            (own, _) => own == asked,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads ACLs on topics, each as `+|- OPERATION NAME PRINCIPAL HOST`. A prefix ends in `…`.
    fn index(acls: &str) -> Index {
        let mut index = Index::default();
        for line in acls.split(", ") {
            let words: Vec<&str> = line.split(' ').collect();
            let name = words[2].trim_end_matches('…');
            index.insert(&Acl {
                resource: ResourceType::Topic,
                name,
                pattern: if name == words[2] { PatternType::Literal } else { PatternType::Prefixed },
                principal: words.get(3).unwrap_or(&"User:a"),
                host: words.get(4).unwrap_or(&"*"),
                operation: *AclOperation::KNOWN.iter().find(|it| it.to_string() == words[1]).unwrap(),
                permission: if words[0] == "+" { AclPermissionType::Allow } else { AclPermissionType::Deny },
            });
        }
        index
    }

    fn decide(index: &Index, operation: AclOperation, name: &str) -> Option<bool> {
        index.decide(("User:a", "::1".parse().unwrap()), operation, ResourceType::Topic, name)
    }

    #[test]
    fn acls_decide_as_in_kafka() {
        for (acls, operation, expected) in [
            ("+ READ né", Read, Some(true)),
            ("+ READ né", Write, Some(false)),
            ("+ READ n, + READ née…, + READ *…, + READ ab…", Read, None),
            ("+ ALL n…", Write, Some(true)),
            ("+ READ né…", Read, Some(true)),
            ("+ READ * User:*", Read, Some(true)),
            ("+ READ né User:A, + READ né Group:a, + READ né Group:*", Read, Some(false)),
            ("+ READ né User:a 0:0:0:0:0:0:0:1", Read, Some(true)),
            ("+ READ né User:a ::2", Read, Some(false)),
            ("+ READ né User:a localhost", Read, Some(false)),
            ("+ READ né, - READ n… User:*", Read, Some(false)),
            ("+ READ n…, - ALL *", Read, Some(false)),
            ("+ DELETE né", Describe, Some(true)),
            ("+ CREATE né, + ALTER_CONFIGS né", Describe, Some(false)),
            ("+ ALTER_CONFIGS né", DescribeConfigs, Some(true)),
            ("+ READ né, - READ né", Describe, Some(true)),
            ("+ READ né, - DESCRIBE né", Read, Some(true)),
        ] {
            assert_eq!(decide(&index(acls), operation, "né"), expected, "{operation} with {acls}");
        }
    }

    #[test]
    fn some_topic_is_allowed_unless_denials_cover_all_that_are() {
        for (acls, expected) in [
            ("+ WRITE ab", true),
            ("+ READ ab", false),
            ("+ WRITE ab, - WRITE a…", false),
            ("+ WRITE a…, - WRITE a, - WRITE ab…", true),
            ("+ WRITE ab…, - ALL a…", false),
            ("+ WRITE *, - WRITE a…", true),
        ] {
            let index = index(acls);
            let found = index.any_name(ResourceType::Topic, |name| decide(&index, Write, name) == Some(true));
            assert_eq!(found, expected, "{acls}");
        }
    }
}
