//! Tests of runs against targets with every kind of behaviour.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use super::*;
use crate::results::Outcome;
use crate::scenario::{Member, Value, parse};
use crate::targets::{Capability, Fault, NodeView, Progress, Quorum, Setup, System};

/// A target that appends to a log and behaves as each record's value directs.
struct Odd;

impl Builder for Odd {
    fn name(&self) -> String {
        "odd".to_owned()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        [Capability::Quorum].into()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        assert!(setup.quorum.len() < 5, "no room for five");
        if setup.quorum.len() == 4 {
            return Err(Fault::Broken("four never serve".to_owned()));
        }
        Ok(Box::new(Log { applied: 0 }))
    }
}

struct Log {
    applied: u64,
}

impl System for Log {
    fn quorum(&mut self) -> Option<&mut dyn Quorum> {
        Some(self)
    }
}

impl Quorum for Log {
    fn append(&mut self, _node: Member, value: &Value) -> Result<(), Fault> {
        match value.as_str() {
            "panic" => panic!("an assertion"),
            "broken" => Err(Fault::Broken("it hangs".to_owned())),
            "lose" => Err(Fault::Violated("kraft/safety/5: found no x; expected x".to_owned())),
            "late" => {
                Err(Fault::Violated("kraft/liveness/1: found no x; expected x, within 60 s".to_owned()))
            }
            "refuse" => Err(Fault::Refused("no".to_owned())),
            "apply" => {
                self.applied = 1;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn progress(&mut self, _node: Member) -> Result<Option<Progress>, Fault> {
        Ok(Some(Progress { snapshot: 0, applied: self.applied, committed: 0 }))
    }

    fn resign(&mut self, _node: Member) -> Result<(), Fault> {
        Ok(())
    }

    fn view(&mut self, _node: Member) -> Result<Option<NodeView>, Fault> {
        let role = crate::scenario::Role::Follower;
        let (leader, voted, log) = (None, None, Vec::new());
        Ok(Some(NodeView { role, epoch: 1, leader, voted, log_start: 0, log, committed: 0 }))
    }
}

fn item(id: &str, demand: &str, steps: &str) -> Item {
    let text = format!("title: t\nclauses: kraft/commit/1\ndemand: {demand}\nquorum: n1\n{steps}\n");
    Item { id: id.to_owned(), scenario: parse(&text).expect("a scenario"), text }
}

fn target() -> Target {
    Target::new("odd", 4, || Ok(Box::new(Odd)))
}

fn verdicts(report: &Report) -> Vec<(&str, Verdict, bool)> {
    report.cases.iter().map(|case| (case.id.as_str(), case.verdict, case.violates)).collect()
}

fn played(items: &[Item], options: &Options) -> Report {
    run(&target(), items, options, &Silent).expect("a run")
}

#[test]
fn nothing_begins_after_a_violation_if_that_is_wished() {
    let items = [
        item("T-01", "should", "append n1 refuse"),
        item("T-02", "must", "append n1 refuse"),
        item("T-03", "must", "append n1 x"),
    ];
    let report = played(&items, &Options { threads: 1, fail_fast: true, ..Options::default() });
    assert_eq!(report.cases[2].because.as_deref(), Some("not started: an earlier case failed"));
    assert_eq!((report.cases[0].verdict, report.cases[1].violates), (Verdict::Fail, true));
    assert_eq!(report.outcome, Outcome::Violated);
}

#[test]
fn lost_data_is_a_violation_at_any_level() {
    let items = [item("T-01", "varies", "append n1 lose"), item("T-02", "varies", "append n1 refuse")];
    let report = played(&items, &Options::default());
    assert_eq!(verdicts(&report), [("T-01", Verdict::Fail, true), ("T-02", Verdict::Fail, false)]);
}

#[test]
fn case_that_panics_fails_and_the_others_go_on() {
    let five = "title: t\nquorum: n1 n2 n3 n4 n5\nappend n1 x\n";
    let five = Item { id: "T-04".into(), scenario: parse(five).expect("a scenario"), text: five.into() };
    let items = [
        item("T-01", "must", "append n1 x"),
        item("T-02", "must", "append n1 panic"),
        item("T-03", "must", "append n1 x"),
        five,
        item("T-05", "must", "append n1 x"),
    ];
    let report = played(&items, &Options { threads: 1, ..Options::default() });
    let verdict = |place: usize| report.cases[place].verdict;
    assert_eq!(
        [0, 1, 2, 3, 4].map(verdict),
        [Verdict::Pass, Verdict::Fail, Verdict::Pass, Verdict::Fail, Verdict::Pass]
    );
    let failure = report.cases[1].failure.as_ref().expect("a failure");
    assert_eq!((failure.line, failure.found.as_str()), (5, "a panic: an assertion"));
    let failure = report.cases[3].failure.as_ref().expect("a failure");
    assert_eq!(failure.found, "a panic: no room for five");
    assert_eq!(report.outcome, Outcome::Violated);
}

#[test]
fn what_fails_violates_as_much_as_is_at_stake() {
    let items = [
        item("T-01", "should", "append n1 refuse"),
        item("T-02", "varies", "append n1 refuse"),
        item("T-03", "must", "append n1 x"),
    ];
    let report = played(&items, &Options::default());
    assert_eq!(report.outcome, Outcome::Holds);
    assert_eq!((report.totals.fail, report.totals.tolerated), (2, 2));
    let report = played(&items, &Options { strict: true, ..Options::default() });
    assert_eq!(report.outcome, Outcome::Violated);
    assert_eq!(
        verdicts(&report),
        [("T-01", Verdict::Fail, true), ("T-02", Verdict::Fail, false), ("T-03", Verdict::Pass, false)]
    );
}

#[test]
fn expected_failure_holds_and_unexpected_pass_violates() {
    let items = [item("T-01", "must", "append n1 refuse"), item("T-02", "must", "append n1 x")];
    let expecting = |id: &str| Options {
        expected: Expected::from([(id.to_owned(), "a reason".to_owned())]),
        ..Options::default()
    };
    let report = played(&items, &expecting("T-01"));
    assert_eq!(verdicts(&report), [("T-01", Verdict::Xfail, false), ("T-02", Verdict::Pass, false)]);
    assert_eq!(report.outcome, Outcome::Holds);
    let report = played(&items[1..], &expecting("T-02"));
    assert_eq!(verdicts(&report), [("T-02", Verdict::Xpass, true)]);
    assert_eq!(report.outcome, Outcome::Violated);
}

#[test]
fn target_that_breaks_is_inconclusive_and_what_it_lacks_is_skipped() {
    let items = [item("T-01", "must", "append n1 broken"), item("T-02", "must", "campaign n1")];
    let report = played(&items, &Options::default());
    assert_eq!(verdicts(&report), [("T-01", Verdict::Inconclusive, false), ("T-02", Verdict::Skip, false)]);
    assert_eq!(report.cases[1].because.as_deref(), Some("odd has no timers, messages"));
    assert_eq!(report.outcome, Outcome::Incomplete);
    assert_eq!(played(&items[1..], &Options::default()).outcome, Outcome::Incomplete);
}

#[test]
fn results_are_the_same_on_any_number_of_threads() {
    let items: Vec<Item> = (10..40)
        .map(|number| {
            let step = ["append n1 x", "append n1 refuse", "append n1 panic", "campaign n1"][number % 4];
            item(&format!("T-{number}"), "must", step)
        })
        .collect();
    let at = |threads| {
        let mut report = played(&items, &Options { threads, ..Options::default() });
        report.cases.iter_mut().for_each(|case| case.seconds = 0.0);
        report
    };
    assert_eq!(at(1), at(4));
}

#[test]
fn target_that_cannot_be_reached_is_reported_before_anything_is_played() {
    let target = Target::new("kafka:127.0.0.1:1", 1, || Err("127.0.0.1:1: connection refused".to_owned()));
    let refusal = run(&target, &[item("T-01", "must", "append n1 x")], &Options::default(), &Silent);
    assert_eq!(refusal.expect_err("no target"), "127.0.0.1:1: connection refused");
}

#[test]
fn run_that_is_interrupted_is_incomplete() {
    struct Once(AtomicBool);
    impl Observer for Once {
        fn played(&self, _case: &CaseReport, _done: usize, _total: usize) {
            self.0.store(true, Ordering::Relaxed);
        }
        fn goes_on(&self) -> bool {
            !self.0.load(Ordering::Relaxed)
        }
    }
    let items = [item("T-01", "must", "append n1 x"), item("T-02", "must", "append n1 x")];
    let options = Options { threads: 1, ..Options::default() };
    let report = run(&target(), &items, &options, &Once(AtomicBool::new(false))).expect("a run");
    assert_eq!(verdicts(&report), [("T-01", Verdict::Pass, false), ("T-02", Verdict::Inconclusive, false)]);
    assert_eq!(report.outcome, Outcome::Incomplete);
}

#[test]
fn repeating_command_names_target_flaw_seed_and_case() {
    let target = Target::new("exec:./a b", 1, || Ok(Box::new(Odd))).flawed(Some("A01"));
    let report = run(&target, &[item("T-01", "must", "append n1 x")], &Options::default(), &Silent);
    let repeat = &report.expect("a run").cases[0].repeat;
    assert_eq!(repeat, "highwater conformance --target 'exec:./a b' --flaw A01 --seed 1 T-01");
}

#[test]
fn model_conforms() {
    let mut registry = Registry::default();
    registry.add(Kind::built_in("model", "the models", crate::model::Models::with_flaw));
    let target = registry.open("model", None).expect("a target");
    crate::conforms(&target).unwrap_or_else(|reported| panic!("{reported}"));
}

#[test]
fn progress_is_judged_even_if_no_view_changes() {
    let played = play(&item("X-01", "must", "append n1 apply").scenario, &mut Odd, 1);
    let play::Verdict::Fail(failure) = played.verdict else { panic!("{:?}", played.verdict) };
    assert_eq!(failure.invariant.as_deref(), Some("kraft/snapshot/2"));
}

/// Five cases with this step, of which the first three find the machine too slow, each on its own thread.
fn overloaded(step: &str) -> Vec<CaseReport> {
    struct MainThreadWaits(AtomicUsize, AtomicBool, std::thread::ThreadId);

    impl Observer for MainThreadWaits {
        fn played(&self, _: &CaseReport, done: usize, _: usize) {
            self.0.fetch_max(done, Ordering::SeqCst);
        }

        fn goes_on(&self) -> bool {
            // The first call comes before the other threads start.
            let waits = std::thread::current().id() == self.2 && self.1.swap(true, Ordering::SeqCst);
            while waits && self.0.load(Ordering::SeqCst) < TOO_SLOW_MAX {
                std::thread::yield_now();
            }
            true
        }
    }

    let (made, together) = (AtomicUsize::new(0), std::sync::Barrier::new(TOO_SLOW_MAX));
    let target = Target::of_processes("odd", move || {
        if (1..=TOO_SLOW_MAX).contains(&made.fetch_add(1, Ordering::SeqCst)) {
            together.wait();
            return Err(play::SLOW.to_owned());
        }
        Ok(Box::new(Odd))
    });
    target.knowledge.at_once.get_or_init(|| TOO_SLOW_MAX + 1);
    let items = ["T-01", "T-02", "T-03", "T-04", "T-05"].map(|id| item(id, "must", step));
    let observer = MainThreadWaits(0.into(), false.into(), std::thread::current().id());
    run(&target, &items, &Options::default(), &observer).expect("a run").cases
}

fn after_an_overload(step: &str) -> Vec<Verdict> {
    overloaded(step).iter().map(|case| case.verdict).collect()
}

#[test]
fn case_that_passes_alone_names_its_first_failure() {
    let notes = Vec::from_iter(overloaded("append n1 x").into_iter().filter_map(|case| case.because));
    assert_eq!(notes, ["passed alone; beside other cases, the machine was too slow"; TOO_SLOW_MAX]);
}

#[test]
fn overload_ends_the_run_only_if_a_case_fails_alone_too() {
    assert_eq!(after_an_overload("append n1 x"), [Verdict::Pass; 5]);
    let mut verdicts = after_an_overload("append n1 refuse");
    verdicts.retain(|verdict| *verdict != Verdict::Skip);
    assert_eq!(verdicts, [Verdict::Fail]);
}

#[test]
fn overload_without_a_verdict_alone_skips_the_other_cases() {
    let verdicts = after_an_overload("append n1 broken");
    assert_eq!(verdicts, [&[Verdict::Inconclusive; TOO_SLOW_MAX][..], &[Verdict::Skip; 2]].concat());
}

#[test]
fn processes_that_miss_a_deadline_are_stopped() {
    struct Keeping(std::sync::Arc<AtomicBool>);

    impl Builder for Keeping {
        fn name(&self) -> String {
            Odd.name()
        }

        fn capabilities(&self) -> BTreeSet<Capability> {
            Odd.capabilities()
        }

        fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
            Odd.build(setup)
        }

        fn stop_kept_processes(&mut self) {
            self.0.store(true, Ordering::SeqCst);
        }
    }

    let are_stopped = ["append n1 x", "append n1 refuse", "append n1 late"].map(|step| {
        let stopped = std::sync::Arc::new(AtomicBool::new(false));
        let shared = stopped.clone();
        let target = Target::of_processes("odd", move || Ok(Box::new(Keeping(shared.clone()))));
        run(&target, &[item("T-01", "must", step)], &Options::default(), &Silent).expect("a run");
        stopped.load(Ordering::SeqCst)
    });
    assert_eq!(are_stopped, [false, false, true]);
}

/// The verdicts of these cases on processes, of which so many run at once.
fn on_processes(at_once: usize, items: &[Item], options: &Options) -> Vec<Verdict> {
    let target = Target::of_processes("odd", || Ok(Box::new(Odd)));
    target.knowledge.at_once.get_or_init(|| at_once);
    run(&target, items, options, &Silent).expect("a run").cases.iter().map(|case| case.verdict).collect()
}

#[test]
fn many_waits_in_vain_end_the_run_unless_they_are_expected() {
    let last = |step, options: Options| {
        let mut items = vec![item("T-01", "must", step); waits::WAITS_IN_VAIN_MAX];
        items.push(item("T-02", "must", "append n1 x"));
        on_processes(1, &items, &options).pop()
    };
    assert_eq!(last("append n1 late", Options::default()), Some(Verdict::Skip));
    assert_eq!(last("append n1 refuse", Options::default()), Some(Verdict::Pass));
    let expected = [("T-01".to_owned(), "known".to_owned())].into();
    assert_eq!(last("append n1 late", Options { expected, ..Options::default() }), Some(Verdict::Pass));
}

#[test]
fn cases_are_skipped_only_if_none_has_had_a_system() {
    let text = "title: t\nquorum: n1 n2 n3 n4\nappend n1 x\n";
    let mut items =
        vec![Item { id: "T-04".into(), scenario: parse(text).expect("a scenario"), text: text.into() }; 20];
    for at_once in [1, 4] {
        let verdicts = on_processes(at_once, &items, &Options::default());
        assert_eq!((verdicts[0], verdicts[19]), (Verdict::Inconclusive, Verdict::Skip));
    }
    items[0] = item("T-01", "must", "append n1 x");
    assert_eq!(on_processes(1, &items, &Options::default())[19], Verdict::Inconclusive);
}
