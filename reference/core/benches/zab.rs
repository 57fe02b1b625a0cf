//! Measures how many transactions three Zab cores commit per CPU second, without network or disks.
//!
//! `cargo bench -p highwater-core --bench zab` prints the machine and one row per batch size. This is the
//! cost of the protocol alone. A driver adds sockets, disks and the tree.

#![allow(clippy::print_stdout, reason = "a benchmark prints its figures")]

#[path = "../../../model/benches/support/machine.rs"]
mod machine;

use std::collections::VecDeque;
use std::time::Duration;

use highwater_core::zab::{Config, Effect, Input, Link, RoleName, Rules, Saved, Zab};
use highwater_core::{Instant, ServerId};
use rustix::time::{ClockId, clock_gettime};

const SERVERS: u8 = 3;

/// Transactions per row.
const COUNT: u32 = 3_000_000;

fn main() {
    // `cargo bench` passes this flag. `cargo test --all-targets` also runs this binary, and should not
    // benchmark.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    println!("{}\n", machine::describe());
    println!("{:>8}{:>14}{:>10}{:>20}", "batch", "transactions", "CPU s", "transactions/CPU s");
    for batch in [1, 10, 100] {
        let mut ensemble = Ensemble::start();
        let before = cpu_time();
        for _ in 0..COUNT / batch {
            ensemble.cores[usize::from(SERVERS) - 1].append(Instant(0), batch).expect("it leads");
            ensemble.settle();
        }
        let seconds = (cpu_time() - before).as_secs_f64();
        let committed = ensemble.cores.iter().map(|core| core.committed().counter).min();
        assert_eq!(committed, Some(COUNT / batch * batch), "everybody has everything");
        println!("{batch:>8}{COUNT:>14}{seconds:>10.2}{:>20.0}", f64::from(COUNT) / seconds);
    }
}

/// Cores with instant message delivery and instant disks.
struct Ensemble {
    cores: Vec<Zab>,
    inputs: VecDeque<(usize, Input)>,
}

impl Ensemble {
    fn start() -> Self {
        let ids: Vec<ServerId> = (1..=SERVERS).map(ServerId).collect();
        let open = |&id: &ServerId| {
            Zab::open(Config::new(id, ids.clone()), Rules::default(), Saved::default(), Instant(0))
                .expect("blank")
        };
        let mut ensemble = Self { cores: ids.iter().map(open).collect(), inputs: VecDeque::new() };
        ensemble.settle();
        assert!(ensemble.cores.iter().all(|core| core.established().is_some()), "all serve");
        assert_eq!(ensemble.cores.last().map(Zab::role), Some(RoleName::Leading));
        ensemble
    }

    fn settle(&mut self) {
        loop {
            for index in 0..self.cores.len() {
                while let Some(effect) = self.cores[index].poll() {
                    self.carry_out(index, effect);
                }
            }
            let Some((index, input)) = self.inputs.pop_front() else { return };
            self.cores[index].handle(Instant(0), input);
        }
    }

    /// A link is numbered by its learner's index.
    fn carry_out(&mut self, index: usize, effect: Effect) {
        let from = self.cores[index].config().me;
        let place = |id: ServerId| usize::from(id.0) - 1;
        let input = match effect {
            Effect::Notify { to, notification } => (place(to), Input::Notification { from, notification }),
            Effect::Connect { to } => (index, Input::Connected { link: Link(index as u64), to }),
            Effect::Send { link, packet } => {
                let learner = usize::try_from(link.0).expect("a place");
                let to = if learner == index { self.cores.len() - 1 } else { learner };
                (to, Input::Packet { link, packet })
            }
            Effect::Flush { through, turn } => (index, Input::Flushed { through, turn }),
            _ => return,
        };
        self.inputs.push_back(input);
    }
}

fn cpu_time() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).expect("below a second"))
}
