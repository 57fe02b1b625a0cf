//! Ways in which a Raft library differs from the textbook without affecting safety. The suite detects them
//! automatically.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Fault;

macro_rules! quirks {
    ($($variant:ident = $capability:literal: $description:literal,)*) => {
        /// A safe difference from textbook Raft.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        pub(crate) enum Quirk {
            $(#[serde(rename = $capability)] $variant,)*
        }

        impl Quirk {
            /// The capability that declares a design with no differences.
            pub(crate) const NONE: &str = "design:textbook";

            fn words(self) -> &'static str {
                match self {
                    $(Self::$variant => $description,)*
                }
            }
        }
    };
}

quirks! {
    Bootstrap = "design:bootstrap": "the bootstrap writes a term or entries",
    CampaignsAtStart = "design:campaigns-at-start": "a node campaigns at start",
    PreVoteAlways = "design:pre-vote-always": "pre-vote is always on",
    UnevenEpochs = "design:uneven-epochs": "a timeout does not simply begin the next epoch",
    RankedVotes = "design:ranked-votes": "a higher candidate replaces a lower one within a term",
    RepeatsVotes = "design:repeats-votes": "vote requests are sent again",
    Sticky = "design:sticky": "voters refuse while they have a leader",
    LeadsOn = "design:leads-on": "a leader leads on after a restart",
    SlowQuorumCheck = "design:slow-quorum-check": "a leader resigns at its second timeout",
    BeatsAge = "design:beats-age": "beats run the election timer down",
    NeverRests = "design:never-rests": "messages never stop",
    Batches = "design:batches": "a message carries several records",
    SlowCatchUp = "design:slow-catch-up": "catching up takes several beats",
    LazyCommit = "design:lazy-commit": "followers learn of a commit with the next record",
    OtherOpening = "design:other-opening": "an epoch does not begin with exactly one no-op",
    FlexibleQuorums = "design:flexible-quorums": "half of four or more voters commit",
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
        let describe = |quirk: &Quirk| {
            let how = if self.has(*quirk) { "shown but not declared" } else { "declared but not shown" };
            format!("{} {how} ({})", serde_json::json!(quirk), quirk.words())
        };
        Err(Fault::Misbehaved {
            found: declared.symmetric_difference(&self.quirks).map(describe).collect::<Vec<_>>().join("; "),
            expected: "the design that the response to hello declares: fix the library, or the declaration"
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
