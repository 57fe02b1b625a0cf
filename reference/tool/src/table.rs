//! Tables as Kafka's tools print them, with padding and a separator after the last column too.

use std::io::{self, Write};

/// Prints rows of equal length, with columns at least `least` wide.
pub(crate) fn print(
    rows: &[Vec<String>],
    least: usize,
    separator: char,
    out: &mut dyn Write,
) -> io::Result<()> {
    let width = |column: usize| rows.iter().map(|row| row[column].len()).fold(least, usize::max);
    let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
    for row in rows {
        for (item, width) in row.iter().zip(&widths) {
            write!(out, "{item:width$}{separator}")?;
        }
        writeln!(out)?;
    }
    Ok(())
}
