//! Parsing and formatting of ensemble steps.

use std::fmt;

use super::super::{
    Call, Change, Changes, ClientAction, ClientMessage, EnsembleExpectation, Expectation, ForgedNotification,
    Kind, OfEnsemble, ScenarioKind, State, Step,
};
use super::cluster;
use super::words::{OUTCOME_KEYWORDS, Words};
use super::write::duration;
use crate::wording::{join, prefixed, when};

/// Separates the changes of one request.
const AND: &str = "&";

/// Parses an ensemble-only step. Returns `None` if the verb means the same in other kinds of scenario.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Option<Step>, String> {
    let action = match verb {
        "connect" => {
            let client = words.client()?;
            ClientAction::Connect { client, to: words.flag("to").then(|| words.who()).transpose()? }
        }
        "offer" => ClientAction::Offer { client: words.client()? },
        "resign" => ClientAction::Resign { client: words.client()? },
        "expire" => ClientAction::Expire { client: words.client()? },
        "create" | "set" | "delete" => {
            let client = words.client()?;
            ClientAction::Change(Changes {
                client,
                changes: vec![change(verb, words)?],
                fate: words.expected_outcome(&OUTCOME_KEYWORDS),
            })
        }
        "multi" => {
            let client = words.client()?;
            let mut changes = Vec::new();
            while changes.is_empty() || words.flag(AND) {
                changes.push(change(words.word("create, set, delete or check")?, words)?);
            }
            ClientAction::Change(Changes { client, changes, fate: words.expected_outcome(&OUTCOME_KEYWORDS) })
        }
        // Messages between servers are parsed as in a cluster.
        "hold" | "deliver" | "drop" if is_server_message(words) => return Ok(None),
        "hold" => ClientAction::Hold(letter(words)?),
        "deliver" => ClientAction::Deliver(letter(words)?),
        "drop" => ClientAction::Drop(letter(words)?),
        "forge" => {
            return notification(words).map(|notification| Some(Step::ForgeNotification(notification)));
        }
        "expect" => return expectation(words).map(|expectation| Some(Step::Expect(expectation))),
        _ => return Ok(None),
    };
    Ok(Some(Step::Client(action)))
}

/// `/a VALUE…`, depending on the verb.
fn change(verb: &str, words: &mut Words<'_>) -> Result<Change, String> {
    const AFTER: [&str; 7] = ["ephemeral", "sequential", "version", AND, "fails", "refused", "anyhow"];
    let path = path(words.word("a node path")?)?;
    let version =
        |words: &mut Words<'_>| words.flag("version").then(|| words.number("a version number")).transpose();
    Ok(match verb {
        "create" => {
            let value = words.values(&AFTER);
            if value.len() > 1 {
                return Err(format!("found {:?} after the node's data, expected one word of data", value[1]));
            }
            let value = value.into_iter().next().unwrap_or_default();
            let (ephemeral, sequential) = (words.flag("ephemeral"), words.flag("sequential"));
            Change::Create { path, value, ephemeral, sequential }
        }
        "set" => {
            let value = words.word("the node's data")?.to_owned();
            Change::Set { path, value, version: version(words)? }
        }
        "delete" => Change::Delete { path, version: version(words)? },
        "check" => {
            words.exactly("version")?;
            Change::Check { path, version: words.number("a version number")? }
        }
        other => return Err(format!("found {other:?}, expected create, set, delete or check")),
    })
}

fn path(path: &str) -> Result<String, String> {
    let is_path = path.len() > 1 && path.starts_with('/') && !path.ends_with('/') && !path.contains("//");
    if is_path {
        Ok(path.to_owned())
    } else {
        Err(format!("found {path:?}, expected a node path, such as /a/b"))
    }
}

