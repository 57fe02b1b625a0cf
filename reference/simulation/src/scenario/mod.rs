//! A scenario is a world's shape plus the events in it. It is stored as JSON (`specs/simulation.md`).
//!
//! Scenarios have two forms that run the same way. In a **drawn** scenario, the shape and faults derive from
//! a seed ([`Scenario::from_seed`]). A **written** scenario lists every fault, client operation and message
//! fault ([`Script`]), so that the list can be shrunk and still run.

mod draw;
mod rates;
mod script;
mod shape;

pub(crate) use draw::Drawing;
pub use draw::Profile;
pub use script::{
    Fault, FaultKind, MessageFault, MessageFaultKind, Operation, ScriptAction, ScriptEntry, Tail,
};
pub(crate) use shape::bound_us;
pub use shape::{Disk, Limits, Network, NodeSetup, Rates, Shape, Timing, Topics};

use serde::{Deserialize, Serialize};

/// The version of the [`Scenario`] file format.
pub const SCENARIO_VERSION: u32 = 1;

/// A world and what happens in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// [`SCENARIO_VERSION`].
    pub version: u32,
    /// The seed for everything that is not listed here.
    pub seed: u64,
    /// The enabled flaw, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<String>,
    /// The world's shape.
    pub shape: Shape,
    /// The events. If absent, they are drawn from the seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script: Option<Script>,
}

/// All external events in a world.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// Faults and operations, in time order.
    pub happenings: Vec<ScriptEntry>,
    /// Message faults.
    pub mischief: Vec<MessageFault>,
}

/// Options for the scenarios drawn from seeds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScenarioOptions {
    /// The number of nodes. Random if unset.
    pub nodes: Option<u8>,
    /// The number of steps in the fault phase.
    pub steps: Option<u64>,
    /// The virtual time of the fault phase, in microseconds. It ends the phase regardless of the step count.
    pub time_us: Option<u64>,
    /// The kind of world. Random if unset.
    pub profile: Option<Profile>,
    /// A flaw to enable.
    pub flaw: Option<String>,
}

impl Scenario {
    /// Draws a scenario from a seed.
    pub fn from_seed(seed: u64, options: &ScenarioOptions) -> Self {
        let shape = draw::shape(seed, options);
        Self { version: SCENARIO_VERSION, seed, flaw: options.flaw.clone(), shape, script: None }
    }

    /// The same world with these events.
    pub(crate) fn with_script(&self, script: Script) -> Self {
        Self { script: Some(script), shape: self.shape.clone(), flaw: self.flaw.clone(), ..*self }
    }

    /// Parses the output of [`Scenario::to_json`].
    ///
    /// # Errors
    /// A human-readable description of what is wrong with the text.
    #[inline] // Compiled by its caller, which spares optimising serde's code here.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let scenario: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if scenario.version != SCENARIO_VERSION {
            return Err(format!(
                "the scenario has version {}, but this program reads version {SCENARIO_VERSION}",
                scenario.version
            ));
        }
        scenario.shape.admit()?;
        Ok(scenario)
    }

    /// The scenario as JSON.
    #[inline] // As `from_json`.
    pub fn to_json(&self) -> String {
        let mut text = serde_json::to_string_pretty(self).expect("a scenario is JSON");
        text.push('\n');
        text
    }
}

// The former names.
#[doc(hidden)]
pub use {
    MessageFault as Mischief, MessageFaultKind as MischiefKind, ScenarioOptions as Wishes,
    ScriptAction as What, ScriptEntry as Happening,
};
