//! `highwater coordination`: runs a coordination server from a `zoo.cfg` until it is told to stop.

use highwater_coordination::{Mode, Server, ServiceConfig};
use tokio::runtime::{Builder, Runtime};

use crate::arguments::CoordinationArguments;
use crate::broker::{Signals, end_with_input, log_to_stderr, raise_open_files};
use crate::output::{self, Exit, Failure};

/// More threads do not raise throughput, because one task owns the replica.
const THREADS_MAX: usize = 4;

pub(crate) fn run(arguments: &CoordinationArguments) -> Result<Exit, Failure> {
    let config = ServiceConfig::load(&arguments.file, &arguments.overrides)
        .map_err(|error| Failure::usage(error.to_string()))?;
    for warning in &config.warnings {
        output::complain(&warning.to_string());
    }
    log_to_stderr(arguments.log_level);
    if config.client_host == highwater_coordination::LOOPBACK {
        tracing::info!(
            "clients are served on loopback only; for other machines and containers add --override clientPortAddress=0.0.0.0"
        );
    }
    raise_open_files();
    if arguments.until_end_of_input {
        end_with_input()?;
    }
    let runtime = runtime()?;
    let exit = highwater_server::block_on(&runtime, serve(config));
    // The only remaining tasks are connections to clients that are not reading.
    runtime.shutdown_background();
    exit
}

/// Uses half of the cores. With few cores, competing threads only waste time waking each other.
fn runtime() -> Result<Runtime, Failure> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = match (cores / 2).min(THREADS_MAX) {
        0 | 1 => Builder::new_current_thread().enable_all().build(),
        threads => {
            Builder::new_multi_thread().worker_threads(threads).thread_name("network").enable_all().build()
        }
    };
    runtime.map_err(|error| Failure::usage(format!("cannot start the server's threads: {error}")))
}

async fn serve(config: ServiceConfig) -> Result<Exit, Failure> {
    let mut signals =
        Signals::listen().map_err(|error| Failure::usage(format!("cannot listen for signals: {error}")))?;
    let server = Server::start(config).await;
    let mut server = server.map_err(|error| Failure::usage(error.to_string()))?;
    let mode = tokio::select! {
        serves = server.serves() => Some(serves.map_err(|why| failed(&why))?),
        () = signals.next() => None,
    };
    if let Some(mode) = mode {
        output::print(&told(&server, mode))?;
        tokio::select! {
            ended = server.ended() => return Err(failed(&ended.err().unwrap_or_default())),
            () = signals.next() => {}
        }
    }
    tokio::select! {
        stopped = server.stop() => stopped.map_err(|why| failed(&why))?,
        () = signals.next() => return Err(failed("stopped immediately on the second signal")),
    }
    Ok(Exit::Holds)
}

fn failed(why: &str) -> Failure {
    Failure { message: why.to_owned(), exit: Exit::Violated }
}

/// `server 1 serves 127.0.0.1:2181 as follower (started in 42 ms)`
fn told(server: &Server, mode: Mode) -> String {
    let started = server.began().elapsed().as_millis();
    let (id, address, mode) = (server.config().id.0, server.address(), mode.name());
    format!("server {id} serves {address} as {mode} (started in {started} ms)\n")
}
