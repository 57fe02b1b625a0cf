//! Validates a launch file before anything is started.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use super::file::{Feature, Injected, Program, Ready, Script, TextOr};
use super::scope::{Layout, ProcessRef, Scope, Site};
use super::template::PlaceholderError;
use super::{CLIENT, CONTROLLER, Launch, NODES_MAX};

/// Checks all keys and templates of `launch`, which was read from `text`. Returns the placeholders that the nodes use.
pub(super) fn check(launch: &Launch, text: &str) -> Result<BTreeSet<String>, String> {
    cluster(launch)?;
    let everyone: Vec<ProcessRef> =
        [ProcessRef::Node(1), ProcessRef::Node(2)].into_iter().chain(launch.services()).collect();
    let site = |who: &ProcessRef| {
        let ports = launch.program(*who).ports.iter().map(|name| (name.clone(), 0)).collect();
        (*who, Site { ports, ..Site::default() })
    };
    let settings = BTreeMap::from([("key".to_owned(), "value".to_owned())]);
    let layout = Layout { sites: everyone.iter().map(site).collect(), settings, ..Layout::default() };
    let mut used = BTreeSet::new();
    for who in everyone {
        let table = launch.table(who);
        program(launch.program(who)).map_err(|why| format!("{table}.{why}"))?;
        templates(Scope::new(launch, &layout, who)).map_err(|PlaceholderError { written, why }| {
            let line = text.lines().position(|line| !line.starts_with('#') && line.contains(&written));
            let place = line.map_or(table, |line| format!("line {}", line + 1));
            format!("{place}: {written} {why}")
        })?;
        if who == ProcessRef::Node(1) {
            used = layout.used.take();
        }
    }
    let has_controller = launch.node.ports.iter().any(|port| port == CONTROLLER);
    if launch.has(Feature::VoterChanges) && !(has_controller && used.contains("voters.format")) {
        return Err("capabilities: \"voter-changes\" needs the port \"controller\", and {{voters.format}} in node.setup".to_owned());
    }
    let has_roles = has_controller && used.contains("process.roles") && !launch.file.single_process;
    if launch.has(Feature::DedicatedControllers) && !has_roles {
        return Err("capabilities: \"dedicated-controllers\" needs the port \"controller\", {{process.roles}}, and a process for each node".to_owned());
    }
    Ok(used)
}

fn cluster(launch: &Launch) -> Result<(), String> {
    let file = &launch.file;
    if launch.sizes().is_empty() || launch.sizes().iter().any(|size| !(1..=NODES_MAX).contains(size)) {
        return Err(format!("nodes: found {:?}, expected sizes from 1 to {NODES_MAX}", launch.sizes()));
    }
    let has_fixed_ports = file.services.iter().chain([&launch.node]).any(|one| !one.fixed_ports.is_empty());
    match file.at_once {
        Some(count @ (0 | 65..)) => return Err(format!("at_once: found {count}, expected 1 to 64 clusters")),
        Some(2..) if has_fixed_ports => {
            return Err(
                "at_once: two clusters cannot have the same `fixed_ports`; remove one of the keys".to_owned()
            );
        }
        _ => {}
    }
    if launch.name.is_empty() || launch.name.contains(char::is_control) {
        return Err(format!("name: found {:?}, expected a name on one line", launch.name));
    }
    let restarting = [Injected::Stop, Injected::Wipe, Injected::DiskError, Injected::Corruption];
    if !launch.survives(Injected::Kill) && restarting.into_iter().any(|fault| launch.survives(fault)) {
        return Err(r#"faults: "stop", "wipe", "disk-error" and "corruption" need "kill"; add it"#.to_owned());
    }
    if !file.topic_prefix.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
        return Err(format!(
            "topic_prefix: found {:?}, expected letters, digits, ., _ and -",
            file.topic_prefix
        ));
    }
    if file.srvr.is_some() && !launch.is_ensemble() {
        return Err(
            r#"srvr: only ZooKeeper's servers have it; remove the key, or add protocol = "zookeeper""#
                .to_owned(),
        );
    }
    if launch.node.name.is_some() {
        return Err(
            "node.name: only services have names; the product's `name` stands above [node]".to_owned()
        );
    }
    if !launch.node.ports.iter().any(|port| port == CLIENT) {
        return Err(format!("node.ports: add {CLIENT:?}, the port that the suite talks to"));
    }
    let mut names = BTreeSet::new();
    for service in &file.services {
        let name = service.name.as_deref().ok_or("[[services]]: each needs a `name`")?;
        let is_plain = name.chars().all(|c| c.is_alphanumeric() || "_-".contains(c));
        if name.is_empty() || !is_plain || !names.insert(name) {
            return Err(format!(
                "[[services]]: found {name:?}, expected a unique name of letters, digits, _ and -"
            ));
        }
    }
    Ok(())
}

