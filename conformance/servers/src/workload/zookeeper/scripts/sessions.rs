//! Scripts about sessions and connections.

use highwater_jute::connect::{ConnectRequest, ConnectResponse, RequestHeader};
use highwater_jute::{CreateMode, OpCode, Record, Request};

use super::client::{OK, Script, create, create_as, delete, exists, new_session, on, reading, set, set_acl};
use crate::workload::scripts::{Stage, Step, eventually, same, sorted};
use crate::workload::zookeeper::codec::error_name;
use crate::workload::zookeeper::connection::frame;

/// Opening, resuming and closing a session at each server.
pub(super) async fn handshakes(s: &mut Script) -> Step {
    let mut ids = Vec::new();
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.attempt.await_stage(stage).await?;
        for node in s.context.nodes().into_iter().map(Some) {
            let mut first = s.open(node).await?;
            let shortest = s.connect(node, ConnectRequest { timeout: 1, ..new_session() }).await?.session;
            let (least, most) = (shortest.timeout, first.session.timeout);
            same("whether timeouts have bounds", 1 < least && least <= most && most < i32::MAX, true)?;
            for timeout in [0, -1] {
                let found =
                    s.connect(node, ConnectRequest { timeout, ..new_session() }).await?.session.timeout;
                same(&format!("the timeout for a client that asks for {timeout}"), found, least)?;
            }
            let timeout = least.midpoint(most);
            let old =
                s.connect(node, ConnectRequest { timeout, read_only: None, ..new_session() }).await?.session;
            same(
                "the timeout and read-only flag for a client of 3.3",
                (old.timeout, old.read_only),
                (timeout, None),
            )?;
            let found =
                (first.session.read_only, first.session.protocol_version, first.session.password.len());
            same("the read-only flag, the version and the password's length", found, (Some(false), 0, 16))?;
            same("whether two sessions have one password", old.password == first.session.password, false)?;
            for id in [first.session.session_id, shortest.session_id, old.session_id] {
                same("whether a session id is new", id != 0 && !ids.contains(&id), true)?;
                ids.push(id);
            }

            s.attempt.set_deadline(most.unsigned_abs().into());
            let mut next = s.connect(node, first.resumption()).await?;
            same("the resumed session", &next.session, &first.session)?;
            eventually!(s, "whether the session's old connection is closed", first.is_closed().await?, true);
            next.gets("a resumed session", Request::CloseSession(()), OK).await?;
            s.attempt.end_deadline();
            eventually!(s, "whether a closed session's connection is closed", next.is_closed().await?, true);
            let mut late = s.connect(None, first.resumption()).await?;
            same(
                "a closed session's id and timeout",
                (late.session.session_id, late.session.timeout),
                (0, 0),
            )?;
            same("whether a refused connection is closed", late.is_closed().await?, true)?;
        }
    }
    Ok(())
}

/// A broken client loses its connection or gets an error, and keeps its session.
pub(super) async fn invalid_frames(s: &mut Script) -> Step {
    let (mut client, path) = (s.begin().await?, s.path("ephemeral"));
    client.ok("an ephemeral znode", create_as(&path, CreateMode::Ephemeral)).await?;
    let header = |op: i32| {
        let mut bytes = Vec::new();
        frame(&mut bytes, |out| RequestHeader { xid: 77, op }.write(out));
        bytes
    };
    let frames = [
        ("a negative length", (-1_i32).to_be_bytes().to_vec(), None, true),
        ("a length of 2 GiB", i32::MAX.to_be_bytes().to_vec(), None, true),
        ("half a header", vec![0, 0, 0, 4, 0, 0, 0, 77], None, true),
        ("an unknown operation", header(9999), Some("Unimplemented"), true),
        ("a read without a body", header(OpCode::GetData.number()), Some("MarshallingError"), false),
    ];
    for (step, bytes, error, closes) in frames {
        s.attempt.set_deadline(u64::from(client.session.timeout.unsigned_abs()) / 2);
        s.attempt.note_wait(format!("{step}: no response"))?;
        let response = async {
            client.send(&bytes).await?;
            if error.is_some() { client.receive().await.map(|(header, _)| Some(header)) } else { Ok(None) }
        };
        match response.await {
            Ok(header) => {
                let found = header.map(|it| (it.xid, error_name(it.err)));
                same(step, found, error.map(|error| (77, error.to_owned())))?;
            }
            Err(broken) => return Err(client.fail(step, broken)),
        }
        if closes {
            eventually!(
                s,
                &format!("whether {step} has closed the connection"),
                client.is_closed().await?,
                true
            );
            client = s.connect(Some(client.node()), client.resumption()).await?;
        }
        client.gets(step, exists(&path), OK).await?;
    }
    Ok(())
}

