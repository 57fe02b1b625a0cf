//! The templates for `highwater conformance init`: a launch file or an adapter that works out of the box,
//! with a stand-in for the user's system.
//!
//! The files are in `conformance/starters`.

/// The language of an adapter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Language {
    /// Built with Cargo.
    Rust,
    /// Go 1.22 or later.
    Go,
    /// Java 17 or later, built with Maven.
    Java,
    /// Python 3.10 or later.
    Python,
}

/// The files of a new project, and how to run it from their directory.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Starter {
    /// Each file's relative path and content. The first is the one to edit.
    pub files: Vec<(&'static str, &'static str)>,
    /// The shell command that builds it.
    pub build: Option<&'static str>,
    /// The value for `--target`.
    pub target: &'static str,
}

macro_rules! files {
    ($($path:literal = $source:literal),* $(,)?) => {
        vec![$(($path, include_str!(concat!("../starters/", $source)))),*]
    };
}

impl Starter {
    /// A launch file for servers that speak Kafka's protocol.
    pub fn kafka_broker() -> Self {
        Self { files: files!["launch.toml" = "launch/kafka.toml"], build: None, target: "launch:launch.toml" }
    }

    /// A launch file for servers that speak ZooKeeper's protocol.
    pub fn zookeeper_service() -> Self {
        Self { files: files!["launch.toml" = "launch/zookeeper.toml"], ..Self::kafka_broker() }
    }

    /// An adapter that hands a synchronous core each message and timeout.
    pub fn raft_core(language: Language) -> Self {
        let own = match language {
            Language::Rust => files!["src/main.rs" = "rust/core_adapter.rs"],
            Language::Go => files!["adapter.go" = "go/core_adapter.go"],
            Language::Java => files!["src/main/java/Adapter.java" = "java/CoreAdapter.java"],
            Language::Python => files!["adapter.py" = "python/core_adapter.py"],
        };
        Self::adapter(language, own)
    }

    /// An adapter for a library with its own threads and timers.
    pub fn raft_library(language: Language) -> Self {
        let own = match language {
            Language::Rust => {
                files!["src/main.rs" = "rust/live_adapter.rs", "src/toy_library.rs" = "rust/toy_library.rs"]
            }
            Language::Go => {
                files!["adapter.go" = "go/live_adapter.go", "toy_library.go" = "go/toy_library.go"]
            }
            Language::Java => files![
                "src/main/java/Adapter.java" = "java/LiveAdapter.java",
                "src/main/java/ToyLibrary.java" = "java/ToyLibrary.java",
            ],
            Language::Python => {
                files!["adapter.py" = "python/live_adapter.py", "toy_library.py" = "python/toy_library.py"]
            }
        };
        Self::adapter(language, own)
    }

    fn adapter(language: Language, own: Vec<(&'static str, &'static str)>) -> Self {
        let (shared, build, target) = match language {
            Language::Rust => (
                files![
                    "src/protocol.rs" = "rust/protocol.rs",
                    "src/toy_raft.rs" = "rust/toy_raft.rs",
                    "Cargo.toml" = "rust/Cargo.toml.in",
                ],
                Some("cargo build --release --target-dir target"),
                "exec:target/release/adapter",
            ),
            Language::Go => (
                files![
                    "protocol.go" = "go/protocol.go",
                    "toy_raft.go" = "go/toy_raft.go",
                    "go.mod" = "go/go.mod.in"
                ],
                Some("go build -o adapter ."),
                "exec:./adapter",
            ),
            Language::Java => (
                files![
                    "src/main/java/Protocol.java" = "java/Protocol.java",
                    "src/main/java/ToyRaft.java" = "java/ToyRaft.java",
                    "pom.xml" = "java/pom.xml",
                ],
                Some("mvn -q compile dependency:copy-dependencies"),
                "exec:java -cp \"target/classes:target/dependency/*\" Adapter",
            ),
            Language::Python => (
                files![
                    "adapter_protocol.py" = "python/adapter_protocol.py",
                    "toy_raft.py" = "python/toy_raft.py"
                ],
                None,
                "exec:python3 adapter.py",
            ),
        };
        Self { files: [own, shared].concat(), build, target }
    }
}
