//! Parses and runs the examples in the README and the manual.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use highwater_ports::Reservations;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The time limit for an example, except the main job. In CI the whole suite is one, at low priority beside other work.
const WAIT_TIMEOUT: Duration = Duration::from_secs(1_200);

/// A command from the README, and its expected result.
pub(crate) struct Example {
    line_number: usize,
    /// Its page, and the number of headings before it.
    chapter: (String, usize),
    pub(crate) command: String,
    pub(crate) exit: i32,
    /// Whether it keeps running until it is interrupted, which happens after all examples have run.
    pub(crate) stays: bool,
    pub(crate) shown: Vec<String>,
}

/// The example that runs the whole suite, which takes minutes.
const WHOLE_SUITE: &str = "highwater conformance --target reference --coverage";

/// Examples that run on the release build: one because that build rejects it, the others because they are slow
/// unoptimised.
const OF_WHAT_SHIPS: [&str; 8] = [
    WHOLE_SUITE,
    "cargo checker check isr --without partition-epoch",
    "highwater check kraft --without commit-gate",
    "highwater check kraft --epochs 2 --search safety --no-symmetry",
    "highwater simulate --flaw",
    "highwater simulate recovery-times",
    "highwater flaws --check",
    "highwater check raft --from",
];

/// Examples that other CI steps run. `tests/command/conformance.rs` covers the kill matrix.
const ELSEWHERE: [&str; 5] = [
    "cargo test",
    "cargo install --locked --path .",
    ".ci/release",
    "bash .ci/run",
    "cargo run --release --features flaws -- conformance kill-matrix",
];

/// Which test runs an example.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Runner {
    /// The examples test.
    Always,
    /// The same test, if kcat and Kafka's tools are installed.
    WithClients,
    /// The test of the release build.
    Shipped,
    /// Another CI step.
    Elsewhere,
}

/// The repository's root.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The README.
pub(crate) fn readme() -> String {
    fs::read_to_string(root().join("README.md")).expect("README.md")
}

/// The paths of the README and the manual's pages, relative to the root.
pub(crate) fn pages() -> Vec<String> {
    let manual = fs::read_dir(root().join("specs/manual")).expect("the manual");
    let mut pages: Vec<String> =
        manual.map(|page| format!("specs/manual/{}", page.expect("a page").file_name().display())).collect();
    pages.push("README.md".to_owned());
    pages.sort();
    pages
}

/// The commands in the `console` blocks of all pages.
pub(crate) fn examples() -> Vec<Example> {
    pages().iter().flat_map(|page| examples_of(page)).collect()
}

fn examples_of(page: &str) -> Vec<Example> {
    let text = fs::read_to_string(root().join(page)).expect(page);
    let mut examples: Vec<Example> = Vec::new();
    let (mut block, mut fresh, mut chapter) = (None, true, 0);
    let mut lines = text.lines().enumerate();
    while let Some((index, line)) = lines.next() {
        if let Some(language) = line.strip_prefix("```") {
            block = (block.is_none()).then_some(language);
            fresh = true;
            assert!(
                matches!(block, None | Some("console" | "yaml" | "rust" | "diff")),
                "{page} line {}: a block of {language:?}, which no test runs; make it one of console",
                index + 1
            );
        } else if block.is_none() && (line.starts_with("## ") || line.starts_with("### ")) {
            chapter += 1;
        } else if let Some(command) = match block {
            Some("console") => line.strip_prefix("$ "),
            Some(_) => line.strip_prefix("- run: "),
            None => None,
        } {
            let (command, note) = command.split_once("  # ").unwrap_or((command, "exit 0"));
            let mut command = command.trim().to_owned();
            // A heredoc is part of the command.
            if command.ends_with("<<END") {
                for (_, line) in lines.by_ref() {
                    command = format!("{command}\n{line}");
                    if line == "END" {
                        break;
                    }
                }
            }
            let exit =
                note.strip_prefix("exit ").map_or(0, |exit| exit.trim().parse().expect("an exit code"));
            let stays = note == "until Ctrl-C";
            assert!(stays || note.starts_with("exit "), "{page} line {}: {note:?}", index + 1);
            examples.push(Example {
                line_number: index + 1,
                chapter: (page.to_owned(), chapter),
                command,
                exit,
                stays,
                shown: Vec::new(),
            });
            fresh = false;
        } else if block == Some("console") && !fresh && !line.trim().is_empty() {
            examples.last_mut().expect("a command came first").shown.push(line.to_owned());
        }
    }
    examples
}

