//! Drives one Zab server. A model of the clauses also takes each input, and lists the expected effects.

mod effects;
mod election;
mod inputs;
mod leader;
mod learner;
mod log;

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_core::zab::{
    Config, Effect, Epochs, Input, Link, Packet, Reason, RoleName, Rules, Saved, Vote, Zab,
};
use highwater_core::{Instant, ServerId, Zxid};

use super::{Chance, CheckResult, Wait, ms};
use effects::DueEffect;
use election::Looking;
use leader::{Leading, Phase};
use learner::{Learning, Stage};
use log::Log;

const TICK: Duration = ms(100);
const INIT_LIMIT: Duration = ms(600);
const SYNC_LIMIT: Duration = ms(300);
const OBSERVER: ServerId = ServerId(2);
const STRANGER: ServerId = ServerId(67);

#[derive(Debug, Clone, Copy)]
enum Step {
    Start,
    Input(Input),
    /// The completion of a flush that began before the log was truncated.
    StaleFlush(Input),
    Time,
    Append(u32),
    ForgetThrough(Zxid),
    SendLogFrom(Zxid),
}

enum Role {
    Looking(Looking),
    Learning(Learning),
    Leading(Leading),
}

struct Run<'a> {
    chance: &'a mut Chance,
    rules: Rules,
    config: Config,
    core: Zab,
    now: Instant,
    epochs: Epochs,
    log: Log,
    /// What it knows to be committed, and what it has told its driver to apply.
    committed: Zxid,
    delivered: Zxid,
    flush: Option<Input>,
    stale_flush: Option<Input>,
    role: Role,
    round: u64,
    elected: Option<Vote>,
    unreachable: BTreeSet<ServerId>,
    /// The latest epoch that any learner has reported since the start.
    reported: u32,
    /// Whether its log could not be truncated as a leader requested.
    needs_snapshot: bool,
    log_from: Zxid,
    links: u64,
    effects: Vec<Effect>,
    owed: Vec<DueEffect>,
}

pub(super) fn run(rules: Rules, chance: &mut Chance) -> CheckResult {
    let voters = [130, 1, 255, 66, 3].map(ServerId)[..chance.pick(&[1, 2, 3, 3, 3, 4, 5])].to_vec();
    let me = if chance.one_in(8) { OBSERVER } else { chance.pick(&voters) };
    let mut config = Config::new(me, voters);
    (config.observers, config.tick, config.init_limit, config.sync_limit) = (vec![OBSERVER], TICK, 6, 3);
    (config.finalize_wait, config.notification_min, config.notification_max) = (ms(40), ms(50), ms(250));
    config.counter_max = chance.pick(&[6, 20, u32::MAX - 1]);
    let mut log = Log::default();
    for epoch in chance.most_of(&[1, 2, 4]) {
        log.entries.extend((1..=chance.pick(&[1, 2, 3])).map(|counter| Zxid { epoch, counter }));
    }
    log.flushed = log.last();
    let current = log.last().epoch + chance.pick(&[0, 1]);
    let epochs = Epochs { accepted: current + chance.pick(&[0, 1]), current };
    refuses_bad_starts(&config, rules, chance)?;
    let mut run = Run {
        chance,
        rules,
        core: open(&config, rules, Saved::default(), Instant(0))?,
        config,
        now: Instant(0),
        epochs,
        log,
        committed: Zxid::ZERO,
        delivered: Zxid::ZERO,
        flush: None,
        stale_flush: None,
        role: Role::Looking(Looking::default()),
        round: 0,
        elected: None,
        unreachable: BTreeSet::new(),
        reported: 0,
        needs_snapshot: false,
        log_from: Zxid::ZERO,
        links: 0,
        effects: Vec::new(),
        owed: Vec::new(),
    };
    run.restart()?;
    while run.chance.goes_on() {
        run.act()?;
    }
    Ok(())
}

fn open(config: &Config, rules: Rules, saved: Saved, now: Instant) -> CheckResult<Zab> {
    Zab::open(config.clone(), rules, saved, now)
        .map_err(|error| format!("zab/log/3: a refusal to start: {error}"))
}

