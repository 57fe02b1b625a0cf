//! The order of writes, and of each session's requests.

use rustc_hash::FxHashMap;

use super::{Facts, with_context};
use crate::anomaly::{Checked, ensure};
use crate::operation::Time;
use crate::zookeeper::index::{Status, Turn};
use crate::zookeeper::paths::{PathId, split_number};
use crate::zookeeper::zxids::{epoch, lasting, shown};
use crate::zookeeper::{Connect, EventType, Leader, NO_RESPONSE, Op};

/// A server that answers later writes for this long has dropped an earlier request.
const OVERTAKEN: Time = 2_000_000;

pub(super) fn epoch_has_one_leader(Facts { index, zxids, .. }: &Facts<'_>) -> Checked {
    for &at in &index.leaders {
        let Op::Leader(Leader { leader: Some(node), epoch: Some(epoch) }) = index.lines[at].op else {
            continue;
        };
        let (first, by) = zxids.leaders[&epoch.into()];
        ensure!(
            first == node,
            [by, at],
            "that an epoch has one leader",
            "n{first} and n{node} led epoch {epoch}"
        );
    }
    Ok(())
}

pub(super) fn zxid_has_one_write(Facts { index, .. }: &Facts<'_>) -> Checked {
    let mut writes: Vec<(i64, usize)> =
        index.entries.iter().zip(0..).filter_map(|(entry, at)| Some((entry.transaction?, at))).collect();
    writes.sort_unstable();
    for (&(zxid, one), &(next, other)) in writes.iter().zip(writes.iter().skip(1)) {
        ensure!(
            zxid != next,
            [index.evidence(one), index.evidence(other)],
            "that all servers commit the same transaction at each zxid",
            "{} and {} both have zxid {zxid:#x}",
            index.named(one),
            index.named(other)
        );
    }
    Ok(())
}

pub(super) fn writes_follow_real_time(Facts { index, zxids, .. }: &Facts<'_>) -> Checked {
    for (at, entry) in index.entries.iter().enumerate() {
        let Some((zxid, (seen, by))) = entry.transaction.zip(zxids.seen_before(index.lines[at].start)) else {
            continue;
        };
        ensure!(
            zxid > seen,
            [by, index.evidence(at)],
            "that a write is ordered after everything that was committed before it was sent",
            "{} has zxid {zxid:#x}, but was sent after {} had shown zxid {seen:#x}",
            index.named(at),
            index.lines[by].place()
        );
    }
    Ok(())
}

pub(super) fn sessions_never_go_back(Facts { index, .. }: &Facts<'_>) -> Checked {
    for client in &index.clients {
        // A write without a response is ordered only on its own connection, since it may be delayed.
        let (mut seen, mut sent) = (None::<(i64, usize)>, None::<(i64, usize)>);
        for turn in index.turns(client) {
            let (Turn::Begin(at) | Turn::End(at)) = turn;
            let entry = &index.entries[at];
            if turn == Turn::End(at) {
                seen = seen.max(shown(index, at).map(|zxid| (zxid, at)));
                sent = entry
                    .transaction
                    .filter(|_| entry.xid.and(entry.connect).is_some())
                    .map(|it| (it, at))
                    .or(sent);
                continue;
            }
            let before = seen.max(sent.filter(|(_, by)| index.entries[*by].connect == entry.connect));
            let own = entry.transaction.or(entry.zxid.filter(|_| entry.is_answered()));
            let Some((zxid, (earlier, by))) = own.zip(before) else { continue };
            ensure!(
                zxid > earlier || zxid == earlier && entry.transaction.is_none(),
                [index.evidence(by), index.evidence(at)],
                "that a session's requests take effect in order, also when it changes servers",
                "{} answered {} at zxid {zxid:#x}, but the session had reached {earlier:#x} on {}",
                index.lines[at].place(),
                index.named(at),
                index.lines[by].place()
            );
        }
    }
    Ok(())
}

/// For clients that do not know the zxids of responses, but have those in each `stat`.
pub(super) fn reads_show_what_the_session_has_seen(Facts { index, tree, .. }: &Facts<'_>) -> Checked {
    let mut changes = FxHashMap::<PathId, Vec<(i64, usize)>>::default();
    for change in tree.changes.iter().filter(|it| it.is_write && it.event != EventType::ChildrenChanged) {
        changes.entry(change.path).or_default().push((change.zxid, change.by));
    }
    for part in index.parts.iter().filter(|part| index.entries[part.at].zxid.is_none() && !part.op.is_write())
    {
        part.mzxid().iter().for_each(|zxid| changes.entry(part.path).or_default().push((*zxid, part.at)));
    }
    changes.values_mut().for_each(|changes| changes.sort_unstable());
    for client in &index.clients {
        let mut seen = None;
        for turn in index.turns(client) {
            let (at, (reached, by)) = match (turn, seen) {
                (Turn::End(at), _) => {
                    seen = seen.max(shown(index, at).map(|zxid| (zxid, at)));
                    continue;
                }
                (Turn::Begin(at), Some(seen)) if index.entries[at].zxid.is_none() => (at, seen),
                _ => continue,
            };
            for (part, mzxid) in index.parts_of(at).iter().filter_map(|part| Some((part, part.mzxid()?))) {
                let changes = changes.get(&part.path).map_or(&[][..], Vec::as_slice);
                let next = changes.get(changes.partition_point(|(zxid, _)| *zxid <= mzxid));
                let Some(&(changed, write)) = next.filter(|_| !part.op.is_write()) else { continue };
                ensure!(
                    changed > reached,
                    [index.evidence(write), by, at],
                    "that a session never reads an older tree than it has seen",
                    "{} returned mzxid {mzxid:#x}, but the znode changed at {changed:#x} and the session had seen {reached:#x}",
                    index.named(at)
                );
            }
        }
    }
    Ok(())
}

