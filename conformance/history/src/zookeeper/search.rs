//! Searches for a linearization of the operations on one znode, after Wing and Gong, and Lowe.
//!
//! The search goes through the calls and returns in the order of time. It keeps every configuration: a state, and the pending
//! operations that have taken effect. An operation takes effect only when its own return, or another's, requires it.
//!
//! An operation with an unknown outcome is pending for ever, and thousands of them would make that slow. So they wait in a pool, where
//! equal ones are only counted. At first the search uses as few of them as it can. Where it is stuck, it goes back further and further,
//! and uses more: at once as many as a jump in the version needs. That finds a linearization quickly, but proves nothing if it fails.
//! The proof is a full search of the last operations, from any state and with the whole pool. With a large pool it can use up
//! all steps, so the two searches take turns.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use crate::operation::Time;

/// The number of calls and returns between two points that the search can go back to.
const STRIDE: usize = 32;

/// The steps that a proof may take in its first turn. Each later turn has four times as many.
const PROOF_STEPS: u64 = 100_000;

/// A larger set of operations that cannot be linearized is not reduced further.
const REDUCED_MAX: usize = 100;

/// A znode. `None` stands for a value that is not known yet, and matches any.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) exists: Option<bool>,
    pub(super) data: Option<u32>,
    pub(super) version: Option<i64>,
}

pub(super) const ABSENT: State = State { exists: Some(false), data: None, version: None };

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Step {
    /// Requires the fields that are given.
    Is(State),
    /// Requires any version but this.
    IsNot(i64),
    Becomes(State),
    /// Replaces the data, and counts the version up.
    Set(Option<u32>),
}

fn apply(steps: &[Step], state: State) -> Option<State> {
    fn both<T: PartialEq>(one: Option<T>, other: Option<T>) -> Option<Option<T>> {
        (one.is_none() || other.is_none() || one == other).then(|| one.or(other))
    }
    steps.iter().try_fold(state, |state, step| match *step {
        Step::Is(it) => Some(State {
            exists: both(state.exists, it.exists)?,
            data: both(state.data, it.data)?,
            version: both(state.version, it.version)?,
        }),
        Step::IsNot(version) => (state.version != Some(version)).then_some(state),
        Step::Becomes(state) => Some(state),
        Step::Set(data) => Some(State { data, version: state.version.map(|version| version + 1), ..state }),
    })
}

#[derive(Debug, Clone)]
pub(super) struct Operation {
    pub(super) start: Time,
    /// `None` if it may take effect at any time after its start, or never.
    pub(super) end: Option<Time>,
    pub(super) steps: Vec<Step>,
    /// Writes that have a zxid take effect in that order.
    pub(super) zxid: Option<i64>,
}

impl Operation {
    fn is_read(&self) -> bool {
        self.steps.iter().all(|step| matches!(step, Step::Is(_) | Step::IsNot(_)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Linearizable,
    /// These operations cannot be linearized. The last is the one that fits nowhere.
    Violated(Vec<usize>),
}

/// The search has used up its steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Exhausted;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Configuration {
    state: State,
    /// The pending operations that have taken effect, sorted.
    done: Vec<usize>,
    /// A class for each operation that it took from the pool, besides those in [`Search::spent`]. Sorted.
    used: Vec<usize>,
}

/// Equal operations in the pool.
#[derive(Debug)]
struct Class<'a> {
    steps: &'a [Step],
    /// Sorted. The earliest are used first.
    starts: Vec<Time>,
    spent: usize,
}

/// How much of the pool a return may use.
#[derive(Debug, Clone, Copy)]
struct Bounds {
    /// The number of operations that it takes.
    depth: usize,
    /// The number of ways to one point that are kept.
    width: usize,
}

impl Bounds {
    fn of(depth: usize) -> Self {
        Self { depth, width: (depth / 4).max(1) }
    }
}

#[derive(Debug, Clone, Default)]
struct Point {
    pending: Vec<usize>,
    configurations: Vec<Configuration>,
    spent: usize,
}

struct Search<'a> {
    operations: &'a [Operation],
    may_expire: bool,
    /// The time, whether it is a return, and the operation.
    events: Vec<(Time, bool, usize)>,
    classes: Vec<Class<'a>>,
    /// The classes by the version that they require.
    by_version: FxHashMap<Option<i64>, Vec<usize>>,
    /// What all configurations have taken from the pool.
    spent: Vec<usize>,
    now: Point,
    points: Vec<Point>,
}

