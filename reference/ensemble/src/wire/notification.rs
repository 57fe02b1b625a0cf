//! Fast leader election notifications, sent on the election port.
//!
//! ```text
//! state 4, leader 8, zxid 8, round 8, epoch 8, version 4 (2), length 4 and text of the members
//! ```
//! Servers before 3.4.6 omit everything from the version on, and those before 3.3 also the epoch. They are
//! not supported.

use bytes::Buf;
use highwater_core::ServerId;
use highwater_core::zab::{Notification, ServerState, Vote};

/// The leader, zxid and epoch that a looking observer sends.
const NONE: i64 = i64::MIN;

/// The format version that includes the members.
const VERSION: i32 = 2;

/// Encodes a notification, with the ensemble's configured members.
pub(crate) fn encode(notification: &Notification, members: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(44 + members.len());
    let (leader, zxid, epoch) = match notification.vote {
        Some(vote) => (i64::from(vote.leader.0), vote.zxid.into(), i64::from(vote.epoch)),
        None => (NONE, NONE, NONE),
    };
    out.extend_from_slice(&(notification.state as i32).to_be_bytes());
    for field in [leader, zxid, notification.round as i64, epoch] {
        out.extend_from_slice(&field.to_be_bytes());
    }
    out.extend_from_slice(&VERSION.to_be_bytes());
    out.extend_from_slice(&(members.len() as i32).to_be_bytes());
    out.extend_from_slice(members.as_bytes());
    out
}

/// Decodes a notification, or explains why it is invalid.
pub(crate) fn decode(frame: &[u8]) -> Result<Notification, String> {
    let Some(mut fixed) = frame.get(..36) else {
        return Err(format!("a notification of {} bytes, expected at least 36", frame.len()));
    };
    let state = match fixed.get_i32() {
        0 => ServerState::Looking,
        1 => ServerState::Following,
        2 => ServerState::Leading,
        3 => ServerState::Observing,
        other => return Err(format!("a notification with state {other}, expected 0 to 3")),
    };
    let [leader, zxid, round, epoch] = std::array::from_fn(|_| fixed.get_i64());
    let vote = match (u8::try_from(leader), u32::try_from(epoch)) {
        (Ok(leader), Ok(epoch)) => Some(Vote { epoch, zxid: zxid.into(), leader: ServerId(leader) }),
        _ if leader == NONE => None,
        _ => {
            return Err(format!(
                "a vote for server {leader} in epoch {epoch}, expected a server id from 0 to 255"
            ));
        }
    };
    Ok(Notification { state, vote, round: round as u64 })
}

#[cfg(test)]
mod tests {
    use highwater_core::Zxid;

    use super::*;

    #[test]
    fn notification_comes_back_as_it_went() {
        let vote = Vote { epoch: 3, zxid: Zxid { epoch: 3, counter: 9 }, leader: ServerId(2) };
        for vote in [Some(vote), None] {
            let sent = Notification { state: ServerState::Looking, vote, round: 7 };
            assert_eq!(decode(&encode(&sent, "server.1=a:1:2\nversion=0")), Ok(sent));
        }
    }

    #[test]
    fn short_notification_is_refused() {
        assert!(decode(&[0; 28]).is_err());
    }
}
