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
mod violation;
#[doc(hidden)]
pub mod zookeeper;

use std::io::{self, Write};

pub use anomaly::{Anomaly, Check, Cycle, Findings};
use highwater_story::Story;
use lines::Header;
use operation::{Operation, Protocol};
#[doc(hidden)]
pub use violation::{Message, Violation};

/// The operations of one test of one cluster.
#[derive(Debug, Clone)]
pub struct History {
    header: Header,
    /// Those after the header's `until` come last.
    operations: Operations,
    violations: Vec<Violation>,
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
    fn new(header: Header, operations: Operations) -> Self {
        Self { header, operations, violations: Vec::new() }
    }

    /// A history that also states violations. The `later` operations are only shown with those, and not checked.
    #[doc(hidden)]
    pub fn with_violations<T: Protocol>(
        mut operations: Vec<Operation<T>>,
        later: Vec<Operation<T>>,
        violations: Vec<Violation>,
    ) -> Self {
        let until = operations.iter().map(|one| one.start).max().unwrap_or(0);
        let has_later = !later.is_empty() && !violations.is_empty();
        if has_later {
            operations.extend(later.into_iter().map(|one| {
                let start = one.start.max(until + 1);
                Operation { start, end: one.end.map(|end| end.max(start)), ..one }
            }));
        }
        let mut history = Self { violations, ..T::history(operations) };
        history.header.until = has_later.then_some(until);
        history
    }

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
        with_operations!(self, operations => lines::write(&self.header, &self.violations, operations, out))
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

    /// Runs the checks. The violations that the history states follow their anomalies.
    pub fn check(&self) -> Findings {
        let header = &self.header;
        let mut findings = match &self.operations {
            // It was cut to a violation, and the few operations before that could look like another.
            _ if header.only.is_some() && !self.violations.is_empty() => Findings::default(),
            Operations::Kafka(operations) => kafka::checks::run(header.checked(operations)),
            Operations::ZooKeeper(operations) => zookeeper::checks::run(header.checked(operations)),
        };
        for (position, violation) in self.violations.iter().enumerate() {
            findings.anomalies.push(with_operations!(self, all => violation.anomaly(position, all)));
        }
        if let Some(clause) = &header.only {
            findings.anomalies.retain(|anomaly| anomaly.clause == clause);
            findings.unverified.push(format!("the history was cut, so only {clause} is checked"));
        }
        findings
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
        let violation = anomaly.violation.and_then(|position| self.violations.get(position));
        Self { header, operations, violations: Vec::from_iter(violation.cloned()) }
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
