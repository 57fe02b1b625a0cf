//! Sends the steps of one sequence, and compares the responses.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use bytes::Bytes;
use highwater_conformance_history::operation::Node;
use highwater_wire::ErrorCode;
use serde_json::Value;
use tokio::io::{AsyncBufRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};

use super::layout::{Coded, Layouts};
use super::placeholders::Placeholders;
use super::recording::{Exchange, Receiver, Sequence};
use crate::workload::kafka::scripts::raw_connection::{Stream, connect};
use crate::workload::kafka::scripts::requests::To;
use crate::workload::kafka::scripts::script::Script;
use crate::workload::recorder::lock;
use crate::workload::scripts::{End, Step, wrong};
use crate::workload::transcript::{Json, Transcript, raw};

/// No recorded response is nearly as large.
const RESPONSE_BYTES_MAX: u32 = 1 << 20;

/// Markers and metadata mostly arrive within so many.
const QUICK_RETRIES: u32 = 6;

/// Kafka describes only what is committed, and responds to some requests of classic members before that.
const MAY_LAG: [&str; 2] = ["DescribeGroups", "ConsumerGroupDescribe"];

/// How much time the brokers get.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// For a request that waits to arrive, before the next is sent on another connection.
    pub(super) arrival: Duration,
    pub(super) response: Duration,
}

type Socket = BufReader<Box<dyn Stream>>;
type Connection = (Node, Socket);

pub(super) struct Player {
    pub(super) script: Script,
    /// Many sequences are played at once, so each has its own.
    pub(super) transcript: Transcript,
    layouts: &'static Layouts,
    placeholders: Placeholders,
    broker: Node,
    coordinators: BTreeMap<Receiver, Node>,
    /// The requests that do not wait keep to one connection for each node, as a client's do.
    idle: BTreeMap<Node, Socket>,
    /// By the number of the step whose request has no response yet.
    waiting: BTreeMap<usize, Connection>,
}

impl Player {
    pub(super) fn new(mut script: Script, layouts: &'static Layouts, mut placeholders: Placeholders) -> Self {
        let broker = script.client.any_node();
        placeholders.own = script.name.to_string();
        placeholders.variables.push(("$broker".to_owned(), script.client.shared.context.ids[&broker].into()));
        let (coordinators, idle, waiting) = Default::default();
        let transcript = Transcript::default();
        script.transcript = transcript.writer();
        Self { script, transcript, layouts, placeholders, broker, coordinators, idle, waiting }
    }

    /// Closes its connections afterwards.
    pub(super) async fn play(&mut self, sequence: &Sequence, steps: Range<usize>, pace: Pace) -> Step {
        let mut result = Ok(());
        for number in steps {
            result = self.take(sequence, number, pace).await;
            if result.is_err() {
                break;
            }
        }
        if result.is_err() {
            self.transcript.close();
        }
        (self.coordinators, self.idle, self.waiting) = Default::default();
        self.script.disconnect();
        result
    }

    async fn take(&mut self, sequence: &Sequence, number: usize, pace: Pace) -> Step {
        let step = &sequence.steps[number];
        let name = format!("{} v{} in step {number} of sequence {}", step.api, step.version, sequence.seed);
        let failed = |found| End::Wrong { step: name.clone(), found };
        if let Some(earlier) = self.answered().filter(|_| step.request.is_some()) {
            return Err(failed(format!(
                "the {} of step {earlier} no longer waits",
                sequence.steps[earlier].api
            )));
        }
        for retries in 0.. {
            self.script.attempt.note_wait(format!("{name}: no response"))?;
            let mut repeats = step.repeats;
            let end = match timeout(pace.response, self.exchange(number, step)).await {
                Ok(Ok(None)) => break,
                Ok(Ok(Some((expected, found)))) => {
                    let Err(mismatch) = self.placeholders.compare("", expected, &found) else { break };
                    // Kafka gives this while it fetches producer ids.
                    repeats |= step.api == "InitProducerId"
                        && found["ErrorCode"] == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS.0;
                    let [found, expected] = mismatch.texts();
                    let field = format!("{} of {name}", mismatch.path.trim_start_matches('.'));
                    wrong(&field, &format_args!("{found}"), &format_args!("{expected}"))
                }
                Ok(Err(error)) => failed(error.to_string()),
                Err(_) => failed("no response".to_owned()),
            };
            if retries < QUICK_RETRIES && (repeats || MAY_LAG.contains(&&*step.api)) {
                sleep(pace.arrival).await;
            } else if repeats {
                self.coordinators.clear();
                self.script.attempt.retry(end).await?;
            } else {
                return Err(end);
            }
        }
        if step.response.is_none() || step.pause_ms > 0 {
            sleep(pace.arrival + Duration::from_millis(step.pause_ms.into())).await;
        }
        Ok(())
    }

