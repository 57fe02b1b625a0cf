//! Once the adapter has stopped its own faults, a group must keep its leader, hand over leadership and step
//! down within bounded time.
//!
//! An election masks most bugs in timers, leases and transfers, so progress checks alone miss them.

use std::time::Duration;

use super::{CALL, Player, answered};
use crate::checks::live::leader::{AfterTimeouts, Cut, Group, LostMajority, Reconnected, Transfer};
use crate::checks::live::progress::Awaited;
use crate::checks::{Observation, Violation};
use crate::play::End;
use crate::play::environment::HasEnvironment;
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
            self.repair()?;
            self.settle()?;
            let stable = self.stable_leader()?;
            check(self, &stable, &timing)?;
        }
        Ok(())
    }

    fn await_steady(&mut self) -> Result<Timing, End> {
        let since = self.now;
        loop {
            self.still_awaits(Awaited::Steady, since)?;
            if let Some(timing) = self.live()?.steady()? {
                return Ok(timing);
            }
            self.pass(CALL)?;
        }
    }

    /// Must be called after `settle`. The followers are rotated so that each takes every role in some run.
    fn stable_leader(&mut self) -> Result<StableLeader, End> {
        let leader = self.await_leader()?;
        let Some(term) = self.term(leader) else {
            let found = format!("no term in the status of {leader}");
            return Err(crate::play::steps::wrong(found, "one, since the adapter declares steady"));
        };
        let mut followers = self.environment.members.clone();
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

    fn observe(&self, check: impl FnOnce(Group<'_>) -> Result<(), Violation>) -> Result<(), End> {
        Ok(check(Group { statuses: &self.statuses, text: &|| self.states() })?)
    }

    /// Lets every election timer fire twice.
    fn outlasts(&mut self, stable: &StableLeader, timing: &Timing, cut: Cut<'_>) -> Result<(), End> {
        self.pass(2 * timing.election_timeout())?;
        let StableLeader { leader, term, .. } = *stable;
        self.observe(|group| {
            AfterTimeouts { leader, term, cut, has_pre_vote: timing.pre_vote, group }.check()
        })
    }

    /// Checks that the leader stays, first without faults and then with a bare majority. A transfer to an
    /// isolated node must time out.
    fn keeps_leader(&mut self, stable: &StableLeader, timing: &Timing) -> Result<(), End> {
        self.outlasts(stable, timing, Cut::Nothing)?;
        let (near, far) = stable.followers.split_at(self.environment.members.len() / 2);
        let Some(absent) = far.first() else { return Ok(()) };
        self.environment.separate(far, &[near, &[stable.leader]].concat())?;
        if self.capabilities.contains(&Capability::LeaderTransfer) {
            answered(self.live()?.transfer(stable.leader, *absent))?;
        }
        self.outlasts(stable, timing, Cut::Minority(far))?;
        self.settle()
    }

    /// A follower with a complete log is cut off from the leader and asks the others for votes.
    fn shields_leader(&mut self, stable: &StableLeader, timing: &Timing) -> Result<(), End> {
        let ([rival, _, ..], true) = (&stable.followers[..], timing.sticky) else { return Ok(()) };
        self.environment.separate(&[stable.leader], &[*rival])?;
        self.outlasts(stable, timing, Cut::LinkTo(*rival))
    }

    /// Transfers leadership while a third node misses the election. That node learns of the new term while it
    /// may still hold a lease for the old leader.
    fn hands_over(&mut self, stable: &StableLeader, timing: &Timing) -> Result<(), End> {
        let transfers = self.capabilities.contains(&Capability::LeaderTransfer);
        let (Some(&successor), true) = (stable.followers.first(), transfers) else { return Ok(()) };
        let bystander = stable.followers.get(1).copied();
        bystander.map_or(Ok(()), |node| self.environment.cut(successor, node))?;
        self.live()?.transfer(stable.leader, successor)?;
        let limit = 2 * timing.election_timeout();
        self.wait_until(timing.heartbeat(), limit, |player| player.leads(successor))?;
        self.observe(|group| Transfer { from: stable.leader, to: successor, limit, group }.check())?;
        let (Some(bystander), term) = (bystander, self.term(successor)) else { return Ok(()) };
        self.repair()?;
        self.pass(2 * timing.heartbeat())?;
        self.observe(|group| Reconnected { node: bystander, leader: successor, term, group }.check())
    }

    /// Leaves the leader one follower short of a majority. If it need not step down, it is sent a read once
    /// the others have moved on.
    fn steps_down(&mut self, stable: &StableLeader, timing: &Timing) -> Result<(), End> {
        let Some(kept) = (self.environment.members.len() / 2).checked_sub(1) else { return Ok(()) };
        let (near, far) = stable.followers.split_at(kept);
        self.environment.separate(far, &[near, &[stable.leader]].concat())?;
        if !timing.check_quorum {
            return self.settle();
        }
        let limit = 3 * timing.election_timeout();
        self.wait_until(timing.election_timeout(), limit, |player| !player.leads(stable.leader))?;
        self.observe(|group| LostMajority { leader: stable.leader, cut_off: far, limit, group }.check())
    }

    /// Lets time pass in steps of `pace`, until the condition holds or `limit` has passed.
    fn wait_until(
        &mut self,
        pace: Duration,
        limit: Duration,
        is_so: impl Fn(&Self) -> bool,
    ) -> Result<(), End> {
        let until = self.now + limit;
        while !is_so(self) && self.now < until {
            self.pass(pace)?;
        }
        Ok(())
    }
}
