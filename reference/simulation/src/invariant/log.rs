//! The invariants of a replicated log. Some apply only to the quorum's.

use highwater_core::{Epoch, Offset};
use highwater_lab::invariant::rival_leader;

use crate::ledger::{Held, Ledger, LogIndex, METADATA, Replica, members};
use crate::violation::Check;
use crate::{Invariant, Violation};

/// ES: there is never more than one leader per epoch. Called when a node starts to lead an epoch.
pub(crate) fn elected(ledger: &mut Ledger, node: usize, log: LogIndex, epoch: Epoch) -> Check {
    let Some(rival) = rival_leader(&mut ledger.logs[log].leaders, epoch, node) else { return Ok(()) };
    let (rival, node, name) = (ledger.ids[rival], ledger.ids[node], ledger.name(log));
    let found = format!("{rival} and {node} both lead epoch {epoch} of {name}");
    Invariant::ElectionSafety.fails(found, "at most one leader per epoch")
}

/// LC: the quorum leader holds everything that was committed in earlier epochs. Called once the ledger has the log that a node leads with.
pub(crate) fn leads(ledger: &Ledger, node: usize, log: LogIndex) -> Check {
    let Some(Replica { shadow, epoch, .. }) = ledger.replica(node, log).filter(|_| log == METADATA) else {
        return Ok(());
    };
    let book = &ledger.logs[log];
    // A leader whose votes came late may lack what was committed in later epochs, and will never commit anything.
    let end = book.commits.iter().filter(|(_, of)| of <= epoch).map(|(end, _)| *end).max().unwrap_or(0);
    if shadow.agrees(&book.committed, end) {
        return Ok(());
    }
    let (node, log_end, difference) =
        (ledger.ids[node], shadow.end(), shadow.difference(&book.committed, end));
    Invariant::LeaderCompleteness.fails(
        format!(
            "{node} leads epoch {epoch} of the metadata log with a log that ends at {log_end}: {difference}"
        ),
        format!("every record committed up to its epoch, up to offset {end}"),
    )
}

/// LM and UNIQ: an offset and epoch always identify the same batch, preceded by the same batches. Called when a node has appended a batch.
pub(crate) fn appended(ledger: &mut Ledger, node: usize, log: LogIndex, held: Held) -> Check {
    let batch = held.batch;
    let known = *ledger.logs[log].seen.entry((batch.base, batch.epoch)).or_insert(held);
    if known == held || ledger.logs[log].trimmed && known.batch == batch {
        return Ok(());
    }
    let (node, name) = (ledger.ids[node], ledger.name(log));
    if known.batch != batch {
        let expected = format!("the record that was there before: {}", known.batch);
        return Invariant::Uniqueness.fails(format!("{node} appends {batch} to {name}"), expected);
    }
    let found = format!("{node} holds {batch} of {name} after different records than another node did");
    Invariant::LogMatching.fails(found, "the same records before a record of the same offset and epoch")
}

/// LAO and SMS: a leader never truncates its own log, and no node truncates below its high watermark. Called before a node truncates to `end`.
pub(crate) fn truncating(
    ledger: &Ledger,
    node: usize,
    log: LogIndex,
    end: Offset,
    still_leads: bool,
) -> Check {
    let Some(replica) = ledger.replica(node, log) else { return Ok(()) };
    let (node, book) = (ledger.ids[node], &ledger.logs[log]);
    if still_leads && replica.leads {
        let (epoch, name, from) = (replica.epoch, ledger.name(log), replica.shadow.end());
        let found =
            format!("{node} leads epoch {epoch} of {name} and truncates its log from {from} to {end}");
        return Invariant::AppendOnly.fails(found, "a leader that only appends");
    }
    if end >= replica.high_watermark || book.tainted.is_some() || log != METADATA && book.state.is_none() {
        return Ok(());
    }
    let expected = format!("no truncation below its own high watermark, {}", replica.high_watermark);
    Invariant::StateMachineSafety.fails(format!("{node} truncates {} to {end}", ledger.name(log)), expected)
}

/// Called when a node's high watermark has moved from `before`. Returns whether anything new was committed.
pub(crate) fn high_watermark_moved(
    ledger: &mut Ledger,
    node: usize,
    log: LogIndex,
    before: Offset,
) -> Result<bool, Violation> {
    if let (METADATA, Some(replica)) = (log, ledger.replica(node, log)) {
        monotonic(ledger, node, before, replica.high_watermark)?;
        if replica.leads {
            commit_certificate(ledger, node, replica)?;
        }
    }
    state_machine_safety(ledger, node, log)
}

/// HWM: the quorum's high watermark never decreases on a node while it is up.
fn monotonic(ledger: &Ledger, node: usize, before: Offset, after: Offset) -> Check {
    if after >= before {
        return Ok(());
    }
    let found = format!("the high watermark of the metadata log on {} falls to {after}", ledger.ids[node]);
    Invariant::HighWatermark.fails(found, format!("at least {before}"))
}

/// QC: whatever a quorum leader considers committed is on the disks of a majority of the voters.
fn commit_certificate(ledger: &Ledger, node: usize, leader: &Replica) -> Check {
    let (end, epoch) = (leader.high_watermark, leader.epoch);
    let has_it = |replica: &Replica| replica.flushed >= end && replica.shadow.agrees(&leader.shadow, end);
    // A voter that lost its disk may have been counted earlier. It no longer votes, so every majority
    // includes the other holders.
    let holders = members(ledger.voters)
        .filter(|&voter| ledger.replica(voter, METADATA).is_some_and(has_it))
        .fold(ledger.wiped & ledger.voters, |set, voter| set | 1 << voter);
    let majority = ledger.voters.count_ones() / 2 + 1;
    if holders.count_ones() >= majority {
        return Ok(());
    }
    let (node, holders, voters) = (ledger.ids[node], ledger.names(holders), ledger.names(ledger.voters));
    let found = format!(
        "{node} leads epoch {epoch} and treats everything below {end} as committed, but only {holders} of the voters {voters} have it on disk"
    );
    Invariant::CommitCertificate.fails(found, format!("{majority} of them"))
}

/// SMS: all replicas agree below their high watermarks. Extends the committed log with the node's new records, and returns whether it had any.
fn state_machine_safety(ledger: &mut Ledger, node: usize, log: LogIndex) -> Result<bool, Violation> {
    let book = &mut ledger.logs[log];
    if book.tainted.is_some() {
        return Ok(false);
    }
    let Some(Some(replica)) = ledger.nodes[node].replicas.get(log) else { return Ok(false) };
    let (high_watermark, known) = (replica.high_watermark, book.committed.end());
    let common = high_watermark.min(known);
    if !replica.shadow.agrees(&book.committed, common) {
        let difference = replica.shadow.difference(&book.committed, common);
        let (node, name) = (ledger.ids[node], ledger.name(log));
        let found = format!("{node} has, in {name} below its high watermark {high_watermark}, {difference}");
        return Invariant::StateMachineSafety
            .fails(found, "the records that were below other high watermarks");
    }
    let first = replica.shadow.held().partition_point(|held| held.batch.base < known);
    for held in replica.shadow.held()[first..].iter().take_while(|held| held.batch.end <= high_watermark) {
        book.committed.push(held.batch);
    }
    let end = book.committed.end();
    if end > known {
        book.commits.push((end, replica.epoch));
    }
    Ok(end > known)
}
