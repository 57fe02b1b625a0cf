//! A broker's own znodes: its registration, and `/controller`.
//!
//! | state | event | result |
//! |---|---|---|
//! | unregistered | the node asks to register | creates `/brokers/ids/ID`, then reads its owner |
//! | checking | this session owns the znode | registered, with the znode's creation zxid as its broker epoch |
//! | checking | another session owns it, or none does | rejects the request, and the node retries soon (zk-controller/registration/1) |
//! | any | the session ends | unregistered |
//!
//! The race works the same way. A broker that finds no `/controller` tries to create it together with the
//! next epoch, and then reads it, whatever the result. The broker whose session owns it is the controller
//! (race/2), in the epoch stored next to it.

use highwater_core::NodeId;
use highwater_core::controller::ControllerError;

use crate::message::{Mode, Node, Op, ZkRequest, ZkResponse};
use crate::rules::{NodeOwner, Reelection, Rules};
use crate::tree;

/// Kafka's error code DUPLICATE_BROKER_REGISTRATION.
const DUPLICATE_BROKER_REGISTRATION: i16 = 101;

/// An epoch that was won, and the matching version of [`tree::CONTROLLER_EPOCH`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Win {
    pub(crate) epoch: i32,
    pub(crate) version: i32,
}

/// The known owner of `/controller`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ControllerOwner {
    /// Not read yet.
    #[default]
    Unknown,
    /// This broker, in this session.
    Own,
    /// Another broker.
    Of(NodeId),
}

/// The outcome of reading `/controller`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ControllerLookup {
    /// This session owns it.
    Won(Win),
    /// Another broker owns it. There is nothing to do until it is deleted.
    Lost(NodeId),
    /// It is free, or the attempt is being repeated. This transaction claims it.
    Try(Vec<Op>),
}

/// The transaction that registers a broker.
pub(crate) fn register(id: NodeId, broker: &tree::Broker, timestamp_ms: i64) -> ZkRequest {
    let data = tree::encode_broker(broker, timestamp_ms);
    ZkRequest::Write(vec![vec![Op::Create { path: tree::broker(id), data, mode: Mode::Ephemeral }]])
}

/// Checks that the broker's znode is its own registration. Returns the broker epoch.
pub(crate) fn registered(
    rules: Rules,
    id: NodeId,
    session: i64,
    node: Option<&Node>,
) -> Result<i64, ControllerError> {
    let refused = |message| Err(ControllerError { code: DUPLICATE_BROKER_REGISTRATION, message });
    match node {
        Some(node) if node.stat.owner == session || rules.node_owner() == NodeOwner::BrokerId => {
            Ok(node.stat.czxid)
        }
        Some(node) => refused(format!(
            "{} belongs to session {:#x}, but this broker's is {session:#x}. A previous process's node is \
             deleted when its session ends; if another broker has the id {}, stop one of them",
            tree::broker(id),
            node.stat.owner,
            id.0
        )),
        None => refused(format!("{} does not exist yet", tree::broker(id))),
    }
}

/// The read that decides the race.
pub(crate) fn look() -> ZkRequest {
    ZkRequest::Get(vec![tree::CONTROLLER.to_owned(), tree::CONTROLLER_EPOCH.to_owned()])
}

/// Decides the next step from `/controller` and `/controller_epoch`.
///
/// # Errors
/// If they are invalid.
pub(crate) fn looked(
    rules: Rules,
    me: NodeId,
    session: i64,
    timestamp_ms: i64,
    answer: &ZkResponse,
) -> Result<ControllerLookup, String> {
    let ZkResponse::Nodes(nodes) = answer else { return Err(format!("an unexpected response: {answer:?}")) };
    let [controller_owner, epoch] = &nodes[..] else {
        return Err(format!("an unexpected response: {answer:?}"));
    };
    let found = match epoch {
        Some(node) => {
            let epoch =
                tree::decode_epoch(&node.data).map_err(|why| format!("{}: {why}", tree::CONTROLLER_EPOCH))?;
            Some(Win { epoch, version: node.stat.version })
        }
        None => None,
    };
    if let Some(node) = controller_owner {
        let is_own = node.stat.owner == session;
        let is_known = rules.reelection() == Reelection::TakesOffice;
        return match found {
            Some(win) if is_own && is_known => Ok(ControllerLookup::Won(win)),
            found if is_own => Ok(ControllerLookup::Try(win(me, timestamp_ms, found))),
            _ => {
                let id = tree::decode_controller(&node.data);
                id.map(ControllerLookup::Lost).map_err(|why| format!("{}: {why}", tree::CONTROLLER))
            }
        };
    }
    Ok(ControllerLookup::Try(win(me, timestamp_ms, found)))
}

/// The transaction that wins the race by creating `/controller` together with the next epoch
/// (zk-controller/race/1).
fn win(me: NodeId, timestamp_ms: i64, found: Option<Win>) -> Vec<Op> {
    let data = tree::encode_controller(me, timestamp_ms);
    let create = Op::Create { path: tree::CONTROLLER.to_owned(), data, mode: Mode::Ephemeral };
    let path = tree::CONTROLLER_EPOCH.to_owned();
    let next = found.map_or(1, |found| found.epoch + 1);
    let data = next.to_string().into_bytes();
    let raise = match found {
        Some(found) => Op::Set { path, data, version: Some(found.version) },
        None => Op::Create { path, data, mode: Mode::Persistent },
    };
    vec![create, raise]
}
