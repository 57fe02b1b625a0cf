//! A server on a real data directory. `.ci/zookeeper-files` uses it to check that ZooKeeper reads our files
//! and that we read ZooKeeper's.
//!
//! `zookeeper_files read DIRECTORY` prints a summary of the directory.
//! `zookeeper_files write DIRECTORY SEED COUNT` first has a client make COUNT changes.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "it tells what it finds")]

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant as Clock, SystemTime, UNIX_EPOCH};

use highwater_core::Rng;
use highwater_ensemble::{ClientId, Config, Input, Instant, Mode, Output, Replica};
use highwater_jute::connect::{ConnectRequest, RequestHeader};
use highwater_jute::request::{CreateRequest, DeleteRequest, MultiRequest, SetDataRequest};
use highwater_jute::{Acl, CreateMode, Request, encode};
use highwater_log::disk::RealDisk;

/// The client's connection.
const CLIENT: ClientId = ClientId(1);

/// The number of changes in flight at a time.
const PIPELINE: u64 = 64;

struct Server {
    replica: Replica<RealDisk>,
    origin: Clock,
    answered: u64,
}

impl Server {
    fn open(directory: &str) -> Result<Self, Box<dyn Error>> {
        let mut config = Config::new(1, [1]);
        config.snapshot_every = 300;
        config.snapshot_slice = 2000;
        config.clock_origin_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis().try_into()?;
        let replica = Replica::open(config, RealDisk::open(directory)?, 1, Instant(0))?;
        let mut server = Self { replica, origin: Clock::now(), answered: 0 };
        while server.replica.status().mode != Mode::Standalone {
            server.go_on()?;
        }
        Ok(server)
    }

    fn now(&self) -> Instant {
        Instant(self.origin.elapsed().as_micros() as u64)
    }

    fn handle(&mut self, input: Input) -> Result<(), Box<dyn Error>> {
        self.replica.handle(self.now(), input);
        self.go_on()
    }

    /// Fires due timers and handles all outputs.
    fn go_on(&mut self) -> Result<(), Box<dyn Error>> {
        if self.replica.deadline().is_some_and(|at| at <= self.now()) {
            self.replica.elapse(self.now());
        }
        while let Some(output) = self.replica.poll() {
            match output {
                Output::Flush => self.replica.flush(self.now()),
                Output::ClientSend { answered, .. } => self.answered += u64::from(answered),
                Output::Stopped(why) => return Err(why.into()),
                Output::Report(what) => eprintln!("{what}"),
                _ => {}
            }
        }
        Ok(())
    }

    fn tell(&self) {
        let database = self.replica.database();
        let counts = database.counts();
        let (zxid, digest) = (i64::from(database.last_zxid()), database.digest());
        println!("zxid 0x{zxid:x} digest {digest} nodes {} sessions {}", counts.nodes, counts.sessions);
    }

    fn write(&mut self, seed: u64, count: u64) -> Result<(), Box<dyn Error>> {
        self.handle(Input::ClientOpened { client: CLIENT, address: IpAddr::V4(Ipv4Addr::LOCALHOST) })?;
        let connect = ConnectRequest { timeout: 30_000, password: vec![0; 16], ..ConnectRequest::default() };
        self.handle(Input::ClientFrame { client: CLIENT, frame: encode(&connect).into() })?;
        let mut rng = Rng::new(seed);
        for number in 0..count {
            let mut frame = encode(&RequestHeader { xid: number as i32 + 1, op: 0 });
            let request = change(&mut rng);
            frame[4..8].copy_from_slice(&request.op().number().to_be_bytes());
            request.write(&mut frame);
            self.handle(Input::ClientFrame { client: CLIENT, frame: frame.into() })?;
            while self.answered + PIPELINE < number {
                self.go_on()?;
            }
        }
        // Give a snapshot in progress time to continue.
        let end = Clock::now() + Duration::from_millis(50);
        while self.answered < count + 1 || Clock::now() < end {
            self.go_on()?;
        }
        Ok(())
    }
}

/// Returns a random change to a small tree. Some are rejected.
fn change(rng: &mut Rng) -> Request {
    let path = |rng: &mut Rng| match rng.below(3) {
        0 => format!("/a{}", rng.below(9)),
        1 => format!("/a{}/b{}", rng.below(9), rng.below(9)),
        _ => format!("/a{}/b{}/c{}", rng.below(9), rng.below(9), rng.below(9)),
    };
    let data = Some(vec![b'x'; rng.below(300) as usize]);
    match rng.below(10) {
        0..=4 => {
            let modes = [
                CreateMode::Persistent,
                CreateMode::Persistent,
                CreateMode::Ephemeral,
                CreateMode::PersistentSequential,
                CreateMode::EphemeralSequential,
            ];
            let flags = modes[rng.below(5) as usize].flags();
            Request::Create(CreateRequest { path: path(rng), data, acl: Acl::open(), flags })
        }
        5..=7 => Request::SetData(SetDataRequest { path: path(rng), data, version: -1 }),
        8 => Request::Delete(DeleteRequest { path: path(rng), version: -1 }),
        _ => {
            let ops = vec![
                Request::SetData(SetDataRequest { path: path(rng), data, version: -1 }),
                Request::Delete(DeleteRequest { path: path(rng), version: -1 }),
            ];
            Request::Multi(MultiRequest { ops })
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["read", directory] => Server::open(directory)?.tell(),
        ["write", directory, seed, count] => {
            let mut server = Server::open(directory)?;
            server.write(seed.parse()?, count.parse()?)?;
            server.tell();
        }
        _ => return Err("zookeeper_files read DIRECTORY | write DIRECTORY SEED COUNT".into()),
    }
    Ok(())
}
