//! The fast model `kraft`.
//!
//! Its vote requests and announcements stay in flight for ever. So the specification sends them to everyone at once, and
//! keeps a copy of every message that it delivers.

use highwater_protocols::family::{Family, Scale};
use highwater_protocols::kraft::state::{Log, kind, record_epoch, record_value, role};
use highwater_protocols::kraft::{self as fast, Action as FastAction};
use highwater_specification::kraft::{
    Action, Body, Bounds, Fetched, Id, Message, OffsetAndEpoch, Record, ReplicaKey, Role, Value,
};

use crate::bounds;
use crate::run::Run;
use crate::ties::{Entry, Fast, Logs, follow_all_steps, follow_walks, same_logs, same_verdicts};

fn at(bounds: fast::Bounds) -> fast::Kraft {
    fast::Kraft::new(bounds, fast::Rules::default())
}

#[test]
fn every_step_is_a_sequence_of_steps_of_the_specification() {
    assert_eq!(follow_all_steps(&at(fast::rules::TEST_BOUNDS)), (752_317, 0));
}

#[test]
fn so_are_the_steps_of_walks_with_four_voters() {
    let bounds = fast::Bounds { nodes: 4, wipes: 1, ..fast::rules::DEEP_BOUNDS };
    assert_eq!(follow_walks(&at(bounds), 1000), ["stabilise"]);
}

#[test]
fn both_reach_the_same_logs_and_commits() {
    let base = fast::Kraft::bounds_at(Scale::Flaw);
    let counts = [(2, 1), (3, 0)].map(|(epochs, records)| {
        same_logs(
            &at(fast::Bounds { epochs, records, ..base }),
            bounds!(epochs: epochs, records: records),
            |logs| logs,
        )
    });
    assert_eq!(counts, [239, 289]);
}

/// The specification has no fairness. For the two flaws of liveness, it shows that progress is not even possible.
#[test]
fn every_flaw_gets_the_same_verdict() {
    assert_eq!(
        same_verdicts::<fast::Kraft>(&[("E01", "leader-can-commit"), ("E08", "leader-can-be-followed")]),
        (53, vec![])
    );
}

impl Fast for fast::Kraft {
    const HAS_DATA: bool = true;

    fn enclosing_bounds(&self) -> Bounds {
        let fast::Bounds { nodes, epochs, records, wipes, .. } = self.bounds();
        bounds!(nodes: nodes, epochs: epochs, records: records, wipes: wipes, messages: u8::MAX,
            resignations: true, restarts: true, late_flushes: true, duplicates: true)
    }

