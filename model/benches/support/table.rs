//! A fixed-width table, printed row by row as results arrive.

use super::Sample;

/// Prints the column headers.
pub(crate) fn head(title: &str) {
    println!("\n{title}");
    println!(
        "search           threads symmetry      unique     generated depth   wall s    CPU s  unique/s \
         per CPU s table bytes RSS bytes"
    );
}

/// Prints a row. Byte figures are peak bytes per distinct state.
pub(crate) fn print(name: &str, threads: usize, symmetry: bool, sample: &Sample) {
    let Sample { unique, generated, depth, table_bytes, cost, .. } = sample;
    let (wall, cpu) = (cost.wall.as_secs_f64(), cost.cpu.as_secs_f64());
    println!(
        "{name:<16} {threads:>7} {:>8} {:>11} {:>13} {depth:>5} {wall:>8.3} {cpu:>8.3} {:>9} {:>9} {:>11} {:>9}",
        if symmetry { "yes" } else { "no" },
        grouped(*unique),
        grouped(*generated),
        rate(*unique, wall),
        rate(*unique, cpu),
        per_state(*table_bytes, *unique),
        per_state(cost.resident_bytes, *unique)
    );
}

/// Formats `737794` as `737,794`.
pub(crate) fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

fn per_state(bytes: u64, states: u64) -> String {
    if bytes == 0 { "-".to_owned() } else { format!("{:.1}", bytes as f64 / states as f64) }
}

fn rate(states: u64, seconds: f64) -> String {
    format!("{:.2} M", states as f64 / seconds / 1e6)
}
