//! Checks expectations about an ensemble.

use std::collections::BTreeMap;

use super::{NotYet, Player};
use crate::play::End;
use crate::play::ground::Grounded;
use crate::play::post::Postal;
use crate::play::steps::wrong;
use crate::scenario::{Client, Expectation, Member, OfEnsemble, Prospect, Role, Who};
use crate::targets::Fault;
use crate::targets::ensemble::{ZabView, Znode};

/// Success, or a description of the mismatch.
type Look = Result<Result<(), NotYet>, End>;

/// ZooKeeper's internal znodes, which each server creates locally.
const OWN: &str = "/zookeeper";

impl Player {
    /// Waits until the expectation holds, then checks that it keeps holding for the required time.
    pub(super) fn expect(&mut self, expectation: &Expectation) -> Result<(), End> {
        match expectation {
            Expectation::Ensemble(OfEnsemble { prospect, at, for_seconds }) => {
                let at = at.map(|at| self.resolve(at)).transpose()?;
                let prospect = match prospect {
                    Prospect::Elected(who) => Prospect::Elected(Who::Node(self.resolve(*who)?)),
                    Prospect::Leader(Some(who)) => Prospect::Leader(Some(Who::Node(self.resolve(*who)?))),
                    Prospect::LeaderNot(who) => Prospect::LeaderNot(Who::Node(self.resolve(*who)?)),
                    other => other.clone(),
                };
                self.wait_and_watch(*for_seconds, |player| player.look_for(&prospect, at))
            }
            Expectation::Role { node, role, not } => self.wait(|player| {
                let is = player.role(*node)?;
                let expected = format!("{}{}", if *not { "not " } else { "" }, role.word());
                hold((is == *role) != *not, || format!("{node} {}", is.word()), || expected)
            }),
            Expectation::Follows { node, leader } => self.wait(|player| {
                let found = match player.agreed_leader()? {
                    Ok(found) => found,
                    Err(not_yet) => return Ok(Err(not_yet)),
                };
                let role = player.role(*node)?;
                let holds = role == Role::Follower && found == *leader;
                hold(
                    holds,
                    || format!("{node} {}, and {found} leader", role.word()),
                    || format!("{node} to follow {leader}"),
                )
            }),
            Expectation::Epoch { node, epoch } => self.wait(|player| {
                let found = player.servers()?.server(*node)?.map_or(0, |view| view.epoch());
                hold(found == *epoch, || format!("{node} in epoch {found}"), || format!("{epoch}"))
            }),
            Expectation::NoLeader => self.wait(|player| {
                for node in player.ground.running() {
                    if player.role(node)? == Role::Leader {
                        return hold(false, || format!("{node} leader"), || "none".to_owned());
                    }
                }
                Ok(Ok(()))
            }),
            Expectation::Held(post) => self.expect_held(post),
            Expectation::NotHeld { post, for_seconds } => self.expect_not_held(post, *for_seconds),
            _ => Err(wrong("an expectation of others".to_owned(), "one of ensembles")),
        }
    }

    /// Returns a server's reported role. A server that is not serving is unattached.
    fn role(&mut self, node: Member) -> Result<Role, End> {
        self.ground.is_up(node)?;
        Ok(self.servers()?.server(node)?.map_or(Role::Unattached, |view| view.role))
    }

