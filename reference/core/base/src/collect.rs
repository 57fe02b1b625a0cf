//! A cheaper `collect` for B-trees.

/// `collect` into a `BTreeMap` or `BTreeSet` sorts first, and compiles one copy of the sort for each call site: about a quarter of a second in an optimised crate.
pub trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. As with `collect`, a map keeps the last value of a key.
    fn collect_tree<C: Default + Extend<Self::Item>>(self) -> C {
        let mut tree = C::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}
