//! `highwater cluster fault`: faults on single messages. These commands share the socket of [`control`](crate::control).
//!
//! ```text
//! {"command":"fault","add":"drop Produce response"}   → {"ok":true,"done":"fault 1: drop Produce response"}
//! {"command":"fault","release":1}                     → {"ok":true,"done":"released 1 message"}
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use highwater_proxy::{Messages, Rule, RuleId, RuleStatus};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::ClusterError;
use crate::control::{self, Done};
use crate::state::listed;

/// The longest that `wait` may be told to wait.
const WAIT_MAX: Duration = Duration::from_secs(3600);

/// The most faults that a cluster keeps. Every message is compared with those that are not spent.
const FAULTS_MAX: usize = 1000;

/// What `highwater cluster fault` is told.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum FaultArguments {
    /// Add a fault, such as `drop Produce response`
    #[command(after_help = RULES)]
    Add {
        /// The rule, as one argument or as several
        #[arg(value_name = "RULE", required = true, allow_negative_numbers = true)]
        words: Vec<String>,
    },
    /// Show the faults, what they have matched and hold, and what the checks of passing messages have found
    List {
        /// Write the list as JSON; to standard output without FILE or with `-`
        #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-")]
        json: Option<PathBuf>,
    },
    /// Wait until a fault has matched a message, and print that message
    Wait {
        /// The fault's number; by default the latest
        fault: Option<u64>,
        /// Fail after this long
        #[arg(long, value_name = "TIME", default_value = "30s", value_parser = timeout)]
        timeout: Duration,
    },
    /// Deliver the messages that a fault holds
    Release {
        /// The fault's number; by default all
        fault: Option<u64>,
    },
    /// Remove a fault, and deliver the messages that it holds
    Clear {
        /// The fault's number; by default all
        fault: Option<u64>,
    },
}

const RULES: &str = "\
A rule is: ACTION [next N | all] MESSAGE [request | response] [from PEER] [to PEER] [FIELD=VALUE]...
  ACTION   hold, delay TIME, drop, error CODE, repeat, copy, shift N, watch
  MESSAGE  one of Kafka's APIs, one of ZooKeeper's operations or packets, or any
  PEER     n1, n2, ..., nodes, clients
  FIELD    topic, partition, group, client-id, epoch, records, ...

Examples:
  drop Produce response                                  the broker writes, and the client never learns it
  error NOT_ENOUGH_REPLICAS Produce request topic=orders the broker never sees the request
  delay 2s all Fetch response to clients records=yes
  hold OffsetCommit request group=billing";

fn timeout(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(text).ok().filter(|time| *time <= WAIT_MAX);
    time.ok_or_else(|| "expected a time of at most 1h, such as 30s".to_owned())
}

/// The same on the socket, beside `"command":"fault"`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    Add(String),
    List { json: bool },
    Wait { fault: Option<u64>, timeout_ms: u64 },
    Release(Option<u64>),
    Clear(Option<u64>),
}

/// Sends a command to the cluster in a directory, and returns the text to print.
pub(crate) fn give(arguments: &FaultArguments, directory: &Path) -> Result<String, ClusterError> {
    let (request, waits) = match *arguments {
        FaultArguments::Add { ref words } => (Request::Add(words.join(" ")), Duration::ZERO),
        FaultArguments::List { ref json } => (Request::List { json: json.is_some() }, Duration::ZERO),
        FaultArguments::Wait { fault, timeout } => {
            (Request::Wait { fault, timeout_ms: timeout.as_millis() as u64 }, timeout)
        }
        FaultArguments::Release { fault } => (Request::Release(fault), Duration::ZERO),
        FaultArguments::Clear { fault } => (Request::Clear(fault), Duration::ZERO),
    };
    let mut line = json!(request);
    line["command"] = json!("fault");
    let done = control::exchange(directory, &line, waits)?;
    let text = done.done.unwrap_or_default();
    match arguments {
        _ if !done.ok => Err(ClusterError::Failed(text)),
        FaultArguments::List { json: Some(path) } if path != Path::new("-") => {
            std::fs::write(path, text + "\n").map_err(|error| {
                ClusterError::Refused(format!("{}: cannot be written: {error}", path.display()))
            })?;
            give(&FaultArguments::List { json: None }, directory)
        }
        _ => Ok(text),
    }
}

fn parse(rule: &str) -> Result<Rule, String> {
    rule.parse()
        .map_err(|error| format!("the rule {rule:?}: {error} (see `highwater cluster fault add --help`)"))
}

/// The faults of a running cluster.
#[derive(Debug, Clone)]
pub(crate) struct Faults {
    /// `None` without `--message-faults`.
    pub(crate) messages: Option<Messages>,
    pub(crate) nodes: Vec<i32>,
}

