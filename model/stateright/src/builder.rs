//! The options of a search.

use std::cell::RefCell;
use std::ops::Deref;
use std::path::PathBuf;
use std::time::Duration;

use highwater_search::{Progress, Walk, fingerprint};
use highwater_story::{Heading, Story, Storyboard, tell};
use stateright::{CheckerVisitor, HasDiscoveries, Representative};

use crate::reduction::Grouping;
use crate::results::Format;
use crate::space::Plain;
use crate::subject::Symmetry;
use crate::{Checkable, Running, draw, run};

/// Turns a path into a story.
pub(crate) type StoryBuilder<M> = Box<dyn Fn(&M, Walk<M>, Heading) -> Story + Send + Sync>;

/// Receives the progress of a search.
pub(crate) type Listener = Box<dyn Fn(&Progress) + Send + Sync>;

/// Everything that a [`Builder`] collects, except the model and its symmetry.
pub(crate) struct Settings<M: Checkable> {
    pub(crate) name: String,
    pub(crate) threads: usize,
    pub(crate) finish_when: HasDiscoveries,
    pub(crate) generated_max: Option<u64>,
    pub(crate) depth_max: Option<usize>,
    pub(crate) time_max: Option<Duration>,
    pub(crate) memory_bytes_max: Option<u64>,
    pub(crate) audit_every: u32,
    pub(crate) grouping: Option<Grouping<M>>,
    pub(crate) ignore_cycles: bool,
    pub(crate) exact_timers: bool,
    pub(crate) checkpoints: Option<PathBuf>,
    pub(crate) checkpoint_every: Duration,
    pub(crate) resume: bool,
    pub(crate) files: Vec<(Format, PathBuf)>,
    pub(crate) listener: Option<Listener>,
    pub(crate) visitor: Option<Box<dyn CheckerVisitor<M> + Send + Sync>>,
    pub(crate) story_builder: StoryBuilder<M>,
}

/// A search that has not started.
pub(crate) struct Plan<M: Checkable> {
    pub(crate) model: M,
    pub(crate) symmetry: Option<Symmetry<M>>,
    pub(crate) settings: Settings<M>,
}

/// Configures a search. It has the options of [`stateright::CheckerBuilder`], and more.
///
/// [`AnyModel::spawn_bfs`] starts the search. An `ActorModel` has a faster method of the same name, which the compiler picks where it
/// knows the type. In code that is generic over the model, the results are the same but take more time and memory.
#[must_use = "this is a builder; call spawn_bfs() to start the search"]
pub struct Builder<M: Checkable>(AnyModel<M>);

/// The methods of [`Builder`] that start a search of any model.
pub struct AnyModel<M: Checkable>(RefCell<Option<Plan<M>>>);

// Methods of `Builder<ActorModel>` take precedence over those behind `Deref`: stable Rust's substitute for specialisation.
impl<M: Checkable> Deref for Builder<M> {
    type Target = AnyModel<M>;

    fn deref(&self) -> &AnyModel<M> {
        &self.0
    }
}

impl<M: Checkable> AnyModel<M> {
    /// Starts the breadth-first search in the background.
    ///
    /// # Panics
    ///
    /// If this builder has already started one.
    #[must_use = "the search runs in the background; call join() or report(..)"]
    pub fn spawn_bfs(&self) -> Running<M> {
        Running::spawn(self.take(), fingerprint, |shared, settings| run::run(shared, settings, &Plain))
    }

    /// The same as [`AnyModel::spawn_bfs`]: there is no depth-first search.
    #[must_use = "the search runs in the background; call join() or report(..)"]
    pub fn spawn_dfs(&self) -> Running<M> {
        self.spawn_bfs()
    }

    pub(crate) fn take(&self) -> Plan<M> {
        self.0.take().expect("this builder has already started its search; make a new one")
    }
}

