//! Builders for a model's tables: bounds, action kinds, rules, properties and flaws.

use stateright::Model;

use super::{Break, Flaw, Rule};
use crate::check::{Predicate, SpecProperty};

/// A [`Bound`](super::Bound) on a field, from its minimum, maximum and summary. The flag is the field's name,
/// unless another comes first.
macro_rules! bound {
    ($field:ident, $min:expr, $max:expr, $summary:literal) => {
        bound!(stringify!($field), $field, $min, $max, $summary)
    };
    ($flag:expr, $field:ident, $min:expr, $max:expr, $summary:literal) => {
        $crate::family::Bound {
            name: $flag,
            summary: $summary,
            min: $min,
            max: $max,
            get: |bounds| bounds.$field,
            set: |bounds, value| bounds.$field = value,
        }
    };
}
pub(crate) use bound;

/// Defines a struct and its `Default`, from a value after each field.
macro_rules! with_defaults {
    (
        $(#[$meta:meta])*
        pub struct $name:ident { $($(#[$doc:meta])* pub $field:ident: $type:ty = $default:expr,)* }
    ) => {
        $(#[$meta])*
        pub struct $name {
            $($(#[$doc])* pub $field: $type,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }
    };
}
pub(crate) use with_defaults;

/// Defines `KINDS` and `Action::kind` for a model in which each variant of `Action` is one kind.
macro_rules! action_kinds {
    ($vis:vis fn kind { $($variant:ident => $name:literal,)* }) => {
        /// The names of the action kinds.
        pub(super) const KINDS: &[&str] = &[$($name),*];

        impl Action {
            /// The action's index in `KINDS`.
            $vis fn kind(&self) -> usize {
                enum Kind {
                    $($variant),*
                }
                match self {
                    $(Self::$variant { .. } => Kind::$variant as usize,)*
                }
            }
        }
    };
}
pub(crate) use action_kinds;

/// Implements the methods of [`Family`](super::Family) that only forward to a model's field `bounds` and its
/// modules `rules`, `flaws` and `readable`. Use it inside the model's `impl Family`.
macro_rules! forward_to_modules {
    () => {
        fn bounds(&self) -> Self::Bounds {
            self.bounds
        }

        fn bound_table() -> &'static [$crate::family::Bound<Self::Bounds>] {
            rules::BOUNDS
        }

        fn bounds_at(scale: $crate::family::Scale) -> Self::Bounds {
            rules::bounds_at(scale)
        }

        fn rules() -> &'static [$crate::family::Rule<Self::Rules>] {
            rules::RULES
        }

        fn flaws() -> &'static [$crate::family::Flaw<Self::Bounds, Self::Rules>] {
            flaws::FLAWS
        }

        fn controls() -> &'static [$crate::family::Control<Self::Bounds, Self::Rules>] {
            flaws::CONTROLS
        }

        #[inline]
        fn readable(&self, state: &Self::State) -> Self::Readable {
            readable::read(self, state)
        }

        #[inline]
        fn state_from(&self, readable: &Self::Readable) -> Result<Self::State, String> {
            readable::write(self, readable)
        }
    };
}
pub(crate) use forward_to_modules;

/// Starts the rule with this name and clause.
pub(crate) const fn rule<R>(name: &'static str, clause: &'static str) -> Rule<R> {
    Rule { name, clause, summary: "", off: |_| {} }
}

impl<R> Rule<R> {
    pub(crate) const fn summary(self, summary: &'static str) -> Self {
        Self { summary, ..self }
    }

    pub(crate) const fn off(self, off: fn(&mut R)) -> Self {
        Self { off, ..self }
    }
}

/// A property that still lacks its predicate.
pub(crate) struct PropertyBuilder {
    name: &'static str,
    clause: &'static str,
    summary: &'static str,
    applies: bool,
}

/// Starts the property with this name and clause.
pub(crate) fn property(name: &'static str, clause: &'static str) -> PropertyBuilder {
    PropertyBuilder { name, clause, summary: "", applies: true }
}

impl PropertyBuilder {
    pub(crate) fn summary(self, summary: &'static str) -> Self {
        Self { summary, ..self }
    }

    /// Keeps the property only if it `applies` at the model's bounds.
    pub(crate) fn only_if(self, applies: bool) -> Self {
        Self { applies, ..self }
    }

    pub(crate) fn always<M: Model>(self, holds: Predicate<M>) -> Option<SpecProperty<M>> {
        self.applies.then_some(SpecProperty::always(self.name, self.clause, self.summary, holds))
    }

    pub(crate) fn sometimes<M: Model>(self, seen: Predicate<M>) -> Option<SpecProperty<M>> {
        self.applies.then_some(SpecProperty::sometimes(self.name, self.clause, self.summary, seen))
    }

    pub(crate) fn leads_to<M: Model>(self, from: Predicate<M>, to: Predicate<M>) -> Option<SpecProperty<M>> {
        self.applies.then_some(SpecProperty::leads_to(self.name, self.clause, self.summary, from, to))
    }
}

/// The properties that apply.
pub(crate) fn applicable<M: Model>(properties: &[Option<SpecProperty<M>>]) -> Vec<SpecProperty<M>> {
    properties.iter().flatten().copied().collect()
}

/// A property that is violated after `steps` steps.
pub(crate) const fn after(steps: usize, property: &'static str) -> Break {
    Break { claim: property, steps }
}

impl<B, R> Flaw<B, R> {
    /// Starts a flaw that turns off `rule`, which must be one of `rules`.
    pub(crate) const fn new(
        id: &'static str,
        name: &'static str,
        rule: &'static str,
        rules: &[Rule<R>],
    ) -> Self {
        let [first, rest @ ..] = rules else { panic!("a flaw names a rule that its model does not have") };
        if !first.name.as_bytes().eq_ignore_ascii_case(rule.as_bytes()) {
            return Self::new(id, name, rule, rest);
        }
        Self {
            id,
            name,
            summary: "",
            rule: first.name,
            change: first.off,
            bounds: |_| {},
            breaks: &[],
            keeps: &[],
            legal: false,
            grain: None,
            source: "",
        }
    }

    pub(crate) const fn summary(self, summary: &'static str) -> Self {
        Self { summary, ..self }
    }

    pub(crate) const fn source(self, source: &'static str) -> Self {
        Self { source, ..self }
    }

    /// Breaks the rule in another way than its [`Rule::off`].
    pub(crate) const fn change(self, change: fn(&mut R)) -> Self {
        Self { change, ..self }
    }

    pub(crate) const fn bounds(self, bounds: fn(&mut B)) -> Self {
        Self { bounds, ..self }
    }

    pub(crate) const fn granularity(self, name: &'static str) -> Self {
        Self { grain: Some(name), ..self }
    }

    pub(crate) const fn breaks(self, breaks: &'static [Break]) -> Self {
        Self { breaks, ..self }
    }

    pub(crate) const fn keeps(self, keeps: &'static [&'static str]) -> Self {
        Self { keeps, ..self }
    }

    /// Marks it as an operator's choice.
    pub(crate) const fn legal(self) -> Self {
        Self { legal: true, ..self }
    }
}
