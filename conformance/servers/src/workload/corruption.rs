//! A bit flips in a value that a stopped node has stored. The node may refuse to start, or recover the value from elsewhere.

use std::time::Duration;

use highwater_conformance_history::operation::{Node, Protocol};

use super::files::damage::{flipped, replace};
use super::{Completed, Nemesis, Requirement, Stop};

const DETECTS: Requirement =
    ("clients/recovery/10", "that a node with a damaged file serves what was written, or does not serve");

/// A node that has neither exited nor served by then is taken to refuse. A busy machine stretches it.
const REFUSAL: Duration = Duration::from_secs(30);

pub(super) struct Corruption<'a> {
    pub(super) node: Node,
    /// The file as the report calls it, and the names that it may have.
    pub(super) file: (&'static str, fn(&str) -> bool),
    /// Text that only this value has.
    pub(super) value: &'a str,
    /// What a read must return.
    pub(super) expected: &'a str,
}

impl Corruption<'_> {
    /// Repairs the file afterwards. `read` fails unless the node serves and has caught up.
    pub(super) async fn play<P: Protocol>(
        self,
        nemesis: &mut Nemesis<'_, P>,
        mut read: impl AsyncFnMut() -> Result<String, String>,
    ) -> Result<Completed, Stop> {
        let Self { node, file: (file, is_named), value, expected } = self;
        let (what, sound, damaged) =
            (format!("n{node} to return {expected}"), value.as_bytes(), &flipped(value));
        let judge = |found: String, when: &str| match found == expected {
            true => Ok(()),
            false => {
                Err(Stop::Violated(DETECTS, format!("{when}, n{node} returns {found} instead of {expected}")))
            }
        };
        judge(nemesis.until(&what, &mut read).await?, "before any damage")?;
        // After a kill the damage could pass for a torn write.
        if !nemesis.stop(node).await? {
            return nemesis.repair().map(|()| Err(format!("n{node} did not exit on its stop signal").into()));
        }
        let count = nemesis.change_files(node, &format!("bits that flip in its {file}"), |files| {
            replace(files, is_named, sound, damaged)
        })?;
        nemesis.start(&[node])?;
        if count == 0 {
            return Ok(Err(format!("no {file} under {{{{dir}}}} has a value as it was written").into()));
        }
        nemesis.allow_exit(node);
        let completed = match nemesis.try_within(node, REFUSAL, &mut read).await? {
            Ok(Some(found)) => Ok(judge(found, &format!("with a flipped bit in its {file}"))?),
            unserved => unserved.map(drop),
        };
        nemesis.kill(&[node])?;
        nemesis
            .change_files(node, "bits that are repaired", |files| replace(files, is_named, damaged, sound))?;
        nemesis.start(&[node])?;
        judge(nemesis.until(&what, read).await?, &format!("after a flipped bit in its {file} was repaired"))
            .map(|()| completed)
    }
}
