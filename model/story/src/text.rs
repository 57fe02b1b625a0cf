//! Renders a story as a transcript in arrow notation.
//!
//! ```text
//!  3  deliver
//!     n1 ⇥ n2 Vote epoch=1 end=0              delivered
//!     · n2 grants its vote to n1              a note, with its symbol first
//!     n2 → n1 Voted epoch=1                   sent
//!     c1 ⇒ zk create /election/n_             sent and delivered in one step
//!     n1 → n3 Vote epoch=1 end=0 ✗ lost       lost; struck through in colour output
//!         n2  epoch 0 → 1, voted - → n1       changes, lane by lane
//!         n3  log [x@1 | y@1] → [x@1 |]       the bar is the high watermark, a tilde means not on disk
//! ```

use std::fmt::Write as _;

use anstyle::{AnsiColor, Style};

use super::explain::Explanation;
use super::measure::columns;
use super::messages::{MessageIndex, MessageOutcome, Moment};
use super::words::{self, Ending, Repeat};
use super::{Event, LaneView, Mark, Story, legend};

/// How a transcript is formatted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TextStyle {
    /// The width in columns; longer lines wrap between words. 0 disables wrapping.
    pub width: usize,
    /// Whether to use ANSI colours and styles.
    pub colour: bool,
}

impl Default for TextStyle {
    fn default() -> Self {
        Self { width: 100, colour: false }
    }
}

/// The transcript of `story`, ending in a newline.
pub fn render(story: &Story, style: &TextStyle) -> String {
    render_explained(story, &Explanation::default(), style)
}

/// The transcript of `story`, after the summary of `explanation` and with its forbidden step marked.
pub fn render_explained(story: &Story, explanation: &Explanation, style: &TextStyle) -> String {
    let mut page = Page { out: String::new(), style: *style };
    let tone = match words::ending(story) {
        Ending::Violation => RED,
        Ending::Witness if words::is_path(story) => PLAIN,
        Ending::Witness => GREEN,
    };
    page.line(0, 2, &[(BOLD, words::subject(story)), (PLAIN, ": ".into()), (tone, words::outcome(story))]);
    for sentence in &explanation.summary {
        page.line(4, 6, &[(PLAIN, sentence.clone())]);
    }
    page.blank();
    write_legend(&mut page, story);
    page.line(0, 4, &[(BOLD, "start".into())]);
    lane_states(&mut page, story, 4, &story.start.lanes);
    landmark(&mut page, story.start.landmark.as_deref());

    let message_index = MessageIndex::of(story);
    let number_width = story.steps.len().to_string().len().max(2);
    let repeat = words::repeats(story);
    for (index, step) in story.steps.iter().enumerate() {
        let number = index + 1;
        page.blank();
        if let Some(Repeat::Steps { first, last }) = repeat
            && first == number
        {
            page.line(0, 4, &[(CYAN, format!("∞ the loop starts here: {}", steps(first, last)))]);
            page.blank();
        }
        let number_text = format!("{number:>number_width$}");
        page.line(0, 4, &[(BOLD, number_text), (DIM, format!("  {}", step.action))]);
        for (place, event) in step.events.iter().enumerate() {
            let moment = Moment { step: number, event: place };
            tell_event(&mut page, story, event, &message_index, moment);
        }
        let before = &words::scene(story, index).lanes;
        for (lane, (was, is)) in before.iter().zip(&step.scene.lanes).enumerate() {
            changed(&mut page, story, lane, was, is);
        }
        if let Some(remark) = explanation.remark(number) {
            page.line(4, 6, &[(RED, format!("✗ {remark}"))]);
        }
        landmark(&mut page, step.scene.landmark.as_deref());
    }
    page.blank();
    end(&mut page, story, explanation, tone);
    page.out
}

fn write_legend(page: &mut Page, story: &Story) {
    let mut entries = legend::of(story);
    if entries.is_empty() {
        return;
    }
    if story.start.lanes.iter().any(|view| view.log.is_some()) {
        entries.push(("[a | ~b]", "a log: a is below the high watermark, and b is not on disk"));
    }
    entries.push(("→ ⇥ ⇒", "a message is sent; arrives; is sent and arrives"));
    page.line(0, 4, &[(BOLD, "legend".into())]);
    for (symbol, meaning) in entries {
        page.line(4, 17, &[(PLAIN, format!("{symbol:<12} ")), (DIM, meaning.into())]);
    }
    page.blank();
}

