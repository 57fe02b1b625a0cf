//! The workloads of the target `reference`: `highwater broker` and `highwater coordination` as simulated processes.

use highwater_conformance_servers::{Product, Simulated, SimulatedMain, SimulatedStart};
use highwater_conformance_suite::scenario::ScenarioKind;
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::workload::{WorkloadReport, WorkloadRequest};
use highwater_coordination::ServiceConfig;
use highwater_server::config::ServerConfig;

/// The launch file only needs a path that exists.
const PROGRAM: &str = "/";

pub(super) fn workload(
    flaw: Option<&str>,
    about: ScenarioKind,
    request: &WorkloadRequest<'_>,
) -> Result<WorkloadReport, Fault> {
    let is_ensemble = about == ScenarioKind::Ensemble;
    if let Some(flaw) =
        flaw.filter(|flaw| is_ensemble || !highwater_conformance_reference::is_flaw_of_servers(flaw))
    {
        return Err(Fault::Unsupported(format!("flaw {flaw} in these servers")));
    }
    let program = PROGRAM.into();
    let (product, main): (_, SimulatedMain) = match is_ensemble {
        true => (Product::Coordination { program }, |start| Box::pin(coordination(start))),
        false => (Product::Reference { program }, |start| Box::pin(broker(start))),
    };
    let settings = flaw.map(|flaw| ("highwater.flaw".to_owned(), flaw.to_owned()));
    Simulated::new(product.launch()?, main, settings.into_iter().collect()).workload(about, request)
}

pub(super) fn check_dedicated_controllers(nodes: Option<u8>) -> Result<(), String> {
    let launch =
        Product::Reference { program: PROGRAM.into() }.launch().map_err(|fault| fault.to_string())?;
    Simulated::check_dedicated_controllers(&launch, nodes)
}

/// Runs either server until it fails or has stopped.
macro_rules! serve {
    ($starting:expr, $start:ident) => {{
        let mut server = $starting.await.map_err(|error| error.to_string())?;
        let serving = async {
            server.serves().await.map_err(|error| error.to_string())?;
            $start.serves.notify_one();
            server.ended().await
        };
        tokio::select! {
            biased;
            ended = serving => ended,
            () = $start.stop.notified() => server.stop().await,
        }
    }};
}

async fn broker(start: SimulatedStart) -> Result<(), String> {
    const FILE: &str = "server.properties";
    let text = &start.files[FILE];
    let roles = text.lines().find_map(|line| line.strip_prefix("process.roles="));
    // As in the launch file's `setup`.
    let of_role = |line: &str| {
        let (key, listeners) = line.split_once("listeners=")?;
        let (of_broker, of_controller) = listeners.split_once(',')?;
        match roles? {
            "broker" => Some(format!("{key}listeners={of_broker}")),
            "controller" => Some(format!("{key}listeners={of_controller}")),
            _ => None,
        }
    };
    let lines = Vec::from_iter(text.lines().map(|line| of_role(line).unwrap_or_else(|| line.to_owned())));
    let config =
        ServerConfig::read(FILE, lines.join("\n").as_bytes(), &[]).map_err(|error| error.to_string())?;
    serve!(highwater_server::Server::start_simulated(config, start.disk), start)
}

async fn coordination(start: SimulatedStart) -> Result<(), String> {
    const FILE: &str = "zoo.cfg";
    let id = start.files["data/myid"].trim().parse().map_err(|error| format!("data/myid: {error}"))?;
    let config = ServiceConfig::read_with_id(FILE, start.files[FILE].as_bytes(), id);
    let config = config.map_err(|error| error.to_string())?;
    serve!(highwater_coordination::Server::start_simulated(config, start.disk), start)
}
