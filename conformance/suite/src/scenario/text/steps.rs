//! Parsing of steps.

use super::super::{Expectation, Forged, Kind, MessageSelector, NodeRef, Role, ScenarioKind, Step};
use super::words::Words;
use super::{cluster, ensemble, misread, probe};
use crate::scenario::{application, live, voters};

/// The verbs that this file parses, each with its syntax.
pub const VERBS: &[(&str, &str)] = &[
    ("append", "append NODE VALUE [refused]"),
    ("ask", "ask NODE REQUEST KEY=VALUE… -> RESPONSE"),
    ("beat", "beat NODE"),
    ("bring", "bring KIND NODE -> NODE"),
    ("campaign", "campaign NODE [loses]"),
    ("configure", "configure TOPIC KEY=VALUE [refused NAME]"),
    ("connect", "connect CLIENT [to NODE]"),
    ("copy", "copy KIND NODE -> NODE"),
    ("crash", "crash NODE"),
    (
        "create",
        "create TOPIC on NODE… [min-isr N] [unclean on|off]; of an ensemble: create CLIENT PATH [DATA] [ephemeral] [sequential] \
         [fails|refused [NAME]|anyhow]",
    ),
    ("cut", "cut NODE -> NODE, or cut NODE -- NODE for both ways"),
    ("delete", "delete TOPIC; of an ensemble: delete CLIENT PATH [version N] [fails|refused [NAME]|anyhow]"),
    ("deliver", "deliver KIND NODE -> NODE; of an ensemble also: deliver KIND CLIENT"),
    ("drop", "drop KIND NODE -> NODE; of an ensemble also: drop KIND CLIENT"),
    ("elect", "elect preferred|unclean TOPIC [refused NAME]"),
    ("exchange", "exchange NODE -- NODE"),
    (
        "expect",
        "expect NODE [not] leader|follower|candidate|unattached|observer, NODE follows NODE, NODE epoch N, NODE voted NODE|nobody, \
         NODE log|committed is|has|lacks VALUE…, NODE log epochs N…, NODE voters NODE…, logs agree, or no leader; of a cluster: expect TOPIC SIGHT, which are \
         leader NODE, leader not NODE, no leader, led, isr NODE…, isr lacks NODE, elr [NODE…], reads is|has|lacks VALUE…, \
         high-watermark N, log-end N, [at NODE] [for Ns], served, offsets hold, committed OFFSET by GROUP, assigned in GROUP, \
         expect voters NODE…, expect controller [[not] NODE], expect held KIND NODE -> NODE, or \
         expect not held KIND NODE -> NODE [for Ns]; of an ensemble: expect leader [[not] NODE], CLIENT leads|waits, one leads, \
         nobody leads, held KIND CLIENT, woken [CLIENT…], PATH is DATA, PATH missing, PATH children is|has|lacks NAME…, trees agree, \
         accepted-epoch N, current-epoch N, elected NODE, looking, [at NODE] [for Ns], [not] held KIND NODE -> NODE as of a cluster",
    ),
    ("expire", "expire NODE; of an ensemble: expire CLIENT"),
    (
        "forge",
        "forge LEADER -> FOLLOWER VALUE@EPOCH…, where EPOCH is current, current+N or a number; of an ensemble: \
         forge notification NODE -> NODE looking for|following|leading NODE [round=N] [epoch=N] [zxid=N]",
    ),
    ("heal", "heal [NODE]"),
    ("hold", "hold KIND NODE -> NODE; of an ensemble also: hold KIND CLIENT"),
    ("isolate", "isolate NODE"),
    ("kill", "kill NODE"),
    ("multi", "multi CLIENT create|set|delete|check PATH … [& …] [fails|refused [NAME]|anyhow]"),
    ("offer", "offer CLIENT"),
    ("pause", "pause NODE"),
    ("produce", "produce TOPIC [to NODE] [acks 0|1|all] VALUE… [fails|refused [NAME]|anyhow]"),
    ("replicate", "replicate LEADER -> FOLLOWER [until VALUE]"),
    ("resign", "resign NODE; of an ensemble: resign CLIENT"),
    ("restart", "restart NODE, which is kill and start"),
    ("resume", "resume NODE"),
    ("set", "set CLIENT PATH DATA [version N] [fails|refused [NAME]|anyhow]"),
    ("settle", "settle"),
    ("start", "start NODE"),
    ("stop", "stop NODE"),
    ("wipe", "wipe NODE"),
];

