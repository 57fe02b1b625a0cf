//! Adapters: programs in any language that speak the suite's protocol over standard input and output.
//!
//! | part | contents |
//! |---|---|
//! | [`protocol`] | the message types. `specs/adapter.md` gives their meaning, `specs/adapter.schema.json` their format |
//! | `environment`, `live`, `voters`, `cluster`, `ensemble` | the acts for live libraries, voter changes, clusters and coordination services, each with its type, client side and server side |
//! | `process` | the adapter process: requests with timeouts, and killing it with all its descendants |
//! | [`check`](check()) | helps an adapter's author by trying each declared capability, step by step |
//! | [`serve`](serve()) | the other side: serves one of the suite's targets over the protocol |
//!
//! Each request gets one response, one line each. Logs go to standard error. There are no unsolicited lines:
//! trace events are the response to a dedicated act.
//!
//! # One process for all scenarios
//! `build` starts a new system in the same process, because starting a process may take seconds (a virtual
//! machine, a JIT) and there are many scenarios. State that leaks from one system into the next is a bug in
//! the adapter, and [`check`](check()) looks for it. A process that misbehaves is killed, and the next
//! `build` goes to a new one.
//!
//! # Misbehaviour
//! An adapter fails the case with [`Fault::Misbehaved`] if it hangs, dies, prints garbage, answers any
//! request but the latest, or sends more than one line, a line of megabytes or a result of the wrong type.
//! The fault shows what was sent and received.
//!
//! It also fails the case if it answers `unsupported` to an act of a declared capability that has not worked
//! once since `build`. Once the act has worked, `unsupported` means a limit of the system (no more room, no
//! timer for a leader), and the scenario is skipped. This rule applies per system, so a verdict does not
//! depend on earlier scenarios.

/// Writes methods of [`Remote`] that send one request and return the adapter's result.
macro_rules! requests {
    ($(fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)? = $request:expr;)*) => {$(
        #[allow(unused_parens, reason = "without a result they are the unit type")]
        fn $name(&mut self, $($argument: $type),*) -> Result<($($result)?), Fault> {
            self.ask($request)
        }
    )*};
}

mod check;
mod cluster;
mod ensemble;
mod environment;
mod live;
mod process;
pub mod protocol;
mod serve;
#[cfg(test)]
mod tests;
mod voters;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::de::DeserializeOwned;

pub use check::{Finding, Report, Validity, check};
pub use cluster::ClusterAct;
pub use ensemble::{EnsembleAct, ReportedLeadership};
pub use environment::EnvironmentAct;
pub use live::LiveAct;
use process::{Exchange, MisbehaviourKind, Process, lock, shown};
pub use process::{Limits, Misbehaviour, end_all};
use protocol::{Act, Error, ErrorKind, Hello, VERSION, take_design};
pub use serve::serve;
pub use voters::VoterAct;

use crate::scenario::{Member, Value};
use crate::targets::cluster::{Clients, Clock, HeldMessages, Links, Partitions, Pauses};
use crate::targets::design::{Design, Quirk};
use crate::targets::ensemble::{Candidates, Lines, Servers, Sessions};
use crate::targets::events::Event;
use crate::targets::live::Live;
use crate::targets::probe::{Forgeries, Probes};
use crate::targets::voters::Voters;
use crate::targets::{
    Builder, Capability, Capability as C, Envelope, Events, Fault, Lifecycle, Messages, NodeView, Quorum,
    Setup, System, Timers,
};

impl From<Misbehaviour> for Fault {
    fn from(misbehaviour: Misbehaviour) -> Self {
        Self::Misbehaved { found: misbehaviour.found(), expected: misbehaviour.expected }
    }
}

impl From<Error> for Fault {
    fn from(Error { kind, message }: Error) -> Self {
        let message = shown(&message);
        match kind {
            ErrorKind::Unsupported => Self::Unsupported(message),
            ErrorKind::Refused => Self::Refused(message),
            ErrorKind::InDoubt => Self::InDoubt(message),
            ErrorKind::Broken => Self::Broken(message),
        }
    }
}

