//! Voter changes in a cluster.

use super::Player;
use crate::play::End;
use crate::play::environment::{HasEnvironment, not_yet, retried};
use crate::play::steps::wrong;
use crate::play::voters::{mismatch, voters_of};
use crate::scenario::{ExpectedOutcome, Member, VoterRequest, VoterStep};
use crate::targets::Fault;

impl Player {
    pub(super) fn perform_on_voters(&mut self, step: &VoterStep) -> Result<(), End> {
        match step {
            VoterStep::Add(request) => self.change_voters(request, true),
            VoterStep::Remove(request) => self.change_voters(request, false),
            VoterStep::Expect { voters, .. } => self.wait(|player| player.has_voters(voters)),
            VoterStep::Snapshot(_) => Err(wrong("a step of quorums", "one of clusters")),
        }
    }

    /// Retries until the change succeeds or is refused as expected.
    fn change_voters(
        &mut self,
        VoterRequest { voter, fate: expected_outcome, .. }: &VoterRequest,
        adds: bool,
    ) -> Result<(), End> {
        let voter = self.resolve(*voter)?;
        // `repeated` is the error for a retry whose earlier attempt succeeded without a response.
        let (verb, repeated) =
            if adds { ("added", "DUPLICATE_VOTER") } else { ("removed", "VOTER_NOT_FOUND") };
        let mut is_in_doubt = false;
        let expected = match expected_outcome {
            ExpectedOutcome::Refused(name) => name.as_deref().unwrap_or("a refusal").to_owned(),
            _ => format!("{voter} to be {verb}"),
        };
        self.wait(|player| {
            let at = player.agreed_controller()?;
            let system = voters_of(player.environment.system.as_mut())?;
            let response = if adds { system.add(at, voter) } else { system.remove(at, voter) };
            is_in_doubt |= matches!(response, Err(Fault::InDoubt(_)));
            let is_as_required = match (&response, expected_outcome) {
                (Ok(()), ExpectedOutcome::Refused(_)) => {
                    return Err(wrong(format!("{voter} {verb}"), &expected));
                }
                (Err(Fault::Refused(_) | Fault::InDoubt(_)), ExpectedOutcome::Anyhow) => true,
                (Err(Fault::Refused(_)), ExpectedOutcome::Refused(None)) => true,
                (Err(Fault::Refused(why) | Fault::InDoubt(why)), ExpectedOutcome::Refused(Some(name))) => {
                    why.starts_with(name)
                }
                (Err(Fault::Refused(why)), ExpectedOutcome::Acknowledged) => {
                    is_in_doubt && why.starts_with(repeated)
                }
                _ => false,
            };
            if is_as_required { Ok(()) } else { retried(response, "", &expected) }
        })
    }

    fn has_voters(&mut self, voters: &[Member]) -> Result<(), End> {
        for node in self.environment.in_touch() {
            let silent = || not_yet(format!("{node}, which cannot describe the quorum"), "its voters");
            let view = voters_of(self.environment.system.as_mut())?.voters(node)?.ok_or_else(silent)?;
            if let Some((found, expected)) = mismatch(node, view, voters) {
                return Err(not_yet(found, expected));
            }
        }
        Ok(())
    }
}
