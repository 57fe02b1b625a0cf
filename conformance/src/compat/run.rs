//! Runs of many cases, and their selection.

use highwater_conformance_reference::kill;
use highwater_conformance_suite as suite;
use suite::results::{CaseReport, Report};
use suite::selection::Profile as Current;
use suite::suite::{Expected, Observer, Options};

use super::each;
use super::explore::Part;
use super::registry::{Registry, Target};
use super::scenario::Scenario;

/// A named scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The id of a case, or the name of a file.
    pub id: String,
    /// The parsed scenario.
    pub scenario: Scenario,
    /// The source text that its line numbers refer to.
    pub text: String,
}

impl From<suite::suite::Item> for Item {
    fn from(it: suite::suite::Item) -> Self {
        Self { id: it.id, scenario: it.scenario.into(), text: it.text }
    }
}

impl From<Item> for suite::suite::Item {
    fn from(it: Item) -> Self {
        Self { id: it.id, scenario: it.scenario.into(), text: it.text }
    }
}

/// See [`suite::suite::all`].
pub fn all() -> Result<Vec<Item>, String> {
    Ok(each(&suite::suite::all()?))
}

/// See [`suite::selection::select`].
pub fn select(items: Vec<Item>, words: &[String]) -> Result<Vec<Item>, String> {
    Ok(each(&suite::selection::select(each(&items), words)?))
}

/// See [`suite::selection::expected_failures`].
pub fn expected_failures(text: &str, items: &[Item]) -> Result<Expected, String> {
    suite::selection::expected_failures(text, &each(items))
}

/// See [`suite::suite::run`].
pub fn run(
    target: &Target,
    items: &[Item],
    options: &Options,
    observer: &dyn Observer,
) -> Result<Report, String> {
    suite::suite::run(&target.current(), &each(items), options, observer)
}

/// See [`suite::suite::unfinished`].
pub fn unfinished(target: &Target, item: &Item, options: &Options, because: &str) -> CaseReport {
    suite::suite::unfinished(&target.current(), &item.clone().into(), options, because)
}

/// See [`suite::conforms`].
pub fn conforms(target: &Target) -> Result<Report, String> {
    suite::conforms(&target.current())
}

/// See [`kill::matrix`].
pub fn matrix(
    registry: &Registry,
    items: &[Item],
    options: &Options,
    observer: &dyn Observer,
) -> Result<kill::Matrix, String> {
    kill::matrix(&registry.current(), &each(items), options, observer)
}

/// A kind of system, which selects a set of cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Profile {
    /// Raft, tested message by message or live, with its own timers.
    RaftLibrary,
    /// Kafka's metadata quorum.
    KraftQuorum,
    /// Brokers that speak Kafka's protocol.
    KafkaBroker,
    /// Servers that speak ZooKeeper's protocol.
    ZooKeeperService,
}

impl Profile {
    /// All profiles.
    pub const ALL: &[Self] =
        &[Self::RaftLibrary, Self::KraftQuorum, Self::KafkaBroker, Self::ZooKeeperService];

    fn current(self) -> Current {
        match self {
            Self::RaftLibrary => Current::RaftLibrary,
            Self::KraftQuorum => Current::KraftQuorum,
            Self::KafkaBroker => Current::KafkaBroker,
            Self::ZooKeeperService => Current::ZooKeeperService,
        }
    }

    /// Its name for `--profile`.
    pub fn name(self) -> &'static str {
        self.current().name()
    }

    /// The systems that it is for, in the plural.
    pub fn systems(self) -> &'static str {
        self.current().systems()
    }

    /// Whether a system of this kind can play the scenario.
    pub fn includes(self, scenario: &Scenario) -> bool {
        self.current().includes(&scenario.current())
    }

    /// Whether these generated tests, or this search, are for systems of this kind.
    pub fn includes_part(self, part: &Part) -> bool {
        self.current().includes_part(&(*part).into())
    }
}
