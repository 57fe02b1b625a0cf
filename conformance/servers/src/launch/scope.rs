//! The values of placeholders, for one node or service of one cluster.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use highwater_core::Uuid;
use highwater_log::files::uuid;

use super::Launch;
use super::file::{Program, Script, TextOr};
use super::template::{Output, PlaceholderError, Purpose};

/// The built-in placeholders, whose names no variable may use.
pub(super) const BUILT_IN: [&str; 16] = [
    "id",
    "index",
    "nodes",
    "host",
    "proxy_host",
    "dir",
    "data",
    "cache",
    "here",
    "highwater",
    "cluster_id",
    "uuid",
    "settings",
    "java_class_option",
    "key",
    "value",
];

/// A node by its number, or a service by its position in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProcessRef {
    Service(usize),
    Node(i32),
}

/// Where a node or service listens and keeps its files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Site {
    pub(crate) host: String,
    pub(crate) dir: PathBuf,
    pub(crate) ports: BTreeMap<String, u16>,
    /// For a node: the proxies in front of its ports.
    pub(crate) proxies: BTreeMap<String, u16>,
    /// For a node: an address at which proxies listen on the node's own port numbers.
    pub(crate) proxy_host: Option<String>,
    /// For a service: each node's proxies in front of the service's ports.
    pub(crate) proxies_for: BTreeMap<(i32, String), u16>,
}

/// How to format the next node that is set up: `{{voters.format}}`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Format {
    /// With fixed voters.
    #[default]
    Static,
    /// At the start of a cluster whose voters change: n1 as the only voter, the others as observers.
    First,
    /// After a wipe in such a cluster: as an observer.
    Later,
}

/// Everything that differs between two clusters of a product.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    pub(crate) sites: BTreeMap<ProcessRef, Site>,
    pub(crate) cluster_id: String,
    pub(crate) cache: PathBuf,
    /// The case's settings, under the product's names.
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) later_settings: LaterSettings,
    pub(crate) java_class_option: String,
    pub(crate) format: Format,
    /// Brokers that are not controllers, or observers of an ensemble.
    pub(crate) non_voters: Vec<i32>,
    /// Whether the other nodes are only controllers.
    pub(crate) has_dedicated_controllers: bool,
    /// `{{node.id}}` minus `{{id}}`.
    pub(crate) id_offset: i32,
    /// The placeholders that have been filled in so far.
    pub(super) used: RefCell<BTreeSet<String>>,
}

/// Settings, under Kafka's or ZooKeeper's names, that nodes also get from their next start on. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct LaterSettings(Arc<Mutex<Vec<BTreeMap<String, String>>>>);

impl LaterSettings {
    fn all(&self) -> MutexGuard<'_, Vec<BTreeMap<String, String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_set(&self) -> bool {
        !self.all().is_empty()
    }

    /// Adds these, or replaces their values. The nodes get them only if the launch file passes all of them on.
    pub(crate) fn set(&self, all: &[(&str, &str)]) {
        self.all().push(all.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect());
    }
}

impl Layout {
    pub(crate) fn add_later_settings(&mut self, launch: &Launch) {
        let (later, nodes) = (self.later_settings.all().clone(), self.nodes().count());
        self.settings.extend(later.into_iter().filter_map(|all| launch.admit(nodes, all).ok()).flatten());
    }

    /// The nodes' numbers and sites.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (i32, &Site)> {
        self.sites.iter().filter_map(|(who, site)| match who {
            ProcessRef::Node(id) => Some((*id, site)),
            ProcessRef::Service(_) => None,
        })
    }

    /// Each node's `{{node.id}}`, plus this.
    pub(crate) fn ids(&self, added: i32) -> BTreeMap<i32, i32> {
        self.nodes().map(|(node, _)| (node, (node + self.id_offset).saturating_add(added))).collect()
    }

    pub(crate) fn is_only_controller(&self, id: i32) -> bool {
        self.has_dedicated_controllers && !self.non_voters.contains(&id)
    }

    /// The host and number of a node's named port, without its proxy.
    pub(crate) fn port(&self, id: i32, name: &str) -> Option<(String, u16)> {
        let site = self.sites.get(&ProcessRef::Node(id))?;
        Some((site.host.clone(), *site.ports.get(name)?))
    }
}

