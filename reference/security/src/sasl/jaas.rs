//! `sasl.jaas.config`: `MODULE FLAG KEY="VALUE" …;`, and JAAS files, which have such lines in sections. Errors
//! quote nothing of them.

use crate::Settings;
use crate::settings::without_package;

pub(super) const KEY: &str = "sasl.jaas.config";
const MODULES: [&str; 3] = ["PlainLoginModule", "ScramLoginModule", "OAuthBearerLoginModule"];
const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

enum Token {
    Word(String),
    Equals,
    End,
    Open,
    Close,
}

/// The options of the login module; none if the key is not set.
pub(crate) fn options(settings: &Settings) -> Result<Settings, String> {
    use Token::{End, Word};
    let Some(text) = settings.get(KEY) else { return Ok(Settings::default()) };
    let malformed = || {
        format!("{KEY}: expected one login module, as in MODULE required KEY=\"VALUE\"; with the semicolon")
    };
    let tokens = tokens(text, false).ok_or_else(malformed)?;
    let [Word(module), Word(flag), options @ .., End] = &tokens[..] else { return Err(malformed()) };
    if !MODULES.contains(&without_package(module)) {
        return Err(format!(
            "{KEY}: this login module is not supported: use Kafka's {}",
            MODULES.join(" or ")
        ));
    }
    module_options(flag, options).ok_or_else(malformed)
}

/// A section of a JAAS file.
pub(crate) struct Section {
    pub(crate) name: String,
    /// Each login module's class and options.
    pub(crate) modules: Vec<(String, Settings)>,
}

/// Parses a JAAS file.
pub(crate) fn sections(text: &str) -> Result<Vec<Section>, String> {
    use Token::{Close, End, Open, Word};
    let tokens = tokens(text, true).ok_or("a quote or a comment is not closed")?;
    let (mut rest, mut sections) = (&tokens[..], Vec::<Section>::new());
    while !rest.is_empty() {
        let number = sections.len() + 1;
        let malformed = || {
            format!(
                "section {number}: expected NAME {{ MODULE required KEY=\"VALUE\"; }}; with both semicolons"
            )
        };
        let close = rest.iter().position(|token| matches!(token, Close)).ok_or_else(malformed)?;
        let ([Word(name), Open, body @ ..], [Close, End, after @ ..]) = rest.split_at(close) else {
            return Err(malformed());
        };
        if sections.iter().any(|section| section.name == *name) {
            return Err(format!("section {number} has the name of an earlier one: remove one of them"));
        }
        let modules = body.split_inclusive(|token| matches!(token, End)).map(|line| match line {
            [Word(module), Word(flag), options @ .., End] => {
                Some((module.clone(), module_options(flag, options)?))
            }
            _ => None,
        });
        sections.push(Section {
            name: name.clone(),
            modules: modules.collect::<Option<_>>().ok_or_else(malformed)?,
        });
        rest = after;
    }
    Ok(sections)
}

fn module_options(flag: &str, options: &[Token]) -> Option<Settings> {
    use Token::{Equals, Word};
    let options = options.chunks(3).map(|option| match option {
        [Word(key), Equals, Word(value)] => Some((key, value)),
        _ => None,
    });
    let is_flag = FLAGS.contains(&flag.to_ascii_lowercase().as_str());
    options.collect::<Option<_>>().filter(|_| is_flag)
}

fn tokens(mut rest: &str, has_sections: bool) -> Option<Vec<Token>> {
    let marks = if has_sections { "=;\"'{}" } else { "=;\"'" };
    let mut tokens = Vec::new();
    loop {
        let mut letters = rest.chars();
        match letters.next() {
            None => return Some(tokens),
            Some('=') => tokens.push(Token::Equals),
            Some(';') => tokens.push(Token::End),
            Some('{') if has_sections => tokens.push(Token::Open),
            Some('}') if has_sections => tokens.push(Token::Close),
            Some(quote @ ('"' | '\'')) => tokens.push(Token::Word(quoted(&mut letters, quote)?)),
            Some(_) if rest.starts_with("/*") => letters = rest[2..].split_once("*/")?.1.chars(),
            Some(_) if rest.starts_with("//") => {
                letters = rest.split_once('\n').unwrap_or_default().1.chars()
            }
            Some(letter) if letter.is_whitespace() => {}
            Some(_) => {
                let end = rest.find(|letter: char| letter.is_whitespace() || marks.contains(letter));
                let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
                tokens.push(Token::Word(word.to_owned()));
                letters = after.chars();
            }
        }
        rest = letters.as_str();
    }
}

/// Reads up to the closing quote, with the escapes of C.
fn quoted(letters: &mut std::str::Chars<'_>, quote: char) -> Option<String> {
    let mut word = String::new();
    loop {
        let letter = letters.next()?;
        if letter == quote {
            return Some(word);
        }
        if letter != '\\' {
            word.push(letter);
            continue;
        }
        let rest = letters.as_str();
        let digits = rest.bytes().take(3).take_while(u8::is_ascii_digit).count();
        let octal =
            (1..=digits).rev().find_map(|count| Some((u8::from_str_radix(&rest[..count], 8).ok()?, count)));
        if let Some((code, count)) = octal {
            word.push(code.into());
            *letters = rest[count..].chars();
        } else {
            let escaped = letters.next()?;
            word.push(
                "abtnvfr"
                    .chars()
                    .zip('\x07'..)
                    .find(|(name, _)| *name == escaped)
                    .map_or(escaped, |(_, code)| code),
            );
        }
    }
}
