//! Extra work that steps do on a target with a non-textbook [`Design`](crate::targets::design::Design).
//!
//! It all consists of ordinary acts, which are checked like any others.

use std::collections::BTreeSet;

use super::online::at_the_end;
use super::steps::is_same;
use super::{Act, End, Player, Verdict, Views, caught};
use crate::scenario::{Expectation, Kind, Member, NodeRef, Role, Step};
use crate::targets::design::Quirk;
use crate::targets::{Capability, Envelope, Fault};

/// Limit on the messages of a pre-vote round, or those used to depose a leader.
const MESSAGES_MAX: usize = 60;
/// Limit on consecutive deliveries that change nothing.
const IDLE_MAX: usize = 200;

/// Detects when nodes that never go quiet have nothing new to send.
#[derive(Default)]
pub(super) struct IdleDetector {
    views: Option<std::rc::Rc<Views>>,
    idle: usize,
}

impl Player {
    /// Whether each of these messages has had several turns without any effect. Always false for a textbook
    /// design, which must go quiet.
    pub(super) fn is_idle(
        &mut self,
        idle_detector: &mut IdleDetector,
        messages: &[Envelope],
    ) -> Result<bool, End> {
        if self.design.is_textbook() {
            return Ok(false);
        }
        let views = self.views()?;
        idle_detector.idle =
            if idle_detector.views.as_ref() == Some(&views) { idle_detector.idle + 1 } else { 0 };
        // A leader may search a follower's log entry by entry, which changes no view.
        let search = |envelope: &Envelope| match (&views[&envelope.from], &views[&envelope.to]) {
            (Some(from), Some(to)) if !is_same(from, to) => 2 * from.log.len().max(to.log.len()),
            _ => 0,
        };
        let turns = 4 + messages.iter().map(search).max().unwrap_or(0);
        idle_detector.views = Some(views);
        Ok(idle_detector.idle >= IDLE_MAX.min(turns * messages.len().max(2)))
    }

    /// Whether any leader is connected to a node that has not caught up with it.
    pub(super) fn somebody_lags(&mut self) -> Result<bool, End> {
        let views = self.views()?;
        let up = || views.iter().filter_map(|(node, view)| Some((*node, view.as_ref()?)));
        Ok(up()
            .filter(|(_, view)| view.role == Role::Leader)
            .any(|(leader, from)| up().any(|(node, at)| self.are_linked(leader, node) && !is_same(from, at))))
    }

    fn are_linked(&self, one: Member, other: Member) -> bool {
        !self.cut.contains(&(one, other)) && !self.cut.contains(&(other, one))
    }

    /// The other nodes that are up and connected to `node`.
    fn peers(&self, node: Member) -> Vec<Member> {
        let is_peer =
            |other: &Member| *other != node && !self.down.contains(other) && self.are_linked(node, *other);
        self.members.iter().copied().filter(is_peer).collect()
    }

    fn ids(&mut self) -> Result<BTreeSet<u64>, End> {
        Ok(self.pending()?.iter().map(|envelope| envelope.id).collect())
    }

    pub(super) fn restart(&mut self, node: Member) -> Result<(), End> {
        self.perform_and_look(&Step::Kill { node: NodeRef::Node(node) })?;
        self.perform_and_look(&Step::Start { node: NodeRef::Node(node) })
    }

    /// Drops the vote requests that nodes sent at startup, before the case's own first election.
    pub(super) fn silence_starters(&mut self) -> Result<(), End> {
        let campaigns = self.design.has(Quirk::CampaignsAtStart);
        self.look()?;
        self.lose_where(|envelope| campaigns && envelope.kind == Kind::Vote)
    }

    /// Fires a node's timer and drops the resulting vote requests.
    fn expire_unheard(&mut self, node: Member) -> Result<(), End> {
        let earlier = self.ids()?;
        self.expire(node)?;
        self.lose_where(|envelope| envelope.kind == Kind::Vote && !earlier.contains(&envelope.id))
    }

