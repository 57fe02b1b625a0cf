//! Probes: a request, the expected response, and symbolic numbers that mean the same on every system.
//!
//! Epochs and offsets differ between systems. Only some begin each epoch with a control record, and epoch
//! numbers vary. So a scenario refers to them symbolically, for example as the current epoch or the offset
//! after a named record.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{NodeRef, Value};
use crate::scenario::{ProbeParameter, ProbeRequest, ProbeResponse};

/// A request to a node, and the expected response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Ask")]
pub struct ProbeStep {
    /// The node to ask.
    pub node: NodeRef,
    /// The request.
    pub question: ProbeRequest<Term>,
    /// The expected response.
    pub answer: ProbeResponse<Term>,
}

/// A number that means the same on every system: a literal, or `current`, `of:VALUE`, `start` or `end`,
/// optionally followed by `+N` or `-N`.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
#[schemars(with = "String")]
pub struct Term {
    /// The base value.
    pub base: Base,
    /// The amount added to the base.
    pub plus: i64,
}

/// The base of a symbolic number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Base {
    /// Zero, for a literal number.
    Zero,
    /// The current epoch.
    Current,
    /// This record's epoch or offset.
    Of(Value),
    /// The log start offset.
    Start,
    /// The log end offset.
    End,
}

/// What a number denotes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberKind {
    /// A leader epoch, or an epoch of the quorum.
    Epoch,
    /// A partition epoch.
    PartitionEpoch,
    /// A broker epoch.
    BrokerEpoch,
    /// An offset.
    Offset,
}

impl Term {
    /// Returns the landmark to look up in the system to resolve this term, or `None` for a literal. For a
    /// broker epoch, `of` is the broker.
    ///
    /// # Errors
    /// If the term is not valid for this sort of number. The message says what was found and what was
    /// expected.
    pub fn landmark(
        &self,
        sort: NumberKind,
        of: Option<super::Member>,
    ) -> Result<Option<ProbeParameter>, String> {
        let expected = match (sort, &self.base) {
            (_, Base::Zero) => return Ok(None),
            (NumberKind::Epoch, Base::Current) => return Ok(Some(ProbeParameter::Epoch)),
            (NumberKind::Epoch, Base::Of(value)) => return Ok(Some(ProbeParameter::EpochOf(value.clone()))),
            (NumberKind::PartitionEpoch, Base::Current) => return Ok(Some(ProbeParameter::PartitionEpoch)),
            (NumberKind::BrokerEpoch, Base::Current) if of.is_some() => {
                return Ok(of.map(ProbeParameter::BrokerEpoch));
            }
            (NumberKind::Offset, Base::Of(value)) => {
                return Ok(Some(ProbeParameter::OffsetOf(value.clone())));
            }
            (NumberKind::Offset, Base::Start) => return Ok(Some(ProbeParameter::Start)),
            (NumberKind::Offset, Base::End) => return Ok(Some(ProbeParameter::End)),
            (NumberKind::Epoch, _) => "an epoch: current, of:VALUE or a number",
            (NumberKind::PartitionEpoch | NumberKind::BrokerEpoch, _) => "current or a number",
            (NumberKind::Offset, _) => "an offset: of:VALUE, start, end or a number",
        };
        Err(format!("found {self}, expected {expected}"))
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.base {
            Base::Zero => return write!(f, "{}", self.plus),
            Base::Current => write!(f, "current")?,
            Base::Of(value) => write!(f, "of:{value}")?,
            Base::Start => write!(f, "start")?,
            Base::End => write!(f, "end")?,
        }
        if self.plus == 0 { Ok(()) } else { write!(f, "{:+}", self.plus) }
    }
}

