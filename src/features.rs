//! The parts of the command that a smaller build leaves out, and how to get them.

/// A cargo feature of this package.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Feature {
    Suite,
    Full,
}

impl Feature {
    pub(crate) fn is_built(self) -> bool {
        match self {
            Self::Suite => cfg!(feature = "suite"),
            Self::Full => cfg!(feature = "full"),
        }
    }

    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Suite => "use `cargo suite` in a checkout, or build with --features suite",
            Self::Full => "use `cargo run --release --` in a checkout, or build with --features full",
        }
    }

    /// The error when `what` needs this feature and the build lacks it.
    pub(crate) fn lacks(self, what: &str) -> String {
        format!("{what} is not in this build: {}", self.advice())
    }
}
