//! PKCS #12 (RFC 7292), protected by a password.

use super::{DAMAGED, Key, Store, WRONG_PASSWORD, encryption};
use crate::der::Der;

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
/// The attributes of a key's own certificate, and of one that keytool marks as trusted.
const TRUSTED: [&str; 2] = ["1.2.840.113549.1.9.21", "2.16.840.1.113894.746875.1.1"];

/// As in Java, the MAC is checked only if there is a password.
pub(super) fn parse(bytes: &[u8], password: Option<&str>) -> Result<Store, String> {
    let file = Der(bytes.to_vec());
    let safes = Der(file.item(1).and_then(|content| typed(&content)?.1.bytes()).ok_or(DAMAGED)?);
    if let (Some(mac), Some(password)) = (file.item(2), password) {
        encryption::check_mac(&mac, &safes.0, password)?;
    }
    let mut store = Store::default();
    for safe in safes.items().ok_or(DAMAGED)? {
        let (kind, content) = typed(&safe).ok_or(DAMAGED)?;
        let bags = match kind.as_str() {
            DATA => Der(content.bytes().ok_or(DAMAGED)?),
            ENCRYPTED_DATA => {
                let [_, algorithm, data] = content.item(1).and_then(|info| info.first()).ok_or(DAMAGED)?;
                encryption::decrypt(&algorithm, &data, password.unwrap_or_default())?.ok_or(WRONG_PASSWORD)?
            }
            other => return Err(encryption::unsupported(other)),
        };
        take(&bags, &mut store).ok_or(DAMAGED)?;
    }
    // OpenSSL marks no certificate as trusted.
    if store.keys.is_empty() && store.trusted.is_empty() {
        store.trusted.append(&mut store.issuers);
    }
    Ok(store)
}

/// An identifier, and the tagged value whose type it gives.
fn typed(pair: &Der) -> Option<(String, Der)> {
    let [kind, content] = pair.first()?;
    Some((kind.oid()?, content.item(0)?))
}

fn take(bags: &Der, store: &mut Store) -> Option<()> {
    for bag in bags.items()? {
        let (kind, content) = typed(&bag)?;
        match kind.as_str() {
            KEY_BAG => store.keys.push(Key::Plain(content.0)),
            SHROUDED_KEY_BAG => store.keys.push(Key::Encrypted(content)),
            CERTIFICATE_BAG => {
                let attributes = bag.item(2).and_then(|set| set.items()).unwrap_or_default();
                let is_trusted =
                    attributes.iter().filter_map(typed).any(|(kind, _)| TRUSTED.contains(&kind.as_str()));
                if is_trusted { &mut store.trusted } else { &mut store.issuers }
                    .push(typed(&content)?.1.bytes()?);
            }
            _ => {}
        }
    }
    Some(())
}
