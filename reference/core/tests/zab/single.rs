//! Individual behaviours that no transcript covers.

use highwater_core::zab::{Config, Input, Notification, Rules, Saved, ServerState, Timer, Vote, Zab};
use highwater_core::{Instant, ServerId, Zxid};

/// s2 votes like s1, then reports that it follows a server that does not respond. The quorum on which s1 is
/// about to conclude no longer exists.
#[test]
fn vote_waited_for_in_vain_is_waited_for_once() {
    let [me, other, third] = [1, 2, 3].map(ServerId);
    let config = Config::new(me, vec![me, other, third]);
    let mut zab = Zab::open(config, Rules::default(), Saved::default(), Instant(0)).expect("a blank disk");
    let mut say = |state, leader| {
        let vote = Some(Vote { epoch: 0, zxid: Zxid::ZERO, leader });
        let notification = Notification { state, vote, round: 1 };
        zab.handle(Instant(0), Input::Notification { from: other, notification });
    };
    say(ServerState::Looking, other);
    say(ServerState::Following, third);
    let moment = zab.runs_out(Timer::Conclude).expect("it waits for a greater vote");
    zab.elapse(moment);
    assert!(zab.deadline() > Some(moment), "nothing is due that was done");
}
