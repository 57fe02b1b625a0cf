use highwater_core::batch::BatchBuilder;
use highwater_jute::Id;
use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader};
use highwater_jute::request::PathRequest;
use highwater_wire::messages::*;
use highwater_wire::{ErrorCode, Uuid};

use super::*;

const VERSION: i16 = 12;

fn produce(topics: &[&str], bytes: usize) -> ProduceRequest {
    use produce::request::*;
    let topic = |name: &&str| TopicProduceData {
        name: (*name).into(),
        partition_data: vec![PartitionProduceData { index: 0, records: Some(vec![7; bytes].into()) }],
        ..Default::default()
    };
    ProduceRequest { acks: -1, topic_data: topics.iter().map(topic).collect(), ..Default::default() }
}

fn produced(topics: &[&str]) -> ProduceResponse {
    use produce::response::*;
    let topic = |name: &&str| TopicProduceResponse {
        name: (*name).into(),
        partition_responses: vec![PartitionProduceResponse { base_offset: 5, ..Default::default() }],
        ..Default::default()
    };
    ProduceResponse { responses: topics.iter().map(topic).collect(), ..Default::default() }
}

fn outcomes(response: &ProduceResponse) -> Vec<(i16, i64)> {
    let all = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    all.map(|one| (one.error_code, one.base_offset)).collect()
}

#[test]
fn dropped_response_closes_the_connection_and_the_rule_is_then_spent() {
    let proxies = Proxies::new();
    let rule = proxies.add("drop Produce response to clients topic=b");
    let mut ends = proxies.connect(1);
    ends.exchange(VERSION, &produce(&["a"], 9), &produced(&["a"]));
    ends.there(&request(&produce(&["b"], 9), VERSION, 2));
    ends.far.write_all(&response::<ProduceRequest>(&produced(&["b"]), VERSION, 2)).unwrap();
    assert!(is_closed(&mut ends.near) && is_closed(&mut ends.far));
    let expected =
        "n1 -> client: Produce response client-id=app acks=-1 records=yes topic=b partition=0 offset=5";
    assert_eq!(proxies.matched(rule), expected);
    proxies.connect(1).exchange(VERSION, &produce(&["b"], 9), &produced(&["b"]));
}

#[test]
fn held_request_stops_those_behind_it_until_it_is_released() {
    let proxies = Proxies::new();
    let rule = proxies.add("hold Produce request to n2 topic=b");
    proxies.connect(1).there(&request(&produce(&["b"], 9), VERSION, 1));
    let all = ["a", "b", "c"].map(|topic| request(&produce(&[topic], 9), VERSION, 1));
    let mut ends = proxies.connect(2);
    ends.near.write_all(&all.concat()).unwrap();
    hears(&mut ends.far, &all[0]);
    proxies.matched(rule);
    ends.back(&response::<ProduceRequest>(&produced(&["a"]), VERSION, 1));
    assert!(is_silent(&ends.far));
    assert_eq!(proxies.messages.release(rule), 1);
    hears(&mut ends.far, &all[1..].concat());
}

#[test]
fn delayed_request_arrives_by_itself() {
    let proxies = Proxies::new();
    let rule = proxies.add("delay 30ms Produce request");
    let began = Instant::now();
    proxies.connect(1).there(&request(&produce(&["a"], 9), VERSION, 1));
    assert!(began.elapsed() >= Duration::from_millis(30));
    proxies.matched(rule);
    assert!(proxies.messages.held().is_empty());
}

#[test]
fn held_request_outlives_its_sender_and_a_cut() {
    let proxies = Proxies::from(&Sender::Node(3));
    let (rule, sent) =
        (proxies.add("hold Produce request from n3"), request(&produce(&["a"], 100_000), VERSION, 1));
    let Ends { mut near, mut far } = proxies.connect(1);
    near.write_all(&sent).unwrap();
    proxies.matched(rule);
    drop(near);
    assert!(is_closed(&mut far));
    proxies.links.cut([(3, 1)]);
    assert_eq!(proxies.messages.release(rule), 1);
    hears(&mut proxies.accept(1), &sent);
}

