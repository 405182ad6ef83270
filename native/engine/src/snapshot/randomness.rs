//! What a Go module drew at random when it started, and how each copy of it gets its own.
//!
//! Found by what it looks like, since modules have no symbols: the generators of Go's runtime and of
//! `math/rand/v2` are a block of `ChaCha8` beside the seed that it was made from
//! (c2sp.org/chacha8rand), a source of `math/rand` is a ring of 607 words with two indexes.

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng as _};
use host::Replay;

const OUTPUT_BYTES: usize = 256;
const SEED_BYTES: usize = 32;
/// Index, length and counter, of 32 bits each, and padding.
const STATE_BYTES: usize = 16;
/// Behind the runtime's generator stand 8 bytes that decide `select` and the like; behind one of
/// `math/rand/v2`, output that was not read yet.
const TAIL_BYTES: usize = 8;
const GENERATOR_BYTES: usize = OUTPUT_BYTES + SEED_BYTES + STATE_BYTES + TAIL_BYTES;
/// Blocks of 64 bytes that are made at once, word by word in turn.
const LANES: usize = 4;
const BLOCK_WORDS: usize = 16;
/// What Go leaves out of the last step of `ChaCha`: "expand 32-byte k", and the counter.
const CONSTANTS: [u32; 4] = [0x6170_7865, 0x3320_646e, 0x7962_2d32, 0x6b20_6574];
const COUNTER_WORD: usize = 12;
const MAX_COUNTER: u32 = 12;

/// `math/rand`: two indexes into a ring, and the ring.
const RING_WORDS: usize = 607;
const RING_GAP: u64 = 334;
const SOURCE_BYTES: usize = 16 + 8 * RING_WORDS;

const WORD_BYTES: usize = 8;
/// Of each kind. Real modules have one or two; each costs time in every run.
const MAX_PLACES: usize = 64;
/// Room for a thousand sources, including those with a constant seed.
const MAX_EXCERPT_BYTES: usize = 1_000 * SOURCE_BYTES;

/// Places in a module's memory whose contents differ from one start to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Places {
    pub(super) generators: Vec<usize>,
    pub(super) sources: Vec<usize>,
}

impl Places {
    /// Looks for the randomness of a Go module in its memory after a start. What a second start has
    /// as well was made from a constant, and stays as it is.
    ///
    /// # Errors
    ///
    /// When the runtime's own generator is not there, or there are more than any run should wait for.
    pub(super) fn find(memory: &[u8], second_start: &[u8]) -> Result<Self, String> {
        let places = Self {
            generators: differing(memory, second_start, generator_at),
            sources: differing(memory, second_start, source_at),
        };
        // Random numbers stand behind it, and behind others zeros.
        let is_the_runtimes = |at: &usize| {
            let tail = at + GENERATOR_BYTES - TAIL_BYTES;
            long(memory, tail).is_some_and(|tail| tail != 0)
        };
        if !places.generators.iter().any(is_the_runtimes) {
            return Err("the random generator of Go's runtime is not where it was expected".into());
        }
        if places.generators.len().max(places.sources.len()) > MAX_PLACES {
            return Err(too_many_places());
        }
        Ok(places)
    }

    /// The part of a second start's memory that [`Places::find`] needs.
    pub(super) fn excerpt(memory: &[u8]) -> Result<Vec<u8>, String> {
        let mut excerpt = Vec::new();
        for at in (0..memory.len()).step_by(WORD_BYTES) {
            let rest = &memory[at..];
            if generator_at(rest).is_some() {
                excerpt.extend_from_slice(&rest[..GENERATOR_BYTES]);
            }
            if source_at(rest).is_some() {
                excerpt.extend_from_slice(&rest[..SOURCE_BYTES]);
            }
            if excerpt.len() > MAX_EXCERPT_BYTES {
                return Err(too_many_places());
            }
        }
        Ok(excerpt)
    }

