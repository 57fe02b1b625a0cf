//! `highwater conformance init`: writes a launch file or an adapter to start from.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufRead, Read, Write};
use std::path::Path;

use clap::ValueEnum;
use highwater_conformance_suite::results::quoted;
use highwater_conformance_suite::starter::{self, Starter};

use crate::arguments::{InitArguments, Language, SystemKind};
use crate::features::Feature;
use crate::output::{self, Exit, Failure};

/// The maximum length of an answer to a prompt.
const ANSWER_BYTES_MAX: u64 = 1024;

pub(super) fn run(arguments: &InitArguments) -> Result<Exit, Failure> {
    let kind = arguments.kind.map_or_else(|| ask("What do you want to test?", "--kind"), Ok)?;
    let language = || {
        Ok::<_, Failure>(
            match arguments.language.map_or_else(|| ask("In which language?", "--language"), Ok)? {
                Language::Rust => starter::Language::Rust,
                Language::Go => starter::Language::Go,
                Language::Java => starter::Language::Java,
                Language::Python => starter::Language::Python,
            },
        )
    };
    let starter = match kind {
        SystemKind::RaftCore => Starter::raft_core(language()?),
        SystemKind::RaftLibrary => Starter::raft_library(language()?),
        _ if arguments.language.is_some() => {
            return Err(Failure::usage(
                "--language: servers are tested through a launch file and need no code; omit the flag",
            ));
        }
        SystemKind::KafkaBroker => Starter::kafka_broker(),
        SystemKind::ZookeeperService => Starter::zookeeper_service(),
    };
    write(&arguments.directory, &starter)?;
    output::print(&next_steps(&arguments.directory, &starter))?;
    Ok(Exit::Holds)
}

/// Prompts on standard error for one of the values of `flag`, by number or name.
fn ask<T: ValueEnum>(question: &str, flag: &str) -> Result<T, Failure> {
    let choices: Vec<_> = T::value_variants().iter().filter_map(T::to_possible_value).collect();
    output::say(question);
    for (number, choice) in (1..).zip(&choices) {
        let help = choice.get_help().map(ToString::to_string).unwrap_or_default();
        output::say(format!("  {number}  {:<18} {help}", choice.get_name()).trim_end());
    }
    let names: Vec<&str> = choices.iter().map(|choice| choice.get_name()).collect();
    let refuse = |found: String| {
        Failure::usage(format!("{found}; answer with a number, or give {flag} {}", names.join("|")))
    };
    let mut answer = String::new();
    let read = io::stdin().lock().take(ANSWER_BYTES_MAX).read_line(&mut answer);
    read.map_err(|error| refuse(format!("the answer cannot be read: {error}")))?;
    let answer = answer.trim_start_matches('\u{feff}').trim();
    let by_number =
        answer.parse::<usize>().ok().and_then(|number| names.get(number.checked_sub(1)?).copied());
    T::from_str(by_number.unwrap_or(answer), true).map_err(|_| match answer {
        "" => refuse("no answer".to_owned()),
        answer => refuse(format!("{answer:?} is not one of the choices")),
    })
}

/// Writes the starter files, unless one of them already exists.
fn write(directory: &Path, starter: &Starter) -> Result<(), Failure> {
    let mut paths = starter.files.iter().map(|(path, _)| directory.join(path));
    if let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) {
        return Err(Failure::usage(format!(
            "{} exists, so nothing was written; choose a new directory: highwater conformance init DIRECTORY",
            path.display()
        )));
    }
    for (path, content) in &starter.files {
        let path = directory.join(path);
        (path.parent().map_or(Ok(()), fs::create_dir_all))
            .and_then(|()| File::create_new(&path)?.write_all(content.as_bytes()))
            .map_err(|error| Failure::output(&path, &error))?;
    }
    Ok(())
}

fn next_steps(directory: &Path, Starter { files, build, target, .. }: &Starter) -> String {
    let names: Vec<&str> = files.iter().map(|(path, _)| *path).collect();
    let mut text = format!("Wrote {}. Try it as it is:\n\n", names.join(", "));
    let adapter = target.strip_prefix("exec:");
    let commands = [
        (directory != Path::new(".")).then(|| format!("cd {}", quoted(&directory.to_string_lossy()))),
        build.map(str::to_owned),
        adapter.map(|command| format!("highwater adapter check {}", quoted(command))),
        Some(format!("highwater conformance --target {}", quoted(target))),
    ];
    for command in commands.iter().flatten() {
        let _ = writeln!(text, "  {command}");
    }
    let page = if adapter.is_some() { "specs/adapter.md" } else { "specs/launch.md" };
    let _ = writeln!(
        text,
        "\nThen plug in your system at the lines marked YOURS in {}. {page} has the details.",
        names[0]
    );
    if adapter.is_none() && !Feature::Full.is_built() {
        let _ = writeln!(text, "{}", Feature::Full.lacks("`--target launch:FILE`"));
    }
    text
}
