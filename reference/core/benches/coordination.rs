//! Benchmarks the coordination core: `cargo bench -p highwater-core --bench coordination [-- NODES]`, with a
//! million nodes by default.
//!
//! It uses one thread, with no network or disk. Each write is prepared and applied as on a leader. Requests
//! are built beforehand and not timed. Times are CPU time.
#![allow(clippy::print_stdout, reason = "that is what a bench is for")]

#[path = "../../../model/benches/support/machine.rs"]
mod machine;

use std::hint::black_box;
use std::time::Duration;

use highwater_core::coordination::{Client, Database, IncomingRequest, Loader, Proposer, Settings};
use highwater_core::{Instant, Rng, ServerId, Zxid};
use highwater_jute::request::{
    CreateRequest, CreateSessionRequest, DeleteRequest, ReadRequest, SetDataRequest,
};
use highwater_jute::{Acl, CreateMode, Request};
use rustix::time::{ClockId, clock_gettime};

struct Leader {
    database: Database,
    proposer: Proposer,
    zxid: Zxid,
    now: Instant,
}

impl Leader {
    fn new() -> Self {
        let database = Database::new(Settings::default());
        let proposer = Proposer::new(&database, Duration::from_secs(2), Instant(0));
        Self { database, proposer, zxid: Zxid::ZERO, now: Instant(0) }
    }

    fn write(&mut self, session: i64, request: Request) {
        self.zxid.counter += 1;
        let requested = IncomingRequest { session, cxid: 0, via: ServerId(1), identities: &[], request };
        let transaction = self.proposer.prepare(&self.database, requested, self.zxid, 0, self.now);
        self.database.apply(transaction).expect("a write that is granted");
    }

    fn begin(&mut self, session: i64) {
        self.write(session, Request::CreateSession(CreateSessionRequest { timeout: 10_000 }));
    }
}

fn create(path: String, mode: CreateMode) -> Request {
    Request::Create(CreateRequest { path, data: Some(vec![7; 16]), acl: Acl::open(), flags: mode.flags() })
}

fn run(name: &str, count: usize, work: impl FnOnce()) {
    let before = cpu_time();
    work();
    let took = cpu_time() - before;
    println!(
        "{name:<44} {:>8.0} ns each, {:>7.3} s in all",
        took.as_nanos() as f64 / count as f64,
        took.as_secs_f64()
    );
}

fn cpu_time() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).expect("below a second"))
}

fn main() {
    let nodes: usize =
        std::env::args().skip(1).find_map(|argument| argument.parse().ok()).unwrap_or(1_000_000);
    println!("{}\n", machine::describe());
    let mut leader = Leader::new();
    leader.begin(1);
    let parents = nodes.div_ceil(1000);
    for parent in 0..parents {
        leader.write(1, create(format!("/p{parent:04}"), CreateMode::Persistent));
    }
    let path = |index: usize| format!("/p{:04}/n{index:08}", index % parents);

    let before = resident();
    for chunk in 0..10 {
        let range = nodes * chunk / 10..nodes * (chunk + 1) / 10;
        let requests: Vec<Request> = range.map(|index| create(path(index), CreateMode::Persistent)).collect();
        let count = requests.len();
        run(&format!("create, {} nodes there", nodes * chunk / 10), count, || {
            requests.into_iter().for_each(|request| leader.write(1, request));
        });
    }
    let taken = resident().saturating_sub(before);
    println!(
        "{:<44} {:>8.0} bytes each, {:.0} MiB in all",
        "memory, 16 bytes of data",
        taken as f64 / nodes as f64,
        taken as f64 / 1048576.0
    );

    let mut rng = Rng::new(1);
    let count = 200_000;
    let mut some = || path(rng.below(nodes as u64) as usize);
    let sets: Vec<Request> = (0..count)
        .map(|_| Request::SetData(SetDataRequest { path: some(), data: Some(vec![8; 16]), version: -1 }))
        .collect();
    run("set", count, || sets.into_iter().for_each(|request| leader.write(1, request)));
    let gets: Vec<Request> =
        (0..count).map(|_| Request::GetData(ReadRequest { path: some(), watch: false })).collect();
    let client = Client { connection: 1, session: 1, identities: &[] };
    let mut out = Vec::new();
    run("get", count, || {
        for request in &gets {
            out.clear();
            leader.database.read(&client, request, &mut out).expect("a node");
            black_box(&out);
        }
    });
    let list = Request::GetChildren(ReadRequest { path: "/p0000".to_owned(), watch: false });
    run("children, a thousand", 1000, || {
        for _ in 0..1000 {
            out.clear();
            leader.database.read(&client, &list, &mut out).expect("a node");
        }
    });

    let mut slices = Vec::new();
    let mut snapshot = leader.database.begin_snapshot();
    let mut longest = Duration::ZERO;
    run("snapshot, in slices of 64 KiB", nodes, || {
        loop {
            let before = cpu_time();
            let mut slice = Vec::with_capacity(1 << 17);
            let more = leader.database.write_snapshot(&mut snapshot, 1 << 16, &mut slice);
            longest = longest.max(cpu_time() - before);
            slices.push(slice);
            if !more {
                break;
            }
        }
    });
    leader.database.finish_snapshot(snapshot);
    let bytes = slices.concat();
    println!("{:<44} {:>8.0} µs the longest slice, {} MiB", "", longest.as_micros(), bytes.len() >> 20);
    run("snapshot read back", nodes, || {
        let mut loader = Loader::new(Settings::default());
        assert!(loader.read(&bytes).expect("a snapshot").is_complete);
        let database = loader.finish(Zxid::ZERO).expect("it is complete");
        assert_eq!(database.counts().nodes, leader.database.counts().nodes);
    });
    let deletes: Vec<Request> = (0..nodes / 2)
        .map(|index| Request::Delete(DeleteRequest { path: path(index), version: -1 }))
        .collect();
    run("delete", nodes / 2, || deletes.into_iter().for_each(|request| leader.write(1, request)));

    let sessions = 10_000;
    run("session with an ephemeral node", sessions, || {
        for session in 2..2 + sessions as i64 {
            leader.begin(session);
            leader.write(session, create(format!("/e{session}"), CreateMode::Ephemeral));
        }
    });
    leader.now = Instant(60_000_000);
    leader.proposer.touch(1, 10_000, leader.now);
    run("their end, all at once", sessions, || {
        let mut ended = 0;
        while let Some(session) = leader.proposer.expire(leader.now) {
            leader.write(session, Request::CloseSession(()));
            ended += 1;
        }
        assert!(ended >= sessions);
    });
    assert_eq!(leader.database.counts().ephemerals, 0);
}

/// The resident memory of this process, in bytes.
fn resident() -> u64 {
    let kibibytes = machine::field("/proc/self/status", "VmRSS");
    kibibytes
        .and_then(|text| text.split(' ').next()?.parse::<u64>().ok())
        .map_or(0, |kibibytes| kibibytes << 10)
}
