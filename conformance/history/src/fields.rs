//! Defines the structs of operations.

/// Defines structs whose fields after the `;` may be absent.
macro_rules! fields {
    ($($name:ident { $($required:ident: $type:ty),*; $($optional:ident: $inner:ty),* $(,)? })+) => {$(
        #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $(pub $required: $type,)*
            $(#[serde(default, skip_serializing_if = "is_default")] pub $optional: $inner,)*
        }
    )+};
}
pub(crate) use fields;

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
