//! A script about the connection that a session leaves behind when it moves to another server.

use highwater_conformance_history::operation::Node;
use highwater_jute::CreateMode::{Container, Ephemeral};
use highwater_jute::connect::ConnectRequest;
use highwater_jute::request::MultiRequest;
use highwater_jute::{OpCode, Request};

use super::client::{
    Client, OK, Script, check, create, create_as, delete, exists, multi, on, reading, set, set_acl, watching,
};
use super::watches::{PERSISTENT, add};
use crate::workload::scripts::{End, Step, eventually, same};
use crate::workload::zookeeper::requests::OPEN;

impl Script {
    /// Resumes the session at another server, and leaves its old connection open.
    async fn move_session(&mut self, old: &Client, node: Node) -> Step<Client> {
        let mut next = self.connect(Some(node), old.resumption()).await?;
        // A server takes a transaction with the same session and xid for its own client's.
        next.xid = old.xid + 10;
        // ZooKeeper's leader records the move after its response, and before it reads the next request.
        same("whether a moved session's new connection is closed", next.is_closed().await?, false)?;
        Ok(next)
    }
}

/// A write on the old connection ends it without a response or an effect. At the leader any request does, but a close.
pub(super) async fn moved_sessions(s: &mut Script) -> Step {
    let (leader, mut learners) = (s.server(true).await.unwrap_or_default(), s.context.nodes());
    learners.retain(|node| *node != leader);
    let [first, .., last] = learners[..] else { return Err(End::NotDrawn("three servers")) };
    let [kept, new] = ["kept", "new"].map(|name| s.path(name));
    let writes = [
        set(&kept),
        set_acl(&kept, OPEN),
        delete(&kept),
        create(&new),
        create_as(&new, Ephemeral),
        create_as(&new, Container),
        multi([check(&kept, -1)]),
        multi([create(&new), set(&kept)]),
    ];
    let reads = [
        exists(&kept),
        Request::GetChildren(watching(&kept)),
        Request::MultiRead(MultiRequest { ops: vec![Request::GetData(reading(&kept))] }),
        add(&kept, PERSISTENT),
        Request::Sync(on("/")),
        Request::Ping(()),
    ];
    s.begin().await?;
    for (one, other) in [(first, last), (leader, first), (last, leader)] {
        let mut client = s.open(Some(one)).await?;
        client.ok("an ephemeral znode", create_as(&kept, Ephemeral)).await?;
        let before = (client.stat(&kept).await?, None);
        s.connect(Some(other), ConnectRequest { password: vec![1; 16], ..client.resumption() }).await?;
        client.post(vec![set(&s.root)]).await?;
        same("whether a wrong password has moved a session", client.gets_no_response().await?, false)?;

        // `None` stands for a read without a body.
        for request in writes.iter().chain(&reads).map(Some).chain([None]) {
            for (from, to) in [(one, other), (other, one)] {
                let next = s.move_session(&client, to).await?;
                let mut old = std::mem::replace(&mut client, next);
                if from != leader && !request.is_some_and(|it| writes.contains(it)) {
                    continue;
                }
                let (what, bytes) = match request {
                    Some(request) => (request.op().to_string(), old.encode(request)),
                    None => ("a malformed read".to_owned(), old.encode_header(OpCode::GetData)),
                };
                let is_ended = old.send(&bytes).await.is_err() || old.gets_no_response().await?;
                same(&format!("whether {what} ends a moved session's old connection"), is_ended, true)?;
            }
        }
        let mut next = s.move_session(&client, other).await?;
        next.gets("a moved session", set(&s.root), OK).await?;
        let found = (next.stat(&kept).await?, next.stat(&new).await?);
        same("the znodes after writes on old connections", found, before)?;
        client.gets("the old connection", Request::CloseSession(()), OK).await?;
        eventually!(s, "whether a close has ended the new connection too", next.is_closed().await?, true);
        same("a closed session's znode", s.open(Some(other)).await?.stat(&kept).await?, None)?;
    }
    Ok(())
}