/// A third-party system behind an adapter.
pub struct Adapter {
    command: String,
    limits: Limits,
    greeting: AdapterInfo,
    session: Arc<Mutex<Session>>,
}

/// The current process and the systems it has built.
struct Session {
    process: Option<Process>,
    /// The number of systems built. Only the last one still exists.
    systems: u64,
    /// How the previous process misbehaved, and at which act.
    earlier: Option<(MisbehaviourKind, &'static str)>,
}

impl Session {
    fn process(&mut self) -> Result<&mut Process, Fault> {
        self.process.as_mut().ok_or_else(|| Fault::Broken("no adapter runs".to_owned()))
    }
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// The number of kinds of system that an adapter builds. With several, a declared capability may apply to
/// only one, so `unsupported` is not misbehaviour.
fn kinds(capabilities: &BTreeSet<Capability>) -> usize {
    let kinds: [&[C]; 4] = [&[C::Quorum], &[C::Live], &[C::Cluster], &[C::Ensemble, C::Candidates]];
    kinds.iter().filter(|kind| kind.iter().any(|one| capabilities.contains(one))).count()
}

impl Adapter {
    /// Starts `sh -c COMMAND` and sends `hello`.
    ///
    /// # Errors
    /// If the adapter does not give a valid response.
    pub fn start(command: &str, limits: Limits) -> Result<Self, Misbehaviour> {
        let (process, greeting) = greet(command, limits)?;
        let session = Session { process: Some(process), systems: 0, earlier: None };
        Ok(Self { command: command.to_owned(), limits, greeting, session: Arc::new(Mutex::new(session)) })
    }

    fn build_by(&mut self, setup: &Setup, call: Act) -> Result<Box<dyn System>, Fault> {
        let capabilities = self.capabilities();
        // Quorum-only adapters are not sent settings, and would ignore them.
        if !capabilities.contains(&C::Cluster) && !capabilities.contains(&C::Ensemble) {
            setup.without_config()?;
        }
        let mut session = lock(&self.session);
        self.revive(&mut session)?;
        session.systems += 1;
        let mut remote = Remote {
            session: self.session.clone(),
            system: session.systems,
            worked: BTreeSet::new(),
            is_on_wall_time: false,
            sleeps: false,
            is_simulated: !setup.quorum.is_empty() && capabilities.contains(&C::Messages),
            capabilities,
        };
        drop(session);
        remote.ask::<()>(call)?;
        Ok(Box::new(remote))
    }

    /// Starts a new process unless the current one is alive.
    fn revive(&self, session: &mut Session) -> Result<(), Misbehaviour> {
        if session.process.as_ref().is_some_and(|process| !process.has_ended()) {
            return Ok(());
        }
        let (mut process, greeting) = greet(&self.command, self.limits)?;
        if greeting != self.greeting {
            let came = format!("another hello after a new start, {:?}", greeting.hello);
            return Err(process.misbehaves("", came, &format!("the first one, {:?}", self.greeting.hello)));
        }
        session.earlier = session.process.replace(process).and_then(|ended| ended.misbehaviour_kind());
        Ok(())
    }
}

/// An adapter's description of itself.
#[derive(PartialEq)]
struct AdapterInfo {
    hello: Hello,
    /// Its differences from textbook Raft, if it declares them.
    declared: Option<BTreeSet<Quirk>>,
}

/// Starts an adapter and sends `hello`.
fn greet(command: &str, limits: Limits) -> Result<(Process, AdapterInfo), Misbehaviour> {
    let mut process = Process::start(command, limits)?;
    let exchange = process.ask(Act::Hello { versions: vec![VERSION] })?;
    let greeting = hello_of(&exchange).map_err(|expected| process.rejects(&exchange, &expected))?;
    Ok((process, greeting))
}

/// The maximum length of a name, in characters.
const NAME_MAX: usize = 60;

/// Parses the response to `hello`. The error says what was expected.
fn hello_of(exchange: &Exchange) -> Result<AdapterInfo, String> {
    let answer = exchange.answer.as_ref();
    let ok = answer.map_err(|error| format!("version {VERSION} to be spoken ({})", shown(&error.message)))?;
    let mut ok = ok.clone();
    let declared = take_design(&mut ok);
    let hello: Hello = typed(&ok)?;
    if hello.version != VERSION {
        return Err(format!("version {VERSION}, which it was offered"));
    }
    if hello.name.is_empty()
        || hello.name.chars().count() > NAME_MAX
        || hello.name.chars().any(char::is_control)
    {
        return Err(format!("a name of 1 to {NAME_MAX} printable characters"));
    }
    Ok(AdapterInfo { hello, declared })
}

/// Parses the result of an act. The error says what was expected.
fn typed<T: DeserializeOwned>(ok: &serde_json::Value) -> Result<T, String> {
    T::deserialize(ok).map_err(|error| {
        format!("the result that specs/adapter.md defines for this act ({})", shown(&error.to_string()))
    })
}

impl Builder for Adapter {
    fn name(&self) -> String {
        self.greeting.hello.name.clone()
    }