#[test]
fn closed_election_connection_is_held_by_the_id_in_its_handshake() {
    let proxies = Proxies::new();
    proxies.messages.set_ids(&[(1, 127), (2, 128), (3, 129)].into());
    for (version, address) in [(&[][..], &[][..]), (&[-65536], &[0; 4]), (&[-65535], &[0; 4])] {
        let handshake = |id: i64| -> Vec<u8> {
            let longs = version.iter().chain([&id]).flat_map(|long| long.to_be_bytes());
            longs.chain(address.iter().copied()).collect()
        };
        proxies.links.cut([(1, 2)]);
        for id in [127, 129] {
            TcpStream::connect(proxies.nodes[1].0).unwrap().write_all(&handshake(id)).unwrap();
        }
        hears(&mut proxies.accept(2), &handshake(129));
        // The proxy has served a later connection, and still holds the first.
        proxies.connect(2).there(b"ruok");
        proxies.links.heal(|_| true);
        hears(&mut proxies.accept(2), &handshake(127));
    }
}

#[test]
fn held_response_is_lost_with_its_receiver() {
    let proxies = Proxies::new();
    let (rule, mut ends) = (proxies.add("hold any response"), proxies.connect(1));
    ends.there(&request(&produce(&["a"], 9), VERSION, 1));
    ends.far.write_all(&response::<ProduceRequest>(&produced(&["a"]), VERSION, 1)).unwrap();
    proxies.matched(rule);
    drop(ends.near);
    until(|| proxies.messages.held()[0].is_lost);
    assert!(!proxies.messages.deliver(proxies.messages.held()[0].id, WAIT));
}

#[test]
fn repeated_and_copied_requests_arrive_on_new_connections() {
    let proxies = Proxies::new();
    let (sent, mut ends) = (request(&produce(&["a"], 9), VERSION, 1), proxies.connect(1));
    proxies.add("repeat Produce request");
    ends.there(&sent);
    hears(&mut proxies.accept(1), &sent);
    proxies.add("copy Produce request");
    ends.there(&sent);
    assert_eq!(proxies.messages.held().len(), 1);
    proxies.messages.clear();
    hears(&mut proxies.accept(1), &sent);
    assert!(is_silent(&ends.far));
}

#[test]
fn error_in_a_response_goes_to_the_chosen_partitions() {
    let proxies = Proxies::new();
    proxies.add("error REQUEST_TIMED_OUT Produce response topic=b");
    let mut ends = proxies.connect(1);
    ends.there(&request(&produce(&["a", "b"], 9), VERSION, 1));
    ends.far.write_all(&response::<ProduceRequest>(&produced(&["a", "b"]), VERSION, 1)).unwrap();
    assert_eq!(
        outcomes(&ends.response::<ProduceRequest>(VERSION)),
        [(0, 5), (ErrorCode::REQUEST_TIMED_OUT.0, -1)]
    );
}

#[test]
fn shift_raises_the_offsets_of_each_batch_in_the_chosen_partitions() {
    let fetched = |bases: [[i64; 2]; 2]| {
        let batch = |base| {
            let mut batch = BatchBuilder::new(base, 3);
            batch.record(7, None, Some(b"value"));
            batch.build()
        };
        let partition = |(partition_index, bases): (i32, [i64; 2])| fetch::response::PartitionData {
            partition_index,
            high_watermark: bases[1],
            last_stable_offset: bases[0],
            records: Some(bases.map(batch).concat().into()),
            ..Default::default()
        };
        let partitions = (0..).zip(bases).map(partition).collect();
        let responses = vec![fetch::response::FetchableTopicResponse { partitions, ..Default::default() }];
        response::<FetchRequest>(&FetchResponse { responses, ..Default::default() }, 13, 1)
    };
    let proxies = Proxies::new();
    proxies.add("shift 4294967296 Fetch response partition=1");
    let mut ends = proxies.connect(1);
    ends.there(&request(&FetchRequest::default(), 13, 1));
    ends.far.write_all(&fetched([[0, 1], [5, 6]])).unwrap();
    hears(&mut ends.near, &fetched([[0, 1], [5, 6].map(|base| base + (1 << 32))]));
}

