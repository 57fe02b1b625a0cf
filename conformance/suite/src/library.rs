//! Runs the suite from a test.

use crate::explore::{self, Plan};
use crate::report::terminal;
use crate::results::{Outcome, Report};
use crate::suite::{self, Options, Silent, Target};

/// Runs all cases against a target, for use in a test.
///
/// # Errors
/// The terminal report, if a case is violated or inconclusive, or if nothing was played.
pub fn conforms(target: &Target) -> Result<Report, String> {
    let report = suite::run(target, &suite::all()?, &Options::default(), &Silent)?;
    if report.outcome == Outcome::Holds { Ok(report) } else { Err(terminal::render(&report)) }
}

/// Runs the default suite from a test: the written cases, the generated tests and a short search.
///
/// # Errors
/// The terminal report, if the run does not hold.
pub fn conforms_with_search(target: &Target) -> Result<Report, String> {
    let options = Options::default();
    let written = suite::run(target, &suite::all()?, &options, &Silent)?;
    let report = explore::run(target, &Plan::default(), &options, &Silent)?.added_to(written);
    if report.outcome == Outcome::Holds { Ok(report) } else { Err(terminal::render(&report)) }
}
