//! `highwater broker`: runs a server from a property file until it is told to stop.

use highwater_server::config::{Listener, ServerConfig};
use highwater_server::{Server, Sockets};

use crate::arguments::BrokerArguments;
use crate::output::{self, Exit, Failure};
use crate::searching::cores;
use crate::service::{self, Signals};

pub(crate) fn run(arguments: &BrokerArguments) -> Result<Exit, Failure> {
    let config = ServerConfig::load(&arguments.file, &arguments.overrides)
        .map_err(|error| Failure::usage(error.to_string()))?;
    for warning in &config.warnings {
        output::complain(&warning.to_string());
    }
    service::prepare(arguments.log_level, arguments.until_end_of_input)?;
    // Leave one core free. Threads that compete for cores only waste time waking each other.
    let threads = config.limits.network_threads.min(cores() - 1);
    service::run(threads, "node", async |signals| serve(config, signals).await)
}

async fn serve(config: ServerConfig, mut signals: Signals) -> Result<Exit, Failure> {
    // In ZooKeeper mode, startup waits for ZooKeeper, which may need other servers to start first.
    let Some(server) = signals.race(Server::start(config, Sockets::new())).await else {
        return Ok(Exit::Holds);
    };
    let mut server = server.map_err(|error| Failure::usage(error.to_string()))?;
    if let Some(serves) = signals.race(server.serves()).await {
        serves.map_err(|error| Failure::failed(error.to_string()))?;
        output::print(&ready_line(&server))?;
        signals.wait(server.ended()).await?;
    }
    signals.stop(server.stop()).await
}

/// `broker 1 serves PLAINTEXT://127.0.0.1:9092 (started in 42 ms)`
fn ready_line(server: &Server) -> String {
    let config = server.config();
    let port = |name: &str| {
        let bound = server.listeners().iter().find(|bound| *bound.name == *name)?;
        Some(bound.address.port())
    };
    let (role, listeners) = match config.roles.broker {
        true => ("broker", &config.advertised_listeners),
        false => ("controller", &config.listeners),
    };
    let place = |listener: &Listener| {
        let port = if listener.port == 0 { port(&listener.name).unwrap_or(0) } else { listener.port };
        Listener { port, ..listener.clone() }.to_string()
    };
    let places: Vec<String> = listeners.iter().map(place).collect();
    let started = server.began().elapsed().as_millis();
    format!("{role} {} serves {} (started in {started} ms)\n", config.node_id.0, places.join(","))
}
