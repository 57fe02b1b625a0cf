//! SCRAM's keys and messages (RFC 5802). As in Kafka, there is no channel binding, and passwords are not normalised.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use highwater_core::controller::ScramCredential;
use highwater_wire::codec::Secret;
use ring::digest::digest;
use ring::{hmac, pbkdf2};
use subtle::ConstantTimeEq;

use super::{MALFORMED, OTHER_IDENTITY, as_text, gs2, random_text, sasl_name, wrong_password};

/// A SCRAM mechanism, with its number in Kafka's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scram {
    /// `SCRAM-SHA-256`.
    Sha256 = 1,
    /// `SCRAM-SHA-512`.
    Sha512 = 2,
}

/// A password as an administrator hands it over.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SaltedPassword {
    /// The user, if the text named one.
    pub name: Option<String>,
    /// The salt.
    pub salt: Vec<u8>,
    /// How often it was hashed.
    pub iterations: i32,
    /// The result.
    pub salted: Secret,
}

impl Scram {
    const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The numbers of iterations that Kafka allows.
    pub const ITERATIONS: RangeInclusive<i32> = 4096..=16384;

    /// The mechanism with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scram| scram.name() == name)
    }

    /// The mechanism with this number.
    pub fn numbered(number: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|scram| scram.number() == number)
    }

    /// Its number.
    pub fn number(self) -> i8 {
        self as i8
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// What a server stores of a salted password.
    pub fn credential(self, salted: &[u8], salt: &[u8], iterations: i32) -> ScramCredential {
        let mut credential = ScramCredential::default();
        (credential.salt, credential.iterations) = (salt.to_vec(), iterations);
        credential.stored_key = self.hash(&self.sign(salted, "Client Key"));
        credential.server_key = self.sign(salted, "Server Key");
        credential
    }

    /// Reads what the tools take between brackets: `name`, `password`, `iterations`, and `salt` and `saltedpassword` in base64.
    ///
    /// # Errors
    /// A message that quotes nothing of the text.
    pub fn parse_password(self, text: &str) -> Result<SaltedPassword, String> {
        const FORM: &str = "expected a list of name, password, iterations, salt and saltedpassword, each as KEY=VALUE and without commas";
        let mut parts = BTreeMap::new();
        for part in text.split(',') {
            let (key, value) = part.trim().split_once('=').ok_or(FORM)?;
            parts.insert(
                key,
                value.strip_prefix('"').and_then(|value| value.strip_suffix('"')).unwrap_or(value),
            );
        }
        let mut decoded = |key| {
            parts
                .remove(key)
                .map(|text| BASE64.decode(text))
                .transpose()
                .map_err(|_| format!("{key} is not base64"))
        };
        let (salt, salted) = (decoded("salt")?, decoded("saltedpassword")?);
        let iterations =
            parts.remove("iterations").map_or(*Self::ITERATIONS.start(), |text| text.parse().unwrap_or(0));
        let count = checked(iterations)?;
        let (name, password) = (parts.remove("name").map(str::to_owned), parts.remove("password"));
        let (salted, salt) = match (password.filter(|password| !password.is_empty()), salted, salt) {
            _ if !parts.is_empty() => return Err(FORM.to_owned()),
            (Some(password), None, salt) => {
                let salt = salt.map_or_else(|| random_text().map(String::into_bytes), Ok)?;
                (self.salted(password, &salt, count), salt)
            }
            (None, Some(salted), Some(salt)) => (salted, salt),
            _ => return Err("give either password, or saltedpassword and salt".to_owned()),
        };
        Ok(SaltedPassword { name, salt, iterations, salted: Secret::new(salted) })
    }

    fn algorithms(self) -> (hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Self::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Self::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }

    fn sign(self, key: &[u8], text: &str) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.algorithms().0, key), text.as_bytes()).as_ref().to_vec()
    }

    pub(super) fn hash(self, bytes: &[u8]) -> Vec<u8> {
        digest(self.algorithms().0.digest_algorithm(), bytes).as_ref().to_vec()
    }

    fn salted(self, password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let (hmac, function) = self.algorithms();
        let mut salted = vec![0; hmac.digest_algorithm().output_len()];
        pbkdf2::derive(function, iterations, salt, password.as_bytes(), &mut salted);
        salted
    }

    /// A client's last message, and the response that proves the server.
    pub(crate) fn prove(
        self,
        password: &str,
        first: &str,
        challenge: &str,
    ) -> Result<(String, String), String> {
        let first = ClientFirst::parse(first)?;
        let [nonce, salt, iterations] = attributes(challenge, ["r=", "s=", "i="]).ok_or(MALFORMED)?;
        if nonce.strip_prefix(first.nonce).is_none_or(str::is_empty) {
            return Err("the server's nonce does not extend the client's".to_owned());
        }
        let (salt, iterations) =
            (BASE64.decode(salt).map_err(|_| MALFORMED)?, iterations.parse().map_err(|_| MALFORMED)?);
        let salted = self.salted(password, &salt, checked(iterations)?);
        let credential = self.credential(&salted, &salt, iterations);
        let last = format!("c={},r={nonce}", BASE64.encode(first.header));
        let signed = format!("{},{challenge},{last}", first.bare);
        let proof = xor(&self.sign(&salted, "Client Key"), &self.sign(&credential.stored_key, &signed));
        Ok((format!("{last},p={}", BASE64.encode(proof)), self.verifier(&credential, &signed)))
    }

    fn verifier(self, credential: &ScramCredential, signed: &str) -> String {
        format!("v={}", BASE64.encode(self.sign(&credential.server_key, signed)))
    }

    /// Stands in for an unknown user, so that the challenge does not show who exists. No proof fits it.
    pub(super) fn decoy(self, secret: &str, user: &str) -> ScramCredential {
        let mut credential = ScramCredential::default();
        credential.salt = as_text(&self.sign(secret.as_bytes(), user)).into_bytes();
        credential.iterations = *Self::ITERATIONS.start();
        credential
    }

    /// Checks a client's last message. Returns the user and the server's last message.
    pub(crate) fn verify(
        self,
        credential: &ScramCredential,
        first: &str,
        challenge: &str,
        last: &str,
    ) -> Result<(String, String), String> {
        let first = ClientFirst::parse(first)?;
        let (last, proof) = last.rsplit_once(",p=").ok_or(MALFORMED)?;
        let [binding, nonce] = attributes(last, ["c=", "r="]).ok_or(MALFORMED)?;
        let [expected] = attributes(challenge, ["r="]).ok_or(MALFORMED)?;
        // Older versions of librdkafka put their own nonce in front once more.
        if binding != BASE64.encode(first.header)
            || (nonce != expected && nonce.strip_prefix(first.nonce) != Some(expected))
        {
            return Err("its proof is for another exchange".to_owned());
        }
        let signed = format!("{},{challenge},{last}", first.bare);
        let signature = self.sign(&credential.stored_key, &signed);
        let proof =
            BASE64.decode(proof).ok().filter(|proof| proof.len() == signature.len()).ok_or(MALFORMED)?;
        if !bool::from(self.hash(&xor(&proof, &signature)).ct_eq(&credential.stored_key)) {
            return Err(wrong_password(&first.user, !credential.stored_key.is_empty()));
        }
        Ok((first.user, self.verifier(credential, &signed)))
    }
}

