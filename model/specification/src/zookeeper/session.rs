//! Sessions and ephemeral znodes.
//!
//! ZooKeeper ends a session when it no longer hears from the client, which finds out only when it next connects.
//! Both elections are about the time in between. Sessions have no ids here: a znode says which of its client's
//! sessions owns it, so any number of sessions gives finitely many states.

/// A client's connection and session.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Connection {
    /// The client can make requests.
    #[default]
    Connected,
    /// The connection is open, but the client takes no step and sends no heartbeat.
    Paused,
    /// The connection is lost, and the session is live.
    Disconnected,
    /// The session has ended. To the client this looks like `Disconnected`.
    Expired,
    /// The process is gone.
    Down,
}

impl Connection {
    /// Whether ZooKeeper can send it a watch event.
    pub fn is_open(self) -> bool {
        matches!(self, Self::Connected | Self::Paused)
    }

    /// Whether its current session is live.
    pub fn has_session(self) -> bool {
        matches!(self, Self::Connected | Self::Paused | Self::Disconnected)
    }

    /// Whether it can take steps that do not need ZooKeeper.
    pub fn is_running(self) -> bool {
        matches!(self, Self::Connected | Self::Disconnected | Self::Expired)
    }
}

/// A znode's `ephemeralOwner`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Session {
    /// This client's current session.
    Current(usize),
    /// The session of a process of this client that has crashed. It has not expired yet.
    Previous(usize),
    /// An expired session of this client. It owns a znode only if ZooKeeper is broken.
    Ended(usize),
}

impl Session {
    pub(super) fn client(self) -> usize {
        let (Self::Current(client) | Self::Previous(client) | Self::Ended(client)) = self;
        client
    }

    /// `connection` is its client's.
    pub(super) fn is_live(self, connection: Connection) -> bool {
        match self {
            Self::Current(_) => connection.has_session(),
            Self::Previous(_) => true,
            Self::Ended(_) => false,
        }
    }
}
