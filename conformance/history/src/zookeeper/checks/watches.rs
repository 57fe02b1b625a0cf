//! Watch events.

use rustc_hash::FxHashMap;

use super::Facts;
use crate::anomaly::{Checked, ensure};
use crate::operation::Time;
use crate::zookeeper::index::{Code, Part, Status};
use crate::zookeeper::paths::PathId;
use crate::zookeeper::watches::{Wrong, set_by};
use crate::zookeeper::{Op, WatchKind};

/// How long a client library may take to pass an event on.
const DISPATCH: Time = 5_000_000;

pub(super) fn no_event_is_missed(facts: &Facts<'_>) -> Checked {
    facts.watches.first(Wrong::Missed)
}

pub(super) fn each_event_has_a_watch_and_a_change(facts: &Facts<'_>) -> Checked {
    facts.watches.first(Wrong::Unexplained)
}

pub(super) fn restored_watches_catch_up(facts: &Facts<'_>) -> Checked {
    facts.watches.first(Wrong::Restored)
}

pub(super) fn watches_stay_until_removed(facts: &Facts<'_>) -> Checked {
    facts.watches.first(Wrong::Registered)
}

/// For clients that do not know the order of events and responses.
pub(super) fn watches_fire_at_most_once(Facts { index, .. }: &Facts<'_>) -> Checked {
    for client in &index.clients {
        // How many more events each path may have, and the last lines about it.
        let mut left = FxHashMap::<&str, (usize, [Option<usize>; 2])>::default();
        for &at in client {
            let line = &index.lines[at];
            match &line.op {
                Op::AddWatch(_) | Op::SetWatches(_) => break,
                Op::Event(event) if event.after.is_none() => {
                    let (count, last) = left.entry(&event.path).or_default();
                    ensure!(
                        *count > 0,
                        [last.to_vec(), at],
                        "that a watch which a read sets fires once, and that only watches cause events",
                        "{} got more events for {} than it set watches",
                        line.client,
                        event.path
                    );
                    (*count, last[1]) = (*count - 1, Some(at));
                }
                op => {
                    let Some(call) = op.call().filter(|call| call.watch) else { continue };
                    let (count, last) = left.entry(&call.path).or_default();
                    (*count, last[0]) = (*count + 1, Some(at));
                }
            }
        }
    }
    Ok(())
}

/// Whether two reads show different states of a znode.
fn differ(one: &Part<'_>, other: &Part<'_>) -> bool {
    let exists = |part: &Part<'_>| match part.status {
        Status::Done => Some(true),
        status => (status == Status::Rejected(Code::NoNode)).then_some(false),
    };
    let version = |part: &Part<'_>| part.call.stat.as_ref()?.version;
    fn unequal<T: PartialEq>(one: Option<T>, other: Option<T>) -> bool {
        one.zip(other).is_some_and(|(one, other)| one != other)
    }
    unequal(exists(one), exists(other))
        || unequal(one.data, other.data)
        || unequal(version(one), version(other))
}

/// For clients that do not know the order of events and responses.
pub(super) fn changes_that_are_read_were_reported(Facts { index, .. }: &Facts<'_>) -> Checked {
    for client in &index.clients {
        // The read that set each watch, and a later one that shows a change.
        let mut watches = FxHashMap::<(PathId, WatchKind), (&Part<'_>, Option<usize>)>::default();
        let mut changed: Vec<(PathId, WatchKind)> = Vec::new();
        for &at in client {
            let (line, entry) = (&index.lines[at], &index.entries[at]);
            let ends = match &line.op {
                Op::Event(event) => index.paths.find(&event.path),
                Op::RemoveWatches(call) => index.paths.find(&call.path),
                // Some libraries drop their watches with the connection.
                op if matches!(op, Op::Connect(_))
                    || entry.status == Status::Unknown
                    || entry.zxid.is_some() =>
                {
                    (watches, changed) = Default::default();
                    continue;
                }
                _ => None,
            };
            for watched in
                ends.iter().flat_map(|path| [(*path, WatchKind::Data), (*path, WatchKind::Children)])
            {
                watches.remove(&watched);
            }
            changed.retain(|watched| watches.get(watched).is_some_and(|(_, read)| read.is_some()));
            if let Some((set, Some(read))) = changed.first().and_then(|watched| watches.get(watched)) {
                ensure!(
                    !line.is_ok() || line.start <= index.lines[*read].ended().saturating_add(DISPATCH),
                    [set.at, *read, at],
                    "that a watch fires at the next change",
                    "{} watched {} and then read a change, but got no event",
                    line.client,
                    set.call.path
                );
            }
            let ([part], false) = (index.parts_of(at), line.op.is_write()) else { continue };
            for kind in [WatchKind::Data, WatchKind::Children] {
                let Some((set, read @ None)) = watches.get_mut(&(part.path, kind)) else { continue };
                let sorted =
                    |part: &Part<'_>| part.listed.iter().copied().collect::<std::collections::BTreeSet<_>>();
                let has_changed = match kind {
                    WatchKind::Data => matches!(part.op, Op::GetData(_) | Op::Exists(_)) && differ(set, part),
                    _ => matches!(part.op, Op::GetChildren(_)) && line.is_ok() && sorted(set) != sorted(part),
                };
                if has_changed && index.lines[set.at].ended() < line.start {
                    *read = Some(at);
                    changed.push((part.path, kind));
                }
            }
            for watched in set_by(index, at).into_iter().filter(|(path, _)| !index.paths[*path].is_guarded) {
                watches.entry(watched).or_insert((part, None));
            }
        }
    }
    Ok(())
}
