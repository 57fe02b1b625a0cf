//! Snapshots taken while transactions continue (`coordination/snapshot/1`, `coordination/snapshot/2`).

use highwater_core::Zxid;
use highwater_core::coordination::{Client, Database, Loader, Snapshot};
use highwater_jute::request::{PathRequest, ReadRequest};
use highwater_jute::txn::{CloseSessionTxn, CreateTxn, DeleteTxn, SetDataTxn};
use highwater_jute::{Acl, Id, Request, Response, Stat, Transaction, Txn, TxnHeader};
use proptest::prelude::*;

use crate::coordination::requests::Requests;
use crate::coordination::world::{World, load, settings};

/// A node's full state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Dumped {
    pub(crate) path: String,
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) stat: Stat,
    /// The number of descendants.
    pub(crate) below: i32,
    acl: Vec<Acl>,
}

fn read(database: &mut Database, request: &Request) -> Response {
    let administrator = [Id { scheme: "super".to_owned(), id: String::new() }];
    let client = Client { connection: 0, session: 0, identities: &administrator };
    let mut body = Vec::new();
    database.read(&client, request, &mut body).expect("the administrator reads all");
    Response::read(request.op(), &mut &body[..]).expect("a response")
}

/// All nodes, sorted by path.
pub(crate) fn dump(database: &mut Database) -> Vec<Dumped> {
    let mut nodes = Vec::new();
    let mut left = vec!["/".to_owned()];
    while let Some(path) = left.pop() {
        let request = ReadRequest { path: path.clone(), watch: false };
        let Response::GetData(data) = read(database, &Request::GetData(request.clone())) else {
            unreachable!()
        };
        let Response::GetChildren(names) = read(database, &Request::GetChildren(request)) else {
            unreachable!()
        };
        let acl = read(database, &Request::GetAcl(PathRequest { path: path.clone() }));
        let Response::GetAcl(acl) = acl else { unreachable!() };
        let below = read(database, &Request::GetAllChildrenNumber(PathRequest { path: path.clone() }));
        let Response::GetAllChildrenNumber(below) = below else { unreachable!() };
        let above = path.trim_end_matches('/');
        left.extend(names.children.iter().map(|name| format!("{above}/{name}")));
        nodes.push(Dumped { path, data: data.data, stat: data.stat, below: below.number, acl: acl.acl });
    }
    nodes.sort_by(|a, b| a.path.cmp(&b.path));
    nodes
}

/// A world after `count` random requests from three clients.
fn busy(seed: u64, hostile: bool, count: u64) -> (World, Requests) {
    let (mut world, mut requests) = (World::new(settings()), Requests::new(seed, hostile));
    for client in 1..=3 {
        world.connect(client, client as i64, 10_000);
    }
    work(&mut world, &mut requests, count);
    (world, requests)
}

