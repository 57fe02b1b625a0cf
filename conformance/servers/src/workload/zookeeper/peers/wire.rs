//! Notifications and quorum packets, as another server sends and reads them.

use std::future::poll_fn;
use std::io;
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, BufMut};
use highwater_jute::codec::write_bytes;
use highwater_jute::quorum::{QuorumPacket, packet};
use highwater_jute::snapshot::{AclEntry, NodeRecord, SessionTimeout};
use highwater_jute::{Record, encode};
use highwater_net::{TcpListener, TcpStream};
use highwater_proxy::packet_name;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::SERVER;
use crate::workload::transcript::{CLOSES, TranscriptWriter, raw};

/// How long a server may take over a packet before the attempt is given up.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// Longer than a server waits for a better vote.
pub(super) const QUIET: Duration = Duration::from_millis(300);

/// The string that follows a snapshot.
pub(super) const SIGNATURE: &[u8] = b"\0\0\0\x0aBenWasHere";

/// Far more than the workload's largest transaction.
const DATA_MAX: usize = 4 << 20;

/// Far more than the workload's largest tree.
const SNAPSHOT_MAX: usize = 512 << 20;

pub(super) const LOOKING: i32 = 0;
pub(super) const FOLLOWING: i32 = 1;
pub(super) const LEADING: i32 = 2;
pub(super) const OBSERVING: i32 = 3;

/// A notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Vote {
    pub(super) state: i32,
    pub(super) leader: i64,
    pub(super) zxid: i64,
    pub(super) round: i64,
    pub(super) epoch: i64,
}

impl Vote {
    /// Also returns the rest: the format's version and the members.
    pub(super) fn read(frame: &[u8]) -> Option<(Self, &[u8])> {
        let (mut fixed, rest) = frame.split_at_checked(36)?;
        let state = fixed.get_i32();
        let [leader, zxid, round, epoch] = std::array::from_fn(|_| fixed.get_i64());
        Some((Self { state, leader, zxid, round, epoch }, rest))
    }

    /// What a diagram says of it.
    pub(super) fn text(&self) -> String {
        let state = match self.state {
            LOOKING => "LOOKING".to_owned(),
            FOLLOWING => "FOLLOWING".to_owned(),
            LEADING => "LEADING".to_owned(),
            OBSERVING => "OBSERVING".to_owned(),
            other => format!("state {other}"),
        };
        format!("notification ({state}, for server {} in round {})", self.leader, self.round)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.put_i32(self.state);
        [self.leader, self.zxid, self.round, self.epoch].into_iter().for_each(|field| out.put_i64(field));
    }
}

/// What a server says first on an election connection.
pub(super) fn greeting(id: i64, address: &str) -> Vec<u8> {
    [
        &(-65536_i64).to_be_bytes()[..],
        &id.to_be_bytes(),
        &(address.len() as i32).to_be_bytes(),
        address.as_bytes(),
    ]
    .concat()
}

/// The next connection to any of these.
pub(super) async fn accept(listeners: &mut [TcpListener], name: &'static str) -> TcpStream {
    let mut accepts: Vec<_> = listeners.iter_mut().map(|it| Box::pin(it.accept(name))).collect();
    let first = poll_fn(|context| {
        accepts.iter_mut().map(|it| it.as_mut().poll(context)).find(Poll::is_ready).unwrap_or(Poll::Pending)
    });
    first.await.0
}

pub(super) fn write_packet(out: &mut Vec<u8>, kind: i32, zxid: i64, data: Option<Vec<u8>>) {
    QuorumPacket { kind, zxid, data, auth: None }.write(out);
}

/// A snapshot without sessions, of the built-in znodes and one with so many bytes.
pub(super) fn tree(bytes: usize) -> Vec<u8> {
    snapshot(Vec::new(), Vec::new(), vec![("/ballast", open_znode(bytes))])
}

/// A znode with so many bytes, and the ACL that needs no entry in a snapshot.
fn open_znode(bytes: usize) -> NodeRecord {
    NodeRecord { data: Some(vec![1; bytes]), acl: -1, ..NodeRecord::default() }
}

