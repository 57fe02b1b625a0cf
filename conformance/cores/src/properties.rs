//! Checks a model's own properties on the model state that the cores map to (their picture). Violations are
//! flagged in the cores' state.

use highwater_model::check::{Predicate, PropertyKind, Spec, SpecProperty};
use stateright::Model;

/// A safety property of the model.
pub(super) struct Held<M: Spec> {
    name: &'static str,
    clause: &'static str,
    summary: &'static str,
    holds: Predicate<M>,
}

/// Returns the model's safety properties. Each takes one of the `bits` available bits.
pub(super) fn of_model<M: Spec>(model: &M, bits: usize) -> Vec<Held<M>> {
    let safety = |claim: SpecProperty<M>| match claim.kind {
        PropertyKind::Always(holds) => {
            Some(Held { name: claim.name, clause: claim.clause, summary: claim.summary, holds })
        }
        PropertyKind::Sometimes(_) | PropertyKind::LeadsTo { .. } => None,
    };
    let claims: Vec<_> = model.claims().into_iter().filter_map(safety).collect();
    assert!(claims.len() <= bits, "a bit each, and the others are taken");
    claims
}

/// Returns a bitmask of the model's properties that `picture` violates.
pub(super) fn broken<M: Spec>(model: &M, claims: &[Held<M>], picture: &M::State) -> u16 {
    let broken = |(bit, claim): (usize, &Held<M>)| u16::from(!(claim.holds)(model, picture)) << bit;
    claims.iter().enumerate().map(broken).sum()
}

/// A state that records which properties it violates.
pub(super) trait Marked {
    /// One bit per violated property.
    fn broken(&self) -> u16;
}

/// Whether the property with this bit holds in `state`.
pub(super) fn holds<C: Model<State: Marked>, const BIT: usize>(_: &C, state: &C::State) -> bool {
    state.broken() >> BIT & 1 == 0
}

/// [`holds`] for each bit that a model's properties may use.
const fn holds_by_bit<C: Model<State: Marked>>() -> [Predicate<C>; 12] {
    [
        holds::<C, 0>,
        holds::<C, 1>,
        holds::<C, 2>,
        holds::<C, 3>,
        holds::<C, 4>,
        holds::<C, 5>,
        holds::<C, 6>,
        holds::<C, 7>,
        holds::<C, 8>,
        holds::<C, 9>,
        holds::<C, 10>,
        holds::<C, 11>,
    ]
}

/// Converts the model's properties into properties of the cores.
pub(super) fn of_cores<C: Model<State: Marked>, M: Spec>(claims: &[Held<M>]) -> Vec<SpecProperty<C>> {
    let claim = |(held, holds): (&Held<M>, Predicate<C>)| {
        SpecProperty::always(held.name, held.clause, held.summary, holds)
    };
    let of_cores: Vec<_> = claims.iter().zip(holds_by_bit()).map(claim).collect();
    assert_eq!(of_cores.len(), claims.len(), "there is a function for each claim");
    of_cores
}
