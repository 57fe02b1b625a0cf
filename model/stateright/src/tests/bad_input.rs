//! Limits, misbehaving models and checkpoints. None of these searches may pass.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use stateright::{Checker, Model, Property};

use super::{Counters, counts, refusal, transcript};
use crate::{Builder, Highwater, Limit, Running, Verdict};

fn endless() -> Builder<Counters> {
    Counters::new(5, u32::MAX).highwater().threads(2)
}

/// Returns a search's error, after checking that every accessor reports it.
fn error(checker: Running<Counters>) -> String {
    let message = checker.results().error().expect("an error").to_owned();
    assert_ne!(checker.results().verdict(), Verdict::Holds);
    assert!(checker.results().junit().contains("<error"));
    assert!(refusal(|| checker.assert_properties()).contains(&message));
    assert!(refusal(|| checker.discovery("true")).contains(&message));
    assert!(refusal(|| checker.join()).contains(&message));
    message
}

#[test]
fn no_limit_passes() {
    let stopped = endless().spawn_bfs();
    stopped.stop();
    for (checker, limit) in [
        (stopped, Limit::Stopped),
        (endless().target_state_count(500).spawn_bfs(), Limit::States),
        (endless().target_max_depth(4).spawn_bfs(), Limit::Depth),
        (endless().timeout(Duration::from_millis(20)).spawn_bfs(), Limit::Time),
        (endless().memory_limit(250_000).spawn_bfs(), Limit::Memory),
    ] {
        let checker = checker.join();
        assert_eq!(
            (checker.results().verdict(), checker.results().limit()),
            (Verdict::Incomplete, Some(limit))
        );
        assert!(checker.results().junit().contains("<error"));
        assert!(refusal(|| checker.assert_properties()).contains(&limit.reason()));
        assert!(refusal(|| checker.assert_no_discovery("true")).contains("incomplete"));
    }
    let mut bare = Counters::new(2, u32::MAX);
    bare.properties.clear();
    assert!(
        refusal(|| bare.highwater().target_max_depth(3).spawn_bfs().assert_properties())
            .contains("incomplete")
    );
}

#[test]
fn limits_on_states_and_depth_are_exact() {
    let limited = |threads| endless().threads(threads).target_state_count(9_000).spawn_bfs().join();
    assert_eq!(transcript(&limited(1)), transcript(&limited(3)));
    let theirs = Counters::new(5, u32::MAX).checker().target_max_depth(5).spawn_bfs().join();
    assert_eq!(counts(&endless().target_max_depth(5).spawn_bfs().join()), counts(&theirs));
    // A limit that is not reached has no effect.
    Counters::new(2, 2)
        .highwater()
        .target_max_depth(6)
        .target_state_count(14)
        .spawn_bfs()
        .assert_properties();
}

#[test]
fn a_panic_is_reported_with_its_place_and_a_shortest_path() {
    let mut model = Counters::new(3, 5);
    model.meddle = |state| assert!(state[1] + state[2] < 4, "too many");
    let checker = model.highwater().threads(2).spawn_bfs();
    assert_eq!(checker.results().counterexample().expect("the path").steps.len(), 3);
    assert_eq!(error(checker), "the model panicked in action Increment(1): too many");

    let model = Counters::new(3, 5)
        .with(Property::<Counters>::always("indexed", |_, state| [true; 2][state[0] as usize]));
    assert!(
        error(model.highwater().spawn_bfs()).starts_with("the model panicked in property \"indexed\": index")
    );

    let symmetric = Counters::new(3, 5).highwater().symmetry_fn(|_| panic!("no representative"));
    assert_eq!(error(symmetric.spawn_bfs()), "the model panicked: no representative");
}

#[test]
fn a_model_that_is_not_deterministic_is_reported() {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    let mut model = Counters::new(2, 9);
    model.meddle = |state| state[1] += if state[0] == 3 { CALLS.fetch_add(1, Relaxed) % 3 } else { 0 };
    let checker = model.highwater().spawn_bfs();
    assert_eq!(checker.results().counterexample().expect("the path").steps.len(), 2);
    assert!(error(checker).contains("not deterministic: action Increment(0) leads to [3, "));

    let model = Counters::new(2, 9)
        .with(Property::<Counters>::sometimes("coin", |_, _| CALLS.fetch_add(1, Relaxed).is_multiple_of(3)));
    assert!(error(model.highwater().spawn_bfs()).contains("property \"coin\" is both true and false"));
}

