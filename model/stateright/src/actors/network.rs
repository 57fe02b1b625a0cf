//! A network as a list of envelope numbers.
//!
//! The list is in the order in which `ActorModel` offers deliveries: by sender and receiver, then by message
//! or, in an ordered network, by age. A message that is in flight twice is listed twice.

use std::cmp::Ordering;
use std::hash::Hash;

use stateright::actor::{Envelope, Network};

use super::pool::View;

/// No envelope.
pub(super) const NONE: u32 = u32::MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Duplicating,
    NonDuplicating,
    Ordered,
}

impl Kind {
    pub(super) fn of<Msg: Eq + Hash>(network: &Network<Msg>) -> Self {
        match network {
            Network::UnorderedDuplicating(..) => Self::Duplicating,
            Network::UnorderedNonDuplicating(_) => Self::NonDuplicating,
            Network::Ordered(_) => Self::Ordered,
        }
    }

    /// Adds an envelope to the list that begins at `words[first]`.
    #[inline]
    pub(super) fn send<Msg: Ord>(
        self,
        envelopes: &View<Envelope<Msg>>,
        words: &mut Vec<u32>,
        first: usize,
        sent: u32,
    ) {
        let list = &words[first..];
        if self == Self::Duplicating && list.contains(&sent) {
            return;
        }
        let new = envelopes.get(sent);
        let position = list.partition_point(|&number| {
            let old = envelopes.get(number);
            // The fingerprint keeps copies together even if the messages' `Ord` ignores a field.
            let by_message = || match self {
                Self::Ordered => Ordering::Equal,
                _ => old
                    .msg
                    .cmp(&new.msg)
                    .then(envelopes.fingerprint(number).cmp(&envelopes.fingerprint(sent))),
            };
            (old.src, old.dst).cmp(&(new.src, new.dst)).then_with(by_message).is_le()
        });
        words.insert(first + position, sent);
    }

    /// Whether the envelope at `position` can be delivered, and is not a copy of the one before it.
    #[inline]
    pub(super) fn offers<Msg: Eq>(
        self,
        envelopes: &View<Envelope<Msg>>,
        list: &[u32],
        position: usize,
    ) -> bool {
        let Some(before) = position.checked_sub(1) else { return true };
        let channel = |position: usize| {
            let envelope = envelopes.get(list[position]);
            (envelope.src, envelope.dst)
        };
        match self {
            Self::Ordered => channel(before) != channel(position),
            _ => list[before] != list[position],
        }
    }

    /// Combines the envelopes' fingerprints into one word. Their order matters only in an ordered network.
    #[inline]
    pub(super) fn digest(self, fingerprints: impl Iterator<Item = u64>) -> u64 {
        match self {
            Self::Ordered => {
                fingerprints.fold(0, |digest, next| highwater_search::fingerprint(&(digest, next)))
            }
            _ => fingerprints.fold(0, u64::wrapping_add),
        }
    }
}

/// Every envelope of a network, and the last one delivered if it remembers that. (`Network::iter_all` never ends on an ordered network.)
pub(super) fn contents<Msg: Eq + Hash>(
    network: &Network<Msg>,
) -> (Vec<Envelope<&Msg>>, Option<Envelope<&Msg>>) {
    fn borrowed<Msg>(Envelope { src, dst, msg }: &Envelope<Msg>) -> Envelope<&Msg> {
        Envelope { src: *src, dst: *dst, msg }
    }
    match network {
        Network::UnorderedDuplicating(set, last) => {
            (set.iter().map(borrowed).collect(), last.as_ref().map(borrowed))
        }
        Network::UnorderedNonDuplicating(counts) => {
            let copies =
                counts.iter().flat_map(|(envelope, count)| std::iter::repeat_n(borrowed(envelope), *count));
            (copies.collect(), None)
        }
        Network::Ordered(channels) => {
            let all = channels
                .iter()
                .flat_map(|(&(src, dst), queue)| queue.iter().map(move |msg| Envelope { src, dst, msg }));
            (all.collect(), None)
        }
    }
}

/// Updates a network from the list `old` to the list `new`. Each list is paired with its last delivered
/// envelope.
pub(super) fn update<Msg: Clone + Eq + Hash>(
    network: &mut Network<Msg>,
    envelopes: &View<Envelope<Msg>>,
    (old, old_last): (&[u32], u32),
    (new, new_last): (&[u32], u32),
) {
    let copy = |number: u32| Envelope::clone(envelopes.get(number));
    let gone = old.iter().filter(|number| !new.contains(number)).map(|number| &**envelopes.get(*number));
    match network {
        Network::UnorderedDuplicating(set, last) => {
            gone.for_each(|envelope| _ = set.remove(envelope));
            set.extend(new.iter().filter(|number| !old.contains(number)).map(|number| copy(*number)));
            if old_last != new_last {
                *last = (new_last != NONE).then(|| copy(new_last));
            }
        }
        Network::UnorderedNonDuplicating(counts) => {
            gone.for_each(|envelope| _ = counts.remove(envelope));
            for copies in new.chunk_by(u32::eq) {
                if old.iter().filter(|number| **number == copies[0]).count() != copies.len() {
                    counts.insert(copy(copies[0]), copies.len());
                }
            }
        }
        Network::Ordered(channels) => {
            let channel = |number: &u32| (envelopes.get(*number).src, envelopes.get(*number).dst);
            let same_channel = |left: &u32, right: &u32| channel(left) == channel(right);
            let mut olds = old.chunk_by(same_channel).peekable();
            for queue in new.chunk_by(same_channel) {
                let ends = channel(&queue[0]);
                while let Some(emptied) = olds.next_if(|old| channel(&old[0]) < ends) {
                    channels.remove(&channel(&emptied[0]));
                }
                if olds.next_if(|old| channel(&old[0]) == ends) != Some(queue) {
                    let messages = channels.entry(ends).or_default();
                    messages.clear();
                    messages.extend(queue.iter().map(|number| envelopes.get(*number).msg.clone()));
                }
            }
            olds.for_each(|emptied| _ = channels.remove(&channel(&emptied[0])));
        }
    }
}
