use highwater_wire::Uuid;
use highwater_wire::messages::*;

use super::*;

const TOPIC: Uuid = Uuid(7);

fn vote_request(candidate: i32, epoch: i32, log: (i32, i64), pre_vote: bool) -> VoteRequest {
    let asked = vote::request::PartitionData {
        replica_epoch: epoch,
        replica_id: candidate,
        last_offset_epoch: log.0,
        last_offset: log.1,
        pre_vote,
        ..Default::default()
    };
    let topics = vec![vote::request::TopicData { partitions: vec![asked], ..Default::default() }];
    VoteRequest { topics, ..Default::default() }
}

impl Proxies {
    #[track_caller]
    fn violate(&self, clauses: &[&str]) {
        let violations = self.messages.violations();
        assert_eq!(violations.iter().map(|one| one.clause).collect::<Vec<_>>(), clauses, "{violations:#?}");
    }

    /// A voter grants a candidate's request. `log` is the candidate's last epoch and end offset.
    fn grant(&self, voter: usize, candidate: i32, epoch: i32, log: (i32, i64), pre_vote: bool) {
        let granted = vote::response::PartitionData {
            leader_id: -1,
            leader_epoch: epoch,
            vote_granted: true,
            ..Default::default()
        };
        let granted = vec![vote::response::TopicData { partitions: vec![granted], ..Default::default() }];
        let response = VoteResponse { topics: granted, ..Default::default() };
        self.connect(voter).exchange(2, &vote_request(candidate, epoch, log, pre_vote), &response);
    }

    /// The node with this id gets no response to its vote request, and serves a fetch of the node before it.
    fn lead_without_votes(&self, node: usize, id: i32, epoch: i32) {
        self.connect(1).there(&request(&vote_request(id, epoch, (0, 0), false), 2, 1));
        self.connect(node).fetch(Uuid::METADATA, id - 1, epoch, 0, 0);
    }

    /// Broker 1 registers with controller 3.
    fn register(&self, incarnation: u128, previous_broker_epoch: i64) {
        let asked = BrokerRegistrationRequest {
            broker_id: 1,
            incarnation_id: Uuid(incarnation),
            previous_broker_epoch,
            ..Default::default()
        };
        self.connect(3).there(&request(&asked, 3, 1));
    }

    fn beat(&self, broker_epoch: i64, current_metadata_offset: i64, want_shut_down: bool) {
        let asked = BrokerHeartbeatRequest {
            broker_id: 1,
            broker_epoch,
            current_metadata_offset,
            want_shut_down,
            ..Default::default()
        };
        self.connect(3).there(&request(&asked, 1, 1));
    }

    /// A follower synchronises with a leader, which has nothing to send.
    fn follow(&self, follower: i64, leader: usize, epoch: i64) -> Ends {
        let mut ends = self.join(follower, leader, epoch - 1, epoch);
        ends.back(&[quorum(packet::DIFF, 0, &[]), quorum(packet::NEW_LEADER, epoch << 32, &[])].concat());
        ends.there(&quorum(packet::ACK, epoch << 32, &[]));
        ends.back(&quorum(packet::UP_TO_DATE, -1, &[]));
        ends
    }
}

impl Ends {
    /// A fetch from the end of a log whose last epoch is the current one. A negative high watermark tells it to truncate.
    fn fetch(&mut self, topic_id: Uuid, replica_id: i32, epoch: i32, offset: i64, high_watermark: i64) {
        let mut served = fetch::response::PartitionData { high_watermark, ..Default::default() };
        if high_watermark < 0 {
            served.diverging_epoch.end_offset = 0;
        }
        self.serve(topic_id, replica_id, epoch, offset, served);
    }

    fn serve(
        &mut self,
        topic_id: Uuid,
        replica_id: i32,
        epoch: i32,
        offset: i64,
        served: fetch::response::PartitionData,
    ) {
        let asked = fetch::request::FetchPartition {
            current_leader_epoch: epoch,
            last_fetched_epoch: epoch,
            fetch_offset: offset,
            ..Default::default()
        };
        let topics =
            vec![fetch::request::FetchTopic { topic_id, partitions: vec![asked], ..Default::default() }];
        let responses = vec![fetch::response::FetchableTopicResponse {
            topic_id,
            partitions: vec![served],
            ..Default::default()
        }];
        let response = FetchResponse { responses, ..Default::default() };
        self.exchange(13, &FetchRequest { replica_id, topics, ..Default::default() }, &response);
    }

    fn packet_back(&mut self, kind: i32, counter: i64) {
        self.back(&quorum(kind, (1 << 32) + counter, &[]));
    }
}