impl FromStr for Term {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(plus) = text.parse() {
            return Ok(Self { base: Base::Zero, plus });
        }
        // Split at the last sign, so a record's name may contain one unless only digits follow it.
        let sign = text.rfind(['+', '-']).filter(|at| *at > 0);
        let split = sign.and_then(|at| Some((&text[..at], text[at..].parse().ok()?)));
        let (base, plus) = split.unwrap_or((text, 0));
        let base = match (base, base.strip_prefix("of:")) {
            ("current", _) => Base::Current,
            ("start", _) => Base::Start,
            ("end", _) => Base::End,
            (_, Some(value)) if !value.is_empty() => Base::Of(value.to_owned()),
            _ => {
                return Err(format!(
                    "found {text:?}, expected a number, or current, of:VALUE, start or end, optionally followed by +N or -N"
                ));
            }
        };
        Ok(Self { base, plus })
    }
}

impl fmt::Display for ProbeStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} -> {}", self.node, self.question, self.answer)
    }
}

/// Resolves the terms of a probe to numbers.
pub type TermResolver<'a, E> = &'a mut dyn FnMut(NumberKind, Option<super::Member>, &Term) -> Result<i64, E>;

impl<N> ProbeRequest<N> {
    /// The topic of the request, or `None` if it concerns the quorum's log.
    pub fn topic(&self) -> Option<&str> {
        match self {
            Self::Fetch { topic, .. }
            | Self::EndOffset { topic, .. }
            | Self::ListOffsets { topic, .. }
            | Self::Metadata { topic }
            | Self::DeleteRecords { topic, .. }
            | Self::AlterPartition { topic, .. } => Some(topic),
            Self::Vote { .. }
            | Self::QuorumFetch { .. }
            | Self::BeginEpoch { .. }
            | Self::EndEpoch { .. } => None,
        }
    }
}

impl ProbeRequest<Term> {
    /// Resolves all terms to numbers. `other` is the sender if the request names none.
    ///
    /// # Errors
    /// Any error from `reckon`.
    pub fn resolve<E>(&self, other: super::Member, reckon: TermResolver<'_, E>) -> Result<ProbeRequest, E> {
        use NumberKind::{BrokerEpoch, Epoch, Offset, PartitionEpoch};
        let mut maybe = |sort: NumberKind, of: Option<super::Member>, term: &Option<Term>| {
            term.as_ref().map(|term| reckon(sort, of, term)).transpose()
        };
        Ok(match self {
            Self::Fetch { topic, reader, epoch, offset, last_epoch, broker_epoch } => ProbeRequest::Fetch {
                topic: topic.clone(),
                reader: *reader,
                epoch: maybe(Epoch, None, epoch)?,
                last_epoch: maybe(Epoch, None, last_epoch)?,
                broker_epoch: maybe(BrokerEpoch, *reader, broker_epoch)?,
                offset: reckon(Offset, None, offset)?,
            },
            Self::EndOffset { topic, epoch, current } => ProbeRequest::EndOffset {
                topic: topic.clone(),
                current: maybe(Epoch, None, current)?,
                epoch: reckon(Epoch, None, epoch)?,
            },
            Self::ListOffsets { topic, at, epoch } => {
                ProbeRequest::ListOffsets { topic: topic.clone(), at: *at, epoch: maybe(Epoch, None, epoch)? }
            }
            Self::Metadata { topic } => ProbeRequest::Metadata { topic: topic.clone() },
            Self::DeleteRecords { topic, before } => {
                ProbeRequest::DeleteRecords { topic: topic.clone(), before: reckon(Offset, None, before)? }
            }
            Self::AlterPartition { topic, from, leader_epoch, partition_epoch, broker_epoch, isr } => {
                ProbeRequest::AlterPartition {
                    topic: topic.clone(),
                    from: *from,
                    broker_epoch: maybe(BrokerEpoch, Some(*from), broker_epoch)?,
                    leader_epoch: reckon(Epoch, None, leader_epoch)?,
                    partition_epoch: reckon(PartitionEpoch, None, partition_epoch)?,
                    isr: isr.clone(),
                }
            }
            Self::Vote { from, epoch, last_epoch, end, pre } => ProbeRequest::Vote {
                from: from.or(Some(other)),
                epoch: reckon(Epoch, None, epoch)?,
                last_epoch: reckon(Epoch, None, last_epoch)?,
                end: reckon(Offset, None, end)?,
                pre: *pre,
            },
            Self::QuorumFetch { reader, epoch, offset, last_epoch } => ProbeRequest::QuorumFetch {
                reader: reader.or(Some(other)),
                epoch: reckon(Epoch, None, epoch)?,
                offset: reckon(Offset, None, offset)?,
                last_epoch: reckon(Epoch, None, last_epoch)?,
            },
            Self::BeginEpoch { from, epoch } => {
                ProbeRequest::BeginEpoch { from: *from, epoch: reckon(Epoch, None, epoch)? }
            }
            Self::EndEpoch { from, epoch } => {
                ProbeRequest::EndEpoch { from: *from, epoch: reckon(Epoch, None, epoch)? }
            }
        })
    }
}

