//! Routes and retries the requests of a script.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_wire::{ApiKey, ErrorCode, Str, Uuid};
use tokio::time::Instant;

use super::TRANSACTIONS;
use super::requests::{Request, To};
use crate::workload::kafka::client::{Client, Failure};
use crate::workload::kafka::commits::{TRANSACTION_KEY, coordinator, find_coordinator};
use crate::workload::kafka::topics::{Partition, Policy};
use crate::workload::recorder::lock;
use crate::workload::scripts::{Attempt, End, Stage, Step, sleep_ms, wrong};
use crate::workload::transcript::TranscriptWriter;

/// A timeout that outlasts the scripts. Only the nemesis knows how slow the machine is, so it limits all waits.
/// It is within the default of `transaction.max.timeout.ms`.
pub(in crate::workload::kafka) const LONG_MS: i32 = 850_000;

/// The last version of OffsetFetch without topic ids.
pub(super) const OFFSET_FETCH_BY_NAME: i16 = 9;

pub(super) const HOUR_MS: i64 = 3_600_000;

/// A server's timers may be coarser than the suite's clock.
const EARLY: Duration = Duration::from_millis(100);

/// The last version of DeleteTopics without topic ids.
const DELETE_BY_NAME: i16 = 5;

/// Scripts have a thousand requests. Inlining each would take minutes to compile.
pub(super) type Boxed<'a, T> = Pin<Box<dyn Future<Output = Step<T>> + Send + 'a>>;

pub(in crate::workload) struct Script {
    pub(super) client: Client,
    /// The name of its topic, its group and its transactional id.
    pub(super) name: Str,
    /// The partition that requests are about.
    pub(super) partition: Partition,
    /// The highest version of the next request, and its node, in place of the usual ones.
    pub(super) version: Option<i16>,
    pub(super) node: Option<Node>,
    pub(super) attempt: Attempt,
    /// Its client lacks it during a lookup of the coordinator.
    pub(super) transcript: TranscriptWriter,
    /// Whether its last request was sent again after a failure that may have taken effect.
    pub(super) may_have_repeated: bool,
    /// The topics that it and its forks have created.
    pub(super) topics: Arc<Mutex<BTreeSet<Str>>>,
    /// The requests that take back what it and its forks have changed for the whole cluster.
    pub(super) undos: Arc<Mutex<Vec<Undo>>>,
}

type Undo = Box<dyn for<'a> FnOnce(&'a mut Script) -> Boxed<'a, ()> + Send>;

pub(super) fn same_code(api: ApiKey, step: &str, found: ErrorCode, expected: ErrorCode) -> Step {
    if found == expected {
        return Ok(());
    }
    Err(wrong(&format!("{api:?} for {step}"), &format_args!("{found}"), &format_args!("{expected}")))
}

/// Like [`same_code`], for the one entry of a whole response.
pub(super) fn has_code<R: Request>(step: &str, response: R::Response, expected: ErrorCode) -> Step {
    let (code, _) = R::part(response).ok_or_else(|| no_entry(step))?;
    same_code(R::API_KEY, step, code, expected)
}

fn no_entry(step: &str) -> End {
    wrong(step, &"no entry", &"one entry")
}

/// A slow machine only makes a wait longer.
pub(super) fn has_taken(step: &str, began: Instant, least_ms: i32) -> Step {
    let passed = began.elapsed();
    match passed + EARLY >= Duration::from_millis(least_ms.unsigned_abs().into()) {
        true => Ok(()),
        false => Err(End::Wrong {
            step: step.to_owned(),
            found: format!("{} ms, instead of at least {least_ms}", passed.as_millis()),
        }),
    }
}

pub(super) fn needs(has_it: bool, what: &'static str) -> Step {
    if has_it { Ok(()) } else { Err(End::Unsupported(Failure::Unsupported(what).to_string())) }
}

impl Script {
    pub(super) fn new(mut client: Client, name: &str, attempt: Attempt) -> Self {
        let transcript = attempt.transcript().writer();
        (client.is_script, client.transcript) = (true, Some(transcript.clone()));
        let partition = Partition::new(name, 0, Uuid::default(), 0, Policy::Nothing);
        Self {
            client,
            name: name.into(),
            partition,
            version: None,
            node: None,
            attempt,
            transcript,
            may_have_repeated: false,
            topics: Arc::default(),
            undos: Arc::default(),
        }
    }

    /// The same script on other connections, for a request that waits.
    pub(super) fn fork(&mut self) -> Self {
        let client = Client::new(&self.client.name, &self.client.shared, self.client.rng.fork());
        let new = Self::new(client, &self.name, self.attempt.clone());
        let (topics, undos) = (Arc::clone(&self.topics), Arc::clone(&self.undos));
        Self { partition: self.partition.clone(), topics, undos, ..new }
    }

    /// A fork that connects to the controllers' listeners.
    pub(super) fn at_controllers(&mut self) -> Self {
        let (mut client, fork) = (self.client.peer(), self.fork());
        (client.is_script, client.transcript) = (true, Some(fork.transcript.clone()));
        Self { client, ..fork }
    }

