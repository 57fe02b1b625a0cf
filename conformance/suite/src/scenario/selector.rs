//! Messages between nodes, identified by kind, sender and receiver.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Member, ScenarioKind};
use crate::wording::keywords;

/// Identifies a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct MessageSelector {
    /// Its kind.
    pub kind: Kind,
    /// The sender.
    pub from: Member,
    /// The receiver.
    pub to: Member,
}

keywords! {
    /// The kind of a message.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum Kind {
        /// A candidate requests a vote or a pre-vote.
        Vote = "vote",
        /// The response to a vote request.
        VoteAnswer = "vote-answer",
        /// A leader announces itself, and nothing else (BeginQuorumEpoch).
        Announcement = "announcement",
        /// The response to an announcement.
        AnnouncementAnswer = "announcement-answer",
        /// A leader announces that it has resigned.
        Resignation = "resignation",
        /// The response to a resignation.
        ResignationAnswer = "resignation-answer",
        /// From a leader: records, no records, or the point where the logs diverge. Where leaders push, this
        /// includes heartbeats.
        Records = "records",
        /// To a leader: the sender's log end, which acknowledges everything before it. Where followers pull, this
        /// is the fetch request.
        Position = "position",
        /// From a node to itself: its writes reach the disk. This is immediate unless held back.
        Flush = "flush",
        /// Anything else, namely snapshot chunks.
        Other = "other",
        /// A follower fetches partition records and reports its log ends. This and the following kinds are for
        /// clusters only.
        Fetch = "fetch",
        /// The response to a fetch.
        FetchAnswer = "fetch-answer",
        /// A leader asks the controller to change the ISR.
        AlterPartition = "alter-partition",
        /// The response to an ISR change.
        AlterPartitionAnswer = "alter-partition-answer",
        /// A broker's heartbeat to the controller.
        Heartbeat = "heartbeat",
        /// The response to a heartbeat.
        HeartbeatAnswer = "heartbeat-answer",
        /// A newly started broker registers with the controller.
        Registration = "registration",
        /// The response to a registration.
        RegistrationAnswer = "registration-answer",
        /// A node asks the controller for metadata.
        Metadata = "metadata",
        /// The response to a metadata request.
        MetadataAnswer = "metadata-answer",
        /// A server's vote, or the leader it has elected. This and the following kinds are for ensembles only,
        /// and use ZooKeeper's names.
        Notification = "notification",
        /// A learner identifies itself and reports its accepted epoch (FOLLOWERINFO, OBSERVERINFO).
        FollowerInfo = "follower-info",
        /// A leader proposes its epoch (LEADERINFO).
        LeaderInfo = "leader-info",
        /// A learner accepts the epoch (ACKEPOCH).
        AckEpoch = "ack-epoch",
        /// The learner's history is a prefix of the leader's, and the missing transactions follow (DIFF).
        Diff = "diff",
        /// The learner must truncate its log (TRUNC).
        Trunc = "trunc",
        /// A snapshot of the whole tree (SNAP).
        Snap = "snap",
        /// A transaction is proposed (PROPOSAL; to observers INFORM).
        Proposal = "proposal",
        /// A transaction is committed (COMMIT).
        Commit = "commit",
        /// The leader has sent everything the learner was missing (NEWLEADER).
        NewLeader = "new-leader",
        /// The learner has that history on disk (the ACK of NEWLEADER and of UPTODATE).
        AckNewLeader = "ack-new-leader",
        /// The learner may serve clients (UPTODATE).
        UpToDate = "up-to-date",
        /// A transaction is on the learner's disk (ACK).
        Ack = "ack",
        /// A ping in either direction (PING).
        Ping = "ping",
        /// Client requests that a learner forwards to the leader, and their responses (REQUEST, REVALIDATE,
        /// SYNC).
        Request = "request",
    }
}

impl Kind {
    /// Whether brokers exchange this kind, as opposed to the voters of a standalone quorum.
    pub fn is_of_clusters(self) -> bool {
        (Self::Fetch..Self::Notification).contains(&self)
    }

    /// Whether this kind occurs in the given kind of system.
    pub fn is_of(self, about: ScenarioKind) -> bool {
        match about {
            ScenarioKind::Quorum => self < Self::Fetch,
            ScenarioKind::Cluster => self.is_of_clusters(),
            ScenarioKind::Ensemble => self >= Self::Notification || self == Self::Flush,
        }
    }

    /// Whether this kind is part of an election.
    pub fn is_of_election(self) -> bool {
        matches!(self, Self::Vote | Self::VoteAnswer | Self::Announcement | Self::AnnouncementAnswer)
    }
}
