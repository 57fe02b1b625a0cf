//! A flag for each bound of each model in the catalogue.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};
use highwater_model::catalogue;

/// One flag for each bound of any model. The chosen model rejects the bounds that it does not have.
#[derive(Debug, Clone, Default)]
pub(crate) struct BoundArguments {
    pub(crate) given: Vec<(String, i64)>,
}

/// Each bound's name, with its meanings and the models that they apply to, sorted by name.
fn bound_flags() -> BTreeMap<&'static str, Vec<(&'static str, Vec<&'static str>)>> {
    let mut flags: BTreeMap<&'static str, Vec<(&'static str, Vec<&'static str>)>> = BTreeMap::new();
    for entry in catalogue() {
        for bound in entry.card().bounds {
            let meanings = flags.entry(bound.name).or_default();
            match meanings.iter_mut().find(|(summary, _)| *summary == bound.summary) {
                Some((_, models)) => models.push(entry.name()),
                None => meanings.push((bound.summary, vec![entry.name()])),
            }
        }
    }
    flags
}

impl Args for BoundArguments {
    fn augment_args(command: Command) -> Command {
        bound_flags().into_iter().fold(command, |command, (name, meanings)| {
            let meaning = |(summary, models): &(&str, Vec<&str>)| format!("{}: {summary}", models.join(", "));
            command.arg(
                Arg::new(name)
                    .long(name)
                    .value_name("N")
                    .help(meanings.iter().map(meaning).collect::<Vec<_>>().join("; "))
                    .help_heading("Bounds")
                    .allow_negative_numbers(true)
                    .requires("model")
                    .value_parser(value_parser!(i64)),
            )
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for BoundArguments {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut arguments = Self::default();
        arguments.update_from_arg_matches(matches)?;
        Ok(arguments)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        let given = |name: &&str| matches.get_one::<i64>(name).map(|value| ((*name).to_owned(), *value));
        self.given = bound_flags().keys().filter_map(given).collect();
        Ok(())
    }
}
