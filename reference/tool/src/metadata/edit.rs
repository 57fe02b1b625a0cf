//! The interactive shell, with line editing, history, and completion of commands and paths.

use std::io::Write;

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{Context, Editor, Helper};

use super::command::{Outcome, Shell};
use crate::{ExitKind, ToolError};

/// The line editor's callbacks.
struct EditorHelper(Shell);

impl Completer for EditorHelper {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.0.complete(line.get(..position).unwrap_or(line)))
    }
}

impl Hinter for EditorHelper {
    type Hint = String;
}

impl Highlighter for EditorHelper {}

impl Validator for EditorHelper {}

impl Helper for EditorHelper {}

/// Reads lines from the terminal until end of input or `exit`.
pub(super) fn run(shell: Shell, out: &mut dyn Write) -> Result<ExitKind, ToolError> {
    let broken = |error: ReadlineError| {
        ToolError::Refused(format!(
            "the terminal: {error}. Pass commands on standard input, or after the options."
        ))
    };
    let mut editor: Editor<EditorHelper, DefaultHistory> = Editor::new().map_err(broken)?;
    editor.set_helper(Some(EditorHelper(shell)));
    writeln!(out, "[ Highwater Metadata Shell ]")?;
    loop {
        out.flush()?;
        let line = match editor.readline(">> ") {
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(ExitKind::Success),
            Err(error) => return Err(broken(error)),
        };
        // Run the line even if it cannot be added to the history.
        let _ = editor.add_history_entry(line.as_str());
        let Some(EditorHelper(shell)) = editor.helper_mut() else { return Ok(ExitKind::Success) };
        shell.width = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
        if shell.run_line(&line, out)? == Outcome::Exit {
            return Ok(ExitKind::Success);
        }
    }
}