/// `notification NODE -> NODE looking for NODE`, or `following NODE`, or `leading NODE`, `[round=N] [epoch=N] [zxid=N]`.
fn notification(words: &mut Words<'_>) -> Result<ForgedNotification, String> {
    words.exactly(Kind::Notification.word())?;
    let (from, to) = words.arrow()?;
    let state =
        words.choice("looking, following or leading", &State::ALL.map(|state| (state.word(), state)))?;
    if state == State::Looking {
        words.exactly("for")?;
    }
    let mut notification =
        ForgedNotification { from, to, state, leader: words.node()?, round: None, epoch: None, zxid: None };
    while let Some(word) = words.maybe() {
        let (key, term) = word.split_once('=').unwrap_or((word, ""));
        let place = match key {
            "round" => &mut notification.round,
            "epoch" => &mut notification.epoch,
            "zxid" => &mut notification.zxid,
            _ => return Err(format!("found {word:?}, expected round=N, epoch=N or zxid=N")),
        };
        *place = Some(term.parse()?);
    }
    Ok(notification)
}

/// Whether the next word is the kind of a message between servers.
fn is_server_message(words: &Words<'_>) -> bool {
    let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_of(ScenarioKind::Ensemble));
    words.peek().is_some_and(|word| kinds.into_iter().any(|kind| kind.word() == word))
}

/// `KIND CLIENT`.
fn letter(words: &mut Words<'_>) -> Result<ClientMessage, String> {
    let word = words.word("a message kind")?;
    let kind = Call::ALL.into_iter().find(|kind| kind.word() == word).ok_or_else(|| {
        let calls = join(Call::ALL.map(Call::word), ", ");
        let selectors = join(
            Kind::ALL.into_iter().filter(|kind| kind.is_of(ScenarioKind::Ensemble)).map(Kind::word),
            ", ",
        );
        format!(
            "found {word:?}, expected a client message kind: {calls}, or a server message kind: {selectors}"
        )
    })?;
    Ok(ClientMessage { kind, client: words.client()? })
}

/// `NODE ROLE…` as in a quorum, or an ensemble-only expectation with `[at NODE] [for Ns]`.
fn expectation(words: &mut Words<'_>) -> Result<Expectation, String> {
    const ENDS: [&str; 2] = ["at", "for"];
    let start = words.clone();
    let expectation = match words.maybe().unwrap_or_default() {
        word if word.starts_with('/') => {
            let path = path(word)?;
            match words.word("is, missing or children")? {
                "is" => EnsembleExpectation::Is { path, value: words.word("the node's data")?.to_owned() },
                "missing" => EnsembleExpectation::Missing(path),
                "children" => EnsembleExpectation::Children { path, content: words.content(&ENDS)? },
                other => return Err(format!("found {other:?}, expected is, missing or children")),
            }
        }
        "trees" => words.exactly("agree").map(|()| EnsembleExpectation::TreesAgree)?,
        "one" => words.exactly("leads").map(|()| EnsembleExpectation::OneLeads)?,
        "nobody" => words.exactly("leads").map(|()| EnsembleExpectation::NobodyLeads)?,
        "not" => return cluster::not_held(words, ScenarioKind::Ensemble),
        "held" if is_server_message(words) => {
            return super::steps::selector(words, ScenarioKind::Ensemble).map(Expectation::Held);
        }
        "held" => EnsembleExpectation::Held(letter(words)?),
        "accepted-epoch" => EnsembleExpectation::Accepted(words.number("an epoch number")?),
        "current-epoch" => EnsembleExpectation::Current(words.number("an epoch number")?),
        "elected" => EnsembleExpectation::Elected(words.who()?),
        "looking" => EnsembleExpectation::Looking,
        "woken" => EnsembleExpectation::Woken(words.nodes(&ENDS)?),
        "leader" if words.flag("not") => EnsembleExpectation::LeaderNot(words.who()?),
        "leader" if words.peek().is_none_or(|word| ENDS.contains(&word)) => EnsembleExpectation::Leader(None),
        "leader" => EnsembleExpectation::Leader(Some(words.who()?)),
        word if word.starts_with('c') => {
            let client = word.parse()?;
            let leads = words.choice("leads or waits", &[("leads", true), ("waits", false)])?;
            if leads { EnsembleExpectation::Leads(client) } else { EnsembleExpectation::Waits(client) }
        }
        _ => {
            *words = start;
            return super::steps::expectation(words);
        }
    };
    let at = words.flag("at").then(|| words.who()).transpose()?;
    Ok(Expectation::Ensemble(OfEnsemble {
        prospect: expectation,
        at,
        for_seconds: cluster::how_long(words)?,
    }))
}

