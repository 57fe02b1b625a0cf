//! Replays the responses and events of each connection against the changes of the tree.
//!
//! A response says which zxid its server had reached. So the events between two responses must be those of the changes between their
//! zxids. In a gap, a change that no client saw may explain an event too.

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BinaryHeap};

use rustc_hash::{FxHashMap, FxHashSet};

use super::EventType::{ChildrenChanged, Created, DataChanged, Deleted};
use super::WatchKind::{Any, Children, Data, Persistent, Recursive};
use super::index::{Code, Index, Status};
use super::paths::PathId;
use super::tree::{Change, Tree};
use super::zxids::Zxids;
use super::{Event, EventType, Op, SetWatches, WatchKind};
use crate::Anomaly;
use crate::anomaly::{Checked, ensure};
use crate::operation::NEVER;

/// The kinds of anomaly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wrong {
    Missed,
    Unexplained,
    Restored,
    Registered,
}

type Watched = (PathId, WatchKind);

#[derive(Debug, Default)]
pub(super) struct Watches(BTreeMap<Wrong, Anomaly>);

impl Watches {
    pub(super) fn of(index: &Index<'_>, zxids: &Zxids, tree: &Tree) -> Self {
        let (mut watches, mut connections) = (Self::default(), BTreeMap::<usize, Vec<usize>>::new());
        for at in index.clients.iter().flatten() {
            index.entries[*at]
                .connect
                .iter()
                .for_each(|connect| connections.entry(*connect).or_default().push(*at));
        }
        let changes = Changes::of(index, tree);
        for stream in connections.values().filter_map(|lines| stream(index, lines)) {
            let mut connection = Connection::new(index, zxids, &changes);
            if let Err((wrong, mut anomaly)) = connection.replay(&stream) {
                let last = anomaly.operations.iter().filter_map(|at| stream.iter().position(|one| one == at));
                let (first, last) = (last.clone().min().unwrap_or(0), last.max().unwrap_or(0));
                // The response before the first line, and the one after the last, bound the zxids.
                let is_response = |at: &&usize| index.entries[**at].zxid.is_some();
                anomaly.context.extend(stream[..first].iter().rev().find(is_response));
                anomaly.operations.extend(stream[last..].iter().find(is_response));
                watches.0.entry(wrong).or_insert(*anomaly);
            }
        }
        watches
    }

    pub(super) fn first(&self, wrong: Wrong) -> Checked {
        self.0.get(&wrong).map_or(Ok(()), |anomaly| Err(Box::new(anomaly.clone())))
    }
}

/// The responses and events of a connection in the order of their arrival, if the history has that order and their zxids.
fn stream(index: &Index<'_>, lines: &[usize]) -> Option<Vec<usize>> {
    let (mut stream, mut is_restoring) = (Vec::new(), false);
    for &at in lines {
        let entry = &index.entries[at];
        match &index.lines[at].op {
            Op::Event(event) => stream.push((event.after?, true, at)),
            // Some servers give these no zxid, and they set no watch.
            Op::Ping(_) if entry.zxid.is_none() => {}
            op if op.is_write() && entry.status != Status::Done && entry.zxid.is_none() => {}
            op if op.header().is_some() && entry.is_answered() => {
                stream.push((entry.zxid.and(entry.xid)?, false, at))
            }
            Op::SetWatches(_) => is_restoring = true,
            _ => {}
        }
    }
    stream.sort_by_key(|&(xid, is_event, _)| (xid, is_event));
    // The events of restored watches come before the response, which never came.
    if is_restoring {
        stream.truncate(stream.iter().rposition(|(_, is_event, _)| !is_event).map_or(0, |last| last + 1));
    }
    Some(stream.into_iter().map(|(.., at)| at).collect())
}

fn fires(kind: WatchKind, event: EventType) -> bool {
    match kind {
        Data | Recursive => event != ChildrenChanged,
        Children => matches!(event, ChildrenChanged | Deleted),
        Persistent | Any => true,
    }
}

/// The changes that fire each watch that anyone sets, in order.
struct Changes<'t> {
    all: &'t [Change],
    by_watch: FxHashMap<Watched, Vec<usize>>,
}

