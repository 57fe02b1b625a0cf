//! Measures the overhead of distributing a search. Compares a plain search with one and two processes on the
//! dataflow.
//!
//! `cargo bench -p highwater-dataflow --bench processes` runs the three in rotation, one thread per process, and compares the
//! median CPU time summed over all processes. It asserts the counts and the verdict. `specs/dataflow.md` has
//! the target and measured ratios. The default is kraft at small bounds. To override it, pass a model and its
//! bounds after `--`, as in `raft epochs=3`.

#![allow(clippy::print_stdout, reason = "a benchmark prints its figures")]

use std::io::stdin;
use std::net::TcpListener;
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use highwater_dataflow::{ConnectOptions, Flow, Peers, connect_processes};
use highwater_model::check::{Options, Verdict};
use highwater_model::family::{Planned, Request, Searches, find};

/// Runs per configuration. The median is reported.
const TURNS: usize = 3;

/// The unit of CPU time in `/proc`, the same on every Linux.
const TICKS_PER_SECOND: f64 = 100.0;

/// The flag that starts a process as a search member. It is followed by the process's index and all
/// addresses. The socket is passed as standard input.
const MEMBER: &str = "--member";

/// Bounds at which a run takes seconds.
const SMALL: [&str; 3] = ["kraft", "epochs=3", "messages=1"];

struct Sample {
    cpu: f64,
    wall: f64,
    /// Generated, unique, depth.
    counts: [u64; 3],
    sent_bytes: u64,
}

fn main() {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == MEMBER) {
        println!("{}", member(&arguments[1], plan(&arguments[2..]).as_ref()));
        return;
    }
    // `cargo bench` passes this flag. `cargo test --all-targets` also runs this binary, and should not
    // benchmark.
    let Some(bench) = arguments.iter().position(|argument| argument == "--bench") else { return };
    arguments.remove(bench);
    if arguments.is_empty() {
        arguments = SMALL.map(str::to_owned).to_vec();
    }
    let kinds = [("alone", 0), ("1 process", 1), ("2 processes", 2)];
    let mut samples: Vec<Vec<Sample>> = kinds.iter().map(|_| Vec::new()).collect();
    for _ in 0..TURNS {
        for ((_, processes), samples) in kinds.iter().zip(&mut samples) {
            samples.push(sample(&arguments, *processes));
        }
    }
    println!("{}: unique states, one thread a process", arguments.join(" "));
    println!(
        "{:<12} {:>12} {:>8} {:>8} {:>8} {:>12} {:>16}",
        "", "unique", "CPU s", "wall s", "ratio", "per CPU s", "bytes sent, each"
    );
    let expected = samples[0][0].counts;
    let mut alone = None;
    for ((name, _), mut samples) in kinds.iter().zip(samples) {
        assert!(samples.iter().all(|sample| sample.counts == expected), "the counts differ: {name}");
        samples.sort_by(|one, other| one.cpu.total_cmp(&other.cpu));
        let Sample { cpu, wall, counts, sent_bytes } = &samples[TURNS / 2];
        let unique = counts[1] as f64;
        let ratio = cpu / *alone.get_or_insert(*cpu);
        println!(
            "{name:<12} {unique:>12} {cpu:>8.2} {wall:>8.2} {ratio:>8.2} {:>12.0} {:>16.1}",
            unique / cpu,
            *sent_bytes as f64 / unique
        );
    }
}

/// Plans the safety search that the arguments describe.
fn plan(words: &[String]) -> Box<dyn Planned> {
    let bound = |word: &String| {
        let (name, value) = word.split_once('=').expect("NAME=NUMBER");
        (name.to_owned(), value.parse().expect("a number"))
    };
    let bounds = words[1..].iter().map(bound).collect();
    let request = Request { bounds, searches: Searches::Safety, ..Request::default() };
    find(&words[0]).and_then(|entry| entry.plan(&request)).expect("a model and its bounds").remove(0)
}

/// Joins a search, or searches alone, and returns the counts and the bytes sent.
fn member(place: &str, plan: &dyn Planned) -> String {
    let options = Options::default();
    let (index, addresses) = place.split_once('@').expect("written by this benchmark");
    let mut flow: Option<Flow> = (!addresses.is_empty()).then(|| {
        let listener = TcpListener::from(stdin().as_fd().try_clone_to_owned().expect("a socket"));
        let addresses: Vec<String> = addresses.split(',').map(str::to_owned).collect();
        connect_processes(ConnectOptions {
            index: index.parse().expect("a number"),
            addresses: &addresses,
            listener: Some(listener),
            charter: &plan.charter(&options),
            patience: Duration::from_secs(60),
            tell: &|_| {},
            given_up: &|| None,
        })
        .expect("all are there")
    });
    let report = match &mut flow {
        None => plan.run(&options),
        Some(flow) => plan.run_in(&options, Some(flow), None).expect("a search"),
    };
    assert_eq!(report.verdict, Verdict::Holds);
    let sent = flow.as_ref().map_or(0, Peers::sent_bytes);
    format!("{} {} {} {sent}", report.generated, report.unique, report.depth)
}

/// Runs one search with `processes` processes. 0 means no dataflow.
fn sample(words: &[String], processes: usize) -> Sample {
    let (began, cpu) = (Instant::now(), cpu_of_children());
    let listeners: Vec<_> =
        (0..processes).map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port")).collect();
    let address = |listener: &TcpListener| listener.local_addr().expect("an address").to_string();
    let addresses = listeners.iter().map(address).collect::<Vec<_>>().join(",");
    let inputs = listeners.into_iter().map(|listener| Stdio::from(OwnedFd::from(listener)));
    let inputs: Vec<Stdio> = if processes == 0 { vec![Stdio::null()] } else { inputs.collect() };
    let start = |(index, input): (usize, Stdio)| {
        let program = std::env::current_exe().expect("this very program");
        let mut command = Command::new(program);
        command.arg(MEMBER).arg(format!("{index}@{addresses}")).args(words);
        command.stdin(input).stdout(Stdio::piped()).spawn().expect("this very program runs again")
    };
    let children: Vec<_> = inputs.into_iter().enumerate().map(start).collect();
    let mut said = Vec::new();
    for child in children {
        let output = child.wait_with_output().expect("an exit");
        let words: Vec<u64> = String::from_utf8_lossy(&output.stdout)
            .split_whitespace()
            .map(|word| word.parse().expect("a number"))
            .collect();
        said.push(<[u64; 4]>::try_from(words).expect("four numbers"));
    }
    let [generated, unique, depth, _] = said[0];
    Sample {
        cpu: cpu_of_children() - cpu,
        wall: began.elapsed().as_secs_f64(),
        counts: [generated, unique, depth],
        sent_bytes: said.iter().map(|said| said[3]).sum(),
    }
}

/// Total CPU seconds of the child processes that have exited.
fn cpu_of_children() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    // The process name may contain spaces.
    let (_, fields) = stat.rsplit_once(')').expect("a name in parentheses");
    let ticks = fields.split_whitespace().skip(13).take(2).map(|field| field.parse().unwrap_or(0.0));
    ticks.sum::<f64>() / TICKS_PER_SECOND
}
