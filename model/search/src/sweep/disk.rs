//! Moves a sweep's states to its [`Spill`] and back. Most of the work is in `Spill`, which is not compiled
//! per model.

use super::Sweep;
use crate::fingerprint::fingerprint;
use crate::frontier::CHUNK_STATES;
use crate::outcome::Cut;
use crate::spec::Spec;
use crate::spill::Spill;
use crate::table::Table;

impl<M: Spec> Sweep<'_, M> {
    const CHUNK_BYTES: u64 = (CHUNK_STATES * size_of::<M::State>()) as u64;

    pub(super) fn can_spill(&self) -> bool {
        self.mailbox.codec.is_some() && self.limits.spill().is_some()
    }

    /// Whether states of this level are still to be expanded.
    pub(super) fn is_waiting(&mut self) -> bool {
        self.frontier.waiting() > 0 || self.spill.as_ref().is_some_and(|spill| spill.waiting() > 0)
    }

    /// Frees memory by moving states to disk. If `are_candidates` is false, the next level's states come from
    /// a checkpoint, and are kept although they are already visited.
    #[cold]
    pub(super) fn spill(&mut self, are_candidates: bool) -> Result<(), Cut> {
        let empty = Table::new(self.table.is_linked());
        // With less than this, it would spill again at once.
        let least = 2 * empty.bytes() + (2 * self.workers.len() as u64 + 2) * Self::CHUNK_BYTES;
        if !self.can_spill() || self.limits.out_of_memory(least).is_some() {
            return Err(Cut::Memory);
        }
        if self.spill.is_none() {
            self.spill = Some(Spill::open(self.limits, size_of::<M::State>(), empty.is_linked())?);
            self.settled = self.unique();
        }
        self.move_next_level(are_candidates)?;
        let bytes = self.codec().bytes;
        for chunk in self.frontier.waiting_chunks() {
            self.spill.iter_mut().try_for_each(|spill| spill.add_waiting(bytes(chunk)))?;
        }
        self.frontier.release(true);
        // Emptying the table costs a pass over the disk, so keep it while it leaves room for the levels.
        let has_room = self.limits.out_of_memory(self.table.bytes() * 5 / 4 + least).is_none();
        if are_candidates && has_room && self.grow_table().is_ok() {
            return Ok(());
        }
        self.settle()?;
        self.spill.iter_mut().try_for_each(|spill| spill.save(&self.table, !are_candidates))?;
        self.table = empty;
        Ok(())
    }

    #[inline(never)]
    fn move_next_level(&mut self, are_candidates: bool) -> Result<(), Cut> {
        self.collect_found();
        let bytes = self.codec().bytes;
        let Some(spill) = &mut self.spill else { return Ok(()) };
        for chunk in self.frontier.next_chunks() {
            if are_candidates {
                let mut states = chunk.iter().zip(bytes(chunk).chunks_exact(size_of::<M::State>()));
                states.try_for_each(|(state, bytes)| spill.add_candidate(fingerprint(state), bytes))?;
            } else {
                spill.add_next(bytes(chunk))?;
            }
        }
        self.frontier.release(false);
        Ok(())
    }

    /// Drops the candidates that were visited before.
    fn settle(&mut self) -> Result<(), Cut> {
        let Some(spill) = &mut self.spill else { return Ok(()) };
        *self.counts.unique.get_mut() -= spill.settle(&self.table)?;
        self.settled = self.unique();
        Ok(())
    }

    /// Ends a level. If it was cut short, only states known to be distinct are counted.
    #[cold]
    pub(super) fn finish_on_disk(&mut self, cut: Option<Cut>) -> Option<Cut> {
        let cut = cut.or_else(|| {
            self.move_next_level(true)
                .and_then(|()| self.settle())
                .and_then(|()| self.spill.iter_mut().try_for_each(Spill::advance))
                .err()
        });
        *self.counts.unique.get_mut() = self.settled;
        cut
    }

    /// Reads the next part of this level, if the rest of it is all on disk.
    pub(super) fn refill(&mut self) -> Result<(), Cut> {
        let Some((spill, codec)) =
            self.spill.as_mut().zip(self.mailbox.codec).filter(|_| self.frontier.waiting() == 0)
        else {
            return Ok(());
        };
        let mut bytes = Vec::new();
        for _ in 0..(self.limits.refill_bytes() / Self::CHUNK_BYTES).max(1) {
            if spill.waiting() == 0 {
                break;
            }
            spill.take(CHUNK_STATES, &mut bytes)?;
            let mut chunk = self.frontier.blank();
            (codec.append)(&bytes, &mut chunk);
            self.frontier.add_waiting(chunk);
            if self
                .limits
                .out_of_memory(self.table.bytes() + self.frontier.bytes() + Self::CHUNK_BYTES)
                .is_some()
            {
                break;
            }
        }
        Ok(())
    }
}
