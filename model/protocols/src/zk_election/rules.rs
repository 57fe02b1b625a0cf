//! The recipe's rules, each with its known faulty variants, and the model's bounds.

use crate::family::tables::{bound, rule};
use crate::family::{Bound, Rule, Scale};

use super::{CANDIDATES_MAX, OFFERS_MAX};

/// The recipe's rules. `Default` is the correct recipe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// What the resource checks.
    pub fence: Fence,
    /// How a candidate recognises its own offer.
    pub ownership: NodeOwnership,
    /// What a candidate does when the response to its create was lost.
    pub create_retry: CreateRetry,
    /// What a candidate concludes from a watch event.
    pub on_event: OnEvent,
    /// What a candidate watches.
    pub watch: Watch,
    /// Whether reading a node and watching it are one request.
    pub watch_read: WatchRead,
    /// How a candidate finds the offer below its own.
    pub predecessor: Predecessor,
    /// How the service numbers offers.
    pub sequence: Sequence,
    /// What the service does with an expired session's znodes.
    pub expiry: Expiry,
    /// What happens to watches when a client reconnects within its session.
    pub rearm: Rearm,
    /// What a candidate does when it learns that its session expired.
    pub on_expiry: OnExpiry,
    /// The order in which a leader stops leading and deletes its offer.
    pub resignation: Resignation,
}

/// What the resource checks before it accepts a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Fence {
    /// The writer's creation id is at least the largest seen.
    #[default]
    CreationId,
    /// Nothing (flaw D01).
    Absent,
}

/// How a candidate recognises its own offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NodeOwnership {
    /// Its current session owns it (`ephemeralOwner`).
    #[default]
    Session,
    /// It has the candidate's name, whichever session owns it (flaw D02).
    Name,
}

/// What a candidate does when the response to its create was lost with the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CreateRetry {
    /// Looks for an offer of its own first.
    #[default]
    FindOwn,
    /// Creates another (flaw D07).
    Blind,
}

/// What a candidate concludes from a watch event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnEvent {
    /// Nothing: it reads the children again.
    #[default]
    ListAgain,
    /// That it leads (flaw D08).
    Lead,
}

/// What a candidate watches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Watch {
    /// The offer just below its own.
    #[default]
    Predecessor,
    /// The parent of all offers (flaw D09).
    Parent,
}

/// Whether the check that a node exists and the watch on it are one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WatchRead {
    /// One request.
    #[default]
    Atomic,
    /// The check comes first, then a watch whose response is ignored (flaw D10).
    ReadThenWatch,
}

/// How a candidate finds the offer below its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Predecessor {
    /// The largest number smaller than its own.
    #[default]
    ByOrder,
    /// Its own number minus one. If there is no such offer, it leads (flaw E30).
    ByArithmetic,
}

/// How the service numbers offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sequence {
    /// By a counter that only grows.
    #[default]
    Counter,
    /// One more than the largest that exists (flaw E31).
    LargestPlusOne,
}

/// What the service does with an expired session's ephemeral znodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Expiry {
    /// Deletes them in the same step.
    #[default]
    DeletesNodes,
    /// Leaves them (flaw E32).
    LeavesNodes,
}

/// What happens to a watch when its client reconnects within its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Rearm {
    /// It is registered again, and fires at once if what it watched is gone.
    #[default]
    SetWatches,
    /// It stays lost (flaw D17).
    Forgotten,
}

/// What a candidate does when it learns that its session expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnExpiry {
    /// It stops leading and starts over.
    #[default]
    StartOver,
    /// A leader keeps leading under its new session (flaw E34).
    KeepsLeading,
}

/// The order in which a resigning leader stops leading and deletes its offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Resignation {
    /// It stops first.
    #[default]
    StopsThenDeletes,
    /// It deletes first (flaw E35).
    DeletesThenStops,
}

