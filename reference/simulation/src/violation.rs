//! Invariants and their violations.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A property that must hold in every world.
///
/// | tag | what is checked | when | clause |
/// |---|---|---|---|
/// | ES | the quorum and each partition have at most one leader per epoch | a node becomes leader | kraft/safety/1, isr/elect/1 |
/// | LM | logs with the same offset and epoch agree on all earlier records | a batch is appended | kraft/safety/4, isr/safety/6 |
/// | UNIQ | an offset and epoch only ever identify one batch | a batch is appended | kraft/safety/3, isr/safety/6 |
/// | LAO | a leader never truncates its own log | a log is truncated | kraft/safety/2, isr/safety/9 |
/// | LC | the quorum leader has everything committed in earlier epochs | a node becomes leader | kraft/safety/5 |
/// | QC | everything a quorum leader considers committed is on disk at a majority | its HW moves | kraft/safety/8 |
/// | SMS | logs agree below their high watermarks, and no node truncates below its own | HW moves, a log is truncated | kraft/safety/6, isr/safety/8 |
/// | HWM | the quorum's high watermark never decreases on a running node | HW moves | kraft/safety/7 |
/// | SISR | every running ISR member has everything below any presumed leader's high watermark | ISR, HW, role or log changes | isr/safety/1 |
/// | RQS | the set that advances the HW contains the ISR | ISR or proposal changes | isr/safety/7 |
/// | DUR | the newest leader and every candidate have everything acknowledged with `acks=all` | ISR, leader or log changes | isr/safety/2, isr/safety/3, isr/safety/4 |
/// | READ | consumers read only committed records, and the newest leader has them | a consumer gets a response; ISR, leader or log changes | isr/safety/5 |
/// | ELECT | leaders come from the ISR or ELR unless unclean election is allowed, and no fenced broker is a leader or in sync | metadata is committed | isr/elect/1, isr/safety/10 |
/// | CTRL | broker, leader and partition epochs never decrease | metadata is committed | isr/isr/2, isr/broker/1 |
/// | HIST | no record is lost, duplicated, reordered or invented, except as its acks setting allows | a client gets a response, end of run | isr/produce/1 |
/// | STOP | a node stops on request or when its disk fails, and can restart | a node stops or starts | - |
/// | DISK | flushed data survives a crash | a node starts | kraft/flush/1 |
/// | PANIC | no assertion in a node fails | always | - |
/// | CALM | without faults, there is no election or ISR change, and no client is rejected or waits longer than message delays explain | a client gets a response, end of run | kraft/liveness/1, isr/liveness/1 |
/// | LIVE | once all faults are healed, the cluster converges and serves | end of run | kraft/liveness/1, kraft/liveness/2, isr/liveness/1 |
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the table above says each")]
pub enum Invariant {
    ElectionSafety,
    LogMatching,
    Uniqueness,
    AppendOnly,
    LeaderCompleteness,
    CommitCertificate,
    StateMachineSafety,
    HighWatermark,
    StrongIsr,
    QuorumSuperset,
    Durability,
    ReadStability,
    Election,
    Controller,
    History,
    Stop,
    Disk,
    Panic,
    Calm,
    Liveness,
}

impl Invariant {
    /// Its tag.
    pub fn tag(self) -> &'static str {
        match self {
            Invariant::ElectionSafety => "ES",
            Invariant::LogMatching => "LM",
            Invariant::Uniqueness => "UNIQ",
            Invariant::AppendOnly => "LAO",
            Invariant::LeaderCompleteness => "LC",
            Invariant::CommitCertificate => "QC",
            Invariant::StateMachineSafety => "SMS",
            Invariant::HighWatermark => "HWM",
            Invariant::StrongIsr => "SISR",
            Invariant::QuorumSuperset => "RQS",
            Invariant::Durability => "DUR",
            Invariant::ReadStability => "READ",
            Invariant::Election => "ELECT",
            Invariant::Controller => "CTRL",
            Invariant::History => "HIST",
            Invariant::Stop => "STOP",
            Invariant::Disk => "DISK",
            Invariant::Panic => "PANIC",
            Invariant::Calm => "CALM",
            Invariant::Liveness => "LIVE",
        }
    }

    /// Reports a violation of it.
    pub(crate) fn fails<T>(
        self,
        found: impl Into<String>,
        expected: impl Into<String>,
    ) -> Result<T, Violation> {
        Err(Violation::new(self, found, expected))
    }
}

/// The result of a check.
pub(crate) type Check = Result<(), Violation>;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The invariant.
    pub invariant: Invariant,
    /// What was found.
    pub found: String,
    /// What was expected.
    pub expected: String,
}

impl Violation {
    pub(crate) fn new(invariant: Invariant, found: impl Into<String>, expected: impl Into<String>) -> Self {
        Self { invariant, found: found.into(), expected: expected.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: found {}; expected {}", self.invariant.tag(), self.found, self.expected)
    }
}
