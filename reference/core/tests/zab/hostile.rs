//! No input makes a core panic or break its own invariants.

use highwater_core::zab::{
    Config, Effect, Epochs, Input, Link, Notification, Packet, Rules, Run, Saved, ServerState, Vote, Zab,
};
use highwater_core::{Instant, Rng, ServerId, Zxid};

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
        let mut rng = Rng::new(seed);
        let participants = [1, 2, 3, 5][rng.below(4) as usize];
        let mut config = Config::new(ServerId(1), (1..=participants).map(ServerId).collect());
        config.observers = vec![ServerId(9)];
        config.counter_max = if rng.below(2) == 0 { 5 } else { u32::MAX - 1 };
        if rng.below(5) == 0 {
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
            now.0 += rng.below(1_000_000);
            take_step(&mut zab, &mut rng, &mut seen, now);
            look(&mut zab, &mut seen);
        }
    }
}

fn take_step(zab: &mut Zab, rng: &mut Rng, seen: &mut Seen, now: Instant) {
    match rng.below(20) {
        0..4 => {
            let notification = Notification {
                state: [
                    ServerState::Looking,
                    ServerState::Following,
                    ServerState::Leading,
                    ServerState::Observing,
                ][rng.below(4) as usize],
                vote: (rng.below(9) > 0).then(|| Vote {
                    epoch: number(rng, zab.epochs().current),
                    zxid: zxid(zab, rng),
                    leader: server(rng),
                }),
                round: if rng.below(20) == 0 {
                    u64::MAX
                } else {
                    zab.round().saturating_add(rng.below(3)).saturating_sub(1)
                },
            };
            zab.handle(now, Input::Notification { from: server(rng), notification });
        }
        4 => zab.expire(now, TIMERS[rng.below(6) as usize]),
        5 => zab.elapse(now),
        6 if !seen.flushes.is_empty() => {
            let (through, turn) = seen.flushes.remove(0);
            zab.handle(now, Input::Flushed { through, turn });
        }
        7 if !seen.calls.is_empty() => {
            let to = seen.calls.remove(0);
            if rng.below(6) == 0 {
                return zab.handle(now, Input::Refused { to });
            }
            let link = Link(100 + rng.roll() % 1000);
            seen.links.push(link);
            zab.handle(now, Input::Connected { link, to });
        }
        8 => {
            let _ = zab.append(now, 1 + rng.below(3) as u32);
        }
        9 => match rng.below(12) {
            0 => zab.handle(now, Input::Resign),
            1 => zab.handle(now, Input::Broken { link: link(rng, seen) }),
            2 => zab.handle(now, Input::Heard { link: link(rng, seen) }),
            3 => zab.handle(now, Input::Sync { token: rng.roll() }),
            4 => zab.handle(now, Input::Connected { link: Link(7), to: server(rng) }),
            7 => zab.handle(now, Input::Unreachable { server: server(rng) }),
            5 => zab.handle(now, Input::Refused { to: server(rng) }),
            6 => {
                zab.forget_through(zxid(zab, rng));
            }
            _ => {}
        },
        _ => zab.handle(now, Input::Packet { link: link(rng, seen), packet: packet(zab, rng) }),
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

fn server(rng: &mut Rng) -> ServerId {
    ServerId([1, 2, 3, 4, 5, 9, 0, 255][rng.below(8) as usize])
}

fn link(rng: &mut Rng, seen: &Seen) -> Link {
    match seen.links.last() {
        Some(&link) if rng.below(3) > 0 => link,
        _ => Link(rng.below(4)),
    }
}

/// Returns a number that is usually close to `near`, the plausible value.
fn number(rng: &mut Rng, near: u32) -> u32 {
    match rng.below(30) {
        0 => u32::MAX,
        1 => i32::MAX as u32,
        _ => near.saturating_add(rng.below(3) as u32).saturating_sub(1),
    }
}

fn zxid(zab: &Zab, rng: &mut Rng) -> Zxid {
    let last = zab.history().last();
    Zxid { epoch: number(rng, last.epoch), counter: number(rng, last.counter) }
}

fn run(zab: &Zab, rng: &mut Rng) -> Run {
    let last = zab.history().last();
    let epoch = number(rng, last.epoch);
    let first = if rng.below(2) == 0 { 1 } else { number(rng, last.counter).saturating_add(1) };
    Run { epoch, first, last: number(rng, first) }
}

fn packet(zab: &Zab, rng: &mut Rng) -> Packet {
    let epoch = number(rng, zab.epochs().accepted);
    match rng.below(14) {
        0 => Packet::LearnerInfo { from: server(rng), observer: rng.below(4) == 0, accepted: epoch },
        1 | 2 => Packet::LeaderInfo { epoch },
        3 => Packet::AckEpoch { current: (rng.below(4) > 0).then_some(epoch), last: zxid(zab, rng) },
        4 => Packet::Diff { through: zxid(zab, rng) },
        5 => Packet::Truncate { through: zxid(zab, rng) },
        6 => Packet::Snapshot { through: zxid(zab, rng) },
        7 => Packet::Proposals(run(zab, rng)),
        8 => Packet::Commits(run(zab, rng)),
        9 => Packet::Informs(run(zab, rng)),
        10 => Packet::NewLeader { epoch },
        11 => Packet::AckNewLeader { epoch },
        12 => Packet::Acks(run(zab, rng)),
        _ => [Packet::UpToDate, Packet::Ping { last: zxid(zab, rng) }][rng.below(2) as usize],
    }
}
