//! The incremental compilation cache: compiled functions that the next version of a module can reuse.
//!
//! File layout: [`SEAL_BYTES`] for the parent process, the values, the index, and the number of entries
//! (4 bytes, little-endian). An index record is a key, the SHA-256 of its value and the value's length.
//!
//! The parent authenticates the SHA-256 of the index and passes it to this process, which has no key. The
//! index and every value are hashed after they are read into memory, so a file that changes during a
//! compile causes only cache misses.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::{ModuleKind, SplitComponent, append_state, split_component};
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use wasmtime::{CacheStore, Engine};

use crate::artifact;

/// `SEAL_BYTES` in `src/engine/compile/incremental-cache.ts`.
const SEAL_BYTES: usize = 64;
const HASH_BYTES: usize = 32;
const RECORD_BYTES: usize = 2 * HASH_BYTES + 4;
/// Bounds the memory of an index. An interpreter has about 20,000 functions.
const MAX_ENTRIES: usize = 200_000;
/// A file is not rewritten while the functions that it lacks are less than 1/50 of those that it supplies.
const REWRITE_DIVISOR: u64 = 50;

type Hash = [u8; HASH_BYTES];

/// The cache files of one compile.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct IncrementalTask {
    inputs: Vec<Input>,
    /// Must not exist.
    output_path: PathBuf,
    /// Size limit of each file.
    max_bytes: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Input {
    path: PathBuf,
    /// Hex, authenticated by the parent.
    index_hash: String,
}

/// How a compile used the cache.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct IncrementalReport {
    hits: u64,
    misses: u64,
    /// The input that supplied at least half of the code, and so belongs to an earlier version.
    predecessor: Option<usize>,
    /// `None` = there is no output file.
    index_hash: Option<String>,
}

