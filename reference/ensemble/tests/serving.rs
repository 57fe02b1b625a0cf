//! Byte-level tests of one server and its clients, without a real clock.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use highwater_ensemble::{ClientId, Config, Input, Instant, Mode, Output, Replica};
use highwater_jute::codec::Record;
use highwater_jute::connect::{
    ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent, event, xid,
};
use highwater_jute::request::{
    AuthRequest, CreateRequest, DeleteRequest, MultiRequest, PathRequest, ReadRequest, SetDataRequest,
};
use highwater_jute::{Acl, CreateMode, ErrorCode, Id, OpCode, Request, Response, encode};
use highwater_log::disk::{Disk, Failure, File, Loss, Operation, SimulatedDisk};

struct Server {
    replica: Replica<SimulatedDisk>,
    now: Instant,
    /// Each client's unread frames.
    sent: BTreeMap<ClientId, Vec<Vec<u8>>>,
    closed: Vec<ClientId>,
    reports: Vec<String>,
    stopped: Option<String>,
    flushes: bool,
}

fn config() -> Config {
    let mut config = Config::new(1, [1]);
    config.clock_origin_ms = 1_700_000_000_000;
    config
}

impl Server {
    fn start(config: Config, disk: &SimulatedDisk) -> Self {
        let now = Instant(1_000_000);
        let replica = Replica::open(config, disk.clone(), 1, now).expect("a directory that is sound");
        let mut server = Self {
            replica,
            now,
            sent: BTreeMap::new(),
            closed: Vec::new(),
            reports: Vec::new(),
            stopped: None,
            flushes: true,
        };
        server.settle();
        server
    }

    fn new() -> Self {
        Self::start(config(), &SimulatedDisk::new(1))
    }

    fn settle(&mut self) {
        while let Some(output) = self.replica.poll() {
            match output {
                Output::Flush if self.flushes => self.replica.flush(self.now),
                Output::ClientSend { client, bytes, .. } => {
                    let mut rest = &bytes[..];
                    while !rest.is_empty() {
                        let length = i32::read(&mut rest).unwrap() as usize;
                        self.sent.entry(client).or_default().push(rest[..length].to_vec());
                        rest = &rest[length..];
                    }
                }
                Output::CloseClient { client } => self.closed.push(client),
                Output::Report(what) => self.reports.push(what),
                Output::Stopped(why) => self.stopped = Some(why),
                _ => {}
            }
        }
    }

    fn flush(&mut self) {
        self.replica.flush(self.now);
        self.settle();
    }

    fn handle(&mut self, input: Input) {
        self.replica.handle(self.now, input);
        self.settle();
    }

    /// Advances the time, running everything that becomes due.
    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.replica.deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.replica.elapse(self.now);
            self.settle();
        }
        self.now = end;
    }

    fn frame(&mut self, client: ClientId, frame: Vec<u8>) {
        self.handle(Input::ClientFrame { client, frame: frame.into() });
    }

    fn connect_with(&mut self, number: u64, request: &ConnectRequest) -> Option<ConnectResponse> {
        let client = ClientId(number);
        self.handle(Input::ClientOpened { client, address: IpAddr::V4(Ipv4Addr::LOCALHOST) });
        self.frame(client, encode(request));
        let frames = self.sent.remove(&client)?;
        Some(ConnectResponse::read(&mut &frames[0][..]).unwrap())
    }

    fn connect(&mut self, number: u64) -> (ClientId, ConnectResponse) {
        let request = ConnectRequest { timeout: 10_000, password: vec![0; 16], ..ConnectRequest::default() };
        (ClientId(number), self.connect_with(number, &request).expect("a response"))
    }

    fn send(&mut self, client: ClientId, xid: i32, request: &Request) {
        let mut frame = encode(&RequestHeader { xid, op: request.op().number() });
        request.write(&mut frame);
        self.frame(client, frame);
    }

    /// Returns the client's responses since the last call, as (xid, error, body).
    fn answers(&mut self, client: ClientId) -> Vec<(i32, i32, Vec<u8>)> {
        let frames = self.sent.remove(&client).unwrap_or_default();
        let answer = |frame: Vec<u8>| {
            let mut rest = &frame[..];
            let header = ReplyHeader::read(&mut rest).unwrap();
            (header.xid, header.err, rest.to_vec())
        };
        frames.into_iter().map(answer).collect()
    }

    fn ask(&mut self, client: ClientId, request: &Request) -> Result<Response, ErrorCode> {
        self.send(client, 7, request);
        let (number, error, body) = self.answers(client).pop().expect("a response");
        assert_eq!(number, 7);
        match ErrorCode::from_number(error) {
            Some(error) => Err(error),
            None => Ok(Response::read(request.op(), &mut &body[..]).unwrap()),
        }
    }
}

