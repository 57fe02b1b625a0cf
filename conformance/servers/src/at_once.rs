//! Decides how many clusters of a launch file run at once. specs/launch.md describes the rules.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use highwater_conformance_suite::report::first_line;
use highwater_conformance_suite::targets::Fault;

use crate::ensemble::{runtime, wait_for_service};
use crate::machine::CORES;
use crate::nodes::{Footprint, Nodes};
use crate::ready::wait_for_brokers;
use crate::starter::Starter;
use crate::wire::Wire;

/// Clusters that need this much CPU time to start run one at a time.
const EXPENSIVE: Duration = Duration::from_secs(2);

/// The CPU time that one core may have to spend if all clusters start together.
const START_PER_CORE: Duration = Duration::from_secs(2);

/// Clusters mostly wait, but their timeouts are short.
const PER_CORE_MAX: usize = 7;
const AT_ONCE_MAX: usize = 16;

impl Starter {
    /// See `Builder::at_once`. `stop_own` stops the builder's cluster, which a trial could damage.
    pub(crate) fn at_once(&self, asked: Option<usize>, stop_own: impl FnOnce()) -> Result<usize, String> {
        let (launch, stated) = (&self.launch, self.launch.file.at_once);
        let programs = || launch.file.services.iter().chain([&launch.node]);
        if asked == Some(1) || programs().any(|program| !program.fixed_ports.is_empty()) {
            return Ok(1);
        }
        if let Some(stated) = stated {
            return Ok(asked.map_or(stated, |asked| asked.min(stated)));
        }
        let refusal = |why: &dyn std::fmt::Display| {
            format!("{why}. If several clusters can run at once, set at_once in {}", launch.origin)
        };
        let footprint = match launch.footprint.get() {
            Some(footprint) => footprint.clone(),
            None => self.serving().map_err(|fault| refusal(&fault))?.footprint(),
        };
        let count = asked.unwrap_or_else(|| affordable(&footprint, *CORES, available_memory()));
        if count == 1 {
            return Ok(1);
        }
        if programs().any(|program| program.wipe.is_some()) {
            return Err(refusal(&"`wipe` shows that the nodes store data outside {{dir}}"));
        }
        if let Some(shared) = &footprint.shared {
            return Err(refusal(shared));
        }
        stop_own();
        self.try_two().map(|()| count).map_err(|fault| {
            let why = if let Fault::Broken(why) = fault { why } else { fault.to_string() };
            refusal(&format!("beside another cluster, {}", first_line(&why)))
        })
    }

    /// Starts a second cluster beside a first, which must still serve afterwards.
    fn try_two(&self) -> Result<(), Fault> {
        let (mut first, _second) = (self.serving()?, self.serving()?);
        self.wait_until_ready(&mut first)
    }

    fn serving(&self) -> Result<Nodes, Fault> {
        let ready = |mut nodes| self.wait_until_ready(&mut nodes).map(|()| nodes);
        self.start(&self.launch.usual_ids(), &BTreeMap::new(), ready)
    }

    /// Waits until the nodes form a cluster or an ensemble.
    pub(crate) fn wait_until_ready(&self, nodes: &mut Nodes) -> Result<(), Fault> {
        let runtime = runtime()?;
        if self.launch.is_ensemble() {
            wait_for_service(&runtime, nodes)
        } else {
            wait_for_brokers(&runtime, &mut Wire::new(&nodes.places()), nodes)
        }
    }
}

/// How many such clusters the machine has room for.
fn affordable(footprint: &Footprint, cores: usize, memory: Option<u64>) -> usize {
    if footprint.cpu_time >= EXPENSIVE {
        return 1;
    }
    let by_time = START_PER_CORE.as_millis() * cores as u128 / footprint.cpu_time.as_millis().max(1);
    // Some cases need five nodes, and servers grow.
    let by_memory = memory.map_or(u64::MAX, |memory| memory / 4 / footprint.memory.max(1));
    let room = usize::try_from(by_time.min(by_memory.into())).unwrap_or(usize::MAX);
    room.min(PER_CORE_MAX * cores).clamp(1, AT_ONCE_MAX)
}

/// In bytes, within the container's limit if there is one.
fn available_memory() -> Option<u64> {
    let of_machine = fs::read_to_string("/proc/meminfo").ok()?;
    let kilobytes: u64 = of_machine.split_once("MemAvailable:")?.1.split_whitespace().next()?.parse().ok()?;
    let limit =
        fs::read_to_string("/sys/fs/cgroup/memory.max").ok().and_then(|text| text.trim().parse().ok());
    Some((1024 * kilobytes).min(limit.unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_are_limited_by_cpu_time_cores_and_memory() {
        let count = |milliseconds, megabytes: u64, cores| {
            let cpu_time = Duration::from_millis(milliseconds);
            affordable(&Footprint { cpu_time, memory: megabytes << 20, shared: None }, cores, Some(8 << 30))
        };
        assert_eq!([count(0, 30, 2), count(1_000, 30, 2), count(0, 30, 64)], [14, 4, 16]);
        assert_eq!([count(4_000, 30, 64), count(50, 1_000, 2), count(50, 9_000, 2)], [1, 2, 1]);
    }
}
