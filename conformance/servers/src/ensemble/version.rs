//! ZooKeeper's protocol before and since 3.5.

use highwater_conformance_suite::scenario::Change;
use highwater_conformance_suite::targets::Fault;
use highwater_election::zookeeper_client::{Client, Connector};

use crate::settings::ClientSettings;

/// Which requests a service supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProtocolVersion {
    /// As in 3.4: no `create2`, TTL nodes or `reconfig`.
    Old,
    Current,
}

impl ProtocolVersion {
    pub(crate) fn connector(self) -> Connector {
        match self {
            Self::Old => Client::connector().with_server_version(3, 4, 0),
            Self::Current => Client::connector(),
        }
    }

    /// # Errors
    /// [`Fault::Unsupported`] if these changes need a request that the service lacks.
    pub(crate) fn offers(self, changes: &[Change], settings: &ClientSettings) -> Result<(), Fault> {
        let creates = changes.iter().any(|change| matches!(change, Change::Create { .. }));
        let lacking = match self {
            Self::Old if settings.reconfig => "reconfig",
            Self::Old if settings.ttl_ms.is_some() => "TTL nodes",
            Self::Old if creates && changes.len() > 1 => {
                "create2, which the suite's client sends within multi"
            }
            _ => return Ok(()),
        };
        Err(Fault::Unsupported(format!(
            "the service speaks the protocol of ZooKeeper 3.4, without {lacking}"
        )))
    }
}
