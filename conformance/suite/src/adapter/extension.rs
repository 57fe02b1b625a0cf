//! The part of the adapter protocol that belongs to [`Extension`]s. The public enums of [`protocol`](super::protocol) cannot grow, so the types here wrap them.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::LiveAct;
use super::protocol::{Act, Outcome};
use super::voters::VoterAct;
use crate::targets::design::Quirk;
use crate::targets::live::{Status, Timing};
use crate::targets::voters::VoterView;
use crate::targets::{Capability, Extension, Setup};

/// Any request, with its id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Numbered {
    pub(super) id: u64,
    #[serde(flatten)]
    pub(super) call: Call,
}

/// Any request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub(super) enum Call {
    /// Returns the brokers' addresses as a list of `HOST:PORT`, in the order of the nodes in `build`.
    Brokers,
    /// Like `build`, for an adapter that declares both `quorum` and `live`. The new group runs on its own
    /// timers, in simulated time.
    BuildLive(Setup),
    /// Like `build`, with voters that can change. The nodes in `observers` are not voters at first.
    BuildDynamic(Setup),
    /// For voter changes and snapshots.
    #[serde(untagged)]
    Voters(VoterAct),
    /// For a library that runs its own timers.
    #[serde(untagged)]
    Live(LiveAct),
    /// For every other system.
    #[serde(untagged)]
    Act(Act),
}

impl<T: Into<Act>> From<T> for Call {
    fn from(act: T) -> Self {
        Self::Act(act.into())
    }
}

impl From<LiveAct> for Call {
    fn from(act: LiveAct) -> Self {
        Self::Live(act)
    }
}

impl From<VoterAct> for Call {
    fn from(act: VoterAct) -> Self {
        Self::Voters(act)
    }
}

impl Call {
    /// Its name in `do`.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Brokers => "brokers",
            Self::BuildLive(_) => "build-live",
            Self::BuildDynamic(_) => "build-dynamic",
            Self::Voters(act) => act.promise().0,
            Self::Live(act) => act.promise().0,
            Self::Act(act) => act.promise().0,
        }
    }

    /// The name of a declared capability that implies support for this request.
    pub(super) fn promised_by(
        &self,
        capabilities: &BTreeSet<Capability>,
        extensions: &BTreeSet<Extension>,
    ) -> Option<&'static str> {
        let declared = |extension| extensions.get(&extension).map(|extension| extension.word());
        match self {
            Self::Brokers => declared(Extension::KafkaProtocol),
            Self::BuildLive(_) => declared(Extension::Live),
            Self::BuildDynamic(_) => declared(Extension::VoterChanges),
            Self::Voters(act) => declared(act.promise().1),
            Self::Live(act) => declared(act.promise().1),
            Self::Act(act) => {
                act.promise().1.iter().find(|one| capabilities.contains(one)).map(|one| one.word())
            }
        }
    }

    /// How long the request may block before it is answered.
    pub(super) fn takes(&self) -> Duration {
        match self {
            Self::Brokers | Self::BuildLive(_) | Self::BuildDynamic(_) | Self::Voters(_) => Duration::ZERO,
            Self::Live(act) => act.takes(),
            Self::Act(act) => act.takes(),
        }
    }
}

/// Removes the extensions from the capabilities in the answer to `hello`, and returns them.
pub(super) fn take_extensions(hello: &mut Json) -> BTreeSet<Extension> {
    let mut extensions = BTreeSet::new();
    if let Some(Json::Array(declared)) = hello.get_mut("capabilities") {
        declared.retain(|word| Extension::deserialize(word).map(|one| extensions.insert(one)).is_err());
    }
    extensions
}

/// Removes the `design:` entries from the capabilities in the answer to `hello`. Returns the design they
/// declare, if there are any.
pub(super) fn take_design(hello: &mut Json) -> Option<BTreeSet<Quirk>> {
    let declared = hello.get_mut("capabilities")?.as_array_mut()?;
    let (count, mut quirks) = (declared.len(), BTreeSet::new());
    declared.retain(|word| {
        *word != Quirk::NONE && Quirk::deserialize(word).map(|one| quirks.insert(one)).is_err()
    });
    (declared.len() < count).then_some(quirks)
}

/// Any capability.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) enum Declared {
    Capability(Capability),
    Extension(Extension),
    Quirk(Quirk),
    Textbook(#[schemars(extend("const" = Quirk::NONE))] String),
}

/// The result of any request.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) enum AnyOutcome {
    /// For `status` on a running node.
    Status(Status),
    /// For `steady`.
    Timing(Timing),
    /// For `voters` on a running node.
    Voters(VoterView),
    /// For `read`, `members` and `brokers`.
    List(Vec<String>),
    /// For every other request.
    Outcome(Outcome),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Member;

    #[test]
    fn every_kind_of_request_reads_as_it_is_written() {
        for call in [
            Call::Brokers,
            Call::BuildLive(Setup::default()),
            Call::BuildDynamic(Setup::default()),
            Call::Voters(VoterAct::AddVoter { node: Member(1), voter: Member(2) }),
            LiveAct::Status { node: Member(1) }.into(),
            Act::Pending.into(),
        ] {
            let request = Numbered { id: 4, call };
            let line = serde_json::to_string(&request).unwrap();
            assert!(line.starts_with(&format!(r#"{{"id":4,"do":"{}""#, request.call.word())), "{line}");
            assert_eq!(serde_json::from_str::<Numbered>(&line).unwrap(), request);
        }
    }
}
