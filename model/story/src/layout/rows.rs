//! Lays out a diagram's rows from top to bottom, then the arrows and lanes that span them.

use std::collections::HashMap;
use std::ops::Range;

use super::super::explain::Explanation;
use super::super::messages::{MessageIndex, MessageOutcome, Moment};
use super::super::words::{self, Ending, Repeat};
use super::super::{Event, LaneView, Mark, Scene, Step, Story, legend};
use super::cells::{Column, MONO, NOTE, SMALL, STRONG};
use super::sendings::Sendings;
use super::{Align, Area, Band, BandKind, Font, Frame, LabelBox, LabelKind, Lasso, Layout, Point, Tone};

const TITLE: Font = Font { size: 16, mono: false, bold: true };
const MESSAGE: Font = Font { size: 11, mono: false, bold: false };
const NUMBER: Font = Font { size: 13, mono: false, bold: true };
const COMMAND: Font = Font { size: 12, mono: true, bold: false };

/// Width of the area left of the lanes, which shows each step's number and kind.
const GUTTER: i32 = 92;
const EDGE: i32 = 12;
/// Where the meanings in the legend start.
const LEGEND_INDENT: i32 = 104;
/// Width of the area right of the lanes, for a lasso's bracket.
const BRACKET: i32 = 24;
const LANE_WIDTH_MIN: i32 = 150;
const LANE_WIDTH_MAX: i32 = 460;
const ROW_HEIGHT_MIN: i32 = 34;
/// Lane names are repeated after this many pixels.
const NAMES_EVERY: i32 = 1100;
/// A message in flight for at least this many steps is also labelled where it arrives.
const FAR: usize = 3;

/// Lays out a story row by row.
pub(super) struct Builder<'a> {
    pub(super) story: &'a Story,
    pub(super) message_index: MessageIndex<'a>,
    explanation: &'a Explanation,
    frame: Frame,
    pub(super) out: Layout,
    pub(super) columns: Vec<Column>,
    pitch: i32,
    y: i32,
    names_at: i32,
    /// The start point of each message.
    pub(super) origins: Vec<Option<Point>>,
    /// The end points of each message, in the order of its `ends`.
    pub(super) tips: Vec<Vec<Point>>,
    /// For the start and then each step, the y at which each lane takes on its new state.
    pub(super) turns: Vec<Vec<i32>>,
}

impl<'a> Builder<'a> {
    pub(super) fn new(story: &'a Story, explanation: &'a Explanation, frame: &Frame) -> Self {
        let message_index = MessageIndex::of(story);
        let count = i32::try_from(story.lanes.len().max(1)).unwrap_or(1).min(1000);
        let scenes = std::iter::once(&story.start).chain(story.steps.iter().map(|step| &step.scene));
        let logs = scenes.flat_map(|scene| scene.lanes.iter().filter_map(|view| view.log.as_ref()));
        let widest = logs.map(Layout::log_width).max().unwrap_or(0);
        let right = if story.loop_to.is_some() { BRACKET + EDGE } else { EDGE };
        let pitch =
            ((frame.width - GUTTER - right) / count).max(widest.min(LANE_WIDTH_MAX)).max(LANE_WIDTH_MIN);
        let column = |lane: i32| Column { centre: GUTTER + lane * pitch + pitch / 2, width: pitch };
        let columns: Vec<Column> = (0..count).take(story.lanes.len()).map(column).collect();
        let out = Layout {
            width: GUTTER + count * pitch + right,
            lanes: columns.iter().map(|column| column.centre).collect(),
            ..Layout::default()
        };
        let origins = vec![None; message_index.messages.len()];
        let tips = message_index
            .messages
            .iter()
            .map(|message| vec![Point { x: 0, y: 0 }; message.ends.len()])
            .collect();
        Self {
            story,
            message_index,
            explanation,
            frame: *frame,
            out,
            columns,
            pitch,
            y: EDGE,
            names_at: 0,
            origins,
            tips,
            turns: Vec::new(),
        }
    }

