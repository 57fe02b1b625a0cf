//! Scripts about ACLs and identities.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use highwater_jute::codec::write_bytes;
use highwater_jute::request::{DeleteRequest, MultiRequest, SetAclRequest, SetDataRequest};
use highwater_jute::{Acl, CreateMode, OpCode, Record, Request, Response};

use super::client::{
    Client, OK, Script, auth, check, create, create_as, create_guarded, delete, exists, multi, on, reading,
    set, set_acl, watching,
};
use crate::workload::scripts::{End, Stage, Step, eventually, same, sorted, wrong};
use crate::workload::zookeeper::SUPER_DIGEST;
use crate::workload::zookeeper::codec::{PASSWORD, PERMISSIONS, parse_acl};

const INVALID: &str = "InvalidAcl";
const DENIED: &str = "NoAuth";

/// On the loopback interface a client otherwise has its server's address, so either would pass for the other.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 201, 102, 53);

impl Client {
    /// The znode must have this ACL, in any order.
    pub(super) async fn has_acl(&mut self, step: &str, path: &str, expected: Vec<Acl>) -> Step {
        match self.ok(step, Request::GetAcl(on(path))).await? {
            Response::GetAcl(found) => same(step, sorted(found.acl), sorted(expected)),
            other => Err(wrong(step, &other, &expected)),
        }
    }

    /// The schemes and names of its identities.
    pub(super) async fn identities(&mut self) -> Step<Vec<(String, String)>> {
        match self.ok("a connection", Request::WhoAmI(())).await? {
            Response::WhoAmI(found) => {
                Ok(sorted(found.clients.into_iter().map(|it| (it.auth_scheme, it.user))))
            }
            other => Err(wrong("whoAmI", &other, &"identities")),
        }
    }
}

pub(super) async fn invalid_acls(s: &mut Script) -> Step {
    let (mut client, path) = (s.begin().await?, s.path("a"));
    let invalid = [
        "",
        "world:someone:r",
        "unknown:anyone:r",
        "super::r",
        "sasl:alice:r",
        "x509:CN=alice:r",
        "world:anyone:r,auth::r",
        "world:anyone:rwcda,unknown:anyone:r",
        "world:someone:rwcda",
        "auth::r",
        "digest:name:r",
        "digest:name::r",
        "digest:name:hash:more:r",
        "ip:host:r",
        "ip:1.2.3:r",
        "ip:1.2.3.256:r",
        "ip:1.2.3.4/33:r",
        "ip:1.2.3.4/-1:r",
        "ip:1.2.3.4/x:r",
        "ip:1.2.3.4/:r",
        "ip:1.2.3.4.5:r",
        "ip:1.2.3.-4:r",
        "ip:1:2:3:r",
        "ip:1::2::3:r",
        "ip:::00001:r",
        "ip:::ffff:1.2.3.4:r",
        "digest:anyone:r",
        "ip:1::12345:r",
        "ip:1::g:r",
        "ip:1:2:3:4::5:6:7:8:r",
        "ip:::1/129:r",
        "world:anyone:r,unknown:anyone:r",
    ];
    for acl in invalid {
        let step = format!("the ACL {acl:?}");
        client.gets(&step, create_guarded(&path, acl), INVALID).await?;
        client.gets(&step, set_acl(&s.root, acl), INVALID).await?;
    }
    let valid = "world:anyone:ra,world:anyone:w,digest:name:hash:c,ip:1.2.3.4/32:d,ip:0.0.0.0/0:d";
    client.gets("repeated entries", create_guarded(&path, &format!("{valid},{valid}")), OK).await?;
    s.attempt.await_stage(Stage::Restarted).await?;
    s.open(None).await?.has_acl("an ACL without its repeated entries", &path, parse_acl(valid)).await
}

