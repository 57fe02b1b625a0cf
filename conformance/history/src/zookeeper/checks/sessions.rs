//! The life of sessions.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::{Facts, with_context};
use crate::anomaly::{Checked, ensure};
use crate::operation::{NEVER, Time};
use crate::zookeeper::index::{Index, Session, Status, is_error};
use crate::zookeeper::paths::{PathId, split_number};
use crate::zookeeper::zxids::{epoch, lasting};
use crate::zookeeper::{Connect, Op};

/// A follower reports its sessions to the leader twice per tick. This much progress, or half a timeout, includes a report.
const REPORTED: Time = 1_500_000;

/// A silent session may outlive its timeout by this much progress, or by another timeout.
const LATE: Time = 5_000_000;

fn connects<'i>(index: &'i Index<'_>, lines: &'i [usize]) -> impl Iterator<Item = (usize, &'i Connect)> {
    lines.iter().filter_map(|at| match &index.lines[*at].op {
        Op::Connect(connect) if index.lines[*at].is_ok() => Some((*at, connect)),
        _ => None,
    })
}

/// The least and the greatest timeout that a session was granted.
fn timeouts(index: &Index<'_>, session: &Session) -> Option<(Time, Time)> {
    let all: Option<Vec<u32>> = connects(index, &session.lines).map(|(_, connect)| connect.timeout).collect();
    let all = all?.into_iter().map(|millis| Time::from(millis) * 1000);
    all.clone().min().zip(all.max())
}

pub(super) fn session_ids_are_unique(Facts { index, .. }: &Facts<'_>) -> Checked {
    for session in &index.sessions {
        let mut first = None;
        for (at, connect) in connects(index, &session.lines) {
            let id = session.id.unwrap_or_default();
            let other =
                first.replace(at).filter(|other| index.lines[*other].client != index.lines[at].client);
            ensure!(
                connect.resume.map_or(other.is_none(), |resume| resume == id),
                [other.filter(|_| connect.resume.is_none()), at],
                "that each session has an id of its own",
                "{} answered {} with the id {id:#x}, which is another session's",
                index.lines[at].place(),
                index.named(at)
            );
        }
    }
    Ok(())
}

pub(super) fn resuming_needs_the_password(Facts { index, .. }: &Facts<'_>) -> Checked {
    for (at, connect) in index.sessions.iter().flat_map(|session| connects(index, &session.lines)) {
        let (place, named) = (index.lines[at].place(), || index.named(at));
        ensure!(
            !connect.wrong_password,
            [at],
            "that resuming a session needs its password",
            "{place} accepted {}",
            named()
        );
    }
    Ok(())
}

pub(super) fn ended_sessions_do_nothing(Facts { index, tree, .. }: &Facts<'_>) -> Checked {
    for (session, ended) in index.sessions.iter().zip(&tree.ended) {
        let closed = session
            .lines
            .iter()
            .copied()
            .find(|at| matches!(index.lines[*at].op, Op::Close(_)) && index.lines[*at].is_ok());
        for &at in &session.lines {
            let (line, entry) = (&index.lines[at], &index.entries[at]);
            let has_effect = line.op.is_write() && (entry.is_answered() || entry.witness.is_some());
            let closed = closed.filter(|closed| has_effect && index.lines[*closed].ended() < line.start);
            ensure!(
                closed.is_none(),
                [closed, index.evidence(at)],
                "that a closed session can do nothing more",
                "{} carried out {} after the session was closed",
                line.place(),
                index.named(at)
            );
            let zxid = entry.transaction.or(entry.zxid.filter(|_| entry.is_answered()));
            let (Some(ended), Some(zxid)) = (ended, zxid) else { continue };
            // A server may answer a ping, or a second close, until it has closed the connection.
            ensure!(
                zxid < ended.zxid || matches!(line.op, Op::Close(_) | Op::Ping(_)),
                [ended.ephemeral.map(|(_, by)| by), ended.by, index.evidence(at)],
                "that a session does nothing after its end, and keeps its ephemeral znodes until then",
                "{} carried out {} at zxid {zxid:#x}, but {} by {:#x}",
                line.place(),
                index.named(at),
                match ended.ephemeral {
                    Some((path, _)) => format!("the session's ephemeral {} was gone", index.paths[path].name),
                    None => "the session was closed".to_owned(),
                },
                ended.zxid
            );
        }
    }
    Ok(())
}

