//! The one-line form of a rule.

use std::fmt;
use std::iter::Peekable;
use std::str::{FromStr, SplitWhitespace};
use std::time::Duration;

use highwater_wire::ApiKey;

use super::{Action, Condition, Peers, Rule};
use crate::message::{Field, Kind, Side, Type, Value};
use crate::protocols::names;

const DELAY_MAX: Duration = Duration::from_secs(3600);

/// Why a line is not a rule: what was found, and what was expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleError(String);

impl fmt::Display for RuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for RuleError {}

fn found(word: Option<&str>, expected: &str) -> RuleError {
    let found = word.map_or_else(|| "the end of the rule".to_owned(), |word| format!("{word:?}"));
    RuleError(format!("found {found}, expected {expected}"))
}

/// Suggests the names that begin like `word`.
fn similar(word: &str, names: impl Iterator<Item = impl AsRef<str>>) -> String {
    let start: String = word.to_lowercase().chars().take(5).collect();
    let close = names.filter(|name| !start.is_empty() && name.as_ref().to_lowercase().starts_with(&start));
    let close: Vec<String> = close.take(6).map(|name| name.as_ref().to_owned()).collect();
    if close.is_empty() { String::new() } else { format!("; did you mean {}?", close.join(" or ")) }
}

type Words<'a> = Peekable<SplitWhitespace<'a>>;

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(line: &str) -> Result<Self, RuleError> {
        let words = &mut line.split_whitespace().peekable();
        let (action, error) = match words.next() {
            Some("hold") => (Action::Hold, None),
            Some("delay") => (Action::Delay(delay(words.next())?), None),
            Some("drop") => (Action::Drop, None),
            Some("repeat") => (Action::Repeat, None),
            Some("copy") => (Action::Copy, None),
            Some("error") => (Action::Error(0), words.next()),
            Some("shift") => (Action::Shift(offsets(words.next())?), None),
            Some("watch") => (Action::Watch, None),
            other => {
                return Err(found(
                    other,
                    "an action: hold, delay, drop, repeat, copy, error, shift or watch",
                ));
            }
        };
        let count = count(words)?;
        let (kinds, side) = kinds(words)?;
        let mut rule = Self { action, count, kinds, side, from: None, to: None, conditions: Vec::new() };
        while let Some(word) = words.next() {
            match word {
                "from" if rule.from.is_none() => rule.from = Some(peers(words.next())?),
                "to" if rule.to.is_none() => rule.to = Some(peers(words.next())?),
                _ => rule.conditions.push(condition(word, &rule.kinds)?),
            }
        }
        rule.check()?;
        if let (Action::Error(code), Some(&kind)) = (&mut rule.action, rule.kinds.first()) {
            *code = error_code(error, kind)?;
            if *code == 0 {
                return Err(found(error, "an error"));
            }
        }
        Ok(rule)
    }
}

impl Rule {
    /// Rejects what no real network or peer could cause, and rules that can never match.
    fn check(&self) -> Result<(), RuleError> {
        let all =
            |is: &dyn Fn(Kind) -> bool| !self.kinds.is_empty() && self.kinds.iter().all(|kind| is(*kind));
        let is_kafka = all(&|kind| matches!(kind, Kind::Api(_)));
        let is_kafka_request = is_kafka && self.side == Some(Side::Request);
        let server = match self.side {
            Some(Side::Request) => self.to,
            Some(Side::Response) => self.from,
            None => None,
        };
        let why = match self.action {
            _ if server == Some(Peers::Clients) => {
                "clients send requests and receive responses: swap `from` and `to`, or `request` and `response`"
            }
            Action::Repeat if !is_kafka_request && !all(&|kind| kind == Kind::Notification) => {
                "only Kafka's requests and ZooKeeper's notifications can be repeated: nothing else is ever sent twice"
            }
            Action::Copy if !is_kafka_request => {
                "only Kafka's requests can be copied: nothing else is ever sent again on a new connection"
            }
            Action::Error(_) if !all(&names::has_errors) => {
                "an error needs a request or response whose error code the proxy knows, such as `Produce response`"
            }
            Action::Error(_) if !is_kafka && !all(&|kind| matches!(kind, Kind::Operation(_))) => {
                "Kafka and ZooKeeper have different error codes: give each its own rule"
            }
            Action::Shift(_)
                if self.kinds != [Kind::Api(ApiKey::Fetch.key())] || self.side != Some(Side::Response) =>
            {
                "only the offsets in a `Fetch response` can be shifted"
            }
            _ => return Ok(()),
        };
        Err(RuleError(why.to_owned()))
    }
}

