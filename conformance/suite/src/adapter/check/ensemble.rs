//! The adapter checks for a coordination service and its clients, in order.

use super::super::protocol::Act;
use super::super::{EnsembleAct, ReportedLeadership};
use super::{ALL, CheckResult, Inspector, LOOKS_MAX, ONE, WITHIN_MS, others};
use crate::scenario::{Change, Client, Member, Role};
use crate::targets::ensemble::{CandidateStatus, ServerView, ZabView, Znode};
use crate::targets::{Capability as C, Setup};

const FIRST: Client = Client(1);
const SECOND: Client = Client(2);

fn connect(client: Client) -> Act {
    EnsembleAct::Connect { client, to: None, within_ms: WITHIN_MS }.into()
}

fn change(client: Client, change: Change) -> Act {
    EnsembleAct::Change { client, changes: vec![change], within_ms: WITHIN_MS }.into()
}

fn create(path: &str, ephemeral: bool) -> Change {
    let (path, value) = (path.to_owned(), "x".to_owned());
    Change::Create { path, value, ephemeral, sequential: false }
}

fn znode(node: Member, path: &str) -> Act {
    EnsembleAct::Znode { node, path: path.to_owned() }.into()
}

impl Inspector {
    pub(super) fn try_ensemble(&mut self) -> CheckResult<()> {
        let setup = Setup { ensemble: ALL.to_vec(), seed: 1, ..Setup::default() };
        if self.has(C::Ensemble) {
            self.part = "ensemble: a tree, changed and read";
            if !self.build_of(&setup)? {
                return Ok(());
            }
            self.tree()?;
            self.servers()?;
        }
        if self.has(C::Candidates) {
            self.part = "candidates: two stand, and the first resigns";
            if !self.build_of(&setup)? {
                return Ok(());
            }
            self.candidates()?;
        }
        Ok(())
    }

    fn tree(&mut self) -> CheckResult<()> {
        self.done(connect(FIRST))?;
        let zxid: Option<u64> = self.get(change(FIRST, create("/a", false)))?;
        let is_there = |znode: &Option<Znode>| {
            znode.as_ref().is_some_and(|znode| znode.value == "x" && Some(znode.created) == zxid)
        };
        for node in ALL {
            self.wait(znode(node, "/a"), "the node, created by the zxid that the client was told", is_there)?;
        }
        self.refused(change(FIRST, create("/a", false)), "a node of this name exists")?;
        let old = Change::Set { path: "/a".to_owned(), value: "y".to_owned(), version: Some(7) };
        self.refused(change(FIRST, old), "the node does not have this version")?;
        self.done(connect(SECOND))?;
        self.get::<u64>(change(SECOND, create("/e", true)))?;
        let is_ephemeral = |znode: &Option<Znode>| znode.as_ref().is_some_and(|znode| znode.ephemeral);
        self.wait(znode(ONE, "/e"), "the node, which ends with its session", is_ephemeral)?;
        self.done(EnsembleAct::ExpireSession { client: SECOND })?;
        self.wait(znode(ONE, "/e"), "null, since its session has ended", Option::<Znode>::is_none)?;
        self.done(EnsembleAct::Close { client: FIRST })?;
        Ok(())
    }

    /// Kills the leader and checks that another server leads a later epoch.
    fn servers(&mut self) -> CheckResult<()> {
        let Some((leader, epoch)) = self.leader(&ALL)? else { return Ok(()) };
        if self.has(C::Epochs) {
            self.part = "epochs: what is on a server's disk";
            let is_so = |zab: &Option<ZabView>| {
                zab.is_some_and(|zab| zab.current >= epoch && zab.accepted >= zab.current)
            };
            let expected = format!("a current epoch of at least {epoch}, and none accepted before it");
            self.wait(EnsembleAct::Epochs { node: leader }, &expected, is_so)?;
        }
        if self.has(C::Processes) {
            self.part = "processes: the leader stops and restarts";
            self.done(Act::Kill { node: leader })?;
            self.leader(&others(leader))?;
            self.done(Act::Start { node: leader })?;
            let is_there = |znode: &Option<Znode>| znode.is_some();
            self.wait(znode(leader, "/a"), "the node that was created before", is_there)?;
        }
        Ok(())
    }

    /// Returns the leader among `nodes`, and the epoch of its last transaction.
    fn leader(&mut self, nodes: &[Member]) -> CheckResult<Option<(Member, u64)>> {
        let so_far = self.report.findings.len();
        for _ in 0..LOOKS_MAX {
            for node in nodes {
                let server = self.get::<Option<ServerView>>(EnsembleAct::Server { node: *node })?;
                if let Some(Some(server)) = server
                    && server.role == Role::Leader
                {
                    return Ok(Some((*node, server.epoch())));
                }
            }
            if !self.passes(so_far)? {
                return Ok(None);
            }
        }
        for node in nodes {
            self.call(EnsembleAct::Server { node: *node })?;
        }
        self.judge(false, format!("one of them to lead, within {} s", LOOKS_MAX / 10));
        Ok(None)
    }

    fn candidates(&mut self) -> CheckResult<()> {
        let leads = |status: &CandidateStatus| status.leads.is_some();
        let waits = |status: &CandidateStatus| status.offers && status.leads.is_none();
        self.done(EnsembleAct::Offer { client: FIRST })?;
        self.wait(EnsembleAct::Standing { client: FIRST }, "it to lead: it is the only candidate", leads)?;
        self.done(EnsembleAct::Offer { client: SECOND })?;
        self.wait(EnsembleAct::Standing { client: SECOND }, "that it offers, and waits", waits)?;
        self.done(EnsembleAct::Withdraw { client: FIRST, within_ms: WITHIN_MS })?;
        self.wait(EnsembleAct::Standing { client: SECOND }, "it to lead: the former leader resigned", leads)?;
        let in_turn = |leaderships: &Vec<ReportedLeadership>| {
            leaderships.iter().map(|leadership| leadership.client).eq([FIRST, SECOND])
                && leaderships
                    .is_sorted_by(|one, next| one.until_us.is_some_and(|until| until <= next.from_us))
        };
        self.wait(
            EnsembleAct::Beliefs,
            "c1 and then c2 to consider itself the leader, never both at once",
            in_turn,
        )?;
        if self.has(C::Lines) {
            self.part = "lines: a client is cut off and reconnected";
            self.done(EnsembleAct::Isolate { client: SECOND })?;
            self.done(EnsembleAct::Rejoin { client: SECOND })?;
        }
        Ok(())
    }
}
