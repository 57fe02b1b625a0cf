//! The conformance targets that the command knows: the suite's own, and those that need other crates.

#[cfg(feature = "full")]
mod network;
#[cfg(feature = "full")]
mod simulated;

use highwater_conformance_suite::adapter::{Adapter, Limits};
use highwater_conformance_suite::suite::{Kind, Registry, Target, TargetRequest};
use highwater_conformance_suite::targets::{Builder, Capability, Fault};

use crate::arguments::TargetArguments;
use crate::output::Failure;

/// All kinds of target.
pub(crate) fn registry() -> Registry {
    let mut registry = highwater_conformance_reference::registry();
    registry.add(Kind::new(
        "exec:COMMAND",
        "an adapter, started with `sh -c COMMAND` (specs/adapter.md)",
        |request| {
            let command = argument(request, "the command that starts the adapter, such as exec:./adapter")?;
            let command = tethered(&command)?;
            alone(request, move || match Adapter::start(&command, Limits::default()) {
                Ok(adapter) if adapter.capabilities().contains(&Capability::KafkaProtocol) => {
                    over_kafka(adapter)
                }
                Ok(adapter) => Ok(Box::new(adapter)),
                Err(misbehaviour) => Err(Fault::from(misbehaviour).to_string()),
            })
        },
    ));
    #[cfg(feature = "full")]
    network::add_to(&mut registry);
    #[cfg(not(feature = "full"))]
    for usage in [
        "reference-tcp",
        "kafka-real:LIB",
        "kafka:HOST:PORT,…",
        "coordination-tcp",
        "zookeeper-real:LIB",
        "zookeeper:HOST:PORT,…",
        "launch:FILE",
    ] {
        registry.add(Kind::new(usage, "not in this build", |request| {
            Err(crate::features::Feature::Full.lacks(&format!("--target {}", request.name)))
        }));
    }
    registry
}

/// Wraps an adapter's command so that its daemons also exit with this process. A build without the supervisor
/// kills only its process group.
pub(crate) fn tethered(command: &str) -> Result<String, String> {
    #[cfg(feature = "full")]
    let command = highwater_conformance_servers::tethered(command).map_err(|error| error.to_string())?;
    Ok(command.to_string())
}

/// An adapter that leaves producing and consuming to the suite's Kafka client.
#[cfg(feature = "full")]
fn over_kafka(adapter: Adapter) -> Result<Box<dyn Builder>, String> {
    match highwater_conformance_servers::Adapted::new(adapter) {
        Ok(adapted) => Ok(Box::new(adapted)),
        Err(fault) => Err(fault.to_string()),
    }
}

#[cfg(not(feature = "full"))]
fn over_kafka(_: Adapter) -> Result<Box<dyn Builder>, String> {
    Err(crate::features::Feature::Full.lacks("an adapter with the capability kafka-protocol"))
}

/// The part of the target's name after the colon.
fn argument(request: &TargetRequest<'_>, expected: &str) -> Result<String, String> {
    let found = request.argument.filter(|argument| !argument.is_empty());
    found.map(str::to_owned).ok_or_else(|| format!("--target {}: expected {expected}", request.name))
}

/// A target that plays one case at a time, and has no flaws.
fn alone(
    request: &TargetRequest<'_>,
    make: impl Fn() -> Result<Box<dyn Builder>, String> + Send + Sync + 'static,
) -> Result<Target, String> {
    request.no_flaw()?;
    Ok(Target::new(request.name, 1, make))
}

/// Opens the requested target.
pub(crate) fn open(arguments: &TargetArguments) -> Result<Target, Failure> {
    let registry = registry();
    let Some(name) = &arguments.target else {
        let known: Vec<&str> = registry.kinds().iter().map(|kind| kind.usage).collect();
        return Err(Failure::usage(format!(
            "no target given; choose one: --target {}",
            known.join(", --target ")
        )));
    };
    let has = |id: &str| registry.open(name, Some(id)).is_ok();
    let flaw = arguments.flaw.as_deref().map(|flaw| crate::tickets::flaw_id(flaw, &has)).transpose()?;
    let target = registry.open(name, flaw.as_deref()).map_err(Failure::usage)?;
    Ok(if name == "reference" { with_servers(target) } else { target })
}

/// Adds the simulated servers, on which the workloads run.
#[cfg(feature = "full")]
fn with_servers(reference: Target) -> Target {
    reference.with_workload(simulated::workload).with_controller_check(simulated::check_dedicated_controllers)
}

#[cfg(not(feature = "full"))]
fn with_servers(reference: Target) -> Target {
    fn lacks() -> String {
        format!("servers in this build: {}", crate::features::Feature::Full.advice())
    }
    reference
        .with_workload(|_, _, _| Err(Fault::Unsupported(lacks())))
        .with_controller_check(|_| Err(format!("there are no {}", lacks())))
}