    pub(super) fn build(mut self) -> Layout {
        let story = self.story;
        if self.frame.standalone {
            self.title();
        }
        let top = self.y + 10;
        self.names();
        self.start();
        let repeat = words::repeats(story);
        let mut loop_top = None;
        for (index, step) in story.steps.iter().enumerate() {
            let number = index + 1;
            if let Some(Repeat::Steps { first, .. }) = repeat
                && first == number
            {
                loop_top = Some(self.y + 10);
                self.banner(BandKind::Loop, index, "the loop starts here");
            }
            self.step(number, step, &words::scene(story, index).lanes);
            match &step.scene.landmark {
                // The final snapshot shows all lanes anyway.
                Some(name) if number == story.steps.len() && repeat.is_none() => {
                    self.banner(BandKind::Landmark, number, name);
                }
                Some(name) => self.landmark(name, number, &step.scene),
                None => {}
            }
            if self.y - self.names_at > NAMES_EVERY && number < story.steps.len() {
                self.names();
            }
        }
        let last = story.steps.len();
        match repeat {
            Some(Repeat::Steps { first, .. }) => {
                let bottom = self.y + 12;
                let text = format!("repeats from step {first} for ever");
                self.banner(BandKind::Loop, last, &text);
                let x = self.out.width - EDGE - 4;
                self.out.lasso = loop_top.map(|top| Lasso { x, top, bottom });
            }
            Some(Repeat::Stays) => self.banner(BandKind::Loop, last, "the state never changes again"),
            None => {}
        }
        self.end();
        let bottom = self.y;
        self.rails(top, bottom);
        self.arrows();
        if self.frame.standalone {
            self.legend();
        }
        self.out.height = self.y + EDGE;
        self.out
    }

    /// Adds the subject and outcome at the top.
    fn title(&mut self) {
        let story = self.story;
        let tone = match words::ending(story) {
            Ending::Violation => Tone::Bad,
            Ending::Witness if words::is_path(story) => Tone::Plain,
            Ending::Witness => Tone::Good,
        };
        self.wide(&words::subject(story), TITLE, Tone::Plain, 2);
        self.wide(&words::outcome(story), STRONG, tone, 2);
        for sentence in &self.explanation.summary {
            self.y += 3;
            self.wide(sentence, NOTE, Tone::Plain, 8);
        }
        self.y += 10;
    }

    /// Adds lines of text that span the full width.
    fn wide(&mut self, text: &str, font: Font, tone: Tone, lines_max: usize) {
        let room = self.out.width - 2 * EDGE;
        for line in font.wrap(&words::clean(text), room, lines_max) {
            self.y = self.out.text((EDGE, self.y, room), line, font, Align::Left, tone);
        }
    }

    /// Adds the lane names.
    fn names(&mut self) {
        self.names_at = self.y;
        for (lane, column) in self.story.lanes.iter().zip(&self.columns) {
            let name = STRONG.wrap(&words::clean(&lane.name), self.pitch - 36, 1).pop().unwrap_or_default();
            let width = (STRONG.width(&name) + 24).max(48);
            let area = Area { x: column.centre - width / 2, y: self.y, width, height: 24 };
            self.out.boxes.push(LabelBox { area, kind: LabelKind::Lane(lane.kind), hue: None });
            self.out.centred(area, 4, name, STRONG, Tone::Ink);
        }
        self.y += 24 + 8;
    }

