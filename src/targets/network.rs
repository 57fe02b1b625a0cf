//! Targets that the suite reaches over Kafka's or ZooKeeper's protocol.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use highwater_conformance_servers::{Launch, Product, Reached, ReachedEnsemble, Started, StartedEnsemble};
use highwater_conformance_suite::suite::{Kind, Registry, Target, TargetRequest};
use highwater_conformance_suite::targets::{Builder, Fault};

use super::{alone, argument};
use crate::output;

pub(super) fn add_to(registry: &mut Registry) {
    registry.add(Kind::new(
        "reference-tcp",
        "three processes of `highwater broker` on this machine",
        |request| {
            request.no_argument()?;
            let program = std::env::current_exe()
                .map_err(|error| format!("cannot find the path of this executable: {error}"))?;
            started(request, Product::Reference { program })
        },
    ));
    registry.add(Kind::new(
        "kafka-real:LIB",
        "three Apache Kafka processes, run from a directory of jars",
        |request| {
            let lib = argument(request, "the directory of Kafka's jars, such as kafka-real:target/kafka/lib; `bash -c 'source .ci/kafka-common'` \
                downloads them there")?;
            started(request, Product::Kafka { java: PathBuf::from("java"), lib: PathBuf::from(lib) })
        },
    ));
    registry.add(Kind::new(
        "kafka:HOST:PORT,…",
        "a running cluster that speaks Kafka's protocol; for TLS or SASL, kafka:FILE.properties",
        |request| {
            let bootstrap = argument(request, "the broker addresses, such as kafka:127.0.0.1:9092")?;
            if bootstrap.ends_with(".properties") || Path::new(&bootstrap).is_file() {
                let read = highwater_tool::client_properties(bootstrap.as_ref(), &mut std::io::stderr());
                let (servers, connector) = read.map_err(|error| error.to_string())?;
                return alone(request, move || {
                    boxed(Reached::secured(&bootstrap, &servers, connector.clone()))
                });
            }
            alone(request, move || boxed(Reached::new(&bootstrap)))
        },
    ));
    registry.add(Kind::new(
        "coordination-tcp",
        "three processes of `highwater coordination` on this machine",
        |request| {
            request.no_argument()?;
            let program = std::env::current_exe()
                .map_err(|error| format!("cannot find the path of this executable: {error}"))?;
            started(request, Product::Coordination { program })
        },
    ));
    registry.add(Kind::new(
        "zookeeper-real:LIB",
        "three Apache ZooKeeper processes, run from a directory of jars",
        |request| {
            let expected = "the directory of ZooKeeper's jars, such as zookeeper-real:target/zookeeper/lib; `bash -c 'source \
                .ci/zookeeper-common'` downloads them there";
            let lib = argument(request, expected)?;
            request.no_flaw()?;
            started(request, Product::ZooKeeper { java: PathBuf::from("java"), lib: PathBuf::from(lib) })
        },
    ));
    registry.add(Kind::new(
        "zookeeper:HOST:PORT,…",
        "a running service that speaks ZooKeeper's protocol; list all its servers",
        |request| {
            let places = argument(request, "the server addresses, such as zookeeper:127.0.0.1:2181")?;
            alone(request, move || boxed(ReachedEnsemble::new(&places)))
        },
    ));
    registry.add(Kind::new(
        "launch:FILE",
        "any broker or ZooKeeper server, started from a launch file (specs/launch.md)",
        |request| {
            let file = argument(request, "a launch file, such as launch:my-broker.toml (specs/launch.md)")?;
            request.no_flaw()?;
            launched(request, Launch::read(file.as_ref())?)
        },
    ));
}

fn started(request: &TargetRequest<'_>, product: Product) -> Result<Target, String> {
    launched(request, product.launch().map_err(format_fault)?)
}

/// A target whose nodes the suite starts. An ensemble's candidates may have a flaw.
fn launched(request: &TargetRequest<'_>, launch: Launch) -> Result<Target, String> {
    let (launch, flaw) = (Arc::new(launch), request.flaw.map(str::to_owned));
    match &flaw {
        // Report an unknown flaw before anything is played.
        Some(flaw) if launch.is_ensemble() => drop(ensemble(&launch, Some(flaw))?),
        _ => request.no_flaw()?,
    }
    let is_tried = AtomicBool::new(false);
    let make = move || {
        let is_first = !is_tried.swap(true, Ordering::Relaxed);
        let builder: Box<dyn Builder> = if launch.is_ensemble() {
            let started = ensemble(&launch, flaw.as_deref())?;
            Box::new(if is_first { started.tried().map_err(format_fault)? } else { started })
        } else {
            let started = Started::launched(launch.clone()).map_err(format_fault)?;
            Box::new(if is_first { started.tried().map_err(format_fault)? } else { started })
        };
        if let Some(obstacle) = launch.obstacle_to_cuts().filter(|_| is_first) {
            output::complain(&format!("cases that cut links will be skipped: {obstacle}"));
        }
        Ok(builder)
    };
    Ok(Target::of_processes(request.name, make).flawed(request.flaw))
}

fn ensemble(launch: &Arc<Launch>, flaw: Option<&str>) -> Result<StartedEnsemble, String> {
    let started = StartedEnsemble::launched(launch.clone()).map_err(format_fault)?;
    flaw.into_iter().try_fold(started, StartedEnsemble::with_flaw)
}

/// Formats a fault. A `Broken` message already says what is broken.
fn format_fault(fault: Fault) -> String {
    match fault {
        Fault::Broken(why) => why,
        other => other.to_string(),
    }
}

fn boxed<B: Builder + 'static>(built: Result<B, Fault>) -> Result<Box<dyn Builder>, String> {
    match built {
        Ok(builder) => Ok(Box::new(builder)),
        Err(fault) => Err(fault.to_string()),
    }
}
