//! Checks that several processes on real connections get the same result as one, and detect a lost peer. The
//! processes are threads here. The CLI tests use real ones.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use highwater_dataflow::{ConnectOptions, Flow, connect_processes};
use highwater_model::check::{Cut, Options, Peers, SearchParameters};
use highwater_model::family::{Request, RunReport, RunScale, Searches, Switch, find};

/// Binds `count` free ports.
fn listen(count: usize) -> (Vec<TcpListener>, Vec<String>) {
    let listeners: Vec<_> =
        (0..count).map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port")).collect();
    let addresses =
        listeners.iter().map(|listener| listener.local_addr().expect("an address").to_string()).collect();
    (listeners, addresses)
}

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Connects one process per set of parameters and runs `work` in each.
fn processes<T: Send>(
    all_parameters: &[SearchParameters],
    work: impl Fn(Result<Flow, String>) -> T + Sync,
) -> Vec<T> {
    let (listeners, addresses) = listen(all_parameters.len());
    processes_at(&addresses, listeners, all_parameters, WAIT_TIMEOUT, work)
}

fn processes_at<T: Send>(
    addresses: &[String],
    listeners: impl IntoIterator<Item = TcpListener>,
    all_parameters: &[SearchParameters],
    timeout: Duration,
    work: impl Fn(Result<Flow, String>) -> T + Sync,
) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let start = |(index, (parameters, listener)): (usize, (&'_ SearchParameters, TcpListener))| {
            let parameters = parameters.clone();
            scope.spawn(move || {
                work(connect_processes(ConnectOptions {
                    index,
                    addresses,
                    listener: Some(listener),
                    charter: &parameters,
                    patience: timeout,
                    tell: &|_| {},
                    given_up: &|| None,
                }))
            })
        };
        let threads: Vec<_> = all_parameters.iter().zip(listeners).enumerate().map(start).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    })
}

fn parameters(epochs: u8) -> SearchParameters {
    SearchParameters(vec![
        ("the model".to_owned(), "kraft".to_owned()),
        ("--epochs".to_owned(), epochs.to_string()),
    ])
}

fn run(request: &Request, options: &Options<'_>, peers: Option<&mut dyn Peers>) -> RunReport {
    let plan = find("kraft").and_then(|entry| entry.plan(request)).expect("a request that makes sense");
    plan[0].run_in(options, peers, None).expect("a search")
}

/// The part of a report that must not depend on which processes ran the search.
fn same(mut report: RunReport) -> String {
    report.seconds = 0.0;
    report.memory_bytes_peak = 0;
    serde_json::to_string_pretty(&report).expect("JSON")
}

#[test]
fn report_is_the_same_in_one_two_and_four_processes() {
    let exhausted = Request { scale: RunScale::Test, searches: Searches::Safety, ..Request::default() };
    let violated = Request { switch: Switch::Flaw("A01".to_owned()), ..Request::default() };
    for request in [exhausted, violated] {
        let alone = same(run(&request, &Options::default(), None));
        for count in [1, 2, 4] {
            let reports = processes(&vec![parameters(4); count], |flow| {
                let mut flow = flow.expect("all are there");
                same(run(&request, &Options::default(), Some(&mut flow)))
            });
            assert!(reports.iter().all(|report| *report == alone), "{count} processes");
        }
    }
}

#[test]
fn processes_that_search_different_things_refuse_each_other() {
    let refusals = processes(&[parameters(3), parameters(4)], |flow| flow.err());
    for (refusal, (here, there)) in refusals.into_iter().zip([(3, 4), (4, 3)]) {
        let refusal = refusal.expect("a refusal");
        assert!(refusal.contains(&format!("--epochs is {there} there and {here} here")), "{refusal}");
    }
}

/// The first attempt timed out, for example because the other machine stalled.
#[test]
fn process_that_gave_up_a_call_and_calls_again_is_no_other() {
    let (listeners, addresses) = listen(2);
    let mut agreed = parameters(4);
    agreed.add("the number of processes", 2);
    let text = serde_json::to_vec(&serde_json::json!({ "index": 1, "charter": agreed })).expect("JSON");
    let mut given_up = TcpStream::connect(&addresses[0]).expect("a connection");
    let length = (text.len() as u32).to_le_bytes();
    given_up.write_all(&[b"highwater check\n", &length[..], &text].concat()).expect("an introduction");
    drop(given_up);
    let met = processes_at(&addresses, listeners, &[parameters(4), parameters(4)], WAIT_TIMEOUT, Result::err);
    assert_eq!(met, [None, None]);
}

#[test]
fn process_that_does_not_come_is_named_after_the_limit() {
    let (listeners, mut addresses) = listen(1);
    addresses.push("127.0.0.1:9".to_owned());
    let (began, timeout) = (Instant::now(), Duration::from_millis(300));
    let refusal = processes_at(&addresses, listeners, &[parameters(4)], timeout, Result::err).remove(0);
    let refusal = refusal.expect("a refusal");
    assert!(refusal.contains("process 1 (127.0.0.1:9)"), "{refusal}");
    assert!(began.elapsed() < Duration::from_secs(10));
}

#[test]
fn time_limit_of_one_process_ends_all() {
    let request = Request { searches: Searches::Safety, ..Request::default() };
    let cuts = processes(&[parameters(4), parameters(4)], |flow| {
        let mut flow = flow.expect("all are there");
        let time_max = (flow.index() == 1).then_some(Duration::from_millis(300));
        run(&request, &Options { time_max, ..Options::default() }, Some(&mut flow)).cut
    });
    assert_eq!(cuts, [Some(Cut::Time), Some(Cut::Time)]);
}
