//! The shell's commands and path handling.

use std::io::{self, Write};

use highwater_text::printable;

use super::tree::{Node, Tree};

/// The result of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// The command failed and printed why.
    Failed,
    /// The shell should exit.
    Exit,
}

/// A command's name, arguments and description.
pub(super) struct Command {
    pub(super) name: &'static str,
    arguments: &'static str,
    description: &'static str,
}

pub(super) const COMMANDS: [Command; 10] = [
    Command { name: "cat", arguments: "PATH...", description: "Show the contents of metadata files." },
    Command { name: "cd", arguments: "[PATH]", description: "Set the current working directory." },
    Command { name: "exit", arguments: "", description: "Exit the metadata shell." },
    Command {
        name: "find",
        arguments: "[PATH...]",
        description: "Search for nodes in the directory hierarchy.",
    },
    Command { name: "help", arguments: "", description: "Display this help message." },
    Command { name: "history", arguments: "[COUNT]", description: "Print command history." },
    Command { name: "ls", arguments: "[PATH...]", description: "List metadata nodes." },
    Command { name: "man", arguments: "COMMAND", description: "Show the help text for a specific command." },
    Command { name: "pwd", arguments: "", description: "Print the current working directory." },
    Command {
        name: "tree",
        arguments: "PATH...",
        description: "Show the contents of metadata nodes in a tree structure.",
    },
];

/// The characters that make a path component a pattern.
const WILDCARDS: [char; 4] = ['*', '?', '{', '['];

/// A path and its node.
struct Match {
    path: Vec<String>,
    node: Node,
}

impl Match {
    fn absolute(&self) -> String {
        format!("/{}", self.path.join("/"))
    }
}

/// A shell session over a tree.
///
/// - The working directory always exists in the tree.
#[derive(Debug)]
pub(super) struct Shell {
    pub(super) tree: Tree,
    directory: Vec<String>,
    history: Vec<String>,
    /// The maximum line width. If unknown, entries are printed one per line.
    pub(super) width: Option<usize>,
}

impl Shell {
    pub(super) fn new(tree: Tree) -> Self {
        Self { tree, directory: Vec::new(), history: Vec::new(), width: None }
    }

    /// Runs a line. An empty line does nothing.
    pub(super) fn run_line(&mut self, line: &str, out: &mut dyn Write) -> io::Result<Outcome> {
        if line.trim().is_empty() {
            return Ok(Outcome::Done);
        }
        self.history.push(line.trim().to_owned());
        match words(line) {
            Some(words) => self.run(&words, out),
            None => {
                writeln!(out, "found an unclosed quote.")?;
                Ok(Outcome::Failed)
            }
        }
    }

    /// Runs a command that is already split into words.
    pub(super) fn run(&mut self, words: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let Some((name, arguments)) = words.split_first() else { return Ok(Outcome::Done) };
        match name.as_str() {
            _ if arguments.iter().any(|word| word == "-h" || word == "--help") => man(words, out),
            "cat" => self.cat(arguments, out),
            "cd" => self.cd(arguments, out),
            "exit" | "quit" => Ok(Outcome::Exit),
            "find" => self.find(arguments, out),
            "help" => help(out),
            "history" => self.history(arguments, out),
            "ls" => self.ls(arguments, out),
            "man" => man(arguments, out),
            "pwd" => writeln!(out, "/{}", self.directory.join("/")).map(|()| Outcome::Done),
            "tree" => self.tree(arguments, out),
            other => {
                let names: Vec<String> =
                    COMMANDS.iter().map(|command| format!("'{}'", command.name)).collect();
                writeln!(out, "invalid choice: '{other}' (choose from {})", names.join(", "))?;
                Ok(Outcome::Failed)
            }
        }
    }

    fn cat(&self, targets: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let mut outcome = wants_paths("cat", targets, out)?;
        for target in targets {
            let matches = self.glob(target);
            if matches.is_empty() {
                writeln!(out, "cat: {target}: No such file or directory.")?;
                outcome = Outcome::Failed;
            }
            for found in matches {
                match found.node {
                    Node::File(text) => writeln!(out, "{text}")?,
                    Node::Directory(_) => {
                        writeln!(out, "cat: {target}: Is a directory")?;
                        outcome = Outcome::Failed;
                    }
                }
            }
        }
        Ok(outcome)
    }

