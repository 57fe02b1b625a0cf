//! Produce requests: validates and appends batches, and responds once every partition has a result.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use highwater_core::batch::{self, TimestampType};
use highwater_core::controller::Image;
use highwater_core::partition::{Acks, PartitionError};
use highwater_core::producer::{AppendOrigin, Verdict};
use highwater_core::{Instant, Offset, Token};
use highwater_log::disk::Disk;

use crate::broker::Broker;
use crate::config::NodeConfig;
use crate::fetching::absence;
use crate::message::{ClientResponse, Produce, Produced, Refusal, TopicPartition};
use crate::ports::{Fatal, Ports};
use crate::validate::{Budget, NO_TIMESTAMP, Valid, validate};

/// Pending produce requests.
#[derive(Debug, Default)]
pub(crate) struct Produces {
    open: BTreeMap<Token, OpenProduce>,
}

/// A pending produce request.
///
/// - `index` maps each partition but the first to its position in `parts`. Most requests have only one.
/// - `waiting` counts the parts that are still waiting.
#[derive(Debug)]
struct OpenProduce {
    parts: Vec<(TopicPartition, Part)>,
    index: BTreeMap<TopicPartition, usize>,
    waiting: usize,
    budget: Budget,
    origin: AppendOrigin,
}

impl OpenProduce {
    fn place_of(&self, id: TopicPartition) -> Option<usize> {
        if self.parts.first()?.0 == id { Some(0) } else { self.index.get(&id).copied() }
    }
}

#[derive(Debug)]
enum Part {
    /// Appended, and not acknowledged yet.
    Waits(Produced),
    /// The final result.
    Decided(Result<Produced, Refusal>),
}

impl Produces {
    /// Records the result for one partition of a request. Returns the response if that was the last one
    /// pending. Cancelled requests are ignored.
    pub(crate) fn decide(
        &mut self,
        token: Token,
        id: TopicPartition,
        result: Result<Offset, PartitionError>,
    ) -> Option<ClientResponse> {
        let open = self.open.get_mut(&token)?;
        let place = open.place_of(id)?;
        let (_, part) = open.parts.get_mut(place)?;
        let Part::Waits(produced) = part else { return None };
        let decided = match result {
            Ok(base) => Ok(Produced { base, ..*produced }),
            Err(error) => Err(error.into()),
        };
        *part = Part::Decided(decided);
        open.waiting -= 1;
        self.answer(token)
    }

    /// Cancels a request.
    pub(crate) fn forget(&mut self, token: Token) {
        self.open.remove(&token);
    }

    fn answer(&mut self, token: Token) -> Option<ClientResponse> {
        if self.open.get(&token)?.waiting > 0 {
            return None;
        }
        let open = self.open.remove(&token)?;
        let decided = |(id, part)| match part {
            Part::Decided(result) => (id, result),
            Part::Waits(produced) => (id, Ok(produced)),
        };
        Some(ClientResponse::Produce(open.parts.into_iter().map(decided).collect()))
    }
}

impl<D: Disk> Broker<D> {
    /// Handles a produce request.
    pub(crate) fn produce(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        token: Token,
        produce: Produce,
        origin: AppendOrigin,
    ) -> Result<(), Fatal> {
        let Produce { acks, timeout_ms, partitions } = produce;
        let deadline = ports.now + Duration::from_millis(timeout_ms.into());
        let count = partitions.len();
        let (parts, index) = (Vec::with_capacity(count), BTreeMap::new());
        // Start `waiting` at 1, so that no response is sent until all partitions are appended.
        self.produces
            .open
            .insert(token, OpenProduce { parts, index, waiting: 1, budget: Budget::default(), origin });
        for (id, records) in partitions {
            let part = self.part(ports, config, image, (token, acks, deadline), id, &records)?;
            if let Some(open) = self.produces.open.get_mut(&token) {
                open.waiting += usize::from(matches!(part, Part::Waits(_)));
                open.parts.push((id, part));
            }
            self.drain(ports, id, &Bytes::new())?;
        }
        if let Some(open) = self.produces.open.get_mut(&token) {
            open.waiting -= 1;
        }
        if let Some(response) = self.produces.answer(token) {
            ports.answer(token, response);
        }
        Ok(())
    }

