//! Operation and error codes, with their names and numbers.

use core::fmt;

macro_rules! codes {
    ($(#[$meta:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $number:literal $word:literal,)* }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum $name { $($(#[$doc])* $variant = $number,)* }

        impl $name {
            /// All codes.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the code with this number.
            pub const fn from_number(number: i32) -> Option<Self> {
                match number {
                    $($number => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// Its number on the wire.
            pub const fn number(self) -> i32 {
                self as i32
            }

            /// Its name in ZooKeeper.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $word,)* }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

codes! {
    /// The operation of a request or a transaction (`ZooDefs.OpCode`).
    pub enum OpCode {
        /// Creates a node and returns its path.
        Create = 1 "create",
        /// Deletes a node without children.
        Delete = 2 "delete",
        /// Returns a node's stat, if it exists.
        Exists = 3 "exists",
        /// Returns a node's data and stat.
        GetData = 4 "getData",
        /// Replaces the data.
        SetData = 5 "setData",
        /// Returns the ACL.
        GetAcl = 6 "getACL",
        /// Replaces the ACL.
        SetAcl = 7 "setACL",
        /// Lists a node's children.
        GetChildren = 8 "getChildren",
        /// Responds once all earlier proposals are committed.
        Sync = 9 "sync",
        /// Keeps the session alive.
        Ping = 11 "ping",
        /// Lists a node's children and returns its stat.
        GetChildren2 = 12 "getChildren2",
        /// A condition in a multi.
        Check = 13 "check",
        /// Applies several writes atomically.
        Multi = 14 "multi",
        /// Like create, but also returns the stat.
        Create2 = 15 "create2",
        /// Changes the ensemble's members.
        Reconfig = 16 "reconfig",
        /// Checks whether a watch is set.
        CheckWatches = 17 "checkWatches",
        /// Removes watches.
        RemoveWatches = 18 "removeWatches",
        /// Creates a node that is deleted after its last child is.
        CreateContainer = 19 "createContainer",
        /// Leader-internal: deletes an empty container or an expired TTL node.
        DeleteContainer = 20 "deleteContainer",
        /// Creates a node with a time to live.
        CreateTtl = 21 "createTTL",
        /// Performs several reads atomically.
        MultiRead = 22 "multiRead",
        /// Authenticates the client.
        Auth = 100 "auth",
        /// Restores the watches of an earlier connection.
        SetWatches = 101 "setWatches",
        /// Exchanges SASL tokens.
        Sasl = 102 "sasl",
        /// Lists the session's ephemeral nodes.
        GetEphemerals = 103 "getEphemerals",
        /// Counts a node's descendants.
        GetAllChildrenNumber = 104 "getAllChildrenNumber",
        /// Restores the watches of an earlier connection, including persistent ones.
        SetWatches2 = 105 "setWatches2",
        /// Sets a persistent watch.
        AddWatch = 106 "addWatch",
        /// Returns the client's identities as the server sees them.
        WhoAmI = 107 "whoAmI",
        /// Opens a session.
        CreateSession = -10 "createSession",
        /// Ends a session.
        CloseSession = -11 "closeSession",
        /// A transaction that only reports an error.
        Error = -1 "error",
    }
}

codes! {
    /// Why a request failed (`KeeperException.Code`). 0 means success and is not an error code.
    pub enum ErrorCode {
        /// A server-side failure. Marks a range of codes.
        SystemError = -1 "SystemError",
        /// In a multi, this operation was skipped or rolled back because another failed.
        RuntimeInconsistency = -2 "RuntimeInconsistency",
        /// The data is inconsistent.
        DataInconsistency = -3 "DataInconsistency",
        /// The connection was lost. Client-side only.
        ConnectionLoss = -4 "ConnectionLoss",
        /// The request could not be parsed.
        MarshallingError = -5 "MarshallingError",
        /// The operation is not implemented.
        Unimplemented = -6 "Unimplemented",
        /// The operation timed out. Client-side only.
        OperationTimeout = -7 "OperationTimeout",
        /// The path, number or mode is invalid.
        BadArguments = -8 "BadArguments",
        /// No quorum of the new members is available.
        NewConfigNoQuorum = -13 "NewConfigNoQuorum",
        /// A reconfiguration is already in progress.
        ReconfigInProgress = -14 "ReconfigInProgress",
        /// The session is unknown. Server-side only.
        UnknownSession = -12 "UnknownSession",
        /// The request is at fault. Marks a range of codes.
        ApiError = -100 "APIError",
        /// No such node.
        NoNode = -101 "NoNode",
        /// The client is not authorized.
        NoAuth = -102 "NoAuth",
        /// The node's version does not match.
        BadVersion = -103 "BadVersion",
        /// Ephemeral nodes cannot have children.
        NoChildrenForEphemerals = -108 "NoChildrenForEphemerals",
        /// The node already exists.
        NodeExists = -110 "NodeExists",
        /// The node has children.
        NotEmpty = -111 "Directory not empty",
        /// The session has expired.
        SessionExpired = -112 "Session expired",
        /// The callback is invalid.
        InvalidCallback = -113 "Invalid callback",
        /// The ACL is invalid.
        InvalidAcl = -114 "InvalidACL",
        /// Authentication failed.
        AuthFailed = -115 "AuthFailed",
        /// The session has moved to another server.
        SessionMoved = -118 "Session moved",
        /// A write was sent to a read-only server.
        NotReadOnly = -119 "Not a read-only call",
        /// An ephemeral node requires a global session.
        EphemeralOnLocalSession = -120 "Ephemeral node on local session",
        /// No such watch.
        NoWatcher = -121 "No such watcher",
        /// The request timed out.
        RequestTimeout = -122 "Request timeout",
        /// Reconfiguration is disabled.
        ReconfigDisabled = -123 "Reconfig is disabled",
        /// The server requires SASL.
        SessionClosedRequireSaslAuth = -124 "Session closed because client failed to authenticate",
        /// The quota of nodes or bytes is exceeded.
        QuotaExceeded = -125 "Quota has exceeded",
        /// The server is overloaded.
        ThrottledOp = -127 "Op throttled due to high load",
    }
}

impl core::error::Error for ErrorCode {}
