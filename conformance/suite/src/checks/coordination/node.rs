//! Znodes.

use std::collections::BTreeSet;

use crate::checks;
use crate::checks::{Mismatch, Outcome};
use crate::targets::ensemble::tree::Tree;

/// The service has granted or refused a write.
pub struct WriteResult<'a> {
    /// ZooKeeper's name for the error, if it was refused.
    pub error: Option<&'a str>,
    /// What the write does to each tree that the requests before it may have left.
    pub possible: &'a [Result<Tree, &'static str>],
}

fn result_is_sequential(&WriteResult { error, possible }: &WriteResult<'_>) -> Outcome {
    let errors = || possible.iter().map(|result| result.as_ref().err().copied());
    if errors().any(|possible| possible == error) {
        return Ok(());
    }
    let names: BTreeSet<_> = errors().map(|error| error.unwrap_or("success")).collect();
    let expected = format!("{}, given the requests before it", Vec::from_iter(names).join(" or "));
    Err(Mismatch::new(error.unwrap_or("success"), expected))
}

checks! {
    WriteResult<'_>: ["coordination/node/3" => result_is_sequential];
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Observation;

    #[test]
    fn write_needs_one_tree_that_explains_its_result() {
        let possible = [Ok(Tree::default()), Err("NONODE"), Err("NONODE")];
        let check = |error| WriteResult { error, possible: &possible }.check();
        assert_eq!((check(None), check(Some("NONODE"))), (Ok(()), Ok(())));
        assert_eq!(
            check(Some("BADVERSION")).expect_err("no tree explains it").to_string(),
            "coordination/node/3: found BADVERSION; expected NONODE or success, given the requests before it"
        );
    }
}
