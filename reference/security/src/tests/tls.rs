use std::time::{Duration, SystemTime};

use highwater_net::{TcpListener, TcpStream};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};

use super::{Pairs, fails, run, settings};
use crate::store::pem;
use crate::tls::principal::Rules;
use crate::{Acceptor, Authority, Connector, Settings};

fn side(own: &str, trusted: &str, more: Pairs<'_>) -> Settings {
    let stores = [
        ("security.protocol", "SSL"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.key", own),
        ("ssl.keystore.certificate.chain", own),
        ("ssl.truststore.certificates", trusted),
    ];
    settings(&stores, more)
}

/// The user that the server sees, or the error of whoever refused.
fn meet(server: &Acceptor, client: &Settings) -> Result<Option<String>, String> {
    run(async {
        let mut listener = TcpListener::bind("127.0.0.1", 0, 1).unwrap();
        let (near, far) =
            (TcpStream::connect(listener.local_addr().unwrap()).await.unwrap(), listener.accept("").await.0);
        let client = Connector::new(client).unwrap();
        let (connected, accepted) =
            tokio::join!(client.secure(near, "broker.example.test"), server.accept(far));
        connected.and(accepted).map(|(_, user)| user).map_err(|error| error.to_string())
    })
}

const HOSTS: &[&str] = &["broker.example.test"];

#[test]
fn each_side_accepts_only_a_valid_certificate_of_its_authority() {
    let mut authority = Authority::new("ours").unwrap();
    let (trusted, good) = (authority.certificate.clone(), authority.issue("a, b", HOSTS).unwrap());
    let foreign = Authority::new("ours").unwrap().issue("a", HOSTS).unwrap();
    authority.expiry = SystemTime::now() - Duration::from_secs(60);
    let expired = authority.issue("a", HOSTS).unwrap();
    let server = |own, more| Acceptor::new(&side(own, &trusted, more)).unwrap();
    let (strict, lenient) = (server(&good, &[]), server(&good, &[("ssl.client.auth", "requested")]));
    for version in ["TLSv1.2", "TLSv1.3"] {
        assert_eq!(
            meet(&strict, &side(&good, &trusted, &[("ssl.enabled.protocols", version)])),
            Ok(Some("CN=a\\, b".into()))
        );
    }
    fails(meet(&strict, &side("", &trusted, &[])), "no certificates");
    assert_eq!(meet(&lenient, &side("", &trusted, &[])), Ok(None));
    assert!(strict.authenticates() && !lenient.authenticates());
    for (bad, reason) in [(&foreign, "not signed"), (&expired, "expired")] {
        fails(meet(&strict, &side(bad, &trusted, &[])), reason);
        fails(meet(&lenient, &side(bad, &trusted, &[])), reason);
        fails(
            meet(&server(bad, &[]), &side(&good, &trusted, &[("ssl.endpoint.identification.algorithm", "")])),
            reason,
        );
    }
    fails(meet(&server(&expired, &[]), &side(&good, &expired, &[])), "Expired");
}

#[test]
fn host_must_be_a_dns_name_or_else_the_common_name() {
    let authority = Authority::new("ours").unwrap();
    for (name, hosts, is_accepted) in [
        ("a", HOSTS, true),
        (HOSTS[0], &[], true),
        ("*.example.test", &[], true),
        ("*.test", &[], false),
        ("a", &[], false),
        (HOSTS[0], &["other"], false),
    ] {
        let own = authority.issue(name, hosts).unwrap();
        let both = |more| side(&own, &authority.certificate, more);
        let server = Acceptor::new(&both(&[])).unwrap();
        assert_eq!(meet(&server, &both(&[])).is_ok(), is_accepted, "{name} {hosts:?}");
        assert!(meet(&server, &both(&[("ssl.endpoint.identification.algorithm", "")])).is_ok());
    }
}

#[test]
fn trusted_certificate_that_is_no_authority_vouches_only_for_itself() {
    let (key, mut fields) =
        (KeyPair::generate().unwrap(), CertificateParams::new([HOSTS[0].to_owned()]).unwrap());
    let store = |signed: rcgen::Certificate| {
        pem::write("PRIVATE KEY", key.serialized_der()) + &pem::write("CERTIFICATE", signed.der())
    };
    let (own, issuer) = (store(fields.self_signed(&key).unwrap()), Issuer::new(fields.clone(), &key));
    fields.distinguished_name.push(DnType::CommonName, "admin");
    let server = Acceptor::new(&side(&own, &own, &[])).unwrap();
    assert!(meet(&server, &side(&own, &own, &[])).is_ok());
    fails(meet(&server, &side(&store(fields.signed_by(&key, &issuer).unwrap()), &own, &[])), "not signed");
}

#[test]
fn changed_store_is_used_at_once_unless_it_is_damaged() {
    let folder = tempfile::tempdir().unwrap();
    let (path, draft) = (folder.path().join("store.pem"), folder.path().join("draft"));
    let replace =
        |text: &str| std::fs::write(&draft, text).and_then(|()| std::fs::rename(&draft, &path)).unwrap();
    let start = || {
        Acceptor::new(&settings(
            &[("security.protocol", "SSL"), ("ssl.keystore.location", path.to_str().unwrap())],
            &[],
        ))
    };
    fails(start(), "store.pem");
    let [old, new] = ["old", "new"].map(|name| Authority::new(name).unwrap());
    replace(&old.issue("a", HOSTS).unwrap());
    let server = start().unwrap();
    let accepted =
        || [&old, &new].map(|authority| meet(&server, &side("", &authority.certificate, &[])).is_ok());
    replace("half written");
    assert_eq!(accepted(), [true, false]);
    replace(&new.issue("a", HOSTS).unwrap());
    assert_eq!(accepted(), [false, true]);
}

#[test]
fn first_rule_that_matches_the_whole_subject_names_the_user() {
    let rules = r"RULE:^CN=(.*?),OU=a\/b$/$1_x\/$10$2/L, RULE:CN=(\w+),O=(\w+)/$1@$2/U,RULE:CN=x/y/";
    let apply = |rules, subject| Rules::parse(rules).unwrap().apply(subject);
    assert_eq!(apply(rules, "CN=Ann,OU=a/b").unwrap(), "ann_x/ann0$2");
    assert_eq!(apply(rules, "CN=Ann,O=z").unwrap(), "ANN@Z");
    fails(apply(rules, "CN=xx"), "none of");
    assert_eq!(apply("RULE:CN=x/y/,DEFAULT", "CN=xx").unwrap(), "CN=xx");
}
