//! A case and the workload on a broker whose responses a proxy damages.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::thread::spawn;

use highwater_wire::frame::Frame;
use highwater_wire::header::decode_response;
use highwater_wire::messages::fetch::response::PartitionData;
use highwater_wire::messages::{FetchRequest, JoinGroupRequest, ListOffsetsRequest, SyncGroupRequest};
use highwater_wire::{ApiKey, ApiRequest, ErrorCode};

use super::{number, read_frame, write_frame};
use crate::support::{command, contains, scratch, text};
use crate::tools::Node;

#[derive(Clone, Copy)]
enum Damage {
    WithoutBody,
    Twice,
    /// Only for ListOffsets.
    WithoutPartitions,
    /// Only for Fetch.
    WithoutLeader,
    /// Only for SyncGroup.
    Loading,
    /// Only for Fetch. Each response for several topics lacks one.
    WithoutTopic,
    /// Only for Fetch. Each incremental response gets one more partition.
    WithForeignPartition,
    /// Only for JoinGroup.
    WithoutSubscriptions,
    /// Only for SyncGroup.
    OtherProtocol,
}

/// Each damages those responses to an API that have these numbers, counted from 0.
type Damages = [(ApiKey, Range<usize>, Damage)];

impl Damage {
    fn of(self, version: i16, response: Vec<u8>) -> Vec<Vec<u8>> {
        match self {
            Self::WithoutBody => vec![response[..4].to_vec()],
            Self::Twice => vec![response; 2],
            Self::WithoutPartitions => {
                changed::<ListOffsetsRequest>(version, response, |it| it.topics.clear())
            }
            Self::WithoutLeader => changed::<FetchRequest>(version, response, |it| {
                for partition in it.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                    (partition.error_code, partition.records) = (ErrorCode::LEADER_NOT_AVAILABLE.0, None);
                }
            }),
            Self::WithoutTopic => changed::<FetchRequest>(version, response, |it| {
                it.responses.truncate(it.responses.len().saturating_sub(1).max(1));
            }),
            Self::WithForeignPartition => changed::<FetchRequest>(version, response, |it| {
                // A response with few topics is incremental.
                if let [topic] | [topic, _] | [topic, _, _] = &mut it.responses[..]
                    && it.session_id != 0
                {
                    topic.partitions.push(PartitionData { partition_index: 99, ..Default::default() });
                }
            }),
            Self::WithoutSubscriptions => changed::<JoinGroupRequest>(version, response, |it| {
                it.members.iter_mut().for_each(|member| member.metadata.clear());
            }),
            Self::OtherProtocol => changed::<SyncGroupRequest>(version, response, |it| {
                it.protocol_name = Some("other".into());
            }),
            Self::Loading => changed::<SyncGroupRequest>(version, response, |it| {
                it.error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS.0;
            }),
        }
    }
}

fn changed<R: ApiRequest>(version: i16, frame: Vec<u8>, change: fn(&mut R::Response)) -> Vec<Vec<u8>> {
    let correlation = number(&frame);
    let mut response = decode_response::<R>(version, frame.into()).expect("a response");
    change(&mut response);
    vec![Frame::response::<R>(&response, version, correlation).expect("a frame").to_bytes()[4..].to_vec()]
}

/// `keys` has the API of each response so far, on any connection.
fn forward(mut client: TcpStream, broker: &str, damages: &Damages, keys: &Mutex<Vec<i16>>) -> io::Result<()> {
    let (mut broker, (sent, requests)) = (TcpStream::connect(broker)?, std::sync::mpsc::channel());
    let (mut from, mut to) = (client.try_clone()?, broker.try_clone()?);
    [&client, &broker].iter().try_for_each(|socket| socket.set_nodelay(true))?;
    spawn(move || {
        while let Ok(request) = read_frame(&mut from) {
            if sent.send(request[..8].to_vec()).is_err() || write_frame(&mut to, &request).is_err() {
                break;
            }
        }
        to.shutdown(Shutdown::Write)
    });
    while let Ok(response) = read_frame(&mut broker) {
        let header = requests.iter().find(|header| header[4..] == response[..4]).expect("its request");
        let [key, version] = [0, 2].map(|at| i16::from_be_bytes([header[at], header[at + 1]]));
        let count = {
            let mut keys = keys.lock().expect("no panic");
            keys.push(key);
            keys.iter().filter(|it| **it == key).count() - 1
        };
        let frames = match damages.iter().find(|it| it.0.key() == key && it.1.contains(&count)) {
            Some((.., damage)) => damage.of(version, response),
            None => vec![response],
        };
        frames.iter().try_for_each(|frame| write_frame(&mut client, frame))?;
    }
    client.shutdown(Shutdown::Both)
}

