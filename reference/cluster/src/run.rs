//! Runs a cluster from startup to shutdown.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_proxy::Messages;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use crate::arguments::{ClusterArguments, OrderArguments, Orders, RunArguments};
use crate::control::{self, Command, Order};
use crate::faults::{self, Faults};
use crate::layout::{self, ControllerElection, Layout, Shape};
use crate::links::Links;
use crate::ports::Ports;
use crate::process::ProcessEvent;
use crate::secure::Secure;
use crate::state::Observation;
use crate::supervisor::{GRACE, Supervisor};
use crate::view::{self, Action, Live, TerminalEvent};
use crate::{ClusterError, proxies, status};

/// The default number of nodes.
const NODES: u16 = 3;

/// How long nodes get to stop if their directories are removed afterwards anyway.
const GRACE_OF_NOTHING: Duration = Duration::from_secs(2);

/// Warn if no broker is serving after this long. One normally is within a second.
const NOBODY_SERVES: Duration = Duration::from_secs(30);

/// The maximum number of queued commands.
const ORDERS_MAX: usize = 16;

/// Runs the command line to completion, starting nodes with `program`. Addresses and responses go to `out`,
/// and events to `err`.
///
/// # Errors
/// If the command fails.
pub fn run(
    arguments: &ClusterArguments,
    program: &Path,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), ClusterError> {
    match &arguments.order {
        Some(Orders::Fault { fault, dir }) => {
            let missing =
                || ClusterError::Refused("add --dir DIR, the directory of the running cluster".to_owned());
            printed(writeln!(out, "{}", faults::give(fault, dir.as_deref().ok_or_else(missing)?)?))
        }
        Some(Orders::Other(order)) => give(order, out),
        None => block_on(start(&arguments.run, program, out, err)),
    }
}

/// Runs a cluster's tasks until `main` ends.
pub(crate) fn block_on<T>(main: impl Future<Output = Result<T, ClusterError>>) -> Result<T, ClusterError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime
        .map_err(|error| ClusterError::Failed(format!("cannot start the network threads: {error}")))?;
    let ended = runtime.block_on(main);
    runtime.shutdown_background();
    ended
}

pub(crate) fn temporary_directory() -> Result<tempfile::TempDir, ClusterError> {
    let made = tempfile::Builder::new().prefix("highwater-").tempdir();
    made.map_err(|error| ClusterError::file(&std::env::temp_dir(), "cannot create a directory in it", &error))
}

fn unwritable(error: io::Error) -> ClusterError {
    ClusterError::Failed(format!("standard output cannot be written: {error}"))
}

/// Sends a command and prints the response.
fn give(order: &OrderArguments, out: &mut dyn Write) -> Result<(), ClusterError> {
    let (command, place) = order.command();
    let done = control::order(&place.dir, &command)?;
    let text = match (order, done.status, done.done) {
        (OrderArguments::Status { json: Some(path), .. }, Some(state), _) => {
            let json = serde_json::to_string_pretty(&state)
                .map_err(|error| ClusterError::Failed(error.to_string()))?;
            if path == Path::new("-") {
                json
            } else {
                std::fs::write(path, json + "\n").map_err(|error| {
                    ClusterError::Refused(format!("{}: cannot be written: {error}", path.display()))
                })?;
                status::text(&state)
            }
        }
        (_, Some(state), _) => status::text(&state),
        (_, None, done) => done.unwrap_or_default(),
    };
    printed(writeln!(out, "{}", text.trim_end()))
}

/// Ignores a broken pipe, which means that the reader has seen enough.
fn printed(written: io::Result<()>) -> Result<(), ClusterError> {
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(unwritable(error)),
        _ => Ok(()),
    }
}

/// A cluster's directory.
struct ClusterDirectory {
    path: PathBuf,
    /// Removed on drop.
    _temporary: Option<tempfile::TempDir>,
    _held: File,
}

impl ClusterDirectory {
    fn open(directory: Option<&Path>) -> Result<Self, ClusterError> {
        let (path, temporary) = match directory {
            Some(path) => {
                fs::create_dir_all(path)
                    .map_err(|error| ClusterError::file(path, "could not be created", &error))?;
                (path.to_owned(), None)
            }
            None => {
                let made = temporary_directory()?;
                (made.path().to_owned(), Some(made))
            }
        };
        let held = layout::hold(&path)?;
        Ok(Self { path, _temporary: temporary, _held: held })
    }
}

