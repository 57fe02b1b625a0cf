//! The adapter checks for a quorum, in order.

use std::collections::BTreeSet;

use super::super::kinds;
use super::super::protocol::{Act, ErrorKind};
use super::{ALL, CheckResult, Inspector, ONE, THREE, TWO};
use crate::scenario::{Kind, Member, Role};
use crate::targets::events::{Event, Recorder};
use crate::targets::{Capability as C, Envelope, NodeView};

/// The maximum number of campaigns before a node must lead.
const ROUNDS: usize = 4;
/// The maximum number of messages or beats in an exchange between two nodes.
const EXCHANGE_MAX: usize = 60;
/// An id that no message has.
const NOBODYS: u64 = 9_007_199_254_740_991;

impl Inspector {
    pub(super) fn try_quorum(&mut self) -> CheckResult<()> {
        self.part = "build";
        let pre_vote = !self.has(C::NoPreVote);
        if !self.build(pre_vote)? {
            return Ok(());
        }
        self.blank()?;
        if self.has(C::Timers) && self.has(C::Messages) {
            self.election()?;
            self.message_faults()?;
            self.records()?;
            if self.has(C::Processes) {
                self.part = "processes: kill and start";
                self.down_and_up(Act::Kill { node: TWO }, TWO)?;
            }
            if self.has(C::LostTails) {
                self.part = "lost-tails: crash";
                self.down_and_up(Act::Crash { node: TWO }, TWO)?;
            }
            self.fallen_leader()?;
            if self.has(C::Events) {
                self.events()?;
            }
            if self.has(C::Resign) {
                self.part = "resign";
                self.gives_up(pre_vote, Act::Resign { node: ONE })?;
            }
            if self.has(C::CheckQuorum) {
                self.part = "check-quorum: a leader's timer runs out, and it has heard nobody";
                self.gives_up(pre_vote, Act::Expire { node: ONE })?;
            }
            self.pre_votes()?;
            self.wiped_and_stopped()?;
            self.same_seed(pre_vote)?;
        }
        self.part = "build again";
        if self.build(pre_vote)? {
            self.blank()?;
        }
        Ok(())
    }

    /// Checks all events that the nodes have recorded since the system was built.
    fn events(&mut self) -> CheckResult<()> {
        self.part = "events: the nodes' recorded events";
        let mut views = std::collections::BTreeMap::new();
        for node in ALL {
            let Some(view) = self.get::<Option<NodeView>>(Act::View { node })? else { return Ok(()) };
            views.insert(node, view);
        }
        let Some(events) = self.get::<Vec<Event>>(Act::Events)? else { return Ok(()) };
        if let Err((found, expected)) = Recorder::default().record_events(events, &views) {
            self.judge(false, format!("{expected}, not {found}"));
        }
        if let Some(again) = self.get::<Vec<Event>>(Act::Events)? {
            self.judge(again.is_empty(), "no event: nothing has happened since this was last asked");
        }
        Ok(())
    }

    /// Checks a newly built system.
    fn blank(&mut self) -> CheckResult<()> {
        for node in ALL {
            let Some(view) = self.up(node)? else { continue };
            self.judge(view.values().is_empty(), "no client's record on a blank disk");
        }
        Ok(())
    }

    /// Fires the node's timer and delivers the election messages until it leads. Does nothing if it already
    /// leads.
    fn campaign(&mut self, node: Member) -> CheckResult<Option<NodeView>> {
        let view = self.up(node)?;
        if view.as_ref().is_none_or(|view| view.role == Role::Leader) {
            return Ok(view);
        }
        for _ in 0..ROUNDS {
            if !self.done(Act::Expire { node })? {
                return Ok(None);
            }
            for _ in 0..EXCHANGE_MAX {
                let of_election = |envelope: &&Envelope| {
                    envelope.kind.is_of_election() && (envelope.from == node || envelope.to == node)
                };
                let pending = self.pending()?;
                let Some(envelope) = pending.iter().find(of_election) else { break };
                if !self.deliver(envelope)? {
                    return Ok(None);
                }
            }
            let Some(view) = self.up(node)? else { return Ok(None) };
            if view.role == Role::Leader {
                return Ok(Some(view));
            }
        }
        self.judge(false, format!("{node} to lead after {ROUNDS} campaigns in which every message arrived"));
        Ok(None)
    }

