//! What a running cluster uses of the machine, which decides whether several can run at once.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_supervisor::Process;

use super::Nodes;
use super::layout::label;
use crate::launch::scope::ProcessRef;

/// Measured when a cluster has just become ready.
#[derive(Debug, Clone)]
pub(crate) struct Footprint {
    pub(crate) cpu_time: Duration,
    /// In bytes.
    pub(crate) memory: u64,
    /// Something that it would share with another cluster.
    pub(crate) shared: Option<String>,
}

impl Nodes {
    pub(crate) fn footprint(&self) -> Footprint {
        let trees = || self.processes.values().map(Process::tree);
        let mut processes = self.processes.iter();
        let shared = processes.find_map(|(who, process)| self.shared_by(*who, process));
        Footprint {
            cpu_time: trees().map(|tree| tree.cpu_time()).sum(),
            memory: trees().map(|tree| tree.memory()).sum(),
            shared: shared.or_else(|| self.data_elsewhere()),
        }
    }

    /// How long each running node and service has waited for a core so far.
    pub(crate) fn run_delays(&self) -> Option<Vec<Duration>> {
        self.processes.values().map(|process| process.tree().run_delay()).collect()
    }

    /// A port or a file that the process has open, and that the suite did not give it.
    fn shared_by(&self, who: ProcessRef, process: &Process) -> Option<String> {
        let name = label(&self.launch, who);
        let has_own_ports = matches!(who, ProcessRef::Node(_)) && self.instance(who).network.is_some();
        let is_given =
            |port: &u16| self.layout.sites.values().any(|site| site.ports.values().any(|one| one == port));
        if let Some(port) = process.tree().listening().iter().find(|port| !has_own_ports && !is_given(port)) {
            return Some(format!("{name} listens on port {port}, which is not in `ports`"));
        }
        let own = self.layout.sites.values().map(|site| &site.dir).chain([&self.logs, &self.layout.cache]);
        let own: Vec<PathBuf> = own.filter_map(|directory| directory.canonicalize().ok()).collect();
        // It may have inherited a file from whoever started the suite.
        let inherited = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
        let inherited: Vec<PathBuf> = inherited.filter_map(|link| fs::read_link(link.path()).ok()).collect();
        let is_own = |file: &PathBuf| {
            own.iter().any(|directory| file.starts_with(directory)) || inherited.contains(file)
        };
        let file = process.tree().written_files().into_iter().find(|file| !is_own(file))?;
        Some(format!("{name} writes to {}, outside {{{{dir}}}}", file.display()))
    }

    /// Nodes that have written nothing to their directories may keep their data at a fixed path.
    fn data_elsewhere(&self) -> Option<String> {
        let has_written = |(who, _): (&ProcessRef, &Process)| {
            files_below(&self.layout.sites[who].dir) > self.launch.program(*who).files.len()
        };
        (!self.processes.iter().any(has_written))
            .then(|| "the nodes have written nothing to {{dir}}".to_owned())
    }
}

fn files_below(directory: &Path) -> usize {
    let count = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => files_below(&entry.path()),
        Ok(kind) => usize::from(kind.is_file()),
        Err(_) => 0,
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(count).sum()
}
