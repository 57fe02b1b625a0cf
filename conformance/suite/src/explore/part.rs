//! The parts of a run beyond the written cases, and their ids.

use super::domain::Domain;
use super::set::Set;
use super::{cluster, ensemble, quorum, voters};
use crate::scenario::ScenarioKind;

/// One model's generated tests, the search of one kind of system, a workload, or the fuzzing of one core. A report shows
/// each part as one case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part {
    /// Such as `generated-kraft` or `search-quorums`.
    pub id: &'static str,
    /// The kind of system that it runs on.
    pub about: ScenarioKind,
    /// The model, and the text of its scenario set.
    generated: Option<(&'static str, &'static str)>,
    /// The core that it fuzzes, and the number of runs.
    pub(super) fuzzed: Option<(&'static str, usize)>,
}

macro_rules! generated {
    ($model:literal, $about:ident) => {
        Part {
            id: concat!("generated-", $model),
            about: ScenarioKind::$about,
            generated: Some(($model, include_str!(concat!("../../generated/", $model, ".scenarios")))),
            fuzzed: None,
        }
    };
}

const fn search(id: &'static str, about: ScenarioKind) -> Part {
    Part { id, about, generated: None, fuzzed: None }
}

const fn fuzz(id: &'static str, about: ScenarioKind, runs: usize) -> Part {
    Part { fuzzed: Some((id.split_at("fuzz-".len()).1, runs)), ..search(id, about) }
}

/// The live search of a library that runs in simulated time.
pub(super) const SEARCH_LIVE: &str = "search-live";

/// All parts, in report order.
pub static PARTS: &[Part] = &[
    generated!("kraft", Quorum),
    generated!("raft", Quorum),
    generated!("kraft-voters", Quorum),
    generated!("isr", Cluster),
    generated!("zab", Ensemble),
    generated!("zk-election", Ensemble),
    generated!("zk-controller", Ensemble),
    search("search-quorums", ScenarioKind::Quorum),
    search(SEARCH_LIVE, ScenarioKind::Quorum),
    search("search-voters", ScenarioKind::Quorum),
    search("search-clusters", ScenarioKind::Cluster),
    search("search-ensembles", ScenarioKind::Ensemble),
    search("workload-kafka", ScenarioKind::Cluster),
    search("workload-zookeeper", ScenarioKind::Ensemble),
    fuzz("fuzz-quorum", ScenarioKind::Quorum, 3000),
    fuzz("fuzz-voters", ScenarioKind::Quorum, 1500),
    fuzz("fuzz-partition", ScenarioKind::Cluster, 2000),
    fuzz("fuzz-controller", ScenarioKind::Cluster, 800),
    fuzz("fuzz-zab", ScenarioKind::Ensemble, 4000),
];

impl Part {
    /// Whether `word` is its id or its group: `generated`, `search`, `workload` or `fuzz`.
    pub fn is_named(&self, word: &str) -> bool {
        self.id.eq_ignore_ascii_case(word) || crate::results::group(self.id).eq_ignore_ascii_case(word)
    }

    /// Whether it searches schedules.
    pub fn is_search(&self) -> bool {
        self.generated.is_none() && self.plays_scenarios()
    }

    /// Whether it runs concurrent clients on real servers.
    pub fn is_workload(&self) -> bool {
        self.id.starts_with("workload-")
    }

    pub(super) fn plays_scenarios(&self) -> bool {
        self.fuzzed.is_none() && !self.is_workload()
    }

    /// Whether it is for quorums whose voters change.
    pub fn is_dynamic(&self) -> bool {
        self.id.ends_with("-voters")
    }

    /// Parts of the same kind share a domain and their coverage.
    pub(super) fn kind(&self) -> Kind {
        Kind { about: self.about, is_dynamic: self.is_dynamic() }
    }

    /// The model that its tests come from, if they are generated.
    pub fn model(&self) -> Option<&'static str> {
        self.generated.map(|(model, _)| model)
    }

    /// Returns its generated tests, or an empty set for other parts.
    ///
    /// # Errors
    /// If the built-in file cannot be parsed, which a test rules out.
    pub fn set(&self) -> Result<Set, String> {
        let Some((model, text)) = self.generated else { return Ok(Set::default()) };
        text.parse().map_err(|error| format!("conformance/generated/{model}.scenarios: {error}"))
    }
}

/// Returns the search domain for a kind of system.
pub fn domain_of(about: ScenarioKind) -> &'static dyn Domain {
    match about {
        ScenarioKind::Quorum => &quorum::Quorums,
        ScenarioKind::Cluster => &cluster::Clusters,
        ScenarioKind::Ensemble => &ensemble::Ensembles,
    }
}

/// A kind of system under search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub(super) about: ScenarioKind,
    pub(super) is_dynamic: bool,
}

impl Kind {
    pub(super) fn domain(self) -> &'static dyn Domain {
        if self.is_dynamic { &voters::DynamicQuorums } else { domain_of(self.about) }
    }
}
