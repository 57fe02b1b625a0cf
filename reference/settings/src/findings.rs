//! Collects errors and warnings while a file is read.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use crate::{ConfigError, Fault, Place, Warning, properties};

/// The maximum size of a properties file.
pub const FILE_SIZE_MAX: u64 = 1 << 20;

/// How much of an invalid value a message shows.
const SHOWN_MAX: usize = 80;

/// The errors and warnings found in a file so far.
#[derive(Debug)]
pub struct Findings {
    file: String,
    faults: Vec<Fault>,
    warnings: Vec<Warning>,
}

/// Formats a value for a message.
pub fn shown(value: &str) -> String {
    match value.char_indices().nth(SHOWN_MAX) {
        None if value.is_empty() => "nothing".to_owned(),
        None => format!("{value:?}"),
        Some((end, _)) => format!("{:?} and more", &value[..end]),
    }
}

/// Reads a whole file. Returns its name for messages, and its bytes.
///
/// # Errors
/// If it cannot be read, or is too large for a properties file.
pub fn load(path: &Path) -> Result<(String, Vec<u8>), ConfigError> {
    let file = path.display().to_string();
    let refuse = |found: String, advice: &str| {
        let (expected, advice) = ("a property file of at most 1 MiB".to_owned(), advice.to_owned());
        let fault = Fault { place: Place::Unset, key: String::new(), found, expected, cure: advice };
        ConfigError { file: file.clone(), faults: vec![fault] }
    };
    let bytes = highwater_text::read_bytes(path, FILE_SIZE_MAX).map_err(|error| {
        let advice = match error.kind() {
            ErrorKind::NotFound => "Check the path.",
            ErrorKind::FileTooLarge => "Check that it is the right file.",
            _ => "Give a readable file.",
        };
        refuse(error.to_string(), advice)
    })?;
    Ok((file, bytes))
}

/// Whether the characters, read as bytes, are non-ASCII UTF-8.
fn is_misread_utf8(value: &str) -> bool {
    let bytes: Result<Vec<u8>, _> = value.chars().map(u8::try_from).collect();
    !value.is_ascii() && bytes.is_ok_and(|bytes| str::from_utf8(&bytes).is_ok())
}

impl Findings {
    /// Empty findings for the file named `file` in messages.
    pub fn of(file: &str) -> Self {
        Self { file: file.to_owned(), faults: Vec::new(), warnings: Vec::new() }
    }

    /// The file's name in messages.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns each key's last value, trimmed, and its place, reading the file's bytes and then `overrides`.
    /// `name` maps a key to its canonical spelling. Unreadable input is a fault, and superseded values get a
    /// warning.
    pub fn last_values(
        &mut self,
        bytes: &[u8],
        overrides: &[(String, String)],
        name: impl Fn(&str) -> &str,
    ) -> BTreeMap<String, (Place, String)> {
        let text = properties::decode(bytes).unwrap_or_else(|error| {
            self.fault(
                Place::Unset,
                "",
                error.to_string(),
                "a property file",
                "Check that it is the right file.",
            );
            String::new()
        });
        let (properties, malformed) = properties::parse_text(&text);
        for each in properties.iter().filter(|each| is_misread_utf8(&each.value)) {
            let message = "looks like UTF-8 but is read as ISO 8859-1, as Java does; write \\uXXXX escapes, or save the \
                           file with a byte-order mark";
            self.warn(Place::Line(each.line), &each.key, message);
        }
        for each in malformed {
            let advice = "Write a literal backslash twice.";
            let expected = "\\u and four hexadecimal digits";
            self.fault(Place::Line(each.line), "", shown(&each.found), expected, advice);
        }
        let in_file = properties.iter().map(|each| (Place::Line(each.line), &each.key, &each.value));
        let given = overrides.iter().zip(1..);
        let given = given.map(|((key, value), number)| (Place::Override(number), key, value));
        let mut last: BTreeMap<String, (Place, String)> = BTreeMap::new();
        for (place, key, value) in in_file.chain(given) {
            // No-break spaces come with text pasted from web pages; in UTF-8 their first byte reads as U+00C2.
            let key = name(key.trim_matches(['\u{a0}', '\u{c2}']));
            if let Some((earlier, _)) = last.insert(key.to_owned(), (place, value.trim().to_owned())) {
                self.warn_of_earlier(key, earlier, place);
            }
        }
        last
    }