fn scripts(program: &Program) -> impl Iterator<Item = (&'static str, &Script)> {
    let ready = match &program.ready {
        Some(Ready::Command(script)) => Some(script),
        _ => None,
    };
    let all = [
        ("command", Some(&program.command)),
        ("setup", program.setup.as_ref()),
        ("wipe", program.wipe.as_ref()),
        ("ready", ready),
        ("after_ready", program.after_ready.as_ref()),
    ];
    all.into_iter().filter_map(|(key, script)| Some((key, script?)))
}

/// Checks a program's table. An error message starts with the offending key.
fn program(program: &Program) -> Result<(), String> {
    for (key, script) in scripts(program) {
        match script {
            TextOr::Text(line) if line.trim().is_empty() => return Err(format!("{key} is empty")),
            TextOr::Other(words) if words.is_empty() => return Err(format!("{key} is empty")),
            TextOr::Other(words) if words.iter().any(|word| word == "{{settings}}") => {
                return Err(format!(
                    "{key}: {{{{settings}}}} expands to zero or more words; write the command as one string"
                ));
            }
            _ => {}
        }
    }
    let mut named: Vec<(&str, &String)> =
        program.fixed_ports.keys().map(|port| ("fixed_ports", port)).collect();
    named.extend(program.udp_ports.iter().map(|port| ("udp_ports", port)));
    match &program.ready {
        Some(Ready::Port(port)) => named.push(("ready", port)),
        Some(Ready::Log(text)) if text.is_empty() => return Err("ready.log is empty".to_owned()),
        None if program.ports.is_empty() => return Err("a process without ports needs `ready`".to_owned()),
        _ => {}
    }
    if let Some((key, port)) = named.into_iter().find(|(_, port)| !program.ports.contains(port)) {
        return Err(format!("{key}: {port:?} is not a declared port; add it to ports = {:?}", program.ports));
    }
    if let Some((name, port)) = program.fixed_ports.iter().find(|(_, port)| !(1..=65_500).contains(*port)) {
        return Err(format!("fixed_ports.{name}: found {port}, expected 1 to 65500"));
    }
    let is_below = |path: &str| {
        !path.is_empty() && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)))
    };
    match program.files.keys().find(|path| !is_below(path) || path.contains("{{")) {
        Some(path) => Err(format!(
            "files: found {path:?}, expected a plain path below {{{{dir}}}}, such as \"data/myid\""
        )),
        None => Ok(()),
    }
}

fn templates(scope: Scope<'_>) -> Result<(), PlaceholderError> {
    let program = scope.program();
    scripts(program).try_for_each(|(_, script)| scope.command(script).map(drop))?;
    program.files.values().try_for_each(|text| scope.file(&text.0).map(drop))?;
    if let Some(Ready::Log(text)) = &program.ready {
        scope.word(text)?;
    }
    program.log.iter().try_for_each(|path| scope.word(path).map(drop))
}