/// A request to connect to an existing session.
fn resuming(session: &ConnectResponse) -> ConnectRequest {
    let (session_id, password) = (session.session_id, session.password.clone());
    ConnectRequest { timeout: 10_000, session_id, password, ..ConnectRequest::default() }
}

fn create(path: &str, mode: CreateMode) -> Request {
    let data = Some(b"data".to_vec());
    Request::Create(CreateRequest { path: path.to_owned(), data, acl: Acl::open(), flags: mode.flags() })
}

fn get(path: &str, watch: bool) -> Request {
    Request::GetData(ReadRequest { path: path.to_owned(), watch })
}

fn set(path: &str) -> Request {
    Request::SetData(SetDataRequest { path: path.to_owned(), data: None, version: -1 })
}

#[test]
fn lone_server_serves_at_once() {
    let mut server = Server::new();
    assert_eq!(server.replica.status().mode, Mode::Standalone);
    let (client, session) = server.connect(1);
    assert_eq!((session.timeout, session.password.len()), (10_000, 16));
    assert!(server.ask(client, &create("/a", CreateMode::Persistent)).is_ok());
    let Ok(Response::GetData(read)) = server.ask(client, &get("/a", false)) else { panic!("no data") };
    assert_eq!(read.data, Some(b"data".to_vec()));
}

#[test]
fn nothing_is_acknowledged_before_it_is_flushed() {
    let mut server = Server::new();
    let (client, _) = server.connect(1);
    server.flushes = false;
    server.send(client, 2, &create("/a", CreateMode::Persistent));
    server.send(client, 3, &get("/a", false));
    assert_eq!(server.answers(client), [], "and what was asked later waits behind it");
    server.flush();
    let answers = server.answers(client);
    assert_eq!(answers.iter().map(|(xid, error, _)| (*xid, *error)).collect::<Vec<_>>(), [(2, 0), (3, 0)]);
}

#[test]
fn acknowledged_nodes_and_sessions_survive_the_loss_of_power() {
    let disk = SimulatedDisk::new(3);
    let mut server = Server::start(config(), &disk);
    let (client, session) = server.connect(1);
    server.ask(client, &create("/mine", CreateMode::Ephemeral)).unwrap();
    drop(server);
    disk.crash(Loss::Everything);
    let mut server = Server::start(config(), &disk);
    assert_eq!(
        server.replica.database().ephemerals().collect::<Vec<_>>(),
        [(session.session_id, "/mine".to_owned())]
    );
    assert_eq!(server.connect_with(2, &resuming(&session)).unwrap().session_id, session.session_id);
}

#[test]
fn session_that_is_silent_ends_with_its_nodes() {
    let mut server = Server::new();
    let (client, _) = server.connect(1);
    let (other, _) = server.connect(2);
    server.ask(client, &create("/mine", CreateMode::Ephemeral)).unwrap();
    for _ in 0..4 {
        server.pass(Duration::from_secs(5));
        server.send(other, xid::PING, &Request::Ping(()));
    }
    assert_eq!(server.closed, [client]);
    assert_eq!(server.ask(other, &get("/mine", false)), Err(ErrorCode::NoNode));
}

/// `coordination/session/9`.
#[test]
fn others_are_served_while_thousands_of_sessions_end() {
    let mut server = Server::new();
    for number in 1..=2500 {
        server.connect(number);
    }
    let (other, _) = server.connect(9999);
    server.pass(Duration::from_secs(8));
    server.send(other, xid::PING, &Request::Ping(()));
    server.answers(other);
    // Simulate a slow disk.
    server.flushes = false;
    server.pass(Duration::from_secs(4));
    server.send(other, 2, &create("/a", CreateMode::Persistent));
    server.flush();
    assert_eq!(server.answers(other).len(), 1);
    assert_eq!(server.replica.status().sessions, 1501, "the first thousand are gone");
    server.flushes = true;
    server.flush();
    server.pass(Duration::from_secs(1));
    assert_eq!(server.replica.status().sessions, 1);
}