/// Each request on a znode that grants one permission to everyone, at each server.
pub(super) async fn permissions(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let acl = |letter| format!("world:anyone:{letter},digest:alice:rwcda");
    for letter in PERMISSIONS.chars() {
        client.ok("a znode", create_guarded(&s.path(&letter.to_string()), &acl(letter))).await?;
    }
    for stage in [Stage::Healthy, Stage::Restarted] {
        s.attempt.await_stage(stage).await?;
        for (node, letter) in s.context.nodes().into_iter().cycle().zip(PERMISSIONS.repeat(2).chars()) {
            let (mut client, path) = (s.open(Some(node)).await?, s.path(&letter.to_string()));
            let child = format!("{path}/child");
            let requests = [
                ("r", exists(&path), OK),
                ("r", Request::GetData(reading(&path)), OK),
                ("r", Request::GetChildren(reading(&path)), OK),
                ("r", Request::GetChildren2(reading(&path)), OK),
                ("r", Request::GetAllChildrenNumber(on(&path)), OK),
                ("r", Request::MultiRead(MultiRequest { ops: vec![Request::GetData(reading(&path))] }), OK),
                ("r", multi([check(&path, -1)]), OK),
                ("ra", Request::GetAcl(on(&path)), OK),
                ("w", set(&path), OK),
                ("w", multi([set(&path)]), OK),
                ("c", create_as(&child, CreateMode::PersistentSequential), OK),
                ("d", delete(&child), "NoNode"),
                ("a", set_acl(&path, &acl(letter)), OK),
            ];
            for (needs, request, allowed) in requests {
                let expected = if needs.contains(letter) { allowed } else { DENIED };
                client.gets(&format!("the permission {letter}"), request, expected).await?;
            }
            match letter {
                'r' => {
                    client
                        .has_acl("a hidden hash", &path, parse_acl("world:anyone:r,digest:alice:x:rwcda"))
                        .await?
                }
                'a' => client.has_acl("an admin's view", &path, parse_acl(&acl(letter))).await?,
                _ => {}
            }
            client.ok("a session", Request::CloseSession(())).await?;
        }
    }
    Ok(())
}

/// ZooKeeper's leader checks writes against the old ACL until it has applied a setACL, which a follower may confirm sooner.
async fn await_new_acl(s: &mut Script) -> Step {
    let leader = s.server(true).await;
    s.open(leader).await.map(drop)
}

/// kazoo sends an empty string as null, and so the id in its `CREATOR_ALL_ACL`.
fn create_with_null_id(path: &str, out: &mut Vec<u8>) {
    write_bytes(Some(path.as_bytes()), out);
    write_bytes(Some(b"data"), out);
    [1, parse_acl("auth::rwa")[0].perms].iter().for_each(|count_or_perms| count_or_perms.write(out));
    write_bytes(Some(b"auth"), out);
    write_bytes(None, out);
    CreateMode::Persistent.flags().write(out);
}

/// Identities add up, belong to a connection, and reach the leader from each server.
pub(super) async fn identities(s: &mut Script) -> Step {
    s.begin().await?;
    for node in s.context.nodes() {
        let (mut client, path) = (s.open(Some(node)).await?, s.path(&node.to_string()));
        client.gets("an address", auth("ip", "1.2.3.4"), OK).await?;
        client.gets("auth with only an address", create_guarded(&path, "auth::rwa"), INVALID).await?;
        for user in ["alice", "bob", "alice"] {
            client.log_in(user).await?;
        }
        let found = client.identities().await?;
        let users: Vec<_> = found.iter().filter(|it| it.0 == "digest").map(|it| it.1.as_str()).collect();
        same("the users, and the number of identities", (users, found.len()), (vec!["alice", "bob"], 3))?;
        let [named, null] = ["named", "null"].map(|name| format!("{path}-{name}"));
        client.gets("auth", create_guarded(&path, "auth::rwa"), OK).await?;
        client.gets("auth with an id", create_guarded(&named, "auth:other:secret:rwa"), OK).await?;
        let bytes = client.encode_with(OpCode::Create, |out| create_with_null_id(&null, out));
        client.post_bytes(&bytes).await?;
        same("the error of auth with a null id", client.next_response().await?.err(), None)?;
        for path in [&path, &named, &null] {
            client
                .has_acl("what auth stands for", path, parse_acl("digest:alice:rwa,digest:bob:rwa"))
                .await?;
        }

        let mut next = s.connect(Some(node), client.resumption()).await?;
        next.gets("a wrong password", auth("digest", "alice:other"), OK).await?;
        for request in [set(&path), Request::GetData(reading(&path))] {
            next.gets("the identities of the last connection", request, DENIED).await?;
        }
        next.log_in("bob").await?;
        next.gets("one of the users", set(&path), OK).await?;
        if s.context.settings.contains_key(SUPER_DIGEST) {
            next.ok("an ACL for nobody", set_acl(&path, "digest:nobody:hash:r")).await?;
            await_new_acl(s).await?;
            for (secret, expected) in [("other", DENIED), (PASSWORD, OK)] {
                next.gets("the superuser", auth("digest", &format!("super:{secret}")), OK).await?;
                next.gets("the superuser", set(&path), expected).await?;
                next.gets("the superuser", Request::GetData(watching(&path)), expected).await?;
            }
            next.has_acl("the superuser's view", &path, parse_acl("digest:nobody:hash:r")).await?;
            next.fires("a write that only the superuser sees", set(&path), &[&format!("changed ./{node}")])
                .await?;
        }
        next.uses_fixed_xid = false;
        next.gets("an unknown scheme", auth("unknown", "alice"), "AuthFailed").await?;
        eventually!(s, "whether AuthFailed has closed the connection", next.is_closed().await?, true);
    }
    Ok(())
}

