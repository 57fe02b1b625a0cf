//! Plots the controller's death: recovery time after the timeout, and bytes sent, against the number of
//! partitions.
//!
//! Like a counterexample diagram, it is one SVG file with its own background, light or dark as the reader
//! prefers, and no script or external reference. Both axes are logarithmic, so a line of slope 1 means work
//! proportional to the number of partitions.

use std::fmt::Write as _;

use super::report::{Case, ControllerFailover, Mode, Report};
use super::table::{size, time};

const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 430.0;

/// The position of a panel's axes.
#[derive(Debug, Clone, Copy)]
struct Panel {
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
}

const PANELS: [Panel; 2] = [
    Panel { left: 74.0, right: 420.0, top: 132.0, bottom: 352.0 },
    Panel { left: 528.0, right: 874.0, top: 132.0, bottom: 352.0 },
];

/// What a panel shows.
struct Figure {
    title: &'static str,
    of: fn(&ControllerFailover) -> f64,
    /// An optional second line, drawn dotted.
    first: Option<fn(&ControllerFailover) -> f64>,
    format: fn(f64) -> String,
    /// Smaller values are drawn at this minimum.
    least: f64,
}

const FIGURES: [Figure; 2] = [
    Figure {
        title: "time until the last partition has a new leader",
        of: ControllerFailover::work_ms,
        first: Some(ControllerFailover::first_work_ms),
        format: time,
        least: 1.0,
    },
    Figure {
        title: "bytes sent between processes in that time",
        of: ControllerFailover::moved,
        first: None,
        format: |bytes| size(bytes as u64),
        least: 1_000.0,
    },
];

/// A logarithmic axis that maps a range between two powers of ten to pixels.
#[derive(Debug, Clone, Copy)]
struct Axis {
    low: f64,
    high: f64,
    begin: f64,
    end: f64,
}

impl Axis {
    fn at(&self, value: f64) -> f64 {
        let part = (value.log10() - self.low) / (self.high - self.low);
        self.begin + part.clamp(0.0, 1.0) * (self.end - self.begin)
    }
}

/// Renders the plot as a standalone file.
pub fn svg(report: &Report) -> String {
    let mut out = String::new();
    let session = time(report.session_timeout_ms as f64);
    let _ = write!(
        out,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"hw\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" width=\"{WIDTH}\" height=\"{HEIGHT}\" \
         role=\"img\" aria-labelledby=\"hw-title hw-desc\">\n<title id=\"hw-title\">Why Kafka left ZooKeeper</title>\n\
         <desc id=\"hw-desc\">{}</desc>\n<style>\n{}</style>\n\
         <rect class=\"hw-ground\" width=\"{WIDTH}\" height=\"{HEIGHT}\" rx=\"6\"/>\n",
        description(report),
        include_str!("plot.css"),
    );
    text(
        &mut out,
        (24.0, 34.0),
        17,
        "start",
        "hw-text hw-bold",
        "The controller dies while it leads every partition",
    );
    let subtitle = format!("Measured from session expiry, {session} after its last heartbeat in both modes");
    text(&mut out, (24.0, 56.0), 13, "start", "hw-muted", &subtitle);
    legend(&mut out, report);
    for (panel, figure) in PANELS.into_iter().zip(&FIGURES) {
        draw(&mut out, panel, figure, report);
    }
    let rounds = report.deaths.first().map_or(0, |case| case.rounds.len());
    let foot = format!(
        "{} brokers on one machine; medians of {rounds}, bars from minimum to maximum. Highwater {}, both modes.",
        report.nodes, report.version
    );
    text(&mut out, (24.0, HEIGHT - 16.0), 11, "start", "hw-muted", &foot);
    let _ = writeln!(
        out,
        "<rect class=\"hw-frame\" x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"6\"/>\n</svg>",
        WIDTH - 1.0,
        HEIGHT - 1.0
    );
    out
}

/// Summarizes the figures in sentences, for readers who cannot see the image.
fn description(report: &Report) -> String {
    let cases = report.deaths.iter().map(|case| {
        let Case { mode, partitions, .. } = case;
        format!(
            "{mode} with {partitions} partitions: last leader elected {} after session expiry, {} \
             transferred.",
            time(case.median(ControllerFailover::work_ms)),
            size(case.median(ControllerFailover::moved) as u64)
        )
    });
    cases.collect::<Vec<_>>().join(" ")
}

/// Writes a text element. All text comes from this program, so it needs no escaping.
fn text(out: &mut String, (x, y): (f64, f64), size: u32, anchor: &str, class: &str, text: &str) {
    let _ = writeln!(
        out,
        "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" font-size=\"{size}\" text-anchor=\"{anchor}\">{text}</text>"
    );
}

fn class(mode: Mode) -> &'static str {
    match mode {
        Mode::ZooKeeper => "hw-zookeeper",
        Mode::KRaft => "hw-kraft",
    }
}