/// A client's first message.
pub(super) struct ClientFirst<'a> {
    header: &'a str,
    bare: &'a str,
    nonce: &'a str,
    pub(super) user: String,
}

impl<'a> ClientFirst<'a> {
    pub(super) fn write(user: &str) -> Result<String, String> {
        Ok(format!("n,,n={},r={}", user.replace('=', "=3D").replace(',', "=2C"), random_text()?))
    }

    pub(super) fn parse(message: &'a str) -> Result<Self, &'static str> {
        let (identity, bare) = gs2(message).ok_or(MALFORMED)?;
        let [user, nonce] = attributes(bare, ["n=", "r="]).ok_or(MALFORMED)?;
        let user = sasl_name(user).ok_or(MALFORMED)?;
        if identity.is_some_and(|identity| identity != user) {
            return Err(OTHER_IDENTITY);
        }
        if bare.split(',').any(|extension| extension.eq_ignore_ascii_case("tokenauth=true")) {
            return Err("delegation tokens are not supported");
        }
        Ok(Self { header: &message[..message.len() - bare.len()], bare, nonce, user })
    }

    pub(super) fn challenge(&self, credential: &ScramCredential) -> Result<String, String> {
        Ok(format!(
            "r={}{},s={},i={}",
            self.nonce,
            random_text()?,
            BASE64.encode(&credential.salt),
            credential.iterations
        ))
    }
}

fn checked(iterations: i32) -> Result<NonZeroU32, String> {
    let count =
        NonZeroU32::new(iterations.cast_unsigned()).filter(|_| Scram::ITERATIONS.contains(&iterations));
    count.ok_or_else(|| {
        format!("iterations must be from {} to {}", Scram::ITERATIONS.start(), Scram::ITERATIONS.end())
    })
}

/// The values of the first attributes, which must have these names.
fn attributes<'a, const N: usize>(message: &'a str, names: [&str; N]) -> Option<[&'a str; N]> {
    let values = message.split(',').zip(names).map(|(attribute, name)| attribute.strip_prefix(name));
    values.collect::<Option<Vec<_>>>()?.try_into().ok()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}
