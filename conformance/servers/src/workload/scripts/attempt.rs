//! One attempt at a script: how far it has come, and how it compares responses.

use std::fmt::Debug;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::play::panic_message;
use highwater_proxy::Messages;
use highwater_wire::ErrorCode;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::client::now;
use crate::workload::own_rule::OwnRule;
use crate::workload::recorder::lock;
use crate::workload::transcript::Transcript;

const RETRY: Duration = Duration::from_millis(100);

/// After this time the servers have finished what a script set going.
const SETTLING: Duration = Duration::from_millis(500);

/// No timeout of a server is this short.
const PROMPT: Duration = Duration::from_millis(500);

/// A script that has retried a step within this time is still polling. One that waits for the cleaner pauses for up to 6 s.
const POLLING: Duration = Duration::from_secs(10);

/// How the wait for a response ends, in [`Attempt::note_wait`].
const NO_RESPONSE: &str = ": no response";

/// How far a server's clock may be from the suite's. It also covers the time that a script takes.
const CLOCK_SKEW_MAX_MS: u64 = 3_600_000;

/// How many characters of a response a report shows.
const SHOWN_MAX: usize = 300;

/// The faults so far, if the cluster allows them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::workload) enum Stage {
    #[default]
    Healthy,
    /// Still no fault. It is for thousands of requests, which would make the other scripts miss their timeouts.
    Busy,
    /// Still no fault, and most scripts have ended or wait for a later stage. So it suits short timeouts.
    Quiet,
    /// Still no fault, and no other script runs. So no change of the metadata makes up for a step that a server has missed.
    Idle,
    /// [`Roles::lagging`] runs, but its leaders do not hear it.
    Lagging,
    /// That node is heard again, and [`Roles::isolated`] has just been cut off from the others. Clients still reach it.
    Isolated,
    /// That node is in sync again, in some clusters after a crash. It leads what it is preferred for.
    Rejoined,
    /// One of three or more nodes is down.
    NodeLost,
    /// No other script has more to do before the restart, so what changes now is in no checkpoint or snapshot.
    LastMoment,
    /// It is still down. In some clusters the others have just been killed and started again.
    StillLost,
    /// It has been started. Its leaders do not hear it yet.
    Returned,
    /// All nodes have restarted, and are in sync.
    Restarted,
}

impl Stage {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Healthy | Self::Busy | Self::Quiet => "",
            Self::Idle => ", while no topic changes",
            Self::Lagging => ", while a follower lags",
            Self::Isolated => ", while a node is cut off",
            Self::Rejoined => ", after a node was cut off",
            Self::NodeLost => ", after the loss of a node",
            Self::LastMoment => ", just before the restart",
            Self::StillLost => ", before a lost node returns",
            Self::Returned => ", before a lost node has caught up",
            Self::Restarted => ", after the restart",
        }
    }
}

/// Three nodes, by what happens to them up to [`Stage::Rejoined`].
#[derive(Debug, Clone, Copy)]
pub(in crate::workload) struct Roles {
    /// At first it is the controller, or the ensemble's leader. A dedicated controller is cut off together with it.
    pub(in crate::workload) isolated: Node,
    pub(in crate::workload) lagging: Node,
    pub(in crate::workload) spare: Node,
}

/// Why a script ends early.
#[derive(Debug)]
pub(in crate::workload) enum End {
    Wrong {
        step: String,
        found: String,
    },
    Stalled,
    /// The servers or their launch file lack something.
    Unsupported(String),
    /// This cluster lacks something that another seed may draw.
    NotDrawn(&'static str),
    /// A timeout of the servers ran out before the script had come to its check.
    TooSlow,
}

pub(in crate::workload) type Step<T = ()> = Result<T, End>;

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The stage that the script is in, or waits for.
    pub(super) stage: Stage,
    pub(super) waits_for: String,
    waits_since: Option<Instant>,
    /// The last wrong response that it retried, and when.
    retried: Option<(String, Instant)>,
    /// Whether it failed because a server closed a connection.
    pub(super) was_disconnected: bool,
    /// Whether a request may have taken effect twice, or the script was too slow for a timeout of its own.
    pub(super) is_disturbed: bool,
    /// Whether its wrong response is a violation without being repeated.
    pub(super) is_conclusive: bool,
    pub(super) end: Option<Step>,
    /// Whether it relies on which node leads.
    pub(super) has_roles: bool,
    pub(super) was_stop_forced: bool,
    /// The scripts without which its failure cannot repeat.
    pub(super) suspects: Vec<String>,
    deadline: Option<Instant>,
    pub(super) ended_at: Option<Instant>,
    pub(super) transcript: Transcript,
}

