//! Keeps names and errors from outside from steering a terminal.

use std::fmt;
use std::io::{self, Write};

use highwater_text::printable;

/// A tool's output. Each `write!` or `writeln!` with arguments gives at most one line of printable text.
///
/// Constant text and [`Write::write_all`] pass unchanged. They are for layout, and for record data that the user
/// asked for.
pub(crate) struct Printable<'a>(pub(crate) &'a mut dyn Write);

impl Write for Printable<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }

    fn write_fmt(&mut self, arguments: fmt::Arguments<'_>) -> io::Result<()> {
        if let Some(constant) = arguments.as_str() {
            return self.0.write_all(constant.as_bytes());
        }
        let text = arguments.to_string();
        let (line, end) = text.strip_suffix('\n').map_or((&text[..], ""), |line| (line, "\n"));
        write!(self.0, "{}{end}", printable(line))
    }
}

/// Prints a line after an empty one.
pub(crate) fn paragraph(out: &mut dyn Write, line: fmt::Arguments<'_>) -> io::Result<()> {
    writeln!(out)?;
    writeln!(out, "{line}")
}

/// A floating-point number as Java prints it, given its shortest form in scientific notation.
pub(crate) fn java_float(number: impl fmt::LowerExp + fmt::Debug) -> String {
    let scientific = format!("{number:e}");
    let Some((digits, exponent)) = scientific.split_once('e') else {
        return scientific.replace("inf", "Infinity");
    };
    match exponent.parse() {
        Ok(-3..7) => format!("{number:?}"),
        _ if digits.contains('.') => format!("{digits}E{exponent}"),
        _ => format!("{digits}.0E{exponent}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_arguments_are_escaped() {
        let (mut bytes, name) = (Vec::new(), String::from("a\x1b\n"));
        let out: &mut dyn Write = &mut Printable(&mut bytes);
        writeln!(out, "{name}").unwrap();
        write!(out, "\t\n\n").unwrap();
        out.write_all(name.as_bytes()).unwrap();
        assert_eq!(bytes, b"a\\u{1b}\\n\n\t\n\na\x1b\n");
    }

    #[test]
    fn floats_look_as_in_java() {
        let numbers = [0.0, -1.5, 0.001, 0.0001, 9_999_999.0, 1e7, 1.25e300, f64::NEG_INFINITY, f64::NAN];
        assert_eq!(
            numbers.map(java_float).join(" "),
            "0.0 -1.5 0.001 1.0E-4 9999999.0 1.0E7 1.25E300 -Infinity NaN"
        );
    }
}
