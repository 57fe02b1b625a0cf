//! Java's JKS, version 2: a count, the entries, and a digest of the password and all of that.

use bytes::Buf;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA1_OUTPUT_LEN, digest};

use super::{DAMAGED, Key, Store, WRONG_PASSWORD, utf16};
use crate::der::Der;

pub(super) const MAGIC: [u8; 8] = [0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2];

/// The format hashes these bytes after the password.
const SALT: &[u8] = b"Mighty Aphrodite";
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

/// As in Java, the digest is checked only if there is a password.
pub(super) fn parse(bytes: &[u8], password: Option<&str>) -> Result<Store, String> {
    let (body, expected) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    if password
        .is_some_and(|password| digest(&SHA1, &[&utf16(password), SALT, body].concat()).as_ref() != expected)
    {
        return Err(WRONG_PASSWORD.to_owned());
    }
    Ok(body.strip_prefix(&MAGIC).and_then(entries).ok_or(DAMAGED)?)
}

fn entries(mut rest: &[u8]) -> Option<Store> {
    let (mut store, rest) = (Store::default(), &mut rest);
    for _ in 0..rest.try_get_u32().ok()? {
        let (kind, _alias, _created) =
            (rest.try_get_u32().ok()?, counted(rest, 2)?, rest.try_get_u64().ok()?);
        let certificates = match kind {
            PRIVATE_KEY => {
                store.keys.push(Key::Encrypted(Der(counted(rest, 4)?)));
                rest.try_get_u32().ok()?
            }
            TRUSTED_CERTIFICATE => 1,
            _ => return None,
        };
        for index in 0..certificates {
            let (_type, der) = (counted(rest, 2)?, counted(rest, 4)?);
            if index == 0 { &mut store.trusted } else { &mut store.issuers }.push(der);
        }
    }
    rest.is_empty().then_some(store)
}

/// Takes bytes that follow their length, which is `width` bytes long.
fn counted(rest: &mut &[u8], width: usize) -> Option<Vec<u8>> {
    let length = usize::try_from(rest.try_get_uint(width).ok()?).ok()?;
    rest.split_off(..length).map(<[u8]>::to_vec)
}
