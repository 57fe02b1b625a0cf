//! Rejects settings that do not fit in a znode. Writing them would close the connection halfway through a
//! decision.

use std::collections::BTreeMap;

use highwater_core::collect::CollectTree;
use highwater_core::controller::{ConfigKey, ConfigOperation, ControllerError, ControllerRequest, Image};

use crate::tree;

/// The default of `jute.maxbuffer`, minus room for the rest of the request.
const BYTES_MAX: usize = 1_000_000;

/// Checks the settings that each topic or broker would have after a request.
pub(super) fn check(image: &Image, request: &ControllerRequest) -> Result<(), ControllerError> {
    match request {
        ControllerRequest::CreateTopics { topics, .. } => {
            topics.iter().try_for_each(|topic| fits(&topic.configs.iter().cloned().collect_tree()))
        }
        ControllerRequest::AlterConfigs { changes, .. } => {
            changes.iter().try_for_each(|(resource, changes)| {
                let mut values = image.configs().get(&ConfigKey::from(resource)).cloned().unwrap_or_default();
                for change in changes {
                    let value = values.entry(change.key.clone()).or_default();
                    match &change.operation {
                        ConfigOperation::Set(new) => value.clone_from(new),
                        ConfigOperation::Append(more) => value.push_str(more),
                        ConfigOperation::Delete => value.clear(),
                        ConfigOperation::Subtract(_) => {}
                    }
                }
                fits(&values)
            })
        }
        _ => Ok(()),
    }
}

fn fits(values: &BTreeMap<String, String>) -> Result<(), ControllerError> {
    let bytes = tree::encode_config(values).len();
    if bytes <= BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "the settings of one topic or broker take {bytes} bytes in ZooKeeper; the limit is {BYTES_MAX}"
    );
    Err(ControllerError { code: ControllerError::INVALID_CONFIG, message })
}
