//! The collections against the standard library's, under seeded random operations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::hash::Hash;

use fastrand::Rng;
use highwater_search::fingerprint;
use highwater_specification::collections::{BitSet, Map, Member, Set, Shared};
use highwater_specification::kraft::ReplicaKey;

/// Has `change` do the same to the first of two values of ours and to the first of two standard ones, again and again.
fn agree<Ours, Standard>(
    change: impl Fn(&mut Rng, &mut [Ours; 2], &mut [Standard; 2]),
    rebuilt: fn(Standard) -> Ours,
) where
    Ours: Clone + Debug + Default + Hash + Ord,
    Standard: Clone + Debug + Default + Ord,
{
    for seed in 0..100 {
        let (mut rng, mut ours, mut standard) =
            (Rng::with_seed(seed), <[Ours; 2]>::default(), <[Standard; 2]>::default());
        for _ in 0..100 {
            change(&mut rng, &mut ours, &mut standard);
            assert_eq!(format!("{ours:?}"), format!("{standard:?}"), "seed {seed}");
            let order = standard[0].cmp(&standard[1]);
            assert_eq!(ours[0].partial_cmp(&ours[1]), Some(order), "seed {seed}");
            assert_eq!(ours[0] == ours[1], order.is_eq(), "seed {seed}");
            assert_eq!(fingerprint(&ours[0]) == fingerprint(&ours[1]), order.is_eq(), "seed {seed}");
            let again = rebuilt(standard[0].clone());
            assert_eq!((fingerprint(&again), &again), (fingerprint(&ours[0]), &ours[0]), "seed {seed}");
            if rng.u8(..10) == 0 {
                (ours[1], standard[1]) = (ours[0].clone(), standard[0].clone());
            } else if rng.bool() {
                ours.reverse();
                standard.reverse();
            }
        }
    }
}

fn bit_sets_agree<T, W>(draw: fn(&mut Rng) -> T)
where
    T: Member + Debug + Default + Hash,
    W: num_traits::PrimInt + Default + Hash,
{
    agree::<BitSet<T, W>, BTreeSet<T>>(
        |rng, [a, b], [c, d]| {
            let member = draw(rng);
            assert_eq!(
                (a.len(), a.is_empty(), a.contains(&member)),
                (c.len(), c.is_empty(), c.contains(&member))
            );
            assert_eq!((a.is_subset(b), a.is_disjoint(b)), (c.is_subset(d), c.is_disjoint(d)));
            assert!(a.difference(b).eq(c.difference(d)));
            assert!(a.symmetric_difference(b).eq(c.symmetric_difference(d)));
            match rng.u8(..30) {
                0 => (*a, *c) = (&*a | b, &*c | d),
                1 => (*a, *c) = (&*a & b, &*c & d),
                2 => (*a, *c) = (&*a - b, &*c - d),
                3 => _ = (a.clear(), c.clear()),
                4 => _ = (a.retain(|one| *one < member), c.retain(|one| *one < member)),
                5..12 => assert_eq!(a.remove(&member), c.remove(&member)),
                _ => assert_eq!(a.insert(member), c.insert(member)),
            }
        },
        BitSet::from_iter,
    );
}

#[test]
fn a_bit_set_is_a_set_up_to_its_last_bit() {
    bit_sets_agree::<_, u32>(|rng| rng.usize(..32));
    bit_sets_agree::<_, u128>(|rng| rng.usize(..128));
    bit_sets_agree::<_, u32>(|rng| ReplicaKey { id: rng.u8(..9), directory: rng.u8(..3) });
}

#[test]
fn a_member_without_a_bit_is_never_taken_for_another() {
    let mut set = BitSet::<usize>::from([0]);
    assert!(!set.contains(&32) && !set.remove(&32));
    assert!(std::panic::catch_unwind(|| BitSet::<usize>::from([32])).is_err());
    assert!(std::panic::catch_unwind(|| BitSet::<_>::from([ReplicaKey { id: 0, directory: 3 }])).is_err());
}

#[test]
fn a_set_is_the_same_inline_and_on_the_heap() {
    agree::<Set<u8>, BTreeSet<u8>>(
        |rng, [a, b], [c, d]| {
            let item = rng.u8(..10);
            assert!(a.difference(b).eq(c.difference(d)));
            match rng.u8(..10) {
                0 => _ = (a.retain(|one| *one < item), c.retain(|one| *one < item)),
                1..4 => assert_eq!(a.remove(&item), c.remove(&item)),
                _ => assert_eq!(a.insert(item), c.insert(item)),
            }
        },
        Set::from_iter,
    );
}

#[test]
fn a_map_is_the_same_inline_and_on_the_heap() {
    agree::<Map<u8, u8>, BTreeMap<u8, u8>>(
        |rng, [ours, _], [standard, _]| {
            let (key, value) = (rng.u8(..6), rng.u8(..3));
            assert_eq!((ours.get(&key), ours.is_empty()), (standard.get(&key), standard.is_empty()));
            match rng.u8(..16) {
                0 => _ = (ours.clear(), standard.clear()),
                1 => ours.values_mut().chain(standard.values_mut()).for_each(|one| *one ^= value),
                2..7 => assert_eq!(ours.remove(&key), standard.remove(&key)),
                _ => assert_eq!(ours.insert(key, value), standard.insert(key, value)),
            }
        },
        Map::from_iter,
    );
}

#[test]
fn a_write_to_a_shared_value_changes_its_hash_and_none_of_its_clones() {
    agree::<Shared<u8>, u8>(
        |rng, [ours, _], [standard, _]| {
            if rng.bool() {
                *standard = rng.u8(..4);
                **ours = *standard;
            }
        },
        Shared::from,
    );
}
