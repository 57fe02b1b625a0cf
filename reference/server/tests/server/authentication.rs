//! What a listener with SASL does with clients that stray from the exchange.

use highwater_security::{Authority, Connector};
use highwater_server::Server;
use highwater_wire::codec::Secret;
use highwater_wire::frame::Frame;
use highwater_wire::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use highwater_wire::{ApiKey, ErrorCode};

use crate::support::{Connection, address, api_versions, until, with_server};

const SASL: [(&str, &str); 5] = [
    ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    ("connection.failed.authentication.delay.ms", "0"),
    ("listener.name.plaintext.plain.sasl.jaas.config", LOGIN),
];
const LOGIN: &str = "PlainLoginModule required username=ann password=a user_ann=a user_bob=b;";

/// Only `further` can make a stranger's time run out.
fn with_sasl(further: &[(&str, &str)], test: impl AsyncFnOnce(&Server)) {
    with_server(
        &[&SASL[..], &[("socket.connection.setup.timeout.ms", "600000")], further].concat(),
        async |server| {
            server.serves().await.unwrap();
            assert!(!format!("{server:?}").contains("user_ann"));
            test(server).await;
        },
    );
}

async fn handshake(connection: &mut Connection, mechanism: &str, version: i16) -> ErrorCode {
    ErrorCode(connection.ask(&SaslHandshakeRequest { mechanism: mechanism.into() }, version).await.error_code)
}

async fn log_in(connection: &mut Connection, message: &'static str) -> ErrorCode {
    assert_eq!(handshake(connection, "PLAIN", 1).await, ErrorCode::NONE);
    ErrorCode(
        connection.ask(&SaslAuthenticateRequest { auth_bytes: Secret::new(message) }, 2).await.error_code,
    )
}

async fn is_served(connection: &mut Connection) -> bool {
    connection.send(&MetadataRequest::default(), 4).await;
    connection.frame().await.is_some()
}

#[test]
fn nothing_is_served_before_or_during_an_exchange() {
    with_sasl(&[], async |server| {
        // With zeros after the header, most requests are valid.
        for api in
            ApiKey::ALL.iter().filter(|api| ![ApiKey::ApiVersions, ApiKey::SaslHandshake].contains(api))
        {
            let mut connection = Connection::to(server).await;
            connection
                .write(
                    &[
                        &[0, 0, 0, 68][..],
                        &api.key().to_be_bytes(),
                        &api.versions().start().to_be_bytes(),
                        &[0; 64],
                    ]
                    .concat(),
                )
                .await;
            assert_eq!(connection.frame().await, None, "{api:?}");
        }
        for (mechanism, error) in
            [("PLAIN", ErrorCode::NONE), ("GSSAPI", ErrorCode::UNSUPPORTED_SASL_MECHANISM)]
        {
            let mut connection = Connection::to(server).await;
            assert_eq!(connection.ask(&api_versions(), 3).await.error_code, 0);
            assert_eq!(handshake(&mut connection, mechanism, 1).await, error);
            assert!(!is_served(&mut connection).await);
        }
    });
}

#[test]
fn only_the_same_user_can_authenticate_again() {
    with_sasl(&[], async |server| {
        let failed = ErrorCode::SASL_AUTHENTICATION_FAILED;
        for (message, error) in [("\0ann\0a", ErrorCode::NONE), ("\0ann\0b", failed), ("\0bob\0b", failed)] {
            let mut connection = Connection::to(server).await;
            assert_eq!(log_in(&mut connection, "\0ann\0a").await, ErrorCode::NONE);
            assert_eq!(log_in(&mut connection, message).await, error);
            assert_eq!(is_served(&mut connection).await, error == ErrorCode::NONE);
        }
    });
}

#[test]
fn expired_session_is_closed() {
    with_sasl(&[("listener.name.plaintext.plain.connections.max.reauth.ms", "20")], async |server| {
        let mut connection = Connection::to(server).await;
        assert_eq!(log_in(&mut connection, "\0ann\0a").await, ErrorCode::NONE);
        until("the session expires", async || !is_served(&mut connection).await).await;
    });
}

#[test]
fn messages_are_bare_after_a_handshake_in_version_0() {
    with_sasl(&[], async |server| {
        let mut connection = Connection::to(server).await;
        handshake(&mut connection, "PLAIN", 0).await;
        connection.write(b"\0\0\0\x06\0ann\0a").await;
        assert_eq!(connection.frame().await.unwrap(), "");
        assert!(is_served(&mut connection).await);
    });
}

#[test]
fn stranger_gets_little_memory_and_time() {
    let store = Authority::new("a").unwrap().issue("b", &[]).unwrap();
    let brief = [("socket.connection.setup.timeout.ms", "20")];
    let brief_tls = [&tls(&store)[..], &brief].concat();
    for (further, sent) in [(&[][..], &[0, 8, 0, 1][..]), (&brief, &[0]), (&brief_tls, &[22])] {
        with_sasl(further, async |server| {
            let mut connection = Connection::to(server).await;
            connection.write(sent).await;
            assert_eq!(connection.frame().await, None);
        });
    }
}

fn tls(store: &str) -> [(&str, &str); 4] {
    [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SSL"),
        ("ssl.keystore.key", store),
        ("ssl.keystore.certificate.chain", store),
        ("ssl.truststore.certificates", store),
    ]
}

#[test]
fn response_larger_than_the_sockets_buffer_is_flushed_through_tls() {
    let store = Authority::new("a").unwrap().issue("b", &["127.0.0.1"]).unwrap();
    with_sasl(&[&tls(&store)[..], &[("socket.send.buffer.bytes", "1")]].concat(), async |server| {
        let login =
            [("security.protocol", "SASL_SSL"), ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", LOGIN)];
        let connector = Connector::new(&tls(&store).into_iter().chain(login).collect()).unwrap();
        let mut stream = connector.connect("127.0.0.1", address(server, "PLAINTEXT").port()).await.unwrap();
        let mut request =
            MetadataRequest { topics: Some(vec![Default::default(); 20]), ..Default::default() };
        for (number, topic) in request.topics.iter_mut().flatten().enumerate() {
            topic.name = Some(format!("{number:30000}").into());
        }
        let frame = Frame::request(&request, 4, 1, None).unwrap().to_bytes();
        assert!(stream.exchange(&frame, u32::MAX).await.unwrap().len() > 600_000);
    });
}