#[test]
fn refused_request_never_arrives_and_responses_keep_their_order() {
    let proxies = Proxies::new();
    proxies.add("error MESSAGE_TOO_LARGE Produce request topic=b");
    let mut ends = proxies.connect(1);
    ends.there(&request(&produce(&["a"], 9), VERSION, 1));
    ends.near.write_all(&request(&produce(&["b"], 9), VERSION, 2)).unwrap();
    assert_eq!(frame(&mut ends.far)[..8], [0, 18, 0, 0, 0, 0, 0, 2], "ApiVersions takes its place");
    ends.back(&response::<ProduceRequest>(&produced(&["a"]), VERSION, 1));
    ends.far.write_all(&response::<ApiVersionsRequest>(&Default::default(), 0, 2)).unwrap();
    assert_eq!(outcomes(&ends.response::<ProduceRequest>(VERSION)), [(ErrorCode::MESSAGE_TOO_LARGE.0, -1)]);
}

#[test]
fn version_that_cannot_be_decoded_and_frame_that_is_too_large_match_by_api() {
    let proxies = Proxies::new();
    let mut ends = proxies.connect(1);
    let rule = proxies.add("watch Produce response client-id=x");
    ends.there(&sized(&[0, 0, 0, 99, 0, 0, 0, 4, 0, 1, b'x', 1, 2, 3]));
    ends.back(&sized(&[0, 0, 0, 4, 9, 9]));
    proxies.matched(rule);
    let rule = proxies.add("watch Produce request");
    ends.there(&[&[0x7f, 0, 0, 0][..], &request(&produce(&["a"], 2000), VERSION, 5)[4..]].concat());
    assert_eq!(proxies.matched(rule), "client -> n1: Produce request client-id=app");
}

#[test]
fn incremental_fetch_matches_by_the_name_of_a_topic_in_its_session() {
    let proxies = Proxies::new();
    let mut ends = proxies.connect(1);
    let named = metadata::response::MetadataResponseTopic {
        name: Some("t".into()),
        topic_id: Uuid(9),
        ..Default::default()
    };
    ends.exchange(
        12,
        &MetadataRequest::default(),
        &MetadataResponse { topics: vec![named], ..Default::default() },
    );
    let topic = fetch::request::FetchTopic {
        topic_id: Uuid(9),
        partitions: vec![Default::default()],
        ..Default::default()
    };
    ends.exchange(13, &FetchRequest { topics: vec![topic], ..Default::default() }, &Default::default());
    let rule = proxies.add("watch Fetch request topic=t partition=0");
    ends.there(&request(&FetchRequest { session_epoch: 1, ..Default::default() }, 13, 3));
    proxies.matched(rule);
}

#[test]
fn fetch_matches_by_a_name_that_no_message_has_shown() {
    let proxies = Proxies::new();
    proxies.messages.name_topic(Uuid(9), "t");
    let rule = proxies.add("watch Fetch request topic=t");
    let topic = fetch::request::FetchTopic {
        topic_id: Uuid(9),
        partitions: vec![Default::default()],
        ..Default::default()
    };
    proxies.connect(1).there(&request(&FetchRequest { topics: vec![topic], ..Default::default() }, 13, 1));
    proxies.matched(rule);
}

#[test]
fn zookeeper_request_is_refused_by_its_path() {
    let proxies = Proxies::new();
    proxies.add("error NOAUTH sync request path=/a*");
    let mut ends = proxies.connect(1);
    ends.there(&sized(&encode(&ConnectRequest { password: vec![0; 16], ..Default::default() })));
    ends.back(&sized(&encode(&ConnectResponse::default())));
    let sync = |xid, path: &str| {
        sized(
            &[encode(&RequestHeader { xid, op: 9 }), encode(&PathRequest { path: path.to_owned() })].concat(),
        )
    };
    ends.there(&sync(1, "/b"));
    ends.near.write_all(&sync(2, "/a/b")).unwrap();
    assert_eq!(frame(&mut ends.far)[..8], [0, 0, 0, 2, 0, 0, 0, 3], "exists takes its place");
    ends.back(&sized(&encode(&ReplyHeader { xid: 1, zxid: 4, err: 0 })));
    ends.far.write_all(&sized(&encode(&ReplyHeader { xid: 2, zxid: 4, err: 0 }))).unwrap();
    assert_eq!(frame(&mut ends.near), encode(&ReplyHeader { xid: 2, zxid: 0, err: -102 }));
}

