//! The shell's grammar: the options and commands of `zkCli.sh`, and the list of those that are refused.
//! `.ci/zookeeper-shell` compares them with ZooKeeper's jar.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::error::ErrorKind;
use clap::{ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use highwater_jute::{Acl, Id};

use super::session::Options;
use super::shown::PERMISSIONS;
use crate::output::{self, Failure};

const NO_QUOTAS: &str = "Highwater's servers neither count nor enforce quotas";

/// The commands of `zkCli.sh` that are refused, and why.
const REFUSED: [(&str, &str); 3] =
    [("setquota", NO_QUOTAS), ("listquota", NO_QUOTAS), ("delquota", NO_QUOTAS)];

/// A line of the shell.
#[derive(Debug, Parser)]
#[command(name = "", multicall = true, max_term_width = 110, about = None)]
pub(super) enum Line {
    #[command(flatten)]
    Remote(Remote),
    /// Close the session and open a new one
    Connect {
        #[arg(value_name = "HOST:PORT,…")]
        servers: Option<String>,
    },
    /// Close the session
    Close,
    /// List the last lines
    History,
    /// Run a line from the history again
    Redo { number: usize },
    /// Say whether watch events are printed, or switch that
    Printwatches { switch: Option<Switch> },
    /// Print the shell's version
    Version,
    /// Leave the shell
    #[command(alias = "exit")]
    Quit,
}

/// A command that needs a server.
#[derive(Debug, Subcommand)]
pub(super) enum Remote {
    /// List a node's children
    Ls {
        /// Also print the node's stat
        #[arg(short)]
        stat: bool,
        /// Watch for a change of the children
        #[arg(short)]
        watch: bool,
        /// List the whole subtree, as paths
        #[arg(short = 'R')]
        recursive: bool,
        /// Print help
        #[arg(short = '?', action = ArgAction::Help)]
        usage: Option<bool>,
        #[arg(value_parser = path)]
        path: String,
        /// The old way to say -w
        #[arg(hide = true)]
        watching: Option<String>,
    },
    /// Print a node's data
    Get {
        /// Also print the node's stat
        #[arg(short)]
        stat: bool,
        /// Watch for a change
        #[arg(short)]
        watch: bool,
        /// Print it in Base64
        #[arg(short)]
        base64: bool,
        /// Print it as a hexadecimal dump
        #[arg(short = 'x')]
        hex: bool,
        #[arg(value_parser = path)]
        path: String,
        /// The old way to say -w
        #[arg(hide = true)]
        watching: Option<String>,
    },
    /// Create a node
    Create {
        /// Sequential: append an increasing number to the name
        #[arg(short)]
        sequential: bool,
        /// Ephemeral: delete the node when this session ends
        #[arg(short)]
        ephemeral: bool,
        /// Container: delete the node after its last child
        #[arg(short, conflicts_with_all = ["sequential", "ephemeral", "ttl"])]
        container: bool,
        /// Delete the node after this many milliseconds without children or changes
        #[arg(short, conflicts_with = "ephemeral", value_parser = clap::value_parser!(i64).range(1..1 << 40))]
        ttl: Option<i64>,
        path: String,
        data: Option<String>,
        /// SCHEME:ID:PERMISSIONS,… with permissions from cdrwa
        #[arg(value_parser = acls, default_value = "world:anyone:cdrwa")]
        acl: Acls,
    },
    /// Set a node's data
    Set {
        /// Print the node's new stat
        #[arg(short)]
        stat: bool,
        /// Only if the node has this version
        #[arg(short, default_value_t = -1, hide_default_value = true)]
        version: i32,
        /// The data is in Base64
        #[arg(short)]
        base64: bool,
        #[arg(value_parser = path)]
        path: String,
        data: String,
    },
    /// Delete a node that has no children
    Delete {
        /// Only if the node has this version
        #[arg(short, default_value_t = -1, hide_default_value = true)]
        version: i32,
        #[arg(value_parser = path)]
        path: String,
    },
    /// Delete a node and its subtree
    Deleteall {
        /// How many nodes to delete in one transaction
        #[arg(short, default_value_t = 1000)]
        batch: i32,
        #[arg(value_parser = path)]
        path: String,
    },
    /// Print a node's stat
    Stat {
        /// Watch for a change, or for its creation
        #[arg(short)]
        watch: bool,
        #[arg(value_parser = path)]
        path: String,
        /// The old way to say -w
        #[arg(hide = true)]
        watching: Option<String>,
    },
    /// Make the connected server catch up with its leader
    Sync {
        #[arg(value_parser = path)]
        path: String,
    },
    /// Print a node's ACL
    #[command(name = "getAcl")]
    GetAcl {
        /// Also print the node's stat
        #[arg(short)]
        stat: bool,
        #[arg(value_parser = path)]
        path: String,
    },
    /// Replace a node's ACL
    #[command(name = "setAcl")]
    SetAcl {
        /// Print the node's new stat
        #[arg(short)]
        stat: bool,
        /// Only if the ACL has this version
        #[arg(short, default_value_t = -1, hide_default_value = true)]
        version: i32,
        /// Also for the whole subtree
        #[arg(short = 'R')]
        recursive: bool,
        #[arg(value_parser = path)]
        path: String,
        /// SCHEME:ID:PERMISSIONS,… with permissions from cdrwa
        #[arg(value_parser = acls)]
        acl: Acls,
    },
    /// Authenticate, as in: addauth digest NAME:PASSWORD
    Addauth {
        scheme: String,
        #[arg(required_if_eq("scheme", "digest"))]
        auth: Option<String>,
    },
    /// List this connection's identities
    Whoami,
    /// List this session's ephemeral nodes
    #[command(name = "getEphemerals")]
    GetEphemerals {
        #[arg(value_parser = path, default_value = "/")]
        prefix: String,
    },
    /// Count a node's descendants
    #[command(name = "getAllChildrenNumber")]
    GetAllChildrenNumber {
        #[arg(value_parser = path)]
        path: String,
    },
    /// Watch a node until the watch is removed
    #[command(name = "addWatch")]
    AddWatch {
        #[arg(short, ignore_case = true, default_value = "PERSISTENT_RECURSIVE")]
        mode: WatchMode,
        #[arg(value_parser = path)]
        path: String,
    },
    /// Remove this session's watches on a node
    Removewatches {
        /// Those for its children
        #[arg(short)]
        children: bool,
        /// Those for its data
        #[arg(short)]
        data: bool,
        /// Persistent ones
        #[arg(short)]
        persistent: bool,
        /// Persistent recursive ones
        #[arg(short)]
        recursive: bool,
        /// All kinds, which is the default
        #[arg(short)]
        any: bool,
        /// Forget them even if no server can be reached
        #[arg(short)]
        local: bool,
        #[arg(value_parser = path)]
        path: String,
    },
    /// Print the ensemble's members
    Config {
        /// Only the version and the client addresses
        #[arg(short)]
        clients: bool,
        /// Watch for a change
        #[arg(short)]
        watch: bool,
        /// Also print the stat
        #[arg(short)]
        stat: bool,
    },
    /// Change the ensemble's members, on servers that allow it
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
    Reconfig {
        /// Also print the stat
        #[arg(short)]
        stat: bool,
        /// Only if the configuration has this hexadecimal version
        #[arg(short, value_parser = |text: &str| i64::from_str_radix(text, 16))]
        version: Option<i64>,
        /// A file with all the new server.N lines
        #[arg(long, group = "change", conflicts_with_all = ["members", "add", "remove"])]
        file: Option<PathBuf>,
        /// All the new members: server.N=HOST:PORT:PORT;PORT,…
        #[arg(long, group = "change", conflicts_with_all = ["add", "remove"])]
        members: Option<String>,
        /// Members to add, in the same form
        #[arg(long, group = "change")]
        add: Option<String>,
        /// The ids of members to remove
        #[arg(long, group = "change")]
        remove: Option<String>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Switch {
    On,
    Off,
}

/// In the order of their numbers on the wire.
#[derive(Debug, Clone, Copy, ValueEnum)]
#[value(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum WatchMode {
    Persistent,
    PersistentRecursive,
}

/// An ACL, as one argument.
#[derive(Debug, Clone)]
pub(super) struct Acls(pub(super) Vec<Acl>);

fn refuse(word: &str) -> Result<(), Failure> {
    let refused = REFUSED.iter().find(|(name, _)| *name == word);
    refused.map_or(Ok(()), |(name, why)| Err(Failure::usage(format!("{name} is not supported: {why}"))))
}

/// Applies the options that `zkCli.sh` takes before a command, and returns the command.
pub(super) fn take_options<'a>(
    mut words: &'a [String],
    options: &mut Options,
) -> Result<&'a [String], Failure> {
    while let [option, rest @ ..] = words
        && option.starts_with('-')
    {
        words = rest;
        let mut value = |what: &str| {
            let (value, rest) = words
                .split_first()
                .ok_or_else(|| Failure::usage(format!("{option}: found nothing, expected {what}")))?;
            words = rest;
            Ok::<_, Failure>(value)
        };
        match option.as_str() {
            "-server" | "--server" => options.servers.clone_from(value("HOST:PORT")?),
            "-timeout" | "--timeout" => {
                let text = value("milliseconds")?;
                let time =
                    text.parse().map(Duration::from_millis).or_else(|_| humantime::parse_duration(text));
                options.timeout = time.map_err(|_| {
                    Failure::usage(format!("{option}: found {text:?}, expected milliseconds"))
                })?;
            }
            "-client-configuration" | "--client-configuration" => {
                options.configuration = Some(value("a file")?.into())
            }
            "-r" => options.read_only = true,
            // The shell always waits.
            "-waitforconnection" => {}
            _ => return Err(Failure::usage(format!("unknown option {option:?}; see highwater zk --help"))),
        }
    }
    Ok(words)
}