/// Groups examples by chapter. An example depends only on earlier ones in its own chapter.
pub(crate) fn chapters(examples: Vec<Example>) -> Vec<Vec<Example>> {
    let mut chapters: Vec<Vec<Example>> = Vec::new();
    for example in examples {
        match chapters.last_mut() {
            Some(chapter) if chapter[0].chapter == example.chapter => chapter.push(example),
            _ => chapters.push(vec![example]),
        }
    }
    chapters
}

impl Example {
    fn runner(&self) -> Runner {
        let command = self.command.as_str();
        if self.is_main_job() || OF_WHAT_SHIPS.iter().any(|words| command.starts_with(words)) {
            Runner::Shipped
        } else if ["kcat ", "kafka-"].iter().any(|client| command.starts_with(client)) {
            Runner::WithClients
        } else if ELSEWHERE.iter().any(|other| command.starts_with(other)) {
            Runner::Elsewhere
        } else {
            Runner::Always
        }
    }

    /// Whether this is the main job, which checks every model exhaustively.
    pub(crate) fn is_main_job(&self) -> bool {
        self.command == "cargo checker check"
    }

    /// Whether it runs the whole suite on the reference.
    pub(crate) fn is_whole_suite(&self) -> bool {
        self.command.starts_with(WHOLE_SUITE)
    }

    /// Whether it needs kcat or Kafka's tools.
    pub(crate) fn is_with_clients(&self) -> bool {
        self.runner() == Runner::WithClients
    }

    /// Whether it runs on the release build.
    pub(crate) fn is_of_what_ships(&self) -> bool {
        self.runner() == Runner::Shipped
    }

    /// Whether the examples test runs it, given whether kcat and Kafka's tools are available.
    pub(crate) fn is_run_here(&self, with_clients: bool) -> bool {
        match self.runner() {
            Runner::Always => true,
            Runner::WithClients => with_clients,
            Runner::Shipped | Runner::Elsewhere => false,
        }
    }
}

/// The environment for examples: a private directory, substitute ports, and the commands still running.
pub(crate) struct Sandbox {
    /// The directory that holds the command.
    programs: PathBuf,
    directory: TempDir,
    /// Substitutions from the README's text to the values used here.
    replaced: Vec<(String, String)>,
    running: Vec<(String, Running)>,
    _ports: Reservations,
}

impl Sandbox {
    /// Creates a scene. The README's `/tmp/` becomes its directory, and ports that begin with `909` or `919`
    /// become free ones. `highwater` is the one in `programs`.
    pub(crate) fn new(programs: &Path) -> Self {
        let directory = tempfile::Builder::new().prefix("hw-").tempdir().expect("a directory");
        // Examples refer to files in the repository.
        #[cfg(unix)]
        std::os::unix::fs::symlink(root().join("specs"), directory.path().join("specs")).expect("a link");
        let mut ports = Reservations::default();
        let mut free = (2_000..3_200).filter(|tens| {
            (tens * 10..tens * 10 + 10).all(|port| ports.try_reserve(port).expect("a socket"))
        });
        let mut replaced = vec![("/tmp/".to_owned(), format!("{}/", directory.path().display()))];
        for tens in ["909", "919"] {
            let others: u16 = free.next().expect("free ports");
            for before in [":", "--port ", "clientPort="] {
                replaced.push((format!("{before}{tens}"), format!("{before}{others}")));
            }
        }
        Self { programs: programs.to_owned(), directory, replaced, running: Vec::new(), _ports: ports }
    }

