//! State shared by all builders of one target: its design, calibrated once, and whether it has been halted.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crate::play::calibrate;
use crate::scenario::ScenarioKind;
use crate::targets::design::Design;
use crate::targets::workload::{WorkloadReport, WorkloadRequest};
use crate::targets::{Builder, Capability, Fault, Setup, System};

#[derive(Default)]
pub(super) struct TargetInfo {
    design: Mutex<Option<Design>>,
    /// Why no more cases are played, and how the target had described itself.
    halted: OnceLock<Halted>,
    /// Why no more scenarios are played. Unlike a halt, this leaves the workload, which can tell what is wrong.
    pub(super) no_system: OnceLock<String>,
    /// How many systems of a target of processes run at once.
    pub(super) at_once: OnceLock<usize>,
}

impl TargetInfo {
    /// Skips all later cases for this reason.
    pub(super) fn halt(&self, builder: &dyn Builder, because: String) {
        self.halted.get_or_init(|| Halted {
            name: builder.name(),
            capabilities: builder.capabilities(),
            because,
        });
    }

    pub(super) fn halted(&self) -> Option<Box<dyn Builder>> {
        self.halted.get().map(|halted| Box::new(halted.clone()) as _)
    }
}

/// A builder that calibrates before its first quorum.
pub(super) struct Prepared {
    pub(super) builder: Box<dyn Builder>,
    pub(super) knowledge: Arc<TargetInfo>,
}

impl Prepared {
    fn prepare(&mut self, setup: &Setup) -> Result<(), Fault> {
        use Capability as C;
        if let Some(why) = self.knowledge.no_system.get() {
            return Err(Fault::Unsupported(why.clone()));
        }
        let can = self.capabilities();
        // A target that answers KIP-595's requests is held to KRaft's design.
        let is_library = [C::Quorum, C::Timers, C::Messages].iter().all(|one| can.contains(one))
            && !can.contains(&C::Probes);
        if is_library && !setup.quorum.is_empty() {
            let mut design = self.knowledge.design.lock().unwrap_or_else(PoisonError::into_inner);
            if design.is_none() {
                let design = design.insert(Design::default());
                calibrate(self.builder.as_mut(), design, setup.seed)?;
                design.declared = self.builder.design().declared;
            }
            design.iter().try_for_each(Design::check_declared)?;
        }
        Ok(())
    }
}

impl Builder for Prepared {
    fn name(&self) -> String {
        self.builder.name()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        self.builder.capabilities()
    }

    fn capabilities_on_request(&self) -> BTreeSet<Capability> {
        self.builder.capabilities_on_request()
    }

    fn request(&mut self, needs: &BTreeSet<Capability>) {
        self.builder.request(needs);
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.prepare(setup)?;
        self.builder.build(setup)
    }

    fn build_dynamic(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.prepare(setup)?;
        self.builder.build_dynamic(setup)
    }

    fn build_live(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.builder.build_live(setup)
    }

    fn fuzz(&mut self, core: &str, seed: u64) -> Result<(), Fault> {
        self.builder.fuzz(core, seed)
    }

    fn check_dedicated_controllers(&self, nodes: Option<u8>) -> Result<(), String> {
        self.builder.check_dedicated_controllers(nodes)
    }

    fn workload(
        &mut self,
        about: ScenarioKind,
        request: &WorkloadRequest<'_>,
    ) -> Result<WorkloadReport, Fault> {
        self.builder.workload(about, request)
    }

    fn at_once(&mut self, asked: Option<usize>) -> Result<usize, String> {
        self.builder.at_once(asked)
    }

    fn stop_kept_processes(&mut self) {
        self.builder.stop_kept_processes();
    }

    fn design(&self) -> Design {
        self.knowledge.design.lock().unwrap_or_else(PoisonError::into_inner).clone().unwrap_or_default()
    }

    fn unusable(&self) -> Option<String> {
        let differs = || self.design().check_declared().is_err();
        self.builder.unusable().or_else(|| differs().then(|| "the design is not the declared one".to_owned()))
    }
}

#[derive(Clone)]
struct Halted {
    name: String,
    capabilities: BTreeSet<Capability>,
    because: String,
}

impl Builder for Halted {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        self.capabilities.clone()
    }

    fn build(&mut self, _setup: &Setup) -> Result<Box<dyn System>, Fault> {
        Err(Fault::Unsupported(self.because.clone()))
    }

    fn build_dynamic(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build(setup)
    }
}
