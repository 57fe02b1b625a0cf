//! Parses `{:?}` output, the only description of its states that every model provides.
//!
//! Text that is not in the derived format is left whole.

use serde_json::{Value, json};

/// The maximum nesting depth that [`stable`] descends to.
pub(super) const DEPTH_MAX: usize = 32;

/// `Name { a: 1 }`, `Name(1)`, `[1]`, `{1}` or `{1: 2}`.
pub(super) struct Compound<'a> {
    pub(super) name: &'a str,
    pub(super) bracket: char,
    pub(super) items: Vec<&'a str>,
}

impl<'a> Compound<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let marks = outer_marks(text)?;
        let [(open, bracket @ ('(' | '[' | '{')), (close, _)] = marks[..] else { return None };
        let name = text[..open].trim_end();
        if close + 1 != text.len() || !name.chars().all(|letter| letter.is_alphanumeric() || letter == '_') {
            return None;
        }
        let inside = &text[open + 1..close];
        let commas = outer_marks(inside)?.into_iter().filter(|(_, mark)| *mark == ',').map(|(at, _)| at);
        let mut from = 0;
        let items =
            commas.chain([inside.len()]).map(|end| inside[std::mem::replace(&mut from, end + 1)..end].trim());
        Some(Self { name, bracket, items: items.filter(|item| !item.is_empty()).collect() })
    }

    pub(super) fn field(&self, name: &str) -> Option<&'a str> {
        self.items.iter().filter_map(|item| entry(item)).find(|(key, _)| *key == name).map(|(_, value)| value)
    }
}

/// The items of a compound value. Empty for other values.
pub(super) fn items(text: &str) -> Vec<&str> {
    Compound::parse(text).map_or_else(Vec::new, |compound| compound.items)
}

/// The two sides of `key: value`.
pub(super) fn entry(item: &str) -> Option<(&str, &str)> {
    let is_separator = |(at, mark): &(usize, char)| *mark == ':' && item[at + 1..].starts_with(' ');
    let (at, _) = outer_marks(item)?.into_iter().find(is_separator)?;
    Some((&item[..at], &item[at + 2..]))
}

/// The name of a variant or struct; empty for other values.
pub(super) fn name(text: &str) -> &str {
    let end = text.find(|letter: char| !letter.is_alphanumeric() && letter != '_').unwrap_or(text.len());
    if text.starts_with(char::is_alphabetic) { &text[..end] } else { "" }
}

/// Formats a value like `{:?}`, but with sets and maps sorted, because hash order differs from run to run.
pub(super) fn stable(value: &impl std::fmt::Debug) -> String {
    sorted(&format!("{value:?}"), DEPTH_MAX)
}

fn sorted(text: &str, depth: usize) -> String {
    let Some(Compound { name, bracket, items }) = Compound::parse(text).filter(|_| depth > 0) else {
        return text.to_owned();
    };
    let item = |item: &&str| match entry(item) {
        Some((key, value)) => {
            let key = sorted(key, depth - 1);
            (key.len(), format!("{key}: {}", sorted(value, depth - 1)))
        }
        None => (item.len(), sorted(item, depth - 1)),
    };
    let mut items: Vec<(usize, String)> = items.iter().map(item).collect();
    if bracket == '{' && name.is_empty() {
        items.sort();
    }
    let inside = items.into_iter().map(|(_, item)| item).collect::<Vec<_>>().join(", ");
    match bracket {
        '{' if name.is_empty() => format!("{{{inside}}}"),
        '{' => format!("{name} {{ {inside} }}"),
        '[' => format!("{name}[{inside}]"),
        _ => format!("{name}({inside})"),
    }
}

/// The ITF value of `text`. `Debug` prints a struct like a variant, so only the outermost one loses its name.
pub(super) fn itf(text: &str, depth: usize) -> Value {
    let Some(Compound { name, bracket, items }) = Compound::parse(text).filter(|_| depth > 0) else {
        return match text.parse::<bool>() {
            Ok(truth) => truth.into(),
            Err(_) if text.parse::<i128>().is_ok() => json!({"#bigint": text}),
            Err(_) if !text.is_empty() && self::name(text) == text => {
                json!({"tag": text, "value": {"#tup": []}})
            }
            Err(_) => text.trim_matches('"').into(),
        };
    };
    let inner = |text: &str| itf(text, depth - 1);
    let all = || items.iter().map(|item| inner(item)).collect::<Value>();
    let entries = items.iter().map(|item| entry(item)).collect::<Option<Vec<_>>>();
    let value = match (bracket, entries.filter(|entries| !entries.is_empty())) {
        ('{', Some(entries)) if name.is_empty() => {
            json!({"#map": entries.into_iter().map(|(key, value)| [inner(key), inner(value)]).collect::<Vec<_>>()})
        }
        ('{', Some(entries)) => entries.into_iter().map(|(key, value)| (key, inner(value))).collect(),
        ('{', None) => json!({"#set": all()}),
        ('[', _) => all(),
        _ if items.len() == 1 && !name.is_empty() => inner(items[0]),
        _ => json!({"#tup": all()}),
    };
    if name.is_empty() || depth == DEPTH_MAX && bracket == '{' {
        value
    } else {
        json!({"tag": name, "value": value})
    }
}

/// The top-level brackets, commas and colons. Returns `None` if brackets or quotes are unbalanced.
fn outer_marks(text: &str) -> Option<Vec<(usize, char)>> {
    let mut marks = Vec::new();
    let mut depth = 0usize;
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' | '\'' => loop {
                match letters.next()?.1 {
                    '\\' => _ = letters.next(),
                    closing if closing == letter => break,
                    _ => {}
                }
            },
            '(' | '[' | '{' => {
                marks.extend((depth == 0).then_some((at, letter)));
                depth += 1;
            }
            ')' | ']' | '}' => {
                depth = depth.checked_sub(1)?;
                marks.extend((depth == 0).then_some((at, letter)));
            }
            ',' | ':' if depth == 0 => marks.push((at, letter)),
            _ => {}
        }
    }
    (depth == 0).then_some(marks)
}
