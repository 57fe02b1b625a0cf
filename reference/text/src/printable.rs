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

/// Like [`printable_lines`], but also keeps the sequences that set colours: for pages that are styled already.
pub fn printable_styled(text: &str) -> String {
    let mut pieces = text.split('\x1b');
    let mut kept = printable_lines(pieces.next().unwrap_or_default()).into_owned();
    for piece in pieces {
        let is_parameter = |character: char| character.is_ascii_digit() || character == ';';
        let behind = piece.strip_prefix('[').map(|rest| rest.trim_start_matches(is_parameter));
        kept += if behind.is_some_and(|behind| behind.starts_with('m')) { "\x1b" } else { r"\u{1b}" };
        kept += &printable_lines(piece);
    }
    kept
}

/// Like [`printable_lines`] for a JSON document, with JSON's own escapes. It parses to the same value.
pub fn printable_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        // JSON has the characters below the space only between values.
        match character > ' ' && is_obeyed(character) {
            true => escaped += &format!("\\u{:04x}", u32::from(character)),
            false => escaped.push(character),
        }
    }
    escaped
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
    fn a_styled_page_keeps_only_its_colours() {
        let page = printable_styled("\x1b[1;31ma\x1b[0m\n\x1b[2J\x1b]0;m\x07\x1b");
        assert_eq!(page, "\x1b[1;31ma\x1b[0m\n\\u{1b}[2J\\u{1b}]0;m\\u{7}\\u{1b}");
    }

    #[test]
    fn json_stays_json() {
        assert_eq!(printable_json("[\n\"é\u{9b}\u{7f}\u{202e}\"]"), "[\n\"é\\u009b\\u007f\\u202e\"]");
    }

    #[test]
    fn a_message_keeps_its_lines_and_tabs() {
        assert_eq!(printable_lines("a\tb\nc\rd\x07"), "a\tb\nc\\rd\\u{7}");
    }
}
