//! The part of the adapter protocol shared by clusters and ensembles: time, links, paused processes and held
//! messages.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::protocol::{Act, json, missing};
use super::{Remote, millis};
use crate::scenario::{Member, MessageSelector};
use crate::targets::cluster::{Clock, HeldMessages, Links, Pauses};
use crate::targets::{Capability, Fault, System};

/// Acts on machines and the network between them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case")]
#[schemars(rename = "GroundAct")]
pub enum EnvironmentAct {
    /// Lets time pass, on the wall clock or only in the system.
    Pass {
        /// Milliseconds.
        ms: u64,
    },
    /// Returns the milliseconds elapsed in the system since `build`, or `null` if it runs on wall-clock time.
    Elapsed,
    /// Cuts the link from one node to another.
    Cut {
        /// The sender.
        from: Member,
        /// The receiver.
        to: Member,
    },
    /// Restores the link from one node to another.
    Heal {
        /// The sender.
        from: Member,
        /// The receiver.
        to: Member,
    },
    /// Pauses a node's process.
    Pause {
        /// The node.
        node: Member,
    },
    /// Resumes a node's process.
    Resume {
        /// The node.
        node: Member,
    },
    /// Holds back the next matching message.
    Hold(MessageSelector),
    /// Duplicates the next matching message that arrives, and holds back the copy.
    Copy(MessageSelector),
    /// Returns the number of matching messages that are held back.
    Held(MessageSelector),
    /// Delivers the oldest matching held message.
    Release(MessageSelector),
    /// Drops the oldest matching held message.
    Discard(MessageSelector),
}

impl EnvironmentAct {
    /// The act's name in `do`, and the capabilities that each imply support for it.
    pub(super) fn promise(&self) -> (&'static str, &'static [Capability]) {
        use Capability as C;
        match self {
            Self::Pass { .. } => ("pass", &[C::Cluster, C::Ensemble, C::Candidates]),
            Self::Elapsed => ("elapsed", &[C::Cluster, C::Ensemble, C::Candidates]),
            Self::Cut { .. } => ("cut", &[C::Links]),
            Self::Heal { .. } => ("heal", &[C::Links]),
            Self::Pause { .. } => ("pause", &[C::Pauses]),
            Self::Resume { .. } => ("resume", &[C::Pauses]),
            Self::Hold(_) => ("hold", &[C::LateMessages]),
            Self::Copy(_) => ("copy", &[C::LateMessages]),
            Self::Held(_) => ("held", &[C::LateMessages]),
            Self::Release(_) => ("release", &[C::LateMessages]),
            Self::Discard(_) => ("discard", &[C::LateMessages]),
        }
    }

    /// How long the act takes, according to its arguments.
    pub(super) fn takes(&self) -> Duration {
        match self {
            Self::Pass { ms } => Duration::from_millis(*ms),
            _ => Duration::ZERO,
        }
    }

    /// Performs the act on one of the suite's targets.
    pub(super) fn answer(self, system: &mut dyn System) -> Result<Json, Fault> {
        let (word, _) = self.promise();
        let missing = || missing(word);
        match self {
            Self::Pass { ms } => json(system.clock().ok_or_else(missing)?.pass(Duration::from_millis(ms))),
            Self::Elapsed => json(Ok(system.clock().ok_or_else(missing)?.elapsed().map(millis))),
            Self::Cut { from, to } => json(system.links().ok_or_else(missing)?.cut(from, to)),
            Self::Heal { from, to } => json(system.links().ok_or_else(missing)?.heal(from, to)),
            Self::Pause { node } => json(system.pauses().ok_or_else(missing)?.pause(node)),
            Self::Resume { node } => json(system.pauses().ok_or_else(missing)?.resume(node)),
            Self::Hold(selector) => json(system.letters().ok_or_else(missing)?.hold(&selector)),
            Self::Copy(selector) => json(system.letters().ok_or_else(missing)?.copy(&selector)),
            Self::Held(selector) => json(system.letters().ok_or_else(missing)?.held(&selector)),
            Self::Release(selector) | Self::Discard(selector) => {
                let letters = system.letters().ok_or_else(missing)?;
                if letters.held(&selector)? == 0 {
                    let MessageSelector { kind, from, to } = selector;
                    let why = format!("no {} from {from} to {to} is held back", kind.word());
                    return Err(Fault::Refused(why));
                }
                json(if word == "release" { letters.deliver(&selector) } else { letters.lose(&selector) })
            }
        }
    }
}

impl From<EnvironmentAct> for Act {
    fn from(act: EnvironmentAct) -> Self {
        Self::Ground(act)
    }
}

impl Clock for Remote {
    fn pass(&mut self, time: Duration) -> Result<(), Fault> {
        if !self.sleeps {
            match self.ask(EnvironmentAct::Pass { ms: millis(time) }) {
                Err(Fault::Unsupported(_)) if self.is_live() => self.sleeps = true,
                passed => return passed,
            }
        }
        std::thread::sleep(time);
        Ok(())
    }

    fn elapsed(&mut self) -> Option<Duration> {
        if self.is_on_wall_time {
            return None;
        }
        // An unresponsive adapter will fail the next act anyway.
        let elapsed: Option<u64> = self.ask(EnvironmentAct::Elapsed).ok().flatten();
        self.is_on_wall_time = elapsed.is_none();
        elapsed.map(Duration::from_millis)
    }
}

impl Links for Remote {
    requests! {
        fn cut(from: Member, to: Member) = EnvironmentAct::Cut { from, to };
        fn heal(from: Member, to: Member) = EnvironmentAct::Heal { from, to };
    }
}

impl Pauses for Remote {
    requests! {
        fn pause(node: Member) = EnvironmentAct::Pause { node };
        fn resume(node: Member) = EnvironmentAct::Resume { node };
    }
}

impl HeldMessages for Remote {
    requests! {
        fn hold(selector: &MessageSelector) = EnvironmentAct::Hold(*selector);
        fn copy(selector: &MessageSelector) = EnvironmentAct::Copy(*selector);
        fn held(selector: &MessageSelector) -> usize = EnvironmentAct::Held(*selector);
        fn deliver(selector: &MessageSelector) = EnvironmentAct::Release(*selector);
        fn lose(selector: &MessageSelector) = EnvironmentAct::Discard(*selector);
    }
}
