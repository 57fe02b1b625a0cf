//! PEM (RFC 7468). Line breaks are optional, since a value in a properties file loses them.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{DAMAGED, Key, Store};
use crate::der::Der;

pub(super) fn parse(text: &str) -> Result<Store, String> {
    let mut store = Store::default();
    for block in text.split("-----BEGIN ").skip(1) {
        let (label, rest) = block.split_once("-----").ok_or(DAMAGED)?;
        let (body, _) = rest.split_once("-----END ").ok_or(DAMAGED)?;
        if body.contains("DEK-Info") {
            return Err(
                "its key has OpenSSL's old encryption: convert it with `openssl pkcs8 -topk8`".to_owned()
            );
        }
        let der = BASE64_STANDARD.decode(body.split_whitespace().collect::<String>()).map_err(|_| DAMAGED)?;
        match label {
            "CERTIFICATE" => store.trusted.push(der),
            "ENCRYPTED PRIVATE KEY" => store.keys.push(Key::Encrypted(Der(der))),
            "X509 CRL" => return Err("it has a revocation list, and those are not supported".to_owned()),
            _ if label.ends_with("PRIVATE KEY") => store.keys.push(Key::Plain(der)),
            _ => {}
        }
    }
    if store.keys.is_empty() && store.trusted.is_empty() {
        return Err(DAMAGED.to_owned());
    }
    Ok(store)
}

pub(crate) fn write(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