/// The address in a client's identity must be its socket's, unless `cons` shows a relay or a gateway in between.
async fn compare_address(s: &mut Script, client: &Client, seen: IpAddr) -> Step {
    let (local, server) = client.addresses()?;
    if seen == local.ip() {
        return Ok(());
    }
    let id = format!(",sid={:#x},", client.session.session_id);
    let answer = s.word(client.node(), "cons").await?;
    let line = answer.lines().find(|line| line.contains(&id)).unwrap_or_default();
    let listed = line.split(['/', '[']).nth(1).and_then(|it| it.parse::<SocketAddr>().ok());
    // A relay has a port of its own. A gateway may keep the port, but has an address of its own.
    let is_remote = !seen.is_loopback() && !seen.is_unspecified() && seen != server.ip();
    let is_translated =
        listed.is_some_and(|it| it.ip() == seen && it != server && (it.port() != local.port() || is_remote));
    if !is_translated {
        return Err(wrong("the address in a client's identity", &seen, &local.ip()));
    }
    s.context
        .statuses
        .leave_out("whether the `ip` scheme has the client's address (it is translated)".to_owned());
    Ok(())
}

/// The `ip` scheme goes by the client's address, also for a write that a learner forwards.
pub(super) async fn addresses(s: &mut Script) -> Step {
    s.source = Some(SOURCE);
    s.begin().await?;
    for node in s.context.nodes() {
        let mut client = s.open(Some(node)).await?;
        let own = client.identities().await?;
        same("a new connection's schemes", own.iter().map(|it| it.0.as_str()).collect(), vec!["ip"])?;
        let Ok(own) = own[0].1.parse::<Ipv4Addr>() else {
            return Err(End::Unsupported("the servers see no IPv4 address".to_owned()));
        };
        compare_address(s, &client, IpAddr::V4(own)).await?;
        let flipped = |bits: u32| Ipv4Addr::from(u32::from(own) ^ bits);
        let mut networks = vec![
            (own.to_string(), OK),
            (flipped(1).to_string(), DENIED),
            (format!("{}/31", flipped(1)), OK),
            (format!("{}/31", flipped(2)), DENIED),
            (format!("{}/9", flipped(1 << 22)), OK),
            (format!("{}/9", flipped(1 << 23)), DENIED),
            (format!("{}/0", flipped(u32::MAX)), OK),
        ];
        // The first releases of 3.9 know no IPv6.
        if client.ask("IPv6", create_guarded(&s.path(&format!("ipv6-{node}")), "ip:::1:r")).await?.is_ok() {
            let others = ["::/0", "1:2:3:4:5:6:7:8", "1:2:3::5:6:7:ffff/128", "fe80::/10"];
            networks.extend(others.map(|network| (network.to_owned(), DENIED)));
        }
        for (number, (network, expected)) in networks.into_iter().enumerate() {
            let (step, path) = (format!("{own} under ip:{network}"), s.path(&format!("{node}-{number}")));
            client.gets(&step, create_guarded(&path, &format!("ip:{network}:rw")), OK).await?;
            for request in [Request::GetData(reading(&path)), set(&path)] {
                client.gets(&step, request, expected).await?;
            }
        }
    }
    Ok(())
}

