//! Folds many cases without a verdict into a few lines.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::results::{CaseReport, group};
use crate::wording::names;

/// More cases than this are named by group.
const NAMED_MAX: usize = 12;

/// Groups cases by their reason, the most frequent first. Among many, only the first missing capability counts.
pub(super) fn by_reason<'a>(cases: &[&'a CaseReport]) -> Vec<(&'a str, Vec<&'a CaseReport>)> {
    let mut reasons: BTreeMap<&str, Vec<&CaseReport>> = BTreeMap::new();
    for case in cases {
        let reason = case.because.as_deref().unwrap_or("");
        let reason = if cases.len() > NAMED_MAX { with_first_capability(reason) } else { reason };
        reasons.entry(reason).or_default().push(case);
    }
    let mut reasons = Vec::from_iter(reasons);
    reasons.sort_by_key(|(_, cases)| Reverse(cases.len()));
    reasons
}

/// Shortens `t has no quorum, timers` to `t has no quorum`.
fn with_first_capability(reason: &str) -> &str {
    let Some((_, missing)) = reason.rsplit_once(" has no ") else { return reason };
    match missing.split_once(", ") {
        Some((_, others)) if !missing.split(", ").any(|one| one.contains(' ')) => {
            &reason[..reason.len() - others.len() - ", ".len()]
        }
        _ => reason,
    }
}

/// The ids of a few cases. Of many, a group with several is written as `KE (25)`.
pub(super) fn ids(cases: &[&CaseReport]) -> String {
    if cases.len() <= NAMED_MAX {
        return names(cases.iter().map(|case| &case.id));
    }
    names(cases.chunk_by(|one, other| group(&one.id) == group(&other.id)).map(|cases| match cases {
        [only] => only.id.clone(),
        _ => format!("{} ({})", group(&cases[0].id), cases.len()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::Verdict;
    use crate::results::testing::case;
    use crate::scenario::RequirementLevel;

    #[test]
    fn many_skips_become_a_line_for_each_cause() {
        let skipped = |id: &str, because: &str| CaseReport {
            because: Some(because.to_owned()),
            ..case(id, RequirementLevel::Must, Verdict::Skip, false)
        };
        let mut cases =
            vec![skipped("CF-11", "t has no quorum"), skipped("DT-01", "t has no epochs, it says so")];
        cases.extend((10..30).map(|number| skipped(&format!("KE-{number}"), "t has no quorum, timers")));
        let folded = by_reason(&Vec::from_iter(&cases));
        let lines: Vec<_> =
            folded.iter().map(|(reason, cases)| format!("{reason}: {}", ids(cases))).collect();
        assert_eq!(lines, ["t has no quorum: CF-11 KE (20)", "t has no epochs, it says so: DT-01"]);
    }
}
