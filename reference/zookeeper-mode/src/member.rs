//! A broker's own nodes: its registration, and `/controller`.
//!
//! | state | hears | and |
//! |---|---|---|
//! | unregistered | that the node wants to be registered | creates `/brokers/ids/ID`, and looks whose it is |
//! | asking | whose the node is: this session's | registered, in the broker epoch that is the node's creation id |
//! | asking | anybody else's, or nobody's | refuses; the node asks again soon (zk-controller/registration/1) |
//! | any | that the session is over | unregistered |
//!
//! The race goes likewise: who finds no `/controller` tries to create it together with the next epoch; then it looks, whatever came of that. Who finds it
//! owned by its own session is the controller (race/2), in the epoch that stands beside it.

use highwater_core::NodeId;
use highwater_core::controller::ControllerError;

use crate::message::{Answer, Ask, Mode, Node, Op};
use crate::rules::{NodeOwner, Reelection, Rules};
use crate::tree;

/// Kafka's number of DUPLICATE_BROKER_REGISTRATION.
const DUPLICATE_BROKER_REGISTRATION: i16 = 101;

/// An epoch that was won, and the version of [`tree::CONTROLLER_EPOCH`] that says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Win {
    pub(crate) epoch: i32,
    pub(crate) version: i32,
}

/// What is known of `/controller`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Seat {
    /// Nobody has looked.
    #[default]
    Unknown,
    /// It is this broker's, in this session.
    Own,
    /// It is another's.
    Of(NodeId),
}

/// What follows from a look at `/controller`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Look {
    /// It is this session's.
    Won(Win),
    /// It is another's: there is nothing to do until it goes.
    Lost(NodeId),
    /// It is free, or is to be tried again: this transaction takes it.
    Try(Vec<Op>),
}

/// The transaction that registers a broker.
pub(crate) fn register(id: NodeId, broker: &tree::Broker, timestamp_ms: i64) -> Ask {
    let data = tree::encode_broker(broker, timestamp_ms);
    Ask::Write(vec![vec![Op::Create { path: tree::broker(id), data, mode: Mode::Ephemeral }]])
}

/// Whether the broker's node is its registration: its broker epoch, or why not.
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

/// What is to be looked at for the race.
pub(crate) fn look() -> Ask {
    Ask::Get(vec![tree::CONTROLLER.to_owned(), tree::CONTROLLER_EPOCH.to_owned()])
}

/// What follows from `/controller` and `/controller_epoch`.
///
/// # Errors
/// If they are not what they should be.
pub(crate) fn looked(
    rules: Rules,
    me: NodeId,
    session: i64,
    timestamp_ms: i64,
    answer: &Answer,
) -> Result<Look, String> {
    let Answer::Nodes(nodes) = answer else { return Err(format!("an unexpected response: {answer:?}")) };
    let [seat, epoch] = &nodes[..] else { return Err(format!("an unexpected response: {answer:?}")) };
    let found = match epoch {
        Some(node) => {
            let epoch =
                tree::decode_epoch(&node.data).map_err(|why| format!("{}: {why}", tree::CONTROLLER_EPOCH))?;
            Some(Win { epoch, version: node.stat.version })
        }
        None => None,
    };
    if let Some(node) = seat {
        let is_own = node.stat.owner == session;
        let is_known = rules.reelection() == Reelection::TakesOffice;
        return match found {
            Some(win) if is_own && is_known => Ok(Look::Won(win)),
            found if is_own => Ok(Look::Try(win(me, timestamp_ms, found))),
            _ => {
                let id = tree::decode_controller(&node.data);
                id.map(Look::Lost).map_err(|why| format!("{}: {why}", tree::CONTROLLER))
            }
        };
    }
    Ok(Look::Try(win(me, timestamp_ms, found)))
}

/// The transaction that wins: `/controller` together with the next epoch (zk-controller/race/1).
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
