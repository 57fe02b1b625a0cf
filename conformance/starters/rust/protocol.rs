//! Highwater's adapter protocol: one JSON request per line on standard input, and one answer per line on
//! standard output. Nothing else may be printed there, so send your library's log to standard error.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde_json::{Value, json};

/// An error answer: its kind ("refused", "in-doubt" or "unsupported") and a message.
pub struct Fault(pub &'static str, pub String);

pub fn refused(message: impl Into<String>) -> Fault {
    Fault("refused", message.into())
}

/// Reads a field that the protocol defines as a string.
pub fn text(field: &Value) -> String {
    field.as_str().expect("a string").to_owned()
}

/// Answers requests until the suite sends `bye`.
pub fn serve(
    name: &str,
    capabilities: &[&str],
    mut handle: impl FnMut(&str, &Value) -> Result<Value, Fault>,
) -> io::Result<()> {
    for line in io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let act = text(&request["do"]);
        let result = match act.as_str() {
            "hello" => Ok(json!({"version": 1, "name": name, "capabilities": capabilities})),
            "bye" => Ok(Value::Null),
            // A panic is a failure of the adapter or the library. The next `build` starts afresh.
            act => catch_unwind(AssertUnwindSafe(|| handle(act, &request))).unwrap_or_else(|panic| {
                let message = panic.downcast_ref::<String>().map(String::as_str);
                let message = message.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
                Err(Fault("broken", format!("panic: {message}")))
            }),
        };
        let answer = match result {
            Ok(result) => json!({"id": request["id"], "ok": result}),
            Err(Fault(kind, message)) => {
                json!({"id": request["id"], "error": {"kind": kind, "message": message}})
            }
        };
        writeln!(io::stdout(), "{answer}")?;
        if act == "bye" {
            break;
        }
    }
    Ok(())
}
