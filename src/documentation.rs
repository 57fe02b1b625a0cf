//! Generated documentation for the command: completions, man pages and schemas.

use std::path::Path;

use highwater_model::family::Report;
use highwater_model::trace::Story;

use crate::arguments::{self, SchemaOf};
use crate::output::{self, Exit, Failure};

pub(crate) fn completions(shell: clap_complete::Shell) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut arguments::command(), "highwater", &mut script);
    output::print(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Holds)
}

pub(crate) fn man(directory: &Path) -> Result<Exit, Failure> {
    clap_mangen::generate_to(arguments::command(), directory).map_err(|error| {
        Failure::usage(format!("{}: cannot write the man pages: {error}", directory.display()))
    })?;
    Ok(Exit::Holds)
}

pub(crate) fn schema(which: SchemaOf) -> Result<Exit, Failure> {
    let schema = match which {
        SchemaOf::Report => schemars::schema_for!(Report),
        SchemaOf::Story => schemars::schema_for!(Story),
        #[cfg(feature = "suite")]
        SchemaOf::Conformance => schemars::schema_for!(highwater_conformance_suite::results::Report),
        #[cfg(feature = "suite")]
        SchemaOf::Scenario => schemars::schema_for!(highwater_conformance_suite::scenario::Scenario),
        #[cfg(feature = "suite")]
        SchemaOf::Adapter => highwater_conformance_suite::adapter::protocol::schema(),
        #[cfg(feature = "suite")]
        SchemaOf::Trace => schemars::schema_for!(highwater_conformance_suite::admission::Trace),
        #[cfg(not(feature = "suite"))]
        _ => return Err(Failure::usage(crate::features::Feature::Suite.lacks("this schema"))),
    };
    let text = serde_json::to_string_pretty(&schema).expect("a schema is JSON");
    output::print(&format!("{text}\n"))?;
    Ok(Exit::Holds)
}
