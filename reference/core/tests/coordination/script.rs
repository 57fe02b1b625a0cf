//! The verbs of the transcripts in `tests/scripts/coordination`.
//!
//! `c1: > create /a x` is a request from client c1, which has session 1. `c1: > propose …` leaves a write uncommitted until `commit`. The output is what each
//! client receives, in order. After each command, every ephemeral znode must belong to a live session.

use std::time::Duration;

use highwater_core::coordination::{Rules, Settings, is_proposed};
use highwater_core::{ServerId, Token};
use highwater_jute::connect::event;
use highwater_jute::data::perms;
use highwater_jute::request::*;
use highwater_jute::response::OpResult;
use highwater_jute::{Acl, CreateMode, Id, Request, Response, Stat};
use highwater_lab::transcript::{Args, Outcome, Script, check_folder};

use crate::coordination::world::{Frame, World, settings};

pub(crate) struct Session {
    world: World,
}

impl Session {
    pub(crate) fn new(rules: Rules) -> Self {
        Self { world: World::new(Settings { rules, ..settings() }) }
    }

    /// Runs a client's command.
    fn act(&mut self, client: Token, words: &[&str]) -> Outcome {
        let session = client as i64;
        match words {
            ["connect"] => self.world.connect(client, session, 10_000),
            ["disconnect"] => self.world.disconnect(client),
            // Reconnects to another server, which revalidates the session with the leader.
            ["move", via] => {
                let via = ServerId(via.parse()?);
                if !self.world.proposer.adopt(session, 10_000, via, self.world.now) {
                    return Err("the session is over".into());
                }
                self.world.database.disconnect(client);
                self.world.peers.get_mut(&client).ok_or("which client?")?.via = via;
            }
            // A request that arrives through the client's previous server.
            ["late", via, words @ ..] => {
                let peer = self.world.peers.get_mut(&client).ok_or("which client?")?;
                let now = std::mem::replace(&mut peer.via, ServerId(via.parse()?));
                self.act(client, words)?;
                self.world.peers.get_mut(&client).ok_or("which client?")?.via = now;
            }
            ["ping"] => _ = self.world.proposer.touch(session, 10_000, self.world.now),
            ["propose", words @ ..] => {
                let request = request(words)?;
                assert!(is_proposed(&request), "only writes are proposed");
                let identities = self.world.peers[&client].identities.clone();
                self.world.propose(Some(client), session, &identities, request);
            }
            words => {
                let reported = self.world.ask(client, vec![request(words)?]);
                self.world.peers.get_mut(&client).expect("a client that has asked").inbox = reported;
            }
        }
        Ok(())
    }

    /// Runs a command that belongs to no client.
    fn happen(&mut self, words: &[&str], output: &mut String) -> Outcome {
        match words {
            ["commit"] => self.world.commit_all(),
            ["take-over"] => self.world.take_over(),
            ["elapse", seconds] => {
                self.world.now = self.world.now + Duration::from_secs(seconds.parse()?);
                self.world.time += 1000 * seconds.parse::<i64>()?;
                while let Some(session) = self.world.proposer.expire(self.world.now) {
                    output.push_str(&format!("session {session} is over\n"));
                    self.world.propose(None, session, &[], Request::CloseSession(()));
                }
                self.world.commit_all();
            }
            ["reap"] => {
                for path in self.world.database.outlived(self.world.time) {
                    output.push_str(&format!("{path} has had its time\n"));
                    self.world.propose(None, 0, &[], Request::DeleteContainer(PathRequest { path }));
                }
                self.world.commit_all();
            }
            ["sessions"] => {
                let sessions: Vec<String> =
                    self.world.database.sessions().map(|(session, _)| session.to_string()).collect();
                output.push_str(&format!("sessions {}\n", sessions.join(" ")));
            }
            _ => return Err(format!("unknown command {words:?}").into()),
        }
        Ok(())
    }
}

impl Script for Session {
    fn run(&mut self, _verb: &str, args: &mut Args<'_>) -> Outcome<String> {
        let mut output = String::new();
        let text = args.line();
        let words: Vec<&str> = text.split(' ').collect();
        match args.prefix {
            Some(client) => self.act(client.trim_start_matches('c').parse()?, &words)?,
            None => self.happen(&words, &mut output)?,
        }
        for (client, peer) in &mut self.world.peers {
            // The runner already prefixes the output with the requesting client.
            let name = Some(format!("c{client}")).filter(|name| args.prefix != Some(name.as_str()));
            for frame in peer.inbox.drain(..) {
                let name = name.iter().map(|name| format!("{name} ")).collect::<String>();
                output.push_str(&format!("{name}{}\n", tell(frame)));
            }
        }
        for (session, path) in self.world.database.ephemerals() {
            if !self.world.database.has_session(session) {
                output.push_str(&format!("BROKEN ephemeral-session: {path} is of session {session}\n"));
            }
        }
        Ok(output)
    }
}

