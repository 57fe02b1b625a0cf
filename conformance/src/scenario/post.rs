//! Messages between nodes, identified by kind, sender and receiver.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{About, Member};

/// Identifies a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Post {
    /// Its kind.
    pub kind: Kind,
    /// The sender.
    pub from: Member,
    /// The receiver.
    pub to: Member,
}

/// The kind of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A candidate requests a vote or a pre-vote.
    Vote,
    /// The response to a vote request.
    VoteAnswer,
    /// A leader announces itself, and nothing else (BeginQuorumEpoch).
    Announcement,
    /// The response to an announcement.
    AnnouncementAnswer,
    /// A leader announces that it has resigned.
    Resignation,
    /// The response to a resignation.
    ResignationAnswer,
    /// From a leader: records, no records, or the point where the logs diverge. Where leaders push, this
    /// includes heartbeats.
    Records,
    /// To a leader: the sender's log end, which acknowledges everything before it. Where followers pull, this
    /// is the fetch request.
    Position,
    /// From a node to itself: its writes reach the disk. This is immediate unless held back.
    Flush,
    /// Anything else, namely snapshot chunks.
    Other,
    /// A follower fetches partition records and reports its log ends. This and the following kinds are for
    /// clusters only.
    Fetch,
    /// The response to a fetch.
    FetchAnswer,
    /// A leader asks the controller to change the ISR.
    AlterPartition,
    /// The response to an ISR change.
    AlterPartitionAnswer,
    /// A broker's heartbeat to the controller.
    Heartbeat,
    /// The response to a heartbeat.
    HeartbeatAnswer,
    /// A newly started broker registers with the controller.
    Registration,
    /// The response to a registration.
    RegistrationAnswer,
    /// A node asks the controller for metadata.
    Metadata,
    /// The response to a metadata request.
    MetadataAnswer,
    /// A server's vote, or the leader it has elected. This and the following kinds are for ensembles only,
    /// and use ZooKeeper's names.
    Notification,
    /// A learner identifies itself and reports its accepted epoch (FOLLOWERINFO, OBSERVERINFO).
    FollowerInfo,
    /// A leader proposes its epoch (LEADERINFO).
    LeaderInfo,
    /// A learner accepts the epoch (ACKEPOCH).
    AckEpoch,
    /// The learner's history is a prefix of the leader's, and the missing transactions follow (DIFF).
    Diff,
    /// The learner must truncate its log (TRUNC).
    Trunc,
    /// A snapshot of the whole tree (SNAP).
    Snap,
    /// A transaction is proposed (PROPOSAL; to observers INFORM).
    Proposal,
    /// A transaction is committed (COMMIT).
    Commit,
    /// The leader has sent everything the learner was missing (NEWLEADER).
    NewLeader,
    /// The learner has that history on disk (the ACK of NEWLEADER and of UPTODATE).
    AckNewLeader,
    /// The learner may serve clients (UPTODATE).
    UpToDate,
    /// A transaction is on the learner's disk (ACK).
    Ack,
    /// A ping in either direction (PING).
    Ping,
    /// Client requests that a learner forwards to the leader, and their responses (REQUEST, REVALIDATE,
    /// SYNC).
    Request,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 35] = [
        Self::Vote,
        Self::VoteAnswer,
        Self::Announcement,
        Self::AnnouncementAnswer,
        Self::Resignation,
        Self::ResignationAnswer,
        Self::Records,
        Self::Position,
        Self::Flush,
        Self::Other,
        Self::Fetch,
        Self::FetchAnswer,
        Self::AlterPartition,
        Self::AlterPartitionAnswer,
        Self::Heartbeat,
        Self::HeartbeatAnswer,
        Self::Registration,
        Self::RegistrationAnswer,
        Self::Metadata,
        Self::MetadataAnswer,
        Self::Notification,
        Self::FollowerInfo,
        Self::LeaderInfo,
        Self::AckEpoch,
        Self::Diff,
        Self::Trunc,
        Self::Snap,
        Self::Proposal,
        Self::Commit,
        Self::NewLeader,
        Self::AckNewLeader,
        Self::UpToDate,
        Self::Ack,
        Self::Ping,
        Self::Request,
    ];

    /// The kind's keyword.
    pub fn word(self) -> &'static str {
        match self {
            Self::Vote => "vote",
            Self::VoteAnswer => "vote-answer",
            Self::Announcement => "announcement",
            Self::AnnouncementAnswer => "announcement-answer",
            Self::Resignation => "resignation",
            Self::ResignationAnswer => "resignation-answer",
            Self::Records => "records",
            Self::Position => "position",
            Self::Flush => "flush",
            Self::Other => "other",
            Self::Fetch => "fetch",
            Self::FetchAnswer => "fetch-answer",
            Self::AlterPartition => "alter-partition",
            Self::AlterPartitionAnswer => "alter-partition-answer",
            Self::Heartbeat => "heartbeat",
            Self::HeartbeatAnswer => "heartbeat-answer",
            Self::Registration => "registration",
            Self::RegistrationAnswer => "registration-answer",
            Self::Metadata => "metadata",
            Self::MetadataAnswer => "metadata-answer",
            Self::Notification => "notification",
            Self::FollowerInfo => "follower-info",
            Self::LeaderInfo => "leader-info",
            Self::AckEpoch => "ack-epoch",
            Self::Diff => "diff",
            Self::Trunc => "trunc",
            Self::Snap => "snap",
            Self::Proposal => "proposal",
            Self::Commit => "commit",
            Self::NewLeader => "new-leader",
            Self::AckNewLeader => "ack-new-leader",
            Self::UpToDate => "up-to-date",
            Self::Ack => "ack",
            Self::Ping => "ping",
            Self::Request => "request",
        }
    }

    /// Whether brokers exchange this kind, as opposed to the voters of a standalone quorum.
    pub fn is_of_clusters(self) -> bool {
        (Self::Fetch..Self::Notification).contains(&self)
    }

    /// Whether this kind occurs in the given kind of system.
    pub fn is_of(self, about: About) -> bool {
        match about {
            About::Quorum => self < Self::Fetch,
            About::Cluster => self.is_of_clusters(),
            About::Ensemble => self >= Self::Notification || self == Self::Flush,
        }
    }

    /// Whether this kind is part of an election.
    pub fn is_of_election(self) -> bool {
        matches!(self, Self::Vote | Self::VoteAnswer | Self::Announcement | Self::AnnouncementAnswer)
    }
}
