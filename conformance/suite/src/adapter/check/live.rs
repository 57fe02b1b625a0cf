//! The adapter checks for a library that runs its own timers.

use std::collections::BTreeSet;

use super::super::protocol::{Act, ErrorKind};
use super::super::{EnvironmentAct, LiveAct, live, typed};
use super::{ALL, CheckResult, Inspector, others};
use crate::scenario::{Member, Value};
use crate::targets::live::{Status, Timing};
use crate::targets::{Capability as C, Setup};

/// How many times to poll for a leader, 100 ms apart.
const ROUNDS: usize = 300;

impl Inspector {
    pub(super) fn try_live(&mut self) -> CheckResult<()> {
        self.part = "live: build, propose and status";
        self.sleeps = !self.has(C::Quorum);
        if !self.build_live()? {
            return Ok(());
        }
        let Some((leader, value)) = self.commit(&ALL, "x")? else { return Ok(()) };
        for node in ALL {
            if !self.applies(node, &value)? {
                return Ok(());
            }
        }
        if self.has(C::LinearizableReads) {
            self.part = "linearizable-reads: read";
            let read = LiveAct::Read { node: leader, within_ms: 1_000 };
            self.wait(read, &format!("a list with {value}"), |list: &Vec<Value>| list.contains(&value))?;
        }
        let (node, others) = (leader, others(leader));
        if self.has(C::Links) {
            self.part = "links: a node that is cut off learns nothing until it is healed";
            let links = || others.iter().flat_map(|other| [(node, *other), (*other, node)]);
            let cuts = links().map(|(from, to)| EnvironmentAct::Cut { from, to }.into());
            let heals = links().map(|(from, to)| EnvironmentAct::Heal { from, to }.into());
            self.misses(node, cuts.collect(), heals.collect(), "cut")?;
        }
        if self.has(C::Pauses) {
            self.part = "pauses: pause and resume";
            let (pause, resume) = (EnvironmentAct::Pause { node }, EnvironmentAct::Resume { node });
            self.misses(node, vec![pause.into()], vec![resume.into()], "paused")?;
        }
        for (capability, part, act, name) in [
            (C::Processes, "processes: kill and start", Act::Kill { node }, "killed"),
            (C::LostTails, "lost-tails: crash and start", Act::Crash { node }, "crashed"),
        ] {
            if self.has(capability) {
                self.part = part;
                self.misses(node, vec![act], vec![Act::Start { node }], name)?;
            }
        }
        if self.has(C::Reconfiguration) {
            self.part = "reconfiguration: reconfigure and members";
            for voters in [&ALL[..2], &ALL] {
                self.try_reconfigure(voters)?;
            }
        }
        if self.has(C::Steady) {
            self.try_steady()?;
        }
        self.part = "build again";
        if self.build_live()? {
            for node in ALL {
                let status = self.wait(LiveAct::Status { node }, "a status", |_: &Status| true)?;
                self.judge(
                    status.is_none_or(|status| status.applied.is_empty()),
                    "an empty list on empty storage",
                );
            }
        }
        Ok(())
    }

    /// Asks the leader for these voters until all nodes have them. Only the last round is recorded.
    fn try_reconfigure(&mut self, voters: &[Member]) -> CheckResult<()> {
        let so_far = self.report.findings.len();
        for round in 0..ROUNDS {
            if round > 0 && !self.passes(so_far)? {
                return Ok(());
            }
            let Some((node, _)) = self.commit(&ALL, &format!("v{}-{round}-", voters.len()))? else {
                return Ok(());
            };
            // A leader may refuse while the previous change is in progress.
            self.call(LiveAct::Reconfigure { node, voters: voters.to_vec() })?;
            let mut is_done = true;
            for node in ALL {
                let Some(found) = self.get::<Option<Vec<Member>>>(LiveAct::Members { node })? else {
                    return Ok(());
                };
                is_done &=
                    found.is_some_and(|found| BTreeSet::from_iter(&found) == BTreeSet::from_iter(voters));
            }
            if is_done {
                return Ok(());
            }
        }
        self.judge(false, "the voters of the last `reconfigure` at every node, voter or not");
        Ok(())
    }

