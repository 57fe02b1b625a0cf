//! The other side of the protocol: serves one of the suite's targets as an adapter.
//!
//! It shows authors how a correct adapter responds. It also tests the protocol, since a scenario must end the
//! same way with and without it. Invalid acts (on an unknown message or a down node) are refused here,
//! because the suite never sends them to a target directly.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Write};

use serde_json::Value as Json;

use super::protocol::{
    Act, Done, Error, ErrorKind, Failed, Hello, Request, Response, VERSION, json, missing,
};
use crate::scenario::Member;
use crate::targets::events::{Cause, Recorder};
use crate::targets::{Builder, Capability, Fault, Setup, System};

/// Answers requests until `bye` or the end of input.
///
/// # Errors
/// If a line cannot be read or written, or is not a valid request.
pub fn serve(builder: &mut dyn Builder, input: impl BufRead, mut output: impl Write) -> io::Result<()> {
    let mut server = Server {
        builder,
        system: None,
        members: Vec::new(),
        down: BTreeSet::new(),
        recorder: Recorder::default(),
    };
    for line in input.lines() {
        let line = line?;
        let Request { id, act } = serde_json::from_str(&line)
            .map_err(|error| io::Error::other(format!("found {line:?}, expected a request: {error}")))?;
        let is_last = act == Act::Bye;
        let answer = match server.answer(act) {
            Ok(ok) => Response::Done(Done { id, ok }),
            Err(fault) => Response::Failed(Failed { id, error: fault.into() }),
        };
        serde_json::to_writer(&mut output, &answer)?;
        output.write_all(b"\n")?;
        output.flush()?;
        if is_last {
            break;
        }
    }
    Ok(())
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Unsupported(message) => Self { kind: ErrorKind::Unsupported, message },
            Fault::Refused(message) => Self { kind: ErrorKind::Refused, message },
            Fault::InDoubt(message) => Self { kind: ErrorKind::InDoubt, message },
            Fault::Broken(message) => Self { kind: ErrorKind::Broken, message },
            fault @ (Fault::Misbehaved { .. } | Fault::Violated(_)) => {
                Self { kind: ErrorKind::Broken, message: fault.to_string() }
            }
        }
    }
}

struct Server<'a> {
    builder: &'a mut dyn Builder,
    system: Option<Box<dyn System>>,
    members: Vec<Member>,
    down: BTreeSet<Member>,
    /// Records events on behalf of a quorum's nodes.
    recorder: Recorder,
}

