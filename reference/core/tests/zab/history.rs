//! Checks `History` against a plain list of zxids.

use highwater_core::zab::{History, Run};
use highwater_core::{Rng, Zxid};

/// A naive implementation of `History`.
#[derive(Debug, Default)]
struct List {
    base: Zxid,
    flushed: Zxid,
    zxids: Vec<Zxid>,
}

impl List {
    fn last(&self) -> Zxid {
        self.zxids.last().copied().unwrap_or(self.base)
    }
}

fn any(rng: &mut Rng) -> Zxid {
    Zxid { epoch: rng.below(5) as u32, counter: rng.below(6) as u32 }
}

#[test]
fn history_is_what_was_appended_and_not_cut() {
    for seed in 0..3000 {
        let mut rng = Rng::new(seed);
        let base = if rng.below(2) == 0 { Zxid::ZERO } else { any(&mut rng) };
        let mut history = History::empty_from(base);
        let mut list = List { base, flushed: base, zxids: Vec::new() };
        for _ in 0..40 {
            step(&mut rng, &mut history, &mut list);
            assert_eq!(history.last(), list.last(), "seed {seed}");
            assert_eq!((history.base(), history.flushed()), (list.base, list.flushed), "seed {seed}");
            let held: Vec<Zxid> = history.runs().iter().flat_map(|run| run.zxids()).collect();
            assert_eq!(held, list.zxids, "seed {seed}");
            look(&mut rng, &history, &list);
        }
    }
}

fn step(rng: &mut Rng, history: &mut History, list: &mut List) {
    let last = list.last();
    match rng.below(12) {
        0..6 => {
            let first = match rng.below(4) {
                0 => any(rng),
                1 => Zxid { epoch: last.epoch + 1, counter: 1 },
                _ => Zxid { counter: last.counter + 1, ..last },
            };
            let run =
                Run { epoch: first.epoch, first: first.counter, last: first.counter + rng.below(3) as u32 };
            let follows = first.epoch == last.epoch && first.counter == last.counter + 1
                || first.epoch > last.epoch && first.counter == 1;
            assert_eq!(history.append(run).is_ok(), follows, "{run:?} after {last}");
            if follows {
                list.zxids.extend(run.zxids());
            }
        }
        6 => {
            // The log cannot be truncated below the base.
            let through = any(rng).max(list.base);
            history.truncate_after(through);
            list.zxids.retain(|&zxid| zxid <= through);
            list.flushed = list.flushed.min(list.last());
        }
        7 => {
            let through = any(rng);
            history.forget_through(through);
            list.base = list.base.max(through.min(last));
            list.flushed = list.flushed.max(list.base);
            list.zxids.retain(|&zxid| zxid > list.base);
        }
        _ => {
            let through = any(rng);
            history.flush_to(through);
            list.flushed = list.flushed.max(through.min(last));
        }
    }
}

fn look(rng: &mut Rng, history: &History, list: &List) {
    let (after, through) = (any(rng), any(rng));
    let between: Vec<Zxid> = history.between(after, through).flat_map(|run| run.zxids()).collect();
    let expected: Vec<Zxid> =
        list.zxids.iter().copied().filter(|&zxid| after < zxid && zxid <= through).collect();
    assert_eq!(between, expected, "after {after} through {through} of {history:?}");
    let count = rng.below(8) as usize;
    let before_last = list.zxids.iter().rev().nth(count).copied().unwrap_or(list.base);
    assert_eq!(history.before_last(count as u32), before_last, "before the last {count} of {history:?}");
    let known = list.zxids.iter().copied().rfind(|&zxid| zxid <= through);
    assert_eq!(history.at_or_before(through), known.or((list.base <= through).then_some(list.base)));
}
