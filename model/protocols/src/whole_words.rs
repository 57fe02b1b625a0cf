//! States as whole words, which are faster to hash and to compare than their fields one by one.

/// Gives a state `words()`, by which it is compared and hashed. It has to be [`Pod`](bytemuck::Pod), and its size a multiple of eight bytes.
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