    /// Gives an instance randomness of its own.
    pub(crate) fn refresh(
        &self,
        memory: &mut [u8],
        replay: Option<Replay>,
    ) -> Result<(), getrandom::Error> {
        let mut random = if let Some(replay) = replay {
            replay.snapshot_random()
        } else {
            let mut seed = [0; SEED_BYTES];
            getrandom::fill(&mut seed)?;
            ChaCha8Rng::from_seed(seed)
        };
        for at in &self.generators {
            if let Some(generator) = memory.get_mut(*at..*at + GENERATOR_BYTES) {
                write_generator(generator, &mut random);
            }
        }
        for at in &self.sources {
            if let Some(ring) = memory.get_mut(*at + 16..*at + SOURCE_BYTES) {
                random.fill_bytes(ring);
            }
        }
        Ok(())
    }
}

fn too_many_places() -> String {
    format!("it starts with more than {MAX_PLACES} sources of random numbers")
}

/// The places of `memory` where `find` finds something that is nowhere in `second_start`.
fn differing<'a>(
    memory: &'a [u8],
    second_start: &'a [u8],
    find: fn(&'a [u8]) -> Option<&'a [u8]>,
) -> Vec<usize> {
    let found = |memory: &'a [u8]| {
        (0..memory.len())
            .step_by(WORD_BYTES)
            .filter_map(move |at| Some((at, find(&memory[at..])?)))
    };
    let constant: Vec<_> = found(second_start).map(|(_, state)| state).collect();
    found(memory)
        .filter(|(_, state)| !constant.contains(state))
        .map(|(at, _)| at)
        .collect()
}

/// The seed of the generator that `bytes` begin with.
fn generator_at(bytes: &[u8]) -> Option<&[u8]> {
    let bytes = bytes.get(..GENERATOR_BYTES)?;
    let (output, rest) = bytes.split_at(OUTPUT_BYTES);
    let (seed, rest) = rest.split_at(SEED_BYTES);
    let (state, tail) = rest.split_at(STATE_BYTES);
    let (index, length, counter) = (word(state, 0), word(state, 4), word(state, 8));
    // Cheap first: this is asked for each word of a memory.
    let is_state = (28..=32).contains(&length)
        && index <= length
        && counter <= MAX_COUNTER
        && counter.is_multiple_of(4);
    // The generator with a flag behind it is asked when a thread begins, which none does: it stays.
    if !is_state || tail == 1_u64.to_le_bytes() {
        return None;
    }
    (*output == block(seed.try_into().ok()?, counter)).then_some(seed)
}

/// The ring of the source that `bytes` begin with.
fn source_at(bytes: &[u8]) -> Option<&[u8]> {
    let ring_words = RING_WORDS as u64;
    let (tap, feed) = (long(bytes, 0)?, long(bytes, 8)?);
    if tap >= ring_words || feed >= ring_words || (feed + ring_words - tap) % ring_words != RING_GAP
    {
        return None;
    }
    let ring = bytes.get(16..SOURCE_BYTES)?;
    ring.chunks_exact(WORD_BYTES)
        .all(|word| word != [0; WORD_BYTES])
        .then_some(ring)
}

fn word(bytes: &[u8], at: usize) -> u32 {
    bytes[at..]
        .first_chunk()
        .map_or(u32::MAX, |word| u32::from_le_bytes(*word))
}

fn long(bytes: &[u8], at: usize) -> Option<u64> {
    bytes
        .get(at..)?
        .first_chunk()
        .copied()
        .map(u64::from_le_bytes)
}

/// As Go leaves a generator that it has just seeded.
fn write_generator(generator: &mut [u8], random: &mut ChaCha8Rng) {
    let mut seed = [0; SEED_BYTES];
    random.fill_bytes(&mut seed);
    let (output, rest) = generator.split_at_mut(OUTPUT_BYTES);
    let (seed_now, rest) = rest.split_at_mut(SEED_BYTES);
    let (state, tail) = rest.split_at_mut(STATE_BYTES);
    output.copy_from_slice(&block(&seed, 0));
    seed_now.copy_from_slice(&seed);
    state.fill(0);
    state[4] = 32;
    random.fill_bytes(tail);
}

