//! Once the adapter has stopped its own faults, a group must keep its leader, hand over leadership and step
//! down within bounded time.
//!
//! An election masks most bugs in timers, leases and transfers, so progress checks alone miss them.

use std::time::Duration;

use super::{CALL, Player, answered, names};
use crate::play::End;
use crate::play::ground::Grounded;
use crate::play::invariant::Broken;
use crate::scenario::Member;
use crate::targets::Capability;
use crate::targets::live::Timing;

/// A leader whose term every node is in.
struct StableLeader {
    leader: Member,
    term: u64,
    followers: Vec<Member>,
}

impl Player {
    pub(super) fn check_steady(&mut self) -> Result<(), End> {
        if !self.capabilities.contains(&Capability::Steady) {
            return Ok(());
        }
        let timing = self.await_steady()?;
        for check in [Self::keeps_leader, Self::shields_leader, Self::hands_over, Self::steps_down] {
            self.mend()?;
            self.settle()?;
            let reign = self.reign()?;
            check(self, &reign, &timing)?;
        }
        Ok(())
    }

    fn await_steady(&mut self) -> Result<Timing, End> {
        let until = self.now + self.ground.within;
        while self.now < until {
            if let Some(timing) = self.live()?.steady()? {
                return Ok(timing);
            }
            self.pass(CALL)?;
        }
        let expected =
            format!("the adapter's membership changes to end within {} s", self.ground.within.as_secs());
        Err(self.violation("live/members/1", "`steady` still returning null", expected))
    }

    /// Must be called after `settle`. The followers are rotated so that each takes every role in some run.
    fn reign(&mut self) -> Result<StableLeader, End> {
        let leader = self.await_leader()?;
        let Some(term) = self.term(leader) else {
            let found = format!("no term in the status of {leader}");
            return Err(crate::play::steps::wrong(found, "one, since the adapter declares steady"));
        };
        let mut followers = self.ground.members.clone();
        followers.retain(|node| *node != leader);
        let turn = term as usize % followers.len().max(1);
        followers.rotate_left(turn);
        Ok(StableLeader { leader, term, followers })
    }

    fn term(&self, node: Member) -> Option<u64> {
        self.statuses.get(&node)?.term
    }

    fn leads(&self, node: Member) -> bool {
        self.statuses.get(&node).is_some_and(|status| status.leads)
    }

    pub(super) fn violation(&self, invariant: &'static str, situation: &str, expected: String) -> End {
        Broken { invariant, found: format!("{situation}: {}", self.states()), expected }.into()
    }

    /// Lets every election timer fire twice, which must not depose the leader.
    fn outlasts(
        &mut self,
        reign: &StableLeader,
        timing: &Timing,
        clause: &'static str,
        when: &str,
    ) -> Result<(), End> {
        self.pass(2 * timing.election_timeout())?;
        if self.leads(reign.leader) && self.term(reign.leader) == Some(reign.term) {
            return Ok(());
        }
        Err(self.violation(clause, when, format!("{} to go on leading term {}", reign.leader, reign.term)))
    }

    /// Checks that the leader stays, first without faults and then with a bare majority. A transfer to an
    /// isolated node must time out.
    fn keeps_leader(&mut self, reign: &StableLeader, timing: &Timing) -> Result<(), End> {
        self.outlasts(reign, timing, "live/leader/2", "without any fault")?;
        let (near, far) = reign.followers.split_at(self.ground.members.len() / 2);
        let Some(absent) = far.first() else { return Ok(()) };
        self.ground.separate(far, &[near, &[reign.leader]].concat())?;
        if self.capabilities.contains(&Capability::LeaderTransfer) {
            answered(self.live()?.transfer(reign.leader, *absent))?;
        }
        let when = format!("with {} cut off", names(far));
        self.outlasts(reign, timing, "live/leader/2", &when)?;
        if timing.pre_vote && far.iter().any(|node| self.term(*node) > Some(reign.term)) {
            let expected = "a new term only after pre-votes from a majority".to_owned();
            return Err(self.violation("kraft/prevote/1", &when, expected));
        }
        self.settle()
    }

    /// A follower with a complete log is cut off from the leader and asks the others for votes.
    fn shields_leader(&mut self, reign: &StableLeader, timing: &Timing) -> Result<(), End> {
        let ([rival, _, ..], true) = (&reign.followers[..], timing.sticky) else { return Ok(()) };
        self.ground.separate(&[reign.leader], &[*rival])?;
        let when = format!("with only the link between {} and {rival} cut", reign.leader);
        self.outlasts(reign, timing, "live/leader/3", &when)
    }

    /// Transfers leadership while a third node misses the election. That node learns of the new term while it
    /// may still hold a lease for the old leader.
    fn hands_over(&mut self, reign: &StableLeader, timing: &Timing) -> Result<(), End> {
        let transfers = self.capabilities.contains(&Capability::LeaderTransfer);
        let (Some(&heir), true) = (reign.followers.first(), transfers) else { return Ok(()) };
        let bystander = reign.followers.get(1).copied();
        bystander.map_or(Ok(()), |node| self.ground.cut(heir, node))?;
        self.live()?.transfer(reign.leader, heir)?;
        let limit = 2 * timing.election_timeout();
        if !self.comes_true(timing.heartbeat(), limit, |player| player.leads(heir))? {
            let when = format!("after a transfer from {} to {heir}, which was up to date", reign.leader);
            let expected = format!("{heir} to lead within {} ms", limit.as_millis());
            return Err(self.violation("live/transfer/1", &when, expected));
        }
        let (Some(bystander), term) = (bystander, self.term(heir)) else { return Ok(()) };
        self.mend()?;
        self.pass(2 * timing.heartbeat())?;
        if self.leads(heir) && self.term(bystander) < term {
            let when = format!("two heartbeats after {bystander} could hear the new leader {heir}");
            let expected = format!("{bystander} to adopt the later term");
            return Err(self.violation("kraft/epoch/1", &when, expected));
        }
        Ok(())
    }

    /// Leaves the leader one follower short of a majority. If it need not step down, it is sent a read once
    /// the others have moved on.
    fn steps_down(&mut self, reign: &StableLeader, timing: &Timing) -> Result<(), End> {
        let Some(kept) = (self.ground.members.len() / 2).checked_sub(1) else { return Ok(()) };
        let (near, far) = reign.followers.split_at(kept);
        self.ground.separate(far, &[near, &[reign.leader]].concat())?;
        if !timing.check_quorum {
            return self.settle();
        }
        let limit = 3 * timing.election_timeout();
        if self.comes_true(timing.election_timeout(), limit, |player| !player.leads(reign.leader))? {
            return Ok(());
        }
        let expected = format!("{} to step down within {} ms", reign.leader, limit.as_millis());
        Err(self.violation("kraft/check-quorum/1", &format!("with {} cut off", names(far)), expected))
    }

    fn comes_true(
        &mut self,
        pace: Duration,
        limit: Duration,
        is_so: impl Fn(&Self) -> bool,
    ) -> Result<bool, End> {
        let until = self.now + limit;
        while !is_so(self) && self.now < until {
            self.pass(pace)?;
        }
        Ok(is_so(self))
    }
}
