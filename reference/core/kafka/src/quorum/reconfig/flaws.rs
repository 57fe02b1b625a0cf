//! Known bugs, each with one rule switched off.

use super::Rules;
use crate::Flaw;

/// The flaws, sorted by id and named as in `specs/flaws`.
pub const FLAWS: &[Flaw<Rules>] = &[
    Flaw { id: "F01", name: "change-before-own-commit", change: |rules| rules.own_epoch_commit = false },
    Flaw { id: "F02", name: "overlapping-changes", change: |rules| rules.one_change_at_a_time = false },
    Flaw { id: "F03", name: "two-voters-in-one-change", change: |rules| rules.one_voter_per_change = false },
    Flaw { id: "F04", name: "elected-by-old-set", change: |rules| rules.elect_by_latest_set = false },
    Flaw {
        id: "F05",
        name: "voters-survive-truncation",
        change: |rules| rules.truncation_reverts_voters = false,
    },
    Flaw {
        id: "F06",
        name: "voters-forgotten-at-restart",
        change: |rules| rules.restart_reads_voters = false,
    },
    Flaw { id: "F07", name: "added-before-caught-up", change: |rules| rules.catch_up = false },
    Flaw { id: "F08", name: "observer-counted", change: |rules| rules.observers_not_counted = false },
    Flaw {
        id: "F09",
        name: "removed-leader-counts-itself",
        change: |rules| rules.removed_leader_not_counted = false,
    },
    Flaw {
        id: "F10",
        name: "removed-candidate-counts-itself",
        change: |rules| rules.removed_candidate_not_counted = false,
    },
    Flaw { id: "F11", name: "removed-leader-stays", change: |rules| rules.removed_leader_resigns = false },
    Flaw {
        id: "F12",
        name: "leaving-voter-never-campaigns",
        change: |rules| rules.leaving_voter_campaigns = false,
    },
    Flaw { id: "F13", name: "outsider-gets-no-vote", change: |rules| rules.votes_for_outsiders = false },
    Flaw { id: "F14", name: "observer-never-votes", change: |rules| rules.observers_vote = false },
    Flaw { id: "F15", name: "vote-by-node-id", change: |rules| rules.directory_in_votes = false },
    Flaw { id: "F16", name: "fetch-by-node-id", change: |rules| rules.directory_in_fetches = false },
    Flaw { id: "F17", name: "snapshot-of-uncommitted", change: |rules| rules.snapshot_committed = false },
    Flaw { id: "F18", name: "snapshot-drops-epoch", change: |rules| rules.snapshot_epoch = false },
    Flaw { id: "F19", name: "snapshot-drops-voters", change: |rules| rules.snapshot_has_voters = false },
    Flaw {
        id: "F20",
        name: "snapshot-with-pending-voters",
        change: |rules| rules.snapshot_voters_at_end = false,
    },
    Flaw { id: "F21", name: "install-keeps-voters", change: |rules| rules.install_replaces_voters = false },
    Flaw {
        id: "F22",
        name: "install-keeps-diverged-log",
        change: |rules| rules.install_discards_log = false,
    },
    Flaw { id: "F23", name: "log-start-not-validated", change: |rules| rules.log_start_validated = false },
    Flaw { id: "F24", name: "no-pre-vote", change: |rules| rules.pre_vote = false },
    Flaw {
        id: "F25",
        name: "pre-vote-despite-leader",
        change: |rules| rules.follower_rejects_pre_vote = false,
    },
    Flaw { id: "F26", name: "leader-grants-pre-vote", change: |rules| rules.leader_rejects_pre_vote = false },
    Flaw { id: "F27", name: "pre-vote-without-log-check", change: |rules| rules.pre_vote_log_check = false },
    Flaw { id: "F28", name: "pre-vote-counted-as-vote", change: |rules| rules.pre_vote_is_no_vote = false },
    Flaw { id: "F29", name: "pre-vote-clears-vote", change: |rules| rules.pre_vote_keeps_vote = false },
];
