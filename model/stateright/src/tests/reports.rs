//! Tests report files, Stateright's reporters, and the parsing of `Debug` output.

use std::fs;

use highwater_story::report::Report;
use stateright::report::WriteReporter;
use stateright::{Checker, Model, Property};

use super::Counters;
use crate::{Highwater, Verdict};

const HOSTILE: &str = "<b>&\"\u{1b}[31m";

#[test]
fn files_hold_the_results_and_no_stale_picture() {
    let directory = tempfile::tempdir().expect("a directory");
    let [json, junit, svg, html] =
        ["json", "xml", "svg", "html"].map(|end| directory.path().join(format!("new/r.{end}")));
    let run = |model: Counters| {
        model.highwater().json(&json).junit(&junit).svg(&svg).html(&html).spawn_bfs().join()
    };
    let model = Counters::new(2, 2)
        .with(Property::<Counters>::always(HOSTILE, |_, state| state[0] < 2))
        .with(Property::<Counters>::always("second", |_, state| state[1] < 1))
        .with(Property::<Counters>::sometimes("out of reach", |_, state| state[1] == 3));
    let _ = run(model);
    let read = |path| fs::read_to_string(path).expect("a report");

    let report: Report = serde_json::from_str(&read(&json)).expect("the command's format");
    assert_eq!((report.verdict(), report.runs[0].unique), (Verdict::Violated, 9));
    assert_eq!(report.runs[0].counterexample.as_ref().expect("the shortest").claim, "second");
    let xml = read(&junit);
    let document = roxmltree::Document::parse(&xml).expect("well-formed XML");
    let failures: Vec<_> = document.descendants().filter(|node| node.has_tag_name("failure")).collect();
    assert_eq!(failures.iter().map(|node| node.text().is_some()).collect::<Vec<_>>(), [true, true, false]);
    roxmltree::Document::parse(&read(&svg)).expect("well-formed SVG");
    assert!(read(&html).contains("Increment(1)"));

    run(Counters::new(2, 2)).assert_properties();
    assert!(!svg.exists() && !html.exists() && !read(&junit).contains("<failure"));
}

#[test]
fn a_reporter_prints_what_it_prints_for_stateright() {
    let model =
        Counters::new(2, 2).with(Property::<Counters>::sometimes("corner", |_, state| *state == [2, 2]));
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    let _ = model.clone().highwater().spawn_bfs().join_and_report(&mut WriteReporter::new(&mut ours));
    let _ = model.checker().spawn_bfs().join().report(&mut WriteReporter::new(&mut theirs));
    let lines = |text: Vec<u8>| {
        let text = String::from_utf8(text).expect("text");
        let lines = text.lines().filter(|line| !line.starts_with("Checking"));
        lines.filter_map(|line| line.split("sec=").next().map(str::to_owned)).collect::<Vec<_>>()
    };
    assert_eq!(lines(ours), lines(theirs));
}

#[test]
fn any_debug_text_gives_a_view_of_the_state() {
    #[derive(Clone, PartialEq, Hash)]
    struct Printed(&'static str);
    impl std::fmt::Debug for Printed {
        fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            out.write_str(self.0)
        }
    }
    impl Model for Printed {
        type State = Self;
        type Action = ();
        fn init_states(&self) -> Vec<Self> {
            vec![self.clone()]
        }
        fn actions(&self, _: &Self, _: &mut Vec<()>) {}
        fn next_state(&self, _: &Self, (): ()) -> Option<Self> {
            None
        }
        fn properties(&self) -> Vec<Property<Self>> {
            vec![Property::always("false", |_, _| false)]
        }
    }
    for (text, expected) in [
        (r#"S { a: "x, }\"", b: {10: ',', 9: '('} }"#, r#"a="x, }\"" b={9: '(', 10: ','}"#),
        ("Some(Wait { on: {2, 1} })", "Some on={1, 2}"),
        ("(1, [3, 2])", ".0=1 .1=[3, 2]"),
        ("Idle", "value=Idle"),
        ("né (ver", "value=né (ver"),
        (")é(", "value=)é("),
        ("it's {1, 0}", "value=it's {1, 0}"),
        ("", "value="),
    ] {
        let checker = Printed(text).highwater().spawn_bfs();
        let view = &checker.results().counterexample().expect("a violation").start.lanes[0];
        let fields = view.fields.iter().map(|(name, value)| format!(" {name}={value}"));
        assert_eq!((view.role.clone() + &fields.collect::<String>()).trim_start(), expected);
    }
}