    fn cd(&mut self, targets: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let target = match targets {
            [] => "/",
            [target] => target,
            _ => {
                writeln!(out, "cd: found {} paths, expected one.", targets.len())?;
                return Ok(Outcome::Failed);
            }
        };
        // If several match, use the last, as Kafka does.
        match self.glob(target).pop() {
            Some(Match { path, node: Node::Directory(_) }) => {
                self.directory = path;
                return Ok(Outcome::Done);
            }
            Some(_) => writeln!(out, "cd: {target}: not a directory.")?,
            None => writeln!(out, "cd: {target}: no such directory.")?,
        }
        Ok(Outcome::Failed)
    }

    fn find(&self, targets: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let mut outcome = Outcome::Done;
        for target in or_here(targets) {
            let mut matches = self.glob(&target);
            if matches.is_empty() {
                writeln!(out, "find: {target}: no such file or directory.")?;
                outcome = Outcome::Failed;
            } else if !target.contains(WILDCARDS) {
                for found in &mut matches {
                    self.find_below(&target, &mut found.path, out)?;
                }
            } else {
                for mut found in matches {
                    self.find_below(&found.absolute(), &mut found.path, out)?;
                }
            }
        }
        Ok(outcome)
    }

    fn find_below(&self, shown: &str, path: &mut Vec<String>, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{shown}")?;
        for name in self.names_in(path) {
            let below = format!("{}/{name}", shown.trim_end_matches('/'));
            path.push(name);
            self.find_below(&below, path, out)?;
            path.pop();
        }
        Ok(())
    }

    fn ls(&self, targets: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let mut outcome = Outcome::Done;
        let (mut files, mut directories) = (Vec::new(), Vec::new());
        for target in or_here(targets) {
            let matches = self.glob(&target);
            if matches.is_empty() {
                writeln!(out, "ls: {target}: no such file or directory.")?;
                outcome = Outcome::Failed;
            }
            for found in matches {
                let name = found.path.last().cloned().unwrap_or_else(|| "/".to_owned());
                match found.node {
                    Node::File(_) => files.push(name),
                    Node::Directory(names) => directories.push((name, names)),
                }
            }
        }
        columns(&files, self.width, out)?;
        let needs_intro = !files.is_empty() || directories.len() > 1;
        let mut is_first = files.is_empty();
        for (name, names) in directories.iter().filter(|(_, names)| !names.is_empty()) {
            if needs_intro {
                if !is_first {
                    writeln!(out)?;
                }
                writeln!(out, "{name}:")?;
                is_first = false;
            }
            columns(names, self.width, out)?;
        }
        Ok(outcome)
    }

    fn tree(&self, targets: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let mut outcome = wants_paths("tree", targets, out)?;
        for target in targets {
            let matches = self.glob(target);
            if matches.is_empty() {
                writeln!(out, "tree: {target}: No such file or directory.")?;
                outcome = Outcome::Failed;
            }
            for mut found in matches {
                self.tree_below(&mut found.path, 0, out)?;
            }
        }
        Ok(outcome)
    }

