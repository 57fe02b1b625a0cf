//! Tables as Kafka's tools print them. Cells are escaped before they are measured.

use std::io::{self, Write};

use highwater_text::printable;

/// A column's heading and its least width.
pub(crate) type Column = (&'static str, usize);

/// Prints the headings and the rows. Each column is as wide as its widest cell, and ends with `separator`, the
/// last one with `end`. A last column of width 0 with an empty `end` is not padded.
pub(crate) fn print(
    columns: &[Column],
    rows: &[Vec<String>],
    separator: &str,
    end: &str,
    out: &mut dyn Write,
) -> io::Result<()> {
    let headings = columns.iter().map(|(heading, _)| (*heading).into()).collect();
    let rows = rows.iter().map(|row| row.iter().map(|cell| printable(cell)).collect::<Vec<_>>());
    let rows: Vec<_> = [headings].into_iter().chain(rows).collect();
    let width = |(index, (_, least)): (usize, &Column)| match (index + 1 == columns.len(), least, end) {
        (true, 0, "") => 0,
        _ => rows.iter().map(|row| row[index].chars().count()).fold(*least, usize::max),
    };
    let widths: Vec<usize> = columns.iter().enumerate().map(width).collect();
    for row in &rows {
        // A width in a format string cannot exceed 65,535, and an escaped name can.
        let pad = |(cell, width): (&std::borrow::Cow<'_, str>, &usize)| {
            format!("{cell}{}", " ".repeat(width.saturating_sub(cell.chars().count())))
        };
        let cells: Vec<String> = row.iter().zip(&widths).map(pad).collect();
        out.write_all(format!("{}{end}\n", cells.join(separator)).as_bytes())?;
    }
    Ok(())
}

/// Prints a line of fields with tabs between them.
pub(crate) fn fields(fields: &[String], out: &mut dyn Write) -> io::Result<()> {
    let fields: Vec<_> = fields.iter().map(|field| printable(field)).collect();
    out.write_all(format!("{}\n", fields.join("\t")).as_bytes())
}

/// The columns, or the cells of a row, that are `shown`.
pub(crate) fn only<T, const N: usize>(shown: [bool; N], all: [T; N]) -> Vec<T> {
    all.into_iter().zip(shown).filter_map(|(item, is_shown)| is_shown.then_some(item)).collect()
}
