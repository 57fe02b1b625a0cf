//! Reads and validates launch files (specs/launch.md), and fills them in for a cluster.

mod check;
pub(crate) mod file;
pub(crate) mod scope;
pub(crate) mod template;
#[cfg(test)]
mod tests;
mod vars;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf, absolute};
use std::sync::OnceLock;

use highwater_conformance_suite::targets::{Capability, Fault};
use highwater_supervisor::network::Network;

use crate::features::Features;
use crate::nodes::Footprint;
use file::{Feature, File, Injected, Method, PowerLoss, Program, Protocol, Sizes};
use scope::ProcessRef;

/// The port that the suite talks to.
pub(crate) const CLIENT: &str = "client";

/// The port of a node's controller, if the launch file names it.
pub(crate) const CONTROLLER: &str = "controller";

/// Scenarios name nodes n1 to n9.
const NODES_MAX: usize = 9;

const FILE_BYTES_MAX: u64 = 1 << 20;

/// A validated launch file, which describes how to start a product's nodes.
#[derive(Debug)]
pub struct Launch {
    name: String,
    /// The file's name in messages.
    pub(crate) origin: String,
    here: PathBuf,
    pub(crate) file: File,
    pub(crate) node: Program,
    vars: BTreeMap<String, String>,
    /// The placeholders that its nodes use.
    used: BTreeSet<String>,
    /// Where Java keeps the product's classes.
    pub(crate) class_archive: Option<PathBuf>,
    /// What the first cluster used of the machine.
    pub(crate) footprint: OnceLock<Footprint>,
    /// What the first cluster's brokers reported.
    pub(crate) features: OnceLock<Features>,
    /// By how much the id of the first cluster's n1 exceeded its `{{node.id}}`.
    pub(crate) added_to_ids: OnceLock<i32>,
}

impl Launch {
    /// Reads a launch file and the environment variables that it names.
    ///
    /// # Errors
    /// The first mistake, with the file, the line or key, and the fix.
    pub fn read(path: &Path) -> Result<Self, String> {
        let origin = path.display().to_string();
        let unreadable = |error| format!("{origin}: {error}; expected a launch file (specs/launch.md)");
        let text = highwater_text::read(path, FILE_BYTES_MAX).map_err(unreadable)?;
        let whole = absolute(path).map_err(unreadable)?;
        Self::parse(&text, &origin, whole.parent().unwrap_or(&whole), &[])
    }

    /// Parses a launch file from text. `given` supplies values for some of its variables.
    pub(crate) fn parse(
        text: &str,
        origin: &str,
        here: &Path,
        given: &[(&str, &Path)],
    ) -> Result<Self, String> {
        let parsed = || {
            let mut file: File = toml::from_str(text).map_err(|error| syntax(text, &error))?;
            let node =
                file.node.take().ok_or("found no [node]; add it, with command = \"…\" (specs/launch.md)")?;
            let stem = Path::new(origin).file_stem().unwrap_or_default().to_string_lossy();
            let vars = vars::resolve(&file, here, given)?;
            let archive = file.java_class_archive.as_ref().map(|template| vars::filled(template, &vars));
            let archive = archive.transpose().map_err(|why| format!("java_class_archive: {why}"))?;
            let mut launch = Self {
                name: file.name.clone().unwrap_or_else(|| stem.into_owned()),
                origin: origin.to_owned(),
                here: here.to_owned(),
                class_archive: archive.map(|path| here.join(path)),
                used: BTreeSet::new(),
                footprint: OnceLock::new(),
                features: OnceLock::new(),
                added_to_ids: OnceLock::new(),
                file,
                node,
                vars,
            };
            launch.used = check::check(&launch, text)?;
            Ok(launch)
        };
        parsed().map_err(|why: String| format!("{origin}: {why}"))
    }

    /// Whether a first cluster has served, which shows that the command works.
    pub(crate) fn has_started(&self) -> bool {
        self.footprint.get().is_some()
    }

    /// The product's name in reports.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether it speaks ZooKeeper's protocol instead of Kafka's.
    pub fn is_ensemble(&self) -> bool {
        self.file.protocol == Protocol::ZooKeeper
    }