    /// A fork with another name, and the same partition until it creates a topic.
    pub(super) fn other(&mut self, suffix: &str) -> Self {
        Self { name: format!("{}-{suffix}", self.name).as_str().into(), ..self.fork() }
    }

    /// This request is sent if the script ends early.
    pub(super) fn undo_with<R: Request>(&self, request: R) {
        let undo: Undo =
            Box::new(|s| Box::pin(async { s.ok("a script that has ended", request).await.map(drop) }));
        lock(&self.undos).push(undo);
    }

    /// A script that ends early may leave ACLs or settings that break the others, or a replica that is throttled, or that
    /// lacks what was committed in its name.
    pub(super) async fn clean_up(mut self) {
        let topics = std::mem::take(&mut *lock(&self.topics));
        let undos = std::mem::take(&mut *lock(&self.undos));
        let mut s = Self { attempt: self.attempt.for_cleanup(), ..self.fork() };
        for undo in undos.into_iter().rev() {
            if let Err(End::Wrong { step, found }) = undo(&mut s).await {
                let line = format!(
                    "warning: {} may have left a change that fails other scripts. {step}: {found}",
                    s.name
                );
                s.client.shared.context.statuses.note(line);
            }
        }
        for name in topics {
            (s.name, s.version) = (name, Some(DELETE_BY_NAME));
            // The script may have deleted it. If it stays and does harm, the next wait for recovery says so.
            drop(s.whole("the topic of a script that has ended", s.delete_topic()).await);
        }
    }

    /// Leaves the script out unless the nodes were given this setting.
    pub(super) fn needs_setting(&self, key: &str) -> Step {
        match self.client.shared.context.settings.contains_key(key) {
            true => Ok(()),
            false => Err(End::Unsupported(format!("the launch file does not pass {key} on"))),
        }
    }

    pub(super) async fn await_stage(&mut self, stage: Stage) -> Step {
        self.attempt.await_stage(stage).await?;
        self.disconnect();
        Ok(())
    }

    pub(super) fn disconnect(&mut self) {
        self.client.shared.context.nodes().into_iter().for_each(|node| self.client.disconnect(node));
    }

    pub(super) fn ok<'a, R: Request>(&'a mut self, step: &'a str, request: R) -> Boxed<'a, R::Part> {
        self.gets(step, request, ErrorCode::NONE)
    }

