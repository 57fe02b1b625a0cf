//! A background search that implements Stateright's `Checker` trait.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::thread::JoinHandle;
use std::time::Instant;

use highwater_search::{Progress, PropertyVerdict, Verdict};
use stateright::report::{ReportData, ReportDiscovery, Reporter};
use stateright::{Checker, Expectation, Path};

use crate::builder::{Plan, Settings};
use crate::run::Finished;
use crate::subject::{Route, Subject, Symmetry, guarded};
use crate::{Checkable, Results};

const POISONED: &str = "nothing panics while it is held";

/// State shared between the search and its owner.
pub(crate) struct Shared<M: Checkable> {
    pub(crate) model: M,
    pub(crate) symmetry: Option<Symmetry<M>>,
    fingerprint: fn(&M::State) -> u64,
    pub(crate) stop: AtomicBool,
    status: Mutex<Status>,
    ended: Condvar,
    finished: OnceLock<Finished>,
}

#[derive(Default)]
pub(crate) struct Status {
    pub(crate) progress: Progress,
    has_ended: bool,
}

impl<M: Checkable> Shared<M> {
    pub(crate) fn subject(&self, symmetric: bool) -> Subject<'_, M> {
        let symmetry = self.symmetry.as_ref().filter(|_| symmetric);
        Subject { model: &self.model, fingerprint: self.fingerprint, symmetry, grouping: None }
    }

    pub(crate) fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().expect(POISONED)
    }
}

/// A running or finished search. Its main methods are those of [`stateright::Checker`]. Dropping it stops the
/// search.
///
/// The counters can be read at any time. Everything else waits for the search to finish. If
/// [`Results::error`] has a message, `join`, `report`, the discoveries and the assertions panic with it. The
/// assertions also panic if the search did not decide their property.
pub struct Running<M: Checkable> {
    shared: Arc<Shared<M>>,
    handle: Option<JoinHandle<()>>,
}

impl<M: Checkable> Running<M> {
    pub(crate) fn spawn(
        Plan { model, symmetry, settings }: Plan<M>,
        fingerprint: fn(&M::State) -> u64,
        run: fn(&Shared<M>, &Settings<M>) -> Finished,
    ) -> Self {
        let shared = Arc::new(Shared {
            model,
            symmetry,
            fingerprint,
            stop: AtomicBool::new(false),
            status: Mutex::default(),
            ended: Condvar::new(),
            finished: OnceLock::new(),
        });
        let own = Arc::clone(&shared);
        let handle = std::thread::spawn(move || {
            let finished = guarded(|| run(&own, &settings)).unwrap_or_else(|message| {
                let mut results = Results::new(&settings.name);
                results.fail(format!("the checker panicked: {message}"), None);
                Finished { results, routes: Vec::new() }
            });
            own.finished.get_or_init(|| finished);
            own.status().has_ended = true;
            own.ended.notify_all();
        });
        Self { shared, handle: Some(handle) }
    }

    /// Waits for the search to finish. Unlike `join`, it never panics.
    pub fn results(&self) -> &Results {
        &self.shared.finished.wait().results
    }

    /// Asks the search to stop. It ends as incomplete.
    pub fn stop(&self) {
        self.shared.stop.store(true, Relaxed);
    }

    /// Waits for the search to finish, and panics if it had an error.
    #[track_caller]
    fn sound(&self) -> &Finished {
        let finished = self.shared.finished.wait();
        assert!(finished.results.error().is_none(), "{}", finished.results);
        finished
    }

    #[track_caller]
    fn path(&self, route: &Route) -> Path<M::State, M::Action> {
        self.shared.subject(true).path(route).unwrap_or_else(|message| panic!("{message}"))
    }

    /// Panics unless the search decided the property.
    #[track_caller]
    fn assert_decided(&self, name: &'static str) {
        let name = self.shared.model.property(name).name;
        let results = &self.sound().results;
        let mut properties = results.runs().iter().flat_map(|run| &run.properties);
        assert!(
            !properties.any(|property| property.name == name && property.verdict == PropertyVerdict::Unknown),
            "Discovery for \"{name}\" not found, but model checking is incomplete.\n{results}"
        );
    }

