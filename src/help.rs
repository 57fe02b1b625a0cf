//! The top-level help: what to try first, and the subcommands grouped by who needs them.

use std::fmt::Write as _;

use clap::Command;

use crate::features::Feature;

/// Each group's heading, the feature that compiles it in, and its subcommands.
const GROUPS: [(&str, Option<Feature>, &[&str]); 5] = [
    (
        "Protocol engineers: check the models",
        None,
        &["check", "explain", "models", "flaws", "rules", "explore"],
    ),
    (
        "Implementers: test a system",
        Some(Feature::Suite),
        &["conformance", "replay", "validate", "history", "adapter", "simulate"],
    ),
    (
        "Operators: run a cluster",
        Some(Feature::Full),
        &["cluster", "launch", "broker", "coordination", "compare"],
    ),
    (
        "Operators: Kafka's and ZooKeeper's console tools",
        Some(Feature::Full),
        &[
            "topics",
            "produce",
            "consume",
            "groups",
            "transactions",
            "configs",
            "acls",
            "quorum",
            "features",
            "elect",
            "reassign",
            "storage",
            "dump-log",
            "metadata",
            "zk",
        ],
    ),
    ("Everyone: set-up and reference", None, &["completions", "man", "schema"]),
];

/// Commands for new users to try, and what each does.
const TO_TRY: [(&str, &str); 6] = [
    ("check kraft --flaw A01", "watch Raft's Figure 8 lose a record"),
    ("check", "check all eight models exhaustively"),
    ("flaws", "list the historic bugs you can switch on"),
    ("conformance --target reference", "run the conformance suite"),
    ("simulate", "run simulated clusters under faults"),
    ("cluster", "start three brokers and break them"),
];

/// What `highwater` prints without arguments.
pub(crate) fn first_steps() -> String {
    let mut text = "Highwater checks, tests and runs Kafka's three leader elections. Try:\n\n".to_owned();
    for (words, effect) in TO_TRY {
        if words.split(' ').next().and_then(missing_feature).is_none() {
            let _ = writeln!(text, "  highwater {words:<31} {effect}");
        }
    }
    text + "\n`highwater --help` lists all commands; `highwater help COMMAND` explains one."
}

/// The feature that `subcommand` needs, if this build lacks it.
pub(crate) fn missing_feature(subcommand: &str) -> Option<Feature> {
    let subcommand = if subcommand == "admit" { "validate" } else { subcommand };
    let (_, feature, _) = GROUPS.iter().find(|(_, _, names)| names.contains(&subcommand))?;
    // Of its group, only `history` needs the full build.
    let feature = if subcommand == "history" { Some(Feature::Full) } else { *feature };
    feature.filter(|feature| !feature.is_built())
}

/// Lists the subcommands under several headings, which clap cannot do by itself.
pub(crate) fn grouped(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, feature, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}{header:#}");
        if let Some(feature) = feature.filter(|feature| !feature.is_built()) {
            let _ = writeln!(template, "  {}\n  (not in this build: {})", names.join(", "), feature.advice());
        }
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(template, "  {literal}{:<13}{literal:#} {about}", subcommand.get_name());
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::arguments::command;

    #[test]
    fn every_subcommand_is_in_one_group() {
        for subcommand in command().get_subcommands().map(Command::get_name) {
            let groups = GROUPS.iter().filter(|(_, _, names)| names.contains(&subcommand));
            assert_eq!(groups.count(), 1, "{subcommand}");
        }
    }

    #[test]
    fn first_steps_are_at_most_ten_lines_of_valid_commands() {
        assert!(first_steps().lines().count() <= 10);
        for (words, _) in TO_TRY {
            let words = ["highwater"].into_iter().chain(words.split(' '));
            command().try_get_matches_from(words).unwrap();
        }
    }

    /// The console tools are excluded, because they spell their flags as Kafka does.
    #[test]
    fn a_flag_takes_the_same_kind_of_value_everywhere() {
        let mut root = command();
        root.build();
        let mut open: Vec<&Command> =
            root.get_subcommands().filter(|command| !GROUPS[3].2.contains(&command.get_name())).collect();
        let (mut first, mut differences) = (BTreeMap::new(), Vec::new());
        while let Some(command) = open.pop() {
            open.extend(command.get_subcommands());
            for flag in command.get_arguments().filter(|flag| flag.get_long().is_some()) {
                // A list of numbers counts as a number.
                let here = (command.get_name(), flag.to_string().replace("N,N", "N"));
                let there = first.entry(flag.get_long()).or_insert(here.clone());
                if there.1 != here.1 {
                    differences.push(format!("{there:?} but {here:?}"));
                }
            }
        }
        assert!(differences.is_empty(), "{differences:#?}");
    }
}