    fn capabilities(&self) -> BTreeSet<Capability> {
        self.greeting.hello.capabilities.clone()
    }

    fn build(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build_by(setup, Act::Build(setup.clone()))
    }

    fn build_live(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build_by(
            setup,
            live::build(setup, self.greeting.hello.capabilities.contains(&Capability::Quorum)),
        )
    }

    fn build_dynamic(&mut self, setup: &Setup) -> Result<Box<dyn System>, Fault> {
        self.build_by(setup, Act::BuildDynamic(setup.clone()))
    }

    fn design(&self) -> Design {
        Design { declared: self.greeting.declared.clone(), ..Design::default() }
    }

    fn unusable(&self) -> Option<String> {
        let session = lock(&self.session);
        let (misbehaviour_kind, act) = session.process.as_ref()?.misbehaviour_kind()?;
        // A single exit may be a library assertion that only this case reaches.
        let is_general = act.starts_with("build") || session.earlier == Some((misbehaviour_kind, act));
        match misbehaviour_kind {
            MisbehaviourKind::Noise => {
                Some("the adapter writes something other than responses to standard output".to_owned())
            }
            MisbehaviourKind::Silence => Some(format!("the adapter does not respond to `{act}` in time")),
            MisbehaviourKind::Form => Some(format!("the adapter's response to `{act}` has the wrong form")),
            MisbehaviourKind::Exit => is_general.then(|| format!("the adapter exits at `{act}`")),
        }
    }
}

/// A system in the adapter's process.
struct Remote {
    session: Arc<Mutex<Session>>,
    system: u64,
    capabilities: BTreeSet<Capability>,
    /// The names of the acts that have succeeded.
    worked: BTreeSet<&'static str>,
    /// Whether it has reported that it runs on wall-clock time.
    is_on_wall_time: bool,
    /// Whether it leaves `pass` to the suite, as a live library may.
    sleeps: bool,
    /// Whether it is a Raft core driven by the suite. If so, a failure cannot be blamed on a port, disk or
    /// clock.
    is_simulated: bool,
}

impl Remote {
    fn ask<T: DeserializeOwned>(&mut self, call: impl Into<Act>) -> Result<T, Fault> {
        let call = call.into();
        let (word, implied_by) = call.promise();
        let promise = implied_by.iter().find(|one| self.capabilities.contains(one));
        let mut session = lock(&self.session);
        if session.systems != self.system {
            return Err(Fault::Broken("another system has been built since".to_owned()));
        }
        let process = session.process()?;
        let exchange = process.ask(call)?;
        match &exchange.answer {
            Ok(ok) => {
                let result = typed(ok).map_err(|expected| process.rejects(&exchange, &expected))?;
                self.worked.insert(word);
                Ok(result)
            }
            Err(error) if error.kind == ErrorKind::Unsupported => {
                let promise = promise.filter(|_| kinds(&self.capabilities) == 1);
                match promise.filter(|_| !self.worked.contains(word)) {
                    Some(capability) => Err(Fault::Misbehaved {
                        found: format!("{}, to {}", exchange.came(), exchange.sent),
                        expected: format!("support for {word}, since its hello declares {capability}"),
                    }),
                    None => Err(error.clone().into()),
                }
            }
            Err(Error { kind, message })
                if self.is_simulated
                    && (*kind == ErrorKind::Broken
                        || *kind == ErrorKind::Refused && word.starts_with("build")) =>
            {
                Err(Fault::Violated(format!("the library failing at {}: {}", exchange.sent, shown(message))))
            }
            Err(error) => Err(error.clone().into()),
        }
    }

