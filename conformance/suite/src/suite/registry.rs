//! Resolves the value of `--target` to a target.
//!
//! The part before the first colon selects a [`Kind`], which builds the [`Target`]. A program adds the kinds
//! that it links.

use std::fmt;
use std::sync::Arc;

use super::Observer;
use super::prepared::{Prepared, TargetInfo};
use crate::results::quoted;
use crate::results::story::Subject;
use crate::scenario::{Scenario, ScenarioKind};
use crate::targets::workload::{WorkloadReport, WorkloadRequest};
use crate::targets::{Builder, Fault};
use crate::wording::prefixed;

/// A requested target.
#[derive(Debug, Clone, Copy)]
pub struct TargetRequest<'a> {
    /// The full name: `exec:./adapter --fast`.
    pub name: &'a str,
    /// The part after the first colon: `./adapter --fast`.
    pub argument: Option<&'a str>,
    /// The flaw to enable.
    pub flaw: Option<&'a str>,
}

impl TargetRequest<'_> {
    /// Rejects a flaw, for kinds that support none.
    ///
    /// # Errors
    /// If a flaw was requested.
    pub fn no_flaw(&self) -> Result<(), String> {
        match self.flaw {
            None => Ok(()),
            Some(flaw) => Err(format!(
                "--flaw {flaw}: the target {} has no flaws to switch on; the targets model, reference, textbook and coordination-tcp have",
                self.name
            )),
        }
    }

    /// Rejects an argument after the colon, for kinds that take none.
    ///
    /// # Errors
    /// If an argument was given.
    pub fn no_argument(&self) -> Result<(), String> {
        match self.argument {
            None => Ok(()),
            Some(argument) => {
                Err(format!("--target {}: found {argument:?} after the colon, expected nothing", self.name))
            }
        }
    }
}

