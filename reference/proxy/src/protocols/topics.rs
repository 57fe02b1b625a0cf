//! The names of topics, for messages that carry only their ids.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use highwater_core::batch::batches;
use highwater_wire::codec::{Form, Input, Wire};
use highwater_wire::{Str, Uuid};

use crate::lock;
use crate::message::{Field, Fields, METADATA_TOPIC, Value};

const TOPICS_MAX: usize = 1 << 16;

/// The start of a TopicRecord in the metadata log: its frame version, type and version.
const TOPIC_RECORD: [u8; 3] = [1, 2, 0];

/// The names that have passed any proxy of a cluster. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Topics(Arc<Mutex<BTreeMap<Uuid, Value>>>);

impl Topics {
    pub(crate) fn learn(&self, id: Uuid, name: Value) {
        let mut names = lock(&self.0);
        if names.len() >= TOPICS_MAX {
            names.pop_first();
        }
        names.insert(id, name);
    }

    /// Learns the name of a part's topic, or adds it to the part.
    pub(super) fn complete(&self, part: &mut Fields) {
        match (part.topic_id(), part.get(Field::Topic)) {
            (None, _) => {}
            (Some(Uuid::METADATA), _) => part.set(Field::Topic, Value::text(METADATA_TOPIC)),
            (Some(id), Some(name)) => self.learn(id, name.clone()),
            (Some(id), None) => {
                if let Some(name) = lock(&self.0).get(&id) {
                    part.set(Field::Topic, name.clone());
                }
            }
        }
    }

    /// Learns the topics that these batches of the metadata log create.
    pub(super) fn read_metadata(&self, records: &[u8]) {
        let all = batches(records).map_while(Result::ok).filter_map(|batch| batch.records().ok());
        let values = all.flat_map(|records| records.map_while(Result::ok)).filter_map(|record| record.value);
        for body in values.filter_map(|value| value.strip_prefix(&TOPIC_RECORD)) {
            let form = Form { version: 0, flexible: true, nullable: false };
            let mut input = Input::new(body.to_vec().into());
            if let (Ok(name), Ok(id)) = (Str::take(form, &mut input), Uuid::take(form, &mut input)) {
                self.learn(id, Value::text(&name));
            }
        }
    }
}
