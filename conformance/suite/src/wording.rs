//! Helpers that turn values into text, for scenarios and messages.

use std::fmt::Display;

/// The first line of a message, without its full stop and the words that announce a server's log.
#[doc(hidden)]
pub fn first_line(message: &str) -> &str {
    message.lines().next().unwrap_or_default().trim_end_matches(" Its last lines:").trim_end_matches('.')
}

/// Joins the items with a separator.
pub(crate) fn join(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Joins the items with spaces.
pub(crate) fn names(items: impl IntoIterator<Item: Display>) -> String {
    join(items, " ")
}

/// Like [`names`], but returns `none` for an empty list or `None`.
pub(crate) fn names_or(items: impl IntoIterator<Item: Display>, none: &str) -> String {
    let mut items = items.into_iter().peekable();
    if items.peek().is_some() { names(items) } else { none.to_owned() }
}

/// Writes each item after `prefix`, so that an empty list or `None` gives no text.
pub(crate) fn prefixed(prefix: &str, items: impl IntoIterator<Item: Display>) -> String {
    items.into_iter().map(|item| format!("{prefix}{item}")).collect()
}

/// Returns `text` if the condition holds, and otherwise no text.
pub(crate) fn when(holds: bool, text: &str) -> &str {
    if holds { text } else { "" }
}

/// Declares an enum with a keyword for each variant, together with `ALL` and `word`.
macro_rules! keywords {
    ($(#[$meta:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$meta])*
        pub enum $name { $($(#[$doc])* $variant,)* }

        impl $name {
            /// All variants, in order.
            pub const ALL: [Self; [$($word),*].len()] = [$(Self::$variant),*];

            /// Its keyword.
            pub fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)* }
            }
        }
    };
}

/// Declares an enum with the text that `Display` writes for each variant.
macro_rules! displayed {
    ($(#[$meta:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$meta])*
        pub enum $name { $($(#[$doc])* $variant,)* }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self { $(Self::$variant => $text,)* })
            }
        }
    };
}

pub(crate) use {displayed, keywords};
