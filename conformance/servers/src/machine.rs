//! How many cores the machine has, and how busy they are.

use std::sync::LazyLock;

/// Those that this process may use. Asking for it reads several files.
pub(crate) static CORES: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));

/// Whether the suite, and so each server that it starts, runs under `nice`.
static HAS_LOW_PRIORITY: LazyLock<bool> =
    LazyLock::new(|| rustix::process::getpriority_process(None).is_ok_and(|nice| nice > 0));

/// That of the whole machine, also outside a container. There is none without Linux's `/proc`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    /// How many threads run or wait for a core, other than the caller.
    pub(crate) runnable: u32,
    /// How many wait for a disk.
    pub(crate) blocked: u32,
    /// The clock ticks that the cores have worked so far, and those in which they had nothing to do.
    pub(crate) busy_ticks: u64,
    pub(crate) idle_ticks: u64,
    /// Outside the kernel, those of threads with the usual priority, and those of threads under `nice`.
    pub(crate) user_ticks: u64,
    pub(crate) nice_ticks: u64,
}

impl Load {
    pub(crate) fn now() -> Self {
        Self::parse(&std::fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn parse(stat: &str) -> Self {
        let line = |name| stat.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let count = |name| line(name).trim().parse().unwrap_or(0_u32);
        let mut ticks = line("cpu ").split_whitespace().map(|ticks| ticks.parse().unwrap_or(0_u64));
        let [user, nice, system, idle, iowait, irq, softirq, steal] =
            [(); 8].map(|()| ticks.next().unwrap_or(0));
        Self {
            runnable: count("procs_running").saturating_sub(1),
            blocked: count("procs_blocked"),
            busy_ticks: user + nice + system + irq + softirq + steal,
            idle_ticks: idle + iowait,
            user_ticks: user,
            nice_ticks: nice,
        }
    }

    /// The share of their time that the cores have worked since then.
    pub(crate) fn utilisation_since(self, earlier: Self) -> f64 {
        let busy = self.busy_ticks.saturating_sub(earlier.busy_ticks);
        let idle = self.idle_ticks.saturating_sub(earlier.idle_ticks);
        busy as f64 / (busy + idle).max(1) as f64
    }

    /// How many cores the suite and its servers have had to share with others since then. Under `nice` they get only what is left.
    pub(crate) fn cores_since(self, earlier: Self) -> f64 {
        *CORES as f64 * if *HAS_LOW_PRIORITY { self.share_left_since(earlier) } else { 1.0 }
    }

    /// The share of their time that threads with the usual priority have not taken. It is never 0.
    fn share_left_since(self, earlier: Self) -> f64 {
        let taken = self.user_ticks.saturating_sub(earlier.user_ticks);
        let left = (self.nice_ticks + self.idle_ticks)
            .saturating_sub(earlier.nice_ticks + earlier.idle_ticks)
            .max(1);
        left as f64 / (taken + left) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_for_a_disk_are_idle_time_and_the_caller_is_no_load() {
        let stat = "cpu  40 1 30 20 5 1 1 2 9 9\ncpu0 4 0 4\nctxt 70\nprocs_running 6\nprocs_blocked 1\n";
        let load = Load::parse(stat);
        assert_eq!(
            load,
            Load { runnable: 5, blocked: 1, busy_ticks: 75, idle_ticks: 25, user_ticks: 40, nice_ticks: 1 }
        );
        assert_eq!(load.utilisation_since(Load { busy_ticks: 70, idle_ticks: 10, ..load }), 0.25);
    }

    #[test]
    fn low_priority_is_left_what_the_usual_one_does_not_take() {
        let earlier = Load::parse("cpu  100 100 100 100");
        let left = |ticks: &str| Load::parse(&format!("cpu  {ticks}")).share_left_since(earlier);
        assert_eq!(
            [left("190 110 150 100"), left("100 200 150 100"), left("150 100 100 150")],
            [0.1, 1.0, 0.5]
        );
        assert_eq!([left("199 100 100 100"), left("100 100 100 100")], [0.01, 1.0]);
    }

    #[test]
    fn machine_without_proc_is_idle() {
        assert_eq!(Load::parse(""), Load::default());
        assert_eq!(Load::default().utilisation_since(Load::default()), 0.0);
    }
}
