//! Cases on a ZooKeeper server whose responses a proxy damages.

use std::fs;
use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread::spawn;

use super::{number, read_frame, write_frame};
use crate::coordination::Server;
use crate::support::{contains, ends, scratch, utf8};

const CREATE2: i32 = 15;
const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
const SET_DATA: i32 = 5;
const PING: i32 = 11;
const HEADER: usize = 16;

/// Given a request's type and its response, returns the response to send instead, if any.
type Damage = fn(i32, Vec<u8>) -> Option<Vec<u8>>;

/// The case sets no watch, so each request has one response.
fn forward(mut client: TcpStream, server: &str, damage: Damage) -> io::Result<()> {
    let (mut server, mut first) = (TcpStream::connect(server)?, [0]);
    if client.peek(&mut first)? == 1 && first == *b"s" {
        io::copy(&mut (&client).take(4), &mut server)?;
        io::copy(&mut server, &mut client)?;
        return client.shutdown(Shutdown::Write);
    }
    write_frame(&mut server, &read_frame(&mut client)?)?;
    write_frame(&mut client, &read_frame(&mut server)?)?;
    loop {
        let request = read_frame(&mut client)?;
        write_frame(&mut server, &request)?;
        if let Some(response) = damage(number(&request[4..]), read_frame(&mut server)?) {
            write_frame(&mut client, &response)?;
        }
    }
}

fn play(code: i32, damage: Damage) -> String {
    let (server, listener) = (Server::start(), TcpListener::bind("127.0.0.1:0").expect("a port"));
    let target = format!("zookeeper:{}", listener.local_addr().expect("its address"));
    let address = server.address.clone();
    spawn(move || {
        for client in listener.incoming().flatten() {
            let address = address.clone();
            spawn(move || forward(client, &address, damage));
        }
    });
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
    let printed = play(3, |op, response| (op == PING).then_some(response));
    contains(&printed, &["cannot be created: no response within 30 s"]);
}
