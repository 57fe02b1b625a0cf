//! Known bugs in candidates, each expressed as a change to the rules.

use highwater_core::Flaw;

use crate::Rules;

/// The flaws, in the order of their ids, named as in `specs/flaws`.
pub const FLAWS: &[Flaw<Rules>] = &[
    Flaw { id: "D07", name: "blind-create-retry", change: |rules| rules.offer_sought = false },
    Flaw { id: "D08", name: "predecessor-gone-so-i-lead", change: |rules| rules.children_reread = false },
    Flaw { id: "D10", name: "watch-after-read", change: |rules| rules.seen_by_watch = false },
    Flaw { id: "E70", name: "leads-in-doubt", change: |rules| rules.doubt_ends = false },
    Flaw { id: "E71", name: "gives-up-in-doubt", change: |rules| rules.offer_kept = false },
    Flaw { id: "E72", name: "everybody-leads", change: |rules| rules.lead_order = false },
];
