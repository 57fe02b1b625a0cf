//! The values of `[vars]`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, absolute};

use super::file::{File, TextOr, Variable};
use super::scope::BUILT_IN;
use super::template::{Output, PlaceholderError, Purpose};

/// Resolves all variables, including `here` and `highwater`. `given` takes precedence over the environment.
pub(super) fn resolve(
    file: &File,
    here: &Path,
    given: &[(&str, &Path)],
) -> Result<BTreeMap<String, String>, String> {
    let program = std::env::current_exe().map_err(|error| format!("finding this program: {error}"))?;
    let own = [("here", here), ("highwater", &program)];
    let own = BTreeMap::from(own.map(|(name, path)| (name.to_owned(), path.display().to_string())));
    let mut all = own.clone();
    for (name, variable) in &file.vars {
        if BUILT_IN.contains(&name.as_str()) || name.contains('.') {
            return Err(format!("vars.{name}: the name is built in or has a dot; choose another"));
        }
        let variable = match variable {
            TextOr::Text(text) => Variable { default: Some(text.clone()), ..Variable::default() },
            TextOr::Other(variable) => variable.clone(),
        };
        let given = given.iter().find(|(of, _)| of == name).map(|(_, path)| path.display().to_string());
        let env = variable.env.as_ref().filter(|_| given.is_none());
        let help =
            variable.help.clone().or_else(|| env.map(|env| format!("set the environment variable {env}")));
        let help = help.map(|help| format!("; {help}")).unwrap_or_default();
        let value = value(&variable, given, here, &own).map_err(|why| format!("vars.{name}: {why}{help}"))?;
        all.insert(name.clone(), value);
    }
    Ok(all)
}

fn value(
    variable: &Variable,
    given: Option<String>,
    here: &Path,
    own: &BTreeMap<String, String>,
) -> Result<String, String> {
    let set = || std::env::var_os(variable.env.as_ref()?).filter(|value| !value.is_empty());
    let set = given.or_else(|| set().map(|value| value.to_string_lossy().into_owned()));
    let (value, base) = match (set, &variable.default, &variable.env) {
        (Some(value), ..) => (value, Path::new("")),
        (None, Some(default), _) => (filled(default, own)?, here),
        (None, None, Some(env)) => return Err(format!("{env} is not set, and there is no default")),
        (None, None, None) => return Err("it needs the key `env` or `default`".to_owned()),
    };
    if !variable.path && variable.contains.is_none() {
        return Ok(value);
    }
    let path = absolute(base.join(&value)).map_err(|error| format!("{value:?}: {error}"))?;
    // Strip any trailing slash.
    let path = path.components().as_path();
    match &variable.contains {
        Some(pattern) if !contains(path, pattern) => Err(format!("found no {pattern} in {}", path.display())),
        None if !path.exists() => Err(format!("{} does not exist", path.display())),
        _ => Ok(path.display().to_string()),
    }
}

/// Fills in a template that does not depend on a cluster.
pub(super) fn filled(template: &str, own: &BTreeMap<String, String>) -> Result<String, String> {
    let mut output = Output::new(Purpose::Word);
    let filled = output.template(template, |output, name, written| {
        let why = format!("has no value here; available: {}", Vec::from_iter(own.keys().cloned()).join(", "));
        output.value(own.get(name).ok_or_else(|| PlaceholderError { written: written.to_owned(), why })?);
        Ok(())
    });
    filled.map(|()| output.text).map_err(|mistake| format!("{} {}", mistake.written, mistake.why))
}

/// Whether a directory has a file that matches `pattern`, in which `*` matches any text.
fn contains(directory: &Path, pattern: &str) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| matches(&entry.file_name().to_string_lossy(), pattern))
}

fn matches(name: &str, pattern: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return name == pattern };
    let Some(name) = name.strip_prefix(start) else { return false };
    (0..=name.len()).filter_map(|skipped| name.get(skipped..)).any(|end| matches(end, rest))
}