/// Splits a line as `zkCli.sh` does: only a quote that begins a word is special, so JSON needs no quoting.
/// Between double quotes, `\"` is a quote.
pub(super) fn split(mut text: &str) -> Result<Vec<String>, Failure> {
    let mut words = Vec::new();
    loop {
        text = text.trim_ascii_start();
        let Some(first) = text.chars().next() else { return Ok(words) };
        if !matches!(first, '"' | '\'') {
            let (word, rest) =
                text.split_at(text.find(|c: char| c.is_ascii_whitespace()).unwrap_or(text.len()));
            words.push(word.to_owned());
            text = rest;
            continue;
        }
        let inner = &text[1..];
        let mut ends = inner.match_indices(first).map(|(at, _)| at);
        let end = ends.find(|at| first == '\'' || !inner[..*at].ends_with('\\'));
        let end = end.or_else(|| inner.find(first)).ok_or_else(|| Failure::usage("unclosed quote"))?;
        words.push(if first == '"' { inner[..end].replace("\\\"", "\"") } else { inner[..end].to_owned() });
        text = &inner[end + 1..];
    }
}

/// Parses a line. Returns `None` if it asked for help, which has been printed.
pub(super) fn parse(words: &[String]) -> Result<Option<Line>, Failure> {
    let name = words.first().map_or("", String::as_str);
    refuse(name)?;
    // zkCli.sh spells long options with one hyphen.
    let words = words.iter().map(|word| match (name, word.as_str()) {
        ("reconfig", "-file" | "-members" | "-add" | "-remove") => format!("-{word}"),
        _ => word.clone(),
    });
    let grammar = Line::command().mut_subcommands(|command| command.allow_negative_numbers(true));
    match grammar.try_get_matches_from(words).and_then(|matches| Line::from_arg_matches(&matches)) {
        Ok(line) => {
            check(&line).map_err(Failure::usage)?;
            Ok(Some(line))
        }
        Err(help) if help.kind() == ErrorKind::DisplayHelp => output::print(&help.to_string()).map(|()| None),
        Err(refusal) => Err(Failure::usage(refusal.to_string().trim_start_matches("error: ").trim_end())),
    }
}

