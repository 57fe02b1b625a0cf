//! The command line of `highwater compare`.

use std::time::Duration;

use clap::Args;

/// The most partitions that a request can create.
const PARTITIONS_MAX: i64 = 10_000;

/// What is measured.
#[derive(Debug, Clone, Args)]
pub struct CompareArguments {
    /// Comma-separated partition counts; 10,100,1000,10000 by default
    #[arg(long, value_name = "N,N", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=PARTITIONS_MAX))]
    pub partitions: Vec<u32>,
    /// The number of brokers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=9))]
    pub nodes: u16,
    /// Rounds per measurement, of which the median is shown; 3 by default
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=99))]
    pub rounds: Option<u16>,
    /// The broker session timeout, in both modes
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = time)]
    pub session_timeout: Duration,
    /// How long to pause the leader; 0s skips this measurement
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = humantime::parse_duration)]
    pub pause: Duration,
    /// A rough result in a minute: 10 and 100 partitions, one round
    #[arg(long)]
    pub quick: bool,
}

/// Parses a session timeout of 1 to 60 s. Shorter sessions expire spuriously on a busy machine.
fn time(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    match (Duration::from_secs(1)..=Duration::from_secs(60)).contains(&time) {
        true => Ok(time),
        false => Err("expected 1s to 60s".to_owned()),
    }
}

impl CompareArguments {
    pub(super) fn sizes(&self) -> Vec<u32> {
        let mut sizes = match (self.partitions.is_empty(), self.quick) {
            (false, _) => self.partitions.clone(),
            (true, true) => vec![10, 100],
            (true, false) => vec![10, 100, 1_000, 10_000],
        };
        sizes.sort_unstable();
        sizes.dedup();
        sizes
    }

    pub(super) fn repetitions(&self) -> u16 {
        self.rounds.unwrap_or(if self.quick { 1 } else { 3 })
    }
}
