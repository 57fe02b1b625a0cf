//! Lays out a space–time diagram, with lanes side by side and time running downwards.
//!
//! A [`Layout`] is a set of flat lists of elements with pixel positions, so the renderer makes no decisions.
//!
//! Text never overlaps, by construction rather than by search. Each step is a row, and each row has three
//! bands, stacked in causal order:
//! 1. **arrivals**: arrowheads of messages, labelled in the gap next to the lane if they were sent long
//!    before;
//! 2. **cells**: one per lane, as wide as its column, with notes, changed values, and the log if it changed;
//! 3. **sendings**: labels in the gap next to the lane, above the point where their arrows start.
//!
//! A step in which a message is both sent *and* delivered repeats these bands, so that time still runs
//! downwards.
//!
//! Within a band, elements that share a column or a gap are stacked. Arrows run from band 3 of one row to
//! band 1 of a later row, behind the cells' opaque boxes. Text over arrows has a halo. Snapshots of all lanes
//! appear between rows at the start, at each landmark and at the end.

mod across;
mod cells;
mod rows;
mod sendings;

use super::explain::Explanation;
pub use super::measure::Font;
use super::messages::MessageOutcome;
use super::{LaneKind, Mark, Story};

/// Options for a diagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame {
    /// Width in pixels. The diagram grows if the lanes would be too narrow for their logs.
    pub width: i32,
    /// Whether to add a title above, and a legend and the command below. An HTML page has its own.
    pub standalone: bool,
}

impl Default for Frame {
    fn default() -> Self {
        Self { width: 900, standalone: true }
    }
}

/// A diagram with every element positioned.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Layout {
    /// Width in pixels.
    pub width: i32,
    /// Height in pixels.
    pub height: i32,
    /// The x coordinate of each lane's line.
    pub lanes: Vec<i32>,
    /// Row backgrounds, from top to bottom.
    pub bands: Vec<Band>,
    /// The segments of the lanes' lines.
    pub rails: Vec<Rail>,
    /// Opaque backgrounds for text that spans the lanes, drawn over lanes and arrows.
    pub plates: Vec<Band>,
    /// Messages.
    pub arrows: Vec<Arrow>,
    /// Frames around lane names and notes.
    pub boxes: Vec<LabelBox>,
    /// Log records.
    pub records: Vec<RecordBox>,
    /// Markers for committed records and high watermarks.
    pub watermarks: Vec<Watermark>,
    /// All text.
    pub texts: Vec<TextBox>,
    /// The bracket for a lasso, from the end of the last step up to the start of the loop.
    pub lasso: Option<Lasso>,
}

/// A position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Point {
    /// Pixels from the left.
    pub x: i32,
    /// Pixels from the top.
    pub y: i32,
}

/// A rectangle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Area {
    /// The left edge.
    pub x: i32,
    /// The top edge.
    pub y: i32,
    /// Width in pixels.
    pub width: i32,
    /// Height in pixels.
    pub height: i32,
}

impl Area {
    /// Whether the two share a pixel.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.x < other.x + other.width
            && other.x < self.x + self.width
            && self.y < other.y + other.height
            && other.y < self.y + self.height
    }
}

/// The background of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Band {
    /// Position and size.
    pub area: Area,
    /// The kind of row.
    pub kind: BandKind,
    /// The state that the row leads to or shows. 0 is the start.
    pub state: usize,
}

/// The kind of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BandKind {
    /// The snapshot at the start.
    Start,
    /// A step.
    Step,
    /// The step that ends in a violation, or the first forbidden one.
    BadStep,
    /// The snapshot of a well-known state.
    Landmark,
    /// The start or end of a lasso's loop.
    Loop,
    /// The final snapshot of a violation, or the remark on a forbidden step.
    Violation,
    /// The final snapshot of a witness.
    Witness,
}