    fn start(&mut self) {
        let story = self.story;
        if let Some(name) = &story.start.landmark {
            self.banner(BandKind::Landmark, 0, name);
        }
        let top = self.y;
        self.turns.push(vec![top; self.columns.len()]);
        self.gutter(top + 6, "start", "");
        self.y = self.snapshot(top + 6, &story.start);
        // Messages in flight at the start originate here.
        let flying =
            self.message_index.messages.iter().enumerate().filter(|(_, message)| message.sent.is_none());
        let flying: Vec<_> = flying
            .filter(|(_, message)| self.connects(message.from, message.to))
            .map(|(index, message)| (message.from, message.to, message.text, index))
            .collect();
        self.sendings(&Sendings::of(flying.into_iter()));
        self.y = (self.y + 4).max(top + ROW_HEIGHT_MIN);
        self.band(BandKind::Start, 0, top);
    }

    fn step(&mut self, number: usize, step: &Step, before: &[LaneView]) {
        let top = self.y;
        let bad = number == self.story.steps.len()
            && words::ending(self.story) == Ending::Violation
            && self.story.loop_to.is_none();
        let gutter = self.gutter(top + 6, &number.to_string(), &step.action);
        self.y = top + 6;
        let phases = self.phases(number, step);
        let homes = self.homes(step, &phases);
        let mut turns = vec![self.y; self.columns.len()];
        for (phase, events) in phases.iter().enumerate() {
            self.arrivals(number, events.clone());
            for (turn, _) in turns.iter_mut().zip(&homes).filter(|(_, home)| **home == phase) {
                *turn = self.y;
            }
            self.y = self.cells(step, events.clone(), before, |lane| homes[lane] == phase);
            let sent = events.clone().filter_map(|event| match &step.events[event] {
                Event::Send { from, to, text } if self.connects(*from, *to) => {
                    let (message, _) = self.message_index.index(Moment { step: number, event })?;
                    Some((*from, *to, text.as_str(), message))
                }
                _ => None,
            });
            let sendings = Sendings::of(sent);
            self.sendings(&sendings);
        }
        self.turns.push(turns);
        self.y = (self.y + 5).max(gutter + 4).max(top + ROW_HEIGHT_MIN);
        let remark = self.explanation.remark(number);
        self.band(if bad || remark.is_some() { BandKind::BadStep } else { BandKind::Step }, number, top);
        if let Some(remark) = remark {
            self.banner(BandKind::Violation, number, &remark);
        }
    }

    /// Splits a step's events into phases, so that a message sent in one phase arrives in a later one.
    fn phases(&self, number: usize, step: &Step) -> Vec<Range<usize>> {
        let mut phases = Vec::new();
        let mut begin = 0;
        for event in 0..step.events.len() {
            let end = self.message_index.index(Moment { step: number, event });
            let Some((message, Some(_))) = end else { continue };
            let here = |sent: Moment| sent.step == number && sent.event >= begin;
            if self.message_index.messages[message].sent.is_some_and(here) {
                phases.push(begin..event);
                begin = event;
            }
        }
        phases.push(begin..step.events.len());
        phases
    }

    /// For each lane, the phase that shows its new values and log: that of the last event that touches the
    /// lane.
    fn homes(&self, step: &Step, phases: &[Range<usize>]) -> Vec<usize> {
        let mut homes = vec![0; self.columns.len()];
        for (phase, events) in phases.iter().enumerate() {
            for event in &step.events[events.clone()] {
                let (Event::Note { lane, .. }
                | Event::Receive { to: lane, .. }
                | Event::Lose { to: lane, .. }) = event
                else {
                    continue;
                };
                if let Some(home) = homes.get_mut(*lane) {
                    *home = phase;
                }
            }
        }
        homes
    }

