//! An offset checkpoint that a data directory keeps in memory, so that it is not parsed again every few seconds.

use highwater_core::Offset;

use super::offsets::{self, OffsetMap};
use crate::LogError;
use crate::disk::Disk;

/// One checkpoint file, as last read or written here.
///
/// Logs lower their own offsets on disk, so the file is compared with `bytes` before every change.
#[derive(Debug)]
pub(crate) struct OffsetFile {
    name: &'static str,
    offsets: OffsetMap,
    bytes: Vec<u8>,
}

impl OffsetFile {
    pub(crate) fn load<D: Disk>(disk: &D, name: &'static str) -> Result<Self, LogError> {
        let mut file = Self { name, offsets: OffsetMap::new(), bytes: Vec::new() };
        file.refresh(disk)?;
        Ok(file)
    }

    pub(crate) fn get(&self, log: &str) -> Option<Offset> {
        self.offsets.get(log).copied()
    }

    pub(crate) fn logs(&self) -> impl Iterator<Item = &str> {
        self.offsets.keys().map(String::as_str)
    }

    /// Records these offsets, which must be sorted by the log's name. Writes the file only if that changes it.
    pub(crate) fn record<D: Disk>(&mut self, disk: &D, sorted: &[(&str, Offset)]) -> Result<(), LogError> {
        self.refresh(disk)?;
        let (mut changed, mut new) = (false, Vec::new());
        let mut recorded = self.offsets.iter_mut().peekable();
        for &(log, offset) in sorted {
            while recorded.next_if(|(name, _)| name.as_str() < log).is_some() {}
            match recorded.peek_mut() {
                Some((name, old)) if *name == log => changed |= std::mem::replace(*old, offset) != offset,
                _ => new.push((log.to_owned(), offset)),
            }
        }
        changed |= !new.is_empty();
        self.offsets.extend(new);
        if changed { self.save(disk) } else { Ok(()) }
    }

    /// Removes the entries of these logs.
    pub(crate) fn forget<D: Disk>(&mut self, disk: &D, logs: &[&str]) -> Result<(), LogError> {
        if !logs.iter().any(|log| self.offsets.contains_key(*log)) {
            return Ok(());
        }
        self.refresh(disk)?;
        for log in logs {
            self.offsets.remove(*log);
        }
        self.save(disk)?;
        logs.iter().for_each(|log| disk.order(log, crate::disk::Order::AfterCheckpoints));
        Ok(())
    }

    fn refresh<D: Disk>(&mut self, disk: &D) -> Result<(), LogError> {
        let bytes = offsets::read(disk, self.name)?;
        if bytes != self.bytes {
            self.offsets = offsets::parse(self.name, &bytes)?;
            self.bytes = bytes;
        }
        Ok(())
    }

    fn save<D: Disk>(&mut self, disk: &D) -> Result<(), LogError> {
        self.bytes = offsets::encode(&self.offsets);
        offsets::write(disk, self.name, &self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimulatedDisk;
    use crate::files::offsets::RECOVERY_POINTS;

    #[test]
    fn offset_that_a_log_lowered_is_not_raised_again() {
        let disk = SimulatedDisk::new(1);
        let mut file = OffsetFile::load(&disk, RECOVERY_POINTS).unwrap();
        file.record(&disk, &[("t-1", 9), ("t-10", 9), ("t-2", 9)]).unwrap();
        offsets::lower(&disk, RECOVERY_POINTS, "t-1", 8).unwrap();
        file.record(&disk, &[("a-0", 1), ("t-2", 12), ("u-0", 2)]).unwrap();
        let expected = [("a-0", 1), ("t-1", 8), ("t-10", 9), ("t-2", 12), ("u-0", 2)];
        let expected = OffsetMap::from(expected.map(|(log, offset)| (log.to_owned(), offset)));
        assert_eq!(offsets::load(&disk, RECOVERY_POINTS).unwrap(), expected);
    }
}
