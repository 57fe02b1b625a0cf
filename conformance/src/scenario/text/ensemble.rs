//! Parsing and formatting of ensemble steps.

use std::fmt;

use super::super::{
    About, Call, Change, Changes, Deed, Expectation, Fate, Kind, Letter, OfEnsemble, Prospect, Rumour, State,
    Step,
};
use super::cluster;
use super::words::Words;

/// Separates the changes of one request.
const AND: &str = "&";
/// The keywords that introduce an expected outcome.
const FATES: [&str; 3] = ["fails", "refused", "anyhow"];

/// Parses an ensemble-only step. Returns `None` if the verb means the same in other kinds of scenario.
pub(super) fn step(verb: &str, words: &mut Words<'_>) -> Result<Option<Step>, String> {
    let deed = match verb {
        "connect" => {
            let client = words.client()?;
            Deed::Connect { client, to: words.flag("to").then(|| words.who()).transpose()? }
        }
        "offer" => Deed::Offer { client: words.client()? },
        "resign" => Deed::Resign { client: words.client()? },
        "expire" => Deed::Expire { client: words.client()? },
        "create" | "set" | "delete" => {
            let client = words.client()?;
            Deed::Change(Changes { client, changes: vec![change(verb, words)?], fate: fate(words) })
        }
        "multi" => {
            let client = words.client()?;
            let mut changes = Vec::new();
            loop {
                changes.push(change(words.word("create, set, delete or check")?, words)?);
                if !words.flag(AND) {
                    break;
                }
            }
            Deed::Change(Changes { client, changes, fate: fate(words) })
        }
        // Messages between servers are parsed as in a cluster.
        "hold" | "deliver" | "drop" if is_post(words) => return Ok(None),
        "hold" => Deed::Hold(letter(words)?),
        "deliver" => Deed::Deliver(letter(words)?),
        "drop" => Deed::Drop(letter(words)?),
        "forge" => return rumour(words).map(|rumour| Some(Step::Rumour(rumour))),
        "expect" => return expectation(words).map(|expectation| Some(Step::Expect(expectation))),
        _ => return Ok(None),
    };
    Ok(Some(Step::Client(deed)))
}

