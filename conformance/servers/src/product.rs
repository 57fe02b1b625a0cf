//! The products whose launch files are built in.

use std::path::{Path, PathBuf, absolute};

use highwater_conformance_suite::targets::Fault;

use crate::Launch;

/// A product from conformance/launch, and its location. Any other product is a [`Launch`].
#[derive(Debug, Clone)]
pub enum Product {
    /// The reference broker.
    Reference {
        /// The path of `highwater`.
        program: PathBuf,
    },
    /// Apache Kafka.
    Kafka {
        /// The path of `java`.
        java: PathBuf,
        /// The directory with Kafka's jars and their dependencies.
        lib: PathBuf,
    },
    /// The reference's coordination service.
    Coordination {
        /// The path of `highwater`.
        program: PathBuf,
    },
    /// Apache ZooKeeper.
    ZooKeeper {
        /// The path of `java`.
        java: PathBuf,
        /// The directory with ZooKeeper's jars and their dependencies.
        lib: PathBuf,
    },
}

impl Product {
    /// Returns its launch file.
    ///
    /// # Errors
    /// If the product is not at the given location.
    pub fn launch(&self) -> Result<Launch, Fault> {
        let (origin, text) = match self {
            Self::Reference { .. } => ("reference.toml", include_str!("../launch/reference.toml")),
            Self::Kafka { .. } => ("kafka.toml", include_str!("../launch/kafka.toml")),
            Self::Coordination { .. } => ("coordination.toml", include_str!("../launch/coordination.toml")),
            Self::ZooKeeper { .. } => ("zookeeper.toml", include_str!("../launch/zookeeper.toml")),
        };
        let given: &[(&str, &Path)] = match self {
            Self::Reference { program } | Self::Coordination { program } => &[("program", program)],
            Self::Kafka { java, lib } | Self::ZooKeeper { java, lib } => &[("java", java), ("lib", lib)],
        };
        let here = absolute(".").map_err(|error| Fault::Broken(format!("the current directory: {error}")))?;
        Launch::parse(text, &format!("conformance/launch/{origin}"), &here, given).map_err(Fault::Broken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jars_that_are_missing_are_reported_with_place_and_cure() {
        let kafka = Product::Kafka { java: "java".into(), lib: "/nowhere".into() };
        let Err(Fault::Broken(why)) = kafka.launch() else { panic!("no jars are there") };
        assert!(why.contains("/nowhere") && why.contains(".ci/kafka-cases"), "{why}");
    }
}
