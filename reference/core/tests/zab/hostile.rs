//! No input makes a core panic or break its own invariants.

use highwater_core::zab::{
    Config, Effect, Epochs, Input, Link, Notification, Packet, Rules, Run, Saved, ServerState, Vote, Zab,
};
use highwater_core::{Dice, Instant, ServerId, Zxid};

use crate::zab::random::TIMERS;

/// The core's output so far.
struct Seen {
    epochs: Epochs,
    committed: Zxid,
    flushes: Vec<(Zxid, u32)>,
    calls: Vec<ServerId>,
    links: Vec<Link>,
}

#[test]
fn any_input_is_survived() {
    for seed in 0..4000 {
        let mut dice = Dice::new(seed);
        let participants = [1, 2, 3, 5][dice.below(4) as usize];
        let mut config = Config::new(ServerId(1), (1..=participants).map(ServerId).collect());
        config.observers = vec![ServerId(9)];
        config.counter_max = if dice.below(2) == 0 { 5 } else { u32::MAX - 1 };
        if dice.below(5) == 0 {
            config.me = ServerId(9);
        }
        let mut now = Instant(0);
        let mut zab = Zab::open(config, Rules::default(), Saved::default(), now).expect("a blank disk");
        let mut seen = Seen {
            epochs: Epochs::default(),
            committed: Zxid::ZERO,
            flushes: Vec::new(),
            calls: Vec::new(),
            links: Vec::new(),
        };
        look(&mut zab, &mut seen);
        for _ in 0..200 {
            now.0 += dice.below(1_000_000);
            take_step(&mut zab, &mut dice, &mut seen, now);
            look(&mut zab, &mut seen);
        }
    }
}

fn take_step(zab: &mut Zab, dice: &mut Dice, seen: &mut Seen, now: Instant) {
    match dice.below(20) {
        0..4 => {
            let notification = Notification {
                state: [
                    ServerState::Looking,
                    ServerState::Following,
                    ServerState::Leading,
                    ServerState::Observing,
                ][dice.below(4) as usize],
                vote: (dice.below(9) > 0).then(|| Vote {
                    epoch: number(dice, zab.epochs().current),
                    zxid: zxid(zab, dice),
                    leader: server(dice),
                }),
                round: if dice.below(20) == 0 {
                    u64::MAX
                } else {
                    zab.round().saturating_add(dice.below(3)).saturating_sub(1)
                },
            };
            zab.handle(now, Input::Notification { from: server(dice), notification });
        }
        4 => zab.expire(now, TIMERS[dice.below(6) as usize]),
        5 => zab.elapse(now),
        6 if !seen.flushes.is_empty() => {
            let (through, turn) = seen.flushes.remove(0);
            zab.handle(now, Input::Flushed { through, turn });
        }
        7 if !seen.calls.is_empty() => {
            let to = seen.calls.remove(0);
            if dice.below(6) == 0 {
                return zab.handle(now, Input::Refused { to });
            }
            let link = Link(100 + dice.roll() % 1000);
            seen.links.push(link);
            zab.handle(now, Input::Connected { link, to });
        }
        8 => {
            let _ = zab.append(now, 1 + dice.below(3) as u32);
        }
        9 => match dice.below(12) {
            0 => zab.handle(now, Input::Resign),
            1 => zab.handle(now, Input::Broken { link: link(dice, seen) }),
            2 => zab.handle(now, Input::Heard { link: link(dice, seen) }),
            3 => zab.handle(now, Input::Sync { token: dice.roll() }),
            4 => zab.handle(now, Input::Connected { link: Link(7), to: server(dice) }),
            7 => zab.handle(now, Input::Unreachable { server: server(dice) }),
            5 => zab.handle(now, Input::Refused { to: server(dice) }),
            6 => {
                zab.forget_through(zxid(zab, dice));
            }
            _ => {}
        },
        _ => zab.handle(now, Input::Packet { link: link(dice, seen), packet: packet(zab, dice) }),
    }
}

