//! Scripts about unusual credentials and ids.

use highwater_jute::request::AuthRequest;
use highwater_jute::{OpCode, Record, Request};

use super::client::{Client, OK, Script, auth, create_guarded, delete, set_acl};
use crate::workload::scripts::{Step, eventually, same};
use crate::workload::zookeeper::codec::{PASSWORD, parse_acl};
use crate::workload::zookeeper::{SUPER_DIGEST, SUPER_USER};

const FAILED: &str = "AuthFailed";

impl Client {
    /// Authenticates with a null buffer. Returns the result's name.
    async fn send_null(&mut self, scheme: &str) -> Step<String> {
        let bytes = self.encode_with(OpCode::Auth, |out| {
            0_i32.write(out);
            scheme.to_owned().write(out);
            (-1_i32).write(out);
        });
        self.post_bytes(&bytes).await?;
        Ok(self.next_response().await?.err().unwrap_or_else(|| OK.to_owned()))
    }
}

/// Any bytes prove a digest identity, but null does not. Only `digest` and `ip` take credentials.
pub(super) async fn odd_credentials(s: &mut Script) -> Step {
    s.begin().await?;
    let superuser = format!("super:{PASSWORD}");
    let secrets = [
        ("", ":2jmj7l5rSw0yVb/vlWAYkK/YBwk="),
        (":", ":BaefBs8/Z/cm2uaNGKIpD2yaUMk="),
        ("alice", "alice:UisnajVr3zkBPfq+os1D4UHsyeg="),
        ("alice:", "alice:VvKt9/iw7kxS1milYay2cPWBnRo="),
        (&superuser, SUPER_USER),
    ];
    for (number, (secret, id)) in secrets.into_iter().enumerate() {
        let (mut client, path) = (s.open(None).await?, s.path(&number.to_string()));
        let step = format!("the credentials {secret:?}");
        client.gets(&step, auth("digest", secret), OK).await?;
        same("the zxid in a response to auth", client.zxid, 0)?;
        client.gets(&step, create_guarded(&path, "auth::ra"), OK).await?;
        client.has_acl(&step, &path, parse_acl(&format!("digest:{id}:ra"))).await?;
        let mut expected = vec![("digest", secret.split(':').next().unwrap_or_default())];
        expected.extend(
            (id == SUPER_USER && s.context.settings.contains_key(SUPER_DIGEST)).then_some(("super", "")),
        );
        let all = client.identities().await?;
        let found = all.iter().filter(|it| it.0 != "ip").map(|it| (it.0.as_str(), it.1.as_str())).collect();
        same(&format!("the identities for {step}"), found, expected)?;
    }

    let mut client = s.open(None).await?;
    let like_null = AuthRequest { kind: 0, scheme: "digest".to_owned(), auth: vec![0xff; 4] };
    client.gets("credentials that end like null", Request::Auth(like_null), OK).await?;
    client.gets("an empty address", auth("ip", ""), OK).await?;
    for (scheme, expected) in [("ip", OK), ("digest", FAILED)] {
        same(&format!("null credentials for {scheme}"), client.send_null(scheme).await?.as_str(), expected)?;
    }
    eventually!(s, "whether null credentials have closed the connection", client.is_closed().await?, true);
    for scheme in ["", "world", "auth", "super", "x509", "Digest"] {
        client = s.connect(None, client.resumption()).await?;
        client.gets(&format!("the scheme {scheme:?}"), auth(scheme, "anyone"), FAILED).await?;
    }
    let mut client = s.open(None).await?;
    let bytes = client.encode_header(OpCode::Auth);
    client.post_bytes(&bytes).await?;
    same("whether an auth without a body ends the connection", client.gets_no_response().await?, true)
}

/// Ids are stored as they are written. A client that is no admin sees all but the hashes.
pub(super) async fn odd_ids(s: &mut Script) -> Step {
    let mut client = s.begin().await?;
    let mut ids = vec![
        ("digest::hash", "digest::x"),
        ("digest:name:hash:", "digest:name:x"),
        ("ip:010.000.0.01", "ip:010.000.0.01"),
        ("ip:+1.2.3.4/+8", "ip:+1.2.3.4/+8"),
    ];
    // The first releases of 3.9 know no IPv6.
    if client.ask("IPv6", create_guarded(&s.path("ipv6"), "ip:::1:r")).await?.is_ok() {
        ids.extend(["ip:FE80::/128", "ip:1:2:3:4:5:6:7::"].map(|id| (id, id)));
    }
    for (number, (id, shown)) in ids.into_iter().enumerate() {
        let (path, acl) = (s.path(&number.to_string()), |id| format!("world:anyone:r,world:anyone:,{id}:w"));
        client.gets(id, create_guarded(&path, &acl(id)), OK).await?;
        client.has_acl(id, &path, parse_acl(&acl(shown))).await?;
    }
    Ok(())
}

/// What `auth` expands to is limited for each request, not for all together.
pub(super) async fn long_identity(s: &mut Script) -> Step {
    let (mut client, path) = (s.begin().await?, s.path("guarded"));
    client.gets("a long name", auth("digest", &format!("{}:{PASSWORD}", "n".repeat(50_000))), OK).await?;
    client.gets("a long identity", create_guarded(&path, "auth::rwcda"), OK).await?;
    for _ in 0..48 {
        client.gets("a long identity", set_acl(&path, "auth::rwcda"), OK).await?;
    }
    client.gets("a long identity", delete(&path), OK).await
}