/// Writes the ending: what was expected, what was found, and the command that reproduces it.
fn end(page: &mut Page, story: &Story, explanation: &Explanation, tone: Style) {
    match words::repeats(story) {
        Some(Repeat::Steps { first, last }) => {
            page.line(0, 4, &[(CYAN, format!("∞ back to step {first}: {} for ever", steps(first, last)))]);
            page.blank();
        }
        Some(Repeat::Stays) => {
            page.line(0, 4, &[(CYAN, "∞ the state never changes again".into())]);
            page.blank();
        }
        None => {}
    }
    let last = &words::scene(story, story.steps.len()).lanes;
    if words::is_path(story) {
        page.line(0, 4, &[(BOLD, words::outcome(story))]);
        return lane_states(page, story, 4, last);
    }
    let sign = match words::ending(story) {
        Ending::Violation => '✗',
        Ending::Witness => '✓',
    };
    page.line(0, 4, &[(tone, format!("{sign} {}", words::outcome(story)))]);
    let mut expected = story.summary.clone();
    if !story.clause.is_empty() {
        let _ = write!(expected, " ({})", story.clause);
    }
    page.line(4, 14, &[(DIM, "expected  ".into()), (PLAIN, expected)]);
    for (place, line) in explanation.found_in(story).split('\n').enumerate() {
        match place {
            0 => page.line(4, 14, &[(DIM, "found     ".into()), (PLAIN, line.into())]),
            _ => page.line(14, 18, &[(PLAIN, line.into())]),
        }
    }
    lane_states(page, story, 14, last);
    if let Some(forbidden) = &explanation.forbidden {
        page.line(4, 14, &[(DIM, "cause     ".into()), (PLAIN, forbidden.remark())]);
    }
    if !story.command.is_empty() {
        page.line(4, 14, &[(DIM, "again     ".into()), (BOLD, story.command.clone())]);
    }
}

/// Writes the full state of each lane.
fn lane_states(page: &mut Page, story: &Story, indent: usize, lanes: &[LaneView]) {
    for (lane, view) in lanes.iter().enumerate() {
        let mut parts = vec![(BOLD, words::lane_name(story, lane).into_owned())];
        let role = words::role(view);
        if !role.is_empty() {
            parts.push((PLAIN, format!("  {role}")));
        }
        for (name, value) in &view.fields {
            parts.push((DIM, format!("  {name}=")));
            parts.push((PLAIN, value.clone()));
        }
        if let Some(log) = words::log_of(view) {
            parts.push((PLAIN, format!("  {log}")));
        }
        page.line(indent, indent + 4, &parts);
    }
}

/// Writes one lane's changes on one line.
fn changed(page: &mut Page, story: &Story, lane: usize, was: &LaneView, is: &LaneView) {
    let mut changes = words::changes(was, is);
    let (log_was, log_is) = (words::log_of(was), words::log_of(is));
    if log_was != log_is {
        let or_none = |log: Option<String>| log.unwrap_or_else(|| "-".to_string());
        changes.push(words::Change { name: "log".into(), before: or_none(log_was), after: or_none(log_is) });
    }
    if changes.is_empty() {
        return;
    }
    let mut parts = vec![(BOLD, format!("{}  ", words::lane_name(story, lane)))];
    for (index, change) in changes.iter().enumerate() {
        if index > 0 {
            parts.push((PLAIN, ", ".into()));
        }
        if change.name != "role" {
            parts.push((DIM, format!("{} ", change.name)));
        }
        parts.push((DIM, format!("{} → ", change.before)));
        parts.push((YELLOW, change.after.clone()));
    }
    page.line(8, 12, &parts);
}

