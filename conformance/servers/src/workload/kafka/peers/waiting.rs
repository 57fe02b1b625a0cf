//! Requests whose responses wait for a commit. Each has its own connection, and the leader's log shows what it has done.

use std::sync::atomic::{AtomicBool, Ordering};

use highwater_wire::{ApiKey, ErrorCode};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::PATIENCE;
use super::contents::Contents;
use super::messages::Replica;
use super::others::{Attempt, Miss, Others, PROMPTLY, QUIET};
use crate::workload::kafka::client::{Failure, Sendable, check};

pub(super) trait Change: Sendable + Clone + Sync {}

impl<R: Sendable + Clone + Sync> Change for R {}

/// Dropping it closes the connection.
pub(super) struct Waiting {
    pub(super) api: ApiKey,
    task: JoinSet<Result<(), Failure>>,
    result: Option<Result<(), Failure>>,
}

impl Waiting {
    /// `None` while it has no response.
    pub(super) fn result(&mut self) -> Option<&Result<(), Failure>> {
        self.result = self.result.take().or_else(|| self.task.try_join_next().map(joined));
        self.result.as_ref()
    }

    /// Waits for the response that is due after this event. Returns whether it is a success.
    pub(super) async fn await_confirmation(mut self, event: &str) -> Attempt<bool> {
        let late = |_| Miss::Late(format!("it did not respond to {:?} when {event}", self.api));
        let result = timeout(PROMPTLY, self.task.join_next()).await.map_err(late)?;
        Ok(matches!(result.map(joined).or(self.result), Some(Ok(()))))
    }
}

fn joined<T>(result: Result<T, tokio::task::JoinError>) -> T {
    result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

impl Others {
    pub(super) fn begin_request<R: Change>(&mut self, request: R, code: fn(R::Response) -> i16) -> Waiting {
        let (mut client, node, mut task) = (self.client.peer(), self.cluster.node, JoinSet::new());
        task.spawn(async move { check(code(client.ask(node, request, i16::MAX, 2 * PATIENCE).await?)) });
        Waiting { api: R::API_KEY, task, result: None }
    }

    /// Commits only what it has read, so the log has all of a request's records once the response comes.
    pub(super) async fn ask_committing<R: Change>(
        &mut self,
        request: R,
        voters: &[Replica],
        log: &mut Contents,
    ) -> Attempt<R::Response> {
        let (mut client, node) = (self.client.peer(), self.cluster.node);
        let has_ended = AtomicBool::new(false);
        let ask = async {
            let response = client.ask(node, request, i16::MAX, PROMPTLY).await;
            has_ended.store(true, Ordering::Relaxed);
            response
        };
        let follow = async {
            while !has_ended.load(Ordering::Relaxed) {
                self.read_on(log).await?;
                self.commit_with(voters, log.end).await?;
                sleep(QUIET / 12).await;
            }
            Attempt::Ok(())
        };
        let (response, followed) = tokio::join!(Box::pin(ask), Box::pin(follow));
        followed.and(response.map_err(Miss::from))
    }

    /// Sends a request, and again while the controller is not active yet. Reads its log until that has the wanted record.
    pub(super) async fn ask_until_appended<R: Change>(
        &mut self,
        request: R,
        code: fn(R::Response) -> i16,
        log: &mut Contents,
        what: &str,
        is_there: impl Fn(&Contents) -> bool,
    ) -> Attempt<Waiting> {
        let (began, mut waiting) = (Instant::now(), self.begin_request(request.clone(), code));
        let lacks = format!("it appended no {what} for {:?}", R::API_KEY);
        while began.elapsed() < PROMPTLY {
            sleep(QUIET / 12).await;
            self.read_on(log).await.map_err(|miss| miss.after(&lacks))?;
            match waiting.result() {
                _ if is_there(log) => return Ok(waiting),
                Some(Err(failure)) if failure.is(ErrorCode::NOT_CONTROLLER) => {
                    waiting = self.begin_request(request.clone(), code);
                }
                Some(Err(failure)) => return Err(Miss::Late(format!("{lacks}: {failure}"))),
                _ => {}
            }
        }
        Err(Miss::Late(lacks))
    }
}
