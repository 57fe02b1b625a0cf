//! The subset of ZooKeeper that agents use: one tree, sessions and transactions. Real ZooKeeper's behaviour
//! is tested against ZooKeeper itself.

use std::collections::BTreeMap;

use highwater_zookeeper_mode::{Mode, Node, Op, Stat, Watched, ZkRequest, ZkResponse, tree};

/// An in-memory tree and its counters.
#[derive(Debug, Default, Clone)]
pub(crate) struct Tree {
    pub(crate) nodes: BTreeMap<String, Node>,
    zxid: i64,
    sequence: u32,
    /// The number of successful transactions.
    pub(crate) transactions: usize,
}

impl Tree {
    /// Creates a tree with the znodes that the first broker creates.
    pub(crate) fn new() -> Self {
        let mut tree = Self::default();
        for path in tree::PERSISTENT {
            tree.nodes.insert((*path).to_owned(), Node::default());
        }
        tree
    }

    pub(crate) fn json(&self, path: &str) -> serde_json::Value {
        let node = self.nodes.get(path).unwrap_or_else(|| panic!("there is no {path}"));
        serde_json::from_slice(&node.data).expect("JSON")
    }

    fn below(&self, path: &str) -> impl Iterator<Item = (String, &Node)> {
        let prefix = format!("{path}/");
        let nodes = self.nodes.range(prefix.clone()..);
        let nodes = nodes.map_while(move |(path, node)| Some((path.strip_prefix(&prefix)?.to_owned(), node)));
        nodes.filter(|(name, _)| !name.contains('/'))
    }

    /// The state that a watch observes.
    pub(crate) fn seen(&self, watched: Watched) -> Vec<(String, i64)> {
        let path = match watched {
            Watched::Controller => {
                let node = self.nodes.get(tree::CONTROLLER);
                return node.map(|node| (String::new(), node.stat.czxid)).into_iter().collect();
            }
            Watched::Brokers => tree::BROKER_IDS,
            Watched::Topics => tree::TOPICS,
            Watched::Deletions => tree::DELETE_TOPICS,
            Watched::Configs => tree::CONFIG_CHANGES,
            Watched::Directories => tree::DIRECTORY_EVENTS,
        };
        self.below(path).map(|(name, node)| (name, node.stat.czxid)).collect()
    }

    pub(crate) fn ask(&mut self, session: i64, ask: ZkRequest) -> ZkResponse {
        match ask {
            ZkRequest::Get(paths) => {
                ZkResponse::Nodes(paths.iter().map(|path| self.nodes.get(path).cloned()).collect())
            }
            ZkRequest::Names(path) => ZkResponse::Names(self.below(&path).map(|(name, _)| name).collect()),
            ZkRequest::Children(path) => {
                ZkResponse::Children(self.below(&path).map(|(name, node)| (name, node.clone())).collect())
            }
            ZkRequest::Write(transactions) => {
                let mut answer = ZkResponse::Written;
                for ops in transactions {
                    if let Err(refused) = self.transact(session, &ops)
                        && answer == ZkResponse::Written
                    {
                        answer = refused;
                    }
                }
                answer
            }
        }
    }

    fn transact(&mut self, session: i64, ops: &[Op]) -> Result<(), ZkResponse> {
        let before = self.clone();
        self.zxid += 1;
        self.transactions += 1;
        for op in ops {
            if let Err(refused) = self.apply(session, op) {
                *self = before;
                return Err(refused);
            }
        }
        Ok(())
    }

    fn apply(&mut self, session: i64, op: &Op) -> Result<(), ZkResponse> {
        let refused = |path: &str, by_version| Err(ZkResponse::Refused { path: path.to_owned(), by_version });
        match op {
            Op::Check { path, version } => match self.nodes.get(path) {
                Some(node) if node.stat.version == *version => Ok(()),
                found => refused(path, found.is_some()),
            },
            Op::Create { path, data, mode } => {
                let (parent, _) = path.rsplit_once('/').expect("a path");
                let name = match mode {
                    Mode::Sequential => {
                        self.sequence += 1;
                        format!("{path}{:010}", self.sequence)
                    }
                    _ => path.clone(),
                };
                let has_parent = parent.is_empty() || self.nodes.contains_key(parent);
                if self.nodes.contains_key(&name) || !has_parent {
                    return refused(path, false);
                }
                let owner = if *mode == Mode::Ephemeral { session } else { 0 };
                let stat = Stat { czxid: self.zxid, owner, ..Stat::default() };
                self.nodes.insert(name, Node { data: data.clone(), stat });
                Ok(())
            }
            Op::Set { path, data, version } => match self.nodes.get_mut(path) {
                Some(node) if version.is_none_or(|version| version == node.stat.version) => {
                    node.data = data.clone();
                    node.stat.version += 1;
                    Ok(())
                }
                found => refused(path, found.is_some()),
            },
            Op::Delete { path } => {
                if !self.nodes.contains_key(path) || self.below(path).next().is_some() {
                    return refused(path, false);
                }
                self.nodes.remove(path);
                Ok(())
            }
        }
    }

    /// Ends a session, and deletes its znodes.
    pub(crate) fn end(&mut self, session: i64) {
        self.zxid += 1;
        self.nodes.retain(|_, node| node.stat.owner != session);
    }
}
