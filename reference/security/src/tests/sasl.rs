use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::{MODULE, fails, run, settings};
use crate::sasl::{SaslServer, Scram, jaas};

/// A listener with all mechanisms, and the issuer of its tokens.
pub(super) struct Listener {
    pub(super) server: SaslServer,
    key: Ed25519KeyPair,
    key_set: tempfile::NamedTempFile,
}

/// Makes a key, and a key set with only that.
fn publish(key_set: &tempfile::NamedTempFile) -> Ed25519KeyPair {
    let key = Ed25519KeyPair::generate_pkcs8(&ring::rand::SystemRandom::new()).unwrap();
    let key = Ed25519KeyPair::from_pkcs8(key.as_ref()).unwrap();
    let public = json!({"kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(key.public_key())});
    std::fs::write(key_set, json!({"keys": [public]}).to_string()).unwrap();
    key
}

impl Listener {
    pub(super) fn new() -> Self {
        let key_set = tempfile::NamedTempFile::new().unwrap();
        let key = publish(&key_set);
        let all = [
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER"),
            ("plain.sasl.jaas.config", &format!("{MODULE} required user_ann=hunter2 user_bob=\"\";")),
            ("sasl.oauthbearer.jwks.endpoint.url", &format!("file://{}", key_set.path().display())),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("sasl.oauthbearer.expected.issuer", "us"),
        ];
        Self { server: SaslServer::new(&settings(&all, &[])).unwrap(), key, key_set }
    }

    /// A message with a token that is valid but for one claim.
    pub(super) fn bearer(&self, algorithm: &str, claim: &str, value: Value) -> String {
        let mut claims = json!({"sub": "ann", "iss": "us", "aud": ["other", "kafka"], "iat": 1, "exp": 9e9});
        claims[claim] = value;
        let signed =
            [json!({"alg": algorithm}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
        format!("n,,\x01auth=Bearer {signed}.{}\x01\x01", BASE64.encode(self.key.sign(signed.as_bytes())))
    }

    fn user(&self, mechanism: &str, message: &str) -> Result<String, String> {
        Ok(run(self.server.begin(mechanism).unwrap().step(message.as_bytes(), None))?.1.unwrap().user)
    }
}

#[test]
fn plain_needs_the_users_own_password() {
    let listener = Listener::new();
    assert_eq!(listener.user("PLAIN", "ann\0ann\0hunter2").unwrap(), "ann");
    for (message, reason) in [
        ("\0ann\0hunter22", "wrong password"),
        ("\0hunter2\0", "unknown"),
        ("\0bob\0", "unknown"),
        ("root\0ann\0hunter2", "another user"),
        ("\0ann\0hunter2\0", "malformed"),
    ] {
        fails(listener.user("PLAIN", message), reason);
    }
}

#[test]
fn scram_accepts_a_proof_once_and_hides_who_exists() {
    const FIRST: &str = "n,,n=a=2Cb,r=nonce";
    let (listener, scram) = (Listener::new(), Scram::Sha256);
    let password = scram.parse_password("password=hunter2").unwrap();
    let stored = scram.credential(password.salted.expose(), &password.salt, password.iterations);
    let challenged = |stored| {
        let mut exchange = listener.server.begin(scram.name()).unwrap();
        let (challenge, outcome) = run(exchange.step(FIRST.as_bytes(), stored)).unwrap();
        assert!(outcome.is_none());
        (challenge, move |last: &str| run(exchange.step(last.as_bytes(), None)))
    };
    let (challenge, mut finish) = challenged(Some(stored.clone()));
    let (last, expected) = scram.prove("hunter2", FIRST, &challenge).unwrap();
    let (response, outcome) = finish(&last).unwrap();
    assert_eq!((response, outcome.unwrap().user), (expected, "a,b".to_owned()));
    fails(challenged(Some(stored.clone())).1(&last), "another exchange");
    for (stored, reason) in [(Some(stored), "wrong password"), (None, "unknown user")] {
        let ((other, mut finish), (again, _)) = (challenged(stored.clone()), challenged(stored));
        assert_eq!((other.len(), other.split(',').nth(1)), (challenge.len(), again.split(',').nth(1)));
        fails(finish(&scram.prove("hunter22", FIRST, &other).unwrap().0), reason);
    }
    fails(scram.prove("hunter2", FIRST, &challenge.replace("i=4096", "i=1")), "iterations");
    fails(listener.user(scram.name(), "n,,n=a,r=b,tokenauth=true"), "delegation tokens");
}

#[test]
fn token_needs_a_current_key_and_the_expected_claims() {
    let mut listener = Listener::new();
    let good = listener.bearer("EdDSA", "aud", json!("kafka"));
    assert_eq!(listener.user("OAUTHBEARER", &good).unwrap(), "ann");
    fails(listener.user("OAUTHBEARER", &good.replacen("n,,", "n,a=root,", 1)), "another user");
    for (algorithm, claim, value, reason) in [
        ("none", "iat", json!(1), "not signed"),
        ("HS256", "iat", json!(1), "not signed"),
        ("EdDSA", "exp", json!(1e9), "expired"),
        ("EdDSA", "exp", Value::Null, "lacks"),
        ("EdDSA", "nbf", json!(8e9), "not valid yet"),
        ("EdDSA", "aud", Value::Null, "audience"),
        ("EdDSA", "aud", json!(["other"]), "audience"),
        ("EdDSA", "iss", json!("them"), "issuer"),
        ("EdDSA", "sub", json!(" "), "no claim"),
    ] {
        fails(listener.user("OAUTHBEARER", &listener.bearer(algorithm, claim, value)), reason);
    }
    listener.key = publish(&listener.key_set);
    fails(listener.user("OAUTHBEARER", &good), "not signed");
    assert_eq!(listener.user("OAUTHBEARER", &listener.bearer("EdDSA", "sub", json!("bob"))).unwrap(), "bob");
}

#[test]
fn jaas_has_quotes_escapes_and_comments() {
    let line = format!(r#"{MODULE} Required a = b /* c=d */ "e f"='g;"' h="\"\\\t\101//" ; // i"#);
    let options = jaas::options(&settings(&[("sasl.jaas.config", &line)], &[])).unwrap();
    assert_eq!(options.under("").collect::<Vec<_>>(), [("a", "b"), ("e f", "g;\""), ("h", "\"\\\tA//")]);
}