    /// Processes one partition of a request, and returns its immediate state.
    fn part(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        image: &Image,
        (token, acks, deadline): (Token, Acks, Instant),
        id: TopicPartition,
        records: &Bytes,
    ) -> Result<Part, Fatal> {
        let Some(open) = self.produces.open.get_mut(&token) else {
            return Ok(Part::Decided(Err(PartitionError::InvalidRequest.into())));
        };
        let place = open.parts.len();
        if open.place_of(id).is_some() {
            let message = "the partition appears twice in the request".into();
            let refusal = Refusal { error: PartitionError::InvalidRequest, message: Some(message) };
            return Ok(Part::Decided(Err(refusal)));
        }
        if place > 0 {
            open.index.insert(id, place);
        }
        if !self.replicas.contains_key(&id) {
            return Ok(Part::Decided(Err(absence(image, id).into())));
        }
        Ok(match self.append(ports, config, (token, acks, deadline), id, records)? {
            Ok(produced) if acks == Acks::None => Part::Decided(Ok(produced)),
            Ok(produced) => Part::Waits(produced),
            Err(refusal) => Part::Decided(Err(refusal)),
        })
    }

    fn append(
        &mut self,
        ports: &mut Ports,
        config: &NodeConfig,
        (token, acks, deadline): (Token, Acks, Instant),
        id: TopicPartition,
        records: &Bytes,
    ) -> Result<Result<Produced, Refusal>, Fatal> {
        if !self.unwritten.accepts(id) {
            self.write_unwritten()?;
        }
        let (Some(replica), Some(open)) = (self.replicas.get_mut(&id), self.produces.open.get_mut(&token))
        else {
            return Ok(Err(PartitionError::UnknownTopicOrPartition.into()));
        };
        let now_ms = config.timestamp_ms(ports.now);
        // Check this first, because a sequence may look wrong only because another broker leads.
        if let Err(error) = replica.core.admit(acks) {
            return Ok(Err(error.into()));
        }
        let validated = match open.origin {
            AppendOrigin::Marker { transaction_version } => {
                replica.validate_marker(records, transaction_version)
            }
            _ => validate(records, &replica.settings, now_ms, &mut open.budget),
        };
        let Valid { bytes, count } = match validated {
            Ok(valid) => valid,
            Err(refusal) => return Ok(Err(refusal)),
        };
        match replica.judge(open.origin, &bytes) {
            Ok(Verdict::Append) => {}
            Ok(Verdict::Duplicate(original)) => {
                return Ok(replica.repeat((token, acks, deadline), &original).map_err(Refusal::from));
            }
            Err(refusal) => return Ok(Err(refusal)),
        }
        let extent = match replica.core.produce(ports.now, token, acks, count, deadline) {
            Ok(extent) => extent,
            Err(error) => return Ok(Err(error.into())),
        };
        let bytes = self.unwritten.add(id, &bytes);
        batch::assign(bytes, extent.base, extent.epoch).map_err(|error| failed(&replica.topic, id, error))?;
        let log_append_time = match replica.settings.timestamp_type {
            TimestampType::CreateTime => NO_TIMESTAMP,
            TimestampType::LogAppendTime => {
                batch::stamp(bytes, now_ms);
                now_ms
            }
        };
        self.unwritten.append_last(replica).map_err(|error| failed(&replica.topic, id, error))?;
        replica.flush_if_due(id, ports);
        let log_start = replica.core.log().start();
        Ok(Ok(Produced { base: extent.base, log_append_time, log_start }))
    }
}

/// The fatal error for an accepted batch that cannot be appended.
pub(crate) fn failed(topic: &str, id: TopicPartition, error: impl fmt::Display) -> Fatal {
    Fatal::new(format!("appending to {topic}-{}", id.partition), error)
}
