//! DIGEST-MD5 (RFC 2831) with `qop=auth`, which is all that ZooKeeper uses.

use std::collections::BTreeMap;

use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

use super::{Login, Users};
use crate::sasl::{MALFORMED, OTHER_IDENTITY, random_text, wrong_password};

/// The limit of RFC 2831, 2.1.2.
const MESSAGE_BYTES_MAX: usize = 4096;
/// The nonce count of a first authentication. Subsequent ones are not offered.
const NONCE_COUNT: &str = "00000001";
/// The first byte of a GSSAPI token (RFC 2743, 3.1).
const GSSAPI_TAG: u8 = 0x60;

/// What a client authenticates to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Service {
    /// A client port.
    Client,
    /// The ports between servers.
    Quorum,
}

impl Service {
    fn uri(self) -> &'static str {
        match self {
            Self::Client => "zookeeper/zk-sasl-md5",
            Self::Quorum => "zookeeper-quorum/zk-quorum-sasl-md5",
        }
    }

    fn realm(self) -> &'static str {
        self.uri().rsplit('/').next().unwrap_or_default()
    }
}

/// The `KEY=VALUE` list of a message.
struct Directives(BTreeMap<String, String>);

impl Directives {
    fn parse(message: &[u8]) -> Option<Self> {
        if message.len() > MESSAGE_BYTES_MAX {
            return None;
        }
        let text = str::from_utf8(message)
            .map_or_else(|_| message.iter().copied().map(char::from).collect(), str::to_owned);
        let (mut rest, mut all) = (text.as_str(), BTreeMap::new());
        loop {
            rest = rest.trim_start_matches([',', ' ', '\t', '\r', '\n']);
            if rest.is_empty() {
                return Some(Self(all));
            }
            let (key, after) = rest.split_once('=')?;
            let (value, after) = take_value(after.trim_ascii_start())?;
            if all.insert(key.trim_ascii_end().to_ascii_lowercase(), value).is_some() {
                return None;
            }
            rest = after;
        }
    }

    /// A value, which is empty if it is missing.
    fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    /// The client's `response` and the server's `rspauth` (2.1.2.1) for this digest-response.
    fn proofs(&self, password: &str, encode: fn(&str) -> Vec<u8>) -> [String; 2] {
        let secret = Md5::digest([self.get("username"), self.get("realm"), password].map(encode).join(&b':'));
        let (nonce, cnonce) = (self.get("nonce"), self.get("cnonce"));
        let mut a1 = vec![&secret[..], nonce.as_bytes(), cnonce.as_bytes()];
        a1.extend(self.0.get("authzid").map(String::as_bytes));
        let a1 = hex_digest(&a1.join(&b':'));
        ["AUTHENTICATE", ""].map(|method| {
            let a2 = hex_digest(format!("{method}:{}", self.get("digest-uri")).as_bytes());
            hex_digest(format!("{a1}:{nonce}:{NONCE_COUNT}:{cnonce}:auth:{a2}").as_bytes())
        })
    }
}

/// Splits a token or a quoted string off the text.
fn take_value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = text.split_once(',').unwrap_or((text, ""));
        return Some((value.trim_ascii_end().to_owned(), rest));
    };
    let (mut letters, mut value) = (quoted.chars(), String::new());
    loop {
        match letters.next()? {
            '"' => return Some((value, letters.as_str())),
            '\\' => value.push(letters.next()?),
            letter => value.push(letter),
        }
    }
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

fn hex_digest(bytes: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(Md5::digest(bytes).into()))
}

/// The RFC and Java hash a name or a password as ISO 8859-1 if it fits.
fn latin_1(text: &str) -> Vec<u8> {
    text.chars().map(u8::try_from).collect::<Result<_, _>>().unwrap_or_else(|_| utf_8(text))
}

/// kazoo always hashes UTF-8.
fn utf_8(text: &str) -> Vec<u8> {
    text.into()
}

/// The server's side of one exchange. It allows one attempt.
#[derive(Debug)]
#[non_exhaustive]
pub struct DigestServer {
    service: Service,
    users: Users,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    New,
    Challenged { nonce: String },
    Over,
}

