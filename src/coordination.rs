//! `highwater coordination`: runs a coordination server from a `zoo.cfg` until it is told to stop.

use highwater_coordination::{Mode, SecurityConfig, Server, ServiceConfig};

use crate::arguments::CoordinationArguments;
use crate::output::{self, Exit, Failure};
use crate::searching::cores;
use crate::service::{self, Signals};

/// More threads do not raise throughput, because one task owns the replica.
const THREADS_MAX: usize = 4;

pub(crate) fn run(arguments: &CoordinationArguments) -> Result<Exit, Failure> {
    let (config, security) = ServiceConfig::load_secured(&arguments.file, &arguments.overrides)
        .map_err(|error| Failure::usage(error.to_string()))?;
    for warning in &config.warnings {
        output::complain(&warning.to_string());
    }
    service::prepare(arguments.log_level, arguments.until_end_of_input)?;
    // With few cores, competing threads only waste time waking each other.
    let threads = (cores() / 2).min(THREADS_MAX);
    service::run(threads, "server", async |signals| serve(config, security, signals).await)
}

async fn serve(
    config: ServiceConfig,
    security: SecurityConfig,
    mut signals: Signals,
) -> Result<Exit, Failure> {
    let mut server =
        Server::start_secured(config, security).await.map_err(|error| Failure::usage(error.to_string()))?;
    if server.secure_address().is_none() && server.config().client_host == highwater_coordination::LOOPBACK {
        tracing::info!(
            "clients are served on loopback only; for other machines and containers add --override clientPortAddress=0.0.0.0"
        );
    }
    if let Some(mode) = signals.race(server.serves()).await {
        output::print(&ready_line(&server, mode.map_err(Failure::failed)?))?;
        signals.wait(server.ended()).await?;
    }
    signals.stop(server.stop()).await
}

/// `server 1 serves 127.0.0.1:2181 as follower (started in 42 ms)`
fn ready_line(server: &Server, mode: Mode) -> String {
    let started = server.began().elapsed().as_millis();
    let (id, address, mode) = (server.config().id.0, server.address(), mode.name());
    let tls = server.secure_address().map(|address| format!(", with TLS on {address}")).unwrap_or_default();
    format!("server {id} serves {address} as {mode}{tls} (started in {started} ms)\n")
}
