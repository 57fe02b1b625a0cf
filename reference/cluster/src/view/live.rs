//! Runs the view on a terminal.

use std::io;
use std::thread;

use crossterm::event::{self, Event, KeyEvent, KeyEventKind};
use ratatui::DefaultTerminal;
use tokio::sync::mpsc;

use super::{Choice, draw};
use crate::state::ClusterState;

/// An input event from the terminal.
#[derive(Debug)]
pub(crate) enum TerminalEvent {
    Key(KeyEvent),
    /// The view must be redrawn, for example after a resize.
    Redraw,
}

/// A terminal that the view owns until this is dropped.
pub(crate) struct Live {
    terminal: DefaultTerminal,
    pub(crate) choice: Choice,
}

impl Live {
    /// Takes over the terminal. It is restored on a panic.
    pub(crate) fn take() -> io::Result<Self> {
        Ok(Self { terminal: ratatui::try_init()?, choice: Choice::default() })
    }

    pub(crate) fn draw(&mut self, state: &ClusterState) -> io::Result<()> {
        let choice = &self.choice;
        self.terminal.draw(|frame| draw(frame, state, choice)).map(drop)
    }
}

impl Drop for Live {
    fn drop(&mut self) {
        ratatui::restore();
    }
}

/// Reads keys on a separate thread, until the receiver is dropped or the input ends.
pub(crate) fn keys() -> mpsc::Receiver<TerminalEvent> {
    let (sender, receiver) = mpsc::channel(16);
    thread::spawn(move || {
        while let Ok(event) = event::read() {
            let pressed = match event {
                Event::Key(key) if key.kind == KeyEventKind::Press => TerminalEvent::Key(key),
                Event::Resize(..) => TerminalEvent::Redraw,
                _ => continue,
            };
            if sender.blocking_send(pressed).is_err() {
                return;
            }
        }
    });
    receiver
}