    fn election(&mut self) -> CheckResult<()> {
        self.part = "timers: an election timer runs out";
        let before = self.up(ONE)?;
        if before.as_ref().is_some_and(|view| view.role == Role::Leader) {
            // It became the leader during bootstrap.
            return Ok(());
        }
        self.done(Act::Expire { node: ONE })?;
        let pending = self.pending()?;
        let requested: BTreeSet<Member> = pending
            .iter()
            .filter(|envelope| envelope.kind == Kind::Vote && envelope.from == ONE)
            .map(|envelope| envelope.to)
            .collect();
        self.judge(
            requested == [TWO, THREE].into(),
            "a message of the kind vote from n1 to n2 and one to n3",
        );
        if let (Some(before), Some(after)) = (before, self.up(ONE)?) {
            self.judge(after.role == Role::Candidate, "n1 to be a candidate");
            let grown = after.epoch > before.epoch;
            let pre_vote = !self.has(C::NoPreVote);
            self.judge(
                grown != pre_vote,
                if pre_vote {
                    "no new epoch before the pre-votes; if the library has none, add \"no-pre-vote\" to the capabilities"
                } else {
                    "a later epoch than before; if pre-vote is always on, declare \"pre-vote\" and not \"no-pre-vote\""
                },
            );
        }
        self.part = "messages: an election, message by message";
        let Some(leader) = self.campaign(ONE)? else { return Ok(()) };
        let opening =
            leader.log.last().is_some_and(|last| last.value.is_none() && last.epoch == leader.epoch);
        if self.has(C::OpeningRecord) {
            let expected =
                "a log that ends in a record of its epoch without a value: opening-record is declared";
            self.judge(opening, expected);
        } else {
            let advice = "if there is one, add \"opening-record\" to the capabilities";
            self.judge(!opening, format!("no record of the protocol's own; {advice}"));
        }
        if self.has(C::Votes) {
            self.judge(leader.voted == Some(ONE), "n1 to have voted for itself: votes is declared");
        }
        let announced = self.known.messages.values().any(|envelope| envelope.kind == Kind::Announcement);
        if self.has(C::Announcements) {
            self.judge(announced, "announcements as promised");
        } else {
            let advice = "add \"announcements\" to the capabilities";
            self.judge(!announced, format!("announcements to be declared, since there was one: {advice}"));
        }
        Ok(())
    }

    /// If only n1 was bootstrapped, n2 does not campaign until n1 has sent it the configuration.
    fn enrol(&mut self) -> CheckResult<()> {
        let (Some(one), Some(two)) = (self.up(ONE)?, self.up(TWO)?) else { return Ok(()) };
        let is_seed =
            one.log.first().is_some_and(|first| one.role != Role::Leader || first.epoch < one.epoch);
        if is_seed && two.log_end() == 0 && self.campaign(ONE)?.is_some() {
            for _ in 0..EXCHANGE_MAX {
                match self.pending()?.first() {
                    _ if self.up(TWO)?.is_some_and(|two| two.log_end() > 0) => break,
                    Some(envelope) => self.deliver(envelope)?,
                    None => self.done(Act::Beat { node: ONE })?,
                };
            }
        }
        Ok(())
    }

    /// Checks losing a message, duplicating one, and acting on an unknown one.
    fn message_faults(&mut self) -> CheckResult<()> {
        self.part = "messages: lost, duplicated, unknown";
        let unknown = "no message has this id";
        self.refused(Act::Deliver { message: NOBODYS }, unknown)?;
        self.refused(Act::Lose { message: NOBODYS }, unknown)?;
        self.refused(Act::Duplicate { message: NOBODYS }, unknown)?;
        self.enrol()?;
        self.done(Act::Expire { node: TWO })?;
        let pending = self.pending()?;
        let votes: Vec<&Envelope> =
            pending.iter().filter(|envelope| envelope.kind == Kind::Vote && envelope.from == TWO).collect();
        self.judge(votes.len() >= 2, "messages of the kind vote from n2 to n1 and n3");
        let [lost, doubled, ..] = votes[..] else { return Ok(()) };
        if self.done(Act::Lose { message: lost.id })? {
            self.known.gone.insert(lost.id);
            self.pending()?;
            self.refused(Act::Deliver { message: lost.id }, "the message was lost")?;
        }
        if self.done(Act::Duplicate { message: doubled.id })? {
            let pending = self.pending()?;
            let is_copy = |envelope: &&Envelope| {
                (envelope.kind, envelope.from, envelope.to) == (doubled.kind, doubled.from, doubled.to)
            };
            let copy = pending.iter().find(is_copy);
            self.judge(copy.is_some(), "a copy of the message to stay in flight");
            if let Some(copy) = copy {
                self.deliver(copy)?;
                self.pending()?;
            }
        }
        Ok(())
    }

