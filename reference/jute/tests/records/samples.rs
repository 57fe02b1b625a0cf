//! Samples written by ZooKeeper's own classes, and the mapping from their records to ours.

use highwater_jute::connect::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, WatcherEvent};
use highwater_jute::data::{Acl, ClientInfo, Id, Stat, StatPersisted};
use highwater_jute::quorum::{LearnerInfo, QuorumPacket};
use highwater_jute::request::*;
use highwater_jute::response::*;
use highwater_jute::snapshot::FileHeader;
use highwater_jute::txn::*;
use highwater_jute::{DecodeError, Record, decode, encode};

const SAMPLES: &str = include_str!("samples.txt");

/// Decodes bytes as some record, encodes it, and decodes it again.
pub(crate) type Reader = fn(&[u8]) -> Result<Vec<u8>, DecodeError>;

fn reader<R: Record + PartialEq + std::fmt::Debug>(bytes: &[u8]) -> Result<Vec<u8>, DecodeError> {
    let record: R = decode(bytes)?;
    let written = encode(&record);
    assert_eq!(decode(&written), Ok(record), "what was written comes back");
    Ok(written)
}

/// Each record's name in ZooKeeper, with the reader for our type.
pub(crate) const READERS: &[(&str, Reader)] = &[
    ("Id", reader::<Id>),
    ("ACL", reader::<Acl>),
    ("Stat", reader::<Stat>),
    ("StatPersisted", reader::<StatPersisted>),
    ("ClientInfo", reader::<ClientInfo>),
    ("ConnectRequest", reader::<ConnectRequest>),
    ("ConnectResponse", reader::<ConnectResponse>),
    ("SetWatches", reader::<SetWatchesRequest>),
    ("SetWatches2", reader::<SetWatches2Request>),
    ("RequestHeader", reader::<RequestHeader>),
    ("AuthPacket", reader::<AuthRequest>),
    ("ReplyHeader", reader::<ReplyHeader>),
    ("GetDataRequest", reader::<ReadRequest>),
    ("SetDataRequest", reader::<SetDataRequest>),
    ("ReconfigRequest", reader::<ReconfigRequest>),
    ("GetSASLRequest", reader::<SaslRequest>),
    ("CreateRequest", reader::<CreateRequest>),
    ("CreateTTLRequest", reader::<CreateTtlRequest>),
    ("DeleteRequest", reader::<DeleteRequest>),
    ("GetChildrenRequest", reader::<ReadRequest>),
    ("GetChildren2Request", reader::<ReadRequest>),
    ("GetAllChildrenNumberRequest", reader::<PathRequest>),
    ("CheckVersionRequest", reader::<CheckRequest>),
    ("SyncRequest", reader::<PathRequest>),
    ("GetACLRequest", reader::<PathRequest>),
    ("SetACLRequest", reader::<SetAclRequest>),
    ("AddWatchRequest", reader::<AddWatchRequest>),
    ("WatcherEvent", reader::<WatcherEvent>),
    ("ErrorResponse", reader::<ErrorResponse>),
    ("CreateResponse", reader::<PathResponse>),
    ("Create2Response", reader::<Create2Response>),
    ("ExistsRequest", reader::<ReadRequest>),
    ("ExistsResponse", reader::<Stat>),
    ("GetDataResponse", reader::<GetDataResponse>),
    ("GetChildrenResponse", reader::<GetChildrenResponse>),
    ("GetAllChildrenNumberResponse", reader::<NumberResponse>),
    ("GetChildren2Response", reader::<GetChildren2Response>),
    ("GetACLResponse", reader::<GetAclResponse>),
    ("CheckWatchesRequest", reader::<WatchesRequest>),
    ("RemoveWatchesRequest", reader::<WatchesRequest>),
    ("GetEphemeralsRequest", reader::<PathRequest>),
    ("GetEphemeralsResponse", reader::<GetChildrenResponse>),
    ("WhoAmIResponse", reader::<WhoAmIResponse>),
    ("LearnerInfo", reader::<LearnerInfo>),
    ("QuorumPacket", reader::<QuorumPacket>),
    ("FileHeader", reader::<FileHeader>),
    ("TxnDigest", reader::<TxnDigest>),
    ("TxnHeader", reader::<TxnHeader>),
    ("CreateTxn", reader::<CreateTxn>),
    ("CreateTTLTxn", reader::<CreateTtlTxn>),
    ("CreateContainerTxn", reader::<CreateContainerTxn>),
    ("DeleteTxn", reader::<DeleteTxn>),
    ("SetDataTxn", reader::<SetDataTxn>),
    ("CheckVersionTxn", reader::<CheckVersionTxn>),
    ("SetACLTxn", reader::<SetAclTxn>),
    ("CreateSessionTxn", reader::<CreateSessionTxn>),
    ("CloseSessionTxn", reader::<CloseSessionTxn>),
    ("ErrorTxn", reader::<ErrorTxn>),
    ("MultiOperationRecord", reader::<MultiRequest>),
    ("MultiResponse", reader::<MultiResponse>),
];

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.chars().map(|digit| digit.to_digit(16).expect("a hex digit") as u8).collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

pub(crate) fn samples() -> impl Iterator<Item = (&'static str, Reader, Vec<u8>)> {
    SAMPLES.lines().map(|line| {
        let (name, bytes) = line.split_once(' ').expect("a name and bytes");
        let reader = READERS.iter().find(|(other, _)| *other == name);
        (name, reader.unwrap_or_else(|| panic!("no record stands for {name}")).1, hex(bytes))
    })
}
