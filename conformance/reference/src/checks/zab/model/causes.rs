//! Why the model expects an effect. The cause determines which clause a server violates if it does not emit
//! the effect as expected.

use highwater_conformance_suite::checks::{Observation, Outcome, Violation};
use highwater_conformance_suite::{checks, ensure};
use highwater_core::Zxid;
use highwater_core::zab::Effect;

/// An effect that the model expects, and what the server did.
pub(super) struct Emission {
    pub(super) expected: Effect,
    /// Exactly how far transactions must have been delivered when it is emitted.
    pub(super) expected_delivered: Option<Zxid>,
    /// The effect that came in its place, if any did, and how far transactions were delivered then.
    pub(super) emitted: Option<Effect>,
    pub(super) delivered: Zxid,
}

/// An [`Emission`] with one [`Cause`].
struct Caused<'a, const CAUSE: usize>(&'a Emission);

fn is_emitted<const CAUSE: usize>(Caused(emission): &Caused<'_, CAUSE>) -> Outcome {
    let Emission { expected, expected_delivered, emitted, delivered } = emission;
    ensure!(
        *emitted == Some(*expected),
        "{expected:?}",
        "{}",
        emitted.map_or_else(|| "no further effect".to_owned(), |effect| format!("{effect:?}"))
    );
    if let Some(due) = expected_delivered {
        ensure!(due == delivered, "it at {due}", "{expected:?} with {delivered} delivered");
    }
    Ok(())
}

/// Defines [`Cause`], and a row of checks for each variant.
macro_rules! causes {
    ($($clause:literal => $cause:ident,)+) => {
        #[derive(Clone, Copy)]
        pub(super) enum Cause {
            $($cause,)+
        }

        impl Cause {
            pub(super) fn check(self, emission: &Emission) -> Result<(), Violation> {
                match self {
                    $(Self::$cause => Caused::<{ Self::$cause as usize }>(emission).check(),)+
                }
            }
        }

        checks! {
            $(Caused<'_, { Cause::$cause as usize }>: [$clause => is_emitted];)+
        }
    };
}

causes! {
    "zab/vote/3" => NewRound,
    "zab/vote/4" => LaterRound,
    "zab/vote/5" => EarlierRound,
    "zab/vote/6" => GreaterVote,
    "zab/vote/7" => ElectionEnded,
    "zab/vote/8" => LookingPeer,
    "zab/discovery/1" => Connected,
    "zab/discovery/2" => LearnerInfo,
    "zab/discovery/3" => QuorumConnected,
    "zab/discovery/4" => LeaderInfo,
    "zab/discovery/5" => EpochAcknowledged,
    "zab/sync/1" => Synchronisation,
    "zab/sync/2" => Truncation,
    "zab/sync/4" => ProposalToSend,
    "zab/sync/5" => EarlierCommit,
    "zab/sync/7" => HistoryFlushed,
    "zab/sync/8" => NewLeader,
    "zab/sync/13" => Established,
    "zab/sync/14" => UpToDate,
    "zab/broadcast/3" => ProposalReceived,
    "zab/broadcast/4" => Commit,
    "zab/broadcast/6" => Ping,
    "zab/broadcast/8" => LinkEnded,
    "zab/log/2" => RoleEnded,
    "zab/log/4" => NoEpochFiles,
    "coordination/session/12" => Sync,
}