#[test]
fn wrong_password_gets_no_session() {
    let mut server = Server::new();
    let (_, session) = server.connect(1);
    let stolen = ConnectRequest { password: vec![1; 16], ..resuming(&session) };
    assert_eq!(server.connect_with(2, &stolen).unwrap().session_id, 0);
    assert_eq!(server.closed, [ClientId(2)], "and whose it is keeps it");
}

#[test]
fn session_that_is_over_is_not_taken_up() {
    let mut server = Server::new();
    let (client, session) = server.connect(1);
    server.send(client, 2, &Request::CloseSession(()));
    assert_eq!(server.answers(client).len(), 1);
    assert_eq!(server.closed, [client]);
    let late = ConnectRequest { timeout: 0, ..resuming(&session) };
    assert_eq!(server.connect_with(2, &late).unwrap().session_id, 0);
}

/// `coordination/session/8`.
#[test]
fn client_that_has_seen_more_is_sent_elsewhere() {
    let mut server = Server::new();
    let ahead = ConnectRequest { last_zxid_seen: 9 << 32, timeout: 10_000, ..ConnectRequest::default() };
    assert_eq!(server.connect_with(1, &ahead), None);
    assert_eq!(server.closed, [ClientId(1)]);
}

#[test]
fn session_has_one_connection() {
    let mut server = Server::new();
    let (first, session) = server.connect(1);
    assert!(server.connect_with(2, &resuming(&session)).is_some());
    assert_eq!(server.closed, [first]);
    assert!(server.ask(ClientId(2), &create("/a", CreateMode::Persistent)).is_ok());
}

#[test]
fn event_comes_before_the_answer_that_shows_the_change() {
    let mut server = Server::new();
    let ((reader, _), (writer, _)) = (server.connect(1), server.connect(2));
    server.ask(writer, &create("/a", CreateMode::Persistent)).unwrap();
    server.ask(reader, &get("/a", true)).unwrap();
    server.send(writer, 3, &set("/a"));
    server.send(reader, 4, &get("/a", false));
    let answers = server.answers(reader);
    assert_eq!(answers.iter().map(|(xid, ..)| *xid).collect::<Vec<_>>(), [xid::NOTIFICATION, 4]);
    let found = WatcherEvent::read(&mut &answers[0].2[..]).unwrap();
    assert_eq!((found.kind, &*found.path), (event::NODE_DATA_CHANGED, "/a"));
}

#[test]
fn what_is_no_request_is_refused_and_others_are_served_on() {
    let mut server = Server::new();
    let clients = [1, 2, 3, 4].map(|number| server.connect(number).0);
    server.frame(clients[0], vec![0, 0]);
    server.frame(clients[1], encode(&RequestHeader { xid: 2, op: 4711 }));
    assert_eq!(server.answers(clients[1])[0].1, ErrorCode::Unimplemented.number());
    // A path that claims to have two billion bytes.
    server.frame(
        clients[2],
        [encode(&RequestHeader { xid: 2, op: OpCode::Create.number() }), vec![0x7f; 4]].concat(),
    );
    assert_eq!(server.answers(clients[2])[0].1, ErrorCode::MarshallingError.number());
    assert_eq!(server.closed, clients[..2]);
    for (found, what) in
        server.reports.iter().zip(["a frame of 2 bytes", "operation 4711", "a malformed Create"])
    {
        assert!(found.starts_with("a client at 127.0.0.1 ") && found.contains(what), "{found}");
    }
    assert_eq!(server.reports.len(), 3, "{:?}", server.reports);
    assert!(server.ask(clients[3], &create("/a", CreateMode::Persistent)).is_ok());
}

#[test]
fn identity_counts_from_the_request_after_it() {
    let mut server = Server::new();
    let ((client, _), (other, _)) = (server.connect(1), server.connect(2));
    let auth = AuthRequest { kind: 0, scheme: "digest".into(), auth: b"ann:secret".to_vec() };
    server.send(client, xid::AUTH, &Request::Auth(auth));
    let acl = vec![Acl { perms: 31, id: Id { scheme: "auth".into(), id: String::new() } }];
    let data = None;
    server
        .ask(client, &Request::Create(CreateRequest { path: "/hers".into(), data, acl, flags: 0 }))
        .unwrap();
    assert!(server.ask(client, &get("/hers", false)).is_ok());
    assert_eq!(server.ask(other, &get("/hers", false)), Err(ErrorCode::NoAuth));
}

