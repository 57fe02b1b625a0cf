//! Ways in which a Raft library differs from the textbook without affecting safety. The suite detects them
//! automatically.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Fault;

/// A safe difference from textbook Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub(crate) enum Quirk {
    #[serde(rename = "design:bootstrap")]
    Bootstrap,
    #[serde(rename = "design:campaigns-at-start")]
    CampaignsAtStart,
    #[serde(rename = "design:pre-vote-always")]
    PreVoteAlways,
    #[serde(rename = "design:uneven-epochs")]
    UnevenEpochs,
    #[serde(rename = "design:ranked-votes")]
    RankedVotes,
    #[serde(rename = "design:repeats-votes")]
    RepeatsVotes,
    #[serde(rename = "design:sticky")]
    Sticky,
    #[serde(rename = "design:leads-on")]
    LeadsOn,
    #[serde(rename = "design:slow-quorum-check")]
    SlowQuorumCheck,
    #[serde(rename = "design:beats-age")]
    BeatsAge,
    #[serde(rename = "design:never-rests")]
    NeverRests,
    #[serde(rename = "design:batches")]
    Batches,
    #[serde(rename = "design:slow-catch-up")]
    SlowCatchUp,
    #[serde(rename = "design:lazy-commit")]
    LazyCommit,
    #[serde(rename = "design:other-opening")]
    OtherOpening,
    #[serde(rename = "design:flexible-quorums")]
    FlexibleQuorums,
}

impl Quirk {
    /// The capability that declares a design with no differences.
    pub(crate) const NONE: &str = "design:textbook";

    fn words(self) -> &'static str {
        match self {
            Self::Bootstrap => "the bootstrap writes a term or entries",
            Self::CampaignsAtStart => "a node campaigns at start",
            Self::PreVoteAlways => "pre-vote is always on",
            Self::UnevenEpochs => "a timeout does not simply begin the next epoch",
            Self::RankedVotes => "a higher candidate replaces a lower one within a term",
            Self::RepeatsVotes => "vote requests are sent again",
            Self::Sticky => "voters refuse while they have a leader",
            Self::LeadsOn => "a leader leads on after a restart",
            Self::SlowQuorumCheck => "a leader resigns at its second timeout",
            Self::BeatsAge => "beats run the election timer down",
            Self::NeverRests => "messages never stop",
            Self::Batches => "a message carries several records",
            Self::SlowCatchUp => "catching up takes several beats",
            Self::LazyCommit => "followers learn of a commit with the next record",
            Self::OtherOpening => "an epoch does not begin with exactly one no-op",
            Self::FlexibleQuorums => "half of four or more voters commit",
        }
    }
}

/// The result of calibration. The default is the textbook design, for which every check is strict.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Design {
    pub(crate) quirks: BTreeSet<Quirk>,
    /// The nodes' epoch before any election.
    pub(crate) first_epoch: u64,
    /// Mismatches between the declared capabilities and the observed behaviour, each with its fix.
    pub(crate) advice: Vec<String>,
    /// Whether the target declares a capability that it did not show.
    pub(crate) lacks_capability: bool,
    /// All differences, if the adapter declares them.
    pub(crate) declared: Option<BTreeSet<Quirk>>,
}

impl Design {
    pub(crate) fn has(&self, quirk: Quirk) -> bool {
        self.quirks.contains(&quirk)
    }

    /// Whether this many copies commit an entry. Half of the voters intersect every election majority.
    pub(crate) fn commits(&self, copies: usize, voters: usize) -> bool {
        2 * copies + usize::from(voters > 2 && self.has(Quirk::FlexibleQuorums)) > voters
    }

    /// Fails if the detected differences do not match the declared ones.
    pub(crate) fn check_declared(&self) -> Result<(), Fault> {
        let Some(declared) = self.declared.as_ref().filter(|declared| **declared != self.quirks) else {
            return Ok(());
        };
        let told = |quirk: &Quirk| {
            let how = if self.has(*quirk) { "shown but not declared" } else { "declared but not shown" };
            format!("{} {how} ({})", serde_json::json!(quirk), quirk.words())
        };
        Err(Fault::Misbehaved {
            found: declared.symmetric_difference(&self.quirks).map(told).collect::<Vec<_>>().join("; "),
            expected: "the design that the answer to hello declares: fix the library, or the declaration"
                .to_owned(),
        })
    }

    /// Whether no difference was found.
    pub fn is_textbook(&self) -> bool {
        self.quirks.is_empty()
    }
}

impl fmt::Display for Design {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.quirks.iter().map(|quirk| quirk.words()).collect::<Vec<_>>().join("; "))
    }
}
