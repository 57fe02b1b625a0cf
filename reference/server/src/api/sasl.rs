//! What SASL needs of the node, and its requests where they are out of place. A connection handles the exchange itself.

use std::future::{Ready, ready};

use highwater_core::controller::ScramCredential;
use highwater_security::sasl::Scram;
use highwater_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use highwater_wire::{ApiKey, ErrorCode};

use super::{Call, Context, Handled, ListenerKind, ResponseAction, starting};

/// A user's committed credential. A node that lacks the metadata gives a reason to close the connection, since clients do not retry a refusal.
pub(crate) async fn credential(
    context: &Context,
    kind: ListenerKind,
    user: String,
    scram: Scram,
) -> Result<Option<ScramCredential>, String> {
    if context.state.started.holds_back(kind, ApiKey::Metadata)
        && let Err(ResponseAction::Close(why)) = starting::wait(context, ApiKey::Metadata).await
    {
        return Err(why);
    }
    let found = context.node.look(move |node| {
        node.image().metadata_version().map(|_| node.kept().scram_credential(&user, scram.number()))
    });
    found
        .await
        .map_err(|stopped| stopped.to_string())?
        .ok_or_else(|| "this controller has no credentials yet".to_owned())
}

/// Answers SaslHandshake on a listener without SASL.
pub(super) fn handshake(_: Call<'_>, _: SaslHandshakeRequest) -> Ready<Handled<SaslHandshakeResponse>> {
    ready(Ok(SaslHandshakeResponse { error_code: ErrorCode::ILLEGAL_SASL_STATE.0, mechanisms: Vec::new() }))
}

/// Answers SaslAuthenticate outside an exchange.
pub(super) fn authenticate(
    _: Call<'_>,
    _: SaslAuthenticateRequest,
) -> Ready<Handled<SaslAuthenticateResponse>> {
    let error_message = Some("no SASL exchange is in progress".into());
    ready(Ok(SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE.0,
        error_message,
        ..Default::default()
    }))
}
