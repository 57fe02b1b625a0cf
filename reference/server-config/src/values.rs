//! The values from a file and from `--override`, each checked against the table of keys.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_settings::{Findings, Place, shown};

use super::providers::Providers;
use super::security::{self, Hidden};
use super::table::{self, Kind, Support, elements};
use super::{authorizer, zookeeper};

/// The settings, validated key by key, and the errors found so far.
///
/// - Every value is valid for its key's kind. An invalid one is recorded as an error and its key counts as
///   unset, so that the rest can still be checked.
#[derive(Debug)]
pub(super) struct Values {
    pub(super) findings: Findings,
    set: BTreeMap<&'static str, (String, Place)>,
    /// Keys that were set to an invalid value.
    invalid_keys: Vec<&'static str>,
    /// The keys of the hosted coordination server, without their prefix.
    pub(super) hosted: Vec<(Place, String, String)>,
    /// The settings of TLS and SASL, which are checked once the listeners are known.
    pub(super) security: Hidden<Vec<security::Line>>,
}

impl Values {
    pub(super) fn read(file: &str, bytes: &[u8], overrides: &[(String, String)]) -> Self {
        let mut values = Self {
            findings: Findings::of(file),
            set: BTreeMap::new(),
            invalid_keys: Vec::new(),
            hosted: Vec::new(),
            security: Hidden::default(),
        };
        let mut lines = values.findings.last_values(bytes, overrides, |key| key);
        let providers = Providers::take(&mut lines);
        for (name, (place, value)) in lines {
            let key = table::find(&name);
            match key.map(|key| key.support) {
                _ if security::is_security(&name) => {
                    values.security.0.push((place, name, providers.resolve(&value)))
                }
                // Not resolved: a secret that nothing uses need not exist.
                Some(Support::NoEffect(reason)) if value.contains("${") => {
                    values.warn(place, &name, format!("has no effect: {reason}"))
                }
                None if !name.starts_with(super::hosted::PREFIX)
                    && !authorizer::KEYS.contains(&name.as_str())
                    && !zookeeper::KEYS.contains(&name.as_str()) =>
                {
                    values.take_unknown(place, &name)
                }
                _ => match providers.resolve(&value) {
                    Ok(value) => values.take(place, &name, value.trim()),
                    Err(why) => {
                        values.invalid_keys.extend(key.map(|key| key.name));
                        values.unresolved(place, &name, why);
                    }
                },
            }
        }
        values
    }

    pub(super) fn unresolved(&mut self, place: Place, name: &str, why: String) {
        let advice = "Correct the reference, or write the value directly.";
        self.findings.fault(place, name, why, "a reference that can be resolved", advice);
    }

    fn take(&mut self, place: Place, name: &str, value: &str) {
        if let Some(key) = name.strip_prefix(super::hosted::PREFIX) {
            self.hosted.push((place, key.to_owned(), value.to_owned()));
            return;
        }
        if let Some(key) = zookeeper::KEYS.iter().chain(authorizer::KEYS).find(|key| **key == name) {
            self.set.insert(key, (value.to_owned(), place));
            return;
        }
        let Some(key) = table::find(name) else { return self.take_unknown(place, name) };
        self.take_as(place, name, key, value);
    }

    /// Checks a value of `key`. It is kept unless `name` sets it for one listener only.
    pub(super) fn take_as(&mut self, place: Place, name: &str, key: &table::Key, value: &str) {
        if !key.kind.takes(value) {
            self.invalid_keys.push(key.name);
            let (advice, found) = match key.kind {
                Kind::Password => ("Correct it, or remove it.".to_owned(), "a secret".to_owned()),
                _ => (default_advice(key), shown(value)),
            };
            return self.findings.fault(place, name, found, key.kind.expected(), advice);
        }
        let is_default = match key.default {
            Some(default) => key.kind.is_same(value, default),
            None => value.is_empty() && !key.is_required,
        };
        match key.support {
            Support::OnlyDefault(advice) if !is_default => {
                self.invalid_keys.push(key.name);
                let found = if key.kind == Kind::Password { "a secret".to_owned() } else { shown(value) };
                let expected = match key.default {
                    None | Some("") => "no value".to_owned(),
                    Some(default) => format!("the default, {default}"),
                };
                return self.findings.fault(place, name, found, expected, advice);
            }
            Support::NoEffect(reason) if !is_default => {
                self.warn(place, name, format!("has no effect: {reason}"));
            }
            _ => {}
        }
        if name == key.name {
            self.set.insert(key.name, (value.to_owned(), place));
        }
    }