/// What Go's generator keeps of a seed's output from block `counter` on.
fn block(seed: &[u8; SEED_BYTES], counter: u32) -> [u8; OUTPUT_BYTES] {
    let mut output = [0; OUTPUT_BYTES];
    let mut cipher = ChaCha8Rng::from_seed(*seed);
    cipher.set_word_pos(u128::from(counter) * BLOCK_WORDS as u128);
    for (lane, counter) in (0..LANES).zip(counter..) {
        for row in 0..BLOCK_WORDS {
            let left_out = match row {
                COUNTER_WORD => counter,
                _ => CONSTANTS.get(row).copied().unwrap_or_default(),
            };
            let word = cipher.next_u32().wrapping_sub(left_out);
            let at = 4 * (LANES * row + lane);
            output[at..at + 4].copy_from_slice(&word.to_le_bytes());
        }
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    const GENERATOR: usize = 64;
    const SOURCE: usize = 2048;

    /// Behind the runtime's own stand other bytes than 0 and 1.
    fn generator(seed: u8, tail: u64) -> Vec<u8> {
        let seed = [seed; SEED_BYTES];
        let mut bytes = block(&seed, 4).to_vec();
        bytes.extend_from_slice(&seed);
        for state in [7_u32, 32, 4, 0] {
            bytes.extend_from_slice(&state.to_le_bytes());
        }
        bytes.extend_from_slice(&tail.to_le_bytes());
        bytes
    }

    /// After five numbers were drawn.
    fn source(fill: u8) -> Vec<u8> {
        let mut bytes = [602_u64, 329].map(u64::to_le_bytes).concat();
        bytes.resize(SOURCE_BYTES, fill);
        bytes
    }

    fn memory(pieces: &[(usize, Vec<u8>)]) -> Vec<u8> {
        let mut memory = vec![0; 16 << 10];
        for (at, bytes) in pieces {
            memory[*at..*at + bytes.len()].copy_from_slice(bytes);
        }
        memory
    }

    #[test]
    fn makes_the_blocks_that_go_makes() {
        // Of Go's rand.NewChaCha8 with the same seed.
        let made = block(b"ChaCha8 is fast!ChaCha8 is fast!", 0);

        assert_eq!(long(&made, 0), Some(0x8685_e1e6_b1c4_7953));
        assert_eq!(long(&made, 248), Some(0x946b_0e73_e016_7aa0));
    }

    #[test]
    fn refreshes_what_differs_between_two_starts_and_nothing_else() {
        let start = |seed| {
            memory(&[
                (GENERATOR, generator(seed, 99)),
                (1024, generator(9, 2)),
                // Of the runtime as well, and never asked.
                (1536, generator(seed, 1)),
                (SOURCE, source(seed)),
                (8192, source(77)),
            ])
        };
        let first = start(1);

        let places = Places::find(&first, &start(2)).unwrap();
        assert_eq!(places.generators, [GENERATOR]);
        assert_eq!(places.sources, [SOURCE]);

        let mut one = first.clone();
        places.refresh(&mut one, None).unwrap();
        let mut other = first.clone();
        places.refresh(&mut other, None).unwrap();
        // It is a generator still, and another one each time.
        let seeds =
            [&first, &one, &other].map(|memory| generator_at(&memory[GENERATOR..]).unwrap());
        assert!(seeds[0] != seeds[1] && seeds[1] != seeds[2] && seeds[2] != seeds[0]);
        assert_ne!(
            one[SOURCE..SOURCE + SOURCE_BYTES],
            other[SOURCE..SOURCE + SOURCE_BYTES]
        );
        assert_eq!(one[SOURCE..SOURCE + 16], first[SOURCE..SOURCE + 16]);
        for (place, len) in [(GENERATOR, GENERATOR_BYTES), (SOURCE, SOURCE_BYTES)] {
            one[place..place + len].copy_from_slice(&first[place..place + len]);
        }
        assert_eq!(one, first);
    }

    #[test]
    fn knows_nothing_of_other_memories() {
        let empty = memory(&[]);
        assert!(Places::find(&empty, &empty).is_err());
        let not_the_runtimes = memory(&[(GENERATOR, generator(1, 0))]);
        assert!(Places::find(&not_the_runtimes, &empty).is_err());

        let many: Vec<_> = (0..=MAX_PLACES)
            .map(|nth| (nth * 512, generator(u8::try_from(nth).unwrap_or(0), 99)))
            .collect();
        let mut memory = vec![0; 512 * (MAX_PLACES + 2)];
        for (at, bytes) in many {
            memory[at..at + bytes.len()].copy_from_slice(&bytes);
        }
        assert!(
            Places::find(&memory, &empty)
                .unwrap_err()
                .contains("more than 64")
        );
    }
}
