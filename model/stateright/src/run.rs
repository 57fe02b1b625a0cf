//! Executes a plan: runs the searches, replays their discoveries and writes the files.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use highwater_search::parts::Limits;
use highwater_search::{Cut, Observer, Options, Progress, PropertyVerdict, Verdict, Walk};
use highwater_story::report::{PropertyReport, RunReport};
use highwater_story::{Heading, Story};
use stateright::{Expectation, Property};

use crate::builder::Settings;
use crate::results::{Results, grouped, prepare_files, warn, write_files};
use crate::running::Shared;
use crate::search::{End, Failure, Found, Searched, Task, search};
use crate::space::Space;
use crate::subject::{Route, Subject, guarded, last_state, not_deterministic};
use crate::{Checkable, Limit};

/// The interval between progress lines.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// What a [`Running`](crate::Running) keeps from a finished search.
pub(crate) struct Finished {
    pub(crate) results: Results,
    /// The route to each discovery.
    pub(crate) routes: Vec<(&'static str, Route)>,
}

/// Checks a model. Any errors are recorded in the results.
pub(crate) fn run<M: Checkable, S: Space<M>>(
    shared: &Shared<M>,
    settings: &Settings<M>,
    space: &S,
) -> Finished {
    let mut finished = Finished { results: Results::new(&settings.name), routes: Vec::new() };
    finished.results.partial_order = settings.grouping.is_some();
    if let Err(message) = prepare_files(&settings.files) {
        finished.results.fail(message, None);
    } else {
        if let Err(message) = guarded(|| check(shared, settings, space, &mut finished)) {
            finished.results.fail(format!("the model panicked: {message}"), None);
        }
        write_files(&settings.files, &mut finished.results);
    }
    // Stateright's reporters would say only "Done".
    if let Some(limit) = finished.results.limit() {
        warn(&format!("{}: {}", settings.name, limit.reason()));
    }
    finished
}

fn check<M: Checkable, S: Space<M>>(
    shared: &Shared<M>,
    settings: &Settings<M>,
    space: &S,
    finished: &mut Finished,
) {
    let watcher = Watcher { shared, settings, printed: Mutex::default() };
    let options = Options {
        memory_bytes_max: settings.memory_bytes_max,
        time_max: settings.time_max,
        cancel: Some(&shared.stop),
        observer: Some(&watcher),
        ..Options::default()
    };
    let limits = Limits::start(&options);
    // A cycle of representatives need not be a cycle of states, and ample sets lose cycles. So `eventually`
    // gets a separate search without either reduction.
    let is_reduced = shared.symmetry.is_some() || settings.grouping.is_some();
    let is_apart = |property: &Property<M>| is_reduced && property.expectation == Expectation::Eventually;
    let (apart, together): (Vec<_>, Vec<_>) = shared.model.properties().into_iter().partition(is_apart);
    let subject = Subject { grouping: settings.grouping, ..shared.subject(true) };
    let mut tasks = vec![Task { name: "safety", subject, properties: together, settings, shortens: false }];
    if !apart.is_empty() {
        tasks.push(Task {
            name: "liveness",
            subject: shared.subject(false),
            properties: apart,
            settings,
            shortens: false,
        });
    }
    for task in &tasks {
        let began = limits.elapsed();
        let searched = search(task, space, limits);
        let shortest = shorten(task, &searched, space, limits, &mut finished.results);
        conclude(task, &searched, shortest, limits.elapsed() - began, finished);
        if finished.results.error().is_some() {
            break;
        }
        if let Some(visitor) = settings.visitor.as_ref().filter(|_| task.name == "safety") {
            for state in 0..searched.tally.expanded {
                match task.subject.path(&route(task, &searched, &Found::State(state))) {
                    Ok(path) => visitor.visit(&shared.model, path),
                    Err(message) => return finished.results.fail(message, None),
                }
            }
        }
    }
}

fn route<M: Checkable>(task: &Task<'_, M>, searched: &Searched, found: &Found) -> Route {
    searched.tree.route(found, task.subject.symmetry.is_some())
}

/// Repeats the search for the violated properties without partial-order reduction. Returns the shortest
/// routes, by property.
fn shorten<M: Checkable, S: Space<M>>(
    task: &Task<'_, M>,
    searched: &Searched,
    space: &S,
    limits: Limits<'_>,
    results: &mut Results,
) -> BTreeMap<&'static str, Route> {
    let found = task.properties.iter().zip(&searched.tally.found).filter(|(_, found)| found.is_some());
    let violated =
        found.map(|(property, _)| property).filter(|property| property.expectation == Expectation::Always);
    let properties: Vec<Property<M>> = violated.cloned().collect();
    if task.subject.grouping.is_none() || properties.is_empty() || matches!(searched.end, End::Failed(_)) {
        return BTreeMap::new();
    }
    let full =
        Task { subject: Subject { grouping: None, ..task.subject }, properties, shortens: true, ..*task };
    let again = search(&full, space, limits);
    match &again.end {
        End::Failed(failure) => {
            let (message, story) = explain(&full, &again, failure);
            results.fail(message, story);
        }
        End::Limit(_) => warn(&format!(
            "{}: a limit ended the search for the shortest counterexamples, so they may be longer",
            task.settings.name
        )),
        End::Complete | End::Discovered => {}
    }
    let found = full.properties.iter().zip(&again.tally.found);
    found
        .filter_map(|(property, found)| Some((property.name, route(&full, &again, found.as_ref()?))))
        .collect()
}

