//! A leader's snapshot already shows some of the transactions behind it. A client reads the result.

use highwater_conformance_history::zookeeper::Op;
use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader};
use highwater_jute::data::{StatPersisted, perms};
use highwater_jute::quorum::packet;
use highwater_jute::request::PathRequest;
use highwater_jute::response::GetAclResponse;
use highwater_jute::snapshot::{AclEntry, NodeRecord, SessionTimeout};
use highwater_jute::txn::{
    CloseSessionTxn, CreateSessionTxn, CreateTxn, DeleteTxn, MultiTxn, SetAclTxn, SetDataTxn,
};
use highwater_jute::{Acl, Record, Request, Txn};
use tokio::time::Instant;

use super::broadcasts::{Broadcast, established};
use super::commits::SESSION_TIMEOUT_MS;
use super::wire::{PATIENCE, SIGNATURE, snapshot};
use super::{Broken, Connection, Nemesis, Peers, Played, SERVER, Stop, frame, same, what, widen};
use crate::workload::Requirement;
use crate::workload::zookeeper::codec::error_name;
use crate::workload::zookeeper::session::{exchange, read, write_request};

const REPLAYS: Requirement =
    ("coordination/snapshot/2", "that replaying a transaction over a later state is harmless");

/// The ids of ACLs in the snapshot. The last ACL came into use after the snapshot had listed the others.
const OPEN: i64 = -1;
const LISTED: i64 = 1;
const UNLISTED: i64 = 1000;

/// The permissions that they give to everyone.
const OPEN_PERMS: i32 = perms::ALL;
const LISTED_PERMS: i32 = perms::READ | perms::WRITE;
const UNLISTED_PERMS: i32 = perms::READ;

const EPHEMERAL: &str = "/g/x";

/// The snapshot: each znode's ACL, the children ever created, and its pzxid as a number of [`transactions`].
const SAVED: [(&str, i64, i32, i64); 13] = [
    ("/a", OPEN, 1, 0),
    ("/a/x", OPEN, 2, 5),
    ("/a/x/y", OPEN, 1, 4),
    ("/a/x/y/z", OPEN, 0, 4),
    ("/a/x/z", OPEN, 0, 5),
    ("/b", LISTED, 1, 0),
    ("/c", OPEN, 1, 12),
    ("/c/x", UNLISTED, 0, 12),
    ("/d", UNLISTED, 0, 0),
    ("/e", OPEN, 1, 0),
    ("/f", OPEN, 1, 0),
    ("/g", OPEN, 1, 0),
    (EPHEMERAL, OPEN, 0, 0),
];

/// The znodes that are left: their permissions, version, cversion and number of children, and their pzxid.
const LEFT: [(&str, i32, [i32; 3], i64); 10] = [
    ("/a", OPEN_PERMS, [0, 3, 1], 2),
    ("/a/x", OPEN_PERMS, [0, 4, 0], 8),
    ("/b", LISTED_PERMS, [0, 2, 0], 11),
    ("/c", OPEN_PERMS, [0, 1, 1], 12),
    ("/c/x", UNLISTED_PERMS, [0, 0, 0], 12),
    ("/d", UNLISTED_PERMS, [0, 0, 0], 0),
    ("/e", OPEN_PERMS, [1, 3, 1], 14),
    ("/e/y", OPEN_PERMS, [0, 0, 0], 14),
    ("/f", OPEN_PERMS, [0, 2, 0], 15),
    ("/g", OPEN_PERMS, [0, 2, 0], 15),
];

/// Shorter than the signature, so that is split too.
const PIECE: usize = 11;

/// What one session did while the snapshot was taken.
fn transactions() -> [Txn; 15] {
    let create = |path: &str, perms, parent_cversion| {
        let (path, acl) = (path.to_owned(), vec![Acl::world(perms)]);
        Txn::Create(CreateTxn { path, data: None, acl, ephemeral: false, parent_cversion })
    };
    let delete = |path: &str| Txn::Delete(DeleteTxn { path: path.to_owned() });
    let set = |path: &str| Txn::SetData(SetDataTxn { path: path.to_owned(), data: None, version: 1 });
    let set_acl = |path: &str| {
        Txn::SetAcl(SetAclTxn { path: path.to_owned(), acl: vec![Acl::world(UNLISTED_PERMS)], version: 1 })
    };
    [
        // The snapshot has this znode's successor, with descendants. None of those stays, since ZooKeeper
        // 3.9.5 would not list it as a child.
        delete("/a/x"),
        create("/a/x", OPEN_PERMS, 2),
        create("/a/x/y", OPEN_PERMS, 1),
        create("/a/x/y/z", OPEN_PERMS, 1),
        create("/a/x/z", OPEN_PERMS, 2),
        delete("/a/x/y/z"),
        delete("/a/x/y"),
        delete("/a/x/z"),
        // It lacks this one, and has its parent from before.
        set("/b/x"),
        set_acl("/b/x"),
        delete("/b/x"),
        create("/c/x", UNLISTED_PERMS, 1),
        set_acl("/d"),
        Txn::Multi(MultiTxn { txns: vec![delete("/e/x"), create("/e/y", OPEN_PERMS, 2), set("/e")] }),
        // A session's znodes go whether or not its close lists them.
        Txn::CloseSession(CloseSessionTxn { paths: Some(vec!["/f/x".to_owned()]) }),
    ]
}

