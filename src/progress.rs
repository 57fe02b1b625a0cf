//! Shows a search's progress on standard error: one updating line on a terminal, otherwise plain lines.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytesize::ByteSize;
use highwater_model::check::{Observer, Progress, Saved};
use indicatif::{HumanCount, ProgressBar, ProgressStyle};

use crate::output;

/// The interval between plain lines.
const PLAIN_INTERVAL: Duration = Duration::from_secs(5);

/// A progress line: redrawn in place on a terminal, otherwise printed now and then.
#[derive(Default)]
pub(crate) struct Line {
    bar: Option<ProgressBar>,
    /// When the last plain line was printed.
    printed: Mutex<Duration>,
}

impl Line {
    pub(crate) fn new() -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let style =
                ProgressStyle::with_template("{spinner} {wide_msg}").expect("the template is constant");
            ProgressBar::new_spinner().with_style(style)
        });
        Self { bar, ..Self::default() }
    }

    pub(crate) fn update(&self, elapsed: Duration, text: String) {
        if let Some(bar) = &self.bar {
            bar.set_message(text);
            bar.tick();
        } else if let Ok(mut printed) = self.printed.lock()
            && elapsed.saturating_sub(*printed) >= PLAIN_INTERVAL
        {
            *printed = elapsed;
            output::say(&text);
        }
    }

    /// Prints a permanent line above this one.
    fn say(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.suspend(|| output::say(text)),
            None => output::say(text),
        }
    }

    pub(crate) fn clear(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Shows the progress of one search.
pub(crate) struct Shown {
    label: String,
    status: Line,
    /// Where the search spills when memory runs out.
    spill: Option<PathBuf>,
    disk_bytes: AtomicU64,
    /// The states in the orbits so far, if they are counted.
    represented: Option<AtomicU64>,
    abstracts: bool,
    /// Whether another process shows the progress.
    is_silent: bool,
}

impl Shown {
    /// Starts showing a search's progress.
    pub(crate) fn new(label: String) -> Self {
        Self { status: Line::new(), is_silent: false, ..Self::silent(label) }
    }

    /// Shows only errors.
    pub(crate) fn silent(label: String) -> Self {
        Self {
            label,
            status: Line::default(),
            spill: None,
            disk_bytes: AtomicU64::new(0),
            represented: None,
            abstracts: false,
            is_silent: true,
        }
    }

    /// Lets the search spill to this directory.
    pub(crate) fn spilling(self, directory: Option<&Path>) -> Self {
        Self { spill: directory.map(Path::to_owned), ..self }
    }

    /// Lets the search count the states that its orbits represent.
    pub(crate) fn counting_states(self, counts: bool) -> Self {
        Self { represented: counts.then(AtomicU64::default), ..self }
    }

    /// Lets the search use the model's abstraction.
    pub(crate) fn abstracting(self, abstracts: bool) -> Self {
        Self { abstracts, ..self }
    }

    /// Clears the progress line.
    pub(crate) fn finish(&self) {
        self.status.clear();
    }

    fn line(&self, progress: &Progress) -> String {
        let seconds = progress.elapsed.as_secs_f64();
        let rate = progress.unique as f64 / seconds.max(1e-3);
        if progress.processes > 1 {
            return self.shared(progress, rate);
        }
        let disk = match self.disk_bytes.load(Relaxed) {
            0 => String::new(),
            bytes => format!(", {} on disk", ByteSize(bytes)),
        };
        format!(
            "{}  {} states  {}/s  depth {}  queue {}  {}{disk}  {seconds:.0}s{}",
            self.label,
            HumanCount(progress.unique),
            HumanCount(rate as u64),
            progress.depth,
            HumanCount(progress.queue + progress.next),
            ByteSize(progress.memory_bytes),
            left(progress, rate),
        )
    }

    /// One line for all processes. The important parts fit in 80 columns.
    fn shared(&self, progress: &Progress, rate: f64) -> String {
        let Progress { processes, skew, .. } = *progress;
        format!(
            "{}  {} at {}/s  level {}  queue {}  skew {skew:.2}  sent {}B  {processes} processes  {}  {:.0}s{}",
            self.label,
            short(progress.unique),
            short(rate as u64),
            progress.depth,
            short(progress.queue + progress.next),
            short(progress.sent_bytes),
            ByteSize(progress.memory_bytes),
            progress.elapsed.as_secs_f64(),
            left(progress, rate),
        )
    }
}

/// Formats a number in at most five characters.
fn short(number: u64) -> String {
    let thousands = [(1_000_000_000_000, "T"), (1_000_000_000, "G"), (1_000_000, "M"), (1_000, "k")];
    match thousands.into_iter().find(|(unit, _)| number >= *unit) {
        None => number.to_string(),
        Some((unit, name)) if number >= 100 * unit => format!("{}{name}", number / unit),
        Some((unit, name)) => format!("{}.{}{name}", number / unit, number % unit * 10 / unit),
    }
}

/// A lower bound on the time left, shown once levels shrink. It is the time to expand the queued states.
fn left(progress: &Progress, rate: f64) -> String {
    let shrinking = progress.next < progress.queue;
    let seconds = (progress.queue + progress.next) as f64 / rate.max(1.0);
    if shrinking && seconds >= 1.0 { format!("  at least {seconds:.0}s left") } else { String::new() }
}

impl Observer for Shown {
    fn checkpoint(&self, saved: Result<Saved, &str>) {
        match saved {
            _ if self.is_silent => {}
            Ok(Saved { level, bytes, took }) => self.status.say(&format!(
                "{}  checkpoint after level {level}: {} in {:.1}s",
                self.label,
                ByteSize(bytes),
                took.as_secs_f64()
            )),
            Err(reason) => self.status.say(&format!("{}  no more checkpoints: {reason}", self.label)),
        }
    }

    fn abstracts(&self) -> bool {
        self.abstracts
    }

    fn represented(&self) -> Option<&AtomicU64> {
        self.represented.as_ref()
    }

    fn spill_directory(&self) -> Option<&Path> {
        self.spill.as_deref()
    }

    fn spill(&self, bytes: Result<u64, &str>) {
        match bytes {
            Ok(bytes) => self.disk_bytes.store(bytes, Relaxed),
            Err(reason) => self.status.say(&format!(
                "{}  cannot spill to {reason}; free some space there, or give --spill another disk",
                self.label
            )),
        }
    }

    fn progress(&self, progress: &Progress) {
        if !self.is_silent {
            self.status.update(progress.elapsed, self.line(progress));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_of_several_processes_says_what_matters_in_eighty_columns() {
        let progress = Progress {
            unique: 123_456_789_012,
            depth: 104,
            queue: 9_876_543_210,
            processes: 16,
            skew: 1.0345,
            sent_bytes: 98_765_432_109_876,
            elapsed: Duration::from_secs(100_000),
            ..Progress::default()
        };
        let line = Shown::new("zk-controller".to_owned()).line(&progress);
        // The spinner and a space precede the progress line.
        let shown: String = line.chars().take(78).collect();
        assert!(
            shown.starts_with("zk-controller  123G at 1.2M/s  level 104  queue 9.8G  skew 1.03  sent 98.7TB"),
            "{shown}"
        );
    }

    #[test]
    fn numbers_are_short() {
        let found = [0, 999, 1_000, 99_949, 100_000, 999_999, 1_000_000].map(short);
        assert_eq!(found, ["0", "999", "1.0k", "99.9k", "100k", "999k", "1.0M"]);
    }
}
