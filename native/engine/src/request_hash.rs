//! Hashes a `RunFunctionRequest` for the response cache.
//!
//! The canonical form of a message is its other fields in their original order, followed by its map
//! entries sorted by field number and key. Every byte is kept, tags and lengths included, so the form is
//! itself a valid encoding of the same message. Two requests therefore share a form only if they decode
//! to the same message. Unknown fields are opaque bytes.

use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::request_schema::{INPUT, META, Message, OBSERVED};
use crate::wire::{LENGTH_DELIMITED, Malformed, Reader};

/// Nested messages. One level of a JSON object takes three.
const MAX_DEPTH: usize = 400;
/// The hash function is slow for small updates.
const BUFFER_BYTES: usize = 16 << 10;

const META_TAG: u32 = 1;
const ENTRY_KEY: u32 = 1;

/// SHA-256 hashes of a request's canonical form.
#[derive(Debug, PartialEq, Eq)]
pub struct RequestHashes {
    /// Of the context and the whole request except `meta.tag`.
    pub key: [u8; 32],
    pub observed: [u8; 32],
    pub input: [u8; 32],
}

/// `None` if the request is malformed, nested too deeply, or has a map with a duplicate key.
///
/// `context` is whatever else the response depends on.
#[must_use]
pub fn hash_request(request: &[u8], context: &[u8]) -> Option<RequestHashes> {
    let mut walker = Walker {
        bytes: request,
        entries: Vec::new(),
        buffer: Vec::with_capacity(BUFFER_BYTES),
        hasher: Sha256::new(),
    };
    let mut hash = |is_included: &dyn Fn(u32) -> bool| {
        let whole = 0..request.len();
        walker
            .fields(Message::Request, whole, 0, is_included)
            .ok()?;
        Some(walker.finish())
    };
    let observed = hash(&|number| number == OBSERVED)?;
    let input = hash(&|number| number == INPUT)?;
    let rest = hash(&|number| number != OBSERVED && number != INPUT)?;
    let key = Sha256::new()
        .chain_update([observed, input, rest].as_flattened())
        .chain_update(context)
        .finalize()
        .into();
    Some(RequestHashes {
        key,
        observed,
        input,
    })
}

/// The request has no canonical form.
struct Unhashable;

impl From<Malformed> for Unhashable {
    fn from(_: Malformed) -> Self {
        Self
    }
}

/// A map entry that waits to be sorted.
#[derive(Clone)]
struct Entry<'a> {
    number: u32,
    key: &'a [u8],
    /// Of its tag.
    start: usize,
    content: Range<usize>,
}

struct Walker<'a> {
    bytes: &'a [u8],
    /// A stack: the entries of all open messages.
    entries: Vec<Entry<'a>>,
    buffer: Vec<u8>,
    hasher: Sha256,
}

impl<'a> Walker<'a> {
    /// Writes the canonical form of the included fields of a message.
    fn fields(
        &mut self,
        message: Message,
        Range { start, end }: Range<usize>,
        depth: usize,
        is_included: impl Fn(u32) -> bool,
    ) -> Result<(), Unhashable> {
        if depth > MAX_DEPTH {
            return Err(Unhashable);
        }
        let first_entry = self.entries.len();
        let mut reader = self.reader(start);
        while reader.at < end {
            let start = reader.at;
            let (number, wire) = reader.tag(end)?;
            if wire != LENGTH_DELIMITED || !is_included(number) {
                reader.skip(number, wire, end)?;
                if is_included(number) {
                    self.write(&self.bytes[start..reader.at]);
                }
                continue;
            }
            let content = reader.delimited(end)?;
            match message.field(number) {
                Some(Message::Entry(_)) => self.entries.push(Entry {
                    number,
                    key: self.key_of(content.clone())?,
                    start,
                    content,
                }),
                Some(nested) => self.nested(nested, start, content, depth)?,
                None if depth == 0 && number == META => self.meta(content)?,
                None => self.write(&self.bytes[start..content.end]),
            }
        }
        if self.entries.len() > first_entry {
            self.sorted_entries(message, first_entry, depth)?;
        }
        Ok(())
    }

    /// Writes and removes the entries from `first` on.
    fn sorted_entries(
        &mut self,
        message: Message,
        first: usize,
        depth: usize,
    ) -> Result<(), Unhashable> {
        let entries = &mut self.entries[first..];
        entries.sort_unstable_by_key(|entry| (entry.number, entry.key));
        // The last duplicate wins, so their order would matter.
        let is_duplicate =
            |pair: &[Entry]| pair[0].number == pair[1].number && pair[0].key == pair[1].key;
        if entries.windows(2).any(is_duplicate) {
            return Err(Unhashable);
        }
        for index in first..self.entries.len() {
            let entry = self.entries[index].clone();
            let kind = message.field(entry.number).ok_or(Unhashable)?;
            self.nested(kind, entry.start, entry.content, depth)?;
        }
        self.entries.truncate(first);
        Ok(())
    }

    fn nested(
        &mut self,
        message: Message,
        start: usize,
        content: Range<usize>,
        depth: usize,
    ) -> Result<(), Unhashable> {
        self.write(&self.bytes[start..content.start]);
        self.fields(message, content, depth + 1, |_| true)
    }

    /// An absent key is empty. Decoders disagree about an entry with several.
    fn key_of(&self, Range { start, end }: Range<usize>) -> Result<&'a [u8], Unhashable> {
        let mut key = None;
        let mut reader = self.reader(start);
        while reader.at < end {
            match reader.tag(end)? {
                (ENTRY_KEY, LENGTH_DELIMITED) if key.is_none() => {
                    key = Some(&self.bytes[reader.delimited(end)?]);
                }
                (ENTRY_KEY, _) => return Err(Unhashable),
                (_, LENGTH_DELIMITED) => _ = reader.delimited(end)?,
                (number, wire) => reader.skip(number, wire, end)?,
            }
        }
        Ok(key.unwrap_or_default())
    }

    /// Writes `meta` without its `tag`. Zero bytes, which start no field, delimit it.
    fn meta(&mut self, Range { start, end }: Range<usize>) -> Result<(), Unhashable> {
        self.write(&[0]);
        let mut reader = self.reader(start);
        while reader.at < end {
            let start = reader.at;
            let (number, wire) = reader.tag(end)?;
            reader.skip(number, wire, end)?;
            if (number, wire) != (META_TAG, LENGTH_DELIMITED) {
                self.write(&self.bytes[start..reader.at]);
            }
        }
        self.write(&[0]);
        Ok(())
    }

    fn reader(&self, at: usize) -> Reader<'a> {
        let bytes = self.bytes;
        Reader { bytes, at }
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        if self.buffer.len() + bytes.len() <= BUFFER_BYTES {
            self.buffer.extend_from_slice(bytes);
        } else {
            self.flush();
            self.hasher.update(bytes);
        }
    }

    fn flush(&mut self) {
        self.hasher.update(&self.buffer);
        self.buffer.clear();
    }

    fn finish(&mut self) -> [u8; 32] {
        self.flush();
        self.hasher.finalize_reset().into()
    }
}