impl Server<'_> {
    fn build(
        &mut self,
        setup: &Setup,
        build: impl FnOnce(&mut dyn Builder) -> Result<Box<dyn System>, Fault>,
    ) -> Result<Json, Fault> {
        self.system = None;
        self.down.clear();
        self.recorder = Recorder::default();
        self.members = [&setup.quorum[..], &setup.cluster, &setup.ensemble].concat();
        self.system = Some(build(self.builder)?);
        Ok(Json::Null)
    }

    fn answer(&mut self, act: Act) -> Result<Json, Fault> {
        match act {
            Act::Hello { versions } if versions.contains(&VERSION) => {
                let (name, mut capabilities) = (self.builder.name(), self.builder.capabilities());
                if capabilities.contains(&Capability::Quorum) {
                    capabilities.insert(Capability::Events);
                }
                json(Ok(Hello { version: VERSION, name, capabilities }))
            }
            Act::Hello { versions } => {
                Err(Fault::Unsupported(format!("versions {versions:?}: this speaks {VERSION}")))
            }
            Act::Build(setup) => self.build(&setup, |builder| builder.build(&setup)),
            Act::BuildLive(setup) => self.build(&setup, |builder| builder.build_live(&setup)),
            Act::BuildDynamic(setup) => self.build(&setup, |builder| builder.build_dynamic(&setup)),
            Act::Brokers => Err(missing("brokers")),
            Act::Events => json(Ok(self.recorder.take())),
            Act::Bye => Ok(Json::Null),
            act => {
                let cause = self.cause(&act)?;
                let wiped = if let Act::Wipe { node } = act { Some(node) } else { None };
                let answer = self.act(act)?;
                if let Some(cause) = cause {
                    self.record(&cause, wiped)?;
                }
                Ok(answer)
            }
        }
    }

    /// The cause to record for what a quorum's nodes do on an act, or `None` if the act makes them do
    /// nothing.
    fn cause(&mut self, act: &Act) -> Result<Option<Cause>, Fault> {
        let system = self.system.as_mut();
        let Some(system) = system.filter(|_| !matches!(act, Act::View { .. } | Act::Pending | Act::Live(_)))
        else {
            return Ok(None);
        };
        if system.quorum().is_none() {
            return Ok(None);
        }
        Ok(Some(match act {
            Act::Deliver { message } | Act::Duplicate { message } => {
                let pending = system.messages().map_or(Ok(Vec::new()), |messages| messages.pending())?;
                let found = pending.iter().find(|envelope| envelope.id == *message);
                found.map_or(Cause::Other, |found| Cause::Message { kind: found.kind, from: found.from })
            }
            Act::Expire { .. } => Cause::Timer,
            _ => Cause::Other,
        }))
    }

    /// Records the changes in the nodes' state.
    fn record(&mut self, cause: &Cause, wiped: Option<Member>) -> Result<(), Fault> {
        let Some(quorum) = self.system.as_mut().and_then(|system| system.quorum()) else { return Ok(()) };
        let mut views = BTreeMap::new();
        for node in &self.members {
            let view = if self.down.contains(node) { None } else { quorum.view(*node)? };
            views.insert(*node, view);
        }
        if let Some(node) = wiped {
            self.recorder.wiped(node, views[&node].clone());
        }
        self.recorder.note(&views, cause);
        Ok(())
    }

    fn act(&mut self, act: Act) -> Result<Json, Fault> {
        let (word, _) = act.promise();
        let missing = || missing(word);
        let (members, down) = (&self.members, &mut self.down);
        let require = |node: Member, is_up: bool| match (members.contains(&node), !down.contains(&node)) {
            (false, _) => Err(Fault::Refused(format!("there is no {node}"))),
            (true, found) if found == is_up => Ok(()),
            (true, found) => Err(Fault::Refused(format!("{node} is {}", if found { "up" } else { "down" }))),
        };
        let (require_up, require_down) = (|node| require(node, true), |node| require(node, false));
        let system = self.system.as_mut().ok_or_else(|| Fault::Refused("no system was built".to_owned()))?;
        match act {
            Act::Kill { node } | Act::Crash { node } | Act::Stop { node } => {
                require_up(node)?;
                let nodes = system.lifecycle().ok_or_else(missing)?;
                match act {
                    Act::Kill { .. } => nodes.kill(node)?,
                    Act::Crash { .. } => nodes.crash(node)?,
                    _ => nodes.stop(node)?,
                }
                down.insert(node);
            }
            Act::Start { node } => {
                require_down(node)?;
                system.lifecycle().ok_or_else(missing)?.start(node)?;
                down.remove(&node);
            }
            Act::Wipe { node } => {
                system.lifecycle().ok_or_else(missing)?.wipe(node)?;
                down.remove(&node);
            }
            Act::Expire { node } => {
                require_up(node)?;
                system.timers().ok_or_else(missing)?.expire(node)?;
            }
            Act::Beat { node } => {
                require_up(node)?;
                system.timers().ok_or_else(missing)?.beat(node)?;
            }
            Act::Pending => return json(system.messages().ok_or_else(missing)?.pending()),
            Act::Deliver { message } | Act::Lose { message } | Act::Duplicate { message } => {
                let messages = system.messages().ok_or_else(missing)?;
                let pending = messages.pending()?;
                let found = pending.iter().find(|envelope| envelope.id == message);
                let to = found.ok_or_else(|| Fault::Refused(format!("there is no message {message}")))?.to;
                match act {
                    Act::Lose { .. } => messages.lose(message)?,
                    Act::Deliver { .. } => require_up(to).and_then(|()| messages.deliver(message))?,
                    _ => require_up(to).and_then(|()| messages.duplicate(message))?,
                }
            }
            Act::Append { node, value } => {
                require_up(node)?;
                system.quorum().ok_or_else(missing)?.append(node, &value)?;
            }
            Act::Resign { node } => {
                require_up(node)?;
                system.quorum().ok_or_else(missing)?.resign(node)?;
            }
            Act::View { node } if down.contains(&node) => {}
            Act::View { node } => return json(system.quorum().ok_or_else(missing)?.view(node)),
            Act::Forge { message, records } => {
                system.forgeries().ok_or_else(missing)?.forge(message, &records)?;
            }
            Act::Voters(act) => return act.answer(&mut **system),
            Act::Live(act) => return act.answer(&mut **system),
            Act::Ground(act) => return act.answer(&mut **system),
            Act::Cluster(act) => return act.answer(&mut **system),
            Act::Ensemble(act) => return act.answer(&mut **system),
            Act::Hello { .. }
            | Act::Build(_)
            | Act::BuildLive(_)
            | Act::BuildDynamic(_)
            | Act::Brokers
            | Act::Events
            | Act::Bye => {}
        }
        Ok(Json::Null)
    }
}
