//! Which scripts and sequences of faults no cluster of a run could play.

use std::collections::{BTreeMap, BTreeSet};

/// How many a line of the report names.
const NAMED_MAX: usize = 4;

/// What is played, as the report calls it.
pub(super) const SCRIPT: &str = "script";
pub(super) const SEQUENCE: &str = "sequence";

/// The reason for a sequence that a cluster could have played.
pub(super) const NOT_REACHED: &str = "the faults ended before its turn";

/// What one cluster lacks does not explain why another, which has it, left something out.
fn is_a_lack(reason: &str) -> bool {
    reason.ends_with("is needed")
}

/// Its kind and its name.
type Part = (&'static str, String);

#[derive(Debug, Clone, Default)]
pub(super) struct LeftOut {
    played: BTreeSet<Part>,
    /// From the first cluster that could have played it, or else from the first of all.
    reasons: BTreeMap<Part, String>,
}

impl LeftOut {
    /// Records that something was played to its end or to a failure, or why it was not.
    pub(super) fn record(&mut self, kind: &'static str, name: &str, reason: Option<String>) {
        match reason {
            Some(reason) => {
                let kept = self.reasons.entry((kind, name.to_owned())).or_insert_with(|| reason.clone());
                if is_a_lack(kept) && !is_a_lack(&reason) {
                    *kept = reason;
                }
            }
            None => _ = self.played.insert((kind, name.to_owned())),
        }
    }

    /// Adds another cluster's.
    pub(super) fn merge(&mut self, other: Self) {
        self.played.extend(other.played);
        other.reasons.into_iter().for_each(|((kind, name), reason)| self.record(kind, &name, Some(reason)));
    }

    /// One line for each kind and reason.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut by_reason = BTreeMap::<(&str, &str), Vec<&str>>::new();
        for ((kind, name), reason) in self.reasons.iter().filter(|(part, _)| !self.played.contains(*part)) {
            by_reason.entry((kind, reason)).or_default().push(name);
        }
        let line = |((kind, reason), names): ((&str, &str), Vec<&str>)| {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn notes(clusters: &[&[(&str, Option<&str>)]]) -> Vec<String> {
        let mut all = LeftOut::default();
        for scripts in clusters {
            let mut one = LeftOut::default();
            scripts.iter().for_each(|(script, reason)| one.record(SCRIPT, script, reason.map(str::to_owned)));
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
        let (small, large) = ([("a", Some("a larger cluster is needed"))], [("a", Some("too slow"))]);
        assert_eq!(notes(&[&small, &large, &small]), ["left out: the script a (too slow)"]);
    }

    #[test]
    fn sequence_is_not_taken_for_a_script() {
        let mut all = LeftOut::default();
        all.record(SCRIPT, "a", None);
        all.record(SEQUENCE, "a", Some("cuts".to_owned()));
        assert_eq!(all.notes(), ["left out: the sequence a (cuts)"]);
    }

    #[test]
    fn many_scripts_share_a_line() {
        let scripts = ["a", "b", "c", "d", "e"].map(|script| (script, Some("kills")));
        assert_eq!(notes(&[&scripts]), ["left out: 5 scripts, such as a, b, c, d (kills)"]);
    }
}
