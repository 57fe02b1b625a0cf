//! What clients and state machines of a live library have shown so far.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::checks::live::apply::{Applied, Read};
use crate::checks::live::leader::TermLeaders;
use crate::checks::{Observation, Violation};
use crate::scenario::{Member, Value};
use crate::targets::live::Status;

/// A node counts as a term's leader only after claiming so for this long, because role and term may not be
/// read atomically.
const CONFIRMED_AFTER: Duration = Duration::from_millis(20);

/// Everything observed from clients and state machines so far.
#[derive(Default)]
pub(super) struct History {
    /// Each proposed record, with the number of records that were acknowledged before it.
    proposed: BTreeMap<Value, usize>,
    acknowledged: Vec<Value>,
    /// The length of the longest list that a linearizable read has returned.
    longest_read: usize,
    /// The longest list seen, and the node that first showed each record.
    sequence: Vec<(Value, Member)>,
    /// The term that each node has continuously claimed to lead, and since when.
    claims: BTreeMap<Member, (u64, Duration)>,
    leaders: BTreeMap<u64, BTreeSet<Member>>,
    /// Leaders that have acknowledged a record, with their terms.
    served: BTreeSet<(u64, Member)>,
}

impl History {
    /// Notes a proposal and returns its record: `name`, or `name.2` and so on if that is taken. A failed
    /// attempt may still commit.
    pub(super) fn propose(&mut self, name: &str) -> Value {
        let (mut value, mut attempt) = (name.to_owned(), 1);
        while self.proposed.contains_key(&value) {
            attempt += 1;
            value = format!("{name}.{attempt}");
        }
        self.proposed.insert(value.clone(), self.acknowledged.len());
        value
    }

    pub(super) fn acknowledge(&mut self, value: Value) {
        self.acknowledged.push(value);
    }

    pub(super) fn claim(&self, node: Member) -> Option<(u64, Duration)> {
        self.claims.get(&node).copied()
    }

    /// Notes that the node acknowledged a record while leading this term.
    pub(super) fn served(&mut self, node: Member, term: u64) {
        self.served.insert((term, node));
        self.leaders.entry(term).or_default().insert(node);
    }

    /// Checks and records a node's status at time `now`.
    pub(super) fn look(
        &mut self,
        node: Member,
        status: Option<&Status>,
        now: Duration,
    ) -> Result<(), Violation> {
        match status.filter(|status| status.leads).and_then(|status| status.term) {
            Some(term) => self.leads(node, term, now)?,
            None => drop(self.claims.remove(&node)),
        }
        status.map_or(Ok(()), |status| self.applied(node, &status.applied))
    }

    fn leads(&mut self, node: Member, term: u64, now: Duration) -> Result<(), Violation> {
        let since = self.claim(node).filter(|(claimed, _)| *claimed == term).map_or(now, |(_, since)| since);
        self.claims.insert(node, (term, since));
        let leaders = self.leaders.entry(term).or_default();
        if now >= since + CONFIRMED_AFTER {
            leaders.insert(node);
        }
        TermLeaders { term, leaders, served: &self.served }.check()
    }

    fn applied(&mut self, node: Member, list: &[Value]) -> Result<(), Violation> {
        for (index, value) in list.iter().enumerate() {
            let first_seen = self.sequence.get(index);
            // This record was checked when it first appeared.
            if first_seen.is_some_and(|(known, _)| known == value) {
                continue;
            }
            let acknowledged_before = self.proposed.get(value).map(|count| &self.acknowledged[..*count]);
            Applied { node, list, index, first_seen, acknowledged_before }.check()?;
            self.sequence.push((value.clone(), node));
        }
        Ok(())
    }

    /// Checks a linearizable read that started after all acknowledgements so far.
    pub(super) fn read(&mut self, node: Member, list: &[Value]) -> Result<(), Violation> {
        self.applied(node, list)?;
        let longest_read = &self.sequence[..self.longest_read];
        Read { node, list, acknowledged: &self.acknowledged, longest_read }.check()?;
        self.longest_read = list.len();
        Ok(())
    }

    pub(super) fn terms_led(&self) -> usize {
        self.leaders.values().filter(|leaders| !leaders.is_empty()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Vec<Value> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// `a` is acknowledged, then `b` and `c` are proposed and stay in doubt.
    fn history() -> History {
        let mut history = History::default();
        let first = history.propose("a");
        history.acknowledge(first);
        history.propose("b");
        history.propose("c");
        history
    }

    fn clause(lists: &[&str]) -> Option<&'static str> {
        let mut history = history();
        let mut looks = lists.iter().map(|text| history.applied(Member(1), &list(text)));
        looks.find_map(Result::err).map(|broken| broken.invariant)
    }

    #[test]
    fn lists_are_prefixes_of_one_sequence_with_all_that_was_acknowledged() {
        assert_eq!(clause(&["a c b", "", "a c"]), None);
        assert_eq!(clause(&["a b", "a c"]), Some("live/apply/1"));
        assert_eq!(clause(&["a b a"]), Some("live/apply/2"));
        assert_eq!(clause(&["a z"]), Some("live/apply/2"));
        assert_eq!(clause(&["b"]), Some("live/commit/1"));
    }

    #[test]
    fn read_needs_the_acknowledged_records_only() {
        assert_eq!(history().read(Member(1), &list("a")), Ok(()));
        assert_eq!(history().read(Member(1), &[]).map_err(|broken| broken.invariant), Err("live/read/1"));
    }

    #[test]
    fn read_needs_what_an_earlier_read_returned() {
        let mut history = history();
        assert_eq!(history.read(Member(1), &list("a b")), Ok(()));
        assert_eq!(
            history.read(Member(2), &list("a")).map_err(|broken| broken.invariant),
            Err("live/read/1")
        );
    }

    #[test]
    fn second_leader_of_a_term_fails_once_it_is_confirmed_and_the_lower_one_has_served() {
        let status = Status { leads: true, term: Some(2), applied: Vec::new() };
        let says = |history: &mut History, node, ms| {
            history.look(Member(node), Some(&status), Duration::from_millis(ms)).is_ok()
        };
        let mut history = History::default();
        assert!([(1, 0), (2, 0), (1, 50), (2, 50)].iter().all(|(node, ms)| says(&mut history, *node, *ms)));
        let mut history = History::default();
        history.served(Member(1), 2);
        assert!(says(&mut history, 2, 0), "one look may be torn");
        assert!(!says(&mut history, 2, 50));
    }

    #[test]
    fn retry_is_another_record() {
        assert_eq!(history().propose("b"), "b.2");
    }
}
