//! UUIDs as Kafka writes them: 16 bytes in URL-safe base64 without padding, which is 22 characters.

use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use base64::{Engine, alphabet};
use highwater_core::Uuid;

/// Like Java's decoder, this ignores the four spare bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::URL_SAFE, NO_PAD.with_decode_allow_trailing_bits(true));

/// Formats a UUID.
pub fn format(uuid: Uuid) -> String {
    BASE64.encode(uuid.0.to_be_bytes())
}

/// Parses a UUID, with or without padding.
pub fn parse(text: &str) -> Option<Uuid> {
    let bytes = BASE64.decode(text.strip_suffix("==").unwrap_or(text)).ok()?;
    Some(Uuid(u128::from_be_bytes(bytes.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_formats_as_kafka_does() {
        // The example from Kafka's own quorum-state.
        let text = "J8aAPcfLQt2bqs1JT_rMgQ";
        assert_eq!(parse(text).map(format).as_deref(), Some(text));
        assert_eq!(parse(text), Some(Uuid(0x27c6_803d_c7cb_42dd_9baa_cd49_4ffa_cc81)));
    }

    #[test]
    fn uuid_of_the_metadata_log_is_known() {
        assert_eq!(format(Uuid::METADATA), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(parse("AAAAAAAAAAAAAAAAAAAAAQ"), Some(Uuid::METADATA));
    }

    #[test]
    fn uuid_may_have_padding_and_spare_bits() {
        for text in ["AAAAAAAAAAAAAAAAAAAAAQ==", "AAAAAAAAAAAAAAAAAAAAAf"] {
            assert_eq!(parse(text), Some(Uuid::METADATA), "{text}");
        }
    }

    #[test]
    fn uuid_of_another_length_or_alphabet_is_none() {
        assert_eq!((parse("AAAA"), parse("AAAAAAAAAAAAAAAAAAAAA+")), (None, None));
    }
}