/// The lines which show that a session has expired. The first says so.
fn expiry(Facts { index, zxids, tree, .. }: &Facts<'_>, session: usize) -> Option<Vec<usize>> {
    let is_refusal = |at: &&usize| {
        let line = &index.lines[**at];
        line.is_failed()
            && line.end.is_some()
            && line.error.as_ref().is_some_and(|it| is_error(it, "SessionExpired"))
    };
    let refusals = index.sessions[session].lines.iter().filter(is_refusal).filter_map(|&at| {
        let line = &index.lines[at];
        match &line.op {
            // A deposed leader refuses sessions that live on elsewhere.
            Op::Connect(connect) if !connect.wrong_password => {
                let (before, after) =
                    zxids.progress_by_node.get(&line.node?)?.around(line.start, line.ended())?;
                (epoch(before.zxid) == epoch(after.zxid)).then(|| vec![at, before.at, after.at])
            }
            op => (op.is_write() && index.entries[at].zxid.is_some()).then(|| vec![at]),
        }
    });
    let vanished = tree.ended[session].and_then(|ended| Some(vec![ended.by, ended.ephemeral?.1]));
    refusals.chain(vanished).min_by_key(|lines| index.ended(lines[0]))
}

pub(super) fn heard_sessions_do_not_expire(facts @ Facts { index, zxids, .. }: &Facts<'_>) -> Checked {
    for (number, session) in index.sessions.iter().enumerate() {
        let Some((expiry, (timeout, _))) = expiry(facts, number).zip(timeouts(index, session)) else {
            continue;
        };
        let expired = index.ended(expiry[0]);
        let is_close =
            |at: &usize| matches!(index.lines[*at].op, Op::Close(_)) && index.lines[*at].start <= expired;
        if session.lines.iter().any(is_close) {
            continue;
        }
        // The requests of each connection that were answered before the expiry showed.
        let mut connections = BTreeMap::<usize, Vec<usize>>::new();
        for &at in session.lines.iter().filter(|at| index.lines[**at].ended() < expired) {
            let (entry, is_request) = (&index.entries[at], index.lines[at].op.header().is_some());
            if let Some(connect) =
                entry.connect.filter(|_| is_request && entry.is_answered() && entry.xid.is_some())
            {
                connections.entry(connect).or_default().push(at);
            }
        }
        let is_recent = |at: usize| index.lines[at].start.saturating_add(timeout / 10 * 9) > expired;
        for (connect, requests) in connections {
            // The leader hears a connect itself. A later write shows that it was not deposed.
            let is_new = matches!(&index.lines[connect].op, Op::Connect(it) if it.resume.is_none());
            let write = requests.iter().copied().find(|at| is_new || index.lines[*at].op.is_write());
            let connected = write.filter(|_| is_recent(connect)).map(|write| (connect, write, &[][..]));
            // Other requests count once their server has been in touch with the leader for long enough.
            let reported = || {
                let (first, last) = (requests.iter().copied().find(|at| is_recent(*at))?, *requests.last()?);
                let progress = zxids.progress_by_node.get(&index.lines[connect].node?)?;
                let (from, until) = (index.lines[first].ended(), index.lines[last].start);
                let writes = lasting(progress.within(from, until), REPORTED.max(timeout / 2))?;
                (!zxids.has_rule(index.lines[first].start, until)).then_some((first, last, writes))
            };
            let Some((heard, confirmed, writes)) = connected.or_else(reported) else { continue };
            with_context(writes.iter().map(|write| write.at), || {
                ensure!(
                    false,
                    [heard, confirmed, expiry.clone()],
                    "that a session expires only after no server has heard from it for its timeout",
                    "the session of {} had expired {} ms after {} heard from it, although its timeout is {} ms",
                    index.lines[heard].client,
                    (expired - index.lines[heard].start) / 1000,
                    index.lines[heard].place(),
                    timeout / 1000
                );
                Ok(())
            })?;
        }
    }
    Ok(())
}

pub(super) fn silent_sessions_expire(Facts { index, zxids, .. }: &Facts<'_>) -> Checked {
    // Each session's timeout, and its `abandon` lines with the time at which the silence ended.
    let mut silences = FxHashMap::<i64, (Time, Vec<(usize, Time)>)>::default();
    for session in &index.sessions {
        let Some((id, (_, timeout))) = session.id.zip(timeouts(index, session)) else { continue };
        for (place, &at) in
            session.lines.iter().enumerate().filter(|it| matches!(index.lines[*it.1].op, Op::Abandon(_)))
        {
            let mut later = session.lines[place + 1..].iter().map(|at| &index.lines[*at]);
            let next = later.find(|line| !matches!(line.op, Op::Event(_)));
            silences
                .entry(id)
                .or_insert((timeout, Vec::new()))
                .1
                .push((at, next.map_or(NEVER, |it| it.start)));
        }
    }
    for part in index.parts.iter().filter(|part| part.status == Status::Done) {
        let (line, owner) =
            (&index.lines[part.at], part.call.stat.as_ref().and_then(|it| it.ephemeral_owner));
        let Some(((timeout, silences), zxid)) =
            owner.and_then(|it| silences.get(&it)).zip(index.entries[part.at].zxid)
        else {
            continue;
        };
        let begun = silences.partition_point(|(at, _)| index.lines[*at].start < line.start);
        let Some(&(abandon, _)) = silences[..begun].last().filter(|(_, until)| *until > line.ended()) else {
            continue;
        };
        // A new leader restarts the timeout, and the end of a fault may deliver an old request.
        let stable_since =
            index.last_fault(line.ended()).map(|(_, end)| end).max(zxids.first_seen(epoch(zxid)));
        let from = stable_since.unwrap_or(0).max(index.lines[abandon].start);
        let writes = lasting(zxids.progress.within(from, line.start), timeout + LATE.max(*timeout));
        let Some(writes @ [first, .., last]) = writes else { continue };
        let seen = zxids.seen_before(from + 1).map(|(_, at)| at);
        with_context(writes.iter().map(|write| write.at).chain(seen), || {
            ensure!(
                last.zxid > zxid || zxids.has_rule(from, line.start),
                [abandon, first.at, last.at, part.at],
                "that a session expires soon after its timeout, and its ephemeral znodes with it",
                "{} still had the ephemeral {} {} s after {} fell silent, although its timeout is {} ms and one leader kept committing",
                line.place(),
                part.call.path,
                (line.start - index.lines[abandon].start) / 1_000_000,
                index.lines[abandon].client,
                timeout / 1000
            );
            Ok(())
        })?;
    }
    Ok(())
}