/// How the controller should be elected, if the arguments specify it.
fn electorate(arguments: &RunArguments) -> Result<Option<ControllerElection>, ClusterError> {
    match (arguments.zookeeper.as_deref(), arguments.ensemble) {
        (None, _) => Ok(arguments.controllers.map(ControllerElection::Quorum)),
        (Some(""), servers) => Ok(Some(ControllerElection::Ensemble(servers.unwrap_or(0)))),
        (Some(servers), None) => Ok(Some(ControllerElection::ZooKeeper(servers.to_owned()))),
        (Some(servers), Some(_)) => Err(ClusterError::Refused(format!(
            "--ensemble conflicts with --zookeeper {servers}: remove the address to use the built-in ZooKeeper, or \
             remove --ensemble to use yours"
        ))),
    }
}

/// Loads the directory's layout, which must match the arguments, or creates a new one.
fn lay_out(arguments: &RunArguments, directory: &Path, ports: &mut Ports) -> Result<Layout, ClusterError> {
    let requested = electorate(arguments)?;
    if let Some(layout) = Layout::load(directory)? {
        let shape = layout.shape();
        let is_same = match (&requested, &shape.electorate) {
            (None, _) => true,
            (Some(ControllerElection::ZooKeeper(requested)), ControllerElection::ZooKeeper(found)) => {
                found.starts_with(requested.as_str())
            }
            (Some(requested), found) => requested == found,
        };
        let refuse = |found: String, flags: &str| {
            let place = directory.display();
            Err(ClusterError::Refused(format!(
                "{place}: found a cluster {found}. Omit {flags}, or use another directory."
            )))
        };
        if !is_same || arguments.nodes.is_some_and(|nodes| nodes != shape.nodes) {
            let (nodes, expected) =
                (arguments.nodes.unwrap_or(shape.nodes), requested.as_ref().unwrap_or(&shape.electorate));
            let found = format!("--nodes {} {}", shape.nodes, shape.electorate);
            return refuse(format!("with {found}, expected --nodes {nodes} {expected}"), "these flags");
        }
        if arguments.secure && !Secure::is_in(directory) {
            return refuse("that was created without --secure".to_owned(), "the flag");
        }
        if arguments.faults && Secure::is_in(directory) {
            return refuse("that was created with --secure".to_owned(), "--message-faults");
        }
        if arguments.direct && !shape.direct {
            return refuse("that was created without --direct".to_owned(), "the flag");
        }
        if let (Some(requested), Some(port)) = (arguments.port, shape.port)
            && requested != port
        {
            return refuse(format!("with --port {port}, expected --port {requested}"), "the flag");
        }
        ports.retake(&layout)?;
        return Ok(layout);
    }
    let (nodes, electorate) =
        (arguments.nodes.unwrap_or(NODES), requested.unwrap_or(ControllerElection::Quorum(0)));
    if arguments.secure {
        Secure::create(directory)?;
    } else if Secure::is_in(directory) {
        return Err(ClusterError::Refused(format!(
            "{}: found the files of --secure. Add that flag, or use another directory.",
            directory.display()
        )));
    }
    // A proxy tells nodes apart by their client ids, which TLS hides.
    let shape =
        Shape { nodes, electorate, direct: arguments.direct || arguments.secure, port: arguments.port };
    let layout = Layout::reserving(shape, ports)?;
    layout.save(directory)?;
    Ok(layout)
}

/// A node's overrides. With `--message-faults`, a broker advertises its proxy.
fn properties(
    arguments: &RunArguments,
    node: &layout::NodePlan,
) -> Result<Vec<(String, String)>, ClusterError> {
    let mut all = arguments.properties.clone();
    if let Some(ports) = node.broker.filter(|_| arguments.faults) {
        if let Some((key, _)) =
            all.iter().find(|(key, _)| key == "listeners" || key == "advertised.listeners")
        {
            return Err(ClusterError::Refused(format!(
                "--override {key} would lead clients past the proxies of --message-faults: remove one of the two"
            )));
        }
        all.push(("advertised.listeners".to_owned(), layout::broker_listeners(ports.client, ports.told)));
    }
    Ok(all)
}

