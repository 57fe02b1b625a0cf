//! Producers and consumers.
//!
//! Unlike a client library, this producer never retries: each record is sent once, in its own request,
//! without a producer id. There are three outcomes:
//!
//! | | when |
//! |---|---|
//! | written | the leader confirms it with the offset. With acks=0, the request was sent |
//! | refused | no request was sent in time (there is no reachable leader), or the Kafka error means that nothing was appended |
//! | in doubt | no response, a lost connection, REQUEST_TIMED_OUT or NOT_ENOUGH_REPLICAS_AFTER_APPEND. With acks=all also NOT_LEADER_OR_FOLLOWER, which a leader also returns if it is deposed while waiting |
//!
//! Before each record, the producer refreshes the metadata from all nodes and uses the newest. It sends
//! nothing until the leader itself confirms that it leads in that epoch.

use std::time::{Duration, Instant};

use highwater_client::{ClientError, Connection};
use highwater_conformance_suite::scenario::{Member, Value};
use highwater_conformance_suite::targets::Fault;
use highwater_conformance_suite::targets::cluster::{Acks, PartitionView};
pub(crate) use highwater_net::wall_ms as now;
use highwater_wire::ErrorCode;
use highwater_wire::messages::ProduceRequest;
use highwater_wire::messages::produce::request::{PartitionProduceData, TopicProduceData};

use crate::compat::AllVersions;
use crate::records::{self, Draft, Stored};
use crate::wire::{CONSUMER, EARLIEST, LATEST, NoResponse, Wire, check_responses, connection_config};

/// The newest version of Produce that identifies topics by name.
pub(crate) const PRODUCE_BY_NAME: i16 = 12;

/// The polling interval.
pub(crate) const LOOK: Duration = Duration::from_millis(20);

/// How much longer a client waits than the broker, so that the broker reports the timeout.
pub(crate) const GRACE: Duration = Duration::from_millis(500);

/// The timeout for connecting to a broker.
const CONNECT: Duration = Duration::from_secs(2);

/// The maximum size of a fetch.
pub(crate) const FETCH_BYTES: i32 = 1 << 20;

/// The fetch wait for a broker that has records but did not return them immediately.
pub(crate) const FETCH_WAIT_MS: i32 = 500;

/// The Kafka name of an error.
pub(crate) fn name(code: ErrorCode) -> String {
    code.name().map_or_else(|| code.to_string(), str::to_owned)
}

pub(crate) fn milliseconds(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX).max(1)
}

impl Wire {
    /// Returns the newest view of a partition among all nodes.
    pub(crate) async fn newest(&mut self, topic: &str) -> Result<Option<PartitionView>, Fault> {
        let mut newest: Option<PartitionView> = None;
        for node in self.awake.clone() {
            if let Some(view) = self.partition(node, topic).await?
                && newest.as_ref().is_none_or(|newest| view.leader_epoch > newest.leader_epoch)
            {
                newest = Some(view);
            }
        }
        Ok(newest)
    }

    /// Returns the leader and its epoch once the leader confirms them. Until then [`Fault::Refused`] says why
    /// there is none.
    async fn leader(&mut self, topic: &str) -> Result<(Member, i32), Fault> {
        let unknown = || Fault::Refused("no node knows the topic".to_owned());
        let view = self.newest(topic).await?.ok_or_else(unknown)?;
        let why = match self.confirm(topic, &view).await {
            Err(Fault::Refused(why)) => why,
            decided => return decided,
        };
        // Counted epochs only show the order in which the suite saw the leaders, so another named leader may
        // be the right one.
        for node in self.awake.clone() {
            if !self.dialect.has_epochs
                && let Some(other) = self.partition(node, topic).await?
                && other.leader != view.leader
                && let decided = self.confirm(topic, &other).await
                && !matches!(decided, Err(Fault::Refused(_)))
            {
                return decided;
            }
        }
        Err(Fault::Refused(why))
    }

