//! How a server handles the saved state that it finds at startup.

use highwater_core::zab::{Config, Effect, Epochs, History, OpenError, Rules, Run, Saved, Zab};
use highwater_core::{Instant, ServerId, Zxid};

fn config() -> Config {
    Config::new(ServerId(1), vec![ServerId(1), ServerId(2), ServerId(3)])
}

fn open(config: Config, accepted: u32, current: u32, last: Zxid) -> Result<Zab, OpenError> {
    let mut history = History::default();
    if last != Zxid::ZERO {
        history.append(Run { epoch: last.epoch, first: 1, last: last.counter }).expect("the first run");
        history.flush_to(last);
    }
    let saved = Saved { epochs: Epochs { accepted, current }, history, committed: Zxid::ZERO };
    Zab::open(config, Rules::default(), saved, Instant(0))
}

const LAST: Zxid = Zxid { epoch: 2, counter: 7 };

#[test]
fn epoch_files_missing_are_made_from_the_log() {
    let mut zab = open(config(), 0, 0, LAST).expect("a log of ZooKeeper's without epochs is in order");
    assert_eq!(zab.epochs(), Epochs { accepted: 2, current: 2 });
    assert_eq!(zab.poll(), Some(Effect::SaveAccepted { epoch: 2 }));
    assert_eq!(zab.poll(), Some(Effect::SaveCurrent { epoch: 2 }));
}

#[test]
fn current_epoch_behind_the_log_is_raised() {
    let zab = open(config(), 3, 1, LAST).expect("a synchronisation that ended early is in order");
    assert_eq!(zab.epochs(), Epochs { accepted: 3, current: 2 });
}

#[test]
fn disk_out_of_order_is_refused() {
    let refused = |accepted, current| open(config(), accepted, current, LAST).expect_err("out of order");
    assert_eq!(refused(2, 3), OpenError::AcceptedBeforeCurrent { accepted: 2, current: 3 });
    assert_eq!(refused(1, 1), OpenError::AcceptedBeforeLog { accepted: 1, last: LAST });
}

#[test]
fn ensemble_out_of_order_is_refused() {
    let refused = |change: fn(&mut Config)| {
        let mut config = config();
        change(&mut config);
        open(config, 0, 0, Zxid::ZERO).expect_err("out of order")
    };
    assert_eq!(refused(|config| config.me = ServerId(4)), OpenError::NotAServer(ServerId(4)));
    assert_eq!(refused(|config| config.observers.push(ServerId(2))), OpenError::DuplicateServer(ServerId(2)));
    assert_eq!(refused(|config| config.participants.clear()), OpenError::NoParticipants);
}

#[test]
fn errors_say_what_to_do() {
    let error = OpenError::NotAServer(ServerId(4)).to_string();
    assert!(error.contains("found myid 4") && error.contains("server.4="), "{error}");
    let error = OpenError::AcceptedBeforeLog { accepted: 1, last: LAST }.to_string();
    assert!(
        error.contains("found acceptedEpoch 1") && error.contains("2.7") && error.contains("restore"),
        "{error}"
    );
}