/// A segment of a lane's line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rail {
    /// The lane.
    pub lane: usize,
    /// The x coordinate.
    pub x: i32,
    /// The top end.
    pub top: i32,
    /// The bottom end.
    pub bottom: i32,
    /// Whether the lane is up. If not, the line is dashed.
    pub up: bool,
    /// If the lane is a leader, the hue of its epoch.
    pub leads: Option<u8>,
}

/// One delivery or loss of a message, or a message that was never delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arrow {
    /// The start point.
    pub from: Point,
    /// The end point. For an undelivered message, this is where the stub fades out.
    pub to: Point,
    /// How the message ended, or `None` if it was never delivered.
    pub fate: Option<MessageOutcome>,
    /// The state after the step that sent it, or 0 if it was in flight at the start.
    pub sent: usize,
    /// The state after the step in which it ended.
    pub ended: Option<usize>,
    /// The message's text, with its sender and receiver.
    pub title: String,
}

/// A frame with text in it (the text is in [`Layout::texts`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LabelBox {
    /// Position and size.
    pub area: Area,
    /// What the frame contains.
    pub kind: LabelKind,
    /// The hue of the epoch that it refers to, if any.
    pub hue: Option<u8>,
}

/// What a frame contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelKind {
    /// A lane's name.
    Lane(LaneKind),
    /// A note, with its icon on the left.
    Note(Mark),
    /// A lane's current values and log.
    Card {
        /// Whether the lane is up.
        up: bool,
    },
}

/// A log record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordBox {
    /// Position and size.
    pub area: Area,
    /// The hue of its epoch, or `None` for the placeholder of an empty log.
    pub hue: Option<u8>,
    /// Whether it was added in this step.
    pub fresh: bool,
    /// Whether it was truncated in this step.
    pub cut: bool,
    /// Whether it is on disk.
    pub flushed: bool,
}

/// A log's high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watermark {
    /// The line between committed and uncommitted records.
    pub line: Option<Area>,
    /// The bar under the committed records.
    pub bar: Option<Area>,
}

/// A line of text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextBox {
    /// The bounding box.
    pub area: Area,
    /// The text.
    pub text: String,
    /// The font.
    pub font: Font,
    /// The alignment within `area`.
    pub align: Align,
    /// The colour style.
    pub tone: Tone,
}

/// The alignment of text within its box.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Align {
    /// Left-aligned.
    Left,
    /// Centred.
    Middle,
    /// Right-aligned.
    Right,
}

/// The colour style of text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    /// Normal text over lanes.
    Ink,
    /// Muted text over lanes.
    Muted,
    /// Normal text with nothing behind it.
    Plain,
    /// Muted text with nothing behind it.
    Quiet,
    /// A message label, over arrows.
    Message,
    /// The label of a lost message, over arrows.
    Lost,
    /// A well-known state.
    Landmark,
    /// A violation.
    Bad,
    /// A witness.
    Good,
    /// Text on a record or in a dark box.
    Record,
    /// A truncated record.
    Cut,
}

/// The bracket to the right of a lasso's loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lasso {
    /// The x coordinate.
    pub x: i32,
    /// The y at which the loop starts.
    pub top: i32,
    /// The y at which the loop ends.
    pub bottom: i32,
}

/// The number of hues used to distinguish epochs.
pub const HUES: u64 = 8;

/// Lays out a story, in time linear in its size.
pub fn layout(story: &Story, frame: &Frame) -> Layout {
    explained(story, &Explanation::default(), frame)
}

/// Lays out a story with its explanation.
pub(crate) fn explained(story: &Story, explanation: &Explanation, frame: &Frame) -> Layout {
    rows::Builder::new(story, explanation, frame).build()
}

/// The hue of an epoch.
pub fn hue(epoch: u64) -> u8 {
    u8::try_from(epoch % HUES).unwrap_or_default()
}

impl TextBox {
    /// Whether the text's estimated size fits its box.
    pub fn font_fits(&self) -> bool {
        self.font.width(&self.text) <= self.area.width && self.font.line() <= self.area.height
    }
}
