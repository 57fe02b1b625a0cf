//! External events in a world: faults, client operations and message faults.

use highwater_lab::network;
use serde::{Deserialize, Serialize};

use crate::named::named;

/// A fault or operation, and when it happens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScriptEntry {
    /// The virtual time, in microseconds.
    pub at_us: u64,
    /// The fault or operation.
    pub what: ScriptAction,
}

/// A fault or a client operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScriptAction {
    /// A fault.
    Fault(Fault),
    /// A client operation.
    Operation {
        /// The client.
        client: u32,
        /// The operation.
        wants: Operation,
    },
}

/// A fault and its duration. Nodes are identified by `node.id`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "snake_case", deny_unknown_fields)]
pub enum Fault {
    /// Drops messages from one set of nodes to another.
    Cut {
        /// The senders.
        from: Vec<i32>,
        /// The receivers.
        to: Vec<i32>,
        /// Whether the reverse direction is cut too.
        both_ways: bool,
        /// The duration, in microseconds.
        for_us: u64,
    },
    /// A node crashes and restarts later.
    Crash {
        /// The node.
        node: i32,
        /// What happens to its unflushed writes.
        tail: Tail,
        /// The downtime, in microseconds.
        down_us: u64,
    },
    /// A node is asked to shut down, and restarts later.
    ShutDown {
        /// The node.
        node: i32,
        /// The downtime after it stops, in microseconds. A node that has not stopped within this time is
        /// killed.
        down_us: u64,
    },
    /// A node pauses, as in a long garbage collection or a suspended virtual machine.
    Pause {
        /// The node.
        node: i32,
        /// The duration, in microseconds.
        for_us: u64,
    },
    /// A node's clock jumps ahead.
    Jump {
        /// The node.
        node: i32,
        /// The size of the jump, in microseconds.
        by_us: u64,
    },
    /// A node's disk fills up. The node must stop, and restarts with free space.
    DiskFull {
        /// The node.
        node: i32,
        /// The time from the disk filling up to the restart, in microseconds.
        for_us: u64,
    },
    /// A node's next flush fails. The node must stop, and restarts on the same disk.
    FlushFails {
        /// The node.
        node: i32,
        /// The time until it restarts, in microseconds.
        down_us: u64,
    },
    /// Reads from a node's disk fail.
    ReadFails {
        /// The node.
        node: i32,
        /// The time until it restarts, in microseconds.
        down_us: u64,
    },
    /// A node crashes and comes back with an empty disk, under a new directory id.
    Wipe {
        /// The node.
        node: i32,
        /// The downtime, in microseconds.
        down_us: u64,
    },
}

/// What happens to a crashed node's unflushed writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tail {
    /// Only the process died, so all writes survive.
    Kept,
    /// The machine died, so unflushed writes are lost or torn.
    Lost,
}

/// A client operation. Topics and partitions are identified by an index, modulo the number that exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "snake_case", deny_unknown_fields)]
pub enum Operation {
    /// Append a batch.
    Produce {
        /// The partition.
        partition: u32,
        /// 0, 1, or -1 for all.
        acks: i8,
        /// The number of records.
        records: u32,
    },
    /// Read one or more batches.
    Consume {
        /// The partition.
        partition: u32,
        /// Whether to read from the start instead of from the client's position.
        from_start: bool,
    },
    /// Create a topic.
    CreateTopic {
        /// The number of partitions.
        partitions: u32,
    },
    /// Delete a topic, unless it is the only one left.
    DeleteTopic {
        /// The topic.
        topic: u32,
    },
    /// Add a partition to a topic.
    GrowTopic {
        /// The topic.
        topic: u32,
    },
    /// Elect a partition's preferred replica, or any live replica.
    Elect {
        /// The partition.
        partition: u32,
        /// Whether any live replica may be elected.
        unclean: bool,
    },
    /// Change a topic's configuration.
    Configure {
        /// The topic.
        topic: u32,
        /// Its retention, in milliseconds.
        retention_ms: u64,
    },
}

/// A fault that affects one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MessageFault {
    /// The sender.
    pub from: i32,
    /// The receiver.
    pub to: i32,
    /// The message's index among all messages from this sender to this receiver, starting at 0.
    pub number: u64,
    /// What happens to the message.
    pub kind: MessageFaultKind,
}

/// The kinds of message fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "snake_case")]
pub enum MessageFaultKind {
    /// The message is lost silently.
    Lost,
    /// The message is lost and its connection breaks. The sender of the request is notified.
    Broken,
    /// The message arrives twice.
    Twice {
        /// The delay of the duplicate, in microseconds.
        later_us: u64,
    },
    /// The message is delayed, and others overtake it.
    Late {
        /// The delay, in microseconds.
        by_us: u64,
    },
}

impl Fault {
    /// The fault's kind, for coverage.
    pub(crate) fn kind(&self) -> FaultKind {
        match self {
            Fault::Cut { both_ways: true, .. } => FaultKind::Cut,
            Fault::Cut { both_ways: false, .. } => FaultKind::OneWayCut,
            Fault::Crash { tail: Tail::Kept, .. } => FaultKind::Crash,
            Fault::Crash { tail: Tail::Lost, .. } => FaultKind::PowerLoss,
            Fault::ShutDown { .. } => FaultKind::ShutDown,
            Fault::Pause { .. } => FaultKind::Pause,
            Fault::Jump { .. } => FaultKind::Jump,
            Fault::DiskFull { .. } => FaultKind::DiskFull,
            Fault::FlushFails { .. } => FaultKind::FlushFails,
            Fault::ReadFails { .. } => FaultKind::ReadFails,
            Fault::Wipe { .. } => FaultKind::Wipe,
        }
    }
}

named! {
    /// The kinds of fault, including message faults.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    #[repr(usize)]
    pub enum FaultKind {
        /// A symmetric cut.
        Cut = "cut",
        /// A one-way cut.
        OneWayCut = "one-way cut",
        /// A process crash.
        Crash = "crash",
        /// A machine crash, which loses unflushed writes.
        PowerLoss = "power loss",
        /// A clean shutdown.
        ShutDown = "shutdown",
        /// A pause.
        Pause = "pause",
        /// A clock jump.
        Jump = "clock jump",
        /// A full disk.
        DiskFull = "disk full",
        /// A failed flush.
        FlushFails = "failed flush",
        /// A failed read.
        ReadFails = "failed read",
        /// A lost disk.
        Wipe = "lost disk",
        /// A lost message.
        Lost = "lost message",
        /// A broken connection.
        Broken = "broken connection",
        /// A duplicated message.
        Twice = "doubled message",
        /// A delayed message.
        Late = "late message",
    }
}

impl MessageFaultKind {
    /// A fault of the lab's network, as a scenario stores it.
    pub(crate) fn of(fault: network::Fault) -> Self {
        match fault {
            network::Fault::Lost => Self::Lost,
            network::Fault::Broken => Self::Broken,
            network::Fault::Twice(later_us) => Self::Twice { later_us },
            network::Fault::Late(by_us) => Self::Late { by_us },
        }
    }

    /// The fault for the lab's network, and its kind for coverage.
    pub(crate) fn fault(self) -> (network::Fault, FaultKind) {
        match self {
            Self::Lost => (network::Fault::Lost, FaultKind::Lost),
            Self::Broken => (network::Fault::Broken, FaultKind::Broken),
            Self::Twice { later_us } => (network::Fault::Twice(later_us), FaultKind::Twice),
            Self::Late { by_us } => (network::Fault::Late(by_us), FaultKind::Late),
        }
    }
}
