//! The rules of replication, named as in the model `isr`.

use crate::rules;

rules! {
    /// The rules a replica follows. Each is a clause of `specs/isr.md`, and each has a flaw that breaks it.
    pub struct Rules {
        /// Which replicas' log ends bound the high watermark (`isr/commit/1`).
        high_watermark_over: HighWatermarkOver = HighWatermarkOver::MaximalIsr,
        /// Whether the high watermark stops while the ISR is below `min.insync.replicas` (`isr/commit/2`).
        high_watermark_gate: HighWatermarkGate = HighWatermarkGate::MinIsr,
        /// What a new leader knows of its followers (`isr/commit/3`).
        follower_state: FollowerState = FollowerState::Reset,
        /// How far a consumer may read on a leader (`isr/read/1`).
        read_limit: ReadLimit = ReadLimit::HighWatermark,
        /// What moves a follower's high watermark (`isr/read/2`).
        follower_high_watermark: FollowerHighWatermark = FollowerHighWatermark::Confirmed,
        /// Whether a leader rejects fetches from another epoch (`isr/fetch/1`).
        fetch_fence: Fence = Fence::Checked,
        /// Whether a follower ignores responses from another epoch or for another position (`isr/fetch/2`).
        response_fence: Fence = Fence::Checked,
        /// Whether a leader rejects fetches from an older incarnation of a broker (`isr/fetch/3`).
        incarnation_fence: Fence = Fence::Checked,
        /// Whether a diverging fetch counts as the follower's progress (`isr/fetch/4`).
        diverging_fetch: DivergingFetch = DivergingFetch::Ignored,
        /// How a follower finds where to truncate (`isr/truncate/1`).
        truncation: Truncation = Truncation::ByEpoch,
        /// What a leader reports about a diverged log (`isr/truncate/2`).
        divergence: Divergence = Divergence::EpochAndEnd,
        /// When a follower's log is compared with the leader's (`isr/truncate/3`).
        comparison: Comparison = Comparison::EveryEpoch,
        /// When a follower may join the ISR (`isr/isr/1`).
        expansion: Expansion = Expansion::HighWatermarkAndEpochStart,
        /// Which broker epoch a leader sends for each member of a proposed ISR (`isr/isr/3`).
        member_epoch: MemberEpoch = MemberEpoch::Fetched,
        /// Whether a leader proposes only members that its metadata shows as eligible (`isr/isr/4`, the
        /// leader's side).
        fenced_member: Fence = Fence::Checked,
        /// How a leader handles a proposal rejected for stale state (`isr/isr/9`; not in the model).
        refusal: Refusal = Refusal::AwaitsMetadata,
        /// Whether an uncleanly elected leader stays alone in the ISR until it has recovered (`isr/elect/3`).
        recovery: Recovery = Recovery::Alone,
    }
}

/// The set whose log ends bound the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum HighWatermarkOver {
    /// The union of the committed and proposed ISRs.
    MaximalIsr,
    /// The committed ISR alone.
    CommittedIsr,
}

/// Whether a small ISR stops the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum HighWatermarkGate {
    /// It moves only while the committed ISR has `min.insync.replicas` members (KIP-966).
    MinIsr,
    /// It moves with any ISR.
    Open,
}

/// The follower state of a new leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FollowerState {
    /// Unknown until the follower fetches in this epoch.
    Reset,
    /// What this replica knew when it last led.
    Kept,
}

/// How far consumers read on a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReadLimit {
    /// Below the high watermark.
    HighWatermark,
    /// Up to the log end.
    LogEnd,
}

/// A follower's own high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FollowerHighWatermark {
    /// Moves only with a response that confirms the follower's log.
    Confirmed,
    /// Moves with every response, up to the log end.
    AnyResponse,
}

/// Whether a condition is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Fence {
    /// The check is made.
    Checked,
    /// The check is skipped.
    Open,
}

/// Whether a diverging fetch counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DivergingFetch {
    /// It says nothing about what the follower holds.
    Ignored,
    /// Its offset counts as replicated.
    Counted,
}

/// How a follower truncates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Truncation {
    /// By leader epoch, as the leader directs (KIP-101, KIP-595).
    ByEpoch,
    /// To its own high watermark, on becoming a follower.
    ToHighWatermark,
}

/// What a leader returns for a diverging fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Divergence {
    /// The largest epoch at or below the requested one, and its end offset (KIP-279).
    EpochAndEnd,
    /// Only the offset where the first larger epoch starts (KIP-101).
    EndOnly,
}

/// When logs are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Comparison {
    /// In every leader epoch.
    EveryEpoch,
    /// Only when the leader is a different broker.
    NewLeaderOnly,
}

/// When the ISR grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Expansion {
    /// When the follower has reached both the high watermark and the start of the leader's epoch.
    HighWatermarkAndEpochStart,
    /// When the follower has reached the high watermark.
    HighWatermark,
}

/// The broker epoch that a leader sends for a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MemberEpoch {
    /// The one that the member last fetched with.
    Fetched,
    /// None, so the controller cannot check it.
    Unstated,
}

/// How a leader handles a proposal that the controller rejects because there is newer metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// It waits for that metadata, which shows whether the proposal was accepted.
    AwaitsMetadata,
    /// It retries the same request, as if there had been no response (flaw E43).
    Repeated,
}

/// What an uncleanly elected leader may do before it has recovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Recovery {
    /// Only report that it has recovered. The leader stays alone in the ISR.
    Alone,
    /// Expand the ISR.
    Open,
}
