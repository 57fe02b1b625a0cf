//! Runs a launch file's cluster outside the suite, driven by commands: `highwater launch`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;

use crate::Launch;
use crate::faults::Injection;
use crate::nodes::Nodes;
use crate::starter::Starter;

type Settings = BTreeMap<String, String>;

/// The nodes and services of a launch file. They are killed when this is dropped, or when this process exits.
pub struct Running {
    starter: Starter,
    nodes: Nodes,
}

/// One node of a [`Running`] cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunningNode {
    /// Its `{{id}}`.
    pub id: i32,
    /// `HOST:PORT` for clients.
    pub address: String,
    /// The pid of the process that its command started, unless it is down.
    pub pid: Option<u32>,
    /// Its `{{dir}}`.
    pub directory: PathBuf,
}

impl Running {
    /// Starts `count` nodes, or the usual number, and waits until they form a cluster.
    ///
    /// # Errors
    /// The cause, the node's last log lines, and the fix.
    pub fn start(launch: Launch, count: Option<u8>, settings: Settings) -> Result<Self, Fault> {
        let (starter, ids, settings) = planned(launch, count, settings)?;
        let nodes = starter.start(&ids, &settings, |mut nodes| {
            starter.wait_until_ready(&mut nodes)?;
            nodes.is_used = true;
            Ok(nodes)
        })?;
        Ok(Self { starter, nodes })
    }

    /// Starts the services and sets the nodes up, but leaves them down.
    ///
    /// # Errors
    /// See [`Running::start`].
    pub fn down(launch: Launch, count: Option<u8>, settings: Settings) -> Result<Self, Fault> {
        let (starter, ids, settings) = planned(launch, count, settings)?;
        Ok(Self { nodes: starter.prepare(&ids, &settings)?, starter })
    }

    /// All nodes, up or down.
    pub fn nodes(&self) -> Vec<RunningNode> {
        let node = |(id, place): (i32, crate::Place)| RunningNode {
            id,
            address: place.broker_address(),
            pid: self.nodes.pid(id),
            directory: self.nodes.directory(id).to_owned(),
        };
        self.nodes.places().into_iter().map(node).collect()
    }

    /// # Errors
    /// If a node or service has exited unexpectedly, with its last log lines, or if nodes bypass a cut.
    pub fn check(&mut self) -> Result<(), Fault> {
        self.nodes.check()
    }

    /// Runs a command such as `kill n1 n2` or `cut n1 n2`. It does not wait for a started node to become
    /// ready.
    ///
    /// # Errors
    /// If the command is invalid or fails.
    pub fn run_command(&mut self, command: &str) -> Result<(), Fault> {
        let mut words = command.split_whitespace();
        let verb = words.next().unwrap_or_default();
        let named = || words.map(|word| self.member(word)).collect::<Result<Vec<_>, _>>();
        let injection = match verb {
            "start" => Injection::Start,
            "kill" => Injection::Kill,
            "crash" => Injection::Crash,
            "stop" => Injection::Stop,
            "pause" => Injection::Pause,
            "resume" => Injection::Resume,
            "wipe" => Injection::Wipe,
            "cut" => return self.link(&named()?, Injection::Cut),
            "heal" => return self.link(&named()?, Injection::Heal),
            _ => {
                let expected = "start, kill, crash, stop, pause, resume, wipe, cut or heal";
                return Err(Fault::Broken(format!("found {verb:?}, expected {expected}")));
            }
        };
        let named = named()?;
        if named.is_empty() {
            return Err(Fault::Broken(format!("found no node, expected one or more: {verb} n1")));
        }
        if self.starter.launch.file.single_process && named != [Member(1)] {
            return Err(Fault::Broken(format!("one process serves all brokers: {verb} n1")));
        }
        named.into_iter().try_for_each(|node| self.nodes.inject(node, injection))
    }

    /// The former name of [`Self::run_command`].
    #[doc(hidden)]
    pub fn obey(&mut self, command: &str) -> Result<(), Fault> {
        self.run_command(command)
    }

    fn link(&mut self, named: &[Member], injection: fn(Member) -> Injection) -> Result<(), Fault> {
        match (named, self.starter.unlinked()) {
            (_, Some(why)) => Err(Fault::Broken(format!("links cannot be cut: {why}"))),
            (&[from, to], None) if from != to => self.nodes.inject(from, injection(to)),
            _ => Err(Fault::Broken("expected two nodes, the sender and the receiver: cut n1 n2".to_owned())),
        }
    }

    fn member(&self, word: &str) -> Result<Member, Fault> {
        let count = self.nodes.places().len();
        let known = word.parse().ok().filter(|node: &Member| usize::from(node.0) <= count);
        known.ok_or_else(|| Fault::Broken(format!("found {word:?}, expected a node: n1 to n{count}")))
    }
}

/// Returns the node ids, and the settings under the product's names.
fn planned(
    launch: Launch,
    count: Option<u8>,
    settings: Settings,
) -> Result<(Starter, Vec<i32>, Settings), Fault> {
    let ids = count.map_or_else(|| launch.usual_ids(), |count| (1..=count.into()).collect());
    let settings = launch.admit(ids.len(), settings)?;
    Ok((Starter::new(Arc::new(launch))?, ids, settings))
}
