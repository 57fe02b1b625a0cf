//! `raft`, for a quorum whose leaders push. Real servers send by themselves, so only timers, faults and arrivals are steps.

use super::{Run, Script, at, between, names, script};
use crate::family::Family;
use crate::raft::{Action, Raft};
use crate::trace::{Event, Mark};

/// The kind of a message in scenarios, by its label.
fn kind(label: &str) -> &'static str {
    match label.split(' ').next() {
        Some("RequestVote") => "vote",
        Some("vote") => "vote-answer",
        Some("AppendEntries") => "records",
        _ => "position",
    }
}

pub(crate) fn write(run: &Run<'_, Raft>) -> Script {
    let (mut steps, mut appended) = (Vec::new(), 0);
    let events: Vec<&Event> = run.story.steps.iter().flat_map(|step| &step.events).collect();
    // The messages that are held, because they arrive again or after a later one.
    let (mut held, mut rest): (Vec<Event>, _) = (Vec::new(), events.as_slice());
    for (taken, told) in run.walk.iter().zip(&run.story.steps) {
        match taken.action {
            Action::Timeout(node) => steps.push(at("expire", node)),
            Action::Append(node) => {
                appended += 1;
                steps.push(format!("{} x{appended}", at("append", node)));
            }
            Action::Restart(node) => {
                steps.push(at("restart", node));
                // The model may let a server campaign in the step in which it restarts.
                steps.extend(
                    told.events
                        .iter()
                        .any(|event| matches!(event, Event::Note { mark: Mark::Timeout, .. }))
                        .then(|| at("expire", node)),
                );
            }
            Action::PowerLoss(node) => steps.extend([at("crash", node), at("start", node)]),
            _ => {}
        }
        for (place, event) in told.events.iter().enumerate() {
            rest = &rest[1..];
            let (Event::Send { from, to, text } | Event::Receive { from, to, text }) = event else {
                continue;
            };
            let say = |verb: &str| between(&format!("{verb} {}", kind(text)), *from, *to);
            let arrival = Event::Receive { from: *from, to: *to, text: text.clone() };
            if *event != arrival {
                let is_alike = |other: &&Event| matches!(other, Event::Send { from: a, to: b, text: label } if (a, b, kind(label)) == (from, to, kind(text)));
                if rest
                    .iter()
                    .position(|later| **later == arrival)
                    .is_some_and(|end| rest[..end].iter().any(is_alike))
                {
                    steps.push(say("hold"));
                    held.push(arrival);
                }
                continue;
            }
            let was_held = held.iter().position(|one| one == event).map(|at| held.remove(at)).is_some();
            if place == 0 && matches!(taken.action, Action::Duplicate(_)) {
                steps.push(say("copy"));
                held.push(arrival);
            }
            steps.push(say(if was_held { "deliver" } else { "bring" }));
        }
    }
    script(&format!("needs: push\npre-vote: off\nquorum: {}", names(0..run.model.bounds().nodes)), steps)
}
