//! Scripts about requests that no client library sends.

use std::time::Duration;

use highwater_jute::connect::ConnectRequest;
use highwater_jute::request::{
    CreateRequest, MultiRequest, ReconfigRequest, SaslRequest, SetWatchesRequest, watcher,
};
use highwater_jute::response::OpResult;
use highwater_jute::{CreateMode, Record, Request, Response};
use tokio::time::Instant;

use super::client::{
    OK, Script, check, create, create_as, create_guarded, creation, delete, exists, multi, new_session, on,
    reading, set, set_acl, watching,
};
use super::watches::{PERSISTENT, add, of_kind};
use crate::workload::scripts::{Step, eventually, same};
use crate::workload::zookeeper::connection::{Broken, Connection, frame};

const MALFORMED: &str = "MarshallingError";

/// The default of `jute.maxbuffer`, and what an exists takes besides its path.
pub(super) const FRAME_MAX: usize = 0xf_ffff;
const EXISTS_BYTES: usize = 13;

fn multi_read<const N: usize>(ops: [Request; N]) -> Request {
    Request::MultiRead(MultiRequest { ops: ops.into() })
}

/// Each is refused or ignored, and leaves the connection, the znodes and the watches as they are.
pub(super) async fn odd_requests(s: &mut Script) -> Step {
    let [path, hidden, new] = ["a", "hidden", "new"].map(|name| s.path(name));
    s.begin().await?.ok("znodes", multi([create(&path), create_guarded(&hidden, "world:anyone:w")])).await?;
    let (data, children) = (Request::GetData(watching(&path)), Request::GetChildren(watching(&path)));
    let unknown_flags = CreateRequest { flags: 7, ..creation(&new, CreateMode::Persistent) };
    let reconfig = ReconfigRequest { joining: None, leaving: None, members: None, current: -1 };
    let errors = [&hidden, &new].map(|it| [Request::GetData(reading(it)), Request::GetChildren(reading(it))]);
    let errors = Request::MultiRead(MultiRequest { ops: errors.concat() });
    let cases = [
        ("no reads", multi_read([]), ""),
        ("reads with the watch flag", multi_read([data.clone(), children.clone()]), "Ok Ok"),
        ("reads that fail", errors, "NoAuth NoAuth NoNode NoNode"),
        ("a write behind a read", multi_read([data.clone(), set(&path)]), MALFORMED),
        ("a read behind a write", multi_read([set(&path), children.clone()]), MALFORMED),
        ("an exists", multi_read([exists(&path)]), MALFORMED),
        ("a read behind a write", multi([set(&path), data.clone()]), MALFORMED),
        ("a multi", multi([set(&path), multi([set(&path)])]), MALFORMED),
        ("unknown flags", multi([set(&path), Request::Create(unknown_flags)]), MALFORMED),
        ("an ensemble with fixed members", Request::Reconfig(reconfig), "ReconfigDisabled"),
    ];
    let restore = SetWatchesRequest {
        relative_zxid: 0,
        data: vec![path.clone()],
        exist: vec![],
        child: vec![path.clone()],
    };
    let reads = [
        data.clone(),
        children.clone(),
        Request::Exists(watching(&path)),
        Request::GetAcl(on(&path)),
        Request::RemoveWatches(of_kind(&path, watcher::ANY)),
        Request::SetWatches(restore),
        add(&path, PERSISTENT),
        multi_read([data.clone()]),
    ];
    for is_leader in [true, false] {
        let node = s.server(is_leader).await;
        let mut client = s.open(node).await?;
        let before = (client.stat(&path).await?, None);
        for (step, request, expected) in cases.clone() {
            client.gets(step, request, expected).await?;
        }
        // The request may fail as a whole, or each operation.
        for request in [multi_read([set(&path), create(&new)]), multi([data.clone(), children.clone()])] {
            let is_refused = match client.ask("operations of the other kind", request).await? {
                Ok(Response::Multi(it) | Response::MultiRead(it)) => {
                    matches!(it.results[..], [OpResult::Error(..0), OpResult::Error(..0)])
                }
                other => other.is_err(),
            };
            same("whether operations of the other kind are refused", is_refused, true)?;
        }
        for read in &reads {
            let (whole, mut bytes) = (client.encode(read), Vec::new());
            frame(&mut bytes, |out| out.extend(&whole[4..whole.len() - 1]));
            client.post_bytes(&bytes).await?;
            let found = client.next_response().await?.err();
            same(&format!("{} without its last byte", read.op()), found.as_deref(), Some(MALFORMED))?;
        }
        let found =
            client.ok("a server without SASL", Request::Sasl(SaslRequest { token: Some(vec![]) })).await?;
        same("the token of a server without SASL", found, Response::Sasl(SaslRequest { token: None }))?;
        let found = (client.stat(&path).await?, client.stat(&new).await?);
        same("the znodes after refused requests", found, before)?;
        client
            .fires(
                "reads that set no watch",
                multi([set(&path), create(&s.path(&format!("a/{is_leader}")))]),
                &[],
            )
            .await?;
        client.gets("a condition outside a multi", check(&path, -1), "Unimplemented").await?;
        eventually!(s, "whether a lone check has closed the connection", client.is_closed().await?, true);
    }
    Ok(())
}

