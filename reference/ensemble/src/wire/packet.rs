//! Converts quorum protocol packets between the Zab core's types and the wire format.

use bytes::Bytes;
use highwater_core::zab::{Packet, Run};
use highwater_core::{ServerId, Zxid};
use highwater_jute::codec::Record;
use highwater_jute::quorum::{LearnerInfo, packet};
use highwater_jute::snapshot::SessionTimeout;
use highwater_jute::{Id, decode, encode};

use super::stream::Raw;

/// The protocol version since 3.4: Zab 1.0.
const PROTOCOL: i32 = 0x1_0000;

/// The zxid of UPTODATE and of requests, which refer to no transaction.
const NO_ZXID: Zxid = Zxid { epoch: u32::MAX, counter: u32::MAX };

/// Packet fields that the server supplies and the core does not know about.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LearnerNames<'a> {
    /// The configured members, which a leader sends to its learners.
    pub(crate) members: &'a str,
    /// The config version, which a learner sends.
    pub(crate) members_version: i64,
}

/// A packet received on a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReceivedPacket {
    /// A packet for the Zab core. Each proposal is a run of one, and comes with its transaction.
    Zab(Packet, Option<Bytes>),
    /// A snapshot follows.
    Snapshot(Zxid),
    /// A learner's heartbeat, with the sessions that have been active.
    Touched(Packet, Vec<SessionTimeout>),
    /// A client request forwarded by a learner.
    Request { session: i64, cxid: i32, op: i32, body: Bytes, identities: Vec<Id> },
    /// A learner's query whether a session is still valid, or the leader's response, still encoded.
    Revalidate(Bytes),
    /// The leader has committed everything that a client's sync is waiting for.
    Synced,
}

/// Parses a packet, or explains why it is invalid.
pub(crate) fn read(raw: Raw, from_learner: bool) -> Result<ReceivedPacket, String> {
    let Raw { kind, zxid, data, identities } = raw;
    let unfit = |what: &str| format!("a packet of kind {kind} whose {what}");
    let one =
        || if zxid.counter == 0 { Err(unfit("transaction has zxid counter 0")) } else { Ok(Run::one(zxid)) };
    let packet = match kind {
        packet::FOLLOWER_INFO | packet::OBSERVER_INFO => {
            let info = LearnerInfo::read(&mut &data[..]).map_err(|_| unfit("learner id is missing"))?;
            let id = u8::try_from(info.server_id).map_err(|_| unfit("learner id is not from 0 to 255"))?;
            let observer = kind == packet::OBSERVER_INFO;
            Packet::LearnerInfo { from: ServerId(id), observer, accepted: zxid.epoch }
        }
        packet::LEADER_INFO => Packet::LeaderInfo { epoch: zxid.epoch },
        packet::ACK_EPOCH => {
            let Ok(epoch) = decode::<i32>(&data) else { return Err(unfit("epoch is missing")) };
            Packet::AckEpoch { current: u32::try_from(epoch).ok(), last: zxid }
        }
        packet::DIFF => Packet::Diff { through: zxid },
        packet::TRUNC => Packet::Truncate { through: zxid },
        packet::SNAP => return Ok(ReceivedPacket::Snapshot(zxid)),
        packet::PROPOSAL => return Ok(ReceivedPacket::Zab(Packet::Proposals(one()?), Some(data))),
        packet::INFORM => return Ok(ReceivedPacket::Zab(Packet::Informs(one()?), Some(data))),
        packet::COMMIT => Packet::Commits(one()?),
        packet::NEW_LEADER => Packet::NewLeader { epoch: zxid.epoch },
        packet::UP_TO_DATE => Packet::UpToDate,
        packet::ACK if zxid.counter == 0 => Packet::AckNewLeader { epoch: zxid.epoch },
        packet::ACK => Packet::Acks(one()?),
        packet::PING if from_learner => {
            let (mut rest, mut sessions) =
                (&data[..], Vec::with_capacity(data.len() / SessionTimeout::LEAST));
            while !rest.is_empty() {
                sessions
                    .push(SessionTimeout::read(&mut rest).map_err(|_| unfit("session list is truncated"))?);
            }
            return Ok(ReceivedPacket::Touched(Packet::Ping { last: zxid }, sessions));
        }
        packet::PING => Packet::Ping { last: zxid },
        packet::REQUEST => {
            let mut rest = &data[..];
            let (session, cxid, op) = (i64::read(&mut rest), i32::read(&mut rest), i32::read(&mut rest));
            let (Ok(session), Ok(cxid), Ok(op)) = (session, cxid, op) else {
                return Err(unfit("request has no header"));
            };
            return Ok(ReceivedPacket::Request { session, cxid, op, body: data.slice(16..), identities });
        }
        packet::REVALIDATE => return Ok(ReceivedPacket::Revalidate(data)),
        packet::SYNC => return Ok(ReceivedPacket::Synced),
        _ => return Err(unfit("meaning is unknown: adding and removing servers is not supported")),
    };
    Ok(ReceivedPacket::Zab(packet, None))
}

