//! The adapter checks for a quorum whose voters change.

use super::super::protocol::{Act, ErrorKind};
use super::super::voters::VoterAct;
use super::{ALL, CheckResult, Inspector};
use crate::scenario::Role;
use crate::targets::voters::VoterView;
use crate::targets::{Capability as C, Envelope, NodeView, Setup};

/// The maximum rounds of timeouts and deliveries until the sole voter's log is committed.
const ROUNDS: usize = 20;

impl Inspector {
    /// Starts with n1 as the only voter, and adds n2.
    pub(super) fn try_voters(&mut self) -> CheckResult<()> {
        let [leader, joiner, _] = ALL;
        self.part = "voter-changes: build-dynamic";
        let pre_vote = !self.has(C::NoPreVote);
        let (quorum, observers) = (ALL.to_vec(), ALL[1..].to_vec());
        let setup = Setup { quorum, observers, pre_vote, seed: 1, ..Setup::default() };
        if !self.done(Act::BuildDynamic(setup))? {
            return Ok(());
        }
        let ask_voters = VoterAct::Voters { node: leader };
        let Some(first) = self.get::<VoterView>(ask_voters.clone())? else { return Ok(()) };
        self.judge(first.nodes() == [leader], "n1 as the only voter, since the others are in observers");

        self.part = "voter-changes: add-voter";
        let add = VoterAct::AddVoter { node: leader, voter: joiner };
        let start = self.report.findings.len();
        for _ in 0..ROUNDS {
            // Only the last round is recorded.
            self.report.findings.truncate(start);
            let Some(view) = self.get::<NodeView>(Act::View { node: leader })? else { return Ok(()) };
            let leads = view.role == Role::Leader;
            self.done(if leads { Act::Beat { node: leader } } else { Act::Expire { node: leader } })?;
            self.done(Act::Beat { node: joiner })?;
            for envelope in self.get::<Vec<Envelope>>(Act::Pending)?.unwrap_or_default() {
                self.done(Act::Deliver { message: envelope.id })?;
            }
            match self.call(add.clone())?.answer {
                Err(error) if error.kind == ErrorKind::Refused => {}
                _ => break,
            }
        }
        let Some(last) = self.get::<VoterView>(ask_voters)?.map(VoterView::sorted) else { return Ok(()) };
        self.judge(
            last.nodes() == [leader, joiner],
            "n1 and n2: a voter set counts as soon as the leader has appended it",
        );
        self.judge(
            last.records.last().is_some_and(|record| record.voters == last.voters),
            "that set as the last of records, with its offset in the log",
        );
        Ok(())
    }
}
