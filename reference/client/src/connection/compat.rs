//! What the first releases needed for the APIs that [`highwater_wire::Api`] lacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use highwater_wire::extension::{self, Extension};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Connection, Outgoing, state};
use crate::error::ClientError;

impl Connection {
    /// Like [`Connection::ask`], but always in version 0.
    ///
    /// # Errors
    /// If the peer does not support the API, or does not respond in time.
    pub async fn ask_extension<R: Extension>(&self, request: &R) -> Result<R::Response, ClientError> {
        let (line, api) = (&self.line, R::NAME.trim_end_matches("Request"));
        if self.versions.get(&R::KEY).is_none_or(|(lowest, _)| *lowest > 0) {
            return Err(ClientError::Unsupported { place: line.place.clone(), api });
        }
        let correlation = line.next.fetch_add(1, Ordering::Relaxed);
        let frame = extension::request(request, 0, correlation, Some(line.config.client_id.clone()));
        let frame = frame.map_err(|error| line.unencodable(api, 0, error))?;
        let (reply, receiver) = oneshot::channel();
        let state = Arc::new(AtomicU8::new(state::QUEUED));
        let reply = Some(reply);
        line.push(Outgoing { api, frame, correlation, state: state.clone(), reply, written: None }).await?;
        let because = match timeout(line.config.request_timeout, receiver).await {
            Ok(Ok(frame)) => match extension::decode_response::<R>(0, frame) {
                Ok(response) => return Ok(response),
                Err(error) => line.shared.undecodable(api, 0, &error),
            },
            Ok(Err(_)) => line.shared.why(),
            Err(_) => format!("no response within {} ms", line.config.request_timeout.as_millis()),
        };
        line.shared.end(because.clone());
        Err(line.failure(api, &state, &because))
    }
}
