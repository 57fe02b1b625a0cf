//! Folds many cases with one cause into a few lines.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::results::{CaseReport, Verdict, group};
use crate::targets::Capability;
use crate::wording::names;

/// More cases than this are named by group.
const NAMED_MAX: usize = 12;

/// So many failures may have the same finding by chance.
const ALIKE_MAX: usize = 3;

/// Groups many failures that have the same finding, at the place of the first. Every other case stands alone.
pub(super) fn by_finding(cases: Vec<&CaseReport>) -> Vec<Vec<&CaseReport>> {
    fn finding(case: &CaseReport) -> Option<impl Ord> {
        let failure =
            case.failure.as_ref().filter(|_| case.verdict == Verdict::Fail && !case.is_explored())?;
        Some((&failure.found, &failure.expected, &failure.invariant, &case.because, case.violates))
    }
    let mut alike = BTreeMap::<_, Vec<_>>::new();
    for (finding, case) in cases.iter().filter_map(|case| Some((finding(case)?, *case))) {
        alike.entry(finding).or_default().push(case);
    }
    let group_at = |case| match finding(case).map(|it| &alike[&it]).filter(|all| all.len() > ALIKE_MAX) {
        Some(all) => std::ptr::eq(all[0], case).then(|| all.clone()),
        None => Some(vec![case]),
    };
    cases.into_iter().filter_map(group_at).collect()
}

/// Groups cases by their reason, the most frequent first. Among many, only one missing capability counts.
pub(super) fn by_reason<'a>(cases: &[&'a CaseReport]) -> Vec<(String, Vec<&'a CaseReport>)> {
    let mut reasons: BTreeMap<String, Vec<&CaseReport>> = BTreeMap::new();
    for case in cases {
        let reason = case.because.as_deref().unwrap_or("");
        let shorter = with_one_capability(reason).filter(|_| cases.len() > NAMED_MAX);
        reasons.entry(shorter.unwrap_or_else(|| reason.to_owned())).or_default().push(case);
    }
    let mut reasons = Vec::from_iter(reasons);
    reasons.sort_by_key(|(_, cases)| Reverse(cases.len()));
    reasons
}

/// Shortens `t has no timers, quorum` to `t has no quorum`. The kind of system is kept, or else the first.
fn with_one_capability(reason: &str) -> Option<String> {
    let (target, missing) = reason.rsplit_once(" has no ")?;
    let missing: Vec<&str> = missing.split(", ").collect();
    let kinds = [Capability::Quorum, Capability::Live, Capability::Cluster, Capability::Ensemble];
    let kind = kinds.map(Capability::word).into_iter().find(|kind| missing.contains(kind));
    let is_list = missing.iter().all(|one| !one.contains(' '));
    is_list.then(|| format!("{target} has no {}", kind.unwrap_or(missing[0])))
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
        cases.extend((10..30).map(|number| skipped(&format!("KE-{number}"), "t has no timers, quorum")));
        let folded = by_reason(&Vec::from_iter(&cases));
        let lines: Vec<_> =
            folded.iter().map(|(reason, cases)| format!("{reason}: {}", ids(cases))).collect();
        assert_eq!(lines, ["t has no quorum: CF-11 KE (20)", "t has no epochs, it says so: DT-01"]);
    }
}