pub(super) fn servers_refuse_clients_that_are_ahead(Facts { index, .. }: &Facts<'_>) -> Checked {
    for (at, entry) in index.entries.iter().enumerate().filter(|(_, entry)| entry.is_answered()) {
        let Some((connect, zxid)) = entry.connect.zip(entry.zxid) else { continue };
        let Op::Connect(Connect { last_zxid: Some(seen), .. }) = index.lines[connect].op else { continue };
        // The zxid that begins an epoch is no transaction.
        ensure!(
            zxid >= seen || seen as u32 == 0,
            [connect, at],
            "that a server refuses a client that has seen more than it has",
            "{} accepted a client that had seen zxid {seen:#x}, and answered it at {zxid:#x}",
            index.lines[at].place()
        );
    }
    Ok(())
}

pub(super) fn sync_catches_up(Facts { index, zxids, .. }: &Facts<'_>) -> Checked {
    for (at, line) in index.lines.iter().enumerate() {
        let is_checked = matches!(line.op, Op::Sync(_)) && line.is_ok() && !zxids.may_be_at_leader(index, at);
        let Some(zxid) = index.entries[at].zxid.filter(|_| is_checked) else { continue };
        // Its leader may have been deposed, but knows all commits of its own epoch.
        let Some((seen, by)) = zxids.seen_in_epoch_before(epoch(zxid), line.start) else { continue };
        ensure!(
            zxid >= seen,
            [by, at],
            "that a follower answers sync only after it has applied all that its leader had committed",
            "{} answered sync at zxid {zxid:#x}, but {} had shown {seen:#x} before the sync was sent",
            line.place(),
            index.lines[by].place()
        );
    }
    Ok(())
}

/// For clients that do not know the zxids of responses.
pub(super) fn sequence_numbers_increase(Facts { index, .. }: &Facts<'_>) -> Checked {
    let (mut creates, mut is_deleted) = (Vec::new(), vec![false; index.paths.all.len()]);
    for part in index.parts.iter().filter(|part| part.may_succeed()) {
        let path = &index.paths[part.path];
        is_deleted[part.path] |=
            matches!(part.op, Op::Delete(_)) || part.expiry(0) != crate::operation::NEVER;
        if let (Some(parent), Some((_, number))) = (path.parent, split_number(&path.name))
            && matches!(part.op, Op::Create(call) if call.sequential)
            && part.status == Status::Done
        {
            creates.push((parent, number, part.at));
        }
    }
    creates.retain(|(parent, ..)| !is_deleted[*parent]);
    creates.sort_unstable();
    for creates in creates.chunk_by(|one, other| one.0 == other.0) {
        // Of the creates with lower numbers, the one that began last.
        let mut latest = creates[0].2;
        for (&(_, lower, before), &(parent, number, at)) in creates.iter().zip(&creates[1..]) {
            let other = if lower == number { before } else { latest };
            ensure!(
                lower < number && index.lines[latest].start <= index.lines[at].ended(),
                [at, other],
                "that sequence numbers are unique, and increase",
                "{} got the number {number} under {}, and {} got none that is higher",
                index.named(at),
                index.paths[parent].name,
                index.named(other)
            );
            latest = if index.lines[at].start > index.lines[latest].start { at } else { latest };
        }
    }
    Ok(())
}

pub(super) fn responses_are_valid(Facts { index, .. }: &Facts<'_>) -> Checked {
    for (at, line) in index.lines.iter().enumerate() {
        let Op::Invalid(invalid) = &line.op else { continue };
        let (place, client) = (line.place(), &line.client);
        ensure!(
            false,
            [at],
            "a valid response to each request, in order",
            "{place} sent {client} {}",
            invalid.found
        );
    }
    Ok(())
}

pub(super) fn requests_are_answered(Facts { index, zxids, .. }: &Facts<'_>) -> Checked {
    for (at, line) in index.lines.iter().enumerate().filter(|(_, line)| line.has_error(NO_RESPONSE)) {
        let Some((progress, end)) =
            line.node.and_then(|node| zxids.progress_by_node.get(&node)).zip(line.end)
        else {
            continue;
        };
        let Some(later) = lasting(progress.within(line.start, end), OVERTAKEN) else { continue };
        with_context(later.iter().map(|write| write.at), || {
            ensure!(
                line.op.header().is_none() || zxids.has_rule(line.start, end),
                [at, later[0].at, later[later.len() - 1].at],
                "that a server answers each request, or closes the connection",
                "{} left {} unanswered for {} s, while it answered {} later writes",
                line.place(),
                index.named(at),
                (end - line.start) / 1_000_000,
                later.len()
            );
            Ok(())
        })?;
    }
    Ok(())
}
