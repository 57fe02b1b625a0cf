//! Quorum steps for voters and snapshots, and reading a quorum's voter sets.

use std::rc::Rc;

use super::steps::{of_clusters, wrong};
use super::{End, Player, Views};
use crate::scenario::{ExpectedOutcome, Member, Role, VoterRequest, VoterStep};
use crate::targets::voters::{VoterView, Voters, set_text};
use crate::targets::{Fault, System};
use crate::wording::join;

pub(super) fn voters_of(system: &mut dyn System) -> Result<&mut dyn Voters, Fault> {
    let missing =
        || Fault::Unsupported("no voter-changes, although it is among the target's capabilities".to_owned());
    system.voters().ok_or_else(missing)
}

/// Returns what was found and what was expected, unless the view has exactly these voters.
pub(super) fn mismatch(node: Member, view: VoterView, expected: &[Member]) -> Option<(String, String)> {
    let (view, mut expected) = (view.sorted(), expected.to_vec());
    expected.sort_unstable();
    if view.nodes() == expected {
        return None;
    }
    let found = format!("{node} with the voters {}", set_text(&view.voters));
    Some((found, format!("the voters {{{}}}", join(expected, ","))))
}

impl Player {
    pub(super) fn perform_on_voters(&mut self, step: &VoterStep) -> Result<(), End> {
        let at = step.at().ok_or_else(of_clusters)?;
        self.up(at)?;
        let (VoterRequest { voter, fate: expected_outcome, .. }, adds) = match step {
            VoterStep::Add(request) => (request, true),
            VoterStep::Remove(request) => (request, false),
            VoterStep::Snapshot(_) => return Ok(self.quorum()?.snapshot(at)?),
            VoterStep::Expect { voters, .. } => {
                let view = self.voter_view(at)?;
                return mismatch(at, view, voters)
                    .map_or(Ok(()), |(found, expected)| Err(End::Wrong { found, expected }));
            }
        };
        let (voter, system) = (voter.member().ok_or_else(of_clusters)?, voters_of(self.acting())?);
        match (if adds { system.add(at, voter) } else { system.remove(at, voter) }, expected_outcome) {
            (Ok(()), ExpectedOutcome::Refused(_)) => {
                Err(wrong(format!("{at} making the change"), "a refusal"))
            }
            (Ok(()), _) | (Err(Fault::Refused(_)), ExpectedOutcome::Refused(_) | ExpectedOutcome::Anyhow) => {
                Ok(())
            }
            (Err(fault), _) => Err(fault.into()),
        }
    }

    /// Leaders do not announce themselves to observers, so an observer that is not following `leader` is made
    /// to time out and look for it.
    pub(super) fn seek(&mut self, leader: Member, node: Member) -> Result<(), End> {
        if self.judge.ledger.is_none() {
            return Ok(());
        }
        let (view, epoch) = (self.up(node)?, self.up(leader)?.epoch);
        let is_lost = view.role == Role::Observer && (view.epoch, view.leader) != (epoch, Some(leader));
        if is_lost { self.expire(node) } else { Ok(()) }
    }

    fn voter_view(&mut self, node: Member) -> Result<VoterView, Fault> {
        let view = voters_of(self.system.as_mut())?.voters(node)?;
        view.ok_or_else(|| Fault::Broken(format!("{node} is up, but its voters cannot be read")))
    }

    /// Passes the judges the voter sets of the nodes that have changed since the last look.
    pub(super) fn read_voters(&mut self, views: &Views) -> Result<(), Fault> {
        if self.judge.ledger.is_none() {
            return Ok(());
        }
        for (node, view) in views {
            if view.is_some() && self.checked.get(node) != Some(view) {
                let voters = self.voter_view(*node)?.sorted();
                self.history.voters.insert(*node, voters.nodes());
                self.judge.reported.insert(*node, Rc::new(voters));
            }
        }
        Ok(())
    }

    /// Returns the views with each voter set as its record's value, so that diagrams show it.
    pub(super) fn labelled(&self, views: &Views) -> Views {
        let mut views = views.clone();
        for (node, voters) in &self.judge.reported {
            let Some(Some(view)) = views.get_mut(node) else { continue };
            for (offset, entry) in (view.log_start..).zip(&mut view.log) {
                if let Some(record) = voters.records.iter().find(|record| record.offset == offset) {
                    entry.value = Some(set_text(&record.voters).replace('n', ""));
                }
            }
        }
        views
    }
}
