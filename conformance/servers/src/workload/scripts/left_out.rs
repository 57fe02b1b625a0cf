//! Which scripts no cluster of a run could play.

use std::collections::{BTreeMap, BTreeSet};

/// How many scripts a line of the report names.
const NAMED_MAX: usize = 4;

#[derive(Debug, Clone, Default)]
pub(in crate::workload) struct LeftOut {
    played: BTreeSet<String>,
    /// By script, from the first cluster that left it out.
    reasons: BTreeMap<String, String>,
}

impl LeftOut {
    /// Records that a script was played to its end or to a failure, or why it was not.
    pub(in crate::workload) fn record(&mut self, script: &str, reason: Option<String>) {
        match reason {
            Some(reason) => _ = self.reasons.entry(script.to_owned()).or_insert(reason),
            None => _ = self.played.insert(script.to_owned()),
        }
    }

    /// Adds another cluster's.
    pub(in crate::workload) fn merge(&mut self, other: Self) {
        self.played.extend(other.played);
        other.reasons.into_iter().for_each(|(script, reason)| self.record(&script, Some(reason)));
    }

    /// One line for each reason.
    pub(in crate::workload) fn notes(&self) -> Vec<String> {
        let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
        for (script, reason) in self.reasons.iter().filter(|(script, _)| !self.played.contains(*script)) {
            by_reason.entry(reason).or_default().push(script);
        }
        let line = |(reason, scripts): (&str, Vec<&str>)| {
            let named = match scripts.len() {
                1 => format!("the script {}", scripts[0]),
                ..=NAMED_MAX => format!("the scripts {}", scripts.join(", ")),
                count => format!("{count} scripts, such as {}", scripts[..NAMED_MAX].join(", ")),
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
            scripts.iter().for_each(|(script, reason)| one.record(script, reason.map(str::to_owned)));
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
    fn many_scripts_share_a_line() {
        let scripts = ["a", "b", "c", "d", "e"].map(|script| (script, Some("kills")));
        assert_eq!(notes(&[&scripts]), ["left out: 5 scripts, such as a, b, c, d (kills)"]);
    }
}
