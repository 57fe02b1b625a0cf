//! The rules of the protocol and the bounds of a search.

use crate::family::tables::{bound, rule};
use crate::family::{Bound, Granularity, Rule, Scale};

use super::state::{EPOCHS_MAX, MESSAGES_MAX, NODES_MAX, RECORDS_MAX};

/// The rules of replication. `Default` is the correct protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// Which acknowledgement the producer waits for.
    pub acks: Acks,
    /// How many in-sync replicas an acknowledgement needs.
    pub min_isr: MinIsr,
    /// Which replicas' log ends bound the high watermark.
    pub high_watermark_over: HighWatermarkOver,
    /// Whether the high watermark waits while the ISR is below min.insync.replicas.
    pub high_watermark_gate: HighWatermarkGate,
    /// How far a consumer may read on a leader.
    pub read_limit: ReadLimit,
    /// Whether a leader rejects fetches from another epoch.
    pub fetch_fence: Fence,
    /// Whether a follower ignores responses meant for another epoch or role.
    pub response_fence: Fence,
    /// Whether a leader rejects a fetch from an older incarnation of a broker than it has seen.
    pub incarnation_fence: Fence,
    /// How a follower finds its truncation point.
    pub truncation: Truncation,
    /// What a leader reports about a diverged log.
    pub divergence: Divergence,
    /// When a follower's log is compared with the leader's.
    pub comparison: Comparison,
    /// Whether a diverging fetch counts as replication progress.
    pub diverging_fetch: DivergingFetch,
    /// What bounds a follower's high watermark.
    pub follower_high_watermark: FollowerHighWatermark,
    /// What a new leader knows of its followers.
    pub follower_state: FollowerState,
    /// When a follower may join the ISR.
    pub expansion: Expansion,
    /// Whether AlterPartition is conditional on the partition epoch.
    pub partition_epoch: Fence,
    /// Whether AlterPartition is conditional on the broker epoch of each member.
    pub broker_epoch: Fence,
    /// Whether the controller rejects fenced brokers as ISR members.
    pub fenced_member: Fence,
    /// What happens to the partition epoch when a member is rejected.
    pub refusal: Refusal,
    /// Which replicas the controller may elect.
    pub election: Election,
    /// What happens to the last member of the ISR when its broker is fenced.
    pub last_member: LastMember,
    /// How registering after an unclean shutdown affects eligibility.
    pub unclean_registration: UncleanRegistration,
    /// When the controller clears the eligible leader replicas.
    pub elr: ElrLife,
    /// When a broker may register again.
    pub registration: Registration,
}

impl Rules {
    /// Whether no replica acts across leader epochs, or merely because a new one begins.
    pub(super) fn epochs_are_fenced(&self) -> bool {
        self.fetch_fence == Fence::Checked
            && self.response_fence == Fence::Checked
            && self.comparison == Comparison::EveryEpoch
            && self.truncation == Truncation::ByEpoch
    }
}

/// The producer's `acks` setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Acks {
    /// `acks=all`: once the record is below the leader's high watermark.
    #[default]
    All,
    /// `acks=1`: once the leader has appended it.
    Leader,
    /// `acks=0`: once it is sent.
    None,
}

/// min.insync.replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MinIsr {
    /// The value of the bound.
    #[default]
    Configured,
    /// 1, although disks still fail as if it had the value of the bound.
    One,
}

/// The set whose log ends bound the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum HighWatermarkOver {
    /// Committed and proposed ISR together.
    #[default]
    MaximalIsr,
    /// The committed ISR alone.
    CommittedIsr,
}

/// Whether a small ISR stops the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum HighWatermarkGate {
    /// It moves only while the committed ISR has min.insync.replicas members (KIP-966).
    #[default]
    MinIsr,
    /// It moves with any ISR. Only the acknowledgement checks min.insync.replicas.
    Open,
}

/// How far consumers read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReadLimit {
    /// Below the high watermark.
    #[default]
    HighWatermark,
    /// Up to the log end.
    LogEnd,
}

/// Whether a condition is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Fence {
    /// The check is made.
    #[default]
    Checked,
    /// The check is skipped.
    Open,
}