#[test]
fn packets_are_found_after_a_snapshot_and_a_large_packet() {
    let proxies = Proxies::new();
    let mut ends = proxies.join(2, 3, 0, 1);
    let (up, down) =
        (proxies.add("hold NEWLEADER-ACK from n2 to n3"), proxies.add("hold NEWLEADER to n2 epoch=1"));
    ends.back(&[&quorum(packet::SNAP, 0, &[])[..], &[2; 999], b"\0\0\0\x01/\0\0\0\x0aBenWas"].concat());
    let new_leader = quorum(packet::NEW_LEADER, 1 << 32, &[]);
    ends.far.write_all(&[&b"Here"[..], &new_leader].concat()).unwrap();
    hears(&mut ends.near, b"Here");
    assert_eq!(proxies.matched(down), "n3 -> n2: NEWLEADER zxid=0x100000000 epoch=1");
    // What a leader has sent arrives after it has gone.
    let auth = Some(vec![Id { scheme: "ip".into(), id: "::1".into() }]);
    ends.there(&encode(&QuorumPacket { kind: packet::REQUEST, zxid: -1, data: Some(vec![0; 50_000]), auth }));
    ends.near.write_all(&quorum(packet::ACK, 1 << 32, &[])).unwrap();
    proxies.matched(up);
    drop(ends.far);
    until(|| proxies.messages.held()[1].is_lost);
    assert_eq!(proxies.messages.release(down), 1);
    hears(&mut ends.near, &new_leader);
    assert!(is_closed(&mut ends.near));
}

#[test]
fn notification_is_repeated_on_its_connection() {
    let proxies = Proxies::new();
    proxies.add("repeat notification from n1 to n3 leader=2");
    let mut ends = proxies.connect(1);
    ends.there(&[&(-65536_i64).to_be_bytes()[..], &3_i64.to_be_bytes(), &sized(b"host:1")].concat());
    let vote = sized(&[&[0; 4][..], &2_i64.to_be_bytes(), &[0; 24]].concat());
    ends.there(&vote);
    ends.back(&vote);
    hears(&mut ends.near, &vote);
}

#[test]
fn any_bytes_pass_unchanged() {
    let proxies = Proxies::new();
    proxies.add("watch all any");
    let info = encode(&LearnerInfo { server_id: 2, ..Default::default() });
    let samples = [
        b"srvr".to_vec(),
        vec![0, 0],
        request(&produce(&["a", "b"], 9), VERSION, 1).repeat(3),
        request(&VoteRequest { topics: vec![Default::default()], ..Default::default() }, 2, 1).repeat(3),
        [
            quorum(packet::FOLLOWER_INFO, 0, &info),
            quorum(packet::REQUEST, 1, &[0; 20]),
            quorum(packet::SNAP, 1, &[]),
        ]
        .concat(),
        sized(&encode(&ConnectRequest { password: vec![0; 16], ..Default::default() })).repeat(3),
        [&[0; 8][..], &sized(&[0; 36])].concat(),
    ];
    let mut rng = fastrand::Rng::with_seed(1);
    for sample in samples.iter().cycle().take(280) {
        let Ends { near, far } = proxies.connect(1);
        for (mut from, mut to) in [(&near, &far), (&far, &near)] {
            let mut sent = sample.clone();
            for _ in 0..rng.usize(..4) {
                sent[rng.usize(..sample.len())] = *rng.choice(&[0, 1, 2, 0x7f, 0x80, 0xff]).unwrap();
            }
            from.write_all(&sent).and_then(|()| from.shutdown(std::net::Shutdown::Write)).unwrap();
            let mut heard = Vec::new();
            to.read_to_end(&mut heard).unwrap();
            assert_eq!(heard, sent);
        }
    }
}
