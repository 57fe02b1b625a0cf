//! Runs scripts once, and injects the next fault whenever all of them wait for one.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use highwater_conformance_history::operation::Node;
use highwater_conformance_suite::targets::Capability;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::attempt::{Peer, Progress, Roles};
use super::{Attempt, End, Pending, Scripted, Stage};
use crate::workload::message_rules::rule_for;
use crate::workload::recorder::lock;
use crate::workload::schedule::{MAIN_ROLE, MATCH};
use crate::workload::{Nemesis, RECOVERS, Stop};

/// How long scripts may go on after an unplanned election. What they wait for may never come.
const AFTER_ELECTION: Duration = Duration::from_secs(10);

/// How long the later stages may take, once a script has waited in vain. A server that stalls scripts in each stage would
/// otherwise use up the round's time before any has failed twice.
const AFTER_STALL: Duration = Duration::from_secs(15);

/// How long a stage waits for the cleanup after a script that has failed.
const CLEANUP: Duration = Duration::from_secs(3);

struct Stages<'a, 'n, W: Scripted> {
    workload: &'a W,
    nemesis: &'a mut Nemesis<'n, W::Op>,
    all: &'a [Pending<W::Script>],
    stage: watch::Sender<Stage>,
    has_had_election: bool,
    /// Whether a wait in vain shortens the later stages, and whether one has.
    may_hurry: bool,
    hurries: bool,
}

pub(super) async fn play<W: Scripted>(
    workload: &W,
    nemesis: &mut Nemesis<'_, W::Op>,
    all: &mut [Pending<W::Script>],
    number: usize,
    may_hurry: bool,
) -> Result<(), Stop> {
    all.iter_mut().for_each(|one| one.progress = Arc::default());
    let stage = watch::Sender::new(Stage::Healthy);
    let mut stages =
        Stages { workload, nemesis, all, stage, has_had_election: false, may_hurry, hurries: false };
    stages.restore_leaders().await?;
    let (context, deposed, lost) = (workload.context(), stages.main_leader(), Arc::new(OnceLock::new()));
    let roles = stages.roles(deposed);
    let peer = |one: &Pending<W::Script>| Peer {
        script: one.name.clone(),
        prefix: format!("{}script-{}-{number}", context.prefix, one.name),
        progress: Arc::clone(&one.progress),
    };
    let peers: Arc<[Peer]> = stages.all.iter().map(peer).collect();
    let mut tasks = Vec::new();
    for (one, Peer { prefix: name, .. }) in stages.all.iter().zip(&*peers) {
        let attempt = Attempt {
            progress: Arc::clone(&one.progress),
            stage: stages.stage.subscribe(),
            lost: Arc::clone(&lost),
            roles,
            deposed,
            messages: stages.nemesis.messages(),
            slowdown: context.slowdown,
            peers: Arc::clone(&peers),
            is_repeated: number > 1,
            has_restart: stages.nemesis.can(Capability::Processes),
        };
        let (mut script, body) = (workload.script(name, attempt.clone()), one.body);
        let task = async move {
            let end = tokio::select! {
                biased;
                end = attempt.run(body(&mut script)) => end,
                () = attempt.until_given_up() => Err(End::Stalled),
            };
            let has_failed = end.is_err();
            if has_failed {
                attempt.transcript().close()
            } else {
                attempt.transcript().discard()
            }
            let mut cleanup = pin!(async move {
                if has_failed {
                    W::clean_up(script).await;
                }
            });
            // It comes before the next fault, unless this stage does not let it finish.
            let is_clean = timeout(CLEANUP * attempt.slowdown, &mut cleanup).await.is_ok();
            attempt.finish(end);
            if !is_clean {
                cleanup.await;
            }
        };
        tasks.push(context.statuses.spawn(name, task));
    }
    for stage in [Stage::Healthy, Stage::Busy, Stage::Quiet, Stage::Idle] {
        stages.enter(stage, None).await?;
    }
    if let Some(roles) = roles {
        stages.stall(roles.lagging).await?;
        stages.isolate(roles.isolated, deposed).await?;
    }
    stages.lose_node(&lost).await?;
    stages.restart(lost.get().copied()).await?;
    tasks.iter().for_each(tokio::task::AbortHandle::abort);
    Ok(())
}

impl<W: Scripted> Stages<'_, '_, W> {
    fn main_leader(&self) -> Node {
        self.workload.leaders().get(W::QUORUM_ROLE).copied().unwrap_or(self.nemesis.all()[0])
    }

    fn roles(&self, leader: Node) -> Option<Roles> {
        let context = self.workload.context();
        let isolated = if context.is_only_controller(leader) { context.nodes()[0] } else { leader };
        let &[spare, .., lagging] = &context.nodes_except(isolated)[..] else { return None };
        (context.voters >= 3).then_some(Roles { isolated, lagging, spare })
    }

    async fn restore_leaders(&mut self) -> Result<(), Stop> {
        self.workload.await_health(self.nemesis).await?;
        self.workload.move_leaders().await;
        self.workload.await_health(self.nemesis).await
    }

    /// Whether a script waits for this stage or an earlier one.
    fn is_awaited(&self, stage: Stage) -> bool {
        self.all.iter().any(|one| lock(&one.progress).is_within(stage))
    }

    fn leave_out(&self, stage: Stage, why: &str) {
        end_within(self.all, stage, |it| it.has_roles.then(|| End::Unsupported(why.to_owned())));
    }

