//! Which scripts and sequences of faults no cluster of a run could play.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// How many a line of the report or the history names.
const NAMED_MAX: usize = 4;

/// What is played, as the report calls it.
pub(super) const SCRIPT: &str = "script";
pub(super) const SEQUENCE: &str = "sequence";
pub(super) const RECORDED: &str = "recorded sequence";

/// Why a cluster left something out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reason {
    /// Only another kind of cluster can play it, such as `a cluster with three voters`.
    Needs(String),
    /// The cluster played other sequences instead.
    NotDrawn,
    /// The cluster was to play it, and did not get to its end.
    Unfinished,
    Other(String),
}

impl Reason {
    pub(super) fn needs(what: impl Into<String>) -> Self {
        Self::Needs(what.into())
    }

    /// How far the cluster got. What one lacks does not explain why another, which has it, left something out.
    fn progress(&self) -> u8 {
        match self {
            Self::Needs(_) => 0,
            Self::NotDrawn | Self::Unfinished => 1,
            Self::Other(_) => 2,
        }
    }
}

impl From<String> for Reason {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

impl From<&str> for Reason {
    fn from(why: &str) -> Self {
        Self::Other(why.to_owned())
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Needs(what) => write!(f, "{what} is needed"),
            Self::NotDrawn => f.write_str("never drawn; try another --seed or a longer --workload-time"),
            Self::Unfinished => f.write_str("no cluster had time to finish"),
            Self::Other(why) => f.write_str(why),
        }
    }
}

/// Its kind and its name.
type Part = (&'static str, String);

#[derive(Debug, Clone, Default)]
pub(super) struct LeftOut {
    played: BTreeSet<Part>,
    /// From the first of the clusters that got furthest.
    reasons: BTreeMap<Part, Reason>,
}

impl LeftOut {
    /// Records that something was played to its end or to a failure, or why it was not.
    pub(super) fn record(&mut self, kind: &'static str, name: &str, reason: Option<Reason>) {
        match reason {
            Some(reason) => {
                let kept = self.reasons.entry((kind, name.to_owned())).or_insert_with(|| reason.clone());
                if reason.progress() > kept.progress() {
                    *kept = reason;
                }
            }
            None => _ = self.played.insert((kind, name.to_owned())),
        }
    }

    pub(super) fn has_played(&self, kind: &'static str, name: &str) -> bool {
        self.played.contains(&(kind, name.to_owned()))
    }

    /// Adds another cluster's.
    pub(super) fn merge(&mut self, other: Self) {
        self.played.extend(other.played);
        other.reasons.into_iter().for_each(|((kind, name), reason)| self.record(kind, &name, Some(reason)));
    }

    /// Why no cluster has played a sequence that the user chose.
    pub(super) fn why_unplayed(&self, name: &str) -> Option<String> {
        let part = (SEQUENCE, name.to_owned());
        let lack = "the clusters lack the protocol, the nodes or the faults for it";
        let why = self.reasons.get(&part).map_or_else(|| lack.to_owned(), Reason::to_string);
        (!self.played.contains(&part)).then(|| format!("--sequence {name} was not played: {why}"))
    }

    /// Why a run that excludes some of these sequences has no verdict, if it played none of the others.
    pub(super) fn why_none_played(&self, sequences: &[&str]) -> Option<String> {
        let why = "no sequence of faults was played; name fewer in --except-sequence, or try a longer --workload-time";
        sequences.iter().all(|name| !self.has_played(SEQUENCE, name)).then(|| why.to_owned())
    }

    /// One line for each kind and reason.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut by_reason = BTreeMap::<(&str, String), Vec<&str>>::new();
        for ((kind, name), reason) in self.reasons.iter().filter(|(part, _)| !self.played.contains(*part)) {
            by_reason.entry((kind, reason.to_string())).or_default().push(name);
        }
        let line = |((kind, reason), names): ((&str, String), Vec<&str>)| {
            let named = match names.len() {
                1 => format!("the {kind} {}", names[0]),
                ..=NAMED_MAX => format!("the {kind}s {}", names.join(", ")),
                count => format!("{count} {kind}s, such as {}", names[..NAMED_MAX].join(", ")),
            };
            format!("left out: {named} ({reason})")
        };
        by_reason.into_iter().map(line).collect()
    }
}

/// How many there are, and the first few.
pub(super) fn counted(names: &[String]) -> String {
    match names.len() {
        0 => "0".to_owned(),
        count @ ..=NAMED_MAX => format!("{count} ({})", names.join(", ")),
        count => format!("{count} (such as {})", names[..NAMED_MAX].join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notes(clusters: &[&[(&str, Option<&str>)]]) -> Vec<String> {
        let mut all = LeftOut::default();
        for scripts in clusters {
            let mut one = LeftOut::default();
            scripts.iter().for_each(|(script, reason)| one.record(SCRIPT, script, reason.map(Reason::from)));
            all.merge(one);
        }
        all.notes()
    }

    #[test]
    fn script_is_named_unless_some_cluster_played_it() {
        let (first, second) =
            ([("a", Some("voters")), ("b", Some("voters"))], [("a", None), ("b", Some("kills"))]);
        let ended_early = [];
        assert_eq!(notes(&[&first, &ended_early, &second]), ["left out: the script b (voters)"]);
    }

    #[test]
    fn reason_is_from_a_cluster_that_lacked_nothing() {
        let (mut all, small) = (LeftOut::default(), Reason::needs("a larger cluster"));
        for reason in [small.clone(), Reason::NotDrawn, "too slow".into(), Reason::NotDrawn, small] {
            all.record(SCRIPT, "a", Some(reason));
        }
        assert_eq!(all.notes(), ["left out: the script a (too slow)"]);
    }

    #[test]
    fn recorded_sequence_is_named_until_a_cluster_has_passed_it() {
        let (mut taker, mut other) = (LeftOut::default(), LeftOut::default());
        for name in ["passed", "begun", "lacking"] {
            taker.record(RECORDED, name, Some(Reason::Unfinished));
            other.record(RECORDED, name, Some(Reason::Unfinished));
        }
        taker.record(RECORDED, "passed", None);
        taker.record(RECORDED, "lacking", Some("the broker lacks Fetch v4".into()));
        assert!(taker.has_played(RECORDED, "passed") && !taker.has_played(RECORDED, "begun"));
        other.merge(taker);
        assert_eq!(
            other.notes(),
            [
                "left out: the recorded sequence begun (no cluster had time to finish)",
                "left out: the recorded sequence lacking (the broker lacks Fetch v4)"
            ]
        );
    }

    #[test]
    fn sequence_is_not_taken_for_a_script() {
        let mut all = LeftOut::default();
        all.record(SCRIPT, "a", None);
        all.record(SEQUENCE, "a", Some("cuts".into()));
        assert_eq!(all.notes(), ["left out: the sequence a (cuts)"]);
    }

    #[test]
    fn many_scripts_share_a_line() {
        let scripts = ["a", "b", "c", "d", "e"].map(|script| (script, Some("kills")));
        assert_eq!(notes(&[&scripts]), ["left out: 5 scripts, such as a, b, c, d (kills)"]);
    }
}
