//! Voter changes in a cluster.

use super::{NotYet, Player};
use crate::play::End;
use crate::play::ground::Grounded;
use crate::play::steps::wrong;
use crate::play::voters::{mismatch, voters_of};
use crate::scenario::{Fate, Member, VoterRequest, VoterStep};
use crate::targets::Fault;

impl Player {
    pub(super) fn perform_on_voters(&mut self, step: &VoterStep) -> Result<(), End> {
        match step {
            VoterStep::Add(request) => self.change_voters(request, true),
            VoterStep::Remove(request) => self.change_voters(request, false),
            VoterStep::Expect { voters, .. } => self.wait(|player| player.has_voters(voters)),
            VoterStep::Snapshot(_) => Err(wrong("a step of quorums".to_owned(), "one of clusters")),
        }
    }

    /// Retries until the change succeeds or is refused as expected.
    fn change_voters(
        &mut self,
        VoterRequest { voter, fate, .. }: &VoterRequest,
        adds: bool,
    ) -> Result<(), End> {
        let voter = self.resolve(*voter)?;
        // `repeated` is the error for a retry whose earlier attempt succeeded without a response.
        let (verb, repeated) =
            if adds { ("added", "DUPLICATE_VOTER") } else { ("removed", "VOTER_NOT_FOUND") };
        let mut is_in_doubt = false;
        self.wait(|player| {
            let at = match player.agreed_controller()? {
                Ok(controller) => controller,
                Err(not_yet) => return Ok(Err(not_yet)),
            };
            let system = voters_of(player.ground.system.as_mut())?;
            let answer = if adds { system.add(at, voter) } else { system.remove(at, voter) };
            let found = match (answer, fate) {
                (Ok(()), Fate::Refused(name)) => {
                    return Err(wrong(format!("{voter} {verb}"), name.as_deref().unwrap_or("a refusal")));
                }
                (Ok(()), _) | (Err(Fault::Refused(_) | Fault::InDoubt(_)), Fate::Anyhow) => {
                    return Ok(Ok(()));
                }
                (Err(Fault::Refused(_)), Fate::Refused(None)) => return Ok(Ok(())),
                (Err(Fault::Refused(why) | Fault::InDoubt(why)), Fate::Refused(Some(name)))
                    if why.starts_with(name) =>
                {
                    return Ok(Ok(()));
                }
                (Err(Fault::Refused(why)), Fate::Acknowledged)
                    if is_in_doubt && why.starts_with(repeated) =>
                {
                    return Ok(Ok(()));
                }
                (Err(Fault::Refused(why)), _) => why,
                (Err(Fault::InDoubt(why)), _) => {
                    is_in_doubt = true;
                    why
                }
                (Err(fault), _) => return Err(fault.into()),
            };
            let expected = match fate {
                Fate::Refused(name) => name.as_deref().unwrap_or("a refusal").to_owned(),
                _ => format!("{voter} to be {verb}"),
            };
            Ok(Err(NotYet { found, expected }))
        })
    }

    fn has_voters(&mut self, voters: &[Member]) -> Result<Result<(), NotYet>, End> {
        for node in self.ground.in_touch() {
            let wrong = match voters_of(self.ground.system.as_mut())?.voters(node)? {
                Some(view) => mismatch(node, view, voters),
                None => Some((format!("{node}, which cannot describe the quorum"), "its voters".to_owned())),
            };
            if let Some((found, expected)) = wrong {
                return Ok(Err(NotYet { found, expected }));
            }
        }
        Ok(Ok(()))
    }
}
