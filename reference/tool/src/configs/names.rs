//! `--entity-name` and `--entity-default`, whose order says which `--entity-type` each belongs to.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

const NAME: &str = "entity_name";
const DEFAULT: &str = "entity_default";

/// The names in order. The default entity's is empty.
#[derive(Debug, Clone)]
pub(super) struct EntityNames(pub(super) Vec<String>);

impl Args for EntityNames {
    fn augment_args(command: Command) -> Command {
        let name =
            Arg::new(NAME).long("entity-name").value_name("NAME").help("The entity's name, or a broker's id");
        let default = Arg::new(DEFAULT)
            .long("entity-default")
            .num_args(0)
            .default_missing_value("")
            .help("The defaults for all brokers, users, clients or ips");
        command.args(
            [name, default].map(|arg| arg.action(ArgAction::Append).conflicts_with_all(super::SHORT_FORMS)),
        )
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for EntityNames {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let placed = |id| Some(matches.indices_of(id)?.zip(matches.get_many::<String>(id)?));
        let mut names: Vec<_> = [NAME, DEFAULT].into_iter().filter_map(placed).flatten().collect();
        names.sort_unstable();
        Ok(Self(names.into_iter().map(|(_, name)| name.clone()).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|names| *self = names)
    }
}
