//! Command lines as people type them for Kafka's tools.

use std::ffi::{OsStr, OsString};

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command};

use crate::unsupported::{REFUSED, refusal};

/// The most bytes in a file of arguments.
const WORDS_BYTES_MAX: u64 = 1 << 20;

/// What all tools' parsers share. It is used as `#[command(like_kafka("topics"))]`.
pub(crate) trait LikeKafka {
    /// Adds `--version` and the options that are refused. Allows prefixes of names, and repeated switches.
    fn like_kafka(self, tool: &str) -> Self;
}

impl LikeKafka for Command {
    fn like_kafka(self, tool: &str) -> Self {
        let mut command =
            self.version(env!("CARGO_PKG_VERSION")).infer_long_args(true).infer_subcommands(true);
        // The storage tool's refused options belong to `format`, which checks them itself.
        for entry in REFUSED.iter().filter(|entry| entry.tool == tool && tool != "storage") {
            let options = entry.names.iter().filter(|name| !name.contains(' '));
            command = command.args(options.filter_map(|name| name.strip_prefix("--")).map(|long| {
                let refuse = Refuse { long, reason: entry.reason };
                Arg::new(long)
                    .long(long)
                    .hide(true)
                    .num_args(0..=1)
                    .default_missing_value("")
                    .value_parser(refuse)
            }));
        }
        command.mut_args(|arg| match arg.get_action() {
            ArgAction::SetTrue => {
                let id = arg.get_id().clone();
                arg.overrides_with(id)
            }
            _ => arg,
        })
    }
}

/// Fails as soon as its option is read, before any other complaint.
#[derive(Clone)]
struct Refuse {
    long: &'static str,
    reason: &'static str,
}

impl TypedValueParser for Refuse {
    type Value = bool;

    fn parse_ref(&self, _: &Command, _: Option<&Arg>, _: &OsStr) -> Result<bool, clap::Error> {
        let message = refusal(&format!("--{}", self.long), self.reason);
        Err(clap::Error::raw(ErrorKind::InvalidValue, format!("{message}\n")))
    }
}

/// Rewrites what Kafka's parsers accept and clap does not. `words` follow the name of `tool`.
///
/// - `-topic` becomes `--topic`.
/// - An option that needs a value takes a word that starts with one dash, such as an id, except `-h`.
/// - In `storage`, `@FILE` stands for the lines of that file.
///
/// # Errors
/// If such a file cannot be read.
pub fn respell(tool: &Command, words: Vec<OsString>) -> Result<Vec<OsString>, clap::Error> {
    let words = if tool.get_name() == "storage" { with_files(words)? } else { words };
    let (mut command, mut respelled, mut words) = (tool, Vec::new(), words.into_iter().peekable());
    while let Some(word) = words.next() {
        let text = word.to_str().unwrap_or_default();
        let bare = text.strip_prefix("--").or(text.strip_prefix('-')).unwrap_or_default();
        let name = bare.split('=').next().unwrap_or_default();
        let is_named = |arg: &&Arg| {
            arg.get_long() == Some(name) || arg.get_all_aliases().is_some_and(|all| all.contains(&name))
        };
        let arg = command.get_arguments().find(is_named);
        if arg.is_none() && !matches!(name, "help" | "version") {
            command = command.find_subcommand(text).unwrap_or(command);
            respelled.push(word);
            continue;
        }
        let mut option = OsString::from(format!("--{bare}"));
        let needs_value = |arg: &Arg| {
            arg.get_action().takes_values() && arg.get_num_args().is_none_or(|count| count.min_values() > 0)
        };
        let is_value = |next: &OsString| {
            let next = next.to_string_lossy();
            next.starts_with('-') && !next.starts_with("--") && !matches!(&*next, "-h" | "-help")
        };
        if let Some(value) =
            words.next_if(|next| bare == name && arg.is_some_and(needs_value) && is_value(next))
        {
            option.push("=");
            option.push(value);
        }
        respelled.push(option);
    }
    Ok(respelled)
}

fn with_files(words: Vec<OsString>) -> Result<Vec<OsString>, clap::Error> {
    let mut all = Vec::new();
    for word in words {
        let Some(path) = word.to_str().and_then(|word| word.strip_prefix('@')) else {
            all.push(word);
            continue;
        };
        let text = crate::input::read(path.as_ref(), WORDS_BYTES_MAX);
        let text = text.map_err(|error| clap::Error::raw(ErrorKind::Io, format!("{error}\n")))?;
        all.extend(text.lines().map(OsString::from));
    }
    Ok(all)
}
