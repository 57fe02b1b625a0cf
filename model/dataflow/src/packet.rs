//! The dataflow's payload: payloads of bytes, each delivered whole to one process.

use std::io::Write;
use std::sync::Arc;

use highwater_search::Payload;
use timely::Accountable;
use timely::bytes::arc::Bytes;
use timely::communication::Push;
use timely::dataflow::channels::pushers::exchange::Distributor;
use timely::dataflow::channels::{ContainerBytes, Message};
use timely::progress::Stamp;

/// A payload in flight. Timely sees it as a container of zero or one records.
#[derive(Clone, Default)]
pub(crate) struct Packet {
    pub(crate) from: usize,
    pub(crate) to: usize,
    /// Whether it is delivered immediately, outside any step.
    pub(crate) is_notice: bool,
    pub(crate) payload: Option<Payload>,
}

/// The header holds sender, kind and length.
const HEAD_BYTES: usize = 24;

impl Packet {
    fn bytes(&self) -> &[u8] {
        self.payload.as_ref().map_or(&[], |payload| (**payload).as_ref())
    }
}

impl Accountable for Packet {
    fn record_count(&self) -> i64 {
        i64::from(self.payload.is_some())
    }
}

impl ContainerBytes for Packet {
    /// Leaves the payload in the receive buffer, without copying.
    fn from_bytes(mut bytes: Bytes) -> Self {
        let head = bytes.extract_to(HEAD_BYTES);
        let word = |index: usize| {
            let bytes = head[index * 8..][..8].try_into().expect("eight bytes");
            u64::from_le_bytes(bytes) as usize
        };
        let payload = Received(bytes.extract_to(word(2)));
        Self { from: word(0), to: 0, is_notice: word(1) == 1, payload: Some(Arc::new(payload)) }
    }

    fn length_in_bytes(&self) -> usize {
        HEAD_BYTES + self.bytes().len().next_multiple_of(8)
    }

    fn into_bytes<W: Write>(&self, writer: &mut W) {
        let bytes = self.bytes();
        let head = [self.from as u64, u64::from(self.is_notice), bytes.len() as u64].map(u64::to_le_bytes);
        let padding = [0; 8];
        let parts = [head.as_flattened(), bytes, &padding[..bytes.len().next_multiple_of(8) - bytes.len()]];
        for part in parts {
            writer.write_all(part).expect("timely made room for as much as was said");
        }
    }
}

/// Bytes still in the receive buffer.
struct Received(Bytes);

impl AsRef<[u8]> for Received {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Routes each packet to its destination.
pub(crate) struct Router;

impl Distributor<Packet> for Router {
    fn partition<T: Clone, P: Push<Message<T, Packet>>>(
        &mut self,
        packet: &mut Packet,
        stamp: &Stamp<T>,
        pushers: &mut [P],
    ) {
        let to = packet.to;
        Message::push_at(packet, stamp.clone(), &mut pushers[to]);
    }

    fn flush<T: Clone, P: Push<Message<T, Packet>>>(&mut self, _stamp: &Stamp<T>, _pushers: &mut [P]) {}
}