    /// Replicates until the follower has `value` and the leader knows it.
    fn replicate(&mut self, leader: Member, follower: Member, value: &str) -> CheckResult<()> {
        for _ in 0..EXCHANGE_MAX {
            let (Some(from), Some(at)) = (self.up(leader)?, self.up(follower)?) else { return Ok(()) };
            let has = |values: Vec<String>| values.iter().any(|one| one == value);
            if has(at.values()) && has(from.committed_values()) {
                return Ok(());
            }
            let between = |envelope: &&Envelope| {
                !matches!(envelope.kind, Kind::Vote | Kind::VoteAnswer)
                    && [(leader, follower), (follower, leader)].contains(&(envelope.from, envelope.to))
            };
            let pending = self.pending()?;
            if let Some(envelope) = pending.iter().find(between) {
                if !self.deliver(envelope)? {
                    return Ok(());
                }
            } else if !(self.done(Act::Beat { node: follower })? && self.done(Act::Beat { node: leader })?) {
                return Ok(());
            }
        }
        self.judge(
            false,
            format!("{value} in the log of {follower}, and committed as far as {leader} knows"),
        );
        Ok(())
    }

    fn records(&mut self) -> CheckResult<()> {
        self.part = "quorum: records";
        if !self.build(!self.has(C::NoPreVote))? {
            return Ok(());
        }
        let Some(_) = self.campaign(ONE)? else { return Ok(()) };
        let append = |value: &str| Act::Append { node: ONE, value: value.to_owned() };
        if self.has(C::EagerAppends) {
            self.done(append("x"))?;
        } else {
            // Appends are refused until the epoch's opening record is committed.
            for _ in 0..EXCHANGE_MAX {
                let answer = self.call(append("x"))?.answer;
                let is_refused = answer.as_ref().is_err_and(|error| error.kind == ErrorKind::Refused);
                self.judge(answer.is_ok() || is_refused, "success or a refusal");
                if !is_refused {
                    break;
                }
                let pending = self.pending()?;
                let Some(envelope) = pending.first() else {
                    self.done(Act::Beat { node: TWO })?;
                    self.done(Act::Beat { node: ONE })?;
                    continue;
                };
                self.deliver(envelope)?;
            }
        }
        if let Some(view) = self.up(ONE)? {
            self.judge(view.values().iter().any(|value| value == "x"), "x in the log of n1");
        }
        self.refused(Act::Append { node: TWO, value: "y".to_owned() }, "n2 does not lead")?;
        self.replicate(ONE, TWO, "x")?;
        let direction = match self.has(C::Push) {
            true => "a leader's records, and the responses",
            false => "a follower's fetches, and the responses",
        };
        let kinds: BTreeSet<Kind> = self.known.messages.values().map(|envelope| envelope.kind).collect();
        self.judge(
            kinds.contains(&Kind::Records) && kinds.contains(&Kind::Position),
            format!("messages of the kinds records and position: {direction}"),
        );
        Ok(())
    }

    /// Checks that a node keeps a committed record across a restart.
    fn down_and_up(&mut self, end: Act, node: Member) -> CheckResult<()> {
        let Some(before) = self.up(node)? else { return Ok(()) };
        if !self.done(end.clone())? {
            return Ok(());
        }
        self.down(node)?;
        self.refused(end, "it is down already")?;
        self.refused(Act::Expire { node }, "it is down")?;
        self.pending()?;
        if !self.done(Act::Start { node })? {
            return Ok(());
        }
        self.refused(Act::Start { node }, "it is up already")?;
        let Some(after) = self.up(node)? else { return Ok(()) };
        self.judge(
            after.values() == before.values(),
            "the records that it had acknowledged, which are on its disk",
        );
        self.judge(after.role != Role::Leader, "no node to lead right after it starts");
        if after.epoch == before.epoch {
            let same = after.voted.is_none() || before.voted.is_none() || after.voted == before.voted;
            self.judge(same, "the same vote in the same epoch as before");
        }
        Ok(())
    }

