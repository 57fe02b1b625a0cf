//! Flags that the specifications share, and the command of one that lists its rules in a table.

use std::fmt::Debug;

use clap::builder::{PossibleValue, PossibleValuesParser};
use highwater_stateright::story::Story;
use stateright::{Model, Property};

use crate::check::{Outcome, Search, usage};
use crate::explain::Switchable;

/// The value of `--rules`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum RuleSet {
    Highwater,
    #[value(name = "kafka-4.3.1")]
    Kafka,
}

/// The bounds on a command line. `given_bounds!` implements it.
pub(crate) trait Given: clap::Args + Default + PartialEq {
    type Bounds: Copy + 'static;

    fn over(&self, base: Self::Bounds) -> Self::Bounds;

    /// The flags that give these bounds. Those that are 0 are left out.
    fn flags(bounds: &Self::Bounds) -> String;
}

/// Declares `GivenBounds`, with a flag for each field of `Bounds`.
macro_rules! given_bounds {
    ($heading:literal; $($name:ident: $kind:ty, $value:literal, $parser:expr, $help:literal;)*) => {
        #[derive(Debug, Default, PartialEq, clap::Args)]
        #[command(next_help_heading = $heading)]
        pub(crate) struct GivenBounds {
            $(#[arg(long, value_name = $value, value_parser = $parser, help = $help, hide_possible_values = true)] $name: Option<$kind>,)*
        }

        impl $crate::options::Given for GivenBounds {
            type Bounds = Bounds;

            fn over(&self, base: Bounds) -> Bounds {
                Bounds { $($name: self.$name.unwrap_or(base.$name),)* }
            }

            fn flags(bounds: &Bounds) -> String {
                let flags = [$($crate::options::flag(stringify!($name), &bounds.$name),)*];
                Vec::from_iter(flags.into_iter().flatten()).join(" ")
            }
        }
    };
}
pub(crate) use given_bounds;

/// `value` is a number, a `bool`, or a variant whose name is one word.
pub(crate) fn flag(field: &str, value: &dyn Debug) -> Option<String> {
    let name = field.replace('_', "-");
    match &*format!("{value:?}").to_lowercase() {
        "0" | "false" => None,
        "true" => Some(format!("--{name} 1")),
        value => Some(format!("--{name} {value}")),
    }
}

type Bounds<M> = <<M as Tables>::Given as Given>::Bounds;

/// A rule that can be switched off. `tests/tidy` reads these tables as text, a row to a line.
pub(crate) struct Switch<M: Tables> {
    pub(crate) rule: M::Rule,
    pub(crate) name: &'static str,
    pub(crate) clause: &'static str,
    /// The bug that lacks the rule: its id and name if it has a page in `specs/flaws`, and its tickets.
    pub(crate) flaw: &'static str,
    /// Small bounds at which a property fails without the rule.
    pub(crate) bounds: Bounds<M>,
}

pub(crate) struct Invariant<M: Model> {
    pub(crate) name: &'static str,
    pub(crate) clause: &'static str,
    pub(crate) holds: fn(&M, &M::State) -> bool,
    pub(crate) summary: &'static str,
}

/// What `Options` needs of a specification.
pub(crate) trait Tables: Switchable {
    type Rule: Copy;
    type Given: Given;

    const RULES: &[Switch<Self>];
    const INVARIANTS: &[Invariant<Self>];
    /// The bounds that are not given.
    const PLAIN: Bounds<Self>;
    /// The searches of a command without bounds.
    const DEFAULTS: &[Bounds<Self>];

    /// Fails if the bounds contradict each other.
    fn new(
        bounds: Bounds<Self>,
        rule_off: Option<Self::Rule>,
        only: Vec<String>,
    ) -> Result<Self, &'static str>;

    /// The invariants with these names, or all if there is no name.
    fn invariants(only: &[String]) -> Vec<Property<Self>> {
        let chosen =
            Self::INVARIANTS.iter().filter(|one| only.is_empty() || only.iter().any(|name| name == one.name));
        chosen.map(|one| Property::always(one.name, one.holds)).collect()
    }

    /// Names the violated clause, and spells each action in words, which a picture can wrap.
    fn label(story: &mut Story) {
        for step in &mut story.steps {
            let spaced = step
                .action
                .chars()
                .flat_map(|letter| letter.is_uppercase().then_some(' ').into_iter().chain([letter]));
            step.action = String::from_iter(spaced).trim_start().to_lowercase();
        }
        if let Some(invariant) = Self::INVARIANTS.iter().find(|one| one.name == story.claim) {
            (story.clause, story.summary) = (invariant.clause.into(), invariant.summary.into());
        }
    }
}

#[derive(clap::Args)]
pub(crate) struct Options<M: Tables> {
    /// Switch a known bug on, by its id, name or ticket. They are listed under --without
    #[arg(long, value_name = "ID|TICKET", conflicts_with = "without")]
    flaw: Option<String>,
    /// Switch a rule off. Bounds that are not given become those at which it matters
    #[arg(long, value_name = "RULE", value_parser = rule_names::<M>())]
    without: Option<String>,
    /// Check only these invariants
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = invariant_names::<M>())]
    property: Vec<String>,
    #[command(flatten)]
    bounds: M::Given,
    #[command(flatten)]
    search: Search,
}

fn rule_names<M: Tables>() -> PossibleValuesParser {
    let help = |row: &Switch<M>| format!("{} {}", row.clause, row.flaw).trim_end().to_owned();
    PossibleValuesParser::new(M::RULES.iter().map(|row| PossibleValue::new(row.name).help(help(row))))
}

fn invariant_names<M: Tables>() -> PossibleValuesParser {
    PossibleValuesParser::new(M::INVARIANTS.iter().map(|one| PossibleValue::new(one.name).help(one.summary)))
}

fn find_flaw<M: Tables>(given: &str) -> Result<&'static Switch<M>, clap::Error> {
    let flaws = || M::RULES.iter().filter(|row| !row.flaw.is_empty());
    let found = Vec::from_iter(
        flaws().filter(|row| row.flaw.split(' ').any(|word| word.eq_ignore_ascii_case(given))),
    );
    let (problem, choices) = match found[..] {
        [row] => return Ok(row),
        [] => ("no such flaw", flaws().collect()),
        _ => ("several such flaws", found),
    };
    let choices = Vec::from_iter(choices.iter().map(|row| row.flaw)).join("\n  ");
    Err(usage(format!("--flaw {given:?}: {} has {problem}; give one of\n  {choices}", M::NAME)))
}

impl<M: Tables> Options<M> {
    pub(crate) fn run(self) -> Outcome {
        let switch = match &self.flaw {
            Some(given) => Some(find_flaw::<M>(given)?),
            None => M::RULES.iter().find(|row| self.without.as_deref() == Some(row.name)),
        };
        let all_bounds = match switch {
            None if self.bounds == M::Given::default() => M::DEFAULTS.to_vec(),
            _ => vec![self.bounds.over(switch.map_or(M::PLAIN, |row| row.bounds))],
        };
        let mut searches = Vec::new();
        for bounds in all_bounds {
            let model = M::new(bounds, switch.map(|row| row.rule), self.property.clone()).map_err(usage)?;
            searches.push((M::Given::flags(&bounds), model));
        }
        self.search.run(searches, switch.map(|row| M::Given::flags(&row.bounds)))
    }
}
