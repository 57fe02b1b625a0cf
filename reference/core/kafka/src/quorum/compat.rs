//! The rules and flaws of the first releases, which could not grow. Each converts to [`QuorumRules`].

use super::{Config, ElectionState, Membership, OpenError, Quorum, QuorumRules, SnapshotId};
use crate::{Instant, LogView, Rng};
#[cfg(feature = "flaws")]
use {super::QUORUM_FLAWS, crate::Flaw};

macro_rules! frozen_rules {
    ($($name:ident: $kind:ty,)*) => {
        /// The rules of a quorum with fixed voters. `Default` is the correct protocol. [`QuorumRules`] has all rules.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[cfg(feature = "flaws")]
        pub struct Rules {
            $(#[doc = concat!("See [`QuorumRules::", stringify!($name), "`].")] pub $name: $kind,)*
        }

        /// The rules of a quorum with fixed voters. `Default` is the correct protocol. [`QuorumRules`] has all rules.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[cfg(not(feature = "flaws"))]
        pub struct Rules(());

        #[cfg(feature = "flaws")]
        impl Rules {
            fn among(all: QuorumRules) -> Self {
                Self { $($name: all.$name,)* }
            }

            /// These rules, and the rest from `others`.
            pub fn with_rest(self, others: QuorumRules) -> QuorumRules {
                QuorumRules { $($name: self.$name,)* ..others }
            }
        }
    };
}

frozen_rules! {
    log_check: super::LogCheck,
    vote_memory: super::VoteMemory,
    durable_vote: bool,
    durable_epoch: bool,
    promise_free: bool,
    vote_epoch_check: bool,
    election_majority: bool,
    step_down: bool,
    restart_role: super::RestartRole,
    identity: super::Identity,
    begin_quorum: super::BeginQuorum,
    resignation_frees: bool,
    search: super::Search,
    candidates: super::Candidates,
    check_quorum: super::CheckQuorum,
    commit_gate: super::CommitGate,
    commit_majority: bool,
    high_watermark_max: bool,
    follower_high_watermark: super::FollowerHighWatermark,
    fetch_count: super::FetchCount,
    fetch_request_fence: bool,
    divergence_check: bool,
    fetch_correlation: super::FetchCorrelation,
    batch_epoch_check: bool,
    follower_flush: bool,
    candidate_flush: bool,
    leader_flush: super::LeaderFlush,
}

#[cfg(not(feature = "flaws"))]
impl Rules {
    fn among(_: QuorumRules) -> Self {
        Self(())
    }

    /// These rules, and the rest from `others`.
    pub fn with_rest(self, others: QuorumRules) -> QuorumRules {
        others
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self::among(QuorumRules::default())
    }
}

impl From<Rules> for QuorumRules {
    fn from(rules: Rules) -> Self {
        rules.with_rest(Self::default())
    }
}

/// The index of a flaw in [`QUORUM_FLAWS`]. A missing one is a compile error.
#[cfg(feature = "flaws")]
const fn position(id: &str) -> usize {
    let mut index = 0;
    while !QUORUM_FLAWS[index].id.eq_ignore_ascii_case(id) {
        index += 1;
    }
    index
}

#[cfg(feature = "flaws")]
macro_rules! frozen_flaws {
    ($($id:literal)*) => {
        &[$(Flaw {
            id: $id,
            name: QUORUM_FLAWS[position($id)].name,
            change: |rules| change(rules, const { position($id) }),
        },)*]
    };
}

#[cfg(feature = "flaws")]
fn change(rules: &mut Rules, flaw: usize) {
    let mut all = QuorumRules::from(*rules);
    (QUORUM_FLAWS[flaw].change)(&mut all);
    *rules = Rules::among(all);
}

/// The flaws that [`Rules`] can express, sorted by id. [`QUORUM_FLAWS`] has all.
#[cfg(feature = "flaws")]
pub const FLAWS: &[Flaw<Rules>] = frozen_flaws! {
    "A01" "A02" "A03" "A06" "A07" "A08" "A11" "A14" "A15" "A17" "A20" "A23" "A24" "A30" "A35" "A36"
    "A43" "E02" "E03" "E04" "E05" "E06" "E07" "E08" "E09" "E40" "E41" "E42" "E44" "E45" "E46" "E47"
};

/// The former home of the rules for voter changes, snapshots and pre-vote.
pub mod reconfig {
    pub use super::super::QuorumRules as Rules;

    /// The flaws F01 to F29.
    #[cfg(feature = "flaws")]
    pub const FLAWS: &[crate::Flaw<Rules>] =
        super::QUORUM_FLAWS.split_at(super::position("F29") + 1).0.split_at(super::position("F01")).1;
}

impl Quorum {
    /// Like [`Quorum::open_under`], for a quorum with fixed voters.
    ///
    /// # Errors
    /// If the arguments are inconsistent, in which case nothing is changed. See [`OpenError`].
    pub fn open(
        config: Config,
        rules: Rules,
        saved: ElectionState,
        log: LogView,
        snapshot: Option<SnapshotId>,
        rng: Rng,
        now: Instant,
    ) -> Result<Self, OpenError> {
        Self::open_with(config, Membership::default(), rules, saved, log, snapshot, rng, now)
    }

    /// Like [`Quorum::open_under`]. The rules that [`Rules`] lacks come from `membership.rules`.
    ///
    /// # Errors
    /// As for [`Quorum::open`].
    #[expect(clippy::too_many_arguments, reason = "those of `open`, and one more")]
    pub fn open_with(
        config: Config,
        mut membership: Membership,
        rules: Rules,
        saved: ElectionState,
        log: LogView,
        snapshot: Option<SnapshotId>,
        rng: Rng,
        now: Instant,
    ) -> Result<Self, OpenError> {
        let rules = rules.with_rest(core::mem::take(&mut membership.rules));
        Self::open_under(config, membership, rules, saved, log, snapshot, rng, now)
    }
}

#[cfg(all(test, feature = "flaws"))]
mod tests {
    use super::*;

    #[test]
    fn released_flaws_change_the_same_rules_as_the_current_ones() {
        fn changed<R: Default>(flaw: &Flaw<R>) -> R {
            let mut rules = R::default();
            (flaw.change)(&mut rules);
            rules
        }
        let first = FLAWS.iter().map(|flaw| (flaw.id, flaw.name, changed(flaw).into()));
        let second = reconfig::FLAWS
            .iter()
            .map(|flaw| (flaw.id, flaw.name, Rules::default().with_rest(changed(flaw))));
        assert_eq!((first.len(), second.len()), (32, 29));
        for (id, name, rules) in first.chain(second) {
            let current = &QUORUM_FLAWS[position(id)];
            assert_eq!((name, rules), (current.name, changed(current)), "{id}");
        }
    }
}
