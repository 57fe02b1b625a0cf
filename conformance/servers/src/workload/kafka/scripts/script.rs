//! One attempt at a script: routes and retries its requests, and compares the responses.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_wire::{ApiKey, ErrorCode, Str, Uuid};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::Body;
use super::requests::{Request, To};
use crate::workload::kafka::client::{Client, Failure};
use crate::workload::kafka::commits::{TRANSACTION_KEY, coordinator, find_coordinator};
use crate::workload::kafka::topics::{Partition, Policy};
use crate::workload::recorder::lock;

/// A timeout that outlasts the round. Only the nemesis knows how slow the machine is, so it limits all waits.
pub(super) const LONG_MS: i32 = 850_000;

pub(super) const HOUR_MS: i64 = 3_600_000;

const RETRY: Duration = Duration::from_millis(100);

/// The faults so far, if the cluster allows them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    #[default]
    Healthy,
    /// One of three or more nodes is down.
    NodeLost,
    /// All nodes have restarted, and are in sync.
    Restarted,
}

impl Stage {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Healthy => "",
            Self::NodeLost => ", after the loss of a node",
            Self::Restarted => ", after the restart",
        }
    }
}

/// Why a script ends early.
#[derive(Debug)]
pub(super) enum End {
    Wrong { step: String, found: String },
    Stalled,
    Unsupported(Failure),
}

pub(super) type Step<T = ()> = Result<T, End>;

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The stage that the script is in, or waits for.
    pub(super) stage: Stage,
    pub(super) waits_for: String,
    /// Whether a request may have taken effect twice, or the script was too slow for a timeout of its own.
    pub(super) is_disturbed: bool,
    pub(super) end: Option<Step>,
}

pub(super) struct Script {
    pub(super) client: Client,
    /// The name of its topic, its group and its transactional id.
    pub(super) name: Str,
    /// The partition that requests are about.
    pub(super) partition: Partition,
    /// The highest version of the next request, and its node, in place of the usual ones.
    pub(super) version: Option<i16>,
    pub(super) node: Option<Node>,
    progress: Arc<Mutex<Progress>>,
    stage: watch::Receiver<Stage>,
    deadline: Option<Instant>,
}

pub(super) fn same<T: PartialEq + Debug>(step: &str, found: T, expected: T) -> Step {
    if found == expected { Ok(()) } else { Err(wrong(step, &found, &expected)) }
}

pub(super) fn same_code(api: ApiKey, step: &str, found: ErrorCode, expected: ErrorCode) -> Step {
    if found == expected {
        return Ok(());
    }
    Err(wrong(&format!("{api:?} for {step}"), &format_args!("{found}"), &format_args!("{expected}")))
}

fn wrong(step: &str, found: &dyn Debug, expected: &dyn Debug) -> End {
    let found = format!("{:.600}, where Kafka gives {expected:?}", format!("{found:?}"));
    End::Wrong { step: step.to_owned(), found }
}

/// Evaluates an expression until it has the expected value.
macro_rules! eventually {
    ($script:ident, $step:expr, $found:expr, $expected:expr) => {
        loop {
            let compared = $crate::workload::kafka::scripts::script::same($step, $found, $expected);
            match compared {
                Ok(()) => break,
                Err(end) => $script.retry(end).await?,
            }
        }
    };
}
pub(super) use eventually;

pub(super) fn needs(has_it: bool, what: &'static str) -> Step {
    if has_it { Ok(()) } else { Err(End::Unsupported(Failure::Unsupported(what))) }
}

pub(super) fn sorted<T: Ord>(all: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut all: Vec<T> = all.into_iter().collect();
    all.sort();
    all
}

pub(super) async fn sleep_ms(time: u64) {
    sleep(Duration::from_millis(time)).await;
}

impl Script {
    pub(super) fn new(
        client: Client,
        name: &str,
        progress: Arc<Mutex<Progress>>,
        stage: watch::Receiver<Stage>,
    ) -> Self {
        let partition = Partition::new(name, 0, Uuid::default(), 0, Policy::Nothing);
        Self {
            client,
            name: name.into(),
            partition,
            version: None,
            node: None,
            progress,
            stage,
            deadline: None,
        }
    }

    pub(super) async fn run(mut self, body: Body) {
        let end = body(&mut self).await;
        self.end_deadline();
        lock(&self.progress).end.get_or_insert(end);
    }

    /// The same script on other connections, for a request that waits.
    pub(super) fn fork(&mut self) -> Self {
        let client = Client::new(&self.client.name, &self.client.shared, self.client.rng.fork());
        let new = Self::new(client, &self.name, Arc::clone(&self.progress), self.stage.clone());
        Self { partition: self.partition.clone(), ..new }
    }

    /// A fork with another name, and the same partition until it creates a topic.
    pub(super) fn other(&mut self, suffix: &str) -> Self {
        Self { name: format!("{}-{suffix}", self.name).as_str().into(), ..self.fork() }
    }