/// Adds one search to the results.
fn conclude<M: Checkable>(
    task: &Task<'_, M>,
    searched: &Searched,
    mut shortest: BTreeMap<&str, Route>,
    took: Duration,
    finished: &mut Finished,
) {
    let Searched { end, tally, saved, .. } = searched;
    let results = &mut finished.results;
    if let End::Failed(failure) = end {
        let (message, story) = explain(task, searched, failure);
        results.fail(message, story);
    }
    let mut properties = Vec::new();
    let mut stories: Vec<Story> = Vec::new();
    for (property, found) in task.properties.iter().zip(&tally.found) {
        let route = found
            .as_ref()
            .map(|found| shortest.remove(property.name).unwrap_or_else(|| route(task, searched, found)));
        let is_witness = property.expectation == Expectation::Sometimes;
        let (verdict, steps) = match route.map(|route| (confirm(task, property, &route), route)) {
            None if !matches!(end, End::Complete) => (PropertyVerdict::Unknown, None),
            None => (if is_witness { PropertyVerdict::Violated } else { PropertyVerdict::Holds }, None),
            Some((Ok(walk), route)) => {
                let steps = walk.steps.len();
                stories.push(tell(task, walk, property.name, kind(property), summary(property)));
                finished.routes.push((property.name, route));
                (if is_witness { PropertyVerdict::Holds } else { PropertyVerdict::Violated }, Some(steps))
            }
            Some((Err((walk, message)), _)) => {
                let story = walk.map(|walk| tell_error(task, walk, "determinism", &message));
                results.fail(message, story);
                (PropertyVerdict::Unknown, None)
            }
        };
        let (name, kind) = (property.name.to_owned(), kind(property).to_owned());
        properties.push(PropertyReport { name, kind, clause: String::new(), verdict, steps });
    }
    if let Err(message) = saved {
        results.fail(message.clone(), None);
    }
    let limit = if let End::Limit(limit) = end { Some(*limit) } else { None };
    let has = |verdict| properties.iter().any(|property| property.verdict == verdict);
    let is_incomplete = has(PropertyVerdict::Unknown) || limit.is_some() || results.error().is_some();
    let unique = f64::from(tally.unique);
    let violations = stories.iter().filter(|story| story.kind != "sometimes");
    let run = RunReport {
        model: task.settings.name.clone(),
        search: task.name.to_owned(),
        grain: "fine".to_owned(),
        bounds: serde_json::Map::new(),
        switched: None,
        symmetry: task.subject.symmetry.is_some(),
        verdict: match (has(PropertyVerdict::Violated), is_incomplete) {
            (true, _) => Verdict::Violated,
            (false, true) => Verdict::Incomplete,
            (false, false) => Verdict::Holds,
        },
        cut: limit.and_then(|limit| match limit {
            Limit::Memory => Some(Cut::Memory),
            Limit::Time => Some(Cut::Time),
            Limit::Stopped => Some(Cut::Interrupted),
            Limit::States | Limit::Depth => None,
        }),
        checkpoint: (*saved == Ok(true)).then(|| tally.depth.saturating_sub(1)),
        generated: tally.generated,
        unique: tally.unique.into(),
        depth: tally.depth,
        terminal: tally.terminal,
        seconds: took.as_secs_f64(),
        memory_bytes_peak: tally.memory_bytes_peak,
        collision_probability: unique * (unique - 1.0).max(0.0) / 2f64.powi(65),
        counterexample: violations.min_by_key(|story| story.steps.len()).cloned(),
        properties,
        actions: Vec::new(),
    };
    results.add(run, limit, stories);
}

