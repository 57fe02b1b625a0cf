//! What both ZooKeeper models share: a client's link to the service, and ephemeral nodes.
//!
//! A client's ephemeral nodes exist as long as its **session** does, which is as long as the service hears
//! from it. The *service* ends a session, and the client finds out only when it next reaches the service. In
//! between, the client's beliefs are stale. Both models are about that window, so a [`Link`] tracks the two
//! views separately:
//!
//! | link | connection | session at the service | what the client knows |
//! |---|---|---|---|
//! | [`Link::UP`] | open | live | live |
//! | [`Link::PAUSED`] | open, but no heartbeats | live | nothing: it takes no step |
//! | [`Link::LOST`] | none | live | that it has lost the connection |
//! | [`Link::EXPIRED`] | none | **over** | that it has lost the connection, no more |
//! | [`Link::DOWN`] | none | unattended, will expire | nothing: the process is gone |
//!
//! There are no session ids. All that matters is whether a session is alive and which nodes it owns. So a
//! node records whether its owner is its client's *current* session, or a former one that has not expired yet
//! ([`Ephemeral`]). This keeps the state space finite with any number of lost connections, pauses and
//! expiries.
//!
//! The service keeps watches per connection. They fire once, and their events arrive in connection order
//! (ZooKeeper Programmer's Guide, "Guarantees about watches"). So a client has at most one event per watch in
//! flight, which the models store in the watcher's state. It still behaves as a message: it is sent in one
//! step, delivered in another, and lost with the connection. A client that reconnects within its session
//! registers its watches again (`setWatches`) and receives the events that it missed.
//!
//! **Not modelled here**: several servers of the service that lag behind each other (`sync`), session moves,
//! access control, quotas, persistent nodes and watches.

use bytemuck::{Pod, Zeroable};

/// A client's link to the service, covering both sides' views.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Pod, Zeroable)]
#[repr(transparent)]
pub struct Link(u8);

impl Link {
    /// Connected, with a live session.
    pub const UP: Self = Self(0);
    /// Connected, but the client is stopped (a long pause): it neither acts nor sends heartbeats.
    pub const PAUSED: Self = Self(1);
    /// The connection is lost, but the session is still live.
    pub const LOST: Self = Self(2);
    /// The connection is lost and the service has expired the session. The client does not know that yet.
    pub const EXPIRED: Self = Self(3);
    /// The process is gone, along with all its state.
    pub const DOWN: Self = Self(4);

    /// The names, in value order.
    pub const NAMES: [&'static str; 5] = ["up", "paused", "lost", "expired", "down"];

    /// The display name.
    pub fn name(self) -> &'static str {
        Self::NAMES[usize::from(self.0)]
    }

    /// Looks up a link by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().position(|known| *known == name).map(|at| Self(at as u8))
    }

    /// Whether the client's current session is live at the service.
    pub fn live(self) -> bool {
        self <= Self::LOST
    }

    /// Whether the connection is open, so that watch events can be delivered.
    pub fn open(self) -> bool {
        self <= Self::PAUSED
    }

    /// Whether the client is running, even if it cannot reach the service.
    pub fn runs(self) -> bool {
        matches!(self, Self::UP | Self::LOST | Self::EXPIRED)
    }

    /// The service's response when a client with this link connects, for stories.
    #[inline]
    pub(crate) fn connect_response(self) -> &'static str {
        match self {
            Self::LOST => "session resumed",
            Self::EXPIRED => "session expired; new session",
            _ => "new session",
        }
    }

    /// The value as a number, for signatures.
    pub fn code(self) -> u8 {
        self.0
    }
}

/// An ephemeral node: its client, and which of the client's sessions owns it. Absent by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Pod, Zeroable)]
#[repr(transparent)]
pub struct Ephemeral(u8);

/// Which of its client's sessions owns an [`Ephemeral`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SessionOwner {
    /// The current session.
    Present,
    /// A session from before the client restarted, which the service has not expired yet.
    Former,
    /// No session. The service ended the session but kept the node, which only a broken service does.
    Orphan,
}

impl SessionOwner {
    /// The names, in variant order.
    pub const NAMES: [&'static str; 3] = ["present", "former", "orphan"];

    /// The display name.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// What a story adds to the name of a node's owner.
    #[inline]
    pub(crate) fn remark(self) -> &'static str {
        match self {
            Self::Present => "",
            Self::Former => " (former session)",
            Self::Orphan => " (no session)",
        }
    }

    /// Looks up a tie by name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Present, Self::Former, Self::Orphan].into_iter().find(|tie| tie.name() == name)
    }
}

impl Ephemeral {
    /// No node.
    pub const ABSENT: Self = Self(0);

    /// A node owned by the client with index `client`.
    pub fn of(client: u8, tie: SessionOwner) -> Self {
        Self((client + 1) | ((tie as u8) << 4))
    }

    /// Whether the node exists.
    pub fn exists(self) -> bool {
        self != Self::ABSENT
    }

    /// The index of the client that created the node, if it exists.
    pub fn client(self) -> Option<u8> {
        (self.0 & 0x0f).checked_sub(1)
    }

    /// Which session owns the node. Meaningless if the node is absent.
    pub fn tie(self) -> SessionOwner {
        match self.0 >> 4 {
            0 => SessionOwner::Present,
            1 => SessionOwner::Former,
            _ => SessionOwner::Orphan,
        }
    }

    /// Whether the client's current session owns the node.
    pub fn is_of(self, client: u8) -> bool {
        self == Self::of(client, SessionOwner::Present)
    }

    /// Whether the client created the node, in any session.
    pub fn made_by(self, client: u8) -> bool {
        self.client() == Some(client)
    }

    /// Whether the node is absent or its session is live, given each client's link.
    pub(crate) fn has_live_session(self, link_of: impl FnOnce(usize) -> Link) -> bool {
        match (self.client(), self.tie()) {
            (None, _) | (Some(_), SessionOwner::Former) => true,
            (Some(client), SessionOwner::Present) => link_of(client.into()).live(),
            (Some(_), SessionOwner::Orphan) => false,
        }
    }

    /// Returns the node as it is after `client`'s current session is replaced.
    #[must_use]
    pub fn aged(self, client: u8, tie: SessionOwner) -> Self {
        if self.is_of(client) { Self::of(client, tie) } else { self }
    }

    /// Returns the node with clients renamed by `place[old] = new`.
    #[must_use]
    pub fn renamed(self, place: &[u8]) -> Self {
        match self.client() {
            Some(client) => Self((place[usize::from(client)] + 1) | (self.0 & 0xf0)),
            None => self,
        }
    }
}

// The former name.
#[doc(hidden)]
pub use SessionOwner as Tie;
