//! Servers' properties files: their values, where each is set, and all their errors.
//!
//! Kafka's `server.properties` and ZooKeeper's `zoo.cfg` share the [`properties`] format, and our servers
//! read both the same way. `--override KEY=VALUE` pairs take precedence over the file, and a key's last value
//! wins. All errors are reported at once, each with its line, what was found, what was expected, and how to
//! fix it. Each server defines its own keys and their meaning.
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