    fn warn_of_earlier(&mut self, key: &str, earlier: Place, later: Place) {
        let message = match (earlier, later) {
            (Place::Line(_), Place::Line(later)) => {
                format!("is set again in line {later}, which takes precedence")
            }
            (Place::Override(_), Place::Override(_)) => "is given twice; the last value is used".to_owned(),
            // Overriding the file is what an override is for.
            _ => return,
        };
        self.warn(earlier, key, message);
    }

    /// Records an error.
    pub fn fault(
        &mut self,
        place: Place,
        key: &str,
        found: impl Into<String>,
        expected: impl Into<String>,
        advice: impl Into<String>,
    ) {
        let (found, expected, advice) = (found.into(), expected.into(), advice.into());
        self.faults.push(Fault { place, key: key.to_owned(), found, expected, cure: advice });
    }

    /// Records a warning.
    pub fn warn(&mut self, place: Place, key: &str, message: impl Into<String>) {
        let (file, key, message) = (self.file.clone(), key.to_owned(), message.into());
        self.warnings.push(Warning { file, place, key, message });
    }

    /// Whether any error has been recorded.
    pub fn has_faults(&self) -> bool {
        !self.faults.is_empty()
    }

    /// Returns the warnings, sorted by place.
    ///
    /// # Errors
    /// All faults, if there are any.
    pub fn finish(mut self) -> Result<Vec<Warning>, ConfigError> {
        if self.has_faults() {
            return Err(self.into_error());
        }
        self.warnings.sort_by_key(|warning| warning.place);
        Ok(self.warnings)
    }

    /// All faults, sorted by place.
    pub fn into_error(mut self) -> ConfigError {
        self.faults.sort_by(|one, other| (one.place, &one.key).cmp(&(other.place, &other.key)));
        ConfigError { file: self.file, faults: self.faults }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_value_holds_and_the_earlier_is_warned_of() {
        let mut findings = Findings::of("x");
        let overrides = [("a".to_owned(), "3".to_owned()), ("a".to_owned(), "4 ".to_owned())];
        let set =
            findings.last_values(b"a=1\nb=0\nA=2\n", &overrides, |key| if key == "A" { "a" } else { key });
        assert_eq!(set["a"], (Place::Override(2), "4".to_owned()));
        let warnings: Vec<String> = findings.finish().unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(
            warnings,
            [
                "x:1: a: is set again in line 3, which takes precedence",
                "--override: a: is given twice; the last value is used"
            ]
        );
    }

    #[test]
    fn files_as_editors_save_them_have_the_same_values() {
        let marked = "\u{feff}a=é\r\nb=2\r\n";
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [marked.as_bytes(), &utf16, b"a=\xe9\n\xef\xbb\xbfb=2", b"a=\xe9\r\xc2\xa0b=2"] {
            let mut findings = Findings::of("x");
            let set = findings.last_values(bytes, &[], |key| key);
            assert_eq!((set["a"].1.as_str(), &set["b"]), ("é", &(Place::Line(2), "2".to_owned())));
            assert_eq!(findings.finish().unwrap(), []);
        }
    }

    #[test]
    fn unmarked_utf8_is_read_as_java_reads_it_with_a_warning() {
        let mut findings = Findings::of("x");
        assert_eq!(findings.last_values("a=é".as_bytes(), &[], |key| key)["a"].1, "Ã©");
        assert!(findings.finish().unwrap()[0].message.contains("ISO 8859-1"));
    }

    #[test]
    fn endless_file_is_refused_at_the_limit() {
        assert!(load(Path::new("/dev/zero")).unwrap_err().to_string().contains("limit of 1 MiB"));
    }

    #[test]
    fn file_that_is_none_is_refused() {
        let error = load(Path::new("/nowhere/at/all")).unwrap_err().to_string();
        assert!(
            error.starts_with("/nowhere/at/all: found ") && error.ends_with("Check the path."),
            "{error}"
        );
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("large");
        std::fs::write(&path, vec![b'#'; (1 << 20) + 1]).unwrap();
        assert!(load(&path).unwrap_err().to_string().contains("found 1048577 bytes"));
    }
}