/// Checks the arguments whose meaning depends on a flag.
fn check(line: &Line) -> Result<(), String> {
    match line {
        // The number completes the last name.
        Line::Remote(Remote::Create { sequential, path: text, .. }) => {
            let checked = path(&format!("{text}{}", if *sequential { "0" } else { "" }));
            checked.map(drop).map_err(|why| format!("{text}: {why}"))
        }
        Line::Remote(Remote::Set { base64, data, .. }) => bytes(data, *base64).map(drop),
        _ => Ok(()),
    }
}

/// The bytes that an argument stands for.
pub(super) fn bytes(text: &str, is_base64: bool) -> Result<Vec<u8>, String> {
    if !is_base64 {
        return Ok(text.into());
    }
    // The padding is optional.
    let padded = format!("{text}{}", "=".repeat((4 - text.len() % 4) % 4));
    STANDARD.decode(padded).map_err(|error| format!("found {text:?}, expected Base64: {error}"))
}

/// Checks a path's form. The server checks its characters.
pub(super) fn path(text: &str) -> Result<String, String> {
    let why = match text.strip_prefix('/') {
        Some("") => return Ok(text.to_owned()),
        None => "Path must start with / character",
        Some(_) if text.ends_with('/') => "Path must not end with / character",
        Some(names) if names.split('/').any(|name| matches!(name, "" | "." | "..")) => {
            "a name is empty, . or .."
        }
        Some(_) => return Ok(text.to_owned()),
    };
    Err(format!("{why}, expected a path such as /a/b"))
}

fn acls(text: &str) -> Result<Acls, String> {
    let entry = |entry: &str| {
        let parts = entry.split_once(':').and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once(':')?)));
        let (scheme, (id, letters)) =
            parts.ok_or_else(|| format!("{entry} does not have the form scheme:id:perm"))?;
        let mut perms = 0;
        for letter in letters.chars() {
            let known = PERMISSIONS.iter().find(|(known, _)| *known == letter);
            perms |=
                known.ok_or_else(|| format!("Unknown perm type: {letter}, expected letters from cdrwa"))?.1;
        }
        Ok(Acl { perms, id: Id { scheme: scheme.to_owned(), id: id.to_owned() } })
    };
    text.split_terminator(',').map(entry).collect::<Result<_, String>>().map(Acls)
}

#[cfg(test)]
mod tests {
    /// `tests/api/flags.txt` does not reach into the shell.
    #[test]
    fn released_commands_parse() {
        let lines = "ls -s -R /a; get -s /a; create -s -e /a; create /a b; set -s -v 1 /a b; delete -v 1 /a; \
            deleteall /a; stat /a; sync /a; quit; exit";
        for line in lines.split("; ") {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert!(matches!(super::parse(&words), Ok(Some(_))), "{line}");
        }
    }
}
