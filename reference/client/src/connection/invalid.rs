//! Tells a response that breaks the protocol from one that is lost. Either ends the connection.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use highwater_wire::DecodeError;
use highwater_wire::header::correlation_of;

use super::{Connection, FRAME_BYTES_MAX, Shared, Waiting, lock};

impl Connection {
    /// The first thing that the peer has sent and that no client could read, such as "a response to no request".
    /// A response that only exceeds this client's limits does not count.
    #[doc(hidden)]
    pub fn invalid_response(&self) -> Option<&str> {
        self.line.shared.invalid.get().map(String::as_str)
    }
}

// The strings that these return say why the connection ends.
impl Shared {
    fn invalid(&self, found: String) -> String {
        self.invalid.get_or_init(|| found.clone());
        found
    }

    pub(super) fn unreadable(&self, length: i32, length_max: usize) -> String {
        match usize::try_from(length) {
            Ok(..=FRAME_BYTES_MAX) => format!("a response of {length} bytes, expected at most {length_max}"),
            _ => self.invalid(format!("a response of {length} bytes")),
        }
    }

    pub(super) fn undecodable(&self, api: &str, version: i16, error: &DecodeError) -> String {
        let found = format!("a response to {api} v{version} that cannot be decoded ({error})");
        // Kafka's Java client reads any bytes as a string, and has no limit on memory.
        match error {
            DecodeError::NotUtf8 | DecodeError::TooMuch => found,
            _ => self.invalid(found),
        }
    }

    /// Takes the oldest request, if the frame responds to it.
    pub(super) fn request_of(&self, frame: &Bytes) -> Result<Waiting, String> {
        let Ok(correlation) = correlation_of(frame) else {
            return Err(self.invalid("a response without a header".to_owned()));
        };
        let mut waiting = lock(&self.waiting);
        if waiting.front().is_some_and(|it| it.correlation == correlation)
            && let Some(oldest) = waiting.pop_front()
        {
            return Ok(oldest);
        }
        let found = match waiting.front() {
            // The requests have been given up, so their responses may still arrive.
            _ if self.ended.load(Ordering::SeqCst) => return Err(self.why()),
            Some(oldest) if waiting.iter().any(|it| it.correlation == correlation) => {
                format!("a response to a later request before the one to {}", oldest.api)
            }
            Some(oldest) => format!("a response to no request in place of the one to {}", oldest.api),
            None => "a response to no request".to_owned(),
        };
        Err(self.invalid(found))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    /// A connection on which a Produce with correlation id 1 waits, and then a Fetch with 2.
    fn busy() -> Shared {
        let shared = Shared::default();
        for (api, correlation) in [("Produce", 1), ("Fetch", 2)] {
            shared.expect(Waiting { api, correlation, reply: oneshot::channel().0 });
        }
        shared
    }

    fn invalid_among(shared: Shared, ids: &[i32]) -> Option<String> {
        let frames = ids.iter().map(|id| Bytes::copy_from_slice(&id.to_be_bytes()));
        frames.for_each(|frame| _ = shared.request_of(&frame));
        shared.invalid.into_inner()
    }

    #[test]
    fn responses_must_come_once_and_in_order() {
        assert_eq!(invalid_among(busy(), &[1, 2]), None);
        for (ids, found) in [
            (&[2, 1][..], "a response to a later request before the one to Produce"),
            (&[1, 1], "a response to no request in place of the one to Fetch"),
            (&[1, 2, 2], "a response to no request"),
        ] {
            assert_eq!(invalid_among(busy(), ids).as_deref(), Some(found));
        }
    }

    #[test]
    fn response_after_a_timeout_is_not_invalid() {
        let shared = busy();
        shared.end("no response within 1 ms");
        assert_eq!(invalid_among(shared, &[1]), None);
    }

    #[test]
    fn own_limits_make_no_response_invalid() {
        let shared = busy();
        shared.unreadable(2 << 20, 1 << 20);
        shared.undecodable("Metadata", 12, &DecodeError::TooMuch);
        assert_eq!(shared.invalid.get(), None);
        shared.unreadable(-1, 1 << 20);
        assert_eq!(shared.invalid.into_inner().as_deref(), Some("a response of -1 bytes"));
    }
}
