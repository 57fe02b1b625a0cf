//! Holds the direction of the conformance suite's imports, and keeps its checks in one place.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::{between, defined, files, is_clause, read, root};

const SUITE: &str = "conformance/suite/src";

/// The suite's modules with their layers, from the table in its `lib.rs`, lowest first.
fn layers() -> Vec<(String, String)> {
    let source = read(&root().join(SUITE).join("lib.rs"));
    let row = |line: &str| {
        let mut cells = line.strip_prefix("//! | ")?.split(" | ");
        let layer = cells.next()?.to_owned();
        Some((between(cells.next()?, "`", "`")?.to_owned(), layer))
    };
    source.lines().filter_map(row).collect()
}

/// The source files below a folder, each without its comments, tests and imports for documentation.
fn code(folder: &str) -> Vec<(PathBuf, String)> {
    let mut paths = files(&root().join(folder), ".rs");
    paths
        .retain(|path| !path.strip_prefix(root()).is_ok_and(|path| path.to_string_lossy().contains("tests")));
    let code = |path: &Path| {
        let source =
            read(path).replace("#[cfg(doc)]\nuse", "//").replace("pub(crate) mod testing {", "mod tests {");
        let lines = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().lines();
        lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
    };
    paths.into_iter().map(|path| (path.clone(), code(&path))).collect()
}

/// The names at the crate's root that code refers to, from a module that lies `depth` levels below it.
fn names_at_the_root(code: &str, depth: usize) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for prefix in ["crate::".to_owned(), "super::".repeat(depth)] {
        for rest in code.split(&prefix).skip(1) {
            let mut starts = vec![0];
            let mut open = 0;
            for (at, character) in rest.char_indices().take_while(|_| rest.starts_with('{')) {
                open += i32::from(character == '{') - i32::from(character == '}');
                match (open, character) {
                    (0, _) => break,
                    (1, '{' | ',') => starts.push(at + 1),
                    _ => {}
                }
            }
            let name = |start: usize| {
                rest[start..].trim_start().split(|c: char| c != '_' && !c.is_alphanumeric()).next()
            };
            names.extend(starts.into_iter().filter_map(name).filter(|name| !name.is_empty()));
        }
    }
    names
}

#[test]
fn imports_are_found_however_they_are_written() {
    let code = "use crate::{a, b::{c, d}};\nuse super::super::e::F;\nuse super::g;\nlet x = crate::h::i();";
    assert_eq!(names_at_the_root(code, 2), ["a", "b", "e", "h"].into());
}

#[test]
fn no_import_runs_against_the_layers() {
    let layers = layers();
    let place = |module: &str| layers.iter().position(|(name, _)| name == module);
    for (path, code) in code(SUITE) {
        let inner = path.strip_prefix(root().join(SUITE)).expect("a file of the suite").with_extension("");
        let parts: Vec<_> =
            inner.iter().map(|part| part.to_string_lossy()).filter(|part| part != "mod").collect();
        if parts == ["lib"] {
            continue;
        }
        let own =
            place(&parts[0]).unwrap_or_else(|| panic!("add {} to the table in {SUITE}/lib.rs", parts[0]));
        for name in names_at_the_root(&code, parts.len()) {
            // Macros are at the root, whichever module has them.
            let module = match name {
                "accessors" => "targets",
                "ensure" => "checks",
                module => module,
            };
            let is_allowed = place(module).is_some_and(|used| {
                used == own || used < own && (layers[own].1 != "targets" || layers[used].1 == "vocabulary")
            });
            assert!(
                is_allowed,
                "{}: must not import {name}; see the table in {SUITE}/lib.rs",
                path.display()
            );
        }
    }
}

/// The packages of the lock file that a package depends on, directly or not.
fn dependencies(package: &str) -> BTreeSet<String> {
    let lock = read(&root().join("Cargo.lock"));
    let mut graph: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for entry in lock.split("[[package]]").skip(1) {
        let listed =
            between(entry, "dependencies = [", "]").unwrap_or_default().split('"').skip(1).step_by(2);
        let name = between(entry, "name = \"", "\"").expect("a name");
        graph.entry(name).or_default().extend(listed.filter_map(|listed| listed.split(' ').next()));
    }
    let (mut found, mut next) = (BTreeSet::new(), graph[package].clone());
    while let Some(name) = next.pop() {
        if found.insert(name.to_owned()) {
            next.extend(&graph[name]);
        }
    }
    found
}

#[test]
fn suite_builds_without_the_reference() {
    let used = dependencies("highwater-conformance-suite");
    assert!(used.contains("highwater-search"), "indirect dependencies are found");
    for manifest in files(&root().join("reference"), "Cargo.toml") {
        let text = read(&manifest);
        let name = between(&text, "name = \"", "\"").expect("a name");
        assert!(!used.contains(name), "highwater-conformance-suite must not depend on {name}");
    }
}

#[test]
fn only_the_tables_of_checks_name_clauses() {
    let defined = defined();
    let is_exempt = |path: &Path| path.iter().any(|part| part == "checks");
    for (path, code) in [SUITE, "conformance/reference/src"].into_iter().flat_map(code) {
        let strings = code.split('"').filter_map(|text| text.split(':').next());
        let named: Vec<&str> =
            strings.filter(|text| is_clause(text) && defined.contains_key(*text)).collect();
        assert!(
            named.is_empty() || is_exempt(&path),
            "{}: move the checks of {named:?} to a folder `checks`",
            path.display()
        );
    }
}

#[test]
fn checks_belong_to_clauses_in_specs() {
    let defined = defined();
    for check in highwater_conformance_reference::checks::all() {
        assert!(defined.contains_key(check.clause), "{check:?}: no page of specs/ defines its clause");
    }
}

#[test]
fn examples_of_a_step_and_a_check_are_from_the_code() {
    let page = read(&root().join("specs/manual/developing.md"));
    let examples: Vec<&str> =
        page.split("```diff\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    assert_eq!(examples.len(), 2);
    for (file, added) in
        examples.iter().flat_map(|example| example.split("--- ").filter_map(|part| part.split_once('\n')))
    {
        let source = read(&root().join(file));
        for line in added.lines() {
            assert!(source.contains(&line[1..]), "specs/manual/developing.md: {file} has no line {line}");
        }
    }
}
