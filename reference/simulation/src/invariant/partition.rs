//! The invariants of a partition's replicas, and of the responses to its clients.

use highwater_core::Offset;

use crate::Invariant;
use crate::ledger::{Batch, Ledger, LogIndex, Replica, members};
use crate::violation::Check;

/// Called when anything about a partition has changed: a log, a high watermark, a role, the ISR, a
/// registration.
pub(crate) fn partition_changed(ledger: &Ledger, log: LogIndex) -> Check {
    if !ledger.logs[log].is_intact_partition() {
        return Ok(());
    }
    strong_isr(ledger, log)?;
    quorum_superset(ledger, log)?;
    durability(ledger, log)?;
    read_stability(ledger, log)
}

/// SISR: every running member of the controller's ISR holds all records below any presumed leader's high watermark, a zombie's
/// included (StrongIsr of hachikuji/kafka-specification).
fn strong_isr(ledger: &Ledger, log: LogIndex) -> Check {
    let (isr, empty) = (ledger.logs[log].isr, Replica::default());
    for (leader, leading) in ledger.presumed_leaders(log) {
        let (end, epoch) = (leading.high_watermark, leading.epoch);
        for member in members(isr).filter(|&member| member != leader && ledger.is_registered(member)) {
            let shadow = &ledger.replica(member, log).unwrap_or(&empty).shadow;
            if !shadow.agrees(&leading.shadow, end) {
                let (member, leader, isr) = (ledger.ids[member], ledger.ids[leader], ledger.names(isr));
                let (name, difference) = (ledger.name(log), shadow.difference(&leading.shadow, end));
                return Invariant::StrongIsr.fails(
                    format!("{member} is in the ISR {isr} of {name} and has {difference}"),
                    format!(
                        "every record below {end}, the high watermark of {leader}, which leads epoch {epoch}"
                    ),
                );
            }
        }
    }
    Ok(())
}

/// RQS: the set of replicas that the newest epoch's leader uses to advance its high watermark contains the
/// controller's ISR.
fn quorum_superset(ledger: &Ledger, log: LogIndex) -> Check {
    let isr = ledger.logs[log].isr;
    let Some((leader, &Replica { epoch, maximal_isr, .. })) = ledger.newest_leader(log) else {
        return Ok(());
    };
    if isr & !maximal_isr == 0 {
        return Ok(());
    }
    let (leader, name, awaited) = (ledger.ids[leader], ledger.name(log), ledger.names(maximal_isr));
    Invariant::QuorumSuperset.fails(
        format!("{leader} leads the newest epoch {epoch} of {name} and waits only for {awaited}"),
        format!("that set to include the controller's ISR {}", ledger.names(isr)),
    )
}

/// DUR: a batch that a leader acknowledges to a producer with `acks=all` is committed.
pub(crate) fn acknowledged(ledger: &mut Ledger, node: usize, log: LogIndex, base: Offset) -> Check {
    let (true, Some(replica)) = (ledger.logs[log].is_intact_partition(), ledger.replica(node, log)) else {
        return Ok(());
    };
    let (node, high_watermark) = (ledger.ids[node], replica.high_watermark);
    let Some(batch) = replica.shadow.batch_at(base).map(|held| held.batch) else {
        let found = format!("{node} acknowledges offset {base} of {}", ledger.name(log));
        return Invariant::Durability.fails(found, "a batch of its log that begins there");
    };
    if batch.end > high_watermark {
        let found = format!("{node} acknowledges {batch} of {}", ledger.name(log));
        return Invariant::Durability
            .fails(found, format!("nothing above its high watermark, {high_watermark}"));
    }
    let book = &mut ledger.logs[log];
    book.acknowledged = book.acknowledged.max(batch.end);
    Ok(())
}

/// DUR: acknowledged records are held by the newest epoch's leader and by every electable replica.
fn durability(ledger: &Ledger, log: LogIndex) -> Check {
    let book = &ledger.logs[log];
    let (end, candidates) = (book.acknowledged, book.isr | book.elr);
    if end == 0 {
        return Ok(());
    }
    let shadow = |node: usize| ledger.replica(node, log).map(|replica| &replica.shadow);
    let holds = |node: usize| shadow(node).is_some_and(|shadow| shadow.agrees(&book.committed, end));
    let missing = |node: usize, what: &str| {
        let difference = shadow(node).map_or_else(String::new, |it| it.difference(&book.committed, end));
        let found = format!("{} {what} of {} and has {difference}", ledger.ids[node], ledger.name(log));
        Invariant::Durability.fails(found, format!("every acknowledged record, up to {end}"))
    };
    if let Some((leader, leading)) = ledger.newest_leader(log).filter(|(leader, _)| !holds(*leader)) {
        return missing(leader, &format!("leads the newest epoch {}", leading.epoch));
    }
    if let Some(candidate) = members(candidates).find(|&node| ledger.is_registered(node) && !holds(node)) {
        return missing(candidate, "may be elected leader");
    }
    if members(candidates).any(holds) || ledger.elr && book.is_beyond(ledger.min_isr(log)) {
        return Ok(());
    }
    Invariant::Durability.fails(
        format!("no member of the ISR or ELR, {}, of {} has it", ledger.names(candidates), ledger.name(log)),
        format!("some member to have every acknowledged record, up to {end}"),
    )
}

/// READ: a batch that a node has served to a consumer is committed.
pub(crate) fn read(ledger: &mut Ledger, node: usize, log: LogIndex, batch: Batch) -> Check {
    let book = &mut ledger.logs[log];
    if !book.is_intact_partition() {
        return Ok(());
    }
    let expected = match book.committed.batch_at(batch.base) {
        Some(held) if held.batch == batch => {
            book.read = book.read.max(batch.end);
            return Ok(());
        }
        Some(held) => held.batch.to_string(),
        None => format!("nothing above the highest high watermark, {}", book.committed.end()),
    };
    let found = format!("a consumer reads {batch} of {} from {}", ledger.name(log), ledger.ids[node]);
    Invariant::ReadStability.fails(found, expected)
}

/// READ: the newest epoch's leader holds whatever a consumer has read.
fn read_stability(ledger: &Ledger, log: LogIndex) -> Check {
    let book = &ledger.logs[log];
    let Some((leader, Replica { shadow, epoch, .. })) = ledger.newest_leader(log) else { return Ok(()) };
    if shadow.agrees(&book.committed, book.read) {
        return Ok(());
    }
    let (leader, difference) = (ledger.ids[leader], shadow.difference(&book.committed, book.read));
    Invariant::ReadStability.fails(
        format!("{leader} leads the newest epoch {epoch} of {} and has {difference}", ledger.name(log)),
        format!("every record that consumers have read, up to {}", book.read),
    )
}