/// A handshake that is cut short or has seen a later zxid gets no response, and leaves the session's connection alone.
pub(super) async fn refused_handshakes(s: &mut Script) -> Step {
    for node in s.context.nodes() {
        let mut client = s.open(Some(node)).await?;
        let encoded = |request: ConnectRequest| {
            let mut bytes = Vec::new();
            ConnectRequest { last_zxid_seen: 1 << 62, ..request }.write(&mut bytes);
            bytes
        };
        for (what, body) in [
            ("half a handshake", vec![0; 14]),
            ("a new session with a later zxid", encoded(new_session())),
            ("a resumption with a later zxid", encoded(client.resumption())),
        ] {
            let (mut bytes, deadline) = (Vec::new(), Instant::now() + Duration::from_secs(8));
            frame(&mut bytes, |out| out.extend(body));
            let response = async {
                let mut connection = Connection::open(node, &s.context.addresses[&node], deadline).await?;
                connection.send(&bytes, deadline).await?;
                connection.receive(deadline).await
            };
            let is_ended = matches!(response.await, Err(Broken::Closed(_)));
            client.ok("another connection", exists("/")).await?;
            same(&format!("whether {what} ends its connection"), is_ended, true)?;
        }
        client.gets("a session", Request::CloseSession(()), OK).await?;
    }
    Ok(())
}

/// The longest frame is answered, and one more byte ends the connection.
pub(super) async fn longest_frame(s: &mut Script) -> Step {
    let mut client = s.open(None).await?;
    for length in [FRAME_MAX, FRAME_MAX + 1] {
        let bytes = client.encode(&exists(&format!("/{}", "a".repeat(length - EXISTS_BYTES - 1))));
        let is_ended = client.send(&bytes).await.is_err() || client.gets_no_response().await?;
        same(
            &format!("whether a frame of {length} bytes ends its connection"),
            is_ended,
            length > FRAME_MAX,
        )?;
    }
    Ok(())
}

/// Which error a write gets if it is wrong in two ways.
pub(super) async fn error_precedence(s: &mut Script) -> Step {
    let (mut client, path) = (s.begin().await?, |name: &str| s.path(name));
    let sequential = |name| create_as(&path(name), CreateMode::PersistentSequential);
    let znodes = multi([
        create_guarded(&path("locked"), "world:anyone:r"),
        create_as(&path("ephemeral"), CreateMode::Ephemeral),
        create(&path("taken0000000003")),
    ]);
    client.gets("znodes", znodes, "Ok Ok Ok").await?;
    let cases = [
        ("a null character without a parent", create(&path("absent/\0")), "BadArguments"),
        ("an invalid name without a parent", create(&path("absent/.")), "NoNode"),
        ("an empty name in the middle", create(&path("/a")), "NoNode"),
        ("an empty name at the top", create(&format!("/{}", s.root)), "BadArguments"),
        ("an invalid name without permission", create(&path("locked/.")), "NoAuth"),
        ("an invalid name under an ephemeral znode", create(&path("ephemeral/.")), "BadArguments"),
        ("an invalid name", delete(&path(".")), "NoNode"),
        ("a slash behind a znode", delete(&path("ephemeral/")), "NoNode"),
        ("dots in the middle", set(&path("\u{e9}/../a")), "BadArguments"),
        ("no ACL and no parent", create_guarded(&path("absent/a"), ""), "InvalidAcl"),
        ("no ACL and a name in use", create_guarded(&path("locked"), ""), "InvalidAcl"),
        ("no ACL and no znode", set_acl(&path("absent"), ""), "InvalidAcl"),
        ("no ACL and no permission", set_acl(&path("locked"), ""), "InvalidAcl"),
        ("no ACL and an invalid name", set_acl(&path("."), ""), "BadArguments"),
        ("an invalid prefix", sequential("\u{1}"), "BadArguments"),
        ("a sequence number in use", sequential("taken"), "NodeExists"),
        ("a dot as a prefix", sequential("."), OK),
        ("the sequence number after refused writes", exists(&path(".0000000003")), OK),
    ];
    for (step, request, expected) in cases {
        client.gets(step, request, expected).await?;
    }
    Ok(())
}
