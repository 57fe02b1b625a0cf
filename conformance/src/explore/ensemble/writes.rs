//! Random requests on a few paths, so that they conflict.

use fastrand::Rng;

use crate::scenario::Change;

const PATHS: [&str; 6] = ["/a", "/a", "/a", "/a/b", "/a/b", "/e"];

/// A node that no other write names. Its fate is known whatever else is in doubt.
pub(super) fn fresh(number: usize, ephemeral: bool) -> Change {
    Change::Create { path: format!("/k{number}"), value: "x".to_owned(), ephemeral, sequential: false }
}

pub(super) fn request(rng: &mut Rng) -> Vec<Change> {
    match rng.u8(..8) {
        0 => vec![fresh(rng.usize(..1000), rng.u8(..3) == 0)],
        1 | 2 => (0..rng.u8(2..=3)).map(|_| change(rng, true)).collect(),
        _ => vec![change(rng, false)],
    }
}

fn change(rng: &mut Rng, in_multi: bool) -> Change {
    let (path, value) = (PATHS[rng.usize(..PATHS.len())].to_owned(), format!("v{}", rng.u16(..1000)));
    let version = (rng.u8(..3) == 0).then(|| rng.u32(..2));
    match rng.u8(..if in_multi { 11 } else { 9 }) {
        0..=3 => {
            let ephemeral = rng.u8(..8) < if path == "/a" { 1 } else { 4 };
            Change::Create { sequential: path == "/a/b" && rng.u8(..3) == 0, path, value, ephemeral }
        }
        4..=6 => Change::Set { path, value, version },
        7 | 8 => Change::Delete { path, version },
        _ => Change::Check { path, version: rng.u32(..2) },
    }
}
