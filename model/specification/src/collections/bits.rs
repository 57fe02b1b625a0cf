//! A set of ids as the bits of one integer.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::ops::{BitAnd, BitOr, Sub};

use num_traits::PrimInt;

/// What a [`BitSet`] can hold.
pub trait Member: Copy + Ord + 'static {
    /// The member that each bit stands for, in ascending order.
    const ALL: &'static [Self];

    /// Its index in [`Member::ALL`], if it is there.
    fn bit(self) -> Option<usize>;
}

impl Member for usize {
    const ALL: &'static [Self] = &{
        let (mut all, mut bit) = ([0; u128::BITS as usize], 0);
        while bit < all.len() {
            all[bit] = bit;
            bit += 1;
        }
        all
    };

    fn bit(self) -> Option<usize> {
        (self < Self::ALL.len()).then_some(self)
    }
}

/// A set with a bit of `W` for each possible member. Inserting any other panics, so a flag that sets the number of
/// members must stay within [`BitSet::CAPACITY`].
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct BitSet<T, W = u32>(W, PhantomData<T>);

impl<T: Member, W: PrimInt> BitSet<T, W> {
    pub const CAPACITY: usize = 8 * size_of::<W>();

    pub fn new() -> Self {
        Self(W::zero(), PhantomData)
    }

    fn mask(member: T) -> Option<W> {
        member.bit().filter(|&bit| bit < Self::CAPACITY).map(|bit| W::one() << bit)
    }

    pub fn len(&self) -> usize {
        self.0.count_ones() as usize
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_zero()
    }

    pub fn contains(&self, member: &T) -> bool {
        Self::mask(*member).is_some_and(|mask| !(self.0 & mask).is_zero())
    }

    pub fn is_subset(&self, other: &Self) -> bool {
        (self - other).is_empty()
    }

    pub fn is_disjoint(&self, other: &Self) -> bool {
        (self & other).is_empty()
    }

    pub fn iter(&self) -> Members<T, W> {
        Members(self.0, PhantomData)
    }

    pub fn difference(&self, other: &Self) -> Members<T, W> {
        (self - other).iter()
    }

    pub fn symmetric_difference(&self, other: &Self) -> Members<T, W> {
        Members(self.0 ^ other.0, PhantomData)
    }

    pub fn insert(&mut self, member: T) -> bool {
        let before = self.0;
        self.0 = before | Self::mask(member).expect("a BitSet has no bit for this member; use a Set");
        self.0 != before
    }

    pub fn remove(&mut self, member: &T) -> bool {
        let before = self.0;
        self.0 = Self::mask(*member).map_or(before, |mask| before & !mask);
        self.0 != before
    }

    pub fn retain(&mut self, keeps: impl FnMut(&T) -> bool) {
        *self = self.iter().copied().filter(keeps).collect();
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }
}

/// The members of a [`BitSet`], in ascending order.
#[derive(Clone)]
pub struct Members<T, W>(W, PhantomData<T>);

impl<T: Member, W: PrimInt> Iterator for Members<T, W> {
    type Item = &'static T;

    fn next(&mut self) -> Option<&'static T> {
        (!self.0.is_zero()).then(|| {
            let bit = self.0.trailing_zeros();
            self.0 = self.0 & (self.0 - W::one());
            &T::ALL[bit as usize]
        })
    }
}

impl<T: Member, W: PrimInt> IntoIterator for &BitSet<T, W> {
    type Item = &'static T;
    type IntoIter = Members<T, W>;

    fn into_iter(self) -> Members<T, W> {
        self.iter()
    }
}

impl<T: Member, W: PrimInt, Item: Borrow<T>> Extend<Item> for BitSet<T, W> {
    fn extend<I: IntoIterator<Item = Item>>(&mut self, members: I) {
        members.into_iter().for_each(|member| _ = self.insert(*member.borrow()));
    }
}

impl<T: Member, W: PrimInt> FromIterator<T> for BitSet<T, W> {
    fn from_iter<I: IntoIterator<Item = T>>(members: I) -> Self {
        let mut set = Self::new();
        set.extend(members);
        set
    }
}

impl<T: Member, W: PrimInt, const N: usize> From<[T; N]> for BitSet<T, W> {
    fn from(members: [T; N]) -> Self {
        Self::from_iter(members)
    }
}

impl<T, W: PrimInt> BitOr for &BitSet<T, W> {
    type Output = BitSet<T, W>;

    fn bitor(self, other: Self) -> BitSet<T, W> {
        BitSet(self.0 | other.0, PhantomData)
    }
}

impl<T, W: PrimInt> BitAnd for &BitSet<T, W> {
    type Output = BitSet<T, W>;

    fn bitand(self, other: Self) -> BitSet<T, W> {
        BitSet(self.0 & other.0, PhantomData)
    }
}

impl<T, W: PrimInt> Sub for &BitSet<T, W> {
    type Output = BitSet<T, W>;

    fn sub(self, other: Self) -> BitSet<T, W> {
        BitSet(self.0 & !other.0, PhantomData)
    }
}

impl<T: Member, W: PrimInt> Ord for BitSet<T, W> {
    fn cmp(&self, other: &Self) -> Ordering {
        if self == other { Ordering::Equal } else { self.iter().cmp(other) }
    }
}

impl<T: Member, W: PrimInt> PartialOrd for BitSet<T, W> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: Member + Debug, W: PrimInt> Debug for BitSet<T, W> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self).finish()
    }
}
