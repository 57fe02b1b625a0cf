//! The lines of a server's log that a failure shows. A stack trace or a shutdown often follows the cause, and fills the last lines.

use std::fs::File;
use std::io;
use std::path::Path;

use super::logs::read_at;

/// Limits on the lines that are shown from the end of a log.
const LINES_MAX: usize = 20;
const LAST_BYTES_MAX: usize = 3000;

/// Limits on the errors that are shown from further up.
const ERRORS_MAX: usize = 4;
const ERROR_CHARS_MAX: usize = 300;
const SEARCHED_MAX: u64 = 1 << 20;

/// The last lines, after the last errors above them. Those count from the position `start`, where the current process began to write.
/// So do the last lines if the log `is_appended` to. Any other may have been written anew, up to the same length.
pub(super) fn excerpt(log: &Path, start: u64, is_appended: bool) -> io::Result<Vec<String>> {
    let file = File::open(log)?;
    let length = file.metadata()?.len();
    // A log that is shorter than `start` has been begun anew.
    let start = if start > length { 0 } else { start };
    let from = length.saturating_sub(SEARCHED_MAX).max(if is_appended { start } else { 0 });
    let bytes = read_at(&file, from, SEARCHED_MAX)?;
    let bytes = bytes.trim_ascii_end();
    let (above, last) = bytes.split_at(start_of_last_lines(bytes));
    let skipped = start.saturating_sub(from) as usize;
    let mut shown = last_errors(&String::from_utf8_lossy(above.get(skipped..).unwrap_or_default()));
    shown.extend(String::from_utf8_lossy(last).lines().map(|line| printable(line).collect()));
    Ok(shown)
}

/// Only a last line that exceeds the limit by itself loses its beginning.
fn start_of_last_lines(bytes: &[u8]) -> usize {
    let first = bytes.len().saturating_sub(LAST_BYTES_MAX);
    let starts = (first..bytes.len()).rev().filter(|&at| at == 0 || bytes[at - 1] == b'\n');
    starts.take(LINES_MAX).last().unwrap_or(first)
}

/// An ellipsis stands for the lines that follow each.
fn last_errors(text: &str) -> Vec<String> {
    let lines = Vec::from_iter(text.lines());
    // Rust gives a panic's message on the next line.
    let continues_error = |at: usize| at > 0 && lines[at - 1].ends_with(':') && tells_of_error(lines[at - 1]);
    let errors =
        Vec::from_iter((0..lines.len()).filter(|at| tells_of_error(lines[*at]) || continues_error(*at)));
    let mut shown = Vec::new();
    for (number, &at) in errors.iter().enumerate().skip(errors.len().saturating_sub(ERRORS_MAX)) {
        shown.push(printable(lines[at]).take(ERROR_CHARS_MAX).collect());
        if errors.get(number + 1).copied().unwrap_or(lines.len()) > at + 1 {
            shown.push("…".to_owned());
        }
    }
    shown
}

fn printable(line: &str) -> impl Iterator<Item = char> {
    line.chars().filter(|it| !it.is_control() || *it == '\t')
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
    // A level stands alone, unlike the end of KAFKA_STORAGE_ERROR. A colour's code may come right before it, and ends in `m`.
    let is_in_name = |it: char| it == '_' || it.is_ascii_uppercase();
    let is_alone = |(at, word): (usize, &str)| {
        let is_joined = line[..at].ends_with(is_in_name) || line[at + word.len()..].starts_with(is_in_name);
        !is_joined || !word.chars().all(is_in_name)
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
        let all = excerpt(&log, earlier.len() as u64, false).unwrap();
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
            ("\x1b[31mERROR\x1b[0m no\n", "[31mERROR[0m no|…"),
            ("INFO got KAFKA_STORAGE_ERROR\nINFO ERRORS=0\nWARN retrying an IOException\n", ""),
            ("INFO state ERRORED\nINFO rcode NOERROR\nINFO NONFATAL\n", ""),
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
    fn long_lines_leave_room_for_fewer() {
        let long = "x".repeat(LAST_BYTES_MAX - 5);
        assert_eq!(shown("", &format!("ERROR one\nINFO two\n{long}\n\n"), 0), format!("ERROR one|…|{long}"));
        assert_eq!(
            shown("", &format!("ERROR one\n{long}{long}12345\n"), 0),
            format!("ERROR one|…|{long}12345")
        );
        assert_eq!(shown("", "", 0), "");
    }

    #[test]
    fn log_that_was_begun_anew_counts_from_its_beginning() {
        let folder = Scratch::new("hw-excerpt-").unwrap();
        let log = folder.path().join("n1.log");
        std::fs::write(&log, format!("ERROR now\n{}", "INFO closing\n".repeat(LINES_MAX))).unwrap();
        assert_eq!(excerpt(&log, 5000, true).unwrap()[0], "ERROR now");
    }

    #[test]
    fn last_lines_of_an_earlier_process_are_shown_only_if_the_log_may_be_new() {
        let folder = Scratch::new("hw-excerpt-").unwrap();
        let log = folder.path().join("n1.log");
        std::fs::write(&log, "earlier\nnow\n").unwrap();
        assert_eq!(excerpt(&log, 8, true).unwrap(), ["now"]);
        assert_eq!(excerpt(&log, 8, false).unwrap(), ["earlier", "now"]);
    }

    #[test]
    fn only_the_last_errors_of_the_current_process_are_shown() {
        assert_eq!(shown("ERROR Address already in use\n", "INFO starting\n", LINES_MAX), "");
        let earlier = "ERROR earlier\n".repeat(SEARCHED_MAX as usize / 10);
        assert_eq!(shown(&earlier, "ERROR now\n", LINES_MAX), "ERROR now");
        let errors = String::from_iter((1..=6).map(|number| format!("ERROR {number}\n")));
        assert_eq!(shown("", &errors, LINES_MAX), "ERROR 3|ERROR 4|ERROR 5|ERROR 6");
    }
}
