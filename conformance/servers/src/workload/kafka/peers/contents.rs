//! Reads the records of a snapshot, and those that the node appends while it leads.

use std::error::Error;

use highwater_core::batch::{self, ControlRecord, ControlRecordError, Record, Voter};
use highwater_core::controller::{DecodeError, MetadataRecord};

use super::followers::observer;
use super::messages::LogEnd;
use super::others::{Attempt, Miss, Others};
use crate::workload::scripts::sorted;

/// Records of types that the suite does not know are passed over.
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

    /// The bytes may end within a batch. A record of a newer version is not `invalid`, and may be the one that is looked for.
    pub(super) fn read(&mut self, bytes: &[u8], invalid: fn(&dyn Error) -> Miss) -> Attempt {
        self.add_batches(bytes).map_err(|error| {
            let is_newer = matches!(error.downcast_ref(), Some(DecodeError::UnknownVersion { .. }))
                || matches!(error.downcast_ref(), Some(ControlRecordError::UnknownVersion { .. }));
            match is_newer {
                true => Miss::Unsupported(format!("the suite cannot read the node's records: {error}")),
                false => invalid(&*error),
            }
        })
    }

    fn add_batches(&mut self, bytes: &[u8]) -> Result<(), Box<dyn Error>> {
        for batch in batch::batches(batch::whole(bytes)?) {
            let batch = batch?;
            for record in batch.records()? {
                self.add(&record?, batch.header().is_control())?;
            }
            self.end = (batch.header().leader_epoch, batch.header().end_offset());
        }
        Ok(())
    }

    fn add(&mut self, record: &Record<'_>, is_control: bool) -> Result<(), Box<dyn Error>> {
        if is_control {
            match ControlRecord::decode(record) {
                Err(ControlRecordError::UnknownKind { .. }) => {}
                decoded => self.control.push(decoded?),
            }
        } else {
            match MetadataRecord::decode(record.value.unwrap_or_default()) {
                Err(DecodeError::UnknownRecord { .. }) => {}
                decoded => self.metadata.push(decoded?),
            }
        }
        Ok(())
    }

    /// These brokers send no heartbeats. On a slow machine their sessions may end, which changes what a controller decides.
    pub(super) fn unless_fenced(&self, brokers: &[i32], miss: Miss) -> Miss {
        let is_fenced = self.metadata.iter().any(|record| match record {
            MetadataRecord::BrokerRegistrationChange(it) => it.fenced == 1 && brokers.contains(&it.broker.0),
            MetadataRecord::FenceBroker(it) => brokers.contains(&it.broker.0),
            _ => false,
        });
        if is_fenced {
            Miss::Unsupported("a played broker's session ended too soon".to_owned())
        } else {
            miss
        }
    }

    /// The ids in the last VotersRecord.
    pub(super) fn voters(&self) -> Option<Vec<i32>> {
        self.last_voters().map(ids)
    }

    /// Whether the last VotersRecord has this voter's key, versions and listeners. Hosts may be spelled differently.
    pub(super) fn has_voter(&self, voter: &Voter) -> bool {
        let listeners = |it: &Voter| sorted(it.endpoints.iter().map(|it| (it.name.clone(), it.port)));
        self.last_voters().unwrap_or_default().iter().any(|it| {
            it.key == voter.key
                && it.kraft_version_max >= voter.kraft_version_max
                && listeners(it) == listeners(voter)
        })
    }

    fn last_voters(&self) -> Option<&[Voter]> {
        self.control.iter().rev().find_map(|record| match record {
            ControlRecord::Voters(voters) => Some(&voters[..]),
            _ => None,
        })
    }
}

impl Others {
    /// Elects the node with these records in its snapshot, and commits its epoch. What it appends next belongs to the result.
    pub(super) async fn activate_with(&mut self, records: &[MetadataRecord]) -> Attempt<Contents> {
        self.install(records).await?;
        let (_, end) = self.elect().await?;
        self.commit(end).await.map(|()| Contents::after(end))
    }

    /// One fetch of an observer, which commits nothing.
    pub(super) async fn read_on(&mut self, log: &mut Contents) -> Attempt {
        let bytes = self.fetch_as(observer(0), log.end).await?.records.unwrap_or_default();
        log.read(&bytes, |error| Miss::Late(format!("it sent an invalid batch: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_OP: u8 = 20;

    /// The value is a frame version, a type, a version and the fields.
    fn records_in(value: &[u8]) -> Attempt<usize> {
        let (mut batch, mut contents) = (batch::BatchBuilder::new(0, 1), Contents::default());
        batch.record(0, None, Some(value));
        contents.read(&batch.build(), |error| Miss::Late(error.to_string())).map(|()| contents.metadata.len())
    }

    #[test]
    fn only_an_unknown_type_is_passed_over() {
        assert!(matches!(records_in(&[1, NO_OP, 0, 0]), Ok(1)));
        assert!(matches!(records_in(&[1, 120, 0, 0]), Ok(0)));
        assert!(matches!(records_in(&[1, NO_OP, 9, 0]), Err(Miss::Unsupported(_))));
        assert!(matches!(records_in(&[1, NO_OP, 0]), Err(Miss::Late(_))));
    }
}
