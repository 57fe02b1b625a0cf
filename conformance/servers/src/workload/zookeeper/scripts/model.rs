//! A script that compares pipelines of random requests with a model of the tree.

use std::collections::BTreeMap;

use fastrand::Rng;
use highwater_jute::CreateMode::{self, Ephemeral, EphemeralSequential, PersistentSequential};
use highwater_jute::request::{DeleteRequest, MultiRequest, SetAclRequest, SetDataRequest};
use highwater_jute::response::OpResult;
use highwater_jute::{Acl, Request, Response, Stat};

use super::client::{Client, OK, Script, check, create, create_as, exists, on, reading};
use crate::workload::scripts::{Step, same, sorted};
use crate::workload::zookeeper::codec::error_name;

/// One is not ASCII, and its sibling sorts between it and its children.
const NAMES: [&str; 5] = ["é", "é-b", "é/a", "é/b", "é/a/a"];
const SESSIONS: usize = 6;
const WRITES: usize = 40;

/// Each znode's stat, by its path.
#[derive(Clone)]
struct Model(BTreeMap<String, Stat>);

fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn without_times(stat: Stat) -> String {
    format!("{:?}", Stat { ctime: 0, mtime: 0, ..stat })
}

impl Model {
    fn find(&mut self, path: &str, version: i32) -> Result<&mut Stat, &'static str> {
        let stat = self.0.get_mut(path).ok_or("NoNode")?;
        if [-1, stat.version].contains(&version) { Ok(stat) } else { Err("BadVersion") }
    }

    fn count_child(&mut self, path: &str, change: i32, zxid: i64) {
        if let Some(it) = self.0.get_mut(parent_of(path)) {
            (it.cversion, it.num_children, it.pzxid) = (it.cversion + 1, it.num_children + change, zxid);
        }
    }

    fn remove(&mut self, path: &str, zxid: i64) {
        self.0.remove(path);
        self.count_child(path, -1, zxid);
    }

    /// Returns the response as [`describe`] does, or the name of its error.
    fn apply(&mut self, request: &Request, session: i64, zxid: i64) -> Result<String, &'static str> {
        let length = |data: &Option<Vec<u8>>| data.as_ref().map_or(0, Vec::len) as i32;
        match request {
            Request::Create(it) => {
                let mode = CreateMode::from_flags(it.flags).map_err(|_| "BadArguments")?;
                let (parent, mut path) = (*self.find(parent_of(&it.path), -1)?, it.path.clone());
                if mode.is_sequential() {
                    // Only creations count.
                    path = format!("{path}{:010}", parent.cversion.midpoint(parent.num_children));
                }
                if self.0.contains_key(&path) {
                    return Err("NodeExists");
                }
                if parent.ephemeral_owner != 0 {
                    return Err("NoChildrenForEphemerals");
                }
                let new = Stat { czxid: zxid, mzxid: zxid, pzxid: zxid, ..Stat::default() };
                let ephemeral_owner = if mode.is_ephemeral() { session } else { 0 };
                self.0.insert(path.clone(), Stat { ephemeral_owner, data_length: length(&it.data), ..new });
                self.count_child(&path, 1, zxid);
                Ok(path)
            }
            Request::Delete(it) => {
                if self.find(&it.path, it.version)?.num_children > 0 {
                    return Err("NotEmpty");
                }
                self.remove(&it.path, zxid);
                Ok(OK.to_owned())
            }
            Request::SetData(it) => {
                let stat = self.find(&it.path, it.version)?;
                (stat.version, stat.mzxid, stat.data_length) = (stat.version + 1, zxid, length(&it.data));
                Ok(without_times(*stat))
            }
            Request::SetAcl(it) => {
                let stat = self.find(&it.path, -1)?;
                if ![-1, stat.aversion].contains(&it.version) {
                    return Err("BadVersion");
                }
                stat.aversion += 1;
                Ok(without_times(*stat))
            }
            Request::Multi(it) => {
                let (mut next, mut results) = (self.clone(), Vec::new());
                for op in &it.ops {
                    match next.apply(op, session, zxid) {
                        Ok(result) => results.push(result),
                        Err(error) => {
                            let mut errors = [vec![OK; results.len()], vec![error]].concat();
                            errors.resize(it.ops.len(), "RuntimeInconsistency");
                            return Ok(errors.join(" "));
                        }
                    }
                }
                *self = next;
                Ok(results.join(" "))
            }
            Request::CloseSession(()) => {
                self.owned_by(session).iter().for_each(|path| self.remove(path, zxid));
                Ok(OK.to_owned())
            }
            Request::Check(it) => self.find(&it.path, it.version).map(|_| OK.to_owned()),
            Request::Exists(it) => self.find(&it.path, -1).map(|stat| without_times(*stat)),
            Request::GetChildren(it) => {
                Ok(sorted(self.below(&it.path)?.into_iter().filter(|name| !name.contains('/'))).join(" "))
            }
            Request::GetAllChildrenNumber(it) => Ok(self.below(&it.path)?.len().to_string()),
            Request::GetEphemerals(_) => Ok(self.owned_by(session).join(" ")),
            _ => Err("Unimplemented"),
        }
    }

    /// The relative paths of a znode's descendants.
    fn below(&self, path: &str) -> Result<Vec<&str>, &'static str> {
        self.0.get(path).ok_or("NoNode")?;
        Ok(self.0.keys().filter_map(|it| it.strip_prefix(path)?.strip_prefix('/')).collect())
    }

    fn owned_by(&self, session: i64) -> Vec<String> {
        self.0.iter().filter(|it| it.1.ephemeral_owner == session).map(|it| it.0.clone()).collect()
    }

    async fn compare(&mut self, client: &mut Client, requests: Vec<Request>) -> Step {
        client.post(requests.clone()).await?;
        for request in requests {
            let found = client.next_response().await?.map_or_else(|error| error, describe);
            let expected = self.apply(&request, client.session.session_id, client.zxid);
            let expected = expected.unwrap_or_else(str::to_owned);
            same("a response in a random pipeline", (found, &request), (expected, &request))?;
        }
        Ok(())
    }
}