impl fmt::Display for ClientAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connect { client, to } => write!(f, "connect {client}{}", prefixed(" to ", to)),
            Self::Offer { client } => write!(f, "offer {client}"),
            Self::Resign { client } => write!(f, "resign {client}"),
            Self::Expire { client } => write!(f, "expire {client}"),
            Self::Change(changes) => write!(f, "{changes}"),
            Self::Hold(message) => write!(f, "hold {message}"),
            Self::Deliver(message) => write!(f, "deliver {message}"),
            Self::Drop(message) => write!(f, "drop {message}"),
        }
    }
}

impl fmt::Display for ForgedNotification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, state, leader, .. } = self;
        let looks_for = if *state == State::Looking { " for" } else { "" };
        write!(f, "{} {from} -> {to} {}{looks_for} {leader}", Kind::Notification.word(), state.word())?;
        self.terms().try_for_each(|(key, term)| write!(f, " {key}={term}"))
    }
}

impl fmt::Display for ClientMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.word(), self.client)
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, changes, fate: expected } = self;
        let words = changes.iter().map(Change::words);
        match &words.collect::<Vec<_>>()[..] {
            [(verb, rest)] if *verb != "check" => write!(f, "{verb} {client} {rest}{expected}"),
            all => {
                let all = join(all.iter().map(|(verb, rest)| format!(" {verb} {rest}")), " &");
                write!(f, "multi {client}{all}{expected}")
            }
        }
    }
}

impl Change {
    /// Its verb, and the text after the verb.
    fn words(&self) -> (&'static str, String) {
        match self {
            Self::Create { path, value, ephemeral, sequential } => {
                let flags = [when(*ephemeral, " ephemeral"), when(*sequential, " sequential")].concat();
                ("create", format!("{path}{}{value}{flags}", when(!value.is_empty(), " ")))
            }
            Self::Set { path, value, version } => {
                ("set", format!("{path} {value}{}", prefixed(" version ", version)))
            }
            Self::Delete { path, version } => ("delete", format!("{path}{}", prefixed(" version ", version))),
            Self::Check { path, version } => ("check", format!("{path} version {version}")),
        }
    }
}

impl fmt::Display for OfEnsemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.prospect, prefixed(" at ", self.at), duration(self.for_seconds))
    }
}

impl fmt::Display for EnsembleExpectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader(who) => write!(f, "leader{}", prefixed(" ", who)),
            Self::LeaderNot(who) => write!(f, "leader not {who}"),
            Self::Leads(client) => write!(f, "{client} leads"),
            Self::Waits(client) => write!(f, "{client} waits"),
            Self::OneLeads => write!(f, "one leads"),
            Self::NobodyLeads => write!(f, "nobody leads"),
            Self::Held(message) => write!(f, "held {message}"),
            Self::Woken(clients) => write!(f, "woken{}", prefixed(" ", clients)),
            Self::Is { path, value } => write!(f, "{path} is {value}"),
            Self::Missing(path) => write!(f, "{path} missing"),
            Self::Children { path, content } => write!(f, "{path} children {content}"),
            Self::TreesAgree => write!(f, "trees agree"),
            Self::Accepted(epoch) => write!(f, "accepted-epoch {epoch}"),
            Self::Current(epoch) => write!(f, "current-epoch {epoch}"),
            Self::Elected(who) => write!(f, "elected {who}"),
            Self::Looking => write!(f, "looking"),
        }
    }
}
