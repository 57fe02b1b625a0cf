//! Transcripts: [goldenscript](https://docs.rs/goldenscript) files of commands, each followed by its expected output.
//!
//! A [`Script`] supplies the verbs of one core. A world with a network gets the [common ones](network_verb) from here.
//! Run the tests with `UPDATE_GOLDENFILES=1` to rewrite the expected output.

mod args;
mod network;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;
use std::{fs, thread};

pub use args::{Args, Name};
use goldenscript::{Command, Context, Runner};
pub use network::{Body, Envelope, for_each_selected, network_verb};

/// The result of a command.
pub type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// The verbs of a transcript.
pub trait Script {
    /// Runs one command and returns its output. Arguments that it leaves unused are an error.
    ///
    /// An output line `BROKEN name`, with an optional `: detail`, reports a violated property without ending the transcript.
    fn run(&mut self, verb: &str, args: &mut Args<'_>) -> Outcome<String>;
}

struct Player<'a, S> {
    script: &'a mut S,
    broken: BTreeSet<String>,
}

impl<S: Script> Runner for Player<'_, S> {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Outcome<String> {
        let mut args = Args::new(command, context);
        let output = self.script.run(&command.name, &mut args)?;
        args.reject_next()?;
        let broken = output.lines().filter_map(|line| line.strip_prefix("BROKEN ")?.split(':').next());
        self.broken.extend(broken.map(str::to_owned));
        Ok(output)
    }
}

/// Runs every transcript in `folder` on a new script. Panics if any output differs, a property is violated, or there are fewer than `least` files.
pub fn check_folder<S: Script>(folder: &str, least: usize, new: impl Fn() -> S + Sync) {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{folder}: {error}"));
    let paths: BTreeSet<_> = entries.map(|entry| entry.expect("a directory entry").path()).collect();
    assert!(paths.len() >= least, "{folder} has {} transcripts, expected at least {least}", paths.len());
    let check = |path: &Path| {
        let mut player = Player { script: &mut new(), broken: BTreeSet::new() };
        goldenscript::run(&mut player, path).unwrap_or_else(|error| panic!("{error}"));
        assert!(player.broken.is_empty(), "violated: {:?}", player.broken);
    };
    // A thread for each file puts its name in a panic message, and lets the other files run.
    let fails = |path: &&std::path::PathBuf| {
        let builder = thread::Builder::new().name(path.display().to_string());
        thread::scope(|scope| builder.spawn_scoped(scope, || check(path)).expect("a thread").join().is_err())
    };
    let failed: Vec<_> = paths.iter().filter(fails).collect();
    assert!(failed.is_empty(), "these transcripts failed: {failed:#?}");
}

/// Runs the commands in `text` and ignores their output. Returns the properties reported as `BROKEN`, or the error of the first command that failed.
pub fn play(script: &mut impl Script, text: &str) -> Result<BTreeSet<String>, String> {
    let mut player = Player { script, broken: BTreeSet::new() };
    goldenscript::generate(&mut player, text).map_err(|error| error.to_string())?;
    Ok(player.broken)
}