    fn look_for(&mut self, prospect: &Prospect, at: Option<Member>) -> Look {
        match prospect {
            Prospect::Leader(who) => {
                let found = match self.agreed_leader()? {
                    Ok(found) => found,
                    Err(not_yet) => return Ok(Err(not_yet)),
                };
                let who = who.and_then(Who::member);
                let expected = || who.map_or_else(String::new, |node| node.to_string());
                hold(who.is_none_or(|node| node == found), || format!("{found} leader"), expected)
            }
            Prospect::LeaderNot(who) => match self.agreed_leader()? {
                Ok(found) => hold(
                    who.member() != Some(found),
                    || format!("{found} leader"),
                    || format!("another than {who}"),
                ),
                Err(not_yet) => Ok(Err(not_yet)),
            },
            Prospect::Leads(client) => self.stands(*client, true),
            Prospect::Waits(client) => self.stands(*client, false),
            Prospect::OneLeads => self.one_leads(),
            Prospect::NobodyLeads => {
                for client in self.candidates.keys().copied().collect::<Vec<_>>() {
                    if self.candidates()?.standing(client)?.leads.is_some() {
                        return hold(
                            false,
                            || format!("{client}, which leads"),
                            || "nobody to lead".to_owned(),
                        );
                    }
                }
                Ok(Ok(()))
            }
            Prospect::Held(letter) => self.is_held(*letter),
            Prospect::Woken(clients) => self.woken(clients),
            Prospect::TreesAgree => self.trees_agree(),
            Prospect::Accepted(_) | Prospect::Current(_) | Prospect::Elected(_) | Prospect::Looking => {
                let nodes = at.map_or_else(|| self.ground.in_touch(), |node| vec![node]);
                for node in nodes {
                    self.ground.is_up(node)?;
                    let Some(zab) = self.servers()?.zab(node)? else {
                        return hold(
                            false,
                            || format!("{node}, which does not answer"),
                            || prospect.to_string(),
                        );
                    };
                    if let Err(not_yet) = is_in(node, zab, prospect) {
                        return Ok(Err(not_yet));
                    }
                }
                Ok(Ok(()))
            }
            Prospect::Is { path, .. } | Prospect::Missing(path) | Prospect::Children { path, .. } => {
                let nodes = at.map_or_else(|| self.ground.in_touch(), |node| vec![node]);
                for node in nodes {
                    let znode = match self.znode(node, path)? {
                        Ok(znode) => znode,
                        Err(not_yet) => return Ok(Err(not_yet)),
                    };
                    if let Err(not_yet) = is_like(node, path, znode.as_ref(), prospect) {
                        return Ok(Err(not_yet));
                    }
                }
                Ok(Ok(()))
            }
        }
    }

    // ---- candidates ----

    fn stands(&mut self, client: Client, leads: bool) -> Look {
        let standing = self.candidates()?.standing(client)?;
        let found = || match (standing.offers, standing.leads) {
            (_, Some(_)) => format!("{client}, which leads"),
            (true, None) if standing.watches => format!("{client}, which waits"),
            (true, None) => format!("{client}, which has an offer and watches nobody"),
            (false, None) => format!("{client} without an offer"),
        };
        let holds = standing.offers && standing.leads.is_some() == leads && (leads || standing.watches);
        hold(holds, found, || if leads { "that it leads" } else { "that it waits" }.to_owned())
    }

    pub(super) fn one_leads(&mut self) -> Look {
        let (mut leading, mut waiting, mut without) = (Vec::new(), 0, Vec::new());
        for client in self.candidates.keys().copied().collect::<Vec<_>>() {
            let standing = self.candidates()?.standing(client)?;
            match (standing.offers, standing.leads) {
                (_, Some(_)) => leading.push(client.to_string()),
                (true, None) => waiting += 1,
                (false, None) => without.push(client.to_string()),
            }
        }
        let found = || {
            let names =
                |names: &[String]| if names.is_empty() { "nobody".to_owned() } else { names.join(" ") };
            let without = names(&without);
            format!("{} leading, {waiting} waiting, {without} without an offer", names(&leading))
        };
        hold(leading.len() == 1 && without.is_empty(), found, || {
            "one to lead, and all others to wait".to_owned()
        })
    }

    /// Checks which clients received events from the last step. An unexpected one fails immediately, since
    /// waiting cannot undo it.
    fn woken(&mut self, expected: &[Client]) -> Look {
        let mut woken = Vec::new();
        for (client, before) in self.candidates.clone() {
            if self.candidates()?.standing(client)?.events > before {
                woken.push(client);
            }
        }
        let names = |clients: &[Client]| match clients {
            [] => "nobody".to_owned(),
            clients => clients.iter().map(Client::to_string).collect::<Vec<_>>().join(" "),
        };
        if woken.iter().any(|client| !expected.contains(client)) {
            return Err(wrong(format!("{} woken", names(&woken)), &format!("{} alone", names(expected))));
        }
        hold(woken.len() == expected.len(), || format!("{} woken", names(&woken)), || names(expected))
    }

    // ---- the tree ----

    /// Reads a znode from a server, once the server responds.
    pub(super) fn znode(&mut self, node: Member, path: &str) -> Result<Result<Option<Znode>, NotYet>, End> {
        self.ground.is_up(node)?;
        match self.servers()?.znode(node, path) {
            Ok(znode) => Ok(Ok(znode)),
            Err(Fault::InDoubt(why) | Fault::Refused(why)) => Ok(Err(NotYet {
                found: format!("{node}, which does not tell of {path}: {why}"),
                expected: "its answer".to_owned(),
            })),
            Err(fault) => Err(fault.into()),
        }
    }

