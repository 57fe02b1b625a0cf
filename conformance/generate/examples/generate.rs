//! `generate [--check] [MODEL…]`, run in the repository's root, rewrites the files in `conformance/generated`.
//! With `--check` it writes nothing, and fails if one is out of date.

use std::error::Error;
use std::fs;
use std::io::{self, Write};

use highwater_conformance_generate::GENERATORS;

fn main() -> Result<(), Box<dyn Error>> {
    let (check, models): (Vec<String>, Vec<String>) =
        std::env::args().skip(1).partition(|word| word == "--check");
    let known: Vec<&str> = GENERATORS.iter().map(|(model, _)| *model).collect();
    if let Some(unknown) = models.iter().find(|model| !known.contains(&model.as_str())) {
        return Err(format!("there is no generator for {unknown}; there are {}", known.join(", ")).into());
    }
    for (model, generate) in GENERATORS {
        if !models.is_empty() && !models.iter().any(|wanted| wanted == model) {
            continue;
        }
        let path = format!("conformance/generated/{model}.scenarios");
        let old = fs::read_to_string(&path)
            .map_err(|error| format!("{path}: {error}; run this in the repository's root"))?;
        let set = generate()?;
        writeln!(io::stdout(), "{model}: {} scenarios, {} classes", set.scenarios.len(), set.classes.len())?;
        let new = set.to_string();
        if new != old && !check.is_empty() {
            return Err(format!("{path} is out of date; run .ci/generate {model}").into());
        } else if new != old {
            fs::write(&path, new)?;
        }
    }
    Ok(())
}