/// How a follower truncates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Truncation {
    /// By leader epoch, using the leader's response (KIP-101, KIP-595).
    #[default]
    ByEpoch,
    /// To its own high watermark, on becoming follower.
    ToHighWatermark,
}

/// How a leader responds to a diverging fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Divergence {
    /// The largest epoch up to the requested one, and its end offset (KIP-279).
    #[default]
    EpochAndEnd,
    /// Only the offset where the first larger epoch starts (KIP-101).
    EndOnly,
}

/// When logs are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Comparison {
    /// In every leader epoch.
    #[default]
    EveryEpoch,
    /// Only when the leader is a different broker than before.
    NewLeaderOnly,
}

/// Whether a diverging fetch counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DivergingFetch {
    /// It does not count as progress.
    #[default]
    Ignored,
    /// Its offset counts as replicated.
    Counted,
}

/// A follower's own high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FollowerHighWatermark {
    /// Moves only with a response that confirms the follower's log.
    #[default]
    Confirmed,
    /// Moves with every response, up to the log end.
    AnyResponse,
}

/// The follower state of a new leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FollowerState {
    /// Unknown until the follower fetches in this epoch.
    #[default]
    Reset,
    /// Kept from when this replica last led.
    Kept,
}

/// When the ISR grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Expansion {
    /// When the follower has reached both the high watermark and the start of the leader's epoch.
    #[default]
    HighWatermarkAndEpochStart,
    /// When the follower has reached the high watermark.
    HighWatermark,
}

/// The partition epoch after a member is rejected as ineligible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Refusal {
    /// It is bumped, so that no copy of the rejected request can be granted later.
    #[default]
    UsesUpEpoch,
    /// It is unchanged, as in Kafka.
    LeavesEpoch,
}

/// Which replicas the controller elects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Election {
    /// A member of the ISR, or of the ELR if the ISR is empty.
    #[default]
    Clean,
    /// Like `Clean`, but any available broker if none of those is available
    /// (`unclean.leader.election.enable`).
    Unclean,
    /// Any available broker, at any time.
    Anyone,
}

/// The last member of the ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LastMember {
    /// Leaves the ISR like any other and becomes an eligible leader replica (KIP-966).
    #[default]
    Leaves,
    /// Always stays in the ISR. There is no ELR.
    Stays,
}

/// What the controller does on a registration without a clean-shutdown marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum UncleanRegistration {
    /// The broker leaves the ELR.
    #[default]
    LeavesElr,
    /// The broker stays in the ELR.
    StaysInElr,
}

/// When the ELR is emptied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ElrLife {
    /// As soon as the ISR has min.insync.replicas members again.
    #[default]
    UntilMinIsr,
    /// Never. An eligible replica stays eligible.
    Forever,
}

/// When a broker registers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Registration {
    /// After its previous incarnation was fenced, under a new broker epoch.
    #[default]
    AfterFencing,
    /// It continues as if it had never stopped.
    None,
}

/// The bounds of a search. All but `min_isr`, `unfence` and `atomic_fetch` only limit how much happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Replicas.
    pub nodes: u8,
    /// Leader epochs, the first included.
    pub epochs: u8,
    /// Records that the client produces.
    pub records: u8,
    /// Fetches and responses in flight at a time.
    pub messages: u8,
    /// Changes of leader, ISR or ELR by the controller.
    pub changes: u8,
    /// Processes that stop, cleanly or not.
    pub crashes: u8,
    /// `min.insync.replicas`.
    pub min_isr: u8,
    /// 1: a running broker that is fenced is unfenced in a separate step. 0: its next heartbeat is part of
    /// the fencing step.
    pub unfence: u8,
    /// 1: a fetch and its response are one step (a coarser granularity).
    pub atomic_fetch: u8,
    /// 1: faults eventually stop, for liveness.
    pub stabilise: u8,
}