fn is_subset(part: &[usize], whole: &[usize]) -> bool {
    let mut whole = whole.iter();
    part.iter().all(|one| whole.any(|other| other == one))
}

fn with(sorted: &[usize], one: usize) -> Vec<usize> {
    let (before, after) = sorted.split_at(sorted.partition_point(|other| *other < one));
    [before, &[one], after].concat()
}

fn spend(work: &mut u64, steps: usize) -> Result<(), Exhausted> {
    *work = work.checked_sub(steps as u64).ok_or(Exhausted)?;
    Ok(())
}

/// Configurations, without those that took more from the pool to reach the same point.
#[derive(Default)]
struct Visited(FxHashMap<(State, Vec<usize>), Vec<Vec<usize>>>);

impl Visited {
    /// Returns whether it is new. At most `width` ways to one point are kept.
    fn add(&mut self, one: &Configuration, width: usize, work: &mut u64) -> Result<bool, Exhausted> {
        let ways = self.0.entry((one.state, one.done.clone())).or_default();
        spend(work, 4 + (ways.len() + 1) * one.used.len().div_ceil(4))?;
        if ways.iter().any(|way| is_subset(way, &one.used)) {
            return Ok(false);
        }
        ways.retain(|way| !is_subset(&one.used, way));
        if ways.len() >= width && ways.iter().all(|way| way.len() <= one.used.len()) {
            return Ok(false);
        }
        ways.push(one.used.clone());
        ways.sort_by_key(Vec::len);
        ways.truncate(width);
        Ok(true)
    }

    fn into_configurations(self) -> Vec<Configuration> {
        let mut all = Vec::new();
        for ((state, done), ways) in self.0 {
            all.extend(ways.into_iter().map(|used| Configuration { state, done: done.clone(), used }));
        }
        all.sort_by_key(|one| one.used.len());
        all
    }
}