impl<M: Checkable> Builder<M> {
    pub(crate) fn new(model: M) -> Self {
        let settings = Settings {
            name: short_name(std::any::type_name::<M>()),
            threads: 1,
            finish_when: HasDiscoveries::All,
            generated_max: None,
            depth_max: None,
            time_max: None,
            memory_bytes_max: None,
            audit_every: 128,
            grouping: None,
            ignore_cycles: false,
            exact_timers: false,
            checkpoints: None,
            checkpoint_every: Duration::from_secs(60),
            resume: false,
            files: Vec::new(),
            listener: None,
            visitor: None,
            story_builder: Box::new(|model, walk, heading| draw::tell(model, &walk, heading)),
        };
        Self(AnyModel(RefCell::new(Some(Plan { model, symmetry: None, settings }))))
    }

    pub(crate) fn with(self, change: impl FnOnce(&mut Plan<M>)) -> Self {
        let mut plan = self.take();
        change(&mut plan);
        Self(AnyModel(RefCell::new(Some(plan))))
    }

    /// The model's name in reports. Defaults to its type name.
    pub fn name(self, name: impl Into<String>) -> Self {
        self.with(|plan| plan.settings.name = name.into())
    }

    /// The number of threads, 1 by default. It does not affect the results.
    pub fn threads(self, thread_count: usize) -> Self {
        self.with(|plan| plan.settings.threads = thread_count.max(1))
    }

    /// Visits only one of the states that have the same [`Representative`].
    pub fn symmetry(self) -> Self
    where
        M::State: Representative,
    {
        self.symmetry_fn(Representative::representative)
    }

    /// Visits only one of the states for which `representative` gives the same value.
    pub fn symmetry_fn(self, representative: fn(&M::State) -> M::State) -> Self {
        self.with(|plan| plan.symmetry = Some(Box::new(move |_, state| representative(state))))
    }

    /// Like [`Builder::symmetry_fn`], for a function that needs the model.
    pub fn symmetry_with(self, representative: fn(&M, &M::State) -> M::State) -> Self {
        self.with(|plan| plan.symmetry = Some(Box::new(representative)))
    }

    /// Enables partial-order reduction: if a state has a group of local actions, only those are taken.
    ///
    /// `group` returns a number, such as a process id, for an action that is local in this state, and `None`
    /// for any other. Actions with the same number must not change the value of any property. They must also
    /// stay enabled after any sequence of other actions, and commute with each of those. Audits test this on
    /// a sample, and fail the search if it does not hold.
    ///
    /// After a violation the search is repeated without the reduction, so the path is a shortest one unless a
    /// limit ends that search. The path to a `sometimes` witness may be longer. `eventually` properties get a
    /// separate search without the reduction.
    pub fn partial_order(self, group: fn(&M, &M::State, &M::Action) -> Option<usize>) -> Self {
        self.with(|plan| plan.settings.grouping = Some(group))
    }

    /// Stops once these discoveries are made; by default, once every property has one. Properties without one stay undecided.
    pub fn finish_when(self, has_discoveries: HasDiscoveries) -> Self {
        self.with(|plan| plan.settings.finish_when = has_discoveries)
    }

    /// Stops, incomplete, after generating this many states, duplicates included. 0 is no limit.
    pub fn target_state_count(self, count: usize) -> Self {
        self.with(|plan| plan.settings.generated_max = (count > 0).then_some(count as u64))
    }

    /// Stops, incomplete, at this depth. The initial states have depth 1. As in Stateright, the states at the limit are counted but
    /// not checked. 0 is no limit.
    pub fn target_max_depth(self, depth: usize) -> Self {
        self.with(|plan| plan.settings.depth_max = (depth > 0).then_some(depth))
    }

    /// Stops, incomplete, after this time.
    pub fn timeout(self, duration: Duration) -> Self {
        self.with(|plan| plan.settings.time_max = Some(duration))
    }

    /// Stops, incomplete, once the search uses this many bytes.
    ///
    /// On Linux this is the growth of the process's resident set, so other threads count too. Elsewhere it
    /// excludes heap memory owned by states.
    pub fn memory_limit(self, bytes: u64) -> Self {
        self.with(|plan| plan.settings.memory_bytes_max = Some(bytes))
    }

    /// Tests the model for determinism in every `interval`th state, by default every 128th. The first 1,024 are always tested.
    pub fn audit_every(self, interval: u32) -> Self {
        self.with(|plan| plan.settings.audit_every = interval.max(1))
    }

    /// Lets only terminating paths refute an `eventually` property, as Stateright does. By default a weakly
    /// fair cycle does too.
    pub fn ignore_cycles(self) -> Self {
        self.with(|plan| plan.settings.ignore_cycles = true)
    }

