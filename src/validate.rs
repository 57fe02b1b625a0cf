//! `highwater validate`: checks whether a recorded trace is a behaviour of the model.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use highwater_conformance_suite::admission::stream::{self, Document, Lines, Verdict};
use highwater_conformance_suite::admission::{Admission, MODEL_EVENTS_MAX, Trace, admit};
use highwater_model::kraft::Rules;

use crate::arguments::ValidateArguments;
use crate::input;
use crate::output::{self, Exit, Failure};

/// How much of a file is read to detect its format.
const START_BYTES: u64 = 1 << 16;

enum Source {
    Lines(Lines),
    /// A whole document, with its text.
    Document(Document, Vec<u8>),
}

struct Validated {
    events: usize,
    text: String,
    json: serde_json::Value,
    exit: Exit,
}

pub(crate) fn run(arguments: &ValidateArguments) -> Result<Exit, Failure> {
    let (mut files, mut whole) = (Vec::new(), None);
    for path in &arguments.traces {
        match open(path)? {
            Source::Lines(lines) => files.push(lines),
            Source::Document(document, text) if arguments.traces.len() == 1 => whole = Some((document, text)),
            Source::Document(..) => {
                let path = path.display();
                return Err(Failure::usage(format!(
                    "{path}: is a whole trace; give it alone. Only JSON Lines files can be merged"
                )));
            }
        }
    }
    let [json] = output::open_all([("--json", &arguments.json)])?;
    let judged = match whole {
        Some((document, text)) => judge_document(&document, &text),
        None => Validated::from(stream::check_lines(files).map_err(bad_lines)?),
    };
    let text = format!("{} events, model {}: {}\n", judged.events, arguments.model, judged.text.trim_end());
    output::report(json.as_ref(), &judged.json, &text)?;
    Ok(judged.exit)
}

/// Like [`admit`], but a long trace is not parsed into a [`Trace`], which is slow and lacks the newer fields.
fn judge_document(document: &Document, text: &[u8]) -> Validated {
    let (events, verdict) = (document.events.len(), stream::check_document(document));
    if (events <= MODEL_EVENTS_MAX || matches!(verdict, Verdict::Incomplete { .. }))
        && let Ok(trace) = serde_json::from_slice::<Trace>(text)
    {
        let admission = admit(&trace, Rules::default());
        let exit = match admission {
            Admission::Admitted { .. } => Exit::Holds,
            Admission::Refused { .. } => Exit::Violated,
            Admission::Incomplete { .. } => Exit::Incomplete,
        };
        return Validated { events, text: admission.to_string(), json: serde_json::json!(admission), exit };
    }
    Validated { events, ..verdict.into() }
}

impl From<Verdict> for Validated {
    fn from(verdict: Verdict) -> Self {
        // Readers of the JSON also get the fields of an `Admission`.
        let mut json = serde_json::json!(verdict);
        let exit = match &verdict {
            Verdict::Admitted { .. } => {
                json["states"] = 1.into();
                Exit::Holds
            }
            Verdict::Refused { .. } => {
                json["possible"] = serde_json::json!([]);
                Exit::Violated
            }
            Verdict::Incomplete { .. } => Exit::Incomplete,
        };
        Self { events: verdict.events(), text: verdict.to_string(), json, exit }
    }
}

fn open(path: &Path) -> Result<Source, Failure> {
    let name = path.display().to_string();
    let refused = |error: &dyn Display| {
        Failure::usage(format!(
            "{name}: cannot be read: {error}; give a trace in the format of specs/trace.schema.json or \
             specs/traces.md, such as the output of `highwater replay SCENARIO --target reference --events FILE`"
        ))
    };
    let lines = |reader: Box<dyn Read>| Lines::open(&name, reader).map(Source::Lines).map_err(bad_lines);
    let mut reader: Box<dyn Read> = match name.as_str() {
        "-" => Box::new(io::stdin()),
        _ => Box::new(File::open(path).map_err(|error| refused(&error))?),
    };
    let mut bytes = Vec::new();
    reader.by_ref().take(START_BYTES).read_to_end(&mut bytes).map_err(|error| refused(&error))?;
    if stream::is_lines(&bytes) {
        return lines(Box::new(Cursor::new(bytes).chain(reader)));
    }
    reader.take(input::LARGE).read_to_end(&mut bytes).map_err(|error| refused(&error))?;
    if bytes.len() as u64 > input::LARGE {
        return Err(refused(&format!(
            "it is over the limit of {} MiB; JSON Lines traces have no such limit",
            input::LARGE >> 20
        )));
    }
    // Decoding takes longer than checking, and plain UTF-8 needs none.
    if let Ok(document) = Document::parse(&bytes) {
        return Ok(Source::Document(document, bytes));
    }
    let bytes = highwater_text::decode(&bytes).map_err(|error| refused(&error))?.into_bytes();
    if stream::is_lines(&bytes) {
        return lines(Box::new(Cursor::new(bytes)));
    }
    Ok(Source::Document(Document::parse(&bytes).map_err(|error| refused(&error))?, bytes))
}

fn bad_lines(error: String) -> Failure {
    Failure::usage(format!("{error}; specs/traces.md describes the format"))
}