impl<'t> Changes<'t> {
    fn of(index: &Index<'_>, tree: &'t Tree) -> Self {
        let mut by_watch = FxHashMap::<Watched, Vec<usize>>::default();
        for at in 0..index.lines.len() {
            by_watch.extend(set_by(index, at).into_iter().map(|watched| (watched, Vec::new())));
        }
        // Since 3.9.2 a client gets no events for a znode that it may not read.
        for (number, change) in
            tree.changes.iter().enumerate().filter(|it| !index.paths[it.1.path].is_guarded)
        {
            for watched in matching(index, change.path, change.event) {
                by_watch.entry(watched).and_modify(|changes| changes.push(number));
            }
        }
        Self { all: &tree.changes, by_watch }
    }

    /// The changes that surely fire a watch after this zxid.
    fn after(&self, watched: Watched, zxid: i64) -> impl Iterator<Item = usize> {
        let numbers = self.by_watch.get(&watched).map_or(&[][..], Vec::as_slice);
        let later = &numbers[numbers.partition_point(|number| self.all[*number].zxid <= zxid)..];
        later.iter().copied().filter(move |number| self.all[*number].after >= zxid)
    }

    /// The next change after this one that fires a watch.
    fn next(&self, watched: Watched, number: usize) -> Option<usize> {
        let numbers = self.by_watch.get(&watched)?;
        numbers.get(numbers.partition_point(|other| *other <= number)).copied()
    }
}

/// The watches that an event would fire.
fn matching(index: &Index<'_>, path: PathId, event: EventType) -> impl Iterator<Item = Watched> {
    let above = index.paths.upwards(path).map(|path| (path, Recursive));
    let here = [Data, Children, Persistent].map(|kind| (path, kind));
    here.into_iter().chain(above).filter(move |(_, kind)| fires(*kind, event))
}

/// The watches that a response confirms.
pub(super) fn set_by(index: &Index<'_>, at: usize) -> Vec<Watched> {
    let kind = match (&index.lines[at].op, index.entries[at].status) {
        (Op::SetWatches(it), Status::Done) => {
            let paths = it.lists().flat_map(|(kind, paths)| paths.iter().map(move |path| (path, kind)));
            return paths.filter_map(|(path, kind)| Some((index.paths.find(path)?, kind))).collect();
        }
        (Op::AddWatch(it), Status::Done) => it.kind,
        (Op::GetChildren(it), Status::Done) => it.watch.then_some(Children),
        (Op::GetData(it) | Op::Exists(it), Status::Done)
        | (Op::Exists(it), Status::Rejected(Code::NoNode)) => it.watch.then_some(Data),
        _ => None,
    };
    kind.iter().flat_map(|kind| index.parts_of(at).iter().map(|part| (part.path, *kind))).collect()
}

#[derive(Debug, Clone, Copy)]
struct Watch {
    /// The response that set it, and its zxid.
    by: usize,
    zxid: i64,
}

struct Connection<'c> {
    index: &'c Index<'c>,
    zxids: &'c Zxids,
    changes: &'c Changes<'c>,
    watches: FxHashMap<Watched, Watch>,
    /// The next change for each watch, and the response that set the watch.
    due: BinaryHeap<Reverse<(usize, Watched, usize)>>,
    /// The last event of each type for each path, and the zxid of the response after it.
    received: FxHashMap<(PathId, EventType), (i64, usize)>,
    /// The last event that ended each watch.
    fired: FxHashMap<Watched, (Watch, usize)>,
    /// The zxid of the last response.
    zxid: Option<i64>,
}

type Replayed = Result<(), (Wrong, Box<Anomaly>)>;

impl<'c> Connection<'c> {
    fn new(index: &'c Index<'c>, zxids: &'c Zxids, changes: &'c Changes<'c>) -> Self {
        let (watches, received, fired) = (FxHashMap::default(), FxHashMap::default(), FxHashMap::default());
        Self { index, zxids, changes, watches, due: BinaryHeap::new(), received, fired, zxid: None }
    }

