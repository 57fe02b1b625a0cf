//! Scenarios, and the written cases.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use highwater_conformance_suite as suite;
use highwater_model::check::Options;
use highwater_model::family::{Request, RunReport};
use highwater_model::kraft::Rules;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use suite::scenario::{
    Judge, Member, ParseError, RequirementLevel, Scenario as Current, ScenarioKind, Topic, stored,
};

use super::capability::{Capability, Extension};
use super::step::Step;

/// A scenario.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Scenario {
    /// One sentence on what the scenario shows.
    pub title: String,
    /// The clauses in `specs/` that require this behaviour.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<String>,
    /// The source of the requirement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The requirement level.
    #[serde(default)]
    pub demand: RequirementLevel,
    /// The capabilities a target needs beyond those implied by the steps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Capability>,
    /// The flaws that the scenario detects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kills: Vec<String>,
    /// The voters of a quorum. All are initially running and empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorum: Vec<Member>,
    /// The brokers of a cluster, which are also controllers. All are initially running and empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster: Vec<Member>,
    /// The servers of an ensemble. All are initially running and empty, and the last voter leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ensemble: Vec<Member>,
    /// The servers that only observe: they do not vote or count toward a quorum. With `needs: voter-changes`,
    /// the nodes that are not initially voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observers: Vec<Member>,
    /// The brokers that are also controllers, if not all of them are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub controllers: Vec<Member>,
    /// The topics that exist before the first step, with every replica in sync.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
    /// Node settings, under Kafka's or ZooKeeper's names, in addition to those the target sets itself.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, String>,
    /// How long a cluster or an ensemble has to meet an expectation. Defaults to 60 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_seconds: Option<u32>,
    /// The topics that may lose acknowledged records. Only the scenario's own expectations are checked for
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loses: Vec<String>,
    /// Whether candidates use pre-vote (KIP-996). If omitted, the target decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_vote: Option<bool>,
    /// What decides the verdict.
    #[serde(default, skip_serializing_if = "Judge::is_steps")]
    pub judge: Judge,
    /// The steps.
    pub steps: Vec<Line>,
}

/// A step and its line number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Line {
    /// The line number in the text, or 0 if there is none.
    #[serde(default)]
    pub line: usize,
    /// The step.
    #[serde(flatten)]
    pub step: Step,
}

/// Writes both conversions, from the fields that the structs share.
macro_rules! shared {
    ($($field:ident)*) => {
        impl From<Current> for Scenario {
            fn from(mut scenario: Current) -> Self {
                stored::pack_needs(&mut scenario);
                let line = |line: suite::scenario::Line| Line { line: line.line, step: line.step.into() };
                Self {
                    needs: Vec::from_iter(Capability::among(&scenario.needs)),
                    steps: scenario.steps.into_iter().map(line).collect(),
                    $($field: scenario.$field,)*
                }
            }
        }

        impl From<Scenario> for Current {
            fn from(scenario: Scenario) -> Self {
                let line = |line: Line| suite::scenario::Line { line: line.line, step: line.step.into() };
                let mut current = Self::default();
                current.needs = scenario.needs.into_iter().map(Into::into).collect();
                current.steps = scenario.steps.into_iter().map(line).collect();
                $(current.$field = scenario.$field;)*
                // An unknown word there has never had an effect.
                let _unknown = stored::unpack_needs(&mut current);
                current
            }
        }
    };
}

shared! { title clauses source demand kills quorum cluster ensemble observers controllers topics config within_seconds loses pre_vote judge }

impl Scenario {
    /// The default time a cluster has to meet an expectation.
    pub const WITHIN_SECONDS: u32 = Current::WITHIN_SECONDS;

    pub(crate) fn current(&self) -> Current {
        self.clone().into()
    }

    /// The scenario's nodes.
    pub fn members(&self) -> &[Member] {
        [&self.cluster, &self.ensemble].into_iter().find(|nodes| !nodes.is_empty()).unwrap_or(&self.quorum)
    }

    /// The kind of system that the scenario tests.
    pub fn about(&self) -> ScenarioKind {
        self.current().about()
    }

    /// Whether it tests a cluster of brokers.
    pub fn is_of_cluster(&self) -> bool {
        !self.cluster.is_empty()
    }

    /// Whether it is for a Raft library that runs its own timers: a quorum with `needs: live`.
    pub fn is_live(&self) -> bool {
        self.current().is_live()
    }

    /// Whether its voters can change: it has `needs: voter-changes`.
    pub fn is_dynamic(&self) -> bool {
        self.current().is_dynamic()
    }

    /// The extensions that a target needs: those the scenario lists and those its steps imply.
    pub fn needed_extensions(&self) -> BTreeSet<Extension> {
        Extension::among(&suite::play::needs(&self.current()))
    }

    /// The extensions that the scenario lists in addition to [`needs`](Self::needs).
    pub fn extensions(&self) -> BTreeSet<Extension> {
        Extension::among(&self.current().needs)
    }

    /// Adds to its [`extensions`](Self::extensions).
    pub fn require(&mut self, extension: Extension) {
        let mut current = self.current();
        current.needs.insert(extension.into());
        self.config = Self::from(current).config;
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}

/// The first 36 step verbs, each with its syntax. [`verbs`](suite::scenario::verbs) has all.
pub const VERBS: [(&str, &str); 36] =
    *suite::scenario::BASIC_VERBS.first_chunk().expect("no verb is removed");

/// Parses a scenario.
///
/// # Errors
/// The first invalid line.
pub fn parse(text: &str) -> Result<Scenario, ParseError> {
    suite::scenario::parse(text).map(Into::into)
}

/// Parses a scenario from text or JSON.
///
/// # Errors
/// The first invalid line.
pub fn read(text: &str) -> Result<Scenario, ParseError> {
    suite::scenario::read(text).map(Into::into)
}

/// A case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// Its id.
    pub id: &'static str,
    /// Its parsed scenario.
    pub scenario: Scenario,
}

/// See [`suite::case::cases`].
pub fn cases() -> Result<Vec<Case>, (&'static str, ParseError)> {
    let case = |case: suite::case::Case| Case { id: case.id, scenario: case.scenario.into() };
    Ok(suite::case::cases()?.into_iter().map(case).collect())
}

/// See [`suite::counterexample::of_kraft`].
pub fn of_kraft(run: &RunReport, rules: Rules) -> Result<Scenario, String> {
    suite::counterexample::of_kraft(run, rules).map(Into::into)
}

/// See [`suite::counterexample::seek`].
pub fn seek(request: &Request, options: &Options<'_>) -> Result<Scenario, String> {
    suite::counterexample::seek(request, options).map(Into::into)
}
