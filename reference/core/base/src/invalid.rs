//! Messages that no correct peer sends: how a core reports one, and how its driver counts them.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use crate::Instant;

/// A message that a core refused because it contradicts itself, the protocol or the core's log. Messages that
/// are merely late or repeated are not invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidMessage {
    /// The clause in `specs/` that it breaks, such as `kraft/safety/6`.
    pub clause: &'static str,
    /// Who sent what.
    pub reason: String,
}

impl fmt::Display for InvalidMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.reason, self.clause)
    }
}

/// A core's latest invalid message, until its driver takes it.
///
/// It does not affect what the core does next, so all values are equal and none is hashed. A search therefore
/// counts the same states with or without it.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct LastInvalid(Option<Box<InvalidMessage>>);

impl LastInvalid {
    /// Replaces the message.
    #[cold]
    pub fn set(&mut self, clause: &'static str, reason: fmt::Arguments<'_>) {
        self.0 = Some(Box::new(InvalidMessage { clause, reason: alloc::fmt::format(reason) }));
    }

    /// Takes the message.
    #[inline]
    pub fn take(&mut self) -> Option<InvalidMessage> {
        self.0.take().map(|message| *message)
    }
}

impl PartialEq for LastInvalid {
    #[inline]
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for LastInvalid {}

impl Hash for LastInvalid {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

const WINDOW: Duration = Duration::from_secs(60);
const LINES_MAX: u32 = 10;

/// A driver's count of invalid messages. It lets ten of them a minute into the log, because a peer may repeat
/// one at every retry.
#[derive(Debug, Clone, Default)]
pub struct InvalidMessages {
    count: u64,
    /// When the current minute began, and how many lines were logged in it.
    window: Option<(Instant, u32)>,
}

impl InvalidMessages {
    /// Counts a message. Returns the line to log, unless this minute has had its share.
    pub fn record(&mut self, now: Instant, what: &dyn fmt::Display) -> Option<String> {
        self.count += 1;
        let current = self.window.filter(|(began, _)| now.since(*began) < WINDOW);
        let (began, lines) = current.unwrap_or((now, 0));
        if lines == LINES_MAX {
            return None;
        }
        self.window = Some((began, lines + 1));
        let rest = if lines + 1 == LINES_MAX { "; more in this minute are only counted" } else { "" };
        Some(format!("dropped {what}{rest}"))
    }

    /// How many there have been, logged or not.
    pub fn count(&self) -> u64 {
        self.count
    }
}