    fn here(&self, text: &str) -> String {
        self.replaced.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    /// Runs an example, and checks its output against what the README shows.
    pub(crate) fn run(&mut self, example: &Example) {
        let command = self.here(&example.command);
        let own = ["cargo run --release --features flaws -- ", "cargo checker ", "cargo suite "];
        let words = own.iter().find_map(|own| command.strip_prefix(own));
        let command = words.map_or(command.clone(), |words| format!("highwater {words}"));
        let mut shown: Vec<String> = example.shown.iter().map(|line| self.here(line)).collect();
        shown.retain(|line| line.trim() != "…");
        let mut running = Running::start(&command, example.stays, self.directory.path(), &self.programs);
        let ended = running.read(!example.stays, &mut shown);
        let place = format!("{} line {}: {command}", example.chapter.0, example.line_number);
        if let Some(missing) = shown.first() {
            panic!("{place}: does not print, or not in this order:\n{missing}\nbut:\n{}", running.output);
        }
        if example.stays {
            self.running.push((place, running));
            return;
        }
        assert!(ended, "{place}: does not end within {WAIT_TIMEOUT:?}:\n{}", running.output);
        let status = running.child.wait().expect("its end");
        assert_eq!(status.code(), Some(example.exit), "{place}:\n{}", running.output);
    }

    /// Interrupts the commands that are still running, newest first.
    pub(crate) fn end(mut self) {
        while let Some((place, mut running)) = self.running.pop() {
            running.signal(Signal::INT);
            let ended = running.read(true, &mut Vec::new());
            assert!(ended, "{place}: does not end when it is interrupted:\n{}", running.output);
            let status = running.child.wait().expect("its end");
            // A process that does not handle the signal is killed by it, and has no exit code.
            assert!(matches!(status.code(), Some(0) | None), "{place}: {status}\n{}", running.output);
        }
    }

    /// The examples' working directory.
    pub(crate) fn directory(&self) -> PathBuf {
        self.directory.path().to_owned()
    }
}

/// A running command, which is killed on drop.
struct Running {
    child: Child,
    lines: Receiver<String>,
    output: String,
    stays: bool,
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Running {
    fn start(command: &str, stays: bool, directory: &Path, programs: &Path) -> Self {
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default());
        let script = match stays {
            // A signal to the shell has to reach the command.
            true => format!("exec 2>&1; exec {command}"),
            false => format!("exec 2>&1; set -o pipefail\n{command}"),
        };
        let mut child = Command::new("bash")
            .args(["-c", &script])
            .current_dir(directory)
            .env("PATH", path)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("bash runs");
        let out = child.stdout.take().expect("its output");
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(out).split(b'\n') {
                let Ok(line) = line else { return };
                if sender.send(String::from_utf8_lossy(&line).into_owned()).is_err() {
                    return;
                }
            }
        });
        Self { child, lines, output: String::new(), stays }
    }

    /// Reads to the end of the output if `to_end` is set, or else until `missing` is empty. Lines that appear
    /// are removed from `missing`. They must be in the README's order, except for long-running commands,
    /// because nodes that start together become ready in any order. Returns false on a timeout.
    fn read(&mut self, to_end: bool, missing: &mut Vec<String>) -> bool {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while to_end || !missing.is_empty() {
            match self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) => {
                    self.output.push_str(&line);
                    self.output.push('\n');
                    let candidates = if self.stays { missing.len() } else { missing.len().min(1) };
                    if let Some(found) = missing[..candidates].iter().position(|shown| matches(shown, &line))
                    {
                        missing.remove(found);
                    }
                }
                Err(RecvTimeoutError::Disconnected) => return true,
                Err(RecvTimeoutError::Timeout) => return false,
            }
        }
        true
    }

    fn signal(&self, signal: Signal) {
        let id = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).expect("a process");
        // It may already have exited.
        let _ = kill_process(id, signal);
    }
}

/// Whether a line contains the pieces of `shown` between `…`, in order.
fn matches(shown: &str, line: &str) -> bool {
    let mut rest = line;
    shown.split('…').map(str::trim).filter(|piece| !piece.is_empty()).all(|piece| match rest.find(piece) {
        Some(at) => {
            rest = &rest[at + piece.len()..];
            true
        }
        None => false,
    })
}
