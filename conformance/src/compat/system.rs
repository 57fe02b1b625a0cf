//! The traits of a system under test that mention [`Capability`] or [`Step`], and adapters between them and the suite's.

use std::collections::BTreeSet;
use std::ops::DerefMut;

use highwater_conformance_suite::scenario::{Election, Member, Step as CurrentStep, Topic};
use highwater_conformance_suite::targets::cluster::{PartitionView, ReplicaView};
use highwater_conformance_suite::targets::{
    self as current, Events, Fault, Lifecycle, Messages, Quorum, Setup, Timers, cluster, design, ensemble,
    live, probe, voters,
};

use super::capability::{self, Capability, Extension};
use super::step::Step;

/// Builds systems. This is the entry point for a system under test.
pub trait Builder {
    /// Its name in reports.
    fn name(&self) -> String;

    /// What its systems can do.
    fn capabilities(&self) -> BTreeSet<Capability>;

    /// Builds a fresh system.
    ///
    /// # Errors
    /// If no system can be built. `Fault::Unsupported` if the setup is of the wrong kind, such as a cluster
    /// for a quorum-only builder.
    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault>;

    /// Builds a fresh system for a scenario with `needs: live`. Only a target with both `Extension::Live`
    /// and `Capability::Quorum` has to distinguish this from `build`. Its live groups run in
    /// simulated time.
    ///
    /// # Errors
    /// As `build`.
    fn build_live(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build(setup)
    }

    /// Builds a fresh quorum or cluster whose voters can change (`Extension::VoterChanges`). All nodes
    /// except `Setup::observers` are initially voters.
    ///
    /// # Errors
    /// As `build`.
    fn build_dynamic(&mut self, _setup: &Setup) -> Result<Box<dyn System>, Fault> {
        Err(Fault::Unsupported("voters that change".to_owned()))
    }

    /// What its systems can do beyond `capabilities`.
    fn extensions(&self) -> BTreeSet<Extension> {
        BTreeSet::new()
    }

    /// How its quorums differ from textbook Raft. Do not override this: a `Target`
    /// detects it.
    fn design(&self) -> design::Design {
        design::Design::default()
    }

    /// Returns a reason if further cases would only repeat the last failure. A run then skips them.
    fn unusable(&self) -> Option<String> {
        None
    }

    /// Feeds a new core (`quorum`, `voters`, `partition`, `controller` or `zab`) random inputs derived from
    /// the seed, and checks each step.
    ///
    /// # Errors
    /// `Fault::Violated` in the form `CLAUSE: FOUND`, with the last inputs on further lines.
    /// `Fault::Unsupported` by default.
    fn fuzz(&mut self, _core: &str, _seed: u64) -> Result<(), Fault> {
        Err(Fault::Unsupported("cores that can be fuzzed".to_owned()))
    }
}

/// A system under test, with one accessor per capability. Each defaults to unsupported.
pub trait System {
    /// Checks what only the system itself can see, without changing its state. Called after the steps of a scenario with `judge: invariants`.
    ///
    /// # Errors
    /// `Fault::Violated`, best in the form `CLAUSE: found X; expected Y`.
    fn self_check(&mut self) -> Result<(), Fault> {
        Ok(())
    }

    /// See `Lifecycle`.
    fn lifecycle(&mut self) -> Option<&mut dyn Lifecycle> {
        None
    }

    /// See `Timers`.
    fn timers(&mut self) -> Option<&mut dyn Timers> {
        None
    }

    /// See `Messages`.
    fn messages(&mut self) -> Option<&mut dyn Messages> {
        None
    }

    /// See `Quorum`.
    fn quorum(&mut self) -> Option<&mut dyn Quorum> {
        None
    }

    /// See `live::Live`.
    fn live(&mut self) -> Option<&mut dyn live::Live> {
        None
    }

    /// See `voters::Voters`.
    fn voters(&mut self) -> Option<&mut dyn voters::Voters> {
        None
    }

    /// See `Events`.
    fn events(&mut self) -> Option<&mut dyn Events> {
        None
    }

    /// See `cluster::Partitions`.
    fn partitions(&mut self) -> Option<&mut dyn Partitions> {
        None
    }

    /// See `cluster::Clients`.
    fn clients(&mut self) -> Option<&mut dyn cluster::Clients> {
        None
    }

    /// See `cluster::Clock`.
    fn clock(&mut self) -> Option<&mut dyn cluster::Clock> {
        None
    }

    /// See `cluster::Links`.
    fn links(&mut self) -> Option<&mut dyn cluster::Links> {
        None
    }