/// The signals that stop the cluster.
struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    fn listen() -> Result<Self, ClusterError> {
        let listen = |kind| {
            signal(kind).map_err(|error| ClusterError::Failed(format!("cannot listen for signals: {error}")))
        };
        Ok(Self { interrupt: listen(SignalKind::interrupt())?, terminate: listen(SignalKind::terminate())? })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// The inputs of a running cluster.
struct Inbox {
    events: mpsc::UnboundedReceiver<ProcessEvent>,
    orders: mpsc::Receiver<Order>,
    seen: mpsc::Receiver<Observation>,
    /// Publishes the nodes that can be polled.
    answering: watch::Sender<BTreeSet<i32>>,
    signals: Signals,
}

async fn start(
    arguments: &RunArguments,
    program: &Path,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), ClusterError> {
    let signals = Signals::listen()?;
    let home = ClusterDirectory::open(arguments.dir.as_deref())?;
    let mut ports = Ports::default();
    let layout = lay_out(arguments, &home.path, &mut ports)?;
    let nodes: Vec<i32> = layout.nodes.iter().map(|node| node.id).collect();
    let messages = arguments.faults.then(|| Messages::new(&nodes));
    // Where the nodes listen.
    let mut behind = layout.clone();
    let client_proxies = match &messages {
        Some(messages) => Some(proxies::for_clients(&mut behind, messages, &mut ports).await?),
        None => None,
    };
    let secure = Secure::is_in(&home.path).then(|| Secure::open(&home.path, &layout)).transpose()?;
    for (node, public) in behind.nodes.iter().zip(&layout.nodes) {
        let overrides = properties(arguments, public)?;
        match &secure {
            Some(secure) => behind.prepare_with(
                &home.path,
                node,
                &secure.properties(node, overrides),
                secure.credentials(),
            )?,
            None => behind.prepare(&home.path, node, &overrides)?,
        }
    }
    let links = Links::default();
    let proxies = proxies::between_nodes(&layout, &links, messages.as_ref(), &mut ports).await?;
    let (order, orders) = mpsc::channel(ORDERS_MAX);
    tokio::spawn(control::serve(
        control::listen(&home.path)?,
        order,
        Faults { messages: messages.clone(), nodes },
    ));
    let (tell, news) = mpsc::unbounded_channel();
    let mut supervisor =
        Supervisor::new(program.to_owned(), home.path.clone(), layout.clone(), links.clone(), tell);
    let (answering, requested) = watch::channel(BTreeSet::new());
    let (see, seen) = mpsc::channel(1);
    tokio::spawn(crate::watch::watch(
        behind,
        secure.as_ref().map(Secure::connector).transpose()?,
        requested,
        see,
    ));
    let mut inbox = Inbox { events: news, orders, seen, answering, signals };
    let mut face = UserInterface::new(arguments, &layout, out, err)?;
    supervisor.tell(format!("cluster {} in {}", layout.cluster_id, home.path.display()));
    for line in secure.iter().flat_map(Secure::advice) {
        supervisor.tell(line);
    }
    for node in &layout.nodes {
        supervisor.start(node.id).map_err(ClusterError::Failed)?;
    }
    let ended = live(&mut supervisor, &mut inbox, &mut face).await;
    // From here on Ctrl-C is a signal again.
    face.live = None;
    links.heal(|_| true);
    messages.inspect(Messages::clear);
    let grace = if arguments.dir.is_some() { GRACE } else { GRACE_OF_NOTHING };
    stop(&mut supervisor, &mut inbox, &mut face, grace).await;
    // No process survives, however the run ended.
    drop((supervisor, proxies, client_proxies));
    drop(home);
    ended
}

/// Runs until a signal arrives. Without the live view, also stops if every node fails before any has served.
async fn live(
    supervisor: &mut Supervisor,
    inbox: &mut Inbox,
    face: &mut UserInterface<'_>,
) -> Result<(), ClusterError> {
    let complaint = sleep_until(Instant::now() + NOBODY_SERVES);
    tokio::pin!(complaint);
    let mut complained = false;
    loop {
        inbox.answering.send_replace(supervisor.answering());
        face.show(supervisor)?;
        if face.live.is_none() && supervisor.is_stillborn() {
            return Err(ClusterError::Failed(
                "no node is serving: all of them exited with the errors above. Fix those and start the cluster again.".to_owned(),
            ));
        }
        tokio::select! {
            () = &mut complaint, if !complained => {
                complained = true;
                supervisor.complain_if_nobody_serves(NOBODY_SERVES);
            }
            () = inbox.signals.next() => return Ok(()),
            pressed = face.pressed() => {
                if face.press(pressed, supervisor) {
                    return Ok(());
                }
            }
            Some(order) = inbox.orders.recv() => supervisor.order(order),
            Some(news) = inbox.events.recv() => supervisor.hear(news),
            Some(seen) = inbox.seen.recv() => supervisor.observe(seen),
        }
    }
}

/// Stops brokers, then controllers. Kills nodes that do not stop in time, or all of them on the next signal.
async fn stop(supervisor: &mut Supervisor, inbox: &mut Inbox, face: &mut UserInterface<'_>, grace: Duration) {
    for brokers in [true, false] {
        for id in supervisor.alive(brokers) {
            // An error means that it is already stopping.
            let _ = supervisor.carry_out(&Command::Stop { node: id });
        }
        let deadline = Instant::now() + grace;
        let mut is_over = false;
        while !supervisor.alive(brokers).is_empty() {
            // An output error must not interrupt the cleanup.
            let _ = face.show(supervisor);
            tokio::select! {
                () = inbox.signals.next() => supervisor.kill_all(),
                () = sleep_until(deadline), if !is_over => {
                    is_over = true;
                    supervisor.tell(format!("killing the nodes that did not stop within {} s", grace.as_secs()));
                    supervisor.kill_all();
                }
                Some(news) = inbox.events.recv() => supervisor.hear(news),
            }
        }
    }
    let _ = face.show(supervisor);
}

/// The user interface: either the live view or, without a terminal, addresses on standard output and events
/// on standard error.
struct UserInterface<'a> {
    layout: &'a Layout,
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
    live: Option<(Live, mpsc::Receiver<TerminalEvent>)>,
}

