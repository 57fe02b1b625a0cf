//! Tokenizing of steps.

use std::str::FromStr;

use super::super::{Client, Content, ExpectedOutcome, Member, NodeRef};

/// The keywords that introduce a required outcome.
pub(in crate::scenario) const OUTCOME_KEYWORDS: [&str; 3] = ["fails", "refused", "anyhow"];

/// A cursor over the words of a step.
#[derive(Clone)]
pub(in crate::scenario) struct Words<'a> {
    words: Vec<&'a str>,
    next: usize,
}

impl<'a> Words<'a> {
    pub(in crate::scenario) fn new(text: &'a str) -> Self {
        Self { words: text.split_whitespace().collect(), next: 0 }
    }

    pub(in crate::scenario) fn maybe(&mut self) -> Option<&'a str> {
        let word = self.peek();
        self.next += usize::from(word.is_some());
        word
    }

    /// Returns the next word without consuming it.
    pub(in crate::scenario) fn peek(&self) -> Option<&'a str> {
        self.words.get(self.next).copied()
    }

    pub(in crate::scenario) fn client(&mut self) -> Result<Client, String> {
        self.word("a client name")?.parse()
    }

    pub(in crate::scenario) fn word(&mut self, what: &str) -> Result<&'a str, String> {
        self.maybe().ok_or_else(|| format!("the step ends where {what} was expected"))
    }

    pub(in crate::scenario) fn node(&mut self) -> Result<Member, String> {
        self.word("a node name")?.parse()
    }

    /// Parses a node, given by name or by role.
    pub(in crate::scenario) fn who(&mut self) -> Result<NodeRef, String> {
        self.word("a node name")?.parse()
    }

    pub(in crate::scenario) fn number<N: FromStr>(&mut self, what: &str) -> Result<N, String> {
        let word = self.word(what)?;
        word.parse().map_err(|_| format!("found {word:?}, expected {what}"))
    }

    pub(in crate::scenario) fn exactly(&mut self, expected: &str) -> Result<(), String> {
        match self.word(expected)? {
            found if found == expected => Ok(()),
            found => Err(format!("found {found:?}, expected {expected:?}")),
        }
    }

    /// Parses one of the words in `choices`, which `what` lists for the error message.
    pub(in crate::scenario) fn choice<T: Copy>(
        &mut self,
        what: &str,
        choices: &[(&str, T)],
    ) -> Result<T, String> {
        let word = self.word(what)?;
        let chosen = choices.iter().find(|(known, _)| *known == word);
        chosen.map(|(_, value)| *value).ok_or_else(|| format!("found {word:?}, expected {what}"))
    }

    /// Parses the required outcome, if the next word is one of `allowed`: `fails`, `refused [NAME]` or `anyhow`.
    pub(in crate::scenario) fn expected_outcome(&mut self, allowed: &[&str]) -> ExpectedOutcome {
        match allowed.iter().copied().find(|word| self.flag(word)) {
            None => ExpectedOutcome::Acknowledged,
            Some("fails") => ExpectedOutcome::Fails,
            Some("anyhow") => ExpectedOutcome::Anyhow,
            Some(_) => ExpectedOutcome::Refused(self.maybe().map(str::to_owned)),
        }
    }

    /// Parses at least one value, and then their [`expected_outcome`](Self::expected_outcome).
    pub(in crate::scenario) fn records(
        &mut self,
        allowed: &[&str],
    ) -> Result<(Vec<String>, ExpectedOutcome), String> {
        let values = self.values(allowed);
        if values.is_empty() {
            return Err("found no record, expected at least one value".to_owned());
        }
        Ok((values, self.expected_outcome(allowed)))
    }

    /// Parses `NODE -> NODE`.
    pub(in crate::scenario) fn arrow(&mut self) -> Result<(Member, Member), String> {
        let from = self.node()?;
        self.exactly("->")?;
        Ok((from, self.node()?))
    }

    /// Consumes all words up to one of `ends`.
    pub(in crate::scenario) fn values(&mut self, ends: &[&str]) -> Vec<String> {
        let rest = &self.words[self.next..];
        let values: Vec<String> =
            rest.iter().take_while(|word| !ends.contains(word)).map(|word| (*word).to_owned()).collect();
        self.next += values.len();
        values
    }

    /// Parses nodes or clients up to one of `ends`.
    pub(in crate::scenario) fn nodes<T: FromStr<Err = String>>(
        &mut self,
        ends: &[&str],
    ) -> Result<Vec<T>, String> {
        self.values(ends).iter().map(|word| word.parse()).collect()
    }

    /// Parses `is|has|lacks VALUE…`.
    pub(in crate::scenario) fn content(&mut self, ends: &[&str]) -> Result<Content, String> {
        let word = self.word("is, has or lacks")?;
        let values = self.values(ends);
        match word {
            "is" => Ok(Content::Is(values)),
            "has" | "lacks" if values.is_empty() => {
                Err(format!("found nothing after {word}, expected at least one value"))
            }
            "has" => Ok(Content::Has(values)),
            "lacks" => Ok(Content::Lacks(values)),
            other => Err(format!("found {other:?}, expected is, has or lacks")),
        }
    }

    /// Consumes the next word if it is `word`, and returns whether it was.
    pub(in crate::scenario) fn flag(&mut self, word: &str) -> bool {
        let is_there = self.words.get(self.next) == Some(&word);
        self.next += usize::from(is_there);
        is_there
    }
}