/// A session's znodes are listed by their prefix, and go with it whatever the ACLs are.
pub(super) async fn ephemerals(s: &mut Script) -> Step {
    let (mut owner, mut other) = (s.begin().await?, s.open(None).await?);
    let [a, ab, b, replaced] = ["a", "ab", "b", "c"].map(|name| s.path(name));
    for path in [&a, &ab, &b, &replaced] {
        owner.ok("an ephemeral znode", create_as(path, CreateMode::Ephemeral)).await?;
    }
    other.gets("a child of an ephemeral znode", create(&s.path("a/x")), "NoChildrenForEphemerals").await?;
    for request in [set(&a), delete(&replaced), create_as(&replaced, CreateMode::Ephemeral)] {
        other.gets("another session's znode", request, OK).await?;
    }
    owner.ok("a barrier", set(&s.root)).await?;
    let all = sorted([a.clone(), ab.clone(), b]);
    for (prefix, expected) in [
        ("/", &all[..]),
        ("", &all),
        (" ", &all),
        (" / ", &all),
        ("ab", &[]),
        (&a, &all[..2]),
        (&ab, &all[1..2]),
        (&replaced, &[]),
    ] {
        same("the ephemeral znodes", &owner.list(Request::GetEphemerals(on(prefix))).await?[..], expected)?;
    }
    s.attempt.set_deadline(u64::from(other.session.timeout.unsigned_abs()) / 2);
    for request in [set_acl(&s.root, "world:anyone:rw"), set_acl(&ab, "digest:nobody:hash:r")] {
        owner.ok("an ACL without deletions", request).await?;
    }
    owner.ok("a session", Request::CloseSession(())).await?;
    other.ok("a barrier", set(&s.root)).await?;
    same(
        "the znodes after a close",
        other.list(Request::GetChildren(reading(&s.root))).await?,
        vec!["c".to_owned()],
    )?;
    let found = other.stat(&s.root).await?.map(|it| (it.cversion, it.num_children));
    same("the parent's cversion and children", found, Some((9, 1)))
}

/// A resumption and both kinds of refusal have the read-only flag just if the request has it. A refusal tells nothing.
pub(super) async fn handshake_fields(s: &mut Script) -> Step {
    for (is_leader, read_only) in [(true, None), (true, Some(true)), (false, None), (false, Some(true))] {
        let node = s.server(is_leader).await;
        let first =
            s.connect(node, ConnectRequest { read_only, password: vec![1; 16], ..new_session() }).await?;
        same("a new session's read-only flag", first.session.read_only, read_only.map(|_| false))?;
        s.attempt.set_deadline(u64::from(first.session.timeout.unsigned_abs()) / 2);
        let resumption = ConnectRequest { read_only, ..first.resumption() };
        let refusal = ConnectResponse { session_id: 0, timeout: 0, password: vec![0; 16], ..first.session };
        for place in [0, 15] {
            let mut guess = resumption.clone();
            guess.password[place] ^= 1;
            let mut refused = s.connect(node, guess).await?;
            same("the response to a password with one wrong bit", &refused.session, &refusal)?;
            same("whether a wrong password ends its connection", refused.is_closed().await?, true)?;
        }
        let mut next = s.connect(node, resumption.clone()).await?;
        same("the resumed session", &next.session, &first.session)?;
        next.ok("a session", Request::CloseSession(())).await?;
        s.attempt.end_deadline();
        same("the response for a closed session", s.connect(node, resumption).await?.session, refusal)?;
    }
    Ok(())
}
