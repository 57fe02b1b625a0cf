//! The servers that a nemesis injects faults into.

use std::path::PathBuf;
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::scenario::Member;
use highwater_conformance_suite::targets::Fault;
use highwater_proxy::Messages;

use super::files::Files;
use super::left_out::counted;
use crate::faults::Injection;
use crate::launch::scope::LaterSettings;
use crate::nodes::Nodes;
use crate::simulated::SimulatedNodes;

pub(super) enum Servers {
    Launched(Box<Nodes>),
    Simulated(Box<SimulatedNodes>),
}

impl Servers {
    /// The processes, if they are real.
    pub(super) fn launched(&mut self) -> Option<&mut Nodes> {
        if let Self::Launched(nodes) = self { Some(nodes) } else { None }
    }

    pub(super) fn messages(&self) -> Option<Messages> {
        match self {
            Self::Launched(nodes) => nodes.messages(),
            Self::Simulated(nodes) => Some(nodes.messages.clone()),
        }
    }

    pub(super) fn later_settings(&self) -> LaterSettings {
        match self {
            Self::Launched(nodes) => nodes.later_settings(),
            Self::Simulated(nodes) => nodes.later_settings(),
        }
    }

    pub(super) fn port(&self, node: Node, name: &str) -> Option<(String, u16)> {
        match self {
            Self::Launched(nodes) => nodes.port(node, name),
            Self::Simulated(nodes) => nodes.port(node, name),
        }
    }

    pub(super) fn close_proxies(&self, node: Node, name: &str) -> Vec<(String, u16)> {
        match self {
            Self::Launched(nodes) => nodes.close_proxies(node, name),
            Self::Simulated(nodes) => nodes.proxies.close(node, name),
        }
    }

    pub(super) fn inject(&mut self, node: Member, injection: Injection) -> Result<(), Fault> {
        let id = node.0.into();
        let may_have_stopped = self.launched().is_some_and(|it| it.allowed_exits.nodes().contains(&id));
        match self {
            Self::Launched(nodes) => nodes.inject(node, injection),
            Self::Simulated(nodes) => nodes.inject(node, injection),
        }?;
        if let (Injection::Kill, Some(messages)) = (injection, self.messages()) {
            if may_have_stopped { messages.stopped(id, false) } else { messages.killed(id) }
        }
        Ok(())
    }

    /// Returns whether the node stopped in time. If not, it is killed.
    pub(super) async fn stop_within(&mut self, node: Node, time: Duration) -> Result<bool, Fault> {
        let has_exited = match self {
            Self::Launched(nodes) => nodes.stop_within(node, time),
            Self::Simulated(nodes) => nodes.stop_within(node, time).await,
        }?;
        self.messages().inspect(|messages| messages.stopped(node, has_exited));
        Ok(has_exited)
    }

    /// For nodes that are down. Returns what the history says about it.
    pub(super) fn lose_unflushed(&mut self, down: &[Node]) -> Result<String, Fault> {
        match self {
            Self::Launched(nodes) => {
                let (mut files, mut renames) = (Vec::new(), Vec::new());
                for &node in down {
                    let (lost, named) =
                        (nodes.lose_unflushed(node)?, |path: PathBuf| format!("n{node}/{}", path.display()));
                    files.extend(lost.files.into_iter().map(named));
                    renames.extend(lost.renames.into_iter().map(named));
                }
                let undone = (!renames.is_empty())
                    .then(|| format!("; renames that are undone: {}", counted(&renames)));
                Ok(format!(
                    "a power loss; files that lose data: {}{}",
                    counted(&files),
                    undone.unwrap_or_default()
                ))
            }
            Self::Simulated(nodes) => {
                down.iter().for_each(|node| nodes.lose_unflushed(*node));
                Ok("a power loss".to_owned())
            }
        }
    }

    /// A node's directory, until its next kill.
    pub(super) fn files(&self, node: Node) -> Option<Box<dyn Files>> {
        match self {
            Self::Launched(nodes) => Some(Box::new(nodes.directory(node).to_owned())),
            Self::Simulated(nodes) => Some(Box::new(nodes.disk(node)?.clone())),
        }
    }

    /// Fails if a node has exited by itself.
    pub(super) fn check(&mut self) -> Result<(), Fault> {
        match self {
            Self::Launched(nodes) => nodes.check(),
            Self::Simulated(nodes) => nodes.check(),
        }
    }
}