    /// Why links cannot be cut here, unless the file itself rules out cuts.
    pub fn obstacle_to_cuts(&self) -> Option<String> {
        self.method().err().filter(|_| self.survives(Injected::Cut) && self.sizes() != [1])
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = ProcessRef> + use<> {
        (0..self.file.services.len()).map(ProcessRef::Service)
    }

    pub(crate) fn program(&self, who: ProcessRef) -> &Program {
        match who {
            ProcessRef::Node(_) => &self.node,
            ProcessRef::Service(position) => &self.file.services[position],
        }
    }

    /// The name of the table that describes `who`, for messages.
    pub(crate) fn table(&self, who: ProcessRef) -> String {
        self.program(who).name.as_ref().map_or_else(|| "node".to_owned(), |name| format!("services.{name}"))
    }

    pub(crate) fn uses(&self, placeholder: &str) -> bool {
        self.used.contains(placeholder)
    }

    /// Whether a node can be a broker without being a controller.
    pub(crate) fn has_roles(&self) -> bool {
        !self.is_ensemble() && self.uses("process.roles")
    }

    /// Whether a workload may choose the nodes' ids.
    pub(crate) fn has_drawn_ids(&self) -> bool {
        self.uses("node.id")
    }

    /// Whether all ids in the file are surely `{{node.id}}`. With fixed ports, it may list the nodes without a placeholder.
    pub(crate) fn has_only_drawn_ids(&self) -> bool {
        self.has_drawn_ids() && !self.uses("id") && !self.uses("index") && self.node.fixed_ports.is_empty()
    }

    /// Whether a setting may name a path below `{{data}}`. A server in a container may see that directory elsewhere, and would lose
    /// what it wrote there.
    pub(crate) fn sees_data_directory(&self) -> bool {
        let lines = || self.node.files.values().flat_map(|text| text.0.lines()).map(str::trim);
        lines().any(|line| line == "dataDir={{data}}") && !lines().any(|line| line.starts_with("dataLogDir"))
    }

    /// Whether ZooKeeper's servers tell their roles.
    pub(crate) fn has_srvr(&self) -> bool {
        self.file.srvr.unwrap_or(true)
    }

    /// Whether a ZooKeeper server can be an observer.
    pub(crate) fn has_observers(&self) -> bool {
        self.is_ensemble() && self.uses("server.role")
    }

    fn each_setting(&self) -> &str {
        self.file.settings.each.as_deref().unwrap_or("{{key}}={{value}}")
    }

    fn sizes(&self) -> Vec<usize> {
        match &self.file.nodes {
            None => (1..=NODES_MAX).collect(),
            Some(Sizes::One(size)) => vec![*size],
            Some(Sizes::Several(sizes)) => sizes.clone(),
        }
    }

    /// The node ids of the cluster size that most cases need.
    pub(crate) fn usual_ids(&self) -> Vec<i32> {
        (1..).take(self.nearest_size(3)).collect()
    }

    /// The supported cluster size that is nearest to this one.
    pub(crate) fn nearest_size(&self, wanted: usize) -> usize {
        self.sizes().into_iter().min_by_key(|size| size.abs_diff(wanted)).unwrap_or(1)
    }

    /// The node ids of its smallest cluster.
    pub(crate) fn fewest_ids(&self) -> Vec<i32> {
        (1..).take(self.sizes().into_iter().min().unwrap_or(1)).collect()
    }

    pub(crate) fn survives(&self, fault: Injected) -> bool {
        !self.file.single_process && self.file.faults.as_ref().is_none_or(|faults| faults.contains(&fault))
    }

    /// The capabilities for its features and for all supported faults except cuts and power losses.
    pub(crate) fn capabilities(&self) -> BTreeSet<Capability> {
        let faults = [
            (Injected::Kill, Capability::Processes),
            (Injected::Stop, Capability::GracefulStop),
            (Injected::Wipe, Capability::LostDisks),
            (Injected::Pause, Capability::Pauses),
        ];
        let faults = faults.into_iter().filter(|(fault, _)| self.survives(*fault)).map(|(_, can)| can);
        faults.chain(self.has(Feature::EligibleLeaders).then_some(Capability::EligibleLeaders)).collect()
    }

    /// What a power loss takes from real nodes, or why they can have none.
    pub(crate) fn power_loss(&self) -> Result<PowerLoss, String> {
        let origin = &self.origin;
        if !self.survives(Injected::Kill) {
            return Err(format!("{origin} rules out kills"));
        }
        let which =
            self.file.power_loss.ok_or_else(|| format!("add power_loss = \"all-files\" to {origin}"))?;
        crate::power_loss::obstacle().map_or(Ok(which), |why| Err(why.to_owned()))
    }

    /// Whether the brokers have a feature. What they report overrides the file, which may serve several releases.
    pub(crate) fn has(&self, feature: Feature) -> bool {
        let is_declared = self.file.capabilities.contains(&feature);
        let reported = self.features.get().copied().unwrap_or_default();
        match feature {
            Feature::EligibleLeaders => reported.eligible_leaders.unwrap_or(is_declared),
            // This also needs the file's `setup`.
            Feature::VoterChanges => is_declared && reported.voter_changes != Some(false),
            Feature::DedicatedControllers => is_declared,
        }
    }

    fn advertises(&self) -> bool {
        self.used.iter().any(|name| name.starts_with("advertised.") || name == "proxy_host")
    }

    /// Whether links can be cut by proxies, even if namespaces are preferred.
    pub(crate) fn allows_proxies(&self) -> bool {
        let is_listed = self.file.cuts.as_ref().is_none_or(|cuts| cuts.contains(&Method::Proxies));
        is_listed && self.advertises() && self.survives(Injected::Cut) && self.sizes() != [1]
    }

    /// How links are cut here, or why they cannot be.
    pub(crate) fn method(&self) -> Result<Method, String> {
        if !self.survives(Injected::Cut) || self.sizes() == [1] {
            return Err(format!("{} rules out cuts", self.origin));
        }
        let mut obstacles = Vec::new();
        for &method in self.file.cuts.as_deref().unwrap_or(&[Method::Proxies, Method::Namespaces]) {
            obstacles.push(match method {
                Method::Proxies if self.advertises() => return Ok(method),
                Method::Proxies => {
                    "for proxies, let nodes reach each other at {{advertised.PORT}}".to_owned()
                }
                Method::Namespaces if !self.uses("host") => {
                    "for namespaces, let nodes listen on {{host}}".to_owned()
                }
                Method::Namespaces => match Network::obstacle() {
                    None => return Ok(method),
                    Some(obstacle) => format!("for namespaces, {obstacle}"),
                },
            });
        }
        Err(if obstacles.is_empty() { "`cuts` is empty".to_owned() } else { obstacles.join("; ") })
    }

    /// Translates a case's settings to the product's names.
    ///
    /// # Errors
    /// [`Fault::Unsupported`] if the product does not support that many nodes, or those settings.
    pub(crate) fn admit(
        &self,
        nodes: usize,
        settings: BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, Fault> {
        let (origin, rules) = (&self.origin, &self.file.settings);
        if !self.sizes().contains(&nodes) {
            return Err(Fault::Unsupported(format!(
                "{nodes} nodes: {origin} has nodes = {:?}",
                self.sizes()
            )));
        }
        let renamed = |(key, value): (String, String)| {
            let name = rules.rename.get(&key);
            let advice = if !self.uses("settings") && rules.env_prefix.is_none() {
                format!(
                    "add the line {{{{settings}}}} to the node's configuration file in {origin}, or to its command"
                )
            } else if name.is_none() && rules.only.as_ref().is_some_and(|only| !only.contains(&key)) {
                format!("add {key:?} to settings.only in {origin}")
            } else {
                return Ok((name.cloned().unwrap_or(key), value));
            };
            Err(Fault::Unsupported(format!("the setting {key}={value}: if the product has it, {advice}")))
        };
        settings.into_iter().map(renamed).collect()
    }
}

fn syntax(text: &str, error: &toml::de::Error) -> String {
    let message =
        error.message().replace("unknown field", "unknown key").replace("missing field", "missing key");
    let message = message.replace("unknown variant", "found");
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else { return message };
    let number = before.matches('\n').count();
    let line = text.lines().nth(number).unwrap_or_default().chars().filter(|c| !c.is_control());
    format!("line {}: {}\n  {}", number + 1, message.trim_end(), line.take(200).collect::<String>())
}
