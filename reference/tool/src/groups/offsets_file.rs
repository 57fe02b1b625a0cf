//! The CSV file for `--from-file`, as printed by `--export` or re-saved by a spreadsheet.

use std::collections::BTreeMap;
use std::path::Path;

use highwater_client::TopicPartition;
use highwater_settings::shown;
use highwater_text::printable;
use highwater_wire::Str;

use super::reset::Plan;
use crate::{ToolError, input};

const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Reads each group's offsets from a file.
pub(super) fn read(path: &Path, groups: &[Str]) -> Result<BTreeMap<Str, Plan>, ToolError> {
    let text = input::read(path, input::LIST_BYTES_MAX)?;
    parse(&text, groups).map_err(|why| ToolError::Usage(format!("{}:{why}", path.display())))
}

fn parse(text: &str, groups: &[Str]) -> Result<BTreeMap<Str, Plan>, String> {
    let mut plans: BTreeMap<Str, Plan> = BTreeMap::new();
    for (number, line) in rows(text) {
        let row = line.trim_matches(|letter: char| letter.is_whitespace() || SEPARATORS.contains(&letter));
        if row.is_empty() || row == "sep=" {
            continue;
        }
        let wrong = || {
            format!(
                "{number}: found {}, expected TOPIC,PARTITION,OFFSET or GROUP,TOPIC,PARTITION,OFFSET with plain whole numbers",
                shown(line)
            )
        };
        // Split from the right, because only the group's name can contain a separator.
        let separator = row.chars().rfind(|letter| SEPARATORS.contains(letter)).ok_or_else(wrong)?;
        let fields: Vec<String> = row.rsplitn(4, separator).map(unquote).collect();
        let [offset, partition, topic, named @ ..] = &fields[..] else { return Err(wrong()) };
        let is_header = partition.eq_ignore_ascii_case("partition");
        if is_header && plans.is_empty() {
            continue;
        }
        let (Ok(partition), Ok(offset)) = (partition.parse(), offset.parse()) else { return Err(wrong()) };
        for group in groups.iter().filter(|group| named.iter().all(|name| is_spelling(name, group))) {
            plans
                .entry(group.clone())
                .or_default()
                .insert(TopicPartition::new(topic.as_str(), partition), offset);
        }
    }
    // `--export` prints nothing for a group without offsets.
    if plans.is_empty() && !text.trim().is_empty() {
        return Err(
            " found no offsets for the chosen groups; check --group against the first column".to_owned()
        );
    }
    Ok(plans)
}

/// The rows with their first line's number. A line feed within quotes belongs to its field.
fn rows(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let (mut is_quoted, mut at_start, mut number) = (false, true, 1);
    let rows = text.split(move |letter| {
        // Only the group's name, which comes first, can hold one.
        is_quoted ^= letter == '"' && (is_quoted || at_start);
        let ends = letter == '\n' && !is_quoted;
        at_start = ends || (letter == '"' && !is_quoted);
        ends
    });
    rows.map(move |row| {
        let first = number;
        number += row.matches('\n').count() + 1;
        (first, row)
    })
}

/// Whether a field names a group. Reading the file made every line end a line feed, and a terminal shows escapes.
fn is_spelling(field: &str, group: &str) -> bool {
    field == group.replace("\r\n", "\n").replace('\r', "\n") || field == printable(group)
}

pub(super) fn quote(field: &str) -> String {
    format!("\"{}\"", field.replace('"', "\"\""))
}

fn unquote(field: &str) -> String {
    let field = field.trim();
    let quoted = field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    quoted.map_or_else(|| field.to_owned(), |inner| inner.replace("\"\"", "\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_read_as_spreadsheets_save_them() {
        let groups = [Str::from("a,\"b")];
        for text in [
            "t,0,7",
            "sep=;\nTopic;Partition;Offset\nt;0;7;\n;;\n",
            "t\t0\t7",
            "\"a,\"\"b\",\"t\",\"0\",\"7\"\nother,t,0,9",
        ] {
            assert_eq!(
                parse(text, &groups).unwrap()[&groups[0]],
                Plan::from([(TopicPartition::new("t", 0), 7)]),
                "{text}"
            );
        }
        assert!(parse("t,0,7\nt,1,1.2E+07", &groups).unwrap_err().starts_with("2: found"));
        assert!(parse("other,t,0,7", &groups).unwrap_err().contains("no offsets"));
    }
}
