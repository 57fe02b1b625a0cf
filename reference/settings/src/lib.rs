//! Property files of servers: what is set, where, and all that is wrong with it.
//!
//! Kafka's `server.properties` and ZooKeeper's `zoo.cfg` are files of one format, that of [`properties`], and our servers read both in the same way:
//! `--override KEY=VALUE` pairs stand over the file, the last value of a key holds, and whoever starts a server with a wrong file is told of every fault at
//! once, each by its line, with what was found, what was expected, and what to do. Which keys there are, and what becomes of them, each server knows itself.
//!
//! ```
//! # use highwater_settings::{Findings, shown};
//! let mut findings = Findings::of("server.properties");
//! let set = findings.last_values(b"port=soon\nport=later\n", &[], str::trim);
//! let (place, port) = &set["port"];
//! if port.parse::<u16>().is_err() {
//!     findings.fault(*place, "port", shown(port), "0 to 65535", "Correct it.");
//! }
//! let error = findings.finish().unwrap_err();
//! assert_eq!(error.to_string(), "server.properties:2: port: found \"later\", expected 0 to 65535. Correct it.");
//! ```

mod fault;
mod findings;
pub mod properties;

pub use fault::{ConfigError, Fault, Place, Warning};
pub use findings::{FILE_SIZE_MAX, Findings, load, shown};