/// The table of bounds.
pub const BOUNDS: &[Bound<Bounds>] = &[
    bound!(nodes, 1, NODES_MAX as u8, "replicas of the partition"),
    bound!(epochs, 1, EPOCHS_MAX, "leader epochs, including the first"),
    bound!(records, 0, RECORDS_MAX as u8, "records that the client produces"),
    bound!(
        messages,
        1,
        MESSAGES_MAX as u8 - 1,
        "fetches and responses in flight at a time; AlterPartition requests do not count"
    ),
    bound!(changes, 0, 15, "changes of leader, ISR or ELR by the controller"),
    bound!(crashes, 0, 2, "broker stops, clean or unclean"),
    bound!(
        "min-isr",
        min_isr,
        1,
        NODES_MAX as u8,
        "min.insync.replicas; fewer than this many replicas crash uncleanly at a time"
    ),
    bound!(unfence, 0, 1, "1: a running broker that is fenced is unfenced in a separate step"),
    bound!("atomic-fetch", atomic_fetch, 0, 1, "1: a fetch and its response are one step"),
    bound!(stabilise, 0, 1, "1: faults eventually stop for good"),
];

/// The protocol's rules.
pub const RULES: &[Rule<Rules>] = &[
    rule("acks", "isr/produce/1")
        .summary("acks=all: a record is acknowledged once it is below the high watermark")
        .off(|rules| rules.acks = Acks::Leader),
    rule("min-isr", "isr/produce/2")
        .summary("an acknowledged record was on min.insync.replicas replicas")
        .off(|rules| rules.min_isr = MinIsr::One),
    rule("maximal-isr", "isr/commit/1")
        .summary("the high watermark waits for the committed and the proposed ISR")
        .off(|rules| rules.high_watermark_over = HighWatermarkOver::CommittedIsr),
    rule("high-watermark-gate", "isr/commit/2")
        .summary("the high watermark does not advance while the ISR is below min.insync.replicas")
        .off(|rules| rules.high_watermark_gate = HighWatermarkGate::Open),
    rule("follower-state", "isr/commit/3")
        .summary("a new leader knows nothing of its followers until they fetch in its epoch")
        .off(|rules| rules.follower_state = FollowerState::Kept),
    rule("read-limit", "isr/read/1")
        .summary("consumers read only below the high watermark")
        .off(|rules| rules.read_limit = ReadLimit::LogEnd),
    rule("follower-high-watermark", "isr/read/2")
        .summary("a follower's high watermark covers only what the leader confirmed")
        .off(|rules| rules.follower_high_watermark = FollowerHighWatermark::AnyResponse),
    rule("fetch-fence", "isr/fetch/1")
        .summary("a leader serves and counts only fetches of its own epoch")
        .off(|rules| rules.fetch_fence = Fence::Open),
    rule("response-fence", "isr/fetch/2")
        .summary("a follower accepts only responses from its own epoch, and only while it is a follower")
        .off(|rules| rules.response_fence = Fence::Open),
    rule("incarnation-fence", "isr/fetch/3")
        .summary("a leader drops a fetch from an older broker incarnation than the latest it has seen")
        .off(|rules| rules.incarnation_fence = Fence::Open),
    rule("diverging-fetch", "isr/fetch/4")
        .summary("a diverging fetch says nothing about what the follower holds")
        .off(|rules| rules.diverging_fetch = DivergingFetch::Counted),
    rule("truncation", "isr/truncate/1")
        .summary("a follower truncates by leader epoch, never to its own high watermark")
        .off(|rules| rules.truncation = Truncation::ToHighWatermark),
    rule("divergence", "isr/truncate/2")
        .summary("a diverging response carries the largest epoch up to the requested one, and its end offset")
        .off(|rules| rules.divergence = Divergence::EndOnly),
    rule("comparison", "isr/truncate/3")
        .summary("a follower's log is checked against the leader's in every leader epoch")
        .off(|rules| rules.comparison = Comparison::NewLeaderOnly),
    rule("expansion", "isr/isr/1")
        .summary("a follower joins the ISR only after reaching the high watermark and the start of the epoch")
        .off(|rules| rules.expansion = Expansion::HighWatermark),
    rule("partition-epoch", "isr/isr/2")
        .summary("AlterPartition is a compare-and-set on the partition epoch")
        .off(|rules| rules.partition_epoch = Fence::Open),
    rule("broker-epoch", "isr/isr/3")
        .summary("AlterPartition carries each member's broker epoch, and a stale one is rejected")
        .off(|rules| rules.broker_epoch = Fence::Open),
    rule("fenced-member", "isr/isr/4")
        .summary("no fenced broker enters the ISR")
        .off(|rules| rules.fenced_member = Fence::Open),
    rule("refusal", "isr/isr/7")
        .summary(
            "rejecting a member bumps the partition epoch, so that no copy of the request is granted later",
        )
        .off(|rules| rules.refusal = Refusal::LeavesEpoch),
    rule("election", "isr/elect/1")
        .summary("a leader is elected from the ISR, or from the ELR if the ISR is empty")
        .off(|rules| rules.election = Election::Anyone),
    rule("last-member", "isr/elr/1")
        .summary("even the last member leaves the ISR when it is fenced")
        .off(|rules| rules.last_member = LastMember::Stays),
    rule("unclean-registration", "isr/elr/2")
        .summary("a broker that registers after an unclean shutdown leaves the ELR")
        .off(|rules| rules.unclean_registration = UncleanRegistration::StaysInElr),
    rule("elr-life", "isr/elr/3")
        .summary("the ELR is emptied when the ISR has min.insync.replicas members")
        .off(|rules| rules.elr = ElrLife::Forever),
    rule("registration", "isr/broker/1")
        .summary("a broker is fenced before it returns, and returns with a new broker epoch")
        .off(|rules| rules.registration = Registration::None),
];