    /// See `cluster::Pauses`.
    fn pauses(&mut self) -> Option<&mut dyn cluster::Pauses> {
        None
    }

    /// See `cluster::HeldMessages`.
    fn letters(&mut self) -> Option<&mut dyn cluster::HeldMessages> {
        None
    }

    /// See `ensemble::Servers`.
    fn servers(&mut self) -> Option<&mut dyn ensemble::Servers> {
        None
    }

    /// See `ensemble::Sessions`.
    fn sessions(&mut self) -> Option<&mut dyn ensemble::Sessions> {
        None
    }

    /// See `ensemble::Candidates`.
    fn candidates(&mut self) -> Option<&mut dyn ensemble::Candidates> {
        None
    }

    /// See `ensemble::Lines`.
    fn lines(&mut self) -> Option<&mut dyn ensemble::Lines> {
        None
    }

    /// See `probe::Probes`.
    fn probes(&mut self) -> Option<&mut dyn probe::Probes> {
        None
    }

    /// See `probe::Forgeries`.
    fn forgeries(&mut self) -> Option<&mut dyn probe::Forgeries> {
        None
    }
}

/// Topics and their partitions.
pub trait Partitions {
    /// Creates a topic, and returns once the controller has it.
    fn create(&mut self, topic: &Topic) -> Result<(), Fault>;

    /// Checks a step's requirements that are known only at run time, such as request versions or control over
    /// replica placement. Called for the remaining steps after each topic is created.
    ///
    /// # Errors
    /// `Fault::Unsupported` with what is missing, which skips the scenario.
    fn offers(&mut self, _step: &Step) -> Result<(), Fault> {
        Ok(())
    }

    /// Deletes a topic, and returns once the controller has done so. A refusal is `Fault::Refused` with the
    /// Kafka error name, such as `UNKNOWN_TOPIC_OR_PARTITION`.
    fn delete(&mut self, topic: &str) -> Result<(), Fault>;

    /// Returns a node's view of partition 0 of a topic, or `None` if the node does not respond or does not
    /// know the topic.
    fn partition(&mut self, node: Member, topic: &str) -> Result<Option<PartitionView>, Fault>;