/// Drains the effects and checks the invariants.
fn look(zab: &mut Zab, seen: &mut Seen) {
    while let Some(effect) = zab.poll() {
        match effect {
            Effect::SaveAccepted { epoch } => {
                assert!(epoch > seen.epochs.accepted, "the accepted epoch never goes back");
                seen.epochs.accepted = epoch;
            }
            Effect::SaveCurrent { epoch } => {
                assert!(epoch >= seen.epochs.current, "the current epoch never goes back");
                assert!(epoch <= seen.epochs.accepted, "nor is it after the accepted one");
                seen.epochs.current = epoch;
            }
            Effect::Committed { through } => {
                assert!(through > seen.committed, "what is committed only grows");
                seen.committed = through;
            }
            Effect::Truncate { through } => assert!(through >= seen.committed, "it is never cut"),
            Effect::Restore { through } => seen.committed = through,
            Effect::Flush { through, turn } => seen.flushes.push((through, turn)),
            Effect::Connect { to } => seen.calls.push(to),
            _ => {}
        }
    }
    assert_eq!(zab.epochs(), seen.epochs);
    assert_eq!(zab.committed(), seen.committed);
    let history = zab.history();
    assert!(history.last().epoch <= zab.epochs().accepted, "it can start again");
    assert!(history.base() <= zab.committed() && zab.committed() <= history.last(), "{zab:?}");
    assert!(history.flushed() <= history.last(), "{zab:?}");
}

fn server(dice: &mut Dice) -> ServerId {
    ServerId([1, 2, 3, 4, 5, 9, 0, 255][dice.below(8) as usize])
}

fn link(dice: &mut Dice, seen: &Seen) -> Link {
    match seen.links.last() {
        Some(&link) if dice.below(3) > 0 => link,
        _ => Link(dice.below(4)),
    }
}

/// Returns a number that is usually close to `near`, the plausible value.
fn number(dice: &mut Dice, near: u32) -> u32 {
    match dice.below(30) {
        0 => u32::MAX,
        1 => i32::MAX as u32,
        _ => near.saturating_add(dice.below(3) as u32).saturating_sub(1),
    }
}

fn zxid(zab: &Zab, dice: &mut Dice) -> Zxid {
    let last = zab.history().last();
    Zxid { epoch: number(dice, last.epoch), counter: number(dice, last.counter) }
}

fn run(zab: &Zab, dice: &mut Dice) -> Run {
    let last = zab.history().last();
    let epoch = number(dice, last.epoch);
    let first = if dice.below(2) == 0 { 1 } else { number(dice, last.counter).saturating_add(1) };
    Run { epoch, first, last: number(dice, first) }
}

fn packet(zab: &Zab, dice: &mut Dice) -> Packet {
    let epoch = number(dice, zab.epochs().accepted);
    match dice.below(14) {
        0 => Packet::LearnerInfo { from: server(dice), observer: dice.below(4) == 0, accepted: epoch },
        1 | 2 => Packet::LeaderInfo { epoch },
        3 => Packet::AckEpoch { current: (dice.below(4) > 0).then_some(epoch), last: zxid(zab, dice) },
        4 => Packet::Diff { through: zxid(zab, dice) },
        5 => Packet::Truncate { through: zxid(zab, dice) },
        6 => Packet::Snapshot { through: zxid(zab, dice) },
        7 => Packet::Proposals(run(zab, dice)),
        8 => Packet::Commits(run(zab, dice)),
        9 => Packet::Informs(run(zab, dice)),
        10 => Packet::NewLeader { epoch },
        11 => Packet::AckNewLeader { epoch },
        12 => Packet::Acks(run(zab, dice)),
        _ => [Packet::UpToDate, Packet::Ping { last: zxid(zab, dice) }][dice.below(2) as usize],
    }
}
