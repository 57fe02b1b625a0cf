//! Holds individual messages between nodes.

use super::{Delivery, MessageKind, Stage};
use crate::Violation;
use crate::world::Channel;

impl Stage {
    /// Holds the next message of this kind from one node to another, until it is delivered or dropped.
    pub fn hold(&mut self, kind: MessageKind, from: i32, to: i32) {
        if let Some(way) = self.way(kind, from, to) {
            self.world.holds.hold_next(way);
        }
    }

    /// Holds a copy of the next message of this kind that arrives from one node at another.
    pub fn copy(&mut self, kind: MessageKind, from: i32, to: i32) {
        if let Some(way) = self.way(kind, from, to) {
            self.world.holds.copy_next(way);
        }
    }

    /// The number of such messages that are held.
    pub fn kept(&self, kind: MessageKind, from: i32, to: i32) -> usize {
        self.way(kind, from, to).map_or(0, |way| self.world.holds.count(&way))
    }

    /// Drops the oldest such held message. Returns whether there was one.
    pub fn lose(&mut self, kind: MessageKind, from: i32, to: i32) -> bool {
        self.way(kind, from, to).and_then(|way| self.world.holds.release(&way)).is_some()
    }

    /// Delivers the oldest such held message, regardless of the state of its sender and the link.
    ///
    /// # Errors
    /// See [`Stage::pass`].
    pub fn deliver(&mut self, kind: MessageKind, from: i32, to: i32) -> Result<Delivery, Violation> {
        let Some(way) = self.way(kind, from, to) else { return Ok(Delivery::NoneKept) };
        self.act(|world| world.deliver_held(way))
    }

    fn way(&self, kind: MessageKind, from: i32, to: i32) -> Option<Channel> {
        Some((kind, self.world.index(from)?, self.world.index(to)?))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::scenario::Tail;
    use crate::stage::tests::{stage, wait};

    fn wait_for(stage: &mut Stage, kind: MessageKind, from: i32, to: i32) {
        wait(stage, &format!("{kind:?} of n{from} to n{to}"), |stage| stage.kept(kind, from, to) > 0);
    }

    #[test]
    fn message_that_is_held_arrives_when_it_is_delivered_and_not_before() {
        let mut stage = stage(&[3]);
        stage.hold(MessageKind::Heartbeat, 1, 3);
        wait_for(&mut stage, MessageKind::Heartbeat, 1, 3);
        // Long enough for the heartbeat to time out and another to be sent.
        stage.pass(Duration::from_secs(3)).expect("nothing is wrong");
        assert_eq!(stage.kept(MessageKind::Heartbeat, 1, 3), 1, "only the next one is held");
        assert_eq!(stage.kept(MessageKind::Heartbeat, 2, 3), 0, "nor that of another");
        stage.hold(MessageKind::HeartbeatAnswer, 3, 1);
        let came = stage.deliver(MessageKind::Heartbeat, 1, 3).expect("nothing is wrong");
        assert_eq!(came, Delivery::Arrived);
        wait_for(&mut stage, MessageKind::HeartbeatAnswer, 3, 1);
        let none = stage.deliver(MessageKind::Heartbeat, 1, 3).expect("nothing is wrong");
        assert_eq!(none, Delivery::NoneKept);
    }

    #[test]
    fn request_outlives_its_sender_and_answer_does_not_outlive_who_asked() {
        let mut stage = stage(&[3]);
        stage.hold(MessageKind::Heartbeat, 1, 3);
        stage.hold(MessageKind::HeartbeatAnswer, 3, 2);
        wait_for(&mut stage, MessageKind::Heartbeat, 1, 3);
        wait_for(&mut stage, MessageKind::HeartbeatAnswer, 3, 2);
        for node in [1, 2] {
            stage.end(node, Tail::Lost).expect("nothing is wrong");
            stage.start(node).expect("nothing is wrong");
        }
        let request = stage.deliver(MessageKind::Heartbeat, 1, 3).expect("nothing is wrong");
        let answer = stage.deliver(MessageKind::HeartbeatAnswer, 3, 2).expect("nothing is wrong");
        assert_eq!((request, answer), (Delivery::Arrived, Delivery::NobodyAsks));
    }

    #[test]
    fn copy_is_kept_of_what_arrives_and_what_is_lost_is_gone() {
        let mut stage = stage(&[3]);
        stage.copy(MessageKind::Heartbeat, 1, 3);
        wait_for(&mut stage, MessageKind::Heartbeat, 1, 3);
        stage.hold(MessageKind::Heartbeat, 1, 3);
        assert!(stage.lose(MessageKind::Heartbeat, 1, 3));
        assert!(!stage.lose(MessageKind::Heartbeat, 1, 3));
        wait_for(&mut stage, MessageKind::Heartbeat, 1, 3);
        stage.end(3, Tail::Kept).expect("nothing is wrong");
        let nobody = stage.deliver(MessageKind::Heartbeat, 1, 3).expect("nothing is wrong");
        assert_eq!(nobody, Delivery::NobodyListens);
    }
}
