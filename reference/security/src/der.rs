//! ASN.1 values, decoded one level at a time. Each method returns `None` for a value of another type.

use yasna::{Tag, parse_ber};

/// One encoded value.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Der(pub(crate) Vec<u8>);

// The methods of yasna's reader are not general enough in their lifetimes to be passed by name.
#[allow(clippy::redundant_closure_for_method_calls)]
impl Der {
    /// The members of a sequence, a set or an explicit tag.
    pub(crate) fn items(&self) -> Option<Vec<Self>> {
        let items = parse_ber(&self.0, |value| {
            let tag = value.lookahead_tag()?;
            value.read_tagged_implicit(tag, |value| {
                value.collect_sequence_of(|item| item.read_der().map(Self))
            })
        });
        items.ok()
    }

    /// The first `N` members.
    pub(crate) fn first<const N: usize>(&self) -> Option<[Self; N]> {
        self.items()?.first_chunk().cloned()
    }

    pub(crate) fn item(&self, index: usize) -> Option<Self> {
        self.items()?.into_iter().nth(index)
    }

    /// The first byte, which has the tag.
    pub(crate) fn tag(&self) -> u8 {
        self.0.first().copied().unwrap_or_default()
    }

    /// An object identifier, with dots.
    pub(crate) fn oid(&self) -> Option<String> {
        parse_ber(&self.0, |value| value.read_oid()).ok().map(|oid| oid.to_string())
    }

    pub(crate) fn number(&self) -> Option<u32> {
        parse_ber(&self.0, |value| value.read_u32()).ok()
    }

    pub(crate) fn is_true(&self) -> bool {
        parse_ber(&self.0, |value| value.read_bool()) == Ok(true)
    }

    /// The content of a string of any type.
    pub(crate) fn bytes(&self) -> Option<Vec<u8>> {
        let bytes = parse_ber(&self.0, |value| {
            let tag: Tag = value.lookahead_tag()?;
            value.read_tagged_implicit(tag, |value| value.read_bytes())
        });
        bytes.ok()
    }

    /// A time, in seconds since 1970.
    pub(crate) fn time(&self) -> Option<i64> {
        let short =
            parse_ber(&self.0, |value| value.read_utctime()).map(|time| time.datetime().unix_timestamp());
        let long = |_| {
            parse_ber(&self.0, |value| value.read_generalized_time())
                .map(|time| time.datetime().unix_timestamp())
        };
        short.or_else(long).ok()
    }
}