/// Whose ACL counts, also if it is still uncommitted, and which error comes first.
pub(super) async fn denials(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let [a, child, b, below] = ["a", "a/x", "b", "b/x"].map(|name| s.path(name));
    let nobody = "digest:nobody:hash:rwcda";
    for request in [create_guarded(&a, "world:anyone:ca"), create(&child), set_acl(&a, "world:anyone:r")] {
        client.ok("a read-only znode with an open child", request).await?;
    }
    await_new_acl(s).await?;
    let after = |request| multi([create_guarded(&b, nobody), request]);
    let cases = [
        ("a child that exists", create(&child), DENIED),
        ("an open child", delete(&child), DENIED),
        ("an open child", set(&child), OK),
        ("a parent", delete(&a), "NotEmpty"),
        (
            "a parent's wrong version",
            Request::Delete(DeleteRequest { path: a.clone(), version: 7 }),
            "BadVersion",
        ),
        (
            "a wrong version",
            Request::SetData(SetDataRequest { path: a.clone(), data: None, version: 7 }),
            DENIED,
        ),
        (
            "a wrong version",
            Request::SetAcl(SetAclRequest { path: a.clone(), acl: Acl::open(), version: 7 }),
            DENIED,
        ),
        ("a container", create_as(&s.path("a/y"), CreateMode::Container), DENIED),
        ("an ephemeral znode", create_as(&s.path("a/y"), CreateMode::Ephemeral), DENIED),
        ("a write to a new znode", after(set(&b)), "Ok NoAuth"),
        ("a check of a new znode", after(check(&b, 7)), "Ok NoAuth"),
        ("a child of a new znode", after(create(&below)), "Ok NoAuth"),
        ("the deletion of a new znode", after(delete(&b)), "Ok Ok"),
        ("the members", set("/zookeeper/config"), DENIED),
    ];
    for (step, request, expected) in cases {
        client.gets(step, request, expected).await?;
    }
    client.log_in("alice").await?;
    client.gets("a password with a colon", auth("digest", "carol:a:b"), OK).await?;
    let written = multi([create_guarded(&b, "auth::wa,world:anyone:r"), set(&b)]);
    client.gets("auth in a multi", written, "Ok Ok").await?;
    let acl = "digest:alice:wa,digest:carol:DeKVdLrTMtcNvMf45yvRW9Xnx+Q=:wa,world:anyone:r";
    client.has_acl("auth among other entries", &b, parse_acl(acl)).await?;
    client.gets("a permission that the users lack", create(&below), DENIED).await
}

/// A few znodes take and drop a few ACLs at random. A server that stores each ACL once must count its users, also in a snapshot.
pub(super) async fn shared_acls(s: &mut Script) -> Step {
    let may_write = |number: u8| number.is_multiple_of(2);
    let acl = |number: u8| {
        format!(
            "world:anyone:ra{},digest:shared{}:hash:r",
            if may_write(number) { "w" } else { "" },
            number / 2
        )
    };
    let mut client = s.begin().await?;
    // Each znode's path, ACL and aversion.
    let mut znodes: Vec<_> = (0..4_u8).map(|number| (s.path(&number.to_string()), number / 2, 0)).collect();
    for (path, number, _) in &znodes {
        client.ok("a znode", create_guarded(path, &acl(*number))).await?;
    }

    s.attempt.await_stage(Stage::Restarted).await?;
    let mut client = s.open(None).await?;
    for _ in 0..30 {
        let (path, number, aversion) = &mut znodes[s.rng.usize(..4)];
        *number = s.rng.u8(..5);
        if s.rng.u8(..3) == 0 {
            client
                .gets("a replaced znode", multi([delete(path), create_guarded(path, &acl(*number))]), "Ok Ok")
                .await?;
            *aversion = 0;
        } else {
            let request =
                SetAclRequest { path: path.clone(), acl: parse_acl(&acl(*number)), version: *aversion };
            client.post(vec![Request::SetAcl(request); 2]).await?;
            for expected in [None, Some("BadVersion")] {
                same(
                    "two setACL with one version",
                    client.next_response().await?.err().as_deref(),
                    expected,
                )?;
            }
            *aversion += 1;
            await_new_acl(s).await?;
        }
        client.gets("a new ACL", set(path), if may_write(*number) { OK } else { DENIED }).await?;
        for (path, number, _) in &znodes {
            client.has_acl("an ACL that znodes share", path, parse_acl(&acl(*number))).await?;
        }
    }
    Ok(())
}
