//! Damages valid input. No parser may panic, and no damaged message may name another user.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, TestRunner};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::sasl::Listener;
use super::{MODULE, run, settings};
use crate::Authority;
use crate::sasl::{Scram, jaas};
use crate::store::Store;
use crate::tls::Certificate;
use crate::tls::principal::Rules;

/// `accepts` must take the input as it is.
pub(super) fn fuzz(valid: &[u8], accepts: impl Fn(&[u8]) -> bool) {
    assert!(accepts(valid));
    let edit = (
        any::<Index>(),
        0..3_usize,
        prop::collection::vec(prop_oneof![any::<u8>(), prop::sample::select(valid.to_vec())], 0..3),
        0..8,
    );
    let mut runner = TestRunner::new(Config { failure_persistence: None, ..Config::default() });
    let outcome = runner.run(&prop::collection::vec(edit, 1..4), |edits| {
        let mut bytes = valid.to_vec();
        for (at, removed, added, kind) in edits {
            // Most edits keep the length, or the outermost one would stop them all.
            let removed = match kind {
                0 => bytes.len(),
                1 | 2 => removed,
                _ => added.len(),
            };
            let at = at.index(bytes.len() + 1);
            bytes.splice(at..(at + removed).min(bytes.len()), added);
        }
        accepts(&bytes);
        Ok(())
    });
    outcome.unwrap();
}

fn value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [&[tag, 0x82][..], &u16::try_from(content.len()).unwrap().to_be_bytes(), &content].concat()
}

fn typed(pkcs: &str, content: &[u8]) -> Vec<u8> {
    let oid =
        yasna::construct_der(|writer| writer.write_oid(&format!("1.2.840.113549.1.{pkcs}").parse().unwrap()));
    value(0x30, &[&oid, &value(0xa0, &[content])])
}

#[test]
fn stores_and_certificates() {
    let pem = Authority::new("a").unwrap().issue("b", &["c"]).unwrap().into_bytes();
    let (own, key) =
        (CertificateDer::from_pem_slice(&pem).unwrap(), PrivateKeyDer::from_pem_slice(&pem).unwrap());
    fuzz(&own, |der| {
        Certificate::parse(der).and_then(|own| own.distinguished_name().zip(own.validity())).is_some()
    });
    let data = |parts: &[&[u8]]| typed("7.1", &value(4, &[&value(0x30, parts)]));
    let bags = data(&[
        &typed("12.10.1.1", key.secret_der()),
        &typed("12.10.1.3", &typed("9.22.1", &value(4, &[&own]))),
    ]);
    for store in [pem, value(0x30, &[&[2, 1, 3], &data(&[&bags])])] {
        fuzz(&store, |bytes| Store::parse(bytes, None).and_then(|store| store.identity(None)).is_ok());
    }
    let jks = [
        &b"\xfe\xed\xfe\xed\0\0\0\x02\0\0\0\x01\0\0\0\x02\0\x01acreation\0\x05X.509\0\0\0\x01c"[..],
        &[0; 20],
    ]
    .concat();
    fuzz(&jks, |bytes| Store::parse(bytes, None).is_ok());
}

#[test]
fn settings_with_a_syntax() {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let line = format!(r#"{MODULE} required a=b /* c */ d="\"\101é" e='\t'; // f"#);
    fuzz(line.as_bytes(), |bytes| {
        jaas::options(&settings(&[("sasl.jaas.config", &text(bytes))], &[])).is_ok()
    });
    fuzz(br"RULE:(a)\/(b)/$1\$$2/L,DEFAULT", |bytes| {
        Rules::parse(&text(bytes)).and_then(|rules| rules.apply("a/b")).is_ok()
    });
    fuzz(br#"name=a,salt="YQ==",saltedpassword=Yg==,iterations=4096"#, |bytes| {
        Scram::Sha256.parse_password(&text(bytes)).is_ok()
    });
}

#[test]
fn messages_of_strangers() {
    const FIRST: &str = "n,a=a=3D,n=a=3D,r=b,c=d";
    let (listener, scram) = (Listener::new(), Scram::Sha256);
    for (mechanism, message) in [
        ("PLAIN", "ann\0ann\0hunter2"),
        (scram.name(), FIRST),
        ("OAUTHBEARER", &listener.bearer("EdDSA", "iat", 1.into())),
    ] {
        fuzz(message.as_bytes(), |bytes| {
            let stepped = run(listener.server.begin(mechanism).unwrap().step(bytes, None));
            stepped.map(|(_, outcome)| assert!(outcome.is_none_or(|outcome| outcome.user == "ann"))).is_ok()
        });
    }
    let (challenge, password) = ("r=bc,s=YQ==,i=4096", scram.parse_password("password=p,salt=YQ==").unwrap());
    let (stored, last) = (
        scram.credential(password.salted.expose(), b"a", 4096),
        scram.prove("p", FIRST, challenge).unwrap().0,
    );
    fuzz(last.as_bytes(), |bytes| {
        let is_accepted = scram.verify(&stored, FIRST, challenge, &String::from_utf8_lossy(bytes)).is_ok();
        assert_eq!(is_accepted, bytes == last.as_bytes());
        is_accepted
    });
}