    /// Returns a view's leader and epoch if the leader confirms them, and otherwise [`Fault::Refused`].
    async fn confirm(&mut self, topic: &str, view: &PartitionView) -> Result<(Member, i32), Fault> {
        let epoch = i32::try_from(view.leader_epoch).unwrap_or(i32::MAX);
        let leader =
            view.leader.ok_or_else(|| Fault::Refused(format!("there is no leader in epoch {epoch}")))?;
        if !self.awake.contains(&leader) {
            return Err(Fault::Refused(format!("{leader} leads in epoch {epoch}, but does not respond")));
        }
        let stated = if self.dialect.has_epochs { epoch } else { -1 };
        let because = match self.list_offsets(leader, topic, CONSUMER, LATEST, stated).await.map_err(not_yet)
        {
            Err(Fault::Refused(because)) => because,
            Err(fault) => return Err(fault),
            Ok(None) => "an empty response".to_owned(),
            Ok(Some(found)) => match ErrorCode(found.error_code) {
                ErrorCode::NONE | ErrorCode::OFFSET_NOT_AVAILABLE => return Ok((leader, stated)),
                code => name(code),
            },
        };
        Err(Fault::Refused(format!("{leader} should lead in epoch {epoch}, but says {because}")))
    }

    /// Produces records in order, to the leader or to the given node.
    pub(crate) async fn produce(
        &mut self,
        to: Option<Member>,
        (topic, acks): (&str, Acks),
        values: &[Value],
        within: Duration,
    ) -> Result<Vec<u64>, Fault> {
        let (deadline, mut offsets) = (Instant::now() + within, Vec::new());
        let (padding, is_keyed) = (self.settings.batch_padding, self.settings.keys);
        let mut held: Option<(Member, Connection)> = None;
        for value in values {
            loop {
                let node = match to {
                    Some(node) => node,
                    None => until(deadline, async || self.leader(topic).await).await.map_err(leaderless)?.0,
                };
                let (address, left) =
                    (self.address(node)?, deadline.saturating_duration_since(Instant::now()));
                let sent = async {
                    let connection = match held.take().filter(|(to, held)| *to == node && !held.is_closed()) {
                        Some((_, connection)) => connection,
                        None => {
                            Connection::open_secured(
                                &address,
                                &connection_config(left.min(CONNECT)),
                                &self.connector,
                            )
                            .await?
                        }
                    };
                    let draft = Draft { value, time: now(), padding, is_keyed, producer: None };
                    send(&held.insert((node, connection)).1, topic, acks, &draft, left).await
                };
                let sent = sent.await;
                held.iter().try_for_each(|(node, connection)| check_responses(*node, connection))?;
                match sent {
                    Ok(written) => break offsets.extend(written.map(|base| base + u64::from(padding))),
                    // Nothing was sent, so trying again cannot duplicate the record.
                    Err(error @ (ClientError::Unreachable { .. } | ClientError::Unsent { .. })) => {
                        tokio::time::sleep(LOOK).await;
                        if Instant::now() >= deadline {
                            return Err(leaderless(Fault::Refused(error.to_string())));
                        }
                    }
                    Err(error) => return Err(failed(acks, error)),
                }
            }
        }
        self.unacknowledged.extend(held.filter(|_| acks == Acks::None));
        Ok(offsets)
    }

    /// Reads partition 0 from its first offset to the high watermark.
    pub(crate) async fn consume(
        &mut self,
        topic: &str,
        within: Duration,
    ) -> Result<Vec<(u64, Value)>, Fault> {
        let records = until(Instant::now() + within, async || self.read(topic).await).await?;
        Ok(records.into_iter().map(|record| (record.offset.unsigned_abs(), record.value)).collect())
    }

