//! Writes a command line for every subcommand, option, alias and enumerated value.
//!
//! `.ci/api --record` compiles this file into the unit tests of a release's command. Lines are only parsed.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command};

/// Values to try where none are listed.
const SAMPLES: [&str; 6] = ["3", "3s", "a=3", "3GiB", "127.0.0.1:3", "AAAAAAAAAAAAAAAAAAADAA"];

/// The line as it is recorded, if the release accepts it. It ends in `...` if it needs more arguments.
fn accepted(line: &str) -> Option<String> {
    match crate::arguments::parse(line.split(' ').map(OsString::from)).map_err(|error| error.kind()) {
        Ok(_) | Err(ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => Some(line.to_owned()),
        Err(
            ErrorKind::MissingRequiredArgument
            | ErrorKind::MissingSubcommand
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
        ) => Some(format!("{line} ...")),
        Err(_) => None,
    }
}

/// Every listed value, or else one sample that the argument's parser accepts.
fn values(argument: &Arg) -> Vec<String> {
    let listed = argument.get_possible_values();
    if !listed.is_empty() {
        let names = listed.iter().flat_map(|value| value.get_name_and_aliases()).map(str::to_owned);
        let cases = |name: String| [argument.is_ignore_case_set().then(|| name.to_uppercase()), Some(name)];
        return names.flat_map(cases).flatten().collect();
    }
    let alone = Arg::new("value").value_parser(argument.get_value_parser().clone());
    let parses = |sample: &&str| Command::new("x").arg(&alone).try_get_matches_from(["x", sample]).is_ok();
    // A release may check a pair's form only after parsing.
    let is_pair = argument.get_value_names().unwrap_or_default().iter().any(|name| name.contains('='));
    let sample = is_pair.then_some("a=3").into_iter().chain(SAMPLES).find(parses);
    vec![sample.unwrap_or_else(|| panic!("add a value for {argument} to SAMPLES")).to_owned()]
}

/// The ways to write an argument. The first is the plainest.
fn spellings(argument: &Arg) -> Vec<String> {
    let longs = argument.get_long().into_iter().chain(argument.get_all_aliases().unwrap_or_default());
    let shorts = argument.get_short().into_iter().chain(argument.get_all_short_aliases().unwrap_or_default());
    let names: Vec<String> =
        longs.map(|long| format!("--{long}")).chain(shorts.map(|short| format!("-{short}"))).collect();
    if !argument.get_action().takes_values() {
        return names;
    }
    let values = values(argument);
    let mut all: Vec<String> = match names.first() {
        None => values.clone(),
        Some(name) => values.iter().map(|value| format!("{name}={value}")).collect(),
    };
    all.extend(names.iter().skip(1).map(|name| format!("{name}={}", values[0])));
    all.extend(argument.get_value_delimiter().map(|between| format!("{}{between}{}", all[0], values[0])));
    if matches!(argument.get_action(), ArgAction::Append) {
        all.push(format!("{0} {0}", all[0]));
    }
    if argument.get_num_args().is_some_and(|count| count.min_values() == 0) {
        all.extend(names);
    }
    all
}

/// `start`, then `spelling` among the arguments that are required or that come before it.
fn line(start: &str, command: &Command, chosen: Option<(&Arg, &str)>) -> String {
    let position = chosen.and_then(|(argument, _)| argument.get_index());
    let mut words = vec![start.to_owned()];
    for argument in command.get_arguments() {
        match chosen {
            Some((one, spelling)) if one.get_id() == argument.get_id() => words.push(spelling.to_owned()),
            _ if argument.is_required_set()
                || argument.is_positional() && argument.get_index() < position =>
            {
                words.push(spellings(argument).remove(0));
            }
            _ => {}
        }
    }
    words.join(" ")
}

fn walk(start: &str, command: &Command, lines: &mut BTreeSet<String>) {
    let plain = line(start, command, None);
    lines.insert(accepted(&plain).unwrap_or_else(|| panic!("the release refuses `{plain}`")));
    for argument in command.get_arguments() {
        for spelling in spellings(argument) {
            let full = line(start, command, Some((argument, &spelling)));
            let found = accepted(&full).or_else(|| accepted(&format!("{start} {spelling}")));
            lines.insert(found.unwrap_or_else(|| panic!("the release refuses `{full}`")));
        }
    }
    for subcommand in command.get_subcommands().filter(|one| one.get_name() != "help") {
        // A subcommand may follow its parent's required options.
        let is_open =
            command.is_args_conflicts_with_subcommands_set() || command.is_subcommand_negates_reqs_set();
        let before = if is_open { start } else { &plain };
        for name in subcommand.get_name_and_visible_aliases().into_iter().chain(subcommand.get_aliases()) {
            walk(&format!("{before} {name}"), subcommand, lines);
        }
    }
}

#[test]
fn record_flags() {
    let mut command = crate::arguments::command();
    command.build();
    let mut lines = BTreeSet::new();
    walk("highwater", &command, &mut lines);
    let text: String = lines.into_iter().map(|line| line + "\n").collect();
    std::fs::write(std::env::var_os("HIGHWATER_FLAGS").expect("the file to write"), text).expect("a write");
}
