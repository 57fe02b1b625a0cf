//! Text with `{{placeholders}}`.

/// What the text is rendered for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// An argument, a path or the value of a variable.
    Word,
    File,
    /// Values are quoted, so that the shell reads them literally.
    Shell,
}

/// A placeholder that cannot be filled in.
#[derive(Debug)]
pub(crate) struct PlaceholderError {
    /// The placeholder as written.
    pub(crate) written: String,
    pub(crate) why: String,
}

/// The shell's quoting state after the text so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Within {
    Nothing,
    SingleQuotes,
    DoubleQuotes,
    Comment,
}

/// The text being rendered.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) text: String,
    pub(crate) purpose: Purpose,
    within: Within,
    is_escaped: bool,
}

impl Output {
    pub(crate) fn new(purpose: Purpose) -> Self {
        Self { text: String::new(), purpose, within: Within::Nothing, is_escaped: false }
    }

    /// Adds a template. `fill` adds the value of a placeholder, given its name and its text as written.
    pub(crate) fn template(
        &mut self,
        mut rest: &str,
        mut fill: impl FnMut(&mut Self, &str, &str) -> Result<(), PlaceholderError>,
    ) -> Result<(), PlaceholderError> {
        while let Some(start) = rest.find("{{") {
            self.literal(&rest[..start]);
            rest = &rest[start..];
            let (literal, taken) = if rest.starts_with("{{{{") {
                ("{{", 4)
            } else if rest.starts_with("{{{") {
                ("{", 1)
            } else {
                let line = rest.lines().next().unwrap_or(rest);
                let end = line.find("}}").ok_or_else(|| PlaceholderError {
                    written: line.to_owned(),
                    why: "has no closing }}; write {{{{ for a literal {{".to_owned(),
                })?;
                fill(self, line[2..end].trim(), &line[..end + 2])?;
                ("", end + 2)
            };
            self.literal(literal);
            rest = &rest[taken..];
        }
        self.literal(rest);
        Ok(())
    }

    /// Adds literal text from the launch file.
    pub(crate) fn literal(&mut self, text: &str) {
        for c in text.chars() {
            let starts_word = self.text.chars().next_back().is_none_or(char::is_whitespace);
            match (self.within, c) {
                _ if self.is_escaped => self.is_escaped = false,
                (Within::Nothing | Within::DoubleQuotes, '\\') => self.is_escaped = true,
                (Within::Nothing, '\'') => self.within = Within::SingleQuotes,
                (Within::Nothing, '"') => self.within = Within::DoubleQuotes,
                (Within::Nothing, '#') if starts_word => self.within = Within::Comment,
                (Within::SingleQuotes, '\'') | (Within::DoubleQuotes, '"') | (Within::Comment, '\n') => {
                    self.within = Within::Nothing;
                }
                _ => {}
            }
            self.text.push(c);
        }
    }

    /// Adds the value of a placeholder.
    pub(crate) fn value(&mut self, value: &str) {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:,=@+%".contains(c);
        let single_quoted = || value.replace('\'', r"'\''");
        let text = match self.within {
            _ if self.purpose != Purpose::Shell => value.to_owned(),
            Within::Nothing if !value.is_empty() && value.chars().all(is_plain) => value.to_owned(),
            Within::Nothing => format!("'{}'", single_quoted()),
            Within::SingleQuotes => single_quoted(),
            Within::DoubleQuotes => format!("\"'{}'\"", single_quoted()),
            Within::Comment => String::new(),
        };
        self.text.push_str(&text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(purpose: Purpose, template: &str, value: &str) -> Result<String, PlaceholderError> {
        let mut output = Output::new(purpose);
        output.template(template, |output, _, _| {
            output.value(value);
            Ok(())
        })?;
        Ok(output.text)
    }

    #[test]
    fn shell_reads_a_value_as_it_is_in_any_quotes() {
        let value = "it's \"$HOME\" `id` \\ *;\n#";
        let template = "# don't {{x}}\nprintf '%s|' {{x}} '<{{x}}>' \"<{{ x }}>\" \\'{{x}}";
        let script = filled(Purpose::Shell, template, value).unwrap();
        let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{value}|<{value}>|<{value}>|'{value}|"));
    }

    #[test]
    fn braces_of_other_languages_stay() {
        let text =
            filled(Purpose::File, r#"{"a": {"b": {{x}}}} ${HOME} {{{x}}: 1} {{{{.Name}}"#, "7").unwrap();
        assert_eq!(text, r#"{"a": {"b": 7}} ${HOME} {7: 1} {{.Name}}"#);
        assert_eq!(filled(Purpose::File, "a {{x} b\n}}", "7").unwrap_err().written, "{{x} b");
    }
}
