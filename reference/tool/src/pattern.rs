//! Regular expressions for topic names, in Java's dialect.

use fancy_regex::Regex;

use crate::ToolError;

/// A pattern that matches whole names.
#[derive(Debug)]
pub(crate) struct Pattern(Regex);

impl Pattern {
    /// As in Kafka's tools, spaces and surrounding quotes are dropped, and commas separate alternatives.
    pub(crate) fn new(text: &str) -> Result<Self, ToolError> {
        let bare = unquoted(&text.replace(' ', "")).trim_matches(['"', '\'']).to_owned();
        let mut is_count = false;
        let alternate = |letter| {
            is_count = letter == '{' || (is_count && letter != '}');
            if letter == ',' && !is_count { '|' } else { letter }
        };
        let pattern: String = bare.chars().map(alternate).collect();
        let wrong = |error| ToolError::Usage(format!("'{text}' is not a valid regular expression: {error}"));
        // Alone too, or `a)(b` would pass.
        Regex::new(&pattern).map_err(wrong)?;
        Regex::new(&format!("^(?:{pattern})$")).map(Self).map_err(wrong)
    }

    pub(crate) fn matches(&self, name: &str) -> Result<bool, ToolError> {
        self.0.is_match(name).map_err(|error| {
            ToolError::Usage(format!("the regular expression fails on {name}: {error}. Use a simpler one."))
        })
    }
}

/// Replaces Java's `\Q…\E` with the escaped text.
pub(crate) fn unquoted(pattern: &str) -> String {
    let mut pieces = pattern.split(r"\Q");
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |before, piece| {
        let (quoted, behind) = piece.split_once(r"\E").unwrap_or((piece, ""));
        before + &regex::escape(quoted) + behind
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn javas_patterns_match_whole_names() {
        let names = ["a", "aa", "a.b", "axb", "__c"];
        for (pattern, expected) in [
            ("a", "a"),
            ("'a, __c'", "a __c"),
            ("a{1,2}", "a aa"),
            ("(?!__).*b", "a.b axb"),
            (r"\Qa.b\E", "a.b"),
            ("(?i)A++", "a aa"),
        ] {
            let pattern = Pattern::new(pattern).unwrap();
            let found: Vec<_> = names.into_iter().filter(|name| pattern.matches(name).unwrap()).collect();
            assert_eq!(found.join(" "), expected);
        }
        assert!(Pattern::new("a)(b").is_err() && Pattern::new("*").is_err());
    }
}
