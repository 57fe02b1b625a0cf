//! Targets, and the registry that opens them by name.

use std::fmt;
use std::sync::Arc;

use highwater_conformance_suite::suite::{self as current, TargetRequest};

use super::system::{AsCurrent, AsFrozen, Builder};

/// A target: a factory for system builders, one per thread.
pub struct Target {
    /// The name given to `--target`.
    pub name: String,
    /// The enabled flaw.
    pub flaw: Option<String>,
    /// How many cases it can play concurrently. 1 if systems share ports, processes or CPU time.
    pub at_once: usize,
    inner: current::Target,
}

impl From<current::Target> for Target {
    fn from(inner: current::Target) -> Self {
        Self { name: inner.name.clone(), flaw: inner.flaw.clone(), at_once: inner.at_once, inner }
    }
}

impl Target {
    /// See [`current::Target::new`].
    pub fn new(
        name: impl Into<String>,
        at_once: usize,
        make: impl Fn() -> Result<Box<dyn Builder>, String> + Send + Sync + 'static,
    ) -> Self {
        current::Target::new(name, at_once, move || Ok(Box::new(AsCurrent(make()?)))).into()
    }

    pub(crate) fn current(&self) -> current::Target {
        let mut target = self.inner.clone().flawed(self.flaw.as_deref());
        (target.name, target.at_once) = (self.name.clone(), self.at_once);
        target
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
        Ok(Box::new(AsFrozen(self.inner.builder()?)))
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}

/// A kind of target.
pub struct Kind {
    /// Its syntax, such as `exec:COMMAND`.
    pub usage: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    inner: Arc<current::Kind>,
}

impl Kind {
    /// Creates a kind. `open` builds its targets or returns an error message.
    pub fn new(
        usage: &'static str,
        summary: &'static str,
        open: impl Fn(&TargetRequest<'_>) -> Result<Target, String> + Send + Sync + 'static,
    ) -> Self {
        Self::of(current::Kind::new(usage, summary, move |request| Ok(open(request)?.current())))
    }

    fn of(inner: current::Kind) -> Self {
        Self { usage: inner.usage, summary: inner.summary, inner: Arc::new(inner) }
    }

    fn current(&self) -> current::Kind {
        let inner = Arc::clone(&self.inner);
        current::Kind::new(self.usage, self.summary, move |request| inner.open(request))
    }

    /// The part before the colon.
    pub fn word(&self) -> &'static str {
        self.current().word()
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}

/// All kinds of target. By default they are `model`, `reference` and `textbook`.
#[derive(Debug)]
pub struct Registry {
    kinds: Vec<Kind>,
}

impl Default for Registry {
    fn default() -> Self {
        Self { kinds: highwater_conformance_reference::kinds().map(Kind::of).into() }
    }
}

impl Registry {
    pub(crate) fn current(&self) -> current::Registry {
        let mut registry = current::Registry::default();
        self.kinds.iter().for_each(|kind| registry.add(kind.current()));
        registry
    }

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
        self.current().open(name, flaw).map(Into::into)
    }
}
