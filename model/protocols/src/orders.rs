//! Permutations of a few interchangeable items, for symmetry reduction.

/// A permutation of up to four items. The caller decides whether it maps items to positions or positions to
/// items.
pub type Order = [u8; 4];

/// All permutations of four items. Permutations of fewer items come first and leave the rest in place. The
/// first is the identity.
pub static ORDERS: [Order; 24] = [
    [0, 1, 2, 3],
    [1, 0, 2, 3],
    [0, 2, 1, 3],
    [1, 2, 0, 3],
    [2, 0, 1, 3],
    [2, 1, 0, 3],
    [0, 1, 3, 2],
    [0, 2, 3, 1],
    [0, 3, 1, 2],
    [0, 3, 2, 1],
    [1, 0, 3, 2],
    [1, 2, 3, 0],
    [1, 3, 0, 2],
    [1, 3, 2, 0],
    [2, 0, 3, 1],
    [2, 1, 3, 0],
    [2, 3, 0, 1],
    [2, 3, 1, 0],
    [3, 0, 1, 2],
    [3, 0, 2, 1],
    [3, 1, 0, 2],
    [3, 1, 2, 0],
    [3, 2, 0, 1],
    [3, 2, 1, 0],
];

/// How many of [`ORDERS`] are permutations of n items, indexed by n.
const LEN: [usize; 5] = [1, 1, 2, 6, 24];

/// The permutations of `things` items, 0 to 4.
#[inline]
pub fn orders(things: usize) -> &'static [Order] {
    &ORDERS[..LEN[things]]
}

/// The number of distinct states among all `renamings` of `state`.
pub(crate) fn orbit_size<S: PartialEq>(state: &S, renamings: impl Iterator<Item = S>) -> u64 {
    // Every member of the orbit results from as many renamings as leave the state unchanged.
    let (all, unchanged) =
        renamings.fold((0, 0), |(all, same), other| (all + 1, same + u64::from(other == *state)));
    all / unchanged
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn orders_of_each_number_are_all_that_there_are() {
        for things in 0..=4 {
            let orders: HashSet<_> = orders(things).iter().collect();
            assert_eq!(orders.len(), (1..=things).product::<usize>());
            for order in orders {
                let mut sorted = *order;
                sorted[..things].sort_unstable();
                assert_eq!(sorted, [0, 1, 2, 3]);
            }
        }
    }
}