#[test]
fn second_vote_in_an_epoch_is_a_violation_unless_it_is_a_pre_vote_or_from_a_new_disk() {
    let proxies = Proxies::new();
    proxies.grant(1, 2, 5, (0, 0), false);
    proxies.grant(1, 2, 5, (0, 0), false);
    proxies.grant(1, 3, 5, (0, 0), true);
    proxies.messages.wiped(1);
    proxies.grant(1, 3, 5, (0, 0), false);
    proxies.violate(&[]);
    proxies.grant(1, 2, 5, (0, 0), false);
    proxies.violate(&["kraft/vote/1"]);
    let violation = &proxies.messages.violations()[0];
    assert_eq!(violation.what, "n1 voted for n3 and for n2 in epoch 5");
    assert_eq!(violation.messages.len(), 4);
    assert_eq!(
        violation.messages[3].to_string(),
        "n1 -> n2: Vote response client-id=app replica=2 pre-vote=no epoch=5 granted=yes"
    );
}

#[test]
fn ids_from_0_are_put_down_to_their_nodes() {
    let proxies = Proxies::new();
    proxies.messages.set_ids(&[(1, 0), (2, 1), (3, 2)].into());
    proxies.grant(3, 0, 5, (0, 0), false);
    // Confirming the ids forgets nothing.
    proxies.messages.set_ids(&[(1, 0), (2, 1), (3, 2)].into());
    proxies.grant(3, 1, 5, (0, 0), false);
    proxies.lead_without_votes(2, 1, 9);
    proxies.violate(&["kraft/vote/1", "kraft/vote/5"]);
    assert_eq!(proxies.messages.why_uncounted(), None);
    assert_eq!(proxies.messages.violations()[0].what, "n3 voted for n1 and for n2 in epoch 5");
}

#[test]
fn ids_that_are_corrected_late_restart_the_checks_without_majorities() {
    let (proxies, ids) = (Proxies::new(), [(1, 0), (2, 1), (3, 2)].into());
    // n1 votes for n3 while n2 campaigns. With n2's id taken for n1's, n1 seems to vote for itself too.
    proxies.grant(1, 2, 6, (0, 0), false);
    proxies.connect(3).exchange(2, &vote_request(1, 6, (0, 0), false), &VoteResponse::default());
    proxies.violate(&["kraft/vote/1"]);
    proxies.messages.set_ids(&ids);
    proxies.lead_without_votes(2, 1, 9);
    proxies.violate(&[]);
    assert!(proxies.messages.why_uncounted().unwrap().contains("ids are not consecutive"));
    proxies.grant(1, 1, 10, (0, 0), false);
    proxies.grant(1, 2, 10, (0, 0), false);
    proxies.violate(&["kraft/vote/1"]);
}

#[test]
fn missing_majority_is_no_violation_if_a_connection_bypasses_the_proxies_at_that_port() {
    let proxies = Proxies::new();
    let bypassed = proxies.nodes[2].1.local_addr().unwrap();
    proxies.messages.search_bypasses_with(move |target| (target == bypassed).then(|| "a bypass".to_owned()));
    proxies.lead_without_votes(2, 2, 5);
    proxies.violate(&["kraft/vote/5"]);
    assert_eq!(proxies.messages.why_uncounted(), None);
    proxies.lead_without_votes(3, 3, 6);
    assert_eq!(proxies.messages.why_uncounted().as_deref(), Some("a bypass"));
    // Nothing is counted any more, and the other checks go on.
    proxies.lead_without_votes(2, 2, 7);
    proxies.grant(1, 2, 8, (0, 0), false);
    proxies.grant(1, 3, 8, (0, 0), false);
    proxies.violate(&["kraft/vote/5", "kraft/vote/1"]);
}

#[test]
fn ids_that_are_ignored_stay_so() {
    let proxies = Proxies::new();
    proxies.messages.ignore_ids();
    proxies.messages.set_ids(&[(1, 0), (2, 1), (3, 2)].into());
    proxies.grant(3, 0, 5, (0, 0), false);
    proxies.grant(3, 1, 5, (0, 0), false);
    proxies.violate(&[]);
}

#[test]
fn vote_for_a_shorter_log_is_a_violation_unless_the_voter_has_truncated() {
    let proxies = Proxies::new();
    proxies.connect(3).fetch(Uuid::METADATA, 1, 2, 10, 0);
    proxies.grant(1, 2, 3, (2, 10), false);
    proxies.violate(&[]);
    proxies.grant(1, 2, 4, (2, 9), false);
    proxies.grant(1, 2, 4, (1, 50), true);
    proxies.violate(&["kraft/vote/2", "kraft/prevote/3"]);
    proxies.connect(3).fetch(Uuid::METADATA, 1, 5, 10, -1);
    proxies.grant(1, 2, 6, (2, 9), false);
    proxies.violate(&["kraft/vote/2", "kraft/prevote/3"]);
}