    /// Adds the arrowheads of messages sent earlier.
    fn arrivals(&mut self, number: usize, events: Range<usize>) {
        const LABELLED: i32 = 15;
        const BARE: i32 = 9;
        let mut stack: HashMap<usize, i32> = HashMap::new();
        for event in events {
            let moment = Moment { step: number, event };
            let Some((index, Some(place))) = self.message_index.index(moment) else { continue };
            let message = &self.message_index.messages[index];
            let (from, to) = (message.from, message.to);
            let sent = message.sent.map_or(0, |sent| sent.step);
            if !self.connects(from, to) {
                continue;
            }
            let outcome = message.ends[place].fate;
            let left = from < to;
            let inward = if left { -1 } else { 1 };
            let lane = self.columns[to].centre;
            let far = number - sent >= FAR || message.sent.is_none();
            let mut label = match (outcome, far) {
                (MessageOutcome::Received, false) => String::new(),
                (MessageOutcome::Received, true) | (MessageOutcome::Again, _) => {
                    first_word(message.text).to_string()
                }
                (MessageOutcome::Lost, false) => "lost".to_string(),
                (MessageOutcome::Lost, true) => format!("{} lost", first_word(message.text)),
            };
            if outcome == MessageOutcome::Again {
                label.push_str(" again");
            }
            let below = stack.entry(gap(to, from)).or_default();
            let y = self.y + 3 + *below;
            *below += if label.is_empty() { BARE } else { LABELLED };
            let (tip, edge, tone) = if outcome == MessageOutcome::Lost {
                let x = lane + inward * self.pitch * 45 / 100;
                (Point { x, y: y + 4 }, x - inward * 10, Tone::Lost)
            } else {
                (Point { x: lane + inward * 4, y }, lane + inward * 12, Tone::Message)
            };
            self.tips[index][place] = tip;
            // A lost message's label goes between the cross and the lane. Other labels run outwards from the
            // lane.
            let outward = if outcome == MessageOutcome::Lost { -inward } else { inward };
            let room = self.pitch * 45 / 100 - 16;
            if let Some(text) = SMALL.wrap(&words::clean(&label), room, 1).pop() {
                let x = if outward > 0 { edge } else { edge - room };
                let align = if outward > 0 { Align::Left } else { Align::Right };
                self.out.text((x, y - 2, room), text, SMALL, align, tone);
            }
        }
        self.y += stack.values().copied().max().unwrap_or(0);
    }

    /// Adds the cells for the notes in `events` and for the state of the `home` lanes. Returns the y below
    /// the tallest cell.
    fn cells(
        &mut self,
        step: &Step,
        events: Range<usize>,
        before: &[LaneView],
        home: impl Fn(usize) -> bool,
    ) -> i32 {
        let mut floors = vec![self.y; self.columns.len()];
        for event in &step.events[events] {
            let (lane, mark, text) = match event {
                Event::Note { lane, mark, text } => (*lane, *mark, text.clone()),
                Event::Send { from, to, text } if from == to => {
                    (*from, Mark::Plain, format!("sends itself {text}"))
                }
                Event::Receive { from, to, text } if from == to => {
                    (*to, Mark::Plain, format!("receives its own {text}"))
                }
                Event::Lose { from, to, text } if from == to => {
                    (*to, Mark::Plain, format!("loses its own {text}"))
                }
                _ => continue,
            };
            if let Some(column) = self.columns.get(lane) {
                let epoch =
                    step.scene.lanes.get(lane).and_then(words::epoch).and_then(|epoch| epoch.parse().ok());
                floors[lane] = self.out.note(*column, floors[lane], mark, &text, epoch);
            }
        }
        for (lane, (was, is)) in before.iter().zip(&step.scene.lanes).enumerate() {
            let Some(column) = self.columns.get(lane) else { break };
            if !home(lane) {
                continue;
            }
            let changes = words::changes(was, is);
            // If a note already describes the change, listing the values would repeat it.
            if !changes.is_empty() && floors[lane] == self.y {
                floors[lane] = self.out.changes(*column, floors[lane], &changes);
            }
            if let Some(log) = &is.log
                && is.log != was.log
            {
                floors[lane] = self.out.log(*column, floors[lane], log, was.log.as_ref());
            }
        }
        floors.into_iter().max().unwrap_or(self.y)
    }

