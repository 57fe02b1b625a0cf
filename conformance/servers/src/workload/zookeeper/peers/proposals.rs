//! What the server proposes for its followers' writes. Some fields show to a client only after a replay over a fuzzy snapshot.
//!
//! The played followers decide what is committed, so each write meets the earlier ones both in the tree and in flight.

use highwater_conformance_history::operation::Node;
use highwater_jute::quorum::{QuorumPacket, packet};
use highwater_jute::request::CreateSessionRequest;
use highwater_jute::txn::{
    CheckVersionTxn, CloseSessionTxn, CreateContainerTxn, CreateSessionTxn, CreateTxn, DeleteTxn, ErrorTxn,
    MultiTxn, SetAclTxn, SetDataTxn,
};
use highwater_jute::{Acl, CreateMode, ErrorCode, Id, Request, Transaction, Txn, encode};

use super::commits::SESSION_TIMEOUT_MS;
use super::wire::{Link, Packet, write_packet};
use super::{Nemesis, Op, Peers, Played, Stop, same, what};
use crate::workload::Requirement;
use crate::workload::zookeeper::scripts::{check, create_as, creation, delete, multi, set, set_acl};
use crate::workload::zookeeper::session::write_request;

const STATES_RESULT: Requirement =
    ("coordination/snapshot/2", "that a transaction states its result, given all earlier proposals");

/// How many of the earlier writes are still in flight when the next one arrives.
const IN_FLIGHT: [usize; 4] = [0, 1, 3, usize::MAX];

/// A session's request, and its transaction.
type Write = (i64, Request, Txn);

fn error(code: ErrorCode) -> Txn {
    Txn::Error(ErrorTxn { err: code.number() })
}

/// `owner` closes its session among the writes of `other`.
fn writes(owner: i64, other: i64) -> Vec<Write> {
    use CreateMode::{Container, Ephemeral, EphemeralSequential, Persistent, PersistentSequential};
    let path = |name: &str| format!("/proposals-{owner:x}{name}");
    let create = |name: &str, mode| create_as(&path(name), mode);
    let creation_txn = |name: &str, ephemeral, parent_cversion| {
        let (path, data) = (path(name), creation("", Persistent).data);
        CreateTxn { path, data, acl: Acl::open(), ephemeral, parent_cversion }
    };
    let created = |name: &str, ephemeral, cversion| Txn::Create(creation_txn(name, ephemeral, cversion));
    let deleted = |name: &str| Txn::Delete(DeleteTxn { path: path(name) });
    let changed = |name: &str, version| {
        Txn::SetData(SetDataTxn { path: path(name), data: Some(b"next".to_vec()), version })
    };
    let guarded =
        |name: &str, version| Txn::SetAcl(SetAclTxn { path: path(name), acl: Acl::open(), version });
    let open_acl = |name: &str| set_acl(&path(name), "world:anyone:cdrwa");
    let together = |txns: Vec<Txn>| Txn::Multi(MultiTxn { txns });
    let open = |session| {
        let timeout = SESSION_TIMEOUT_MS;
        let request = Request::CreateSession(CreateSessionRequest { timeout });
        (session, request, Txn::CreateSession(CreateSessionTxn { timeout }))
    };
    let close = |session, names: &[&str]| {
        let paths = Some(names.iter().map(|name| path(name)).collect());
        (session, Request::CloseSession(()), Txn::CloseSession(CloseSessionTxn { paths }))
    };
    let CreateTxn { path: container, data, acl, parent_cversion, .. } = creation_txn("/c", false, 2);
    let container = CreateContainerTxn { path: container, data, acl, parent_cversion };
    vec![
        open(owner),
        open(other),
        (other, create("", Persistent), created("", false, ANY_CVERSION)),
        (
            other,
            Request::Create2(creation(&path("/p"), Persistent)),
            Txn::Create2(creation_txn("/p", false, 1)),
        ),
        (other, create("/c", Container), Txn::CreateContainer(container)),
        (owner, create("/p/a", Ephemeral), created("/p/a", true, 1)),
        (owner, create("/p/b", Ephemeral), created("/p/b", true, 2)),
        (owner, create("/p/s", EphemeralSequential), created("/p/s0000000002", true, 3)),
        (owner, create("/p/a/x", Persistent), error(ErrorCode::NoChildrenForEphemerals)),
        (other, set(&path("/p/a")), changed("/p/a", 1)),
        (other, open_acl("/p/a"), guarded("/p/a", 1)),
        (other, set(&path("/p/a")), changed("/p/a", 2)),
        (other, open_acl("/p/a"), guarded("/p/a", 2)),
        // Another session takes this name over.
        (other, delete(&path("/p/b")), deleted("/p/b")),
        (other, create("/p/b", Ephemeral), created("/p/b", true, 4)),
        (
            owner,
            multi([
                delete(&path("/p/a")),
                create("/p/x", Ephemeral),
                check(&path("/p"), 7),
                set(&path("/p")),
            ]),
            together(vec![
                UNDONE,
                UNDONE,
                error(ErrorCode::BadVersion),
                error(ErrorCode::RuntimeInconsistency),
            ]),
        ),
        (
            owner,
            multi([check(&path("/p/a"), 2), create("/p/m", Ephemeral), set(&path("/p/m")), set(&path("/p"))]),
            together(vec![
                Txn::Check(CheckVersionTxn { path: path("/p/a"), version: 3 }),
                created("/p/m", true, 5),
                changed("/p/m", 1),
                changed("/p", 1),
            ]),
        ),
        close(owner, &["/p/a", "/p/m", "/p/s0000000002"]),
        (owner, create("/p/x", Ephemeral), error(ErrorCode::SessionExpired)),
        (other, set(&path("/p/m")), error(ErrorCode::NoNode)),
        // Only this is certain: ZooKeeper goes on counting the children of a closing session.
        (other, delete(&path("/p")), error(ErrorCode::NotEmpty)),
        (other, delete(&path("/c")), deleted("/c")),
        (other, create("/p", PersistentSequential), created("/p0000000002", false, 3)),
        close(other, &["/p/b"]),
    ]
}

