//! DIGEST-MD5 and JAAS files. Other people's clients are in the tests of highwater-coordination and in `.ci/zookeeper-security`.

use std::sync::Arc;

use super::fuzz::fuzz;
use super::{fails, settings};
use crate::sasl::jaas;
use crate::zookeeper::{DigestClient, DigestServer, Login, Service, Users};

const USER: &str = "a\"é\\,";

fn server() -> DigestServer {
    DigestServer::new(Service::Client, Users(Arc::new(settings(&[(USER, "hunter2"), ("b", "hunter2")], &[]))))
}

fn respond(
    service: Service,
    user: &str,
    password: &str,
    challenge: &[u8],
) -> Result<(DigestClient, Vec<u8>), String> {
    DigestClient::respond(service, &Login { username: user.into(), password: password.into() }, challenge)
}

#[test]
fn only_the_password_for_this_challenge_and_service_is_accepted_and_only_at_the_first_attempt() {
    for (service, user, password, reason) in [
        (Service::Client, USER, "hunter2!", "a wrong password"),
        (Service::Client, "hunter2", "", "an unknown user"),
        (Service::Quorum, USER, "hunter2", "digest-uri"),
    ] {
        let mut server = server();
        let challenge = server.evaluate(b"").unwrap().0;
        fails(server.evaluate(&respond(service, user, password, &challenge).unwrap().1), reason);
        fails(
            server.evaluate(&respond(Service::Client, USER, "hunter2", &challenge).unwrap().1),
            "after the end",
        );
    }
    let (mut first, mut second) = (server(), server());
    let [(client, response), (other, _)] = [&mut first, &mut second]
        .map(|server| respond(Service::Client, USER, "hunter2", &server.evaluate(b"").unwrap().0).unwrap());
    let (last, user) = first.evaluate(&response).unwrap();
    assert_eq!((client.finish(&last), user.as_deref()), (Ok(()), Some(USER)));
    fails(second.evaluate(&response), "nonce");
    fails(other.finish(&last), "did not prove");
    fails(server().evaluate(b"\x60\x82"), "Kerberos");
}

#[test]
fn damaged_messages_name_no_other_user() {
    let challenge = br#"realm="zk-sasl-md5", nonce = "n\n",charset=utf-8"#;
    fuzz(challenge, |bytes| respond(Service::Client, USER, "hunter2", bytes).is_ok());
    let response = respond(Service::Client, USER, "hunter2", challenge).unwrap().1;
    fuzz(&response, |bytes| server().verify("nn", bytes).map(|(_, user)| assert_eq!(user, USER)).is_ok());
    for (more, reason) in
        [(",authzid=b", "another user"), (",username=b", "malformed"), (&" ".repeat(4096), "malformed")]
    {
        fails(server().verify("nn", &[&response, more.as_bytes()].concat()), reason);
    }
}

#[test]
fn errors_of_damaged_jaas_files_quote_nothing() {
    let file =
        "// a\r\nServer{ m required user_a=\"hunter2};\" /* b */ c=hunter2; n optional; };\nClient { };";
    fuzz(file.as_bytes(), |bytes| {
        let sections = jaas::sections(&String::from_utf8_lossy(bytes));
        sections.map_err(|error| assert!(!error.contains("hunter"), "{error}")).is_ok()
    });
}
