//! The lines of a server's log that a failure shows. A stack trace or a shutdown often follows the cause, and fills the last lines.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use highwater_supervisor::tail;

/// The number of lines to show from the end of a log.
const LINES_MAX: usize = 20;

/// Limits on the errors that are shown from further up.
const ERRORS_MAX: usize = 4;
const ERROR_CHARS_MAX: usize = 300;
const SEARCHED_MAX: u64 = 1 << 20;

/// The last lines, after the last errors above them. Those count from the position `start`, where the current process began to write.
pub(super) fn excerpt(log: &Path, start: u64) -> io::Result<Vec<String>> {
    let (tail, current) = (tail(log)?, read_from(log, start)?);
    let last = Vec::from_iter(tail.lines().skip(tail.lines().count().saturating_sub(LINES_MAX)));
    let mut above = Vec::from_iter(current.trim_end().lines());
    above.truncate(above.len().saturating_sub(last.len()));
    // Rust gives a panic's message on the next line.
    let continues_error = |at: usize| at > 0 && above[at - 1].ends_with(':') && tells_of_error(above[at - 1]);
    let errors =
        Vec::from_iter((0..above.len()).filter(|at| tells_of_error(above[*at]) || continues_error(*at)));
    let mut shown = Vec::new();
    for (number, &at) in errors.iter().enumerate().skip(errors.len().saturating_sub(ERRORS_MAX)) {
        shown.push(above[at].chars().filter(|it| !it.is_control()).take(ERROR_CHARS_MAX).collect());
        if errors.get(number + 1).copied().unwrap_or(above.len()) > at + 1 {
            shown.push("…".to_owned());
        }
    }
    shown.extend(last.into_iter().map(str::to_owned));
    Ok(shown)
}

/// A log that is shorter than `start` has been begun anew.
fn read_from(log: &Path, start: u64) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    let length = file.metadata()?.len();
    let start = if start > length { 0 } else { start };
    file.seek(SeekFrom::Start(start.max(length.saturating_sub(SEARCHED_MAX))))?;
    file.take(SEARCHED_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// By the usual log levels, and by how Java, Go, Rust and C report a crash.
fn tells_of_error(line: &str) -> bool {
    const WORDS: [&str; 7] = [
        "ERROR",
        "FATAL",
        "level=error",
        "level=fatal",
        "\"level\":\"error\"",
        "\"level\":\"fatal\"",
        " panicked at ",
    ];
    const STARTS: [&str; 6] =
        ["Caused by: ", "Exception in thread", "panic: ", "fatal error: ", "error: ", "terminate called"];
    // A level stands alone, unlike the end of KAFKA_STORAGE_ERROR.
    let is_alone = |(at, word): (usize, &str)| {
        !line[..at].ends_with('_') && !line[at + word.len()..].starts_with(['_', 'S'])
    };
    let class = line.split(':').next().unwrap_or_default();
    WORDS.iter().any(|word| line.match_indices(word).any(is_alone))
        || STARTS.iter().any(|start| line.starts_with(start))
        || !class.contains(char::is_whitespace) && (class.ends_with("Exception") || class.ends_with("Error"))
}

#[cfg(test)]
mod tests {
    use highwater_supervisor::Scratch;

    use super::*;

    /// What is shown of these lines, if a process wrote them after `earlier`, and then `noise` others.
    fn shown(earlier: &str, lines: &str, noise: usize) -> String {
        let folder = Scratch::new("hw-excerpt-").unwrap();
        let log = folder.path().join("n1.log");
        std::fs::write(&log, format!("{earlier}{lines}{}", "INFO closing\n".repeat(noise))).unwrap();
        let all = excerpt(&log, earlier.len() as u64).unwrap();
        let (cause, last) = all.split_at(all.len() - noise.min(LINES_MAX));
        assert!(last.iter().all(|line| line == "INFO closing"), "{all:?}");
        cause.join("|")
    }

    #[test]
    fn cause_is_shown_however_much_follows() {
        for (lines, expected) in [
            (
                "1 ERROR exiting\njava.lang.RuntimeException: no\n\tat A.a\nCaused by: java.io.EOFException\n\tat B.b\n",
                "1 ERROR exiting|java.lang.RuntimeException: no|…|Caused by: java.io.EOFException|…",
            ),
            ("panic: nil map\r\n\r\ngoroutine 1\r\n", "panic: nil map|…"),
            (
                "thread 'a' panicked at b.rs:1:1:\nno row\n   0: c\n",
                "thread 'a' panicked at b.rs:1:1:|no row|…",
            ),
            ("INFO got KAFKA_STORAGE_ERROR\nINFO ERRORS=0\nWARN retrying an IOException\n", ""),
        ] {
            for noise in [LINES_MAX + 1, 5000] {
                assert_eq!(shown("", lines, noise), expected);
            }
        }
    }

    #[test]
    fn no_line_is_shown_twice() {
        assert_eq!(shown("", "ERROR one\nERROR two\n", LINES_MAX - 1), "ERROR one|ERROR two");
    }

    #[test]
    fn only_the_last_errors_of_the_current_process_are_shown() {
        assert_eq!(shown("ERROR Address already in use\n", "INFO starting\n", LINES_MAX), "");
        let errors = String::from_iter((1..=6).map(|number| format!("ERROR {number}\n")));
        assert_eq!(shown("", &errors, LINES_MAX), "ERROR 3|ERROR 4|ERROR 5|ERROR 6");
    }
}
