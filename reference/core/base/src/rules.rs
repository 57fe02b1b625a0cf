//! A core's rules: constants in the shipped build, and switches with the `flaws` feature.

/// Declares a type with one method per rule. The method returns the correct value, or, with the
/// `flaws` feature, the value of a public field.
///
/// A core calls `self.rules.name()` and never checks which flaw is on. Cores in other crates use this macro
/// too.
#[doc(hidden)]
#[macro_export]
macro_rules! rules {
    ($(#[$meta:meta])* pub struct $rules:ident { $($(#[$doc:meta])* $name:ident: $kind:ty = $correct:expr,)* }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[cfg(feature = "flaws")]
        pub struct $rules { $($(#[$doc])* pub $name: $kind,)* }

        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
        #[cfg(not(feature = "flaws"))]
        pub struct $rules(());

        #[cfg(feature = "flaws")]
        impl Default for $rules {
            fn default() -> Self {
                Self { $($name: $correct,)* }
            }
        }

        impl $rules {
            $(
                $(#[$doc])*
                #[inline(always)]
                pub(crate) const fn $name(&self) -> $kind {
                    #[cfg(feature = "flaws")]
                    { self.$name }
                    #[cfg(not(feature = "flaws"))]
                    { $correct }
                }
            )*
        }
    };
}

/// A historic bug, expressed as a change to one core's rules. It has the same id in the models and in
/// `specs/flaws`.
#[cfg(feature = "flaws")]
#[derive(Debug, Clone, Copy)]
pub struct Flaw<R: 'static> {
    /// Such as `A01`.
    pub id: &'static str,
    /// Such as `commit-old-epoch`.
    pub name: &'static str,
    /// Breaks the rule.
    pub change: fn(&mut R),
}