    /// Returns the records that the leader serves to a consumer. [`Fault::Refused`] says why it serves none
    /// yet.
    pub(crate) async fn read(&mut self, topic: &str) -> Result<Vec<Stored>, Fault> {
        let (leader, epoch) = self.leader(topic).await?;
        let mut at =
            match self.list_offsets(leader, topic, CONSUMER, EARLIEST, epoch).await.map_err(not_yet)? {
                // Some brokers report no first offset for an empty log.
                Some(first) if first.error_code == 0 => first.offset.max(0),
                other => return Err(refusal(leader, other.map(|other| other.error_code))),
            };
        // Taken from the first fetch response. A new leader may serve records before it reports its log end.
        let mut end = None;
        let mut found = Vec::new();
        let mut wait = 0;
        loop {
            let fetched = match self.fetch(leader, topic, at, FETCH_BYTES, "", wait).await.map_err(not_yet)? {
                Some(fetched) if fetched.error_code == 0 => fetched,
                Some(fetched) => return Err(refusal(leader, Some(fetched.error_code))),
                None if wait == 0 => {
                    wait = FETCH_WAIT_MS;
                    continue;
                }
                // Some brokers omit a partition that has no more records.
                None => return Ok(found),
            };
            // Some brokers answer a non-waiting fetch before they know their high watermark.
            if wait == 0 && end.is_none() && fetched.high_watermark <= at {
                let latest = self.list_offsets(leader, topic, CONSUMER, LATEST, epoch).await;
                if matches!(latest, Ok(Some(latest)) if latest.error_code == 0 && latest.offset > at) {
                    wait = FETCH_WAIT_MS;
                    continue;
                }
            }
            let end = *end.get_or_insert(fetched.high_watermark);
            let (stored, next) = records::read(&fetched.records.unwrap_or_default()).map_err(|why| {
                Fault::Broken(format!("{leader} sent an invalid record for offset {at}: {why}"))
            })?;
            found.extend(stored.into_iter().filter(|record| (at..end).contains(&record.offset)));
            match next.filter(|next| *next > at) {
                next if next.unwrap_or(at) >= end => return Ok(found),
                Some(next) => at = next,
                // Some brokers read their storage only while a fetch waits.
                None if wait == 0 => wait = FETCH_WAIT_MS,
                None => {
                    let why =
                        format!("{leader} has no record at offset {at}, below the high watermark {end}");
                    return Err(Fault::Refused(why));
                }
            }
        }
    }
}

/// Turns a missing response into a refusal, unless there will never be one.
fn not_yet(silence: NoResponse) -> Fault {
    match silence.into() {
        Fault::InDoubt(why) => Fault::Refused(why),
        fault => fault,
    }
}

/// The fault for an unusable response.
fn refusal(node: Member, code: Option<i16>) -> Fault {
    let error = code.map_or_else(|| "nothing about the partition".to_owned(), |code| name(ErrorCode(code)));
    Fault::Refused(format!("{node} says {error}"))
}

/// Repeats an attempt while it is refused. At the deadline, the error is the last refusal.
async fn until<T>(deadline: Instant, mut attempt: impl AsyncFnMut() -> Result<T, Fault>) -> Result<T, Fault> {
    let mut last = "no response arrived in time".to_owned();
    loop {
        match tokio::time::timeout_at(deadline.into(), attempt()).await {
            Ok(Err(Fault::Refused(why))) => last = why,
            Ok(done) => return done,
            Err(_) => return Err(Fault::Refused(last)),
        }
        tokio::time::sleep(LOOK).await;
        if Instant::now() >= deadline {
            return Err(Fault::Refused(last));
        }
    }
}

/// Names the error that a producer reports if it found no leader to send to.
fn leaderless(fault: Fault) -> Fault {
    match fault {
        Fault::Refused(why) => Fault::Refused(format!("LEADER_NOT_AVAILABLE: {why}")),
        fault => fault,
    }
}

/// Sends one batch in one request. Returns its offset if there is a response.
pub(crate) async fn send(
    to: &Connection,
    topic: &str,
    acks: Acks,
    draft: &Draft<'_>,
    left: Duration,
) -> Result<Option<u64>, ClientError> {
    let version = to.version::<AllVersions<ProduceRequest>>(PRODUCE_BY_NAME)?;
    let data = PartitionProduceData { index: 0, records: Some(draft.bytes(version).into()) };
    let topic_data =
        vec![TopicProduceData { name: topic.into(), partition_data: vec![data], ..Default::default() }];
    let request = ProduceRequest {
        transactional_id: None,
        acks: match acks {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        },
        timeout_ms: milliseconds(left),
        topic_data,
    };
    if acks == Acks::None {
        to.send_without_response(&AllVersions(request), version).await?;
        return Ok(None);
    }
    let answer = to.ask_for(&AllVersions(request), version, left + GRACE).await?.0;
    let partition = answer.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
    let empty = || ClientError::InDoubt {
        place: to.place().to_owned(),
        api: "Produce",
        because: "the response names no partition".to_owned(),
    };
    let partition = partition.ok_or_else(empty)?;
    match ErrorCode(partition.error_code) {
        ErrorCode::NONE => Ok(u64::try_from(partition.base_offset).ok()),
        code => Err(ClientError::Broker {
            api: "Produce",
            about: format!("{topic}-0"),
            code,
            message: partition.error_message.map(|message| message.to_string()),
        }),
    }
}