    /// Saves the search in `directory` periodically, and when a limit stops it. An existing checkpoint is an
    /// error.
    pub fn checkpoint(self, directory: impl Into<PathBuf>) -> Self {
        self.with(|plan| plan.settings.checkpoints = Some(directory.into()))
    }

    /// The minimum time between checkpoints, one minute by default. They are written at the end of a level.
    pub fn checkpoint_every(self, interval: Duration) -> Self {
        self.with(|plan| plan.settings.checkpoint_every = interval)
    }

    /// Like [`Builder::checkpoint`], but continues from the checkpoint in `directory` if there is one.
    ///
    /// The model and its properties must be unchanged. Changes to names, initial states or the steps that
    /// lead to the frontier are detected, but other changes may not be.
    pub fn resume(self, directory: impl Into<PathBuf>) -> Self {
        self.checkpoint(directory).with(|plan| plan.settings.resume = true)
    }

    /// Writes [`Results::json`](crate::Results::json) to a file.
    pub fn json(self, path: impl Into<PathBuf>) -> Self {
        self.with(|plan| plan.settings.files.push((Format::Json, path.into())))
    }

    /// Writes [`Results::junit`](crate::Results::junit) to a file.
    pub fn junit(self, path: impl Into<PathBuf>) -> Self {
        self.with(|plan| plan.settings.files.push((Format::Junit, path.into())))
    }

    /// Writes [`Results::svg`](crate::Results::svg) to a file. Without a counterexample, the file is removed.
    pub fn svg(self, path: impl Into<PathBuf>) -> Self {
        self.with(|plan| plan.settings.files.push((Format::Svg, path.into())))
    }

    /// Writes [`Results::html`](crate::Results::html) to a file. Without a counterexample, the file is removed.
    pub fn html(self, path: impl Into<PathBuf>) -> Self {
        self.with(|plan| plan.settings.files.push((Format::Html, path.into())))
    }

    /// Calls `listener` after each level, and five times a second. By default, a line goes to standard error every five seconds.
    pub fn on_progress(self, listener: impl Fn(&Progress) + Send + Sync + 'static) -> Self {
        self.with(|plan| plan.settings.listener = Some(Box::new(listener)))
    }

    /// Calls `visitor` with a shortest path to each checked state, after the search. This is slow.
    pub fn visitor(self, visitor: impl CheckerVisitor<M> + Send + Sync + 'static) -> Self {
        self.with(|plan| plan.settings.visitor = Some(Box::new(visitor)))
    }

    /// Lets `redraw` change each story, for example to give every node a lane. It also gets the initial state, and each
    /// action with the state after it.
    pub fn redraw(
        self,
        redraw: impl Fn(&M, &M::State, &[(M::Action, M::State)], &mut Story) + Send + Sync + 'static,
    ) -> Self {
        let story_builder = move |model: &M, walk: Walk<M>, heading| {
            let mut story = draw::tell(model, &walk, heading);
            redraw(model, &walk.start, &walk.steps, &mut story);
            story
        };
        self.with(|plan| plan.settings.story_builder = Box::new(story_builder))
    }

    /// Draws paths with the lanes and logs of one of Highwater's models, for a model that wraps it.
    pub fn drawn_as<B>(self, inner: fn(&M) -> &B) -> Self
    where
        B: Storyboard<State = M::State, Action = M::Action>,
    {
        let story_builder = move |model: &M, Walk { start, steps, loop_to }: Walk<M>, heading| {
            tell(inner(model), &Walk { start, steps, loop_to }, heading, |state| format!("{state:?}").into())
        };
        self.with(|plan| plan.settings.story_builder = Box::new(story_builder))
    }
}

/// `ActorModel<Server>` for `stateright::actor::ActorModel<paxos::Server, paxos::Config>`.
fn short_name(type_name: &str) -> String {
    let mut names = type_name.split(['<', ',', '>']).map(|path| path.rsplit("::").next().unwrap_or(path));
    let outer = names.next().unwrap_or(type_name);
    names.next().map_or_else(|| outer.to_owned(), |inner| format!("{outer}<{inner}>"))
}