    /// Generated states, unique states and depth.
    fn counts(&self) -> (usize, usize, usize) {
        let Progress { generated, unique, depth, .. } = self.shared.status().progress;
        let run = self.shared.finished.get().and_then(|finished| finished.results.runs().first());
        let (generated, unique, depth) =
            run.map_or((generated, unique, depth), |run| (run.generated, run.unique, run.depth));
        (generated as usize, unique as usize, depth as usize)
    }
}

impl<M: Checkable> Drop for Running<M> {
    fn drop(&mut self) {
        self.stop();
    }
}

impl<M: Checkable> Checker<M> for Running<M> {
    fn model(&self) -> &M {
        &self.shared.model
    }

    fn state_count(&self) -> usize {
        self.counts().0
    }

    fn unique_state_count(&self) -> usize {
        self.counts().1
    }

    fn max_depth(&self) -> usize {
        self.counts().2
    }

    fn handles(&mut self) -> Vec<JoinHandle<()>> {
        self.handle.take().into_iter().collect()
    }

    fn is_done(&self) -> bool {
        self.shared.finished.get().is_some()
    }

    #[track_caller]
    fn join(self) -> Self {
        self.sound();
        self
    }

    #[track_caller]
    fn discoveries(&self) -> HashMap<&'static str, Path<M::State, M::Action>> {
        self.sound().routes.iter().map(|(name, route)| (*name, self.path(route))).collect()
    }

    #[track_caller]
    fn discovery(&self, name: &'static str) -> Option<Path<M::State, M::Action>> {
        let (_, route) = self.sound().routes.iter().find(|(found, _)| *found == name)?;
        Some(self.path(route))
    }

    #[track_caller]
    fn join_and_report<R: Reporter<M> + Send>(self, reporter: &mut R) -> Self {
        self.report(reporter)
    }

    /// Unlike Stateright's, this returns as soon as the search ends.
    #[track_caller]
    fn report<R: Reporter<M>>(self, reporter: &mut R) -> Self {
        let began = Instant::now();
        let data = |done| {
            let (total_states, unique_states, max_depth) = self.counts();
            ReportData { total_states, unique_states, max_depth, duration: began.elapsed(), done }
        };
        while !self.is_done() {
            reporter.report_checking(data(false));
            let delay = reporter.delay();
            let waited =
                self.shared.ended.wait_timeout_while(self.shared.status(), delay, |status| !status.has_ended);
            drop(waited.expect(POISONED));
        }
        let classified = |(name, path)| {
            (name, ReportDiscovery { path, classification: self.discovery_classification(name) })
        };
        let discoveries: BTreeMap<_, _> = self.discoveries().into_iter().map(classified).collect();
        reporter.report_checking(data(true));
        reporter.report_discoveries(self.model(), discoveries);
        self
    }

    #[track_caller]
    fn assert_properties(&self) {
        let Finished { results, routes } = self.sound();
        let properties = self.shared.model.properties();
        // Check discoveries first. A counterexample is more useful than a property left undecided because of
        // it.
        let (found, others): (Vec<_>, Vec<_>) =
            properties.iter().partition(|property| routes.iter().any(|(name, _)| *name == property.name));
        for property in found.into_iter().chain(others) {
            match property.expectation {
                Expectation::Sometimes => _ = self.assert_any_discovery(property.name),
                Expectation::Always | Expectation::Eventually => self.assert_no_discovery(property.name),
            }
        }
        assert!(results.verdict() == Verdict::Holds, "Model checking is incomplete.\n{results}");
    }

    #[track_caller]
    fn assert_any_discovery(&self, name: &'static str) -> Path<M::State, M::Action> {
        if let Some(path) = self.discovery(name) {
            return path;
        }
        self.assert_decided(name);
        panic!("Discovery for \"{name}\" not found.\n{}", self.results());
    }

    #[track_caller]
    fn assert_no_discovery(&self, name: &'static str) {
        if let Some(path) = self.discovery(name) {
            let (classification, last) = (self.discovery_classification(name), path.last_state());
            panic!("Unexpected \"{name}\" {classification} {path}Last state: {last:?}\n\n{}", self.results());
        }
        self.assert_decided(name);
    }
}