/// The root's `cversion` is not known.
const ANY_CVERSION: i32 = 0;

/// An operation before the one that fails a multi. ZooKeeper leaves it in the transaction, and does not apply it.
const UNDONE: Txn = Txn::Error(ErrorTxn { err: 0 });

/// Removes what a correct server may choose.
fn normalise(txn: &mut Txn) {
    match txn {
        Txn::Create(it) if it.path.rfind('/') == Some(0) => it.parent_cversion = ANY_CVERSION,
        Txn::CloseSession(CloseSessionTxn { paths: Some(paths) }) => paths.sort(),
        Txn::Multi(MultiTxn { txns }) => {
            let failed = txns.iter().position(|it| matches!(it, Txn::Error(it) if it.err != 0));
            txns[..failed.unwrap_or(0)].fill(UNDONE);
        }
        _ => {}
    }
}

/// Forwards a request. Returns its proposal's zxid and transaction.
async fn forward(link: &mut Link, session: i64, xid: i32, request: &Request) -> Played<(i64, Txn)> {
    let mut data = encode(&session);
    write_request(&mut data, xid, request);
    let (begins, auth) = ([encode(&session), encode(&xid)].concat(), [("ip", "127.0.0.1")]);
    let auth = auth.map(|(scheme, id)| Id { scheme: scheme.to_owned(), id: id.to_owned() });
    let forwarded =
        QuorumPacket { kind: packet::REQUEST, zxid: -1, data: Some(data), auth: Some(auth.into()) };
    link.send_bytes(&encode(&forwarded)).await?;
    let is_own = |it: &Packet| it.0 == packet::PROPOSAL && it.2.starts_with(&begins);
    let ((_, zxid, data), _) = link.find("PROPOSAL", is_own).await?;
    let mut found =
        Transaction::read(&data).map_err(|error| format!("a PROPOSAL cannot be read: {error}"))?;
    same("the zxid in a transaction's header", found.header.zxid, zxid)?;
    normalise(&mut found.txn);
    Ok((zxid, found.txn))
}

/// Acknowledges the proposals after `committed`, up to `zxid`. Those of expired sessions may be among them.
async fn commit(links: &mut [(Node, Link)], committed: &mut i64, zxid: i64) -> Played {
    let mut acks = Vec::new();
    (*committed + 1..=zxid).for_each(|zxid| write_packet(&mut acks, packet::ACK, zxid, None));
    for (_, link) in links.iter_mut() {
        link.send_bytes(&acks).await?;
    }
    *committed = zxid;
    links[0].1.skip_to("COMMIT", packet::COMMIT, zxid).await.map(drop)
}

impl Peers {
    pub(super) async fn read_proposals(&mut self, nemesis: &mut Nemesis<'_, Op>) -> Result<(), Stop> {
        let step = what("propose its followers' writes");
        nemesis.require(STATES_RESULT, &step, async || self.forward_writes().await).await
    }

    async fn forward_writes(&mut self) -> Played {
        let (_, mut links) = self.establish().await?;
        let mut committed = self.accepted.end() << 32;
        for (number, in_flight) in (1..).step_by(2).zip(IN_FLIGHT) {
            let mut zxids = Vec::new();
            for (xid, (session, request, expected)) in
                (1..).zip(writes(self.session_id(number), self.session_id(number + 1)))
            {
                let (zxid, found) = forward(&mut links[0].1, session, xid, &request).await?;
                let pending = zxids.len().min(in_flight);
                same(&format!("write {xid}, with {pending} before it uncommitted"), found, expected)?;
                same("the epoch of a proposal", zxid >> 32, committed >> 32)?;
                zxids.push(zxid);
                if let Some(&due) = zxids.iter().rev().nth(in_flight) {
                    commit(&mut links, &mut committed, due).await?;
                }
            }
        }
        Ok(())
    }
}