    fn is_live(&self) -> bool {
        self.can(&[C::Live])
    }

    fn can(&self, any: &[Capability]) -> bool {
        any.iter().any(|one| self.capabilities.contains(one))
    }
}

impl System for Remote {
    crate::accessors! {
        lifecycle: Lifecycle where |it| it.can(&[C::Processes, C::LostTails, C::LostDisks, C::GracefulStop]);
        timers: Timers where |it| it.can(&[C::Timers]);
        messages: Messages where |it| it.can(&[C::Messages]);
        quorum: Quorum where |it| it.can(&[C::Quorum]);
        live: Live where Self::is_live;
        voters: Voters where |it| it.can(&[C::VoterChanges]);
        events: Events where |it| it.can(&[C::Events]);
        partitions: Partitions where |it| it.can(&[C::Cluster]);
        clients: Clients where |it| it.can(&[C::Cluster]);
        clock: Clock where |it| it.is_live() || it.can(&[C::Cluster, C::Ensemble, C::Candidates]);
        links: Links where |it| it.can(&[C::Links]);
        pauses: Pauses where |it| it.can(&[C::Pauses]);
        letters: HeldMessages where |it| it.can(&[C::LateMessages]);
        servers: Servers where |it| it.can(&[C::Ensemble]);
        sessions: Sessions where |it| it.can(&[C::Ensemble, C::Candidates]);
        candidates: Candidates where |it| it.can(&[C::Candidates]);
        lines: Lines where |it| it.can(&[C::Lines]);
        probes: Probes where |it| it.can(&[C::Probes]);
        forgeries: Forgeries where |it| it.can(&[C::Forgeries]);
    }
}

impl Lifecycle for Remote {
    requests! {
        fn kill(node: Member) = Act::Kill { node };
        fn stop(node: Member) = Act::Stop { node };
        fn crash(node: Member) = Act::Crash { node };
        fn start(node: Member) = Act::Start { node };
        fn wipe(node: Member) = Act::Wipe { node };
    }
}

impl Timers for Remote {
    requests! {
        fn expire(node: Member) = Act::Expire { node };
        fn beat(node: Member) = Act::Beat { node };
    }
}

impl Messages for Remote {
    requests! {
        fn pending() -> Vec<Envelope> = Act::Pending;
        fn deliver(id: u64) = Act::Deliver { message: id };
        fn lose(id: u64) = Act::Lose { message: id };
        fn duplicate(id: u64) = Act::Duplicate { message: id };
    }
}

impl Quorum for Remote {
    requests! {
        fn append(node: Member, value: &Value) = Act::Append { node, value: value.clone() };
        fn resign(node: Member) = Act::Resign { node };
        fn snapshot(node: Member) = VoterAct::Snapshot { node };
        fn view(node: Member) -> Option<NodeView> = Act::View { node };
    }
}

impl Forgeries for Remote {
    requests! {
        fn forge(fetch: u64, records: &[(Value, u64)]) =
            Act::Forge { message: fetch, records: records.to_vec() };
    }
}

impl Events for Remote {
    requests! {
        fn events() -> Vec<Event> = Act::Events;
    }
}

// The former names.
#[doc(hidden)]
pub use {EnvironmentAct as GroundAct, ReportedLeadership as Reign, Validity as Judgement};