    /// Adds the labels and start points of sent messages.
    fn sendings(&mut self, sendings: &Sendings<'_>) {
        if sendings.groups.is_empty() {
            return;
        }
        let mut floors: HashMap<usize, i32> = HashMap::new();
        let top = self.y + 2;
        let mut deepest = top;
        for fan in sendings.fans() {
            let Some(first) = fan.first() else { continue };
            let from = self.columns[first.from].centre;
            let right = first.right;
            let gap = if right { first.from } else { first.from - 1 };
            let mut y = *floors.get(&gap).unwrap_or(&top);
            for group in fan {
                let text = if fan.len() > 1 {
                    let names: Vec<_> = group.to.iter().map(|to| words::lane_name(self.story, *to)).collect();
                    format!("{}: {}", names.join(", "), group.text)
                } else {
                    group.text.to_string()
                };
                let room = self.pitch - 24;
                for line in MESSAGE.wrap(&words::clean(&text), room, 4) {
                    let x = if right { from + 12 } else { from - 12 - room };
                    let align = if right { Align::Left } else { Align::Right };
                    y = self.out.text((x, y, room), line, MESSAGE, align, Tone::Message);
                }
                // A message with an empty label still needs a start point.
                y = y.max(top + 4);
            }
            for group in fan {
                for message in &group.messages {
                    self.origins[*message] = Some(Point { x: from, y });
                }
            }
            floors.insert(gap, y + 4);
            deepest = deepest.max(y);
        }
        self.y = deepest + 14;
    }

    /// Adds a well-known state: its name and a snapshot of all lanes.
    fn landmark(&mut self, name: &str, state: usize, scene: &Scene) {
        let top = self.y;
        self.banner_text(BandKind::Landmark, state, name);
        self.y = self.snapshot(self.y, scene);
        self.band(BandKind::Landmark, state, top);
    }

    /// Adds a row that contains only text.
    fn banner(&mut self, kind: BandKind, state: usize, text: &str) {
        let top = self.y;
        self.banner_text(kind, state, text);
        self.band(kind, state, top);
    }

    fn banner_text(&mut self, kind: BandKind, state: usize, text: &str) {
        let top = self.y;
        self.y += 5;
        self.wide(text, STRONG, if kind == BandKind::Violation { Tone::Bad } else { Tone::Landmark }, 8);
        self.y += 5;
        self.plate(kind, state, top);
    }

    /// Adds an opaque background for text that spans the lanes.
    fn plate(&mut self, kind: BandKind, state: usize, top: i32) {
        let area = Area { x: 0, y: top, width: self.out.width, height: self.y - top };
        self.out.plates.push(Band { area, kind, state });
    }

    /// Adds the property's outcome and a final snapshot of all lanes.
    fn end(&mut self) {
        let story = self.story;
        let top = self.y;
        let (kind, tone, text) = match words::ending(story) {
            Ending::Violation => (BandKind::Violation, Tone::Bad, words::outcome(story)),
            Ending::Witness if words::is_path(story) => (BandKind::Start, Tone::Plain, words::outcome(story)),
            Ending::Witness => (BandKind::Witness, Tone::Good, words::outcome(story)),
        };
        self.y += 6;
        self.wide(&text, NUMBER, tone, 2);
        let clause = if story.clause.is_empty() { String::new() } else { format!(" ({})", story.clause) };
        if !words::is_path(story) {
            self.wide(&format!("Expected: {}{clause}", story.summary), NOTE, Tone::Plain, 4);
            for line in self.explanation.labelled_finding(story).lines() {
                self.wide(line, NOTE, Tone::Plain, 8);
            }
        }
        let last = story.steps.len();
        self.y += 4;
        self.plate(kind, last, top);
        self.y = self.snapshot(self.y + 6, words::scene(story, last)) + 4;
        self.band(kind, last, top);
    }

