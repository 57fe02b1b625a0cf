//! Checks expectations about a quorum.

use super::steps::{is_same, of_clusters, wrong};
use super::{End, Player};
use crate::checks::kraft::state::log_text;
use crate::scenario::{Expectation, Member, Role};
use crate::targets::NodeView;
use crate::wording::{names, names_or, when};

impl Player {
    /// Checks one expectation.
    pub(super) fn expect(&mut self, expectation: &Expectation) -> Result<(), End> {
        let with_log = |node: &Member, view: &NodeView| format!("{node} with {}", log_text(view));
        match expectation {
            Expectation::Role { node, role, not } => {
                let view = self.up(*node)?;
                let found = format!("{node} {} in epoch {}", view.role.word(), view.epoch);
                let expected = format!("{}{}", when(*not, "anything but "), role.word());
                hold((view.role == *role) != *not, found, &expected)
            }
            Expectation::Follows { node, leader } => {
                let view = self.up(*node)?;
                let (role, known) = (view.role.word(), names_or(view.leader, "nobody"));
                let found = format!("{node} {role} in epoch {}, whose leader is {known} to it", view.epoch);
                hold(
                    view.role == Role::Follower && view.leader == Some(*leader),
                    found,
                    &format!("it to follow {leader}"),
                )
            }
            Expectation::Epoch { node, epoch } => {
                let found = self.up(*node)?.epoch;
                hold(found == *epoch, format!("{node} in epoch {found}"), &format!("epoch {epoch}"))
            }
            Expectation::Voted { node, candidate } => {
                let voted = self.up(*node)?.voted;
                let found = format!("{node} with a vote for {}", names_or(voted, "nobody"));
                hold(voted == *candidate, found, &format!("a vote for {}", names_or(candidate, "nobody")))
            }
            Expectation::Log { node, content } => {
                let view = self.up(*node)?;
                hold(content.holds(&view.values()), with_log(node, &view), &format!("that its log {content}"))
            }
            Expectation::LogEpochs { node, epochs } => {
                let view = self.up(*node)?;
                let holds = view.log_start == 0
                    && view.log.iter().map(|entry| entry.epoch).eq(epochs.iter().copied());
                hold(holds, with_log(node, &view), &format!("records of the epochs {}", names(epochs)))
            }
            Expectation::Committed { node, content } => {
                let view = self.up(*node)?;
                let expected = format!("that what it knows to be committed {content}");
                hold(content.holds(&view.committed_values()), with_log(node, &view), &expected)
            }
            Expectation::LogsAgree => {
                let views = self.views()?;
                let mut up = views.iter().filter_map(|(node, view)| Some((node, view.as_ref()?)));
                let Some((first, one)) = up.next() else { return Ok(()) };
                let Some((node, other)) = up.find(|(_, other)| !is_same(one, other)) else { return Ok(()) };
                Err(wrong(
                    format!("{first} with {}, and {node} with {}", log_text(one), log_text(other)),
                    "the same",
                ))
            }
            Expectation::NoLeader => {
                let views = self.views()?;
                let leads = |view: &NodeView| view.role == Role::Leader;
                let leader = views.iter().find(|(_, view)| view.as_ref().is_some_and(leads));
                leader.map_or(Ok(()), |(node, _)| Err(wrong(format!("{node} leading"), "no leader")))
            }
            _ => Err(of_clusters()),
        }
    }
}

fn hold(holds: bool, found: String, expected: &str) -> Result<(), End> {
    if holds { Ok(()) } else { Err(wrong(found, expected)) }
}
