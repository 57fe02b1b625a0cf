//! Cases and the workload on a ZooKeeper server whose responses a proxy damages.

use std::fs;
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc;
use std::thread::spawn;

use super::{number, read_frame, write_frame};
use crate::coordination::Server;
use crate::support::{command, contains, ends, scratch, text, utf8};

const CREATE2: i32 = 15;
const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
const SET_DATA: i32 = 5;
const PING: i32 = 11;
const AUTH: i32 = 100;
const HEADER: usize = 16;

/// In place of a request's type.
const CONNECT: i32 = i32::MIN;
const EVENT: i32 = 0;

/// Given a request's type and its response, returns the response to send instead, if any.
type Damage = fn(i32, Vec<u8>) -> Option<Vec<u8>>;

fn forward(mut client: TcpStream, server: &str, damage: Damage) -> io::Result<()> {
    let (mut server, mut first) = (TcpStream::connect(server)?, [0]);
    if client.peek(&mut first)? == 1 && first[0].is_ascii_lowercase() {
        io::copy(&mut (&client).take(4), &mut server)?;
        io::copy(&mut server, &mut client)?;
        return client.shutdown(Shutdown::Write);
    }
    let (mut from, mut to, (sent, types)) = (client.try_clone()?, server.try_clone()?, mpsc::channel());
    [&client, &server].iter().try_for_each(|socket| socket.set_nodelay(true))?;
    spawn(move || {
        let mut connect = Some(CONNECT);
        while let Ok(request) = read_frame(&mut from) {
            let op = connect.take().unwrap_or_else(|| number(&request[4..]));
            if sent.send(op).is_err() || write_frame(&mut to, &request).is_err() {
                break;
            }
        }
        to.shutdown(Shutdown::Write)
    });
    while let Ok(response) = read_frame(&mut server) {
        let op = if number(&response) == -1 { EVENT } else { types.recv().expect("its request") };
        damage(op, response).iter().try_for_each(|frame| write_frame(&mut client, frame))?;
    }
    client.shutdown(Shutdown::Both)
}

/// The server, and the target that reaches it through the proxy.
fn damaged_server(damage: Damage) -> (Server, String) {
    let (server, listener) = (Server::start(), TcpListener::bind("127.0.0.1:0").expect("a port"));
    let target = format!("zookeeper:{}", listener.local_addr().expect("its address"));
    let address = server.address.clone();
    spawn(move || {
        for client in listener.incoming().flatten() {
            let address = address.clone();
            spawn(move || forward(client, &address, damage));
        }
    });
    (server, target)
}

fn play(code: i32, damage: Damage) -> String {
    let (_server, target) = damaged_server(damage);
    let file = scratch("home").join("mine.scenario");
    fs::write(&file, "title: mine\nensemble: n1\n\ncreate c1 /a 1\nset c1 /a 2\n").expect("a scenario");
    ends(code, &["replay", utf8(&file), "--target", &target])
}

fn without_body<const OP: i32>(op: i32, mut response: Vec<u8>) -> Option<Vec<u8>> {
    response.truncate(if op == OP { HEADER } else { usize::MAX });
    Some(response)
}

#[test]
fn undamaged_responses_pass() {
    play(0, |_, response| Some(response));
}

#[test]
fn response_without_a_body_is_a_violation() {
    let damages: [(&str, Damage); 3] = [
        ("create2", without_body::<CREATE2>),
        ("setData", without_body::<SET_DATA>),
        ("getData", without_body::<GET_DATA>),
    ];
    for (request, damage) in damages {
        let found = format!("sent a response to {request} that cannot be decoded");
        contains(&play(1, damage), &[&found, "coordination/order/2"]);
    }
}

#[test]
fn list_that_claims_two_billion_elements_is_a_violation() {
    let printed = play(1, |op, response| match op {
        GET_CHILDREN => Some([&response[..HEADER], &i32::MAX.to_be_bytes()].concat()),
        _ => Some(response),
    });
    contains(&printed, &["sent a response to getChildren that cannot be decoded"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_answers_only_pings_gets_no_verdict() {
    let printed = play(3, |op, response| matches!(op, CONNECT | PING).then_some(response));
    contains(&printed, &["cannot be created: no response within 30 s"]);
}

#[test]
#[ignore = "slow: .ci/slow-tests"]
fn slow_server_that_opens_no_session_gets_no_verdict() {
    contains(&play(3, |_, _| None), &["cannot be created: no server opened a session in time"]);
}

/// The history of a workload that fails.
fn failed_workload(damage: Damage) -> String {
    let ((_server, target), home) = (damaged_server(damage), scratch("home"));
    let mut run = command(&["conformance", "--target", &target, "workload", "--workload-time", "1s"]);
    let printed = text(&run.current_dir(&home).output().expect("the command runs"));
    contains(&printed, &["coordination/order/2"]);
    fs::read_to_string(home.join("highwater-zookeeper-seed-1.jsonl")).expect("a history")
}

#[test]
fn workload_reports_fields_that_its_own_clients_do_not_need() {
    fn is_nth(counts: &AtomicUsize, nth: usize) -> bool {
        counts.fetch_add(1, Relaxed) == nth
    }
    static COUNTS: [AtomicUsize; 3] = [const { AtomicUsize::new(0) }; 3];
    let history = failed_workload(|op, mut response| {
        match op {
            EVENT if is_nth(&COUNTS[0], 0) => response[HEADER + 7] = 0,
            CONNECT if is_nth(&COUNTS[1], 8) => *response.last_mut()? = 1,
            AUTH if is_nth(&COUNTS[2], 3) => response[..4].fill(0),
            _ => {}
        }
        Some(response)
    });
    contains(&history, &["an event with the state 0", "a read-only session", "xid 0, expected -4"]);
}