#[test]
fn server_with_too_much_to_do_says_so() {
    let mut server = Server::start(Config { outstanding_max: 2, ..config() }, &SimulatedDisk::new(1));
    let (client, _) = server.connect(1);
    server.flushes = false;
    for number in 1..=3 {
        server.send(client, number, &create(&format!("/{number}"), CreateMode::Persistent));
    }
    server.flushes = true;
    server.flush();
    let errors: Vec<i32> = server.answers(client).iter().map(|(_, error, _)| *error).collect();
    assert_eq!(errors, [0, 0, ErrorCode::ThrottledOp.number()]);
}

#[test]
fn sync_is_answered_after_all_that_was_asked_before() {
    let mut server = Server::new();
    let ((writer, _), (client, _)) = (server.connect(1), server.connect(2));
    server.flushes = false;
    server.send(writer, 2, &create("/a", CreateMode::Persistent));
    server.send(client, 3, &Request::Sync(PathRequest { path: "/".into() }));
    assert_eq!(server.answers(client), []);
    server.flush();
    assert_eq!(server.answers(client).len(), 1);
}

#[test]
fn disk_that_fails_stops_the_server_which_acknowledges_nothing() {
    let disk = SimulatedDisk::new(1);
    let mut server = Server::start(config(), &disk);
    let (client, _) = server.connect(1);
    disk.fail(Failure { operation: Operation::Sync, path: String::new(), after: 0, times: 1 });
    server.send(client, 2, &create("/a", CreateMode::Persistent));
    assert_eq!(server.answers(client), []);
    assert!(server.stopped.is_some_and(|why| why.contains("could not flush it")));
}

#[test]
fn directory_of_another_server_is_refused() {
    let disk = SimulatedDisk::new(1);
    highwater_log::disk::replace(&disk, "myid", b"2\n").unwrap();
    let error = Replica::open(config(), disk, 1, Instant(0)).unwrap_err();
    assert!(error.to_string().contains("myid: found 2, expected 1"), "{error}");
}

/// `coordination/snapshot/3`
#[test]
fn large_tree_is_saved_again_only_once_the_log_has_grown() {
    let (disk, mut config) = (SimulatedDisk::new(1), config());
    config.snapshot_every = 22;
    let mut server = Server::start(config, &disk);
    let (client, _) = server.connect(1);
    let mut write = |count: usize, request: &dyn Fn(usize) -> Request| {
        for number in 0..count {
            server.ask(client, &request(number)).unwrap();
            server.pass(Duration::from_millis(100));
        }
        let files = disk.list("version-2").unwrap();
        files.iter().filter(|file| file.starts_with("snapshot.")).count()
    };
    let large = |number: usize| {
        let (path, data) = (format!("/{number}"), Some(vec![0; 1_000_000]));
        Request::SetData(SetDataRequest { path, data, version: -1 })
    };
    let small = write(40, &|number| create(&format!("/{number}"), CreateMode::Persistent));
    assert!(write(40, &|_| set("/")) > small, "a small tree is saved by the count");
    write(40, &large);
    let settled = write(40, &|_| set("/"));
    assert_eq!(write(80, &|_| set("/")), settled);
    assert!(write(15, &large) > settled);
}

#[test]
fn log_without_a_snapshot_is_refused() {
    let disk = SimulatedDisk::new(1);
    let mut server = Server::start(config(), &disk);
    server.connect(1);
    drop(server);
    disk.remove("version-2/snapshot.0").unwrap();
    let error = Replica::open(config(), disk, 1, Instant(0)).unwrap_err();
    assert!(error.to_string().contains("found a log alone"), "{error}");
}

#[test]
fn reads_queued_behind_a_write_count_against_the_clients_room() {
    let mut server = Server::new();
    let ((busy, _), (idle, _)) = (server.connect(1), server.connect(2));
    server.ask(busy, &create("/a", CreateMode::Persistent)).unwrap();
    server.flushes = false;
    let large = SetDataRequest { path: "/a".to_owned(), data: Some(vec![0; 600_000]), version: -1 };
    for (xid, request) in (1..).zip([Request::SetData(large), get("/a", false), get("/a", false)]) {
        assert!(server.replica.has_room_for(busy, 0));
        server.send(busy, xid, &request);
    }
    assert!(!server.replica.has_room_for(busy, 0) && server.replica.has_room_for(idle, 0));
    server.flush();
    assert_eq!(server.answers(busy).len(), 3);
    assert!(server.replica.has_room_for(busy, 0) && !server.replica.has_room_for(busy, 2 << 20));
}