impl Progress {
    /// Whether the script is in this stage or an earlier one, or waits for it.
    pub(super) fn is_within(&self, stage: Stage) -> bool {
        self.end.is_none() && self.stage <= stage
    }

    pub(super) fn note_election(&mut self) {
        self.is_disturbed |= self.has_roles;
    }

    /// The end of a wait in vain. A script that polls waits for the right response, not for the request that is on its way.
    pub(super) fn stalled(&mut self) -> End {
        if let Some((what, _)) = self.retried.take_if(|(_, at)| at.elapsed() < POLLING) {
            self.waits_for = what;
        }
        End::Stalled
    }

    /// An end that does not count as a failure.
    pub(super) fn given_up(&mut self, cause: &str) -> End {
        self.is_disturbed = true;
        End::Wrong { step: format!("{cause} ended a wait"), found: self.waits_for.clone() }
    }
}

/// One of the scripts that run at once.
#[derive(Debug, Clone)]
pub(in crate::workload) struct Peer {
    pub(super) script: String,
    /// How the names of its topics, groups or znodes begin.
    pub(super) prefix: String,
    pub(super) progress: Arc<Mutex<Progress>>,
}

impl Peer {
    pub(in crate::workload) fn owns(&self, name: &str) -> bool {
        name.starts_with(&self.prefix)
    }
}

/// Clones share it.
#[derive(Debug, Clone)]
pub(in crate::workload) struct Attempt {
    pub(super) progress: Arc<Mutex<Progress>>,
    pub(super) stage: watch::Receiver<Stage>,
    pub(super) lost: Arc<OnceLock<Node>>,
    pub(super) roles: Option<Roles>,
    /// The quorum's leader at first. It is cut off in [`Stage::Isolated`].
    pub(in crate::workload) deposed: Node,
    pub(super) messages: Option<Messages>,
    pub(super) slowdown: u32,
    pub(super) peers: Arc<[Peer]>,
    pub(super) is_repeated: bool,
    pub(super) has_restart: bool,
}

impl Attempt {
    /// Runs a script. Its steps index the lists of responses, so a panic means that one was too short.
    pub(super) async fn run(&self, script: impl Future<Output = Step>) -> Step {
        let mut script = pin!(script);
        let end = poll_fn(|context| {
            catch_unwind(AssertUnwindSafe(|| script.as_mut().poll(context))).unwrap_or_else(|panic| {
                let cause = panic_message(panic.as_ref());
                let request = lock(&self.progress).waits_for.replace(NO_RESPONSE, "");
                let found = format!("a response that the script cannot use ({cause})");
                Poll::Ready(Err(End::Wrong { step: format!("after {request}"), found }))
            })
        });
        let end = end.await;
        self.end_deadline();
        end
    }

    pub(in crate::workload) fn transcript(&self) -> Transcript {
        lock(&self.progress).transcript.clone()
    }

    /// For a script whose parts have their own. A failure is reported with this one.
    pub(in crate::workload) fn set_transcript(&self, transcript: Transcript) {
        lock(&self.progress).transcript = transcript;
    }

    /// A script that waits for a response does not notice by itself.
    pub(super) async fn until_given_up(&self) {
        while lock(&self.progress).end.is_none() {
            sleep(5 * RETRY).await;
        }
    }

    pub(super) fn finish(&self, end: Step) {
        let mut progress = lock(&self.progress);
        progress.end.get_or_insert(end);
        progress.ended_at = Some(Instant::now());
    }

