//! The `highwater` command. Each subcommand has its own file, and there is no protocol logic here.
//!
//! Exit codes: 0 if everything holds or succeeded, 1 for a violation or failure, 2 for an invalid command
//! line, 3 if incomplete.

use std::process::ExitCode;

#[cfg(feature = "suite")]
mod adapter;
mod arguments;
#[cfg(feature = "full")]
mod broker;
mod check;
#[cfg(feature = "full")]
mod cluster;
#[cfg(feature = "full")]
mod compare;
#[cfg(feature = "suite")]
mod conformance;
#[cfg(feature = "full")]
mod coordination;
mod documentation;
mod explain;
mod explore;
mod features;
mod flaws;
mod help;
#[cfg(feature = "full")]
mod history;
mod input;
#[cfg(feature = "full")]
mod launch;
mod models;
mod output;
mod panics;
#[cfg(feature = "full")]
mod processes;
mod progress;
#[cfg(feature = "suite")]
mod replay;
mod rules;
mod searching;
#[cfg(feature = "full")]
mod service;
#[cfg(feature = "suite")]
mod simulate;
mod specifications;
#[cfg(feature = "suite")]
mod targets;
mod tickets;
#[cfg(feature = "full")]
mod tool;
#[cfg(feature = "suite")]
mod validate;
#[cfg(feature = "suite")]
mod witness;
#[cfg(feature = "full")]
mod zk;

use arguments::Subcommand;
#[cfg(feature = "full")]
use highwater_tool::{configs, dump_log, elect, groups, metadata, produce, quorum, reassign, topics};
use output::Exit;

fn main() -> ExitCode {
    let Some(first) = std::env::args_os().nth(1) else {
        output::say(&help::first_steps());
        return Exit::Usage.into();
    };
    if let Some(feature) = first.to_str().and_then(help::missing_feature) {
        output::complain(&feature.lacks(&format!("`{}`", first.display())));
        return Exit::Usage.into();
    }
    let arguments = match arguments::parse(std::env::args_os()) {
        Ok(arguments) => arguments,
        Err(refusal) => {
            // Help and version also take this path, with exit code 0.
            output::refuse(&refusal);
            return if refusal.use_stderr() { Exit::Usage.into() } else { Exit::Holds.into() };
        }
    };
    let result = panics::report(|| match &arguments.subcommand {
        Subcommand::Check(arguments) => check::run(arguments),
        Subcommand::Explain(arguments) => explain::run(arguments),
        Subcommand::Flaws(arguments) => flaws::run(arguments),
        Subcommand::Models { model } => models::run(model.as_deref()),
        Subcommand::Rules(arguments) => rules::run(arguments),
        Subcommand::Explore(arguments) => explore::run(arguments),
        #[cfg(feature = "suite")]
        Subcommand::Simulate(arguments) => simulate::run_command(arguments),
        #[cfg(feature = "suite")]
        Subcommand::Conformance(arguments) => conformance::run(arguments),
        #[cfg(feature = "suite")]
        Subcommand::Replay(arguments) => replay::run(arguments),
        #[cfg(feature = "suite")]
        Subcommand::Validate(arguments) => validate::run(arguments),
        #[cfg(feature = "suite")]
        Subcommand::Adapter { subcommand } => adapter::run(subcommand),
        #[cfg(feature = "full")]
        Subcommand::History(arguments) => history::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Launch(arguments) => launch::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Broker(arguments) => broker::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Cluster(arguments) => cluster::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Compare(arguments) => compare::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Coordination(arguments) => coordination::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Zk(arguments) => zk::run(arguments),
        #[cfg(feature = "full")]
        Subcommand::Storage(arguments) => tool::run(|out, err| arguments.run(out, err)),
        #[cfg(feature = "full")]
        Subcommand::Topics(arguments) => tool::run(|out, err| topics::run(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::Produce(arguments) => {
            tool::run(|out, err| produce::run(arguments, &mut std::io::stdin().lock(), out, err))
        }
        #[cfg(feature = "full")]
        Subcommand::Consume(arguments) => tool::consume(arguments),
        #[cfg(feature = "full")]
        Subcommand::Groups(arguments) => tool::run(|out, err| groups::run(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::Acls(arguments) => tool::talk(|out, err| {
            highwater_tool::acls::run(arguments, &mut std::io::stdin().lock(), out, err)
        }),
        #[cfg(feature = "full")]
        Subcommand::Transactions(arguments) => {
            tool::run(|out, err| highwater_tool::transactions::run(arguments, out, err))
        }
        #[cfg(feature = "full")]
        Subcommand::Quorum(arguments) => tool::run(|out, err| quorum::run(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::Features(arguments) => {
            tool::run(|out, err| highwater_tool::features::run(arguments, out, err))
        }
        #[cfg(feature = "full")]
        Subcommand::Elect(arguments) => tool::run(|out, err| elect::run(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::Reassign(arguments) => tool::talk(|out, err| reassign::run(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::Configs(arguments) => tool::run(|out, err| configs::run(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::DumpLog(arguments) => tool::run(|out, err| dump_log::run_command(arguments, out, err)),
        #[cfg(feature = "full")]
        Subcommand::Metadata(arguments) => tool::talk(|out, err| metadata::run(arguments, out, err)),
        Subcommand::Completions { shell } => documentation::completions(*shell),
        Subcommand::Man { directory } => documentation::man(directory),
        Subcommand::Schema { which } => documentation::schema(*which),
    });
    match result {
        Ok(exit) => exit.into(),
        Err(failure) => {
            output::complain(&failure.message);
            failure.exit.into()
        }
    }
}