    fn tree_below(&self, path: &mut Vec<String>, depth: usize, out: &mut dyn Write) -> io::Result<()> {
        match self.node(path) {
            Some(Node::File(text)) => writeln!(out, "{:1$}{text}", "", depth * 2),
            Some(Node::Directory(names)) => {
                for name in names {
                    writeln!(out, "{:1$}{name}:", "", depth * 2)?;
                    path.push(name);
                    self.tree_below(path, depth + 1, out)?;
                    path.pop();
                }
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn history(&self, arguments: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
        let count = match arguments {
            [] => usize::MAX,
            [count] if count.parse::<usize>().is_ok() => count.parse().unwrap_or_default(),
            _ => {
                writeln!(
                    out,
                    "history: found {:?}, expected the number of commands to show.",
                    arguments.join(" ")
                )?;
                return Ok(Outcome::Failed);
            }
        };
        let first = self.history.len().saturating_sub(count);
        for (index, line) in self.history.iter().enumerate().skip(first) {
            writeln!(out, "{index:5}  {line}")?;
        }
        Ok(Outcome::Done)
    }

    fn node(&self, path: &[String]) -> Option<Node> {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        self.tree.node(&path)
    }

    /// The entries of a directory. Anything else has none.
    fn names_in(&self, path: &[String]) -> Vec<String> {
        if let Some(Node::Directory(names)) = self.node(path) { names } else { Vec::new() }
    }

    /// Expands a path with wildcards. Matches are sorted by name.
    fn glob(&self, target: &str) -> Vec<Match> {
        let path = self.absolute(target);
        let mut found: Vec<Vec<String>> = vec![Vec::new()];
        for part in &path {
            let Some(pattern) = pattern(part) else {
                found.retain_mut(|path| {
                    path.push(part.clone());
                    self.node(path).is_some()
                });
                continue;
            };
            let below = |path: Vec<String>| {
                let names =
                    self.names_in(&path).into_iter().filter(|name| fast_glob::glob_match(&pattern, name));
                names.map(|name| [path.as_slice(), &[name]].concat()).collect::<Vec<_>>()
            };
            found = found.into_iter().flat_map(below).collect();
        }
        found.into_iter().filter_map(|path| self.node(&path).map(|node| Match { path, node })).collect()
    }

    /// The components of the absolute path, with `.` and `..` resolved.
    fn absolute(&self, target: &str) -> Vec<String> {
        let mut path = if target.starts_with('/') { Vec::new() } else { self.directory.clone() };
        for part in target.split('/') {
            match part {
                "" | "." => {}
                ".." => drop(path.pop()),
                part => path.push(part.to_owned()),
            }
        }
        path
    }

    /// Completes the last word of a line with commands or names in the tree. Returns where the word starts,
    /// and the candidates.
    pub(super) fn complete(&self, line: &str) -> (usize, Vec<String>) {
        let blank = line.char_indices().rev().find(|(_, character)| character.is_whitespace());
        let from = blank.map_or(0, |(index, character)| index + character.len_utf8());
        let word = &line[from..];
        if line[..from].trim().is_empty() {
            let names = COMMANDS.iter().map(|command| command.name).filter(|name| name.starts_with(word));
            return (from, names.map(str::to_owned).collect());
        }
        let (above, typed) = word.rsplit_once('/').map_or(("", word), |(above, typed)| (above, typed));
        let prefix = &word[..word.len() - typed.len()];
        let directory = self.absolute(if prefix == "/" { "/" } else { above });
        let names = self.names_in(&directory);
        let complete = |name: String| {
            let is_directory = matches!(
                self.node(&[directory.as_slice(), std::slice::from_ref(&name)].concat()),
                Some(Node::Directory(_))
            );
            format!("{prefix}{name}{}", if is_directory { "/" } else { "" })
        };
        // The line editor would print the others as they are.
        (
            from,
            names
                .into_iter()
                .filter(|name| name.starts_with(typed) && printable(name) == *name)
                .map(complete)
                .collect(),
        )
    }
}

/// Converts a path component to a glob. Returns `None` for a plain name, which has no wildcards or is not a
/// valid pattern.
fn pattern(part: &str) -> Option<String> {
    // The library treats a leading `!` as negation.
    let glob = if part.starts_with('!') { format!("\\{part}") } else { part.to_owned() };
    (part.contains(WILDCARDS) && fast_glob::validate(&glob).is_ok()).then_some(glob)
}

fn or_here(targets: &[String]) -> Vec<String> {
    let named: Vec<String> = targets.iter().filter(|target| !target.is_empty()).cloned().collect();
    if named.is_empty() { vec![".".to_owned()] } else { named }
}

fn wants_paths(command: &str, targets: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
    if !targets.is_empty() {
        return Ok(Outcome::Done);
    }
    writeln!(out, "{command}: found no path, expected at least one.")?;
    Ok(Outcome::Failed)
}

fn help(out: &mut dyn Write) -> io::Result<Outcome> {
    writeln!(out, "Welcome to the Highwater metadata shell.\n")?;
    for command in &COMMANDS {
        writeln!(out, "  {:20} {}", format!("{} {}", command.name, command.arguments), command.description)?;
    }
    writeln!(out, "\nPaths may have the wildcards *, ? and {{a,b}}.")?;
    Ok(Outcome::Done)
}

fn man(arguments: &[String], out: &mut dyn Write) -> io::Result<Outcome> {
    let name = arguments.first().map(String::as_str).unwrap_or_default();
    let Some(command) = COMMANDS.iter().find(|command| command.name == name) else {
        writeln!(out, "man: unknown command {name}. Type help to get a list of commands.")?;
        return Ok(Outcome::Failed);
    };
    let usage = format!("{} {}", command.name, command.arguments);
    writeln!(out, "{}: {}", command.name, command.description)?;
    crate::print::paragraph(out, format_args!("usage: {}", usage.trim_end()))?;
    Ok(Outcome::Done)
}

/// Prints names top to bottom in as many columns as fit, or one per line if the width is unknown.
fn columns(names: &[String], width: Option<usize>, out: &mut dyn Write) -> io::Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let names: Vec<String> = names.iter().map(|name| printable(name).into_owned()).collect();
    let length = |name: &String| name.chars().count() + 2;
    let fits = |lines: &usize| {
        let widest = |column: &[String]| column.iter().map(length).max().unwrap_or(0);
        width.is_some_and(|width| names.chunks(*lines).map(widest).sum::<usize>() <= width)
    };
    let lines = (1..=names.len()).find(fits).unwrap_or(names.len());
    let widths: Vec<usize> =
        names.chunks(lines).map(|column| column.iter().map(length).max().unwrap_or(0)).collect();
    for line in 0..lines {
        let mut text = String::new();
        for (column, width) in names.chunks(lines).zip(&widths) {
            if let Some(name) = column.get(line) {
                text += name;
                text += &" ".repeat(width - name.chars().count());
            }
        }
        writeln!(out, "{}", text.trim_end())?;
    }
    Ok(())
}

/// Splits a line at whitespace outside quotes. Returns `None` for an unclosed quote.
fn words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    for character in line.chars() {
        match (quote, character) {
            (Some(open), character) if character == open => quote = None,
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, character) if character.is_whitespace() => words.extend(word.take()),
            (_, character) => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

#[cfg(test)]
mod tests {
    use highwater_core::controller::Image;

    use super::*;

    fn complete(line: &str) -> (usize, Vec<String>) {
        Shell::new(Tree { image: Image::default(), provenance: None }).complete(line)
    }

    fn candidates(line: &str) -> String {
        complete(line).1.join(" ")
    }

    #[test]
    fn commands_and_paths_are_completed() {
        assert_eq!(candidates("c"), "cat cd");
        assert_eq!(candidates("ls "), "image/ local/");
        assert_eq!(complete("cat /lo"), (4, vec!["/local/".to_owned()]));
        assert_eq!(candidates("cat /local/v"), "/local/version");
        assert_eq!(candidates("cat image/../local/v"), "image/../local/version");
        assert_eq!(candidates("cat /nowhere/"), "");
        // Multi-byte whitespace counts too.
        assert_eq!(complete("ls\u{a0}im").1, ["image/"]);
    }

    #[test]
    fn names_stand_in_as_many_columns_as_fit() {
        let names: Vec<String> = ["a", "bb", "ccc", "d", "e"].map(str::to_owned).to_vec();
        let shown = |width| {
            let mut out = Vec::new();
            columns(&names, width, &mut out).expect("memory");
            String::from_utf8(out).expect("text")
        };
        assert_eq!(shown(None), "a\nbb\nccc\nd\ne\n");
        assert_eq!(shown(Some(80)), "a  bb  ccc  d  e\n");
        assert_eq!(shown(Some(9)), "a    d\nbb   e\nccc\n");
        assert_eq!(shown(Some(1)), shown(None));
    }
}
