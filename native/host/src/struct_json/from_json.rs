//! JSON text to a serialized `Struct`, in one pass and without building a tree.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::{MAX_DEPTH, MAX_JSON_BYTES, MAX_MESSAGE_BYTES, Path, tag, too_deep, too_large};

pub(super) fn convert(json: &str) -> Result<Vec<u8>, String> {
    if json.len() > MAX_JSON_BYTES {
        return Err(too_large("JSON", MAX_JSON_BYTES));
    }
    if !json.trim_ascii_start().starts_with('{') {
        return Err("expected a JSON object".to_owned());
    }
    let mut writer = Writer {
        body: Vec::with_capacity(json.len().min(MAX_MESSAGE_BYTES)),
        ..Writer::default()
    };
    let mut parser = serde_json::Deserializer::from_str(json);
    parser
        .deserialize_map(Root(&mut writer))
        .and_then(|()| parser.end())
        .map_err(|error| writer.path.with(error))?;
    Ok(writer.finish())
}

/// A length is known only after its content. The lengths are therefore kept apart and inserted at the
/// end, which keeps the cost linear at any depth.
#[derive(Default)]
struct Writer {
    body: Vec<u8>,
    /// Offset in `body` and value of each length, by offset.
    lengths: Vec<(usize, usize)>,
    /// The encoded size of the lengths that are known.
    length_bytes: usize,
    depth: usize,
    path: Path,
}

impl Writer {
    fn size(&self) -> usize {
        self.body.len() + self.length_bytes
    }

    fn check_size<E: Error>(&self) -> Result<(), E> {
        if self.size() > MAX_MESSAGE_BYTES {
            return Err(E::custom(too_large("protobuf", MAX_MESSAGE_BYTES)));
        }
        Ok(())
    }

    /// Starts a length-delimited field. The result goes to [`Self::close`].
    fn open(&mut self, tag: u8) -> usize {
        self.body.push(tag);
        self.lengths.push((self.body.len(), self.size()));
        self.lengths.len() - 1
    }

    fn close<E: Error>(&mut self, index: usize) -> Result<(), E> {
        let length = self.size() - self.lengths[index].1;
        self.lengths[index].1 = length;
        self.length_bytes += (length | 1).ilog2() as usize / 7 + 1;
        self.check_size()
    }

    fn string(&mut self, tag: u8, text: &str) {
        self.body.push(tag);
        put_varint(&mut self.body, text.len());
        self.body.extend(text.as_bytes());
    }

    fn enter<E: Error>(&mut self) -> Result<(), E> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(E::custom(too_deep()));
        }
        Ok(())
    }

    fn entries<'de, A: MapAccess<'de>>(&mut self, mut map: A) -> Result<(), A::Error> {
        self.enter()?;
        while let Some((entry, key)) = map.next_key_seed(Key(self))? {
            if let Err(error) = map.next_value_seed(Value(self, tag::VALUE)) {
                self.path.in_key(&String::from_utf8_lossy(&self.body[key]));
                return Err(error);
            }
            self.close(entry)?;
        }
        self.depth -= 1;
        Ok(())
    }

    fn finish(self) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.size());
        let mut copied = 0;
        for (offset, length) in self.lengths {
            message.extend(&self.body[copied..offset]);
            put_varint(&mut message, length);
            copied = offset;
        }
        message.extend(&self.body[copied..]);
        message
    }
}

fn put_varint(bytes: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        bytes.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    bytes.push(value.to_le_bytes()[0]);
}

/// The top-level object, which has no tag.
struct Root<'a>(&'a mut Writer);

impl<'de> Visitor<'de> for Root<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        self.0.entries(map)
    }
}

/// Opens a map entry and writes its key. Yields the open entry and the key's range in `body`.
struct Key<'a>(&'a mut Writer);

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = (usize, std::ops::Range<usize>);

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Self::Value, D::Error> {
        parser.deserialize_str(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = (usize, std::ops::Range<usize>);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: Error>(self, key: &str) -> Result<Self::Value, E> {
        let entry = self.0.open(tag::ENTRY);
        self.0.string(tag::KEY, key);
        let end = self.0.body.len();
        Ok((entry, end - key.len()..end))
    }
}

/// Writes a `Value` message as the field with this tag.
struct Value<'a>(&'a mut Writer, u8);

impl<'de> DeserializeSeed<'de> for Value<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        let field = self.0.open(self.1);
        parser.deserialize_any(Kind(self.0))?;
        self.0.close(field)
    }
}

/// Writes the one field of a `Value`.
struct Kind<'a>(&'a mut Writer);

// A JSON number is a double: rounding a large integer gives the same result as parsing it as one.
#[allow(clippy::cast_precision_loss)]
impl<'de> Visitor<'de> for Kind<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.0.body.extend([tag::NULL, 0]);
        Ok(())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        self.0.body.extend([tag::BOOL, u8::from(value)]);
        Ok(())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.visit_f64(value as f64)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.visit_f64(value as f64)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        self.0.body.push(tag::NUMBER);
        self.0.body.extend(value.to_le_bytes());
        Ok(())
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<(), E> {
        self.0.string(tag::STRING, value);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let writer = self.0;
        writer.enter()?;
        let field = writer.open(tag::LIST);
        for index in 0.. {
            let item = items.next_element_seed(Value(writer, tag::ENTRY));
            if item.inspect_err(|_| writer.path.in_item(index))?.is_none() {
                break;
            }
        }
        writer.depth -= 1;
        writer.close(field)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        let field = self.0.open(tag::STRUCT);
        self.0.entries(map)?;
        self.0.close(field)
    }
}
