//! Random requests on a few paths, so that they depend on each other.

use fastrand::Rng;

use crate::scenario::{Change, ClientAction, NodeRef, Step};
use crate::targets::ensemble::tree::Tree;

const PATHS: [&str; 6] = ["/a", "/a", "/a", "/a/b", "/a/b", "/e"];

/// Creates a znode that other writes are unlikely to touch, so its outcome is known even when others are in
/// doubt.
pub(super) fn fresh(number: usize, ephemeral: bool) -> Change {
    Change::Create { path: format!("/k{number}"), value: "x".to_owned(), ephemeral, sequential: false }
}

/// Returns the tree after these steps, assuming no write is lost.
pub(super) fn guess<'a>(tree: Tree, steps: impl IntoIterator<Item = &'a Step>) -> Tree {
    steps.into_iter().fold(tree, |mut tree, step| match step {
        Step::Client(ClientAction::Change(write)) => {
            tree.after(&write.changes, write.client.0.into(), 0).unwrap_or(tree)
        }
        Step::Client(ClientAction::Expire { client }) | Step::Stop { node: NodeRef::Client(client) } => {
            tree.close(client.0.into(), 0);
            tree
        }
        _ => tree,
    })
}

/// Generates a random request, which usually succeeds on `tree`.
pub(super) fn request(rng: &mut Rng, tree: &Tree) -> Vec<Change> {
    let count = match rng.u8(..10) {
        0 => return vec![fresh(rng.usize(..1000), rng.u8(..3) == 0)],
        1 | 2 => rng.usize(2..=3),
        _ => 1,
    };
    let mut changes = Vec::new();
    while changes.len() < count {
        changes.push(change(rng, tree, count > 1));
        if tree.after(&changes, 0, 0).is_err() && rng.u8(..6) > 0 {
            changes.pop();
        }
    }
    changes
}

fn change(rng: &mut Rng, tree: &Tree, in_multi: bool) -> Change {
    let (path, value) = (PATHS[rng.usize(..PATHS.len())].to_owned(), format!("v{}", rng.u16(..1000)));
    let near = (tree.get(&path).map_or(0, |entry| entry.version) + rng.u32(..3)).saturating_sub(1);
    let version = rng.bool().then_some(near);
    match rng.u8(..if in_multi { 12 } else { 10 }) {
        0..=3 => {
            let ephemeral = rng.u8(..8) < if path == "/a" { 1 } else { 5 };
            Change::Create { sequential: path != "/a" && rng.u8(..10) == 0, path, value, ephemeral }
        }
        4 | 5 => Change::Set { path, value, version },
        6..=9 => Change::Delete { path, version },
        _ => Change::Check { path, version: near },
    }
}
