//! Node names.

use std::fmt;

use schemars::JsonSchema;

/// The name of a node: `n1`, `n2`, …
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
#[schemars(with = "String")]
pub struct Member(pub u8);

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl std::str::FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.strip_prefix('n').and_then(|digits| digits.parse().ok());
        let number = number.filter(|number| (1..=9).contains(number));
        number.map(Self).ok_or_else(|| format!("found {text:?}, expected a node name: n1 to n9"))
    }
}
