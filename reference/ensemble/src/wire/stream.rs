//! Splits a link's stream into packets, which have no length prefix.
//!
//! ```text
//! kind 4, zxid 8, length 4 and data, count 4 and identities, each of two strings
//! ```

use bytes::{Buf, Bytes, BytesMut};
use highwater_core::Zxid;
use highwater_jute::codec::Record;
use highwater_jute::{DecodeError, Id};

/// The maximum data length. A peer that declares more is speaking another protocol.
const DATA_MAX: usize = 256 << 20;

/// The maximum number of identities for a client.
const IDENTITIES_MAX: usize = 1 << 16;

/// An unparsed packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Raw {
    /// One of [`packet`](highwater_jute::quorum::packet).
    pub(crate) kind: i32,
    /// Its meaning depends on the kind.
    pub(crate) zxid: Zxid,
    /// Its meaning depends on the kind.
    pub(crate) data: Bytes,
    /// The identities of a request's client.
    pub(crate) identities: Vec<Id>,
}

/// Bytes received on a link and not yet consumed.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    bytes: BytesMut,
}

impl Stream {
    /// Appends received bytes.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// The buffered bytes.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Consumes `count` bytes.
    pub(crate) fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    /// Returns the next packet if it is complete, or explains why it is invalid.
    pub(crate) fn next(&mut self) -> Result<Option<Raw>, String> {
        const HEAD: usize = 16;
        let Some((head, _)) = self.bytes.split_first_chunk::<HEAD>() else { return Ok(None) };
        let word = |at: usize| i32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let kind = word(0);
        let zxid = Zxid { epoch: word(4) as u32, counter: word(8) as u32 };
        let length = usize::try_from(word(12).max(0)).unwrap_or_default();
        if length > DATA_MAX || !(1..=19).contains(&kind) {
            return Err(format!(
                "a packet of kind {kind} with {length} bytes, expected a packet of ZooKeeper's quorum \
                 protocol"
            ));
        }
        let Some(mut rest) = self.bytes.get(HEAD + length..) else { return Ok(None) };
        let left = rest.len();
        let identities = match read_identities(&mut rest) {
            Ok(Some(identities)) => identities,
            Ok(None) => return Ok(None),
            Err(error) => {
                return Err(format!("a packet of kind {kind} whose identities cannot be read: {error}"));
            }
        };
        let behind = left - rest.len();
        self.bytes.advance(HEAD);
        let data = self.bytes.split_to(length).freeze();
        self.bytes.advance(behind);
        Ok(Some(Raw { kind, zxid, data, identities }))
    }
}

/// Returns `None` if the identities are incomplete. The codec would report an incomplete string as an invalid
/// length.
fn read_identities(input: &mut &[u8]) -> Result<Option<Vec<Id>>, DecodeError> {
    let mut ahead = *input;
    let Ok(count) = i32::read(&mut ahead) else { return Ok(None) };
    let strings = usize::try_from(count).unwrap_or_default().saturating_mul(2);
    if strings > 2 * IDENTITIES_MAX {
        return Err(DecodeError::Length(count));
    }
    for _ in 0..strings {
        let Ok(length) = i32::read(&mut ahead) else { return Ok(None) };
        if length > DATA_MAX as i32 {
            return Err(DecodeError::Length(length));
        }
        let Some(behind) = ahead.get(usize::try_from(length).unwrap_or_default()..) else { return Ok(None) };
        ahead = behind;
    }
    Record::read(input).map(Some)
}

#[cfg(test)]
mod tests {
    use highwater_jute::encode;
    use highwater_jute::quorum::QuorumPacket;

    use super::*;

    fn packet(kind: i32, data: Option<Vec<u8>>, auth: Option<Vec<Id>>) -> QuorumPacket {
        QuorumPacket { kind, zxid: (7 << 32) | 5, data, auth }
    }

    #[test]
    fn packets_are_cut_out_of_pieces_of_any_size() {
        let identity = Id { scheme: "digest".into(), id: "ann:x".into() };
        let sent = [
            packet(2, Some(vec![1, 2, 3]), None),
            packet(1, Some(vec![4]), Some(vec![identity.clone(), identity])),
            packet(12, None, Some(Vec::new())),
        ];
        let bytes: Vec<u8> = sent.iter().flat_map(encode).collect();
        for piece in 1..bytes.len() {
            let (mut stream, mut got) = (Stream::default(), Vec::new());
            for piece in bytes.chunks(piece) {
                stream.push(piece);
                while let Some(raw) = stream.next().unwrap() {
                    got.push(raw);
                }
            }
            assert_eq!(got.len(), 3);
            for (got, sent) in got.iter().zip(&sent) {
                assert_eq!((got.kind, i64::from(got.zxid)), (sent.kind, sent.zxid));
                assert_eq!(got.data, sent.data.clone().unwrap_or_default());
                assert_eq!(got.identities, sent.auth.clone().unwrap_or_default());
            }
        }
    }

    #[test]
    fn what_is_no_packet_is_refused_at_once() {
        let mut stream = Stream::default();
        stream.push(b"GET / HTTP/1.1\r\n\r\n");
        assert!(stream.next().is_err());
    }
}
