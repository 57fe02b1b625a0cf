//! OAUTHBEARER with signed tokens (KIP-768).

mod endpoint;
mod keys;
mod retriever;
mod validator;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

pub(super) use retriever::Retriever;
pub(super) use validator::Validator;

fn base64url(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}