    /// The scripts that passed undisturbed a while ago. A repeated attempt waits that long, so as to include its suspects.
    pub(in crate::workload) async fn passed_scripts(&self) -> Vec<Peer> {
        let settling = SETTLING * self.slowdown;
        if self.is_repeated {
            sleep(settling).await;
        }
        let has_passed = |peer: &&Peer| {
            let it = lock(&peer.progress);
            let is_settled = it.ended_at.is_some_and(|at| at.elapsed() >= settling);
            matches!(it.end, Some(Ok(()))) && !it.is_disturbed && is_settled
        };
        self.peers.iter().filter(has_passed).cloned().collect()
    }

    /// If this script fails, that one runs again beside it.
    pub(in crate::workload) fn suspect(&self, peer: &Peer) {
        lock(&self.progress).suspects.push(peer.script.clone());
    }

    pub(in crate::workload) async fn await_stage(&mut self, stage: Stage) -> Step {
        lock(&self.progress).stage = stage;
        self.stage.wait_for(|current| *current >= stage).await.map(drop).map_err(|_| End::Stalled)?;
        self.note_wait("the next step".to_owned())
    }

    /// The node that is down in [`Stage::NodeLost`], once that has begun.
    pub(in crate::workload) fn lost(&self) -> Step<Node> {
        self.lost.get().copied().ok_or(End::NotDrawn("three voters that can be killed"))
    }

    /// From now on an unplanned election excuses a failure.
    pub(in crate::workload) fn rely_on_leader(&self) {
        lock(&self.progress).has_roles = true;
    }

    /// Whether a node did not stop in time for the restart, and was killed.
    pub(in crate::workload) fn was_stop_forced(&self) -> bool {
        lock(&self.progress).was_stop_forced
    }

    pub(in crate::workload) fn roles(&self) -> Step<Roles> {
        self.rely_on_leader();
        self.roles.ok_or(End::NotDrawn("three voters"))
    }

    /// Whether an earlier attempt has failed.
    pub(in crate::workload) fn is_repeated(&self) -> bool {
        self.is_repeated
    }

    /// Whether the nodes can restart. If not, [`Stage::Restarted`] comes all the same.
    pub(in crate::workload) fn has_restart(&self) -> bool {
        self.has_restart
    }

    /// The node that is cut off now.
    pub(in crate::workload) fn isolated(&self) -> Option<Node> {
        self.roles.filter(|_| *self.stage.borrow() == Stage::Isolated).map(|roles| roles.isolated)
    }

    /// Sets a rule until the end of the stage at most. A message that it holds also delays those of other scripts.
    pub(in crate::workload) fn add_rule(&self, text: &str) -> Step<OwnRule> {
        let messages = self.messages.clone();
        let messages = messages.ok_or_else(|| End::Unsupported("the nodes have no proxies".to_owned()))?;
        Ok(OwnRule::new(messages, text.parse().expect("a script's rule is valid")))
    }

    /// One whose requests go on after this one has been given up.
    pub(in crate::workload) fn for_cleanup(&self) -> Self {
        Self { progress: Arc::default(), ..self.clone() }
    }

    /// A wrong response no longer counts.
    pub(in crate::workload) fn disturb(&self) {
        lock(&self.progress).is_disturbed = true;
    }

    /// An election closes connections too, so this failure counts only if each attempt has it at the same step.
    pub(in crate::workload) fn note_disconnection(&self) {
        let mut progress = lock(&self.progress);
        progress.was_disconnected = true;
        progress.is_disturbed |= progress.waits_since.is_none_or(|since| since.elapsed() > PROMPT);
    }

    /// Like [`same`], for acknowledged data, which no election or delay may change. One difference is a violation.
    pub(in crate::workload) fn same_data<T: PartialEq + Debug>(
        &self,
        step: &str,
        found: T,
        expected: T,
    ) -> Step {
        same(step, found, expected).inspect_err(|_| lock(&self.progress).is_conclusive = true)
    }

    /// A failure counts only if the script ends, or calls [`Self::end_deadline`], within this time.
    pub(in crate::workload) fn set_deadline(&self, in_ms: u64) {
        self.end_deadline();
        lock(&self.progress).deadline = Some(Instant::now() + Duration::from_millis(in_ms));
    }

    pub(in crate::workload) fn end_deadline(&self) {
        let mut progress = lock(&self.progress);
        progress.is_disturbed |= progress.deadline.take().is_some_and(|at| at < Instant::now());
    }