#[test]
fn times_follow_the_wall_clock_and_sessions_do_not() {
    let mut server = Server::new();
    let (client, session) = server.connect(1);
    for (path, time_ms) in [("/later", 1_800_000_000_000), ("/earlier", 1_600_000_000_000)] {
        server.replica.set_wall_clock(server.now, time_ms);
        server.pass(Duration::from_secs(9));
        server.ask(client, &create(path, CreateMode::Persistent)).unwrap();
        let Ok(Response::GetData(found)) = server.ask(client, &get(path, false)) else { panic!("no {path}") };
        assert_eq!(found.stat.ctime, time_ms + 9000);
    }
    server.pass(Duration::from_secs(11));
    assert!(!server.replica.database().has_session(session.session_id));
}

#[test]
fn restart_with_the_clock_set_back_reuses_no_live_session_id() {
    let disk = SimulatedDisk::new(1);
    let (_, first) = Server::start(config(), &disk).connect(1);
    let (_, second) = Server::start(config(), &disk).connect(1);
    assert_ne!(first.session_id, second.session_id);
}

#[test]
fn session_resumed_with_a_shorter_timeout_expires_by_that() {
    let mut server = Server::new();
    let (_, session) = server.connect(1);
    server.connect_with(2, &ConnectRequest { timeout: 4000, ..resuming(&session) }).unwrap();
    server.pass(Duration::from_millis(3900));
    assert!(server.replica.database().has_session(session.session_id));
    server.pass(Duration::from_millis(400));
    assert!(!server.replica.database().has_session(session.session_id));
}

#[test]
fn snapshots_leave_every_wait_for_the_disk_to_flushers() {
    let (disk, mut config) = (SimulatedDisk::new(1), config());
    (config.snapshot_every, config.snapshots_kept, config.recent_max) = (4, Some(3), 1);
    let mut server = Server::start(config.clone(), &disk);
    server.replica.flush_in_background();
    let (client, _) = server.connect(1);
    server.flushes = false;
    let mut flushers = VecDeque::new();
    // Each write arrives while an earlier one is being flushed. A flush outside a flusher would fail.
    for number in 0..200 {
        let flushed = flushers.pop_front().map(highwater_ensemble::Flusher::run);
        disk.fail(Failure { operation: Operation::Sync, path: String::new(), after: 0, times: 1 });
        if number < 60 {
            server.send(client, number, &create(&format!("/{number}"), CreateMode::Persistent));
        }
        if let Some(flushed) = flushed {
            server.replica.flushed(server.now, flushed);
            server.settle();
        }
        server.pass(Duration::from_millis(10));
        flushers.extend(std::iter::from_fn(|| server.replica.flusher()));
        assert_eq!(server.stopped, None);
        disk.heal();
    }
    assert_eq!(server.answers(client).iter().filter(|(_, error, _)| *error == 0).count(), 60);
    let files = disk.list("version-2").unwrap();
    assert_eq!(files.iter().filter(|file| file.starts_with("snapshot.")).count(), 3, "{files:?}");
    assert!(!files.contains(&"log.100000001".to_owned()), "{files:?}");
    let nodes = server.replica.status().nodes;
    drop(server);
    disk.crash(Loss::Everything);
    assert_eq!(Server::start(config, &disk).replica.status().nodes, nodes);
}

#[test]
fn logged_digests_are_those_of_the_whole_tree() {
    let mut server = Server::new();
    server.replica.keep_digests();
    let mut expected = Vec::new();
    for round in 0..100 {
        let (client, _) = server.connect(round);
        let path = format!("/{}", round % 7);
        let delete = Request::Delete(DeleteRequest { path: format!("/{}", round % 5), version: -1 });
        let multi = MultiRequest {
            ops: vec![create(&format!("{path}/e"), CreateMode::Ephemeral), set("/"), set(&path)],
        };
        let requests =
            [create(&path, CreateMode::Persistent), Request::Multi(multi), delete, Request::CloseSession(())];
        for request in [get("/", false)].iter().chain(&requests) {
            server.send(client, 1, request);
            let database = server.replica.database();
            if database.last_zxid().counter.is_multiple_of(128) {
                expected.push((database.last_zxid().into(), database.digest()));
            }
        }
    }
    assert_eq!(expected.len(), 3);
    assert_eq!(server.replica.database().digest_log().collect::<Vec<_>>(), expected);
}

