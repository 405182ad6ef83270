//! Objects in requests and responses as values of serde_json, which are easier to read and to write.

use prost_types::{Struct, value::Kind};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Returns an object of a request or response as JSON.
pub fn from_struct(object: &Struct) -> Value {
    let fields = object.fields.iter();
    fields
        .map(|(name, value)| (name.clone(), from_value(value)))
        .collect()
}

/// Makes a JSON object one of a request or response. Panics when it is no object.
pub fn to_struct(object: Value) -> Struct {
    let Value::Object(fields) = object else {
        panic!("expected an object, got {object}");
    };
    let fields = fields.into_iter();
    Struct {
        fields: fields
            .map(|(name, value)| (name, to_value(value)))
            .collect(),
    }
}

fn from_value(value: &prost_types::Value) -> Value {
    match &value.kind {
        None | Some(Kind::NullValue(_)) => Value::Null,
        Some(Kind::BoolValue(value)) => json!(value),
        Some(Kind::NumberValue(value)) => from_number(*value),
        Some(Kind::StringValue(value)) => json!(value),
        Some(Kind::StructValue(object)) => from_struct(object),
        Some(Kind::ListValue(list)) => list.values.iter().map(from_value).collect(),
    }
}

/// Protobuf has only floating-point numbers, but `as_i64` and integer fields need integers.
fn from_number(value: f64) -> Value {
    let integer = value as i64;
    // The cast saturates at 2⁶³, and loses the sign of -0.
    if integer != i64::MAX && (integer as f64).to_bits() == value.to_bits() {
        return json!(integer);
    }
    // JSON has no such numbers. Go's SDK returns the same strings.
    match value {
        f64::INFINITY => json!("Infinity"),
        f64::NEG_INFINITY => json!("-Infinity"),
        _ if value.is_nan() => json!("NaN"),
        _ => json!(value),
    }
}

fn to_value(value: Value) -> prost_types::Value {
    match value {
        Value::Null => Kind::NullValue(0).into(),
        Value::Bool(value) => value.into(),
        Value::Number(value) => value.as_f64().unwrap_or_default().into(),
        Value::String(value) => value.into(),
        Value::Array(values) => Vec::from_iter(values.into_iter().map(to_value)).into(),
        Value::Object(_) => to_struct(value).fields.into(),
    }
}

/// Reads a value, in which null counts as missing. An error names the field:
/// `config.labels.team: expected a string, got number`.
pub fn read<T: DeserializeOwned>(mut value: Value, name: &str) -> super::Result<T> {
    drop_nulls(&mut value);
    if value.is_null() {
        value = json!({});
    }
    serde_path_to_error::deserialize(value).map_err(|error| {
        let message = in_words_of_json(&error.inner().to_string());
        match error.path().to_string().as_str() {
            "." => format!("{name}: {message}").into(),
            path => format!("{name}.{path}: {message}").into(),
        }
    })
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Serde says "invalid type: integer `7`, expected a string".
fn in_words_of_json(message: &str) -> String {
    let wrong_type = message.strip_prefix("invalid type: ");
    let Some((found, expected)) = wrong_type.and_then(|text| text.rsplit_once(", expected "))
    else {
        return message.into();
    };
    let found = match found.split(' ').next() {
        Some("integer" | "floating") => "number",
        Some("sequence") => "list",
        Some("map") => "object",
        other => other.unwrap_or_default(),
    };
    let expected = match expected {
        "a sequence" => "a list",
        "a map" => "an object",
        "f32" | "f64" => "a number",
        text if text.starts_with("struct ") => "an object",
        text if text.get(1..).is_some_and(|bits| bits.parse::<u8>().is_ok()) => "a whole number",
        text => text,
    };
    format!("expected {expected}, got {found}")
}
