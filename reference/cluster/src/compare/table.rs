//! Formats the report for a terminal.

use std::fmt::Write;

use super::report::{Case, Death, Mode, Pause, PauseCase, Report};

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
        writeln!(
            text,
            "partitions  mode       session over  new controller  first leader  last leader  after the session: first  last      bytes moved"
        )?;
        for case in &report.deaths {
            let Case { mode, partitions, .. } = case;
            writeln!(
                text,
                "{partitions:>10}  {mode:<9}  {:>12}  {:>14}  {:>12}  {:>11}  {:>24}  {:>8}  {:>11}",
                time(case.median(|death| death.session_over_ms)),
                time(case.median(|death| death.controller_ms)),
                time(case.median(|death| death.first_leader_ms)),
                time(case.median(|death| death.last_leader_ms)),
                time(case.median(Death::first_work_ms)),
                time(case.median(Death::work_ms)),
                size(case.median(Death::moved) as u64)
            )?;
        }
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
        writeln!(
            text,
            "mode       sessions lost  new controllers  partitions moved  elections  some partition without a leader for"
        )?;
        for PauseCase { mode, rounds, .. } in &report.pauses {
            for round in rounds {
                write_pause(text, *mode, round)?;
            }
        }
    }
    writeln!(
        text,
        "\nThese figures are for this implementation. It reads all ZooKeeper nodes at once and writes up to 1,000 per \
         transaction. Kafka's controller wrote\none node per partition, and was slower."
    )
}

fn write_pause(text: &mut String, mode: Mode, round: &Pause) -> std::fmt::Result {
    let Pause { sessions_lost, controllers, partitions_moved, elections, leaderless_ms } = round;
    writeln!(
        text,
        "{mode:<9}  {sessions_lost:>13}  {controllers:>15}  {partitions_moved:>16}  {elections:>9}  {:>35}",
        time(*leaderless_ms)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_are_short() {
        assert_eq!(
            [0.4, 12.4, 999.4, 2_000.0, 3_519.0, 12_340.0].map(time),
            ["0 ms", "12 ms", "999 ms", "2 s", "3.52 s", "12.3 s"]
        );
        assert_eq!([980, 12_900, 1_000_000, 3_440_000].map(size), ["980 B", "12 kB", "1 MB", "3.4 MB"]);
    }
}