#[test]
fn a_model_without_initial_states_is_an_error() {
    struct Empty;
    impl Model for Empty {
        type State = ();
        type Action = ();
        fn init_states(&self) -> Vec<()> {
            Vec::new()
        }
        fn actions(&self, (): &(), _: &mut Vec<()>) {}
        fn next_state(&self, (): &(), (): ()) -> Option<()> {
            None
        }
    }
    assert!(refusal(|| Empty.highwater().spawn_bfs().join()).contains("no initial state"));
}

#[test]
#[cfg(target_os = "linux")]
fn a_report_that_cannot_be_written_is_an_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let run = |path: &Path| error(Counters::new(2, 2).highwater().junit(path).spawn_bfs());
    assert!(run(directory.path()).contains("cannot be written"));
    assert!(run(Path::new("/dev/full")).contains("No space left"));
}

/// The model of `tests/formats/v5/stateright`.
fn resumable() -> Counters {
    Counters::new(3, 4)
        .with(Property::<Counters>::sometimes("early", |_, state| state[2] == 1))
        .with(Property::<Counters>::always("late", |_, state| state.iter().sum::<u32>() < 11))
        .with(Property::<Counters>::eventually("uneven", |_, state| state[0] > state[1] + 1))
}

#[test]
fn a_search_resumes_after_every_limit_with_the_same_result() {
    let mut without_graph = resumable();
    without_graph.properties.pop();
    for model in [resumable(), without_graph] {
        let directory = tempfile::tempdir().expect("a directory");
        let resumed = || model.clone().highwater().resume(directory.path());
        for stage in [
            resumed().target_max_depth(3),
            resumed().target_state_count(100),
            resumed().timeout(Duration::ZERO),
        ] {
            assert!(stage.spawn_bfs().join().results().runs()[0].checkpoint.is_some());
        }
        let whole = model.clone().highwater().spawn_bfs().join();
        let first_depth = std::sync::Arc::new(std::sync::OnceLock::new());
        let seen = first_depth.clone();
        let last = resumed().on_progress(move |progress| _ = seen.set(progress.depth)).spawn_bfs().join();
        assert_eq!(transcript(&last), transcript(&whole));
        assert!(first_depth.get() > Some(&3), "it started over");
        assert_eq!(fs::read_dir(directory.path()).expect("the directory").count(), 0);
    }
}

#[test]
fn the_stored_sample_resumes() {
    let directory = tempfile::tempdir().expect("a directory");
    let sample =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/formats/v5/stateright/safety.checkpoint");
    fs::copy(sample, directory.path().join("safety.checkpoint")).expect("the sample");
    let resumed = resumable().highwater().resume(directory.path()).spawn_bfs().join();
    assert_eq!(transcript(&resumed), transcript(&resumable().highwater().spawn_bfs()));
}

#[test]
#[cfg(target_os = "linux")]
fn a_checkpoint_survives_a_full_disk_and_is_refused_if_foreign_or_damaged() {
    let directory = tempfile::tempdir().expect("a directory");
    let (place, file) = (directory.path(), directory.path().join("safety.checkpoint"));
    let _ = resumable().highwater().checkpoint(place).target_max_depth(7).spawn_bfs().join();
    let saved = fs::read(&file).expect("a checkpoint");

    std::os::unix::fs::symlink("/dev/full", place.join("safety.partial")).expect("a link");
    assert!(
        error(resumable().highwater().resume(place).target_max_depth(8).spawn_bfs())
            .contains("No space left")
    );
    assert!(error(resumable().highwater().checkpoint(place).spawn_bfs()).contains("already exists"));
    let other = |model: Counters| error(model.highwater().resume(place).spawn_bfs());
    assert!(other(Counters::new(3, 4)).contains("the list of properties is"));
    assert!(other(Counters { top: 5, ..resumable() }).contains("steps have changed"));
    assert_eq!(fs::read(&file).expect("the checkpoint"), saved);

    let mut flipped = saved.clone();
    flipped[saved.len() / 2] ^= 1;
    for damaged in [&flipped[..], &saved[..saved.len() - 9], &[]] {
        fs::write(&file, damaged).expect("a file");
        assert!(other(resumable()).contains("is damaged"));
    }
}

#[test]
fn a_periodic_checkpoint_outlives_a_crash() {
    let directory = tempfile::tempdir().expect("a directory");
    let builder = || resumable().highwater().resume(directory.path());
    let crashing =
        builder().checkpoint_every(Duration::ZERO).on_progress(|progress| assert!(progress.depth < 6));
    assert!(crashing.spawn_bfs().results().error().is_some());
    assert!(directory.path().join("safety.checkpoint").exists());
    assert_eq!(transcript(&builder().spawn_bfs()), transcript(&resumable().highwater().spawn_bfs()));
}