    pub(super) fn take_unknown(&mut self, place: Place, name: &str) {
        if name.len() >= 32 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte))
        {
            return self.warn(
                place,
                "[hidden]",
                "looks like a line of a PEM key; end the line before it with a backslash",
            );
        }
        if let Some(removed) = table::find_removed(name) {
            let message = format!("has no effect, because Kafka no longer has it: {}", removed.cure);
            return self.warn(place, name, message);
        }
        let of_listener = name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'));
        if let Some((_, suffix)) = of_listener {
            let reason = match table::find(suffix).map(|key| key.support) {
                Some(Support::Full) => format!("set {suffix} for all listeners together"),
                Some(Support::NoEffect(reason)) => reason.to_owned(),
                _ => "per-listener settings are not supported".to_owned(),
            };
            return self.warn(place, name, format!("has no effect: {reason}"));
        }
        let message = match table::nearest(name) {
            Some(key) => format!("is an unknown key and has no effect; did you mean {}?", key.name),
            None => "is an unknown key and has no effect".to_owned(),
        };
        self.warn(place, name, message);
    }

    /// Records an error in this key's value.
    pub(super) fn refuse(
        &mut self,
        key: &'static str,
        found: impl Into<String>,
        expected: impl Into<String>,
        advice: impl Into<String>,
    ) {
        self.findings.fault(self.place(key), key, found, expected, advice);
    }

    pub(super) fn warn(&mut self, place: Place, key: &str, message: impl Into<String>) {
        self.findings.warn(place, key, message);
    }

    /// Where this key is set.
    pub(super) fn place(&self, key: &str) -> Place {
        self.set.get(key).map_or(Place::Unset, |(_, place)| *place)
    }

    /// Whether this key is set, even if to an invalid value.
    pub(super) fn is_tried(&self, key: &str) -> bool {
        self.set.contains_key(key) || self.invalid_keys.contains(&key)
    }

    /// The value this key is set to.
    pub(super) fn given(&self, key: &str) -> Option<&str> {
        self.set.get(key).map(|(value, _)| value.as_str())
    }

    /// The value this key is set to, or its default.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.given(key).or_else(|| table::find(key)?.default)
    }

    /// Like [`Values::text`], but treats an empty value as unset.
    pub(super) fn some_text(&self, key: &str) -> Option<&str> {
        self.text(key).filter(|text| !text.is_empty())
    }

    pub(super) fn list(&self, key: &str) -> Vec<String> {
        elements(self.text(key).unwrap_or_default()).map(str::to_owned).collect()
    }

    pub(super) fn is_on(&self, key: &str) -> bool {
        self.text(key).is_some_and(|text| text.eq_ignore_ascii_case("true"))
    }

    /// The numeric value of a key that has a default.
    pub(super) fn number(&self, key: &str) -> i64 {
        self.some_number(key).unwrap_or_default()
    }

    /// The numeric value of a key. `None` if it is unset and has no default.
    pub(super) fn some_number(&self, key: &str) -> Option<i64> {
        self.text(key)?.parse().ok()
    }

    /// A non-negative number, converted to a narrower type. Values out of range are rejected.
    pub(super) fn count<T: TryFrom<i64> + Default>(&mut self, key: &'static str) -> T {
        let number = self.number(key);
        T::try_from(number).unwrap_or_else(|_| {
            self.refuse(key, number.to_string(), "0 or more", "Correct it, or remove it.");
            T::default()
        })
    }

    /// A duration in milliseconds, at least `least`.
    pub(super) fn milliseconds(&mut self, key: &'static str, least: i64) -> Duration {
        let number = self.number(key);
        if number < least {
            let advice = table::find(key).map(default_advice).unwrap_or_default();
            self.refuse(key, number.to_string(), format!("{least} ms or more"), advice);
        }
        Duration::from_millis(u64::try_from(number).unwrap_or_default())
    }

    /// All keys that are set, with their values.
    pub(super) fn set(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.set.iter().map(|(key, (value, _))| (*key, value.as_str()))
    }

    /// Returns the findings, and the value and place of each key that is set.
    pub(super) fn into_parts(self) -> (Findings, BTreeMap<&'static str, (String, Place)>) {
        (self.findings, self.set)
    }
}

/// The advice for an invalid value.
fn default_advice(key: &table::Key) -> String {
    match key.default {
        Some(default) if !default.is_empty() => {
            format!("Correct it, or remove it to use the default, {default}.")
        }
        _ if key.is_required => "Correct it.".to_owned(),
        _ => "Correct it, or remove it.".to_owned(),
    }
}
