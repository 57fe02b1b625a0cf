//! Parsing of probes: `NODE REQUEST KEY=VALUE… -> RESPONSE`.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::super::{Member, NumberKind, ProbeStep, Term};
use super::words::Words;
use crate::scenario::{Edge, ProbeRequest, ProbeResponse};

/// Each request and its syntax.
const REQUESTS: [(&str, &str); 11] = [
    ("fetch", "fetch TOPIC [as=NODE] [epoch=E] offset=O [last-epoch=E] [broker-epoch=E]"),
    ("end-offset", "end-offset TOPIC epoch=E [current=E]"),
    ("list-offsets", "list-offsets TOPIC at=earliest|latest [epoch=E]"),
    ("metadata", "metadata TOPIC"),
    ("delete-records", "delete-records TOPIC before=O"),
    (
        "alter-partition",
        "alter-partition TOPIC from=NODE leader-epoch=E partition-epoch=E [broker-epoch=E] isr=NODE,…",
    ),
    ("vote", "vote [from=NODE] epoch=E last-epoch=E end=O"),
    ("pre-vote", "pre-vote [from=NODE] epoch=E last-epoch=E end=O"),
    ("quorum-fetch", "quorum-fetch [as=NODE] epoch=E offset=O last-epoch=E"),
    ("begin-epoch", "begin-epoch from=NODE epoch=E"),
    ("end-epoch", "end-epoch from=NODE epoch=E"),
];

/// The syntax of a response.
const ANSWERS: &str = "a Kafka error name, records VALUE…, nothing, diverging epoch=E end=O, snapshot, epoch=E end=O, epoch=E offset=O, \
    leader=NODE epoch=E, granted, denied or done";

/// `NODE REQUEST … -> RESPONSE`.
pub(super) fn ask(words: &mut Words<'_>) -> Result<ProbeStep, String> {
    let node = words.who()?;
    let request = words.word("a request")?;
    let Some((_, usage)) = REQUESTS.iter().find(|(known, _)| *known == request) else {
        let known: Vec<&str> = REQUESTS.iter().map(|(known, _)| *known).collect();
        return Err(format!("found {request:?}, expected a request: {}", known.join(", ")));
    };
    let question = question(request, words).map_err(|because| format!("{because}; write: {usage}"))?;
    words.exactly("->")?;
    let answer = answer(words).map_err(|because| format!("{because}; write: {ANSWERS}"))?;
    Ok(ProbeStep { node, question, answer })
}

/// The `KEY=VALUE` fields of a request. Any key left unconsumed is unknown.
struct Fields(BTreeMap<String, String>);

impl Fields {
    /// Parses the fields before the arrow.
    fn read(words: &[String]) -> Result<Self, String> {
        let mut fields = BTreeMap::new();
        for word in words {
            let (key, value) = super::cluster::setting(word)?;
            if fields.insert(key, value).is_some() {
                return Err(format!("found {word:?}, expected each key once"));
            }
        }
        Ok(Self(fields))
    }

    /// Takes a field, if it is there, and parses it.
    fn take<T>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        self.0
            .remove(key)
            .map(|value| parse(&value).map_err(|because| format!("{key}: {because}")))
            .transpose()
    }

    fn maybe<T: FromStr<Err = String>>(&mut self, key: &str) -> Result<Option<T>, String> {
        self.take(key, str::parse)
    }

    fn must<T: FromStr<Err = String>>(&mut self, key: &str) -> Result<T, String> {
        self.maybe(key)?.ok_or_else(|| format!("found no {key}="))
    }

    fn term(&mut self, key: &str, sort: NumberKind) -> Result<Term, String> {
        self.maybe_term(key, sort)?.ok_or_else(|| format!("found no {key}="))
    }

    fn maybe_term(&mut self, key: &str, sort: NumberKind) -> Result<Option<Term>, String> {
        self.take(key, |text| {
            let term: Term = text.parse()?;
            // It does not matter yet which broker the epoch belongs to.
            term.landmark(sort, Some(Member(1))).map(|_| term)
        })
    }

    fn none_left(self) -> Result<(), String> {
        match self.0.into_keys().next() {
            None => Ok(()),
            Some(unknown) => Err(format!("found {unknown}=, which is not a valid key here")),
        }
    }
}