    /// Sends a request that must get this error code.
    #[inline(never)]
    pub(super) fn gets<'a, R: Request>(
        &'a mut self,
        step: &'a str,
        request: R,
        expected: ErrorCode,
    ) -> Boxed<'a, R::Part> {
        Box::pin(async move {
            let (code, part) = self.ask(step, request, expected).await?;
            same_code(R::API_KEY, step, code, expected).map(|()| part)
        })
    }

    /// Repeats a request that succeeds, until it gets this error code.
    pub(super) async fn until<R: Request>(&mut self, step: &str, request: R, expected: ErrorCode) -> Step {
        loop {
            let (code, _) = self.ask(step, request.clone(), expected).await?;
            match same_code(R::API_KEY, step, code, expected) {
                Err(end) if code == ErrorCode::NONE => self.attempt.retry(end).await?,
                result => return result,
            }
        }
    }

    /// Retries a request as Kafka's clients do, unless its error is the expected one.
    #[inline(never)]
    pub(super) fn ask<'a, R: Request>(
        &'a mut self,
        step: &'a str,
        request: R,
        expected: ErrorCode,
    ) -> Boxed<'a, (ErrorCode, R::Part)> {
        Box::pin(self.ask_for(step, request, expected, R::part))
    }

    /// Returns the whole response, whatever errors are in it.
    #[inline(never)]
    pub(super) fn whole<'a, R: Request>(&'a mut self, step: &'a str, request: R) -> Boxed<'a, R::Response> {
        Box::pin(async move {
            Ok(self.ask_for(step, request, ErrorCode::NONE, |whole| Some((ErrorCode::NONE, whole))).await?.1)
        })
    }

    /// Sends a request to this node, without a retry. `None` if no response comes in time, or the connection ends.
    #[inline(never)]
    pub(super) fn once<R: Request>(
        &mut self,
        node: Node,
        request: R,
        wait_ms: i32,
    ) -> Boxed<'_, Option<(ErrorCode, R::Part)>> {
        Box::pin(async move {
            self.attempt.note_wait(format!("{:?} at n{node}: no response", R::API_KEY))?;
            let (highest, wait) =
                (self.version.take().unwrap_or(R::HIGHEST), Duration::from_millis(wait_ms as u64));
            match self.client.ask(node, request, highest, wait).await {
                Ok(response) => Ok(R::part(response)),
                Err(failure) if failure.is_unsupported() => Err(End::Unsupported(failure.to_string())),
                Err(_) => {
                    self.client.disconnect(node);
                    Ok(None)
                }
            }
        })
    }

    async fn ask_for<R: Request, T>(
        &mut self,
        step: &str,
        request: R,
        expected: ErrorCode,
        part: fn(R::Response) -> Option<(ErrorCode, T)>,
    ) -> Step<(ErrorCode, T)> {
        let (highest, node) = (self.version.take().unwrap_or(R::HIGHEST), self.node.take());
        let (step, wait) = (format!("{:?} for {step}", R::API_KEY), Duration::from_millis(LONG_MS as u64));
        self.attempt.note_wait(format!("{step}: no response"))?;
        self.may_have_repeated = false;
        let (began, mut resends) = (Instant::now(), 0);
        let is_final =
            |code| !is_temporary(code) || is_deleted(R::API_KEY, code) && began.elapsed() > METADATA_LAG;
        loop {
            let response = match self.route(R::TO, node).await {
                Ok(node) => {
                    let abandoned = self.until_abandoned(R::API_KEY, node);
                    tokio::select! {
                        biased;
                        response = Box::pin(self.client.ask(node, request.clone(), highest, wait)) => response,
                        () = abandoned => {
                            self.client.disconnect(node);
                            Err(Failure::NoResponse(format!("n{node} no longer leads")))
                        }
                    }
                }
                Err(failure) if failure.is_unsupported() => Err(failure),
                Err(failure) => Err(Failure::Unsent(failure.to_string())),
            };
            let failure = match response.map(part) {
                Ok(None) => return Err(no_entry(&step)),
                Ok(Some((code, _)))
                    if is_other_refusal(R::API_KEY, code, expected) && resends < VERIFICATION_RESENDS =>
                {
                    resends += 1;
                    sleep_ms(20).await;
                    continue;
                }
                Ok(Some((code, part))) if code == expected && resends > 0 => {
                    self.client.shared.context.statuses.warn(TRANSACTIONS.0, EITHER_REFUSAL.to_owned());
                    return Ok((code, part));
                }
                Ok(Some((code, part))) if code == expected || is_final(code) => return Ok((code, part)),
                Ok(Some((code, _))) => Failure::Code(code),
                Err(failure) if failure.is_unsupported() => {
                    return Err(End::Unsupported(failure.to_string()));
                }
                Err(failure) => failure,
            };
            if let Failure::NoResponse(_)
            | Failure::Code(ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND) =
                failure
            {
                self.attempt.disturb();
            }
            self.attempt.retry(End::Wrong { step: step.clone(), found: failure.to_string() }).await?;
            self.may_have_repeated |= !failure.is_definite();
        }
    }

    /// Ends when a request need not be answered any more. A leader of Kafka that is deposed leaves a DeleteRecords waiting until its timeout.
    fn until_abandoned(&self, api: ApiKey, node: Node) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        if api != ApiKey::DeleteRecords || self.partition.leader(&self.client).is_none_or(|it| it.0 != node) {
            return Box::pin(std::future::pending());
        }
        let (shared, partition) = (Arc::clone(&self.client.shared), self.partition.clone());
        let leader = move || lock(&shared.view).follow(&partition)?.leader;
        Box::pin(async move {
            while leader().is_none_or(|leader| leader == node) {
                sleep_ms(500).await;
            }
        })
    }

    pub(super) async fn route(&mut self, to: To, node: Option<Node>) -> Result<Node, Failure> {
        self.client.avoided = self.attempt.isolated();
        // Any request may create or move the partition.
        lock(&self.client.shared.view).polls.note_use(&self.partition.name);
        // Looking the coordinator up before each request would fill the transcript.
        self.client.transcript = None;
        let routed = match (node, to) {
            (Some(node), _) => Ok(node),
            (None, To::Any) => Ok(self.client.any_node()),
            (None, To::Leader) => self.partition.known_leader(&self.client).map(|(node, _)| node),
            (None, To::Group) => Box::pin(coordinator(&mut self.client, &self.name)).await,
            (None, To::Transaction) => {
                Box::pin(find_coordinator(&mut self.client, &self.name, TRANSACTION_KEY)).await
            }
        };
        self.client.transcript = Some(self.transcript.clone());
        routed
    }
}

/// For this long a broker may not know of a topic that a script has used.
const METADATA_LAG: Duration = Duration::from_secs(10);

/// A broker forwards a deletion again if the controller changes, and the first may have succeeded. No retry helps then.
fn is_deleted(api: ApiKey, code: ErrorCode) -> bool {
    api == ApiKey::DeleteTopics
        && matches!(code, ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// How often a write is sent again for [`is_other_refusal`]. A broker that always gives the other error still fails.
const VERIFICATION_RESENDS: u32 = 8;

const EITHER_REFUSAL: &str =
    "the same write outside a transaction got both INVALID_TXN_STATE and TRANSACTION_ABORTABLE";

/// Kafka 4.3.1 chooses between these two errors by the version of the first of the writes that it verifies together.
fn is_other_refusal(api: ApiKey, code: ErrorCode, expected: ErrorCode) -> bool {
    let both = [ErrorCode::INVALID_TXN_STATE, ErrorCode::TRANSACTION_ABORTABLE];
    matches!(api, ApiKey::Produce | ApiKey::TxnOffsetCommit)
        && (both == [code, expected] || both == [expected, code])
}

pub(super) fn is_temporary(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::CONCURRENT_TRANSACTIONS
}