#[test]
fn candidate_claims_only_an_epoch_that_it_has_led_or_fetched_in() {
    let proxies = Proxies::new();
    // Its first claim is believed. Then it may lead epoch 4.
    proxies.grant(1, 2, 4, (3, 9), false);
    proxies.grant(1, 2, 5, (4, 10), true);
    // The leader of epoch 6 may have sent it a snapshot.
    proxies.connect(3).fetch(Uuid::METADATA, 2, 6, 10, -1);
    proxies.grant(1, 2, 7, (6, 20), true);
    proxies.violate(&[]);
    proxies.grant(1, 2, 8, (7, 20), false);
    proxies.violate(&["kraft/vote/8"]);
}

#[test]
fn log_that_ends_in_an_epoch_is_longer_than_that_of_its_candidate() {
    let proxies = Proxies::new();
    proxies.grant(1, 3, 2, (1, 10), false);
    proxies.connect(3).fetch(Uuid::METADATA, 2, 2, 10, 0);
    proxies.grant(1, 2, 3, (2, 11), true);
    proxies.grant(1, 3, 3, (2, 10), true);
    proxies.violate(&[]);
    proxies.grant(1, 2, 3, (2, 10), true);
    proxies.violate(&["kraft/vote/8"]);
}

#[test]
fn quorum_has_one_leader_in_an_epoch_and_it_has_a_majority() {
    let proxies = Proxies::new();
    proxies.grant(1, 3, 2, (0, 0), false);
    proxies.connect(3).fetch(Uuid::METADATA, 1, 2, 0, 0);
    proxies.violate(&[]);
    proxies.connect(2).fetch(Uuid::METADATA, 1, 2, 0, 0);
    proxies.violate(&["kraft/safety/1"]);
    proxies.lead_without_votes(2, 2, 3);
    proxies.violate(&["kraft/safety/1", "kraft/vote/5"]);
}

#[test]
fn quorum_epoch_and_high_watermark_neither_go_back_nor_run_ahead() {
    let proxies = Proxies::new();
    proxies.grant(1, 3, 2, (0, 0), false);
    let mut ends = proxies.connect(3);
    [(4, 3), (5, 5), (5, 4), (5, 6)]
        .into_iter()
        .for_each(|(at, high)| ends.fetch(Uuid::METADATA, 1, 2, at, high));
    proxies.violate(&["kraft/commit/4", "kraft/commit/3"]);
    proxies.grant(1, 2, 1, (9, 9), true);
    proxies.violate(&["kraft/commit/4", "kraft/commit/3", "kraft/epoch/7"]);
}

#[test]
fn partition_has_one_leader_in_an_epoch_and_its_high_watermark_stays() {
    let proxies = Proxies::new();
    let mut ends = proxies.connect(1);
    ends.fetch(TOPIC, 2, 3, 9, 9);
    ends.fetch(TOPIC, 2, 4, 9, 8);
    // The same name with another id, and a consumer.
    ends.fetch(Uuid(8), 2, 0, 0, 0);
    proxies.connect(3).fetch(TOPIC, -1, 4, 0, 0);
    proxies.violate(&[]);
    ends.fetch(TOPIC, 2, 4, 9, 7);
    ends.fetch(TOPIC, 2, 3, 9, 9);
    proxies.connect(3).fetch(TOPIC, 2, 4, 9, 9);
    proxies.violate(&["isr/read/3", "isr/fetch/1", "isr/elect/1"]);
}

#[test]
fn follower_has_just_diverged_until_the_newest_leader_responds_again() {
    let proxies = Proxies::new();
    let has_diverged = |follower| proxies.messages.has_just_diverged(follower, TOPIC, 0);
    let mut ends = proxies.connect(1);
    ends.fetch(TOPIC, 2, 4, 9, -1);
    proxies.connect(3).fetch(TOPIC, 2, 3, 9, 9);
    assert_eq!([has_diverged(2), has_diverged(3)], [Some(true), None]);
    ends.fetch(TOPIC, 2, 4, 8, 8);
    assert_eq!(has_diverged(2), Some(false));
}

#[test]
fn high_watermark_goes_back_only_from_the_log_start_offset() {
    let proxies = Proxies::new();
    let mut ends = proxies.connect(1);
    let mut serve = |high_watermark| {
        let served =
            fetch::response::PartitionData { high_watermark, log_start_offset: 641, ..Default::default() };
        ends.serve(TOPIC, 2, 13, 711, served);
    };
    [641, 636, 642].into_iter().for_each(&mut serve);
    proxies.violate(&[]);
    serve(636);
    proxies.violate(&["isr/read/3"]);
}