    /// Checks that all servers that reach a majority have the same znodes.
    pub(super) fn trees_agree(&mut self) -> Look {
        Ok(self.agreed_tree()?.map(drop))
    }

    pub(super) fn agreed_tree(&mut self) -> Result<Result<BTreeMap<String, Znode>, NotYet>, End> {
        let mut first: Option<(Member, BTreeMap<String, Znode>)> = None;
        for node in self.ground.in_touch() {
            let tree = match self.tree(node)? {
                Ok(tree) => tree,
                Err(not_yet) => return Ok(Err(not_yet)),
            };
            let Some((other, known)) = &first else {
                first = Some((node, tree));
                continue;
            };
            let paths = known.keys().chain(tree.keys());
            if let Some(path) = paths.into_iter().find(|path| known.get(*path) != tree.get(*path)) {
                let found = format!(
                    "{path} {} at {other}, and {} at {node}",
                    told(known.get(path)),
                    told(tree.get(path))
                );
                return Ok(Err(NotYet { found, expected: "the same at all servers".to_owned() }));
            }
        }
        Ok(Ok(first.map(|(_, tree)| tree).unwrap_or_default()))
    }

    fn tree(&mut self, node: Member) -> Result<Result<BTreeMap<String, Znode>, NotYet>, End> {
        let mut tree = BTreeMap::new();
        let mut open = vec!["/".to_owned()];
        while let Some(path) = open.pop() {
            let znode = match self.znode(node, &path)? {
                Ok(Some(znode)) => znode,
                // It was deleted after its parent was read.
                Ok(None) => continue,
                Err(not_yet) => return Ok(Err(not_yet)),
            };
            let below = |name: &String| format!("{}/{name}", path.trim_end_matches('/'));
            open.extend(znode.children.iter().map(below).filter(|path| path != OWN));
            if path != "/" {
                tree.insert(path, znode);
            }
        }
        Ok(Ok(tree))
    }
}

/// Checks that a server is at the expected stage of joining a leader.
fn is_in(node: Member, zab: ZabView, prospect: &Prospect) -> Result<(), NotYet> {
    let elected = || {
        zab.elected.map_or_else(|| format!("{node} looking"), |leader| format!("{leader} elected at {node}"))
    };
    let (holds, found) = match prospect {
        Prospect::Accepted(epoch) => {
            (zab.accepted == *epoch, format!("accepted-epoch {} at {node}", zab.accepted))
        }
        Prospect::Current(epoch) => {
            (zab.current == *epoch, format!("current-epoch {} at {node}", zab.current))
        }
        Prospect::Elected(who) => (zab.elected.is_some() && zab.elected == who.member(), elected()),
        _ => (zab.elected.is_none(), elected()),
    };
    if holds { Ok(()) } else { Err(NotYet { found, expected: prospect.to_string() }) }
}

fn is_like(node: Member, path: &str, znode: Option<&Znode>, prospect: &Prospect) -> Result<(), NotYet> {
    let holds = match (prospect, znode) {
        (Prospect::Is { value, .. }, Some(znode)) => znode.value == *value,
        (Prospect::Missing(_), znode) => znode.is_none(),
        (Prospect::Children { content, .. }, Some(znode)) => content.holds(&znode.children),
        _ => false,
    };
    if holds {
        return Ok(());
    }
    let found = match (prospect, znode) {
        (Prospect::Children { .. }, Some(znode)) => {
            format!("{path} with the children {} at {node}", znode.children.join(" "))
        }
        _ => format!("{path} {} at {node}", told(znode)),
    };
    Err(NotYet { found, expected: prospect.to_string() })
}

/// Describes a znode.
pub(super) fn told(znode: Option<&Znode>) -> String {
    match znode {
        None => "missing".to_owned(),
        Some(Znode { value, created, modified, .. }) => {
            let value = if value.is_empty() { "without data" } else { value };
            format!("{value} (created by {created:#x}, changed by {modified:#x})")
        }
    }
}

fn hold(holds: bool, found: impl FnOnce() -> String, expected: impl FnOnce() -> String) -> Look {
    Ok(if holds { Ok(()) } else { Err(NotYet { found: found(), expected: expected() }) })
}