/// Replays a discovery on the model, and tests it again.
fn confirm<M: Checkable>(
    task: &Task<'_, M>,
    property: &Property<M>,
    route: &Route,
) -> Result<Walk<M>, (Option<Walk<M>>, String)> {
    let walk = task.subject.follow(route)?;
    let holds = |state| (property.condition)(task.subject.model, state);
    let is_discovery = match property.expectation {
        Expectation::Always => !holds(last_state(&walk)),
        Expectation::Sometimes => holds(last_state(&walk)),
        Expectation::Eventually => !holds(&walk.start) && !walk.steps.iter().any(|(_, state)| holds(state)),
    };
    if is_discovery {
        return Ok(walk);
    }
    let name = property.name;
    Err((
        Some(walk),
        not_deterministic(&format!("property {name:?} has another value when its path is replayed")),
    ))
}

/// The message for a failure, and the path to it.
fn explain<M: Checkable>(
    task: &Task<'_, M>,
    searched: &Searched,
    failure: &Failure,
) -> (String, Option<Story>) {
    let (Failure::Panic { state, message } | Failure::Unsound { state, message }) = failure;
    let follow = |state| task.subject.follow(&route(task, searched, &Found::State(state)));
    let (walk, lost) = match state.map(|state| guarded(|| follow(state))) {
        None => (None, None),
        Some(Ok(Ok(walk))) => (Some(walk), None),
        Some(Ok(Err((walk, lost)))) => (walk, Some(lost)),
        Some(Err(panic)) => (None, Some(format!("the model panicked: {panic}"))),
    };
    let (property, mut message) = match failure {
        Failure::Unsound { .. } => ("determinism", message.clone()),
        Failure::Panic { .. } => {
            let whole = walk.as_ref().filter(|_| lost.is_none());
            let culprit = whole.and_then(|walk| task.subject.culprit(last_state(walk)));
            let place = culprit.map(|culprit| format!(" in {culprit}")).unwrap_or_default();
            ("no-panic", format!("the model panicked{place}: {message}"))
        }
    };
    if let Some(lost) = lost {
        message = format!("{message}. The path to it could not be replayed to its end, because {lost}");
    }
    let story = walk.map(|walk| tell_error(task, walk, property, &message));
    (message, story)
}

fn tell_error<M: Checkable>(task: &Task<'_, M>, walk: Walk<M>, property: &str, message: &str) -> Story {
    tell(task, walk, property, "always", format!("a model that can be checked, but {message}"))
}

fn tell<M: Checkable>(
    task: &Task<'_, M>,
    walk: Walk<M>,
    property: &str,
    kind: &str,
    summary: String,
) -> Story {
    let heading = Heading {
        model: task.settings.name.clone(),
        switched: None,
        claim: property.to_owned(),
        kind: kind.to_owned(),
        clause: String::new(),
        summary,
        command: String::new(),
    };
    (task.settings.story_builder)(task.subject.model, walk, heading)
}

/// The kind of a property, as reports spell it.
fn kind<M: Checkable>(property: &Property<M>) -> &'static str {
    match property.expectation {
        Expectation::Always => "always",
        Expectation::Sometimes => "sometimes",
        Expectation::Eventually => "leads-to",
    }
}

fn summary<M: Checkable>(Property { expectation, name, .. }: &Property<M>) -> String {
    match expectation {
        Expectation::Always => format!("\"{name}\" holds in every reachable state"),
        Expectation::Sometimes => format!("\"{name}\" holds in some reachable state"),
        Expectation::Eventually => format!("every behaviour reaches a state where \"{name}\" holds"),
    }
}

/// Forwards progress to the checker's counters, and to the listener or standard error.
struct Watcher<'a, M: Checkable> {
    shared: &'a Shared<M>,
    settings: &'a Settings<M>,
    printed: Mutex<Duration>,
}

impl<M: Checkable> Observer for Watcher<'_, M> {
    fn progress(&self, progress: &Progress) {
        self.shared.status().progress = *progress;
        if let Some(listener) = &self.settings.listener {
            return listener(progress);
        }
        let mut printed = self.printed.lock().expect("nothing panics while it is held");
        if progress.elapsed >= *printed + LINE_INTERVAL {
            *printed = progress.elapsed;
            warn(&format!(
                "{}  {} states  depth {}  queue {}  {} MiB  {}s",
                self.settings.name,
                grouped(progress.unique),
                progress.depth,
                grouped(progress.queue + progress.next),
                progress.memory_bytes >> 20,
                progress.elapsed.as_secs(),
            ));
        }
    }
}