/// A snapshot of the built-in znodes and these, parents first.
pub(super) fn snapshot(
    sessions: Vec<SessionTimeout>,
    acls: Vec<AclEntry>,
    znodes: Vec<(&str, NodeRecord)>,
) -> Vec<u8> {
    let mut out = [encode(&sessions), encode(&acls)].concat();
    let built_in = ["", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"];
    for (path, znode) in built_in.map(|path| (path, open_znode(0))).into_iter().chain(znodes) {
        write_bytes(Some(path.as_bytes()), &mut out);
        znode.write(&mut out);
    }
    write_bytes(Some(b"/"), &mut out);
    out
}

/// A packet's kind, zxid and data.
pub(super) type Packet = (i32, i64, Vec<u8>);

/// A connection between a leader and a learner.
pub(super) struct Link {
    stream: BufReader<TcpStream>,
    transcript: TranscriptWriter,
    /// Whether the next bytes that it sends belong to a snapshot.
    is_in_snapshot: bool,
}

fn packet_text(kind: i32, zxid: i64) -> String {
    format!("{} {zxid:#x}", packet_name(kind))
}

fn snapshot_text(bytes: usize) -> String {
    format!("{bytes} bytes of a snapshot")
}

/// Notes the packets and snapshots in these bytes. Returns whether they end within a snapshot.
fn note_sent(transcript: &TranscriptWriter, mut bytes: &[u8], mut is_in_snapshot: bool) -> bool {
    while !bytes.is_empty() {
        let rest = bytes;
        if is_in_snapshot {
            let length = bytes.windows(SIGNATURE.len()).rposition(|it| it == SIGNATURE);
            transcript.sent(SERVER, snapshot_text(length.unwrap_or(bytes.len())), None);
            bytes = length.map_or(&[], |length| &bytes[length + SIGNATURE.len()..]);
            is_in_snapshot = length.is_none();
        } else if let Ok(QuorumPacket { kind, zxid, data, .. }) = QuorumPacket::read(&mut bytes) {
            transcript.sent(SERVER, packet_text(kind, zxid), raw(&data.unwrap_or_default()));
            is_in_snapshot = kind == packet::SNAP;
        } else {
            transcript.sent(SERVER, "bytes".to_owned(), raw(rest));
            break;
        }
    }
    is_in_snapshot
}

/// What a played learner responds to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answers {
    Pings,
    PingsAndProposals,
}

impl Link {
    pub(super) fn new(stream: TcpStream, transcript: TranscriptWriter) -> Self {
        // Otherwise packets that are sent apart may arrive together.
        drop(stream.set_nodelay(true));
        Self { stream: BufReader::with_capacity(64 << 10, stream), transcript, is_in_snapshot: false }
    }

    pub(super) async fn send(&mut self, kind: i32, zxid: i64, data: Option<Vec<u8>>) -> Result<(), String> {
        let mut bytes = Vec::new();
        write_packet(&mut bytes, kind, zxid, data);
        self.send_bytes(&bytes).await
    }

    pub(super) async fn send_bytes(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.is_in_snapshot = note_sent(&self.transcript, bytes, self.is_in_snapshot);
        self.write(bytes).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.stream
            .write_all(bytes)
            .await
            .map_err(|error| format!("a quorum connection failed: {}", error.kind()))
    }

    /// Lets the bytes arrive in pieces of this size, as TCP may.
    pub(super) async fn send_in_pieces(&mut self, bytes: &[u8], size: usize) -> Result<(), String> {
        self.is_in_snapshot = note_sent(&self.transcript, bytes, self.is_in_snapshot);
        for piece in bytes.chunks(size) {
            sleep(Duration::from_millis(1)).await;
            self.write(piece).await?;
        }
        Ok(())
    }

    /// `current` is -1 from a learner that had accepted the epoch before.
    pub(super) async fn acknowledge_epoch(&mut self, current: i64, zxid: i64) -> Result<(), String> {
        self.send(packet::ACK_EPOCH, zxid, Some((current as i32).to_be_bytes().into())).await
    }

    async fn read_buffer(&mut self) -> io::Result<Vec<u8>> {
        let mut data = vec![0; usize::try_from(self.stream.read_i32().await?).unwrap_or(0).min(DATA_MAX)];
        self.stream.read_exact(&mut data).await?;
        Ok(data)
    }

    async fn read(&mut self) -> io::Result<(i32, i64, Vec<u8>)> {
        let (kind, zxid) = (self.stream.read_i32().await?, self.stream.read_i64().await?);
        let data = self.read_buffer().await?;
        // A client's request has identities, each with a scheme and an id.
        for _ in 0..self.stream.read_i32().await?.saturating_mul(2) {
            self.read_buffer().await?;
        }
        Ok((kind, zxid, data))
    }

    /// The next packet's kind, zxid and data, or `None` if the connection ends.
    pub(super) async fn receive(&mut self) -> Result<Option<Packet>, String> {
        let read = timeout(PATIENCE, self.read()).await;
        let packet = read.map_err(|_| "no quorum packet came, and the connection stayed open")?.ok();
        match &packet {
            Some((kind, zxid, data)) => {
                self.transcript.received(SERVER, packet_text(*kind, *zxid), raw(data))
            }
            None => self.transcript.received(SERVER, CLOSES.to_owned(), None),
        }
        Ok(packet)
    }

    /// The zxid and data of the next packet, which must be of this kind.
    pub(super) async fn expect(&mut self, name: &str, kind: i32) -> Result<(i64, Vec<u8>), String> {
        match self.receive().await? {
            Some((found, zxid, data)) if found == kind => Ok((zxid, data)),
            Some((found, ..)) => Err(format!("{} came instead of {name}", packet_name(found))),
            None => Err(format!("the connection ended before {name}")),
        }
    }

