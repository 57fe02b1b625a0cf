//! Fills the placeholders of a recorded request in, and compares a response with a recorded one.

use std::borrow::Cow;

use serde_json::Value;

/// The protocol gives no order to other lists.
const ORDERED: [&str; 3] = ["Records", "Entries", "Headers"];

/// Where a response differs.
#[derive(Debug, PartialEq)]
pub(super) struct Mismatch {
    pub(super) path: String,
    pub(super) found: Value,
    pub(super) expected: Value,
}

/// What they stand for in one run of a sequence.
#[derive(Debug, Clone, Default)]
pub(super) struct Placeholders {
    pub(super) own: String,
    pub(super) shared: String,
    /// Such as `$member1`. Each gets its value from the first response that has it.
    pub(super) variables: Vec<(String, Value)>,
}

impl Placeholders {
    pub(super) fn fill(&self, value: &Value) -> Value {
        match value {
            Value::Object(fields) => fields.iter().map(|(name, it)| (name, self.fill(it))).collect(),
            Value::Array(items) => items.iter().map(|item| self.fill(item)).collect(),
            Value::String(text) => match self.variable(text) {
                Some(value) => value.clone(),
                None => text.replace("{own}", &self.own).replace("{shared}", &self.shared).into(),
            },
            other => other.clone(),
        }
    }

    fn variable(&self, name: &str) -> Option<&Value> {
        self.variables.iter().find(|it| it.0 == name).map(|it| &it.1)
    }

    /// Fields that were not recorded may have any value. Only a match gives variables their values.
    pub(super) fn compare(
        &mut self,
        name: &str,
        expected: &Value,
        found: &Value,
    ) -> Result<(), Box<Mismatch>> {
        let known = self.variables.len();
        self.compare_parts(name, expected, found).map_err(|mut mismatch| {
            self.variables.truncate(known);
            if !name.is_empty() {
                mismatch.path.insert_str(0, &format!(".{name}"));
            }
            mismatch
        })
    }

    fn compare_parts(&mut self, name: &str, expected: &Value, found: &Value) -> Result<(), Box<Mismatch>> {
        let is_in = |list: &str| Some(expected.get(list)?.as_array()?.contains(found));
        let is_same = match (is_in("oneOf").or(is_in("noneOf").map(|is_in| !is_in)), expected, found) {
            (Some(is_allowed), ..) => is_allowed,
            (_, Value::Object(fields), Value::Object(_)) => {
                // If the outcomes differ, the other fields add nothing.
                let mut fields = fields.get_key_value("ErrorCode").into_iter().chain(fields);
                return fields.try_for_each(|(name, expected)| self.compare(name, expected, &found[name]));
            }
            (_, Value::Array(expected), Value::Array(found)) if expected.len() == found.len() => {
                return self.compare_lists(ORDERED.contains(&name), expected, found);
            }
            (_, Value::String(name), _) if name.starts_with('$') && self.variable(name).is_none() => {
                self.bind(name, found)
            }
            _ => self.fill(expected) == *found,
        };
        match is_same {
            true => Ok(()),
            false => {
                Err(Mismatch { path: String::new(), found: found.clone(), expected: self.fill(expected) }
                    .into())
            }
        }
    }

    fn compare_lists(
        &mut self,
        is_ordered: bool,
        expected: &[Value],
        found: &[Value],
    ) -> Result<(), Box<Mismatch>> {
        let (mut left, mut unmatched) = (Vec::from_iter(found), Vec::from_iter(expected));
        if !is_ordered && found.len() > 1 {
            unmatched.retain(|item| {
                let place = left.iter().position(|it| self.compare("", item, it).is_ok());
                place.map(|place| left.remove(place)).is_none()
            });
        }
        unmatched.into_iter().zip(left).try_for_each(|(expected, found)| self.compare("", expected, found))
    }

    /// A generated id is neither a default nor an earlier id of its kind.
    fn bind(&mut self, name: &str, id: &Value) -> bool {
        let kind = name.trim_end_matches(|it: char| it.is_ascii_digit());
        let is_id = id.as_u64().is_some() || id.as_str().is_some_and(|text| text.contains(|it| it != '0'));
        let is_new = is_id && !self.variables.iter().any(|it| it.0.starts_with(kind) && it.1 == *id);
        if is_new {
            self.variables.push((name.to_owned(), id.clone()));
        }
        is_new
    }
}

impl Mismatch {
    /// What was found and expected, with the names of error codes.
    pub(super) fn texts(&self) -> [Cow<'static, str>; 2] {
        [&self.found, &self.expected].map(|value| {
            let code = value.as_i64().filter(|_| self.path.ends_with("ErrorCode"));
            let name = code.and_then(|code| highwater_wire::ErrorCode(code as i16).name());
            name.map_or_else(|| value.to_string().into(), Cow::Borrowed)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn difference(expected: &Value, found: &Value) -> Option<String> {
        let mut placeholders = Placeholders { own: "g".to_owned(), ..Placeholders::default() };
        let mismatch = placeholders.compare("", expected, found).err()?;
        Some(format!("{} {}", mismatch.path, mismatch.texts().join(" ")))
    }

    #[test]
    fn only_records_have_an_order() {
        assert_eq!(difference(&json!({"Topics": ["{own}-a", "b"]}), &json!({"Topics": ["b", "g-a"]})), None);
        assert_eq!(
            difference(&json!({"Records": [1, 2]}), &json!({"Records": [2, 1]})).unwrap(),
            ".Records 2 1"
        );
        assert_eq!(difference(&json!([1, 1, 2]), &json!([2, 2, 1])).unwrap(), " 2 1");
        assert_eq!(difference(&json!([1]), &json!([1, 2])).unwrap(), " [1,2] [1]");
    }

    #[test]
    fn generated_ids_are_distinct_and_stay_the_same() {
        let expected = json!({"Members": [{"Id": "$member1", "Epoch": 1}, {"Id": "$member2", "Epoch": 2}], "Leader": "$member1"});
        let with = |first, second, leader| {
            let members = json!([{"Id": second, "Epoch": 2}, {"Id": first, "Epoch": 1}]);
            difference(&expected, &json!({"Members": members, "Leader": leader, "Other": 1}))
        };
        assert_eq!(with("a", "b", "a"), None);
        assert!([with("a", "b", "b"), with("a", "a", "a"), with("a", "", "a")].iter().all(Option::is_some));
    }

    #[test]
    fn error_code_is_reported_first_and_by_name() {
        let expected = json!({"Time": {"noneOf": [-1]}, "ErrorCode": {"oneOf": [0]}});
        let with = |time, code| difference(&expected, &json!({"Time": time, "ErrorCode": code}));
        assert_eq!(with(5, 0), None);
        assert!(with(-1, 0).unwrap().starts_with(".Time -1"));
        assert!(with(-1, 25).unwrap().starts_with(".ErrorCode UNKNOWN_MEMBER_ID"));
    }
}
