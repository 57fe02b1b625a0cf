//! One node or service: its files, commands, readiness check and failure messages.

use std::fmt::Display;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use highwater_conformance_suite::targets::Fault;
use highwater_supervisor::network::Network;
use highwater_supervisor::{Process, Unflushed, tail};

use super::excerpt::excerpt;
use super::exit::tells_of_taken_port;
use super::layout::label;
use super::logs::read_at;
use crate::Launch;
use crate::launch::file::{PowerLoss, Ready, Script};
use crate::launch::scope::{Layout, ProcessRef, Scope};
use crate::launch::template::PlaceholderError;
use crate::launch::{CLIENT, CONTROLLER};
use crate::power_loss::{self, Lost};

/// What the error for an instance says that runs and does not become ready.
pub(crate) const NOT_READY: &str = "is not ready after";

const CONNECTING: Duration = Duration::from_secs(1);

/// The maximum number of log bytes to search per poll.
const SEARCHED_MAX: u64 = 4 << 20;

/// Output beyond this size is dropped, so that a noisy node does not fill the disk.
const OUTPUT_MAX: u64 = 256 << 20;

pub(super) struct Instance<'a> {
    pub(super) launch: &'a Launch,
    pub(super) layout: &'a Layout,
    pub(super) who: ProcessRef,
    pub(super) logs: &'a Path,
    /// The lengths of its logs when it was last started.
    pub(super) log_starts: &'a [u64],
    pub(super) network: Option<&'a Network>,
}

impl From<PlaceholderError> for io::Error {
    fn from(PlaceholderError { written, why }: PlaceholderError) -> Self {
        Self::other(format!("{written} {why}"))
    }
}

