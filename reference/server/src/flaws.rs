//! `highwater.flaw`: switches one flaw on, in a build with the feature `flaws`.

use highwater_core::{group, producer, quorum, transaction};

use crate::config::ServerConfig;

/// The rules of the cores that can have a flaw in a server. `Default` is the correct protocol.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Flaws {
    pub(crate) quorum: quorum::QuorumRules,
    pub(crate) group: group::Rules,
    pub(crate) producer: producer::Rules,
    pub(crate) transaction: transaction::Rules,
}

impl Flaws {
    /// The configured rules, or why this build cannot run them.
    pub(crate) fn of(config: &ServerConfig) -> Result<Self, String> {
        config.flaw.as_deref().map_or(Ok(Self::default()), Self::named)
    }

    #[cfg(not(feature = "flaws"))]
    fn named(name: &str) -> Result<Self, String> {
        Err(format!(
            "highwater.flaw: found {name:?}, but this build has no flaws. Remove it, or build with `--features flaws`."
        ))
    }

    #[cfg(feature = "flaws")]
    fn named(name: &str) -> Result<Self, String> {
        let mut choice = Choice { name, is_found: false, known: Vec::new() };
        let flaws = Self {
            quorum: choice.rules(quorum::QUORUM_FLAWS),
            group: choice.rules(group::FLAWS),
            producer: choice.rules(producer::FLAWS),
            transaction: choice.rules(transaction::FLAWS),
        };
        if choice.is_found {
            return Ok(flaws);
        }
        choice.known.sort_unstable();
        Err(format!("highwater.flaw: found {name:?}, expected one of {}.", choice.known.join(", ")))
    }
}

/// Looks for a flaw by id or name, core by core.
#[cfg(feature = "flaws")]
struct Choice<'a> {
    name: &'a str,
    is_found: bool,
    known: Vec<&'static str>,
}

#[cfg(feature = "flaws")]
impl Choice<'_> {
    fn rules<R: Default>(&mut self, flaws: &[highwater_core::Flaw<R>]) -> R {
        let mut rules = R::default();
        self.known.extend(flaws.iter().map(|flaw| flaw.id));
        if let Some(flaw) =
            flaws.iter().find(|flaw| flaw.id.eq_ignore_ascii_case(self.name) || flaw.name == self.name)
        {
            (flaw.change)(&mut rules);
            self.is_found = true;
        }
        rules
    }
}
