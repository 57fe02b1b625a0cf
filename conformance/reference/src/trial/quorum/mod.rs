//! Trials of a member of the metadata quorum.

mod follower;
mod leader;
mod voter;

use std::fmt;

use highwater_core::quorum::{Effect, Input, Quorum, ReplicaKey, Request, Response, RoleName, Timer};
use highwater_core::{Instant, NodeId, Offset, Rng, Uuid};

use super::{Check, TOKEN, pick};

/// A node that is not a voter.
const NON_MEMBER: ReplicaKey = ReplicaKey { id: NodeId(1000), directory: Uuid(1000) };

/// A copy of a core, and the effects of its last input.
#[derive(Clone)]
struct CoreCopy {
    core: Quorum,
    now: Instant,
    effects: Vec<Effect>,
}

type Trial = fn(CoreCopy, ReplicaKey) -> Check;

pub(super) fn run(core: &Quorum, now: Instant, rng: &mut Rng) -> Check {
    let copy = CoreCopy { core: core.clone(), now, effects: Vec::new() };
    let others = copy.others();
    if others.is_empty() {
        return Ok(());
    }
    let trials: &[Trial] = match core.role() {
        _ if rng.below(3) == 0 => {
            &[voter::refuses_votes, voter::ignores_false_leaders, voter::restarts, voter::keeps_its_vote]
        }
        RoleName::Leader => {
            &[leader::counts_fetches, leader::checks_quorum, leader::serves_snapshots, leader::resigns]
        }
        RoleName::Candidate | RoleName::Prospective => &[voter::counts_votes, voter::keeps_its_vote],
        _ if core.leader().is_some() => &[
            follower::ignores_stale_answers,
            follower::takes_answers,
            follower::fetches_snapshots,
            follower::outlives_its_leader,
        ],
        RoleName::Resigned | RoleName::Follower => &[voter::keeps_its_vote],
        _ => &[voter::searches, voter::keeps_its_vote, voter::compares_logs],
    };
    pick(rng, trials)(copy, pick(rng, &others))
}

/// The same node on another disk.
fn reformatted(key: ReplicaKey) -> ReplicaKey {
    ReplicaKey { id: key.id, ..NON_MEMBER }
}

impl fmt::Display for CoreCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a copy of {}", self.me().id)
    }
}

impl CoreCopy {
    fn me(&self) -> ReplicaKey {
        self.core.config().me
    }

    fn others(&self) -> Vec<ReplicaKey> {
        let mut others = self.core.voters().keys().to_vec();
        others.retain(|key| key.id != self.me().id);
        others
    }

    fn committed(&self) -> Offset {
        self.core.high_watermark().unwrap_or(0)
    }

    fn drain(&mut self) {
        self.effects.clear();
        while let Some(effect) = self.core.poll() {
            self.effects.push(effect);
        }
    }

    fn give(&mut self, input: Input) {
        self.core.handle(self.now, input);
        self.drain();
    }

    fn respond(&mut self, from: NodeId, request: Request, response: Response) {
        self.give(Input::Response { from, request, response });
    }

    fn expire(&mut self, timer: Timer) {
        self.core.expire(self.now, timer);
        self.drain();
    }

    fn flush(&mut self) {
        self.give(Input::Flushed { through: self.core.log().end() });
    }

    fn ask(&mut self, request: Request) -> Option<Response> {
        self.give(Input::Request { token: TOKEN, request });
        self.effects.iter().find_map(|effect| match effect {
            Effect::Reply { token: TOKEN, response } => Some(response.clone()),
            _ => None,
        })
    }

    /// The last request among the effects.
    fn sent(&self) -> Option<(NodeId, Request)> {
        self.effects.iter().rev().find_map(|effect| match effect {
            Effect::Send { to, request } => Some((*to, request.clone())),
            _ => None,
        })
    }
}
