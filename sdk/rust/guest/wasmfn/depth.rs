//! Limits how deeply a request is nested. Decoding, converting, encoding and dropping a value are
//! all recursive, and an exhausted stack is a trap that explains nothing.

use prost::encoding::{WireType, decode_key, decode_varint};

use super::Result;

/// The maximum nesting of objects and lists. A resource itself is the first level.
const MAX_DEPTH: usize = 300;

/// A level has at least two fields, each with a tag and a length.
const MIN_LEVEL_BYTES: usize = 4;

/// The messages of a request that can contain an object.
#[derive(Clone, Copy)]
enum Message {
    Request,
    State,
    Resources,
    /// A `Resource` or a `Schema`. The first field of both is an object.
    Wrapper,
    /// An entry of a map with such values.
    Entry(&'static Message),
    Struct,
    List,
    Value,
}

impl Message {
    /// Returns the type of a field, by its number in `fnv1.rs` or `prost_types`.
    fn field(self, number: u32) -> Option<Message> {
        use Message::*;
        Some(match (self, number) {
            (Request, 2 | 3) => State,
            (Request, 4 | 5) | (Wrapper, 1) | (Value, 5) => Struct,
            (Request, 6 | 8) => Entry(&Resources),
            (Request, 9) | (State, 2) => Entry(&Wrapper),
            (State | Resources, 1) => Wrapper,
            (Entry(value), 2) => *value,
            (Struct, 1) => Entry(&Value),
            (List, 1) => Value,
            (Value, 6) => List,
            _ => return None,
        })
    }
}

/// Returns an error if an encoded request is nested more than [`MAX_DEPTH`] levels deep.
pub fn check(request: &[u8]) -> Result<()> {
    check_message(Message::Request, request, 0)
}

fn check_message(message: Message, mut bytes: &[u8], outer_depth: usize) -> Result<()> {
    let depth = outer_depth + usize::from(matches!(message, Message::Struct | Message::List));
    check_depth(depth)?;
    // Most messages are too short to reach the limit.
    if depth + bytes.len() / MIN_LEVEL_BYTES < MAX_DEPTH {
        return Ok(());
    }
    // Prost skips the groups of unknown fields recursively too.
    let mut groups = 0;
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes)?;
        let size = match wire_type {
            WireType::LengthDelimited => decode_varint(&mut bytes)?.try_into()?,
            WireType::Varint => decode_varint(&mut bytes).map(|_| 0)?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => 0,
        };
        let (content, rest) = bytes.split_at_checked(size).ok_or("a field is truncated")?;
        bytes = rest;
        match (wire_type, message.field(number)) {
            (WireType::LengthDelimited, Some(field)) if groups == 0 => {
                check_message(field, content, depth)?;
            }
            (WireType::StartGroup, _) => {
                groups += 1;
                check_depth(depth + groups)?;
            }
            (WireType::EndGroup, _) => groups = groups.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

fn check_depth(depth: usize) -> Result<()> {
    if depth <= MAX_DEPTH {
        return Ok(());
    }
    Err(format!("its objects and lists exceed the nesting limit of {MAX_DEPTH} levels").into())
}