type Open = Box<dyn Fn(&TargetRequest<'_>) -> Result<Target, String> + Send + Sync>;
type BuilderFactory = Arc<dyn Fn() -> Result<Box<dyn Builder>, String> + Send + Sync>;
type RunWorkload = fn(Option<&str>, ScenarioKind, &WorkloadRequest<'_>) -> Result<WorkloadReport, Fault>;
type CheckControllers = fn(Option<u8>) -> Result<(), String>;

/// A kind of target.
pub struct Kind {
    /// Its syntax, such as `exec:COMMAND`.
    pub usage: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    open: Open,
}

impl Kind {
    /// Creates a kind. `open` builds its targets or returns an error message.
    pub fn new(
        usage: &'static str,
        summary: &'static str,
        open: impl Fn(&TargetRequest<'_>) -> Result<Target, String> + Send + Sync + 'static,
    ) -> Self {
        Self { usage, summary, open: Box::new(open) }
    }

    /// Creates a kind of Highwater's own, whose design is known and so is not calibrated.
    pub fn built_in<B>(
        usage: &'static str,
        summary: &'static str,
        with_flaw: fn(&str) -> Result<B, String>,
    ) -> Self
    where
        B: Builder + Clone + Default + Send + Sync + 'static,
    {
        Self::new(usage, summary, move |request| {
            request.no_argument()?;
            let builder = request.flaw.map_or(Ok(B::default()), with_flaw)?;
            let target = Target::new(request.name, usize::MAX, move || Ok(Box::new(builder.clone())));
            Ok(Target { is_foreign: false, ..target }.flawed(request.flaw))
        })
    }

    /// Opens a target of this kind.
    ///
    /// # Errors
    /// If the kind rejects the argument or the flaw.
    pub fn open(&self, request: &TargetRequest<'_>) -> Result<Target, String> {
        (self.open)(request)
    }

    /// The part before the colon.
    pub fn word(&self) -> &'static str {
        self.usage.split(':').next().unwrap_or(self.usage)
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Kind").field("usage", &self.usage).finish_non_exhaustive()
    }
}

/// A target: a factory for system builders, one per thread.
#[derive(Clone)]
pub struct Target {
    /// The name given to `--target`.
    pub name: String,
    /// The enabled flaw.
    pub flaw: Option<String>,
    /// How many cases it can play concurrently. 1 if systems share ports, processes or CPU time. See also
    /// [`threads`](Self::threads).
    pub at_once: usize,
    make: BuilderFactory,
    pub(super) knowledge: Arc<TargetInfo>,
    /// Whether its design must be calibrated. The designs of the models and the reference are known.
    pub(super) is_foreign: bool,
    /// See [`Self::of_processes`].
    pub(crate) starts_processes: bool,
    /// The value of `--threads`.
    pub(crate) asked: Option<usize>,
    /// See [`Self::with_workload`].
    pub(crate) workload: Option<RunWorkload>,
    /// See [`Self::with_controller_check`].
    controller_check: Option<CheckControllers>,
}

impl Target {
    /// Creates a target whose builders come from `make`. If the target cannot be reached, `make` fails with
    /// its address and the cause.
    pub fn new(
        name: impl Into<String>,
        at_once: usize,
        make: impl Fn() -> Result<Box<dyn Builder>, String> + Send + Sync + 'static,
    ) -> Self {
        let (name, at_once, make) = (name.into(), at_once.max(1), Arc::new(make));
        let (knowledge, asked) = (Arc::default(), None);
        Self {
            name,
            flaw: None,
            at_once,
            make,
            knowledge,
            is_foreign: true,
            starts_processes: false,
            asked,
            workload: None,
            controller_check: None,
        }
    }

    /// Creates a target whose systems are processes that mostly wait. Its builders decide how many run at once
    /// ([`Builder::at_once`]), and that may be more than there are cores.
    pub fn of_processes(
        name: impl Into<String>,
        make: impl Fn() -> Result<Box<dyn Builder>, String> + Send + Sync + 'static,
    ) -> Self {
        Self { starts_processes: true, ..Self::new(name, 1, make) }
    }

    /// Records how many systems the user wants at once, for a target [of processes](Self::of_processes).
    pub fn with_threads(self, asked: Option<usize>) -> Self {
        Self { asked, ..self }
    }

    /// Runs its workloads with this function in place of [`Builder::workload`]. The first argument is the flaw.
    pub fn with_workload(self, run: RunWorkload) -> Self {
        Self { workload: Some(run), ..self }
    }

    /// Whether the suite starts its servers, so that a workload can choose their number and inject faults.
    #[doc(hidden)]
    pub fn starts_servers(&self) -> bool {
        self.starts_processes || self.workload.is_some()
    }

    /// Uses this function in place of [`Builder::check_dedicated_controllers`].
    #[doc(hidden)]
    pub fn with_controller_check(self, check: CheckControllers) -> Self {
        Self { controller_check: Some(check), ..self }
    }

    /// See [`Builder::check_dedicated_controllers`].
    ///
    /// # Errors
    /// What the user has to change.
    #[doc(hidden)]
    pub fn check_dedicated_controllers(&self, nodes: Option<u8>) -> Result<(), String> {
        match self.controller_check {
            Some(check) => check(nodes),
            None => self.builder()?.check_dedicated_controllers(nodes),
        }
    }

    /// How many systems to run at once, given [`Options::threads`](super::Options::threads). For a target [of
    /// processes](Self::of_processes) that is 1 until [`find_at_once`](Self::find_at_once) has been called.
    pub fn threads(&self, threads: usize) -> usize {
        self.knowledge.at_once.get().copied().unwrap_or(threads.min(self.at_once)).max(1)
    }

    /// Lets one of its builders decide how many systems run at once, unless that is known.
    pub fn find_at_once(&self, builder: &mut dyn Builder, observer: &dyn Observer) {
        if !self.starts_processes {
            return;
        }
        self.knowledge.at_once.get_or_init(|| {
            builder.at_once(self.asked).unwrap_or_else(|why| {
                observer.note(&format!("playing one cluster at a time: {why}"));
                1
            })
        });
    }

    /// The flags that select this target and a seed, for a command that repeats a run.
    pub(crate) fn flags(&self, seed: u64) -> String {
        let flaw = prefixed(" --flaw ", self.flaw.as_deref().map(quoted));
        format!("--target {}{flaw} --seed {seed}", quoted(&self.name))
    }

    /// What a story of a scenario on this target is about.
    pub fn subject<'a>(&'a self, id: &'a str, scenario: &'a Scenario, repeat: &'a str) -> Subject<'a> {
        Subject { id, scenario, target: &self.name, flaw: self.flaw.as_deref(), repeat }
    }

    /// Records the flaw that is enabled in the target.
    pub fn flawed(self, flaw: Option<&str>) -> Self {
        Self { flaw: flaw.map(str::to_owned), ..self }
    }

    /// Creates a builder.
    ///
    /// # Errors
    /// If the target cannot be reached.
    pub fn builder(&self) -> Result<Box<dyn Builder>, String> {
        if let Some(halted) = self.knowledge.halted() {
            return Ok(halted);
        }
        let (builder, knowledge) = ((self.make)()?, Arc::clone(&self.knowledge));
        Ok(if self.is_foreign { Box::new(Prepared { builder, knowledge }) } else { builder })
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, flaw, at_once, .. } = self;
        let mut shown = f.debug_struct("Target");
        shown.field("name", name).field("flaw", flaw).field("at_once", at_once).finish_non_exhaustive()
    }
}

/// All kinds of target.
#[derive(Debug, Default)]
pub struct Registry {
    kinds: Vec<Kind>,
}

impl Registry {
    /// Adds a kind.
    pub fn add(&mut self, kind: Kind) {
        self.kinds.push(kind);
    }

    /// All kinds.
    pub fn kinds(&self) -> &[Kind] {
        &self.kinds
    }

    /// Opens the target with this name.
    ///
    /// # Errors
    /// If the kind is unknown, or it rejects the argument or the flaw.
    pub fn open(&self, name: &str, flaw: Option<&str>) -> Result<Target, String> {
        let (word, argument) =
            name.split_once(':').map_or((name, None), |(word, argument)| (word, Some(argument)));
        let kind = self.kinds.iter().find(|kind| kind.word() == word).ok_or_else(|| {
            let known: Vec<&str> = self.kinds.iter().map(|kind| kind.usage).collect();
            format!("--target {name}: no such target; the targets are {}", known.join(", "))
        })?;
        kind.open(&TargetRequest { name, argument, flaw })
    }
}

/// The error message for a flaw requested in a build without flaws, with the fix.
pub fn not_built(id: &str) -> String {
    format!(
        "the flaw {id} is not in this build; build the flaws in with `cargo build --release --features flaws`"
    )
}

// The former name.
#[doc(hidden)]
pub use TargetRequest as Wish;
