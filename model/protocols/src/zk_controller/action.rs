//! The model's actions.

use crate::family::tables::action_kinds;

/// One atomic step. Brokers and partitions are counted from 0, leaders from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Action {
    /// A broker tries to create `/controller`. If the response is lost, so is the connection.
    Race {
        /// The broker.
        broker: u8,
        /// Whether the response arrives.
        answered: bool,
    },
    /// A broker that has created `/controller` increments `/controller_epoch` (flaw E36 only).
    Increment {
        /// The broker.
        broker: u8,
    },
    /// A broker that lost the race checks whether `/controller` exists, and watches it.
    Watch {
        /// The broker.
        broker: u8,
    },
    /// A broker is notified that `/controller` was deleted.
    Wake {
        /// The broker.
        broker: u8,
    },
    /// A broker registers under `/brokers/ids`.
    Register {
        /// The broker.
        broker: u8,
    },
    /// A broker's own logic learns that its session was replaced.
    Learn {
        /// The broker.
        broker: u8,
    },
    /// A new controller reads all state from the tree.
    Restore {
        /// The controller.
        broker: u8,
    },
    /// A controller is notified that `/brokers/ids` changed, and rereads it.
    Refresh {
        /// The controller.
        broker: u8,
    },
    /// A controller adopts the epoch that it finds (flaw B24 only).
    Adopt {
        /// The controller.
        broker: u8,
    },
    /// A controller elects a partition's leader in one conditional transaction.
    Elect {
        /// The controller.
        broker: u8,
        /// The partition.
        partition: u8,
        /// The new leader, from 1, or 0 for none.
        leader: u8,
    },
    /// A controller sends a partition's state to a broker.
    Send {
        /// The controller.
        broker: u8,
        /// The partition.
        partition: u8,
        /// The receiving broker.
        to: u8,
    },
    /// A request arrives.
    Deliver {
        /// The request's slot.
        slot: u8,
        /// The receiving broker.
        broker: u8,
    },
    /// A leader drops a replica from the ISR.
    Shrink {
        /// The leader.
        broker: u8,
        /// The partition.
        partition: u8,
        /// The replica to drop.
        dropped: u8,
    },
    /// A broker connects, resuming its session if that is live and otherwise starting a new one.
    Connect {
        /// The broker.
        broker: u8,
    },
    /// A connection to the service is lost.
    Disconnect {
        /// The broker.
        broker: u8,
    },
    /// A broker pauses.
    Pause {
        /// The broker.
        broker: u8,
    },
    /// A paused broker resumes.
    Resume {
        /// The broker.
        broker: u8,
    },
    /// A broker's process dies and loses its state.
    Crash {
        /// The broker.
        broker: u8,
    },
    /// The service expires an unattended session.
    Expire {
        /// The session's broker.
        broker: u8,
    },
    /// The service expires the session of a broker's previous incarnation.
    ExpireFormer {
        /// The session's broker.
        broker: u8,
    },
    /// No more faults happen after this step.
    Stabilise,
}

action_kinds! {
    pub(super) fn kind {
        Race => "race",
        Increment => "increment",
        Watch => "watch",
        Wake => "wake",
        Register => "register",
        Learn => "learn",
        Restore => "restore",
        Refresh => "refresh",
        Adopt => "adopt",
        Elect => "elect",
        Send => "send",
        Deliver => "deliver",
        Shrink => "shrink",
        Connect => "connect",
        Disconnect => "disconnect",
        Pause => "pause",
        Resume => "resume",
        Crash => "crash",
        Expire => "expire",
        ExpireFormer => "expire-former",
        Stabilise => "stabilise",
    }
}

impl Action {
    /// The weak-fairness class. A broker's own steps, deliveries, reconnection, the end of a pause and the
    /// expiry of former sessions must eventually happen. Faults need not, and no leader has to shrink its
    /// ISR.
    pub(super) fn fairness(&self) -> Option<u8> {
        let class = |kind: u8, broker: u8| Some(kind * 3 + broker);
        match *self {
            Self::Race { broker, answered: true } => class(0, broker),
            Self::Increment { broker } => class(1, broker),
            Self::Watch { broker } => class(2, broker),
            Self::Wake { broker } => class(3, broker),
            Self::Register { broker } => class(4, broker),
            Self::Learn { broker } => class(5, broker),
            Self::Restore { broker } => class(6, broker),
            Self::Refresh { broker } => class(7, broker),
            Self::Elect { broker, partition, .. } => class(8 + partition, broker),
            Self::Deliver { broker, .. } => class(10, broker),
            Self::Connect { broker } => class(11, broker),
            Self::Resume { broker } => class(12, broker),
            Self::ExpireFormer { broker } => class(13, broker),
            // Classes 42 to 59: one for each controller, receiving broker and partition.
            Self::Send { broker, partition, to } => class(14 + broker * 2 + partition, to),
            _ => None,
        }
    }
}