/// All step verbs, each with its syntax.
pub fn verbs() -> impl Iterator<Item = (&'static str, &'static str)> {
    [VERBS, application::VERBS, live::VERBS, voters::VERBS].into_iter().flatten().copied()
}

/// Parses one `;`-separated part of a line. A shorthand may expand to two steps.
pub(super) fn read(words: &mut Words<'_>, about: ScenarioKind) -> Result<Vec<Step>, String> {
    let Some(verb) = words.maybe() else {
        return Err("found nothing before or after a ';', expected a step".to_owned());
    };
    let Some((_, usage)) = verbs().find(|(known, _)| *known == verb) else {
        let mut known: Vec<&str> = verbs().map(|(verb, _)| verb).collect();
        known.sort_unstable();
        return Err(format!("found {verb:?}, expected a step: {}", known.join(", ")));
    };
    let usage = |because: String| format!("{because}; write: {usage}");
    let steps = steps_of(verb, words, about).map_err(usage)?;
    steps.iter().try_for_each(misread::no_keyword_written).map_err(usage)?;
    match words.maybe() {
        None => Ok(steps),
        Some(more) => Err(usage(format!("found {more:?}, expected the end of the step"))),
    }
}

fn steps_of(verb: &str, words: &mut Words<'_>, about: ScenarioKind) -> Result<Vec<Step>, String> {
    if about == ScenarioKind::Ensemble
        && let Some(step) = ensemble::step(verb, words)?
    {
        return Ok(vec![step]);
    }
    if verb == "expect"
        && let Some(step) = voters::expectation(words)
    {
        return Ok(vec![step]);
    }
    let is_in = |verbs: &[(&str, &str)]| verbs.iter().any(|(known, _)| *known == verb);
    let one = match verb {
        _ if is_in(application::VERBS) => application::step(verb, words)?,
        _ if is_in(live::VERBS) => live::step(verb, words)?,
        _ if is_in(voters::VERBS) => voters::step(verb, words)?,
        "kill" => Step::Kill { node: words.who()? },
        "crash" => Step::Crash { node: words.who()? },
        "start" => Step::Start { node: words.who()? },
        "restart" => {
            let node = words.who()?;
            let back =
                if matches!(node, NodeRef::Controller | NodeRef::Leader) { NodeRef::Former } else { node };
            return Ok(vec![Step::Kill { node }, Step::Start { node: back }]);
        }
        "wipe" => Step::Wipe { node: words.who()? },
        "cut" => {
            let from = words.who()?;
            let both = match words.word("-> or --")? {
                "->" => false,
                "--" => true,
                other => return Err(format!("found {other:?}, expected \"->\" or \"--\"")),
            };
            let to = words.who()?;
            let back = both.then_some(Step::Cut { from: to, to: from });
            return Ok([Step::Cut { from, to }].into_iter().chain(back).collect());
        }
        "isolate" => Step::Isolate { node: words.who()? },
        "heal" => Step::Heal { node: words.maybe().map(str::parse).transpose()? },
        "beat" => Step::Beat { node: words.node()? },
        "expire" => Step::Expire { node: words.node()? },
        "campaign" => Step::Campaign { node: words.node()?, loses: words.flag("loses") },
        "deliver" => Step::Deliver(selector(words, about)?),
        "bring" => Step::Bring(selector(words, about)?),
        "drop" => Step::Drop(selector(words, about)?),
        "hold" => Step::Hold(selector(words, about)?),
        "copy" => Step::Copy(selector(words, about)?),
        "exchange" => {
            let one = words.node()?;
            words.exactly("--")?;
            Step::Exchange { one, other: words.node()? }
        }
        "append" => {
            let (node, value) = (words.node()?, words.word("a value")?.to_owned());
            Step::Append { node, value, refused: words.flag("refused") }
        }
        "replicate" => {
            let (leader, follower) = words.arrow()?;
            let until = words.flag("until").then(|| words.word("a value").map(str::to_owned)).transpose()?;
            Step::Replicate { leader, follower, until }
        }
        "forge" => {
            let (leader, follower) = words.arrow()?;
            let records = words.values(&[]).iter().map(|word| forged(word)).collect::<Result<_, _>>()?;
            Step::Forge { leader, follower, records }
        }
        "resign" => Step::Resign { node: words.node()? },
        "settle" => Step::Settle,
        "stop" => Step::Stop { node: words.who()? },
        "pause" => Step::Pause { node: words.who()? },
        "resume" => Step::Resume { node: words.who()? },
        "create" => Step::Create(cluster::topic(words)?),
        "produce" => Step::Produce(cluster::produce(words)?),
        "elect" => cluster::elect(words)?,
        "configure" => cluster::configure(words)?,
        "delete" => Step::Delete { topic: words.word("a topic name")?.to_owned() },
        "ask" => Step::Ask(Box::new(probe::ask(words)?)),
        "expect" if about == ScenarioKind::Cluster => match application::expectation(words)? {
            Some(step) => step,
            None => Step::Expect(cluster::expectation(words)?),
        },
        "expect" => Step::Expect(expectation(words)?),
        _ => {
            return Err(format!(
                "found {verb}, an ensemble step, expected a quorum or cluster step; or list the nodes with ensemble:"
            ));
        }
    };
    Ok(vec![one])
}

