//! Targets that the suite reaches over Kafka's or ZooKeeper's protocol.

use std::path::PathBuf;

use highwater_conformance::suite::{Kind, Registry, Target, Wish};
use highwater_conformance::target::{Builder, Fault};
use highwater_conformance_wire::{Product, Reached, ReachedEnsemble, Started, StartedEnsemble};

use super::{alone, argument};

pub(super) fn add_to(registry: &mut Registry) {
    registry.add(Kind::new(
        "reference-tcp",
        "three processes of `highwater broker` on this machine",
        |wish| {
            wish.no_argument()?;
            let program =
                std::env::current_exe().map_err(|error| format!("where this program is: {error}"))?;
            started(wish, Product::Reference { program })
        },
    ));
    registry.add(Kind::new(
        "kafka-real:LIB",
        "three processes of the real Kafka, whose jars are in a directory",
        |wish| {
            let lib = argument(wish, "the directory of Kafka's jars, such as kafka-real:target/kafka/lib, to which `bash -c 'source .ci/kafka-common'` fetches them")?;
            started(wish, Product::Kafka { java: PathBuf::from("java"), lib: PathBuf::from(lib) })
        },
    ));
    registry.add(Kind::new(
        "kafka:HOST:PORT,…",
        "a cluster that is there already and speaks Kafka's protocol",
        |wish| {
            let bootstrap = argument(wish, "where its brokers are, such as kafka:127.0.0.1:9092")?;
            alone(wish, move || boxed(Reached::new(&bootstrap)))
        },
    ));
    registry.add(Kind::new(
        "coordination-tcp",
        "three processes of `highwater coordination` on this machine",
        |wish| {
            wish.no_argument()?;
            let program =
                std::env::current_exe().map_err(|error| format!("where this program is: {error}"))?;
            ensemble(wish, Product::Coordination { program })
        },
    ));
    registry.add(Kind::new(
        "zookeeper-real:LIB",
        "three processes of the real ZooKeeper, whose jars are in a directory",
        |wish| {
            let expected = "the directory of ZooKeeper's jars, such as zookeeper-real:target/zookeeper/lib, to which `bash -c 'source .ci/zookeeper-common'` fetches them";
            let lib = argument(wish, expected)?;
            wish.no_flaw()?;
            ensemble(wish, Product::ZooKeeper { java: PathBuf::from("java"), lib: PathBuf::from(lib) })
        },
    ));
    registry.add(Kind::new(
        "zookeeper:HOST:PORT,…",
        "a service that is there already and speaks ZooKeeper's protocol: all its servers",
        |wish| {
            let places = argument(wish, "where its servers are, such as zookeeper:127.0.0.1:2181")?;
            alone(wish, move || boxed(ReachedEnsemble::new(&places)))
        },
    ));
}

fn started(wish: &Wish<'_>, product: Product) -> Result<Target, String> {
    alone(wish, move || boxed(Started::new(product.clone())))
}

/// Three servers, and candidates that may have a flaw.
fn ensemble(wish: &Wish<'_>, product: Product) -> Result<Target, String> {
    let flaw = wish.flaw.map(str::to_owned);
    let make = move || {
        let started = StartedEnsemble::new(product.clone()).map_err(|fault| fault.to_string())?;
        Ok(match &flaw {
            None => Box::new(started) as Box<dyn Builder>,
            Some(flaw) => Box::new(started.with_flaw(flaw)?),
        })
    };
    if wish.flaw.is_some() {
        // Whoever asks for a flaw that there is not hears of it before anything is played.
        make()?;
    }
    Ok(Target::new(wish.name, 1, make).flawed(wish.flaw))
}

fn boxed<B: Builder + 'static>(built: Result<B, Fault>) -> Result<Box<dyn Builder>, String> {
    match built {
        Ok(builder) => Ok(Box::new(builder)),
        Err(fault) => Err(fault.to_string()),
    }
}
