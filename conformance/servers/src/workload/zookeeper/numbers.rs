//! Numbers in the answers to four-letter words. A server may lack a field, but one that it has must be a number.

use crate::workload::scripts::{End, wrong};

/// A field whose value is no 64-bit integer, such as a count that has wrapped around.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NotANumber {
    key: String,
    value: String,
}

impl From<NotANumber> for End {
    fn from(NotANumber { key, value }: NotANumber) -> Self {
        wrong(&format!("the field {key}"), &value, &format_args!("a signed 64-bit integer"))
    }
}

impl From<NotANumber> for String {
    fn from(NotANumber { key, value }: NotANumber) -> Self {
        format!("the field {key} is {value:?}, which is no signed 64-bit integer")
    }
}

pub(super) type Number = Result<Option<i64>, NotANumber>;

/// The value of a field, if the server has it.
pub(super) fn parsed(key: &str, value: Option<&str>) -> Number {
    const SHOWN_MAX: usize = 40;
    let invalid = |value: &str| NotANumber {
        key: key.trim_end_matches([' ', '\t', ':', '=']).to_owned(),
        value: value.chars().take(SHOWN_MAX).collect(),
    };
    value.map(str::trim).map(|value| value.parse().map_err(|_| invalid(value))).transpose()
}

/// The rest of the line that begins with `key`.
pub(super) fn number(answer: &str, key: &str) -> Number {
    parsed(key, answer.lines().find_map(|line| line.strip_prefix(key)))
}

/// A value of `mntr`.
pub(super) fn metric(answer: &str, name: &str) -> Number {
    number(answer, &format!("zk_{name}\t"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_that_has_wrapped_around_is_not_taken_for_a_missing_one() {
        let answer = "zk_a\t-3\r\nzk_b\t18446744073709551615\n";
        assert_eq!([metric(answer, "a"), metric(answer, "c")], [Ok(Some(-3)), Ok(None)]);
        let found = String::from(metric(answer, "b").unwrap_err());
        assert!(found.starts_with("the field zk_b is \"18446744073709551615\""), "{found}");
    }
}