impl DigestServer {
    /// Begins an exchange.
    pub fn new(service: Service, users: Users) -> Self {
        Self { service, users, stage: Stage::New }
    }

    /// Answers a token. Once the client has proved its name, it also returns that name.
    ///
    /// # Errors
    /// The cause, for the log only.
    pub fn evaluate(&mut self, token: &[u8]) -> Result<(Vec<u8>, Option<String>), String> {
        match std::mem::replace(&mut self.stage, Stage::Over) {
            Stage::New if token.first() == Some(&GSSAPI_TAG) => {
                Err("it uses GSSAPI (Kerberos), which is not supported: use DIGEST-MD5".to_owned())
            }
            Stage::New => {
                let (realm, nonce) = (self.service.realm(), random_text()?);
                let challenge =
                    format!("realm=\"{realm}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess");
                self.stage = Stage::Challenged { nonce };
                Ok((challenge.into(), None))
            }
            Stage::Challenged { nonce } => {
                self.verify(&nonce, token).map(|(token, user)| (token, Some(user)))
            }
            Stage::Over => Err("a token after the end of the exchange".to_owned()),
        }
    }

    pub(crate) fn verify(&self, nonce: &str, token: &[u8]) -> Result<(Vec<u8>, String), String> {
        let response =
            Directives::parse(token).filter(|all| !all.get("cnonce").is_empty()).ok_or(MALFORMED)?;
        let expected: [(&str, &[&str]); 5] = [
            ("nonce", &[nonce]),
            ("nc", &[NONCE_COUNT]),
            ("qop", &["auth", ""]),
            ("realm", &[self.service.realm(), ""]),
            ("digest-uri", &[self.service.uri()]),
        ];
        if let Some((key, _)) = expected.iter().find(|(key, values)| !values.contains(&response.get(key))) {
            return Err(format!("its {key} does not fit the challenge"));
        }
        let user = response.get("username");
        if !["", user].contains(&response.get("authzid")) {
            return Err(OTHER_IDENTITY.to_owned());
        }
        // An unknown user costs the same work as a known one.
        let password = self.users.0.get(user);
        let proofs = [latin_1, utf_8].map(|encode| response.proofs(password.unwrap_or_default(), encode));
        let given = response.get("response").as_bytes();
        match proofs.iter().find(|[proof, _]| proof.as_bytes().ct_eq(given).into()) {
            Some([_, own]) if password.is_some() => Ok((format!("rspauth={own}").into(), user.to_owned())),
            _ => Err(wrong_password(user, password.is_some())),
        }
    }
}

/// The client's side of one exchange, which it opens with an empty token.
#[non_exhaustive]
pub struct DigestClient {
    rspauth: String,
}

impl DigestClient {
    /// Answers the server's challenge.
    ///
    /// # Errors
    /// If that is not one of DIGEST-MD5.
    pub fn respond(service: Service, login: &Login, challenge: &[u8]) -> Result<(Self, Vec<u8>), String> {
        let challenge = Directives::parse(challenge).filter(|all| !all.get("nonce").is_empty());
        let challenge = challenge.ok_or("the server does not offer SASL with DIGEST-MD5")?;
        let [user, realm, nonce, cnonce, uri] = [
            login.username.as_str(),
            challenge.get("realm"),
            challenge.get("nonce"),
            &random_text()?,
            service.uri(),
        ]
        .map(quote);
        let text = format!(
            "charset=utf-8,username={user},realm={realm},nonce={nonce},nc={NONCE_COUNT},cnonce={cnonce},digest-uri={uri},qop=auth"
        );
        let [proof, rspauth] =
            Directives::parse(text.as_bytes()).ok_or(MALFORMED)?.proofs(&login.password, latin_1);
        Ok((Self { rspauth }, format!("{text},response={proof}").into()))
    }

    /// Checks the server's last token.
    ///
    /// # Errors
    /// If it does not prove that the server knows the password.
    pub fn finish(self, token: &[u8]) -> Result<(), String> {
        match Directives::parse(token) {
            Some(all) if all.get("rspauth").as_bytes().ct_eq(self.rspauth.as_bytes()).into() => Ok(()),
            _ => Err("the server did not prove that it knows the password".to_owned()),
        }
    }
}
