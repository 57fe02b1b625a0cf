//! The rules that can be switched off, the invariants, and the default searches.

use super::Transactions;
use super::bounds::{Bounds, Delayed, GivenBounds};
use crate::explain::{self, Switchable};
use crate::options::{Invariant, Switch, Tables};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Verification,
    EndBump,
    ProducerEpoch,
    MarkerFence,
    ReadLimit,
    StableOffset,
    AbortedTransactions,
    InitAbort,
    AbortBump,
    ResumeMarkers,
    RetryMarkers,
    Timeout,
    VerificationGuard,
    RepeatedMarker,
    InitBump,
    CoordinatorEpoch,
    CoordinatorFence,
    FinalDecision,
}

/// Two transactions in version 2, and no fault but timeouts.
const TWO: Bounds = Bounds {
    transaction_version: 2,
    producers: 1,
    transactions: 2,
    partitions: 1,
    delays: 0,
    delayed: Delayed::Any,
    failovers: 0,
    elections: 0,
};
const ONE: Bounds = Bounds { transactions: 1, ..TWO };
const OLD: Bounds = Bounds { transaction_version: 1, ..ONE };

impl Tables for Transactions {
    type Rule = Rule;
    type Given = GivenBounds;

    #[rustfmt::skip]
    const RULES: &[Switch<Self>] = &[
        Switch { rule: Rule::Verification, name: "verification", clause: "transactions/produce/1", flaw: "G01 write-without-verification KAFKA-14561 KIP-890", bounds: Bounds { delays: 1, ..OLD } },
        Switch { rule: Rule::EndBump, name: "end-bump", clause: "transactions/coordinator/4", flaw: "G02 end-without-epoch-bump KAFKA-17754 KAFKA-14562 KIP-890", bounds: Bounds { delays: 1, delayed: Delayed::End, ..TWO } },
        Switch { rule: Rule::ProducerEpoch, name: "producer-epoch", clause: "transactions/produce/3", flaw: "G03 older-producer-epoch KIP-98", bounds: Bounds { producers: 2, ..ONE } },
        Switch { rule: Rule::MarkerFence, name: "marker-fence", clause: "transactions/marker/3", flaw: "G04 late-marker KAFKA-19446 KIP-1228", bounds: Bounds { delays: 1, ..TWO } },
        Switch { rule: Rule::ReadLimit, name: "read-limit", clause: "transactions/read/2", flaw: "G05 read-to-high-watermark KAFKA-5355 KAFKA-9807", bounds: ONE },
        Switch { rule: Rule::StableOffset, name: "stable-offset", clause: "transactions/read/1", flaw: "G06 stable-offset-off-by-one redpanda#3036", bounds: ONE },
        Switch { rule: Rule::AbortedTransactions, name: "aborted-transactions", clause: "transactions/read/3", flaw: "G07 aborted-transactions-omitted KAFKA-5376", bounds: ONE },
        Switch { rule: Rule::InitAbort, name: "init-abort", clause: "transactions/coordinator/2", flaw: "G08 init-leaves-transaction-open KIP-98", bounds: Bounds { producers: 2, ..ONE } },
        Switch { rule: Rule::AbortBump, name: "abort-bump", clause: "transactions/coordinator/6", flaw: "G09 timeout-without-epoch-bump KAFKA-6119", bounds: Bounds { partitions: 2, ..OLD } },
        Switch { rule: Rule::ResumeMarkers, name: "resume-markers", clause: "transactions/marker/2", flaw: "G10 markers-not-resumed KAFKA-5131", bounds: Bounds { failovers: 1, ..ONE } },
        Switch { rule: Rule::RetryMarkers, name: "retry-markers", clause: "transactions/marker/1", flaw: "G11 marker-not-retried KAFKA-5610", bounds: Bounds { elections: 1, ..ONE } },
        Switch { rule: Rule::Timeout, name: "timeout", clause: "transactions/coordinator/5", flaw: "G12 transaction-never-times-out KAFKA-5132", bounds: ONE },
        Switch { rule: Rule::VerificationGuard, name: "verification-guard", clause: "transactions/produce/2", flaw: "KAFKA-14884", bounds: OLD },
        Switch { rule: Rule::RepeatedMarker, name: "repeated-marker", clause: "transactions/marker/4", flaw: "KAFKA-19999", bounds: Bounds { failovers: 1, ..ONE } },
        Switch { rule: Rule::InitBump, name: "init-bump", clause: "transactions/coordinator/6", flaw: "KAFKA-5231", bounds: Bounds { producers: 2, partitions: 2, ..OLD } },
        Switch { rule: Rule::CoordinatorEpoch, name: "coordinator-epoch", clause: "transactions/marker/3", flaw: "", bounds: Bounds { transactions: 2, failovers: 1, ..OLD } },
        Switch { rule: Rule::CoordinatorFence, name: "coordinator-fence", clause: "transactions/coordinator/3", flaw: "", bounds: Bounds { producers: 2, ..ONE } },
        Switch { rule: Rule::FinalDecision, name: "final-decision", clause: "transactions/coordinator/7", flaw: "", bounds: TWO },
    ];

    #[rustfmt::skip]
    const INVARIANTS: &[Invariant<Self>] = &[
        Invariant { name: "no-aborted-read", clause: "transactions/safety/1", holds: Self::no_aborted_read, summary: "no record of an open or aborted transaction is read" },
        Invariant { name: "no-lost-write", clause: "transactions/safety/2", holds: Self::no_lost_write, summary: "no record of a committed transaction is skipped" },
        Invariant { name: "atomicity", clause: "transactions/safety/3", holds: Self::atomicity, summary: "if one record of a transaction is read, none is skipped" },
        Invariant { name: "zombie-fencing", clause: "transactions/safety/4", holds: Self::zombie_fencing, summary: "a replaced producer neither writes nor ends a transaction" },
        Invariant { name: "no-hanging-transaction", clause: "transactions/liveness/1", holds: Self::no_hanging_transaction, summary: "the brokers can finish every transaction by themselves" },
    ];

    const PLAIN: Bounds = TWO;

    /// Version 1 holds only without delays, or with an epoch for each transaction.
    const DEFAULTS: &[Bounds] = &[
        Bounds { delays: 1, failovers: 1, elections: 1, ..TWO },
        Bounds { partitions: 2, delays: 1, ..TWO },
        Bounds { producers: 2, delays: 1, failovers: 1, ..ONE },
        Bounds { transactions: 2, partitions: 2, failovers: 1, ..OLD },
        Bounds { producers: 2, delays: 1, elections: 1, ..OLD },
    ];

    fn new(bounds: Bounds, rule_off: Option<Rule>, only: Vec<String>) -> Result<Self, &'static str> {
        Ok(Self { bounds, rule_off, only })
    }
}

impl Transactions {
    pub(super) fn without(&self, rule: Rule) -> bool {
        self.rule_off == Some(rule)
    }

    /// The rest of version 2 relies on the bump, so without it the protocol is that of version 1.
    pub(super) fn is_version_2(&self) -> bool {
        self.bounds.transaction_version == 2 && !self.without(Rule::EndBump)
    }
}

impl Switchable for Transactions {
    fn rules_off(&self) -> Vec<explain::Rule> {
        let off = Self::RULES.iter().filter(|row| self.rule_off == Some(row.rule));
        off.map(|row| explain::quoted(row.name, row.clause)).collect()
    }

    fn restored(&self, _: Option<usize>) -> Self {
        Self { bounds: self.bounds, rule_off: None, only: Vec::new() }
    }
}
