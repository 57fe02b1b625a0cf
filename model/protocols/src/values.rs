//! Renames the clients' values in packed logs. A record has five bits: its epoch, then two for its value, or 0 if it has none.

/// The value bits of all records of a log.
const VALUE_BITS: u32 = 0b00011_00011_00011_00011_00011_00011;

/// A set of records that have values, one bit for each.
#[derive(Clone, Copy)]
pub(crate) struct Values(u32);

/// The position of each record of `log` that has a value.
fn shifts(log: u32) -> impl Iterator<Item = u32> {
    let mut rest = (log | log >> 1) & (VALUE_BITS / 3);
    std::iter::from_fn(move || {
        let shift = (rest != 0).then(|| rest.trailing_zeros());
        rest &= rest.wrapping_sub(1);
        shift
    })
}

impl Values {
    #[inline]
    pub(crate) fn of(logs: impl Iterator<Item = u32>) -> Self {
        Self(logs.fold(0, |set, log| shifts(log).fold(set, |set, shift| set | 1 << (log >> shift & 31))))
    }

    pub(crate) fn len(self) -> u8 {
        self.0.count_ones() as u8
    }

    /// A function on logs that numbers the values from 1 in the order of their records, unless they already are.
    #[inline]
    pub(crate) fn renaming(self) -> Option<impl Fn(u32) -> u32> {
        let (mut rest, mut value) = (self.0, 1);
        while rest != 0 && rest.trailing_zeros() & 3 == value {
            (rest, value) = (rest & (rest - 1), value + 1);
        }
        let rank = move |record: u32| (self.0 << (31 - record)).count_ones();
        (rest != 0).then_some(move |log: u32| {
            shifts(log).fold(log & !VALUE_BITS, |renamed, shift| renamed | rank(log >> shift & 31) << shift)
        })
    }
}