/// Draws a dot for ZooKeeper or a square for KRaft, so that they differ in more than colour.
fn mark(out: &mut String, mode: Mode, (x, y): (f64, f64)) {
    let class = class(mode);
    let _ = match mode {
        Mode::ZooKeeper => {
            writeln!(out, "<circle class=\"hw-dot {class}\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"4.2\"/>")
        }
        Mode::KRaft => {
            let (x, y) = (x - 4.0, y - 4.0);
            writeln!(
                out,
                "<rect class=\"hw-dot {class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"8\" height=\"8\"/>"
            )
        }
    };
}

fn legend(out: &mut String, report: &Report) {
    let mut x = 24.0;
    for mode in Mode::ALL.into_iter().filter(|mode| report.deaths.iter().any(|case| case.mode == *mode)) {
        let _ = writeln!(out, "<path class=\"hw-curve {}\" d=\"M{x} 79h30\"/>", class(mode));
        mark(out, mode, (x + 15.0, 79.0));
        text(out, (x + 38.0, 83.5), 13, "start", "hw-text", &mode.to_string());
        x += 130.0;
    }
    let _ = writeln!(out, "<path class=\"hw-rail hw-first\" d=\"M{x} 79h30\"/>");
    text(out, (x + 38.0, 83.5), 13, "start", "hw-muted", "first partition");
}

/// Builds an axis between the powers of ten that enclose all values.
fn axis(values: impl Iterator<Item = f64>, begin: f64, end: f64) -> Axis {
    let (low, high) = values
        .map(f64::log10)
        .fold((f64::MAX, f64::MIN), |(low, high), value| (low.min(value.floor()), high.max(value.ceil())));
    Axis { low, high: high.max(low + 1.0), begin, end }
}

fn draw(out: &mut String, panel: Panel, figure: &Figure, report: &Report) {
    let Panel { left, right, top, bottom } = panel;
    let value = |of: fn(&ControllerFailover) -> f64, death: &ControllerFailover| of(death).max(figure.least);
    let all = report.deaths.iter().flat_map(|case| {
        let lines = [Some(figure.of), figure.first].into_iter().flatten();
        lines.flat_map(move |of| case.rounds.iter().map(move |death| value(of, death)))
    });
    let up = axis(all, bottom, top);
    let mut sizes: Vec<u32> = report.deaths.iter().map(|case| case.partitions).collect();
    sizes.dedup();
    let across = axis(sizes.iter().map(|size| f64::from(*size)), left + 14.0, right - 14.0);
    text(out, (left - 50.0, top - 18.0), 13, "start", "hw-text hw-bold", figure.title);
    for power in up.low as i32..=up.high as i32 {
        let (value, y) = (10_f64.powi(power), up.at(10_f64.powi(power)));
        let _ = writeln!(out, "<path class=\"hw-line\" d=\"M{left} {y:.1}H{right}\"/>");
        text(out, (left - 8.0, y + 4.0), 11, "end", "hw-muted", &(figure.format)(value));
    }
    let _ = writeln!(out, "<path class=\"hw-rail\" d=\"M{left} {bottom}H{right}\"/>");
    for size in &sizes {
        let x = across.at(f64::from(*size));
        let _ = writeln!(out, "<path class=\"hw-rail\" d=\"M{x:.1} {bottom}v5\"/>");
        text(out, (x, bottom + 19.0), 11, "middle", "hw-muted", &thousands(*size));
    }
    text(out, ((left + right) / 2.0, bottom + 38.0), 12, "middle", "hw-muted", "partitions");
    for mode in Mode::ALL {
        let cases: Vec<&Case> = report.deaths.iter().filter(|case| case.mode == mode).collect();
        let place = |case: &Case, of: fn(&ControllerFailover) -> f64| {
            (across.at(f64::from(case.partitions)), up.at(case.median(|death| value(of, death))))
        };
        for (of, kind) in [(figure.first, " hw-first"), (Some(figure.of), "")] {
            let Some(of) = of else { continue };
            let points: Vec<String> =
                cases.iter().map(|case| place(case, of)).map(|(x, y)| format!("{x:.1} {y:.1}")).collect();
            let _ =
                writeln!(out, "<path class=\"hw-curve {}{kind}\" d=\"M{}\"/>", class(mode), points.join("L"));
        }
        for case in &cases {
            let (x, y) = place(case, figure.of);
            let ends = case.rounds.iter().map(|death| up.at(value(figure.of, death)));
            let (low, high) = ends.fold((y, y), |(low, high), end| (low.max(end), high.min(end)));
            let _ =
                writeln!(out, "<path class=\"hw-spread {}\" d=\"M{x:.1} {low:.1}V{high:.1}\"/>", class(mode));
            mark(out, mode, (x, y));
        }
        // Put the label on the side away from the other line.
        if let Some(last) = cases.last() {
            let (x, y) = place(last, figure.of);
            let other =
                report.deaths.iter().rfind(|case| case.mode != mode && case.partitions == last.partitions);
            let is_above = other.is_none_or(|other| place(other, figure.of).1 >= y);
            let at = if is_above { y - 12.0 } else { y + 20.0 };
            text(
                out,
                (x + 12.0, at),
                12,
                "end",
                "hw-text hw-bold hw-halo",
                &(figure.format)(last.median(figure.of)),
            );
        }
    }
}

/// Formats a number like `10,000`.
fn thousands(number: u32) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", number / 1_000, number % 1_000),
    }
}
