//! The ways in which keytool and OpenSSL protect a store with a password. They are only ever read.

use std::num::NonZeroU32;

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit};
use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA1_OUTPUT_LEN, digest};
use ring::{hmac, pbkdf2};

use super::{DAMAGED, WRONG_PASSWORD, utf16};
use crate::der::Der;

/// A damaged count must not hold up the start.
const ITERATIONS_MAX: u32 = 5_000_000;

/// Takes the key, the initial vector and the data.
type Cipher = fn(&[u8], &[u8], Vec<u8>) -> Option<Vec<u8>>;

/// What a derived key is for (RFC 7292, B.3).
#[derive(Clone, Copy)]
enum Purpose {
    Key = 1,
    Vector = 2,
    Mac = 3,
}

pub(super) fn unsupported(oid: &str) -> String {
    format!("its algorithm {oid} is not supported: export it again with the defaults of keytool or OpenSSL")
}

/// Returns `None` if the password is wrong.
pub(super) fn decrypt(algorithm: &Der, data: &Der, password: &str) -> Result<Option<Der>, String> {
    let data = data.bytes().ok_or(DAMAGED)?;
    let parameters = || algorithm.item(1).and_then(|parameters| parameters.first::<2>()).ok_or(DAMAGED);
    let legacy = |cipher: Cipher, length, data| -> Result<_, String> {
        let [salt, count] = parameters()?;
        let (salt, count) = (salt.bytes().ok_or(DAMAGED)?, iterations(&count)?);
        let derived = |purpose, length| derive(&SHA1, purpose, password, &salt, count, length);
        Ok(cipher(&derived(Purpose::Key, length), &derived(Purpose::Vector, 8), data))
    };
    let plain = match name(algorithm)?.as_str() {
        "1.2.840.113549.1.5.13" => pbes2(&parameters()?, data, password)?,
        "1.2.840.113549.1.12.1.3" => legacy(cbc::<des::TdesEde3>, 24, data)?,
        "1.2.840.113549.1.12.1.5" => legacy(cbc::<rc2::Rc2>, 16, data)?,
        "1.2.840.113549.1.12.1.6" => legacy(cbc::<rc2::Rc2>, 5, data)?,
        "1.3.6.1.4.1.42.2.17.1.1" => jks(&data, &utf16(password)),
        other => return Err(unsupported(other)),
    };
    // A wrong password gives a valid padding now and then.
    Ok(plain.map(Der).filter(|plain| plain.items().is_some()))
}

/// Checks a PKCS #12 `MacData`.
pub(super) fn check_mac(mac: &Der, data: &[u8], password: &str) -> Result<(), String> {
    let [signed, salt] = mac.first().ok_or(DAMAGED)?;
    let [algorithm, expected] = signed.first().ok_or(DAMAGED)?;
    let algorithm = match name(&algorithm)?.as_str() {
        "1.3.14.3.2.26" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        "2.16.840.1.101.3.4.2.1" => hmac::HMAC_SHA256,
        "2.16.840.1.101.3.4.2.2" => hmac::HMAC_SHA384,
        "2.16.840.1.101.3.4.2.3" => hmac::HMAC_SHA512,
        other => return Err(unsupported(other)),
    };
    let count = mac.item(2).map_or(Ok(NonZeroU32::MIN), |count| iterations(&count))?;
    let hash = algorithm.digest_algorithm();
    let key = derive(hash, Purpose::Mac, password, &salt.bytes().ok_or(DAMAGED)?, count, hash.output_len());
    hmac::verify(&hmac::Key::new(algorithm, &key), data, &expected.bytes().ok_or(DAMAGED)?)
        .map_err(|_| WRONG_PASSWORD.to_owned())
}

fn name(algorithm: &Der) -> Result<String, &'static str> {
    algorithm.item(0).and_then(|name| name.oid()).ok_or(DAMAGED)
}

fn iterations(count: &Der) -> Result<NonZeroU32, &'static str> {
    count.number().filter(|count| *count <= ITERATIONS_MAX).and_then(NonZeroU32::new).ok_or(DAMAGED)
}

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], vector: &[u8], mut data: Vec<u8>) -> Option<Vec<u8>> {
    let mode = cbc::Decryptor::inner_iv_slice_init(C::new_from_slice(key).ok()?, vector).ok()?;
    mode.decrypt_padded::<Pkcs7>(&mut data).ok().map(<[u8]>::to_vec)
}

/// RFC 8018, 6.2.
fn pbes2([derivation, scheme]: &[Der; 2], data: Vec<u8>, password: &str) -> Result<Option<Vec<u8>>, String> {
    let parameters = match name(derivation)?.as_str() {
        "1.2.840.113549.1.5.12" => derivation.item(1).and_then(|all| all.items()).ok_or(DAMAGED)?,
        other => return Err(unsupported(other)),
    };
    let [salt, count, optional @ ..] = &parameters[..] else { return Err(DAMAGED.to_owned()) };
    let function = match optional.last().and_then(|last| name(last).ok()).as_deref() {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(other) => return Err(unsupported(other)),
    };
    let (cipher, length): (Cipher, _) = match name(scheme)?.as_str() {
        "2.16.840.1.101.3.4.1.2" => (cbc::<aes::Aes128>, 16),
        "2.16.840.1.101.3.4.1.22" => (cbc::<aes::Aes192>, 24),
        "2.16.840.1.101.3.4.1.42" => (cbc::<aes::Aes256>, 32),
        "1.2.840.113549.3.7" => (cbc::<des::TdesEde3>, 24),
        other => return Err(unsupported(other)),
    };
    let mut key = vec![0; length];
    pbkdf2::derive(
        function,
        iterations(count)?,
        &salt.bytes().ok_or(DAMAGED)?,
        password.as_bytes(),
        &mut key,
    );
    Ok(cipher(&key, &scheme.item(1).and_then(|vector| vector.bytes()).ok_or(DAMAGED)?, data))
}

/// RFC 7292, B.2.
fn derive(
    hash: &'static digest::Algorithm,
    purpose: Purpose,
    password: &str,
    salt: &[u8],
    count: NonZeroU32,
    length: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let filled = |bytes: &[u8]| -> Vec<u8> {
        bytes.iter().copied().cycle().take(bytes.len().next_multiple_of(block)).collect()
    };
    let mut input =
        [vec![purpose as u8; block], filled(salt), filled(&utf16(&format!("{password}\0")))].concat();
    let mut key = Vec::new();
    while key.len() < length {
        let part = (1..count.get()).fold(digest(hash, &input), |last, _| digest(hash, last.as_ref()));
        key.extend(part.as_ref());
        for number in input.chunks_mut(block).skip(1) {
            let mut carry = 1_u8;
            for (byte, added) in number.iter_mut().zip(filled(part.as_ref())).rev() {
                [carry, *byte] = (u16::from(*byte) + u16::from(added) + u16::from(carry)).to_be_bytes();
            }
        }
    }
    key.truncate(length);
    key
}

/// A key in JKS: a salt, the key under a chain of digests, and a digest of the key.
fn jks(data: &[u8], password: &[u8]) -> Option<Vec<u8>> {
    let (salt, rest) = data.split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (hidden, check) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let hash = |bytes: &[u8]| digest(&SHA1, &[password, bytes].concat()).as_ref().to_vec();
    let masks = std::iter::successors(Some(hash(salt)), |last| Some(hash(last))).flatten();
    let key: Vec<u8> = hidden.iter().zip(masks).map(|(byte, mask)| byte ^ mask).collect();
    (hash(&key) == check).then_some(key)
}