    fn replay(&mut self, stream: &[usize]) -> Replayed {
        let index = self.index;
        for lines in stream.split_inclusive(|at| index.entries[*at].zxid.is_some()) {
            let response = lines.last().and_then(|at| Some((*at, index.entries[*at].zxid?)));
            let mut events: Vec<(usize, PathId, &Event)> = Vec::new();
            for &at in lines {
                let Op::Event(event) = &index.lines[at].op else { continue };
                events.extend(index.paths.find(&event.path).map(|path| (at, path, event)));
            }
            let Some((at, zxid)) = response else { return self.receive(&events, None) };
            // Another check reports a response that goes back in time.
            if self.zxid > Some(zxid) {
                break;
            }
            let mut set = set_by(index, at);
            if let Op::SetWatches(request) = &index.lines[at].op {
                self.restore(request, (at, zxid), &mut events, &mut set)
                    .map_err(|it| (Wrong::Restored, it))?;
            }
            self.receive(&events, response)?;
            self.zxid = Some(zxid);
            for watched in set {
                if let Entry::Vacant(entry) = self.watches.entry(watched) {
                    entry.insert(Watch { by: at, zxid });
                    let first = self.changes.after(watched, zxid).next();
                    self.due.extend(first.map(|number| Reverse((number, watched, at))));
                }
            }
            self.remove(at).map_err(|anomaly| (Wrong::Registered, anomaly))?;
        }
        Ok(())
    }

    /// Whether a transaction that no client saw may have caused this event between these zxids.
    fn may_be_unseen(&self, path: PathId, event: EventType, after: i64, through: i64) -> bool {
        let (info, unplaced) = (&self.index.paths[path], self.index.paths[path].unplaced);
        let first = match event {
            Created => unplaced.create,
            Deleted => unplaced.delete.min(unplaced.expiry),
            DataChanged => unplaced.set_data,
            ChildrenChanged => unplaced.child_create.min(unplaced.child_delete),
        };
        info.is_guarded || first != NEVER && self.zxids.has_gap(after, through)
    }

    /// The changes up to this zxid that must have fired a watch, in order.
    fn take_due(&mut self, through: i64) -> Vec<(usize, Watched, Watch)> {
        let mut due = Vec::new();
        while let Some(&Reverse((number, watched, by))) = self.due.peek() {
            let change = &self.changes.all[number];
            if change.zxid > through {
                break;
            }
            self.due.pop();
            let Some(watch) = self.watches.get(&watched).filter(|watch| watch.by == by) else { continue };
            due.extend((change.after >= watch.zxid).then_some((number, watched, *watch)));
            if matches!(watched.1, Persistent | Recursive) {
                self.due.extend(self.changes.next(watched, number).map(|next| Reverse((next, watched, by))));
            }
        }
        due
    }

    /// Checks the events before a response, or before the end of the connection.
    fn receive(&mut self, events: &[(usize, PathId, &Event)], response: Option<(usize, i64)>) -> Replayed {
        let (index, all) = (self.index, self.changes.all);
        let due = response.map_or_else(Vec::new, |(_, zxid)| self.take_due(zxid));
        if due.is_empty() && events.is_empty() {
            return Ok(());
        }
        let (after, through) = (self.zxid.unwrap_or(0), response.map_or(i64::MAX, |(_, zxid)| zxid));
        let is_exact = response.is_some() && !self.zxids.has_gap(after, through);
        // The writes that no event has reported yet, latest first.
        let mut writes = FxHashMap::<(PathId, EventType), Vec<usize>>::default();
        for (number, ..) in due.iter().rev().filter(|(number, ..)| all[*number].is_write) {
            let numbers = writes.entry((all[*number].path, all[*number].event)).or_default();
            numbers.extend(Some(*number).filter(|number| numbers.last() != Some(number)));
        }
        let (mut reported, mut previous) = (FxHashSet::default(), None::<(usize, usize)>);
        for &(at, path, event) in events {
            let write = writes.get_mut(&(path, event.event)).and_then(Vec::pop);
            let is_possible = response.is_none() || self.may_be_unseen(path, event.event, after, through);
            self.fire(at, path, event, write.is_some() || is_possible)
                .map_err(|it| (Wrong::Unexplained, it))?;
            self.received.insert((path, event.event), (through, at));
            reported.extend(write);
            if let Some(write) = write.filter(|_| is_exact) {
                let earlier =
                    previous.replace((write, at)).filter(|(earlier, _)| all[*earlier].zxid > all[write].zxid);
                self.is_in_order(at, event, &all[write], earlier).map_err(|it| (Wrong::Unexplained, it))?;
            }
        }
        let Some((response, _)) = response else { return Ok(()) };
        for (number, watched @ (_, kind), watch) in due {
            let change = &all[number];
            let last =
                self.received.get(&(change.path, change.event)).filter(|(zxid, _)| *zxid > change.after);
            let is_reported = match kind {
                Data | Children if !is_exact || !change.is_write => !self.watches.contains_key(&watched),
                _ if change.is_write => reported.contains(&number),
                _ => last.is_some(),
            };
            let check = || {
                ensure!(
                    is_reported,
                    [watch.by, index.evidence(change.by), response],
                    "that a client gets the event for a watch before any response that follows the change",
                    "{} had a {kind} watch on {}, and got a response at zxid {through:#x} without {} for {}, which {} {}",
                    index.lines[response].client,
                    index.paths[watched.0].name,
                    change.event,
                    index.paths[change.path].name,
                    index.named(change.by),
                    if change.is_write {
                        format!("caused at {:#x}", change.zxid)
                    } else {
                        "shows".to_owned()
                    }
                );
                Ok(())
            };
            check().map_err(|mut anomaly: Box<Anomaly>| {
                // What the znode was before, and the other events.
                let before = self.changes.all[..number].iter().rev().find(|other| other.path == change.path);
                anomaly.context.extend(before.iter().filter(|_| !change.is_write).map(|before| before.by));
                (Wrong::Missed, anomaly)
            })?;
        }
        Ok(())
    }

