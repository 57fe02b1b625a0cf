//! What went wrong with others, for the operator, and not more of it than an operator can read.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::LOGGED_MAX;

const WINDOW: Duration = Duration::from_secs(60);

/// Logs what it is told, at most [`LOGGED_MAX`] lines a minute. The others are counted.
#[derive(Debug, Default)]
pub(crate) struct Reasons {
    window: Mutex<Option<Window>>,
}

#[derive(Debug)]
struct Window {
    began: Instant,
    logged: u32,
    kept: u32,
}

impl Reasons {
    /// Logs this, unless too much was logged in this minute already.
    pub(crate) fn tell(&self, what: &dyn fmt::Display) {
        let now = Instant::now();
        let mut window = self.window.lock().unwrap_or_else(PoisonError::into_inner);
        let window = window.get_or_insert(Window { began: now, logged: 0, kept: 0 });
        if now.duration_since(window.began) >= WINDOW {
            if window.kept > 0 {
                tracing::warn!("suppressed {} similar lines in the last minute", window.kept);
            }
            *window = Window { began: now, logged: 0, kept: 0 };
        }
        if window.logged < LOGGED_MAX {
            window.logged += 1;
            tracing::warn!("{what}");
        } else {
            window.kept += 1;
        }
    }
}