/// Classifies the failure of a Produce request that was sent.
pub(crate) fn failed(acks: Acks, error: ClientError) -> Fault {
    let Some(code) = error.code() else { return NoResponse::Asking(error).into() };
    // A leader can be deposed after the append only if it waits for other replicas.
    let before_append = matches!(code, ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH);
    if error.is_in_doubt() && !(before_append && acks != Acks::All) {
        Fault::InDoubt(name(code))
    } else {
        Fault::Refused(name(code))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::Place;

    async fn next_request(socket: &mut TcpStream) -> Vec<u8> {
        let mut request = vec![0; socket.read_u32().await.unwrap() as usize];
        socket.read_exact(&mut request).await.unwrap();
        request
    }

    #[tokio::test]
    async fn connection_stays_open_after_a_produce_without_acks() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let broker = listener.local_addr().unwrap().port();
        let place = Place { host: "127.0.0.1".to_owned(), broker, controller: None, election: None };
        let (mut wire, values) = (Wire::new(&[(1, place)].into()), ["a".to_owned()]);
        let accept = async {
            let mut socket = listener.accept().await.unwrap().0;
            let correlation_id = &next_request(&mut socket).await[4..8];
            // ApiVersions: Produce 3 to 8.
            let body = [0, 0, 2, 0, 0, 0, 3, 0, 8, 0, 0, 0, 0, 0, 0];
            socket.write_all(&[&19_u32.to_be_bytes(), correlation_id, &body].concat()).await.unwrap();
            assert_eq!(next_request(&mut socket).await[..2], [0, 0]);
            socket
        };
        let produce = wire.produce(Some(Member(1)), ("t", Acks::None), &values, Duration::from_secs(60));
        let (offsets, mut socket) = tokio::join!(produce, accept);
        assert_eq!(offsets, Ok(Vec::new()));
        assert!(tokio::time::timeout(LOOK, socket.read_u8()).await.is_err());
        drop(wire);
        assert!(socket.read_u8().await.is_err());
    }

    fn refused(code: ErrorCode) -> ClientError {
        ClientError::Broker { api: "Produce", about: String::new(), code, message: None }
    }

    #[test]
    fn deposed_leader_leaves_in_doubt_what_others_were_to_acknowledge() {
        let deposed = || refused(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert_eq!(failed(Acks::All, deposed()), Fault::InDoubt("NOT_LEADER_OR_FOLLOWER".to_owned()));
        assert_eq!(failed(Acks::Leader, deposed()), Fault::Refused("NOT_LEADER_OR_FOLLOWER".to_owned()));
    }

    #[test]
    fn last_refusal_is_reported_when_the_time_is_up() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let mut refusals = vec![Fault::Refused("n1 says CORRUPT_MESSAGE".to_owned())];
        let attempt = async || match refusals.pop() {
            Some(refusal) => Err::<(), _>(refusal),
            None => std::future::pending().await,
        };
        let ended = runtime.block_on(until(Instant::now(), attempt));
        assert_eq!(ended, Err(Fault::Refused("n1 says CORRUPT_MESSAGE".to_owned())));
    }

    #[test]
    fn too_few_replicas_refuse_before_and_leave_in_doubt_after_the_append() {
        let (before, after) = (ErrorCode::NOT_ENOUGH_REPLICAS, ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND);
        assert!(matches!(failed(Acks::All, refused(before)), Fault::Refused(_)));
        assert!(matches!(failed(Acks::All, refused(after)), Fault::InDoubt(_)));
        assert!(matches!(failed(Acks::All, refused(ErrorCode::REQUEST_TIMED_OUT)), Fault::InDoubt(_)));
    }
}