    fn follow(
        &self,
        run: &mut Run<'_>,
        before: &fast::State,
        action: FastAction,
        after: &fast::State,
    ) -> bool {
        let flush = |run: &mut Run<'_>, id: Id| {
            while run.node(id).flushed < after.nodes[usize::from(id)].flushed.into() {
                run.take(Action::Flush(id));
            }
        };
        match action {
            FastAction::FetchTimeout { node }
            | FastAction::ElectionTimeout { node }
            | FastAction::EndQuorumEpoch { node } => run.take(Action::Timeout(node)),
            FastAction::RequestVote { voter, candidate } => {
                let asking = before.nodes[usize::from(candidate)];
                let body =
                    Body::VoteRequest { pre_vote: false, log_end: end(asking.asked_end, asking.asked_last) };
                run.take(delivery(candidate, voter, asking.asked, body));
                if asking.asked < run.node(voter).epoch {
                    run.take(delivery(voter, candidate, run.node(voter).epoch, Body::FencedLeaderEpoch));
                }
            }
            FastAction::BeginQuorumEpoch { voter, epoch } => {
                run.take(delivery(before.leaders.get(epoch) - 1, voter, epoch, Body::BeginQuorumEpoch))
            }
            FastAction::Fetch { node } => run.take(Action::SendFetch(node)),
            FastAction::Deliver { message } | FastAction::Duplicate { message } => {
                let fields = message.fields();
                if fields.kind == kind::FETCH {
                    flush(run, fields.to as Id);
                }
                run.take(delivery(fields.from as Id, fields.to as Id, fields.epoch, body(fields)));
            }
            FastAction::Lose { .. } => {}
            FastAction::Append { node } => run.take(Action::Append(node, after.produced)),
            FastAction::Resign { node } => run.take(Action::Resign(node)),
            FastAction::Restart { node, .. } => {
                flush(run, node);
                run.take(Action::Restart(node));
            }
            FastAction::Wipe { node } => run.take(Action::LoseDisk(node, run.state.initial_voters)),
            FastAction::Stabilise { .. } => unreachable!("only the liveness search has this step"),
        }
        for (id, (was, is)) in (0..self.bounds().nodes).zip(before.nodes.iter().zip(&after.nodes)) {
            flush(run, id);
            let has_new_role = (was.role, was.ballot.epoch) != (is.role, is.ballot.epoch);
            for peer in (0..self.bounds().nodes).filter(|&peer| has_new_role && peer != id) {
                match is.role {
                    _ if run.node(peer).key != key(peer) => {}
                    role::CANDIDATE => run.take(Action::SendVoteRequest(id, key(peer))),
                    role::LEADER => run.take(Action::SendBeginQuorumEpoch(id, key(peer))),
                    _ => {}
                }
            }
        }
        true
    }

    fn logs(&self, state: &fast::State) -> Logs {
        let entry =
            |record| Entry { epoch: record_epoch(record), data: record_value(record), voters: Vec::new() };
        let log = |log: Log| log.records().map(entry).collect();
        let nodes = state.nodes.iter().take(self.bounds().nodes.into());
        Logs {
            nodes: nodes.map(|node| (log(node.log), 0, node.high_watermark.into())).collect(),
            committed: log(state.committed),
        }
    }

    fn assert_same_nodes(&self, fast: &fast::State, run: &Run<'_>) {
        let id = |key: Option<ReplicaKey>| key.map_or(0, |key| key.id + 1);
        for (fast, node) in fast.nodes.iter().zip(&run.state.nodes) {
            let (mut progress, mut voted) = (fast::state::Progress::default(), node.voted);
            let role = match &node.role {
                Role::Unattached if node.key.directory > 0 => role::GONE,
                Role::Unattached => role::UNATTACHED,
                Role::Prospective { .. } => unreachable!("pre-vote is off"),
                Role::Candidate { granted } => {
                    granted.iter().for_each(|key| progress.set(key.id.into(), 1));
                    role::CANDIDATE
                }
                Role::Leader { end_offsets } => {
                    end_offsets.iter().for_each(|(key, &end)| progress.set(key.id.into(), end as u8));
                    role::LEADER
                }
                Role::Resigned => role::RESIGNED,
                Role::Follower { .. } => {
                    voted = None; // The fast model drops it.
                    role::FOLLOWER
                }
            };
            assert_eq!(
                (
                    fast.role,
                    fast.ballot.epoch,
                    fast.ballot.voted,
                    fast.leader,
                    fast.flushed.into(),
                    fast.progress
                ),
                (role, node.epoch, id(voted), id(node.leader), node.flushed, progress)
            );
        }
    }
}

fn key(id: Id) -> ReplicaKey {
    ReplicaKey { id, directory: 0 }
}

fn end(offset: u8, epoch: u8) -> OffsetAndEpoch {
    OffsetAndEpoch { offset: offset.into(), epoch }
}

fn delivery(from: Id, to: Id, epoch: u8, body: Body) -> Action {
    Action::Duplicate(Message { from: key(from), to: key(to), epoch, body })
}

fn body(fields: fast::state::Fields) -> Body {
    let fetched = match fields.kind {
        kind::VOTE_GRANTED => return Body::VoteGranted { pre_vote: false },
        kind::FETCH => return Body::FetchRequest { position: end(fields.offset, fields.last) },
        kind::DIVERGING => Fetched::DivergingEpoch(end(fields.record, fields.last)),
        _ => {
            let (epoch, data) = (record_epoch(fields.record), record_value(fields.record));
            let value = if data == 0 { Value::LeaderChange } else { Value::Data(data) };
            Fetched::Records((epoch > 0).then_some(Record { epoch, value }))
        }
    };
    Body::FetchResponse {
        position: end(fields.offset, fields.fetched),
        fetched,
        high_watermark: fields.high_watermark.into(),
    }
}
