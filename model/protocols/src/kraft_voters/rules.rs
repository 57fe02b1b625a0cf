//! The rules of `kraft-voters`, with their clauses.

use crate::family::Rule;
use crate::family::tables::rule;
use crate::reconfig::Rules;

pub(super) const RULES: &[Rule<Rules>] = &[
    rule("own-epoch-commit", "kraft/voters/3")
        .summary("a leader changes the voters only after it has committed a record of its own epoch")
        .off(|rules| rules.own_epoch_commit = false),
    rule("one-change-at-a-time", "kraft/voters/1")
        .summary("a leader appends a voter set only after the previous one is committed")
        .off(|rules| rules.one_change_at_a_time = false),
    rule("one-voter-per-change", "kraft/voters/1")
        .summary("a change adds or removes one voter")
        .off(|rules| rules.one_voter_per_change = false),
    rule("elect-by-latest-set", "kraft/voters/2")
        .summary("a candidate counts votes in its latest voter set, committed or not")
        .off(|rules| rules.elect_by_latest_set = false),
    rule("truncation-reverts-voters", "kraft/voters/2")
        .summary("truncating a VotersRecord restores the set before it")
        .off(|rules| rules.truncation_reverts_voters = false),
    rule("restart-reads-voters", "kraft/voters/2")
        .summary("a restarted node reads the VotersRecords in its log")
        .off(|rules| rules.restart_reads_voters = false),
    rule("catch-up", "kraft/voters/5")
        .summary("a leader adds only an observer that has caught up")
        .off(|rules| rules.catch_up = false),
    rule("observers-not-counted", "kraft/observers/1")
        .summary("an observer's fetch does not count towards the high watermark")
        .off(|rules| rules.observers_not_counted = false),
    rule("removed-leader-not-counted", "kraft/voters/4")
        .summary("a leader that has removed itself does not count its own log")
        .off(|rules| rules.removed_leader_not_counted = false),
    rule("removed-candidate-not-counted", "kraft/voters/4")
        .summary("a candidate outside its own voter set does not count its own vote")
        .off(|rules| rules.removed_candidate_not_counted = false),
    rule("removed-leader-resigns", "kraft/voters/4")
        .summary("a leader resigns once its removal is committed")
        .off(|rules| rules.removed_leader_resigns = false),
    rule("leaving-voter-campaigns", "kraft/voters/4")
        .summary("a voter may campaign until it knows that its removal is committed")
        .off(|rules| rules.leaving_voter_campaigns = false),
    rule("votes-for-outsiders", "kraft/voters/6")
        .summary("a node votes for candidates outside its voter set")
        .off(|rules| rules.votes_for_outsiders = false),
    rule("observers-vote", "kraft/voters/6")
        .summary("a node votes even while it is outside its own voter set")
        .off(|rules| rules.observers_vote = false),
    rule("directory-in-votes", "kraft/voters/8")
        .summary("a vote counts only from the directory id in the voter set")
        .off(|rules| rules.directory_in_votes = false),
    rule("directory-in-fetches", "kraft/voters/8")
        .summary("a fetch counts only from the directory id in the voter set")
        .off(|rules| rules.directory_in_fetches = false),
    rule("snapshot-committed", "kraft/snapshot/2")
        .summary("a snapshot ends at or below the high watermark")
        .off(|rules| rules.snapshot_committed = false),
    rule("snapshot-epoch", "kraft/snapshot/4")
        .summary("a log with no record after its snapshot ends in the snapshot's epoch")
        .off(|rules| rules.snapshot_epoch = false),
    rule("snapshot-has-voters", "kraft/voters/7")
        .summary("a snapshot holds a voter set")
        .off(|rules| rules.snapshot_has_voters = false),
    rule("snapshot-voters-at-end", "kraft/voters/7")
        .summary("a snapshot holds the last voter set below its end")
        .off(|rules| rules.snapshot_voters_at_end = false),
    rule("install-replaces-voters", "kraft/snapshot/5")
        .summary("a follower that installs a snapshot takes its voter set")
        .off(|rules| rules.install_replaces_voters = false),
    rule("install-discards-log", "kraft/snapshot/5")
        .summary("a follower that installs a snapshot discards its whole log")
        .off(|rules| rules.install_discards_log = false),
    rule("log-start-validated", "kraft/snapshot/1")
        .summary("a fetch at the log start must match the snapshot's epoch")
        .off(|rules| rules.log_start_validated = false),
    rule("pre-vote", "kraft/prevote/1")
        .summary("a node raises its epoch only after winning a pre-vote")
        .off(|rules| rules.pre_vote = false),
    rule("follower-rejects-pre-vote", "kraft/prevote/2")
        .summary("a follower that hears from its leader rejects pre-votes")
        .off(|rules| rules.follower_rejects_pre_vote = false),
    rule("leader-rejects-pre-vote", "kraft/prevote/2")
        .summary("a leader rejects pre-votes")
        .off(|rules| rules.leader_rejects_pre_vote = false),
    rule("pre-vote-log-check", "kraft/prevote/3")
        .summary("a pre-vote compares logs, as a vote does")
        .off(|rules| rules.pre_vote_log_check = false),
    rule("pre-vote-is-no-vote", "kraft/prevote/4")
        .summary("pre-votes do not count as votes")
        .off(|rules| rules.pre_vote_is_no_vote = false),
    rule("pre-vote-keeps-vote", "kraft/prevote/4")
        .summary("a node keeps its vote when it starts a pre-vote")
        .off(|rules| rules.pre_vote_keeps_vote = false),
];
