//! The command lines of the last release, which `.ci/api --record` has written, still parse. None is run.

use std::ffi::OsString;

use clap::error::ErrorKind;

/// Why `line` is refused. A line that ends in `...` lacks arguments, as it did in the release.
fn refusal(line: &str) -> Option<String> {
    let start = line.strip_suffix(" ...");
    let error = super::parse(start.unwrap_or(line).split(' ').map(OsString::from)).err()?;
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => None,
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            if start.is_some() =>
        {
            None
        }
        _ => Some(format!("{line}\n    {}", error.to_string().lines().next().unwrap_or_default())),
    }
}

#[test]
fn command_lines_of_the_last_release_parse() {
    let lines = include_str!("../../tests/api/flags.txt").lines().filter(|line| !line.starts_with('#'));
    let lines: Vec<&str> = lines.collect();
    assert!(!lines.is_empty());
    // Each line builds the whole parser again.
    let refusals: Vec<String> = std::thread::scope(|scope| {
        let parse = |chunk: &[&str]| Vec::from_iter(chunk.iter().copied().filter_map(refusal));
        let threads: Vec<_> = lines.chunks(200).map(|chunk| scope.spawn(move || parse(chunk))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("the parser does not panic")).collect()
    });
    assert!(refusals.is_empty(), "{}", refusals.join("\n"));
}
