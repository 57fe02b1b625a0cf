//! Every decoder must handle arbitrary bytes without panicking, hanging, or allocating from an unchecked
//! count.
//!
//! Each target runs on a saved corpus (`tests/corpus/TARGET/`: inputs that found a bug or reach deep code),
//! and on mutations of the corpus and of valid examples. Mutations flip bits, truncate, splice and repeat
//! bytes, and replace numbers with extreme values. `HIGHWATER_EFFORT=1000` runs that many times longer.
//!
//! This custom harness runs on stable Rust under `cargo test`, whereas coverage-guided engines (libFuzzer
//! through bolero or cargo-fuzz) need nightly or a separate build. The targets are plain functions of bytes,
//! so those engines could use them unchanged. Without coverage guidance it only finds bugs near valid inputs,
//! which is why it is given examples.
//!
//! Where there is an encoder, decoded values must also round-trip. See [`targets`].

#[path = "../support/mod.rs"]
#[allow(unused_imports, unused_macros, reason = "shared with the tests of the log")]
mod support;

mod memory;
mod targets;

use highwater_core::Rng;

/// A decoder under test.
pub(crate) struct Target {
    pub(crate) name: &'static str,
    /// Valid inputs to start from.
    pub(crate) examples: fn() -> Vec<Vec<u8>>,
    /// Decodes an input and checks the result's invariants.
    pub(crate) run: fn(&[u8]),
}

/// The number of random inputs per target in a normal run.
const INPUTS: u32 = 500;

/// Boundary values that tend to break decoders.
const EXTREMES: [u64; 9] =
    [0, 1, 0x7f, 0x80, 0xff, 0x7fff_ffff, 0x8000_0000, 0xffff_ffff, 0x7fff_ffff_ffff_ffff];

#[test]
fn decoders_take_any_bytes() {
    for target in targets::ALL {
        let mut known = (target.examples)();
        assert!(!known.is_empty(), "{} has no example", target.name);
        known.extend(corpus(target.name));
        for input in &known {
            memory::limited(target.name, input, target.run);
        }
        let mut rng = Rng::new(seed(target.name));
        for _ in 0..INPUTS.saturating_mul(support::effort()) {
            let input = mutated(&known, &mut rng);
            memory::limited(target.name, &input, target.run);
        }
    }
}

/// Returns a seed that is fixed across runs and differs for each target.
fn seed(name: &str) -> u64 {
    name.bytes().fold(1, |seed: u64, byte| seed.wrapping_mul(31).wrapping_add(u64::from(byte)))
}

/// Loads a target's saved corpus.
fn corpus(name: &str) -> Vec<Vec<u8>> {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/corpus").join(name);
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths.iter().map(|path| std::fs::read(path).expect("a file of the corpus")).collect()
}

/// Returns a mutation of the known inputs.
fn mutated(known: &[Vec<u8>], rng: &mut Rng) -> Vec<u8> {
    let pick = |rng: &mut Rng| known[rng.below(known.len() as u64) as usize].clone();
    let mut input = pick(rng);
    for _ in 0..=rng.below(4) {
        let at = rng.below(input.len() as u64 + 1) as usize;
        match rng.below(8) {
            0 if at < input.len() => input[at] ^= 1 << rng.below(8),
            1 if at < input.len() => input[at] = rng.roll() as u8,
            2 => input.truncate(at),
            3 => input.splice(at..at, (0..rng.below(9)).map(|_| 0xff)).for_each(drop),
            4 => {
                let other = pick(rng);
                let from = rng.below(other.len() as u64 + 1) as usize;
                input.splice(at.., other[from..].iter().copied()).for_each(drop);
            }
            5 | 6 => {
                // Overwrite a number of random width with an extreme value.
                let value = EXTREMES[rng.below(EXTREMES.len() as u64) as usize].to_be_bytes();
                let width = [1, 2, 4, 8][rng.below(4) as usize];
                let end = (at + width).min(input.len());
                let bytes = &value[8 - width..];
                input[at..end].copy_from_slice(&bytes[..end - at]);
            }
            _ => {
                let end = at + rng.below((input.len() - at) as u64 + 1).min(64) as usize;
                let copy = input[at..end].to_vec();
                input.splice(at..at, copy).for_each(drop);
            }
        }
    }
    // Checksums would reject nearly everything, so fix them in half of the inputs.
    if rng.below(2) == 0 {
        resealed(&mut input);
    }
    input
}

/// Recomputes each batch's checksum, for as long as the sizes are plausible.
fn resealed(input: &mut [u8]) {
    let mut position = 0;
    while let Some(bytes) = input.get_mut(position..)
        && let Some(length) = bytes.get(8..12).and_then(|field| field.first_chunk::<4>())
    {
        let size = (u32::from_be_bytes(*length) as usize).saturating_add(12);
        if size < 61 || size > bytes.len() {
            return;
        }
        highwater_core::batch::seal(&mut bytes[..size]);
        position += size;
    }
}
