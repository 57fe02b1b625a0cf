//! Which properties a safety search has decided, and by which states.

use super::checkpoint::SavedDiscovery;
use super::options::Options;
use super::outcome::PropertyVerdict;
use super::search::DEADLOCK;
use super::worker::NONE;

/// A property without its predicate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Property {
    pub(crate) name: &'static str,
    pub(crate) clause: &'static str,
    pub(crate) kind: &'static str,
    /// Whether a sighting confirms it. Otherwise a sighting violates it.
    pub(crate) is_witness: bool,
}

/// A state that decides a property.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Discovery {
    /// The property's index.
    pub(crate) property: usize,
    pub(crate) fingerprint: u64,
    pub(crate) level: u32,
}

/// The results so far.
pub(crate) struct Findings {
    /// The model's properties, then `deadlock`.
    properties: Vec<Property>,
    /// Indexed by property.
    discoveries: Vec<Option<Discovery>>,
}

impl Findings {
    pub(crate) fn new(mut properties: Vec<Property>) -> Self {
        properties.push(Property {
            name: DEADLOCK,
            clause: "check/deadlock/1",
            kind: DEADLOCK,
            is_witness: false,
        });
        Self { discoveries: vec![None; properties.len()], properties }
    }

    fn deadlock(&self) -> usize {
        self.properties.len() - 1
    }

    /// The model's properties that are still open.
    pub(crate) fn open(&self) -> Vec<usize> {
        (0..self.deadlock()).filter(|&index| self.discoveries[index].is_none()).collect()
    }

    /// Whether every witness was found, and no violation.
    pub(crate) fn all_hold(&self) -> bool {
        self.verdicts(true).all(|(_, verdict)| verdict == PropertyVerdict::Holds)
    }

    /// Records a level's results for the `open` properties and `deadlock`. True if one of them is newly violated.
    pub(crate) fn settle(&mut self, open: &[usize], found: &[u64], level: u32) -> bool {
        let deadlock = self.deadlock();
        let mut violated = false;
        for (position, &fingerprint) in found.iter().enumerate() {
            let property = open.get(position).copied().unwrap_or(deadlock);
            if fingerprint == NONE || self.discoveries[property].is_some() {
                continue;
            }
            // A deadlock is found when its state is expanded, one level later than other results.
            let level = if property == deadlock { level - 1 } else { level };
            self.discoveries[property] = Some(Discovery { property, fingerprint, level });
            violated |= !self.properties[property].is_witness;
        }
        violated
    }

    /// Whether the property of this name has a sighting.
    pub(crate) fn decided(&self, name: &str) -> bool {
        self.position(name).is_some_and(|property| self.discoveries[property].is_some())
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.properties.iter().position(|property| property.name == name)
    }

    /// The sightings, for a checkpoint.
    pub(crate) fn save(&self) -> Vec<SavedDiscovery> {
        let save = |sighting: &Discovery| SavedDiscovery {
            claim: self.properties[sighting.property].name.to_owned(),
            fingerprint: sighting.fingerprint,
            level: sighting.level,
        };
        self.discoveries.iter().flatten().map(save).collect()
    }

    /// Restores the sightings from a checkpoint.
    pub(crate) fn restore(&mut self, found: &[SavedDiscovery]) {
        for SavedDiscovery { claim, fingerprint, level } in found {
            if let Some(property) = self.position(claim) {
                self.discoveries[property] =
                    Some(Discovery { property, fingerprint: *fingerprint, level: *level });
            }
        }
    }

    /// The sightings to show as paths.
    pub(crate) fn shown(&self, options: &Options<'_>) -> Vec<Discovery> {
        let wanted = |sighting: &Discovery| {
            let property = self.properties[sighting.property];
            !property.is_witness || options.witness == Some(property.name)
        };
        self.discoveries.iter().flatten().copied().filter(wanted).collect()
    }

    /// The verdict on each property.
    pub(crate) fn verdicts(&self, complete: bool) -> impl Iterator<Item = (Property, PropertyVerdict)> {
        self.properties.iter().zip(&self.discoveries).map(move |(property, sighting)| {
            let verdict = match (sighting.is_some(), complete) {
                (false, false) => PropertyVerdict::Unknown,
                (sighted, _) if sighted == property.is_witness => PropertyVerdict::Holds,
                _ => PropertyVerdict::Violated,
            };
            (*property, verdict)
        })
    }
}