    fn is_in_order(
        &self,
        at: usize,
        event: &Event,
        write: &Change,
        earlier: Option<(usize, usize)>,
    ) -> Checked {
        let watches = |at: usize, change: &Change| {
            let set =
                |watched| self.watches.get(&watched).or(self.fired.get(&watched).map(|(watch, _)| watch));
            let watches = matching(self.index, change.path, change.event).filter_map(set);
            watches.map(|watch| watch.by).chain([at, change.by]).collect::<Vec<_>>()
        };
        ensure!(
            earlier.is_none() && event.zxid.is_none_or(|zxid| zxid == write.zxid),
            [watches(at, write), earlier.map(|(number, at)| watches(at, &self.changes.all[number]))],
            "that events come in the order of their changes, and carry their zxids",
            "{} got {} for {}, whose change has zxid {:#x}, {}",
            self.index.lines[at].client,
            event.event,
            event.path,
            write.zxid,
            match earlier {
                Some((number, _)) => format!("after the event for {:#x}", self.changes.all[number].zxid),
                None => format!("with zxid {:#x}", event.zxid.unwrap_or_default()),
            }
        );
        Ok(())
    }

    /// Ends the watches that fire once.
    fn fire(&mut self, at: usize, path: PathId, event: &Event, has_cause: bool) -> Checked {
        let watches: Vec<(Watched, Watch)> = matching(self.index, path, event.event)
            .filter_map(|watched| Some((watched, *self.watches.get(&watched)?)))
            .collect();
        let last =
            [Data, Children].iter().filter_map(|kind| self.fired.get(&(path, *kind))).max_by_key(|it| it.1);
        let (client, place) = (&self.index.lines[at].client, self.index.lines[at].place());
        ensure!(
            !watches.is_empty(),
            [last.map(|(watch, event)| vec![watch.by, *event]), at],
            "that a watch which a read sets fires once, and that only watches cause events",
            "{place} sent {client} {} for {}, on which it had no such watch",
            event.event,
            event.path
        );
        ensure!(
            has_cause,
            [watches.iter().map(|(_, watch)| watch.by).collect::<Vec<_>>(), at],
            "that each event reports a change of its own",
            "{place} sent {client} {} for {}, but there was no such change that it had not reported",
            event.event,
            event.path
        );
        for (watched, watch) in watches.into_iter().filter(|((_, kind), _)| matches!(kind, Data | Children)) {
            self.watches.remove(&watched);
            self.fired.insert(watched, (watch, at));
        }
        Ok(())
    }

