//! Moves a sweep's states to its [`Spill`] and back. The work is done there, where it is not compiled for each model.

use super::Sweep;
use crate::fingerprint::fingerprint;
use crate::frontier::CHUNK_STATES;
use crate::outcome::Cut;
use crate::spec::Spec;
use crate::spill::{Candidates, Spill};
use crate::table::Table;

impl<M: Spec> Sweep<'_, M> {
    const CHUNK_BYTES: u64 = (CHUNK_STATES * size_of::<M::State>()) as u64;

    pub(super) fn can_spill(&self) -> bool {
        self.post.codec.is_some() && self.limits.spill().is_some()
    }

    /// Whether states of this level are still to be expanded.
    pub(super) fn is_waiting(&mut self) -> bool {
        self.frontier.waiting() > 0 || self.spill.as_ref().is_some_and(|spill| spill.waiting() > 0)
    }

    /// Empties the memory. Without `are_candidates`, the states of the next level come from a checkpoint, and stay although they are visited.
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
        }
        self.settle(are_candidates)?;
        let bytes = self.codec().bytes;
        let waiting: Vec<&[u8]> = self.frontier.waiting_chunks().iter().map(|chunk| bytes(chunk)).collect();
        self.spill.iter_mut().try_for_each(|spill| spill.take_over(&self.table, &waiting))?;
        self.frontier.release(true);
        self.table = empty;
        Ok(())
    }

    /// Moves the next level to disk, without the states that were visited before.
    #[inline(never)]
    fn settle(&mut self, are_candidates: bool) -> Result<(), Cut> {
        self.collect_found();
        let bytes = self.codec().bytes;
        let Some(spill) = &mut self.spill else { return Ok(()) };
        let states = self.frontier.next_chunks();
        let chunks: Vec<&[u8]> = states.iter().map(|chunk| bytes(chunk)).collect();
        if are_candidates {
            let fingerprints = &|index: usize| states[index].iter().map(fingerprint).collect();
            *self.counts.unique.get_mut() -=
                spill.settle(&self.table, &Candidates { chunks, fingerprints })?;
        } else {
            chunks.into_iter().try_for_each(|chunk| spill.add_next(chunk))?;
        }
        self.frontier.release(false);
        self.settled = self.unique();
        Ok(())
    }

    /// Ends a level. One that is cut short counts only the states that are known to be distinct.
    #[cold]
    pub(super) fn finish_on_disk(&mut self, cut: Option<Cut>) -> Option<Cut> {
        let cut = cut.or_else(|| {
            self.settle(true).and_then(|()| self.spill.iter_mut().try_for_each(Spill::advance)).err()
        });
        *self.counts.unique.get_mut() = self.settled;
        cut
    }

    /// Reads the next part of this level, if all that is left of it is on disk.
    pub(super) fn refill(&mut self) -> Result<(), Cut> {
        let Some((spill, codec)) =
            self.spill.as_mut().zip(self.post.codec).filter(|_| self.frontier.waiting() == 0)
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
