//! Makes text from outside safe to print.

use std::borrow::Cow;

/// Escapes every character that a terminal would obey instead of showing, so that a name stays on its line and
/// in its column.
///
/// These are the control characters, the line and paragraph separators, and the marks that change the
/// direction of text. They are written as in Rust: `\n`, `\t`, `\u{1b}`. Escaping twice changes nothing.
pub fn printable(text: &str) -> Cow<'_, str> {
    escape(text, is_obeyed)
}

/// Like [`printable`], but keeps line feeds and tabs: for whole messages and pages.
pub fn printable_lines(text: &str) -> Cow<'_, str> {
    escape(text, |character| is_obeyed(character) && !matches!(character, '\n' | '\t'))
}

fn is_obeyed(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape(text: &str, is_escaped: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match is_escaped(character) {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_obeys_is_escaped() {
        let escaped = printable("a\x1b[2J\r\n\t\u{9b}\u{7f}\u{202e}\u{2028}b");
        assert_eq!(escaped, r"a\u{1b}[2J\r\n\t\u{9b}\u{7f}\u{202e}\u{2028}b");
        assert_eq!(printable(&escaped), escaped);
    }

    #[test]
    fn ordinary_text_is_unchanged() {
        let text = r#"Zoë's "注文" C:\data 👩‍🚀"#;
        assert_eq!(printable(text), text);
    }

    #[test]
    fn a_message_keeps_its_lines_and_tabs() {
        assert_eq!(printable_lines("a\tb\nc\rd\x07"), "a\tb\nc\\rd\\u{7}");
    }
}
