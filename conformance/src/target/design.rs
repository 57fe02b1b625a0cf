//! How a Raft library differs from the textbook in ways that safety does not care about. The suite finds this out by itself.

use std::collections::BTreeSet;
use std::fmt;

/// One such difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Quirk {
    Bootstrap,
    CampaignsAtStart,
    PreVoteAlways,
    UnevenEpochs,
    RankedVotes,
    RepeatsVotes,
    Sticky,
    LeadsOn,
    SlowQuorumCheck,
    BeatsAge,
    NeverRests,
    Batches,
    SlowCatchUp,
    LazyCommit,
    OtherOpening,
    FlexibleQuorums,
}

impl Quirk {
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

/// What a calibration has found. The default is the textbook's design, on which every check is strict.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Design {
    pub(crate) quirks: BTreeSet<Quirk>,
    /// The epoch that the nodes are in before any election.
    pub(crate) first_epoch: u64,
    /// Where the declared capabilities do not fit what was seen, each with the cure.
    pub(crate) advice: Vec<String>,
}

impl Design {
    pub(crate) fn has(&self, quirk: Quirk) -> bool {
        self.quirks.contains(&quirk)
    }

    /// Whether this many copies commit an entry. Half of the voters meet every majority that elects.
    pub(crate) fn commits(&self, copies: usize, voters: usize) -> bool {
        2 * copies + usize::from(voters > 2 && self.has(Quirk::FlexibleQuorums)) > voters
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