pub(super) fn moved_sessions_cannot_write(Facts { index, .. }: &Facts<'_>) -> Checked {
    for session in &index.sessions {
        let mut writes: Vec<(i64, usize, usize)> = Vec::new();
        for &at in &session.lines {
            let entry = &index.entries[at];
            let both =
                entry.transaction.zip(entry.connect).filter(|_| entry.is_answered() && entry.xid.is_some());
            writes.extend(both.map(|(zxid, connect)| (zxid, at, connect)));
        }
        writes.sort_unstable();
        for (&(before, moved, newer), &(zxid, at, older)) in writes.iter().zip(writes.iter().skip(1)) {
            // A new leader accepts the session from whichever server asks first.
            let is_stale =
                index.lines[older].ended() < index.lines[newer].start && epoch(before) == epoch(zxid);
            ensure!(
                !is_stale || index.lines[at].start <= index.lines[moved].ended(),
                [older, newer, moved, at],
                "that a session writes only through the server that it last connected to",
                "{} carried out {} after the session had moved to {}",
                index.lines[at].place(),
                index.named(at),
                index.lines[newer].place()
            );
        }
    }
    Ok(())
}

/// In the recipe, a candidate leads once its ephemeral sequential znode is the lowest child, and guards its writes with a `check` of that
/// znode.
pub(super) fn election_has_one_leader(Facts { index, .. }: &Facts<'_>) -> Checked {
    let number = |path: PathId| split_number(&index.paths[path].name).map(|(_, number)| number);
    let (mut offers, mut is_deleted) = (FxHashMap::default(), vec![false; index.paths.all.len()]);
    for part in index.parts.iter().filter(|part| part.may_succeed()) {
        is_deleted[part.path] |=
            matches!(part.op, Op::Delete(_)) || part.call.container || part.call.ttl.is_some();
        if matches!(part.op, Op::Create(it) if it.ephemeral && it.sequential) && part.is_named {
            offers.insert(part.path, part.at);
        }
    }
    // For each parent: when a candidate saw that it leads, its number, that line, and its offer.
    let mut elected = FxHashMap::<PathId, Vec<(Time, i64, usize, usize)>>::default();
    for part in
        index.parts.iter().filter(|part| matches!(part.op, Op::GetChildren(_)) && !is_deleted[part.path])
    {
        let lowest = part.listed.iter().filter_map(|child| Some((number(*child)?, *child))).min();
        if let Some((number, &offer)) = lowest.and_then(|(number, child)| Some((number, offers.get(&child)?)))
            && index.entries[offer].session == index.entries[part.at].session
        {
            elected.entry(part.path).or_default().push((
                index.lines[part.at].ended(),
                number,
                part.at,
                offer,
            ));
        }
    }
    for elected in elected.values_mut() {
        elected.sort_unstable();
        elected.dedup_by(|later, earlier| later.1 <= earlier.1);
    }
    for part in
        index.parts.iter().filter(|part| matches!(part.op, Op::Check(_)) && part.status == Status::Done)
    {
        let elected = index.paths[part.path].parent.and_then(|parent| elected.get(&parent));
        let (Some(elected), Some(offer)) = (elected, offers.get(&part.path)) else { continue };
        let earlier = &elected[..elected.partition_point(|(time, ..)| *time < index.lines[part.at].start)];
        let Some(&(_, latest, listing, other)) = earlier.last() else { continue };
        ensure!(
            number(part.path) >= Some(latest),
            [*offer, other, listing, part.at],
            "that once a candidate leads, no write that an earlier leader guards succeeds",
            "{} still had the offer {} after {} had seen its own, number {latest}, as the lowest",
            index.lines[part.at].client,
            part.call.path,
            index.lines[listing].client
        );
    }
    Ok(())
}