impl<'a> Search<'a> {
    fn new(operations: &'a [Operation], may_expire: bool) -> Self {
        let (mut events, mut classes) = (Vec::new(), Vec::<Class<'a>>::new());
        let (mut numbers, mut by_version) = (FxHashMap::default(), FxHashMap::<_, Vec<usize>>::default());
        for (at, Operation { start, end, steps, .. }) in operations.iter().enumerate() {
            if let Some(end) = end {
                events.extend([(*start, false, at), (*end, true, at)]);
                continue;
            }
            let class = *numbers.entry(steps).or_insert_with(|| {
                let version = if let Some(Step::Is(state)) = steps.first() { state.version } else { None };
                by_version.entry(version).or_default().push(classes.len());
                classes.push(Class { steps, starts: Vec::new(), spent: 0 });
                classes.len() - 1
            });
            classes[class].starts.push(*start);
        }
        events.sort_unstable();
        classes.iter_mut().for_each(|class| class.starts.sort_unstable());
        let now = Point { configurations: vec![Configuration::default()], ..Point::default() };
        Self {
            operations,
            may_expire,
            events,
            classes,
            by_version,
            spent: Vec::new(),
            now,
            points: Vec::new(),
        }
    }

    /// Lets all pending reads that match take effect. That rules nothing out.
    fn absorb(&self, one: &mut Configuration, pending: &[usize]) {
        for &at in pending {
            let operation = &self.operations[at];
            if let Err(place) = one.done.binary_search(&at)
                && operation.is_read()
                && apply(&operation.steps, one.state) == Some(one.state)
            {
                one.done.insert(place, at);
            }
        }
    }

    /// The pending operations that may take effect next.
    fn candidates(&self, one: &Configuration) -> Vec<usize> {
        let mut open = self.now.pending.clone();
        open.retain(|at| one.done.binary_search(at).is_err());
        let first = open.iter().filter_map(|at| self.operations[*at].zxid).min();
        let mut tried: Vec<&[Step]> = Vec::new();
        open.retain(|at| match &self.operations[*at] {
            Operation { zxid: Some(zxid), .. } => Some(*zxid) == first,
            Operation { steps, .. } if apply(steps, one.state).is_none() => false,
            // Of equal operations, the one that returns first goes first.
            Operation { steps, .. } if tried.contains(&&steps[..]) => false,
            Operation { steps, .. } => {
                tried.push(steps);
                true
            }
        });
        open
    }

    /// The classes of the pool that may apply to a state. Those that need its version are of no use later, so they come first.
    fn classes_for(&self, state: State) -> Vec<usize> {
        let of = |version| self.by_version.get(&version).into_iter().flatten().copied();
        match state {
            ABSENT => of(None).collect(),
            State { version: None, .. } => (0..self.classes.len()).collect(),
            State { version, .. } => of(version).chain(of(None)).collect(),
        }
    }

    /// Passes a return. Returns false, and changes nothing, if it cannot within the bounds.
    fn pass_return(
        &mut self,
        time: Time,
        at: usize,
        Bounds { depth, width }: Bounds,
        work: &mut u64,
    ) -> Result<bool, Exhausted> {
        if self.now.configurations.iter().all(|one| one.done.contains(&at)) {
            self.now.configurations.iter_mut().for_each(|one| one.done.retain(|other| *other != at));
            self.now.pending.retain(|other| *other != at);
            return Ok(true);
        }
        let (mut visited, mut next) = (Visited::default(), Visited::default());
        let mut queue: VecDeque<_> = self.now.configurations.iter().map(|one| (one.clone(), 0)).collect();
        while let Some((mut one, taken)) = queue.pop_front() {
            spend(work, 1 + self.now.pending.len() / 4)?;
            self.absorb(&mut one, &self.now.pending);
            if let Ok(place) = one.done.binary_search(&at) {
                one.done.remove(place);
                next.add(&one, width, work)?;
                continue;
            }
            if !visited.add(&one, width, work)? {
                continue;
            }
            for other in self.candidates(&one) {
                let Some(state) = apply(&self.operations[other].steps, one.state) else { continue };
                let done = with(&one.done, other);
                queue.push_front((Configuration { state, done, used: one.used.clone() }, taken));
            }
            if self.may_expire && one.state.exists == Some(true) {
                queue.push_back((Configuration { state: ABSENT, ..one.clone() }, taken));
            }
            for number in if taken < depth { self.classes_for(one.state) } else { Vec::new() } {
                spend(work, 1)?;
                let class = &self.classes[number];
                let count = class.spent + one.used.iter().filter(|used| **used == number).count();
                if class.starts.get(count).is_some_and(|start| *start <= time)
                    && let Some(state) = apply(class.steps, one.state)
                {
                    let used = with(&one.used, number);
                    queue.push_back((Configuration { state, done: one.done.clone(), used }, taken + 1));
                }
            }
        }
        if next.0.is_empty() {
            return Ok(false);
        }
        self.now.pending.retain(|other| *other != at);
        self.now.configurations = next.into_configurations();
        for class in self.now.configurations[0].used.clone() {
            if self.now.configurations.iter().all(|one| one.used.contains(&class)) {
                for Configuration { used, .. } in &mut self.now.configurations {
                    used.remove(used.partition_point(|other| *other < class));
                }
                self.classes[class].spent += 1;
                self.spent.push(class);
            }
        }
        self.now.spent = self.spent.len();
        Ok(true)
    }

    fn pass(&mut self, event: usize, bounds: Bounds, work: &mut u64) -> Result<bool, Exhausted> {
        if event == self.points.len() * STRIDE {
            self.points.push(self.now.clone());
        }
        let (time, is_return, at) = self.events[event];
        spend(work, self.now.configurations.len())?;
        if is_return {
            return self.pass_return(time, at, bounds, work);
        }
        let place =
            self.now.pending.partition_point(|other| self.operations[*other].end <= self.operations[at].end);
        self.now.pending.insert(place, at);
        let mut configurations = std::mem::take(&mut self.now.configurations);
        configurations.iter_mut().for_each(|one| self.absorb(one, &[at]));
        self.now.configurations = configurations;
        Ok(true)
    }

    /// How many writes it takes to reach the versions that the pending operations require. 0 if the pool has fewer.
    fn missing_writes(&self) -> usize {
        let version = |step: &Step| if let Step::Is(state) = step { state.version } else { None };
        let steps = self.now.pending.iter().flat_map(|at| &self.operations[*at].steps);
        let reached = self.now.configurations.iter().filter_map(|one| one.state.version).min();
        let missing = steps.filter_map(version).max().map_or(0, |wanted| wanted - reached.unwrap_or(-1));
        let left: usize = self.classes.iter().map(|class| class.starts.len() - class.spent).sum();
        usize::try_from(missing).ok().filter(|it| *it <= left + self.now.pending.len()).unwrap_or(0)
    }

    /// Goes back to a point, and searches again up to an event.
    fn retry(
        &mut self,
        point: usize,
        through: usize,
        bounds: Bounds,
        work: &mut u64,
    ) -> Result<bool, Exhausted> {
        self.points.truncate(point + 1);
        self.now = self.points[point].clone();
        self.spent.drain(self.now.spent..).for_each(|class| self.classes[class].spent -= 1);
        for event in point * STRIDE..=through {
            if self.pass(event, bounds, work)? {
                continue;
            }
            // An earlier jump in the version may be greater than the one that the search is stuck at.
            let missing = self.missing_writes();
            if missing == 0 || !self.pass(event, Bounds { depth: bounds.depth + missing, ..bounds }, work)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Whether a full search shows that these operations cannot be linearized up to the return of `last`, from any state at the time `from`.
fn is_refuted(
    (operations, may_expire): (&[Operation], bool),
    kept: &[usize],
    (from, last): (Time, usize),
    work: &mut u64,
) -> Result<bool, Exhausted> {
    spend(work, kept.len())?;
    // One that began earlier may have taken effect already.
    let relaxed = |one: &Operation| Operation { end: one.end.filter(|_| one.start >= from), ..one.clone() };
    let window: Vec<Operation> = kept.iter().map(|at| relaxed(&operations[*at])).collect();
    let mut search = Search::new(&window, may_expire);
    for event in 0..search.events.partition_point(|(time, ..)| Some(*time) <= operations[last].end) {
        if !search.pass(event, Bounds::of(usize::MAX), work)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Tries to refute `last` and the `size` operations that began before it, in at most `turn` steps.
fn refute(
    problem @ (operations, _): (&[Operation], bool),
    last: usize,
    (size, turn): (usize, u64),
    work: &mut u64,
) -> Result<Option<Vec<usize>>, Exhausted> {
    let from = operations[last.saturating_sub(size)].start;
    let begun = operations.partition_point(|one| Some(one.start) <= operations[last].end);
    spend(work, begun / 16)?;
    let matters =
        |one: &Operation| one.start >= from || !one.is_read() && one.end.is_none_or(|end| end >= from);
    let mut kept: Vec<usize> = (0..begun).filter(|at| matters(&operations[*at])).collect();
    let mut left = turn.min(*work);
    *work -= left;
    let is_proved = is_refuted(problem, &kept, (from, last), &mut left);
    *work += left;
    if !is_proved? {
        return Ok(None);
    }
    let reads: Vec<usize> =
        kept.iter().copied().filter(|at| *at != last && operations[*at].is_read()).collect();
    for read in if reads.len() <= REDUCED_MAX { reads } else { Vec::new() } {
        let fewer: Vec<usize> = kept.iter().copied().filter(|at| *at != read).collect();
        if is_refuted(problem, &fewer, (from, last), work) == Ok(true) {
            kept = fewer;
        }
    }
    kept.retain(|at| *at != last);
    kept.push(last);
    Ok(Some(kept))
}

/// Checks operations that are sorted by their start. With `may_expire`, the znode may vanish at any time.
pub(super) fn check(
    operations: &[Operation],
    may_expire: bool,
    work: &mut u64,
) -> Result<Verdict, Exhausted> {
    let mut search = Search::new(operations, may_expire);
    for event in 0..search.events.len() {
        if search.pass(event, Bounds::of(0), work)? || search.pass(event, Bounds::of(4), work)? {
            continue;
        }
        let (last, missing, mut size) = (search.events[event].2, search.missing_writes(), 1);
        for round in 0..usize::BITS / 2 {
            let point = (event / STRIDE).saturating_sub(1 << round);
            let bounds = Bounds { depth: missing.max(4 << round), ..Bounds::of(4 << round) };
            if search.retry(point, event, bounds, work)? {
                size = 0;
                break;
            }
            while round > 0 && size <= 1 << (2 * round) && size / 2 <= last {
                let turn = PROOF_STEPS.saturating_mul(1 << (2 * (round - 1)));
                match refute((operations, may_expire), last, (size, turn), work) {
                    Ok(Some(kept)) => return Ok(Verdict::Violated(kept)),
                    Ok(None) => size *= 2,
                    Err(Exhausted) => break,
                }
            }
        }
        if size > 0 {
            return Err(Exhausted);
        }
    }
    Ok(Verdict::Linearizable)
}