fn question(request: &str, words: &mut Words<'_>) -> Result<ProbeRequest<Term>, String> {
    let of_quorum = matches!(request, "vote" | "pre-vote" | "quorum-fetch" | "begin-epoch" | "end-epoch");
    let topic = if of_quorum { String::new() } else { words.word("a topic name")?.to_owned() };
    let mut fields = Fields::read(&words.values(&["->"]))?;
    let question = match request {
        "fetch" => ProbeRequest::Fetch {
            topic,
            reader: fields.maybe("as")?,
            epoch: fields.maybe_term("epoch", NumberKind::Epoch)?,
            offset: fields.term("offset", NumberKind::Offset)?,
            last_epoch: fields.maybe_term("last-epoch", NumberKind::Epoch)?,
            broker_epoch: fields.maybe_term("broker-epoch", NumberKind::BrokerEpoch)?,
        },
        "end-offset" => ProbeRequest::EndOffset {
            topic,
            epoch: fields.term("epoch", NumberKind::Epoch)?,
            current: fields.maybe_term("current", NumberKind::Epoch)?,
        },
        "list-offsets" => ProbeRequest::ListOffsets {
            topic,
            at: fields.must("at")?,
            epoch: fields.maybe_term("epoch", NumberKind::Epoch)?,
        },
        "metadata" => ProbeRequest::Metadata { topic },
        "delete-records" => {
            ProbeRequest::DeleteRecords { topic, before: fields.term("before", NumberKind::Offset)? }
        }
        "alter-partition" => ProbeRequest::AlterPartition {
            topic,
            from: fields.must("from")?,
            leader_epoch: fields.term("leader-epoch", NumberKind::Epoch)?,
            partition_epoch: fields.term("partition-epoch", NumberKind::PartitionEpoch)?,
            broker_epoch: fields.maybe_term("broker-epoch", NumberKind::BrokerEpoch)?,
            isr: fields.take("isr", nodes)?.ok_or("found no isr=")?,
        },
        "quorum-fetch" => ProbeRequest::QuorumFetch {
            reader: fields.maybe("as")?,
            epoch: fields.term("epoch", NumberKind::Epoch)?,
            offset: fields.term("offset", NumberKind::Offset)?,
            last_epoch: fields.term("last-epoch", NumberKind::Epoch)?,
        },
        "begin-epoch" => ProbeRequest::BeginEpoch {
            from: fields.must("from")?,
            epoch: fields.term("epoch", NumberKind::Epoch)?,
        },
        "end-epoch" => ProbeRequest::EndEpoch {
            from: fields.must("from")?,
            epoch: fields.term("epoch", NumberKind::Epoch)?,
        },
        vote => ProbeRequest::Vote {
            from: fields.maybe("from")?,
            epoch: fields.term("epoch", NumberKind::Epoch)?,
            last_epoch: fields.term("last-epoch", NumberKind::Epoch)?,
            end: fields.term("end", NumberKind::Offset)?,
            pre: vote == "pre-vote",
        },
    };
    fields.none_left()?;
    Ok(question)
}

/// `n1,n2`.
fn nodes(text: &str) -> Result<Vec<Member>, String> {
    text.split(',').filter(|name| !name.is_empty()).map(str::parse).collect()
}

impl FromStr for Edge {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            other => Err(format!("found {other:?}, expected earliest or latest")),
        }
    }
}

fn answer(words: &mut Words<'_>) -> Result<ProbeResponse<Term>, String> {
    let all = words.values(&[]);
    let Some((first, rest)) = all.split_first() else {
        return Err("the step ends where a response was expected".to_owned());
    };
    if let "records" = first.as_str() {
        return match rest {
            [] => Err("found nothing after records, expected at least one value".to_owned()),
            values => Ok(ProbeResponse::Records { values: values.to_vec() }),
        };
    }
    let is_name = first.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_');
    let word = match first.as_str() {
        _ if is_name => Some(ProbeResponse::Refused { error: first.clone() }),
        "nothing" => Some(ProbeResponse::Records { values: Vec::new() }),
        "snapshot" => Some(ProbeResponse::Snapshot),
        "granted" => Some(ProbeResponse::Granted),
        "denied" => Some(ProbeResponse::Denied),
        "done" => Some(ProbeResponse::Done),
        _ => None,
    };
    if let Some(answer) = word {
        return match rest {
            [] => Ok(answer),
            [more, ..] => Err(format!("found {more:?}, expected the end of the step")),
        };
    }
    let diverging = first == "diverging";
    let mut fields = Fields::read(if diverging { rest } else { &all })?;
    let epoch = fields.term("epoch", NumberKind::Epoch)?;
    let answer = if diverging {
        ProbeResponse::Diverging { epoch, end: fields.term("end", NumberKind::Offset)? }
    } else if let Some(node) = fields.take("leader", leader)? {
        ProbeResponse::Leader { node, epoch }
    } else if let Some(offset) = fields.maybe_term("offset", NumberKind::Offset)? {
        ProbeResponse::Offset { epoch, offset }
    } else {
        ProbeResponse::EpochEnd { epoch, end: fields.term("end", NumberKind::Offset)? }
    };
    fields.none_left()?;
    Ok(answer)
}

/// A node, or `nobody`.
fn leader(text: &str) -> Result<Option<Member>, String> {
    (text != "nobody").then(|| text.parse()).transpose()
}