    /// Fires a leader's timer, if it has one, up to twice. Returns whether it stepped down.
    pub(super) fn expire_leader(&mut self, node: Member) -> Result<bool, End> {
        for _ in 0..2 {
            match self.expire(node) {
                Err(End::Fault(Fault::Unsupported(_) | Fault::Refused(_))) => return Ok(false),
                other => other?,
            }
            if self.up(node)?.role != Role::Leader {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Implements `expire` for the built-in cases: the node requests real votes, or a leader runs a full
    /// quorum check.
    pub(super) fn time_out(&mut self, node: Member) -> Result<(), End> {
        let before = self.up(node)?;
        if before.role == Role::Leader && self.design.has(Quirk::SlowQuorumCheck) {
            return self.expire_leader(node).map(drop);
        }
        let earlier = self.ids()?;
        self.expire(node)?;
        if before.role == Role::Leader || !self.design.has(Quirk::PreVoteAlways) {
            return Ok(());
        }
        let is_of_round = |envelope: &Envelope| {
            !earlier.contains(&envelope.id)
                && matches!(
                    (envelope.kind, envelope.from == node),
                    (Kind::Vote, true) | (Kind::VoteAnswer, false)
                )
        };
        // A case's holds and copies apply to the real vote, not the pre-vote.
        let waiting = (std::mem::take(&mut self.holding), std::mem::take(&mut self.copying));
        for _ in 0..MESSAGES_MAX {
            let round: Vec<Envelope> = self.under_way()?.into_iter().filter(is_of_round).collect();
            let Some(next) = round.first() else { break };
            self.deliver(next.clone())?;
            if self.up(node)?.epoch > before.epoch {
                self.lose_where(|envelope| round.iter().any(|one| one.id == envelope.id))?;
                break;
            }
        }
        (self.holding, self.copying) = waiting;
        Ok(())
    }

    /// Prepares a round of `campaign`. A node that still leads learns of later epochs, and the leases of
    /// enough voters expire.
    pub(super) fn clear_the_way(&mut self, node: Member, round: usize) -> Result<(), End> {
        if self.design.is_textbook() {
            return Ok(());
        }
        if self.up(node)?.role == Role::Leader {
            self.has_drifted = true;
            self.depose(node)?;
        }
        if self.up(node)?.role == Role::Leader || !self.design.has(Quirk::Sticky) {
            return Ok(());
        }
        let (mut free, mut latest, mut leaders) = (1, 0, Vec::new());
        for voter in self.peers(node) {
            let before = self.up(voter)?;
            if before.role == Role::Leader {
                leaders.push(voter);
                continue;
            }
            free += 1;
            // Some libraries also hold a lease after a start or a vote, which no view shows.
            if before.role == Role::Follower || round == 2 && before.role == Role::Unattached {
                self.expire_unheard(voter)?;
                let epoch = self.up(voter)?.epoch;
                latest = latest.max(if epoch > before.epoch { epoch } else { 0 });
            }
        }
        if 2 * free <= self.members.len() || round == 2 {
            for leader in leaders {
                self.has_drifted = true;
                if !self.expire_leader(leader)? && self.judge.can(Capability::Processes) {
                    self.restart(leader)?;
                }
            }
        }
        // Without pre-vote those voters have voted for themselves in a new epoch, so the node has to get past it.
        self.has_drifted |= latest > 0;
        for _ in 0..MESSAGES_MAX {
            let view = self.up(node)?;
            if view.epoch >= latest || view.role == Role::Leader {
                break;
            }
            self.expire_unheard(node)?;
        }
        Ok(())
    }

    /// Lets a leader exchange messages only with nodes in later epochs.
    fn depose(&mut self, node: Member) -> Result<(), End> {
        let (epoch, mut later) = (self.up(node)?.epoch, Vec::new());
        for peer in self.peers(node) {
            later.extend((self.up(peer)?.epoch > epoch).then_some(peer));
        }
        if later.is_empty() {
            return Ok(());
        }
        self.beat(node)?;
        for _ in 0..MESSAGES_MAX {
            let is_between = |Envelope { from, to, .. }: &Envelope| {
                *from == node && later.contains(to) || *to == node && later.contains(from)
            };
            let Some(next) = self.under_way()?.into_iter().find(is_between) else { break };
            self.deliver(next)?;
            if self.up(node)?.role != Role::Leader {
                break;
            }
        }
        self.lose_where(|envelope| envelope.from == node && envelope.kind == Kind::Records)
    }

    /// Translates a built-in case's expectation to the target's epoch numbers. Returns `None` if those cannot
    /// be determined.
    pub(super) fn renumbered(&mut self, expectation: &Expectation) -> Result<Option<Expectation>, End> {
        let first = self.design.first_epoch;
        let is_unknown = self.has_drifted
            || [Quirk::UnevenEpochs, Quirk::CampaignsAtStart].iter().any(|quirk| self.design.has(*quirk));
        Ok(match expectation {
            Expectation::Epoch { .. } | Expectation::LogEpochs { .. } if is_unknown => None,
            Expectation::Epoch { node, epoch } => {
                Some(Expectation::Epoch { node: *node, epoch: epoch + first })
            }
            Expectation::LogEpochs { node, epochs } if self.design.has(Quirk::Bootstrap) => {
                let view = self.up(*node)?;
                let written = view.log.iter().map(|entry| entry.epoch).take_while(|epoch| *epoch <= first);
                let epochs = written.chain(epochs.iter().map(|epoch| epoch + first)).collect();
                (view.log_start == 0).then_some(Expectation::LogEpochs { node: *node, epochs })
            }
            other => Some(other.clone()),
        })
    }

    /// Ends the run if voters switch to a second candidate within a term, because entries do not record which
    /// of a term's leaders wrote them.
    pub(super) fn check_ranks(&self, views: &Views) -> Result<(), Fault> {
        if !self.design.has(Quirk::RankedVotes) {
            return Ok(());
        }
        let is_outranked = |node: &Member, view: &crate::targets::NodeView| {
            let changed = self.judge.state(*node).is_some_and(|before| {
                before.epoch == view.epoch && before.voted.is_some() && before.voted < view.voted
            });
            let is_rival = |other: &Member| {
                other != node && self.judge.terms_led(*other).any(|led| led.epoch == view.epoch)
            };
            changed || view.role == Role::Leader && self.members.iter().any(is_rival)
        };
        match views.iter().any(|(node, view)| view.as_ref().is_some_and(|view| is_outranked(node, view))) {
            true => Err(Fault::Unsupported(
                "a higher candidate replaced a lower one within a term; to have this judged, report each epoch as 10 × term + the number of the node voted for"
                    .to_owned(),
            )),
            false => Ok(()),
        }
    }

    /// Performs a step of a built-in case. Once the design has taken the case off course, only invariants are
    /// checked.
    pub(super) fn perform_in_case(&mut self, step: &Step) -> Result<(), End> {
        if self.checked.is_empty() {
            self.silence_starters()?;
        }
        let step = match step {
            Step::Expect(_) if self.off_course.is_some() => return Ok(()),
            Step::Expect(expectation) => match self.renumbered(expectation)? {
                Some(expectation) => &Step::Expect(expectation),
                None => {
                    self.acts.push(Act::PassedOver("its design numbers epochs differently".to_owned()));
                    return Ok(());
                }
            },
            step => step,
        };
        if self.off_course.is_some() {
            return self.take_or_skip(step).map(drop);
        }
        let because = match self.perform_and_look(step) {
            // The case may rely on a capability that the adapter declared, so the design is no excuse.
            Err(end) if self.design.lacks_capability => return Err(end),
            Err(End::Wrong { found, expected }) => format!("found {found}, expected {expected}"),
            Err(End::Fault(fault @ Fault::Refused(_))) => fault.to_string(),
            Err(end) => return Err(end),
            Ok(()) => {
                let Step::Start { node } = step else { return Ok(()) };
                return self.lose_where(|envelope| {
                    envelope.kind == Kind::Vote && NodeRef::Node(envelope.from) == *node
                });
            }
        };
        self.off_course = Some(format!("at `{step}`, {because}"));
        self.acts.push(Act::PassedOver(because));
        Ok(())
    }

    /// Returns the verdict for a case that went off course. It fails if the quorum is stuck, and never
    /// passes.
    pub(super) fn conclude_off_course(&mut self, deviation: &str) -> Verdict {
        let recovered = caught(|| self.recover()).flatten();
        self.record_last_scene();
        let design = &self.design;
        let because = format!(
            "the invariants held, but the case cannot be staged on this design ({design}): {deviation}"
        );
        recovered.map_or_else(at_the_end, |()| Verdict::Skip { because })
    }
}
