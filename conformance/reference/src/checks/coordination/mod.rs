//! Checks of the clauses in `specs/coordination.md` that need a server's messages, transactions or database.

pub(crate) mod acl;
pub(crate) mod node;
pub(crate) mod session;
pub(crate) mod snapshot;
pub(crate) mod watch;

use highwater_conformance_suite::checks::Check;

pub(super) const ALL: &[&[Check]] =
    &[acl::CHECKS, node::CHECKS, session::CHECKS, snapshot::CHECKS, watch::CHECKS];
