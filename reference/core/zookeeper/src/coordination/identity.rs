//! Client identities in the `digest`, `ip`, `sasl`, `x509` and `world` schemes.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr};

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

/// The identity that a client has by its address, spelt as Java spells it (`coordination/acl/2`). An IPv4
/// client of a dual-stack socket is known by its IPv4 address.
pub fn address_identity(address: IpAddr) -> Id {
    let id = match address.to_canonical() {
        IpAddr::V4(address) => alloc::format!("{address}"),
        IpAddr::V6(address) => address.segments().map(|segment| alloc::format!("{segment:x}")).join(":"),
    };
    Id { scheme: "ip".into(), id }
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

/// Whether an ACL may contain this id on a server that has a provider for its scheme.
pub(super) fn is_valid_with_provider(id: &Id) -> bool {
    match &*id.scheme {
        // NAME, or NAME[/HOST]@REALM.
        "sasl" => id
            .id
            .split_once('@')
            .is_none_or(|(name, realm)| name.matches('/').count() <= 1 && !realm.contains(['/', '@'])),
        "x509" => id.id.is_empty() || is_distinguished_name(&id.id),
        _ => false,
    }
}

/// Whether the text is a list of `TYPE=VALUE` (RFC 2253).
fn is_distinguished_name(text: &str) -> bool {
    let (mut is_escaped, mut is_quoted) = (false, false);
    let is_separator = |letter| {
        let is_plain = !core::mem::take(&mut is_escaped);
        is_escaped = is_plain && letter == '\\';
        is_quoted ^= is_plain && letter == '"';
        is_plain && !is_quoted && matches!(letter, ',' | ';' | '+')
    };
    let is_type = |name: &str| {
        !name.is_empty() && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '.')
    };
    text.split(is_separator).all(|part| part.split_once('=').is_some_and(|(name, _)| is_type(name.trim())))
}

/// Whether `identity` counts as authenticated. An address does not.
pub(super) fn is_authenticated(identity: &Id) -> bool {
    matches!(&*identity.scheme, "digest" | "sasl" | "x509")
}

/// Whether `identity` matches the ACL entry's `id`.
pub(super) fn matches(identity: &Id, id: &Id) -> bool {
    if identity.scheme != id.scheme {
        return false;
    }
    match &*id.scheme {
        "digest" | "x509" => identity.id == id.id,
        "sasl" => identity.id == id.id || identity.id == "super",
        "ip" => network(&id.id).or_else(|| mapped_network(&id.id)).is_some_and(|(network, bits)| {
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
        "ip" | "sasl" | "x509" => &identity.id,
        _ => "",
    };
    ClientInfo { auth_scheme: identity.scheme.clone(), user: user.into() }
}

/// Parses an address and its prefix length as ZooKeeper does. Numbers may have a sign and leading zeros, and
/// an IPv6 address has no dotted part.
fn network(text: &str) -> Option<(IpAddr, u32)> {
    let (address, bits) = split_bits(text)?;
    let (address, width) = if address.contains(':') {
        (IpAddr::from(segments(address)?), 128)
    } else {
        let octets = address.split('.').map(|part| u8::try_from(part.parse::<i32>().ok()?).ok());
        (IpAddr::from(<[u8; 4]>::try_from(octets.collect::<Option<Vec<u8>>>()?).ok()?), 32)
    };
    Some((address, bits.unwrap_or(width))).filter(|(_, bits)| *bits <= width)
}

/// Parses the dotted form `::ffff:a.b.c.d`, which earlier releases accepted and stored, as IPv4.
fn mapped_network(text: &str) -> Option<(IpAddr, u32)> {
    let (address, bits) = split_bits(text)?;
    let (address, bits) = (address.parse::<Ipv6Addr>().ok()?, bits.unwrap_or(128));
    match address.to_ipv4_mapped() {
        _ if bits > 128 => None,
        Some(address) => Some((address.into(), bits.saturating_sub(96))),
        None => Some((address.into(), bits)),
    }
}

fn split_bits(text: &str) -> Option<(&str, Option<u32>)> {
    let Some((address, bits)) = text.split_once('/') else { return Some((text, None)) };
    Some((address, Some(u32::try_from(bits.parse::<i32>().ok()?).ok()?)))
}

/// The eight numbers of an IPv6 address.
fn segments(address: &str) -> Option<[u16; 8]> {
    let number = |text: &str| i32::from_str_radix(text, 16).ok().filter(|_| text.len() <= 4);
    let list = |text: &str| match text {
        "" => Some(Vec::new()),
        _ => text.split(':').map(|text| number(text).map(|number| number as u16)).collect(),
    };
    let Some((head, tail)) = address.split_once("::") else { return list(address)?.try_into().ok() };
    let (mut head, tail) = (list(head)?, list(tail)?);
    if head.len() + tail.len() >= 8 {
        return None;
    }
    head.resize(8 - tail.len(), 0);
    [head, tail].concat().try_into().ok()
}

/// The first `bits` bits.
fn prefix(address: IpAddr, bits: u32) -> u128 {
    let (value, width) = match address {
        IpAddr::V4(address) => (u128::from(u32::from(address)), 32),
        IpAddr::V6(address) => (u128::from(address), 128),
    };
    value.checked_shr(width - bits).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(id: &str) -> Id {
        Id { scheme: "ip".into(), id: id.into() }
    }

    #[test]
    fn addresses_are_valid_where_zookeeper_takes_them() {
        for valid in
            ["127.000.0.01", "+1.2.3.4/+8", "0.0.0.0/0", "::", "::1/128", "1:2:3:4:5:6:7:8", "FE80::/10"]
        {
            assert!(is_valid(&ip(valid)), "{valid}");
        }
        let invalid =
            ["1.2.3", "1.2.3.256", "1.2.3.4/33", "1.2.3.4/", "::ffff:1.2.3.4", "1::2::3", "::1/129"];
        for invalid in invalid.into_iter().chain(["1:2:3:4::5:6:7:8", "::00001", ":::", ""]) {
            assert!(!is_valid(&ip(invalid)), "{invalid}");
        }
    }

    #[test]
    fn client_of_a_dual_stack_socket_is_known_by_its_ipv4_address() {
        let client = address_identity("::ffff:10.1.2.3".parse().unwrap());
        assert_eq!(client, ip("10.1.2.3"));
        for (id, is_meant) in
            [("10.1.0.0/16", true), ("10.2.0.0/16", false), ("::/0", false), ("::ffff:10.1.2.3", true)]
        {
            assert_eq!(matches(&client, &ip(id)), is_meant, "{id}");
        }
        let client = address_identity(Ipv6Addr::LOCALHOST.into());
        assert_eq!(client, ip("0:0:0:0:0:0:0:1"));
        assert!(matches(&client, &ip("::1")) && !matches(&client, &ip("0.0.0.0/0")));
    }
}