fn tell_event(
    page: &mut Page,
    story: &Story,
    event: &Event,
    message_index: &MessageIndex<'_>,
    moment: Moment,
) {
    let name = |lane: usize| words::lane_name(story, lane).into_owned();
    match event {
        // The send and its immediate outcome share one line.
        Event::Send { .. } if message_index.ends_at_once(moment) == Some(MessageOutcome::Lost) => {}
        Event::Receive { .. } if message_index.ended_at_once(moment) => {}
        Event::Send { from, to, text } => {
            let arrow = if message_index.ends_at_once(moment).is_some() { '⇒' } else { '→' };
            let ends = format!("{} {arrow} {} ", name(*from), name(*to));
            page.line(4, 8, &[(BLUE, ends), (PLAIN, text.clone())]);
        }
        Event::Receive { from, to, text } => {
            let mut parts = vec![(BLUE, format!("{} ⇥ {} ", name(*from), name(*to))), (PLAIN, text.clone())];
            if message_index.is_again(moment) {
                parts.push((YELLOW, " (again)".into()));
            }
            page.line(4, 8, &parts);
        }
        Event::Lose { from, to, text } => {
            let message = format!("{} → {} {text}", name(*from), name(*to));
            page.line(4, 8, &[(STRUCK, message), (RED, " ✗ lost".into())]);
        }
        Event::Note { lane, mark, text } => {
            let tone = match mark {
                Mark::Elected => MAGENTA,
                Mark::Commit => GREEN,
                Mark::Crash | Mark::Truncate | Mark::Expire => RED,
                _ => PLAIN,
            };
            page.line(4, 8, &[(tone, format!("{} {} {text}", words::sign(*mark), name(*lane)))]);
        }
    }
}

fn landmark(page: &mut Page, name: Option<&str>) {
    if let Some(name) = name {
        page.blank();
        page.line(0, 3, &[(CYAN, format!("── {name} ──"))]);
    }
}

fn steps(first: usize, last: usize) -> String {
    if first == last { format!("step {first}") } else { format!("steps {first} to {last}") }
}

const PLAIN: Style = Style::new();
const BOLD: Style = Style::new().bold();
const DIM: Style = Style::new().dimmed();
const STRUCK: Style = Style::new().strikethrough().dimmed();
const RED: Style = AnsiColor::Red.on_default();
const GREEN: Style = AnsiColor::Green.on_default();
const YELLOW: Style = AnsiColor::Yellow.on_default();
const BLUE: Style = AnsiColor::Blue.on_default();
const MAGENTA: Style = AnsiColor::Magenta.on_default().bold();
const CYAN: Style = AnsiColor::Cyan.on_default();

/// A transcript being written.
struct Page {
    out: String,
    style: TextStyle,
}

impl Page {
    fn blank(&mut self) {
        self.out.push('\n');
    }

    /// Writes styled parts as one line, wrapping between words. Continuation lines are indented by `hanging`.
    fn line(&mut self, indent: usize, hanging: usize, parts: &[(Style, String)]) {
        let mut at = indent;
        self.out.extend(std::iter::repeat_n(' ', indent));
        // Spaces are held back until the next word, so that no line ends in one.
        let mut blanks = 0;
        let mut fresh = true;
        for (style, text) in parts {
            let text = words::clean(text);
            let mut open = false;
            for piece in text.split_inclusive(' ') {
                let word = piece.trim_end_matches(' ');
                let wide = columns(word);
                if !word.is_empty() {
                    if !fresh && self.style.width > 0 && at + blanks + wide > self.style.width && blanks > 0 {
                        self.close(*style, &mut open);
                        self.out.push('\n');
                        self.out.extend(std::iter::repeat_n(' ', hanging));
                        at = hanging;
                        blanks = 0;
                    }
                    if blanks > 0 && !open {
                        self.out.extend(std::iter::repeat_n(' ', blanks));
                        at += blanks;
                        blanks = 0;
                    }
                    if !open && self.style.colour && *style != PLAIN {
                        let _ = write!(self.out, "{style}");
                        open = true;
                    }
                    self.out.extend(std::iter::repeat_n(' ', blanks));
                    self.out.push_str(word);
                    at += blanks + wide;
                    blanks = 0;
                    fresh = false;
                }
                blanks += piece.len() - word.len();
            }
            self.close(*style, &mut open);
        }
        self.out.push('\n');
    }

    fn close(&mut self, style: Style, open: &mut bool) {
        if *open {
            let _ = write!(self.out, "{style:#}");
            *open = false;
        }
    }
}