impl<'a> UserInterface<'a> {
    fn new(
        arguments: &RunArguments,
        layout: &'a Layout,
        out: &'a mut dyn Write,
        err: &'a mut dyn Write,
    ) -> Result<Self, ClusterError> {
        let is_terminal = io::stdout().is_terminal() && io::stdin().is_terminal();
        let live = match is_terminal && !arguments.plain {
            true => {
                let live = Live::take().map_err(|error| {
                    ClusterError::Failed(format!("cannot draw on the terminal: {error}. Try --plain."))
                })?;
                Some((live, view::keys()))
            }
            false => None,
        };
        Ok(Self { layout, out, err, live })
    }

    fn show(&mut self, supervisor: &mut Supervisor) -> Result<(), ClusterError> {
        let (serving, events) = (supervisor.take_serving(), supervisor.take_events());
        if let Some((live, _)) = &mut self.live {
            return live.draw(supervisor.state()).map_err(unwritable);
        }
        for id in serving {
            if let Some(address) = self.layout.node(id).and_then(layout::NodePlan::address) {
                printed(writeln!(self.out, "{address}").and_then(|()| self.out.flush()))?;
            }
        }
        for event in events {
            printed(writeln!(self.err, "{event}"))?;
        }
        Ok(())
    }

    /// Waits for the next key press. Never completes without a terminal.
    async fn pressed(&mut self) -> TerminalEvent {
        if let Some((_, keys)) = &mut self.live
            && let Some(pressed) = keys.recv().await
        {
            return pressed;
        }
        std::future::pending().await
    }

    /// Handles a key press. Returns whether to quit.
    fn press(&mut self, pressed: TerminalEvent, supervisor: &mut Supervisor) -> bool {
        let (Some((live, _)), TerminalEvent::Key(key)) = (&mut self.live, pressed) else { return false };
        match view::press(key, supervisor.state(), &mut live.choice) {
            Action::Nothing => {}
            Action::Quit => return true,
            Action::Order(command) => live.choice.refusal = supervisor.carry_out(&command).err(),
        }
        false
    }
}
