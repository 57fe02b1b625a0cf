//! What a model must provide to the checker, and its properties.

use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Expectation, Model, Property};

/// What a model must provide in addition to [`stateright::Model`].
///
/// Keep `State` small, `Copy` and without padding (derive [`bytemuck::Pod`] over bytes), and write its
/// `Hash` over whole `u64` words: the search hashes every generated state.
pub trait Spec:
    Model<State: Copy + Eq + Hash + Debug + Send + Sync, Action: Copy + Eq + Debug + Send + Sync>
    + Send
    + Sync
    + 'static
{
    /// The kinds of action, in the order in which coverage reports them.
    fn action_kinds(&self) -> &'static [&'static str];

    /// The index into [`Spec::action_kinds`] of an action.
    fn kind_of(&self, action: &Self::Action) -> usize;

    /// All properties of this model: safety, witnesses and liveness.
    fn claims(&self) -> Vec<SpecProperty<Self>>;

    /// The representative of the states that differ from `state` only by the names of nodes.
    ///
    /// It must be the same for every member of an orbit, and no property may distinguish the members. The
    /// default is the identity (no symmetry).
    fn canonical(&self, state: &Self::State) -> Self::State {
        *state
    }

    /// The number of states in the orbit of `state`, if the model can tell. Only
    /// [`Observer::represented`](super::Observer::represented) needs it.
    fn orbit_size(&self, _state: &Self::State) -> Option<u64> {
        None
    }

    /// A function that maps many states to one, so that invariants are proved on fewer states. A search uses it only if
    /// [`Observer::abstracts`](super::Observer::abstracts).
    ///
    /// If the model can violate an invariant or deadlock, it must also do so with this function applied after every step. The
    /// function may add behaviours: a violation counts only once the model itself shows it. Witnesses are never judged on its results.
    fn abstraction(&self) -> Option<Abstraction<Self>> {
        None
    }

    /// Whether a state without successors is a valid final state (bounds exhausted) rather than a deadlock.
    fn may_end(&self, _state: &Self::State) -> bool {
        false
    }

    /// The weak-fairness class of an action, below 64, or `None` if it never has to happen (faults).
    ///
    /// A class that stays enabled (by an action that changes the state) is eventually taken.
    fn fairness(&self, _action: &Self::Action) -> Option<u8> {
        None
    }
}

/// A property of a model's behaviours.
pub struct SpecProperty<M: Model> {
    /// The name in reports, such as `leader-completeness`.
    pub name: &'static str,
    /// The clause in `specs/` that requires it, such as `kraft/safety/4`.
    pub clause: &'static str,
    /// One sentence that says what holds.
    pub summary: &'static str,
    /// The kind of property, with its predicates.
    pub kind: PropertyKind<M>,
}

/// See [`Spec::abstraction`].
pub type Abstraction<M> = fn(&M, &mut <M as Model>::State);

/// A predicate on the states of a model.
pub type Predicate<M> = fn(&M, &<M as Model>::State) -> bool;

/// The kind of a [`SpecProperty`].
pub enum PropertyKind<M: Model> {
    /// Holds in every reachable state.
    Always(Predicate<M>),
    /// Holds in at least one reachable state, a witness that the model is not vacuous.
    Sometimes(Predicate<M>),
    /// In every fair behaviour, a `from` state is eventually followed by a `to` state.
    LeadsTo {
        /// The premise.
        from: Predicate<M>,
        /// The goal.
        to: Predicate<M>,
    },
}

impl<M: Model> PropertyKind<M> {
    /// The kind as reports spell it.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Always(_) => "always",
            Self::Sometimes(_) => "sometimes",
            Self::LeadsTo { .. } => "leads-to",
        }
    }

    /// Whether [`liveness`](super::liveness()) decides it, rather than [`search`](super::search()).
    pub fn is_live(&self) -> bool {
        matches!(self, Self::LeadsTo { .. })
    }
}

impl<M: Model> Clone for SpecProperty<M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M: Model> Copy for SpecProperty<M> {}

impl<M: Model> Clone for PropertyKind<M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M: Model> Copy for PropertyKind<M> {}

impl<M: Model> SpecProperty<M> {
    /// The property that `holds` is true in every reachable state.
    pub const fn always(
        name: &'static str,
        clause: &'static str,
        summary: &'static str,
        holds: Predicate<M>,
    ) -> Self {
        Self { name, clause, summary, kind: PropertyKind::Always(holds) }
    }

    /// The property that `seen` is true in some reachable state.
    pub const fn sometimes(
        name: &'static str,
        clause: &'static str,
        summary: &'static str,
        seen: Predicate<M>,
    ) -> Self {
        Self { name, clause, summary, kind: PropertyKind::Sometimes(seen) }
    }

    /// The property that every fair behaviour from a `from` state reaches a `to` state.
    pub const fn leads_to(
        name: &'static str,
        clause: &'static str,
        summary: &'static str,
        from: Predicate<M>,
        to: Predicate<M>,
    ) -> Self {
        Self { name, clause, summary, kind: PropertyKind::LeadsTo { from, to } }
    }
}

/// A model's properties in Stateright's form, to return from its own `properties`.
///
/// Liveness is left out on purpose: Stateright's `eventually` is wrong on cycles and joined paths.
pub fn stateright_properties<M: Spec>(model: &M) -> Vec<Property<M>> {
    let convert = |property: SpecProperty<M>| match property.kind {
        PropertyKind::Always(condition) => {
            Some(Property { expectation: Expectation::Always, name: property.name, condition })
        }
        PropertyKind::Sometimes(condition) => {
            Some(Property { expectation: Expectation::Sometimes, name: property.name, condition })
        }
        PropertyKind::LeadsTo { .. } => None,
    };
    model.claims().into_iter().filter_map(convert).collect()
}
