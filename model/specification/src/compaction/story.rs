//! Shows a path with a lane for each replica.

use highwater_stateright::story::{Event, Lane, LaneKind, LaneView, Mark, Story};

use super::{Action, Replica, Role, State};

pub(super) fn redraw(start: &State, steps: &[(Action, State)], story: &mut Story) {
    let lane = |number| Lane { name: format!("n{number}"), kind: LaneKind::Node };
    story.lanes = (1..=start.replicas.len()).map(lane).collect();
    story.start.lanes = start.replicas.iter().map(view).collect();
    for (step, (action, after)) in story.steps.iter_mut().zip(steps) {
        let leader = after.replicas.iter().take_while(|replica| replica.role != Role::Leader).count();
        let (lane, mark, text) = match *action {
            Action::Commit(record) => (leader, Mark::Commit, format!("commits a {record:?}")),
            Action::Clean { replica, offset } => (replica, Mark::Plain, format!("removes offset {offset}")),
            Action::Fetch(id) => (id, Mark::Plain, "fetches".into()),
            Action::LeaveIsr(id) => (id, Mark::Timeout, "leaves the ISR".into()),
            Action::Crash { replica, .. } => (replica, Mark::Restart, "crashes and restarts".into()),
            Action::Elect(id) => (id, Mark::Elected, "is elected".into()),
        };
        step.events = vec![Event::Note { lane, mark, text }];
        step.scene.lanes = after.replicas.iter().map(view).collect();
    }
}

fn view(replica: &Replica) -> LaneView {
    let role = match replica.role {
        Role::Leader => "leader",
        Role::InSync => "in sync",
        Role::OutOfSync => "out of sync",
    };
    let log: Vec<_> =
        replica.log.iter().map(|at| at.map_or("-".into(), |record| format!("{record:?}"))).collect();
    LaneView {
        up: true,
        role: role.into(),
        fields: vec![("log".into(), format!("[{}]", log.join(" ")))],
        log: None,
    }
}