fn delay(word: Option<&str>) -> Result<Duration, RuleError> {
    let time = word.and_then(|word| humantime::parse_duration(word).ok());
    let time =
        time.filter(|time| !time.is_zero() && *time <= DELAY_MAX && time.subsec_nanos() % 1_000_000 == 0);
    time.ok_or_else(|| found(word, "a delay from 1ms to 1h, such as 200ms"))
}

fn offsets(word: Option<&str>) -> Result<i64, RuleError> {
    let count = word.and_then(|word| word.parse().ok()).filter(|count| *count > 0);
    count.ok_or_else(|| found(word, "a number of offsets, from 1"))
}

fn count(words: &mut Words<'_>) -> Result<Option<u64>, RuleError> {
    match words.next_if(|word| matches!(*word, "all" | "next")) {
        Some("all") => Ok(None),
        Some(_) => match words.next_if(|word| word.starts_with(|c: char| c.is_ascii_digit() || c == '-')) {
            Some(word) => match word.parse() {
                Ok(count @ 1..) => Ok(Some(count)),
                _ => Err(found(Some(word), "a number of messages, from 1")),
            },
            None => Ok(Some(1)),
        },
        None => Ok(Some(1)),
    }
}

fn kinds(words: &mut Words<'_>) -> Result<(Vec<Kind>, Option<Side>), RuleError> {
    let expected =
        "a message, such as `Produce response`, `setData request`, `COMMIT`, `notification` or `any`";
    let list = words.next().ok_or_else(|| found(None, expected))?;
    let side = words.next_if(|word| matches!(*word, "request" | "response"));
    let side = side.map(|word| if word == "request" { Side::Request } else { Side::Response });
    if list == "any" {
        return Ok((Vec::new(), side));
    }
    let kind = |name: &str| match (names::kind(name, side.is_some()), names::kind(name, side.is_none())) {
        (Some(kind), _) => Ok(kind),
        (None, Some(_)) if side.is_none() => {
            Err(RuleError(format!("add `request` or `response` after {name}")))
        }
        (None, Some(_)) => {
            Err(RuleError(format!("{name} is neither a request nor a response: remove that word")))
        }
        (None, None) => {
            let all = [true, false].into_iter().flat_map(names::named).map(|(_, name)| *name);
            Err(found(Some(name), &format!("{expected}{}", similar(name, all))))
        }
    };
    Ok((list.split(',').map(kind).collect::<Result<_, _>>()?, side))
}

fn peers(word: Option<&str>) -> Result<Peers, RuleError> {
    let node = |word: &str| word.strip_prefix('n').unwrap_or(word).parse().ok().filter(|id| *id >= 0);
    match word {
        Some("nodes") => Ok(Peers::Nodes),
        Some("clients") => Ok(Peers::Clients),
        _ => word
            .and_then(node)
            .map(Peers::Node)
            .ok_or_else(|| found(word, "a node such as n1, `nodes` or `clients`")),
    }
}

fn error_code(word: Option<&str>, kind: Kind) -> Result<i64, RuleError> {
    let (name, all) = (word.unwrap_or_default(), names::errors(kind));
    let named = all.iter().find(|(_, other)| other.eq_ignore_ascii_case(name)).map(|(code, _)| *code);
    named.or_else(|| name.parse::<i16>().ok().map(i64::from)).ok_or_else(|| {
        let example = if matches!(kind, Kind::Api(_)) { "REQUEST_TIMED_OUT" } else { "NONODE" };
        let similar = similar(name, all.iter().map(|(_, name)| name));
        found(word, &format!("an error's number or name, such as {example}{similar}"))
    })
}

