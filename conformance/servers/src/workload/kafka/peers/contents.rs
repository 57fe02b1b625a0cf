//! Reads the records of a snapshot, and those that the node appends while it leads.

use std::error::Error;

use highwater_core::batch::{self, ControlRecord, Voter};
use highwater_core::controller::MetadataRecord;

use super::followers::observer;
use super::messages::LogEnd;
use super::others::{Attempt, Miss, Others};
use crate::workload::scripts::sorted;

/// Records of types or versions that the suite does not know are passed over.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) end: LogEnd,
    pub(super) metadata: Vec<MetadataRecord>,
    pub(super) control: Vec<ControlRecord>,
}

pub(super) fn ids(voters: &[Voter]) -> Vec<i32> {
    sorted(voters.iter().map(|it| it.key.id.0))
}

impl Contents {
    pub(super) fn after(end: LogEnd) -> Self {
        Self { end, ..Self::default() }
    }

    /// The bytes may end within a batch.
    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<(), Box<dyn Error>> {
        for batch in batch::batches(batch::whole(bytes)?) {
            let batch = batch?;
            for record in batch.records()? {
                let record = record?;
                match batch.header().is_control() {
                    true => self.control.extend(ControlRecord::decode(&record)),
                    false => self.metadata.extend(MetadataRecord::decode(record.value.unwrap_or_default())),
                }
            }
            self.end = (batch.header().leader_epoch, batch.header().end_offset());
        }
        Ok(())
    }

    /// The ids in the last VotersRecord.
    pub(super) fn voters(&self) -> Option<Vec<i32>> {
        self.control.iter().rev().find_map(|record| match record {
            ControlRecord::Voters(voters) => Some(ids(voters)),
            _ => None,
        })
    }
}

impl Others {
    /// One fetch of an observer, which commits nothing.
    pub(super) async fn read_on(&mut self, log: &mut Contents) -> Attempt {
        let bytes = self.fetch_as(observer(0), log.end).await?.records.unwrap_or_default();
        log.read(&bytes).map_err(|error| Miss::Late(format!("it sent an invalid batch: {error}")))
    }
}