/// `VALUE@EPOCH`.
fn forged(word: &str) -> Result<Forged, String> {
    match word.rsplit_once('@') {
        Some((value, epoch)) if !value.is_empty() => {
            Ok(Forged { value: value.to_owned(), epoch: epoch.parse()? })
        }
        _ => Err(format!("found {word:?}, expected a record with its epoch, such as x@current")),
    }
}

/// `KIND NODE -> NODE`.
pub(super) fn selector(words: &mut Words<'_>, about: ScenarioKind) -> Result<MessageSelector, String> {
    let word = words.word("a message kind")?;
    let kinds = || Kind::ALL.into_iter().filter(|kind| kind.is_of(about));
    let kind = kinds().find(|kind| kind.word() == word).ok_or_else(|| {
        let known: Vec<&str> = kinds().map(Kind::word).collect();
        format!("found {word:?}, expected a message kind: {}", known.join(", "))
    })?;
    let (from, to) = words.arrow()?;
    Ok(MessageSelector { kind, from, to })
}

pub(super) fn expectation(words: &mut Words<'_>) -> Result<Expectation, String> {
    if words.flag("logs") {
        return words.exactly("agree").map(|()| Expectation::LogsAgree);
    }
    if words.flag("no") {
        return words.exactly("leader").map(|()| Expectation::NoLeader);
    }
    let node = words.node()?;
    let not = words.flag("not");
    let word = words.word("a condition on the node")?;
    if let Some(role) = Role::ALL.into_iter().find(|role| role.word() == word) {
        return Ok(Expectation::Role { node, role, not });
    }
    if not {
        return Err(format!("found not {word}, expected a role after not"));
    }
    Ok(match word {
        "follows" => Expectation::Follows { node, leader: words.node()? },
        "epoch" => {
            let word = words.word("a number")?;
            let epoch = word.parse().map_err(|_| format!("found epoch {word}, expected a number"))?;
            Expectation::Epoch { node, epoch }
        }
        "voted" if words.flag("nobody") => Expectation::Voted { node, candidate: None },
        "voted" => Expectation::Voted { node, candidate: Some(words.node()?) },
        "log" if words.flag("epochs") => {
            let number = |word: &String| {
                word.parse::<u64>().map_err(|_| format!("found {word:?} among epochs, expected a number"))
            };
            let epochs = words.values(&[]).iter().map(number).collect::<Result<_, _>>()?;
            Expectation::LogEpochs { node, epochs }
        }
        "log" => Expectation::Log { node, content: words.content(&[])? },
        "committed" => Expectation::Committed { node, content: words.content(&[])? },
        other => {
            return Err(format!(
                "found {other:?}, expected a role, follows, epoch, voted, log, committed, or voters and nodes"
            ));
        }
    })
}
