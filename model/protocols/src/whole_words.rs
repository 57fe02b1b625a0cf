//! States as whole words, which are faster to hash and to compare than their fields one by one.

/// Gives a state `words()`, and compares and hashes it by that. The state must be [`Pod`](bytemuck::Pod),
/// with a size that is a multiple of eight bytes.
#[macro_export]
macro_rules! whole_words {
    ($state:ty) => {
        impl $state {
            /// The state as whole words, which are faster to hash and to compare.
            pub fn words(&self) -> [u64; size_of::<Self>() / 8] {
                ::bytemuck::cast(*self)
            }
        }

        impl PartialEq for $state {
            fn eq(&self, other: &Self) -> bool {
                self.words() == other.words()
            }
        }

        impl ::std::hash::Hash for $state {
            fn hash<H: ::std::hash::Hasher>(&self, state: &mut H) {
                for word in self.words() {
                    state.write_u64(word);
                }
            }
        }
    };
}