/// Reads the input files, and collects the functions of this module for the output file.
#[derive(Debug)]
pub(crate) struct IncrementalCache {
    inputs: Vec<Option<Reader>>,
    output_path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` after a write error.
    output: Option<Writer>,
    /// The input and key of every hit.
    hits: Vec<(usize, Hash)>,
    misses: u64,
    compiled_bytes: u64,
}

impl IncrementalCache {
    /// Ignores inputs that cannot be used, and an output that cannot be created.
    pub(crate) fn open(task: &IncrementalTask) -> Self {
        let open = |input| Reader::open(input, task.max_bytes);
        Self {
            inputs: task.inputs.iter().map(open).collect(),
            output_path: task.output_path.clone(),
            state: Mutex::new(State {
                output: Writer::create(&task.output_path, task.max_bytes).ok(),
                ..State::default()
            }),
        }
    }

    /// For Winch, which has no per-function cache: the code of the whole component is one entry. `None` when
    /// the component must be compiled whole, which also reports why it is invalid.
    pub(crate) fn compile_split(&self, component: &[u8], engine: &Engine) -> Option<Vec<u8>> {
        let SplitComponent { code, state } = split_component(component)?;
        let key: Hash = Sha256::digest(&code).into();
        let mut compiled = if let Some(compiled) = self.get(&key) {
            compiled.into_owned()
        } else {
            let compiled = artifact::compile(&code, engine, ModuleKind::Component).ok()?;
            self.store(&key, &compiled);
            compiled
        };
        let state = artifact::compile(&state, engine, ModuleKind::Core).ok()?;
        append_state(&mut compiled, &state);
        Some(compiled)
    }

    /// Completes the output file with the functions that this module reused, and no others.
    pub(crate) fn finish(&self) -> IncrementalReport {
        let state = std::mem::take(&mut *self.state());
        let mut supplied = vec![0; self.inputs.len()];
        for (input, key) in &state.hits {
            supplied[*input] += self.reader(*input).map_or(0, |reader| reader.size_of(key));
        }
        let total = state.compiled_bytes + supplied.iter().sum::<u64>();
        let predecessor = supplied
            .iter()
            .position(|&bytes| bytes > 0 && 2 * bytes >= total);
        let is_current = predecessor
            .is_some_and(|input| total - supplied[input] < supplied[input] / REWRITE_DIVISOR);
        let index_hash = state
            .output
            .filter(|_| total > 0 && !is_current)
            .and_then(|output| self.complete(output, &state.hits).ok());
        if index_hash.is_none() {
            self.remove_output();
        }
        IncrementalReport {
            hits: state.hits.len() as u64,
            misses: state.misses,
            predecessor,
            index_hash,
        }
    }

    /// Frees the disk space of the output file, which is then never completed.
    pub(crate) fn abandon_output(&self) {
        self.state().output = None;
        self.remove_output();
    }

    fn store(&self, key: &Hash, value: &[u8]) -> bool {
        let hash = Sha256::digest(value).into();
        let mut state = self.state();
        state.misses += 1;
        state.compiled_bytes += value.len() as u64;
        let Some(output) = &mut state.output else {
            return false;
        };
        let is_written = output.append(key, &hash, value).is_ok();
        drop(state);
        if !is_written {
            self.abandon_output();
        }
        is_written
    }

    fn complete(&self, mut output: Writer, hits: &[(usize, Hash)]) -> io::Result<String> {
        for (input, key) in hits {
            if let Some(value) = self.reader(*input).and_then(|reader| reader.get(key)) {
                output.append(key, &Sha256::digest(&value).into(), &value)?;
            }
        }
        output.finish()
    }

    fn remove_output(&self) {
        // The parent removes it too.
        let _ = std::fs::remove_file(&self.output_path);
    }

    fn reader(&self, input: usize) -> Option<&Reader> {
        self.inputs.get(input)?.as_ref()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CacheStore for IncrementalCache {
    fn get(&self, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        let key = Hash::try_from(key).ok()?;
        let (input, value) = (0..self.inputs.len())
            .find_map(|input| Some((input, self.reader(input)?.get(&key)?)))?;
        self.state().hits.push((input, key));
        Some(Cow::Owned(value))
    }

    fn insert(&self, key: &[u8], value: Vec<u8>) -> bool {
        let Ok(key) = Hash::try_from(key) else {
            return false;
        };
        self.store(&key, &value)
    }
}

#[derive(Debug)]
struct Reader {
    file: File,
    entries: HashMap<Hash, Entry>,
}

#[derive(Debug)]
struct Entry {
    hash: Hash,
    offset: u64,
    length: u32,
}

impl Reader {
    /// `None` unless the file has the index that the parent authenticated.
    fn open(input: &Input, max_bytes: u64) -> Option<Self> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&input.path, flags, Mode::empty()).ok()?);
        let size = Some(file.metadata().ok()?.len()).filter(|&size| size <= max_bytes)?;
        let mut count = [0; 4];
        let index_end = size.checked_sub(count.len() as u64)?;
        file.read_exact_at(&mut count, index_end).ok()?;
        let count = Some(u32::from_le_bytes(count) as usize).filter(|&n| n <= MAX_ENTRIES)?;
        let mut index = vec![0; count * RECORD_BYTES];
        let index_start = index_end.checked_sub(index.len() as u64)?;
        file.read_exact_at(&mut index, index_start).ok()?;
        if hex_hash(&index) != input.index_hash {
            return None;
        }
        let mut entries = HashMap::with_capacity(count);
        let mut end = SEAL_BYTES as u64;
        for record in index.as_chunks::<RECORD_BYTES>().0 {
            let (key, rest) = record.split_first_chunk()?;
            let (hash, length) = rest.split_first_chunk()?;
            let entry = Entry {
                hash: *hash,
                offset: end,
                length: u32::from_le_bytes(length.try_into().ok()?),
            };
            end += u64::from(entry.length);
            entries.insert(*key, entry);
        }
        (end == index_start).then_some(Self { file, entries })
    }

    fn get(&self, key: &Hash) -> Option<Vec<u8>> {
        let entry = self.entries.get(key)?;
        let mut value = vec![0; entry.length as usize];
        self.file.read_exact_at(&mut value, entry.offset).ok()?;
        (Hash::from(Sha256::digest(&value)) == entry.hash).then_some(value)
    }

    fn size_of(&self, key: &Hash) -> u64 {
        self.entries.get(key).map_or(0, |entry| entry.length.into())
    }
}

#[derive(Debug)]
struct Writer {
    file: BufWriter<File>,
    index: Vec<u8>,
    keys: HashSet<Hash>,
    free_bytes: u64,
}

impl Writer {
    fn create(path: &Path, max_bytes: u64) -> io::Result<Self> {
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        let mut file = BufWriter::with_capacity(1 << 18, file);
        file.write_all(&[0; SEAL_BYTES])?;
        Ok(Self {
            file,
            index: Vec::new(),
            keys: HashSet::new(),
            free_bytes: max_bytes.saturating_sub(SEAL_BYTES as u64 + 4),
        })
    }

    /// Skips duplicates and entries that exceed a limit.
    fn append(&mut self, key: &Hash, hash: &Hash, value: &[u8]) -> io::Result<()> {
        let size = (value.len() + RECORD_BYTES) as u64;
        if size > self.free_bytes || self.keys.len() == MAX_ENTRIES || !self.keys.insert(*key) {
            return Ok(());
        }
        let length = u32::try_from(value.len()).map_err(io::Error::other)?;
        self.file.write_all(value)?;
        self.free_bytes -= size;
        self.index.extend_from_slice(key);
        self.index.extend_from_slice(hash);
        self.index.extend_from_slice(&length.to_le_bytes());
        Ok(())
    }

    /// Returns the hash of the index. There is no fsync, because the hashes detect a torn write.
    fn finish(mut self) -> io::Result<String> {
        let count = u32::try_from(self.keys.len()).map_err(io::Error::other)?;
        self.file.write_all(&self.index)?;
        self.file.write_all(&count.to_le_bytes())?;
        self.file.flush()?;
        Ok(hex_hash(&self.index))
    }
}

fn hex_hash(bytes: &[u8]) -> String {
    engine::hex(&Sha256::digest(bytes))
}
