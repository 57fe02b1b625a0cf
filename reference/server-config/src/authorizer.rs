//! The authorizer's settings (KIP-801).

use std::collections::BTreeSet;

use highwater_settings::shown;

use super::table::Kind;
use super::values::Values;
use super::zookeeper::ZOOKEEPER;

const CLASS: &str = "authorizer.class.name";
const STANDARD: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The keys that belong to the authorizer, and so are not among a broker's.
pub(super) const KEYS: &[&str] = &[SUPER_USERS, ALLOW_EVERYONE];

/// The settings of Kafka's `StandardAuthorizer`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuthorizerConfig {
    /// `super.users`: the principals that may do everything, each as `TYPE:NAME`.
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`: whether a resource to which no ACL applies is open to all.
    pub allow_everyone_if_no_acl_found: bool,
}

pub(super) fn read(values: &mut Values, on_zookeeper: bool) -> Option<AuthorizerConfig> {
    let Some(class) = values.some_text(CLASS) else {
        for key in KEYS {
            if values.some_text(key).is_some() {
                values.warn(values.place(key), key, format!("has no effect: {CLASS} is not set"));
            }
        }
        return None;
    };
    if on_zookeeper {
        let advice = "Use KRaft: access control is not supported on ZooKeeper.";
        values.refuse(CLASS, shown(class), format!("none when {ZOOKEEPER} is set"), advice);
    } else if class != STANDARD {
        values.refuse(CLASS, shown(class), STANDARD, "Use that one: other authorizers are not supported.");
    }
    // Not by commas, which the names of certificates contain.
    let listed = values.given(SUPER_USERS).unwrap_or_default().split(';').map(str::trim);
    let super_users: BTreeSet<String> = listed.filter(|user| !user.is_empty()).map(str::to_owned).collect();
    for user in &super_users {
        if !user.contains(':') {
            values.refuse(SUPER_USERS, shown(user), "TYPE:NAME", "Write them as User:alice;User:bob.");
        } else if user.split(',').skip(1).any(|rest| rest.trim().starts_with("User:")) {
            let message =
                format!("has {} as one principal; separate principals with semicolons", shown(user));
            values.warn(values.place(SUPER_USERS), SUPER_USERS, message);
        }
    }
    if let Some(found) = values.given(ALLOW_EVERYONE).filter(|found| !Kind::Boolean.takes(found)) {
        values.refuse(ALLOW_EVERYONE, shown(found), Kind::Boolean.expected(), "Correct it, or remove it.");
    }
    Some(AuthorizerConfig { super_users, allow_everyone_if_no_acl_found: values.is_on(ALLOW_EVERYONE) })
}