    /// Waits before another try at a step whose response was wrong.
    pub(in crate::workload) async fn retry(&self, end: End) -> Step {
        let End::Wrong { step, found } = end else { return Err(end) };
        let what = format!("{step}: {found}");
        self.note_wait(what.clone())?;
        lock(&self.progress).retried = Some((what, Instant::now()));
        sleep(RETRY * self.slowdown).await;
        Ok(())
    }

    pub(in crate::workload) fn note_wait(&self, what: String) -> Step {
        let mut progress = lock(&self.progress);
        if progress.end.is_some() {
            return Err(End::Stalled);
        }
        (progress.waits_for, progress.waits_since) = (what, Some(Instant::now()));
        Ok(())
    }
}

pub(in crate::workload) fn same<T: PartialEq + Debug>(step: &str, found: T, expected: T) -> Step {
    if found == expected { Ok(()) } else { Err(wrong(step, &found, &expected)) }
}

/// For a time that a server has just taken from its own clock. Such times may all agree, and still have the wrong origin or unit.
pub(in crate::workload) fn is_current(step: &str, time_ms: i64) -> Step {
    match time_ms.abs_diff(now()) < CLOCK_SKEW_MAX_MS {
        true => Ok(()),
        false => Err(wrong(step, &time_ms, &format_args!("about {} ms since 1970", now()))),
    }
}

pub(in crate::workload) fn wrong(step: &str, found: &dyn Debug, expected: &dyn Debug) -> End {
    let [found, expected] = around_difference([found, expected].map(|it| name_errors(&format!("{it:?}"))));
    End::Wrong { step: step.to_owned(), found: format!("{found} instead of {expected}") }
}

/// Kafka's error codes have only their numbers in a value's `Debug` form.
fn name_errors(text: &str) -> String {
    const START: &str = "ErrorCode(";
    let mut parts = text.split(START);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |named, part| {
        match part.split_once(')').and_then(|(number, rest)| Some((ErrorCode(number.parse().ok()?), rest))) {
            Some((code, rest)) => format!("{named}{code}{rest}"),
            None => format!("{named}{START}{part}"),
        }
    })
}

/// Cuts long texts to the part where they begin to differ.
fn around_difference(texts: [String; 2]) -> [String; 2] {
    let [one, other] = texts.map(|text| text.chars().collect::<Vec<_>>());
    let common = one.iter().zip(&other).take_while(|(one, other)| one == other).count();
    let start = if one.len().max(other.len()) > SHOWN_MAX { common.saturating_sub(SHOWN_MAX / 3) } else { 0 };
    [one, other].map(|text| {
        let end = text.len().min(start + SHOWN_MAX);
        let [before, after] = [start > 0, end < text.len()].map(|is_cut| if is_cut { "…" } else { "" });
        format!("{before}{}{after}", String::from_iter(&text[start..end]))
    })
}

/// Evaluates an expression until it has the expected value.
macro_rules! eventually {
    ($script:ident, $step:expr, $found:expr, $expected:expr) => {
        loop {
            let compared = $crate::workload::scripts::same($step, $found, $expected);
            match compared {
                Ok(()) => break,
                Err(end) => $script.attempt.retry(end).await?,
            }
        }
    };
}
pub(in crate::workload) use eventually;

pub(in crate::workload) fn sorted<T: Ord>(all: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut all: Vec<T> = all.into_iter().collect();
    all.sort();
    all
}

