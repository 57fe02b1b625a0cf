//! A naive tree: a map of paths that each write changes immediately. It has no transactions, no in-flight
//! state and no compact representation.

use std::collections::BTreeMap;

use highwater_jute::{CreateMode, ErrorCode, Request, Stat};

#[derive(Debug, Clone, Default)]
pub(crate) struct Node {
    pub(crate) data: Option<Vec<u8>>,
    created: i64,
    modified: i64,
    children_modified: i64,
    version: i32,
    children_created: i32,
    children_deleted: i32,
    session: i64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Naive {
    pub(crate) nodes: BTreeMap<String, Node>,
}

fn parent(path: &str) -> String {
    let (above, _) = path.rsplit_once('/').expect("an absolute path");
    above.to_owned()
}

impl Naive {
    pub(crate) fn new() -> Self {
        Self { nodes: BTreeMap::from([(String::new(), Node::default())]) }
    }

    /// Applies `request` for `session` as transaction `zxid`, and returns the paths created.
    pub(crate) fn write(
        &mut self,
        session: i64,
        zxid: i64,
        request: &Request,
    ) -> Result<Vec<String>, ErrorCode> {
        match request {
            Request::Create(create) | Request::Create2(create) | Request::CreateContainer(create) => {
                self.create(session, zxid, &create.path, &create.data, create.flags)
            }
            Request::CreateTtl(create) => {
                self.create(session, zxid, &create.path, &create.data, create.flags)
            }
            Request::Delete(delete) => {
                self.nodes.get(&parent(&delete.path)).ok_or(ErrorCode::NoNode)?;
                self.check(&delete.path, delete.version)?;
                if self.children(&delete.path) > 0 {
                    return Err(ErrorCode::NotEmpty);
                }
                self.delete(zxid, &delete.path);
                Ok(Vec::new())
            }
            Request::SetData(set) => {
                let node = self.check(&set.path, set.version)?;
                (node.data, node.modified, node.version) = (set.data.clone(), zxid, node.version + 1);
                Ok(Vec::new())
            }
            Request::Check(check) => self.check(&check.path, check.version).map(|_| Vec::new()),
            Request::Multi(multi) => {
                let before = self.clone();
                let mut created = Vec::new();
                for request in &multi.ops {
                    match self.write(session, zxid, request) {
                        Ok(paths) => created.extend(paths),
                        Err(error) => {
                            *self = before;
                            return Err(error);
                        }
                    }
                }
                Ok(created)
            }
            Request::CloseSession(()) => {
                let own = self.nodes.iter().filter(|(_, node)| node.session == session);
                for path in own.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
                    self.delete(zxid, &path);
                }
                Ok(Vec::new())
            }
            other => panic!("{other:?} is no write"),
        }
    }

    fn create(
        &mut self,
        session: i64,
        zxid: i64,
        path: &str,
        data: &Option<Vec<u8>>,
        flags: i32,
    ) -> Result<Vec<String>, ErrorCode> {
        let mode = CreateMode::from_flags(flags).expect("a mode");
        let above = self.nodes.get(&parent(path)).ok_or(ErrorCode::NoNode)?;
        let number =
            if mode.is_sequential() { format!("{:010}", above.children_created) } else { String::new() };
        let path = format!("{path}{number}");
        if self.nodes.contains_key(&path) {
            return Err(ErrorCode::NodeExists);
        }
        if above.session != 0 {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        let above = self.nodes.get_mut(&parent(&path)).expect("the parent");
        above.children_created += 1;
        above.children_modified = zxid;
        let session = if mode.is_ephemeral() { session } else { 0 };
        let mut node = Node { data: data.clone(), session, ..Node::default() };
        (node.created, node.modified, node.children_modified) = (zxid, zxid, zxid);
        self.nodes.insert(path.clone(), node);
        Ok(vec![path])
    }

    fn check(&mut self, path: &str, version: i32) -> Result<&mut Node, ErrorCode> {
        let node = self.nodes.get_mut(path).ok_or(ErrorCode::NoNode)?;
        if version != -1 && version != node.version { Err(ErrorCode::BadVersion) } else { Ok(node) }
    }

    fn delete(&mut self, zxid: i64, path: &str) {
        self.nodes.remove(path);
        let above = self.nodes.get_mut(&parent(path)).expect("the parent");
        above.children_deleted += 1;
        above.children_modified = zxid;
    }

    fn children(&self, path: &str) -> usize {
        self.nodes.keys().filter(|other| !other.is_empty() && parent(other) == path).count()
    }

    /// The number of descendants of this node.
    pub(crate) fn below(&self, path: &str) -> i32 {
        let above = format!("{path}/");
        self.nodes.keys().filter(|other| other.starts_with(&above)).count() as i32
    }

    /// The stat that a client would see, without the timestamps.
    pub(crate) fn stat(&self, path: &str) -> Stat {
        let node = &self.nodes[path];
        Stat {
            czxid: node.created,
            mzxid: node.modified,
            pzxid: node.children_modified,
            version: node.version,
            cversion: node.children_created + node.children_deleted,
            ephemeral_owner: node.session,
            data_length: node.data.as_ref().map_or(0, Vec::len) as i32,
            num_children: self.children(path) as i32,
            ..Stat::default()
        }
    }
}
