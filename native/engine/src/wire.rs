//! Reads the protobuf wire format.

use std::fmt;
use std::ops::Range;

pub(crate) const LENGTH_DELIMITED: u8 = 2;

/// Why bytes are not a protobuf message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Malformed {
    Truncated { at: usize },
    LongVarint { at: usize },
    FieldNumber { at: usize, number: u64 },
    WireType { at: usize, number: u32, wire: u8 },
    NotUtf8 { at: usize },
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated { at } => write!(f, "it is cut off at byte {at}"),
            Self::LongVarint { at } => write!(f, "the number before byte {at} is too long"),
            Self::FieldNumber { at, number } => write!(f, "byte {at} holds field number {number}"),
            Self::WireType { at, number, wire } => {
                write!(f, "field {number} before byte {at} has wire type {wire}")
            }
            Self::NotUtf8 { at } => write!(f, "the text at byte {at} is not valid UTF-8"),
        }
    }
}

/// A position in `bytes`. Every method takes the end of the enclosing message, and never reads past it.
pub(crate) struct Reader<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) at: usize,
}

impl Reader<'_> {
    #[inline]
    fn take(&mut self, length: usize, end: usize) -> Result<Range<usize>, Malformed> {
        let range = self.at..self.at.saturating_add(length);
        if range.end > end {
            return Err(Malformed::Truncated { at: self.at });
        }
        self.at = range.end;
        Ok(range)
    }

    #[inline]
    fn varint(&mut self, end: usize) -> Result<u64, Malformed> {
        if self.at < end && self.bytes[self.at] < 0x80 {
            self.at += 1;
            return Ok(self.bytes[self.at - 1].into());
        }
        if self.at + 1 < end && self.bytes[self.at + 1] < 0x80 {
            let (low, high) = (self.bytes[self.at] & 0x7f, self.bytes[self.at + 1]);
            self.at += 2;
            return Ok(u64::from(high) << 7 | u64::from(low));
        }
        self.long_varint(end)
    }

    #[cold]
    fn long_varint(&mut self, end: usize) -> Result<u64, Malformed> {
        let mut value = 0_u64;
        for shift in (0..70).step_by(7) {
            let byte = self.bytes[self.take(1, end)?.start];
            if shift == 63 && byte > 1 {
                break;
            }
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(Malformed::LongVarint { at: self.at })
    }

    /// Reads a length, and returns the range of that many bytes.
    #[inline]
    pub(crate) fn delimited(&mut self, end: usize) -> Result<Range<usize>, Malformed> {
        let length = usize::try_from(self.varint(end)?).unwrap_or(usize::MAX);
        self.take(length, end)
    }

    /// Returns the field number and the wire type.
    #[inline]
    pub(crate) fn tag(&mut self, end: usize) -> Result<(u32, u8), Malformed> {
        let at = self.at;
        let tag = self.varint(end)?;
        match u32::try_from(tag >> 3) {
            Ok(number @ 1..=0x1fff_ffff) => Ok((number, (tag & 7) as u8)),
            _ => Err(Malformed::FieldNumber {
                at,
                number: tag >> 3,
            }),
        }
    }

    /// Skips the value of a field; groups without recursion.
    pub(crate) fn skip(&mut self, number: u32, wire: u8, end: usize) -> Result<(), Malformed> {
        let mut groups: Vec<u32> = Vec::new();
        let (mut number, mut wire) = (number, wire);
        loop {
            match wire {
                0 => _ = self.varint(end)?,
                1 => _ = self.take(8, end)?,
                LENGTH_DELIMITED => _ = self.delimited(end)?,
                3 => groups.push(number),
                4 if groups.last() == Some(&number) => _ = groups.pop(),
                5 => _ = self.take(4, end)?,
                _ => {
                    let at = self.at;
                    return Err(Malformed::WireType { at, number, wire });
                }
            }
            if groups.is_empty() {
                return Ok(());
            }
            (number, wire) = self.tag(end)?;
        }
    }
}

/// Splits a map entry that consists of a short key and then a value. Nearly all do, and need no general parser.
#[inline]
pub(crate) fn split_usual_entry(entry: &[u8]) -> Option<(&[u8], &[u8])> {
    let [0x0a, length @ ..0x80, rest @ ..] = entry else {
        return None;
    };
    let (key, [0x12, value @ ..]) = rest.split_at_checked((*length).into())? else {
        return None;
    };
    Some((key, whole_content(value)?))
}

/// What follows a length of one or two bytes, if that is exactly the rest of `field`.
#[inline]
pub(crate) fn whole_content(field: &[u8]) -> Option<&[u8]> {
    let (length, content) = match field {
        [length @ ..0x80, content @ ..] => (usize::from(*length), content),
        [low, high @ ..0x80, content @ ..] => {
            (usize::from(*high) << 7 | usize::from(low & 0x7f), content)
        }
        _ => return None,
    };
    (length == content.len()).then_some(content)
}

/// Whether a `google.protobuf.Value` is one string, number, null, boolean, empty object or empty list.
#[inline]
pub(crate) fn is_scalar_or_empty(value: &[u8]) -> bool {
    match value {
        [0x1a, text @ ..] => whole_content(text).is_some(),
        [0x11, number @ ..] => number.len() == 8,
        [0x08 | 0x20, ..0x80] | [0x2a | 0x32, 0] => true,
        _ => false,
    }
}
