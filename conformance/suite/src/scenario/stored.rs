//! The JSON form of what the first releases had no place for. It stays as they write it, so that programs which read
//! scenarios keep working: three kinds of step are a `configure` with a reserved key, and later capabilities are an entry of `config`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Capability, Scenario, Step, Usage};

const APPLICATION: &str = "highwater.application";
const LIVE: &str = "highwater.live";
const VOTERS: &str = "highwater.voters";

/// The key of `config` that lists the capabilities which `needs` cannot hold.
pub const NEEDS: &str = "highwater.needs";

/// The last capability that `needs` can hold.
const LAST_IN_NEEDS: Capability = Capability::Events;

/// The `configure` that stands for a step, if it is of such a kind.
pub fn packed(step: &Step) -> Option<Step> {
    let (topic, key, value) = match step {
        Step::Application(Usage { topic, action }) => {
            (&topic[..], APPLICATION, serde_json::to_string(action))
        }
        Step::Live(step) => ("", LIVE, serde_json::to_string(step)),
        Step::Voters(step) => ("", VOTERS, serde_json::to_string(step)),
        _ => return None,
    };
    let value = value.expect("a step is JSON");
    Some(Step::Configure { topic: topic.to_owned(), key: key.to_owned(), value, refused: None })
}

/// The step that a `configure` stands for, if its key is reserved.
pub fn unpacked(step: &Step) -> Option<serde_json::Result<Step>> {
    let Step::Configure { topic, key, value, refused: None } = step else { return None };
    Some(match key.as_str() {
        APPLICATION => {
            serde_json::from_str(value).map(|action| Usage { topic: topic.clone(), action }.into())
        }
        LIVE => serde_json::from_str(value).map(Step::Live),
        VOTERS => serde_json::from_str(value).map(Step::Voters),
        _ => return None,
    })
}

/// Moves the later capabilities from `needs` to `config`.
pub fn pack_needs(scenario: &mut Scenario) {
    let later: Vec<&str> =
        scenario.needs.iter().filter(|need| **need > LAST_IN_NEEDS).map(|need| need.word()).collect();
    if !later.is_empty() {
        scenario.config.insert(NEEDS.to_owned(), later.join(","));
    }
    scenario.needs.retain(|need| *need <= LAST_IN_NEEDS);
}

/// Moves them back.
///
/// # Errors
/// If one is unknown. The others are moved all the same.
pub fn unpack_needs(scenario: &mut Scenario) -> Result<(), String> {
    let words = scenario.config.remove(NEEDS).unwrap_or_default();
    let needs = || words.split(',').filter(|word| !word.is_empty()).map(str::parse::<Capability>);
    scenario.needs.extend(needs().flatten());
    needs().try_for_each(|need| need.map(drop))
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(packed(self).as_ref().unwrap_or(self), serializer)
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let step = Self::deserialize(deserializer)?;
        unpacked(&step).unwrap_or(Ok(step)).map_err(serde::de::Error::custom)
    }
}

impl Serialize for Scenario {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut stored = self.clone();
        pack_needs(&mut stored);
        Self::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Scenario {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut scenario = Self::deserialize(deserializer)?;
        unpack_needs(&mut scenario).map_err(serde::de::Error::custom)?;
        Ok(scenario)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::scenario::{parse, read};

    #[test]
    fn later_steps_and_capabilities_are_stored_as_the_first_releases_read_them() {
        let scenario = parse("title: t\nneeds: live links\nquorum: n1\npass 5\n").unwrap();
        let stored = serde_json::to_value(&scenario).unwrap();
        assert_eq!(
            (&stored["needs"], &stored["config"]),
            (&json!(["links"]), &json!({"highwater.needs": "live"}))
        );
        let step = json!({"line": 4, "do": "configure", "topic": "", "key": "highwater.live", "value": r#"{"pass":{"ms":5}}"#});
        assert_eq!(stored["steps"], json!([step]));
        assert_eq!(read(&stored.to_string()), Ok(scenario));
        for (known, unknown) in [("\"live\"", "\"alive\""), ("pass", "bypass")] {
            let refusal = read(&stored.to_string().replace(known, unknown)).unwrap_err();
            assert!(refusal.because.contains(unknown), "{refusal}");
        }
    }
}
