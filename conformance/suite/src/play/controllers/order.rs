//! The order in which controllers take a quorum's steps.
//!
//! `expire` waits for a real timer, and meanwhile the other nodes' timers run too: a candidate gives up, and a leader
//! resigns. So later messages that do not depend on an `expire` pass before it.

use std::collections::BTreeSet;

use crate::scenario::{Kind, Member, MessageSelector, Step};

/// The message that a step delivers.
pub(super) fn delivered(step: &Step) -> Option<MessageSelector> {
    match step {
        Step::Bring(selector) | Step::Deliver(selector) => Some(*selector),
        _ => None,
    }
}

/// Whether the last step delivers the response to the vote request of the step before it. A voter always responds.
pub(super) fn is_prompt_vote_response(steps: &[Step]) -> bool {
    let [.., request, response] = steps else { return false };
    delivered(request).zip(delivered(response)).is_some_and(|(request, response)| {
        (request.kind, response.kind) == (Kind::Vote, Kind::VoteAnswer)
            && (request.from, request.to) == (response.to, response.from)
    })
}

/// The nodes whose timers expire in the first steps, without repeats.
pub(super) fn expiring(steps: &[Step]) -> Vec<Member> {
    let mut nodes = Vec::new();
    for step in steps {
        match step {
            Step::Expire { node } if !nodes.contains(node) => nodes.push(*node),
            _ => break,
        }
    }
    nodes
}

/// The voters that a candidate asks in these steps, before its timer expires again.
pub(super) fn asked(candidate: Member, steps: &[Step]) -> Vec<Member> {
    let campaign = steps.iter().take_while(|step| **step != Step::Expire { node: candidate });
    let votes = campaign.filter_map(delivered).filter(|it| (it.kind, it.from) == (Kind::Vote, candidate));
    votes.map(|it| it.to).collect()
}

/// The places of the steps after the expiry of these nodes' timers that can be taken before it.
pub(super) fn independent(expiring: &[Member], steps: &[Step]) -> Vec<usize> {
    let mut waiting: BTreeSet<Member> = expiring.iter().copied().collect();
    // A pre-vote would tell its candidate of a later epoch that one of these had reached.
    let voters: Vec<Member> = expiring.iter().flat_map(|node| asked(*node, steps)).collect();
    let mut places = Vec::new();
    for (place, step) in steps.iter().enumerate() {
        let is_independent = delivered(step).is_some_and(|MessageSelector { kind, from, to }| {
            // A response is on its way, whatever its sender has done since.
            let is_response = matches!(kind, Kind::VoteAnswer | Kind::Records);
            let raises_epoch = matches!(kind, Kind::Vote | Kind::Announcement) && voters.contains(&to);
            !waiting.contains(&to) && (is_response || !waiting.contains(&from)) && !raises_epoch
        });
        match is_independent {
            true => places.push(place),
            false => waiting.extend(step.members()),
        }
    }
    places
}

/// The places of the steps after a campaign that can be taken before it, since they concern only nodes that it does not reach.
pub(super) fn among_isolated(isolated: &[Member], steps: &[Step]) -> Vec<usize> {
    let [Step::Heal { node: None }, later @ ..] = steps else { return Vec::new() };
    let (mut apart, mut places) = (isolated.to_vec(), Vec::new());
    for (place, step) in (1..).zip(later) {
        let nodes = match step {
            Step::Bring(selector) | Step::Drop(selector) => vec![selector.from, selector.to],
            Step::Voters(step) => Vec::from_iter(step.at()),
            _ => break,
        };
        match nodes.iter().all(|node| apart.contains(node)) {
            true => places.push(place),
            false => apart.retain(|node| !nodes.contains(node)),
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The steps that pass before the timers of the first ones expire.
    fn early(text: &str) -> Vec<String> {
        let scenario =
            crate::scenario::read(&format!("title: t\nquorum: n1 n2 n3\n\n{text}")).expect("valid");
        let steps: Vec<Step> = scenario.steps.into_iter().map(|line| line.step).collect();
        let nodes = expiring(&steps);
        let later = &steps[nodes.len()..];
        independent(&nodes, later).into_iter().map(|place| later[place].to_string()).collect()
    }

    #[test]
    fn another_candidate_gets_its_response_before_the_wait() {
        let steps = "expire n1; bring vote n1 -> n3; bring vote-answer n3 -> n1; bring vote-answer n3 -> n2";
        assert_eq!(early(steps), ["bring vote-answer n3 -> n2"]);
    }

    #[test]
    fn deposed_leader_acts_before_the_campaign_until_it_hears_of_the_others() {
        let text = "title: t\nneeds: voter-changes\nquorum: n1 n2 n3\n\nheal; bring position n3 -> n2
remove-voter n2 at n1; bring announcement n2 -> n1; remove-voter n3 at n1";
        let steps =
            Vec::from_iter(crate::scenario::read(text).expect("valid").steps.into_iter().map(|it| it.step));
        assert_eq!(among_isolated(&[Member(1)], &steps), [2]);
    }

    #[test]
    fn steps_at_one_node_keep_their_order() {
        let steps = "expire n1; bring vote n1 -> n3; bring records n2 -> n3; bring position n3 -> n2";
        assert_eq!(early(steps), [""; 0]);
    }

    #[test]
    fn a_voter_stays_in_its_epoch_for_the_pre_vote_but_may_be_fetched_from() {
        assert_eq!(early("expire n2; bring vote n1 -> n3; bring vote n2 -> n3"), [""; 0]);
        let steps = "expire n2; bring position n3 -> n1; bring vote n2 -> n1";
        assert_eq!(early(steps), ["bring position n3 -> n1"]);
    }
}
