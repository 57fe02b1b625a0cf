//! Runs every example in the README and the manual, and checks that it prints the output shown.
//!
//! A `console` block holds commands after `$ `, each followed by selected lines of its output, in order. `…`
//! stands for text that may vary. `# exit N` after a command gives a non-zero exit code. A command marked
//! `# until Ctrl-C` keeps running alongside the others, and is interrupted at the end. The only other blocks
//! allowed are GitHub steps, whose script `tests/command` runs, and Rust from `model/tutorial`. That crate's
//! tests are compiled into this binary, which avoids building its dependencies twice.
//!
//! Examples run in bash. Those in a chapter run in sequence in one directory, and chapters run in parallel.
//! Two things differ from the README: `/tmp/` is a test directory, and ports 909x and 919x are replaced with
//! free ones ([`examples::Sandbox::new`]).
//!
//! | example | is run by |
//! |---|---|
//! | any, including those that need `--features flaws` | this test, since `cargo test` builds with the flaws |
//! | those with kcat or Kafka's tools | the same test, ignored unless `.ci/clients` runs it |
//! | the main job | `.ci/installs`, with the installed command |
//! | those that are slow unoptimised, or that the release build rejects because it has no flaws | a test that makes a release build, ignored unless `.ci/run` runs it |
//! | `cargo test`, `cargo install`, `.ci/release`, `.ci/run` itself; the kill matrix | `.ci/run` |

#[path = "../command/cargo.rs"]
mod cargo;
mod examples;
#[path = "../../model/tutorial/src/lib.rs"]
pub mod tutorial;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::thread;

use examples::{Example, Sandbox, chapters, examples, pages, readme, root};

/// The directory of the command that `cargo test` built.
fn programs() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_highwater")).parent().expect("a directory")
}

fn run_examples(with_clients: bool) {
    let mut here = examples();
    here.retain(|example| example.is_run_here(with_clients));
    assert!(here.len() >= 30, "the README has {} examples that run; the test reads it wrong", here.len());
    let mut chapters = chapters(here);
    if with_clients {
        // The other chapters run in the test without clients.
        chapters.retain(|chapter| chapter.iter().any(Example::is_with_clients));
    }
    let chapters = Mutex::new(chapters.into_iter());
    let next = || chapters.lock().expect("no chapter panics while it is fetched").next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(2, usize::from).max(4) {
            scope.spawn(|| {
                while let Some(chapter) = next() {
                    run_chapter(&chapter)
                }
            });
        }
    });
}

fn run_chapter(chapter: &[Example]) {
    let mut scene = Sandbox::new(programs());
    for example in chapter {
        scene.run(example);
        if example.command == "highwater man ." {
            assert!(scene.directory().join("highwater-cluster.1").exists(), "the man pages were written");
        }
    }
    scene.end();
}

#[test]
fn examples_run_and_print_what_the_readme_shows() {
    run_examples(false);
}

#[test]
#[ignore = "needs kcat and Kafka's tools: .ci/clients"]
fn with_clients_examples_run_and_print_what_the_readme_shows() {
    run_examples(true);
}

fn run_on_what_ships(is_chosen: fn(&Example) -> bool) {
    let built = cargo::cargo().args(["build", "--release", "--package", "highwater"]).status();
    assert!(built.expect("cargo runs").success(), "what ships is built");
    let mut scene = Sandbox::new(&programs().with_file_name("release"));
    let mut of_what_ships = examples();
    of_what_ships.retain(Example::is_of_what_ships);
    of_what_ships.retain(is_chosen);
    assert!(!of_what_ships.is_empty(), "the manual has such an example");
    of_what_ships.iter().for_each(|example| scene.run(example));
    scene.end();
}

#[test]
#[ignore = "builds what ships: .ci/run"]
fn what_ships_prints_what_the_readme_shows() {
    run_on_what_ships(|example| !example.is_main_job() && !example.is_whole_suite());
}

#[test]
#[ignore = "builds what ships: .ci/run"]
fn what_ships_passes_the_whole_suite() {
    run_on_what_ships(Example::is_whole_suite);
}

#[test]
#[ignore = "builds the checker alone: .ci/run"]
fn what_ships_as_the_checker_alone_runs_its_examples() {
    // Use a separate directory, because other tests are using the full command.
    let target = programs().with_file_name("checker");
    for (words, remedy) in [
        ("cluster", "--features full"),
        ("conformance list", "cargo suite"),
        ("check kraft --processes 2", "--features full"),
        ("check kraft --scenario -", "cargo suite"),
    ] {
        let mut cargo = cargo::cargo();
        cargo.env("CARGO_TARGET_DIR", &target).arg("checker").args(words.split(' '));
        let output = cargo.output().expect("cargo runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(remedy), "{words}: {said}");
    }
    let mut scene = Sandbox::new(&target.join("release"));
    let mut of_the_checker = examples();
    of_the_checker.retain(|example| example.command.starts_with("cargo checker ") && !example.is_main_job());
    assert!(!of_the_checker.is_empty());
    of_the_checker.iter().for_each(|example| scene.run(example));
    scene.end();
}

#[test]
fn rust_in_the_manual_is_from_the_tutorial() {
    let words = |text: &str| text.split_whitespace().collect::<String>();
    let read = |path: &str| fs::read_to_string(root().join(path)).expect(path);
    let source = words(&(read("model/tutorial/src/election.rs") + &read("model/tutorial/src/new_rule.rs")));
    for page in pages() {
        for block in read(&page).split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()) {
            assert!(source.contains(&words(block)), "{page}: model/tutorial does not have\n{block}");
        }
    }
}

#[test]
fn readme_is_short_and_links_lead_to_files() {
    assert!(readme().lines().count() <= 150);
    for page in pages() {
        assert!(
            page == "README.md" || readme().contains(&format!("]({page})")),
            "the README does not list {page}"
        );
        let path = root().join(&page);
        for link in fs::read_to_string(&path).unwrap().split("](").skip(1) {
            let file = link.split([')', '#']).next().unwrap();
            assert!(path.parent().unwrap().join(file).exists(), "{page}: there is no {file}");
        }
    }
}

#[test]
fn examples_that_need_more_are_run_by_continuous_integration() {
    for (file, test) in [
        (".ci/run", "what_ships_prints"),
        (".ci/run", "what_ships_passes"),
        (".ci/run", "what_ships_as_the_checker"),
        (".ci/clients", "with_clients_examples_run"),
    ] {
        let text = fs::read_to_string(root().join(file)).expect(file);
        assert!(text.contains(&format!("cargo test --test readme {test}")), "{file} does not run {test}");
    }
}

#[test]
fn figure_8_of_the_readme_is_what_the_command_draws() {
    let output = Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(["check", "kraft", "--flaw", "A01", "--svg", "-"])
        .output()
        .expect("the command runs");
    let drawn = String::from_utf8(output.stdout).expect("UTF-8");
    let kept = fs::read_to_string(root().join("specs/figure-8.svg")).expect("specs/figure-8.svg");
    assert!(
        drawn == kept,
        "specs/figure-8.svg is stale; draw it anew with: highwater check kraft --flaw A01 --svg specs/figure-8.svg"
    );
    assert!(readme().contains("specs/figure-8.svg"), "README.md shows the picture");
}