    /// Leaves the script out unless the nodes were given this setting.
    pub(super) fn needs_setting(&self, key: &str) -> Step {
        match self.client.shared.context.settings.contains_key(key) {
            true => Ok(()),
            false => {
                Err(End::Unsupported(Failure::Unsent(format!("the launch file does not pass {key} on"))))
            }
        }
    }

    pub(super) async fn await_stage(&mut self, stage: Stage) -> Step {
        lock(&self.progress).stage = stage;
        self.stage.wait_for(|current| *current >= stage).await.map(drop).map_err(|_| End::Stalled)?;
        self.client.shared.context.nodes().into_iter().for_each(|node| self.client.disconnect(node));
        Ok(())
    }

    /// A failure counts only if the script ends, or calls [`Self::end_deadline`], within this time.
    pub(super) fn set_deadline(&mut self, in_ms: u64) {
        self.end_deadline();
        self.deadline = Some(Instant::now() + Duration::from_millis(in_ms));
    }

    pub(super) fn end_deadline(&mut self) {
        lock(&self.progress).is_disturbed |= self.deadline.take().is_some_and(|at| at < Instant::now());
    }

    /// Waits before another try at a step whose response was wrong.
    pub(super) async fn retry(&mut self, end: End) -> Step {
        let End::Wrong { step, found } = end else { return Err(end) };
        self.note_wait(format!("{step}: {found}"))?;
        sleep(RETRY * self.client.shared.context.slowdown).await;
        Ok(())
    }

    fn note_wait(&self, what: String) -> Step {
        let mut progress = lock(&self.progress);
        if progress.end.is_some() {
            return Err(End::Stalled);
        }
        progress.waits_for = what;
        Ok(())
    }

    pub(super) async fn ok<R: Request>(&mut self, step: &str, request: R) -> Step<R::Part> {
        self.gets(step, request, ErrorCode::NONE).await
    }

    /// Sends a request that must get this error code.
    pub(super) async fn gets<R: Request>(
        &mut self,
        step: &str,
        request: R,
        expected: ErrorCode,
    ) -> Step<R::Part> {
        let (code, part) = self.ask(step, request, expected).await?;
        same_code(R::API_KEY, step, code, expected).map(|()| part)
    }

    /// Repeats a request that succeeds, until it gets this error code.
    pub(super) async fn until<R: Request>(&mut self, step: &str, request: R, expected: ErrorCode) -> Step {
        loop {
            let (code, _) = self.ask(step, request.clone(), expected).await?;
            match same_code(R::API_KEY, step, code, expected) {
                Err(end) if code == ErrorCode::NONE => self.retry(end).await?,
                result => return result,
            }
        }
    }

    /// Retries a request as Kafka's clients do, unless its error is the expected one.
    pub(super) async fn ask<R: Request>(
        &mut self,
        step: &str,
        request: R,
        expected: ErrorCode,
    ) -> Step<(ErrorCode, R::Part)> {
        let (highest, node) = (self.version.take().unwrap_or(R::HIGHEST), self.node.take());
        let (step, wait) = (format!("{:?} for {step}", R::API_KEY), Duration::from_millis(LONG_MS as u64));
        self.note_wait(format!("{step}: no response"))?;
        loop {
            let response = match self.route(R::TO, node).await {
                Ok(node) => Box::pin(self.client.ask(node, request.clone(), highest, wait)).await,
                Err(failure) if failure.is_unsupported() => Err(failure),
                Err(failure) => Err(Failure::Unsent(failure.to_string())),
            };
            let failure = match response.map(R::part) {
                Ok(None) => return Err(wrong(&step, &"no entry", &"one entry")),
                Ok(Some((code, part))) if code == expected || !is_temporary(code) => return Ok((code, part)),
                Ok(Some((code, _))) => Failure::Code(code),
                Err(failure) if failure.is_unsupported() => return Err(End::Unsupported(failure)),
                Err(failure) => failure,
            };
            lock(&self.progress).is_disturbed |= matches!(
                failure,
                Failure::NoResponse(_)
                    | Failure::Code(
                        ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
                    )
            );
            self.retry(End::Wrong { step: step.clone(), found: failure.to_string() }).await?;
        }
    }

    async fn route(&mut self, to: To, node: Option<Node>) -> Result<Node, Failure> {
        match (node, to) {
            (Some(node), _) => Ok(node),
            (None, To::Any) => Ok(self.client.any_node()),
            (None, To::Leader) => self.partition.known_leader(&self.client).map(|(node, _)| node),
            (None, To::Group) => Box::pin(coordinator(&mut self.client, &self.name)).await,
            (None, To::Transaction) => {
                Box::pin(find_coordinator(&mut self.client, &self.name, TRANSACTION_KEY)).await
            }
        }
    }
}

fn is_temporary(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::CONCURRENT_TRANSACTIONS
}
