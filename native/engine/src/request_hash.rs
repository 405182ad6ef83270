//! Hashes a `RunFunctionRequest` for the response cache.
//!
//! The canonical form of a message is its other fields in their original order, followed by its map
//! entries sorted by field number and key. Every byte is kept, tags and lengths included, so the form is
//! itself a valid encoding of the same message. Two requests therefore share a form only if they decode
//! to the same message. Unknown fields are opaque bytes.

use std::cmp::Ordering;
use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::request_schema::{INPUT, META, Message, OBSERVED};
use crate::wire::{
    LENGTH_DELIMITED, Malformed, Reader, is_scalar_or_empty, split_usual_entry, whole_content,
};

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
    u32::try_from(request.len()).ok()?;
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

/// A map entry that waits to be sorted. It is small, because sorting moves it.
#[derive(Clone, Copy)]
struct Entry {
    /// The field number and the first bytes of the key, which decide most comparisons.
    prefix: u64,
    key: (u32, u32),
    /// Of its tag.
    start: u32,
    content: u32,
    end: u32,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    /// It contains no other entry.
    Leaf,
    /// It ends with the content of a Struct, which is its whole value.
    Object {
        length: u32,
    },
    Other,
}

/// [`hash_request`] refuses a request whose positions do not fit.
fn narrow(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}

impl Entry {
    #[inline]
    fn new(
        bytes: &[u8],
        number: u32,
        key: &Range<usize>,
        start: usize,
        content: &Range<usize>,
        kind: Kind,
    ) -> Self {
        Self {
            prefix: u64::from(number) << 56 | first_bytes(bytes, key) >> 8,
            key: (narrow(key.start), narrow(key.end)),
            start: narrow(start),
            content: narrow(content.start),
            end: narrow(content.end),
            kind,
        }
    }

    fn number(&self) -> u32 {
        (self.prefix >> 56) as u32
    }

    #[inline]
    fn compare(&self, other: &Self, bytes: &[u8]) -> Ordering {
        let key = |entry: &Self| &bytes[entry.key.0 as usize..entry.key.1 as usize];
        self.prefix
            .cmp(&other.prefix)
            .then_with(|| key(self).cmp(key(other)))
    }
}

/// The first eight bytes of a range as a big-endian number, padded with zeros.
#[inline]
fn first_bytes(bytes: &[u8], range: &Range<usize>) -> u64 {
    let word = bytes[range.start..]
        .first_chunk()
        .copied()
        .unwrap_or_else(|| {
            let mut padded = [0; 8];
            padded[..range.len()].copy_from_slice(&bytes[range.clone()]);
            padded
        });
    let beyond = (0..8)
        .contains(&range.len())
        .then(|| u64::MAX >> (8 * range.len()));
    u64::from_be_bytes(word) & !beyond.unwrap_or(0)
}

struct Walker<'a> {
    bytes: &'a [u8],
    /// A stack: the entries of all open messages.
    entries: Vec<Entry>,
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
        if matches!(message, Message::Struct) {
            reader.at = self.push_usual_entries(start, end);
        }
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
                Some(Message::Entry(_)) => {
                    let key = self.key_of(content.clone())?;
                    self.entries.push(Entry::new(
                        self.bytes,
                        number,
                        &key,
                        start,
                        &content,
                        Kind::Other,
                    ));
                }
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

    /// A fast path for the entries of a Struct that begin with their key. Returns where it stopped.
    fn push_usual_entries(&mut self, mut start: usize, end: usize) -> usize {
        loop {
            let (header, length) = match self.bytes[start..end] {
                [0x0a, length @ ..0x80, ..] => (2, usize::from(length)),
                [0x0a, low, high @ ..0x80, ..] => {
                    (3, usize::from(high) << 7 | usize::from(low & 0x7f))
                }
                _ => return start,
            };
            let content = start + header..start + header + length;
            let Some(entry) = self.bytes[..end].get(content.clone()) else {
                return start;
            };
            let Some((key, value)) = split_usual_entry(entry) else {
                return start;
            };
            let key = content.start + 2..content.start + 2 + key.len();
            let kind = match value {
                _ if is_scalar_or_empty(value) => Kind::Leaf,
                [0x2a, ..] => match whole_content(&value[1..]) {
                    Some(object) => Kind::Object {
                        length: narrow(object.len()),
                    },
                    None => Kind::Other,
                },
                _ => Kind::Other,
            };
            self.entries
                .push(Entry::new(self.bytes, 1, &key, start, &content, kind));
            start = content.end;
        }
    }

    /// Writes and removes the entries from `first` on.
    fn sorted_entries(
        &mut self,
        message: Message,
        first: usize,
        depth: usize,
    ) -> Result<(), Unhashable> {
        let entries = &mut self.entries[first..];
        let bytes = self.bytes;
        entries.sort_unstable_by(|one, other| one.compare(other, bytes));
        // The last duplicate wins, so their order would matter.
        if !entries.is_sorted_by(|one, next| one.compare(next, bytes).is_lt()) {
            return Err(Unhashable);
        }
        for index in first..self.entries.len() {
            let entry = self.entries[index];
            let (start, end) = (entry.start as usize, entry.end as usize);
            match entry.kind {
                Kind::Leaf => self.write(&bytes[start..end]),
                Kind::Object { length } => {
                    self.nested(
                        Message::Struct,
                        start,
                        end - length as usize..end,
                        depth + 2,
                    )?;
                }
                Kind::Other => {
                    let kind = message.field(entry.number()).ok_or(Unhashable)?;
                    self.nested(kind, start, entry.content as usize..end, depth)?;
                }
            }
        }
        self.entries.truncate(first);
        Ok(())
    }

    #[inline]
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
    fn key_of(&self, Range { start, end }: Range<usize>) -> Result<Range<usize>, Unhashable> {
        let mut key = None;
        let mut reader = self.reader(start);
        while reader.at < end {
            match reader.tag(end)? {
                (ENTRY_KEY, LENGTH_DELIMITED) if key.is_none() => {
                    key = Some(reader.delimited(end)?);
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
            self.flush(bytes);
        }
    }

    #[cold]
    fn flush(&mut self, more: &[u8]) {
        self.hasher.update(&self.buffer);
        self.hasher.update(more);
        self.buffer.clear();
    }

    fn finish(&mut self) -> [u8; 32] {
        self.flush(&[]);
        self.hasher.finalize_reset().into()
    }
}
