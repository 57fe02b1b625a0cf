//! What znodes hold.

use super::Facts;
use crate::anomaly::{Checked, ensure};
use crate::zookeeper::index::is_error;
use crate::zookeeper::tree::Mismatch;
use crate::zookeeper::{Op, words};

pub(super) fn acknowledged_writes_are_kept(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Lost)
}

pub(super) fn replicas_agree(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Replicas)
}

pub(super) fn multi_is_atomic(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Atomicity)
}

pub(super) fn writes_are_validated(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Validation)
}

pub(super) fn ephemerals_end_with_their_session(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Ephemeral)
}

pub(super) fn sequence_numbers_count_creations(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Sequence)
}

pub(super) fn children_are_counted(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Children)
}

pub(super) fn stats_follow_the_writes(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Stat)
}

pub(super) fn acls_are_enforced(facts: &Facts<'_>) -> Checked {
    facts.tree.first(Mismatch::Permission)
}

pub(super) fn znodes_are_linearizable(facts: &Facts<'_>) -> Checked {
    facts.registers.checked()
}

pub(super) fn only_committed_data_is_read(Facts { index, .. }: &Facts<'_>) -> Checked {
    for read in &index.parts {
        let Some((writers, since)) = index.writers_of(read) else { continue };
        let line = &index.lines[read.at];
        let returned = || {
            let data = words::data(read.call.data.as_deref().unwrap_or_default());
            format!("{} returned {data} for {}", line.place(), read.call.path)
        };
        let mut possible =
            writers.iter().filter(|it| it.may_succeed() && index.lines[it.at].start <= line.ended());
        let (first, is_unique) = (possible.next(), possible.next().is_none());
        ensure!(
            first.is_some(),
            [since, writers.iter().map(|writer| writer.at).collect::<Vec<_>>(), read.at],
            "that a read returns only data that was committed",
            "{}, which {}",
            returned(),
            match writers.first() {
                Some(writer) if writer.may_succeed() => "was written only later",
                Some(_) => "only a write that failed had",
                None => "no client wrote there",
            }
        );
        let Some(writer) = first.filter(|_| is_unique) else { continue };
        let Some((written, seen)) = index.entries[writer.at].transaction.zip(read.mzxid()) else { continue };
        ensure!(
            written == seen,
            [since, index.evidence(writer.at), read.at],
            "that a write is committed once, with one zxid",
            "{} with mzxid {seen:#x}, but {} has zxid {written:#x}",
            returned(),
            index.named(writer.at)
        );
    }
    Ok(())
}

pub(super) fn failed_multi_names_its_cause(Facts { index, .. }: &Facts<'_>) -> Checked {
    for (at, line) in index.lines.iter().enumerate() {
        let Op::Multi(multi) = &line.op else { continue };
        let results: Vec<&str> = multi.ops.iter().filter_map(|op| op.call()?.result.as_deref()).collect();
        let mut rest = results.iter().skip_while(|it| is_error(it, "Ok") || is_error(it, "RolledBack"));
        let is_skipped = |result: &&str| is_error(result, "RuntimeInconsistency");
        let has_cause = rest.next().is_some_and(|cause| !is_skipped(cause)) && rest.all(is_skipped);
        ensure!(
            results.is_empty() || has_cause && results.len() == multi.ops.len() && !line.is_ok(),
            [at],
            "that a failed multi has Ok before the operation that failed, and RuntimeInconsistency after it",
            "{} answered a multi of {} operations with the errors {}",
            line.place(),
            multi.ops.len(),
            results.join(", ")
        );
    }
    Ok(())
}