/// Runs steps at once, until all have ended or one has failed.
pub(in crate::workload) async fn together<T>(steps: Vec<impl Future<Output = Step<T>>>) -> Step {
    let mut steps = Vec::from_iter(steps.into_iter().map(Box::pin));
    poll_fn(|context| {
        for mut step in std::mem::take(&mut steps) {
            if step.as_mut().poll(context)?.is_pending() {
                steps.push(step);
            }
        }
        if steps.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}

pub(in crate::workload) async fn sleep_ms(time: u64) {
    sleep(Duration::from_millis(time)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_codes_are_named_wherever_they_stand() {
        let found =
            (Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED), [ErrorCode(-1), ErrorCode(999)], "ErrorCode(x)");
        let End::Wrong { found, .. } = wrong("a step", &found, &ErrorCode::NONE) else { panic!("not wrong") };
        let named = r#"(Some(TOPIC_AUTHORIZATION_FAILED (29)), [UNKNOWN_SERVER_ERROR (-1), error 999], "ErrorCode(x)")"#;
        assert_eq!(found, format!("{named} instead of NONE (0)"));
    }

    fn found(found: &str, expected: &str) -> String {
        let End::Wrong { found, .. } = wrong("", &format_args!("{found}"), &format_args!("{expected}"))
        else {
            unreachable!()
        };
        found
    }

    fn attempt() -> Attempt {
        let (progress, lost, stage) = (Arc::default(), Arc::default(), watch::channel(Stage::Healthy).1);
        let peers = Arc::default();
        Attempt {
            progress,
            stage,
            lost,
            roles: None,
            deposed: 1,
            messages: None,
            slowdown: 1,
            peers,
            is_repeated: false,
            has_restart: false,
        }
    }

    #[tokio::test]
    async fn only_scripts_that_passed_a_while_ago_are_surveyed() {
        let [passed, disturbed, failed, running] = [(); 4].map(|()| attempt());
        disturbed.disturb();
        let peer = |(script, it): (&str, &Attempt)| Peer {
            script: script.to_owned(),
            prefix: String::new(),
            progress: Arc::clone(&it.progress),
        };
        let all =
            [("passed", &passed), ("disturbed", &disturbed), ("failed", &failed), ("running", &running)];
        let survey = Attempt { peers: all.map(peer).into(), is_repeated: true, ..attempt() };
        passed.finish(Ok(()));
        disturbed.finish(Ok(()));
        failed.finish(Err(End::Stalled));
        let found = survey.passed_scripts().await;
        assert_eq!(Vec::from_iter(found.iter().map(|it| &*it.script)), ["passed"]);
        assert!(Attempt { slowdown: 1000, is_repeated: false, ..survey }.passed_scripts().await.is_empty());
    }

    #[tokio::test]
    async fn list_that_is_too_short_is_a_wrong_response() {
        let (attempt, partitions) = (attempt(), Vec::<i32>::new());
        let script = async {
            attempt.note_wait("Metadata for a topic: no response".to_owned())?;
            same("the leader", partitions[0], 1)
        };
        let Err(End::Wrong { step, found }) = attempt.run(script).await else { panic!("it must fail") };
        assert_eq!(step, "after Metadata for a topic");
        assert!(found.contains("the len is 0"), "{found}");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_prompt_disconnection_can_count() {
        for (wait, is_excused) in [(PROMPT / 2, false), (PROMPT * 2, true)] {
            let attempt = attempt();
            attempt.note_wait(String::new()).unwrap();
            sleep(wait).await;
            attempt.note_disconnection();
            assert_eq!(lock(&attempt.progress).is_disturbed, is_excused);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn wait_in_vain_names_the_wrong_response_while_the_script_polls() {
        let request = "Fetch: no response";
        for (wait, expected) in [(POLLING / 2, "the offset: 1 instead of 2"), (POLLING * 2, request)] {
            let attempt = attempt();
            attempt.retry(wrong("the offset", &1, &2)).await.unwrap();
            attempt.note_wait(request.to_owned()).unwrap();
            sleep(wait).await;
            let mut progress = lock(&attempt.progress);
            progress.stalled();
            assert_eq!(progress.waits_for, expected);
        }
    }

    #[test]
    fn cleanup_goes_on_after_its_script_was_given_up() {
        let attempt = attempt();
        attempt.finish(Err(End::Stalled));
        assert!(attempt.note_wait(String::new()).is_err());
        assert!(attempt.for_cleanup().note_wait(String::new()).is_ok());
    }

    #[test]
    fn short_responses_are_shown_whole() {
        let same = "a".repeat(200);
        assert_eq!(found(&format!("{same}1"), &same), format!("{same}1 instead of {same}"));
    }

    #[test]
    fn long_responses_are_shown_where_they_differ() {
        let (head, tail) = (|count| "ä".repeat(count), |count| "z".repeat(count));
        assert_eq!(
            found(&format!("{}1{}", head(5000), tail(5000)), &format!("{}2", head(5000))),
            format!("…{}1{}… instead of …{}2", head(100), tail(199), head(100))
        );
    }
}
