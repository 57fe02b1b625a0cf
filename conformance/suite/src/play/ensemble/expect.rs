//! Checks expectations about an ensemble.

use std::collections::BTreeMap;

use super::Player;
use crate::checks::zab::safety::{Trees, znode_text};
use crate::checks::zk_election::liveness::Standings;
use crate::checks::{Observation, Violation};
use crate::play::End;
use crate::play::environment::{HasEnvironment, met, not_yet, retried};
use crate::play::held_messages::HoldsMessages;
use crate::play::steps::wrong;
use crate::scenario::{Client, EnsembleExpectation, Expectation, Member, NodeRef, OfEnsemble, Role};
use crate::targets::ensemble::{ZabView, Znode};
use crate::wording::{names, names_or, when};

/// ZooKeeper's internal znodes, which each server creates locally.
const OWN: &str = "/zookeeper";

/// The result of a check that is repeated until it passes. The outer error ends the run.
pub(super) type Polled<T = ()> = Result<Result<T, Violation>, End>;

/// Makes a check an expectation, which is not met yet while the check fails.
pub(super) fn as_expectation<T>(polled: Polled<T>) -> Result<T, End> {
    polled?.map_err(|violation| not_yet(violation.found, violation.expected))
}

impl Player {
    /// Waits until the expectation holds, then checks that it keeps holding for the required time.
    pub(super) fn expect(&mut self, expectation: &Expectation) -> Result<(), End> {
        match expectation {
            Expectation::Ensemble(OfEnsemble { prospect: expected, at, for_seconds }) => {
                let at = at.map(|at| self.resolve(at)).transpose()?;
                let expected = match expected {
                    EnsembleExpectation::Elected(who) => {
                        EnsembleExpectation::Elected(NodeRef::Node(self.resolve(*who)?))
                    }
                    EnsembleExpectation::Leader(Some(who)) => {
                        EnsembleExpectation::Leader(Some(NodeRef::Node(self.resolve(*who)?)))
                    }
                    EnsembleExpectation::LeaderNot(who) => {
                        EnsembleExpectation::LeaderNot(NodeRef::Node(self.resolve(*who)?))
                    }
                    other => other.clone(),
                };
                self.wait_and_watch(*for_seconds, |player| player.look_for(&expected, at))
            }
            Expectation::Role { node, role, not } => self.wait(|player| {
                let is = player.role(*node)?;
                met(
                    (is == *role) != *not,
                    format!("{node} {}", is.word()),
                    [when(*not, "not "), role.word()].concat(),
                )
            }),
            Expectation::Follows { node, leader } => self.wait(|player| {
                let (agreed, role) = (player.agreed_leader()?, player.role(*node)?);
                let found = format!("{node} {}, and {agreed} leader", role.word());
                met(role == Role::Follower && agreed == *leader, found, format!("{node} to follow {leader}"))
            }),
            Expectation::Epoch { node, epoch } => self.wait(|player| {
                let silent = || not_yet(format!("{node}, which does not respond"), epoch.to_string());
                let found = player.servers()?.server(*node)?.ok_or_else(silent)?.epoch();
                met(found == *epoch, format!("{node} in epoch {found}"), epoch.to_string())
            }),
            Expectation::NoLeader => self.wait(|player| {
                let mut nodes = player.environment.running().into_iter();
                nodes.try_for_each(|node| {
                    met(player.role(node)? != Role::Leader, format!("{node} leader"), "none")
                })
            }),
            Expectation::Held(selector) => self.expect_held(selector),
            Expectation::NotHeld { post: selector, for_seconds } => {
                self.expect_not_held(selector, *for_seconds)
            }
            _ => Err(wrong("an expectation of others", "one of ensembles")),
        }
    }

    /// Returns a server's reported role. A server that is not serving is unattached.
    fn role(&mut self, node: Member) -> Result<Role, End> {
        self.environment.is_up(node)?;
        Ok(self.servers()?.server(node)?.map_or(Role::Unattached, |view| view.role))
    }

    fn look_for(&mut self, expectation: &EnsembleExpectation, at: Option<Member>) -> Result<(), End> {
        match expectation {
            EnsembleExpectation::Leader(who) => {
                let (found, node) = (self.agreed_leader()?, who.and_then(NodeRef::member));
                met(node.is_none_or(|node| node == found), format!("{found} leader"), names(node))
            }
            EnsembleExpectation::LeaderNot(who) => {
                let found = self.agreed_leader()?;
                met(who.member() != Some(found), format!("{found} leader"), format!("another than {who}"))
            }
            EnsembleExpectation::Leads(client) => self.stands(*client, true),
            EnsembleExpectation::Waits(client) => self.stands(*client, false),
            EnsembleExpectation::OneLeads => as_expectation(self.one_leads()),
            EnsembleExpectation::NobodyLeads => self.statuses()?.iter().try_for_each(|(client, status)| {
                met(status.leads.is_none(), format!("{client}, which leads"), "nobody to lead")
            }),
            EnsembleExpectation::Held(message) => self.is_held(*message),
            EnsembleExpectation::Woken(clients) => self.woken(clients),
            EnsembleExpectation::TreesAgree => self.agreed_tree().map(drop),
            EnsembleExpectation::Accepted(_)
            | EnsembleExpectation::Current(_)
            | EnsembleExpectation::Elected(_)
            | EnsembleExpectation::Looking => {
                self.environment.one_or_in_touch(at).into_iter().try_for_each(|node| {
                    self.environment.is_up(node)?;
                    let silent =
                        || not_yet(format!("{node}, which does not respond"), expectation.to_string());
                    is_in(node, self.servers()?.zab(node)?.ok_or_else(silent)?, expectation)
                })
            }
            EnsembleExpectation::Is { path, .. }
            | EnsembleExpectation::Missing(path)
            | EnsembleExpectation::Children { path, .. } => {
                let mut nodes = self.environment.one_or_in_touch(at).into_iter();
                nodes.try_for_each(|node| is_like(node, path, self.znode(node, path)?.as_ref(), expectation))
            }
        }
    }