/// Appends a packet that carries no transactions.
pub(crate) fn write(
    sent: Packet,
    me: ServerId,
    names: LearnerNames<'_>,
    touched: &[SessionTimeout],
    out: &mut Vec<u8>,
) {
    let start = |epoch| Zxid { epoch, counter: 0 };
    match sent {
        Packet::LearnerInfo { from: _, observer, accepted } => {
            let kind = if observer { packet::OBSERVER_INFO } else { packet::FOLLOWER_INFO };
            let info = LearnerInfo {
                server_id: me.0.into(),
                protocol_version: PROTOCOL,
                config_version: names.members_version,
            };
            write_data(kind, start(accepted), Some(&encode(&info)), &[], out);
        }
        Packet::LeaderInfo { epoch } => {
            write_data(packet::LEADER_INFO, start(epoch), Some(&PROTOCOL.to_be_bytes()), &[], out);
        }
        Packet::AckEpoch { current, last } => {
            let epoch = current.map_or(-1, |epoch| epoch as i32);
            write_data(packet::ACK_EPOCH, last, Some(&epoch.to_be_bytes()), &[], out);
        }
        Packet::Diff { through } => write_data(packet::DIFF, through, None, &[], out),
        Packet::Truncate { through } => write_data(packet::TRUNC, through, None, &[], out),
        Packet::Snapshot { through } => write_data(packet::SNAP, through, None, &[], out),
        Packet::NewLeader { epoch } => {
            let members = (!names.members.is_empty()).then_some(names.members.as_bytes());
            write_data(packet::NEW_LEADER, start(epoch), members, &[], out);
        }
        Packet::AckNewLeader { epoch } => write_data(packet::ACK, start(epoch), None, &[], out),
        Packet::Acks(run) => run.zxids().for_each(|zxid| write_data(packet::ACK, zxid, None, &[], out)),
        Packet::Commits(run) => run.zxids().for_each(|zxid| write_data(packet::COMMIT, zxid, None, &[], out)),
        Packet::UpToDate => write_data(packet::UP_TO_DATE, NO_ZXID, None, &[], out),
        Packet::Ping { last } => {
            let mut data = Vec::with_capacity(touched.len() * SessionTimeout::LEAST);
            touched.iter().for_each(|session| session.write(&mut data));
            // A ZooKeeper leader always reads the data of a learner's ping, so send it even if empty.
            write_data(packet::PING, last, Some(&data), &[], out);
        }
        // Their transactions are written one by one.
        Packet::Proposals(_) | Packet::Informs(_) => {}
    }
}

/// Appends a packet.
pub(crate) fn write_data(kind: i32, zxid: Zxid, data: Option<&[u8]>, identities: &[Id], out: &mut Vec<u8>) {
    out.extend_from_slice(&kind.to_be_bytes());
    out.extend_from_slice(&i64::from(zxid).to_be_bytes());
    highwater_jute::codec::write_bytes(data, out);
    if identities.is_empty() {
        out.extend_from_slice(&(-1_i32).to_be_bytes());
    } else {
        out.extend_from_slice(&(identities.len() as i32).to_be_bytes());
        identities.iter().for_each(|identity| identity.write(out));
    }
}