/// `create /a x mode=ephemeral`, `set /a y version=2`; several with a comma between them: `multi create /a , delete /b`.
fn request(words: &[&str]) -> Outcome<Request> {
    let (keys, plain): (Vec<&str>, Vec<&str>) = words.iter().partition(|word| word.contains('='));
    let key = |name: &str| keys.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    let version = key("version").map_or(Ok(-1), str::parse)?;
    let watch = key("watch").is_some();
    let data = |text: Option<&&str>| text.map(|text| text.as_bytes().to_vec());
    let authenticated = Acl { perms: perms::ALL, id: Id { scheme: "auth".to_owned(), id: String::new() } };
    let acl = match key("acl") {
        None => Acl::open(),
        Some("read") => vec![Acl::world(perms::READ)],
        Some("auth") => vec![authenticated],
        Some("auth,read") => vec![Acl::world(perms::READ), authenticated],
        Some(other) => return Err(format!("unknown ACL {other}").into()),
    };
    let path = plain.get(1).map(|path| (*path).to_owned()).unwrap_or_default();
    let read = ReadRequest { path: path.clone(), watch };
    Ok(match plain[0] {
        "create" => {
            let data = data(plain.get(2));
            let flags = match key("mode") {
                None => CreateMode::Persistent,
                Some("ephemeral") => CreateMode::Ephemeral,
                Some("sequential") => CreateMode::PersistentSequential,
                Some("ephemeral-sequential") => CreateMode::EphemeralSequential,
                Some("container") => CreateMode::Container,
                Some(ttl) => {
                    let ttl: i64 = ttl.parse()?;
                    let flags = CreateMode::PersistentWithTtl.flags();
                    return Ok(Request::CreateTtl(CreateTtlRequest { path, data, acl, flags, ttl }));
                }
            };
            let create = CreateRequest { path, data, acl, flags: flags.flags() };
            if flags == CreateMode::Container {
                Request::CreateContainer(create)
            } else {
                Request::Create(create)
            }
        }
        "delete" => Request::Delete(DeleteRequest { path, version }),
        "set" => Request::SetData(SetDataRequest { path, data: data(plain.get(2)), version }),
        "set-acl" => Request::SetAcl(SetAclRequest { path, acl, version }),
        "check" => Request::Check(CheckRequest { path, version }),
        "multi" => {
            let ops = words[1..].split(|word| *word == ",").map(request).collect::<Outcome<_>>()?;
            Request::Multi(MultiRequest { ops })
        }
        "close" => Request::CloseSession(()),
        "get" => Request::GetData(read),
        "exists" => Request::Exists(read),
        "children" => Request::GetChildren(read),
        "get-acl" => Request::GetAcl(PathRequest { path }),
        "auth" => {
            Request::Auth(AuthRequest { kind: 0, scheme: "digest".to_owned(), auth: path.into_bytes() })
        }
        "watch" => Request::AddWatch(AddWatchRequest { path, mode: 0 }),
        "watch-below" => Request::AddWatch(AddWatchRequest { path, mode: 1 }),
        "unwatch" => Request::RemoveWatches(WatchesRequest { path, kind: watcher::ANY }),
        "set-watches" => {
            let paths = |name: &str| key(name).map(|paths| paths.split(',').map(str::to_owned).collect());
            Request::SetWatches(SetWatchesRequest {
                relative_zxid: key("seen").ok_or("what has the client seen?")?.parse()?,
                data: paths("data").unwrap_or_default(),
                exist: paths("exist").unwrap_or_default(),
                child: paths("child").unwrap_or_default(),
            })
        }
        other => return Err(format!("unknown request {other}").into()),
    })
}

fn tell(frame: Frame) -> String {
    match frame {
        Frame::Event(event, zxid) => {
            let what = match event.kind {
                event::NODE_CREATED => "created",
                event::NODE_DELETED => "deleted",
                event::NODE_DATA_CHANGED => "changed",
                _ => "children changed",
            };
            format!("hears: {} {what} ({zxid})", event.path)
        }
        Frame::Answer(Err(error), _) => format!("{error:?}"),
        Frame::Answer(Ok(response), _) => answer(response),
    }
}

fn answer(response: Response) -> String {
    let text = |data: Option<Vec<u8>>| {
        data.map_or("none".to_owned(), |data| String::from_utf8_lossy(&data).into_owned())
    };
    match response {
        Response::Create(created) => format!("created {}", created.path),
        Response::CreateContainer(created) | Response::CreateTtl(created) => {
            format!("created {}", created.path)
        }
        Response::Exists(stat) | Response::SetData(stat) | Response::SetAcl(stat) => tell_stat(&stat),
        Response::GetData(data) => format!("{} {}", text(data.data), tell_stat(&data.stat)),
        Response::GetChildren(mut names) => {
            names.children.sort();
            format!("[{}]", names.children.join(" "))
        }
        Response::GetAcl(acl) => {
            let tell = |acl: Acl| format!("{}:{}:{}", acl.id.scheme, acl.id.id, acl.perms);
            acl.acl.into_iter().map(tell).collect::<Vec<_>>().join(" ")
        }
        Response::Multi(results) => {
            let tell = |result: OpResult| match result {
                OpResult::Create(created) => format!("created {}", created.path),
                OpResult::Error(error) => format!("error {error}"),
                OpResult::SetData(stat) => tell_stat(&stat),
                _ => "done".to_owned(),
            };
            results.results.into_iter().map(tell).collect::<Vec<_>>().join(", ")
        }
        _ => "done".to_owned(),
    }
}

/// Omits the fields that are zero.
fn tell_stat(stat: &Stat) -> String {
    let mut message = format!("czxid={} mzxid={} pzxid={}", stat.czxid, stat.mzxid, stat.pzxid);
    let rest = [
        ("version", i64::from(stat.version)),
        ("cversion", stat.cversion.into()),
        ("aversion", stat.aversion.into()),
        ("children", stat.num_children.into()),
        ("length", stat.data_length.into()),
        ("session", stat.ephemeral_owner),
    ];
    for (name, value) in rest.iter().filter(|(_, value)| *value != 0) {
        message.push_str(&format!(" {name}={value}"));
    }
    message
}

#[test]
fn transcripts() {
    check_folder("tests/scripts/coordination", 20, || Session::new(Rules::default()));
}
