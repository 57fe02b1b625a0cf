//! Stores that keytool and OpenSSL wrote, and other people's clients, are in `.ci/security`.

mod fuzz;
mod sasl;
mod tls;
mod zookeeper;

use crate::{Acceptor, Connector, Settings};

type Pairs<'a> = &'a [(&'a str, &'a str)];

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

fn settings(first: Pairs<'_>, more: Pairs<'_>) -> Settings {
    first.iter().chain(more).copied().collect()
}

fn run<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test)
}

#[track_caller]
fn fails<T: std::fmt::Debug>(result: Result<T, String>, reason: &str) {
    let error = result.expect_err(reason);
    assert!(error.contains(reason) && !error.contains("hunter2"), "{reason}: {error}");
}

#[test]
fn what_is_not_implemented_is_refused_without_showing_a_secret() {
    let store = crate::Authority::new("a").unwrap().issue("b", &[]).unwrap();
    let login = format!("{MODULE} required username=a password=hunter2 user_a=hunter2;");
    let base = [
        ("security.protocol", "sasl_ssl"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.jaas.config", &login),
        ("ssl.keystore.key", &store),
        ("ssl.keystore.certificate.chain", &store),
        ("ssl.truststore.certificates", &store),
        ("ssl.client.auth", "required"),
    ];
    let ends =
        (Acceptor::new(&settings(&base, &[])).unwrap(), Connector::new(&settings(&base, &[])).unwrap());
    assert!(!["hunter2", "BEGIN"].iter().any(|secret| format!("{ends:?}").contains(secret)));
    for (key, value, reason) in [
        ("security.protocol", "TLS", "expected PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN,GSSAPI", "Kerberos"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER", "unsigned tokens"),
        ("plain.sasl.server.callback.handler.class", "my.PlainServerCallbackHandler", "not supported"),
        ("principal.builder.class", "my.Builder", "not supported"),
        ("sasl.jaas.config", "hunter2 required;", "not supported"),
        ("sasl.jaas.config", login.trim_end_matches(';'), "semicolon"),
        ("sasl.jaas.config", "", "no user"),
        ("ssl.keystore.type", "PKCS11", "not supported"),
        ("ssl.keystore.key", "-----BEGIN hunter2", "ssl.keystore.key"),
        ("ssl.enabled.protocols", "TLSv1.1", "nothing to use"),
        ("ssl.cipher.suites", "TLS_RSA_WITH_NULL_MD5", "TLS_AES_128_GCM_SHA256"),
        ("ssl.truststore.certificates", "", "needs a trust store"),
        ("ssl.principal.mapping.rules", "RULE:a/b", "mapping.rules"),
    ] {
        fails(Acceptor::new(&settings(&base, &[(key, value)])), reason);
    }
}