impl Faults {
    /// Runs a line from the socket. `None` if it is another kind of command.
    pub(crate) async fn serve(&self, line: &[u8]) -> Option<Done> {
        let mut fields: serde_json::Map<String, Value> = serde_json::from_slice(line).ok()?;
        fields.remove("command").filter(|command| command == "fault")?;
        let done = match (serde_json::from_value(fields.into()), &self.messages) {
            (Ok(request), Some(messages)) => self.carry_out(messages, request).await,
            (Ok(_), None) => {
                Err("this cluster takes no faults on messages. Start it with --message-faults.".to_owned())
            }
            (Err(error), _) => Err(format!(
                r#"{error}; expected a command such as {{"command":"fault","add":"drop Produce response"}}"#
            )),
        };
        Some(done.unwrap_or_else(Done::refused))
    }

    async fn carry_out(&self, messages: &Messages, request: Request) -> Result<Done, String> {
        let rules = messages.rules();
        // The faults that a command names.
        let named = |fault: Option<u64>| {
            let all = rules.iter().map(|status| status.id);
            let found: Vec<RuleId> = all.filter(|id| fault.is_none_or(|fault| id.0 == fault)).collect();
            match fault {
                Some(fault) if found.is_empty() => {
                    Err(format!("there is no fault {fault}; `highwater cluster fault list` shows them"))
                }
                _ => Ok(found),
            }
        };
        Ok(Done::saying(match request {
            Request::Add(_) if rules.len() >= FAULTS_MAX => {
                return Err(format!(
                    "there are {FAULTS_MAX} faults already; `highwater cluster fault clear` removes them"
                ));
            }
            Request::Add(rule) => {
                let rule = parse(&rule)?;
                if let Some(node) = rule.nodes().into_iter().find(|node| !self.nodes.contains(node)) {
                    return Err(format!("found node {node}, expected one of {}", listed(&self.nodes)));
                }
                format!("fault {}: {rule}", messages.add(rule.clone()))
            }
            Request::List { json: true } => format!("{:#}", as_json(messages, &rules)),
            Request::List { json: false } => as_text(messages, &rules),
            Request::Wait { fault, timeout_ms } => {
                let id = named(fault)?.pop().ok_or("there is no fault to wait for; add one first")?;
                let time = Duration::from_millis(timeout_ms).min(WAIT_MAX);
                let failure = match tokio::time::timeout(time, messages.until_matched(id)).await {
                    Ok(Some(status)) => return Ok(Done::saying(status.first.unwrap_or_default())),
                    Ok(None) => format!("fault {id} was removed before it matched a message"),
                    Err(_) => {
                        format!("fault {id} has matched no message in {}", humantime::format_duration(time))
                    }
                };
                return Ok(Done { ok: false, ..Done::saying(failure) });
            }
            Request::Release(fault) => {
                format!(
                    "released {}",
                    counted(named(fault)?.into_iter().map(|id| messages.release(id)).sum(), "message")
                )
            }
            Request::Clear(fault) => {
                format!(
                    "removed {}",
                    counted(named(fault)?.into_iter().filter_map(|id| messages.remove(id)).count(), "fault")
                )
            }
        }))
    }
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn as_text(messages: &Messages, rules: &[RuleStatus]) -> String {
    let (all_held, mut lines) = (messages.held(), Vec::new());
    for RuleStatus { id, rule, matched, first, .. } in rules {
        lines.push(format!("fault {id}: {rule} (matched {matched})"));
        lines.extend(first.iter().map(|first| format!("  first  {first}")));
        let held = all_held.iter().filter(|held| held.rule == *id);
        lines.extend(
            held.map(|held| format!("  {}   {}", if held.is_lost { "lost" } else { "held" }, held.message)),
        );
    }
    lines.extend(rules.is_empty().then(|| "no faults".to_owned()));
    let (checks, violations) = (messages.checked().values().sum::<u64>(), messages.violations());
    lines.push(format!(
        "{} in {}",
        counted(violations.len(), "violation"),
        counted(checks as usize, "check")
    ));
    lines.extend(violations.iter().map(ToString::to_string));
    lines.join("\n")
}

fn as_json(messages: &Messages, rules: &[RuleStatus]) -> Value {
    let all_held = messages.held();
    let faults = rules.iter().map(|RuleStatus { id, rule, matched, first, .. }| {
        let held = all_held.iter().filter(|held| held.rule == *id);
        let held: Vec<Value> =
            held.map(|held| json!({"message": held.message, "lost": held.is_lost})).collect();
        json!({"id": id.0, "rule": rule.to_string(), "matched": matched, "first": first, "held": held})
    });
    let violations = messages.violations().into_iter().map(|one| {
        let shown: Vec<String> = one.messages.iter().map(ToString::to_string).collect();
        json!({"clause": one.clause, "what": one.what, "messages": shown})
    });
    json!({"faults": Value::from_iter(faults), "checks": messages.checked(), "violations": Value::from_iter(violations)})
}