#[test]
fn broker_names_its_previous_epoch_after_a_controlled_shutdown() {
    let proxies = Proxies::new();
    proxies.messages.expect_eligible_leaders();
    let restart = |epoch: i64, is_leaving, has_exited, named| {
        proxies.beat(epoch, 0, is_leaving);
        proxies.messages.stopped(1, has_exited);
        proxies.register(epoch as u128, named);
    };
    restart(10, true, true, 10);
    restart(20, false, true, -1);
    restart(30, true, false, -1);
    restart(40, true, true, -1);
    proxies.violate(&[]);
    restart(50, true, true, 40);
    proxies.violate(&["isr/elr/2"]);
}

#[test]
fn broker_that_was_killed_has_a_new_incarnation_and_does_not_name_its_epoch() {
    let proxies = Proxies::new();
    proxies.register(1, 5);
    proxies.beat(10, 0, false);
    proxies.messages.killed(1);
    proxies.register(2, 5);
    proxies.beat(20, 0, false);
    proxies.violate(&[]);
    proxies.messages.killed(1);
    proxies.register(2, 20);
    proxies.violate(&["isr/broker/1", "isr/elr/2"]);
}

#[test]
fn broker_claims_only_metadata_that_it_knows_to_be_committed() {
    let proxies = Proxies::new();
    let mut ends = proxies.connect(3);
    ends.fetch(Uuid::METADATA, 1, 2, 0, 0);
    ends.fetch(Uuid::METADATA, 1, 2, 9, 7);
    proxies.beat(1, 6, false);
    proxies.violate(&[]);
    proxies.beat(1, 7, false);
    proxies.violate(&["isr/broker/3"]);
    // It may get a snapshot of what another node has.
    proxies.connect(3).fetch(Uuid::METADATA, 2, 2, 20, 20);
    ends.fetch(Uuid::METADATA, 1, 2, 9, -1);
    proxies.beat(1, 19, false);
    proxies.violate(&["isr/broker/3"]);
}

#[test]
fn commit_follows_its_proposal_and_a_majority_of_acks() {
    let proxies = Proxies::new();
    let (mut one, mut two) = (proxies.follow(1, 3, 1), proxies.follow(2, 3, 1));
    one.packet_back(packet::PROPOSAL, 1);
    two.packet_back(packet::PROPOSAL, 1);
    one.there(&quorum(packet::ACK, (1 << 32) + 1, &[]));
    two.packet_back(packet::COMMIT, 1);
    proxies.violate(&[]);
    one.packet_back(packet::PROPOSAL, 2);
    one.packet_back(packet::COMMIT, 2);
    proxies.violate(&["zab/broadcast/4"]);
    one.there(&quorum(packet::ACK, (1 << 32) + 2, &[]));
    two.packet_back(packet::COMMIT, 2);
    two.packet_back(packet::PROPOSAL, 3);
    proxies.violate(&["zab/broadcast/4", "zab/safety/9", "zab/broadcast/1"]);
}

#[test]
fn epoch_is_accepted_once_and_established_by_one_leader_with_a_majority() {
    let proxies = Proxies::new();
    proxies.follow(1, 3, 4);
    proxies.messages.wiped(1);
    proxies.follow(1, 2, 4);
    proxies.follow(1, 3, 5);
    proxies.violate(&[]);
    proxies.follow(1, 2, 5);
    proxies.violate(&["zab/log/1", "zab/log/1", "zab/safety/4"]);
    proxies.join(2, 1, 7, 7).back(&quorum(packet::UP_TO_DATE, -1, &[]));
    proxies.violate(&["zab/log/1", "zab/log/1", "zab/safety/4", "zab/discovery/4", "zab/sync/13"]);
}

#[test]
fn observer_serves_only_what_a_majority_has_acknowledged() {
    let proxies = Proxies::new();
    let observe = |server| {
        let mut ends = proxies.connect(server);
        let info = encode(&LearnerInfo { server_id: 2, protocol_version: 0x1_0000, config_version: 0 });
        ends.there(&quorum(packet::OBSERVER_INFO, 0, &info));
        ends.back(&quorum(packet::LEADER_INFO, 1 << 32, &[0, 1, 0, 0]));
        ends.back(&quorum(packet::UP_TO_DATE, -1, &[]));
        ends
    };
    let mut follower = proxies.join(1, 3, 0, 1);
    observe(3);
    proxies.violate(&["zab/sync/13"]);
    follower.there(&quorum(packet::ACK, 1 << 32, &[]));
    follower.there(&quorum(packet::ACK, (1 << 32) + 1, &[]));
    // It may learn from a follower.
    let mut observer = observe(1);
    observer.packet_back(packet::INFORM, 1);
    proxies.violate(&["zab/sync/13"]);
    observer.packet_back(packet::INFORM, 2);
    proxies.violate(&["zab/sync/13", "zab/broadcast/7"]);
}
