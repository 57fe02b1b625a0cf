//! Transition classes for voter changes. The same function labels the model's steps in the generator and a
//! target's steps in the search.

use crate::explore::domain::hash;
use crate::play::judge::{NodeState, Transition, Trigger};
use crate::scenario::Role;
use crate::targets::voters::Voter;

/// A node's standing with respect to the voter set.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct VoterStatus {
    /// The node and its current disk.
    pub me: Voter,
    /// Whether it is the leader.
    pub leads: bool,
    /// Its epoch.
    pub epoch: u64,
    /// Its log start and end offsets.
    pub log: (u64, u64),
    /// The last voter set in its log, sorted.
    pub voters: Vec<Voter>,
    /// The previous voter set, unless the node knows that the change is committed.
    pub outgoing: Option<Vec<Voter>>,
}

impl VoterStatus {
    fn of(state: &NodeState) -> Option<Self> {
        let own = state.membership.as_ref()?;
        Some(Self {
            me: own.me,
            leads: state.role == Role::Leader,
            epoch: state.epoch,
            log: (state.log_start, state.log_end()),
            voters: own.voters().to_vec(),
            outgoing: own.outgoing().map(<[Voter]>::to_vec),
        })
    }

    fn name(&self) -> &'static str {
        let was_voter = self.outgoing.as_ref().map(|before| before.contains(&self.me));
        match (self.leads, self.voters.contains(&self.me), was_voter) {
            (true, true, _) => "leader",
            (true, false, _) => "leaving leader",
            (false, true, Some(false)) => "joining voter",
            (false, true, _) => "voter",
            (false, false, Some(true)) => "leaving voter",
            (false, false, _) if self.me.disk > 0 => "observer on a new disk",
            (false, false, _) => "observer",
        }
    }

    fn pending(&self) -> &'static str {
        match &self.outgoing {
            None => "",
            Some(before) if before.len() < self.voters.len() => ", addition pending",
            Some(_) => ", removal pending",
        }
    }
}

/// Returns the classes of one step of one node.
pub fn classes(before: &VoterStatus, after: &VoterStatus, restarted: bool) -> Vec<String> {
    let (name, pending, count) = (before.name(), before.pending(), before.voters.len());
    if restarted {
        let how = match (before.me == after.me, before.log.0) {
            (false, _) => "loses its disk",
            (true, 0) => "restarts",
            (true, _) => "restarts from a snapshot",
        };
        return vec![format!("{name} {how}{pending}")];
    }
    let (same_epoch, same_voters) = (before.epoch == after.epoch, before.voters == after.voters);
    let mut classes = Vec::new();
    if after.leads && !(before.leads && same_epoch) {
        if !before.leads {
            classes.push(format!("{name} is elected among {count}{pending}"));
        }
    } else if before.leads && !same_epoch {
        classes.push(format!("{name} is deposed{pending}"));
    } else if before.leads && !same_voters {
        let change = match after.voters.iter().find(|voter| !before.voters.contains(voter)) {
            Some(added) if added.disk > 0 => "adds a voter on a new disk",
            Some(_) => "adds a voter",
            None if after.voters.contains(&after.me) => "removes a voter",
            None => "removes itself",
        };
        classes.push(format!("leader {change} among {count}"));
    } else if before.leads && before.outgoing.is_some() && after.outgoing.is_none() {
        classes.push(format!("{name} commits the change among {count}{pending}"));
    }
    if after.log.0 > before.log.0 {
        let how = if after.log.1 == before.log.1 && same_voters { "takes" } else { "installs" };
        let voters = if same_voters { "" } else { " with other voters" };
        // In the model a leader is deposed and installs a snapshot in one step. A target takes two.
        if !before.leads || after.leads && same_epoch {
            classes.push(format!("{name} {how} a snapshot{voters}{pending}"));
        }
    } else if !before.leads && !same_voters {
        let how = if after.log.1 < before.log.1 { "truncates" } else { "fetches" };
        classes.push(format!("{name} {how} a voter set, and becomes {}", after.name()));
    }
    classes
}

/// Returns the classes of a target's step. Empty with fixed voters.
pub(in crate::explore) fn classes_of(step: &Transition) -> Vec<String> {
    let both = VoterStatus::of(&step.before).zip(VoterStatus::of(&step.after));
    both.map_or_else(Vec::new, |(before, after)| {
        classes(&before, &after, matches!(step.trigger, Trigger::Restart))
    })
}

/// Returns a node's part of an abstract state, or 0 with fixed voters.
pub(in crate::explore) fn shape(state: &NodeState) -> u64 {
    VoterStatus::of(state)
        .map_or(0, |own| hash(&(own.name(), own.pending(), own.voters.len(), own.log.0 > 0)))
}
