//! Permissions.

use highwater_conformance_suite::checks::Outcome;
use highwater_conformance_suite::{checks, ensure};

/// A server has granted or refused a request.
pub(crate) struct Access {
    pub(crate) request: &'static str,
    /// The permissions that the request needs, and those that the ACL gives its client.
    pub(crate) needed: i32,
    pub(crate) allowed: i32,
    pub(crate) was_granted: bool,
}

fn acl_decides(&Access { request, needed, allowed, was_granted }: &Access) -> Outcome {
    ensure!(
        was_granted == (allowed & needed == needed),
        "what the ACL allows",
        "{request} {}",
        if was_granted { "granted" } else { "refused" }
    );
    Ok(())
}

checks! {
    Access: ["coordination/acl/1" => acl_decides];
}