    fn try_steady(&mut self) -> CheckResult<()> {
        self.part = "steady: the adapter's own faults end";
        let timing = self.wait(LiveAct::Steady, "the group's timers", |_: &Timing| true)?;
        if timing.is_none() || !self.has(C::LeaderTransfer) {
            return Ok(());
        }
        self.part = "leader-transfer: transfer";
        let Some((from, value)) = self.commit(&ALL, "steady")? else { return Ok(()) };
        let to = ALL[usize::from(from == ALL[0])];
        if self.applies(to, &value)? {
            let has_begun = self.get::<()>(LiveAct::Transfer { from, to })?.is_some();
            self.judge(has_begun, "null for a transfer to a follower that is up to date");
            self.wait(LiveAct::Status { node: to }, "that it leads", |status: &Status| status.leads)?;
        }
        Ok(())
    }

    fn build_live(&mut self) -> CheckResult<bool> {
        let setup = Setup { quorum: ALL.to_vec(), seed: 1, ..Setup::default() };
        let is_built = self.get::<()>(live::build(&setup, self.has(C::Quorum)))?.is_some();
        self.judge(is_built, "a live group, which the other checks need");
        Ok(is_built)
    }

    fn status(&mut self, node: Member) -> CheckResult<Option<Status>> {
        let Ok(ok) = self.call(LiveAct::Status { node })?.answer else { return Ok(None) };
        Ok(typed(&ok).unwrap_or_else(|expected| {
            self.judge(false, expected);
            None
        }))
    }

    /// Proposes to whichever of `nodes` leads until a record is acknowledged. Only the last round is
    /// recorded.
    fn commit(&mut self, nodes: &[Member], name: &str) -> CheckResult<Option<(Member, Value)>> {
        let so_far = self.report.findings.len();
        for round in 0..ROUNDS {
            if round > 0 && !self.passes(so_far)? {
                return Ok(None);
            }
            for node in nodes {
                if !self.status(*node)?.is_some_and(|status| status.leads) {
                    continue;
                }
                let value = format!("{name}{round}");
                match self
                    .call(LiveAct::Propose { node: *node, value: value.clone(), within_ms: 2_000 })?
                    .answer
                {
                    Ok(ok) => {
                        self.judge(ok.is_null(), "null for a record that is committed");
                        return Ok(Some((*node, value)));
                    }
                    Err(error) => self.judge(
                        matches!(error.kind, ErrorKind::Refused | ErrorKind::InDoubt),
                        "null, or an error of the kind refused or in-doubt",
                    ),
                }
            }
            if self.report.findings[so_far..].iter().any(|one| one.judgement != super::Validity::Sense) {
                return Ok(None);
            }
        }
        self.judge(false, format!("a node that leads and acknowledges a record within {} s", ROUNDS / 10));
        Ok(None)
    }

    fn applies(&mut self, node: Member, value: &Value) -> CheckResult<bool> {
        let has = |status: &Status| status.applied.contains(value);
        let Some(status) = self.wait(LiveAct::Status { node }, &format!("{value} in applied"), has)? else {
            return Ok(false);
        };
        let distinct: BTreeSet<&Value> = status.applied.iter().collect();
        self.judge(
            distinct.len() == status.applied.len(),
            "each record once: do not retry proposals, and start with an empty list if the library replays its log",
        );
        Ok(true)
    }

    /// Checks that the others commit a record during a fault of `node`, and that `node` applies it only after
    /// the repair.
    fn misses(&mut self, node: Member, fault: Vec<Act>, repair: Vec<Act>, name: &str) -> CheckResult<()> {
        let can_ask = !matches!(fault[..], [Act::Ground(EnvironmentAct::Pause { .. })]);
        for act in fault {
            if !self.done(act)? {
                return Ok(());
            }
        }
        let others = others(node);
        let committed = self.commit(&others, name)?;
        self.judge(committed.is_some(), format!("the others to replace {node}, which nothing may reach"));
        if let Some((_, value)) = committed.as_ref().filter(|_| can_ask) {
            for other in others {
                self.applies(other, value)?;
            }
            let has = self.status(node)?.is_some_and(|status| status.applied.contains(value));
            self.judge(!has, format!("no {value} at {node}, which nothing may reach"));
        }
        for act in repair {
            self.done(act)?;
        }
        if let Some((_, value)) = committed {
            // Some libraries catch a node up only when there is a later record.
            self.commit(&ALL, &format!("after-{name}"))?;
            self.applies(node, &value)?;
        }
        Ok(())
    }
}
