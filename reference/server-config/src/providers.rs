//! Configuration providers (KIP-297, KIP-887, KIP-993): `${NAME:KEY}` and `${NAME:PATH:KEY}` in a value stand for an
//! environment variable, a property of another file, or the content of a file in a directory.
//!
//! Kafka's three built-in classes are implemented, and Strimzi's for Kubernetes Secrets and ConfigMaps.
//! Any other class may be declared, and is an error only when it is used.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Component, Path};

use highwater_security::KubernetesResource;
use highwater_settings::{FILE_SIZE_MAX, Place, properties};
use regex_lite::Regex;

use super::table::elements;

const NAMES: &str = "config.providers";
const PREFIX: &str = "config.providers.";

/// The values of a Kubernetes resource, or why it cannot be read.
type Fetched = Result<BTreeMap<String, Vec<u8>>, String>;

/// The providers that a file declares.
pub(super) struct Providers {
    names: String,
    /// `NAME.class` and `NAME.param.…`.
    settings: BTreeMap<String, String>,
    /// Each is fetched once, so that a key fits its certificate even while they are being renewed.
    resources: RefCell<BTreeMap<(KubernetesResource, String), Fetched>>,
}

impl Providers {
    /// Removes the providers' own settings from a file's lines.
    pub(super) fn take(lines: &mut BTreeMap<String, (Place, String)>) -> Self {
        let own = lines
            .iter()
            .filter_map(|(key, (_, value))| Some((key.strip_prefix(PREFIX)?.to_owned(), value.clone())));
        let settings = own.collect();
        lines.retain(|key, _| !key.starts_with(PREFIX));
        Self {
            names: lines.get(NAMES).map(|(_, names)| names.clone()).unwrap_or_default(),
            settings,
            resources: RefCell::default(),
        }
    }

    /// Replaces the references in a value. As in Kafka, one that names no declared provider stays as it is.
    pub(super) fn resolve(&self, value: &str) -> Result<String, String> {
        let (mut resolved, mut rest) = (String::new(), value);
        while let Some((before, opened)) = rest.split_once("${")
            && let Some((reference, after)) = opened.split_once('}')
        {
            resolved += before;
            resolved += &match reference.split_once(':') {
                Some((name, what)) if elements(&self.names).any(|known| known == name) => {
                    self.look_up(name, what).map_err(|why| format!("${{{reference}}} ({why})"))?
                }
                _ => format!("${{{reference}}}"),
            };
            if resolved.len() as u64 > FILE_SIZE_MAX {
                return Err(format!("references that expand to more than {FILE_SIZE_MAX} bytes"));
            }
            rest = after;
        }
        Ok(resolved + rest)
    }

    fn setting(&self, name: &str, key: &str) -> Option<&str> {
        self.settings.get(&format!("{name}.{key}")).map(String::as_str)
    }

    fn look_up(&self, name: &str, what: &str) -> Result<String, String> {
        let (path, key) = what.split_once(':').unwrap_or(("", what));
        let class = self.setting(name, "class").ok_or_else(|| format!("{PREFIX}{name}.class is not set"))?;
        match class.trim_start_matches("org.apache.kafka.common.config.provider.") {
            "EnvVarConfigProvider" | "io.strimzi.kafka.EnvVarConfigProvider" => self.variable(name, key),
            "DirectoryConfigProvider" => self.file(name, &Path::new(path).join(key)),
            "FileConfigProvider" => {
                let (found, _) = properties::parse_text(&self.file(name, Path::new(path))?);
                let last = found.into_iter().rfind(|property| property.key == key);
                last.map(|property| property.value)
                    .ok_or_else(|| format!("the file has no valid property {key}"))
            }
            "io.strimzi.kafka.KubernetesSecretConfigProvider" => {
                self.resource(name, KubernetesResource::Secret, path, key)
            }
            "io.strimzi.kafka.KubernetesConfigMapConfigProvider" => {
                self.resource(name, KubernetesResource::ConfigMap, path, key)
            }
            _ => Err(format!(
                "{class} is not one of the providers for variables, files, directories and Kubernetes"
            )),
        }
    }

    /// Joins the values whose keys match a glob.
    fn resource(
        &self,
        name: &str,
        kind: KubernetesResource,
        path: &str,
        glob: &str,
    ) -> Result<String, String> {
        let mut resources = self.resources.borrow_mut();
        let fetched = resources.entry((kind, path.to_owned()));
        let values =
            fetched.or_insert_with(|| kind.read(path, &|variable| std::env::var(variable).ok())).as_ref()?;
        let matching = values.iter().filter(|(key, _)| fast_glob::glob_match(glob, key));
        let texts: Vec<_> = matching.map(|(_, value)| String::from_utf8_lossy(value)).collect();
        if texts.is_empty() {
            return Err(format!("the {kind:?} has only the keys {:?}", Vec::from_iter(values.keys())));
        }
        Ok(texts.join(self.setting(name, "param.separator").unwrap_or("\n")))
    }

    fn variable(&self, name: &str, key: &str) -> Result<String, String> {
        if let Some(pattern) = self.setting(name, "param.allowlist.pattern") {
            let allowed = Regex::new(&format!("^(?:{pattern})$"))
                .map_err(|error| format!("allowlist.pattern: {error}"))?;
            if !allowed.is_match(key) {
                return Err("allowlist.pattern does not match the variable".to_owned());
            }
        }
        std::env::var(key).map_err(|error| error.to_string())
    }

    fn file(&self, name: &str, path: &Path) -> Result<String, String> {
        if let Some(allowed) = self.setting(name, "param.allowed.paths").filter(|paths| !paths.is_empty()) {
            let climbs = path.components().any(|part| part == Component::ParentDir);
            if climbs || !elements(allowed).any(|root| path.starts_with(root)) {
                return Err("the file is outside allowed.paths".to_owned());
            }
        }
        highwater_text::read(path, FILE_SIZE_MAX).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glob_joins_the_values_of_a_secret() {
        let values =
            ["ca.crt", "ca.p12", "old.crt"].map(|key| (key.to_owned(), key.to_uppercase().into_bytes()));
        let providers = Providers {
            names: "s".to_owned(),
            settings: [("s.class".to_owned(), "io.strimzi.kafka.KubernetesSecretConfigProvider".to_owned())]
                .into(),
            resources: RefCell::new(
                [((KubernetesResource::Secret, "a/b".to_owned()), Ok(values.into()))].into(),
            ),
        };
        assert_eq!(providers.resolve("${s:a/b:*.crt}").unwrap(), "CA.CRT\nOLD.CRT");
        assert!(providers.resolve("${s:a/b:ca}").unwrap_err().contains(r#"only the keys ["ca.crt", "#));
    }
}
