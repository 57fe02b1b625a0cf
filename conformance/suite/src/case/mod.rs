//! The test cases: scenarios with stable ids.
//!
//! Each is a file `cases/ID.scenario`. Ids come from the requirements catalogue: KE elections, KH commits and
//! high watermarks, KP pre-vote, KS snapshots, KV voter changes, DT divergence and truncation, FE fencing, IC
//! and IU elections from the in-sync replicas, LV libraries that run their own timers, PA acknowledgements,
//! CF controllers, CL client guarantees, ZE elections through a coordination service, ZB the service's
//! ensemble, RQ and ZR Kafka and ZooKeeper client requests.

use crate::scenario::{ParseError, Scenario, parse};

/// The source text of a case.
#[derive(Debug, Clone, Copy)]
pub struct Source {
    /// Its id, such as `KH-01`.
    pub id: &'static str,
    /// Its text.
    pub text: &'static str,
}

macro_rules! sources {
    ($($id:literal),* $(,)?) => {
        &[$(Source { id: $id, text: include_str!(concat!("../../cases/", $id, ".scenario")) }),*]
    };
}

/// All cases, sorted by id.
pub static SOURCES: &[Source] = sources![
    "CF-01", "CF-02", "CF-03", "CF-05", "CF-07", "CF-11", "CL-01", "CL-01b", "CL-02", "CL-02b", "CL-03",
    "CL-03b", "CL-04", "CL-05", "CL-05b", "CL-06", "CL-06b", "CL-07", "CL-07b", "CL-08", "DT-01", "DT-01b",
    "DT-01c", "DT-02", "DT-02b", "DT-03", "DT-04", "DT-05", "DT-06", "DT-08", "DT-08b", "DT-10", "DT-11",
    "DT-11b", "DT-12", "DT-16", "DT-16b", "DT-18", "DT-18b", "DT-18c", "DT-18d", "DT-19", "FE-01", "FE-01b",
    "FE-02", "FE-02b", "FE-04", "FE-04b", "FE-04c", "FE-05", "FE-06", "FE-06b", "FE-07", "FE-07b", "FE-08",
    "FE-09", "FE-12", "FE-12b", "FE-13", "FE-14", "IC-01", "IC-02", "IC-04", "IC-04b", "IC-05", "IC-06",
    "IC-06b", "IC-09", "IC-10", "IC-11", "IC-12", "IC-14", "IC-15", "IC-16", "IC-18", "IC-20", "IC-21",
    "IC-21b", "IC-22", "IC-23", "IC-24", "IU-01", "IU-02", "IU-03", "IU-05", "IU-05b", "IU-07", "IU-08",
    "IU-10", "KE-01", "KE-02", "KE-03", "KE-04", "KE-05", "KE-06", "KE-07", "KE-07b", "KE-08", "KE-09",
    "KE-11", "KE-12", "KE-14", "KE-15", "KE-15b", "KE-16", "KE-16b", "KE-18", "KE-20", "KE-21", "KE-24",
    "KE-25", "KE-26", "KE-27", "KE-28", "KH-01", "KH-02", "KH-03", "KH-04", "KH-05", "KH-06", "KH-08",
    "KH-11", "KH-11b", "KH-11c", "KH-11d", "KH-11e", "KH-12", "KH-13", "KH-14", "KH-15", "KH-17", "KH-17b",
    "KH-18", "KH-18b", "KP-01", "KP-02", "KP-03", "KP-04", "KP-05", "KS-01", "KS-02", "KS-03", "KS-04",
    "KS-05", "KS-06", "KS-07", "KV-01", "KV-02", "KV-03", "KV-04", "KV-05", "KV-06", "KV-07", "KV-08",
    "KV-09", "KV-10", "KV-11", "KV-12", "KV-13", "KV-14", "KV-15", "KV-16", "KV-17", "KV-18", "KV-19",
    "KV-20", "KV-21", "KV-22", "LV-01", "LV-02", "LV-03", "LV-04", "LV-05", "LV-06", "LV-07", "LV-08",
    "LV-09", "LV-10", "LV-11", "LV-12", "LV-13", "LV-14", "LV-15", "LV-16", "LV-17", "LV-18", "LV-19",
    "LV-20", "LV-21", "LV-22", "LV-23", "LV-24", "LV-25", "LV-26", "LV-27", "LV-28", "LV-29", "LV-30",
    "PA-01", "PA-02", "PA-03", "PA-04", "PA-05", "PA-06", "PA-07", "PA-08", "PA-09", "PA-12", "PA-13",
    "PA-16", "PA-18", "PA-19", "RQ-01", "RQ-02", "RQ-03", "RQ-04", "RQ-05", "RQ-06", "RQ-07", "RQ-08",
    "RQ-09", "RQ-10", "RQ-11", "RQ-12", "RQ-13", "RQ-14", "RQ-15", "RQ-16", "RQ-17", "RQ-18", "RQ-19",
    "RQ-20", "RQ-21", "ZB-01", "ZB-01b", "ZB-02", "ZB-04", "ZB-05", "ZB-06", "ZB-07", "ZB-09", "ZB-10",
    "ZB-11", "ZB-11b", "ZB-12", "ZB-13", "ZB-16", "ZB-17", "ZB-20", "ZB-21", "ZB-23", "ZB-24", "ZB-25",
    "ZB-26", "ZB-31", "ZB-32", "ZB-33", "ZB-34", "ZB-35", "ZB-36", "ZE-01", "ZE-02", "ZE-03", "ZE-03b",
    "ZE-04", "ZE-04b", "ZE-05", "ZE-06", "ZE-07", "ZE-08", "ZE-09", "ZE-10", "ZE-11", "ZE-12", "ZE-13",
    "ZE-14", "ZE-15", "ZR-01", "ZR-02", "ZR-03", "ZR-04",
];

/// A case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// Its id.
    pub id: &'static str,
    /// Its parsed scenario.
    pub scenario: Scenario,
}

/// Returns all cases, sorted by id.
///
/// # Errors
/// The id and error of the first case that fails to parse. A test ensures that all cases in this crate parse.
pub fn cases() -> Result<Vec<Case>, (&'static str, ParseError)> {
    let read = |source: &Source| {
        parse(source.text)
            .map(|scenario| Case { id: source.id, scenario })
            .map_err(|error| (source.id, error))
    };
    SOURCES.iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_file_is_a_case_that_can_be_read() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/cases");
        let files: BTreeSet<String> = std::fs::read_dir(directory)
            .expect("the directory of cases")
            .map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned())
            .collect();
        let listed: BTreeSet<String> =
            SOURCES.iter().map(|source| format!("{}.scenario", source.id)).collect();
        assert_eq!(files, listed);
        assert!(SOURCES.is_sorted_by_key(|source| source.id));
        for case in cases().unwrap_or_else(|(id, error)| panic!("{id}: {error}")) {
            assert!(!case.scenario.clauses.is_empty(), "{}: no clause", case.id);
        }
    }
}