    /// Takes the events that a `setWatches` causes out of `events`, and their watches out of `set`.
    fn restore(
        &self,
        request: &SetWatches,
        (at, zxid): (usize, i64),
        events: &mut Vec<(usize, PathId, &Event)>,
        set: &mut Vec<Watched>,
    ) -> Checked {
        let (index, since) = (self.index, request.relative_zxid);
        let mut by_path = FxHashMap::<PathId, Vec<(usize, EventType)>>::default();
        events
            .iter()
            .for_each(|(at, path, event)| by_path.entry(*path).or_default().push((*at, event.event)));
        let (mut taken, mut fired) = (FxHashSet::default(), FxHashSet::default());
        let lists = [
            (&request.data, Data, DataChanged),
            (&request.exist, Data, Created),
            (&request.child, Children, ChildrenChanged),
        ];
        for (name, kind, changed) in
            lists.iter().flat_map(|(names, kind, changed)| names.iter().map(|name| (name, *kind, *changed)))
        {
            let Some(path) = index.paths.find(name) else { continue };
            let fits = |event: EventType| event == changed || event == Deleted && changed != Created;
            let candidates = by_path.get(&path).into_iter().flatten();
            let got = candidates.copied().find(|(at, event)| fits(*event) && !taken.contains(at));
            taken.extend(got.map(|(at, _)| at));
            fired.extend(got.map(|_| (path, kind)));

            let last = |kind| {
                self.changes
                    .after((path, kind), since)
                    .take_while(|it| self.changes.all[*it].zxid <= zxid)
                    .last()
            };
            // A child watch does not fire on a creation, which may follow the deletion.
            let (cause, own) =
                (last(kind).map(|it| &self.changes.all[it]), last(Data).map(|it| &self.changes.all[it]));
            let expected = match cause.map(|cause| cause.event) {
                None => vec![None],
                Some(Deleted) if changed == Created => vec![None],
                Some(Deleted) if kind == Children && own.is_none() => vec![Some(Deleted), Some(changed)],
                Some(Deleted) if own.is_some_and(|own| own.event == Deleted) => vec![Some(Deleted)],
                Some(_) => vec![Some(changed)],
            };
            let is_unsure =
                [Created, Deleted, changed].iter().any(|it| self.may_be_unseen(path, *it, since, zxid));
            let is_excused = is_unsure && (got.is_some() || cause.is_none() || changed == Created);
            ensure!(
                is_excused || expected.contains(&got.map(|(_, event)| event)),
                [cause.map(|cause| index.evidence(cause.by)), got.map(|(at, _)| at), at],
                "that a restored watch fires at once exactly if its znode has changed since the client's last zxid",
                "{} restored a {kind} watch on {name} since zxid {since:#x}, and got {} at {zxid:#x}, although {}",
                index.lines[at].client,
                got.map_or_else(|| "no event".to_owned(), |(_, event)| event.to_string()),
                cause.map_or_else(
                    || "nothing had changed".to_owned(),
                    |it| format!("the last change was {}", it.event)
                )
            );
        }
        events.retain(|(at, ..)| !taken.contains(at));
        set.retain(|watched| !fired.contains(watched));
        Ok(())
    }

    /// Checks the response to `checkWatches` or `removeWatches`, and carries the latter out.
    fn remove(&mut self, at: usize) -> Checked {
        let (line, entry) = (&self.index.lines[at], &self.index.entries[at]);
        let (Op::CheckWatches(call) | Op::RemoveWatches(call), [part]) = (&line.op, self.index.parts_of(at))
        else {
            return Ok(());
        };
        let asked = call.kind.unwrap_or(Any);
        let kinds =
            [Data, Children, Persistent, Recursive].into_iter().filter(|kind| [*kind, Any].contains(&asked));
        let watch = kinds.clone().find_map(|kind| self.watches.get(&(part.path, kind)));
        ensure!(
            watch.is_some() == (entry.status == Status::Done) || self.index.paths[part.path].is_guarded,
            [watch.map(|watch| watch.by), at],
            "that a watch stays until it fires or is removed, and no longer",
            "{} answered {} as if there {} such watch",
            line.place(),
            self.index.named(at),
            if watch.is_some() { "were no" } else { "still were a" }
        );
        if matches!(line.op, Op::RemoveWatches(_)) {
            kinds.for_each(|kind| _ = self.watches.remove(&(part.path, kind)));
        }
        Ok(())
    }
}
