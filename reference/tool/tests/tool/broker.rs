//! Runs the tools against a real in-process broker.

use std::io::{BufRead, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use clap::Parser;
use highwater_server::config::ServerConfig;
use highwater_server::{Server, Sockets};
use highwater_tool::{
    ExitKind, ToolError, configs, consume, elect, groups, produce, reassign, storage, topics,
};
use tokio::runtime::{Builder, Runtime};

#[derive(Debug, Parser)]
enum Tool {
    Configs(configs::ConfigsArgs),
    Consume(consume::ConsumeArgs),
    Elect(elect::ElectArgs),
    Groups(groups::GroupsArgs),
    Produce(produce::ProduceArgs),
    Reassign(reassign::ReassignArgs),
    Storage(storage::StorageArgs),
    Topics(topics::TopicsArgs),
}

/// Runs a command line, split at whitespace. Returns its output and exit status.
pub(crate) fn tool(
    line: &str,
    mut input: impl BufRead,
    err: &mut dyn Write,
) -> Result<(String, ExitKind), ToolError> {
    let tool = Tool::try_parse_from(["highwater"].into_iter().chain(line.split_whitespace()));
    let mut out = Vec::new();
    let exit = match tool.unwrap_or_else(|error| panic!("{error}")) {
        Tool::Configs(args) => configs::run(&args, &mut out, err),
        Tool::Consume(args) => consume::run(&args, &mut out, err),
        Tool::Elect(args) => elect::run(&args, &mut out, err),
        Tool::Groups(args) => groups::run(&args, &mut out, err),
        Tool::Produce(args) => produce::run(&args, &mut input, &mut out, err),
        Tool::Reassign(args) => reassign::run(&args, &mut out, err),
        Tool::Storage(args) => storage::run(&args, &mut out, err),
        Tool::Topics(args) => topics::run(&args, &mut out, err),
    }?;
    Ok((String::from_utf8(out).unwrap(), exit))
}

pub(crate) struct Broker {
    server: Server,
    runtime: Runtime,
    home: PathBuf,
    port: u16,
}

impl Broker {
    pub(crate) fn start(home: &Path) -> Self {
        Self::start_with(home, "log.dirs=HOME/data").unwrap()
    }

    /// Formats any unformatted directories, and starts the broker. `HOME` in `lines` stands for `home`.
    pub(crate) fn start_with(home: &Path, lines: &str) -> Result<Self, String> {
        let sockets = Sockets::from(
            ["PLAINTEXT", "CONTROLLER"]
                .map(|name| (name.to_owned(), TcpListener::bind("127.0.0.1:0").unwrap())),
        );
        let [port, controller] =
            ["PLAINTEXT", "CONTROLLER"].map(|name| sockets[name].local_addr().unwrap().port());
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n\
             listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
             controller.listener.names=CONTROLLER\noffsets.topic.replication.factor=1\n\
             offsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n{}",
            lines.replace("HOME", home.to_str().unwrap())
        );
        let file = home.join("server.properties");
        std::fs::write(&file, text).unwrap();
        let format = format!("storage format --ignore-formatted -t -cluster -c {}", file.display());
        tool(&format, &b""[..], &mut Vec::new()).map_err(|error| error.to_string())?;
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let server = runtime.block_on(Server::start(ServerConfig::load(&file, &[]).unwrap(), sockets));
        let server = server.map_err(|error| error.to_string())?;
        runtime.block_on(server.serves()).unwrap();
        Ok(Self { server, runtime, home: home.to_owned(), port })
    }

    pub(crate) fn stop(self) {
        self.runtime.block_on(self.server.stop()).unwrap();
    }

    /// How many directory ids the broker registered with.
    pub(crate) fn registered_directories(&self) -> usize {
        let look = self
            .server
            .node()
            .look(|node| node.image().brokers().values().map(|broker| broker.directories.len()).sum());
        self.runtime.block_on(look).unwrap()
    }

    /// Completes a command line with this broker's address and directory.
    pub(crate) fn line(&self, line: &str) -> String {
        let line = line.replace("HOME", self.home.to_str().unwrap());
        format!("{line} --bootstrap-server PLAINTEXT://127.0.0.1:{}", self.port)
    }

    /// Runs a tool that must succeed, and returns its standard output and error.
    pub(crate) fn feed(&self, line: &str, input: impl BufRead) -> (String, String) {
        let mut err = Vec::new();
        let (out, exit) =
            tool(&self.line(line), input, &mut err).unwrap_or_else(|error| panic!("{line}: {error}"));
        let err = String::from_utf8(err).unwrap();
        assert_eq!(exit, ExitKind::Success, "{line}: {out}{err}");
        (out, err)
    }

    pub(crate) fn run(&self, line: &str) -> String {
        self.feed(line, &b""[..]).0
    }

    pub(crate) fn refusal(&self, line: &str) -> String {
        tool(&self.line(line), &b""[..], &mut Vec::new()).expect_err(line).to_string()
    }
}