fn condition(word: &str, kinds: &[Kind]) -> Result<Condition, RuleError> {
    let Some((name, text)) = word.split_once('=').filter(|(_, text)| !text.is_empty()) else {
        return Err(found(Some(word), "one `from PEER`, one `to PEER`, FIELD=VALUE or FIELD!=VALUE"));
    };
    let (name, is_equal) = name.strip_suffix('!').map_or((name, true), |name| (name, false));
    let mut fields: Vec<Field> = match kinds {
        [] => vec![Field::ClientId, Field::Topic, Field::Partition, Field::Group, Field::Path, Field::Epoch],
        _ => Vec::new(),
    };
    for field in kinds.iter().flat_map(|kind| names::fields(*kind)) {
        fields.extend((!fields.contains(&field)).then_some(field));
    }
    let Some(&field) = fields.iter().find(|field| field.word() == name) else {
        let known: Vec<&str> = fields.iter().map(|field| field.word()).collect();
        let known = if known.is_empty() { "it has none".to_owned() } else { known.join(", ") };
        return Err(found(Some(name), &format!("a field of this message: {known}")));
    };
    let number = |number: Option<i64>, expected: &str| {
        number.map(Value::Number).ok_or_else(|| found(Some(text), &format!("{expected} for {name}")))
    };
    let value = match field.value_type() {
        Type::Text => Value::text(text),
        Type::Number => number(text.parse().ok(), "a number")?,
        Type::Flag => number(
            ["no", "yes"].iter().zip(0..).find(|(word, _)| **word == text).map(|(_, is)| is),
            "yes or no",
        )?,
        Type::Zxid => {
            let hex = text.strip_prefix("0x").and_then(|digits| i64::from_str_radix(digits, 16).ok());
            number(hex.filter(|zxid| *zxid >= 0), "a number such as 0x100000001")?
        }
        Type::Error => Value::Number(error_code(Some(text), first(kinds))?),
    };
    Ok(Condition { field, is_equal, value })
}

/// The kind whose protocol names a rule's errors.
fn first(kinds: &[Kind]) -> Kind {
    kinds.first().copied().unwrap_or(Kind::Api(0))
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.action {
            Action::Hold => f.write_str("hold"),
            Action::Delay(time) if time.subsec_millis() == 0 => write!(f, "delay {}s", time.as_secs()),
            Action::Delay(time) => write!(f, "delay {}ms", time.as_millis()),
            Action::Drop => f.write_str("drop"),
            Action::Repeat => f.write_str("repeat"),
            Action::Copy => f.write_str("copy"),
            Action::Error(code) => write!(f, "error {}", names::error_name(first(&self.kinds), code)),
            Action::Shift(offsets) => write!(f, "shift {offsets}"),
            Action::Watch => f.write_str("watch"),
        }?;
        match self.count {
            None => f.write_str(" all")?,
            Some(1) => {}
            Some(count) => write!(f, " next {count}")?,
        }
        let kinds: Vec<String> = self.kinds.iter().map(|kind| names::name(*kind)).collect();
        write!(f, " {}", if kinds.is_empty() { "any".to_owned() } else { kinds.join(",") })?;
        self.side.iter().try_for_each(|side| write!(f, " {}", side.word()))?;
        for (word, peers) in [("from", self.from), ("to", self.to)] {
            match peers {
                None => {}
                Some(Peers::Node(id)) => write!(f, " {word} n{id}")?,
                Some(Peers::Nodes) => write!(f, " {word} nodes")?,
                Some(Peers::Clients) => write!(f, " {word} clients")?,
            }
        }
        for Condition { field, is_equal, value } in &self.conditions {
            let value = match value {
                Value::Text(text) => text.to_string(),
                other => other.spelled(*field, first(&self.kinds)),
            };
            write!(f, " {}{}={value}", field.word(), if *is_equal { "" } else { "!" })?;
        }
        Ok(())
    }
}
