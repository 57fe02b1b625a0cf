//! The products whose launch files are built in.

use std::path::{Path, PathBuf, absolute};

use highwater_conformance::target::Fault;

use crate::Launch;

/// A product of conformance/launch, and where it is. Any other is a [`Launch`].
#[derive(Debug, Clone)]
pub enum Product {
    /// The reference: where the command `highwater` is.
    Reference {
        /// `highwater`.
        program: PathBuf,
    },
    /// Apache Kafka.
    Kafka {
        /// `java`.
        java: PathBuf,
        /// The directory of Kafka's jars and of those that they need.
        lib: PathBuf,
    },
    /// The reference's coordination service: where the command `highwater` is.
    Coordination {
        /// `highwater`.
        program: PathBuf,
    },
    /// Apache ZooKeeper.
    ZooKeeper {
        /// `java`.
        java: PathBuf,
        /// The directory of ZooKeeper's jars and of those that they need.
        lib: PathBuf,
    },
}

impl Product {
    /// Its launch file.
    ///
    /// # Errors
    /// If it is not where it is said to be.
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
    fn jars_that_are_missing_are_told_with_place_and_cure() {
        let kafka = Product::Kafka { java: "java".into(), lib: "/nowhere".into() };
        let Err(Fault::Broken(why)) = kafka.launch() else { panic!("no jars are there") };
        assert!(why.contains("/nowhere") && why.contains(".ci/kafka-cases"), "{why}");
    }
}