    /// Adds a snapshot of all lanes at `y`. Returns the y below it.
    fn snapshot(&mut self, y: i32, scene: &Scene) -> i32 {
        let mut floor = y;
        for (column, view) in self.columns.iter().zip(&scene.lanes) {
            floor = floor.max(self.out.card(*column, y, view));
        }
        floor
    }

    /// Adds a step's number and kind. Returns the y below them.
    fn gutter(&mut self, y: i32, number: &str, action: &str) -> i32 {
        const ROOM: i32 = GUTTER - EDGE - 4;
        let mut y = self.out.text((EDGE, y, ROOM), number.into(), NUMBER, Align::Left, Tone::Plain);
        // An action's kind may wrap after a hyphen, or between words in camel case.
        let mut spaced = String::new();
        for letter in words::clean(action).replace('-', "- ").chars() {
            spaced.extend((letter.is_uppercase() && spaced.ends_with(char::is_lowercase)).then_some(' '));
            spaced.push(letter);
        }
        for line in SMALL.wrap(&spaced, ROOM, 3) {
            y = self.out.text((EDGE, y, ROOM), line.replace("- ", "-"), SMALL, Align::Left, Tone::Quiet);
        }
        y
    }

    fn band(&mut self, kind: BandKind, state: usize, top: i32) {
        let area = Area { x: 0, y: top, width: self.out.width, height: self.y - top };
        self.out.bands.push(Band { area, kind, state });
    }

    /// Adds the legend and the command that reproduces the story.
    fn legend(&mut self) {
        self.y += 8;
        for (symbol, meaning) in legend::of(self.story) {
            let room = self.out.width - EDGE - LEGEND_INDENT;
            self.out.text(
                (EDGE, self.y, LEGEND_INDENT - EDGE),
                symbol.into(),
                MONO,
                Align::Left,
                Tone::Plain,
            );
            for line in MESSAGE.wrap(meaning, room, 4) {
                self.y =
                    self.out.text((LEGEND_INDENT, self.y, room), line, MESSAGE, Align::Left, Tone::Quiet);
            }
        }
        self.y += 4;
        let Layout { arrows, records, watermarks, rails, .. } = &self.out;
        let outcomes = |outcome| arrows.iter().any(|arrow| arrow.fate == outcome);
        let has_records = records.iter().any(|record| record.hue.is_some());
        let parts = [
            (has_records, "Colour shows the epoch."),
            (
                watermarks.iter().any(|mark| mark.bar.is_some()),
                "Underlined: known to this lane to be committed.",
            ),
            (watermarks.iter().any(|mark| mark.line.is_some()), "Vertical green line: the high watermark."),
            (records.iter().any(|record| !record.flushed), "Dashed record: not on disk."),
            (records.iter().any(|record| record.cut), "Struck-out record: truncated in this step."),
            (rails.iter().any(|rail| rail.leads.is_some()), "Thick lane: leader."),
            (rails.iter().any(|rail| !rail.up), "Dashed lane: down or paused."),
            (outcomes(Some(MessageOutcome::Again)), "Dashed arrow: delivered again."),
            (outcomes(Some(MessageOutcome::Lost)), "Cross: lost."),
            (outcomes(None), "Dotted stub: not delivered."),
        ];
        let text: Vec<&str> = parts.iter().filter(|part| part.0).map(|part| part.1).collect();
        self.wide(&text.join(" "), SMALL, Tone::Quiet, 3);
        if !self.story.command.is_empty() {
            self.y += 6;
            self.wide(&self.story.command, COMMAND, Tone::Plain, 3);
        }
    }

    /// Whether `from` and `to` are distinct lanes of the diagram.
    fn connects(&self, from: usize, to: usize) -> bool {
        from != to && from < self.columns.len() && to < self.columns.len()
    }
}

/// The gap next to lane `at` on the side that faces lane `from`.
fn gap(at: usize, from: usize) -> usize {
    if from < at { at - 1 } else { at }
}

fn first_word(text: &str) -> &str {
    text.split_whitespace().next().unwrap_or("")
}
