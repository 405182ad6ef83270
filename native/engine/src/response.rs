//! Is an answer a RunFunctionResponse? Checked on the wire, so that what Crossplane receives is
//! something it can decode. Iterative: an answer may nest as deep as it likes.

use crate::wire::{LENGTH_DELIMITED, Malformed, Reader, is_scalar_or_empty, split_usual_entry};

/// A message type, as far as it matters on the wire.
#[derive(Clone, Copy)]
enum Message {
    Response,
    Meta,
    Duration,
    State,
    Resource,
    ResourceEntry,
    ConnectionDetailEntry,
    Struct,
    StructEntry,
    Value,
    ListValue,
    Result,
    Requirements,
    SelectorEntry,
    Selector,
    MatchLabels,
    LabelEntry,
    SchemaSelectorEntry,
    SchemaSelector,
    Condition,
}

/// A field whose content has to be checked.
#[derive(Clone, Copy)]
enum Field {
    Text,
    Nested(Message),
}

/// The strings and messages; any other field is skipped.
#[inline]
fn field(message: Message, number: u32) -> Option<Field> {
    use Field::{Nested, Text};
    use Message as M;

    let field = match (message, number) {
        (M::Response, 1) => Nested(M::Meta),
        (M::Response, 2) => Nested(M::State),
        (M::Response, 3) => Nested(M::Result),
        (M::Response, 4 | 7) | (M::Resource, 1) | (M::Value, 5) => Nested(M::Struct),
        (M::Response, 5) => Nested(M::Requirements),
        (M::Response, 6) => Nested(M::Condition),
        (M::Meta, 2) => Nested(M::Duration),
        (M::State, 1) | (M::ResourceEntry, 2) => Nested(M::Resource),
        (M::State, 2) => Nested(M::ResourceEntry),
        (M::Resource, 2) => Nested(M::ConnectionDetailEntry),
        (M::Struct, 1) => Nested(M::StructEntry),
        (M::StructEntry, 2) | (M::ListValue, 1) => Nested(M::Value),
        (M::Value, 6) => Nested(M::ListValue),
        (M::Requirements, 1 | 2) => Nested(M::SelectorEntry),
        (M::Requirements, 3) => Nested(M::SchemaSelectorEntry),
        (M::SelectorEntry, 2) => Nested(M::Selector),
        (M::Selector, 4) => Nested(M::MatchLabels),
        (M::MatchLabels, 1) => Nested(M::LabelEntry),
        (M::SchemaSelectorEntry, 2) => Nested(M::SchemaSelector),
        (M::Meta, 1)
        | (
            M::ResourceEntry
            | M::ConnectionDetailEntry
            | M::StructEntry
            | M::SelectorEntry
            | M::SchemaSelectorEntry,
            1,
        )
        | (M::Value, 3)
        | (M::LabelEntry | M::SchemaSelector, 1 | 2)
        | (M::Selector, 1 | 2 | 3 | 5)
        | (M::Result, 2 | 3)
        | (M::Condition, 1 | 3 | 4) => Text,
        _ => return None,
    };
    Some(field)
}

/// Checks that `bytes` decode as a RunFunctionResponse, whatever depth the decoder follows.
///
/// # Errors
///
/// One line that says where it stops being one.
pub(crate) fn check(bytes: &[u8]) -> Result<(), String> {
    walk(bytes).map_err(|error| format!("the response is not a RunFunctionResponse: {error}"))
}

fn walk(bytes: &[u8]) -> Result<(), Malformed> {
    let mut open = Vec::new();
    let (mut message, mut end) = (Message::Response, bytes.len());
    let mut reader = Reader { bytes, at: 0 };
    loop {
        if reader.at == end {
            let Some(outer) = open.pop() else {
                return Ok(());
            };
            (message, end) = outer;
            continue;
        }
        let (number, wire) = reader.tag(end)?;
        match (field(message, number), wire) {
            (Some(Field::Text), LENGTH_DELIMITED) => {
                let at = reader.at;
                let text = &bytes[reader.delimited(end)?];
                if !text.is_ascii() && str::from_utf8(text).is_err() {
                    return Err(Malformed::NotUtf8 { at });
                }
            }
            (Some(Field::Nested(nested)), LENGTH_DELIMITED) => {
                let content = reader.delimited(end)?;
                let nested_bytes = &bytes[content.clone()];
                if matches!(nested, Message::StructEntry)
                    && split_usual_entry(nested_bytes)
                        .is_some_and(|(_, value)| is_scalar_or_empty(value))
                    && nested_bytes.is_ascii()
                {
                    continue;
                }
                open.push((message, end));
                (message, end, reader.at) = (nested, content.end, content.start);
            }
            // Scalars need no check. A decoder takes a known number with another wire type for an
            // unknown field.
            _ => reader.skip(number, wire, end)?,
        }
    }
}

#[cfg(test)]
#[allow(clippy::cast_possible_truncation)]
mod tests {
    use super::*;

    #[test]
    fn accepts_what_a_decoder_accepts() {
        let cases: [(&str, &[u8]); 6] = [
            ("nothing at all", b""),
            ("meta with a tag", b"\x0a\x03\x0a\x01t"),
            ("an unknown field", b"\xba\x3e\x01x"),
            ("an unknown group", b"\xbb\x3e\xbb\x3e\xbc\x3e\xbc\x3e"),
            ("a known number with another wire type", b"\x08\x01"),
            ("a fatal result", b"\x1a\x06\x08\x01\x12\x02no"),
        ];
        for (name, bytes) in cases {
            assert_eq!(check(bytes), Ok(()), "{name}");
        }
    }

    #[test]
    fn refuses_what_a_decoder_refuses() {
        let cases: [(&[u8], &str); 8] = [
            (b"\xff", "cut off"),
            (b"hello", "field 13 before byte 3 has wire type 4"),
            (b"\x0a\x05a", "cut off"),
            (b"\x1a\x04\x12\x02\xff\xfe", "not valid UTF-8"),
            (b"\x00", "field number 0"),
            (b"\xbb\x3e", "cut off"),
            (b"\xbb\x3e\xc4\x3e", "wire type 4"),
            (b"\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01", "too long"),
        ];
        for (bytes, expected) in cases {
            let reason = check(bytes).unwrap_err();
            assert!(reason.contains(expected), "{bytes:?}: {reason}");
            assert!(reason.starts_with("the response is not a RunFunctionResponse: "));
        }
    }

    #[test]
    fn nesting_is_no_recursion() {
        // context: Struct { fields: { value: Value { list_value: { values: [Value { … }] } } } }
        let mut message = Reversed(Vec::new());
        for _ in 0..100_000 {
            message.frame(0x0a);
            message.frame(0x32);
        }
        message.frame(0x12);
        message.frame(0x0a);
        message.frame(0x22);
        assert_eq!(check(&message.bytes()), Ok(()));

        let (open, close) = (b"\xbb\x3e".repeat(100_000), b"\xbc\x3e".repeat(100_000));
        assert_eq!(check(&[open, close].concat()), Ok(()));
    }

    /// A message built from the inside out, last byte first, so that framing it is cheap.
    struct Reversed(Vec<u8>);

    impl Reversed {
        fn frame(&mut self, tag: u8) {
            let mut length = self.0.len();
            let mut prefix = vec![tag];
            while length >= 0x80 {
                prefix.push((length & 0x7f) as u8 | 0x80);
                length >>= 7;
            }
            prefix.push(length as u8);
            self.0.extend(prefix.iter().rev());
        }

        fn bytes(mut self) -> Vec<u8> {
            self.0.reverse();
            self.0
        }
    }
}