fn describe(response: Response) -> String {
    let part = |result| match result {
        OpResult::Create(it) => it.path,
        OpResult::SetData(stat) => without_times(stat),
        OpResult::Error(code) => error_name(code),
        _ => OK.to_owned(),
    };
    match response {
        Response::Create(it) => it.path,
        Response::SetData(stat) | Response::SetAcl(stat) | Response::Exists(stat) => without_times(stat),
        Response::Multi(it) => it.results.into_iter().map(part).collect::<Vec<_>>().join(" "),
        Response::GetChildren(it) | Response::GetEphemerals(it) => sorted(it.children).join(" "),
        Response::GetAllChildrenNumber(it) => it.number.to_string(),
        _ => OK.to_owned(),
    }
}

fn draw_write(rng: &mut Rng, root: &str, is_in_multi: bool) -> Request {
    let path = format!("{root}/{}", NAMES[rng.usize(..NAMES.len())]);
    let version = [-1, -1, -1, -1, 0, 0, 1, -2][rng.usize(..8)];
    match rng.u8(..if is_in_multi { 16 } else { 24 }) {
        0..4 => create(&path),
        4 => create_as(&path, Ephemeral),
        5 => create_as(&path, EphemeralSequential),
        6 => create_as(&format!("{root}/"), PersistentSequential),
        7..11 => Request::Delete(DeleteRequest { path, version }),
        11..14 => {
            let data = rng.usize(..4).checked_sub(1).map(|length| vec![1; length]);
            Request::SetData(SetDataRequest { path, data, version })
        }
        14..16 if is_in_multi => check(&path, version),
        14..17 => Request::SetAcl(SetAclRequest { path, acl: Acl::open(), version }),
        _ => Request::Multi(MultiRequest {
            ops: (0..rng.u8(2..5)).map(|_| draw_write(rng, root, true)).collect(),
        }),
    }
}

/// The leader judges each write by the uncommitted ones before it. Each session reads what the last one's close has left.
pub(super) async fn random_pipelines(s: &mut Script) -> Step {
    let stat = s.begin().await?.stat(&s.root).await?.unwrap_or_default();
    let mut model = Model([(s.root.clone(), stat)].into());
    let mut reads = vec![Request::GetEphemerals(on("/"))];
    for path in NAMES.map(|name| s.path(name)).iter().chain([&s.root]) {
        reads.extend([
            exists(path),
            Request::GetChildren(reading(path)),
            Request::GetAllChildrenNumber(on(path)),
        ]);
    }
    for node in s.context.nodes().into_iter().cycle().take(SESSIONS) {
        let (mut client, mut requests) = (s.open(Some(node)).await?, reads.clone());
        let mut planned = model.clone();
        for _ in 0..WRITES {
            // Most random writes would fail, so one that changes nothing is drawn again once.
            let (before, mut write) = (planned.0.clone(), draw_write(&mut s.rng, &s.root, false));
            _ = planned.apply(&write, client.session.session_id, 0);
            if planned.0 == before {
                write = draw_write(&mut s.rng, &s.root, false);
                _ = planned.apply(&write, client.session.session_id, 0);
            }
            requests.push(write);
        }
        requests.extend(reads.clone());
        model.compare(&mut client, requests).await?;
        model.compare(&mut client, vec![Request::CloseSession(())]).await?;
    }
    Ok(())
}
