//! Drives one Zab server. A model of the clauses also takes each step, and compares the two.

mod inputs;

use highwater_conformance_suite::checks::Observation;
use highwater_core::zab::{self, Config, Epochs, History, OpenError, Rules, Saved, Zab};
use highwater_core::{Instant, ServerId, Zxid};

use super::{CheckResult, FuzzRng, ms};
use crate::checks::zab::liveness::TimerExpiry;
use crate::checks::zab::log::{Replay, Start};
use crate::checks::zab::model::{
    HistoryQueries, Log, Model, NON_MEMBER, NewRun, OBSERVER, Returned, Step, TICK,
};

struct Run<'a> {
    random: &'a mut FuzzRng,
    rules: Rules,
    core: Zab,
    model: Model,
    /// How many links it has made.
    links: u64,
}

pub(super) fn run(rules: Rules, random: &mut FuzzRng) -> CheckResult {
    let voters = [130, 1, 255, 66, 3].map(ServerId)[..random.pick(&[1, 2, 3, 3, 3, 4, 5])].to_vec();
    let me = if random.one_in(8) { OBSERVER } else { random.pick(&voters) };
    let mut config = Config::new(me, voters);
    (config.observers, config.tick, config.init_limit, config.sync_limit) = (vec![OBSERVER], TICK, 6, 3);
    (config.finalize_wait, config.notification_min, config.notification_max) = (ms(40), ms(50), ms(250));
    config.counter_max = random.pick(&[6, 20, u32::MAX - 1]);
    let mut log = Log::default();
    for epoch in random.most_of(&[1, 2, 4]) {
        log.entries.extend((1..=random.pick(&[1, 2, 3])).map(|counter| Zxid { epoch, counter }));
    }
    log.flushed = log.last();
    let current = log.last().epoch + random.pick(&[0, 1]);
    let epochs = Epochs { accepted: current + random.pick(&[0, 1]), current };
    start_badly(&config, rules, random)?;
    let core = open(&config, rules, Saved::default(), Instant(0))?;
    let mut run = Run { random, rules, core, model: Model::new(config, epochs, log), links: 0 };
    run.restart()?;
    while run.random.goes_on() {
        run.act()?;
    }
    Ok(())
}

fn try_open(
    config: &Config,
    rules: Rules,
    saved: Saved,
    now: Instant,
) -> CheckResult<Result<Zab, OpenError>> {
    let opened = Zab::open(config.clone(), rules, saved.clone(), now);
    Start { config, saved: &saved, error: opened.as_ref().err() }.check()?;
    Ok(opened)
}

fn open(config: &Config, rules: Rules, saved: Saved, now: Instant) -> CheckResult<Zab> {
    try_open(config, rules, saved, now)?.map_err(|error| format!("an invalid state to restart from: {error}"))
}

/// Tries to start with an invalid configuration or invalid files.
fn start_badly(config: &Config, rules: Rules, random: &mut FuzzRng) -> CheckResult {
    let (mut config, mut saved) = (config.clone(), Saved::default());
    match random.below(5) {
        0 => (config.me, config.participants) = (OBSERVER, Vec::new()),
        1 => config.observers.push(config.participants[0]),
        2 => config.me = NON_MEMBER,
        3 => saved.epochs = Epochs { accepted: 1, current: 2 },
        _ => {
            saved.epochs = Epochs { accepted: 1, current: 1 };
            saved.history = History::empty_from(Zxid { epoch: 2, counter: 1 });
        }
    }
    try_open(&config, rules, saved, Instant(0)).map(drop)
}

/// The history as a driver would read it from disk.
fn read_history(log: &Log) -> CheckResult<History> {
    let mut history = History::empty_from(log.base);
    for &zxid in &log.entries {
        Replay { zxid, was_refused: history.append(zab::Run::one(zxid)).is_err() }.check()?;
    }
    history.flush_to(log.last());
    Ok(history)
}

impl Run<'_> {
    /// Restarts, losing some unflushed data and occasionally the epoch files.
    fn restart(&mut self) -> CheckResult {
        let Self { random, model, .. } = self;
        let log = &mut model.log;
        let flushed = log.entries.partition_point(|zxid| *zxid <= log.flushed);
        log.entries.truncate(random.between(flushed as i64, log.entries.len() as i64) as usize);
        log.flushed = log.last();
        let committed = random.pick(&[Zxid::ZERO, model.committed]);
        if random.one_in(8) {
            model.epochs = Epochs::default();
        }
        let saved = Saved { epochs: model.epochs, history: read_history(&model.log)?, committed };
        self.core = open(&model.config, self.rules, saved, model.now)?;
        model.crash(committed);
        self.step(Step::Start)
    }

    /// Lets time pass, firing each timer on time.
    fn wait(&mut self, millis: u64) -> CheckResult {
        let (until, mut repeats) = (self.model.now + ms(millis), 0);
        while let Some(due) = self.core.deadline().filter(|due| *due <= until) {
            repeats = if due > self.model.now { 0 } else { repeats + 1 };
            TimerExpiry { repeats }.check()?;
            self.model.now = due.max(self.model.now);
            self.model.check_timers()?;
            self.step(Step::Time)?;
        }
        self.model.now = until;
        Ok(self.model.check_timers()?)
    }

    fn step(&mut self, step: Step) -> CheckResult {
        let (now, role) = (self.model.now, self.model.role_name());
        self.random.step(format_args!("{role:?} at {} ms: {step:?}", now.0 / 1000));
        let mut returned = Returned::Nothing;
        match step {
            Step::Start => {}
            Step::Input(input) | Step::StaleFlush(input) => self.core.handle(now, input),
            Step::Time => self.core.elapse(now),
            Step::Append(count) => {
                returned = self.core.append(now, count).map_or(returned, Returned::Appended)
            }
            Step::ForgetThrough(base) => returned = Returned::LogStart(self.core.forget_through(base)),
            Step::SendLogFrom(zxid) => self.core.send_log_from(zxid),
        }
        self.model.effects.clear();
        while let Some(effect) = self.core.poll() {
            self.model.effects.push(effect);
        }
        self.model.check_step(step, returned, &self.core)?;
        if self.random.one_in(10) { self.query_history() } else { Ok(()) }
    }

    fn query_history(&mut self) -> CheckResult {
        let Self { random, core, model: Model { log, .. }, .. } = self;
        HistoryQueries { history: core.history(), log, back: random.below(log.entries.len() + 2) }.check()?;
        let [first, last] =
            [(); 2].map(|()| Zxid { epoch: random.below(2) as u32, counter: random.below(3) as u32 });
        Ok(NewRun { first, last, run: zab::Run::new(first, last) }.check()?)
    }
}
