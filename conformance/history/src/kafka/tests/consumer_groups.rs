//! Histories of groups with the consumer protocol.

use super::{expanded, history};

pub(super) const NAMES: &[(&str, &str)] = &[
    ("OWNS", "1 n1 ok BEAT epoch=0 new_epoch=1 assignment=['t-0']"),
    ("MOVES", "ok BEAT member=b epoch=0 new_epoch=2 assignment=['t-0']"),
    ("KEEPS", "ok BEAT epoch=1 owned=['t-0'] new_epoch=1"),
    ("COMMITS", "ok offset-commit member=a generation=1 offset=5"),
    ("REFUSED", "failed:UNKNOWN_MEMBER_ID join-group member=b"),
    ("BEAT", "consumer-group-heartbeat member=a timeout=1000"),
];

#[rustfmt::skip]
pub(super) const ANOMALIES: &[(&str, &str)] = &[
    ("members_that_left_cannot_commit", "OWNS; 2 n1 ok sync-group member=b generation=2; 3 n1 ok leave-group member=b; 4 n1 ok offset-commit member=b generation=2 offset=5"),
    ("partition_is_revoked_before_it_moves", "OWNS; 2 n1 MOVES; 3 n1 KEEPS"),
    ("partition_is_revoked_before_it_moves", "1 n1 ok sync-group member=a generation=1 assignment=['t-0']; 2 n2 MOVES; 3 n2 COMMITS"),
    ("former_owners_cannot_commit", "OWNS; 2 n1 ok BEAT epoch=1 new_epoch=2; 3 n1 MOVES; 4 n1 COMMITS"),
    ("only_current_members_can_commit", "OWNS; 2 n1 ok BEAT epoch=-1; 3 n1 COMMITS"),
    ("only_current_members_can_commit", "OWNS; 2 n1 COMMITS member=stranger"),
    ("only_current_members_can_commit", "OWNS; 2 n1 COMMITS generation=9"),
    ("only_current_members_can_commit", "OWNS instance=i; 2 n1 ok BEAT epoch=-2; 3 n1 MOVES instance=i; 4 n1 COMMITS"),
    ("heartbeat_needs_the_member_epoch", "OWNS; 2 n1 ok BEAT epoch=9 new_epoch=1"),
    ("heartbeat_needs_the_member_epoch", "OWNS; 2 n1 kill; 3 n1 start; 4 n1 failed:UNKNOWN_MEMBER_ID BEAT epoch=1"),
    ("heartbeat_needs_the_member_epoch", "OWNS; 2 n1 ok BEAT epoch=1 new_epoch=2 assignment=[]; 3 n1 failed:FENCED_MEMBER_EPOCH BEAT epoch=1"),
    ("older_epochs_are_fenced", "1 n1 ok BEAT epoch=2 new_epoch=3; 2 n1 ok BEAT epoch=1 new_epoch=3"),
    ("latest_commit_is_returned", "1 n1 ok offset-commit offset=5; 3 n1 REFUSED; 4 n1 ok offset-fetch"),
    ("latest_commit_is_returned", "OWNS; 2 n1 COMMITS; 3 n1 REFUSED; 4 n1 kill; 5 n1 start; 6 n1 ok offset-fetch"),
    ("latest_commit_is_returned", "OWNS; 2 n1 COMMITS; 3 n2 REFUSED; 4 n1 ok offset-fetch"),
    ("latest_commit_is_returned", "OWNS; 2 n1 COMMITS; 3 n1 REFUSED; 4 n1 KEEPS; 5 n1 ok offset-fetch"),
    ("latest_commit_is_returned", "OWNS; 2 n1 COMMITS; 3 n1 COMMITS offset=6; 4 n1 REFUSED; 5 n1 ok offset-fetch offset=5"),
    ("no_partition_is_forgotten", "OWNS; 2-8 n1 ok await-assignments partitions=['t-0','t-1'] assignments={'a':['t-0']}"),
];

#[rustfmt::skip]
const PERMITTED: &[(&str, &str)] = &[
    ("a deposed coordinator", "OWNS; 2 n2 MOVES; 3 n1 KEEPS"),
    ("a session expires", "OWNS; 2000000 n1 MOVES; 3000000 n1 failed:UNKNOWN_MEMBER_ID BEAT epoch=1 owned=['t-0']"),
    ("a late heartbeat revokes", "0 n1 unknown BEAT epoch=0; OWNS; 2 n1 MOVES; 3 n1 KEEPS"),
    ("a member has more to revoke", "OWNS; 2 n1 ok BEAT epoch=1 new_epoch=1; 3 n1 MOVES; 4 n1 COMMITS"),
    ("an older epoch for a partition that stayed", "OWNS; 2 n1 KEEPS new_epoch=2 assignment=['t-0']; 3 n1 COMMITS"),
    ("an empty group began again", "0 n1 MOVES; 1 n1 ok sync-group member=a generation=1; 2 n1 ok sync-group member=a generation=2; 3 n1 COMMITS"),
    ("a member returns", "OWNS; 2 n1 ok BEAT epoch=-1; 3 n1 ok BEAT epoch=0 new_epoch=3; 4 n1 COMMITS generation=3"),
    ("classic members are in different epochs", "OWNS; 2 n1 ok sync-group member=b generation=2; 3 n1 COMMITS"),
    ("one response is lost", "1 n1 ok BEAT epoch=2 new_epoch=3; 2 n1 ok BEAT epoch=2 new_epoch=3"),
    ("two responses are lost", "OWNS; 2 n1 unknown BEAT epoch=1; 3 n1 unknown BEAT epoch=1; 4 n1 failed:FENCED_MEMBER_EPOCH BEAT epoch=1"),
];

#[test]
fn what_kafka_permits_is_no_anomaly() {
    for (why, text) in PERMITTED {
        assert_eq!(history(&expanded(text)).check().anomalies, [], "{why}");
    }
}
