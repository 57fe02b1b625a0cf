//! Checks a history: the operations of concurrent clients, each with the time of its request and of its response.
//! `specs/histories.md` describes the format and the checks.
//!
//! # Invariants
//! - A check uses only what clients saw, and the faults that were injected.
//! - An operation with an unknown outcome may take effect at any time after its start, or never.
//! - An anomaly names the operations that show it, and [`History::cut`] keeps only those.
//!
//! This is a separate crate so that it is optimised, and the clients that write histories are not.

mod anomaly;
mod faults;
mod fields;
#[doc(hidden)]
pub mod kafka;
mod lines;
#[doc(hidden)]
pub mod operation;
mod story;
#[doc(hidden)]
pub mod zookeeper;

use std::io::{self, Write};

pub use anomaly::{Anomaly, Check, Cycle, Findings};
use highwater_story::Story;
use lines::Header;
use operation::Operation;

/// The operations of one test of one cluster.
#[derive(Debug, Clone)]
pub struct History {
    header: Header,
    operations: Operations,
}

#[derive(Debug, Clone)]
enum Operations {
    Kafka(Vec<Operation<kafka::Op>>),
    ZooKeeper(Vec<Operation<zookeeper::Op>>),
}

/// Evaluates an expression for the operations of either protocol.
macro_rules! with_operations {
    ($history:expr, $operations:ident => $expression:expr) => {
        match &$history.operations {
            Operations::Kafka($operations) => $expression,
            Operations::ZooKeeper($operations) => $expression,
        }
    };
}

/// Every check.
pub fn checks() -> impl Iterator<Item = Check> {
    kafka::checks::all().chain(zookeeper::checks::all())
}

impl History {
    /// Parses JSON Lines.
    ///
    /// # Errors
    /// The first invalid line, and what is wrong with it.
    pub fn parse(text: &str) -> Result<Self, String> {
        lines::parse(text)
    }

    /// Writes JSON Lines.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        with_operations!(self, operations => lines::write(&self.header, operations, out))
    }

    /// Adds a remark to the first line, such as the cluster's size and settings.
    #[must_use]
    pub fn described(mut self, description: String) -> Self {
        self.header.description = Some(description);
        self
    }

    /// The number of operations and faults.
    pub fn len(&self) -> usize {
        with_operations!(self, operations => operations.len())
    }

    /// Whether it has neither operations nor faults.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Runs the checks.
    pub fn check(&self) -> Findings {
        let mut findings = match &self.operations {
            Operations::Kafka(operations) => kafka::checks::run(operations),
            Operations::ZooKeeper(operations) => zookeeper::checks::run(operations),
        };
        if let Some(clause) = &self.header.only {
            findings.anomalies.retain(|anomaly| anomaly.clause == clause);
            findings.unverified.push(format!("the history was cut, so only {clause} is checked"));
        }
        findings
    }

    /// A violation that the checks cannot see, such as a wait in vain, with the operations that led up to it at this time.
    #[doc(hidden)]
    pub fn anomaly_at(
        &self,
        time: operation::Time,
        clause: &'static str,
        found: &str,
        expected: &str,
    ) -> Anomaly {
        let operations = with_operations!(self, operations => story::leading_up_to(operations, time));
        Anomaly { clause, found: found.into(), expected: expected.into(), operations, ..Anomaly::default() }
    }

    /// The operations that show an anomaly, and the faults until the last of them.
    #[must_use]
    pub fn cut(&self, anomaly: &Anomaly) -> Self {
        let mut header = self.header.clone();
        header.only = Some(anomaly.clause.to_owned());
        let operations = match &self.operations {
            Operations::Kafka(all) => Operations::Kafka(story::cut(all, anomaly)),
            Operations::ZooKeeper(all) => Operations::ZooKeeper(story::cut(all, anomaly)),
        };
        Self { header, operations }
    }

    /// The operations that show an anomaly and the faults nearest to them, one per line.
    pub fn listing(&self, anomaly: &Anomaly) -> String {
        with_operations!(self, operations => story::listing(operations, anomaly))
    }

    /// The same operations and faults as a diagram. `system` names what was tested, and `command` repeats the check.
    pub fn story(&self, anomaly: &Anomaly, system: &str, command: &str) -> Story {
        with_operations!(self, operations => story::tell(operations, anomaly, system, command))
    }
}