/// `/a VALUE…`, depending on the verb.
fn change(verb: &str, words: &mut Words<'_>) -> Result<Change, String> {
    const AFTER: [&str; 7] = ["ephemeral", "sequential", "version", AND, "fails", "refused", "anyhow"];
    let path = path(words)?;
    let version =
        |words: &mut Words<'_>| words.flag("version").then(|| words.number("a version number")).transpose();
    Ok(match verb {
        "create" => {
            let value = words.values(&AFTER);
            if value.len() > 1 {
                return Err(format!("found {:?} after the node's data, expected one word of data", value[1]));
            }
            let ephemeral = words.flag("ephemeral");
            let sequential = words.flag("sequential");
            Change::Create {
                path,
                value: value.into_iter().next().unwrap_or_default(),
                ephemeral,
                sequential,
            }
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

fn path(words: &mut Words<'_>) -> Result<String, String> {
    let path = words.word("a node path")?;
    let is_path = path.len() > 1 && path.starts_with('/') && !path.ends_with('/') && !path.contains("//");
    if is_path {
        Ok(path.to_owned())
    } else {
        Err(format!("found {path:?}, expected a node path, such as /a/b"))
    }
}

fn fate(words: &mut Words<'_>) -> Fate {
    match FATES.iter().position(|word| words.flag(word)) {
        None => Fate::Acknowledged,
        Some(0) => Fate::Fails,
        Some(1) => Fate::Refused(words.maybe().map(str::to_owned)),
        Some(_) => Fate::Anyhow,
    }
}

/// `notification NODE -> NODE looking for NODE`, or `following NODE`, or `leading NODE`, `[round=N] [epoch=N] [zxid=N]`.
fn rumour(words: &mut Words<'_>) -> Result<Rumour, String> {
    words.exactly(Kind::Notification.word())?;
    let (from, to) = words.arrow()?;
    let word = words.word("looking, following or leading")?;
    let state = State::ALL.into_iter().find(|state| state.word() == word);
    let state = state.ok_or_else(|| format!("found {word:?}, expected looking, following or leading"))?;
    if state == State::Looking {
        words.exactly("for")?;
    }
    let mut rumour = Rumour { from, to, state, leader: words.node()?, round: None, epoch: None, zxid: None };
    while let Some(word) = words.maybe() {
        let (key, term) = word.split_once('=').unwrap_or((word, ""));
        let place = match key {
            "round" => &mut rumour.round,
            "epoch" => &mut rumour.epoch,
            "zxid" => &mut rumour.zxid,
            _ => return Err(format!("found {word:?}, expected round=N, epoch=N or zxid=N")),
        };
        *place = Some(term.parse()?);
    }
    Ok(rumour)
}

/// Whether the next word is the kind of a message between servers.
fn is_post(words: &Words<'_>) -> bool {
    let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_of(About::Ensemble));
    words.peek().is_some_and(|word| kinds.into_iter().any(|kind| kind.word() == word))
}

/// `KIND CLIENT`.
fn letter(words: &mut Words<'_>) -> Result<Letter, String> {
    let word = words.word("a message kind")?;
    let kind = Call::ALL.into_iter().find(|kind| kind.word() == word).ok_or_else(|| {
        let known: Vec<&str> = Call::ALL.into_iter().map(Call::word).collect();
        let posts = Kind::ALL.into_iter().filter(|kind| kind.is_of(About::Ensemble)).map(Kind::word);
        format!(
            "found {word:?}, expected a client message kind: {}, or a server message kind: {}",
            known.join(", "),
            posts.collect::<Vec<_>>().join(", ")
        )
    })?;
    Ok(Letter { kind, client: words.client()? })
}

/// `NODE ROLE…` as in a quorum, or an ensemble-only expectation with `[at NODE] [for Ns]`.
fn expectation(words: &mut Words<'_>) -> Result<Expectation, String> {
    const ENDS: [&str; 2] = ["at", "for"];
    let first = words.peek().unwrap_or_default();
    let prospect = if first.starts_with('/') {
        let path = path(words)?;
        match words.word("is, missing or children")? {
            "is" => Prospect::Is { path, value: words.word("the node's data")?.to_owned() },
            "missing" => Prospect::Missing(path),
            "children" => Prospect::Children { path, content: words.content(&ENDS)? },
            other => return Err(format!("found {other:?}, expected is, missing or children")),
        }
    } else if words.flag("trees") {
        words.exactly("agree")?;
        Prospect::TreesAgree
    } else if words.flag("one") {
        words.exactly("leads")?;
        Prospect::OneLeads
    } else if words.flag("nobody") {
        words.exactly("leads")?;
        Prospect::NobodyLeads
    } else if words.flag("not") {
        words.exactly("held")?;
        let post = super::steps::post(words, About::Ensemble)?;
        return Ok(Expectation::NotHeld { post, for_seconds: cluster::how_long(words)? });
    } else if words.flag("held") {
        if is_post(words) {
            return Ok(Expectation::Held(super::steps::post(words, About::Ensemble)?));
        }
        Prospect::Held(letter(words)?)
    } else if words.flag("accepted-epoch") {
        Prospect::Accepted(words.number("an epoch number")?)
    } else if words.flag("current-epoch") {
        Prospect::Current(words.number("an epoch number")?)
    } else if words.flag("elected") {
        Prospect::Elected(words.who()?)
    } else if words.flag("looking") {
        Prospect::Looking
    } else if words.flag("woken") {
        let clients = words.values(&ENDS);
        Prospect::Woken(clients.iter().map(|word| word.parse()).collect::<Result<_, _>>()?)
    } else if words.flag("leader") {
        if words.flag("not") {
            Prospect::LeaderNot(words.who()?)
        } else {
            let named = words.peek().is_some_and(|word| !ENDS.contains(&word));
            Prospect::Leader(named.then(|| words.who()).transpose()?)
        }
    } else if first.starts_with('c') {
        let client = words.client()?;
        match words.word("leads or waits")? {
            "leads" => Prospect::Leads(client),
            "waits" => Prospect::Waits(client),
            other => return Err(format!("found {other:?}, expected leads or waits")),
        }
    } else {
        return super::steps::expectation(words);
    };
    let at = words.flag("at").then(|| words.who()).transpose()?;
    Ok(Expectation::Ensemble(OfEnsemble { prospect, at, for_seconds: cluster::how_long(words)? }))
}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connect { client, to: None } => write!(f, "connect {client}"),
            Self::Connect { client, to: Some(to) } => write!(f, "connect {client} to {to}"),
            Self::Offer { client } => write!(f, "offer {client}"),
            Self::Resign { client } => write!(f, "resign {client}"),
            Self::Expire { client } => write!(f, "expire {client}"),
            Self::Change(changes) => write!(f, "{changes}"),
            Self::Hold(letter) => write!(f, "hold {letter}"),
            Self::Deliver(letter) => write!(f, "deliver {letter}"),
            Self::Drop(letter) => write!(f, "drop {letter}"),
        }
    }
}