impl ProbeResponse<Term> {
    /// Resolves all terms to numbers.
    ///
    /// # Errors
    /// Any error from `reckon`.
    pub fn resolve<E>(&self, reckon: TermResolver<'_, E>) -> Result<ProbeResponse, E> {
        use NumberKind::{Epoch, Offset};
        let mut number = |sort: NumberKind, term: &Term| reckon(sort, None, term);
        Ok(match self {
            Self::Refused { error } => ProbeResponse::Refused { error: error.clone() },
            Self::Records { values } => ProbeResponse::Records { values: values.clone() },
            Self::Diverging { epoch, end } => {
                ProbeResponse::Diverging { epoch: number(Epoch, epoch)?, end: number(Offset, end)? }
            }
            Self::Snapshot => ProbeResponse::Snapshot,
            Self::EpochEnd { epoch, end } => {
                ProbeResponse::EpochEnd { epoch: number(Epoch, epoch)?, end: number(Offset, end)? }
            }
            Self::Offset { epoch, offset } => {
                ProbeResponse::Offset { epoch: number(Epoch, epoch)?, offset: number(Offset, offset)? }
            }
            Self::Leader { node, epoch } => {
                ProbeResponse::Leader { node: *node, epoch: number(Epoch, epoch)? }
            }
            Self::Granted => ProbeResponse::Granted,
            Self::Denied => ProbeResponse::Denied,
            Self::Done => ProbeResponse::Done,
        })
    }
}

impl ProbeRequest<Term> {
    /// The named nodes that must belong to the cluster. Members of a requested ISR, candidates and claimed
    /// leaders need not.
    pub(super) fn members(&self) -> Vec<super::Member> {
        match self {
            Self::Fetch { reader, .. } | Self::QuorumFetch { reader, .. } => reader.iter().copied().collect(),
            Self::AlterPartition { from, .. } => vec![*from],
            _ => Vec::new(),
        }
    }
}

impl ProbeStep {
    /// Checks that each term is valid for its field.
    pub(super) fn check(&self) -> Result<(), String> {
        let mut sense = |sort: NumberKind, of: Option<super::Member>, term: &Term| {
            term.landmark(sort, of).map(|_| 0).map_err(|because| format!("{because}, in \"ask {self}\""))
        };
        self.question.resolve(super::Member(1), &mut sense)?;
        self.answer.resolve(&mut sense).map(drop)
    }

    /// The records that its terms refer to.
    pub(super) fn values(&self) -> Vec<Value> {
        let mut values = Vec::new();
        let mut note = |_: NumberKind, _: Option<super::Member>, term: &Term| {
            if let Base::Of(value) = &term.base {
                values.push(value.clone());
            }
            Ok::<i64, std::convert::Infallible>(0)
        };
        let Ok(_) = self.question.resolve(super::Member(1), &mut note);
        let Ok(_) = self.answer.resolve(&mut note);
        values
    }
}