/// The bounds of each scale.
pub(super) fn bounds_at(scale: Scale) -> Bounds {
    let small = Bounds {
        nodes: 2,
        epochs: 2,
        records: 1,
        messages: 2,
        changes: 4,
        crashes: 0,
        min_isr: 2,
        unfence: 0,
        atomic_fetch: 0,
        stabilise: 0,
    };
    match scale {
        Scale::Flaw => small,
        Scale::Test => Bounds { records: 2, crashes: 1, unfence: 1, ..small },
        Scale::Default => Bounds { nodes: 3, epochs: 3, records: 2, changes: 3, crashes: 1, ..small },
        Scale::Deep => Bounds { nodes: 3, epochs: 3, records: 2, changes: 4, crashes: 1, ..small },
        Scale::Liveness => Bounds { epochs: 4, records: 2, changes: 9, crashes: 1, stabilise: 1, ..small },
    }
}

/// Rejects combinations of bounds that the table cannot rule out.
pub(super) fn admit(bounds: &Bounds) -> Result<(), String> {
    if bounds.min_isr > bounds.nodes {
        return Err(format!(
            "--min-isr {} is more than --nodes {}: nothing could ever be committed; the nearest choice is --min-isr {}",
            bounds.min_isr, bounds.nodes, bounds.nodes
        ));
    }
    let (epochs, changes) = reserve(bounds);
    if bounds.stabilise == 1 && (bounds.epochs <= epochs || bounds.changes <= changes) {
        return Err(format!(
            "--epochs {} --changes {} leave none to use before faults stop: with --stabilise 1, {epochs} \
             epochs and {changes} changes are reserved; the nearest choice is --epochs {} --changes {}",
            bounds.epochs,
            bounds.changes,
            bounds.epochs.max(epochs + 1),
            bounds.changes.max(changes + 1)
        ));
    }
    Ok(())
}

/// The leader epochs and changes reserved for after stabilisation. A broker that is down may be elected
/// before it is fenced, and each broker may have to be fenced, registered and admitted.
pub(super) fn reserve(bounds: &Bounds) -> (u8, u8) {
    if bounds.stabilise == 1 { (bounds.nodes, 3 * bounds.nodes) } else { (0, 0) }
}

/// The granularities other than the default.
pub(super) const GRANULARITIES: &[Granularity<Bounds>] = &[Granularity {
    name: "atomic-fetch",
    summary: "a fetch and its response are one step, so neither can be stale",
    apply: |bounds| bounds.atomic_fetch = 1,
    bounds: || Bounds { messages: 1, atomic_fetch: 1, ..bounds_at(Scale::Deep) },
}];
