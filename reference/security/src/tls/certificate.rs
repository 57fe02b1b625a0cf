//! The fields of an X.509 certificate (RFC 5280) that rustls does not show.

use std::ops::RangeInclusive;

use crate::der::Der;

const COMMON_NAME: &str = "2.5.4.3";
const ALTERNATIVE_NAMES: &str = "2.5.29.17";
const BASIC_CONSTRAINTS: &str = "2.5.29.19";
const NAME_CONSTRAINTS: &str = "2.5.29.30";

const VERSION_TAG: u8 = 0xa0;
const EXTENSIONS_TAG: u8 = 0xa3;
const DNS_NAME_TAG: u8 = 0x82;

/// The attributes that have a name in RFC 2253.
const KEYWORDS: [(&str, &str); 9] = [
    (COMMON_NAME, "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(crate) struct Certificate {
    pub(super) is_version_1: bool,
    pub(crate) issuer: Der,
    pub(crate) subject: Der,
    pub(crate) public_key: Der,
    validity: Der,
    extensions: Vec<(String, Der)>,
}

impl Certificate {
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let fields = Der(der.to_vec()).item(0)?.items()?;
        let is_version_1 = fields.first()?.tag() != VERSION_TAG;
        let (fixed, optional) = fields[usize::from(!is_version_1)..].split_first_chunk::<6>()?;
        let [_serial, _algorithm, issuer, validity, subject, public_key] = fixed.clone();
        let mut extensions = Vec::new();
        if let Some(tagged) = optional.iter().find(|field| field.tag() == EXTENSIONS_TAG) {
            for extension in tagged.item(0)?.items()? {
                let parts = extension.items()?;
                extensions.push((parts.first()?.oid()?, Der(parts.last()?.bytes()?)));
            }
        }
        Some(Self { is_version_1, issuer, subject, public_key, validity, extensions })
    }

    fn extension(&self, oid: &str) -> Option<&Der> {
        self.extensions.iter().find(|(name, _)| name == oid).map(|(_, value)| value)
    }

    /// In seconds since 1970.
    pub(crate) fn validity(&self) -> Option<RangeInclusive<i64>> {
        let [from, to] = self.validity.first()?;
        Some(from.time()?..=to.time()?)
    }

    /// Whether it may sign other certificates.
    pub(super) fn is_authority(&self) -> bool {
        let flag = self.extension(BASIC_CONSTRAINTS).and_then(|constraints| constraints.item(0));
        flag.is_some_and(|flag| flag.is_true()) || (self.is_version_1 && self.issuer == self.subject)
    }

    pub(super) fn constrains_names(&self) -> bool {
        self.extension(NAME_CONSTRAINTS).is_some()
    }

    /// The most specific common name, which stands for the host if there is no DNS name (RFC 2818, 3.1).
    pub(super) fn host_in_subject(&self) -> Option<String> {
        if let Some(names) = self.extension(ALTERNATIVE_NAMES)
            && names.items()?.iter().any(|name| name.tag() == DNS_NAME_TAG)
        {
            return None;
        }
        text(&self.attributes()?.into_iter().flatten().find(|(oid, _)| oid == COMMON_NAME)?.1)
    }

    /// The subject as Java writes it (RFC 2253).
    pub(crate) fn distinguished_name(&self) -> Option<String> {
        let written = |(oid, value): &(String, Der)| {
            let keyword = KEYWORDS.iter().find(|(known, _)| known == oid).map(|(_, keyword)| *keyword);
            let hex = || {
                format!("#{}", value.0.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat())
            };
            format!(
                "{}={}",
                keyword.unwrap_or(oid),
                keyword.and(text(value)).map_or_else(hex, |text| escaped(&text))
            )
        };
        let parts =
            self.attributes()?.into_iter().map(|part| part.iter().map(written).collect::<Vec<_>>().join("+"));
        Some(parts.collect::<Vec<_>>().join(","))
    }

    /// The subject's parts, the most specific first.
    fn attributes(&self) -> Option<Vec<Vec<(String, Der)>>> {
        let attribute = |pair: &Der| pair.first().and_then(|[oid, value]| Some((oid.oid()?, value)));
        self.subject.items()?.iter().rev().map(|part| part.items()?.iter().map(attribute).collect()).collect()
    }
}

fn text(value: &Der) -> Option<String> {
    let bytes = value.bytes()?;
    match (value.tag(), bytes.as_chunks()) {
        // UTF8String, PrintableString, TeletexString, IA5String.
        (12 | 19 | 20 | 22, _) => String::from_utf8(bytes).ok(),
        // BMPString.
        (30, (pairs, [])) => {
            char::decode_utf16(pairs.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn escaped(text: &str) -> String {
    let inner = text.len() - text.trim_start_matches(' ').len()..text.trim_end_matches(' ').len();
    let mut escaped = String::new();
    for (index, letter) in text.char_indices() {
        match letter {
            '\0' => escaped.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&index) => escaped.extend(['\\', letter]),
            _ => escaped.push(letter),
        }
    }
    escaped
}