impl fmt::Display for Rumour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, state, leader, .. } = self;
        let looks_for = if *state == State::Looking { " for" } else { "" };
        write!(f, "{} {from} -> {to} {}{looks_for} {leader}", Kind::Notification.word(), state.word())?;
        self.terms().try_for_each(|(key, term)| write!(f, " {key}={term}"))
    }
}

impl fmt::Display for Letter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.word(), self.client)
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, changes, fate } = self;
        match changes.as_slice() {
            [change @ (Change::Create { .. } | Change::Set { .. } | Change::Delete { .. })] => {
                write!(f, "{} {client}{}", change.verb(), change.rest())?;
            }
            changes => {
                write!(f, "multi {client}")?;
                for (place, change) in changes.iter().enumerate() {
                    let and = if place == 0 { "" } else { " &" };
                    write!(f, "{and} {}{}", change.verb(), change.rest())?;
                }
            }
        }
        write!(f, "{fate}")
    }
}

impl Change {
    fn verb(&self) -> &'static str {
        match self {
            Self::Create { .. } => "create",
            Self::Set { .. } => "set",
            Self::Delete { .. } => "delete",
            Self::Check { .. } => "check",
        }
    }

    /// The text after the verb, with a space before each word.
    fn rest(&self) -> String {
        let version =
            |version: &Option<u32>| version.map_or_else(String::new, |version| format!(" version {version}"));
        match self {
            Self::Create { path, value, ephemeral, sequential } => {
                let value = if value.is_empty() { String::new() } else { format!(" {value}") };
                let ephemeral = if *ephemeral { " ephemeral" } else { "" };
                format!(" {path}{value}{ephemeral}{}", if *sequential { " sequential" } else { "" })
            }
            Self::Set { path, value, version: of } => format!(" {path} {value}{}", version(of)),
            Self::Delete { path, version: of } => format!(" {path}{}", version(of)),
            Self::Check { path, version } => format!(" {path} version {version}"),
        }
    }
}

impl fmt::Display for OfEnsemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.prospect)?;
        self.at.map_or(Ok(()), |node| write!(f, " at {node}"))?;
        self.for_seconds.map_or(Ok(()), |seconds| write!(f, " for {seconds}s"))
    }
}

impl fmt::Display for Prospect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader(None) => write!(f, "leader"),
            Self::Leader(Some(who)) => write!(f, "leader {who}"),
            Self::LeaderNot(who) => write!(f, "leader not {who}"),
            Self::Leads(client) => write!(f, "{client} leads"),
            Self::Waits(client) => write!(f, "{client} waits"),
            Self::OneLeads => write!(f, "one leads"),
            Self::NobodyLeads => write!(f, "nobody leads"),
            Self::Held(letter) => write!(f, "held {letter}"),
            Self::Woken(clients) => {
                write!(f, "woken")?;
                clients.iter().try_for_each(|client| write!(f, " {client}"))
            }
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