/// Fills in templates for one of a layout's sites.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    launch: &'a Launch,
    layout: &'a Layout,
    who: ProcessRef,
    /// The node whose list entry is being rendered.
    listed: Option<i32>,
    setting: Option<(&'a str, &'a str)>,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(launch: &'a Launch, layout: &'a Layout, who: ProcessRef) -> Self {
        Self { launch, layout, who, listed: None, setting: None }
    }

    pub(crate) fn program(&self) -> &'a Program {
        self.launch.program(self.who)
    }

    pub(crate) fn site(&self) -> &'a Site {
        &self.layout.sites[&self.listed.map_or(self.who, ProcessRef::Node)]
    }

    pub(crate) fn word(&self, template: &str) -> Result<String, PlaceholderError> {
        self.render(template, Purpose::Word)
    }

    /// Renders a file. The case's settings replace the file's own lines with the same keys.
    pub(crate) fn file(&self, template: &str) -> Result<String, PlaceholderError> {
        let is_settings = |line: &str| line.replace(' ', "").contains("{{settings}}");
        if !is_settings(template) {
            return self.render(template, Purpose::File);
        }
        let each = self.launch.each_setting();
        let before_value = each.rsplit_once("{{").map_or(each, |(before, _)| before);
        let mut starts = Vec::new();
        for key in self.layout.settings.keys() {
            let start = Self { setting: Some((key, "")), ..*self }.word(before_value)?;
            starts.extend(Some(start.replace(' ', "")).filter(|start| start.contains(key)));
        }
        let is_replaced = |line: &str| starts.iter().any(|start| line.replace(' ', "").starts_with(start));
        let kept = template.split_inclusive('\n').filter(|line| is_settings(line) || !is_replaced(line));
        self.render(&kept.collect::<String>(), Purpose::File)
    }

    /// Builds a command with the program's environment and working directory.
    pub(crate) fn command(&self, script: &Script) -> Result<Command, PlaceholderError> {
        let words = match script {
            TextOr::Text(line) => vec!["/bin/sh".into(), "-ec".into(), self.render(line, Purpose::Shell)?],
            TextOr::Other(words) => words.iter().map(|word| self.word(word)).collect::<Result<_, _>>()?,
        };
        let mut command = Command::new(words.first().map_or("", String::as_str));
        command.args(words.iter().skip(1));
        let directory = self.word(self.program().directory.as_deref().unwrap_or("{{here}}"))?;
        command.current_dir(self.launch.here.join(directory));
        for (name, value) in &self.program().env {
            command.env(name, self.word(&value.0)?);
        }
        if let (Some(prefix), ProcessRef::Node(_)) = (&self.launch.file.settings.env_prefix, self.who) {
            for (key, value) in &self.layout.settings {
                command.env(
                    format!("{prefix}{}", key.to_uppercase().replace(['.', '-'], "_")),
                    self.of_setting(value),
                );
            }
        }
        Ok(command)
    }

    fn render(&self, template: &str, purpose: Purpose) -> Result<String, PlaceholderError> {
        let mut output = Output::new(purpose);
        self.add(&mut output, template)?;
        Ok(output.text)
    }

    fn add(&self, output: &mut Output, template: &str) -> Result<(), PlaceholderError> {
        output.template(template, |output, name, written| {
            let mistake = |why: String| PlaceholderError { written: written.to_owned(), why };
            self.layout.used.borrow_mut().insert(name.to_owned());
            let is_nested = self.listed.is_some() || self.setting.is_some();
            match name.strip_prefix("list.") {
                _ if is_nested && (name == "settings" || name.starts_with("list.")) => {
                    Err(mistake("cannot be used inside a list or a setting".to_owned()))
                }
                Some(list) if self.launch.file.lists.contains_key(list) => self.add_list(output, list),
                Some(list) => Err(mistake(format!("is not a list; add [lists.{list}] with the key `each`"))),
                None if name == "settings" => self.add_settings(output),
                None => self.value(name).map(|value| output.value(&value)).map_err(mistake),
            }
        })
    }

    fn add_list(&self, output: &mut Output, name: &str) -> Result<(), PlaceholderError> {
        let list = &self.launch.file.lists[name];
        let mut separator = "";
        let is_listed = |id: &i32| !list.only_controllers || !self.layout.non_voters.contains(id);
        for id in self.layout.nodes().map(|(id, _)| id).filter(is_listed) {
            let entry = list.own.as_ref().filter(|_| self.who == ProcessRef::Node(id)).unwrap_or(&list.each);
            if !entry.is_empty() {
                output.literal(separator);
                Self { listed: Some(id), ..*self }.add(output, entry)?;
                separator = list.separator.as_deref().unwrap_or(",");
            }
        }
        Ok(())
    }

    fn add_settings(&self, output: &mut Output) -> Result<(), PlaceholderError> {
        let usual = if output.purpose == Purpose::File { "\n" } else { " " };
        let mut separator = "";
        for (key, value) in &self.layout.settings {
            output.literal(separator);
            Self { setting: Some((key, value)), ..*self }.add(output, self.launch.each_setting())?;
            separator = self.launch.file.settings.separator.as_deref().unwrap_or(usual);
        }
        Ok(())
    }

    fn value(&self, name: &str) -> Result<String, String> {
        let id = || match self.listed.map_or(self.who, ProcessRef::Node) {
            ProcessRef::Node(id) => Ok(id),
            ProcessRef::Service(_) => Err("has no value in a service, which is not a node".to_owned()),
        };
        let setting = self.setting.ok_or("has a value only in `each` of [settings]");
        Ok(match name {
            "id" => id()?.to_string(),
            "index" => (id()? - 1).to_string(),
            "node.id" => (id()? + self.layout.id_offset).to_string(),
            "nodes" => {
                self.layout.nodes().filter(|(id, _)| !self.layout.is_only_controller(*id)).count().to_string()
            }
            "cache" => self.layout.cache.display().to_string(),
            "cluster_id" => self.layout.cluster_id.clone(),
            "uuid" => identity(),
            "java_class_option" => self.layout.java_class_option.clone(),
            "process.roles" if self.layout.non_voters.contains(&id()?) => "broker".to_owned(),
            "process.roles" if self.layout.has_dedicated_controllers => "controller".to_owned(),
            "process.roles" => "broker,controller".to_owned(),
            "server.role" if self.layout.non_voters.contains(&id()?) => "observer".to_owned(),
            "server.role" => "participant".to_owned(),
            "voters.format" => match (self.layout.format, id()?) {
                (Format::Static, _) => "static",
                (Format::First, 1) => "standalone",
                (Format::First | Format::Later, _) => "no-initial-controllers",
            }
            .to_owned(),
            "key" => setting?.0.to_owned(),
            "value" => self.of_setting(setting?.1),
            _ => match (self.launch.vars.get(name), name.strip_prefix("service.")) {
                (Some(value), _) => value.clone(),
                (None, Some(rest)) => self.of_service(rest)?,
                (None, None) => self.of_site(self.site(), name)?,
            },
        })
    }

    /// A setting can name a path in each node's data directory.
    fn of_setting(&self, value: &str) -> String {
        value.replace("{{data}}", &self.site().dir.join("data").display().to_string())
    }

    fn of_service(&self, path: &str) -> Result<String, String> {
        let (name, key) = path.split_once('.').unwrap_or((path, ""));
        let position = self.launch.file.services.iter().position(|one| one.name.as_deref() == Some(name));
        let position =
            position.ok_or_else(|| format!("names no service; add [[services]] with name = {name:?}"))?;
        let site = &self.layout.sites[&ProcessRef::Service(position)];
        let proxy = match (self.who, key.strip_prefix("advertised.")) {
            (ProcessRef::Node(id), Some(port)) => site.proxies_for.get(&(id, port.to_owned())),
            _ => None,
        };
        proxy.map_or_else(|| self.of_site(site, key), |port| Ok(port.to_string()))
    }

    fn of_site(&self, site: &Site, name: &str) -> Result<String, String> {
        let port = |name: &str| {
            let ports: Vec<&String> = site.ports.keys().collect();
            site.ports.get(name).ok_or_else(|| format!("names no port; add {name:?} to ports = {ports:?}"))
        };
        Ok(match (name, name.split_once('.')) {
            ("host", _) => site.host.clone(),
            ("proxy_host", _) => site.proxy_host.as_ref().unwrap_or(&site.host).clone(),
            ("dir", _) => site.dir.display().to_string(),
            ("data", _) => site.dir.join("data").display().to_string(),
            (_, Some(("port", name))) => port(name)?.to_string(),
            (_, Some(("advertised", name))) => site.proxies.get(name).unwrap_or(port(name)?).to_string(),
            _ => return Err(self.unknown()),
        })
    }

    fn unknown(&self) -> String {
        let mut known: BTreeSet<String> = BUILT_IN.map(str::to_owned).into();
        known.retain(|name| name != "key" && name != "value");
        known.extend(["node.id", "process.roles", "server.role", "voters.format"].map(str::to_owned));
        known.extend(self.launch.vars.keys().cloned());
        known.extend(
            self.site().ports.keys().flat_map(|port| [format!("port.{port}"), format!("advertised.{port}")]),
        );
        known.extend(self.launch.file.lists.keys().map(|list| format!("list.{list}")));
        let known = Vec::from_iter(known).join(", ");
        format!("is not a placeholder; define it in [vars], or use one of {known}")
    }
}

/// A random id in the form of Kafka's cluster and directory ids: a version 4 UUID with no leading dash, which
/// tools would take for an option.
pub(crate) fn identity() -> String {
    loop {
        let version = 0x4 << 76 | 0x2 << 62;
        let mask = 0xf << 76 | 0x3_u128 << 62;
        let text = uuid::format(Uuid(fastrand::u128(..) & !mask | version));
        if !text.starts_with('-') {
            return text;
        }
    }
}