    // ---- candidates ----

    fn stands(&mut self, client: Client, leads: bool) -> Result<(), End> {
        let status = self.candidates()?.standing(client)?;
        let found = match (status.offers, status.leads) {
            (_, Some(_)) => format!("{client}, which leads"),
            (true, None) if status.watches => format!("{client}, which waits"),
            (true, None) => format!("{client}, which has an offer and watches nobody"),
            (false, None) => format!("{client} without an offer"),
        };
        let holds = status.offers && status.leads.is_some() == leads && (leads || status.watches);
        met(holds, found, if leads { "that it leads" } else { "that it waits" })
    }

    pub(super) fn one_leads(&mut self) -> Polled {
        Ok(Standings(&self.statuses()?).check())
    }

    /// Checks which clients received events from the last step. An unexpected one fails immediately, since
    /// waiting cannot undo it.
    fn woken(&mut self, expected: &[Client]) -> Result<(), End> {
        let mut woken = self.statuses()?;
        woken.retain(|client, status| status.events > self.candidates[client]);
        let (found, named) =
            (format!("{} woken", names_or(woken.keys(), "nobody")), names_or(expected, "nobody"));
        if woken.keys().any(|client| !expected.contains(client)) {
            return Err(wrong(found, format!("{named} alone")));
        }
        met(woken.len() == expected.len(), found, named)
    }

    // ---- the tree ----

    /// Reads a znode from a server, once the server responds.
    pub(super) fn znode(&mut self, node: Member, path: &str) -> Result<Option<Znode>, End> {
        self.environment.is_up(node)?;
        let context = format!("{node}, which does not tell of {path}: ");
        retried(self.servers()?.znode(node, path), &context, "its response")
    }

    /// Returns the znodes, if all servers that reach a majority have the same.
    pub(super) fn agreed_tree(&mut self) -> Result<BTreeMap<String, Znode>, End> {
        as_expectation(self.compare_trees())
    }

    pub(super) fn compare_trees(&mut self) -> Polled<BTreeMap<String, Znode>> {
        let nodes = self.environment.in_touch();
        let Some((&first, others)) = nodes.split_first() else { return Ok(Ok(BTreeMap::new())) };
        let known = self.tree(first)?;
        for &node in others {
            if let Err(violation) = Trees([(first, &known), (node, &self.tree(node)?)]).check() {
                return Ok(Err(violation));
            }
        }
        Ok(Ok(known))
    }

    fn tree(&mut self, node: Member) -> Result<BTreeMap<String, Znode>, End> {
        let mut tree = BTreeMap::new();
        let mut open = vec!["/".to_owned()];
        while let Some(path) = open.pop() {
            // It may have been deleted after its parent was read.
            let Some(znode) = self.znode(node, &path)? else { continue };
            let below = |name: &String| format!("{}/{name}", path.trim_end_matches('/'));
            open.extend(znode.children.iter().map(below).filter(|path| path != OWN));
            if path != "/" {
                tree.insert(path, znode);
            }
        }
        Ok(tree)
    }
}

/// Checks that a server is at the expected stage of joining a leader.
fn is_in(node: Member, zab: ZabView, expectation: &EnsembleExpectation) -> Result<(), End> {
    let elected = || {
        zab.elected.map_or_else(|| format!("{node} looking"), |leader| format!("{leader} elected at {node}"))
    };
    let (holds, found) = match expectation {
        EnsembleExpectation::Accepted(epoch) => {
            (zab.accepted == *epoch, format!("accepted-epoch {} at {node}", zab.accepted))
        }
        EnsembleExpectation::Current(epoch) => {
            (zab.current == *epoch, format!("current-epoch {} at {node}", zab.current))
        }
        EnsembleExpectation::Elected(who) => {
            (zab.elected.is_some() && zab.elected == who.member(), elected())
        }
        _ => (zab.elected.is_none(), elected()),
    };
    met(holds, found, expectation.to_string())
}

fn is_like(
    node: Member,
    path: &str,
    znode: Option<&Znode>,
    expectation: &EnsembleExpectation,
) -> Result<(), End> {
    let holds = match (expectation, znode) {
        (EnsembleExpectation::Is { value, .. }, Some(znode)) => znode.value == *value,
        (EnsembleExpectation::Missing(_), znode) => znode.is_none(),
        (EnsembleExpectation::Children { content, .. }, Some(znode)) => content.holds(&znode.children),
        _ => false,
    };
    let found = match (expectation, znode) {
        (EnsembleExpectation::Children { .. }, Some(znode)) => {
            format!("{path} with the children {} at {node}", names_or(&znode.children, "none"))
        }
        _ => format!("{path} {} at {node}", znode_text(znode)),
    };
    met(holds, found, expectation.to_string())
}
