//! How many cores the machine has, and how busy they are.

use std::sync::LazyLock;

/// Those that this process may use. Asking for it reads several files.
pub(crate) static CORES: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));

/// The threads of the whole machine at one moment, also outside a container. There are none without Linux's `/proc`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    /// How many run or wait for a core, other than the caller.
    pub(crate) runnable: u32,
    /// How many wait for a disk.
    pub(crate) blocked: u32,
    /// The machine's, which may be more than [`CORES`].
    pub(crate) cores: usize,
}

impl Load {
    pub(crate) fn now() -> Self {
        Self::parse(&std::fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn parse(stat: &str) -> Self {
        let values = |name: &'static str| stat.lines().filter_map(move |line| line.strip_prefix(name));
        let count = |name| values(name).find_map(|value| value.trim().parse().ok()).unwrap_or(0_u32);
        Self {
            runnable: count("procs_running").saturating_sub(1),
            blocked: count("procs_blocked"),
            cores: values("cpu").filter(|rest| !rest.starts_with(' ')).count(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_counts_neither_the_caller_nor_the_sum_of_the_cores() {
        let stat = "cpu  9 0 9\ncpu0 4 0 4\ncpu1 5 0 5\nctxt 70\nprocs_running 6\nprocs_blocked 1\n";
        assert_eq!(Load::parse(stat), Load { runnable: 5, blocked: 1, cores: 2 });
        assert_eq!(Load::parse(""), Load::default());
    }
}
