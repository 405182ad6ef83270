//! The optional imports `struct-to-json` and `struct-from-json` (ABI v2).
//!
//! An interpreter parses JSON natively, but decodes a `google.protobuf.Struct` about 100 times
//! slower than native code. The conversion runs on the guest's thread, so its time counts against
//! `limits.timeout` and its buffers against the memory budget. The deadline cannot interrupt it; the
//! size limits keep it to tens of milliseconds.

mod from_json;
mod to_json;

use std::fmt::{self, Write as _};

use wasmtime::component::{WasmList, WasmStr};
use wasmtime::{Result, StoreContextMut};

use crate::state::RunState;

pub(crate) const TO_JSON: &str = "struct-to-json";
pub(crate) const FROM_JSON: &str = "struct-from-json";

/// The default size limit of a whole gRPC message in Crossplane.
const MAX_MESSAGE_BYTES: usize = 4 << 20;
const MAX_JSON_BYTES: usize = 8 << 20;
/// Objects and lists, counting the top level. The conversion recurses on the host's stack.
const MAX_DEPTH: usize = 120;
const MAX_KEY_CHARS_IN_PATH: usize = 64;

/// Protobuf tags. `ENTRY` is also a list's item, and `KEY` and `VALUE` are a map entry's fields.
mod tag {
    pub const ENTRY: u8 = 0x0a;
    pub const KEY: u8 = 0x0a;
    pub const VALUE: u8 = 0x12;
    pub const NULL: u8 = 0x08;
    pub const NUMBER: u8 = 0x11;
    pub const STRING: u8 = 0x1a;
    pub const BOOL: u8 = 0x20;
    pub const STRUCT: u8 = 0x2a;
    pub const LIST: u8 = 0x32;
}

type Returned<T> = Result<(Result<T, String>,)>;

// wasmtime's signature requires the outer Result.
#[allow(clippy::unnecessary_wraps)]
pub(crate) fn struct_to_json(
    cx: StoreContextMut<'_, RunState>,
    (message,): (WasmList<u8>,),
) -> Returned<String> {
    Ok((to_json::convert(message.as_le_slice(&cx)),))
}

/// Traps when the string is not valid UTF-8, as for any other import.
pub(crate) fn struct_from_json(
    cx: StoreContextMut<'_, RunState>,
    (json,): (WasmStr,),
) -> Returned<Vec<u8>> {
    Ok((from_json::convert(&json.to_str(&cx)?),))
}

/// The location of an error. Segments are added while the recursion unwinds, innermost first.
#[derive(Default)]
struct Path(Vec<String>);

impl Path {
    fn in_key(&mut self, key: &str) {
        let key: String = key.chars().take(MAX_KEY_CHARS_IN_PATH).collect();
        self.0.push(format!(".{key}"));
    }

    fn in_item(&mut self, index: usize) {
        self.0.push(format!("[{index}]"));
    }

    /// Such as `spec.items[2]: reason`.
    fn with(&self, reason: impl fmt::Display) -> String {
        let mut text: String = self.0.iter().rev().map(String::as_str).collect();
        if !text.is_empty() {
            text.remove(0);
            text.push_str(": ");
        }
        let _ = write!(text, "{reason}");
        text
    }
}

fn too_deep() -> String {
    format!("expected at most {MAX_DEPTH} levels of nesting")
}

fn too_large(what: &str, limit: usize) -> String {
    format!("expected at most {limit} bytes of {what}")
}
