//! The sequential specification of znodes, written from `specs/coordination.md`. It shares no code with the reference.

use std::rc::Rc;

use crate::scenario::Change;

/// A znode.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    pub path: String,
    pub value: String,
    pub version: u32,
    /// The owning session of an ephemeral znode.
    pub owner: Option<i64>,
    pub children: i32,
    /// How many children were ever created.
    pub creations: i32,
    pub czxid: i64,
    pub mzxid: i64,
    pub pzxid: i64,
}

/// The znodes in creation order, starting with the root. Clones share unchanged znodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tree(pub Vec<Rc<Entry>>);

impl Default for Tree {
    fn default() -> Self {
        Self(vec![Rc::new(Entry { path: "/".to_owned(), ..Entry::default() })])
    }
}

/// The errors that depend only on the tree.
pub const REFUSALS: [&str; 5] = ["NONODE", "NODEEXISTS", "BADVERSION", "NOTEMPTY", "NOCHILDRENFOREPHEMERALS"];

/// Splits a path into the parent's path and the znode's name.
pub fn split(path: &str) -> (&str, &str) {
    let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
    (if parent.is_empty() { "/" } else { parent }, name)
}

impl Tree {
    pub fn get(&self, path: &str) -> Option<&Entry> {
        self.find(path, None).ok().map(|at| &*self.0[at])
    }

    /// Returns the tree after one request, or the ZooKeeper error name if it is refused.
    pub fn after(&self, changes: &[Change], session: i64, zxid: i64) -> Result<Self, &'static str> {
        let mut tree = self.clone();
        for change in changes {
            tree.apply(change, session, zxid)?;
        }
        Ok(tree)
    }

    /// Deletes the ephemeral nodes of a session.
    pub fn close(&mut self, session: i64, zxid: i64) {
        while let Some(at) = self.0.iter().position(|entry| entry.owner == Some(session)) {
            self.remove(at, zxid);
        }
    }

    pub fn remove(&mut self, at: usize, zxid: i64) {
        let entry = self.0.remove(at);
        if let Ok(parent) = self.find(split(&entry.path).0, None) {
            let parent = Rc::make_mut(&mut self.0[parent]);
            (parent.children, parent.pzxid) = (parent.children - 1, zxid);
        }
    }

    fn find(&self, path: &str, version: Option<u32>) -> Result<usize, &'static str> {
        let at = self.0.iter().position(|entry| entry.path == path).ok_or("NONODE")?;
        if version.is_some_and(|version| version != self.0[at].version) { Err("BADVERSION") } else { Ok(at) }
    }

    fn apply(&mut self, change: &Change, session: i64, zxid: i64) -> Result<(), &'static str> {
        match change {
            Change::Create { path, value, ephemeral, sequential } => {
                let parent = self.find(split(path).0, None)?;
                let path = if *sequential {
                    format!("{path}{:010}", self.0[parent].creations)
                } else {
                    path.clone()
                };
                if self.get(&path).is_some() {
                    return Err("NODEEXISTS");
                }
                let parent = Rc::make_mut(&mut self.0[parent]);
                if parent.owner.is_some() {
                    return Err("NOCHILDRENFOREPHEMERALS");
                }
                (parent.children, parent.creations, parent.pzxid) =
                    (parent.children + 1, parent.creations + 1, zxid);
                let (value, owner) = (value.clone(), ephemeral.then_some(session));
                self.0.push(Rc::new(Entry {
                    path,
                    value,
                    owner,
                    czxid: zxid,
                    mzxid: zxid,
                    pzxid: zxid,
                    ..Entry::default()
                }));
            }
            Change::Set { path, value, version } => {
                let at = self.find(path, *version)?;
                let entry = Rc::make_mut(&mut self.0[at]);
                (entry.value, entry.version, entry.mzxid) = (value.clone(), entry.version + 1, zxid);
            }
            Change::Delete { path, version } => {
                let at = self.find(path, *version)?;
                if self.0[at].children > 0 {
                    return Err("NOTEMPTY");
                }
                self.remove(at, zxid);
            }
            Change::Check { path, version } => _ = self.find(path, Some(*version))?,
        }
        Ok(())
    }
}
