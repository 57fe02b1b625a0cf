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
    let safety = |property: SpecProperty<M>| match property.kind {
        PropertyKind::Always(holds) => {
            Some(Held { name: property.name, clause: property.clause, summary: property.summary, holds })
        }
        PropertyKind::Sometimes(_) | PropertyKind::LeadsTo { .. } => None,
    };
    let properties: Vec<_> = model.claims().into_iter().filter_map(safety).collect();
    assert!(properties.len() <= bits, "a bit each, and the others are taken");
    properties
}

/// Returns a bitmask of the model's properties that `picture` violates.
pub(super) fn broken<M: Spec>(model: &M, properties: &[Held<M>], picture: &M::State) -> u16 {
    let broken = |(bit, property): (usize, &Held<M>)| u16::from(!(property.holds)(model, picture)) << bit;
    properties.iter().enumerate().map(broken).sum()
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
pub(super) fn of_cores<C: Model<State: Marked>, M: Spec>(properties: &[Held<M>]) -> Vec<SpecProperty<C>> {
    let convert = |(held, holds): (&Held<M>, Predicate<C>)| {
        SpecProperty::always(held.name, held.clause, held.summary, holds)
    };
    let of_cores: Vec<_> = properties.iter().zip(holds_by_bit()).map(convert).collect();
    assert_eq!(of_cores.len(), properties.len(), "there is a function for each property");
    of_cores
}