fn work(world: &mut World, requests: &mut Requests, count: u64) {
    for _ in 0..count {
        let client = 1 + requests.below(3);
        let request = requests.any(world.zxid.into());
        // Also close and open sessions.
        if requests.below(30) == 0 {
            world.ask(client, vec![Request::CloseSession(())]);
            let session = i64::from(world.zxid) + 1000;
            world.connect(client, session, 10_000);
        }
        world.ask(client, vec![request]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn snapshot_taken_under_change_leads_to_the_same_tree(seed: u64) {
        let (mut world, mut requests) = busy(seed, true, 150);
        // Two concurrent snapshots, written in chunks of different sizes.
        let mut snapshots: Vec<(Option<Snapshot>, Vec<u8>, Zxid)> = Vec::new();
        for _ in 0..2 {
            let snapshot = world.database.begin_snapshot();
            let zxid = snapshot.zxid();
            snapshots.push((Some(snapshot), Vec::new(), zxid));
            work(&mut world, &mut requests, 5);
        }
        while snapshots.iter().any(|(snapshot, ..)| snapshot.is_some()) {
            for (open, bytes, _) in &mut snapshots {
                let size = requests.below(300) as usize;
                if let Some(mut snapshot) = open.take() {
                    if world.database.write_snapshot(&mut snapshot, size, bytes) {
                        *open = Some(snapshot);
                    } else {
                        world.database.finish_snapshot(snapshot);
                    }
                }
            }
            let count = requests.below(10);
            work(&mut world, &mut requests, count);
        }
        work(&mut world, &mut requests, 5);
        let expected = dump(&mut world.database);
        for (_, bytes, zxid) in &snapshots {
            let mut rest = &bytes[..];
            let mut database = load(&mut rest, *zxid, 100).expect("a snapshot").expect("it is complete");
            prop_assert!(rest.is_empty(), "{} bytes follow the snapshot", rest.len());
            for transaction in world.log.iter().filter(|transaction| transaction.header.zxid > i64::from(*zxid)) {
                database.catch_up(transaction.clone());
            }
            prop_assert_eq!(dump(&mut database), expected.clone());
            prop_assert_eq!(database.sessions().collect::<Vec<_>>(), world.database.sessions().collect::<Vec<_>>());
            prop_assert_eq!(database.digest(), world.database.digest());
            prop_assert_eq!(database.counts().bytes, world.database.counts().bytes);
            let ephemerals = |database: &Database| {
                let mut ephemerals: Vec<_> = database.ephemerals().collect();
                ephemerals.sort();
                ephemerals
            };
            prop_assert_eq!(ephemerals(&database), ephemerals(&world.database));
        }
    }

    #[test]
    fn damaged_snapshot_is_refused_or_read(seed: u64) {
        let (mut world, mut requests) = busy(seed, true, 50);
        let mut snapshot = world.database.begin_snapshot();
        let mut bytes = Vec::new();
        prop_assert!(!world.database.write_snapshot(&mut snapshot, usize::MAX, &mut bytes));
        for _ in 0..50 {
            let mut damaged = bytes.clone();
            let at = requests.below(damaged.len() as u64) as usize;
            damaged[at] = requests.below(256) as u8;
            // The loader must not panic, whatever it makes of the bytes.
            let mut loader = Loader::new(settings());
            if loader.read(&damaged).is_ok_and(|progress| progress.is_complete) {
                let mut database = loader.finish(Zxid::ZERO).expect("it is complete");
                for transaction in &world.log {
                    database.catch_up(transaction.clone());
                }
            }
        }
    }
}

/// No path breaks the tree, even one from a corrupt log or a bogus leader.
#[test]
fn transactions_with_odd_paths_do_no_harm() {
    let odd = ["", "/", "//", "//a", "/a//", "/a/", "a", "/a/b", "/a//b", "/zookeeper", "/\0"];
    let mut database = Database::new(settings());
    let mut zxid = 0;
    let mut apply = |database: &mut Database, txn: Txn| {
        zxid += 1;
        let header = TxnHeader { session_id: 5, zxid, op: txn.op().number(), ..TxnHeader::default() };
        database.catch_up(Transaction { header, txn, digest: None });
    };
    for round in 0..3 {
        for path in odd.into_iter().chain(odd.into_iter().rev()).map(str::to_owned) {
            let create = CreateTxn { path: path.clone(), ephemeral: round == 1, ..CreateTxn::default() };
            apply(&mut database, Txn::Create(create));
            apply(&mut database, Txn::SetData(SetDataTxn { path: path.clone(), ..SetDataTxn::default() }));
            if round == 2 {
                apply(&mut database, Txn::Delete(DeleteTxn { path }));
            }
        }
        apply(&mut database, Txn::CloseSession(CloseSessionTxn { paths: None }));
        assert_eq!(database.ephemerals().len(), 0);
    }
    assert!(database.counts().nodes >= 1);
}

#[test]
fn snapshot_that_is_cut_off_is_not_complete() {
    let (mut world, _) = busy(1, false, 50);
    let mut snapshot = world.database.begin_snapshot();
    let mut bytes = Vec::new();
    assert!(!world.database.write_snapshot(&mut snapshot, usize::MAX, &mut bytes));
    for end in 0..bytes.len() {
        let mut loader = Loader::new(settings());
        assert!(!loader.read(&bytes[..end]).expect("what is there is sound").is_complete);
        assert!(loader.finish(Zxid::ZERO).is_none());
    }
}
