//! Client identities in the `digest`, `ip` and `world` schemes.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use highwater_jute::Id;
use highwater_jute::data::ClientInfo;
use sha1::{Digest, Sha1};

/// Returns the identities that a client gains by sending `auth` (`coordination/acl/2`), or `None` if the
/// scheme is unknown. `ip` succeeds and adds nothing, since every client starts with its address as an
/// identity.
///
/// For `digest`, `auth` is `NAME:PASSWORD`, and the identity has a hash in place of the password. A client
/// whose digest equals `super_digest` also becomes the superuser, who may do anything
/// (`zookeeper.DigestAuthenticationProvider.superDigest`).
pub fn authenticate(scheme: &str, auth: &[u8], super_digest: Option<&str>) -> Option<Vec<Id>> {
    if scheme != "digest" {
        return (scheme == "ip").then(Vec::new);
    }
    let secret = String::from_utf8_lossy(auth);
    let name = secret.split(':').next().unwrap_or_default();
    let digest = alloc::format!("{name}:{}", STANDARD.encode(Sha1::digest(secret.as_bytes())));
    let mut ids = Vec::new();
    if super_digest == Some(&*digest) {
        ids.push(Id { scheme: "super".into(), id: String::new() });
    }
    ids.push(Id { scheme: "digest".into(), id: digest });
    Some(ids)
}

/// Whether an ACL may contain this id. `world` and `auth` are handled by the caller.
pub(super) fn is_valid(id: &Id) -> bool {
    match &*id.scheme {
        "digest" => {
            // Like Java's `split`, ignore trailing empty parts.
            let parts = id.id.trim_end_matches(':').split(':').count();
            parts == 2
        }
        "ip" => network(&id.id).is_some(),
        _ => false,
    }
}

/// Whether `identity` counts as authenticated. An address does not.
pub(super) fn is_authenticated(identity: &Id) -> bool {
    identity.scheme == "digest"
}

/// Whether `identity` matches the ACL entry's `id`.
pub(super) fn matches(identity: &Id, id: &Id) -> bool {
    if identity.scheme != id.scheme {
        return false;
    }
    match &*id.scheme {
        "digest" => identity.id == id.id,
        "ip" => network(&id.id).is_some_and(|(network, bits)| {
            let address = identity.id.parse().ok();
            address.is_some_and(|address: IpAddr| {
                address.is_ipv4() == network.is_ipv4() && prefix(address, bits) == prefix(network, bits)
            })
        }),
        _ => false,
    }
}

/// The public description of an identity.
pub(super) fn describe(identity: &Id) -> ClientInfo {
    let user = match &*identity.scheme {
        "digest" => identity.id.split(':').next().unwrap_or_default(),
        "ip" => &identity.id,
        _ => "",
    };
    ClientInfo { auth_scheme: identity.scheme.clone(), user: user.into() }
}

/// Parses an address and its prefix length.
fn network(text: &str) -> Option<(IpAddr, u32)> {
    let (address, bits) = match text.split_once('/') {
        Some((address, bits)) => (address, Some(bits)),
        None => (text, None),
    };
    let address: IpAddr = address.parse().ok()?;
    let width = if address.is_ipv4() { 32 } else { 128 };
    let bits = bits.map_or(Some(width), |bits| bits.parse().ok())?;
    (bits <= width).then_some((address, bits))
}

/// The first `bits` bits.
fn prefix(address: IpAddr, bits: u32) -> u128 {
    let (value, width) = match address {
        IpAddr::V4(address) => (u128::from(u32::from(address)), 32),
        IpAddr::V6(address) => (u128::from(address), 128),
    };
    value.checked_shr(width - bits).unwrap_or(0)
}
