//! Serialized `Struct` to JSON text. Whatever JSON cannot represent is an error.

use std::io::Write as _;

use super::{MAX_DEPTH, MAX_JSON_BYTES, MAX_MESSAGE_BYTES, Path, tag, too_deep, too_large};

const TRUNCATED: &str = "the message is truncated";
/// 2^53. Whole numbers below it are written without a fraction.
const MAX_SAFE_INTEGER: f64 = 9_007_199_254_740_992.0;

type Outcome<T = ()> = Result<T, String>;

pub(super) fn convert(message: &[u8]) -> Outcome<String> {
    if message.len() > MAX_MESSAGE_BYTES {
        return Err(too_large("protobuf", MAX_MESSAGE_BYTES));
    }
    let mut writer = Writer {
        json: Vec::with_capacity(message.len()),
        path: Path::default(),
    };
    writer
        .object(message, 1)
        .and_then(|()| writer.check_size())
        .map_err(|reason| writer.path.with(reason))?;
    String::from_utf8(writer.json).map_err(|error| error.to_string())
}

struct Writer {
    json: Vec<u8>,
    path: Path,
}

impl Writer {
    /// Duplicate keys stay: the last one wins, in protobuf and in JSON parsers.
    fn object(&mut self, mut bytes: &[u8], depth: usize) -> Outcome {
        self.json.push(b'{');
        while !bytes.is_empty() {
            let (key, value) = entry(item(&mut bytes)?)?;
            self.string(key)?;
            self.json.push(b':');
            self.value(value, depth)
                .inspect_err(|_| self.path.in_key(key))?;
            if !bytes.is_empty() {
                self.json.push(b',');
            }
        }
        self.json.push(b'}');
        Ok(())
    }

    fn list(&mut self, mut bytes: &[u8], depth: usize) -> Outcome {
        self.json.push(b'[');
        let mut index = 0;
        while !bytes.is_empty() {
            self.value(item(&mut bytes)?, depth)
                .inspect_err(|_| self.path.in_item(index))?;
            if !bytes.is_empty() {
                self.json.push(b',');
            }
            index += 1;
        }
        self.json.push(b']');
        Ok(())
    }

    fn value(&mut self, mut bytes: &[u8], depth: usize) -> Outcome {
        let bytes = &mut bytes;
        let Some(&kind) = bytes.split_off_first() else {
            return Err("expected a value, got one without a kind".to_owned());
        };
        match kind {
            tag::NULL if varint(bytes)? == 0 => self.json.extend(b"null"),
            tag::BOOL if varint(bytes)? == 0 => self.json.extend(b"false"),
            tag::BOOL => self.json.extend(b"true"),
            tag::NUMBER => {
                let (number, rest) = bytes.split_first_chunk().ok_or(TRUNCATED)?;
                *bytes = rest;
                self.number(f64::from_le_bytes(*number))?;
            }
            tag::STRING => self.string(text(delimited(bytes)?)?)?,
            tag::STRUCT | tag::LIST if depth == MAX_DEPTH => return Err(too_deep()),
            tag::STRUCT => self.object(delimited(bytes)?, depth + 1)?,
            tag::LIST => self.list(delimited(bytes)?, depth + 1)?,
            other => return Err(unexpected(other)),
        }
        bytes.first().map_or(Ok(()), |&next| Err(unexpected(next)))
    }

    fn number(&mut self, number: f64) -> Outcome {
        if !number.is_finite() {
            return Err(format!("expected a finite number, got {number}"));
        }
        if number.fract() == 0.0 && number.abs() < MAX_SAFE_INTEGER {
            // Also keeps the sign of -0.
            return write!(self.json, "{number}").map_err(|error| error.to_string());
        }
        serde_json::to_writer(&mut self.json, &number).map_err(|error| error.to_string())
    }

    /// Only escapes can make the JSON much larger than the message.
    fn string(&mut self, text: &str) -> Outcome {
        serde_json::to_writer(&mut self.json, text).map_err(|error| error.to_string())?;
        self.check_size()
    }

    fn check_size(&self) -> Outcome {
        if self.json.len() > MAX_JSON_BYTES {
            return Err(too_large("JSON", MAX_JSON_BYTES));
        }
        Ok(())
    }
}

/// The key and the serialized value of a map entry. Either may be missing or come first.
fn entry(mut bytes: &[u8]) -> Outcome<(&str, &[u8])> {
    let (mut key, mut value) = (None, None);
    while let Some(&field) = bytes.split_off_first() {
        match field {
            tag::KEY if key.is_none() => key = Some(text(delimited(&mut bytes)?)?),
            tag::VALUE if value.is_none() => value = Some(delimited(&mut bytes)?),
            other => return Err(unexpected(other)),
        }
    }
    Ok((key.unwrap_or_default(), value.unwrap_or_default()))
}

/// The next element of a repeated field 1.
fn item<'a>(bytes: &mut &'a [u8]) -> Outcome<&'a [u8]> {
    match *bytes.split_off_first().ok_or(TRUNCATED)? {
        tag::ENTRY => delimited(bytes),
        other => Err(unexpected(other)),
    }
}

fn delimited<'a>(bytes: &mut &'a [u8]) -> Outcome<&'a [u8]> {
    let length = usize::try_from(varint(bytes)?).map_err(|_| TRUNCATED)?;
    Ok(bytes.split_off(..length).ok_or(TRUNCATED)?)
}

fn varint(bytes: &mut &[u8]) -> Outcome<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first().ok_or(TRUNCATED)?;
        if shift == 63 && byte > 1 {
            break;
        }
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err("expected a varint of at most 64 bits".to_owned())
}

fn text(bytes: &[u8]) -> Outcome<&str> {
    Ok(str::from_utf8(bytes).map_err(|_| "expected a string in UTF-8")?)
}

fn unexpected(tag: u8) -> String {
    format!("expected a google.protobuf.Struct, got an unknown or repeated field (tag {tag:#04x})")
}