    async fn stall(&mut self, follower: Node) -> Result<(), Stop> {
        if !self.is_awaited(Stage::Lagging) {
            return Ok(());
        }
        self.workload.await_health(self.nemesis).await?;
        self.nemesis.add_rule(&rule_for(W::UNHEARD_FOLLOWER, follower, follower))?;
        if self.nemesis.await_match(MATCH).await.is_none() {
            self.leave_out(Stage::Lagging, "no proxy saw a follower replicate");
        }
        self.enter(Stage::Lagging, None).await
    }

    async fn isolate(&mut self, node: Node, leader: Node) -> Result<(), Stop> {
        let nodes = if node == leader { vec![node] } else { vec![leader, node] };
        let is_cut = self.is_awaited(Stage::Restarted) && self.nemesis.can(Capability::Links);
        if is_cut {
            self.nemesis.isolate(&nodes)?;
        }
        self.nemesis.release();
        // The first cut may show that connections bypass it.
        if !self.nemesis.can(Capability::Links) {
            self.leave_out(Stage::Rejoined, "links cannot be cut");
        }
        self.enter(Stage::Isolated, Some(node)).await?;
        if is_cut {
            self.workload.await_resignation(leader, self.nemesis).await?;
        }
        let crashes = self.workload.context().has_crashes && self.nemesis.can(Capability::Processes);
        if crashes && self.is_awaited(Stage::Restarted) {
            self.nemesis.kill(&nodes)?;
        }
        self.nemesis.repair()?;
        self.restore_leaders().await?;
        self.enter(Stage::Rejoined, None).await
    }

    async fn lose_node(&mut self, lost: &OnceLock<Node>) -> Result<(), Stop> {
        let can_lose = self.nemesis.can(Capability::Processes) && self.workload.context().voters >= 3;
        if can_lose && self.is_awaited(Stage::Restarted) {
            self.workload.await_health(self.nemesis).await?;
            let node = *lost.get_or_init(|| self.workload.context().nodes_except(self.main_leader())[0]);
            self.nemesis.kill(&[node])?;
        }
        self.enter(Stage::NodeLost, lost.get().copied()).await?;
        self.enter(Stage::LastMoment, lost.get().copied()).await
    }

    async fn restart(&mut self, lost: Option<Node>) -> Result<(), Stop> {
        let (nodes, context) = (self.nemesis.all(), self.workload.context());
        if !self.nemesis.can(Capability::Processes) {
            context.statuses.leave_out("the restart during the scripts (nodes cannot be killed)".to_owned());
        }
        let restarts = self.nemesis.can(Capability::Processes) && self.is_awaited(Stage::Restarted);
        let is_clean = context.restarts_cleanly();
        if restarts && !is_clean {
            self.nemesis.kill(&nodes)?;
            self.nemesis.start(&lost.map(|lost| self.nemesis.others(lost)).unwrap_or_default())?;
        }
        self.enter(Stage::StillLost, lost).await?;
        if let Some(node) = lost.filter(|_| self.is_awaited(Stage::Returned)) {
            if !self.nemesis.has_proxies() {
                self.leave_out(Stage::Returned, "the nodes have no proxies");
            }
            self.nemesis.add_rule(&rule_for(W::UNHEARD_FOLLOWER, node, node))?;
            self.nemesis.repair()?;
            self.enter(Stage::Returned, lost).await?;
            self.nemesis.release();
        }
        for node in nodes.into_iter().filter(|_| restarts && is_clean) {
            self.nemesis.repair()?;
            self.workload.await_health(self.nemesis).await?;
            if !self.nemesis.stop(node).await? {
                self.all.iter().for_each(|one| lock(&one.progress).was_stop_forced = true);
            }
        }
        self.nemesis.repair()?;
        self.workload.await_health(self.nemesis).await?;
        self.enter(Stage::Restarted, None).await
    }

    /// Waits until no script has more to do in this stage. Only the node that is `away` should lose a leadership.
    async fn enter(&mut self, stage: Stage, away: Option<Node>) -> Result<(), Stop> {
        self.stage.send_replace(stage);
        let (workload, all, began) = (self.workload, self.all, Instant::now());
        let (has_had_election, mut leaders) = (&mut self.has_had_election, workload.leaders());
        leaders.retain(|role, node| Some(*node) != away && role != MAIN_ROLE && stage <= Stage::Rejoined);
        let are_done = async || {
            let now = workload.leaders();
            *has_had_election |= leaders.iter().any(|(role, node)| now.get(role) != Some(node));
            if *has_had_election {
                all.iter().for_each(|one| lock(&one.progress).note_election());
                if began.elapsed() > AFTER_ELECTION * workload.context().slowdown {
                    end_within(all, stage, |progress| {
                        progress.has_roles.then(|| progress.given_up("an unplanned election"))
                    });
                }
            }
            if self.hurries && began.elapsed() > AFTER_STALL * workload.context().slowdown {
                end_within(all, stage, |progress| Some(progress.given_up("another script's wait in vain")));
            }
            let busy = all.iter().find(|one| lock(&one.progress).is_within(stage));
            busy.map_or(Ok(()), |one| Err(format!("{}: {}", one.name, lock(&one.progress).waits_for)))
        };
        match self.nemesis.require_within(W::PATIENCE, RECOVERS, "the scripts", are_done).await {
            Err(Stop::Violated(RECOVERS, _)) => {
                end_within(all, stage, |progress| Some(progress.stalled()));
                self.hurries = self.may_hurry;
            }
            result => result?,
        }
        Ok(())
    }
}

/// Ends the scripts that are in this stage or wait for it, if `why` has a reason.
fn end_within<S>(all: &[Pending<S>], stage: Stage, why: impl Fn(&mut Progress) -> Option<End>) {
    for mut progress in all.iter().map(|one| lock(&one.progress)).filter(|it| it.is_within(stage)) {
        progress.end = why(&mut progress).map(Err);
    }
}
