//! Starts the nodes of a launch file. Shared by the cluster and ensemble builders.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use highwater_conformance_suite::targets::{Capability, Fault};
use highwater_supervisor::Scratch;

use crate::Launch;
use crate::launch::file::Method;
use crate::nodes::{Nodes, Plan, tells_of_taken_port};

pub(crate) struct Starter {
    pub(crate) launch: Arc<Launch>,
    /// `{{cache}}`.
    cache: Rc<Scratch>,
    /// How links are cut, or why they cannot be.
    method: Result<Method, String>,
    /// Whether the next nodes must be behind proxies.
    holds_messages: bool,
    /// Which of the next nodes are not controllers.
    pub(crate) non_voters: Vec<i32>,
}

impl Starter {
    pub(crate) fn new(launch: Arc<Launch>) -> Result<Self, Fault> {
        let cache = Scratch::new("hw-cache-")
            .map_err(|error| Fault::Broken(format!("no temporary directory: {error}; set TMPDIR")))?;
        Ok(Self {
            method: launch.method(),
            cache: Rc::new(cache),
            launch,
            holds_messages: false,
            non_voters: Vec::new(),
        })
    }

    pub(crate) fn unlinked(&self) -> Option<&str> {
        self.method.as_ref().err().map(String::as_str)
    }

    /// The capabilities that come from the launch file.
    pub(crate) fn capabilities(&self) -> BTreeSet<Capability> {
        let mut all = self.launch.capabilities();
        all.extend(self.method.is_ok().then_some(Capability::Links));
        all.extend(self.capabilities_on_request());
        all
    }

    pub(crate) fn capabilities_on_request(&self) -> BTreeSet<Capability> {
        let all = [
            self.launch.allows_proxies().then_some(Capability::LateMessages),
            self.launch.has_roles().then_some(Capability::BrokersAlone),
            self.launch.power_loss().is_ok().then_some(Capability::LostTails),
        ];
        all.into_iter().flatten().collect()
    }

    pub(crate) fn request(&mut self, needs: &BTreeSet<Capability>) {
        self.holds_messages = needs.contains(&Capability::LateMessages) && self.launch.allows_proxies();
    }

    fn next_method(&self) -> Option<Method> {
        if self.holds_messages { Some(Method::Proxies) } else { self.method.clone().ok() }
    }

    /// Whether these nodes have the links and the roles that the next ones would.
    pub(crate) fn would_start(&self, nodes: &Nodes) -> bool {
        nodes.messages().is_some() == (self.next_method() == Some(Method::Proxies))
            && nodes.non_voters() == self.non_voters
    }

    pub(crate) fn plan<'a>(&self, ids: &'a [i32], settings: &'a BTreeMap<String, String>) -> Plan<'a> {
        let java_class_option = match self.launch.class_archive.as_ref().filter(|archive| archive.is_file()) {
            // Java ignores an archive from other jars or another Java version.
            Some(archive) => format!("-XX:SharedArchiveFile={}", archive.display()),
            None => "-Xshare:auto".to_owned(),
        };
        Plan {
            ids,
            settings,
            method: self.next_method(),
            java_class_option,
            is_dynamic: false,
            non_voters: self.non_voters.clone(),
            has_dedicated_controllers: false,
            id_offset: 0,
            judges_exits: true,
        }
    }

    /// Sets nodes up, and leaves them down.
    pub(crate) fn prepare(&self, ids: &[i32], settings: &BTreeMap<String, String>) -> Result<Nodes, Fault> {
        Nodes::prepare(&self.launch, &self.cache, &self.plan(ids, settings))
    }

    /// Starts nodes, and lets `serve` wait for them.
    pub(crate) fn start<T>(
        &self,
        ids: &[i32],
        settings: &BTreeMap<String, String>,
        serve: impl Fn(Nodes) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.start_as(&self.plan(ids, settings), serve)
    }

    /// Starts the nodes of this plan, and lets `serve` wait for them.
    pub(crate) fn start_as<T>(
        &self,
        plan: &Plan<'_>,
        serve: impl Fn(Nodes) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let attempt = || Nodes::launch(&self.launch, &self.cache, plan).and_then(&serve);
        match attempt() {
            // Another program can take a port after it was picked.
            Err(Fault::Broken(why)) if tells_of_taken_port(&why) => attempt(),
            done => done,
        }
    }

    /// Makes Java record the product's class archive, unless it already exists. `exercise` uses the nodes and
    /// stops n1.
    pub(crate) fn record_classes(
        &self,
        exercise: impl FnOnce(Nodes) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let Some(archive) = self.launch.class_archive.as_ref().filter(|archive| !archive.exists()) else {
            return Ok(());
        };
        // If the archive cannot be stored, Java runs without it.
        let Some(Ok(scratch)) = archive.parent().map(|home| Scratch::within(home, "classes-")) else {
            return Ok(());
        };
        let recorded = scratch.path().join("classes.jsa");
        let plan = Plan {
            ids: &self.launch.fewest_ids(),
            settings: &BTreeMap::new(),
            method: None,
            is_dynamic: false,
            non_voters: Vec::new(),
            has_dedicated_controllers: false,
            id_offset: 0,
            judges_exits: false,
            java_class_option: format!("-XX:ArchiveClassesAtExit={}", recorded.display()),
        };
        exercise(Nodes::launch(&self.launch, &self.cache, &plan)?)?;
        // A concurrent run may already have written the same archive.
        std::fs::rename(&recorded, archive).map_err(|error| {
            Fault::Broken(format!(
                "{}: Java recorded no classes ({error}); pass {{{{java_class_option}}}} to java, or remove java_class_archive",
                self.launch.origin
            ))
        })
    }
}
