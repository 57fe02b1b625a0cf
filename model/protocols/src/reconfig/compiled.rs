//! One compiled search for both models. A search reads only the [`Machine`], so either model can stand in for the other.

use std::marker::PhantomData;

use super::{Machine, Protocol, Reconfig};
use crate::check::{self, Options, Outcome, PropertyOutcome, Setting, Walk};
use crate::compiled::Compiled;
use crate::kraft_voters::KraftVoters as Searched;

impl<P: Protocol> Compiled for Reconfig<P> {
    fn search(&self, options: &Options<'_>) -> Outcome<Self> {
        recast(search(self.machine, options))
    }

    fn search_in(&self, options: &Options<'_>, setting: Setting<'_, '_>) -> Result<Outcome<Self>, String> {
        search_in(self.machine, options, setting).map(recast)
    }

    /// Neither model has a liveness property, so this is left to be compiled by its caller.
    fn liveness(&self, options: &Options<'_>) -> Outcome<Self> {
        recast(check::liveness(&searched(self.machine), options))
    }
}

fn searched(machine: Machine) -> Searched {
    Searched { machine, protocol: PhantomData }
}

#[inline(never)]
fn search(machine: Machine, options: &Options<'_>) -> Outcome<Searched> {
    check::search(&searched(machine), options)
}

#[inline(never)]
fn search_in(
    machine: Machine,
    options: &Options<'_>,
    setting: Setting<'_, '_>,
) -> Result<Outcome<Searched>, String> {
    check::search_in(&searched(machine), options, setting)
}

fn recast<P: Protocol>(outcome: Outcome<Searched>) -> Outcome<Reconfig<P>> {
    let convert = |PropertyOutcome { name, clause, kind, verdict, walk }: PropertyOutcome<Searched>| {
        let walk = walk.map(|walk| Walk { start: walk.start, steps: walk.steps, loop_to: walk.loop_to });
        PropertyOutcome { name, clause, kind, verdict, walk }
    };
    Outcome {
        verdict: outcome.verdict,
        cut: outcome.cut,
        checkpoint: outcome.checkpoint,
        generated: outcome.generated,
        unique: outcome.unique,
        depth: outcome.depth,
        terminal: outcome.terminal,
        elapsed: outcome.elapsed,
        memory_bytes_peak: outcome.memory_bytes_peak,
        collision_probability: outcome.collision_probability,
        claims: outcome.claims.into_iter().map(convert).collect(),
        actions: outcome.actions,
    }
}
