//! Formats roles, messages and effects for transcripts.

use std::fmt;

use highwater_core::zab::{Effect, Notification, Packet, RoleName, Run, Zab};
use highwater_lab::transcript;

use crate::zab::world::{Body, Txn};

/// `following s3, epoch 2`
pub(crate) fn state(zab: &Zab) -> String {
    let name = format!("{:?}", zab.role()).to_lowercase();
    match (zab.role(), zab.leader(), zab.established()) {
        (RoleName::Looking, _, _) => format!("{name} in round {}", zab.round()),
        (RoleName::Joining, Some(leader), _) => format!("{name} {leader}"),
        (RoleName::Leading, _, Some(epoch)) => format!("{name} epoch {epoch}"),
        (_, Some(leader), Some(epoch)) => format!("{name} {leader}, epoch {epoch}"),
        _ => name,
    }
}

/// `Looking round=1 s1@0.0/0`
impl fmt::Display for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Body::Notice(notification) => notice(notification),
            Body::Packet { packet: Packet::Proposals(_), txns: arrived, .. } => {
                format!("Proposals {}", txns(arrived))
            }
            Body::Packet { packet: Packet::Informs(_), txns: arrived, .. } => {
                format!("Informs {}", txns(arrived))
            }
            Body::Packet { packet: Packet::Snapshot { through }, txns: arrived, .. } => {
                format!("Snapshot through {through} {}", txns(arrived))
            }
            Body::Packet { packet, .. } => describe(packet),
            Body::Call | Body::End { .. } => transcript::Body::kind(self).to_owned(),
        })
    }
}

impl transcript::Body for Body {
    fn kind(&self) -> &'static str {
        match self {
            Body::Notice(_) => "Notice",
            Body::Call => "Call",
            Body::End { .. } => "End",
            Body::Packet { packet, .. } => match packet {
                Packet::LearnerInfo { .. } => "LearnerInfo",
                Packet::LeaderInfo { .. } => "LeaderInfo",
                Packet::AckEpoch { .. } => "AckEpoch",
                Packet::Diff { .. } => "Diff",
                Packet::Truncate { .. } => "Truncate",
                Packet::Snapshot { .. } => "Snapshot",
                Packet::Proposals(_) => "Proposals",
                Packet::Commits(_) => "Commits",
                Packet::Informs(_) => "Informs",
                Packet::NewLeader { .. } => "NewLeader",
                Packet::AckNewLeader { .. } => "AckNewLeader",
                Packet::Acks(_) => "Acks",
                Packet::UpToDate => "UpToDate",
                Packet::Ping { .. } => "Ping",
            },
        }
    }
}

/// A vote is `leader@zxid/epoch`.
fn notice(notification: &Notification) -> String {
    let Notification { state, vote, round } = notification;
    let vote = vote
        .map_or_else(|| "nobody".to_owned(), |vote| format!("{}@{}/{}", vote.leader, vote.zxid, vote.epoch));
    format!("{state:?} round={round} {vote}")
}

fn describe(packet: &Packet) -> String {
    match packet {
        Packet::LearnerInfo { observer, accepted, .. } => {
            format!("LearnerInfo accepted={accepted}{}", if *observer { " observer" } else { "" })
        }
        Packet::LeaderInfo { epoch } => format!("LeaderInfo epoch={epoch}"),
        Packet::AckEpoch { current, last } => match current {
            Some(current) => format!("AckEpoch current={current} last={last}"),
            None => format!("AckEpoch last={last}, not counted"),
        },
        Packet::Diff { through } => format!("Diff through {through}"),
        Packet::Truncate { through } => format!("Truncate after {through}"),
        Packet::Snapshot { through } => format!("Snapshot through {through}"),
        Packet::Proposals(run) => format!("Proposals {}", range(*run)),
        Packet::Commits(run) => format!("Commits {}", range(*run)),
        Packet::Informs(run) => format!("Informs {}", range(*run)),
        Packet::NewLeader { epoch } => format!("NewLeader epoch={epoch}"),
        Packet::AckNewLeader { epoch } => format!("AckNewLeader epoch={epoch}"),
        Packet::Acks(run) => format!("Acks {}", range(*run)),
        Packet::UpToDate => "UpToDate".to_owned(),
        Packet::Ping { last } => format!("Ping last={last}"),
    }
}

/// Formats an effect, unless the transcript shows it in another way.
pub(crate) fn effect(effect: &Effect) -> Option<String> {
    match effect {
        Effect::SaveAccepted { epoch } => Some(format!("saves accepted epoch {epoch}")),
        Effect::SaveCurrent { epoch } => Some(format!("saves current epoch {epoch}")),
        Effect::Append(run) => Some(format!("logs {}", range(*run))),
        Effect::Truncate { through } => Some(format!("cuts its log after {through}")),
        Effect::Restore { through } => Some(format!("takes the snapshot through {through}")),
        Effect::Flush { through, .. } => Some(format!("flushes to {through}")),
        Effect::Committed { through } => Some(format!("delivers to {through}")),
        Effect::Close { reason, .. } => Some(format!("closes: {reason}")),
        Effect::Lead { .. } => Some("serves as leader".to_owned()),
        Effect::Unlead { .. } | Effect::Unfollow { .. } => Some("serves no more".to_owned()),
        Effect::Follow { leader, .. } => Some(format!("serves with {leader}")),
        Effect::Synced { token } => Some(format!("answers sync {token}")),
        Effect::Notify { .. } | Effect::Connect { .. } | Effect::Send { .. } => None,
    }
}

/// `1.2-1.5`
fn range(run: Run) -> String {
    if run.first == run.last { run.begin().to_string() } else { format!("{}-{}", run.begin(), run.end()) }
}

/// `[1.1:x 1.2:y]`
pub(crate) fn txns(txns: &[Txn]) -> String {
    let texts: Vec<String> = txns.iter().map(|txn| format!("{}:{}", txn.zxid, txn.value)).collect();
    format!("[{}]", texts.join(" "))
}
