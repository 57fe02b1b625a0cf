//! The command's output: text, files and exit codes.
//!
//! Any text may hold names from outside, so no control sequence reaches a terminal. Only the `_styled` functions pass
//! colours, for the renderers that escape such names themselves.

use std::borrow::Cow;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use highwater_model::check::Verdict;
use highwater_model::family::Usage;
use highwater_model::trace::text::TextStyle;
use highwater_text::{printable, printable_json, printable_lines, printable_styled};

/// The exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// 0: everything checked holds.
    Holds,
    /// 1: something is violated.
    Violated,
    /// 2: the command line is invalid, or its files are inaccessible.
    Usage,
    /// 3: cut short before reaching a verdict.
    Incomplete,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Holds => 0,
            Exit::Violated => 1,
            Exit::Usage => 2,
            Exit::Incomplete => 3,
        })
    }
}

impl From<Verdict> for Exit {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Holds => Self::Holds,
            Verdict::Violated => Self::Violated,
            Verdict::Incomplete => Self::Incomplete,
        }
    }
}

/// An error that ends the command early. It says what was found, what was expected and what to do.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) message: String,
    pub(crate) exit: Exit,
}

impl Failure {
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self { message: message.into(), exit: Exit::Usage }
    }

    /// A server, cluster or tool failed at its work.
    #[cfg(feature = "full")]
    pub(crate) fn failed(message: String) -> Self {
        Self { message, exit: Exit::Violated }
    }

    pub(crate) fn output(target: &Path, error: &io::Error) -> Self {
        Self::usage(format!("{}: cannot be written: {error}", target.display()))
    }
}

impl From<Usage> for Failure {
    fn from(usage: Usage) -> Self {
        Self::usage(usage.0)
    }
}

/// Prints to standard output. A closed pipe is not an error, since the reader wants no more.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    print_escaped(text, |text| printable_lines(text).into_owned())
}

/// Like [`print()`], but keeps colours.
pub(crate) fn print_styled(text: &str) -> Result<(), Failure> {
    print_escaped(text, printable_styled)
}

fn print_escaped(text: &str, escape: fn(&str) -> String) -> Result<(), Failure> {
    let shown = io::stdout().is_terminal().then(|| escape(&with_words_escaped(text)));
    let text = shown.as_deref().unwrap_or(text);
    let mut out = anstream::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::usage(format!("standard output: cannot be written: {error}")))
        }
        _ => Ok(()),
    }
}

/// The style of transcripts: terminal width, with colours, which the stream strips where they cannot be
/// shown.
pub(crate) fn text_style() -> TextStyle {
    let columns = terminal_size::terminal_size().map_or(100, |(width, _)| usize::from(width.0));
    TextStyle { width: columns.clamp(60, 120), colour: true }
}

/// Prints a line to standard error. Failures are ignored, because there is nowhere to report them.
pub(crate) fn say(text: &str) {
    let _ = writeln!(anstream::stderr(), "{}", printable_lines(&with_words_escaped(text)));
}

/// Like [`say`], but keeps colours.
pub(crate) fn say_styled(text: &str) {
    let _ = writeln!(anstream::stderr(), "{}", printable_styled(&with_words_escaped(text)));
}

/// Prints an error or warning to standard error.
pub(crate) fn complain(text: &str) {
    say(&format!("highwater: {text}"));
}

/// Prints the help, the version, or why the command line is invalid.
pub(crate) fn refuse(refusal: &clap::Error) {
    if refusal.use_stderr() {
        say_styled(refusal.render().ansi().to_string().trim_end());
    } else {
        // A closed pipe is not an error.
        let _ = refusal.print();
    }
}