/// The snapshot that began at this zxid.
fn fuzzy_tree(session_id: i64, zxid: i64) -> Vec<u8> {
    let znodes = SAVED.map(|(path, acl, cversion, number)| {
        let ephemeral_owner = if path == EPHEMERAL { session_id } else { 0 };
        let stat = StatPersisted { cversion, ephemeral_owner, pzxid: zxid + number, ..Default::default() };
        (path, NodeRecord { data: None, acl, stat })
    });
    let sessions = vec![SessionTimeout { session_id, timeout: SESSION_TIMEOUT_MS }];
    snapshot(sessions, vec![AclEntry { id: LISTED, acl: vec![Acl::world(LISTED_PERMS)] }], znodes.into())
}

fn client_failed(broken: Broken) -> String {
    format!("a client's connection failed: {broken:?}")
}

/// A client connects, and the leader commits the session that its server asks for.
async fn open_session(leader: &mut Broadcast, address: &str) -> Played<Connection> {
    let end = Instant::now() + PATIENCE;
    let mut client = Connection::open(SERVER, address, end).await.map_err(client_failed)?;
    let request = ConnectRequest { timeout: SESSION_TIMEOUT_MS, password: vec![0; 16], ..Default::default() };
    let connect = exchange::<ConnectResponse>(&mut client, |out| request.write(out), end + PATIENCE);
    let commit = async {
        let ((.., forwarded), _) = leader.link.find("REQUEST", |it| it.0 == packet::REQUEST).await?;
        let mut rest = &forwarded[..];
        let (Ok(session), Ok(cxid)) = (i64::read(&mut rest), i32::read(&mut rest)) else {
            return Err("a REQUEST came without a session and an xid".to_owned());
        };
        let txn = Txn::CreateSession(CreateSessionTxn { timeout: SESSION_TIMEOUT_MS });
        leader.propose_for(session, cxid, txn);
        leader.commit(leader.proposed);
        leader.flush().await
    };
    tokio::try_join!(async { connect.await.map_err(client_failed) }, commit)?;
    Ok(client)
}

/// A znode's ACL and stat, or the name of the error.
async fn get_acl(client: &mut Connection, xid: i32, path: &str) -> Result<Played<GetAclResponse>, Broken> {
    let (mut bytes, end) = (Vec::new(), Instant::now() + PATIENCE);
    frame(&mut bytes, |out| write_request(out, xid, &Request::GetAcl(PathRequest { path: path.to_owned() })));
    client.send(&bytes, end).await?;
    let response = client.receive(end).await?;
    let mut body = &response[..];
    match read::<ReplyHeader>(&mut body)?.err {
        0 => read(&mut body).map(Ok),
        code => Ok(Err(error_name(code))),
    }
}

impl Peers {
    pub(super) async fn send_fuzzy_snapshot(
        &mut self,
        nemesis: &mut Nemesis<'_, Op>,
        client_address: &str,
    ) -> Result<(), Stop> {
        let step = what("serve a fuzzy snapshot and the transactions behind it");
        nemesis.require(REPLAYS, &step, async || self.replay(client_address).await).await
    }

    async fn replay(&mut self, client_address: &str) -> Played {
        let (mut link, _, epoch) = self.propose("a leader and its followers", established, 1).await?;
        let (zero, session) = (epoch << 32, self.session_id(1));
        let began = zero + 1;
        link.send(packet::SNAP, began, None).await?;
        link.send_in_pieces(&[&fuzzy_tree(session, began)[..], SIGNATURE].concat(), PIECE).await?;
        let mut leader = Broadcast::after(link, began);
        for (cxid, txn) in (1..).zip(transactions()) {
            leader.propose_for(session, cxid, txn);
        }
        leader.commit(leader.proposed);
        widen(&mut self.current, epoch);
        leader.queue(packet::NEW_LEADER, zero);
        leader.await_new_leader_ack(zero).await?;
        leader.queue(packet::UP_TO_DATE, -1);
        // It serves once it has acknowledged a later proposal.
        leader.propose(1);
        leader.await_ack(None).await?;
        let mut client = open_session(&mut leader, client_address).await?;
        let gone = SAVED.iter().map(|it| it.0).filter(|path| LEFT.iter().all(|left| left.0 != *path));
        let mut znodes = Vec::from_iter(gone.map(|path| (path, Err("NoNode".to_owned()))));
        for (path, perms, counts, number) in LEFT {
            znodes.push((path, Ok((vec![Acl::world(perms)], counts, began + number))));
        }
        for (xid, (path, expected)) in (1..).zip(znodes) {
            let found = get_acl(&mut client, xid, path).await.map_err(client_failed)?;
            let found = found.map(|GetAclResponse { acl, stat }| {
                (acl, [stat.version, stat.cversion, stat.num_children], stat.pzxid)
            });
            same(&format!("the ACL, version, cversion, children and pzxid of {path}"), found, expected)?;
        }
        Ok(())
    }
}
