//! The safety properties.

use std::collections::{BTreeMap, BTreeSet};

use super::is_quorum;
use crate::checks::{Mismatch, Outcome};
use crate::scenario::{Member, Value};
use crate::targets::ensemble::Znode;
use crate::targets::ensemble::tree::Entry;
use crate::{checks, ensure};

/// Describes a znode.
pub(crate) fn znode_text(znode: Option<&Znode>) -> String {
    match znode {
        None => "missing".to_owned(),
        Some(Znode { value, created, modified, .. }) => {
            let value = if value.is_empty() { "without data" } else { value };
            format!("{value} (created by {created:#x}, changed by {modified:#x})")
        }
    }
}

/// A server was asked for its tree, after all faults were healed.
pub(crate) struct TreeRead<'a> {
    /// Why there was no response.
    pub(crate) error: Option<&'a str>,
}

fn tree_can_be_read(&TreeRead { error }: &TreeRead<'_>) -> Outcome {
    ensure!(error.is_none(), "its response", "{}", error.unwrap_or_default());
    Ok(())
}

/// The trees of two servers, with no write in progress.
pub(crate) struct Trees<'a>(pub(crate) [(Member, &'a BTreeMap<String, Znode>); 2]);

fn trees_are_equal(&Trees([(first, one), (second, other)]): &Trees<'_>) -> Outcome {
    for path in one.keys().chain(other.keys()) {
        ensure!(
            one.get(path) == other.get(path),
            "the same at all servers",
            "{path} {} at {first}, and {} at {second}",
            znode_text(one.get(path)),
            znode_text(other.get(path))
        );
    }
    Ok(())
}

/// The last transaction that a running server has delivered, earlier and now.
pub struct Delivery {
    pub node: Member,
    pub before: u64,
    pub zxid: u64,
}

fn delivery_is_never_taken_back(&Delivery { node, before, zxid }: &Delivery) -> Outcome {
    ensure!(zxid >= before, "its zxid never to go back", "{node} at {zxid:#x}, which was at {before:#x}");
    Ok(())
}

/// A server leads an epoch.
pub struct Leadership {
    pub node: Member,
    pub epoch: u64,
    /// The first server that was seen leading the epoch before now.
    pub earlier: Option<Member>,
    /// Whether the server is known to have begun leading just now.
    pub has_just_begun: bool,
}

fn one_leader_per_epoch(&Leadership { node, epoch, earlier, has_just_begun }: &Leadership) -> Outcome {
    let Some(first) = earlier else { return Ok(()) };
    ensure!(first == node && !has_just_begun, "one", "{first} and {node}, both leaders in epoch {epoch}");
    Ok(())
}

/// A client's write was acknowledged.
pub(crate) struct AcknowledgedWrite {
    pub(crate) zxid: u64,
    /// The highest zxid that was acknowledged before the write was sent.
    pub(crate) last: u64,
}

fn zxids_grow(&AcknowledgedWrite { zxid, last }: &AcknowledgedWrite) -> Outcome {
    ensure!(
        zxid > last,
        "one beyond {last:#x}, which was acknowledged before",
        "a change acknowledged as {zxid:#x}"
    );
    Ok(())
}

/// A znode of the final tree.
pub(crate) struct FoundZnode<'a> {
    pub(crate) path: &'a str,
    /// What the acknowledged writes leave at the path.
    pub(crate) written: Option<&'a Entry>,
}

fn znode_was_written(&FoundZnode { path, written }: &FoundZnode<'_>) -> Outcome {
    ensure!(written.is_some(), "no such node: it was deleted, or never created", "{path}");
    Ok(())
}

/// Some server has delivered a transaction.
pub struct Copies {
    pub zxid: u64,
    pub voters: usize,
    /// How many voters have it in their logs, or may have.
    pub copies: usize,
}

fn quorum_has_logged(&Copies { zxid, voters, copies }: &Copies) -> Outcome {
    ensure!(is_quorum(copies, voters), "it in the logs of a quorum", "{zxid:#x} delivered");
    Ok(())
}

/// A znode that the acknowledged writes leave, and what the final tree has at its path.
pub(crate) struct WrittenZnode<'a> {
    pub(crate) written: &'a Entry,
    pub(crate) found: Option<&'a Znode>,
    /// Whether it is ephemeral and its session may have ended.
    pub(crate) may_have_expired: bool,
}

fn znode_is_as_written(&WrittenZnode { written, found, may_have_expired }: &WrittenZnode<'_>) -> Outcome {
    let Entry { path, value, owner, .. } = written;
    ensure!(
        found.map_or(may_have_expired, |znode| znode.value == *value && znode.ephemeral == owner.is_some()),
        "{value:?}, as was acknowledged",
        "{path} {}",
        znode_text(found)
    );
    Ok(())
}

/// What one server has at a path in the end.
pub(crate) struct FinalValue<'a> {
    pub(crate) node: Member,
    pub(crate) path: &'a str,
    pub(crate) found: Option<&'a Znode>,
    /// The last acknowledged value, and those in doubt since. `None` stands for a missing znode.
    pub(crate) possible: &'a BTreeSet<Option<Value>>,
}

fn value_is_kept(&FinalValue { node, path, found, possible }: &FinalValue<'_>) -> Outcome {
    if possible.contains(&found.map(|znode| znode.value.clone())) {
        return Ok(());
    }
    let values =
        Vec::from_iter(possible.iter().map(|value| value.as_deref().unwrap_or("that it is missing")));
    Err(Mismatch::new(format!("{path} {} at {node}", znode_text(found)), values.join(", or ")))
}

checks! {
    TreeRead<'_>: ["zab/safety/1" => tree_can_be_read];
    Trees<'_>: ["zab/safety/1" => trees_are_equal];
    Delivery: ["zab/safety/3" => delivery_is_never_taken_back];
    Leadership: ["zab/safety/4" => one_leader_per_epoch];
    AcknowledgedWrite: ["zab/safety/6" => zxids_grow];
    FoundZnode<'_>: ["zab/safety/7" => znode_was_written];
    Copies: ["zab/safety/8" => quorum_has_logged];
    WrittenZnode<'_>: ["zab/safety/8" => znode_is_as_written];
    FinalValue<'_>: ["zab/safety/8" => value_is_kept];
}
