//! `highwater compare`: compares quorum and ZooKeeper clusters when their controllers die or pause.

use highwater_cluster::compare;

use crate::arguments::ComparisonArguments;
use crate::output::{self, Exit, Failure};

pub(crate) fn run(arguments: &ComparisonArguments) -> Result<Exit, Failure> {
    let program = crate::cluster::program()?;
    let [json, svg] = output::open_all([("--json", &arguments.json), ("--svg", &arguments.svg)])?;
    // Each proxied connection takes two file descriptors here.
    crate::service::raise_open_files();
    let report = match compare::run(&arguments.of, &program, &mut output::say) {
        Ok(report) => report,
        Err(error) => {
            for sink in [&json, &svg].into_iter().flatten() {
                sink.leave("the comparison did not finish")?;
            }
            return Err(error.into());
        }
    };
    // If a report goes to standard output, nothing else does.
    if ![&json, &svg].into_iter().flatten().any(output::Sink::is_stdout) {
        output::print(&compare::text(&report))?;
    }
    if let Some(json) = json {
        let text = serde_json::to_string_pretty(&report).expect("a report is JSON");
        json.write(&format!("{text}\n"))?;
    }
    if let Some(svg) = svg {
        svg.write(&compare::svg(&report))?;
    }
    Ok(Exit::Holds)
}