/// Every rule, for `--without` and for the matrix.
pub(super) const RULES: &[Rule<Rules>] = &[
    rule("fence", "zk-election/resource/1")
        .summary("the resource rejects a write whose creation id is below the largest that it has seen")
        .off(|rules| rules.fence = Fence::Absent),
    rule("session-ownership", "zk-election/offer/2")
        .summary("a candidate treats an offer as its own only if its current session owns it")
        .off(|rules| rules.ownership = NodeOwnership::Name),
    rule("find-own-offer", "zk-election/offer/3")
        .summary("a candidate that gets no response to its create looks for its offer before it creates another")
        .off(|rules| rules.create_retry = CreateRetry::Blind),
    rule("list-again", "zk-election/watch/3")
        .summary("a candidate woken by its watch reads the children again before it decides anything")
        .off(|rules| rules.on_event = OnEvent::Lead),
    rule("predecessor-watch", "zk-election/watch/1")
        .summary("a candidate watches the offer just below its own and nothing else")
        .off(|rules| rules.watch = Watch::Parent),
    rule("atomic-watch", "zk-election/watch/2")
        .summary("checking that a node exists and watching it are one request")
        .off(|rules| rules.watch_read = WatchRead::ReadThenWatch),
    rule("predecessor-by-order", "zk-election/lead/2")
        .summary("the predecessor is the largest smaller number, since gaps are legal")
        .off(|rules| rules.predecessor = Predecessor::ByArithmetic),
    rule("sequence-counter", "zk-election/offer/1")
        .summary("the service never assigns a sequence number twice")
        .off(|rules| rules.sequence = Sequence::LargestPlusOne),
    rule("expiry-deletes", "zk-election/session/1")
        .summary("the service deletes a session's ephemeral nodes in the same step that ends the session")
        .off(|rules| rules.expiry = Expiry::LeavesNodes),
    rule("set-watches", "zk-election/watch/4")
        .summary("a client that reconnects within its session registers its watches again and receives the events that it missed")
        .off(|rules| rules.rearm = Rearm::Forgotten),
    rule("expiry-deposes", "zk-election/session/3")
        .summary("a candidate that learns that its session has expired stops leading and starts over")
        .off(|rules| rules.on_expiry = OnExpiry::KeepsLeading),
    rule("stop-before-delete", "zk-election/lead/3")
        .summary("a leader that resigns stops leading before it deletes its offer")
        .off(|rules| rules.resignation = Resignation::DeletesThenStops),
];

/// The parameters that make the state space finite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Candidates.
    pub candidates: u8,
    /// Total offers created by all candidates.
    pub offers: u8,
    /// Session storms.
    pub storms: u8,
    /// 1 adds the step after which faults stop. Liveness is checked from there.
    pub stabilise: u8,
}

impl Bounds {
    /// Whether faults may stop.
    pub fn stabilises(&self) -> bool {
        self.stabilise != 0
    }
}

/// The table of bounds.
pub(super) const BOUNDS: &[Bound<Bounds>] = &[
    bound!(candidates, 1, CANDIDATES_MAX as u8, "candidates for leadership"),
    bound!(offers, 1, OFFERS_MAX as u8, "total offers created by all candidates"),
    bound!(storms, 0, 3, "session storms: the service returns from an outage and every session has expired"),
    bound!(stabilise, 0, 1, "1: faults may stop for good, and liveness is checked from then on"),
];

/// The bounds of each scale.
pub(super) fn bounds_at(scale: Scale) -> Bounds {
    let bounds = |candidates, offers, storms, stabilise| Bounds { candidates, offers, storms, stabilise };
    match scale {
        Scale::Test => bounds(2, 3, 1, 0),
        Scale::Default => bounds(3, 5, 1, 0),
        Scale::Deep => bounds(3, 6, 1, 0),
        Scale::Liveness => bounds(2, 4, 1, 1),
        Scale::Flaw => bounds(2, 2, 0, 0),
    }
}
