//! `ssl.principal.mapping.rules`: from a certificate's subject to a user (KIP-371).

use fancy_regex::{Captures, Regex};

const FORM: &str = "expected a comma-separated list of DEFAULT and RULE:pattern/replacement/, with an optional L or U at the end";

/// The first rule that matches the whole subject applies. `None` is `DEFAULT`, which keeps any subject.
#[derive(Debug)]
pub(crate) struct Rules(Vec<Option<Rule>>);

#[derive(Debug)]
struct Rule {
    whole: Regex,
    pattern: Regex,
    replacement: String,
    case: fn(&str) -> String,
}

impl Rules {
    pub(crate) fn parse(mut rest: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        while !rest.trim().is_empty() {
            let mut parts = None;
            if let Some(rule) = rest.trim_start().strip_prefix("RULE:") {
                let (pattern, after) = until_slash(rule).ok_or(FORM)?;
                let (replacement, after) = until_slash(after).ok_or(FORM)?;
                (parts, rest) = (Some((pattern, replacement)), after);
            }
            let (word, after) = rest.split_once(',').unwrap_or((rest, ""));
            rest = after;
            rules.push(match (parts, word.trim()) {
                (None, "DEFAULT") => None,
                (Some(parts), "") => Some(Rule::new(parts, str::to_owned)?),
                (Some(parts), "L") => Some(Rule::new(parts, str::to_lowercase)?),
                (Some(parts), "U") => Some(Rule::new(parts, str::to_uppercase)?),
                _ => return Err(FORM.to_owned()),
            });
        }
        Ok(Self(rules))
    }

    pub(crate) fn apply(&self, subject: &str) -> Result<String, String> {
        let failed = |error| format!("ssl.principal.mapping.rules on {subject:?}: {error}");
        for rule in &self.0 {
            let Some(rule) = rule else { return Ok(subject.to_owned()) };
            if rule.whole.is_match(subject).map_err(failed)? {
                let user = rule.pattern.try_replacen(subject, 0, |groups: &Captures<'_>| rule.expand(groups));
                return Ok((rule.case)(&user.map_err(failed)?));
            }
        }
        Err(format!("none of ssl.principal.mapping.rules matches {subject:?}"))
    }
}

impl Rule {
    fn new((pattern, replacement): (&str, &str), case: fn(&str) -> String) -> Result<Self, String> {
        let compile = |text: &str| Regex::new(text).map_err(|error| format!("{pattern}: {error}"));
        if replacement.contains("${") {
            return Err(format!("{replacement}: refer to groups by number"));
        }
        Ok(Self {
            pattern: compile(pattern)?,
            whole: compile(&format!("^(?:{pattern})$"))?,
            replacement: replacement.to_owned(),
            case,
        })
    }

    /// `$` takes as many digits as name a group, and a backslash quotes.
    fn expand(&self, groups: &Captures<'_>) -> String {
        let (mut user, mut letters) = (String::new(), self.replacement.chars().peekable());
        while let Some(letter) = letters.next() {
            let mut group = None;
            while letter == '$'
                && let Some(digit) = letters.peek().and_then(|next| next.to_digit(10))
                && let longer = group.unwrap_or(0) * 10 + digit as usize
                && longer < groups.len()
            {
                group = Some(longer);
                letters.next();
            }
            match group {
                Some(group) => user.extend(groups.get(group).map(|found| found.as_str())),
                None if letter == '\\' => user.extend(letters.next()),
                None => user.push(letter),
            }
        }
        user
    }
}

/// Splits at the first slash that no backslash quotes.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_quoted = false;
    text.split_once(|letter| {
        let ends = letter == '/' && !is_quoted;
        is_quoted = letter == '\\' && !is_quoted;
        ends
    })
}