    /// Returns the log end and high watermark of a node's own replica of partition 0, as far as the node
    /// reports them.
    fn replica(&mut self, node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault>;

    /// Returns why a topic may legitimately have lost acknowledged records, if the target can tell: more
    /// replicas lost unflushed data than the protocol tolerates.
    fn lost_by_right(&mut self, _topic: &str) -> Option<String> {
        None
    }

    /// The [classes](crate::explore::cluster::class::Class) of the messages handled since the last call, if the target can tell.
    /// They guide the search and count as coverage; no verdict depends on them.
    fn transitions(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Requests an election. A refusal is `Fault::Refused` with the Kafka error name, such as
    /// `ELECTION_NOT_NEEDED`.
    fn elect(&mut self, topic: &str, election: Election) -> Result<(), Fault>;

    /// Changes a topic setting. A refusal is `Fault::Refused` with the Kafka error name.
    fn configure(&mut self, topic: &str, key: &str, value: &str) -> Result<(), Fault>;

    /// Returns the active controller according to a node.
    fn controller(&mut self, node: Member) -> Result<Option<Member>, Fault>;
}

/// A builder or system of this module as one of the suite.
pub(crate) struct AsCurrent<T>(pub(crate) T);

/// A builder or system of the suite as one of this module.
pub(crate) struct AsFrozen<T>(pub(crate) T);

/// Writes the methods that the two `Builder` traits share. Each calls the same method of `$inner`.
macro_rules! builder_methods {
    ($from:path, $this:ident => $inner:expr, $system:ty, $wrapper:ident) => {
        fn name(&$this) -> String {
            <_ as $from>::name(&$inner)
        }

        fn build(&mut $this, setup: &Setup) -> Result<Box<$system>, Fault> {
            Ok(Box::new($wrapper(<_ as $from>::build(&mut $inner, setup)?)))
        }

        fn build_live(&mut $this, setup: &Setup) -> Result<Box<$system>, Fault> {
            Ok(Box::new($wrapper(<_ as $from>::build_live(&mut $inner, setup)?)))
        }

        fn build_dynamic(&mut $this, setup: &Setup) -> Result<Box<$system>, Fault> {
            Ok(Box::new($wrapper(<_ as $from>::build_dynamic(&mut $inner, setup)?)))
        }

        fn design(&$this) -> design::Design {
            <_ as $from>::design(&$inner)
        }

        fn unusable(&$this) -> Option<String> {
            <_ as $from>::unusable(&$inner)
        }

        fn fuzz(&mut $this, core: &str, seed: u64) -> Result<(), Fault> {
            <_ as $from>::fuzz(&mut $inner, core, seed)
        }
    };
}

impl<T: current::Builder> Builder for T {
    builder_methods!(current::Builder, self => *self, dyn System, AsFrozen);

    fn capabilities(&self) -> BTreeSet<Capability> {
        Capability::among(&current::Builder::capabilities(self))
    }

    fn extensions(&self) -> BTreeSet<Extension> {
        Extension::among(&current::Builder::capabilities(self))
    }
}

impl Builder for AsFrozen<Box<dyn current::Builder>> {
    builder_methods!(current::Builder, self => *self.0, dyn System, AsFrozen);

    fn capabilities(&self) -> BTreeSet<Capability> {
        Capability::among(&self.0.capabilities())
    }

    fn extensions(&self) -> BTreeSet<Extension> {
        Extension::among(&self.0.capabilities())
    }
}

impl<T: DerefMut<Target: Builder>> current::Builder for AsCurrent<T> {
    builder_methods!(Builder, self => *self.0, dyn current::System, AsCurrent);

    fn capabilities(&self) -> BTreeSet<current::Capability> {
        &capability::current(&self.0.capabilities()) | &capability::current(&self.0.extensions())
    }
}

/// Writes methods that call the same method of `$inner`.
macro_rules! forward {
    ($this:ident => $inner:expr; $($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        fn $name(&mut $this, $($argument: $type),*) -> $result {
            $inner.$name($($argument),*)
        }
    )*};
}

/// Makes a wrapped system, and its partitions, implement the other side's traits.
macro_rules! system {
    ($wrapper:ty: $system:path, $partitions:path, $step:ty) => {
        impl $system for $wrapper {
            forward! {
                self => self.0;
                self_check() -> Result<(), Fault>;
                lifecycle() -> Option<&mut dyn Lifecycle>;
                timers() -> Option<&mut dyn Timers>;
                messages() -> Option<&mut dyn Messages>;
                quorum() -> Option<&mut dyn Quorum>;
                live() -> Option<&mut dyn live::Live>;
                voters() -> Option<&mut dyn voters::Voters>;
                events() -> Option<&mut dyn Events>;
                clients() -> Option<&mut dyn cluster::Clients>;
                clock() -> Option<&mut dyn cluster::Clock>;
                links() -> Option<&mut dyn cluster::Links>;
                pauses() -> Option<&mut dyn cluster::Pauses>;
                letters() -> Option<&mut dyn cluster::HeldMessages>;
                servers() -> Option<&mut dyn ensemble::Servers>;
                sessions() -> Option<&mut dyn ensemble::Sessions>;
                candidates() -> Option<&mut dyn ensemble::Candidates>;
                lines() -> Option<&mut dyn ensemble::Lines>;
                probes() -> Option<&mut dyn probe::Probes>;
                forgeries() -> Option<&mut dyn probe::Forgeries>;
            }

            fn partitions(&mut self) -> Option<&mut dyn $partitions> {
                self.0.partitions()?;
                Some(self)
            }
        }

        impl $partitions for $wrapper {
            forward! {
                self => self.0.partitions().expect(HAS_PARTITIONS);
                create(topic: &Topic) -> Result<(), Fault>;
                delete(topic: &str) -> Result<(), Fault>;
                partition(node: Member, topic: &str) -> Result<Option<PartitionView>, Fault>;
                replica(node: Member, topic: &str) -> Result<Option<ReplicaView>, Fault>;
                lost_by_right(topic: &str) -> Option<String>;
                transitions() -> Vec<String>;
                elect(topic: &str, election: Election) -> Result<(), Fault>;
                configure(topic: &str, key: &str, value: &str) -> Result<(), Fault>;
                controller(node: Member) -> Result<Option<Member>, Fault>;
            }

            fn offers(&mut self, step: &$step) -> Result<(), Fault> {
                self.0.partitions().expect(HAS_PARTITIONS).offers(&step.clone().into())
            }
        }
    };
}

const HAS_PARTITIONS: &str = "the system has just shown its partitions";

system!(AsCurrent<Box<dyn System>>: current::System, cluster::Partitions, CurrentStep);
system!(AsFrozen<Box<dyn current::System>>: System, Partitions, Step);