fn refuses_bad_starts(config: &Config, rules: Rules, chance: &mut Chance) -> CheckResult {
    let (mut config, mut saved) = (config.clone(), Saved::default());
    match chance.below(5) {
        0 => (config.me, config.participants) = (OBSERVER, Vec::new()),
        1 => config.observers.push(config.participants[0]),
        2 => config.me = STRANGER,
        3 => saved.epochs = Epochs { accepted: 1, current: 2 },
        _ => {
            saved.epochs = Epochs { accepted: 1, current: 1 };
            saved.history = highwater_core::zab::History::empty_from(Zxid { epoch: 2, counter: 1 });
        }
    }
    rule!(
        open(&config, rules, saved.clone(), Instant(0)).is_err(),
        "zab/log/3",
        "a start from {saved:?} and {config:?}"
    );
    Ok(())
}

impl Run<'_> {
    fn votes(&self, id: ServerId) -> bool {
        self.config.participants.contains(&id)
    }

    fn is_quorum(&self, count: usize) -> bool {
        2 * count > self.config.participants.len()
    }

    /// Restarts, losing some unflushed data and occasionally the epoch files.
    fn restart(&mut self) -> CheckResult {
        let flushed = self.log.entries.partition_point(|zxid| *zxid <= self.log.flushed);
        self.log
            .entries
            .truncate(self.chance.between(flushed as i64, self.log.entries.len() as i64) as usize);
        self.log.flushed = self.log.last();
        let committed = self.chance.pick(&[Zxid::ZERO, self.committed]);
        if self.chance.one_in(8) {
            self.epochs = Epochs::default();
        }
        let saved = Saved { epochs: self.epochs, history: self.log.history()?, committed };
        self.core = open(&self.config, self.rules, saved, self.now)?;
        self.committed = committed.clamp(self.log.base, self.log.last());
        (self.delivered, self.flush, self.stale_flush) = (self.committed, None, None);
        (self.round, self.reported, self.needs_snapshot, self.log_from) = (0, 0, false, Zxid::ZERO);
        self.unreachable.clear();
        self.step(Step::Start)
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let mut wait = Wait::new(self.now + ms(millis), "zab/liveness/1");
        while wait.advance(&mut self.now, self.core.deadline())? {
            self.is_on_time()?;
            self.step(Step::Time)?;
        }
        self.is_on_time()
    }

    /// Checks that no action is overdue.
    fn is_on_time(&self) -> CheckResult {
        match &self.role {
            Role::Looking(looking) => self.looks_on_time(looking),
            Role::Leading(leading) => self.leads_on_time(leading),
            Role::Learning(learning) => {
                rule!(
                    self.now <= learning.patience,
                    "zab/discovery/7",
                    "it keeps waiting for a silent leader"
                );
                let is_idle = learning.refused_at.is_some_and(|at| self.now > at + 2 * TICK);
                rule!(!is_idle, "zab/liveness/1", "it neither reconnects nor gives up");
                Ok(())
            }
        }
    }

    fn step(&mut self, step: Step) -> CheckResult {
        let (now, role) = (self.now, self.role_name());
        self.chance.step(format_args!("{role:?} at {} ms: {step:?}", now.0 / 1000));
        if let Role::Leading(leading) = &mut self.role
            && 2 * leading.connected() > self.config.participants.len()
        {
            leading.quorum_at = now;
        }
        let mut appended = None;
        match step {
            Step::Start => {}
            Step::Input(input) | Step::StaleFlush(input) => self.core.handle(now, input),
            Step::Time => self.core.elapse(now),
            Step::Append(count) => appended = self.core.append(now, count).ok(),
            Step::ForgetThrough(base) => {
                self.log.forget_through(base.min(self.committed));
                let found = self.core.forget_through(base);
                rule!(found == self.log.base, "zab/log/6", "a log that begins after {found}");
            }
            Step::SendLogFrom(zxid) => {
                self.core.send_log_from(zxid);
                self.log_from = zxid;
            }
        }
        self.effects.clear();
        while let Some(effect) = self.core.poll() {
            self.effects.push(effect);
        }
        match step {
            Step::Start => self.start(),
            Step::Input(input) => self.take(input),
            Step::Time => self.elapse(),
            Step::Append(count) => {
                let expected = self.append(count);
                rule!(
                    appended == expected,
                    "zab/broadcast/1",
                    "{appended:?} appended instead of {expected:?}"
                );
            }
            Step::StaleFlush(_) | Step::ForgetThrough(_) | Step::SendLogFrom(_) => {}
        }
        self.judge_effects(matches!(step, Step::Time))?;
        self.judge_state()
    }

    fn start(&mut self) {
        let last = self.log.last().epoch;
        if self.epochs.accepted < last {
            self.accept(last, "zab/log/4");
        }
        if self.epochs.current < last {
            self.enter(last, "zab/log/4");
        }
        self.begin_round();
    }

    fn take(&mut self, input: Input) {
        let is_leaders = |link: Link| matches!(&self.role, Role::Learning(it) if it.link == Some(link));
        match input {
            Input::Notification { from, notification } => self.notified(from, notification),
            Input::Unreachable { server } => {
                if self.votes(server) && self.unreachable.insert(server) {
                    self.count_votes();
                }
            }
            Input::Connected { link, to } => self.connected(link, to),
            Input::Refused { to } => self.refused(to),
            Input::Broken { link } if is_leaders(link) => self.lose_leader(),
            Input::Broken { link } => self.lose_learner(link),
            Input::Packet { link, packet } if is_leaders(link) => self.hear_leader(link, Some(packet)),
            Input::Heard { link } if is_leaders(link) => self.hear_leader(link, None),
            Input::Packet { link, packet } => self.hear_learner(link, Some(packet)),
            Input::Heard { link } => self.hear_learner(link, None),
            Input::Flushed { through, .. } => {
                (self.flush, self.log.flushed) = (None, through.max(self.log.flushed));
                self.acknowledge();
                self.advance();
            }
            Input::Sync { token } => self.sync(token),
            Input::Resign => self.look(),
        }
    }

    fn elapse(&mut self) {
        match &self.role {
            Role::Looking(_) => self.conclude(),
            Role::Learning(learning) if self.now >= learning.patience => self.look(),
            Role::Learning(_) => {}
            Role::Leading(_) => self.beat(),
        }
    }

    /// Gives up its role and starts looking.
    fn look(&mut self) {
        let end = match &self.role {
            Role::Looking(_) => return,
            Role::Learning(it) => {
                (it.stage == Stage::Serving).then_some(Effect::Unfollow { epoch: it.epoch })
            }
            Role::Leading(it) => (it.phase == Phase::Broadcast).then_some(Effect::Unlead { epoch: it.epoch }),
        };
        end.into_iter().for_each(|effect| self.owe("zab/log/2", effect));
        self.open_links().into_iter().for_each(|link| self.close(link));
        self.begin_round();
    }

    fn accept(&mut self, epoch: u32, clause: &'static str) {
        self.epochs.accepted = epoch;
        self.owe(clause, Effect::SaveAccepted { epoch });
    }

    fn enter(&mut self, epoch: u32, clause: &'static str) {
        self.epochs.current = epoch;
        self.owe(clause, Effect::SaveCurrent { epoch });
    }

    fn send(&mut self, clause: &'static str, link: Link, packet: Packet) {
        self.owe(clause, Effect::Send { link, packet });
    }

    fn close(&mut self, link: Link) {
        self.owe("zab/broadcast/8", Effect::Close { link, reason: Reason::Unexpected });
    }

    fn role_name(&self) -> RoleName {
        match &self.role {
            Role::Looking(_) => RoleName::Looking,
            Role::Learning(it) if it.stage != Stage::Serving => RoleName::Joining,
            Role::Learning(_) if self.config.me == OBSERVER => RoleName::Observing,
            Role::Learning(_) => RoleName::Following,
            Role::Leading(it) if it.phase == Phase::Broadcast => RoleName::Leading,
            Role::Leading(_) => RoleName::Elected,
        }
    }

    fn judge_state(&mut self) -> CheckResult {
        let (core, role) = (&self.core, self.role_name());
        let serves = matches!(role, RoleName::Leading | RoleName::Following | RoleName::Observing);
        let found = (core.role(), core.leader(), core.established(), core.round());
        let expected =
            (role, self.elected.map(|it| it.leader), serves.then_some(self.epochs.current), self.round);
        rule!(
            found == expected,
            "zab/vote/7",
            "role, leader, epoch and round {found:?} instead of {expected:?}"
        );
        rule!(core.epochs() == self.epochs, "zab/log/1", "{:?} instead of {:?}", core.epochs(), self.epochs);
        let (delivered, committed) = (self.delivered, self.committed);
        rule!(
            delivered == committed && core.committed() == delivered,
            "zab/broadcast/5",
            "{delivered} delivered, not {committed}"
        );
        let collects = matches!(&self.role, Role::Learning(it) if it.stage == Stage::Synchronising);
        let is_flushing = self.log.flushed == self.log.last() || self.flush.is_some() || collects;
        rule!(is_flushing, "zab/liveness/1", "transactions that it does not flush");
        self.log.compare(core.history(), self.chance)
    }
}