fn run(code: i32, arguments: &str, damages: &Damages) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let proxy = listener.local_addr().expect("its address");
    let settings = "transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1";
    let node = Node::start("cluster", &format!("advertised.listeners=PLAINTEXT://{proxy}\n{settings}"));
    let shared = Arc::new((node.server.clone(), damages.to_vec(), Mutex::default()));
    spawn(move || {
        for client in listener.incoming().flatten() {
            let shared = Arc::clone(&shared);
            spawn(move || forward(client, &shared.0, &shared.1, &shared.2));
        }
    });
    let line = format!("conformance --target kafka:{proxy} {arguments}");
    let output = command(&Vec::from_iter(line.split(' '))).current_dir(scratch("home")).output();
    let output = output.expect("the command runs");
    assert_eq!(output.status.code(), Some(code), "{}", text(&output));
    text(&output)
}

#[test]
fn one_invalid_response_fails_a_case() {
    for (api, damage, found) in [
        (ApiKey::Produce, Damage::WithoutBody, "n1 sent a response to Produce v12 that cannot be decoded"),
        (ApiKey::Fetch, Damage::WithoutBody, "n1 sent a response to Fetch v12 that cannot be decoded"),
        (ApiKey::Produce, Damage::Twice, "n1 sent a response to no request"),
    ] {
        contains(&run(1, "CL-02b", &[(api, 0..1, damage)]), &[found, "clients/protocol/1"]);
    }
}

#[test]
fn optional_api_that_never_works_counts_as_missing() {
    let printed = run(0, "CL-02b CL-03b", &[(ApiKey::InitProducerId, 0..usize::MAX, Damage::WithoutBody)]);
    contains(&printed, &["1 pass", "1 skip", "InitProducerId"]);
}

#[test]
fn workload_reports_responses_that_a_retry_would_hide() {
    let damages = [
        (ApiKey::Produce, 20..26, Damage::WithoutBody),
        (ApiKey::Fetch, 20..24, Damage::Twice),
        (ApiKey::Fetch, 30..50, Damage::WithoutLeader),
        (ApiKey::ListOffsets, 5..9, Damage::WithoutPartitions),
    ];
    let printed = run(1, "workload --workload-time 2s", &damages);
    contains(&printed, &["clients/errors/2", "n1 responded to Fetch with LEADER_NOT_AVAILABLE"]);
    contains(&printed, &["clients/protocol/1", "a response to Produce v", "a response to no request"]);
    contains(&printed, &["clients/protocol/2", "a response to ListOffsets that lacks"]);
}

#[test]
fn workload_reports_responses_that_a_consumer_would_refuse() {
    let damages = [
        (ApiKey::Fetch, 0..60, Damage::WithoutTopic),
        (ApiKey::Fetch, 60..200, Damage::WithForeignPartition),
        (ApiKey::JoinGroup, 0..40, Damage::WithoutSubscriptions),
        (ApiKey::SyncGroup, 0..5, Damage::OtherProtocol),
    ];
    let printed = run(1, "workload --workload-time 2s", &damages);
    contains(&printed, &["clients/protocol/2", "a response to Fetch that lacks", "outside its session"]);
    contains(&printed, &["clients/protocol/3", "without its subscription", "has the protocol \"other\""]);
}

#[test]
fn error_that_kafka_gives_too_is_a_warning() {
    let printed = run(0, "workload --workload-time 2s", &[(ApiKey::SyncGroup, 0..3, Damage::Loading)]);
    contains(&printed, &["warning", "SyncGroup with COORDINATOR_LOAD_IN_PROGRESS", "KAFKA-21468"]);
}