/// The directory of a stopped server with a session and three znodes, all in one log file.
fn used_disk() -> SimulatedDisk {
    let disk = SimulatedDisk::new(1);
    let mut server = Server::start(config(), &disk);
    let (client, _) = server.connect(1);
    for path in ["/a", "/b", "/c"] {
        server.ask(client, &create(path, CreateMode::Persistent)).unwrap();
    }
    disk
}

const LOG: &str = "version-2/log.100000001";
const MARK: &str = "version-2/flushed";

/// Why the server does not start. It must have changed nothing.
fn refusal(disk: &SimulatedDisk) -> String {
    let before = disk.files();
    let error = Replica::open(config(), disk.clone(), 1, Instant(0)).unwrap_err();
    assert!(disk.files() == before, "files were changed: {error}");
    error.to_string()
}

#[test]
fn damage_before_valid_transactions_is_refused_or_set_aside() {
    // A wrong byte, zeros in place of a transaction's beginning, and zeros in place of the header.
    for (at, bytes) in [(40, &[0xee][..]), (16, &[0; 20]), (0, &[0; 16])] {
        let damaged = || {
            let disk = used_disk();
            disk.open(LOG).unwrap().write_at(at, bytes).unwrap();
            disk
        };
        assert!(refusal(&damaged()).contains("since the file was flushed"));
        // As ZooKeeper leaves a directory.
        let disk = damaged();
        disk.remove(MARK).unwrap();
        assert!(refusal(&disk).contains("since valid ones follow"));
        // As a crash may leave it.
        disk.create(MARK).unwrap();
        let (from, whole) = (at.min(16) as usize, disk.files().remove(LOG).unwrap());
        let server = Server::start(config(), &disk);
        let aside = format!("version-2/truncated.100000001.{from}");
        assert!(server.reports[0].contains(&aside), "{:?}", server.reports);
        assert!(disk.files()[&aside] == whole[from..]);
    }
}

#[test]
fn what_is_left_of_a_directory_is_not_taken_for_a_new_one() {
    let disk = used_disk();
    disk.remove(LOG).unwrap();
    assert!(refusal(&disk).contains("log.100000001: found no such file"));
    disk.remove("version-2/snapshot.0").unwrap();
    assert!(refusal(&disk).contains("log.100000001: found no such file"));
    disk.remove(MARK).unwrap();
    disk.create("version-2/snapshot.100000004").unwrap().write_at(0, b"ZKSN").unwrap();
    assert!(refusal(&disk).contains("snapshot.100000004: found no end marker"));
}

#[test]
fn snapshot_that_cannot_be_read_is_not_passed_over() {
    for name in ["snapshot.100000009.gz", "snapshot.100000009.snappy"] {
        let disk = used_disk();
        disk.create(&format!("version-2/{name}")).unwrap();
        assert!(refusal(&disk).contains(&format!("{name}: found a compressed snapshot")));
    }
    let disk = used_disk();
    disk.create("version-2/snapshot.100000009").unwrap();
    let error = Replica::open(config(), disk, 1, Instant(0)).unwrap_err().to_string();
    assert!(error.contains("a log that goes on from 1.4 to 1.9"), "{error}");
}

#[test]
fn invalid_messages_from_other_servers_are_reported_and_counted() {
    let mut server = Server::new();
    let from = highwater_core::ServerId(9);
    server.handle(Input::Notification { from, frame: vec![0; 8].into() });
    server.handle(Input::Notification { from, frame: vec![0; 36].into() });
    let link = highwater_ensemble::LinkId(1);
    server.handle(Input::LinkOpened { link, dialled: None });
    server.handle(Input::LinkBytes { link, bytes: vec![0x7f; 64].into() });
    assert_eq!(
        (server.replica.metrics().invalid_messages, server.reports.len()),
        (3, 3),
        "{:?}",
        server.reports
    );
    assert!(server.reports[1].contains("s9, which is not another server"), "{:?}", server.reports);
    assert_eq!(server.stopped, None);
}
