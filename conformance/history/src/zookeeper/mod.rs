//! The operations of ZooKeeper's clients.

use serde::{Deserialize, Serialize};

use crate::lines::Header;
use crate::operation::{Fault, Operation, Outcome, Protocol};
use crate::{History, Operations};

/// A request and its response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "specs/histories.md describes each")]
pub enum Op {
    Fault(Fault),
}

impl Protocol for Op {
    const NAME: &'static str = "zookeeper";

    fn history(operations: Vec<Operation<Self>>) -> History {
        History { header: Header::new(Self::NAME), operations: Operations::ZooKeeper(operations) }
    }

    fn from_fault(fault: Fault) -> Self {
        Self::Fault(fault)
    }

    fn as_fault(&self) -> Option<&Fault> {
        let Self::Fault(fault) = self;
        Some(fault)
    }

    fn request(&self, _: Option<i64>) -> String {
        String::new()
    }

    fn response(&self, _: Option<i64>) -> String {
        String::new()
    }

    fn validate(&self, _: Outcome) -> Result<(), String> {
        Ok(())
    }
}

pub(crate) mod checks {
    use crate::operation::Operation;
    use crate::{Check, Findings};

    pub(crate) fn all() -> impl Iterator<Item = Check> {
        std::iter::empty()
    }

    pub(crate) fn run(_: &[Operation<super::Op>]) -> Findings {
        Findings {
            anomalies: Vec::new(),
            unverified: vec!["ZooKeeper's operations have no checks".to_owned()],
        }
    }
}
