//! Named bounds for the models of the cores.

use std::fmt;

/// One bound of `B`.
pub struct Bound<B> {
    /// The bound's name, such as `pre-vote`.
    pub name: &'static str,
    /// Accessor for the bound's field.
    pub of: fn(&mut B) -> &mut u8,
    /// The minimum value.
    pub min: u8,
    /// The maximum value, given the bounds listed before this one.
    pub max: fn(&B) -> u8,
}

/// Bounds whose names are listed in a [table](NamedBounds::TABLE).
pub trait NamedBounds: Copy + fmt::Display + 'static {
    /// All bounds, in report order.
    const TABLE: &'static [Bound<Self>];

    /// Looks up a bound by name.
    fn named(&mut self, name: &str) -> Option<&mut u8> {
        let bound = Self::TABLE.iter().find(|bound| bound.name == name)?;
        Some((bound.of)(self))
    }

    /// Returns each bound's name and value.
    fn values(mut self) -> impl Iterator<Item = (&'static str, u8)> {
        Self::TABLE.iter().map(move |bound| (bound.name, *(bound.of)(&mut self)))
    }

    /// Checks that the state representation has room for everything these bounds allow.
    ///
    /// # Errors
    /// Names the bound that is out of range, and its valid range.
    fn admit(&self) -> Result<(), String> {
        for (bound, (name, value)) in Self::TABLE.iter().zip(self.values()) {
            let (min, max) = (bound.min, (bound.max)(self));
            if !(min..=max).contains(&value) {
                return Err(format!("{name}={value}: expected {min} to {max}"));
            }
        }
        Ok(())
    }

    /// Writes each bound as `NAME=NUMBER`.
    ///
    /// # Errors
    /// If the formatter fails.
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, value)) in self.values().enumerate() {
            write!(f, "{}{name}={value}", if index == 0 { "" } else { " " })?;
        }
        Ok(())
    }
}