    /// A step whose request has a response by now, or whose connection has ended.
    fn answered(&mut self) -> Option<usize> {
        let context = &mut Context::from_waker(Waker::noop());
        let mut all = self.waiting.iter_mut();
        all.find_map(|(number, (_, it))| Pin::new(it).poll_fill_buf(context).is_ready().then_some(*number))
    }

    /// Returns the recorded response and the broker's, unless the request is to wait.
    async fn exchange<'a>(
        &mut self,
        number: usize,
        step: &'a Exchange,
    ) -> Coded<Option<(&'a Value, Arc<Value>)>> {
        if let Some(request) = &step.request {
            let (request, (node, mut stream)) =
                (self.placeholders.fill(request), self.connection(step.to, step.response.is_none()).await?);
            stream
                .write_all(&self.layouts.request(&step.api, step.version, number as i32, &request)?)
                .await?;
            stream.flush().await?;
            let text = format!("{} v{}", step.api, step.version);
            self.script.transcript.sent(node, text, Some(Box::new(Json(request))));
            self.waiting.insert(number, (node, stream));
        }
        let (Some(expected), number) = (&step.response, step.answers.unwrap_or(number)) else {
            return Ok(None);
        };
        let (node, mut stream) = self.waiting.remove(&number).ok_or("no request waits")?;
        let size =
            stream.read_u32().await.map_err(|error| format!("n{node} closed the connection ({error})"))?;
        if size > RESPONSE_BYTES_MAX {
            return Err(format!("a response of {size} bytes").into());
        }
        let mut frame = vec![0; size as usize];
        stream.read_exact(&mut frame).await?;
        let frame = Bytes::from(frame);
        let found =
            self.layouts.response(&step.api, step.version, number as i32, frame.clone()).map(Arc::new);
        let body = found.as_ref().map_or_else(|_| raw(&frame), |it| Some(Box::new(Json(Arc::clone(it)))));
        self.script.transcript.received(node, format!("{} response", step.api), body);
        let found = found.map_err(|error| format!("a response that cannot be read: {error}"))?;
        self.idle.entry(node).or_insert(stream);
        if step.api == "CreateTopics" && step.request.as_ref().is_some_and(|it| it["validateOnly"] != true) {
            let created = found["Topics"].as_array().into_iter().flatten().filter(|it| it["ErrorCode"] == 0);
            let names =
                created.filter_map(|it| it["Name"].as_str()).filter(|it| it.starts_with(&*self.script.name));
            lock(&self.script.topics).extend(names.map(Into::into));
        }
        Ok(Some((expected, found)))
    }

    async fn connection(&mut self, to: Receiver, waits: bool) -> Coded<Connection> {
        let (route, known) = match to {
            Receiver::Broker => (To::Any, Some(self.broker)),
            Receiver::Group => (To::Group, self.coordinators.get(&to).copied()),
            Receiver::Transaction => (To::Transaction, self.coordinators.get(&to).copied()),
        };
        let node = self.script.route(route, known).await.map_err(|failure| failure.to_string())?;
        self.coordinators.insert(to, node);
        match if waits { None } else { self.idle.remove_entry(&node) } {
            Some(connection) => Ok(connection),
            None => Ok((node, BufReader::new(connect(&self.script.client.shared.context, node).await?))),
        }
    }
}