    /// Whether nothing arrives for a while.
    pub(super) async fn is_quiet(&mut self) -> bool {
        timeout(QUIET, self.stream.fill_buf()).await.is_err()
    }

    /// Passes over other packets, and over those before this zxid. Returns the packet's zxid.
    pub(super) async fn skip_to(&mut self, name: &str, kind: i32, least: i64) -> Result<i64, String> {
        self.find(name, |(found, zxid, _)| *found == kind && *zxid >= least).await.map(|(packet, _)| packet.1)
    }

    /// The next packet that is wanted, and how many SYNCs came before it.
    pub(super) async fn find(
        &mut self,
        name: &str,
        is_wanted: impl Fn(&Packet) -> bool,
    ) -> Result<(Packet, usize), String> {
        let (end, mut syncs) = (Instant::now() + PATIENCE, 0);
        while Instant::now() < end {
            match self.receive().await?.ok_or_else(|| format!("the connection ended before {name}"))? {
                packet if is_wanted(&packet) => return Ok((packet, syncs)),
                (packet::SYNC, ..) => syncs += 1,
                (packet::SNAP, ..) => _ = self.read_snapshot().await?,
                _ => {}
            }
        }
        Err(format!("no {name} came"))
    }

    /// Reads any kind of synchronisation, with its NEWLEADER.
    pub(super) async fn skip_synchronisation(&mut self) -> Result<(), String> {
        self.skip_to("NEWLEADER", packet::NEW_LEADER, 0).await.map(drop)
    }

    /// Waits for UPTODATE, and acknowledges it.
    pub(super) async fn begin_serving(&mut self, epoch: i64) -> Result<(), String> {
        self.skip_to("UPTODATE", packet::UP_TO_DATE, i64::MIN).await?;
        self.send(packet::ACK, epoch << 32, None).await
    }

    /// Answers the leader for this long. Returns the last zxid that was committed meanwhile.
    pub(super) async fn follow(&mut self, time: Duration, answers: Answers) -> Result<Option<i64>, String> {
        let (end, mut committed) = (Instant::now() + time, None);
        while Instant::now() < end && timeout_at(end, self.stream.fill_buf()).await.is_ok() {
            match self.receive().await?.ok_or("the leader ended a connection")? {
                (packet::PING, zxid, _) => self.send(packet::PING, zxid, Some(Vec::new())).await?,
                (packet::PROPOSAL, zxid, _) if answers == Answers::PingsAndProposals => {
                    self.send(packet::ACK, zxid, None).await?
                }
                (packet::COMMIT, zxid, _) => committed = Some(zxid),
                _ => {}
            }
        }
        Ok(committed)
    }

    /// Reads the snapshot behind a SNAP. Returns it without its signature.
    pub(super) async fn read_snapshot(&mut self) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        loop {
            let Ok(Ok(more @ [_, ..])) = timeout(PATIENCE, self.stream.fill_buf()).await else {
                return Err(format!("a snapshot broke off after {} bytes", bytes.len()));
            };
            let earlier = bytes.len();
            bytes.extend_from_slice(more);
            let from = earlier.saturating_sub(SIGNATURE.len());
            if let Some(place) = bytes[from..].windows(SIGNATURE.len()).position(|it| it == SIGNATURE) {
                self.stream.consume(from + place + SIGNATURE.len() - earlier);
                bytes.truncate(from + place);
                self.transcript.received(SERVER, snapshot_text(bytes.len()), None);
                return Ok(bytes);
            }
            self.stream.consume(bytes.len() - earlier);
            if bytes.len() > SNAPSHOT_MAX {
                return Err(format!("a snapshot has more than {SNAPSHOT_MAX} bytes"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::transcript::Transcript;
    use crate::workload::transcript::tests::lines;

    #[test]
    fn sent_bytes_are_listed_as_packets_and_snapshots() {
        let (transcript, mut first, mut second) = (Transcript::default(), Vec::new(), vec![0; 40]);
        write_packet(&mut first, packet::SNAP, 1 << 32, None);
        first.extend([0; 30]);
        second.extend(SIGNATURE);
        write_packet(&mut second, packet::NEW_LEADER, 2 << 32, Some(vec![7]));
        second.push(9);
        let writer = transcript.writer_for(2);
        assert!(!note_sent(&writer, &second, note_sent(&writer, &first, false)));
        let expected = [
            "SNAP 0x100000000",
            "30 bytes of a snapshot",
            "40 bytes of a snapshot",
            "NEWLEADER 0x200000000 length=1 hex=\"07\"",
            "bytes length=1 hex=\"09\"",
        ];
        assert_eq!(lines(&transcript), expected.map(|text| format!("played-n2 → n1: {text}")));
    }
}
