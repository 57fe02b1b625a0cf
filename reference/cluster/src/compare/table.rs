//! Formats the report for a terminal.

use std::fmt::Write;

use comfy_table::{CellAlignment, Table, presets};

use super::report::{Case, ControllerFailover, Mode, Pause, PauseCase, Report};

/// Formats the whole report.
pub fn text(report: &Report) -> String {
    let mut text = String::new();
    // Writing to a string does not fail.
    let _ = write_text(&mut text, report);
    text
}

/// Formats a duration like `12 ms`, `3.52 s` or `4 s`.
pub(super) fn time(ms: f64) -> String {
    match ms {
        ..1_000.0 => format!("{ms:.0} ms"),
        _ if ms % 1_000.0 == 0.0 => format!("{:.0} s", ms / 1e3),
        ..10_000.0 => format!("{:.2} s", ms / 1e3),
        _ => format!("{:.1} s", ms / 1e3),
    }
}

/// Formats a size like `980 B`, `12 kB`, `3.4 MB` or `1 MB`.
pub(super) fn size(bytes: u64) -> String {
    match bytes {
        ..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{} kB", bytes / 1_000),
        _ if bytes.is_multiple_of(1_000_000) => format!("{} MB", bytes / 1_000_000),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

fn write_text(text: &mut String, report: &Report) -> std::fmt::Result {
    let Report { nodes, session_timeout_ms, tick_ms, .. } = report;
    let session = time(*session_timeout_ms as f64);
    writeln!(
        text,
        "{nodes} brokers. A broker counts as dead after {session} without a heartbeat in both modes; ZooKeeper rounds up to ticks of {}.",
        time(*tick_ms as f64)
    )?;
    if let Some(Case { rounds, .. }) = report.deaths.first() {
        writeln!(
            text,
            "\nThe controller, which leads every partition, is killed (kill -9). Median times since the kill; rounds: {}.\n",
            rounds.len()
        )?;
        let times = [
            "session over",
            "new controller",
            "first leader",
            "last leader",
            "after the session: first",
            "last",
        ];
        let header = [&["partitions", "mode"][..], &times, &["bytes moved"]].concat();
        writeln!(text, "{}", table(&header, report.deaths.iter().map(death_row)))?;
        writeln!(
            text,
            "\nThe time up to \"session over\" is spent waiting for the timeout; the rest is work. Bytes count all \
             traffic between processes, both ways, from\nthe kill to the last leader: replication, heartbeats, \
             metadata, controller requests and ZooKeeper's own messages."
        )?;
    }
    if let Some(PauseCase { pause_ms, partitions, .. }) = report.pauses.first() {
        writeln!(
            text,
            "\nThe leader of the quorum or ensemble is paused for {} (SIGSTOP); {partitions} partitions, all brokers \
             alive. Each round:\n",
            time(*pause_ms as f64)
        )?;
        let header = [
            "mode",
            "sessions lost",
            "new controllers",
            "partitions moved",
            "elections",
            "some partition without a leader for",
        ];
        let rows =
            report.pauses.iter().flat_map(|case| case.rounds.iter().map(|round| pause_row(case.mode, round)));
        writeln!(text, "{}", table(&header, rows))?;
    }
    writeln!(
        text,
        "\nThese figures are for this implementation. It reads all ZooKeeper nodes at once and writes up to 1,000 per \
         transaction. Kafka's controller wrote\none node per partition, and was slower."
    )
}

/// Lays out rows with two spaces between columns. Every column but the mode holds numbers.
fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header).add_rows(rows);
    for (column, name) in table.column_iter_mut().zip(header) {
        column.set_padding((0, 2));
        column.set_cell_alignment(if *name == "mode" { CellAlignment::Left } else { CellAlignment::Right });
    }
    table.trim_fmt()
}

fn death_row(case: &Case) -> Vec<String> {
    vec![
        case.partitions.to_string(),
        case.mode.to_string(),
        time(case.median(|death| death.session_over_ms)),
        time(case.median(|death| death.controller_ms)),
        time(case.median(|death| death.first_leader_ms)),
        time(case.median(|death| death.last_leader_ms)),
        time(case.median(ControllerFailover::first_work_ms)),
        time(case.median(ControllerFailover::work_ms)),
        size(case.median(ControllerFailover::moved) as u64),
    ]
}

fn pause_row(mode: Mode, round: &Pause) -> Vec<String> {
    let Pause { sessions_lost, controllers, partitions_moved, elections, leaderless_ms } = round;
    let counts = [
        sessions_lost.to_string(),
        controllers.to_string(),
        partitions_moved.to_string(),
        elections.to_string(),
    ];
    [mode.to_string()].into_iter().chain(counts).chain([time(*leaderless_ms)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_of_numbers_are_right_aligned() {
        let rows = [["10", "ZooKeeper", "3 s"], ["10000", "KRaft", "12 ms"]]
            .map(|row| row.map(String::from).to_vec());
        let expected =
            "partitions  mode        last\n        10  ZooKeeper    3 s\n     10000  KRaft      12 ms";
        assert_eq!(table(&["partitions", "mode", "last"], rows.into_iter()), expected);
    }

    #[test]
    fn times_and_sizes_are_short() {
        assert_eq!(
            [0.4, 12.4, 999.4, 2_000.0, 3_519.0, 12_340.0].map(time),
            ["0 ms", "12 ms", "999 ms", "2 s", "3.52 s", "12.3 s"]
        );
        assert_eq!([980, 12_900, 1_000_000, 3_440_000].map(size), ["980 B", "12 kB", "1 MB", "3.4 MB"]);
    }
}
