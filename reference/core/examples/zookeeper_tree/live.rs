//! Sends the same random requests to a real server and to ours.

use std::error::Error;
use std::io::ErrorKind;
use std::time::{Duration, Instant};

use highwater_core::Token;
use highwater_core::coordination::password;
use highwater_jute::request::AuthRequest;
use highwater_jute::response::{MultiResponse, OpResult};
use highwater_jute::{Request, Response, Stat};

use crate::requests::Requests;
use crate::wire::Wire;
use crate::world::{Frame, World, settings};

const CLIENTS: usize = 3;

struct Pair {
    token: Token,
    wire: Wire,
}

pub(crate) fn run(address: &str, seed: u64, count: usize) -> Result<(), Box<dyn Error>> {
    let mut world = World::new(settings());
    let mut requests = Requests::new(seed, true);
    let mut next_token = 0;
    let mut pairs = Vec::new();
    wait_for(address)?;
    for _ in 0..CLIENTS {
        pairs.push(begin(address, &mut world, &mut next_token)?);
    }
    let (mut requested, mut refused, mut events) = (0, 0, 0);
    while requested < count {
        let index = requests.below(CLIENTS as u64) as usize;
        let zxid = world.zxid.into();
        let mut batch: Vec<Request> = match requests.below(100) {
            // Close the session and start a new one.
            0 => vec![Request::CloseSession(())],
            1 => {
                let name = ["ann", "bob"][requests.below(2) as usize];
                let auth = format!("{name}:{name}").into_bytes();
                vec![
                    Request::Auth(AuthRequest { kind: 0, scheme: "digest".to_owned(), auth }),
                    Request::WhoAmI(()),
                ]
            }
            // Break the connection and reconnect.
            2 => {
                let pair = &mut pairs[index];
                world.disconnect(pair.token);
                next_token += 1;
                pair.token = next_token;
                world.resume(pair.token, pair.wire.session);
                pair.wire = Wire::connect(address, pair.wire.session, pair.wire.password.clone(), zxid)?;
                continue;
            }
            // Pipelined requests.
            3..=40 => (0..1 + requests.below(12)).map(|_| requests.any(zxid)).collect(),
            _ => vec![requests.any(zxid)],
        };
        // ZooKeeper may check a request right after an ACL change against either the old or the new ACL.
        if let Some(at) = batch.iter().position(|request| matches!(request, Request::SetAcl(_))) {
            batch.truncate(at + 1);
        }
        // ZooKeeper writes characters beyond 16 bits as surrogate pairs, which is invalid UTF-8, and reads
        // them back as six other characters.
        batch.retain(|request| !format!("{request:?}").contains(|it| it > '\u{ffff}'));
        if batch.is_empty() {
            continue;
        }
        let pair = &mut pairs[index];
        let theirs = pair
            .wire
            .ask(&batch)
            .map_err(|error| format!("{error}, after {requested} requests, at {batch:#?}"))?;
        let ours = world.ask(pair.token, batch.clone());
        let (theirs, ours) = (comparable(theirs), comparable(ours));
        if theirs != ours {
            let differ = theirs.iter().zip(&ours).position(|(theirs, ours)| theirs != ours);
            let at = differ.unwrap_or(theirs.len().min(ours.len()));
            return Err(format!(
                "after {requested} requests of seed {seed}, client {index} asks {batch:#?}\nframe {at} from ZooKeeper: {:#?}\nfrom us: {:#?}",
                theirs.get(at),
                ours.get(at)
            )
            .into());
        }
        requested += batch.len();
        refused += ours.iter().filter(|frame| matches!(frame, Frame::Answer(Err(_), _))).count();
        events += ours.iter().filter(|frame| matches!(frame, Frame::Event(..))).count();
        if matches!(batch[..], [Request::CloseSession(())]) {
            world.disconnect(pair.token);
            *pair = begin(address, &mut world, &mut next_token)?;
        }
    }
    let nodes = world.database.counts().nodes;
    println!(
        "{requested} requests, {refused} refused, {events} events, {nodes} nodes at the end: all the same"
    );
    Ok(())
}

/// Waits until the server responds, since it starts listening earlier. The probe asks for a session that
/// cannot exist, so it leaves no state behind.
fn wait_for(address: &str) -> Result<(), Box<dyn Error>> {
    let started_at = Instant::now();
    loop {
        match Wire::connect(address, 1, vec![0; 16], 0) {
            Err(error) if error.kind() == ErrorKind::InvalidData => return Ok(()),
            Err(error) if started_at.elapsed() > Duration::from_secs(60) => return Err(error.into()),
            _ => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

fn begin(address: &str, world: &mut World, next_token: &mut Token) -> Result<Pair, Box<dyn Error>> {
    let wire = Wire::connect(address, 0, vec![0; 16], 0)?;
    if wire.password != password(wire.session) {
        return Err(format!("the session {:#x} has another password", wire.session).into());
    }
    *next_token += 1;
    world.connect(*next_token, wire.session, 40_000);
    Ok(Pair { token: *next_token, wire })
}

/// Normalizes what may differ between two servers: times, the order of names, and the order of one
/// transaction's events.
fn comparable(mut frames: Vec<Frame>) -> Vec<Frame> {
    for frame in &mut frames {
        if let Frame::Answer(Ok(response), _) = frame {
            even(response);
        }
    }
    let is_same = |a: &Frame, b: &Frame| match (a, b) {
        (Frame::Event(_, a), Frame::Event(_, b)) => a == b,
        _ => false,
    };
    for run in frames.chunk_by_mut(is_same) {
        run.sort_by_key(|frame| match frame {
            Frame::Event(event, _) => (event.path.clone(), event.kind),
            Frame::Answer(..) => (String::new(), 0),
        });
    }
    frames
}

fn even(response: &mut Response) {
    match response {
        Response::Exists(stat) | Response::SetData(stat) | Response::SetAcl(stat) => timeless(stat),
        Response::GetData(data) => timeless(&mut data.stat),
        Response::GetAcl(acl) => timeless(&mut acl.stat),
        Response::GetChildren(children) | Response::GetEphemerals(children) => children.children.sort(),
        Response::GetChildren2(children) => {
            children.children.sort();
            timeless(&mut children.stat);
        }
        Response::Create2(created) | Response::CreateContainer(created) | Response::CreateTtl(created) => {
            timeless(&mut created.stat);
        }
        Response::Multi(MultiResponse { results }) | Response::MultiRead(MultiResponse { results }) => {
            for result in results {
                match result {
                    OpResult::Create2(created) => timeless(&mut created.stat),
                    OpResult::SetData(stat) => timeless(stat),
                    OpResult::GetChildren(children) => children.children.sort(),
                    OpResult::GetData(data) => timeless(&mut data.stat),
                    _ => {}
                }
            }
        }
        Response::WhoAmI(who) => {
            who.clients.sort_by(|a, b| (&a.auth_scheme, &a.user).cmp(&(&b.auth_scheme, &b.user)))
        }
        _ => {}
    }
}

fn timeless(stat: &mut Stat) {
    (stat.ctime, stat.mtime) = (0, 0);
}
