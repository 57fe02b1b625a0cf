//! The conformance suite with the reference as a target, under the paths and types of its first releases.
//!
//! New programs use [`highwater_conformance_suite`], which does not compile the broker. This crate re-exports it and
//! [`highwater_conformance_reference`]. Where a released type could not grow, such as [`Step`](scenario::Step) and
//! [`Capability`](targets::Capability), it has a frozen copy that converts to the suite's.

mod compat;

pub use highwater_conformance_suite::{accessors, admission, starter};

/// The test cases.
pub mod case {
    pub use highwater_conformance_suite::case::*;

    pub use crate::compat::scenario::{Case, cases};
}

/// Converts a model's counterexample into a scenario.
pub mod counterexample {
    pub use highwater_conformance_suite::counterexample::*;

    pub use crate::compat::scenario::{of_kraft, seek};
}

/// Tests generated from the models, and guided search.
pub mod explore {
    pub use highwater_conformance_suite::explore::*;

    pub use crate::compat::domain::domain_of;
    pub use crate::compat::explore::{Explored, PARTS, Part, Plan, conforms, run, unfinished};

    /// The schedules that reached something new.
    pub mod archive {
        pub use crate::compat::domain::Archive;
    }

    /// The search on clusters of brokers.
    pub mod cluster {
        pub use highwater_conformance_suite::explore::cluster::*;

        /// Its heads and steps.
        pub mod steps {
            pub use highwater_conformance_suite::explore::cluster::steps::*;

            pub use crate::compat::domain::{cluster_head as head, cut, elect, produce};
        }
    }

    /// What the search needs from each kind of system.
    pub mod domain {
        pub use highwater_conformance_suite::explore::domain::*;

        pub use crate::compat::domain::{Domain, Job, Run, scenario};
    }

    /// The search on ensembles.
    pub mod ensemble {
        pub use highwater_conformance_suite::explore::ensemble::*;

        /// The transition classes of their clients.
        pub mod clients {
            pub use crate::compat::domain::{Brokers, Candidates};
        }
    }

    /// The search on quorums.
    pub mod quorum {
        pub use highwater_conformance_suite::explore::quorum::*;

        pub use crate::compat::domain::quorum_head as head;
    }

    /// Files of scenarios.
    pub mod set {
        pub use crate::compat::explore::Set;
    }

    /// The search on quorums whose voters change.
    pub mod voters {
        pub use highwater_conformance_suite::explore::voters::*;

        pub use crate::compat::domain::voters_head as head;
    }
}

/// Plays a scenario on a target.
pub mod play {
    pub use highwater_conformance_suite::play::*;

    pub use crate::compat::play::{OnlineRun, needs, play, play_online};
    // The former names.
    #[doc(hidden)]
    pub use crate::compat::play::{OnlineRun as Improvised, play_online as improvise};
}

/// Unguided random schedules.
pub mod random {
    pub use highwater_conformance_suite::random::*;

    pub use crate::compat::random::{Found, Outcome, report, report_except, run, run_except, unfinished};

    /// For clusters.
    pub mod cluster {
        pub use highwater_conformance_suite::random::cluster::*;

        pub use crate::compat::random::cluster::{Resolver, draws};
    }

    /// For quorums.
    pub mod draw {
        pub use highwater_conformance_suite::random::draw::*;

        pub use crate::compat::random::draw::{Resolver, draws};
    }
}

/// Human- and machine-readable results.
pub mod report {
    pub use highwater_conformance_suite::report::*;
    pub use highwater_conformance_suite::results::*;

    /// Converts a played scenario into a story.
    pub mod story {
        pub use crate::compat::play::{Subject, tell};
    }
}

/// The suite's language of actions and expectations.
pub mod scenario {
    pub use highwater_conformance_suite::scenario::*;

    pub use crate::compat::capability::Capability;
    pub use crate::compat::scenario::{Line, Scenario, VERBS, parse, read};
    pub use crate::compat::step::Step;
}

/// Runs many cases on one target.
pub mod suite {
    pub use highwater_conformance_suite::results::group;
    pub use highwater_conformance_suite::selection::about;
    pub use highwater_conformance_suite::suite::*;

    pub use crate::compat::play::play_caught;
    pub use crate::compat::registry::{Kind, Registry, Target};
    pub use crate::compat::run::{Item, Profile, all, conforms, expected_failures, run, select, unfinished};

    /// The kill matrix.
    pub mod kill {
        pub use highwater_conformance_reference::kill::*;

        pub use crate::compat::run::matrix;
    }

    /// Resolves the value of `--target` to a target.
    pub mod registry {
        pub use highwater_conformance_suite::suite::registry::*;

        pub use crate::compat::registry::{Kind, Registry, Target};
    }
}

/// The traits used to test a system, and the available targets.
pub mod targets {
    pub use highwater_conformance_reference::textbook;
    pub use highwater_conformance_suite::model;
    pub use highwater_conformance_suite::targets::*;

    pub use crate::compat::capability::{Capability, Extension};
    pub use crate::compat::system::{Builder, System};

    /// The interface to a cluster of brokers.
    pub mod cluster {
        pub use highwater_conformance_suite::targets::cluster::*;

        pub use crate::compat::system::Partitions;
    }

    /// Adapters: programs in any language.
    pub mod exec {
        pub use highwater_conformance_suite::adapter::*;

        pub use crate::compat::adapter::{Report, check, serve};

        /// The message types of the adapter protocol.
        pub mod protocol {
            pub use highwater_conformance_suite::adapter::protocol::*;

            pub use crate::compat::adapter::{Act, Hello, Message, Outcome, Request};
        }
    }

    /// The reference as a target.
    pub mod reference {
        pub use highwater_conformance_reference::{
            Reference, ReferenceCluster, ReferenceEnsemble, ReferenceQuorum,
        };
    }
}

/// Checks that the models can reach the states that the cases reach.
pub mod witness {
    pub use highwater_conformance_suite::witness::*;

    pub use crate::compat::play::{Witness, needs_witness, witness as of};
    // The former name.
    #[doc(hidden)]
    pub use crate::compat::play::needs_witness as is_told_of;
}

/// The former name of [`targets`].
#[doc(no_inline)]
pub use targets as target;