/// Escapes the words of the command line where a text quotes them. Nothing else tells a line feed or a colour in a
/// file's name from those of the text itself.
fn with_words_escaped(text: &str) -> String {
    let mut text = text.to_owned();
    for word in std::env::args_os() {
        let word = word.to_string_lossy();
        let value = word
            .strip_prefix('-')
            .and_then(|option| option.split_once('='))
            .map_or(&*word, |(_, value)| value);
        // White space alone is a separator for records, and would match the text's own.
        if let Cow::Owned(escaped) = printable(value)
            && !value.trim().is_empty()
        {
            text = text.replace(value, &escaped);
        }
    }
    text
}

/// Opens the destinations of several reports. Fails if two are the same.
pub(crate) fn open_all<const N: usize>(
    targets: [(&str, &Option<PathBuf>); N],
) -> Result<[Option<Sink>; N], Failure> {
    let given: Vec<(&str, &Path)> =
        targets.iter().filter_map(|(flag, path)| path.as_deref().map(|path| (*flag, path))).collect();
    for (index, (flag, path)) in given.iter().enumerate() {
        if let Some((other, _)) = given[..index].iter().find(|(_, earlier)| earlier == path) {
            return Err(Failure::usage(format!(
                "{other} and {flag} both write to {}; give each its own file",
                path.display()
            )));
        }
    }
    let mut sinks = [const { None }; N];
    for (sink, (_, path)) in sinks.iter_mut().zip(targets) {
        *sink = path.as_deref().map(Sink::open).transpose()?;
    }
    Ok(sinks)
}

/// Where a report goes: a file, or standard output for `-`.
#[derive(Debug)]
pub(crate) struct Sink {
    path: Option<PathBuf>,
}

impl Sink {
    /// Checks before the search that the report can be written after it. Until then an existing file keeps its content, and a new one
    /// does not exist, so a run that ends early leaves no empty report.
    pub(crate) fn open(target: &Path) -> Result<Self, Failure> {
        if target == Path::new("-") {
            return Ok(Self { path: None });
        }
        let is_new = !target.exists();
        let opened = OpenOptions::new().append(true).create(true).open(target);
        // The target may be a link to a file that did not exist.
        let checked =
            opened.and_then(|_| if is_new { fs::remove_file(target.canonicalize()?) } else { Ok(()) });
        checked.map_err(|error| Failure::output(target, &error))?;
        Ok(Self { path: Some(target.to_owned()) })
    }

    /// Whether it is standard output.
    pub(crate) fn is_stdout(&self) -> bool {
        self.path.is_none()
    }

    /// Writes the whole report.
    pub(crate) fn write(&self, content: &str) -> Result<(), Failure> {
        match &self.path {
            None => print(content),
            Some(path) => fs::write(path, content).map_err(|error| Failure::output(path, &error)),
        }
    }

    /// Atomically replaces a file that the next run reads, so that a full disk or a kill leaves the old
    /// content.
    #[cfg(feature = "suite")]
    pub(crate) fn replace(&self, content: &str) -> Result<(), Failure> {
        let Some(path) = self.path.as_ref().filter(|path| path.is_file()) else { return self.write(content) };
        let replaced = path.canonicalize().and_then(|path| {
            let mut beside = path.clone().into_os_string();
            beside.push(format!(".{}.new", std::process::id()));
            fs::write(&beside, content)?;
            fs::rename(&beside, path)
        });
        replaced.map_err(|error| Failure::output(path, &error))
    }

    /// Reports that there is nothing to write.
    pub(crate) fn leave(&self, reason: &str) -> Result<(), Failure> {
        let Some(path) = &self.path else {
            say(reason);
            return Ok(());
        };
        say(&format!("{}: not written: {reason}", path.display()));
        Ok(())
    }
}

/// Writes `json` to the `--json` destination, and prints `text` unless the JSON went to standard output.
pub(crate) fn report(sink: Option<&Sink>, json: &serde_json::Value, text: &str) -> Result<(), Failure> {
    if let Some(sink) = sink {
        sink.write(&printable_json(&format!("{json:#}\n")))?;
    }
    if sink.is_some_and(Sink::is_stdout) { Ok(()) } else { print(text) }
}