    /// Checks that a former leader does not lead after a restart.
    fn fallen_leader(&mut self) -> CheckResult<()> {
        if !self.has(C::Processes) {
            return Ok(());
        }
        self.part = "processes: the leader stops and restarts";
        if self.campaign(ONE)?.is_none() || !self.done(Act::Kill { node: ONE })? {
            return Ok(());
        }
        self.pending()?;
        if self.done(Act::Start { node: ONE })?
            && let Some(after) = self.up(ONE)?
        {
            self.judge(
                after.role != Role::Leader || !self.has(C::ResignedAfterRestart),
                "it not to lead as it starts; if it may, remove \"resigned-after-restart\" from the capabilities",
            );
        }
        Ok(())
    }

    /// Checks that the leader no longer leads its epoch after `act`.
    fn gives_up(&mut self, pre_vote: bool, act: Act) -> CheckResult<()> {
        if !self.build(pre_vote)? {
            return Ok(());
        }
        let Some(leader) = self.campaign(ONE)? else { return Ok(()) };
        // Some libraries count the votes as heartbeats, and resign only at the second timeout.
        if matches!(act, Act::Expire { .. })
            && self.done(act.clone())?
            && self.up(ONE)?.is_some_and(|view| view.role != Role::Leader)
        {
            return Ok(());
        }
        if self.done(act)?
            && let Some(after) = self.up(ONE)?
        {
            let leads = after.role == Role::Leader && after.epoch == leader.epoch;
            self.judge(!leads, format!("n1 to stop leading epoch {}", leader.epoch));
        }
        Ok(())
    }

    fn pre_votes(&mut self) -> CheckResult<()> {
        let ways = [
            (C::PreVote, true, "pre-vote: a candidate asks for pre-votes first"),
            (C::NoPreVote, false, "no-pre-vote: a candidate asks for votes at once"),
        ];
        for (capability, pre_vote, part) in ways {
            if !self.has(capability) {
                continue;
            }
            self.part = part;
            if !self.build(pre_vote)? {
                continue;
            }
            self.enrol()?;
            let before_leader = self.up(ONE)?.filter(|view| view.role == Role::Leader);
            let before = self.up(TWO)?;
            self.done(Act::Expire { node: TWO })?;
            let after = self.up(TWO)?;
            if let (Some(before), Some(after)) = (before, after) {
                let holds = (after.epoch > before.epoch) != pre_vote;
                self.judge(holds, if pre_vote { "the same epoch as before" } else { "a later epoch" });
            }
            if before_leader.is_none() {
                self.campaign(TWO)?;
            }
        }
        Ok(())
    }

    fn wiped_and_stopped(&mut self) -> CheckResult<()> {
        if self.has(C::LostDisks) {
            self.part = "lost-disks: wipe";
            if self.done(Act::Wipe { node: THREE })? {
                self.known.views.remove(&THREE);
                if let Some(view) = self.up(THREE)? {
                    self.judge(view.values().is_empty(), "no client's record on a blank disk");
                }
            }
        }
        if self.has(C::GracefulStop) {
            self.part = "graceful-stop: stop";
            let answer = self.call(Act::Stop { node: TWO })?.answer;
            let is_of_others = answer.as_ref().is_err_and(|error| error.kind == ErrorKind::Unsupported)
                && kinds(&self.report.capabilities) > 1;
            self.judge(answer.is_ok() || is_of_others, "success: the capability is declared");
            if answer.is_ok() {
                self.down(TWO)?;
            }
        }
        Ok(())
    }

    /// Checks that two runs with the same seed give the same states and messages. Texts, ids and send order
    /// may differ.
    fn same_seed(&mut self, pre_vote: bool) -> CheckResult<()> {
        self.part = "build: the same seed gives the same run";
        let mut courses = Vec::new();
        for _ in 0..2 {
            if !self.build(pre_vote)? {
                return Ok(());
            }
            self.campaign(ONE)?;
            let views = [self.up(ONE)?, self.up(TWO)?, self.up(THREE)?];
            let mut sent: Vec<_> = self.pending()?.iter().map(|one| (one.from, one.to, one.kind)).collect();
            sent.sort_unstable();
            courses.push((views, sent));
        }
        self.judge(
            courses[0] == courses[1],
            "the same views and kinds of message as after the previous build with this seed",
        );
        Ok(())
    }
}