impl Instance<'_> {
    fn scope(&self) -> Scope<'_> {
        Scope::new(self.launch, self.layout, self.who)
    }

    /// The file that captures its commands' output.
    fn output(&self) -> PathBuf {
        self.logs.join(format!("{}.log", label(self.launch, self.who)))
    }

    /// Its output file and its own log file.
    pub(super) fn all_logs(&self) -> Vec<PathBuf> {
        let own = self.scope().program().log.as_ref().and_then(|path| self.scope().word(path).ok());
        [self.output()].into_iter().chain(own.map(|path| self.scope().site().dir.join(path))).collect()
    }

    /// Truncates its output file to the last lines if it is too long.
    pub(super) fn limit_output(&self) -> Result<(), Fault> {
        let log = self.output();
        if !fs::metadata(&log).is_ok_and(|file| file.len() > OUTPUT_MAX) {
            return Ok(());
        }
        let kept =
            tail(&log).and_then(|tail| fs::write(&log, format!("(earlier output was dropped)\n{tail}\n")));
        kept.map_err(|error| self.broken(format!("floods {}: {error}", log.display())))
    }

    /// Empties its directory, writes its files and runs `setup`.
    pub(super) fn prepare(&self) -> Result<(), Fault> {
        let scope = self.scope();
        let dir = &scope.site().dir;
        let write = || -> io::Result<()> {
            if dir.exists() {
                fs::remove_dir_all(dir)?;
            }
            fs::create_dir_all(dir.join("data"))?;
            for (name, template) in &scope.program().files {
                let path = dir.join(name);
                fs::create_dir_all(path.parent().unwrap_or(dir))?;
                let written = fs::write(path, scope.file(&template.0)?);
                written.map_err(|error| io::Error::other(format!("{name}: {error}")))?;
            }
            Ok(())
        };
        write().map_err(|error| self.broken(format!("has no files in {}: {error}", dir.display())))?;
        self.run("setup", scope.program().setup.as_ref())?;
        if self.launch.power_loss().is_ok() {
            power_loss::flush_all(&dir.join("data"))
                .map_err(|error| self.broken(format!("cannot flush {error}")))?;
        }
        Ok(())
    }

    /// See [`power_loss::lose_unflushed`].
    pub(super) fn lose_unflushed(&self, which: PowerLoss, traced: Option<Unflushed>) -> Result<Lost, Fault> {
        power_loss::lose_unflushed(&self.scope().site().dir.join("data"), which, traced)
            .map_err(|error| self.broken(format!("cannot lose its unflushed data: {error}")))
    }

    /// See [`power_loss::concerns_any`]. A folder that vanishes meanwhile shows that the node uses its directory.
    pub(super) fn has_files_for(&self, which: PowerLoss) -> Result<bool, Fault> {
        match power_loss::concerns_any(&self.scope().site().dir.join("data"), which, &self.unchanged_files())
        {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(true),
            found => found.map_err(|error| self.broken(format!("cannot list its data: {error}"))),
        }
    }

    /// The files that are still as [`Self::prepare`] wrote them.
    pub(super) fn unchanged_files(&self) -> Vec<PathBuf> {
        let is_unchanged =
            |(path, text): &(PathBuf, String)| fs::read_to_string(path).is_ok_and(|it| it == *text);
        self.files().into_iter().filter(is_unchanged).map(|(path, _)| path).collect()
    }

    /// Writes these files again, if their texts are no longer the same.
    pub(super) fn update_files(&self, paths: &[PathBuf]) -> Result<(), Fault> {
        let unchanged = self.unchanged_files();
        let mut stale =
            self.files().into_iter().filter(|it| paths.contains(&it.0) && !unchanged.contains(&it.0));
        stale
            .try_for_each(|(path, text)| fs::write(&path, text).and_then(|()| File::open(path)?.sync_data()))
            .map_err(|error| self.broken(format!("cannot get new settings: {error}")))
    }

    fn files(&self) -> Vec<(PathBuf, String)> {
        let scope = self.scope();
        let all = scope.program().files.iter();
        all.filter_map(|(name, template)| Some((scope.site().dir.join(name), scope.file(&template.0).ok()?)))
            .collect()
    }

    pub(super) fn start(&self) -> Result<Process, Fault> {
        self.spawn("command", &self.scope().program().command)
    }

    fn spawn(&self, key: &str, script: &Script) -> Result<Process, Fault> {
        let mut command =
            self.scope().command(script).map_err(|mistake| self.broken(io::Error::from(mistake)))?;
        let directory = command.get_current_dir().unwrap_or(Path::new(".")).to_owned();
        let program = command.get_program().display().to_string();
        let mut spawn = || -> io::Result<Process> {
            if let (Some(network), ProcessRef::Node(id)) = (self.network, self.who) {
                command = wrapped(&network.launcher(id)?, &command, &directory);
            }
            let log = OpenOptions::new().create(true).append(true).open(self.output())?;
            Process::start(command.stdout(log.try_clone()?).stderr(log))
        };
        spawn().map_err(|error| {
            let key = if directory.is_dir() { key } else { "directory" };
            let advice = self.check(key);
            self.broken(format!("cannot run {program} in {}: {error}. {advice}", directory.display()))
        })
    }

    /// Runs a command to completion. Returns `None` on timeout.
    fn status(&self, key: &str, script: &Script, within: Duration) -> Result<Option<ExitStatus>, Fault> {
        self.spawn(key, script)?.wait(within).map_err(|error| self.broken(format!("lost its {key}: {error}")))
    }

    /// Runs the command for this key, if there is one. It must succeed.
    pub(super) fn run(&self, key: &str, script: Option<&Script>) -> Result<(), Fault> {
        let Some(script) = script else { return Ok(()) };
        let within = self.scope().program().ready_timeout.0;
        match self.status(key, script, within)? {
            Some(status) if status.success() => Ok(()),
            Some(status) => {
                Err(self.failure(&format!("failed in `{key}` ({status})"), &self.advice(key, status)))
            }
            None => {
                let what = format!("did not finish `{key}` within {within:?}");
                Err(self.failure(&what, &format!("{} {}", self.check(key), self.raise("ready_timeout"))))
            }
        }
    }

    /// Returns why `ready` does not hold yet. `searched` tracks how far its logs have been read, and `left`
    /// is the timeout for a command.
    pub(super) fn unready(&self, searched: &mut [u64; 2], left: Duration) -> Result<Option<String>, Fault> {
        let scope = self.scope();
        let program = scope.program();
        let port = match (&program.ready, self.who) {
            (Some(Ready::Port(port)), _) => port,
            (Some(Ready::Log(text)), _) => {
                let text = scope.word(text).map_err(|mistake| self.broken(io::Error::from(mistake)))?;
                for (log, from) in self.all_logs().iter().zip(searched) {
                    if search(log, from, &text)
                        .map_err(|error| self.broken(format!("has no log: {error}")))?
                    {
                        return Ok(None);
                    }
                }
                return Ok(Some(format!("its log does not contain {text:?}")));
            }
            (Some(Ready::Command(script)), _) => {
                return Ok(match self.status("ready", script, left.max(CONNECTING))? {
                    Some(status) if status.success() => None,
                    Some(status) => Some(format!("the `ready` command fails ({status})")),
                    None => Some("the `ready` command does not finish".to_owned()),
                });
            }
            (None, ProcessRef::Node(_)) => CLIENT,
            (None, ProcessRef::Service(_)) => &program.ports[0],
        };
        let is_controller = matches!(self.who, ProcessRef::Node(id) if self.layout.is_only_controller(id));
        let port = if is_controller && port == CLIENT { CONTROLLER } else { port };
        let address = format!("{}:{}", scope.site().host, scope.site().ports[port]);
        let parsed: SocketAddr =
            address.parse().map_err(|error| self.broken(format!("{address}: {error}")))?;
        let refusal = TcpStream::connect_timeout(&parsed, CONNECTING).err();
        Ok(refusal
            .map(|_| format!("nothing listens on {address}, which is {{{{host}}}}:{{{{port.{port}}}}}")))
    }

    /// The error for an instance that is not ready in time.
    pub(super) fn never_ready(&self, why: &str, process: Option<&Process>) -> Fault {
        let mut ports = process.map(|process| process.tree().listening()).unwrap_or_default();
        ports.retain(|port| {
            !self.layout.sites.values().any(|site| site.ports.values().any(|one| one == port))
        });
        let others = match ports.is_empty() {
            true => String::new(),
            false => format!(". It listens on ports that it was not given: {:?}", Vec::from_iter(ports)),
        };
        let what = format!("{NOT_READY} {:?}: {why}{others}", self.scope().program().ready_timeout.0);
        self.failure(&what, &format!("{} {}", self.check("command"), self.raise("ready_timeout")))
    }

    /// The error for an instance that exited unexpectedly.
    pub(super) fn died(&self, status: ExitStatus, is_starting: bool) -> Fault {
        let advice = if is_starting { self.advice("command", status) } else { String::new() };
        self.failure(&format!("exited unexpectedly ({status})"), &advice)
    }

    /// The error for an instance that did not stop when asked.
    pub(super) fn never_stopped(&self) -> Fault {
        let what = format!("did not stop within {:?}, and was killed", self.scope().program().stop_timeout.0);
        self.failure(&what, &format!("{} {}", self.check("stop_signal"), self.raise("stop_timeout")))
    }

    fn advice(&self, key: &str, status: ExitStatus) -> String {
        let hint = match status.code() {
            Some(127) => "A program was not found. Relative paths start at the launch file's directory. ",
            Some(126) => "A program is not executable: try chmod +x. ",
            _ if tells_of_taken_port(&self.last_lines()) => {
                "A port is in use. Name each port that it opens in `ports`, and pass it as {{port.NAME}}. "
            }
            Some(0) => "The command must keep running, or leave a daemon running. ",
            _ => "",
        };
        format!("{hint}{}", self.check(key))
    }

    fn check(&self, key: &str) -> String {
        format!("Check {}.{key} in {}.", self.launch.table(self.who), self.launch.origin)
    }

    fn raise(&self, key: &str) -> String {
        format!("If it only needs longer, raise {}.{key}.", self.launch.table(self.who))
    }

    fn last_lines(&self) -> String {
        let mut shown = String::new();
        for (number, log) in self.all_logs().iter().enumerate() {
            let start = self.log_starts.get(number).copied().unwrap_or(0);
            let lines = match excerpt(log, start, *log == self.output()) {
                Ok(lines) => lines,
                Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
                Err(error) => vec![format!("{} cannot be read: {error}", log.display())],
            };
            shown.extend(lines.iter().map(|line| format!("\n  | {line}")));
        }
        shown
    }

    /// Builds an error from the cause, its last log lines and the fix.
    fn failure(&self, what: &str, advice: &str) -> Fault {
        let lines = self.last_lines();
        let said = if lines.is_empty() { "It printed nothing." } else { "Its last lines:" };
        let stop = if what.ends_with(['.', '?']) { "" } else { "." };
        self.broken(format!("{what}{stop} {said}{lines}\n{advice}").trim_end())
    }

    pub(super) fn broken(&self, what: impl Display) -> Fault {
        Fault::Broken(match (self.who, &self.launch.program(self.who).name) {
            (ProcessRef::Node(id), _) => format!("n{id} {what}"),
            (ProcessRef::Service(_), name) => {
                format!("the service {} {what}", name.as_deref().unwrap_or_default())
            }
        })
    }
}

/// Wraps a command in a launcher such as `nsenter`.
fn wrapped(launcher: &[String], command: &Command, directory: &Path) -> Command {
    let mut whole = Command::new(&launcher[0]);
    whole.args(&launcher[1..]).arg(command.get_program()).args(command.get_args()).current_dir(directory);
    whole.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    whole
}

/// Whether a log contains `text` at or after `from`. Advances `from`.
fn search(log: &Path, from: &mut u64, text: &str) -> io::Result<bool> {
    let file = match File::open(log) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    if *from > file.metadata()?.len() {
        *from = 0;
    }
    let bytes = read_at(&file, *from, SEARCHED_MAX)?;
    // The text may be half written.
    *from += bytes.len().saturating_sub(text.len()) as u64;
    Ok(String::from_utf8_lossy(&bytes).contains(text))
}
